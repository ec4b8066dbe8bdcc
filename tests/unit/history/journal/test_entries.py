"""The format of the journal's entries, and what follows from several of them."""

from __future__ import annotations

import random

import pytest

from surecount._util.versions import NewerFormatError
from surecount.history.journal.entries import (
    Cut,
    Digest,
    Origin,
    Recount,
    Span,
    Taken,
    Void,
    decode,
    encode,
    offsets,
    positions,
)
from surecount.history.journal.log import Journal

CUT = Cut({"in": [7, 0]}, {"results": [3], "corrections": [0]}, 60_000)
VOID = (
    b'{"version":1,"kind":"void","number":1,"at":5,"by":"ada","cut":{"inputs":{"in":[7,0]},"outputs":{"results":[3],'
    b'"corrections":[0]},"closed_until":60000},"reason":"a test","ids":[["e1"]],"taken":[{"origin":["main","in",0,2],'
    b'"position":["clean",1,4],"event_time":9}],"unsettled":[["a",0,60000]]}'
)


def test_an_entry_of_version_1_is_read_and_written():
    taken = Taken(Origin("main", "in", 0, 2), ("clean", 1, 4), 9)
    void = Void(
        number=1, at=5, by="ada", cut=CUT, reason="a test", ids=(("e1",),), taken=(taken,),
        unsettled=(Span("a", 0, 60_000),),
    )  # fmt: skip

    assert decode(VOID, "it") == void == decode(encode(void), "it")
    assert void.id == "void-1"


def test_a_newer_entry_is_refused_as_such():
    with pytest.raises(NewerFormatError, match="its format is 8"):
        decode(VOID.replace(b'"version":1', b'"version":8'), "it")


@pytest.mark.parametrize("value", [b"", b"[]", b"{}", VOID[:-1], VOID.replace(b'"void"', b'"other"')])
def test_what_is_no_entry_raises_a_value_error(value):
    with pytest.raises(ValueError, match=r"."):
        decode(value, "it")


def test_positions_have_an_offset_for_each_partition():
    found = positions([(("b", 2), 9), (("a", 0), 1), (("b", 0), 4)])

    assert found == {"a": [1], "b": [4, 0, 9]}
    assert offsets(found) == {("a", 0): 1, ("b", 0): 4, ("b", 1): 0, ("b", 2): 9}


def test_a_digest_has_no_order_and_tells_a_doubled_record():
    assert Digest().plus([b"a", b"b"]) == Digest().plus([b"b"]).plus([b"a"])
    assert Digest().plus([b"a", b"a"]).sha256_sum not in (Digest().sha256_sum, Digest().plus([b"a"]).sha256_sum)


@pytest.mark.parametrize("seed", range(30))
def test_windows_are_pending_until_a_later_entry_has_done_them(seed):
    choose, entries, unsettled, left_open = random.Random(seed), [], set(), set()

    def span():
        begin = choose.randrange(10)
        return Span(choose.choice("ab"), begin, begin + choose.randrange(1, 5))

    def windows(spans):
        return {(one.aggregate, start) for one in spans for start in range(one.begin, one.end)}

    for number in range(1, 9):
        head, done, pending = {"number": number, "at": 0, "by": "", "cut": CUT, "reason": ""}, (span(),), (span(),)
        unsettled -= windows(done)
        if choose.random() < 0.5:
            entries.append(Void(**head, settled=done, unsettled=pending))
            unsettled |= windows(pending)
        else:
            entries.append(Recount(**head, spans=done, left_open=pending, begins={}, config={}))
            left_open = (left_open - windows(done)) | windows(pending)

    journal = Journal(tuple(entries))
    assert windows(span for _, span in journal.unsettled()) == unsettled
    assert windows(span for _, span in journal.left_open()) == left_open
