"""One record whose decoding raises, in our code or a user's, is rejected; the rest of its batch counts."""

from __future__ import annotations

import itertools
import json
from collections.abc import Callable, Iterator, Mapping
from concurrent.futures import ThreadPoolExecutor
from dataclasses import replace
from decimal import Decimal
from pkgutil import resolve_name
from typing import Any

import numpy as np
import pyarrow as pa
import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from surecount import batchwise
from surecount.engine.decoding.accepted import Records
from surecount.engine.decoding.event_times import OfRecords
from surecount.engine.dedup import clean_rows
from surecount.engine.fields import failures
from surecount.engine.fields.reasons import RejectedError
from surecount.fates.rejects.reading import REASONS
from surecount.model.headers import RELAYED_HEADER, REPLAYED_HEADER
from surecount.model.spec import Aggregate, EventTime, Field, SourceTopic, Spec
from surecount.udfs.decode import Decode, DecodeAndCombine, DecodeAndIdentify
from tests.support.examples import examples, few_cases, full_suite_only
from tests.support.record_batches import Output, Sent, batch, opened, process
from tests.support.records import PIPELINE
from tests.support.verdicts import Truth
from tests.support.window_logs import pages_in

NOW = 1_769_904_000_000
SPEC = Spec(
    (Aggregate("a", (Field("k", "int"),), (Field("n", "int"),), 10),),
    EventTime("ts", "ms"),
    max_ahead_ms=1000,
    max_value_bytes=1 << 20,
    buckets=5,
)
POISON = 666


def counted(function: Decode, found: Output) -> dict[int, int]:
    """How often each value of the field k was counted."""
    sums: dict[int, int] = {}
    for data in found.pieces.values():
        for k, count in _counts(function, data):
            sums[k] = sums.get(k, 0) + count
    return sums


def _counts(function: Decode, data: bytes) -> Iterator[tuple[int, int]]:
    if isinstance(function, DecodeAndCombine):
        for partial in (page.partial for page in pages_in(data, SPEC)):
            yield from zip(partial.column("k0").to_pylist(), partial.column("count").to_pylist(), strict=True)
    else:
        for found in Records.decode(data):
            found.batch.validate(full=True)
            yield from ((json.loads(value)["k"], 1) for value in found.column("value"))


def made(kind: type[Decode], spec: Spec = SPEC, *source_topics: SourceTopic) -> Decode:
    function: Decode = opened(kind("shop.job", spec, source_topics or (SourceTopic("main", "in"),), OfRecords()))
    return function


def good(k: int, **more: Any) -> bytes:
    return json.dumps({"k": k, "ts": NOW, "n": 1, **more}).encode()


class UnprintableError(Exception):
    """An exception whose text cannot be read."""

    def __str__(self) -> str:
        raise ValueError("no text")


ERRORS: dict[str, BaseException] = {
    "value": ValueError("what it says"),
    "memory": MemoryError(),
    "recursion": RecursionError("too deep"),
    "arrow": pa.ArrowInvalid("invalid"),
    "capacity": pa.ArrowCapacityError("array cannot contain more than 2147483646 bytes"),
    "overflow": OverflowError("int32"),
    "a surrogate": ValueError("lone \ud800 surrogate"),
    "no text": UnprintableError(),
    "3,000,000 characters": ValueError("x" * 3_000_000),
    "control characters": ValueError("a\tb\nc\x00\x1b[31m\u202e\x85"),
}

STAGES: dict[str, Callable[..., bool]] = {
    "surecount.engine.decoding.batches.read_records": lambda _index, values, *_: any(
        b"666" in (v or b"") for v in values.to_pylist()
    ),
    "surecount.udfs.decode.arrive": lambda found, *_: any(b"666" in (v or b"") for v in found.values.to_pylist()),
    "surecount.engine.decoding.decode.Decoder.__call__": lambda _, batch: any(
        b"666" in (v or b"") for v in batch.values.to_pylist()
    ),
    "surecount.engine.windowing.combine.Combiner.__call__": lambda _, found: POISON in found.fields["k"].to_pylist(),
    "surecount.engine.windowing.partials.encode": lambda partial, _: POISON in partial.column("k0").to_pylist(),
    "surecount.engine.dedup.clean_rows.by_bucket": lambda _, found, *__: POISON in found.fields["k"].to_pylist(),
    "surecount.engine.dedup.clean_rows.Records.encode": lambda self: any(b"666" in v for v in self.column("value")),
}


