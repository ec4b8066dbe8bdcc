"""The page of a view in Chromium: live, exact, loads nothing from elsewhere, usable by keyboard and on a phone."""

from __future__ import annotations

import csv
import json
import random
import re
from collections.abc import Iterator, Mapping
from contextlib import closing, contextmanager, suppress
from dataclasses import replace
from datetime import UTC, datetime, timedelta
from functools import partial
from pathlib import Path
from typing import Any
from urllib.parse import urljoin

import pytest
from confluent_kafka import Consumer, KafkaException, Producer, TopicPartition
from jsonschema import validate
from playwright.sync_api import Browser, Page, expect

from surecount._util.http_server import Server, listen
from surecount._util.waiting import wait_until
from surecount.answers.view.access import login_link
from surecount.answers.view.answers import Answers
from surecount.answers.view.database import Database
from surecount.answers.view.fill import fill_once, shapes
from surecount.answers.view.openapi import document
from surecount.answers.view.server import application
from surecount.answers.view.store import Store
from surecount.cli.page_health import summary
from surecount.client import Client
from surecount.cluster.kafka import clients, topics
from surecount.cluster.local.ports import pick
from surecount.cluster.local.stack import Stack
from surecount.fates.rejects.tally import Tally
from surecount.history.journal.log import Journal
from surecount.model import config
from surecount.model.config import Pipeline
from surecount.operate.doctor.ask_kafka import settings_of
from surecount.operate.doctor.facts import Facts
from tests.support import healthy_pipeline as healthy
from tests.support.browsed import cells, downloaded, section
from tests.support.chromium import PHONE, SCREEN, cut_off, is_light, running_chromium
from tests.support.filled_view import TOKEN, app_of, fill, get, result, served, shop
from tests.support.installed import needs_chromium
from tests.support.measured_view import encoded, event, output
from tests.support.pipelines import KEPT_LOGS, keep_forever, read_committed
from tests.support.rejects import reject
from tests.support.running import put_running

pytestmark = needs_chromium
expect.set_options(timeout=60_000)

MINUTES = 60
NINE_MS = int(datetime(2026, 1, 31, 9, tzinfo=UTC).timestamp()) * 1000
JSON = "application/json"
TOP_OF_TWO, WINDOWS = "Top by customer and shard", "Windows and corrections"
CUSTOMERS = ("ada", "bob", "eve", "kim", "leo", "max", "mia", "noa", "pia", "tom", "uma", "zoe")
REJECTS = (
    reject(reason="mistyped_field", detail="'amount' is a string, and not an integer"),
    reject(reason="not_json", detail="unexpected end of data"),
)


def record(customer: str, minute: int, count: int, amount: int, *, late_ms: int | None = None) -> bytes:
    start = datetime(2026, 1, 31, 9, tzinfo=UTC) + timedelta(minutes=minute)
    content = {
        "aggregate": "per_customer",
        "key": {"customer": customer},
        "start": start.isoformat(),
        "end": (start + timedelta(minutes=1)).isoformat(),
        "count": count,
        "sum": {"amount": amount, "tax": f"{amount * 0.19:.2f}"},
        **({} if late_ms is None else {"late_by_ms": late_ms}),
    }
    return json.dumps(content).encode()


def an_hour() -> Iterator[bytes]:
    """Results of an hour. Each fifth customer and minute has a correction."""
    chance = random.Random(3)
    for minute in range(MINUTES):
        for number, customer in enumerate(CUSTOMERS):
            count = chance.randrange(60, 90) * (14 - number) // 10
            yield record(customer, minute, count, count * chance.randrange(20, 60))
            if (minute + number) % 5 == 0:
                yield record(customer, minute, chance.randrange(1, 9), 40, late_ms=chance.randrange(500, 9_000))


def adjustment(customer: str, minute: int, count: int, amount: int, entry: str, reason: str, **more: Any) -> bytes:
    about = {"id": entry, "reason": reason, **more}
    return json.dumps(json.loads(record(customer, minute, count, amount, late_ms=0)) | {"adjustment": about}).encode()


@pytest.fixture(scope="module")
def browser() -> Iterator[Browser]:
    with running_chromium() as browser:
        yield browser


@pytest.fixture(autouse=True)
def _no_journal_without_a_broker(request: pytest.FixtureRequest, monkeypatch: pytest.MonkeyPatch) -> None:
    if "broker" not in request.fixturenames:
        monkeypatch.setattr("surecount.answers.view.periods.read_journal", lambda *_, **__: Journal())


@pytest.fixture
def pipeline(tmp_path: Path) -> Pipeline:
    sums = ["amount", {"field": "tax", "type": "decimal", "scale": 2}]
    found = shop({"store": f"sqlite:///{tmp_path}/shop.db"}, key=["customer"], sum=sums, window="1 min")
    fill(found, found.view, an_hour(), rejects=REJECTS)
    return found


@contextmanager
def opened(browser: Browser, pipeline: Pipeline, facts: Facts = healthy.FACTS, **how: Any) -> Iterator[Page]:
    """Open the page. It may load nothing from elsewhere, and log no error."""

    def health() -> Mapping[str, Any]:
        return {"health": summary(facts, Tally({"not_json": 1}))}

    listener = listen("127.0.0.1", 0)
    with (
        Server(app_of(pipeline, health), [listener], max_connections=64),
        browser.new_context(**{"viewport": SCREEN, **how}) as context,
    ):
        address, requests, errors = f"{listener.url}/", list[str](), list[str]()
        context.set_default_timeout(60_000)
        page = context.new_page()
        page.on("request", lambda request: requests.append(request.url))
        page.on("pageerror", lambda error: errors.append(str(error)))
        page.on("console", lambda message: errors.append(message.text) if message.type == "error" else None)
        page.goto(f"{address}#token={TOKEN}")
        yield page
        assert [url for url in requests if not url.startswith((address, "data:", f"blob:{address}"))] == []
        assert errors == []


