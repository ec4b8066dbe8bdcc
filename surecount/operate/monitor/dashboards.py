"""Dashboards for Grafana 10.1 and later, as tables of panels.

Panels marked ``(Flink)``, and the dashboard of operators, need Flink's Prometheus reporter. All others need ``surecount
monitor`` only.
"""

from __future__ import annotations

import json
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from string import ascii_uppercase
from typing import Any

from grafana_foundation_sdk.builders import dashboard, prometheus, stat, table, timeseries
from grafana_foundation_sdk.cog.builder import Builder
from grafana_foundation_sdk.cog.encoder import JSONEncoder
from grafana_foundation_sdk.models import dashboard as models
from grafana_foundation_sdk.models.common import BigValueTextMode
from grafana_foundation_sdk.models.prometheus import PromQueryFormat

from surecount.engine.decoding import flows
from surecount.operate.monitor import catalog, flink_metrics
from surecount.operate.monitor.catalog import Metric

_TAG = "surecount"
_WIDTH = 24
_SOURCE = models.DataSourceRef(type_val="prometheus", uid="${datasource}")
_RECENT_S = flows.SPANS_S["recent"]


@dataclass(frozen=True)
class Panel:
    """A panel with its queries by legend. ``unit`` is Grafana's name of a unit.

    A panel of ``faults`` shows the present numbers, red from 1 on, and is grey without any. Others are graphs, from 0
    unless ``is_signed``.
    """

    title: str
    unit: str
    queries: Mapping[str, str]
    faults: bool = False
    is_signed: bool = False


def dashboards() -> dict[str, Any]:
    """Return the JSON model of each dashboard, by the name of its file."""
    built = {"overview": _overview(), "pipeline": _pipeline(), "operators": _operators()}
    return {
        name: json.loads(json.dumps(one.build(), cls=JSONEncoder), object_hook=_without_empty_options)
        for name, one in built.items()
    }


def _without_empty_options(read: dict[str, Any]) -> dict[str, Any]:
    """Let Grafana use a panel's default options, where the SDK writes null."""
    return {name: value for name, value in read.items() if name != "options" or value is not None}


def _overview() -> dashboard.Dashboard:
    columns = {
        "Failed checks": f"sum by (pipeline) ({catalog.CHECK_STATE.name} == bool 2)",
        "Broken checks": f"sum by (pipeline) ({catalog.CHECK_BROKEN.name})",
        "Jobs down": f"sum by (pipeline) ({_down(catalog.JOB_EXPECTED.name, catalog.JOB_RUNNING.name)})",
        "Clusters down": f"sum by (pipeline) ({catalog.CLUSTER_UP.name} == bool 0)",
        "Unread records": f"sum by (pipeline) ({catalog.PENDING.name})",
    }
    records = f'{catalog.RECENT.name}{{job="aggregate",kind="{flows.RECORDS}"}}'
    watermark = f'{catalog.WATERMARK.name}{{job="aggregate"}}'
    rows = {
        "Rates": [
            Panel("Records read", "recps", {"{{pipeline}}": f"{records} / {_RECENT_S}"}),
            Panel("Watermark behind the clock", "s", {"{{pipeline}}": f"time() - {watermark}"}),
        ]
    }
    alerts = {"Alerts": 'ALERTS{alertname=~"Surecount.+",alertstate="firing"}'}
    found = _dashboard("overview", "All pipelines of `surecount monitor`.")
    found.with_panel(_table("Firing alerts", alerts, hidden=("Time", "Value", "__name__", "alertstate")))
    found.with_panel(_table("Pipelines", columns, hidden=("Time",)))
    return _with_rows(found, rows)


