"""What a query says beside its rows: how current they are, and what they leave out."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import replace
from pathlib import Path

from surecount._util.foreign_text import visible
from surecount._util.wording import plural
from surecount.answers.view.answers import FRESH_S, Answer, Answers
from surecount.answers.view.queries import Query
from surecount.answers.view.snapshots import tally_of
from surecount.answers.view.spans import local_time
from surecount.cluster.flink.rest import RUNNING_STATES, Flink
from surecount.errors import SurecountError
from surecount.history.generations import as_deployed
from surecount.model.config import Pipeline
from surecount.model.config.aggregate import NO_RULES
from surecount.model.config.generations import default_job
from surecount.operate.doctor.formatting import rough_duration
from surecount.operate.lifecycle.clusters import briefly, cluster_if_any, flink_url

NOT_RUNNING, NO_ANSWER = "not running", "unknown"


def as_counted(written: Pipeline, directory: Path, flink: str | None) -> Pipeline:
    """The pipeline as the job counts that fills the database, or the file's if no ledger answers soon."""
    found, generation = [written], written.generation
    if (cluster := cluster_if_any(directory, flink)) is not None:
        with suppress(SurecountError):  # the question fails, too, but only after it is known to be right
            generation = Answers(written).as_of().generation

        def ask() -> None:
            with suppress(ValueError, KeyError, TypeError):  # another program may have the port by now
                found.append(as_deployed(written, generation, cluster) or written)

        briefly(ask)
    return found[-1]


def job_states(
    pipeline: Pipeline, directory: Path, flink: str | None, generation: int | None = None
) -> dict[str, str] | None:
    """Flink's state of each job by name, or else NOT_RUNNING or NO_ANSWER. None if no cluster is known.

    ``generation`` is that of an answer. If the file describes another one, only its aggregate job is known.
    """
    try:
        client = Flink(flink_url(directory, flink))
    except SurecountError:
        if flink is not None:
            raise
        return None
    names = [job.name for job in pipeline.jobs]
    if generation is not None and generation != pipeline.generation:
        names = [default_job(pipeline.name, generation, "aggregate")]
    states = dict.fromkeys(names, NO_ANSWER)

    def ask() -> None:
        with suppress(SurecountError, ValueError, KeyError, TypeError):  # another program may have the port by now
            running = {job.name: job.state for job in client.jobs() if job.state in RUNNING_STATES}
            states.update({name: running.get(name, NOT_RUNNING) for name in states})

    briefly(ask)
    return dict(states)


def warnings(query: Query, answer: Answer, jobs: Mapping[str, str] | None) -> Iterator[str]:
    """Say why the rows may be other than the question expects."""
    if NO_ANSWER in (jobs or {}).values():
        yield "Flink does not answer: the job is probably not running, and newer input is not counted"
    for name, state in (jobs or {}).items():
        if state not in ("RUNNING", NO_ANSWER):
            yield f"the job {name} is {state}: newer input is not counted"
    if missing := answer.as_of.missing:
        yield f"the database lacks {plural(missing, 'records')}: see `surecount doctor`"
    if (covers := answer.covers) is not None and (covers.since, covers.until) != (query.since, query.until):
        bounds = (("from", covers.since), ("to", covers.until))
        limits = " ".join(f"{word} {local_time(at, answer.zone)}" for word, at in bounds if at)
        is_empty = covers.since is not None and covers.since == covers.until
        covered = "no window starts between them" if is_empty else f"the answer covers the time {limits}"
        yield f"the bounds cut windows: {covered}"
    tally = tally_of(answer)
    if tally.partial_rows:
        yield f"partial rows: {tally.partial_rows:,}; the aggregate or its rules have changed during their windows"
    if added := tally.rows_with_partial_measures:
        measures = ", ".join(map(visible, tally.partial_measures))
        yield f"rows with partial measures: {added:,}; {measures} may lack records from before an upgrade"
    yield from answer.notes