def open_key(page: Page, value: str) -> None:
    """Open the view of a key, from the first table that has it."""
    page.get_by_role("link", name=value).first.click()


def test_numbers_are_exact_and_corrections_are_shown_as_such(browser: Browser, pipeline: Pipeline) -> None:
    large = 123 * 10**37 + 1
    fill(pipeline, pipeline.view, [record("new", 59, 3, large), record("new", 59, 2, -5, late_ms=1_500)])
    with opened(browser, pipeline) as page:
        expect(section(page, "Top customers").get_by_role("link").first).to_have_text("new")  # by its sum
        assert cells(page, "Top customers")[0][:3] == ["new", "5", f"{large - 5:,}"]
        open_key(page, "new")
        expect(section(page, WINDOWS).get_by_role("table")).to_contain_text("correction")
        assert [row[:3] for row in cells(page, WINDOWS)] == [
            ["2026-01-31 09:59", "5", f"{large - 5:,}"],
            ["with a correction, 1.5 s late", "2", "-5"],
        ]
        page.go_back()
        [[name, results, corrections, rejected]] = cells(page, "Books")
        assert (name, rejected) == ("per_customer", "2") and int(corrections) > 100 < int(results.replace(",", ""))
        assert [row[:3] for row in cells(page, "Rejects")] == [["mistyped_field", "1", "0"], ["not_json", "1", "1"]]
        section(page, "Rejects").get_by_text(REJECTS[0].header("detail"), exact=True).click()
        expect(section(page, "Rejects").locator("pre").first).to_have_text(REJECTS[0].value.decode())
        expect(section(page, "Over time")).to_contain_text("Covers the time from 2026-01-31 09:00")
        page.screenshot(path=KEPT_LOGS / "view-page" / "rejects.png", full_page=True)


def test_adjustments_are_shown_with_their_reason_and_voids_in_the_books(browser: Browser, tmp_path: Path) -> None:
    sums, markup = ["amount", {"field": "tax", "type": "decimal", "scale": 2}], "<img src=x onerror=alert(1)>"
    view = {"store": f"sqlite:///{tmp_path}/shop.db", "explain": False}
    pipeline = shop(view, key=["customer"], sum=sums, max=["amount"], window="1 min")
    results = [json.loads(record("ada", minute, 2 - minute, 10)) | {"max": {"amount": 9}} for minute in (0, 1)]
    voids = [
        adjustment("ada", 0, -1, -9, "void-1", markup, unsettled={"max": ["amount"]}),
        adjustment("ada", 1, -1, -10, "void-2", "a test order"),
    ]
    fill(pipeline, pipeline.view, [*encoded(*results), *voids])
    with opened(browser, pipeline) as page:
        open_key(page, "ada")
        expect(section(page, WINDOWS)).to_contain_text("surecount void --settle")
        assert cells(page, WINDOWS) == [
            ["2026-01-31 09:01", "", "", "", ""],
            ["with adjustment void-2: a test order", "-1", "-10", "-1.90", ""],
            ["2026-01-31 09:00", "1", "1", "0.19", "9 (unsettled)"],
            [f"with adjustment void-1: {markup}", "-1", "-9", "-1.71", ""],
        ]
        assert section(page, WINDOWS).get_by_role("table").get_by_role("link").count() == 0
        page.get_by_role("link", name="Overview").click()
        assert cells(page, "Books") == [["per_customer", "3", "-2", "2", "0"]]
        page.get_by_role("combobox", name="Show").select_option("records")
        expect(page.locator(".u-legend")).to_contain_text("changed since the result")
        assert "late" not in section(page, "Over time").text_content()


