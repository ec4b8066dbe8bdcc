"""Read records with the jobs' code and with the audit's, and check that they agree."""

from __future__ import annotations

from unittest import mock

from surecount.audit.records.rules import FILTERED, Envelope
from surecount.engine.decoding.encodings.walk import Walk
from surecount.fates.records.engine_judge import EngineReader
from tests.support.order_schemas import NOW
from tests.support.verdicts import Truth, verdicts_of


def read(pipeline, values, envelopes=(), *, spec=None, times=False, **envelope):
    """For each record: the reason of its reject, "filtered", or its keys and sums; with ``times``, its event time."""
    spec, envelopes = spec or pipeline.spec(), envelopes or [Envelope(**envelope)] * len(values)
    stamps, truth = [NOW] * len(values), Truth(pipeline, spec=spec)

    def of_engine():
        return verdicts_of(EngineReader(spec).judge_columns(values, stamps, envelopes))

    verdicts = truth.judge_all(values, stamps, envelopes)
    assert (of_job := of_engine()) == verdicts, (of_job, verdicts)
    with mock.patch.object(Walk, "continues", lambda walk, cursor: walk.give_up(cursor)):
        assert (of_job := of_engine()) == verdicts, (of_job, verdicts)
    return [
        one if isinstance(one, str) else "filtered" if one is FILTERED else one.time if times else one.values
        for one in verdicts
    ]
