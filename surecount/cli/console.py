"""Consoles, common options, progress bars and error handling of all commands."""

from __future__ import annotations

import errno
import inspect
import json
import os
import signal
import sys
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager, nullcontext
from dataclasses import dataclass
from functools import wraps
from itertools import islice
from pathlib import Path
from types import FrameType
from typing import Annotated, Any

import typer
from rich.box import SIMPLE_HEAD
from rich.console import Console, ConsoleOptions, RenderableType
from rich.padding import Padding
from rich.progress import BarColumn, MofNCompleteColumn, Progress, TextColumn, TimeElapsedColumn
from rich.segment import Segment
from rich.status import Status
from rich.table import Table
from rich.text import Text
from typer.core import TyperGroup

from surecount._util.foreign_text import visible
from surecount.cli import memory_errors
from surecount.cli.step_log import steps
from surecount.cluster.flink import rest_tls
from surecount.errors import SurecountError


class SafeConsole(Console):
    """A console that escapes control characters and treats no string as markup.

    Keys, names and other programs' messages may hold terminal escape sequences or rich markup. Use a ``Text`` for
    styles. Strings are escaped before layout, so that widths are right; everything else is escaped when rendered.
    """

    def __init__(self, **options: Any) -> None:
        super().__init__(markup=False, highlight=False, emoji=False, **options)

    def render_str(self, text: str, **options: Any) -> Text:
        """Lay out a string, with control characters escaped."""
        return super().render_str(_visible_lines(text), **options)

    def render(self, renderable: RenderableType, options: ConsoleOptions | None = None) -> Iterator[Segment]:
        """Render anything, with control characters escaped."""
        for segment in super().render(renderable, options):
            yield segment if segment.control else Segment(_visible_lines(segment.text), segment.style)

    def print(self, *objects: Any, **options: Any) -> None:
        """Print, which is a sign of life."""
        steps.shown()
        super().print(*objects, **options)

    def status(self, status: RenderableType, **options: Any) -> Status:
        """Show the steps of a command: with a spinner on a terminal, and else in the log of its steps."""
        if not self.is_terminal:
            return _LoggedStatus(status, console=self)
        steps.shown()
        return super().status(status, **options)


class _LoggedStatus(Status):
    def update(self, status: RenderableType | None = None, **_options: Any) -> None:
        self.status = self.status if status is None else status
        steps.set(str(self.status))

    def start(self) -> None:
        self.update()

    def stop(self) -> None:
        steps.set("")


def _visible_lines(text: str) -> str:
    return text if text.isprintable() else "\n".join(map(visible, text.split("\n")))


out = SafeConsole()
err = SafeConsole(stderr=True)

PipelineFile = Annotated[Path, typer.Argument(metavar="PIPELINE", help="Read this pipeline file: TOML or Python.")]
AsJson = Annotated[bool, typer.Option("--json", help="Print JSON for scripts.")]
Directory = Annotated[
    Path,
    typer.Option("--dir", envvar="SURECOUNT_DIR", help="Use the local stack in this folder."),
]
FLINK_VARIABLE = "SURECOUNT_FLINK"
FlinkUrl = Annotated[
    str | None,
    typer.Option(
        "--flink",
        metavar="URL[,URL]",
        envvar=FLINK_VARIABLE,
        show_envvar=False,
        help="Use the Flink cluster with these JobManagers; default: the local stack.",
    ),
]


_REST_FILES = {
    "ca": (rest_tls.CA, "Trust these authorities (PEM) for Flink's REST API."),
    "cert": (rest_tls.CERT, "Show this client certificate (PEM) to Flink's REST API."),
    "key": (rest_tls.KEY, "Use this private key (PEM) of --cert."),
}


