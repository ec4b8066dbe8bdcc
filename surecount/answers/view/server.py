"""Answer questions over HTTP, and serve the page. Only GET, and only reading."""

from __future__ import annotations

import asyncio
import hashlib
import hmac
import json
import threading
from codecs import BOM_UTF8
from collections.abc import Awaitable, Callable, Collection, Iterator, Mapping
from contextlib import contextmanager
from dataclasses import asdict, replace
from functools import partial
from itertools import groupby
from operator import attrgetter
from pathlib import Path
from typing import Any

from starlette.applications import Starlette
from starlette.concurrency import run_in_threadpool
from starlette.requests import Request
from starlette.responses import FileResponse, Response, StreamingResponse
from starlette.routing import Route

from surecount.answers.view import downloads, queries
from surecount.answers.view.answers import Answer, Answers, AsOf, NotYetError
from surecount.answers.view.database import UnavailableError
from surecount.answers.view.explaining import ForbiddenError, ReadHistory, check_enabled, explained
from surecount.answers.view.key_search import LONGEST_TEXT, search_keys
from surecount.answers.view.openapi import document
from surecount.answers.view.periods import Periods
from surecount.answers.view.secret_files import secret
from surecount.answers.view.undecided import UndecidedError
from surecount.answers.view.windows import Windows
from surecount.errors import DeniedError, SurecountError
from surecount.model.config.describe import condition_text, window_text
from surecount.model.spec import Aggregate

_EXPLAINS_AT_ONCE = 2
_PERIODS_AT_ONCE = 8
_FILES_AT_ONCE = 2
"""Further downloads wait without a thread, until the rows of these are on disk."""
_OF_TOTALS = ("group_by", "order", "period", "adjustments", "open", "at_least", "measure")
_OF_PAGES = ("limit", "after")
_SPREADSHEET = "spreadsheet"

PAGE = Path(__file__).parent / "page"
_HEADERS = {
    "Content-Security-Policy": "default-src 'none'; script-src 'self'; style-src 'self'; connect-src 'self'; "
    "img-src 'self' data:; base-uri 'none'; form-action 'none'; frame-ancestors 'none'",
    "X-Content-Type-Options": "nosniff",
    "Referrer-Policy": "no-referrer",
    "Cache-Control": "no-cache",
}
_FILES = {"/": "index.html"} | {f"/{file.name}": file.name for file in PAGE.iterdir() if file.suffix in (".js", ".css")}


About = Callable[[], Mapping[str, Any]]
"""Returns what the page shows beside answers: books, rejects, health. Each is JSON, or an error's text."""


class _DeniedError(SurecountError):
    """The request has no valid token."""


class _BusyError(SurecountError):
    """Too many questions of a slow kind are being answered."""


class _Slots:
    """Limits the questions that wait for Kafka, so that threads are left for the others."""

    def __init__(self, count: int, what: str) -> None:
        self._free, self._busy = threading.BoundedSemaphore(count), f"the view is answering {count} questions {what}"

    @contextmanager
    def taken(self) -> Iterator[None]:
        if not self._free.acquire(blocking=False):
            raise _BusyError(self._busy, "ask again in some seconds")
        try:
            yield
        finally:
            self._free.release()


_STATUS: tuple[tuple[type[SurecountError], int], ...] = (
    (queries.BadQueryError, 400),
    (_DeniedError, 401),
    (ForbiddenError, 403),
    (DeniedError, 403),
    (UndecidedError, 409),
    (_BusyError, 429),
    (NotYetError, 503),
    (UnavailableError, 503),
)


