"""The report of an audit: the books, which show the account of each record, and what differs."""

from __future__ import annotations

from collections import Counter
from collections.abc import Collection, Mapping, Sequence
from dataclasses import asdict, astuple, dataclass, field
from typing import Any, Self

from rich.console import Console
from rich.table import Table
from rich.text import Text

from surecount._util.wording import plural, term
from surecount.audit.books.copy_books import CopyBooks
from surecount.audit.books.differences import Difference, Sums
from surecount.audit.books.journal_books import JournalBooks
from surecount.audit.books.running_books import RunningBooks
from surecount.audit.books.spool_books import SpoolBooks
from surecount.audit.books.tables import tables_of
from surecount.audit.records.times import parse_rfc3339
from surecount.model.spec import FOREVER


@dataclass(frozen=True)
class Span:
    """A number of windows (one for each key), and the start of the last one (RFC 3339)."""

    windows: int
    latest: str

    def __str__(self) -> str:
        if self.windows == 1:
            return f"1 window, from {self.latest}"
        return f"{plural(self.windows, 'windows')}, the last one from {self.latest}"


@dataclass(frozen=True)
class Flow:
    """The books of ingest, in records.

    ``before_cut`` are outputs whose raw records are deleted. ``outputs_deleted`` are raw records whose outputs may be
    deleted.
    """

    raw_in: int = 0
    clean: int = 0
    rejected: int = 0
    duplicates: int = 0
    before_cut: int = 0
    outputs_deleted: int = 0
    filtered: int = 0

    def __add__(self, other: Self) -> Flow:
        return Flow(*map(sum, zip(astuple(self), astuple(other), strict=True)))

    @property
    def balanced(self) -> bool:
        """Whether each record is in an account."""
        accounted = self.clean + self.filtered + self.rejected + self.duplicates + self.outputs_deleted
        return self.raw_in + self.before_cut == accounted

    def equation(self) -> str:
        """The books in one line."""
        before = f" + {self.before_cut:,} before the cut" if self.before_cut else ""
        gone = f" + {self.outputs_deleted:,} with deleted outputs" if self.outputs_deleted else ""
        filtered = f" + {self.filtered:,} filtered" if self.filtered else ""
        return (
            f"{self.raw_in:,} raw in{before} {'=' if self.balanced else '≠'} {self.clean:,} clean"
            f"{filtered} + {self.rejected:,} rejected + {plural(self.duplicates, 'duplicates')}{gone}"
        )

    def to_dict(self) -> dict[str, Any]:
        """The JSON object."""
        return {**asdict(self), "balanced": self.balanced}


@dataclass(frozen=True)
class IngestBooks:
    """The books of ingest by pathway. ``duplicates`` are accepted records whose event is already in clean.

    With ``is_inline``, they are those of the aggregate job's deduplication, and ``clean`` are the kept records.
    The books of each aggregate then have the duplicates and rejects, too.
    """

    pathways: Mapping[str, Flow]
    is_inline: bool = False

    @property
    def total(self) -> Flow:
        """The sum of all pathways."""
        return sum(self.pathways.values(), Flow())

    @property
    def balanced(self) -> bool:
        """Whether the books of each pathway balance."""
        return all(flow.balanced for flow in self.pathways.values())

    def to_dict(self) -> dict[str, Any]:
        """The JSON object."""
        pathways = {name: flow.to_dict() for name, flow in self.pathways.items()}
        inline = {"inline": True} if self.is_inline else {}
        return {**self.total.to_dict(), "balanced": self.balanced, "pathways": pathways, **inline}


