"""Origins and headers of records on their way from decoding to deduplication."""

from __future__ import annotations

from collections.abc import Sequence

import numpy as np
import pytest
from hypothesis import given
from hypothesis import strategies as st

from surecount.engine.decoding.accepted import Records
from surecount.engine.decoding.arrivals import Arrived, Origin, arrive, sources, split_headers
from surecount.engine.decoding.decode import Columns
from surecount.engine.dedup.clean_rows import by_bucket
from surecount.engine.fields.reasons import RejectedError
from surecount.model.headers import RELAYED_HEADER, WITHHELD_HEADER
from tests.support.clean_rows import (
    FORGED,
    SOURCE_TOPICS,
    accepted,
    arrived,
    arrived_again,
    own_headers,
    sent_of,
    source_records,
)
from tests.support.record_batches import Sent, records

LAST_MS = 253_370_764_799_000


def origin_of(incoming: Arrived, row: int) -> Origin:
    pathway, topic = incoming.read_topics[incoming.topic_number[row]]
    return Origin(pathway, topic, int(incoming.partition[row]), int(incoming.offset[row]))


def test_each_topic_is_read_once() -> None:
    assert sources(SOURCE_TOPICS) == ["one", "two", "west.copies"]


def test_the_origin_of_a_record_that_ingest_reads_directly_is_its_own_offset() -> None:
    forged = ((RELAYED_HEADER, b"1 7 0 other"),)
    incoming = arrived("two", Sent(offset=5), Sent(offset=6, headers=forged))
    assert [origin_of(incoming, row) for row in (0, 1)] == [Origin("east", "two", 3, 5), Origin("east", "two", 3, 6)]
    assert own_headers(incoming) == [(), forged]
    assert incoming.relayed_ms.tolist() == [-1, -1]


def test_the_origin_of_a_relayed_copy_is_the_offset_of_its_original() -> None:
    several = (("own", b"\xff"), ("none", None), ("own", b""))
    incoming = arrived(
        "west.copies",
        Sent(offset=5, headers=((RELAYED_HEADER, b"1 70 1767225600 one"),)),
        Sent(offset=6, headers=(several[0], (RELAYED_HEADER, b"2 71 0 a.topic-that_was"), *several[1:])),
        Sent(offset=7, headers=((RELAYED_HEADER, b"1 72 999999999999999999 one"),)),
    )
    assert [origin_of(incoming, row) for row in range(3)] == [
        Origin("west", "one", 1, 70),
        Origin("west", "a.topic-that_was", 2, 71),
        Origin("west", "one", 1, 72),
    ]
    # The header that the relay added is removed.
    assert own_headers(incoming) == [(), several, ()]
    assert incoming.relayed_ms.tolist() == [1_767_225_600_000, 0, LAST_MS]


@pytest.mark.parametrize(
    "header_value", [None, b"", b"1 7 0", b"x 7 0 one", b"1 7 0 one two", b"\xff 1 2 one", b"9" * 30]
)
def test_the_origin_of_a_copy_without_a_valid_relay_header_is_its_own_offset(header_value: bytes | None) -> None:
    headers = ((RELAYED_HEADER, header_value),) if header_value != b"9" * 30 else ()
    incoming = arrived("west.copies", Sent(offset=5, headers=headers), Sent(headers=((RELAYED_HEADER, b"1 7 0 one"),)))
    assert origin_of(incoming, 0) == Origin("west", "west.copies", 3, 5)
    assert origin_of(incoming, 1) == Origin("west", "one", 1, 7)
    assert incoming.relayed_ms.tolist() == [-1, 0]


@given(st.lists(records, max_size=8))
def test_records_without_relay_keep_all_headers(sent: list[Sent]) -> None:
    assert own_headers(arrived("one", *sent)) == [one.headers for one in sent]


