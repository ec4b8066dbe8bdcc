"""The pipeline that a service follows. A file is a wish until a job runs it.

The counting rules are those of the newest run in the ledger. The file gives addresses, credentials, ``keep`` and
``publish``. A service notes both, so that it can start again while its file has a typo, or while Flink is down.
"""

from __future__ import annotations

import json
import os
from collections.abc import Callable, Mapping
from contextlib import suppress
from hashlib import sha256
from pathlib import Path
from typing import NamedTuple

from surecount.cluster.flink.code import check_decode
from surecount.cluster.flink.rest import Flink
from surecount.cluster.flink.storage import Folder
from surecount.cluster.kafka.admin import Admin
from surecount.cluster.kafka.refusals import NoBrokerError
from surecount.errors import SurecountError
from surecount.history.generations import note_of_generation, of_generation, readable_journal, runs_of
from surecount.history.journal.log import Journal
from surecount.model import config
from surecount.model.config import Pipeline
from surecount.model.config.stored import pipeline_of, whole_config_of, with_rest_of, with_rest_of_aggregates
from surecount.operate.lifecycle.opening import check_mode_on

NOTES_VARIABLE = "SURECOUNT_SERVED"
"""With it, `serve --with-job` tells its parts to keep their notes in `--data`, the only folder that has to last."""
VERSION = 1
_FOLDER = "surecount-served"


def notes_in(directory: Path, environment: Mapping[str, str] = os.environ) -> Folder:
    """The folder for the notes of a service with this ``--dir``."""
    return Folder(environment.get(NOTES_VARIABLE) or directory.resolve().as_uri()).folder(_FOLDER)


def notes_on(pipeline: str, notes: Folder) -> list[str]:
    """The names of the notes on the pipeline with this name. Raises SurecountError."""
    names = []
    for name in notes.files():
        with suppress(ValueError, KeyError, TypeError):  # no service uses such a note
            if json.loads(notes.read(name))["config"]["name"] == pipeline:
                names.append(name)
    return names


class _Known(NamedTuple):
    """What a service has followed. Unless it ``is_of_run``, the rules are a file's."""

    pipeline: Pipeline
    is_of_run: bool


class WhatRuns:
    """Follows the runs of the pipeline in ``file``. ``written`` is the last version of the file that could be read.

    Raises SurecountError if the file cannot be read, and no service has left a note on it in ``notes``.
    """

    def __init__(
        self,
        file: Path,
        flink: Flink | None,
        notes: Folder | None,
        on_note: Callable[[str], object] = lambda _: None,
    ) -> None:
        self._file, self._flink, self._notes, self._on_note = file, flink, notes, on_note
        self._note_name = f"{sha256(bytes(file.absolute())).hexdigest()[:16]}.json"
        self._known = self._read_note()
        self._journal: Journal | None = None
        try:
            self.written = config.load(file)
        except SurecountError as error:
            if self._known is None:
                raise
            self.written = self._known.pipeline
            on_note(f"{error.message}; the last valid version is used, without any client `properties`")
        if self._known is not None and self._known.pipeline.name != self.written.name:
            self._known = None

    def read_file(self) -> str | None:
        """Take the present file. Returns why the last version stays, if it does."""
        try:
            loaded = config.load(self._file)
        except SurecountError as error:
            return f"{error.message}; the last valid version is used"
        if loaded.name != self.written.name:
            return f"{self._file} now describes {loaded.name}; restart the service to follow it"
        self.written = loaded
        return None

    def pipeline(self, journal: Journal | None = None) -> Pipeline:
        """The pipeline of the journal's current generation, or else of the last known one. It does not ask Kafka."""
        known, journal = self._known, journal or self._journal
        self._journal = journal
        last = known.pipeline if known is not None and known.is_of_run else None
        generation = (last or self.written).generation if journal is None else journal.current
        try:
            runs = [] if self._flink is None else runs_of(self.written.name, generation, self._flink)
            rules = runs[-1].pipeline(self.written) if runs else None
        except SurecountError:
            rules = last if last is not None and last.generation == generation else None
        if rules is None:
            return self._keep(_Known(self._without_ledger(journal), is_of_run=False))
        # An aggregate that has left the file, but not the job, is kept and published as before.
        rules = rules if known is None else with_rest_of_aggregates(rules, known.pipeline)
        return self._keep(_Known(with_rest_of(rules, self.written), is_of_run=True))

    def present(self) -> Pipeline:
        """As :meth:`pipeline`, with the user's functions ready. A service has to start while Kafka is down, too."""
        journal = None
        with suppress(NoBrokerError):
            journal = readable_journal(self.written) if Admin(self.written.kafka).answers_soon() else None
        pipeline = self.pipeline(journal)
        if not self.is_of_run:
            check_mode_on(pipeline, None)
        if journal is not None and (note := note_of_generation(self.written, journal)):
            self._on_note(note)
        with suppress(SurecountError):  # the ledger has the code of each run, and whoever lacks a function says so
            check_decode(self._file, pipeline)
        return pipeline

    @property
    def is_of_run(self) -> bool:
        """Whether the last pipeline had its rules from the ledger."""
        return self._known is not None and self._known.is_of_run

    def has_changed(self) -> bool:
        """Whether the ledger has other rules now than the last pipeline had."""
        before = self._known
        self.pipeline()
        return self._known != before

    def _without_ledger(self, journal: Journal | None) -> Pipeline:
        written = self.written
        if journal is None:
            return written if self._known is None else self._as_generation(self._known.pipeline.generation)
        if journal.current != written.generation and written.is_stated("generation"):
            return of_generation(written, journal.of_generation(journal.current), None)
        return self._as_generation(journal.current)

    def _as_generation(self, generation: int) -> Pipeline:
        written = self.written
        return written if written.is_stated("generation") else written.with_generation(generation)

    def _keep(self, known: _Known) -> Pipeline:
        if known != self._known and self._notes is not None:
            note = {"version": VERSION, "config": whole_config_of(known.pipeline), "is_of_run": known.is_of_run}
            with suppress(SurecountError):  # a service may have no folder to write to
                self._notes.write(self._note_name, json.dumps(note).encode())
        self._known = known
        return known.pipeline

    def _read_note(self) -> _Known | None:
        with suppress(SurecountError, ValueError, KeyError):  # the note is only a convenience
            if (
                self._notes is not None
                and (note := json.loads(self._notes.read(self._note_name)))["version"] == VERSION
            ):
                return _Known(pipeline_of(note["config"], {}, None, self._note_name), note["is_of_run"])
        return None
