"""Ids and origins as users write them."""

from __future__ import annotations

from pathlib import Path
from typing import Any

import pytest

from surecount.errors import SurecountError
from surecount.history.journal.entries import Origin
from surecount.model.config import parse
from surecount.operate.amend.void_request import MOST, id_text, origin_text, read_ids, request
from tests.support.two_clusters import AGGREGATE, BY_ID, BY_ORIGIN

PLAIN = parse({"name": "shop", "source": {"topic_pattern": "in.*", "event_id": "id"}, "aggregate": AGGREGATE}, "test")


def test_an_id_has_one_spelling_and_can_be_pasted() -> None:
    [one] = request(BY_ID, ['["ö", "007"]', '["ö",7]', ("ö", 7)], [], "why").ids
    assert one == ("ö", "7") and request(BY_ID, [id_text(one)], [], "why").ids == (one,)
    assert request(PLAIN, ['["a"]', " 007", 7], [], "why").ids == (('["a"]',), (" 007",), ("7",))


def test_an_origin_needs_its_pathway_only_if_two_have_the_topic() -> None:
    texts = ["b:0:1", "eu/a:2:3"]
    origins = request(BY_ID, [], texts, "why").origins
    assert origins == (Origin("web", "b", 0, 1), Origin("eu", "a", 2, 3))
    assert [origin_text(BY_ID, origin) for origin in origins] == texts
    assert request(PLAIN, [], ["in.new:0:1"], "why").origins == (Origin("main", "in.new", 0, 1),)


@pytest.mark.parametrize(
    ("given", "error"),
    [
        ({}, "no event is named"),
        ({"ids": ["ada"]}, """write --id '["WHO","N"]'"""),
        ({"ids": ['["ada"]']}, "an id has who and n"),
        ({"ids": ['["ada",1.5]']}, "n is an integer"),
        ({"ids": [("ada", 1 << 63)]}, "n is an integer"),
        ({"ids": [("\udc80", 1)]}, "who is a text in UTF-8"),
        ({"ids": [("ada", 1)] * (MOST + 1)}, "too many"),
        ({"ids": ["1"], "pipeline": BY_ORIGIN}, "give --origin"),
        ({"origins": ["b:0"]}, "not an origin"),
        ({"origins": ["a:0:1"]}, "web/a:0:1"),
        ({"origins": ["c:0:1"]}, "does not read c"),
        ({"origins": ["b:0:1"], "reason": " "}, "needs a reason"),
        ({"origins": ["b:0:1"], "reason": "x" * 501}, "needs a reason"),
        ({"origins": ["b:0:1"], "accept": ["all"]}, "takes not_found"),
    ],
)
def test_wrong_usage_is_explained(given: dict[str, Any], error: str) -> None:
    with pytest.raises(SurecountError) as raised:
        request(**{"pipeline": BY_ID, "ids": [], "origins": [], "reason": "why", **given})
    assert error in str(raised.value) and raised.value.exit_code == 2


@pytest.mark.parametrize("encoding", ["utf-8", "utf-8-sig", "utf-16"])
@pytest.mark.parametrize("end", ["\n", "\r\n", "\r"])
def test_a_file_of_ids_may_come_from_any_editor(tmp_path: Path, encoding: str, end: str) -> None:
    (file := tmp_path / "ids.txt").write_bytes(end.join(["bücher-1", " ", "", " 007", ""]).encode(encoding))
    assert read_ids(file) == ["bücher-1", " 007"]


def test_an_endless_or_unreadable_file_of_ids_is_refused(tmp_path: Path) -> None:
    (file := tmp_path / "ids.txt").write_bytes("bücher".encode("cp1252"))
    for path, why in ((file, "line 1 is not UTF-8"), (Path("/dev/zero"), "over 16 MiB"), (tmp_path, "directory")):
        with pytest.raises(SurecountError, match=why):
            read_ids(path)