def _pipeline() -> dashboard.Dashboard:
    records = _of_pipeline(catalog.RECENT, f'kind="{flows.RECORDS}"')
    others = _of_pipeline(catalog.RECENT, f'kind!="{flows.RECORDS}"')
    down = _down(_of_pipeline(catalog.JOB_EXPECTED), _of_pipeline(catalog.JOB_RUNNING))
    flink = '{job_name=~"$pipeline[.].+",job_name!~"$pipeline[.](recount|audit)"}'
    written = f"sum by (job_name, operator_name) (rate({flink_metrics.RECORDS_SENT}{flink}[$__rate_interval]))"
    rows = {
        "State": [
            Panel("Jobs down", "short", {"{{job}}": down}, faults=True),
            Panel(
                "Clusters down", "short", {"{{cluster}}": f"{_of_pipeline(catalog.CLUSTER_UP)} == bool 0"}, faults=True
            ),
            Panel("Failed checks", "short", _checks(f"{_of_pipeline(catalog.CHECK_STATE)} == bool 2"), faults=True),
            Panel("Broken checks", "short", _checks(_of_pipeline(catalog.CHECK_BROKEN)), faults=True),
        ],
        "Books": [
            Panel("Records of the last 5 minutes", "short", {"{{job}}: {{kind}}": _of_pipeline(catalog.RECENT)}),
            Panel(
                "Share of all records",
                "percentunit",
                {"{{job}}: {{kind}}": f"{others} / ignoring (kind) group_left () ({records} > 0)"},
            ),
        ],
        "Rates": [
            Panel("Records read", "recps", {"{{job}}": f"{records} / {_RECENT_S}"}),
            Panel("Records written (Flink)", "recps", {"{{job_name}} {{operator_name}}": written}),
        ],
        "Lag": [
            Panel("Unread records", "short", {"{{job}}": _of_pipeline(catalog.PENDING)}),
            Panel(
                "Time until Kafka deletes unread records",
                "s",
                {"{{job}}: {{topic}}": _of_pipeline(catalog.RETENTION_HEADROOM)},
            ),
            Panel("Offsets that readers cannot see yet", "short", {"{{topic}}": _of_pipeline(catalog.READERS_BEHIND)}),
            Panel("Oldest transaction", "s", {"{{cluster}}": _of_pipeline(catalog.OLDEST_TRANSACTION)}),
        ],
        "Windows": [
            Panel("Watermark behind the clock", "s", {"{{job}}": f"time() - {_of_pipeline(catalog.WATERMARK)}"}),
            Panel("Age of the last checkpoint", "s", {"{{job}}": f"time() - {_of_pipeline(catalog.CHECKPOINT_TIME)}"}),
        ],
        "Rejects and corrections": [
            Panel("Open rejects", "short", {"rejects": _of_pipeline(catalog.OPEN_REJECTS)}),
            Panel(
                "Rejects by reason (Flink)",
                "recps",
                {"{{reason}}": f"sum by (reason) ({flink_metrics.REJECTED}{flink})"},
            ),
            Panel(
                "Late records by aggregate (Flink)",
                "recps",
                {"{{aggregate}}": f"sum by (aggregate) ({flink_metrics.LATE}{flink})"},
            ),
            Panel(
                "Filtered records by aggregate (Flink)",
                "recps",
                {"{{aggregate}}": f"sum by (aggregate) ({flink_metrics.FILTERED}{flink})"},
            ),
        ],
        "Audit": [
            Panel("Differences", "short", {"differences": _of_pipeline(catalog.AUDIT_DIFFERENCES)}),
            Panel("Records that the audit has not read", "short", {"records": _of_pipeline(catalog.AUDIT_BEHIND)}),
            Panel("Age of the last verdict", "s", {"age": f"time() - {_of_pipeline(catalog.AUDIT_VERDICT)}"}),
            Panel("Windows judged", "short", {"windows": _of_pipeline(catalog.AUDIT_WINDOWS)}),
        ],
        "Journal": [
            Panel("Entries", "short", {"{{kind}}": _of_pipeline(catalog.JOURNAL_ENTRIES)}),
            Panel("Age of the last entry", "s", {"age": f"time() - ({_of_pipeline(catalog.JOURNAL_TIME)} > 0)"}),
            Panel("Voided records", "short", {"records": _of_pipeline(catalog.VOIDED)}),
            Panel("Closed periods", "short", {"periods": _of_pipeline(catalog.CLOSED_PERIODS)}),
        ],
        "Adjustments": [
            Panel("Adjustments written", "short", {"{{kind}}": _of_pipeline(catalog.ADJUSTMENTS)}),
            Panel("Their net count", "short", {"{{aggregate}}": _of_pipeline(catalog.ADJUSTED)}, is_signed=True),
            Panel("Unsettled windows", "short", {"{{aggregate}}": _of_pipeline(catalog.UNSETTLED)}, faults=True),
            Panel("Windows to recount", "short", {"{{aggregate}}": _of_pipeline(catalog.LEFT_OPEN)}, faults=True),
        ],
        "View": [
            Panel("Databases down", "short", {"{{store}}": f"{_of_pipeline(catalog.VIEW_UP)} == bool 0"}, faults=True),
            Panel("Behind Kafka", "s", {"{{store}}": f"time() - {_of_pipeline(catalog.VIEW_COMPLETE)}"}),
            Panel("Records to write", "short", {"{{store}}": _of_pipeline(catalog.VIEW_PENDING)}),
        ],
        "Spools": [
            Panel("Events that wait", "short", {"{{instance}}": _of_pipeline(catalog.SPOOL_WAITING)}),
            Panel("Age of the oldest one", "s", {"{{instance}}": _of_pipeline(catalog.SPOOL_OLDEST)}),
            Panel("Size", "bytes", {"{{instance}}": _of_pipeline(catalog.SPOOL_BYTES)}),
            Panel(
                "Events a second",
                "short",
                {
                    "{{instance}}: accepted": _rate(catalog.SPOOL_ACCEPTED),
                    "{{instance}}: sent": _rate(catalog.SPOOL_SENT),
                    "{{instance}}: requests refused": _rate(catalog.SPOOL_REFUSED),
                },
            ),
        ],
        "Replicas": [
            Panel("Partitions without all replicas", "short", {"{{topic}}": _of_pipeline(catalog.UNDER_REPLICATED)}),
            Panel("Partitions without a leader", "short", {"{{topic}}": _of_pipeline(catalog.WITHOUT_LEADER)}),
        ],
    }
    found = _dashboard("pipeline", "One pipeline: its books, rates, lag, windows and rejects.")
    found.with_variable(_variable("pipeline", f"label_values({catalog.COLLECTED.name}, pipeline)"))
    return _with_rows(found, rows)