def check_kept(query: Query, answer: Answer, *, in_python: bool = False) -> None:
    """Raise SurecountError if an answer lacks deleted windows. A script would take them for times without usage."""
    if answer.deleted_before is None:
        return
    first = local_time(answer.deleted_before, query.zone_name)
    later = f'since="{first}"' if in_python else f"--from {first}"
    of_period = 'period="NAME"' if in_python else "--period NAME"
    raise SurecountError(
        f"the answer is incomplete: totals of {query.aggregate.name} before {first} are deleted",
        f"ask with `{later}`; for earlier times, ask an aggregate that is kept longer, or a closed period with "
        f"`{of_period}`",
        exit_code=1,
    )


def about_question(
    answers: Answers,
    query: Query,
    answer: Answer,
    written: Pipeline,
    file: Path,
    key: Sequence[str],
    *,
    in_python: bool = False,
) -> Iterator[str]:
    """Say if the aggregate has left the pipeline's file, and why ``key``, as it was written, has no rows.

    With ``in_python``, advice names the parameters of ``Client.query``, and not options.
    """
    generation = answer.as_of.generation
    follows_the_journal = not written.is_stated("generation") and generation > written.generation
    if generation != written.generation and not follows_the_journal:
        yield f"the answer is of generation {generation}, but {file.name} describes {written.generation}" + (
            "; a view follows when `surecount rebuild` has switched" if generation < written.generation else ""
        )
    if query.aggregate.name not in answers.pipeline.spec().by_name:
        yield f"{query.aggregate.name} is no longer in {file.name}: newer input is not counted in it"
    elif _counting(answers.pipeline, query.aggregate.name) != _counting(written, query.aggregate.name):
        yield f"the answer is by the rules that run; {file.name} has others for {query.aggregate.name}"
    if key and not tally_of(answer).rows and query.after is None:
        yield from about_key(answers, query, ", ".join(key), in_python=in_python)


def _counting(pipeline: Pipeline, name: str) -> object:
    return next((one.model_dump(exclude={*NO_RULES}) for one in pipeline.aggregate if one.name == name), None)


def about_key(answers: Answers, query: Query, written: str, *, in_python: bool = False) -> Iterator[str]:
    """Say why a question about the key ``written`` has no rows."""
    if query.at_least:
        return  # it may just not have reached the number
    ever = replace(query, since=None, until=None, fields=(), span=None, order=None, descending=False, limit=1)
    with suppress(SurecountError):  # all windows may take too long to search
        answer = answers.ask(ever)
        kept = "kept " if answer.as_of.kept_since else ""
        if first := answer.rows:
            yield f"{written} has no {kept}window in this time; its first one starts at {first[0]['start']}"
        else:
            groups = " ".join(f"--group-by {name}" for name in query.key)
            listing = f"`group_by={[*query.key]}` without key" if in_python else f"`{groups}` without --key"
            yield f"no {kept}window of {query.aggregate.name} has the key {written}; {listing} lists the keys"


def current(answer: Answer, *, are_jobs_known: bool = True, zone: str = "UTC") -> str:
    """Say how current an answer is, with the times of ``zone``."""
    as_of = answer.as_of
    parts = ["the database is being filled"]
    if as_of.complete_until:
        age = f", {rough_duration(as_of.behind_s * 1000)} ago" if as_of.behind_s > FRESH_S else ""
        closed = "no window is closed"
        if as_of.watermark:
            closed = f"windows are closed up to event time {local_time(as_of.watermark, zone)}"
        parts = [closed, f"results were read at {local_time(as_of.complete_until, zone)}{age}"]
    if as_of.store != "primary":
        parts.append(f"from the {as_of.store} store")
    if as_of.kept_since:
        parts.append(f"windows until {local_time(as_of.kept_since, zone)} are deleted")
    if not are_jobs_known:
        parts.append("whether the job runs is unknown without --dir or --flink")
    if answer.next:
        parts.append(f"more rows: --after {answer.next}")
    return "; ".join(parts)
