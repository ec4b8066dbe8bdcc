"""The examples bill with a stand-in for Stripe, and tell of quotas, each once."""

import json
from datetime import UTC, datetime
from types import SimpleNamespace

import pytest
import requests
import stripe

from surecount._util import clock
from surecount._util.places import PROJECT
from tests.simulation.world import START_MS
from tests.support.billing_servers import DAY, HOUR, Stripe, Webhook, example, refused, serving
from tests.support.examples import full_suite_only

pytestmark = full_suite_only

START = START_MS // 1_000
STRIPE_FILE = (PROJECT / "examples/stripe/meter.toml").read_text(encoding="utf-8")
HOURLY = "[source]" + STRIPE_FILE.partition("[source]")[2].replace("tokens.usage", "NAME.in")


class Meter:
    def __init__(self, simulate, monkeypatch, toml):
        self.run, self._sent = simulate(toml), 0
        monkeypatch.chdir(self.run.world.folder)
        self.run.command("submit")

    def use(self, customer, tokens, at_s=None):
        """Send an event, by default of now, and let the view have it. Returns its id."""
        self._sent += 1
        time = datetime.fromtimestamp(int(at_s or clock.now_s()), UTC).isoformat()
        event = {"id": f"e{self._sent}", "time": time, "customer": customer, "tokens": tokens}
        self.run.produce("shop.in", json.dumps(event))
        self.view()
        return event["id"]

    def view(self):
        assert self.run.cluster.settle()
        self.run.world.advance(90_000)
        self.run.command("view", "--once")

    def void(self, event_id):
        self.run.command("void", "--id", event_id, "--reason", "a test", "--yes", "--wait", 0)
        self.view()

    def wait_until(self, at_s):
        self.run.world.advance(at_s * 1_000 - clock.now_ms())


@pytest.fixture
def stand_in(monkeypatch):
    """It begins before the simulation, which replaces threads."""
    with serving(Stripe(clock.now_s)) as receiver:
        for name, value in receiver.environment.items():
            monkeypatch.setenv(name, value)
        yield receiver


@pytest.fixture
def webhook(monkeypatch):
    monkeypatch.setenv("no_proxy", "*")
    with serving(Webhook()) as receiver:
        yield receiver


def sender():
    program = example("stripe/send_usage.py")
    program.time = SimpleNamespace(time=clock.now_s)
    return lambda *more: program.main("shop.toml", *more)


def test_usage_is_on_the_invoice_of_its_hour_or_else_on_the_next(stand_in, simulate, monkeypatch):
    meter, send = Meter(simulate, monkeypatch, HOURLY), sender()
    ada, bob = [START - 28 * DAY, START + 2 * DAY], [START + 60, START + 30 * DAY]
    stand_in.periods = {"ada": ada, "bob": bob, "yearly": [START - DAY]}
    meter.use("ada", 1)
    wrong = meter.use("ada", 9_000)
    meter.use("bob", 2)  # its hour begins before his subscription
    send()

    meter.wait_until(ada[1] - 60)
    meter.use("ada", 10)
    meter.use("ada", 300)
    meter.use("bob", 20)
    send()  # her invoice is a draft
    assert stand_in.invoices == {("ada", ada[0]): 9_011, ("ada", ada[1]): 300, ("bob", bob[0]): 22}

    meter.wait_until(ada[1] + 2 * HOUR)
    meter.use("ada", 40_000, at_s=ada[1] - HOUR)
    meter.void(wrong)
    send()
    meter.wait_until(START + 40 * DAY)
    meter.use("yearly", 7, at_s=START + HOUR)
    send()
    assert stand_in.dropped == []
    assert stand_in.invoices == {
        ("ada", ada[0]): 9_011, ("ada", ada[1]): 31_300, ("bob", bob[0]): 22, ("yearly", START - DAY): 7,
    }  # fmt: skip


def test_an_item_in_doubt_is_sent_again_only_while_stripe_knows_its_id(stand_in, simulate, monkeypatch):
    meter, send = Meter(simulate, monkeypatch, HOURLY), sender()
    stand_in.periods = {"ada": [START], "bob": [START]}

    def lose_the_answer():
        stand_in.on_event = lambda: refused("it has counted, but the sender does not learn that")
        with pytest.raises(stripe.InvalidRequestError):
            send()
        stand_in.on_event = lambda: None

    meter.use("ada", 1)
    lose_the_answer()
    send()
    assert (stand_in.invoices, stand_in.repeats) == ({("ada", START): 1}, 1)

    meter.use("ada", 20)
    meter.use("bob", 300)
    lose_the_answer()
    meter.wait_until(START + 2 * DAY)
    sent, missing = meter.run.attempt("outbox take", "hourly", "--reader", "stripe", "--json").json()["items"]
    for arguments in ((), ("1-2-3",)):
        with pytest.raises(SystemExit, match=f"{sent['id']} may have been sent a day ago"):
            send(*arguments)
    send(missing["id"])
    assert stand_in.invoices == {("ada", START): 21, ("bob", START): 300}


def test_what_stripe_would_drop_after_its_answer_is_not_sent(stand_in, simulate, monkeypatch):
    meter, send = Meter(simulate, monkeypatch, HOURLY), sender()
    stand_in.periods, stand_in.event_name = {"ada": [START], "free": []}, "other"
    for customer in ("unknown", "free", "ada"):
        meter.use(customer, 5)
    with pytest.raises(SystemExit, match="no active meter"):
        send()

    stand_in.event_name = "tokens"
    with pytest.raises(SystemExit, match="without a subscription: 2"):
        send()
    unbilled = map(json.loads, (meter.run.world.folder / "unbilled.jsonl").read_text().splitlines())
    assert {item["key"]["customer"] for item in unbilled} == {"unknown", "free"}
    assert (stand_in.invoices, stand_in.dropped) == ({("ada", START): 5}, [])


def test_each_customer_is_told_once_of_each_threshold(webhook, simulate, monkeypatch):
    meter = Meter(simulate, monkeypatch, HOURLY.replace('"hourly"', '"monthly"').replace('"1 h"', '"1 month"'))
    program = example("quota/alert_quotas.py")

    def told():
        before = len(webhook.calls)
        program.main("shop.toml", PROJECT / "examples/quota/limits.csv", webhook.url)
        return [(call["customer"], call["percent"]) for call in webhook.calls[before:]]

    meter.use("acme", 7_999)
    meter.use("without a limit", 10**9)
    assert told() == []
    wrong = meter.use("acme", 1)
    assert (told(), told()) == ([("acme", 80)], [])

    meter.use("zeta", 500)
    webhook.status = 503
    with pytest.raises(requests.HTTPError):
        told()
    webhook.status = 200
    meter.wait_until(START + 32 * DAY)  # the window closes before the next run
    meter.use("zeta", 400)
    meter.void(wrong)
    assert told() == [("zeta", 80), ("zeta", 100), ("zeta", 80)]
    meter.use("acme", 2_001, at_s=START + DAY)
    assert told() == [("acme", 80), ("acme", 100)]
    assert len({call["id"] for call in webhook.calls}) == 5  # the second one of acme at 80 % has the id of the first