@given(st.lists(records, max_size=8), st.data())
def test_copies_keep_all_headers_except_that_of_the_relay(sent: list[Sent], data: st.DataObject) -> None:
    copies = []
    for offset, one in enumerate(sent):
        at = data.draw(st.integers(0, len(one.headers)))
        relayed = (RELAYED_HEADER, b"1 %d 5 one" % offset)
        copies.append(Sent(one.value, one.key, (*one.headers[:at], relayed, *one.headers[at:]), offset=9))
    incoming = arrived("west.copies", *copies)
    assert own_headers(incoming) == [one.headers for one in sent]
    assert incoming.offset.tolist() == [*range(len(sent))]
    assert incoming.relayed_ms.tolist() == [5000] * len(sent)


def identified(incoming: Arrived) -> tuple[list[bytes], list[bool]]:
    """The ids that records get without id fields, and whether each was replayed."""
    of_bucket = accepted(incoming)[0]
    return of_bucket.column("id").tolist(), of_bucket.column("replayed").tolist()


@pytest.mark.parametrize("source", ["one", "west.copies"])
def test_forged_origin_headers_do_not_change_the_id_of_a_record(source: str) -> None:
    ids, replayed = identified(arrived(source, Sent(offset=5, headers=FORGED), Sent(offset=6, headers=FORGED)))
    assert len(set(ids)) == 2
    assert replayed == [False, False]


def test_a_replayed_record_keeps_its_origin_timestamp_and_headers() -> None:
    kept = (("own", b"\xff"), ("producer.surecount.topic", b"9"), ("own", None), ("own", b"\xff"))
    timestamps = (b"1767225600000", b"-1", b"0", b"1769860799123000000", b"9" * 19)
    incoming = arrived_again(
        *(
            Sent(offset=n, kafka_ms=5, headers=(*kept, *FORGED, ("surecount.timestamp", ms)))
            for n, ms in enumerate(timestamps)
        )
    )
    assert [origin_of(incoming, row) for row in range(5)] == [Origin("east", "one", 1, 7)] * 5
    assert incoming.kafka_ms.tolist() == [1_767_225_600_000, -1, 0, 1_769_860_799_123_000_000, 5]
    assert own_headers(incoming) == [(*kept, FORGED[-1])] * 5
    assert incoming.relayed_ms.tolist() == [-1] * 5
    ids, replayed = identified(incoming)
    direct, _ = identified(
        arrive(source_records(Sent(offset=7)), np.zeros(1, np.int64), np.ones(1, np.int64), SOURCE_TOPICS)
    )
    assert (set(ids), replayed) == ({*direct}, [True] * 5)


def test_a_replayed_record_loses_the_headers_that_ingest_writes_again() -> None:
    incoming = arrived_again(
        Sent(headers=(*FORGED, ("surecount.version", b"0"), ("surecount.watermark", b"9"), ("a", b"1")))
    )
    assert own_headers(incoming) == [(FORGED[-1], ("a", b"1"))]


@pytest.mark.parametrize("name", [name for name, _ in FORGED[:4]])
@pytest.mark.parametrize("header_value", [None, b"", b"x", b"9" * 30])
def test_the_origin_of_a_replayed_record_without_valid_headers_is_its_own_offset(
    name: str, header_value: bytes | None
) -> None:
    headers = tuple(
        (n, header_value if n == name else value) for n, value in FORGED if n != name or header_value is not None
    )
    incoming = arrived_again(Sent(offset=5, kafka_ms=9, headers=(*headers, ("surecount.timestamp", b"soon"))))
    is_valid = name in ("surecount.pathway", "surecount.topic") and header_value not in (None, b"")
    assert (origin_of(incoming, 0) == Origin("replay", "shop.replay", 3, 5)) != is_valid
    assert incoming.kafka_ms.tolist() == [9]


@given(st.lists(records, min_size=1, max_size=20), st.integers(1, 5))
def test_accepted_records_are_sent_by_bucket_in_order_of_arrival(sent: list[Sent], buckets: int) -> None:
    incoming = arrived("two", *sent)
    by_number = accepted(incoming, "id", buckets=buckets)
    # Flink may deliver several pieces of a bucket as one.
    received = {bucket: [*Records.decode(part.encode() * 2)] for bucket, part in by_number.items()}
    rows = []
    for bucket, (once, twice) in received.items():
        once.batch.validate(full=True)
        assert once.batch.equals(twice.batch) and once.read_topics == twice.read_topics == incoming.read_topics
        of_bucket = (once.column("time") - 1000).tolist()
        assert of_bucket == sorted(of_bucket)
        assert sent_of(once) == [sent[row] for row in of_bucket]
        assert once.ids().tobytes() == by_number[bucket].ids().tobytes() == b"".join(once.column("id"))
        assert set(once.column("partition").tolist()) == {3}
        rows += of_bucket
    assert sorted(rows) == [*range(len(sent))]


