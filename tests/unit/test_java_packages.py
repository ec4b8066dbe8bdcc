"""The packages of the jar: their layers, and the names by which Python code finds their classes."""

import re

from surecount._util.places import PROJECT

SOURCES = PROJECT / "java/src/main/java/surecount"

TOP = ""
LAYERS = [
    "base", "records", "security", "snapshots", "json", "outputs", "batches", "workers", "sink", "source", "ids",
    "watermarks", "buckets", TOP,
]  # fmt: skip
"""Each package uses only those before it."""

NAMED_BY_0_6_0 = """
    Connectors Recounts batches.BatchSchedule batches.Batcher batches.Pickles batches.StreamRecords
    buckets.PieceGatherer buckets.Placement buckets.RocksDbLogs buckets.Shuffles ids.Copies ids.Deduplicated
    ids.DroppedList ids.IdPieces outputs.Outgoing outputs.Results outputs.Texts security.PemFiles
    security.SaslCredentials security.SaslLogin security.TokenCredentials sink.Outcomes source.Fetches
    source.RecordBatchingInterceptor watermarks.ClosingReporter watermarks.Decoded watermarks.StreamDecoded
    watermarks.Watermarks workers.BundledBatches workers.BundledPieces workers.WatchingProcess
"""


def used_packages(source):
    code = re.sub(r'"(?:\\.|[^"\\\n])*"|/\*.*?\*/|//[^\n]*', "", source, flags=re.DOTALL)
    return set(re.findall(r"\bsurecount\.(?:([a-z]+)\.)?[A-Z]", code))


def test_each_package_uses_only_those_below_it():
    for path in SOURCES.rglob("*.java"):
        package = "/".join(path.relative_to(SOURCES).parts[:-1])
        above = set(LAYERS[LAYERS.index(package) + 1 :])
        assert not used_packages(path.read_text()) & above, path


def test_imports_and_full_names_are_uses_but_texts_and_comments_are_not():
    source = """
        import surecount.Connectors;
        import static surecount.json.JsonScanner.NULL;
        /** See {@link surecount.sink.Outcome}. */
        class A { Object a = new surecount.ids.Copies("surecount.source.Fetches"); } // surecount.base.Bytes
    """
    assert used_packages(source) == {TOP, "json", "ids"}


def test_the_classes_that_released_python_code_names_have_not_moved():
    """A rollback runs that code from the run ledger, while Flink's lib folder has the present jar."""
    paths = [SOURCES / f"{name.replace('.', '/')}.java" for name in NAMED_BY_0_6_0.split()]
    assert [path for path in paths if not path.exists()] == []
