"""Measure surecount on a local Kafka and Flink. docs/about/results.md has the results."""

from __future__ import annotations

import random
from contextlib import closing
from pathlib import Path
from typing import Annotated

import typer

from benchmarks import (
    compare,
    large_store,
    latency,
    long_outage,
    one_process,
    own_job,
    pages,
    planted,
    proof,
    restarts,
    running,
    shards,
    sizing,
    starts,
    subtotals,
)
from benchmarks.breadth.cases import CASES as BREADTH_CASES
from benchmarks.breadth.run import run as run_breadth
from benchmarks.cases import CASES
from benchmarks.live import beside_sql as live
from benchmarks.live import footprint, smallest
from benchmarks.live.report import load as load_live_runs
from benchmarks.live.runs import Schedule
from benchmarks.meter import beside_sql
from benchmarks.session import Session

app = typer.Typer(help=__doc__, context_settings={"help_option_names": ["-h", "--help"]})
Rate = Annotated[int, typer.Option(help="Set the events per second.")]


@app.callback(invoke_without_command=True)
def compare_command(
    context: typer.Context,
    only: Annotated[
        list[str] | None,
        typer.Option(help=f"Run this program: {', '.join(compare.PROGRAMS)}. Repeatable. Default: the first two."),
    ] = None,
    case: Annotated[
        list[str] | None, typer.Option(help=f"Run this case: {', '.join(CASES)}. Repeatable. Default: the first three.")
    ] = None,
    rounds: Annotated[int, typer.Option(min=1, help="Repeat each run this often, programs alternating.")] = 3,
    limit: Annotated[float, typer.Option(help="Cancel a run after this many seconds.")] = 180.0,
    quick: Annotated[bool, typer.Option("--quick", help="Run 200,000 events once.")] = False,
    profile: Annotated[bool, typer.Option("--profile", help="Also print the CPU time by group of threads.")] = False,
    size: Annotated[
        list[int] | None, typer.Option(min=1, help="Replace the case's numbers of events. Repeatable.")
    ] = None,
    to: Annotated[Path, typer.Option(help="Write table and runs to this folder.")] = Path("bench-reports"),
    stack: Annotated[
        Path | None,
        typer.Option(metavar="DIR", help="Use this running stack, also for `live` and `meter`."),
    ] = None,
    released: Annotated[
        Path | None, typer.Option(metavar="CHECKOUT", help="Also run the surecount of this checkout, also for `meter`.")
    ] = None,
) -> None:
    """Without a command: compare surecount with other programs on the same work."""
    if context.obj is None:  # ``pages`` passes one session to all its commands
        context.obj = context.with_resource(closing(Session(stack, released)))
    if context.invoked_subcommand is None:
        cases, programs = case or list(CASES)[:3], only or compare.PROGRAMS[:2]
        sizes = size or ([200_000] if quick else [])
        compare.run(context.obj, compare.Plan(cases, programs, 1 if quick else rounds, limit, sizes, profile), to)


@app.command("meter")
def meter_command(
    context: typer.Context,
    row: Annotated[
        list[str] | None, typer.Option(help=f"Run only this row: {', '.join(beside_sql.ROWS)}. Repeatable.")
    ] = None,
    only: Annotated[
        list[str] | None, typer.Option(help=f"Run only this program: {', '.join(beside_sql.PROGRAMS)}. Repeatable.")
    ] = None,
    rounds: Annotated[int, typer.Option(min=1, help="Repeat each run this often, programs alternating.")] = 3,
    scale: Annotated[float, typer.Option(min=0.0001, help="Multiply the numbers of events by this.")] = 1.0,
    limit: Annotated[int, typer.Option(help="Cancel a job after this many seconds.")] = 300,
    warm_up: Annotated[bool, typer.Option(help="Begin with a small run of each program.")] = True,
    profile: Annotated[bool, typer.Option("--profile", help="Also print the CPU time by group of threads.")] = False,
    as_json: Annotated[bool, typer.Option("--json", help="Print all runs as JSON, in place of the table.")] = False,
    to: Annotated[Path, typer.Option(help="Write table and runs to this folder.")] = Path("bench-reports"),
) -> None:
    """Compare surecount with Flink SQL on a meter's work: many customers, windows, aggregates and ids."""
    plan = beside_sql.Plan(row or list(beside_sql.ROWS), only or (), rounds, scale, limit, warm_up, profile)
    beside_sql.run(context.obj, plan, to, as_json=as_json)