def counted(broker: Stack, folder: Path, name: str, orders: list[dict[str, Any]], zeros=()) -> Pipeline:
    """Send orders, and write their results as a job would. One whose amount is a text is rejected.

    ``zeros`` are further sums before the amount, of fields that are 0 in each order.
    """
    nothing = dict.fromkeys(zeros, 0)
    orders = [order | nothing for order in orders]
    (folder / "shop.toml").write_text(f"""
        name = "{name}"
        kafka.bootstrap_servers = "{broker.bootstrap_servers}"
        source = {{ topics = ["{name}.in"], event_time = {{ field = "ts", unit = "ms" }} }}
        aggregate = [{{ name = "per_customer", key = ["customer"], sum = {[*zeros, "amount"]}, window = "1 min" }}]
        view = {{ store = "sqlite:///{folder}/shop.db", raw_values = true }}
    """)
    pipeline = config.load(folder / "shop.toml")
    topics.ensure_source(pipeline, 1)
    keep_forever(pipeline)
    topics.ensure_outputs(pipeline)
    properties = clients.properties(pipeline.kafka)
    producer, windows = Producer(properties), dict[tuple[int, str], list[int]]()
    for offset, order in enumerate(orders):
        producer.produce(f"{name}.in", json.dumps(order).encode(), timestamp=order["ts"])
        if isinstance(order["amount"], int):
            windows.setdefault(((order["ts"] - NINE_MS) // 60_000, order["customer"]), []).append(order["amount"])
            continue
        told = {"topic": f"{name}.in", "partition": 0, "offset": offset, "timestamp": order["ts"], "job": "aggregate"}
        told |= {"reason": REJECTS[0].reason, "detail": REJECTS[0].header("detail")}
        headers = [(f"surecount.{header}", str(text).encode()) for header, text in told.items()]
        producer.produce(pipeline.topics.rejects, json.dumps(order).encode(), headers=headers)
    for (minute, customer), amounts in windows.items():
        value = json.loads(record(customer, minute, len(amounts), 0)) | {"sum": nothing | {"amount": sum(amounts)}}
        value |= {part: value[part].replace("+00:00", "Z") for part in ("start", "end")}
        key = {part: value[part] for part in ("aggregate", "key", "start")}
        written = (json.dumps(one, separators=(",", ":"), ensure_ascii=False).encode() for one in (value, key))
        producer.produce(pipeline.topics.results, *written, timestamp=NINE_MS + (minute + 1) * 60_000)
    assert not producer.flush(60)
    consumer = Consumer({**properties, "group.id": pipeline.aggregate_job.group_id})

    def commit() -> bool:
        with suppress(KafkaException):  # a new broker has no coordinator at first
            return bool(consumer.commit(offsets=[TopicPartition(f"{name}.in", 0, len(orders))], asynchronous=False))
        return False

    wait_until(commit, 120, "the commit of the job's offsets")
    consumer.close()
    fill_once(pipeline, Database(name, pipeline.view))
    return pipeline


def test_a_window_lists_its_records_at_a_click(browser: Browser, broker: Stack, tmp_path: Path) -> None:
    chance, markup = random.Random(3), "<img src=x onerror=alert(1)>"
    orders: list[dict[str, Any]] = [
        {"customer": customer, "amount": chance.randrange(5, 90), "ts": start + chance.randrange(60_000)}
        for start in range(NINE_MS, NINE_MS + 59 * 60_000, 60_000)
        for number, customer in enumerate(CUSTOMERS[:7])
        for _ in range(chance.randrange(2, 12 - number))
    ]
    orders += [
        {"customer": "ada", "amount": amount, "ts": NINE_MS + 59 * 60_000 + 11_000 * at, "note": markup}
        for at, amount in enumerate([42, 17, "12.50", 80], 1)
    ]
    orders += [{"customer": who, "amount": 30, "ts": NINE_MS + 59 * 60_000} for who in CUSTOMERS[1:7] for _ in range(5)]
    pipeline = counted(broker, tmp_path, "shop", sorted(orders, key=lambda order: order["ts"]))
    with opened(browser, pipeline) as page:
        history, records = section(page, WINDOWS), section(page, "Records")
        open_key(page, "ada")
        history.get_by_role("link", name="2026-01-31 09:59").click()
        expect(records.get_by_role("status")).to_contain_text(
            "They add up. The records that count: count 3, amount 139"
        )
        listed = cells(page, "Records")
        assert [row[1] for row in listed if row[2] == "result"] == ["42", "17", "80"]
        assert listed[2][2].startswith("rejected: mistyped_field") and listed[3][3] == f"shop.in:0:{len(orders) - 1}"
        page.evaluate("() => document.activeElement.blur()")
        page.screenshot(path=KEPT_LOGS / "view-page" / "records.png", full_page=True)
        records.get_by_text("show").first.click()
        expect(records.locator("pre").first).to_contain_text(markup)

        page.get_by_role("link", name="Overview").click()
        expect(page.locator("#bars")).to_be_visible()
        bars = page.locator(".u-over")
        bars.click(position={"x": bars.evaluate("one => one.clientWidth") - 5, "y": 50})
        expect(records).to_contain_text("All customers. Covers 2026-01-31 09:59 to 2026-01-31 10:00")
        expect(records.get_by_role("status")).to_contain_text("They add up.")
        assert {row[1] for row in cells(page, "Records")} == {*CUSTOMERS[:7]}
        page.set_viewport_size(PHONE)
        expect(page.locator("#records")).to_have_class("long stacked")

        path = "/v1/per_customer/explain"
        answer = get(f"{urljoin(page.url, path)}?key=customer=ada&from=2026-01-31T09:59&to=2026-02-01&limit=1")
        validate(answer.json(), document(pipeline)["paths"][path]["get"]["responses"]["200"]["content"][JSON]["schema"])
        assert (answer.json()["written"]["sum"], answer.json()["more"]) == ({"amount": 139}, 3)


def test_a_difference_is_shown_and_the_keyboard_works(browser: Browser, broker: Stack, tmp_path: Path) -> None:
    markup, large = "<img src=x onerror=alert(1)>", 10**30 + 1
    pipeline = counted(broker, tmp_path, "odd", [{"customer": markup, "amount": large, "ts": NINE_MS}])
    with opened(browser, pipeline) as page:
        records, window = section(page, "Records"), section(page, WINDOWS).get_by_role("link", name="09:00")
        open_key(page, markup)
        window.focus()
        page.keyboard.press("Enter")
        expect(records.get_by_role("heading")).to_be_focused()
        expect(records).to_contain_text(f"Customer {markup}")
        expect(records.get_by_role("table")).to_contain_text(str(large))

        [result] = read_committed(pipeline, pipeline.topics.results)
        producer = Producer(clients.properties(pipeline.kafka))
        producer.produce(pipeline.topics.corrections, result.value()[:-1] + b',"late_by_ms":5}', result.key())
        assert not producer.flush(60)
        page.reload()
        expect(records.get_by_role("status")).to_contain_text("They do not add up.")
        expect(records.get_by_role("status")).to_contain_text(f"Results and corrections: count 2, amount {2 * large:,}")


def test_a_closed_period_and_its_adjustments_are_served_and_shown(
    browser: Browser, broker: Stack, tmp_path: Path
) -> None:
    orders = [{"customer": "ada", "amount": 10, "ts": NINE_MS + minute * 60_000} for minute in (0, 1, 5)]
    pipeline = counted(broker, tmp_path, "billed", orders, zeros=["ads"])
    Client(tmp_path / "shop.toml", directory=tmp_path).close(
        "first", since="2026-01-31T09:00", until="2026-01-31T09:02", accept=["no_ledger"]
    )
    late = json.loads(record("ada", 1, 1, 5, late_ms=5)) | {"sum": {"ads": 0, "amount": 5}}
    late |= {part: late[part].replace("+00:00", "Z") for part in ("start", "end")}
    key = {part: late[part] for part in ("aggregate", "key", "start")}
    producer = Producer(clients.properties(pipeline.kafka))
    producer.produce(
        pipeline.topics.corrections, *(json.dumps(one, separators=(",", ":")).encode() for one in (late, key))
    )
    assert not producer.flush(60)
    fill_once(pipeline, Database(pipeline.name, pipeline.view))
    with served(pipeline) as url:
        path, described = "/v1/per_customer", document(pipeline)["paths"]

        def amounts(question: str) -> list[int]:
            answer = get(f"{url}{path}?{question}").json()
            validate(answer, described[path]["get"]["responses"]["200"]["content"][JSON]["schema"])
            return [row["sum"]["amount"] for row in answer["rows"]]

        assert [amounts(one) for one in ("", "period=first", "period=first&adjustments=true")] == [
            [10, 15, 10],
            [10, 10],
            [5],
        ]
        for question, expected in (("", ["10", "10"]), ("&adjustments=true", ["5"])):
            rows = csv.DictReader(get(f"{url}{path}/csv?period=first{question}").text.splitlines())
            assert [row["amount"] for row in rows] == expected
        known = {"If-None-Match": get(f"{url}{path}?period=first").headers["ETag"]}
        assert get(f"{url}{path}?period=first", headers=known).status_code == 304
        assert get(f"{url}{path}?period=second").status_code == 400
        assert [one["name"] for one in get(f"{url}/v1/periods.json").json()["periods"]] == ["first"]

    with opened(browser, pipeline) as page:
        expect(section(page, "Closed periods")).to_contain_text("+5 amount")
        [statement] = cells(page, "Closed periods")
        assert statement == [
            *("first", "2026-01-31 09:00 to 2026-01-31 09:02", "not proven, accepted no_ledger"),
            *("2", "0", "20", "+5 amount in 1 row", "statement · adjustments"),
        ]
        for size in (PHONE, SCREEN):
            page.set_viewport_size(size)
            expect(section(page, "Closed periods")).to_be_in_viewport(ratio=1)
        page.screenshot(path=KEPT_LOGS / "view-page" / "periods.png", full_page=True)
        page.get_by_role("link", name="first").click()
        since = "Since first was closed"
        assert cells(page, since) == [
            ["statement", "2", "0", "20"],
            ["adjustments", "+1", "0", "+5"],
            ["now", "3", "0", "25"],
        ]
        for kind, expected in (("statement", ["10", "10"]), ("adjustments", ["5"])):
            assert [row["amount"] for row in downloaded(page.get_by_role("button", name=kind))] == expected


def test_a_correction_changes_every_number_of_its_window(browser: Browser, broker: Stack, tmp_path: Path) -> None:
    pipeline = counted(broker, tmp_path, "changed", [{"customer": "ada", "amount": 15_806, "ts": NINE_MS}])
    with opened(browser, pipeline) as page:
        page.get_by_role("combobox", name="Show").select_option("sum of amount")
        open_key(page, "ada")
        section(page, WINDOWS).get_by_role("link", name="09:00").click()
        expect(section(page, "Records")).to_contain_text("Results and corrections: count 1, amount 15,806")
        [result] = read_committed(pipeline, pipeline.topics.results)
        late = result.value().replace(b"15806", b"90000")[:-1] + b',"late_by_ms":5}'
        producer = Producer(clients.properties(pipeline.kafka))
        producer.produce(pipeline.topics.corrections, late, result.key())
        assert not producer.flush(60)
        fill_once(pipeline, Database(pipeline.name, pipeline.view))
        for name in ("Over time", "Total", "Days", WINDOWS, "Records"):
            expect(section(page, name)).to_contain_text("105,806")
        expect(page.locator(".u-legend")).to_contain_text("105,806")
        page.get_by_role("link", name="Overview").click()
        expect(section(page, "Top customers")).to_contain_text("105,806")


def test_the_month_so_far_is_live_and_leads_to_days_and_hours(browser: Browser, tmp_path: Path) -> None:
    alike = {"key": ["customer"], "sum": ["amount"]}
    aggregates = [
        {"name": "other_records", "window": "1 min", "where": [{"field": "amount", "min": 5}], **alike},
        {"name": "hourly", "window": "1 h", **alike},
        {"name": "monthly", "window": "1 month", "zone": "Europe/Berlin", "running": "1 s", **alike},
    ]
    view = {"store": f"sqlite:///{tmp_path}/shop.db", "explain": False}
    pipeline = config.parse({"name": "shop", "source": {"topics": ["in"]}, "aggregate": aggregates, "view": view}, "")

    def row(aggregate: str, start: str, hours: int, amount: int, customer: str = "ada") -> bytes:
        return result(start, hours / 24, 0, aggregate=aggregate, key={"customer": customer}, sum={"amount": amount})

    october = partial(row, "monthly", "2025-09-30T22:00", 31 * 24 + 1)
    # In Berlin: the last hour of September, the first and the 25th hour of a long day, and the hour after it.
    hours = {"2025-09-30T21:00": 1, "2025-10-25T22:00": 20, "2025-10-26T22:00": 300, "2025-10-26T23:00": 4_000}
    fill(pipeline, pipeline.view, [row("hourly", start, 1, amount) for start, amount in hours.items()])
    with closing(Store(Database("shop", pipeline.view), "shop", shapes(pipeline))) as store:
        put_running(store, [october(4_320), october(5, "bob")])
        with opened(browser, pipeline) as page:
            so_far, months = section(page, "October 2025 so far"), section(page, "Months")
            expect(so_far.get_by_role("definition")).to_have_text(["2", "4,325"])
            put_running(store, [october(54_320)])
            expect(so_far.get_by_role("definition")).to_have_text(["2", "54,325"])

            so_far.get_by_role("link", name="ada").click()
            months.get_by_role("link", name="October 2025 (so far)").click()
            expect(section(page, "Days")).to_contain_text("are still open, and left out. From the aggregate hourly.")
            assert cells(page, "Days") == [["2025-10-27 (so far)", "1", "4,000"], ["2025-10-26", "2", "320"]]
            section(page, "Days").get_by_role("link", name="2025-10-26").click()
            assert cells(page, "Hours") == [["2025-10-26 23:00", "1", "300"], ["2025-10-26 00:00", "1", "20"]]
            expect(section(page, "Total")).to_contain_text("other_records: It counts only records with amount")
            expect(months).to_contain_text("54,320")

            fill(pipeline, pipeline.view, [october(54_321), october(5, "bob")])
            expect(months).to_contain_text("54,321")
            assert "so far" not in months.inner_text()
            page.get_by_role("link", name="Overview").click()
            expect(section(page, "So far")).to_contain_text("No open window")


def test_new_results_appear_and_the_keyboard_focus_stays(browser: Browser, pipeline: Pipeline) -> None:
    fill(pipeline, pipeline.view, [], behind_s=-3_600)  # current, so that Health has no checks to open
    with opened(browser, pipeline) as page:
        expect(section(page, "Top customers").get_by_role("link").first).to_be_visible()
        page.keyboard.press("Tab")
        expect(page.get_by_role("link", name="Skip to content")).to_be_focused()
        page.keyboard.press("Enter")
        page.keyboard.press("Tab")
        expect(page.get_by_role("searchbox")).to_be_focused()
        bob = page.get_by_role("link", name="bob")
        before = cells(page, "Top customers")
        bob.focus()
        fill(pipeline, pipeline.view, [record("bob", 59, 1_000_000, 1_000_000)])
        expect(section(page, "Top customers").get_by_role("link").first).to_have_text("bob")
        assert cells(page, "Top customers") != before
        expect(bob).to_be_focused()
        page.keyboard.press("Enter")
        expect(section(page, WINDOWS).get_by_role("table")).to_contain_text("1,000,0")
        expect(page.get_by_role("heading", name="Customer bob")).to_be_focused()
        page.get_by_role("searchbox").focus()
        page.keyboard.type("nobody")
        page.keyboard.press("Enter")
        expect(page.get_by_role("search")).to_contain_text("The view knows no customer with “nobody” in its name.")


def test_keys_are_text(browser: Browser, pipeline: Pipeline) -> None:
    odd = ["<img src=x onerror=alert(1)>", "\u202eevil\u0000", "a&b=c#d", ""]
    fill(pipeline, pipeline.view, [record(key, 59, 10_000_000 - at, 10_000_000 - at) for at, key in enumerate(odd)])
    with opened(browser, pipeline) as page:
        expect(section(page, "Top customers").get_by_role("link").first).to_have_text(odd[0])
        shown = [row[0] for row in cells(page, "Top customers")][: len(odd)]
        assert shown == [odd[0], "\\u{202e}evil\\u{0}", odd[2], "(empty)"]
        for number, key in enumerate(shown):
            section(page, "Top customers").get_by_role("link").nth(number).click()
            expect(section(page, WINDOWS).get_by_role("table")).to_contain_text(f"{10_000_000 - number:,}")
            page.reload()
            expect(page.locator("#key-title")).to_have_text(f"Customer {key}")
            expect(section(page, "Total")).to_contain_text(f"{10_000_000 - number:,}")
            page.go_back()


def test_null_boolean_and_empty_keys_are_shown(browser: Browser, tmp_path: Path) -> None:
    view, sums = {"store": f"sqlite:///{tmp_path}/shop.db"}, ["amount", {"field": "tax", "type": "decimal", "scale": 2}]

    def filled(key: list[Any], *keys: dict[str, Any]) -> Pipeline:
        found = shop(view, key=key, sum=sums, window="1 min")
        records = [json.loads(record("", 0, 900 - at, 900 - at)) | {"key": one} for at, one in enumerate(keys)]
        fill(found, found.view, [json.dumps(one).encode() for one in records])
        return found

    key = [{"field": "model", "optional": True}, {"field": "paid", "type": "bool", "optional": True}]
    keys = [{"model": None, "paid": False}, {"model": "null", "paid": False}, {"model": None, "paid": None}]
    with opened(browser, filled(key, *keys)) as page:
        assert [row[:2] for row in cells(page, "Top by model and paid")] == [
            ["null", "false"],
            ['"null"', "false"],
            ["null"] * 2,
        ]
        for at, (model, paid) in enumerate([("null", "false"), ('"null"', "false"), ("null", "null")]):
            section(page, "Top by model and paid").get_by_role("link").nth(2 * at).click()
            section(page, "By paid").get_by_role("link", name=paid).click()
            page.reload()
            expect(page.locator("#key-title")).to_have_text(f"Model {model}, paid {paid}")
            assert [row[1] for row in cells(page, WINDOWS)] == [str(900 - at)]
            page.get_by_role("link", name="Overview").click()
    with opened(browser, filled([], {})) as page:
        assert [row[:2] for row in cells(page, WINDOWS)] == [["2026-01-31 09:00", "900"]]
        expect(page.locator("#top")).to_be_hidden()


def test_the_link_logs_in_and_its_token_is_in_no_address(browser: Browser, pipeline: Pipeline, tmp_path: Path) -> None:
    file = tmp_path / "token"
    file.write_text("s3cret+/&=%#\n")
    listener, asked = listen("127.0.0.1", 0), list[str]()
    with Server(application(Answers(pipeline), file), [listener], 64), browser.new_context() as context:
        context.on("request", lambda request: asked.append(f"{request.url} {request.headers.get('referer')}"))
        new_tab, open_tab = context.new_page(), context.new_page()
        open_tab.goto(f"{listener.url}/")
        expect(open_tab.get_by_label("Token")).to_be_visible()
        for page in (new_tab, open_tab):
            page.goto(login_link(listener.url, file))
            expect(section(page, "Top customers").get_by_role("table")).to_be_visible()
            expect(page).to_have_url(f"{listener.url}/")
    assert asked and not [line for line in asked if "s3cret" in line]


def test_a_stale_database_is_reported(browser: Browser, pipeline: Pipeline) -> None:
    fill(pipeline, pipeline.view, [], behind_s=7_200)
    with opened(browser, pipeline) as page:
        expect(page.get_by_role("alert")).to_contain_text("not current")
        expect(section(page, "Health")).to_contain_text("not current")


def test_health_is_first_and_unknown_when_the_view_is_dead(browser: Browser, pipeline: Pipeline) -> None:
    fill(pipeline, pipeline.view, [], behind_s=-3_600)  # current, however slow the browser is
    listener = listen("127.0.0.1", 0)
    app = app_of(pipeline, lambda: {"health": summary(healthy.FACTS)})
    with browser.new_context() as context:
        page = context.new_page()
        with Server(app, [listener], max_connections=64):
            page.goto(f"{listener.url}/#token={TOKEN}")
            expect(page.get_by_role("region").first).to_contain_text("All checks are ok")
        expect(section(page, "Health")).to_contain_text("The view does not answer")
        assert "All checks are ok" not in page.inner_text("body") and "RUNNING" not in page.inner_text("body")


def test_each_box_says_that_it_is_loading(browser: Browser, pipeline: Pipeline) -> None:
    with opened(browser, pipeline) as page:
        expect(section(page, "Top customers").get_by_role("table")).to_be_visible()
        held = []
        page.route("**/v1/*", lambda route: held.append(route))
        page.get_by_role("combobox", name="For each").select_option("hour")
        for name in ("Over time", "Top customers"):  # and no numbers of the former question
            expect(section(page, name)).to_contain_text("Loading …")
            expect(section(page, name).get_by_role("table")).to_have_count(0)
        page.reload()
        for name in ("Closed periods", "Over time", "Top customers"):
            expect(section(page, name)).to_contain_text("Loading …")
        page.screenshot(path=KEPT_LOGS / "view-page" / "loading.png", full_page=True)
        page.unroute("**/v1/*")
        page.reload()
        expect(page.get_by_role("main")).to_contain_text("None yet")
        expect(page.get_by_role("main")).not_to_contain_text("Loading", use_inner_text=True)


def test_an_outage_is_one_plain_sentence(
    browser: Browser, pipeline: Pipeline, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.undo()
    down = pipeline.model_copy(update={"kafka": config.Kafka(bootstrap_servers=f"127.0.0.1:{pick(set())}")})
    facts = replace(healthy.FACTS, kafka=settings_of(down.kafka, ["in"]))
    listener = listen("127.0.0.1", 0)
    app = app_of(down, lambda: {"health": summary(facts)})
    with Server(app, [listener], max_connections=64), browser.new_context() as context:
        page = context.new_page()  # not opened(): the browser logs a refusal as an error
        page.goto(f"{listener.url}/#token={TOKEN}")
        sentence = "Kafka does not answer, so new events and adjustments are not shown."
        expect(page.get_by_role("alert")).to_have_text(sentence)
        expect(page.locator("#periods")).to_have_text(sentence)
        assert section(page, "Health").text_content().count(sentence) == 1
        assert "bootstrap" not in page.text_content("body") and "127.0.0.1" not in page.text_content("body")

    empty = shop({"store": f"sqlite:///{tmp_path}/empty.db"}, key=["customer"])
    monkeypatch.setattr("surecount.answers.view.periods.read_journal", lambda *_, **__: Journal())
    with opened(browser, empty) as page:
        sentence = "The database does not answer, so no numbers can be read now."
        expect(page.get_by_role("alert")).to_have_text(sentence)
        expect(section(page, "Top customers")).to_contain_text(sentence)


def test_headings_have_the_fields_of_the_key_and_months_their_names(browser: Browser, pipeline: Pipeline) -> None:
    titles = """async keys => {
        const { topTitle } = await import("./key_names.js")
        return keys.map(key => topTitle({ key }))
    }"""
    ranges = """async bounds => {
        const { clockTime, inZone, rangeName } = await import("./clock.js")
        return inZone("Europe/Berlin", () => bounds.map((times) => rangeName(...times.map(clockTime))))
    }"""
    with opened(browser, pipeline) as page:
        keys = [["country"], ["status"], ["after.customer_id"], ["<b>"], ["a", "b", "c"]]
        assert page.evaluate(titles, keys) == [
            *("Top countries", "Top statuses", "Top customer ids"),
            *("Top by <b>", "Top by a, b, and c"),
        ]
        february, march, april = "2026-01-31T23:00:00Z", "2026-02-28T23:00:00Z", "2026-03-31T22:00:00Z"
        assert page.evaluate(ranges, [[february, march], [march, april], [february, april]]) == [
            *("February 2026", "March 2026"),
            "2026-02-01 to 2026-03-31",
        ]


def test_a_stopped_job_is_reported_with_the_last_closed_window(browser: Browser, pipeline: Pipeline) -> None:
    with opened(browser, pipeline, replace(healthy.FACTS, jobs={"aggregate": None})) as page:
        expect(page.get_by_role("alert")).to_contain_text("The job aggregate is not running")
        expect(page.get_by_role("banner")).to_contain_text("Windows are closed up to event time 2026-01-31 10:00 UTC")
        assert "complete" not in page.inner_text("header").lower()


def test_days_are_chosen_and_downloaded_also_of_a_former_aggregate(browser: Browser, tmp_path: Path) -> None:
    pipeline = shop({"store": f"sqlite:///{tmp_path}/shop.db"}, name="renamed", window="1 d")
    weeks = [result("2025-01-02", 7, 1), result("2025-01-09", 7, 20), result("2025-01-16", 7, 300, partial=True)]
    fill(pipeline, pipeline.view, [*weeks, result("2026-04-01", 1, 5, aggregate="renamed")])
    # Notes the labels that the chart draws.
    spy = """const canvas = CanvasRenderingContext2D.prototype, fillText = canvas.fillText; window.drawn = [];
        canvas.fillText = function (...all) { drawn.push(all[0]); fillText.apply(this, all) }"""
    with opened(browser, pipeline) as page:
        page.add_init_script(spy)
        page.reload()
        expect(section(page, "Over time")).to_contain_text("2026-04-01")
        days = [text for text in page.evaluate("() => drawn") if text.startswith("20") and len(text) == 10]
        assert days and min(days) >= "2026-03-30" and max(days) <= "2026-04-03"
        page.screenshot(path=KEPT_LOGS / "view-page" / "one-window.png", full_page=True)

        page.get_by_role("combobox", name="Aggregate").select_option("per_customer (former)")
        expect(section(page, TOP_OF_TWO)).to_contain_text("ada (partial)")
        assert page.locator("#each option:enabled").all_inner_texts() == ["window"]
        page.get_by_label("First day").fill("2025-01-03")
        page.get_by_label("Last day").fill("2025-01-16")
        expect(section(page, "Over time")).to_contain_text("Covers 2025-01-09 to 2025-01-22 (UTC)")
        expect(section(page, TOP_OF_TWO)).to_contain_text("320")
        open_key(page, "ada")
        assert [row[0] for row in cells(page, WINDOWS)] == [
            "2025-01-16 to 2025-01-22 (partial)",
            "2025-01-09 to 2025-01-15",
        ]
        rows = downloaded(page.get_by_role("form", name="What to show").get_by_role("button"))
        assert [(row["amount"], row["partial"]) for row in rows] == [("20", "false"), ("300", "true")]
        page.screenshot(path=KEPT_LOGS / "view-page" / "days.png", full_page=True)


def test_measures_are_shown_with_their_marks_in_a_zone(browser: Browser, tmp_path: Path) -> None:
    word = {"field": "word", "type": "string"}
    kinds = {"sum": ["n"], "min": ["n"], "max": ["n"], "avg": ["n"], "latest": [word], "distinct": [word]}
    pipeline, markup = shop({"store": f"sqlite:///{tmp_path}/shop.db"}, **kinds), "<img src=x onerror=alert(1)>"
    fill(pipeline, pipeline.view, [], behind_s=-3_600)
    records = [
        output([event(who, hour, n=n * (hour % 7 + 1), word=f"w{n}") for n in range(size)])
        for who, size in (("ada", 4), ("bob", 2))
        for hour in range(1, 49)
    ]
    records += [
        output([event(n=10**20, word="1234")], partial=True, partial_measures={"max": ["n"]}),
        output([event(hour=48, ms=1, n=1, word=markup)], [], distinct={"word": 0}, lower_bound={"distinct": ["word"]}),
    ]
    fill(pipeline, pipeline.view, encoded(*records), behind_s=-3_600)
    with opened(browser, pipeline) as page:
        page.get_by_role("combobox", name="Show").select_option("max of n")
        top, history, series = (section(page, name) for name in (TOP_OF_TWO, WINDOWS, "Over time"))
        expect(top).to_contain_text("cannot be added up")
        assert cells(page, TOP_OF_TWO)[0][4:6] == ["0", f"{10**20:,} (partial)"]
        assert cells(page, TOP_OF_TWO)[0][7:] == [markup, "–"]
        open_key(page, "ada")
        expect(history).to_contain_text("marks a lower bound")
        assert cells(page, WINDOWS)[0] == ["2026-02-02 22:00", "1", "5", "43", "0", "21", "8.6", markup, "≥ 4"]
        assert cells(page, WINDOWS)[-1][-2:] == ["1234", "1"]

        page.get_by_role("combobox", name="Time zone").fill("Europe/Berlin")
        page.keyboard.press("Tab")
        page.get_by_role("combobox", name="For each").select_option("day")
        page.get_by_label("First day").fill("2026-02-01")
        expect(series).to_contain_text("Covers the time from 2026-02-01 (Europe/Berlin)")
        expect(section(page, "Days")).to_contain_text("Covers the time from 2026-02-01 (Europe/Berlin)")
        expect(history).to_contain_text("2026-02-02 23:00")
        page.get_by_text("As a table").click()
        expect(series.get_by_role("table").last.get_by_role("row")).to_have_count(3)
        expect(series.get_by_role("table").last).to_contain_text("2026-02-02")
        page.screenshot(path=KEPT_LOGS / "view-page" / "measures.png", full_page=True)

        page.get_by_role("combobox", name="Show").select_option("distinct word")
        page.get_by_role("combobox", name="For each").select_option("window")
        section(page, "By shard").get_by_role("link", name="1").click()
        expect(series).to_contain_text("≥ 4")
        page.get_by_role("link", name="Overview").click()
        expect(top).to_contain_text("window (Europe/Berlin)")
        page.screenshot(path=KEPT_LOGS / "view-page" / "distinct.png", full_page=True)


def test_calendar_windows_begin_in_their_zone_and_another_one_is_refused(browser: Browser, tmp_path: Path) -> None:
    pipeline = shop({"store": f"sqlite:///{tmp_path}/shop.db"}, window="1 month", zone="Europe/Berlin")
    months = [result("2026-01-31T23:00", 28, 1), result("2026-02-28T23:00", 31 - 1 / 24, 20)]
    fill(pipeline, pipeline.view, months)
    listener = listen("127.0.0.1", 0)
    with Server(app_of(pipeline), [listener], max_connections=64), browser.new_context() as context:
        page = context.new_page()  # not opened(): the browser logs a refusal as an error
        page.goto(f"{listener.url}/#token={TOKEN}")
        zone = page.get_by_role("combobox", name="Time zone")
        expect(zone).to_have_value("Europe/Berlin")
        expect(page.get_by_role("banner")).to_contain_text("event time 2026-04-01 00:00 Europe/Berlin")
        assert page.locator("#each option:enabled").all_inner_texts() == ["window", "month", "year"]
        open_key(page, "ada")
        assert [row[0] for row in cells(page, WINDOWS)] == ["March 2026", "February 2026"]
        page.screenshot(path=KEPT_LOGS / "view-page" / "months.png", full_page=True)
        page.get_by_role("combobox", name="For each").select_option("month")
        for name, refusal in (
            ("Asia/Tokyo", "do not fit into months in Asia/Tokyo"),
            ("<b>", "'<b>' is not a time zone"),
        ):
            zone.fill(name)
            zone.blur()
            expect(section(page, "Over time")).to_contain_text(refusal)


def test_long_keys_are_shortened_and_no_table_is_cut_on_a_phone(browser: Browser, pipeline: Pipeline) -> None:
    key = f"https://shop.example/{'x' * 300}/page-17"
    fill(pipeline, pipeline.view, [record(key, 59, 10**12, 10**30)])
    with opened(browser, pipeline, replace(healthy.FACTS, jobs={"aggregate": None}), viewport=PHONE) as page:
        first = section(page, "Top customers").get_by_role("link").first
        expect(first).to_have_text(re.compile(r"https://shop.example/xxxxxx…\[\w+\]…xxxx/page-17"))
        expect(first).to_have_attribute("title", key)
        first.click()
        expect(section(page, WINDOWS).get_by_role("table")).to_contain_text(f"{10**30:,}")
        # A folded table is fitted when it is opened, and each table a frame after its place has changed.
        section(page, "Over time").get_by_text("As a table").click()
        expect(page.locator("#series")).to_contain_text("09:59")
        is_cut = "cells => cells.filter(cell => cell.getBoundingClientRect().right > innerWidth - 16).length"
        wait_until(lambda: page.locator("td").evaluate_all(is_cut) == 0, what="tables that fit", timeout_s=30)
        page.screenshot(path=KEPT_LOGS / "view-page" / "long-keys.png", full_page=True)


@pytest.mark.parametrize(
    ("name", "size", "scheme"), [("light", SCREEN, "light"), ("dark", SCREEN, "dark"), ("phone", PHONE, "light")]
)
def test_the_page_fits_and_follows_the_colour_scheme(
    browser: Browser, pipeline: Pipeline, name: str, size: Any, scheme: Any
) -> None:
    with opened(browser, pipeline, viewport=size, color_scheme=scheme) as page:
        open_key(page, "ada")
        expect(section(page, WINDOWS).get_by_role("table")).to_be_visible()
        assert cut_off(page, "body *") == []
        assert is_light(page) == (scheme == "light")
        page.evaluate("() => document.activeElement.blur()")
        page.screenshot(path=KEPT_LOGS / "view-page" / f"{name}.png", full_page=True)
