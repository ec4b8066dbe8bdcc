"""The HTTP API over a real connection: answers, errors, caching, and who may ask."""

from __future__ import annotations

import json
import socket
import threading
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from pathlib import Path
from typing import Any

import pytest
import requests

from surecount._util.waiting import wait_until
from surecount.answers.view.answers import Answers
from surecount.answers.view.database import Database
from surecount.answers.view.openapi import document
from surecount.answers.view.store import Store
from surecount.errors import SurecountError
from surecount.model.config import Pipeline
from tests.support.examples import few_cases, full_suite_only
from tests.support.filled_view import SOME, fill, get, served, shop, window


@pytest.fixture
def pipeline(view: dict[str, str]) -> Pipeline:
    found = shop(view)
    fill(found, found.view, SOME)
    return found


def test_questions_and_pages(pipeline: Pipeline) -> None:
    with served(pipeline) as url:
        asked = {"key": ["customer=ada", "shard=1"], "group_by": "day", "limit": "1"}
        first = get(f"{url}/v1/per_customer", params=asked)
        content = first.json()
        assert first.status_code == 200 and content["rows"][0]["count"] == 242
        second = get(f"{url}/v1/per_customer", params={**asked, "after": content["next"]}).json()
        assert second["rows"][0]["count"] == 240 and second["next"] is None
        whole = json.loads(get(f"{url}/v1/per_customer?group_by=customer&order=-amount&limit=1").text)
        assert whole["rows"][0]["sum"]["amount"] == 3 * 10**40
        assert len(get(f"{url}/v1/per_customer/corrections?key=customer=ada").json()["rows"]) == 1
        about = get(f"{url}/v1").json()
        assert about["aggregates"][0]["name"] == "per_customer" and about["as_of"]["store"] == "primary"
        assert get(f"{url}/v1/openapi.json").json() == document(pipeline)


def test_a_question_may_name_its_measures(pipeline: Pipeline) -> None:
    with served(pipeline) as url:
        assert get(f"{url}/v1/per_customer?limit=1&measure=count").json()["rows"][0]["sum"] == {}
        assert get(f"{url}/v1/per_customer?limit=1&measure=amount").json()["rows"][0]["sum"] == {"amount": 100}
        assert "amount" not in get(f"{url}/v1/per_customer/csv?measure=count").text
        assert get(f"{url}/v1/per_customer?measure=nothing").status_code == 400


def test_a_download_says_that_windows_are_deleted(pipeline: Pipeline) -> None:
    with closing(Store(Database(pipeline.name, pipeline.view), pipeline.name, {})) as store:
        store.expire({"per_customer": json.loads(SOME[5])["end"]})
    with served(pipeline) as url:
        head, *lines = get(f"{url}/v1/per_customer/csv").text.splitlines()
    assert head.endswith(",incomplete") and lines[0].endswith(",false") and lines[-1].strip(",") == "true"


def test_an_unchanged_answer_is_not_sent_again(pipeline: Pipeline) -> None:
    with served(pipeline) as url:
        first = get(f"{url}/v1/per_customer?limit=5")
        known = {"If-None-Match": first.headers["ETag"]}
        again = get(f"{url}/v1/per_customer?limit=5", headers=known)
        assert (again.status_code, again.content) == (304, b"") and "Complete-Until" in again.headers
        assert get(f"{url}/v1/per_customer?limit=6", headers=known).status_code == 200
        fill(pipeline, pipeline.view, [window("eve", 50, 1, 1)])
        assert get(f"{url}/v1/per_customer?limit=5", headers=known).status_code == 200


@few_cases(1)
@pytest.mark.parametrize(
    ("path", "status", "said"),
    [
        ("/v1/per_shop", 400, "choose one of per_customer"),
        ("/v1/per_customer?customer=ada", 400, "choose from adjustments, after, at_least, from"),
        ("/v1/per_customer?limit=99999999999999", 400, "1 to 10,000"),
        ("/v1/per_customer?limit=-1", 400, "1 to 10,000"),
        ("/v1/per_customer?key=customer=%00", 200, '"rows":[]'),
        ("/v1/per_customer?key=customer=%FF';DROP TABLE x", 200, '"rows":[]'),
        ("/v1/per_customer/../../etc/passwd", 404, "Not Found"),
        ("/%2e%2e/server.py", 404, "Not Found"),
    ],
)
def test_odd_questions(pipeline: Pipeline, path: str, status: int, said: str) -> None:
    with served(pipeline) as url:
        answer = get(url + path)
        assert (answer.status_code, said in answer.text) == (status, True), answer.text


def test_only_reading(pipeline: Pipeline) -> None:
    with served(pipeline) as url:
        for method in ("POST", "PUT", "DELETE", "PATCH"):
            assert requests.request(method, f"{url}/v1/per_customer", timeout=20).status_code == 405


@full_suite_only
def test_a_token_is_needed(view: dict[str, str], tmp_path: Path) -> None:
    token = tmp_path / "token"
    token.write_text("s3cret\n")
    pipeline = shop({**view, "token_file": str(token)})
    fill(pipeline, pipeline.view, SOME)
    with served(pipeline) as url:
        for header in ({"Authorization": None}, {"Authorization": "Bearer"}, {"Authorization": "Bearer wrong"}):
            refused = get(f"{url}/v1/per_customer", headers=header)
            assert refused.status_code == 401 and "s3cret" not in refused.text
        assert get(f"{url}/v1", headers={"Authorization": "Bearer s3cret"}).status_code == 200
        token.write_text("another")  # changed without a restart
        assert get(f"{url}/v1", headers={"Authorization": "Bearer another"}).status_code == 200
        # The page has no data, so it is free. It asks for the token.
        assert get(url).status_code == 200


