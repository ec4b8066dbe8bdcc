"""Kafka has aborted a transaction of a complete checkpoint. Nothing is judged until the job has copied it."""

import json

import pytest

from surecount import Client, SurecountError
from surecount.cluster.local.layout import Layout
from surecount.cluster.local.stack import Stack
from surecount.cluster.local.status import read_status
from surecount.history.cuts.aborted_results import aborted_results
from surecount.operate.doctor import health
from tests.simulation import commands
from tests.simulation.flink import programs
from tests.simulation.histories.rules import DAY, HOUR, MINUTE, ms_of
from tests.simulation.meter import FORGETS, JANUARY
from tests.simulation.owner import INGEST, INLINE, NO_IDS, Owner
from tests.support.examples import cases_in_ci

WAITING = "is waiting to be written again"
UNKNOWN = "has committed all output is unknown"
CUSTOMERS = [f"customer {number}" for number in range(12)]
RECOUNT = ("recount", *JANUARY, "--reason", "an outage", "--yes")
CLOSE = ("close", *JANUARY, "--name", "jan")
ENDS = {
    "stalled": lambda _: None,
    "restarting": lambda cluster: cluster.kill(),
    "forgotten": lambda cluster: cluster.restart(),
}


class Outage(Owner):
    """It has two subtasks. Each of twelve customers has used 5 on January 31."""

    def __init__(self, simulate, ids=INLINE):
        super().__init__(simulate, ids, has_past=False)
        self.command("rescale", "--parallelism", 2)
        self.skip_to("2025-01-31")
        for customer in CUSTOMERS:
            self.produce(5, id=customer, customer=customer)
        self.send(0, customer="clock")

    def produce(self, amount, **fields):
        event = {"id": f"a{amount}", "ts": self.world.now_ms, "customer": "ada", "env": "live", "amount": amount}
        self.run.produce("shop.in", json.dumps(event | fields))

    def hold_at_commit(self, sink, number=1):
        """Let the job stand still before its commit of a sink with this number."""
        seen = []

        def is_wanted(phase):
            seen.extend([phase] * (phase.name == f"commit of {sink}"))
            return len(seen) == number

        self.cluster.hold_before(is_wanted)

    def outlast_timeout(self, sink, end):
        for _ in range(60):
            if not any(job.is_held for job in self.cluster.running):
                self.world.advance(5_000)
        jobs = self.cluster.running
        self.cluster.hold()
        ENDS[end](self.cluster)
        self.world.advance(20 * MINUTE)
        assert any(name.endswith(sink) for job in jobs for name in job.aborted_sinks())

    def lose_half_of_january(self, end):
        """The idle clock closes the month, without new input. Only one subtask commits its results."""
        self.world.advance(ms_of("2025-02-01T00:00:00Z") - self.world.now_ms - HOUR)
        self.hold_at_commit("results", 2)
        self.world.advance(HOUR)
        self.outlast_timeout("results", end)
        assert 0 < len(self.january()) < len(CUSTOMERS)

    def cancel_between_two_commits(self):
        self.world.advance(ms_of("2025-02-01T00:00:00Z") - self.world.now_ms - HOUR)
        self.hold_at_commit("results", 2)
        self.world.advance(HOUR)
        while not any(job.is_held for job in self.cluster.running):
            self.world.advance(5_000)
        self.run.flink.cancel(self.run.flink.running("shop.aggregate").id)

    def continue_jobs(self, *arguments):
        self.cluster.release()
        if not self.cluster.running:
            self.command("start", *arguments)
        for _ in range(2):
            self.world.advance(MINUTE)
            assert self.cluster.settle()

    def january(self):
        """The customers of the month's results, as often as each has one."""
        results = (json.loads(record.value()) for record in self.world.kafka.records("shop.results"))
        customers = (one["key"]["customer"] for one in results if one["aggregate"] == "monthly")
        return sorted(customer for customer in customers if customer != "clock")

    def expect_right_january(self):
        assert self.january() == sorted(CUSTOMERS)
        self.send(0, customer="clock")
        closed = self.close()
        assert (closed["totals"]["monthly"]["sum"], closed["audit"]["unproven"]) == ({"amount": 60}, [])