@dataclass(frozen=True)
class Books:
    """The books of one aggregate, in records.

    - ``filtered``: records that fail a ``where``, also in ingest; ``filters`` says whether the pipeline has one
    - ``more_events``: events beyond the first of each record, from a transform. The accounts count them, too.
    - ``adjusted``: the part of ``corrections`` that adjustments have; None without a journal
    - ``voided``: records that a void has taken out; ``voids`` says whether the pipeline has one
    - ``before_cut``: records in outputs whose input is deleted
    - ``outputs_deleted``: records of the input whose outputs may be deleted
    - ``before_cut_windows``, ``outputs_deleted_windows``: in which windows these are
    - ``sums``: by account: ``accepted``, ``results``, ``corrections``, ``open``, ``before_cut``, ``outputs_deleted``
    """

    aggregate: str
    records_in: int
    results: int
    corrections: int
    rejected: int
    duplicates: int
    open: int
    open_windows: int
    sums: Mapping[str, Sums]
    before_cut: int = 0
    outputs_deleted: int = 0
    before_cut_windows: Span | None = None
    outputs_deleted_windows: Span | None = None
    filtered: int = 0
    filters: bool = False
    more_events: int = 0
    adjusted: int | None = None
    voided: int = 0
    voids: bool = False

    @property
    def accounted(self) -> int:
        """The number of records in all accounts."""
        counted = self.results + self.corrections + self.voided
        return counted + self.filtered + self.rejected + self.duplicates + self.open + self.outputs_deleted

    @property
    def balanced(self) -> bool:
        """Whether each record is in an account. Differences tell if it is the wrong one."""
        return self.records_in + self.more_events + self.before_cut == self.accounted

    def equation(self) -> str:
        """The books in one line. Accounts of deleted records are left out if they are empty."""
        filtered = f" + {self.filtered:,} filtered" if self.filters or self.filtered else ""
        voided = f" {term(self.voided)} voided" if self.voids else ""
        sign = "=" if self.balanced else "≠"
        before = f" + {self.before_cut:,} before the cut" if self.before_cut else ""
        more = f" + {plural(self.more_events, 'more events')}" if self.more_events else ""
        gone = f" + {self.outputs_deleted:,} in deleted outputs" if self.outputs_deleted else ""
        return (
            f"{plural(self.records_in, 'records')} in{more}{before} {sign} {self.results:,} in results"
            f" {term(self.corrections)} in corrections{filtered}{voided} + {self.rejected:,} rejected"
            f" + {plural(self.duplicates, 'duplicates')} {term(self.open)} in open windows{gone}"
        )

    def to_dict(self) -> dict[str, Any]:
        """The JSON object."""
        return {
            "aggregate": self.aggregate,
            "records_in": self.records_in,
            "more_events": self.more_events,
            "results": self.results,
            "corrections": self.corrections,
            **({} if self.adjusted is None else {"adjusted": self.adjusted, "voided": self.voided}),
            "filtered": self.filtered,
            "rejected": self.rejected,
            "duplicates": self.duplicates,
            "open": self.open,
            "open_windows": self.open_windows,
            "before_cut": self.before_cut,
            "before_cut_windows": asdict(self.before_cut_windows) if self.before_cut_windows else None,
            "outputs_deleted": self.outputs_deleted,
            "outputs_deleted_windows": asdict(self.outputs_deleted_windows) if self.outputs_deleted_windows else None,
            "balanced": self.balanced,
            "sums": {account: dict(sums) for account, sums in self.sums.items()},
        }


@dataclass(frozen=True)
class ViewBooks:
    """What was compared of one of a view's databases.

    - ``rows``: compared rows of its tables
    - ``since``: up to this time, Kafka may have deleted outputs, or the view its rows. Empty if both have all.
    - ``differences``: how many differ
    - ``uncompared``: rows of keys and windows of which Kafka has deleted an output
    - ``uncompared_published``: rows of published topics whose windows its tables lack
    """

    store: str
    database: str
    rows: int
    since: str
    differences: int
    uncompared: int = 0
    uncompared_published: int = 0

    @property
    def is_unknown(self) -> bool:
        """Whether it has rows, and none could be compared."""
        return self.uncompared > 0 and not self.rows

    def __str__(self) -> str:
        """The verdict in one line."""
        found = f"{self.differences:,} differ" if self.differences else "equal to the topics"
        found = "unknown" if self.is_unknown and not self.differences else found
        rest = f"; {self.uncompared:,} more are not compared, as Kafka has deleted their outputs" * bool(
            self.uncompared
        )
        if self.uncompared_published:
            rest += f"; {plural(self.uncompared_published, 'published rows are')} not compared"
        return f"view: {self.store} store {self.database}: {plural(self.rows, 'rows')} of windows: {found}{rest}"


@dataclass(frozen=True)
class Basis:
    """How many records of the aggregate job's input were in ``stored`` subtotals, and how many were ``read``."""

    stored: int
    read: int

    def __str__(self) -> str:
        return f"{plural(self.stored, 'records')} from stored subtotals, {self.read:,} from Kafka"


