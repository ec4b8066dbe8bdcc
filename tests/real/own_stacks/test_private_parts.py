"""A job does not start if a jar lacks a private part. The jars are the real ones, with one field renamed."""

from __future__ import annotations

import zipfile

import pytest

from surecount._util.waiting import wait_until
from surecount.audit.run import audit
from surecount.cluster.local import layout
from surecount.cluster.local.flink import link_jars
from surecount.cluster.local.stack import Stack
from surecount.errors import SurecountError
from surecount.feed.generator.generate import generate
from surecount.feed.generator.options import Options
from surecount.operate.lifecycle.submit import submit
from tests.support.pipelines import PIPELINE, running_stack

pytestmark = pytest.mark.release

WRITER = ("org.apache.flink.connector.kafka.sink.ExactlyOnceKafkaWriter", "ownedSubtaskIds")
GRPC = ("org.apache.beam.vendor.grpc.v1p69p0.io.grpc.internal.AbstractServerStream", "outboundClosed")


def lib_without(lib, owner, field):
    """Fill a folder with Flink's jars, and one before them in which a class has another name for a private field."""
    link_jars(lib)
    file = f"{owner.replace('.', '/')}.class"
    for jar in lib.glob("flink-*.jar"):
        with zipfile.ZipFile(jar) as original:
            if file in original.namelist():
                content = original.read(file)
    assert field.encode() in content
    with zipfile.ZipFile(lib / "a-renamed.jar", "w") as renamed:
        renamed.writestr(file, content.replace(field.encode(), field[::-1].encode()))
    return lib


@pytest.fixture(scope="module")
def stack(tmp_path_factory, request):
    """A stack whose Beam lacks a field that the watch of channels reads."""
    running = Stack(tmp_path_factory.mktemp("stack"), is_owned=True)
    with pytest.MonkeyPatch.context() as patch:
        lib = lib_without(tmp_path_factory.mktemp("lib"), *GRPC)
        patch.setattr(layout, "FLINK_LIB", lib)
        patch.setattr("surecount.cluster.local.flink.FLINK_LIB", lib)
        with running_stack(running, request, slots=1):
            yield running


def test_a_sink_that_could_not_reserve_its_ids_is_not_submitted(make, tmp_path):
    run = make(PIPELINE)
    environment = {**run.stack.flink_env(), "FLINK_LIB_DIR": str(lib_without(tmp_path / "lib", *WRITER))}
    with pytest.raises(SurecountError) as refusal:
        submit(run.pipeline, run.file, run.flink, environment, job=run.job)
    assert f"private parts that are missing: {'.'.join(WRITER)}; use the versions" in str(refusal.value)
    assert "replace_internals" not in str(refusal.value)
    assert run.flink.running(run.job.name) is None


def test_a_task_that_could_not_watch_its_channels_fails_at_its_start(make):
    run = make(PIPELINE)
    job_id = submit(run.pipeline, run.file, run.flink, run.stack.flink_env(), job=run.job)
    [cause] = wait_until(lambda: run.failures(job_id), 120, "the job to fail")
    assert f"private parts that are missing: {'.'.join(GRPC)}; use the versions" in cause
    assert cause.endswith("or set performance.replace_internals = false")


def test_the_switch_lets_a_job_run_without_that_part(make):
    run = make(f"{PIPELINE}[performance]\nreplace_internals = false\n")
    generate(run.pipeline, Options(events=500, keys=5, rate=None, seed=3))
    run.submit(bounded=True)
    report = audit(run.pipeline, bounded=True)
    assert report.balanced, report.summary()
    assert report.books[0].results > 400
    logs = "".join(log.read_text() for log in run.stack.logs_dir.glob("*taskmanager*"))
    assert f"not watched: surecount needs private parts that are missing: {'.'.join(GRPC)}" in logs
