"""`demo` and `chaos` start stacks of their own. The release suite has longer runs, with each kind of fault."""

import json

from tests.support.commands import run_command
from tests.support.pipelines import KEPT_LOGS, PIPELINE


def test_the_demo_balances_after_its_kill(tmp_path):
    output = run_command(tmp_path, "demo", "--seconds", "20")
    assert "kill -9" in output
    assert "books balance: " in output


def test_chaos_judges_a_short_run(tmp_path):
    text = PIPELINE.replace("NAME", "shop").replace('window = "5 s"', 'window = "2 s"')
    (tmp_path / "shop.toml").write_text(f'name = "shop"\n{text}\n[state]\nbuckets = 4\n')
    options = ("--minutes", "0.5", "--rate", "50", "--keys", "10", "--brokers", "1", "--taskmanagers", "1")
    reports = ("--json", "--to", str(KEPT_LOGS.resolve() / "chaos"))
    printed = run_command(tmp_path, "chaos", "shop.toml", "--faults", "kill-worker", *options, *reports)
    report, _ = json.JSONDecoder().raw_decode(printed)
    assert report["passed"]
    assert {event["what"] for event in report["happened"] if event["kind"] == "recovered"} == {"kill-worker"}