def _operators() -> dashboard.Dashboard:
    job, operator, task = "{{job_name}}", "{{job_name}} {{operator_name}}", "{{job_name}} {{task_name}}"
    committed = f"rate({_of_job(flink_metrics.COMMITTED)}[$__rate_interval])"
    rows = {
        "Checkpoints": [
            Panel("Duration", "ms", {job: _of_job(flink_metrics.CHECKPOINT_DURATION)}),
            Panel("Size of the state", "bytes", {job: _of_job(flink_metrics.CHECKPOINT_SIZE)}),
            Panel("Completed", "short", {job: _of_job(flink_metrics.COMPLETED_CHECKPOINTS)}),
            Panel("Failed", "short", {job: _of_job(flink_metrics.FAILED_CHECKPOINTS)}),
        ],
        "Commits": [
            Panel("Committed transactions a second", "short", {operator: _by("operator_name", "sum", committed)}),
            Panel("Pending", "short", {operator: _by("operator_name", "sum", _of_job(flink_metrics.PENDING_COMMITS))}),
        ],
        "Restarts and load": [
            Panel("Restarts", "short", {job: _of_job(flink_metrics.RESTARTS)}),
            Panel("Busy", "percentunit", {task: _by("task_name", "max", f"{_of_job(flink_metrics.BUSY)} / 1000")}),
            Panel(
                "Back-pressured",
                "percentunit",
                {task: _by("task_name", "max", f"{_of_job(flink_metrics.BACK_PRESSURED)} / 1000")},
            ),
        ],
        "Memory of TaskManagers": [
            Panel("Heap", "bytes", {"{{tm_id}}": flink_metrics.HEAP, "{{tm_id}}: limit": flink_metrics.HEAP_MAX}),
            Panel("Direct memory", "bytes", {"{{tm_id}}": flink_metrics.DIRECT_MEMORY}),
            Panel("Managed memory", "bytes", {"{{tm_id}}": flink_metrics.MANAGED_MEMORY}),
            Panel("Garbage collection", "percentunit", {"{{tm_id}}": f"{flink_metrics.GARBAGE_COLLECTION} / 1000"}),
        ],
    }
    found = _dashboard("operators", "Checkpoints, commits, restarts and memory, from Flink's Prometheus reporter.")
    ours = _variable("job", f"label_values({flink_metrics.RESTARTS}, job_name)").regex(
        r"/.+\.(aggregate|ingest|relay\.[^.]+)/"
    )
    found.with_variable(ours.multi(True).include_all(True).all_value(".+"))
    return _with_rows(found, rows)


def _of_pipeline(metric: Metric, matcher: str = "") -> str:
    """A metric of the pipeline that the reader chose."""
    return f'{metric.name}{{pipeline="$pipeline"{"," if matcher else ""}{matcher}}}'


def _rate(metric: Metric) -> str:
    """How much a number of the pipeline grows in a second."""
    return f"rate({_of_pipeline(metric)}[$__rate_interval])"


def _of_job(metric: str) -> str:
    """A metric of Flink, of the jobs that the reader chose."""
    return f'{metric}{{job_name=~"$job"}}'