@dataclass(frozen=True)
class Report:
    """The findings of an audit, for a pipeline or for one of its jobs.

    - ``differences``: the first ones of each kind; ``difference_count`` counts all
    - ``rejected_by_reason``: rejected records of the input
    - ``notes``: what limits the audit
    - ``seconds``: how long reading took
    - ``ingest``: None if the pipeline does not deduplicate
    - ``views``: the databases of a view, with ``--view``
    - ``spools``: the books of spools that have sent to the raw topics
    - ``journal``: None if the pipeline has no entries and no adjustments
    - ``scope``: from when to when the compared windows start (RFC 3339), if these are not all
    - ``copies``: the comparison of the records that share an id, if it was asked for
    - ``basis``: what the count rests on
    - ``running``: the running totals, if they were compared
    - ``unchecked``: the notes on what could not be checked, because it does not answer or a right is lacking
    """

    pipeline: str
    books: tuple[Books, ...]
    differences: tuple[Difference, ...]
    difference_count: int
    rejected_by_reason: Mapping[str, int]
    notes: tuple[str, ...]
    seconds: float
    ingest: IngestBooks | None = None
    views: tuple[ViewBooks, ...] = ()
    spools: tuple[SpoolBooks, ...] = ()
    journal: JournalBooks | None = None
    scope: tuple[str, str] | None = None
    copies: CopyBooks | None = None
    basis: Basis | None = field(default=None, compare=False)
    running: RunningBooks | None = None
    unchecked: tuple[str, ...] = ()

    @property
    def balanced(self) -> bool:
        """Whether all books balance and nothing differs."""
        ingest = self.ingest is None or self.ingest.balanced
        spools = all(books.balanced for books in self.spools)
        return not self.difference_count and ingest and spools and all(books.balanced for books in self.books)

    @property
    def unproven_windows(self) -> int:
        """The number of windows that cannot be compared, since Kafka has deleted their input or their outputs."""
        spans = (span for books in self.books for span in (books.before_cut_windows, books.outputs_deleted_windows))
        return sum(span.windows for span in spans if span)

    def unproven(self) -> list[str]:
        """A line for each aggregate and cause of unproven windows, and for each unproven entry of the journal."""
        return self.unproven_in(-FOREVER, FOREVER)

    def unproven_in(self, begin: int, end: int, proven: Collection[str] = ()) -> list[str]:
        """Those lines that may concern a window that starts from ``begin`` to before ``end`` (ms since 1970).

        ``proven`` names aggregates and entries that need none.
        """
        entries = [one for one in (self.journal.unproven if self.journal else ()) if one.entry not in proven]
        return [
            f"unproven: {books.aggregate}: {span}: Kafka {cause}. `surecount audit --follow` proves windows before that"
            for books in self.books
            if books.aggregate not in proven
            for span, cause in (
                (books.before_cut_windows, "has deleted input"),
                (books.outputs_deleted_windows, "may have deleted outputs"),
            )
            if span and (parse_rfc3339(span.latest) or 0) >= begin
        ] + [str(one) for one in entries if one.first < end and one.last >= begin]

    def differences_in(self, begin: int, end: int) -> int:
        """The number of differences that may concern such a window. Books that do not balance are one at least."""
        starts = [parse_rfc3339(difference.start) for difference in self.differences]
        outside = sum(start is not None and not begin <= start < end for start in starts)
        return self.difference_count - outside if self.difference_count else int(not self.balanced)

    def verdict(self) -> str:
        """Whether the books balance. One line if all aggregates have the same books, else one for each."""
        lines = [(f"spool {books.spool}: ", books.equation()) for books in self.spools]
        lines += [("ingest: ", self.ingest.total.equation())] if self.ingest and not self.ingest.is_inline else []
        equations = [books.equation() for books in self.books]
        if len(set(equations)) == 1:
            lines.append(("aggregate: " if lines else "", equations[0]))
        else:
            lines += [(f"{books.aggregate}: ", books.equation()) for books in self.books]
        views = map(str, [*filter(None, [self.journal]), *self.views])
        if self.balanced:
            unproven = f"; {plural(self.unproven_windows, 'windows are')} unproven"
            text = "\n".join([*(f"{prefix}books balance: {equation}" for prefix, equation in lines), *views])
            return text + (unproven if self.unproven_windows else "")
        texts = [*(f"{prefix}books do not balance: {equation}" for prefix, equation in lines), *views]
        differ = "differs" if self.difference_count == 1 else "differ"
        return "\n".join(texts) + (f"; {self.difference_count:,} {differ}" if self.difference_count else "")

    def summary(self) -> str:
        """The verdict, with the first differences."""
        if not self.difference_count:
            return self.verdict()
        named = "; ".join(str(difference) for difference in self.differences[:3])
        more = self.difference_count - min(3, len(self.differences))
        return f"{self.verdict()}: {named}" + (f"; and {more:,} more" if more else "")

    def to_dict(self) -> dict[str, Any]:
        """The JSON object of ``surecount audit --json``."""
        return {
            "pipeline": self.pipeline,
            "balanced": self.balanced,
            "spools": [books.to_dict() for books in self.spools],
            "ingest": self.ingest.to_dict() if self.ingest else None,
            "books": [books.to_dict() for books in self.books],
            "rejected_by_reason": dict(self.rejected_by_reason),
            **({"unproven_windows": self.unproven_windows} if self.unproven_windows else {}),
            "difference_count": self.difference_count,
            "differences": [difference.to_dict() for difference in self.differences],
            **({"journal": self.journal.to_dict()} if self.journal else {}),
            **({"from": self.scope[0], "to": self.scope[1]} if self.scope else {}),
            **({"running": asdict(self.running)} if self.running else {}),
            "views": [asdict(one) for one in self.views],
            **({"subtotals": asdict(self.basis)} if self.basis and self.basis.stored else {}),
            "notes": list(self.notes),
            **({"unchecked": list(self.unchecked)} if self.unchecked else {}),
            "seconds": round(self.seconds, 3),
        }

    def print(self, console: Console) -> None:
        """Print the books as tables, then notes and differences, then the verdict.

        If the output is not a terminal, the last line is the summary, without line wrapping.
        """
        tables: list[Table] = []
        if self.ingest and (len(self.ingest.pathways) > 1 or not self.ingest.is_inline):
            pathways: list[tuple[str, object]] = [*self.ingest.pathways.items()]
            total = [("all", self.ingest.total)] if len(pathways) > 1 else []
            tables += tables_of([*pathways, *total], _FLOW, console.width)
        more = ["more events"] if any(books.more_events for books in self.books) else []
        accounts = [_BOOKS[0], *more, *_BOOKS[1:]]
        if self.books:
            tables += tables_of([(books.aggregate, books) for books in self.books], accounts, console.width)
        for table in tables:
            console.print(table, "", sep="\n")
        if self.basis and self.basis.stored:
            console.print(Text(f"{self.basis}; --fresh reads them all", style="dim"))
        if self.running:
            console.print(Text(str(self.running)))
        for note in self.notes:
            console.print(Text(f"note: {note}", style="yellow"))
        for line in self.unproven():
            console.print(Text(line, style="yellow"))
        for difference in self.differences:
            console.print(Text(str(difference), style="red"))
        style = (
            "bold red"
            if not self.balanced
            else "yellow"
            if self.unproven()
            or self.unchecked
            or any(one.uncompared or one.uncompared_published for one in self.views)
            else "green"
        )
        if console.is_terminal:
            console.print(Text(self.verdict(), style=style))
        else:
            console.print(Text(self.summary(), style=style), soft_wrap=True)


