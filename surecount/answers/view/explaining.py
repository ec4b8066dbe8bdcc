"""List the records behind a number for HTTP. Unlike other questions, this one reads the raw topics."""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from typing import Any

from surecount._util.waiting import WaitTimeoutError
from surecount.answers.view.database import TooLongError, UnavailableError
from surecount.answers.view.queries import BadQueryError, Query
from surecount.answers.view.records import is_cut, shown_key
from surecount.cluster.kafka.admin import MissingError
from surecount.cluster.kafka.reader import NoAnswerError
from surecount.cluster.kafka.refusals import NoBrokerError
from surecount.errors import DeniedError, SurecountError
from surecount.history.outputs.values import ms_of
from surecount.model.config import Pipeline

EXPLAIN_S = 20.0
_COMMAND = "run `surecount explain`"

ReadHistory = Callable[[], Mapping[str, Any]]
"""Returns what the run ledger knows, by job, so that records are validated by the settings of their time."""


class ForbiddenError(SurecountError):
    """The pipeline file or Kafka does not let the view answer a question."""


def check_enabled(pipeline: Pipeline) -> None:
    """Raise ForbiddenError if the view is not to list records."""
    if not pipeline.view.explain:
        raise ForbiddenError("this view does not list records: view.explain is false", _COMMAND)


def explained(pipeline: Pipeline, query: Query, written_keys: Sequence[str], history: ReadHistory) -> dict[str, Any]:
    """The answer of ``surecount explain --json``. ``written_keys`` are the texts of the question's key.

    Raises BadQueryError, ForbiddenError and UnavailableError.
    """
    from surecount.answers.explain import TooSlowError, explain  # a view that is never asked needs none of the audit

    if query.since is None or query.until is None or query.since >= query.until:
        raise BadQueryError("from and to: both are needed, and in this order", "write from=2026-01-31&to=2026-02-01")
    key = {name: _whole(name, value, written_keys) for name, value in query.key.items()}
    try:
        answer: dict[str, Any] = explain(
            pipeline, query.aggregate.name, key=key, begin=ms_of(query.since), end=ms_of(query.until),
            history=history(), limit=query.limit, timeout_s=EXPLAIN_S,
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
    if not pipeline.view.raw_values:
        for record in answer["records"]:
            del record["value"]
    return answer


def _whole(name: str, stored: Any, written_keys: Sequence[str]) -> Any:
    """The value of a key field as records have it. The database has only the beginning of a long one."""
    if not (isinstance(stored, str) and is_cut(stored)):
        return shown_key(stored)
    if f"{name}={stored}" in written_keys:
        raise BadQueryError(f"key {name}: the database has shortened this long key", "write all of it")
    return next(text.removeprefix(f"{name}=") for text in written_keys if text.startswith(f"{name}="))
