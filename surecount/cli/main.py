"""The command line: ``surecount COMMAND``.

Exit codes: 0 success, 1 the check ran and found a problem (the books do not balance, a job is unhealthy), 2 usage or
environment error. Ctrl-C ends with 130, SIGTERM with 143.

To import all commands takes seconds. So a command is imported when it is called, and ``--help`` and completion read the
names and summaries in :data:`COMMANDS`.
"""

from __future__ import annotations

import gc
import os
from functools import cache
from importlib import import_module
from types import ModuleType
from typing import Annotated, Any

import typer
from typer.core import TyperCommand, TyperGroup, TyperOption

from surecount import __version__
from surecount.cli.console import ending_at_once, out, run, with_rest_tls
from surecount.cli.memory_errors import require_room_for_numpy
from surecount.cli.step_log import steps

COMMANDS = {
    "up": ("stack.up", "Start Kafka and Flink as processes on this machine."),
    "status": ("status.status", "Show the health of processes, jobs and views; exit 1 on a problem."),
    "down": ("stack.down", "Stop all processes that `surecount up` started."),
    "new": ("new.new", "Write a pipeline file: for the records of a file or topic, or an example."),
    "run": ("run.run", "Count files, audit, and print the results."),
    "check": ("pipeline_file.check", "Validate a pipeline file and print its plan."),
    "generate": ("generate.generate", "Send generated events, and print their expected results."),
    "test": ("test.test", "Run test cases without Flink and Kafka; exit 1 on a difference."),
    "send": ("send.send", "Send the records of a file or of standard input, each exactly once."),
    "spool": ("spool.app", "Accept events over HTTP, and send each once, also if Kafka is down."),
    "deploy": ("deploy.deploy", "Make the jobs and the numbers follow the pipeline file."),
    "stop": ("life.stop", "Stop a pipeline's jobs, each with a savepoint."),
    "start": ("life.start", "Start stopped jobs, each from its newest savepoint or checkpoint."),
    "savepoint": ("life.savepoint", "Take a savepoint of each running job; the jobs keep running."),
    "rescale": ("life.rescale", "Restart jobs from savepoints, with another parallelism."),
    "upgrade": ("upgrade.upgrade", "Upgrade jobs to the present file and code; roll back on failure."),
    "remove": ("remove.remove", "Stop a pipeline's jobs, and delete their topics, snapshots and tables."),
    "backup": ("backup.backup", "Back up savepoints, run ledger, topic settings and offsets."),
    "recover": ("backup.recover", "Restore a backup on a stack with mirrored or restored topics."),
    "rebuild": ("rebuild.rebuild", "Count a new generation from the raw topics, prove it, and switch to it."),
    "doctor": ("doctor.doctor", "Check for risks of loss, duplicates and delay; exit 1 on failure."),
    "monitor": ("monitor.monitor", "Serve the state of pipelines as metrics for Prometheus."),
    "acls": ("acls.acls", "Print a pipeline's minimal ACLs, as kafka-acls commands."),
    "topics": ("topics.topics", "Print a pipeline's topics with their settings; create or alter them."),
    "size": ("size.size", "Estimate the slots, memory, disk and network that a pipeline needs."),
    "chaos": ("chaos.chaos", "Inject faults into a pipeline, and check every record."),
    "submit": ("submit.submit", "Submit a pipeline's jobs to a Flink cluster."),
    "jobs": ("submit.jobs", "List the jobs of a Flink cluster, with their states and ids."),
    "watch": ("watch.watch", "Show windows as they close, with rates and checkpoints."),
    "audit": ("audit.audit", "Count independently, and compare; exit 1 unless the books balance."),
    "view": ("view.view", "Keep results and corrections in a database, for queries."),
    "serve": ("serve.serve", "Run the view with its page, the continuous audit and the monitor."),
    "query": ("query.query", "Show counts and measures from the database of a view."),
    "void": ("void.void", "Take events out of the counts, and keep them in the books."),
    "explain": ("explain.explain", "List the records behind a number; exit 1 unless they add up to it."),
    "recount": ("recount.recount", "Count windows again, and write the differences as adjustments."),
    "close": ("close.close", "Freeze a period, with its totals, a digest and the audit's verdict."),
    "periods": ("periods.app", "List, export and verify the statements of closed periods."),
    "outbox": ("outbox.app", "Tell billing, or another reader, each change of the totals once."),
    "demo": ("demo.demo", "Run an example: submit, generate, kill -9, audit."),
    "snapshots": ("snapshots.app", "List and prune savepoints and checkpoints."),
    "journal": ("journal.journal", "List recounts, voids, dismissals and closed periods: when, who, why and what."),
    "rejects": ("rejects.app", "List, count, replay and dismiss rejected records."),
}
"""Each command's function or :class:`typer.Typer` in ``surecount.cli``, and the first line of its help."""

