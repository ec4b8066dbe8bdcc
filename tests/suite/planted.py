"""Faults that CI has to catch, each with its test. A fault is planted in a copy of the checkout.

The first ten are in Java, or in what the simulation replaces, so only a story shows them.
"""

from __future__ import annotations

import os
import shutil
import subprocess
import sys
import zipfile
from dataclasses import dataclass
from pathlib import Path

from surecount._util.places import PROJECT
from surecount.cluster.flink.job_jars import SURECOUNT_JAR
from surecount.cluster.local import flink
from surecount.cluster.local.prerequisites import find_java


@dataclass(frozen=True)
class Fault:
    """In ``file``, ``right`` becomes ``wrong``. Then ``test`` of ``tests/`` fails with the words ``failure``."""

    what: str
    file: str
    right: str
    wrong: str
    test: str
    failure: str


_JAVA = "java/src/main/java/surecount"
_EXACTLY_ONCE = "stories/test_exactly_once.py::test_each_event_counts_once"
_LIFECYCLE = "stories/test_lifecycle.py::test_the_books_balance_after_each_step_of_a_lifecycle"

FAULTS = {
    "sink-early": Fault(
        "the sinks write outside of transactions",
        "surecount/datastream/sinks.py",
        '_GUARANTEE = "EXACTLY_ONCE"',
        '_GUARANTEE = "AT_LEAST_ONCE"',
        _EXACTLY_ONCE,
        "records are visible before their commit",
    ),
    "sink-uncommitted": Fault(
        "a sink takes the open transaction of its snapshot for committed",
        f"{_JAVA}/sink/RecoveringCommitter.java",
        "case COMMIT -> commitOrFail(request)",
        "case COMMIT -> finish(request)",
        _EXACTLY_ONCE,
        "the commit of the restored transaction",
    ),
    "source-aborted": Fault(
        "the source reads aborted records",
        "surecount/datastream/connectors.py",
        '"read_committed"',
        '"read_uncommitted"',
        _EXACTLY_ONCE,
        "rejects of aborted records",
    ),
    "source-recreated": Fault(
        "the source takes the records of a topic that was created again for those that it has read",
        f"{_JAVA}/batches/LastRecord.java",
        "if (record.offset() == offset) {",
        "if (record.offset() == -1) {",
        _LIFECYCLE,
        "the job to end",
    ),
    "restore-placement": Fault(
        "a job restores a savepoint of another placement, and finds none of its state",
        f"{_JAVA}/buckets/Placement.java",
        "context.isRestored() && wasEven != isEven",
        "context.isRestored() && !wasEven && isEven",
        _LIFECYCLE,
        "the refusal",
    ),
    "restore-dropped-sink": Fault(
        "a restore cannot leave out the state of a sink that the pipeline no longer has",
        "surecount/cluster/flink/launch.py",
        '["--allowNonRestoredState"] if moved else []',
        "[]",
        _LIFECYCLE,
        "Cannot map checkpoint/savepoint state",
    ),
    "rescale": Fault(
        "the job that was built before the stop does not get the savepoint",
        "surecount/datastream/submission.py",
        '{"execution.state-recovery.path": json.loads(line)}',
        "{}",
        _LIFECYCLE,
        "the-savepoint-was-not-passed-to-flink",
    ),
    "upgrade": Fault(
        "a rollback runs the old code with the new jars",
        "surecount/cluster/flink/job_jars.py",
        'lib = _completed((archived / _IN_ARCHIVE).rename(archived.with_name("lib")), lib)',
        "shutil.rmtree(archived / _IN_ARCHIVE)",
        "stories/test_stored_data.py::test_totals_are_exact_after_an_upgrade_and_a_rollback",
        "the rollback has other jars",
    ),
    "backup": Fault(
        "after a recovery, the source reads again what the backup has counted",
        f"{_JAVA}/Connectors.java",
        "fromGroup ? OffsetsInitializer.committedOffsets() : new Beginnings()",
        "new Beginnings()",
        "stories/test_backup.py::test_a_pipeline_recovers_on_an_empty_stack_and_its_books_balance",
        "books do not balance",
    ),
    "shipping": Fault(
        "Flink is not told to ship the code",
        "surecount/cluster/flink/launch.py",
        '"--pyFiles", str(code),',
        "",
        _LIFECYCLE,
        "lifecycle_functions",
    ),
    "month-overshoots": Fault(
        "a month that is anchored on the 31st begins in March instead of February",
        "surecount/engine/windowing/window_bounds.py",
        "np.minimum(first + day, after - 1)",
        "(first + day)",
        "unit/engine/test_calendar_windows.py",
        "months=1, anchor_ms=",
    ),
    "close-ignores-audit": Fault(
        "`close` freezes a period in which the audit finds a difference",
        "surecount/operate/amend/close.py",
        "if report.balanced or not report.differences_in(period.begin, period.end):",
        "if True:",
        "behaviour/test_periods.py::test_open_windows_cut_windows_and_differences_are_refused",
        "as close-1",
    ),
    "partial-is-cleared": Fault(
        "a correction clears the view's mark `partial`",
        "surecount/answers/view/bulk.py",
        'return f"{old} OR {new}"',
        "return new",
        "unit/answers/view/test_store.py::test_a_correction_does_not_clear_the_mark_partial",
        "(2, False)",
    ),
    "end-of-window": Fault(
        "a record is on time for a window that has just closed",
        "surecount/engine/windowing/bucket_windows.py",
        "if combined.first_end <= until:",
        "if combined.first_end < until:",
        "unit/engine/test_bucket_windows.py"
        "::test_results_and_corrections_agree_with_a_plain_model_and_no_window_closes_twice",
        "assert",
    ),
}


