"""The guards and limits of ``/explain``. A function stands in for the search; the tests of the page have Kafka."""

from __future__ import annotations

import threading
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

import pytest

from surecount.answers import explain as explaining
from surecount.answers.view.openapi import document
from surecount.answers.view.records import key_text
from surecount.cluster.kafka.refusals import NoBrokerError, RefusedError
from surecount.errors import SurecountError
from tests.support.filled_view import SOME, fill, get, served, shop

PATH = "/v1/per_customer/explain"
DAY = f"{PATH}?from=2026-01-05&to=2026-01-06"


@pytest.fixture
def asked(monkeypatch: pytest.MonkeyPatch) -> list[dict[str, Any]]:
    """The questions that have reached the search."""
    questions: list[dict[str, Any]] = []

    def search(_pipeline: object, _aggregate: str, **question: Any) -> dict[str, Any]:
        questions.append(question)
        return {"records": [{"offset": 1 << 70, "value": {"card": "4111"}}], "more": 0}

    monkeypatch.setattr(explaining, "explain", search)
    return questions


def test_a_question_is_read_like_the_others(asked: list[dict[str, Any]]) -> None:
    long = "␀\0" + "x" * 3_000
    with served(shop({})) as url:
        answer = get(f"{url}{DAY}&zone=Europe/Berlin&key=shard=7&key=customer=null")
        assert (answer.json()["records"][0]["offset"], answer.headers["Cache-Control"]) == (1 << 70, "no-store")
        for key in ("␀\0", long):
            get(f"{url}{DAY}&limit=5", params={"key": f"customer={key}"})
        assert "write all of it" in get(f"{url}{DAY}", params={"key": f"customer={key_text(long, 2)}"}).text
        wrong = (PATH, f"{PATH}?from=2026-01-05", f"{DAY}&from=2027-01-01", f"{DAY}&group_by=day", f"{DAY}&key=x=1")
        assert {get(url + one).status_code for one in wrong} == {400}
    assert [(one["key"], one["limit"]) for one in asked] == [
        ({"shard": 7, "customer": "null"}, 100), ({"customer": "␀\0"}, 5), ({"customer": long}, 5)
    ]  # fmt: skip
    assert (asked[0]["begin"], asked[0]["end"], asked[0]["timeout_s"]) == (1_767_567_600_000, 1_767_654_000_000, 20)


@pytest.mark.parametrize(("settings", "has_value"), [({}, False), ({"raw_values": True}, True)])
def test_the_token_opens_whole_records_only_if_the_file_says_so(
    asked: list[Any], settings: dict[str, Any], has_value: bool
) -> None:
    with served(shop(settings)) as url:
        assert get(url + DAY, headers={"Authorization": None}).status_code == 401
        assert ("4111" in get(url + DAY).text) == has_value
    assert len(asked) == 1


def test_the_download_has_the_guards_of_the_list(asked: list[Any], tmp_path: Path) -> None:
    (file := tmp_path / "totals").write_text("totals")
    download = DAY.replace("?", "/csv?")
    with served(shop({"totals_token_file": str(file)})) as url:
        tokens = (None, "Bearer totals")
        assert [get(url + download, headers={"Authorization": one}).status_code for one in tokens] == [401, 403]
        assert get(f"{url}{download}&limit=5").status_code == 400
    with served(shop({"explain": False})) as url:
        assert get(url + download).status_code == 403
    assert asked == []


def test_it_can_be_turned_off(asked: list[Any]) -> None:
    pipeline = shop({"explain": False})
    with served(pipeline) as url:
        answer = get(url + DAY)
    assert (answer.status_code, asked, "view.explain is false" in answer.text) == (403, [], True)
    assert PATH not in document(pipeline)["paths"]


def test_errors_say_what_to_do(monkeypatch: pytest.MonkeyPatch) -> None:
    cases: list[tuple[SurecountError, int, str]] = [
        (RefusedError("User:view lacks Read on topic in"), 403, "the role explain"),
        (NoBrokerError("no broker answers"), 503, "the records are in Kafka"),
        (explaining.TooSlowError("slow"), 503, "within 20 s"),
    ]
    with served(shop({})) as url:
        for error, status, text in cases:

            def search(*_: object, error: SurecountError = error, **__: object) -> None:
                raise error

            monkeypatch.setattr(explaining, "explain", search)
            answer = get(url + DAY)
            assert (answer.status_code, text in answer.text) == (status, True), answer.text


def test_two_searches_run_at_once_and_block_no_other_question(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    pipeline, begun, may_end = (
        shop({"store": f"sqlite:///{tmp_path}/shop.db"}),
        threading.Semaphore(0),
        threading.Event(),
    )
    fill(pipeline, pipeline.view, SOME)

    def search(*_: object, **__: object) -> dict[str, Any]:
        begun.release()
        assert may_end.wait(120)
        return {"records": [], "more": 0}

    monkeypatch.setattr(explaining, "explain", search)
    with served(pipeline) as url, ThreadPoolExecutor(2) as threads:
        try:
            running = [threads.submit(get, url + DAY) for _ in range(2)]
            assert all(begun.acquire(timeout=120) for _ in running)
            third = get(url + DAY)
            assert (third.status_code, third.headers["Retry-After"]) == (429, "5")
            assert get(f"{url}/v1/per_customer").json()["rows"]
        finally:
            may_end.set()
        assert [*(one.result().status_code for one in running), get(url + DAY).status_code] == [200] * 3


def test_adjustments_need_a_period() -> None:
    with served(shop({})) as url:
        for question in ("?adjustments=true", "?period=x&adjustments=maybe", "/corrections?period=x"):
            assert get(f"{url}/v1/per_customer{question}").status_code == 400


def test_records_are_paged_and_chosen_by_their_cause(monkeypatch: pytest.MonkeyPatch) -> None:
    accounts = [
        ("result", ""),
        ("correction", ""),
        ("counted", ""),
        ("voided", "by void-3: a test"),
        ("voided", "by void-31: like by void-3: a test"),
        ("correction", "taken in by recount-4: a new rule"),
        ("rejected", "mistyped_field; taken out by recount-4: a new rule"),
        ("result", "with the values of recount-4"),
    ]
    records = [
        {"offset": at, "account": one, "detail": detail, "value": 0} for at, (one, detail) in enumerate(accounts)
    ]

    def search(*_: object, limit: int, skipped: int, is_listed: Any, **__: object) -> dict[str, Any]:
        listed = [{**one} for one in records if is_listed is None or is_listed(one["account"], one["detail"])][skipped:]
        return {"records": listed[:limit], "more": len(listed[limit:])}

    def pages(question: str, after: str | None = None) -> list[list[int]]:
        answer = get(f"{url}{DAY}&{question}", params={"after": after}).json()
        following = pages(question, answer["next"]) if answer["next"] else []
        assert answer["more"] == sum(map(len, following))
        return [[record["offset"] for record in answer["records"]], *following]

    monkeypatch.setattr(explaining, "explain", search)
    with served(shop({})) as url:
        assert pages("limit=3") == [[0, 1, 2], [3, 4, 5], [6, 7]]
        assert pages("cause=late") == [[1, 2]]
        assert pages("cause=void-3") == [[3]]
        assert pages("cause=recount-4&limit=2") == [[5, 6], [7]]
        assert {get(f"{url}{DAY}&{wrong}").status_code for wrong in ("after=-1", "after=x", "cause=why")} == {400}