@app.command("live")
def live_command(
    context: typer.Context,
    rate: Annotated[
        list[int] | None, typer.Option(min=1, help="Send this many events per second. Repeatable. Default: 1000, 5000.")
    ] = None,
    subtasks: Annotated[
        list[int] | None, typer.Option(min=1, help="Run on this many subtasks. Repeatable. Default: 1, 2, 4, 8.")
    ] = None,
    only: Annotated[
        list[str] | None, typer.Option(help=f"Run only this program: {', '.join(live.PROGRAMS)}. Repeatable.")
    ] = None,
    rounds: Annotated[int, typer.Option(min=0, help="Repeat each run this often, programs alternating.")] = 3,
    warm_up: Annotated[int, typer.Option(min=0, help="Let each job run for at least this many seconds first.")] = 10,
    first_warm_up: Annotated[int, typer.Option(min=0, help="The same for the first job of each program.")] = 40,
    seconds: Annotated[int, typer.Option(min=10, help="Measure each rate for this many seconds.")] = 20,
    silence: Annotated[int, typer.Option(min=0, help="Measure the silence for this many seconds; 0 skips it.")] = 10,
    profile: Annotated[bool, typer.Option("--profile", help="Also print the CPU time by group of threads.")] = False,
    apart: Annotated[bool, typer.Option("--apart", help="Give each job a new stack, and compare memory, too.")] = False,
    add: Annotated[
        list[Path] | None,
        typer.Option(exists=True, dir_okay=False, help="Include the runs of this earlier JSON file. Repeatable."),
    ] = None,
    publish: Annotated[bool, typer.Option("--publish", help="Write the tables into docs/about/results.md.")] = False,
    to: Annotated[Path, typer.Option(help="Write tables and runs to this folder.")] = Path("bench-reports"),
) -> None:
    """Compare the cores that surecount and Flink SQL take for the reference meter, live, on several subtasks."""
    schedule = Schedule(rate or Schedule.rates, warm_up, seconds, silence, profile)
    plan = live.Plan(only or live.PROGRAMS, subtasks or live.SUBTASKS, rounds, schedule, first_warm_up, apart)
    earlier = [ran for file in add or [] for ran in load_live_runs(file)]
    tables = live.run(context.obj, plan, to, earlier)
    if publish:
        pages.publish("live", tables, compare.machine())


@app.command("footprint")
def footprint_command(
    context: typer.Context,
    events: Annotated[int, typer.Option(min=1_000, help="Set the number of events.")] = 6_000_000,
    days: Annotated[
        int | None, typer.Option(min=1, help="Spread them over so many days. Default: 1,000 a second.")
    ] = None,
    limit: Annotated[int, typer.Option(help="Cancel a job after this many seconds.")] = 600,
) -> None:
    """Measure memory and disk of the reference meter with default settings, beside the model of `surecount size`."""
    footprint.run(context.obj, events, days, limit)


@app.command("smallest")
def smallest_command(
    context: typer.Context,
    size: Annotated[list[int] | None, typer.Option(min=1, help="Try a TaskManager of so many MiB. Repeatable.")] = None,
    rate: Rate = 5_000,
    seconds: Annotated[int, typer.Option(min=10, help="Measure after this many seconds beyond the warm-up.")] = 60,
) -> None:
    """Compare the memory of surecount and Flink SQL, each on the smallest TaskManager that keeps up."""
    smallest.run(context.obj, size or smallest.SIZES_MIB, rate, seconds)