def test_the_piece_of_a_bucket_has_only_the_data_of_its_own_records() -> None:
    big = Sent(b"v" * 1000, b"k" * 1000, (("n" * 1000, b"h" * 1000),))
    pieces = {
        bucket: len(part.encode()) for bucket, part in accepted(arrived("one", *[big] * 64), "id", buckets=8).items()
    }
    assert len(pieces) == 8 and max(pieces.values()) < 64 * 4000 / 3


_data = st.none() | st.binary(max_size=60)
larger = st.builds(
    Sent,
    value=_data,
    key=_data,
    headers=st.lists(st.tuples(st.sampled_from(["", "name"]), _data), max_size=3).map(tuple),
)


def size_of(sent: Sequence[Sent]) -> int:
    of_headers = sum(10 + len(name) + len(value or b"") for one in sent for name, value in one.headers)
    return of_headers + sum(len(one.key or b"") + len(one.value or b"") for one in sent)


@given(st.lists(larger, min_size=1, max_size=20), st.integers(1, 6), st.integers(1, 300), st.integers(0, 3))
def test_records_are_cut_into_as_few_small_parts_as_possible(
    sent: list[Sent], most: int, size: int, skipped: int
) -> None:
    whole = accepted(arrived("one", *[Sent(b"not of these")] * skipped, *sent))[0]
    part_of = Records(whole.batch.slice(skipped), whole.read_topics)
    parts = [sent_of(part) for part in part_of.cut(most, size)]
    assert [one for part in parts for one in part] == sent_of(part_of)
    for number, part in enumerate(parts):
        assert 1 <= len(part) <= most
        assert size_of(part) <= size or len(part) == 1
        # The next record would not have fitted.
        following = parts[number + 1][:1] if number + 1 < len(parts) else []
        assert not following or len(part) == most or size_of([*part, *following]) > size


@given(st.lists(records, max_size=8), st.integers(0, 8), st.integers(0, 8))
def test_headers_are_split_into_counts_names_and_values(sent: list[Sent], first: int, number: int) -> None:
    counts, names, values = split_headers(arrived("one", *sent).headers.slice(first, number))
    chosen = sent[first : first + number]
    assert counts.tolist() == [len(one.headers) for one in chosen]
    headers = [header for one in chosen for header in one.headers]
    assert [*zip(names.to_pylist(), values.to_pylist(), strict=True)] == [(name.encode(), v) for name, v in headers]


def test_records_of_each_topic_keep_their_order() -> None:
    incoming = arrived(
        "west.copies",
        *(Sent(headers=((RELAYED_HEADER, b"0 %d 0 %s" % (n, topic)),)) for n, topic in enumerate([b"a", b"b", b"a"])),
    )
    assert [
        (topic_number, part.column("offset").tolist()) for topic_number, part in accepted(incoming)[0].by_topic()
    ] == [
        (("west", "a"), [0, 2]),
        (("west", "b"), [1]),
    ]


def test_a_record_whose_key_and_headers_stayed_in_the_jvm_is_refused() -> None:
    with pytest.raises(RejectedError, match="record_too_large: its key and headers have over 4 MiB"):
        accepted(arrived("one", Sent(b"{}"), Sent(b"{}", headers=((WITHHELD_HEADER, b"receipt"),))))


def test_a_copy_without_its_value_is_refused_even_if_no_other_record_is_accepted() -> None:
    incoming = arrived(
        "west.copies", Sent(None, headers=((RELAYED_HEADER, b"1 7 0 one"), ("surecount.size", b"70000000")))
    )
    with pytest.raises(RejectedError, match="record_too_large: a relay copied it without its value"):
        [*by_bucket(incoming, Columns(np.array([], np.int64), np.array([], np.int64), {}), (), 1)]