def with_rest_tls(command: Any) -> Any:
    """Add ``--ca``, ``--cert`` and ``--key`` to a command that has ``--flink``.

    They set environment variables, from which Flink's clients read them (:mod:`surecount.cluster.flink.rest_tls`). If
    the command has its own option of such a name, the added one begins with ``--flink-``.
    """
    signature = inspect.signature(command, eval_str=True)
    if "flink" not in signature.parameters:
        return command
    files = {f"flink_{name}" if name in signature.parameters else name: file for name, file in _REST_FILES.items()}

    @wraps(command)
    def called(*arguments: Any, **named: Any) -> Any:
        for name, (variable, _) in files.items():
            if (file := named.pop(name, None)) is not None:
                os.environ[variable] = file
        return command(*arguments, **named)

    added = {
        name: Annotated[
            str | None, typer.Option(f"--{name.replace('_', '-')}", metavar="FILE", envvar=variable, help=text)
        ]
        for name, (variable, text) in files.items()
    }
    parameters = [
        *signature.parameters.values(),
        *(inspect.Parameter(n, inspect.Parameter.KEYWORD_ONLY, default=None, annotation=a) for n, a in added.items()),
    ]
    called.__signature__ = signature.replace(parameters=parameters)  # type: ignore[attr-defined]
    return called


class _Interrupt(KeyboardInterrupt):
    """After a plain KeyboardInterrupt in ``exec``, even one that was caught, ``python -m`` ends by SIGINT."""


def run(app: typer.Typer) -> None:
    """Run a command line; print a :class:`SurecountError` without a traceback, and clean up on SIGINT and SIGTERM."""
    stopped_by: list[int] = []

    def stop(number: int, _frame: FrameType | None) -> None:
        stopped_by.append(number)
        raise _Interrupt  # so that SIGTERM cleans up like Ctrl-C

    for number in (signal.SIGINT, signal.SIGTERM):
        signal.signal(number, stop)
    memory_errors.handle_aborts()
    try:
        with _repeating_dropped_interrupts():
            app(standalone_mode=True)
    except BaseException as error:
        if stopped_by:  # whatever the type: confluent_kafka turns an interrupt in a constructor into a TypeError
            err.print("interrupted")
            sys.exit(128 + stopped_by[0])
        if memory_errors.is_out_of_memory(error):
            memory_errors.report()
            sys.exit(2)
        if isinstance(error, OSError) and error.errno in (errno.ENOSPC, errno.EDQUOT):
            where = error.filename or "a file"
            error = SurecountError(
                f"{where} cannot be written: {error.strerror}", "make room, or set TMPDIR to a larger folder"
            )
        if not isinstance(error, SurecountError):
            raise
        err.print(f"error: {error}", style="red", soft_wrap=True)
        sys.exit(error.exit_code)


@contextmanager
def _repeating_dropped_interrupts() -> Iterator[None]:
    """Raise KeyboardInterrupt again if it was raised in a finalizer, where Python only prints it and goes on."""
    report = sys.unraisablehook

    def on_dropped(dropped: sys.UnraisableHookArgs) -> None:
        if isinstance(dropped.exc_value, KeyboardInterrupt):
            signal.signal(signal.SIGALRM, signal.default_int_handler)
            signal.setitimer(signal.ITIMER_REAL, 0.1)  # later, since Python also drops what this hook raises
        else:
            report(dropped)

    sys.unraisablehook = on_dropped
    try:
        yield
    finally:
        signal.setitimer(signal.ITIMER_REAL, 0)
        sys.unraisablehook = report


@contextmanager
def ending_at_once() -> Iterator[None]:
    """End the process at once on SIGINT and SIGTERM, while there is nothing to clean up.

    Libraries may drop an interrupt that is raised while they are imported. The command would then go on.
    """

    def end(number: int, _frame: FrameType | None) -> None:
        os.write(2, b"interrupted\n")
        os._exit(128 + number)

    before = {number: signal.signal(number, end) for number in (signal.SIGINT, signal.SIGTERM)}
    try:
        yield
    finally:
        for number, handler in before.items():
            signal.signal(number, handler)


