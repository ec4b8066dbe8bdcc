"""A decode function that breaks a channel of its own worker. Tests ship it as a user's module.

A record names a fault and a file. The fault happens once: the file, with the time, prevents a second.
"""

import gc
import json
import os
import signal
import time
from pathlib import Path


def decode(value):
    record = json.loads(value)
    if "fault" in record and not (done := Path(record["file"])).exists():
        done.write_text(str(time.time()))
        globals()[record["fault"]]()
    return record


def _find(name):
    gc.unfreeze()  # our jobs hide all loaded objects from the collector
    return [one for one in gc.get_objects() if type(one).__name__ == name]


def _write_state(size):
    """Write and wait for the answer, as PyFlink does at the end of a bundle."""
    from apache_beam.portability.api import beam_fn_api_pb2

    [handler] = _find("GrpcStateHandler")
    handler.append_raw(beam_fn_api_pb2.StateKey(), bytes(size)).get()


def _cancel(method):
    [call] = [call for call in _find("_MultiThreadedRendezvous") if call._state.method.endswith(method)]
    call.cancel()


def large_state():
    _write_state(140 << 20)


def cancelled_state():
    _cancel("/State")
    _write_state(1)


def dead_reader():
    def no_memory(*_):
        raise MemoryError

    [handler] = _find("GrpcStateHandler")
    handler._responses_by_id = type("Full", (dict,), {"pop": no_memory})()
    _write_state(1)


def lost_output():
    """Lose the data channel after all input has arrived. The bundle then succeeds, and the JVM waits for its rows."""
    [channel] = _find("GrpcClientDataChannel")
    [handler] = _find("GrpcStateHandler")
    received = channel._received[handler._context.process_instruction_id]
    rest = [received.get(timeout=20)]
    while not rest[-1].is_last:
        rest.append(received.get(timeout=20))
    for element in rest:
        received.put(element, 0)
    _cancel("/Data")


def killed():
    os.kill(os.getpid(), signal.SIGKILL)