def application(answers: Answers, token_file: Path, about: About = dict, read_history: ReadHistory = dict) -> Starlette:
    """Make the ASGI application of a pipeline. Only the page's own files, which have no data, need no token."""
    pipeline = answers.pipeline
    totals_file, keep_ms = pipeline.view.totals_token_file, pipeline.view.keep
    # Also an error now, and not at the first request, if a file cannot be read.
    if _token(token_file) == _token(totals_file):
        raise SurecountError("view.token_file and view.totals_token_file hold the same token", "change one of them")

    def guarded(work: Callable[[Request], Response]) -> Callable[[Request], Awaitable[Response]]:
        def run(request: Request) -> Response:
            try:
                request.state.reads_records = _check_token(request, _token(token_file), _token(totals_file))
                return work(request)
            except SurecountError as error:
                status = next((status for kind, status in _STATUS if isinstance(error, kind)), 500)
                return _json({"error": error.message, "hint": error.hint}, status)

        async def endpoint(request: Request) -> Response:
            return await run_in_threadpool(run, request)

        return endpoint

    described = _json(document(pipeline))
    shape = hashlib.sha256(described.body).hexdigest()  # another pipeline file gives other answers

    periods = Periods(answers)
    explaining, of_periods = _Slots(_EXPLAINS_AT_ONCE, "for records"), _Slots(_PERIODS_AT_ONCE, "about periods")

    def ask(request: Request) -> Response:
        period, adjustments = _period(request)
        if period is None:
            query = _parse(answers, request)
            return _unless_known(request, shape, lambda: answers.as_of_for(query), lambda: answers.ask(query))
        with of_periods.taken():
            query = periods.parse(period, request.path_params["aggregate"], **_texts(request))
            answer = periods.ask(period, query, adjustments)
        return _unless_known(request, shape, lambda: answer.as_of, lambda: answer)

    def history(request: Request) -> Response:
        query = _parse(answers, request, without=_OF_TOTALS)
        return _unless_known(request, shape, answers.as_of, lambda: answers.corrections(query))

    def download(request: Request) -> Response:
        (period, adjustments), form = _period(request), {"for_spreadsheet": _flag(request, _SPREADSHEET)}
        name, texts = request.path_params["aggregate"], _texts(request, _OF_PAGES, also=[_SPREADSHEET])
        if period is None:
            query = queries.parse(pipeline, name, former=answers.former, **texts)
            return _csv(query, downloads.of_windows(answers.ask, query, **form))
        with of_periods.taken():
            query = periods.parse(period, name, **texts)
            if adjustments:
                return _csv(query, downloads.of_adjustments(partial(periods.adjustments, period), query, **form))
            rows = downloads.of_windows(lambda whole, into: periods.ask(period, whole, into=into), query, **form)
            return _csv(query, rows)

    making_files, guarded_download = asyncio.Semaphore(_FILES_AT_ONCE), guarded(download)

    async def download_in_turn(request: Request) -> Response:
        async with making_files:
            return await guarded_download(request)

    def of_records(request: Request, without: Collection[str] = (), also: Collection[str] = ()) -> queries.Query:
        check_enabled(pipeline)
        if not request.state.reads_records:
            raise ForbiddenError("this token reads totals, and no records", "use the token of view.token_file")
        texts = _texts(request, [*_OF_TOTALS, *without], 100, also=["cause", *also])
        return queries.parse(pipeline, request.path_params["aggregate"], former=answers.former, **texts)

    def explain(request: Request) -> Response:
        query, given = of_records(request), request.query_params
        with explaining.taken():
            answer = explained(pipeline, query, given.getlist("key"), read_history, given.get("cause"))
        from surecount.answers.explain import to_json

        return Response(to_json(answer), 200, _HEADERS | {"Cache-Control": "no-store"}, "application/json")

    def download_records(request: Request) -> Response:
        query = replace(of_records(request, _OF_PAGES, [_SPREADSHEET]), limit=queries.MAX_CSV_ROWS)
        given, for_spreadsheet = request.query_params, _flag(request, _SPREADSHEET)
        with explaining.taken():
            answer = explained(pipeline, query, given.getlist("key"), read_history, given.get("cause"), streams=True)
            response = _csv(query, downloads.of_records(answer, query.zone_name, for_spreadsheet=for_spreadsheet))
        response.headers["Cache-Control"] = "no-store"
        return response

    def keys(request: Request) -> Response:
        _check_parameters(request, {"text"})
        text = request.query_params.get("text", "")
        if len(text) > LONGEST_TEXT:
            raise queries.BadQueryError(f"text: more than {LONGEST_TEXT} characters", "search for a part of it")
        aggregates = [*pipeline.spec().aggregates, *answers.former().values()]
        return _json({"keys": answers.run(lambda snapshot: search_keys(snapshot, aggregates, text)).rows})

    def closed(_request: Request) -> Response:
        with of_periods.taken():
            return _json({"periods": periods.listed()})

    def status(request: Request) -> Response:
        specs = pipeline.spec().by_name
        aggregates = [_described(specs[one.name], one.running, one.keep or keep_ms) for one in pipeline.aggregate]
        names = dict(zip(pipeline.topics.all, ("results", "corrections", "rejects"), strict=True))
        may_explain = pipeline.view.explain and request.state.reads_records
        found: dict[str, Any] = {"pipeline": pipeline.name, "aggregates": aggregates, "explain": may_explain}
        hidden: dict[str, Any] = {} if request.state.reads_records else {"samples": []}
        try:
            answer = answers.books()
            found["as_of"] = asdict(answer.as_of)
            found["books"] = [{**row, "topic": names.get(row["topic"], row["topic"]), **hidden} for row in answer.rows]
            found["former_aggregates"] = [_former(answers, one) for one in answers.former().values()]
        except UnavailableError as error:
            found["error"] = error.message
        return _json({**found, **about()})

    async def file(request: Request) -> Response:
        return FileResponse(PAGE / _FILES[request.url.path], headers=_HEADERS)

    routes = [
        Route("/v1", guarded(status)),
        Route("/v1/openapi.json", guarded(lambda _: described)),
        Route("/v1/keys.json", guarded(keys)),
        Route("/v1/periods.json", guarded(closed)),
        Route("/v1/{aggregate}", guarded(ask)),
        Route("/v1/{aggregate}/corrections", guarded(history)),
        Route("/v1/{aggregate}/csv", download_in_turn),
        Route("/v1/{aggregate}/explain", guarded(explain)),
        Route("/v1/{aggregate}/explain/csv", guarded(download_records)),
        *(Route(path, file) for path in _FILES),
    ]
    return Starlette(routes=routes)