class Bar:
    """A progress bar, to be passed on as a callback."""

    def __init__(self, progress: Progress, task: Any) -> None:
        self._progress, self._task = progress, task

    def __call__(self, done: int, total: int | None = None) -> None:
        """Set the finished units, and their total if it is given."""
        self._progress.update(self._task, completed=done, total=total)
        if self._progress.disable:
            [task] = self._progress.tasks
            of_total = "" if task.total is None else f" of {task.total:,.0f}"
            steps.set(f"{task.description}: {task.completed:,.0f}{of_total}")


@contextmanager
def progress(unit: str, total: int | None) -> Iterator[Bar]:
    """Show a progress bar on standard error, or log its numbers. The bar also takes a ``total`` later."""
    columns = (TextColumn(unit), BarColumn(), MofNCompleteColumn(), TimeElapsedColumn())
    shown = Progress(*columns, console=err, transient=True, disable=not err.is_terminal)
    bar = Bar(shown, shown.add_task(unit, total=total))
    steps.shown()
    bar(0)
    try:
        with nullcontext() if shown.disable else shown:
            yield bar
    finally:
        steps.set("")


@dataclass(frozen=True)
class Trimmed:
    """A renderable without spaces at the ends of its lines."""

    content: RenderableType

    def __rich_console__(self, console: Console, options: ConsoleOptions) -> Iterator[Segment]:
        for line in console.render_lines(self.content, options, pad=False):
            while line and not line[-1].text.strip():
                line.pop()
            if line:
                text, style, _ = line.pop()
                line.append(Segment(text.rstrip(), style))
            yield from (*line, Segment.line())


def indented(text: Text | str, columns: int, mark: str = "") -> RenderableType:
    """Return a text with all of its lines indented, wrapped ones too. A ``mark`` stands before the first."""
    if not mark:
        return Trimmed(Padding.indent(text, columns))
    grid = Table.grid(padding=0)
    grid.add_column(width=columns)
    grid.add_column()
    grid.add_row(Text(mark.rjust(columns), style=text.style if isinstance(text, Text) else ""), text)
    return Trimmed(grid)


def table(*texts: str, numbers: Sequence[str] = ()) -> Table:
    """Return an empty table with columns of texts, then of numbers, which are never cut or wrapped if texts can be."""
    made = Table(box=SIMPLE_HEAD, show_edge=False, padding=(0, 1, 0, 0), pad_edge=False)
    for name in texts:
        made.add_column(name, overflow="fold")
    for name in numbers:
        made.add_column(name, justify="right", no_wrap=True)
    return made


def marked(mark: str, style: str, text: str) -> Text:
    """Return a line that begins with a coloured mark."""
    return Text.assemble((mark, style), f" {text}")


def group_with_default(command: str) -> typer.Typer:
    """Return a group of commands that runs ``command`` unless its first argument names another."""

    class Group(TyperGroup):
        def parse_args(self, ctx: Any, args: list[str]) -> list[str]:
            if args and args[0] not in self.commands and args[0] not in ctx.help_option_names:
                args = [command, *args]
            return super().parse_args(ctx, args)

    return typer.Typer(no_args_is_help=True, cls=Group)


def parsed_option(option: str, parse: Callable[[str], int], text: str) -> int:
    """Read the duration or size of an option. Raises SurecountError that names the option."""
    try:
        return parse(text)
    except ValueError as error:
        raise SurecountError(f"{option}: {error}") from error


def listen_address(listen: str, option: str = "--listen") -> tuple[str, int]:
    """Read the HOST:PORT of an option."""
    host, _, port = listen.rpartition(":")
    if not host or not port.isdecimal() or int(port) > 65_535:
        raise SurecountError(f"{option} {listen}: not an address", "write HOST:PORT, such as 127.0.0.1:9464")
    return host.removeprefix("[").removesuffix("]"), int(port)


def print_json(content: Any) -> None:
    """Print JSON on standard output, without wrapping or styles."""
    pieces = json.JSONEncoder(indent=2, default=str).iterencode(content)
    while text := "".join(islice(pieces, 10_000)):  # the text of many rows is never in memory at once
        sys.stdout.write(text)
    sys.stdout.write("\n")