def run_with(fault: Fault, folder: Path) -> str:
    """Run the fault's test in a copy of the checkout that has the fault, and return pytest's output."""
    copy = folder / "checkout"
    _copy_checkout(copy)
    _plant(fault, copy)
    command = [sys.executable, "-m", "pytest", "-q", "-x", f"--basetemp={folder}/tmp", f"tests/{fault.test}"]
    environment = os.environ | {"PYTHONPATH": str(copy), "GIT_DIR": str(PROJECT / ".git")}
    done = subprocess.run(command, cwd=copy, env=environment, capture_output=True, text=True, check=False)
    return done.stdout + done.stderr


def _copy_checkout(copy: Path) -> None:
    """Copy the source, and link what the set-up has made."""
    hidden_or_made = shutil.ignore_patterns(".*", "target", "build", "dist", "test-logs")
    shutil.copytree(PROJECT, copy, symlinks=True, ignore=hidden_or_made)
    for made in (".cache", "java/target"):
        (copy / made).symlink_to(PROJECT / made)


def _plant(fault: Fault, copy: Path) -> None:
    file = copy / fault.file
    file.write_text(file.read_text(encoding="utf-8").replace(fault.right, fault.wrong), encoding="utf-8")
    if file.suffix == ".java":
        _build_jar(file, copy / "java" / "target")


def _build_jar(source: Path, target: Path) -> None:
    """Replace the link ``target`` by a folder whose jar has the classes of a source file. It has no class archives."""
    built = target.resolve()
    target.unlink()
    shutil.copytree(built / "flink", target / "flink")
    (target / "broker").symlink_to(built / "broker")
    classes, class_path = target / "classes", os.pathsep.join(map(str, flink.jars()))
    javac = find_java().resolve().with_name("javac")
    subprocess.run([javac, "-proc:none", "-nowarn", "-cp", class_path, "-d", classes, source], check=True)
    with (
        zipfile.ZipFile(built / "flink" / SURECOUNT_JAR) as original,
        zipfile.ZipFile(target / "flink" / SURECOUNT_JAR, "w") as changed,
    ):
        for name in original.namelist():
            compiled = classes / name
            changed.writestr(name, compiled.read_bytes() if compiled.is_file() else original.read(name))