def _described(aggregate: Aggregate, running_ms: int | None = None, keep_ms: int | None = None) -> dict[str, Any]:
    return {
        "name": aggregate.name,
        "key": [field.path for field in aggregate.key],
        "sum": [field.path for field in aggregate.sums],
        **{
            kind: [one.field.name for one in measures]
            for kind, measures in groupby(aggregate.others, attrgetter("kind"))
        },
        "where": sorted(map(condition_text, aggregate.where)),
        "running_ms": running_ms,
        "keep_ms": keep_ms,
        "window_ms": aggregate.window_ms,
        "window": window_text(aggregate.window),
        "zone": aggregate.window.zone_name,
        "types": {field.name: field.type for field in aggregate.measured},
        "spans": Windows.of(aggregate).spans,
    }


def _former(answers: Answers, aggregate: Aggregate) -> dict[str, Any]:
    """Describe a former aggregate. Its windows may have ended long before the watermark."""
    newest = answers.ask(queries.Query(aggregate, {}, order="start", descending=True, limit=1)).rows
    return _described(aggregate) | {"end": newest[0]["end"] if newest else None}


def _csv(query: queries.Query, download: downloads.Download) -> Response:
    headers = {"Content-Disposition": f'attachment; filename="{query.aggregate.name}.csv"'}
    headers["Content-Length"] = str(download.size)
    if download.is_incomplete:
        headers["Incomplete"] = "true"
    if download.covers is not None:
        bounds = {"Covers-From": download.covers.since, "Covers-To": download.covers.until}
        headers |= {name: at for name, at in bounds.items() if at is not None}
    if notes := download.notes:
        headers["Notes"] = " ".join(". ".join(notes).split()).encode("ascii", "backslashreplace").decode()
    return StreamingResponse(download.chunks(), headers=_HEADERS | headers, media_type="text/csv")


def _token(file: Path | str | None) -> bytes | None:
    text = None if file is None else secret(str(file), None)
    return None if text is None else text.encode()