def test_no_path_of_the_api_answers_without_a_token(pipeline: Pipeline) -> None:
    with served(pipeline) as url:
        for path in ("/v1", "/v1/openapi.json", *document(pipeline)["paths"]):
            assert requests.get(url + path, timeout=20).status_code == 401, path
        assert get(f"{url}/v1", headers={"Host": "meter.example"}).status_code == 200  # as behind a proxy


def test_no_database_is_503(tmp_path: Path) -> None:
    with served(shop({"store": f"sqlite:///{tmp_path}/none.db"})) as url:
        answer = get(f"{url}/v1/per_customer")
        assert (answer.status_code, answer.headers["Retry-After"]) == (503, "5")
        assert "surecount view" in answer.json()["hint"]


def test_the_page_loads_nothing_from_elsewhere(pipeline: Pipeline) -> None:
    with served(pipeline) as url:
        for path in ("/", "/page.js", "/show.js", "/chart.js", "/page.css", "/uPlot.iife.min.js", "/uPlot.min.css"):
            answer = get(url + path)
            assert answer.status_code == 200 and "default-src 'none'" in answer.headers["Content-Security-Policy"]


def test_a_slow_client_does_not_hold_the_others(pipeline: Pipeline) -> None:
    with served(pipeline) as url:
        port = int(url.rpartition(":")[2])
        open_ones = [socket.create_connection(("127.0.0.1", port)) for _ in range(20)]
        for one in open_ones:
            one.sendall(b"GET /v1 HTTP/1.1\r\n")
        assert get(f"{url}/v1").status_code == 200
        for one in open_ones:
            one.close()


def test_a_download_has_all_rows_or_is_refused(pipeline, monkeypatch):
    fill(pipeline, pipeline.view, [window(f"={number}", 50, 1, 1) for number in range(1_001)])
    with served(pipeline) as url:
        answer = get(f"{url}/v1/per_customer/csv?from=2026-01-07T00:30Z")
        assert answer.text.count(",'=") == 1_001 and answer.text.startswith("start,end,customer,shard,count,")
        assert answer.headers["Covers-From"] == "2026-01-07T01:00:00.000Z"
        monkeypatch.setattr("surecount.answers.view.queries.MAX_CSV_ROWS", 1_000)
        refused = get(f"{url}/v1/per_customer/csv")
        assert refused.status_code == 400 and "more than 1,000 rows" in refused.json()["error"]


def test_the_token_for_totals_reads_no_records(tmp_path: Path) -> None:
    files = {name: tmp_path / name for name in ("token_file", "totals_token_file")}
    for name, file in files.items():
        file.write_text(name)
    view = {"store": f"sqlite:///{tmp_path}/shop.db", "explain": True}
    pipeline = shop(view | {name: str(file) for name, file in files.items()})
    fill(pipeline, pipeline.view, SOME)
    owner, reader = ({"Authorization": f"Bearer {name}"} for name in files)
    with served(pipeline) as url:
        assert get(f"{url}/v1/per_customer", headers=reader).json()["rows"]
        assert [get(f"{url}/v1", headers=one).json()["explain"] for one in (owner, reader)] == [True, False]
        assert get(f"{url}/v1/per_customer/explain?from=2026-01-01&to=2026-01-02", headers=reader).status_code == 403


def test_a_byte_order_mark_is_no_part_of_a_token(tmp_path: Path) -> None:
    token, totals = tmp_path / "token", tmp_path / "totals"
    token.write_text("owner\r\n", encoding="utf-8-sig")
    totals.write_text("reader\r\n", encoding="utf-16")
    view = {"store": f"sqlite:///{tmp_path}/shop.db", "token_file": str(token), "totals_token_file": str(totals)}
    pipeline = shop(view)
    fill(pipeline, pipeline.view, SOME)
    with served(pipeline) as url:
        # A client that reads the same file sends the mark, too.
        for sent, status in {"owner": 200, "\ufeffowner": 200, "reader": 200, "\ufeff": 401, "": 401}.items():
            assert get(f"{url}/v1", headers={"Authorization": f"Bearer {sent}".encode()}).status_code == status, sent
    totals.write_text("owner")
    with pytest.raises(SurecountError, match="hold the same token"), served(pipeline):
        pass


def test_downloads_at_once_take_turns_and_hold_no_rows(pipeline: Pipeline, monkeypatch: pytest.MonkeyPatch) -> None:
    real_ask, may_end, running, most = Answers.ask, threading.Event(), set[int](), set[int]()

    def ask(answers: Answers, query: Any, into: Any = None) -> Any:
        if into is None:
            return real_ask(answers, query)
        running.add(threading.get_ident())
        most.add(len(running))
        assert may_end.wait(120)
        answer = real_ask(answers, query, into)
        running.remove(threading.get_ident())
        return answer

    monkeypatch.setattr(Answers, "ask", ask)
    with served(pipeline) as url, ThreadPoolExecutor(8) as threads:
        try:
            files = [threads.submit(get, f"{url}/v1/per_customer/csv") for _ in range(8)]
            wait_until(lambda: len(running) >= 2, 20, "two downloads that stream their rows")
            assert get(f"{url}/v1/per_customer").json()["rows"]
        finally:
            may_end.set()
        [text] = {file.result().text for file in files}
    assert (max(most), text.count("\n")) == (2, 52)