def _by(label: str, function: str, expr: str) -> str:
    """Combine the subtasks of each task or operator."""
    return f"{function} by (job_name, {label}) ({expr})"


def _down(expected: str, runs: str) -> str:
    return f"{expected} > bool {runs}"


def _dashboard(name: str, description: str) -> dashboard.Dashboard:
    """A dashboard without panels. It links to the others, and keeps their time and variables."""
    others = dashboard.DashboardLink("surecount").type(models.DashboardLinkType.DASHBOARDS).tags([_TAG])
    return (
        dashboard.Dashboard(f"surecount: {name}")
        .uid(f"surecount-{name}")
        .description(description)
        .tags([_TAG])
        .time("now-3h", "now")
        .refresh("30s")
        .tooltip(models.DashboardCursorSync.CROSSHAIR)
        .link(others.include_vars(True).keep_time(True))
        .with_variable(dashboard.DatasourceVariable("datasource").label("Prometheus").type("prometheus"))
    )


def _variable(name: str, query: str) -> dashboard.QueryVariable:
    found = dashboard.QueryVariable(name).label(name.capitalize()).datasource(_SOURCE).query(query)
    return found.refresh(models.VariableRefresh.ON_TIME_RANGE_CHANGED)


def _checks(expr: str) -> dict[str, str]:
    """The checks for which ``expr`` is above 0; or else a 0, but only while the monitor reports checks."""
    none = f'label_replace(0 * count({_of_pipeline(catalog.CHECK_STATE)}), "check", "none", "", "")'
    return {"{{check}}": f"({expr}) > 0 or on () {none}"}


def _with_rows(found: dashboard.Dashboard, rows: Mapping[str, Sequence[Panel]]) -> dashboard.Dashboard:
    for title, panels in rows.items():
        found.with_row(dashboard.Row(title))
        for panel in panels:
            found.with_panel(_built(panel, _WIDTH // len(panels)))
    return found


def _built(panel: Panel, width: int) -> Builder[models.Panel]:
    queries = [
        _query(expr, ref_id).legend_format(legend)
        for ref_id, (legend, expr) in zip(ascii_uppercase, panel.queries.items(), strict=False)
    ]
    # Over a range, a panel would show the last value of a monitor that has died.
    targets: list[Builder[Any]] = [query.instant() if panel.faults else query for query in queries]
    if not panel.faults:
        graph = timeseries.Panel().title(panel.title).unit(panel.unit).datasource(_SOURCE).targets(targets)
        return (graph if panel.is_signed else graph.min(0)).span(width).height(8)
    shown = stat.Panel().title(panel.title).unit(panel.unit).datasource(_SOURCE).targets(targets).no_value("no data")
    return shown.thresholds(_RED_FROM_1).text_mode(BigValueTextMode.VALUE_AND_NAME).span(width).height(4)


_RED_FROM_1 = (
    dashboard.ThresholdsConfig()
    .mode(models.ThresholdsMode.ABSOLUTE)
    .steps([models.Threshold(color="gray"), models.Threshold(0, "green"), models.Threshold(1, "red")])
)


def _table(title: str, columns: Mapping[str, str], hidden: Sequence[str]) -> table.Panel:
    """A table of present values, with a column for each query and one for each label that is not ``hidden``."""
    queries = zip(ascii_uppercase, columns.values(), strict=False)
    names = {f"Value #{ref_id}": column for ref_id, column in zip(ascii_uppercase, columns, strict=False)}
    targets: list[Builder[Any]] = [
        _query(expr, ref_id).instant().format(PromQueryFormat.TABLE) for ref_id, expr in queries
    ]
    return (
        table.Panel()
        .title(title)
        .datasource(_SOURCE)
        .targets(targets)
        .transformations(
            [
                models.DataTransformerConfig("merge", options={}),
                models.DataTransformerConfig(
                    "organize", options={"excludeByName": dict.fromkeys(hidden, True), "renameByName": names}
                ),
            ]
        )
        .override_by_name("pipeline", [models.DynamicConfigValue("links", [_TO_PIPELINE])])
        .span(_WIDTH)
        .height(8)
    )


_TO_PIPELINE = {"title": "Open the pipeline", "url": "/d/surecount-pipeline?var-pipeline=${__value.text}"}


def _query(expr: str, ref_id: str) -> prometheus.Dataquery:
    return prometheus.Dataquery().expr(expr).ref_id(ref_id).datasource(_SOURCE)
