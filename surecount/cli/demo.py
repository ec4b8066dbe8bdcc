"""The command ``surecount demo``: run an example on a temporary stack, kill a TaskManager, and audit."""

from __future__ import annotations

import os
import shutil
import signal
import tempfile
import threading
import tomllib
from collections.abc import Iterator
from contextlib import contextmanager, nullcontext
from dataclasses import replace
from pathlib import Path
from typing import Annotated

import typer

from surecount.answers.view.stores import Filling, members
from surecount.cli import demo_spool
from surecount.cli.audit import run_audit
from surecount.cli.console import err, marked, out
from surecount.cli.login import print_link
from surecount.cli.stack import start
from surecount.cli.view import serving
from surecount.cli.watch import Watch, show
from surecount.cluster.flink.bounded import wait_until_running
from surecount.cluster.flink.rest import Flink
from surecount.cluster.kafka import topics
from surecount.cluster.local.layout import EXAMPLES
from surecount.cluster.local.stack import Stack
from surecount.errors import SurecountError
from surecount.feed.generator.generate import generate
from surecount.feed.generator.options import Options
from surecount.model import config
from surecount.model.config import Pipeline
from surecount.operate.lifecycle.submit import submit

RATE = 5_000
KEYS = 100


def demo(
    seconds: Annotated[int, typer.Option(min=20, help="Generate events for this many seconds.")] = 40,
    keep: Annotated[
        bool, typer.Option("--keep/--no-keep", help="Serve a page with the results until Ctrl-C, and keep all files.")
    ] = False,
    spool: Annotated[
        bool, typer.Option("--spool", help="Send events with curl while the broker is down, instead.")
    ] = False,
) -> None:
    """Run an example: submit, generate, kill -9, audit.

    It starts a temporary stack, kills a TaskManager while events come, and removes everything at the end.
    """
    folder = Path(tempfile.mkdtemp(prefix="surecount-demo-"))
    stack = Stack(folder / "stack", is_owned=True)
    kept = keep
    try:
        start(stack, brokers=1, taskmanagers=1, slots=2, kafka_port=0, flink_port=0)
        file = _pipeline_file(folder, stack)
        pipeline = config.load(file)
        with _page(pipeline, file, stack) if keep else nullcontext():
            flink = _submit(stack, pipeline, file)
            if spool:
                demo_spool.run(stack, pipeline, flink, folder)
            else:
                _run(stack, pipeline, flink, seconds)
            _audit(pipeline)
            if keep:
                _wait_for_a_look(file)
    except SurecountError:
        kept = True
        raise
    finally:
        stack.down()
        if kept:
            out.print(f"kept {folder}, with logs in {stack.logs_dir}")
        else:
            shutil.rmtree(folder)
            out.print("stopped all, nothing left behind")


@contextmanager
def _page(pipeline: Pipeline, file: Path, stack: Stack) -> Iterator[None]:
    """Fill a database from the results, and serve a page."""
    topics.ensure_outputs(pipeline)
    with (
        serving(pipeline, file, "127.0.0.1:0", Flink(stack.flink_url)) as (url, token_file),
        Filling(pipeline, members(pipeline), lambda text: err.print(text, soft_wrap=True)),
    ):
        out.print(marked("✓", "green", f"page at {url}, its token is in {token_file}"))
        print_link(url, token_file)
        yield


def _wait_for_a_look(file: Path) -> None:
    """Show how to ask for results, and wait for Ctrl-C."""
    out.print(
        "",
        "The page stays until Ctrl-C. Query the results in another terminal:",
        f"  cd {file.parent}",
        "  surecount query shop.toml per_customer --group-by customer --order -amount --limit 3",
        '  sqlite3 shop.db "SELECT customer, sum(count), sum(amount) FROM per_customer GROUP BY customer LIMIT 3"',
        sep="\n", soft_wrap=True,
    )  # fmt: skip
    while True:
        threading.Event().wait(1)  # a wait without a limit would not be interrupted by signals


def _pipeline_file(folder: Path, stack: Stack) -> Path:
    """Write the example pipeline with this stack's address, and a view beside it."""
    text = (EXAMPLES / "shop.toml").read_text(encoding="utf-8")
    servers = tomllib.loads(text)["kafka"]["bootstrap_servers"]
    file = folder / "shop.toml"
    view = f'\n[view]\nstore = "sqlite:///{folder}/shop.db"\ntoken_file = "{folder}/shop.token"\n'
    file.write_text(text.replace(servers, stack.bootstrap_servers) + view, encoding="utf-8")
    return file


def _submit(stack: Stack, pipeline: Pipeline, file: Path) -> Flink:
    """Create the topics, and start the job. Returns the cluster on which it runs."""
    topics.ensure_source(pipeline, 2)
    topics.ensure_outputs(pipeline)
    flink = Flink(stack.flink_url)
    with err.status("submitting the job"):
        wait_until_running(flink, submit(pipeline, file, flink, stack.flink_env()))
    return flink


def _audit(pipeline: Pipeline) -> None:
    report = run_audit(pipeline)
    report.print(out)
    if not report.balanced:
        raise SurecountError("the books do not balance", exit_code=1)


def _run(stack: Stack, pipeline: Pipeline, flink: Flink, seconds: int) -> None:
    options = Options(
        events=RATE * seconds, keys=KEYS, rate=RATE, late=0.01, bad=0.005, disorder_ms=1500, partitions=2, pace_ms=250
    )
    out.print(
        marked(
            "✓",
            "green",
            f"the job runs; sending {RATE:,} events/s for {seconds} s: {KEYS} customers, 1 % late, 0.5 % bad, up to "
            "1.5 s out of order",
        )
    )
    failures: list[BaseException] = []
    generator = threading.Thread(target=_generate, args=(pipeline, options, failures), daemon=True)
    killed = False

    def go_on(elapsed: float) -> bool:
        nonlocal killed
        if not killed and elapsed > 0.4 * seconds:
            killed = True
            _kill_taskmanager(stack)
        return generator.is_alive()

    with Watch(pipeline, flink) as view:
        generator.start()
        show(view, go_on)
    if failures:
        raise failures[0]


def _generate(pipeline: Pipeline, options: Options, failures: list[BaseException]) -> None:
    try:
        generate(pipeline, replace(options, marks=True), lambda _: None)
    except SurecountError as error:
        failures.append(error)


def _kill_taskmanager(stack: Stack) -> None:
    name, pid = next(iter(stack.taskmanagers().items()))
    os.kill(pid, signal.SIGKILL)
    out.print(marked("✗", "red", f"kill -9 {pid} ({name})"))