GROUPS = {
    "Everyday commands": (
        *("new", "check", "deploy", "serve", "query", "rejects"),
        *("close", "periods", "outbox", "explain", "void", "doctor"),
    ),
    "Try and test": ("run", "test", "up", "down", "demo", "generate", "chaos"),
    "Send records": ("send", "spool"),
    "Prepare a cluster": ("size", "topics", "acls"),
    "Look closer": ("status", "audit", "journal", "watch", "jobs", "view", "monitor"),
    "Control jobs": ("stop", "start", "rescale", "remove"),
    "Single steps of deploy": ("submit", "upgrade", "recount", "rebuild"),
    "Keep state": ("savepoint", "snapshots", "backup", "recover"),
}
"""The order of ``--help``, and of the reference of commands."""
_LONG = {
    *("up", "run", "demo", "chaos", "submit", "stop", "start", "savepoint", "rescale", "upgrade", "backup", "recover"),
    *("deploy", "rebuild", "audit", "explain", "void", "recount", "close", "doctor", "remove"),
}
"""The commands that show a sign of life if their imports or their first requests take long."""


def load(name: str) -> Any:
    """Import a command, and return it as typer's group would hold it."""
    path, summary = COMMANDS[name]
    module, _, attribute = path.partition(".")
    require_room_for_numpy()
    with ending_at_once():
        found = getattr(_import_without_gc(f"surecount.cli.{module}"), attribute)
    holder = typer.Typer()
    if isinstance(found, typer.Typer):
        holder.add_typer(found, name=name, help=summary)
    else:
        holder.command(name)(with_rest_tls(found))
    return typer.main.get_group(holder).commands[name]


@cache
def _import_without_gc(name: str) -> ModuleType:
    """Imported objects are never freed, so keep the garbage collector from searching them, now and at exit."""
    gc.disable()
    try:
        return import_module(name)
    finally:
        gc.freeze()
        gc.enable()


def _hide_the_type_of_flags() -> None:
    """Keep ``<bool>`` out of the help: a flag takes no value. Typer has no setting for that."""
    if (shown := getattr(TyperOption, "display_type_rich", None)) is not None:

        def without_flags(option: TyperOption, ctx: Any) -> Any:
            return None if option.is_flag else shown(option, ctx=ctx)

        setattr(TyperOption, "display_type_rich", without_flags)  # noqa: B010  # not every version has it


_hide_the_type_of_flags()


class _Commands(TyperGroup):
    """All commands, as names and summaries until one is called."""

    def __init__(self, **options: Any) -> None:
        groups = {name: title for title, names in GROUPS.items() for name in names if name in COMMANDS}
        summaries = {
            name: TyperCommand(name, help=COMMANDS[name][1], rich_help_panel=groups.get(name))
            for name in {**groups, **COMMANDS}
        }
        super().__init__(**{**options, "commands": summaries})

    def resolve_command(self, ctx: Any, args: list[str]) -> Any:
        name, _, rest = super().resolve_command(ctx, args)
        if name in _LONG and not {*rest} & {*ctx.help_option_names}:
            steps.start(name)
        return name, load(name) if name else None, rest


app = typer.Typer(
    cls=_Commands,
    help="Count and sum Kafka records exactly, through failures, and audit the result.",
    no_args_is_help=True,
    pretty_exceptions_enable=False,
    context_settings={"help_option_names": ["-h", "--help"]},
)


def main() -> None:
    """Run the command line; print errors on standard error, without a traceback."""
    # Else each thread of numpy's BLAS spins for a while after the import, although it gets no work from us.
    os.environ.setdefault("OPENBLAS_THREAD_TIMEOUT", "4")
    with steps.running():
        run(app)


@app.callback(invoke_without_command=True)
def _root(version: Annotated[bool, typer.Option("--version", help="Print the version.")] = False) -> None:
    if version:
        out.print(f"surecount {__version__}")
        raise typer.Exit


if __name__ == "__main__":
    main()
