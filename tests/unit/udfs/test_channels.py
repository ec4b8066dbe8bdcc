"""A worker tells the JVM of a channel's dead thread. Beam's real clients talk to a gRPC server on loopback."""

from __future__ import annotations

import importlib
import inspect
import threading
from concurrent.futures import ThreadPoolExecutor
from types import SimpleNamespace

import grpc
import pytest
from apache_beam.portability.api import beam_fn_api_pb2 as api
from apache_beam.portability.api import beam_fn_api_pb2_grpc as services
from apache_beam.runners.worker.data_plane import GrpcClientDataChannel
from apache_beam.runners.worker.sdk_worker import GrpcStateHandler

from surecount._util.waiting import wait_until
from surecount._workers import channels
from surecount._workers.pyflink_patches import prepare_worker

DIED = "lost a channel to the Python worker: its thread in the worker died: "
NO_MEMORY = "the Python worker got no more memory from its machine or container"


class Echo(services.BeamFnStateServicer, services.BeamFnDataServicer):
    def State(self, requests, _context):  # noqa: N802
        for request in requests:
            yield api.StateResponse(id=request.id)

    def Data(self, elements, _context):  # noqa: N802
        yield from elements


@pytest.fixture
def worker(tmp_path, monkeypatch):
    """The connection of a worker in a user's job, which has no patches."""
    deaths = []
    monkeypatch.setattr(threading, "excepthook", deaths.append)
    monkeypatch.setattr(channels, "_notes", set())
    monkeypatch.setenv("BOOT_LOG_DIR", str(tmp_path))
    channels._install_hook.cache_clear()
    context = SimpleNamespace(
        get_job_parameter=lambda _, default: default, get_index_of_this_subtask=lambda: 3, get_attempt_number=lambda: 1
    )
    prepare_worker(context)
    server = grpc.server(ThreadPoolExecutor(2))
    services.add_BeamFnStateServicer_to_server(Echo(), server)
    services.add_BeamFnDataServicer_to_server(Echo(), server)
    port = server.add_insecure_port("127.0.0.1:0")
    server.start()
    connection = grpc.insecure_channel(f"127.0.0.1:{port}", options=[("grpc.enable_http_proxy", 0)])

    def note():
        wait_until(lambda: deaths, 20, "a thread to die", poll_s=0.01)
        file = tmp_path / "surecount-lost-3-1"
        return file.read_text() if file.exists() else None

    yield SimpleNamespace(connection=connection, server=server, note=note)
    server.stop(0).wait()
    for thread in threading.enumerate():
        if thread.name in ("read_state", "read_grpc_client_inputs"):
            thread.join(0.5)  # its error belongs to this test's hook
    channels._install_hook.cache_clear()


def no_memory(*_):
    raise MemoryError


def write(handler):
    with handler.process_instruction_id("1"):
        return handler.append_raw(api.StateKey(), b"segment")


def state_handler(worker):
    handler = GrpcStateHandler(services.BeamFnStateStub(worker.connection))
    assert write(handler).wait(20)
    return handler


@pytest.mark.parametrize(("module", "function"), sorted(channels._LOOPS))
def test_the_watched_functions_exist(module, function):
    assert f"def {function}(" in inspect.getsource(importlib.import_module(module))


def test_a_dead_reader_of_state_is_reported(worker):
    handler = state_handler(worker)
    handler._responses_by_id = type("Full", (dict,), {"pop": no_memory})()
    answer = write(handler)
    assert worker.note() == DIED + NO_MEMORY
    assert not answer.wait(0), "Beam itself never ends this wait"
    handler.done()


def test_a_dead_sender_in_grpc_is_reported(worker, monkeypatch):
    handler = state_handler(worker)
    gone = SimpleNamespace(**vars(grpc._channel.cygrpc) | {"SendMessageOperation": no_memory})
    monkeypatch.setattr(grpc._channel, "cygrpc", gone)
    write(handler)
    assert worker.note() == DIED + NO_MEMORY


def test_an_answer_that_cannot_be_parsed_is_reported(worker):
    """gRPC ends the stream only on the worker's side."""
    method = "/org.apache.beam.model.fn_execution.v1.BeamFnState/State"
    stream = worker.connection.stream_stream(method, api.StateRequest.SerializeToString, no_memory)
    handler = GrpcStateHandler(SimpleNamespace(State=stream))
    write(handler)
    assert worker.note() == DIED + "INTERNAL: Exception deserializing response!"
    handler.done()


def test_a_dead_reader_of_data_and_timers_is_reported(worker):
    channel = GrpcClientDataChannel(services.BeamFnDataStub(worker.connection))
    channel._receiving_queue = {}.__getitem__
    channel.output_timer_stream("bundle", "windows", "timers").close()
    assert worker.note() == DIED + "KeyError('bundle')"
    with pytest.raises(KeyError):
        channel.close()


def test_the_end_of_the_server_is_left_to_the_jvm(worker):
    handler = state_handler(worker)
    worker.server.stop(0)
    assert worker.note() is None
    handler.done()


def test_a_users_thread_may_die(worker):
    threading.Thread(target=no_memory).start()
    assert worker.note() is None