@app.command("operator")
def operator_command(
    rounds: Annotated[int, typer.Option(min=1, help="Repeat each run this often, programs alternating.")] = 3,
    scale: Annotated[float, typer.Option(min=0.01, help="Multiply the numbers of events by this.")] = 1.0,
    after_map: Annotated[bool, typer.Option(help="Also run the operator behind a map in Python.")] = False,
) -> None:
    """Compare surecount's operator with PyFlink's own windows, in the same job."""
    own_job.run(rounds, scale, after_map=after_map)


@app.command("latency")
def latency_command(
    rate: Rate = 20_000,
    seconds: Annotated[int, typer.Option(help="Measure for this many seconds.")] = 120,
    checkpoint: Annotated[str, typer.Option(help="Set the checkpoint interval.")] = "5 s",
    batch_time: Annotated[str, typer.Option(help="Set performance.batch_time.")] = "100 ms",
) -> None:
    """Measure the time from the watermark to written and to readable results."""
    latency.run(rate, seconds, checkpoint, batch_time)


@app.command("running")
def running_command(
    context: typer.Context,
    seconds: Annotated[int, typer.Option(min=0, help="Measure the latency for this long; 0 skips it.")] = 45,
    rounds: Annotated[int, typer.Option(min=0, help="Measure each throughput this often; 0 skips it.")] = 2,
    keys: Annotated[int, typer.Option(min=0, help="Keep this many open keys beside 10,000 that change.")] = 990_000,
    events: Annotated[int, typer.Option(min=1, help="Set the backlog, which has to outlast a run.")] = 30_000_000,
    intervals: Annotated[int, typer.Option(min=1, help="Measure throughput over this many intervals of 10 s.")] = 2,
) -> None:
    """Measure running totals: the time from an event to the HTTP answer, and their cost in throughput."""
    on = context.obj.stage(2)
    if seconds:
        running.latency(on, seconds)
    if rounds:
        running.throughput(on, keys, events, rounds, intervals)


@app.command("one-process")
def one_process_command(
    context: typer.Context,
    rounds: Annotated[int, typer.Option(min=1, help="Measure this often.")] = 3,
    seconds: Annotated[float, typer.Option(min=1, help="Watch memory and CPU for this long.")] = 60,
) -> None:
    """Measure `serve --with-job` for a small team: memory, cores, and the time until it counts."""
    one_process.run(rounds, seconds, context.obj.released)


@app.command("starts")
def starts_command(
    context: typer.Context, rounds: Annotated[int, typer.Option(min=1, help="Measure this often.")] = 3
) -> None:
    """Measure the CPU time of `submit` and `start` in all processes, also for the checkout of --released."""
    starts.run(rounds, context.obj.released)


@app.command("subtotals")
def subtotals_command(
    context: typer.Context,
    events: Annotated[
        list[int] | None, typer.Option(min=1_000, help="Send this many events. Repeatable. Default: 3 and 30 million.")
    ] = None,
    thin: Annotated[
        bool, typer.Option("--thin", help="Spread the events over the month. Default: they come at the meter's rate.")
    ] = False,
) -> None:
    """Measure `audit --follow`, `close` and `void` on a month of the reference meter."""
    subtotals.run(context.obj, events or [3_000_000, 30_000_000], is_thin=thin)


@app.command("proof")
def proof_command(
    context: typer.Context,
    events: Annotated[
        list[int] | None,
        typer.Option(min=200_000, help="Send this many events. Repeatable. Default: 0.5 and 5 million."),
    ] = None,
    fresh_rounds: Annotated[int, typer.Option(min=0, help="Run `audit --fresh` so often on each number of cores.")] = 3,
) -> None:
    """Measure a followed `close` for equal rows, and `audit --fresh` on one core and on two."""
    proof.run(context.obj, events or [500_000, 5_000_000], fresh_rounds)


@app.command("shards")
def shards_command(
    context: typer.Context,
    events: Annotated[int, typer.Option(min=4_000, help="Send this many events, and a quarter.")] = 4_000_000,
) -> None:
    """Measure what each kind of shard of `audit --follow` takes for an event of the large meter."""
    shards.run(context.obj, events)