def break_stage(monkeypatch: pytest.MonkeyPatch, stage: str, error: BaseException) -> None:
    """Make a stage of the decoding raise if its batch contains the record with POISON."""
    path, _, name = stage.rpartition(".")
    owner: Any = resolve_name(path)
    right = getattr(owner, name)

    def broken(*arguments: Any) -> Any:
        if STAGES[stage](*arguments):
            raise error
        return right(*arguments)

    monkeypatch.setattr(owner, name, broken)


@few_cases(2)
@pytest.mark.parametrize("stage", STAGES)
@pytest.mark.parametrize("error", ["value", "no text"])
def test_a_bug_in_any_stage_rejects_one_record(stage: str, error: str, monkeypatch: pytest.MonkeyPatch) -> None:
    kind = DecodeAndIdentify if "clean_rows" in stage else DecodeAndCombine
    function = made(kind)
    headers = (("trace", b"\x00\xff"), ("none", None), ("twice", b"1"), ("twice", b"2"), ("", b"empty"))
    # The bad record has others before it in its record batch. Java sent its value projected; ``whole`` is the original.
    sent = [Sent(good(k % 7), b"key", headers, NOW, offset=k) for k in range(200)]
    poison = good(POISON)
    sent[101] = Sent(poison, b"\x00key", headers, NOW, offset=101, whole=poison[:-1] + b',"x":1}')
    sent[50] = Sent(b"broken", None, (), NOW, offset=50)
    record_batches = [sent[at : at + 3] for at in range(0, len(sent), 3)]
    before = process(made(kind), batch(record_batches))
    break_stage(monkeypatch, stage, ERRORS[error])
    found = process(function, batch(record_batches))
    assert counted(function, found) == {k: n for k, n in counted(function, before).items() if k != POISON}
    assert [one.added_headers["reason"] for one in found.rejected] == ["not_json", "internal_error"]
    one = found.rejected[1]
    added = one.added_headers
    assert (one.key, one.value, one.producer_headers) == (b"\x00key", None, [*headers])
    assert (added["topic"], added["partition"], added["offset"]) == ("in", "3", "101")
    assert added.get("pathway") == ("main" if kind is DecodeAndIdentify else None)
    # Two good records are before it in its record batch.
    before_it = sum(len(s.value or b"") for s in sent[99:101])
    assert (one.record_batch, one.start, one.size) == (33, before_it, len(poison) + 6)
    assert added["timestamp"] == str(NOW)
    assert added["detail"] == (
        "ValueError: what it says" if error == "value" else "UnprintableError, which has no text"
    )


@few_cases(3)
@pytest.mark.parametrize("error", ERRORS)
def test_any_exception_rejects_one_record(error: str, monkeypatch: pytest.MonkeyPatch) -> None:
    function = made(DecodeAndCombine)
    break_stage(monkeypatch, "surecount.engine.windowing.combine.Combiner.__call__", ERRORS[error])
    found = process(
        function, batch([[Sent(good(1), kafka_ms=NOW), Sent(good(POISON), kafka_ms=NOW), Sent(b"", kafka_ms=NOW)]])
    )
    assert counted(function, found) == {1: 1}
    reason = "out_of_memory" if error == "memory" else "internal_error"
    assert [one.added_headers["reason"] for one in found.rejected] == [reason, "empty"]
    detail = found.rejected[0].added_headers["detail"]
    assert len(detail) <= 1000 and detail.isprintable() and type(ERRORS[error]).__name__ in detail


def test_records_that_fail_only_together_are_counted(monkeypatch: pytest.MonkeyPatch) -> None:
    # Values of more than 2 GiB together fail like this, because Arrow's offsets have 32 bits.
    function = made(DecodeAndIdentify)
    right = clean_rows.by_bucket

    def small_only(arrived: clean_rows.Arrived, *more: Any) -> Any:
        if len(arrived.values) > 3:
            raise pa.ArrowCapacityError("array cannot contain more than 2147483646 bytes")
        return right(arrived, *more)

    monkeypatch.setattr(clean_rows, "by_bucket", small_only)
    first = [Sent(good(k), kafka_ms=NOW, offset=k) for k in range(10)]
    record_batches = [first, [Sent(None), Sent(good(1), kafka_ms=NOW)]]
    found = process(function, batch(record_batches))
    assert counted(function, found) == {k: 1 + (k == 1) for k in range(10)}
    assert [one.added_headers["reason"] for one in found.rejected] == ["tombstone"]