@cases_in_ci(1)
@pytest.mark.parametrize("end", ENDS)
def test_no_command_judges_a_window_that_lacks_aborted_results(simulate, end):
    owner = Outage(simulate)
    owner.lose_half_of_january(end)

    void = ("void", "--id", CUSTOMERS[0], "--reason", "a test", "--yes")
    for command in (RECOUNT, CLOSE, void, ("audit",)):
        refusal = owner.refusal(*command, "--timeout", "20 s")
        assert WAITING in refusal, refusal
        assert "surecount start" in refusal
        assert "surecount recount" not in refusal
    assert owner.run.attempt("backup", "backup").code != 0
    assert owner.kinds() == []

    owner.continue_jobs("--parallelism", 3)
    owner.expect_right_january()


def test_without_flink_the_results_tell_that_they_wait(simulate):
    owner = Outage(simulate)
    owner.lose_half_of_january("forgotten")
    nowhere = ("--flink", "http://127.0.0.1:1", "--timeout", "5 s")
    for command in ((*CLOSE, "--accept", "no_ledger"), ("audit",)):
        assert WAITING in owner.refusal(*command, *nowhere), command


def test_the_view_is_not_complete_while_results_wait(simulate):
    owner = Outage(simulate)
    owner.command("view", "--once")
    owner.lose_half_of_january("restarting")

    assert WAITING in owner.refusal("view", "--once")
    as_of = owner.ask("query", "monthly")["as_of"]
    assert as_of["complete_until"] < "2025-02-01" and as_of["watermark"] < "2025-02-01"

    owner.continue_jobs()
    owner.command("view", "--once")
    answer = owner.ask("query", "monthly")
    assert len(answer["rows"]) == len(CUSTOMERS) + 1
    assert answer["as_of"]["complete_until"] > "2025-02-01" and answer["as_of"]["watermark"] > "2025-02-01"


@pytest.mark.parametrize("outage_ms", [0, 20 * MINUTE], ids=["open", "aborted"])
def test_nothing_is_green_after_a_cancel_between_two_commits(simulate, outage_ms):
    owner = Outage(simulate)
    owner.cancel_between_two_commits()
    owner.world.advance(outage_ms)
    assert len(owner.january()) < len(CUSTOMERS)

    assert WAITING in owner.refusal("view", "--once")
    half = owner.ask("query", "monthly")
    assert half["rows"] or not outage_ms  # an open transaction may hide the committed ones
    assert all(half["as_of"]["watermark"] < row["end"] for row in half["rows"])
    with pytest.raises(SurecountError, match=WAITING):
        Client(owner.run.file, directory=owner.run.stack.directory).update_view()
    [job, *_] = health.of_jobs(owner.run.flink)
    assert WAITING in job.problems[0]

    owner.continue_jobs()
    owner.command("view", "--once")
    assert owner.ask("query", "monthly")["as_of"]["watermark"] > "2025-02-01"
    assert not any(job.problems for job in health.of_jobs(owner.run.flink))


@pytest.mark.parametrize(
    ("error", "may_be_accepted"),
    [("TimeoutException", False), ("TransactionalIdAuthorizationException", True)],
    ids=["an error", "a lacking right"],
)
def test_kafka_does_not_tell_of_a_cancelled_jobs_transactions(simulate, monkeypatch, error, may_be_accepted):
    owner = Outage(simulate)
    owner.cancel_between_two_commits()
    monkeypatch.setattr(programs, "_transactions", lambda *_: {"error": error})

    for done, code in ((owner.status(), 1), (owner.run.attempt("view", "--once"), 2)):
        said = " ".join((done.out + done.err).split())
        assert done.code == code, said
        assert UNKNOWN in said and error in said
        assert "is complete" not in said
    client = Client(owner.run.file, directory=owner.run.stack.directory)
    assert UNKNOWN in client.status().problems[0]

    assert client.status(accept=["unchecked:journal"]).problems
    accept = ("--accept", "unchecked:committed_output")
    assert (commands.run(owner.world, owner.cluster, "status", *accept).code == 0) == may_be_accepted
    assert (owner.run.attempt("view", "--once", *accept).code == 0) == may_be_accepted
    assert (not client.status(accept=["unchecked"]).problems) == may_be_accepted