def _check_token(request: Request, token: bytes | None, totals_token: bytes | None) -> bool:
    """Return whether a request may read records. Raises _DeniedError if it may read nothing."""
    scheme, _, given = request.headers.get("authorization", "").partition(" ")

    def has(wanted: bytes | None) -> bool:
        sent = given.strip().encode("latin-1")  # HTTP's encoding of headers
        sent = sent.removeprefix(BOM_UTF8)  # a client that reads the token's file may send its mark
        return wanted is not None and hmac.compare_digest(sent, wanted) and scheme.lower() == "bearer"

    if has(token):
        return True
    if has(totals_token):
        return False
    raise _DeniedError(
        "the request needs a valid token",
        "send the header Authorization: Bearer TOKEN; the view names the token's file when it starts",
    )


def _parse(answers: Answers, request: Request, *, without: Collection[str] = ()) -> queries.Query:
    texts = _texts(request, without)
    return queries.parse(answers.pipeline, request.path_params["aggregate"], former=answers.former, **texts)


def _check_parameters(request: Request, known: Collection[str]) -> None:
    if unknown := [name for name in request.query_params if name not in known]:
        raise queries.BadQueryError(f"{unknown[0]!r}: no such parameter", f"choose from {', '.join(sorted(known))}")


def _texts(
    request: Request, without: Collection[str] = (), default_limit: int = 1_000, *, also: Collection[str] = ()
) -> dict[str, Any]:
    """The parameters of a question, as :func:`surecount.answers.view.queries.parse` takes them.

    The caller reads those in ``also`` itself.
    """
    given = request.query_params
    _check_parameters(request, {"key", "from", "to", "limit", "after", "zone", *_OF_TOTALS, *also} - {*without})
    limit = given.get("limit", str(default_limit))
    return {
        "key": given.getlist("key"), "since": given.get("from"), "until": given.get("to"),
        "group_by": given.getlist("group_by"), "order": given.get("order"), "after": given.get("after"),
        "limit": int(limit) if limit.isdecimal() and len(limit) < 9 else 0, "zone": given.get("zone"),
        "with_open": _flag(request, "open"), "at_least": given.getlist("at_least"),
        "measures": given.getlist("measure"),
    }  # fmt: skip


def _flag(request: Request, name: str) -> bool:
    if (text := request.query_params.get(name, "false")) not in ("", "true", "1", "false", "0"):
        raise queries.BadQueryError(f"{name} {text!r}: not a boolean", f"write {name}=true")
    return text not in ("false", "0")


def _period(request: Request) -> tuple[str | None, bool]:
    """The period that a question is about, and whether it asks for its adjustments."""
    period, is_asked = request.query_params.get("period"), _flag(request, "adjustments")
    if is_asked and period is None:
        raise queries.BadQueryError(
            "adjustments: of which period?", "add period=NAME, or ask /v1/AGGREGATE/corrections"
        )
    return period, is_asked


def _unless_known(request: Request, shape: str, current: Callable[[], AsOf], work: Callable[[], Answer]) -> Response:
    """Answer 304, without running the query, if the client has the same content."""

    def headers(as_of: AsOf) -> dict[str, str]:
        content = f"{shape} {as_of.store} {as_of.version} {request.url.query}"
        tag = hashlib.sha256(content.encode()).hexdigest()[:24]
        # Unlike the tag, this changes while nothing new arrives.
        return {"ETag": f'"{tag}"', "Complete-Until": as_of.complete_until or "unknown"}

    if known := request.headers.get("if-none-match"):
        found = headers(current())
        if found["ETag"] in known:  # a proxy may have added W/ or other tags
            return Response(status_code=304, headers=found)
    answer = work()
    return _json(answer.to_dict(), headers=headers(answer.as_of))


def _json(content: object, status: int = 200, headers: Mapping[str, str] | None = None) -> Response:
    # Python's own JSON keeps integers of any size.
    text = json.dumps(content, ensure_ascii=False, separators=(",", ":"))
    more = {"WWW-Authenticate": "Bearer"} if status == 401 else {"Retry-After": "5"} if status in (429, 503) else {}
    return Response(text, status, {**_HEADERS, **more, **(headers or {})}, "application/json")