def test_a_rejected_relay_copy_has_the_origin_of_its_original(monkeypatch: pytest.MonkeyPatch) -> None:
    function = made(DecodeAndIdentify, SPEC, SourceTopic("west", None, "west.copies"))
    break_stage(monkeypatch, "surecount.engine.decoding.decode.Decoder.__call__", ValueError("arrived"))
    headers = ((RELAYED_HEADER, b"1 7 0 shop.old"), ("own", b"1"))
    found = process(function, batch([[Sent(good(POISON), None, headers, NOW)]]))
    [one] = found.rejected
    added = one.added_headers
    assert (added["pathway"], added["topic"], added["partition"], added["offset"]) == ("west", "shop.old", "1", "7")
    assert (one.key, one.value, one.producer_headers) == (None, good(POISON), [("own", b"1")])


def test_a_shutdown_does_not_reject_a_record(monkeypatch: pytest.MonkeyPatch) -> None:
    function = made(DecodeAndCombine)
    break_stage(monkeypatch, "surecount.engine.windowing.combine.Combiner.__call__", KeyboardInterrupt())
    with pytest.raises(KeyboardInterrupt):
        process(function, batch([[Sent(good(POISON), kafka_ms=NOW)]]))


def interrupted(_value: bytes) -> Any:
    """A user's decode function that raises an interrupt."""
    raise KeyboardInterrupt


@pytest.mark.parametrize("in_main", [True, False])
def test_an_interrupt_is_a_shutdown_only_in_the_main_thread(in_main: bool) -> None:
    function = made(DecodeAndCombine, replace(SPEC, decode=f"{__name__}:interrupted"))

    def judge() -> Output:
        return process(function, batch([[Sent(b"any", kafka_ms=NOW)]]))

    if in_main:
        with pytest.raises(KeyboardInterrupt):
            judge()
    else:
        with ThreadPoolExecutor(1) as thread:
            assert [one.added_headers["reason"] for one in thread.submit(judge).result().rejected] == ["decode_failed"]


@settings(max_examples=examples(300))
@given(st.text(max_size=50) | st.text(st.characters(), min_size=900, max_size=5000))
def test_any_detail_is_one_short_line_that_can_be_encoded(text: str) -> None:
    detail = RejectedError("x", text).detail
    assert len(detail) <= failures.MAX_TEXT and detail.isprintable()
    assert "\t" not in detail and len(detail.encode()) <= 4 * failures.MAX_TEXT


class Odd(Mapping[str, Any]):
    """A mapping whose methods raise."""

    def __getitem__(self, name: str) -> Any:
        raise SystemExit(name)

    def __iter__(self) -> Iterator[str]:
        raise GeneratorExit

    def __len__(self) -> int:
        raise MemoryError


class Text(str):
    """A subclass of str whose methods raise."""

    __slots__ = ()

    def __str__(self) -> str:
        raise ValueError

    def encode(self, *_: Any) -> bytes:
        raise ValueError

    def isascii(self) -> bool:
        raise SystemExit


class Number(int):
    """A subclass of int whose methods raise."""

    def __abs__(self) -> int:
        raise ValueError

    def __int__(self) -> int:
        raise ValueError


GIVEN: dict[str, Any] = {"ts": NOW, "customer": "ada", "shop": {"id": 7, "tax": 1}, "amount": 5, "weight": 0.5}
ANSWERS: list[Callable[[], Any]] = [
    lambda: GIVEN,
    lambda: GIVEN | {"amount": 10**5000},
    lambda: GIVEN | {"amount": np.int64(5)},
    lambda: GIVEN | {"amount": True},
    lambda: GIVEN | {"amount": Number(5)},
    lambda: GIVEN | {"weight": np.float64(0.5)},
    lambda: GIVEN | {"weight": Decimal("sNaN")},
    lambda: GIVEN | {"weight": Decimal("1e999999999")},
    lambda: GIVEN | {"shop": {"id": 7, "tax": Decimal("sNaN")}},
    lambda: GIVEN | {"shop": {"id": 7, "tax": Decimal("-1e-999999999")}},
    lambda: GIVEN | {"shop": {"id": 1 << 64, "tax": float("inf")}},
    lambda: GIVEN | {"shop": Odd()},
    lambda: GIVEN | {"customer": b"ada"},
    lambda: GIVEN | {"customer": Text("ada")},
    lambda: GIVEN | {"customer": np.str_("ada")},
    lambda: GIVEN | {"customer": "\ud800"},
    lambda: GIVEN | {"ts": -1},
    lambda: GIVEN | {"ts": 1 << 200},
    lambda: {1: 2, None: 3},
    Odd,
    lambda: None,
    lambda: (x for x in "ab"),
    lambda: [GIVEN],
    lambda: 1 // 0,
    *((lambda error=error: raise_(error)) for error in ERRORS.values()),
    *(
        (lambda error=error: raise_(error))
        for error in (SystemExit(1), GeneratorExit(), BaseException("b"), RejectedError("a\tb", "c"))
    ),
]


