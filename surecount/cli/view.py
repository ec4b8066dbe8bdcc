"""The command ``surecount view``."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import ExitStack, contextmanager, suppress
from functools import cache, partial
from pathlib import Path
from typing import Annotated, Any

import typer

from surecount._util import clock
from surecount._util.wording import plural
from surecount.answers.view import places
from surecount.answers.view.access import ensure_token
from surecount.answers.view.answers import Answers
from surecount.answers.view.fill import fill_once
from surecount.answers.view.rebuilding import check_rebuild, rebuild
from surecount.answers.view.stores import Filling, Member, members
from surecount.cli.console import Directory, FlinkUrl, PipelineFile, err, listen_address, out
from surecount.cli.deadline import ending_within
from surecount.cli.generations import each_version
from surecount.cli.login import print_link
from surecount.cli.notes import print_note
from surecount.cluster.flink.rest import Flink
from surecount.cluster.kafka.kept import keeping
from surecount.cluster.local.stack import DEFAULT_DIRECTORY
from surecount.engine.fields.times import to_rfc3339
from surecount.errors import SurecountError
from surecount.history.evidence.input import failed_jobs
from surecount.history.generations import SwitchWatch
from surecount.history.journal.generations import OtherGenerationError
from surecount.model import loaded_code
from surecount.model.config import Pipeline
from surecount.model.refusals import RECORDS_GONE, UNCHECKED, check_codes
from surecount.operate.lifecycle.clusters import cluster_if_any, find_cluster, flink_url
from surecount.operate.lifecycle.unchecked import COMMITTED_OUTPUT, unwritten_output
from surecount.operate.lifecycle.what_runs import WhatRuns, notes_in

_MOST_CONNECTIONS = 64
_END_S = 20.0
_LOOK_AT_JOBS_S, _LOOK_AT_LEDGER_S = 60.0, 10.0


def view(
    pipeline: PipelineFile,
    listen: Annotated[str | None, typer.Option(metavar="HOST:PORT", help="Serve a page and the HTTP API here.")] = None,
    directory: Directory = DEFAULT_DIRECTORY,
    flink: FlinkUrl = None,
    once: Annotated[bool, typer.Option("--once", help="Add the present results; exit 1 if some are missing.")] = False,
    again: Annotated[
        bool, typer.Option("--rebuild", help="Fill new tables from Kafka, replace the present ones, and exit.")
    ] = False,
    accept: Annotated[
        list[str] | None,
        typer.Option(
            metavar="CODE", help=f"With --rebuild: {RECORDS_GONE}, to lose results. With --once: {UNCHECKED}."
        ),
    ] = None,
    audits: Annotated[
        Path | None,
        typer.Option("--audit", metavar="FOLDER", help="Show the verdict of the audit with this --state folder."),
    ] = None,
) -> None:
    """Keep results and corrections in a database, for queries.

    The table `view` of the pipeline file names the database: SQLite or PostgreSQL. Each window has its corrections
    and adjustments added, exactly once, whatever is killed. Several views of one pipeline share the work.

    It takes the counting rules from the run ledger, and follows each deploy.

    With --listen, it serves a page and an HTTP API, which need a token. The page shows the jobs of the local stack,
    or of --flink.
    """
    directory = places.find(directory, pipeline)
    what_runs = WhatRuns(pipeline, cluster_if_any(directory, flink), notes_in(directory), print_note)
    check_codes("view --once" if once and not again else "view --rebuild", accept or (), [COMMITTED_OUTPUT])
    for path in places.sqlite_files(places.located(what_runs.written, pipeline, above=False)):
        if not path.is_absolute() and not pipeline.resolve().is_relative_to(Path.cwd()):
            hint = f"for other folders, move it beside {pipeline.name}, or write an absolute path in view.store"
            print_note(f"only commands in this folder find {path}; {hint}")
    versions = (places.located(one, pipeline, above=False) for one in each_version(what_runs, directory, flink))
    if again:
        _rebuild(next(versions), accepted=bool(accept))
        return

    def tell(text: str) -> None:
        err.print(text, soft_wrap=True)

    note_losses = partial(_note_losses, directory, flink, cache(tell))
    if once:
        present = next(versions)
        note_losses(present)
        unwritten = unwritten_output(present, directory, flink, accept or (), print_note)
        _fill_once(present, members(present, tell), unwritten)
        return
    with ending_within(_END_S), keeping():
        for present in versions:
            with ExitStack() as running:
                stores = members(present, tell)
                if listen is not None:
                    page = serving(present, pipeline, listen, _flink(directory, flink), audits)
                    url, token_file = running.enter_context(page)
                    listen = f"{listen.rpartition(':')[0]}:{url.rpartition(':')[2]}"  # the same port after a switch
                    out.print(f"page at {url}, API at {url}/v1", soft_wrap=True)
                    out.print(f"its token is in {token_file}", soft_wrap=True)
                    print_link(url, token_file)
                filling = running.enter_context(Filling(present, stores, tell))
                for member in stores:
                    out.print(f"filling {member.database}", soft_wrap=True)
                _wait_for_change(filling, note_losses, what_runs)


def _note_losses(directory: Path, flink: str | None, tell: Callable[[str], object], pipeline: Pipeline) -> None:
    """Note the records that a failed job has missed in Kafka. If no audit runs, nothing else may learn of them."""
    with suppress(SurecountError):  # there is no cluster
        failed_jobs.note(pipeline, Flink(flink_url(directory, flink)), tell)


def _wait_for_change(filling: Filling, note_losses: Callable[[Pipeline], None], what_runs: WhatRuns) -> None:
    """Return when the job has other rules, or another generation is the current one.

    Raises why a database cannot be filled any more.
    """
    watch, noted_s, asked_s = SwitchWatch(filling.pipeline), clock.monotonic(), clock.monotonic()

    def has_changed() -> bool:
        nonlocal noted_s, asked_s
        if clock.monotonic() - noted_s > _LOOK_AT_JOBS_S:
            note_losses(filling.pipeline)
            noted_s = clock.monotonic()
        if clock.monotonic() - asked_s > _LOOK_AT_LEDGER_S:
            if what_runs.has_changed():
                return True
            asked_s = clock.monotonic()
        return watch.has_switched()

    try:
        filling.wait(has_changed)
    except OtherGenerationError:
        if not SwitchWatch(filling.pipeline).has_switched():
            raise


def _fill_once(pipeline: Pipeline, stores: Sequence[Member], unwritten: SurecountError | None) -> None:
    """Fill each database. Raises SurecountError if one lacks records, also those that are ``unwritten``."""
    lacking = []
    for member in stores:
        with err.status(f"filling {member.database}"):
            missing = fill_once(pipeline, member.database, is_doubted=unwritten is not None)
        if lost := sum(one.lost for one in missing):
            reason = next(one.reason for one in missing if one.lost)
            lacking.append(f"{member.database} lacks {plural(lost, 'records')}; the first: {reason}")
        elif until := max((one.ended_by or 0 for one in missing), default=0):
            lacks = f"windows until {to_rfc3339(until)} may be incomplete, and answers say so"
            out.print(f"{member.database} has the results that Kafka has not deleted; {lacks}", soft_wrap=True)
        elif missing:
            out.print(f"{member.database} has the results that Kafka has not deleted", soft_wrap=True)
        elif unwritten is None:
            out.print(f"{member.database} is complete", soft_wrap=True)
    if lacking:
        raise SurecountError("\n".join(lacking), "`surecount audit PIPELINE --view` names their offsets", exit_code=1)
    if unwritten is not None:
        raise unwritten


def _flink(directory: Path, flink: str | None) -> Flink | None:
    """The cluster whose jobs the page shows; None if there is no local stack and no ``--flink``."""
    try:
        return find_cluster(directory, flink)[0]
    except SurecountError:
        if flink is not None:
            raise
        return None


@contextmanager
def serving(
    pipeline: Pipeline, file: Path, listen: str, flink: Flink | None, audits: Path | None = None
) -> Iterator[tuple[str, Path]]:
    """Serve the page and the API of a pipeline ``file`` within the block. Yields the address and the token's file."""
    # A view without a page needs no web server, and no checks of health.
    from surecount._util import http_server
    from surecount.answers.view.server import application
    from surecount.cli.page_health import Health
    from surecount.operate.lifecycle.file_changes import file_facts

    host, port = listen_address(listen)
    token_file = ensure_token(pipeline, file)
    health = dict if flink is None else Health(pipeline, flink, audits, partial(file_facts, file))
    app = application(Answers(pipeline), token_file, health, partial(_history, pipeline, flink))
    try:
        listener = http_server.listen(host, port)
    except OSError as error:
        raise SurecountError(f"--listen {listen}: {error.strerror}", "choose another address") from error
    with http_server.Server(app, [listener], _MOST_CONNECTIONS):
        yield listener.url, token_file


def _history(pipeline: Pipeline, flink: Flink | None) -> Mapping[str, Any]:
    """The run ledger, if it can be read. Without it, a list of records that does not add up says so."""
    from surecount.history.ledger import history

    loaded_code.reload_changed()  # a function whose files have changed gives way to the run's own code
    with suppress(SurecountError):
        if flink is not None:
            return history(pipeline, flink)
    return {}


def _rebuild(pipeline: Pipeline, *, accepted: bool) -> None:
    for member in members(pipeline):
        if not accepted:
            check_rebuild(pipeline, member.database)
        with err.status(f"filling new tables in {member.database}"):
            rebuild(pipeline, member.database)
        out.print(f"{member.database} has new tables", soft_wrap=True)
