"""The job of a recount names the records that it fails on."""

import json

import pytest

from surecount._util.waiting import wait_until
from surecount.errors import SurecountError
from surecount.fates.rejects.reading import no_progress
from surecount.history.journal.entries import Cut, Span
from surecount.operate.amend import recount_failures
from surecount.operate.amend.counting import Request, count
from surecount.operate.amend.recount_rejects import rejects_in
from tests.support.pipelines import PIPELINE, life_of

T0 = 1_700_000_000_000
FAILS_ON_SEVEN = """
import json

def decode(value):
    event = json.loads(value)
    assert event["amount"] != 7
    return event
"""


def send(run, partition, events):
    for event_id, amount in events:
        value = json.dumps({"id": event_id, "ts": T0, "customer": "ada", "amount": amount})
        run.produce(run.pipeline.first_topic, value, partition)


def test_the_failures_of_a_function_are_named_as_in_the_rejects_of_the_job(simulate, tmp_path):
    run = simulate(
        PIPELINE.replace("[source]", '[source]\nevent_id = "id"\ndeduplicate = "inline"\ndecode = "NAME_f:decode"'),
        partitions=2,
    )
    (tmp_path / f"{run.pipeline.name}_f.py").write_text(FAILS_ON_SEVEN)
    raw = f"{run.pipeline.name}.in"
    send(run, 0, [("a", 1), *((f"x{n}", 7) for n in range(2_500))])
    send(run, 1, [("b", 20), ("y", 7)])
    life_of(run).start([run.job])

    def all_rejects():
        rejects = [*rejects_in(run.pipeline, None, no_progress)]
        return rejects if len(rejects) == 2_501 else None

    rejects = wait_until(all_rejects, 120, "the rejects of the job")
    life_of(run).stop([run.job])

    request = Request((Span("a", T0, T0 + 1),), {}, Cut({raw: [2_501, 2]}, {}, 0))
    found = count(run.pipeline, run.file, run.flink, run.stack.flink_env(), request, parallelism=2)

    [result] = (json.loads(value) for _, value in found.results())
    assert (result["count"], result["sum"]) == (2, {"amount": 21})
    assert "has 2,501 of these" in recount_failures.check(found, rejects, {}, is_lowered=True)
    others = [reject for reject in rejects if reject.header("partition") == "0"]
    with pytest.raises(SurecountError, match=f"has 2,500 of these.*such as {raw}-1@1"):
        recount_failures.check(found, [*others, others[0]], {}, is_lowered=True)