def raise_(error: BaseException) -> Any:
    raise error


def by_row(value: bytes) -> Any:
    """A user's function whose answer depends on the first byte of the value."""
    return ANSWERS[value[0] % len(ANSWERS)]()


@batchwise
def by_batch(values: pa.Array) -> Any:
    """The same for batches. Some answers are not a table with a row for each value."""
    kinds = {value[0] % 12 if value else 0 for value in values.to_pylist()}
    if len(kinds) > 1 and min(kinds) < 7:
        raise ValueError("one of them is odd")  # so that the verdict of a value does not depend on its batch
    count = len(values)
    odd: list[Callable[[], Any]] = [
        lambda: pa.table({"customer": ["ada"] * (count + 1)}),
        lambda: None,
        lambda: pa.StructArray.from_arrays([pa.array(["ada"] * count)], ["customer"]),
        lambda: raise_(SystemExit("a user's")),
        Odd,
        lambda: pa.table({"customer": not_utf8(count), **rest(count)}),
        lambda: pa.table([pa.array([1] * count)] * 2, names=["amount", "amount"]),
    ]
    kind = min(kinds)
    return odd[kind]() if kind < len(odd) else pa.table({"customer": ["ada"] * count, **rest(count)})


def not_utf8(count: int) -> pa.Array:
    return pa.array([b"\xff"] * count, pa.binary()).view(pa.string())


def rest(count: int) -> dict[str, list[Any]]:
    return {
        "ts": [NOW] * count,
        "shop.id": [7] * count,
        "shop.tax": [1] * count,
        "amount": [5] * count,
        "weight": [0.5] * count,
    }


OWN = {
    name: (replace(PIPELINE.spec(), max_value_bytes=60, decode=f"{__name__}:{name}") if name else PIPELINE.spec())
    for name in ("", "by_row", "by_batch")
}
VALUE = st.none() | st.binary(max_size=80) | st.binary(min_size=1, max_size=2)
NAME = st.sampled_from(["", "a", "a", "ü", RELAYED_HEADER, REPLAYED_HEADER]) | st.text(
    st.characters(codec="utf-8")
).filter(lambda name: not name.startswith("surecount."))
HEADER = st.tuples(NAME, st.none() | st.binary(max_size=6) | st.just(b"1 7 0 shop.old"))
SENT = st.builds(
    Sent,
    value=VALUE | st.integers(0, 255).map(lambda first: bytes([first])),
    key=st.none() | st.binary(max_size=6),
    headers=st.lists(HEADER, max_size=3).map(tuple),
    kafka_ms=st.sampled_from([NOW, -1, 0, NOW // 1000, NOW * 1000, (1 << 63) - 1, -(1 << 63)]),
    offset=st.integers(0, 1 << 40),
)


@full_suite_only
@pytest.mark.parametrize("own", OWN)
@pytest.mark.parametrize("kind", [DecodeAndCombine, DecodeAndIdentify])
def test_rejects_agree_with_the_audit_for_any_bytes_and_any_decode_function(own: str, kind: type[Decode]) -> None:
    spec = OWN[own]
    function = made(kind, spec, SourceTopic("west", None, "west.copies"))
    audit = Truth(PIPELINE, spec=spec)

    @settings(max_examples=examples(150))
    @given(st.lists(st.lists(SENT, min_size=1, max_size=4), min_size=1, max_size=4))
    def check(drawn: list[list[Sent]]) -> None:
        numbers = itertools.count()
        record_batches = [[replace(one, key=b"%d" % next(numbers)) for one in records] for records in drawn]
        rejected = {one.key: one for one in process(function, batch(record_batches)).rejected}
        sent = [one for record_batch in record_batches for one in record_batch]
        verdicts = audit.judge_all([one.value for one in sent], [one.kafka_ms for one in sent])
        for one, verdict in zip(sent, verdicts, strict=True):
            if not isinstance(verdict, str):
                assert one.key not in rejected
                continue
            found = rejected[one.key]
            reason = dict(found.headers[-8:])["surecount.reason"]
            assert reason == verdict.encode() and verdict in REASONS - {"internal_error", "out_of_memory"}
            assert found.value == one.value
            own = [header for header in one.headers if header[0] != RELAYED_HEADER]
            assert found.headers[: len(own)] == own

    check()
