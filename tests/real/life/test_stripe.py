"""The example bills through a real stack, although it is killed again and again. Its Stripe is a stand-in."""

import json
import os
import random
import signal
import subprocess
import sys
import time
from collections import Counter
from datetime import UTC, datetime

import pytest

from surecount._util.places import PROJECT
from surecount._util.waiting import wait_until
from tests.behaviour.test_outbox_examples import HOURLY
from tests.real.life.test_publish import process
from tests.support.billing_servers import DAY, HOUR, Stripe, serving
from tests.support.commands import COMMAND, run_command, run_for
from tests.support.postgres import PASSWORD, running_postgres

pytestmark = pytest.mark.release

MORE = '\n[checkpoint]\ninterval = "1 s"\n[view]\nstore = "STORE"\npassword_env = "VIEW_PASSWORD"\n'
KILLS = 5


def test_the_invoices_equal_the_model_for_customers_with_their_own_periods(make, tmp_path, monkeypatch):
    monkeypatch.setenv("VIEW_PASSWORD", PASSWORD)
    chance, now = random.Random(1), int(time.time())
    first = (now - 3 * DAY) // DAY * DAY
    # The last invoice of `draft` is not final yet. That of `final` is, so its earlier usage goes onto the next one.
    starts = {"early": first - 9 * DAY, "final": first + DAY, "draft": now - 60}
    events = [
        {"id": f"e{number}", "at": at, "customer": chance.choice([*starts]), "tokens": chance.randint(1, 10**6)}
        for number, at in enumerate(sorted(chance.randrange(first, now - 2 * HOUR) for _ in range(300)))
    ]
    late = [event | {"id": f"late-{event['id']}"} for event in events[::10]]

    def invoices(counted):
        model = Counter()
        for event in counted:
            start = starts[event["customer"]]
            model[event["customer"], start - 30 * DAY * (event["customer"] == "draft")] += event["tokens"]
        return model

    with running_postgres() as postgres, serving(Stripe(time.time)) as stripe:
        stripe.periods = {customer: [start - 30 * DAY, start] for customer, start in starts.items()}
        run = make(HOURLY.replace('"1 min"', '"1 s"') + MORE.replace("STORE", postgres.url), partitions=1)
        environment = {**os.environ, **stripe.environment, "SURECOUNT_DIR": str(run.stack.directory)}
        sender = [sys.executable, PROJECT / "examples/stripe/send_usage.py", run.file.name]

        def send(sent):
            lines = (
                json.dumps(event | {"time": datetime.fromtimestamp(event["at"], UTC).isoformat()}) for event in sent
            )
            (file := tmp_path / f"{sent[0]['id']}.jsonl").write_text("\n".join(lines) + "\n")
            run_command(tmp_path, "send", run.file.name, file.name)

        def bill(kill_after=None):
            """The kill comes when Stripe has counted an event, and has not answered yet."""
            counted = []

            def on_event():
                counted.append(time.sleep(0.05))
                if len(counted) == kill_after:
                    started.kill()

            with subprocess.Popen(sender, cwd=tmp_path, env=environment) as started:
                stripe.on_event = on_event
                return started.wait(120)

        def is_billed(counted):
            assert bill() == 0
            return stripe.invoices == invoices(counted)

        send(events)
        run_for(run, "submit")
        run_for(run, "view", "--once")
        since = datetime.fromtimestamp(first, UTC).isoformat()
        taking = ("outbox", "take", run.file.name, "hourly", "--reader", "stripe", "--dir", str(run.stack.directory))
        run_command(tmp_path, *taking, "--from", since)
        with process([*COMMAND, "view", run.file.name, "--dir", str(run.stack.directory)], tmp_path):
            assert [bill(chance.randint(1, 25)) for _ in range(KILLS)] == [-signal.SIGKILL] * KILLS
            wait_until(lambda: is_billed(events), 120, "the first invoices", seen=lambda: stripe.invoices)

            send(late)
            run_for(run, "void", "--id", events[5]["id"], "--reason", "a test", "--yes", "--wait", "0")
            with postgres.connect() as connection:
                connection.execute(
                    f"DROP TABLE {run.pipeline.name}._outbox_items, {run.pipeline.name}._outbox_positions"
                )
            wait_until(lambda: bill(3) == -signal.SIGKILL, 120, "the late events")
            right = [*events[:5], *events[6:], *late]
            wait_until(lambda: is_billed(right), 120, "the corrected invoices", seen=lambda: stripe.invoices)
        assert stripe.dropped == [] and stripe.repeats > KILLS

        run_for(run, "remove", "--yes")
        with postgres.connect() as connection:
            assert not connection.execute("SELECT 1 FROM pg_tables WHERE tablename LIKE '%outbox%'").fetchall()
