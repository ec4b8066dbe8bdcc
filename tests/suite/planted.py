"""Plant faults that only a real stack shows, each in a copy of the checkout, and see a test of the core catch it.

They are in Java, or in what the simulation replaces. Exit code 1 if one is missed.
"""

from __future__ import annotations

import argparse
import os
import shutil
import subprocess
import sys
import tempfile
import zipfile
from dataclasses import dataclass
from pathlib import Path

from surecount.cluster.flink.job_jars import SURECOUNT_JAR
from surecount.cluster.local import flink
from surecount.cluster.local.prerequisites import find_java
from tests.suite.groups import ROOT


@dataclass(frozen=True)
class Fault:
    """In ``file``, ``right`` becomes ``wrong``. Then ``test`` of ``tests/real/`` fails with the words ``failure``."""

    what: str
    file: str
    right: str
    wrong: str
    test: str
    failure: str


_JAVA = "java/src/main/java/surecount"
_TRANSACTIONS = "life/test_transactions.py::test_a_restart_tells_committed_transactions_from_aborted_ones"

FAULTS = {
    "sink-early": Fault(
        "the sinks write outside of transactions",
        "surecount/datastream/sinks.py",
        '_GUARANTEE = "EXACTLY_ONCE"',
        '_GUARANTEE = "AT_LEAST_ONCE"',
        _TRANSACTIONS,
        "records are visible before their commit",
    ),
    "sink-uncommitted": Fault(
        "a sink takes the open transaction of its snapshot for committed",
        f"{_JAVA}/sink/RecoveringCommitter.java",
        "case COMMIT -> commitOrFail(request)",
        "case COMMIT -> finish(request)",
        _TRANSACTIONS,
        "the commit of the restored transaction",
    ),
    "source-aborted": Fault(
        "the source reads aborted records",
        "surecount/datastream/connectors.py",
        '"read_committed"',
        '"read_uncommitted"',
        "records/test_rejects.py::test_every_bad_record_is_rejected_unchanged_and_the_books_balance",
        "rejects of records that were aborted",
    ),
    "source-recreated": Fault(
        "the source takes the records of a topic that was created again for those that it has read",
        f"{_JAVA}/source/LastRecord.java",
        "if (record.offset() == offset) {",
        "if (record.offset() == -1) {",
        "life/test_topic_ids.py::test_a_running_job_skips_no_records",
        "the job to end",
    ),
    "restore-placement": Fault(
        "a job restores a savepoint of another placement, and finds none of its state",
        f"{_JAVA}/buckets/Placement.java",
        "context.isRestored() && wasEven != isEven",
        "context.isRestored() && !wasEven && isEven",
        "life/test_placement.py::test_the_job_fails_once_and_names_the_placement_of_its_savepoint[even-hashed]",
        "the refusal",
    ),
    "restore-dropped-sink": Fault(
        "a restore cannot leave out the state of a sink that the pipeline no longer has",
        "surecount/cluster/flink/launch.py",
        '["--allowNonRestoredState"] if moved else []',
        "[]",
        "records/test_inline.py::test_ids_follow_records_and_not_the_clock_and_rejects_for_age_are_whole",
        "Cannot map checkpoint/savepoint state",
    ),
    "rescale": Fault(
        "the job that was built before the stop does not get the savepoint",
        "surecount/datastream/submission.py",
        '{"execution.state-recovery.path": json.loads(line)}',
        "{}",
        "life/test_life.py::test_books_balance_after_a_rescale_and_a_crash_under_load",
        "the-savepoint-was-not-passed-to-flink",
    ),
    "upgrade": Fault(
        "a rollback runs the old code with the new jars",
        "surecount/cluster/flink/job_jars.py",
        'lib = _completed((archived / _IN_ARCHIVE).rename(archived.with_name("lib")), lib)',
        "shutil.rmtree(archived / _IN_ARCHIVE)",
        "released/test_rollback.py::test_totals_are_exact_after_an_upgrade_and_a_rollback",
        "the rollback has other jars",
    ),
    "backup": Fault(
        "after a recovery, the source reads again what the backup has counted",
        f"{_JAVA}/Connectors.java",
        "fromGroup ? OffsetsInitializer.committedOffsets() : new Beginnings()",
        "new Beginnings()",
        "life/test_backup.py::test_a_pipeline_recovers_on_an_empty_stack_and_its_books_balance",
        "books do not balance",
    ),
    "shipping": Fault(
        "Flink is not told to ship the code",
        "surecount/cluster/flink/launch.py",
        '"--pyFiles", str(code),',
        "",
        "records/test_own_decode.py::test_commands_and_workers_find_the_function_from_any_folder",
        "udfs.metrics",
    ),
}


def main() -> int:
    parser = argparse.ArgumentParser(prog='make test-planted ARGS="…"', description=__doc__)
    parser.add_argument("names", nargs="*", metavar="FAULT", help=f"default: all, which are {', '.join(FAULTS)}")
    names = parser.parse_args().names or [*FAULTS]
    if unknown := [name for name in names if name not in FAULTS]:
        parser.error(f"there is no fault {unknown[0]}")
    missed = [name for name in names if not is_caught(name, FAULTS[name])]
    print(f"{len(names) - len(missed)} of {len(names)} faults are caught")
    return int(bool(missed))


def is_caught(name: str, fault: Fault) -> bool:
    """Run the fault's test, and print the outcome. A failure with other words does not count."""
    with tempfile.TemporaryDirectory(prefix="surecount-planted-") as folder:
        copy = Path(folder, "checkout")
        _copy_checkout(copy)
        _plant(fault, copy)
        command = [sys.executable, "-m", "pytest", "-q", "-x", f"--basetemp={folder}/tmp", f"tests/real/{fault.test}"]
        environment = os.environ | {"PYTHONPATH": str(copy), "GIT_DIR": str(ROOT / ".git")}
        done = subprocess.run(command, cwd=copy, env=environment, capture_output=True, text=True, check=False)
    errors = [line for line in done.stdout.splitlines() if line.startswith("E ") and fault.failure in line]
    if errors:
        print(f"{name}: {fault.what}\n  caught by {fault.test}\n  {errors[0][:200]}", flush=True)
    else:
        print(f"{done.stdout}{done.stderr}{name}: {fault.what}\n  MISSED by {fault.test}", flush=True)
    return bool(errors)


def _copy_checkout(copy: Path) -> None:
    """Copy the source, and link what the set-up has made."""
    hidden_or_made = shutil.ignore_patterns(".*", "target", "build", "dist", "test-logs")
    shutil.copytree(ROOT, copy, symlinks=True, ignore=hidden_or_made)
    for made in (".cache", "java/target"):
        (copy / made).symlink_to(ROOT / made)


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


if __name__ == "__main__":
    sys.exit(main())
