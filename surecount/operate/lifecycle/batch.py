"""The steps of ``surecount run`` that no other command has: a temporary stack, and all results at once."""

from __future__ import annotations

import tempfile
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import replace
from pathlib import Path
from typing import Any

from surecount._util.waiting import wait_until
from surecount._util.wording import plural
from surecount.answers.view import queries
from surecount.answers.view.answers import Answers
from surecount.answers.view.database import Database
from surecount.answers.view.fill import Session
from surecount.cluster.local.stack import Stack
from surecount.errors import SurecountError
from surecount.model import config
from surecount.model.config import Pipeline

# The time to fill a database grows with the results. The limit only ends a wait that would be endless.
_FILLED_S = 3_600.0
_ALL_ROWS = 1 << 62
_ALL_IDS, _ALL_ORIGINS = "36500 d", "400 d"


@contextmanager
def temporary_stack() -> Iterator[Stack]:
    """Start a stack on free ports in a temporary folder. Stop it and remove the folder, however the block ends."""
    with tempfile.TemporaryDirectory(prefix="surecount-run-") as folder:
        stack = Stack(Path(folder) / "stack", is_owned=True)
        try:
            stack.up(kafka_port=0, flink_port=0, slots=1, kafka_settings={"log.retention.ms": "-1"})
            yield stack
        finally:
            stack.down()


def moved(pipeline: Pipeline, servers: str, folder: Path) -> Pipeline:
    """Return the pipeline with these brokers and a database in ``folder``, and with no address or login of its own.

    It remembers all ids.
    """
    data = pipeline.model_dump(mode="json", exclude_none=True)
    data.pop("generation", None)  # nothing came before it there
    data["kafka"] = {"bootstrap_servers": servers}
    data["view"] = {"store": f"sqlite:///{folder}/view.db"}
    for aggregate in data["aggregate"]:
        aggregate.pop("keep", None)  # the answer has all windows
    if data["source"].pop("topic_pattern", None):
        data["source"]["topics"] = [pipeline.first_topic]
    for pathway, settings in zip(pipeline.source.pathway, data["source"]["pathway"], strict=True):
        if pipeline.is_relayed(pathway):  # two clusters may have topics of the same name
            settings["topics"] = [f"{pathway.name}.{topic}" for topic in pathway.topics]
        for name in ("bootstrap_servers", "properties", "security"):
            settings.pop(name, None)
    # A file may be in any order, so no record is too old.
    if pipeline.source.event_id is not None:
        data["source"]["remember"] = _ALL_IDS
    elif pipeline.deduplicates:
        data["source"]["horizon"] = _ALL_ORIGINS
    return config.parse(data, pipeline.name)


def results(pipeline: Pipeline) -> dict[str, list[dict[str, Any]]]:
    """Return each aggregate's windows with corrections added, as ``query --json`` has them, after the jobs have ended.

    It fills the pipeline's view. Raises SurecountError if that lacks records.
    """
    with Session(pipeline, Database(pipeline.name, pipeline.view)) as session:

        def is_filled() -> bool:
            session.step()
            return bool(session.positions) and session.is_complete

        wait_until(is_filled, _FILLED_S, "all results to be read", poll_s=0)
    answers = Answers(pipeline, _FILLED_S)
    return {one.name: _rows(answers, one.name) for one in pipeline.aggregate}


def _rows(answers: Answers, aggregate: str) -> list[dict[str, Any]]:
    """All rows in one page: for each page, the database would sort all keys of a window again."""
    answer = answers.ask(replace(queries.parse(answers.pipeline, aggregate), limit=_ALL_ROWS))
    if answer.as_of.missing:
        raise SurecountError(f"{plural(answer.as_of.missing, 'results')} cannot be added up", exit_code=1)
    for row in answer.rows:
        row.setdefault("key", {})
    return answer.rows