@app.command("large-store")
def large_store_command() -> None:
    """Measure the list of the large meter's subtotals at two ages, and the search for ids in them."""
    large_store.run()


@app.command("breadth")
def breadth_command(
    context: typer.Context,
    only: Annotated[
        list[str] | None,
        typer.Option(metavar="NAME", help=f"Run only this case: {', '.join(BREADTH_CASES)}. Repeatable."),
    ] = None,
    size: Annotated[int, typer.Option(min=1_000, help="Use this many events, then ten times as many.")] = 100_000,
    rounds: Annotated[int, typer.Option(min=1, help="Repeat the cases with a goal this often.")] = 3,
    seed: Annotated[int | None, typer.Option(help="Draw the input from this seed. Default: a new one.")] = None,
) -> None:
    """Measure commands, HTTP routes and Python functions at two sizes, each beside its baseline."""
    run_breadth(context.obj, only or [], size, rounds, random.randrange(10_000) if seed is None else seed)


@app.command("restarts")
def restarts_command(
    context: typer.Context,
    only: Annotated[
        list[str] | None, typer.Option(help="Run only this program: surecount, flink-sql or released. Repeatable.")
    ] = None,
    rate: Rate = 5_000,
    rounds: Annotated[int, typer.Option(min=0, help="Kill a TaskManager this often.")] = 3,
    warm_up: Annotated[int, typer.Option(min=0, help="Let each job run for this many seconds first.")] = 30,
    stacks: Annotated[int, typer.Option(min=1, help="Give each program this many new stacks, alternately.")] = 1,
    rescale: Annotated[bool, typer.Option(help="Rescale surecount before the kills.")] = True,
) -> None:
    """Compare a rescale and a killed TaskManager with Flink SQL, and with the checkout of --released."""
    restarts.run(only or (), context.obj.released, rate, rounds, warm_up, stacks, rescales=rescale)


@app.command("long-outage")
def long_outage_command(
    only: Annotated[
        list[str] | None, typer.Option(help="Run only this program: surecount or flink-sql. Repeatable.")
    ] = None,
    rate: Rate = 1_000,
    rounds: Annotated[int, typer.Option(min=0, help="Give each program this many outages.")] = 2,
) -> None:
    """Compare what an outage beyond the transaction timeout loses with Flink SQL."""
    long_outage.run(only or (), rate, rounds)


@app.command("pages")
def pages_command(
    context: typer.Context,
    only: Annotated[
        list[str] | None, typer.Option(metavar="TEXT", help="Run only commands that contain this text. Repeatable.")
    ] = None,
    empty: Annotated[bool, typer.Option("--empty", help="Run only commands whose place has no table yet.")] = False,
) -> None:
    """Run the benchmarks of docs/about/results.md, and write their tables there."""
    pages.run(
        only or [], context.obj, lambda arguments: app(arguments, standalone_mode=False, obj=context.obj), empty=empty
    )


@app.command("planted")
def planted_command(
    only: Annotated[
        list[str] | None, typer.Option(help=f"Plant only this bug: {', '.join(planted.PLANTED)}. Repeatable.")
    ] = None,
    seed: Annotated[int, typer.Option(help="Set the seed of the chaos run.")] = 1,
    minutes: Annotated[float, typer.Option(help="Run chaos for this many minutes per bug.")] = 1.5,
    rate: Rate = 1_000,
) -> None:
    """Plant bugs in the jobs' code, and check that `surecount chaos` detects each."""
    planted.measure(only or list(planted.PLANTED), seed, minutes, rate)


@app.command("sizing")
def sizing_command(
    events: Annotated[int, typer.Option(min=1, help="Give each job this many events.")] = 5_000_000,
    limit: Annotated[int, typer.Option(help="Cancel a job after this many seconds.")] = 600,
) -> None:
    """Compare the model of `surecount size` with time, memory and state of bounded jobs."""
    sizing.run(events, limit)
