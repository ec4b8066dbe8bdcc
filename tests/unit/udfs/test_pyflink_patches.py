"""The parts of PyFlink and Beam that surecount patches have the expected signatures, and the patches work."""

from __future__ import annotations

import inspect
import subprocess
import sys
import threading
from collections.abc import Iterator
from functools import partial
from types import SimpleNamespace
from typing import Any

import pytest
from apache_beam.runners.worker import statesampler
from apache_beam.runners.worker.sdk_worker import _DeferredCall, _Future
from apache_beam.runners.worker.statesampler import StateSampler
from apache_beam.utils.counters import CounterFactory
from pyflink.fn_execution.beam.beam_coders import FlinkCoder
from pyflink.fn_execution.coders import from_type_info
from pyflink.fn_execution.state_impl import CachedMapState, CachingMapStateHandler, RemoteKeyedStateBackend

from surecount._workers import pyflink_patches
from surecount._workers.pyflink_patches import SWITCH, prepare_worker
from surecount.udfs.rows import BYTES
from tests.support.examples import full_suite_only

REPLACED = ((StateSampler, "start"), (StateSampler, "stop"), (RemoteKeyedStateBackend, "commit"), (_Future, "get"))
REPLACED += ((_DeferredCall, "get"),)


@pytest.fixture(autouse=True)
def _restore_replaced_functions(monkeypatch: pytest.MonkeyPatch) -> Iterator[None]:
    for kind, name in (*REPLACED, (CachedMapState, "put"), (CachingMapStateHandler, "_append_raw")):
        monkeypatch.setattr(kind, name, getattr(kind, name))
    pyflink_patches._replace_all.cache_clear()
    yield
    pyflink_patches._replace_all.cache_clear()


def prepare(setting: str) -> None:
    prepare_worker(SimpleNamespace(get_job_parameter=lambda name, _: {SWITCH: setting}[name]))


def test_patched_functions_exist_with_their_signatures() -> None:
    assert [*inspect.signature(statesampler.set_current_tracker).parameters] == ["tracker"]
    signatures = [[*inspect.signature(getattr(kind, name)).parameters] for kind, name in REPLACED]
    assert signatures == [["self"], ["self"], ["self"], ["self", "timeout"], ["self", "timeout"]]
    # Beam's own functions do this too, and start a thread.
    sampler = StateSampler("test", CounterFactory())
    sampler.start()
    try:
        assert sampler.started
        assert sampler.tracked_thread is threading.current_thread()
        assert statesampler.get_current_tracker() is sampler
    finally:
        sampler.stop()
    assert sampler.finished
    assert statesampler.get_current_tracker() is None


@pytest.mark.parametrize("setting", ["true", "false"])
def test_the_patch_saves_a_worker_one_thread(setting: str) -> None:
    prepare(setting)
    sampler = StateSampler("test", CounterFactory())
    before = threading.active_count()
    sampler.start()
    try:
        assert sampler.started
        assert sampler.tracked_thread is threading.current_thread()
        assert statesampler.get_current_tracker() is sampler
        assert threading.active_count() == before + (setting == "false")
    finally:
        sampler.stop()
    assert sampler.finished
    assert statesampler.get_current_tracker() is None


@pytest.mark.parametrize(("setting", "names"), [("true", 1), ("false", 101)])
def test_the_cache_forgets_the_names_of_removed_segments(setting: str, names: int) -> None:
    prepare(setting)
    cached = CachedMapState(10)
    for number in range(100):
        cached.put(number, (True, b"segment"))
        cached.put(number, (False, None))
    cached.put("kept", (True, b"segment"))
    assert len(cached.get_cached_keys()) == names
    assert (cached.get(99), cached.get("kept")) == ((False, None), (True, b"segment"))


class Backend(RemoteKeyedStateBackend):  # type: ignore[misc]
    """Keyed state of three keys, which records when it sends and when it waits."""

    def __init__(self) -> None:
        self.seen: list[str] = []
        self._internal_state_cache = [self.state(key) for key in "abc"]
        self._all_states: dict[str, Any] = {}

    def state(self, key: str) -> SimpleNamespace:
        def commit() -> None:
            self.seen.append(f"send {key}")
            answer = _Future().set(key)
            # As in Beam, the call is made when its value is requested.
            _DeferredCall(lambda got: self.seen.append(f"wait {got}"), answer).get()

        return SimpleNamespace(commit=commit)


@pytest.mark.parametrize(
    ("setting", "seen"),
    [("true", "send a send b send c wait a wait b wait c"), ("false", "send a wait a send b wait b send c wait c")],
)
def test_a_bundle_sends_all_its_state_and_then_waits(setting: str, seen: str) -> None:
    prepare(setting)
    prepare(setting)  # each operator of a worker does
    backend = Backend()
    backend.commit()
    assert " ".join(backend.seen) == seen
    # Outside of a commit, a request for a value waits for it.
    assert _Future().set(7).get() == 7
    backend.commit()
    assert " ".join(backend.seen) == f"{seen} {seen}"


def test_state_that_cannot_be_sent_fails_only_its_bundle() -> None:
    prepare("true")
    backend = Backend()

    def fail() -> None:
        raise OSError("gone")

    whole = backend._internal_state_cache
    backend._internal_state_cache = [whole[0], SimpleNamespace(commit=fail)]
    with pytest.raises(OSError, match="gone"):
        backend.commit()
    assert _Future().set(7).get() == 7
    backend._internal_state_cache = whole
    backend.seen.clear()
    backend.commit()
    assert backend.seen[3:] == ["wait a", "wait b", "wait c"]


def test_state_that_the_jvm_refuses_fails_the_bundle() -> None:
    prepare("true")
    backend = Backend()
    refused = _Future().set(SimpleNamespace(error="no space left"))
    backend._internal_state_cache.append(SimpleNamespace(commit=lambda: refused.get()))
    with pytest.raises(RuntimeError, match="did not take a bundle's state: no space left"):
        backend.commit()


_CLIENT = """
import sys
{}
from pyflink.fn_execution import flink_fn_execution_pb2

assert flink_fn_execution_pb2.UserDefinedDataStreamFunction.KEYED_PROCESS
print(*(name for name in sys.modules if name == "apache_beam"))
"""


@full_suite_only
@pytest.mark.parametrize(
    ("plans", "loaded"),
    [
        ("from surecount.datastream import python_operators; python_operators.plan_without_beam()", ""),
        ("", "apache_beam"),
    ],
)
def test_a_client_loads_beam_only_without_the_patch(plans: str, loaded: str) -> None:
    """Run a new process, because other tests may have imported Beam in this one."""
    command = [sys.executable, "-c", _CLIENT.format(plans)]
    done = subprocess.run(command, capture_output=True, text=True, check=True, timeout=60)
    assert done.stdout.strip() == loaded


def test_segments_are_encoded_as_by_pyflink():
    handler = CachingMapStateHandler.__new__(CachingMapStateHandler)
    handler._underlying = SimpleNamespace(append_raw=lambda _, data: data)
    encode = partial(FlinkCoder(from_type_info(BYTES)).get_impl().encode_to_stream, nested=True)
    items = [(handler.SET_VALUE, b"a", bytes(range(256)) * size) for size in (0, 1, 5_000)]
    items.append((handler.DELETE, b"b", None))
    theirs = handler._append_raw(None, items, encode, encode)

    prepare("true")

    assert handler._append_raw(None, items, encode, None) == theirs
