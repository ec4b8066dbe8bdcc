"""List the records behind a number for HTTP. Unlike other questions, this one reads the raw topics."""

from __future__ import annotations

import re
from collections.abc import Callable, Mapping, Sequence
from functools import partial
from typing import Any

from surecount._util.waiting import WaitTimeoutError
from surecount.answers.view.database import TooLongError, UnavailableError
from surecount.answers.view.queries import BadQueryError, Query
from surecount.answers.view.records import is_cut, shown_key
from surecount.cluster.kafka.admin import MissingError
from surecount.cluster.kafka.reader import NoAnswerError
from surecount.cluster.kafka.refusals import NoBrokerError
from surecount.errors import DeniedError, SurecountError
from surecount.history.evidence.continuous import LATE
from surecount.history.outputs.values import ms_of
from surecount.model.config import Pipeline

EXPLAIN_S = 20.0
_COMMAND = "run `surecount explain`"
_CAUSE = re.compile(rf"{LATE}|(void|recount)-[0-9]{{1,18}}")

ReadHistory = Callable[[], Mapping[str, Any]]
"""Returns what the run ledger knows, by job, so that records are validated by the settings of their time."""


class ForbiddenError(SurecountError):
    """The pipeline file or Kafka does not let the view answer a question."""


def check_enabled(pipeline: Pipeline) -> None:
    """Raise ForbiddenError if the view is not to list records."""
    if not pipeline.view.explain:
        raise ForbiddenError("this view does not list records: view.explain is false", _COMMAND)


def explained(
    pipeline: Pipeline,
    query: Query,
    written_keys: Sequence[str],
    history: ReadHistory,
    cause: str | None = None,
    *,
    streams: bool = False,
) -> dict[str, Any]:
    """One page of the answer of ``surecount explain --json``. ``written_keys`` are the texts of the question's key.

    With a ``cause``, which is ``late`` or the id of a void or recount, it lists only the records that this has changed.
    If it ``streams``, the records are read later, and have their values.
    Raises BadQueryError, ForbiddenError and UnavailableError.
    """
    from surecount.answers.explain import TooSlowError, explain  # a view that is never asked needs none of the audit

    if query.since is None or query.until is None or query.since >= query.until:
        raise BadQueryError("from and to: both are needed, and in this order", "write from=2026-01-31&to=2026-02-01")
    key = {name: _whole(name, value, written_keys) for name, value in query.key.items()}
    skipped = _skipped(query.after)
    if cause is not None and not _CAUSE.fullmatch(cause):
        raise BadQueryError(f"cause {cause!r}: no such cause", "write late, or an id such as void-3 or recount-4")
    try:
        answer: dict[str, Any] = explain(
            pipeline, query.aggregate.name, key=key, begin=ms_of(query.since), end=ms_of(query.until),
            history=history(), limit=query.limit, skipped=skipped, timeout_s=EXPLAIN_S,
            is_listed=None if cause is None else partial(_is_changed_by, cause), streams=streams,
        )  # fmt: skip
    except TooSlowError:
        hint = f"ask for a shorter time, or {_COMMAND}, which has no limit"
        raise TooLongError(f"the records cannot be found within {EXPLAIN_S:g} s", hint) from None
    except DeniedError as error:
        hint = f"grant the view's Kafka user the role explain of `surecount acls PIPELINE`, or {_COMMAND}"
        raise ForbiddenError(f"the view may not read the records: {error.message}", hint) from None
    except (NoBrokerError, NoAnswerError, MissingError, WaitTimeoutError) as error:
        raise UnavailableError(f"the records are in Kafka: {error.message}", error.hint) from None
    except SurecountError as error:
        if error.exit_code == 2:
            raise BadQueryError(error.message, error.hint) from None
        raise
    answer["next"] = str(skipped + query.limit) if answer["more"] else None
    if not (pipeline.view.raw_values or streams):
        for record in answer["records"]:
            del record["value"]
    return answer


def _skipped(after: str | None) -> int:
    """The number of records on the pages before."""
    if after is not None and not re.fullmatch(r"[0-9]{1,9}", after):
        raise BadQueryError("after: not a position in these records", "copy `next` from the page before")
    return int(after or 0)


def _is_changed_by(cause: str, account: str, detail: str) -> bool:
    """Whether a record is late, or a void or recount has changed what it adds."""
    if cause == LATE:  # of a counted record, it cannot be told whether it was late
        return account in ("correction", "counted") and not detail.startswith("taken in by ")
    is_taken = detail.startswith((f"by {cause}: ", f"taken in by {cause}: ")) or f"taken out by {cause}: " in detail
    return is_taken or detail == f"with the values of {cause}"


def _whole(name: str, stored: Any, written_keys: Sequence[str]) -> Any:
    """The value of a key field as records have it. The database has only the beginning of a long one."""
    if not (isinstance(stored, str) and is_cut(stored)):
        return shown_key(stored)
    if f"{name}={stored}" in written_keys:
        raise BadQueryError(f"key {name}: the database has shortened this long key", "write all of it")
    return next(text.removeprefix(f"{name}=") for text in written_keys if text.startswith(f"{name}="))