def test_a_view_needs_no_flink_but_one_that_is_named_must_answer(simulate, tmp_path):
    owner = Outage(simulate)
    silent = owner.run.attempt("view", "--once", "--flink", "http://127.0.0.1:1")
    assert silent.code == 2 and UNKNOWN in silent.err
    assert owner.ask("query", "monthly")["as_of"]["complete_until"] > "2025-01-01"

    def without_flink():
        with pytest.MonkeyPatch.context() as patch:
            patch.setattr(Stack, "status", lambda stack: read_status(Layout(stack.directory)))
            return owner.run.attempt("view", "--once", "--dir", tmp_path / "no stack")

    healthy = without_flink()
    assert healthy.code == 0 and "is complete" in healthy.out

    owner.cancel_between_two_commits()
    half = without_flink()
    assert half.code == 2 and UNKNOWN in half.err and "is complete" not in half.out


def test_the_continuous_audit_waits_for_aborted_results(simulate):
    owner = Outage(simulate)
    assert owner.follow() == []
    owner.lose_half_of_january("forgotten")
    assert owner.follow() == []
    owner.continue_jobs()
    assert owner.follow() == []
    owner.expect_right_january()


@pytest.mark.parametrize(("ids", "sink"), [(NO_IDS, "corrections"), (INLINE, "corrections"), (INGEST, "clean")])
def test_a_recount_does_not_add_a_late_event_whose_output_is_aborted(simulate, ids, sink):
    owner = Outage(simulate, ids)
    owner.skip_to("2025-02-01")
    owner.hold_at_commit(sink)
    owner.produce(1_000, ts=ms_of("2025-01-31T18:00:00Z"))
    owner.outlast_timeout(sink, "forgotten")

    assert WAITING in owner.refusal(*RECOUNT)
    owner.continue_jobs()
    assert owner.close()["totals"]["monthly"]["sum"] == {"amount": 1_060}


@pytest.mark.parametrize("ids", [INLINE, INGEST])
def test_a_replay_in_an_outage_sends_each_reject_once(simulate, ids):
    owner = Outage(simulate, f"{ids}\n{FORGETS}")
    owner.produce(100, ts=owner.world.now_ms - 10 * DAY)
    assert owner.cluster.settle()
    owner.hold_at_commit("rejects")
    owner.produce(1_000, ts=owner.world.now_ms - 10 * DAY)
    owner.outlast_timeout("rejects", "restarting")

    def replay():
        return sum(one["count"] for one in owner.ask("rejects replay", "--reason", "beyond_horizon")["replayed"])

    assert replay() == 1
    owner.continue_jobs()
    assert (replay(), replay()) == (1, 0)
    owner.skip_to("2025-02-03")
    assert owner.close()["totals"]["monthly"]["sum"] == {"amount": 1_160}


@cases_in_ci(1)
@pytest.mark.parametrize("end", ["restarting", "forgotten"])
def test_a_rebuild_takes_aborted_results_for_no_difference(simulate, end):
    owner = Outage(simulate)
    owner.lose_half_of_january(end)
    owner.rebuild()
    owner.send(0, customer="clock")
    assert owner.close()["totals"]["monthly"]["sum"] == {"amount": 60}


def test_a_copy_that_is_aborted_is_made_again(simulate):
    owner = Outage(simulate)
    owner.lose_half_of_january("restarting")
    owner.cluster.release()
    owner.hold_at_commit("results")
    owner.outlast_timeout("results", "forgotten")

    assert WAITING in owner.refusal(*RECOUNT)
    owner.continue_jobs("--parallelism", 1)
    owner.expect_right_january()
    assert not aborted_results(owner.run.pipeline)


def test_a_job_ends_if_kafka_has_deleted_what_it_must_copy(simulate):
    owner = Outage(simulate)
    owner.lose_half_of_january("restarting")
    for log in owner.world.kafka.topics["shop.results"].logs:
        log.delete_before(log.end)
    owner.cluster.release()
    owner.world.advance(MINUTE)

    assert not owner.cluster.running
    assert "--accept transactions_gone" in owner.refusal("start")
    owner.continue_jobs("--accept", "transactions_gone")
    assert owner.cluster.running