_FLOW = ("raw in", "clean", "rejected", "duplicates")
_BOOKS = ("records in", "results", "corrections", "rejected", "duplicates", "open", "open windows")


def joined(reports: Sequence[Report], more: Sequence[Difference] = (), notes: Sequence[str] = ()) -> Report:
    """Join the reports on a pipeline's jobs, and add differences and notes."""
    reasons: Counter[str] = Counter()
    for report in reports:
        reasons.update(report.rejected_by_reason)
    return Report(
        pipeline=reports[-1].pipeline,
        books=tuple(books for report in reports for books in report.books),
        differences=(*more, *(difference for report in reports for difference in report.differences)),
        difference_count=len(more) + sum(report.difference_count for report in reports),
        rejected_by_reason=dict(sorted(reasons.items())),
        notes=tuple(dict.fromkeys([*(note for report in reports for note in report.notes), *notes])),
        seconds=sum(report.seconds for report in reports),
        ingest=next((report.ingest for report in reports if report.ingest), None),
        views=tuple(one for report in reports for one in report.views),
        spools=tuple(books for report in reports for books in report.spools),
        journal=next((report.journal for report in reports if report.journal), None),
        copies=next((report.copies for report in reports if report.copies), None),
        basis=next((report.basis for report in reports if report.basis), None),
        running=next((report.running for report in reports if report.running), None),
        unchecked=tuple(note for report in reports for note in report.unchecked),
    )
