"""Recount, void, explain and close on other inputs than one partition of JSON."""

from __future__ import annotations

import pytest

from tests.support.amended_day import AmendedDay, pipeline_in
from tests.support.examples import cases_in_ci

AVRO = 'format = "avro"\nschema_file = "HERE/use.avsc"'
TRANSFORM = 'transform = "halves:split"\nfields = [{ field = "whole", type = "int" }]'


@cases_in_ci(1)
@pytest.mark.parametrize(
    ("source", "events", "partitions"),
    [(AVRO, 1, 1), (TRANSFORM, 2, 1), ("", 1, 100)],
    ids=["avro", "transform", "100 partitions"],
)
def test_a_day_is_recounted_voided_explained_and_closed(simulate, tmp_path, source, events, partitions):
    run = simulate(pipeline_in(tmp_path, f'topics = ["NAME.in"]\n{source}'), partitions)
    day = AmendedDay(run, run.command, ("--key", "id"), events)
    day.miss_an_event()
    day.recount("--parallelism", "2")
    day.void_explain_and_close()
