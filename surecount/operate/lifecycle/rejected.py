"""Tell the user early that a pipeline rejects their records, and why."""

from __future__ import annotations

from collections import Counter
from collections.abc import Collection, Iterable, Sequence
from dataclasses import dataclass
from itertools import islice
from pathlib import Path

from surecount._util import clock
from surecount._util.wording import agreeing, plural
from surecount.cluster.flink.code import check_decode
from surecount.cluster.kafka.patterns import resolved
from surecount.engine.decoding.samples import Sample, binary_number, likely_unit, sample_of
from surecount.engine.fields.reasons import DECODE_FAILED
from surecount.errors import SurecountError
from surecount.fates.rejects.reading import Reject
from surecount.history.log import first_records
from surecount.model.config import Pipeline
from surecount.model.refusals import TIMES_IN_1970
from surecount.model.registry.schemas import UnavailableError
from surecount.operate.lifecycle.trial import TrialError, rejects_of

TRIED = 100
"""How many records are tried."""
EXPLAINED = 1_000
"""How many rejects are looked at for the commonest reason."""
MOST_BYTES = 8 << 20

_PATIENCE_S = 10.0


@dataclass(frozen=True)
class Rejected:
    """``count`` of ``total`` records are rejected, most of them for ``reason``. A ``detail`` names what would help."""

    count: int
    total: int
    reason: str = ""
    detail: str = ""
    are_first: bool = True

    @property
    def are_most(self) -> bool:
        return self.count * 2 > self.total

    def __str__(self) -> str:
        return (
            f"{self.count:,} of {'the first ' if self.are_first else ''}{plural(self.total, 'records')} "
            f"{agreeing(self.count, 'are')} rejected; the commonest reason is {self.reason}\n  → {self.detail}"
        )


def _commonest(rejects: Iterable[tuple[str, str]]) -> tuple[str, ...]:
    """The commonest reason of (reason, detail) pairs, and its commonest detail; nothing if there are none."""
    counts = Counter(rejects)
    reasons = Counter(reason for reason, _ in counts.elements()).most_common(1)
    return next((pair for pair, _ in counts.most_common() if pair[0] == reasons[0][0]), ())


def tried(pipeline: Pipeline, samples: Sequence[Sample]) -> Rejected:
    """Try records with the jobs' own code. Raises TrialError if the pipeline's decode function crashes or hangs."""
    rejects = rejects_of(pipeline, samples)
    reason, detail = _commonest(rejects) or ("", "")
    if reason == DECODE_FAILED:
        detail += f' (source.decode = "{pipeline.source.decode}", tried on this machine)'
    return Rejected(len(rejects), len(samples), reason, detail)


def of_rejects_topic(pipeline: Pipeline, count: int, total: int) -> Rejected:
    """Explain ``count`` rejects of a job that has ended, by the first of them."""
    if not count:
        return Rejected(0, total)
    messages = first_records(pipeline.kafka, [pipeline.topics.rejects], most_bytes=MOST_BYTES, patience_s=_PATIENCE_S)
    rejects = map(Reject.of, islice(messages, EXPLAINED))
    return explained(((one.reason, one.header("detail")) for one in rejects), count, total)


def explained(first: Iterable[tuple[str, str]], count: int, total: int) -> Rejected:
    """Explain ``count`` rejects of ``total`` records, by the reason and the detail of the ``first`` of them."""
    reason, detail = _commonest(first) or ("unknown", "")
    return Rejected(count, total, reason, detail, are_first=False)


def warning(pipeline: Pipeline, samples: Sequence[Sample], accepted: Collection[str] = (TIMES_IN_1970,)) -> str:
    """A warning if most of the first records are rejected, or if they cannot be tried; otherwise empty.

    Raises SurecountError if they count in 1970 by a unit that is evidently wrong, unless that is ``accepted``.
    """
    try:
        rejected = tried(pipeline, samples)
        likely = likely_unit(pipeline.spec(), samples, pipeline.first_topic, clock.now_ms())
    except TrialError as error:
        return str(error)
    except UnavailableError as error:
        return f"the first records were not tried: {error}"
    warnings = [str(rejected)] if rejected.are_most else []
    if not rejected.are_most and (of_keys := binary_number(pipeline.spec(), samples)):
        warnings.append(of_keys)
    if likely is not None and TIMES_IN_1970 not in accepted:
        problem = "the first records would count in 1970, and another unit makes them recent"
        if likely.is_evident:
            raise SurecountError(problem, f"{likely.fix}, or give --accept {TIMES_IN_1970}", exit_code=1)
        hint = f"unless their time starts at 0, {likely.fix}; --accept {TIMES_IN_1970} ends this warning"
        warnings.append(f"{problem}\n  → {hint}")
    return "\n".join(warnings)


def warning_of_topics(pipeline: Pipeline, file: Path, accepted: Collection[str] = (TIMES_IN_1970,)) -> str:
    """The :func:`warning` for the first records of the raw topics on the pipeline's own cluster."""
    pipeline = resolved(pipeline)
    names = [topic for pathway in pipeline.pathways if not pipeline.is_relayed(pathway) for topic in pathway.topics]
    if not names:
        return ""
    check_decode(file, pipeline)
    try:
        messages = first_records(pipeline.kafka, names, most_bytes=MOST_BYTES, patience_s=_PATIENCE_S)
        samples = [sample_of(message) for message in islice(messages, TRIED)]
    except SurecountError as error:
        return f"the first records were not tried: {error.message}"
    return warning(pipeline, samples, accepted)
