"""Flink's own command line cannot restore a savepoint under another placement."""

from __future__ import annotations

import pytest

from tests.support.by_hand import flink_run, refusal
from tests.support.pipelines import PIPELINE, life_of

pytestmark = pytest.mark.release


def test_the_job_fails_once_and_names_the_hashed_placement_of_its_savepoint(make):
    """The story of the lifecycle has the opposite case."""
    run = make(f'{PIPELINE}\n[state]\nplacement = "hashed"\n')
    life = life_of(run)
    life.start([run.job])
    savepoint = life.stop([run.job])[run.job]

    cause = refusal(run, flink_run(run, savepoint, {}, placement="even"))

    assert 'set state.placement = "hashed"' in cause
