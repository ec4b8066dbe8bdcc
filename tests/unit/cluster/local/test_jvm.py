"""JVM options for archives of classes."""

from __future__ import annotations

from pathlib import Path

import pytest

from surecount.cluster.local import flink, jvm
from surecount.cluster.local.layout import Layout
from surecount.cluster.local.spec import ProcessSpec


@pytest.mark.parametrize("made", [True, False])
def test_the_client_uses_the_class_archive_if_it_exists(
    made: bool, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    archive = tmp_path / "client.jsa"
    monkeypatch.setattr(jvm, "ARCHIVES", tmp_path)
    if made:
        archive.touch()
    env = flink.client_env(Layout(tmp_path / "stack"), Path("/jdk/bin/java"))
    assert (f"-XX:SharedArchiveFile={archive}" in env["JVM_ARGS"]) == made


def test_the_option_to_record_classes_goes_to_the_jvm_and_not_to_its_program() -> None:
    argv = jvm.with_class_recording(ProcessSpec("kafka-1", ("java", "kafka.Kafka"), {}, "out", "scratch")).argv
    assert (argv[0], argv[-1]) == ("java", "kafka.Kafka")
    assert "-XX:+RecordDynamicDumpInfo" in argv


def test_an_archive_is_kept_if_its_jvm_crashes_before_it_has_renamed_it(tmp_path, monkeypatch):
    monkeypatch.setattr(jvm, "ARCHIVES", tmp_path)
    monkeypatch.setattr(jvm, "find_java", lambda: tmp_path / "java")
    jcmd = tmp_path / "jcmd"
    jcmd.write_text('#!/bin/sh\necho classes > "$4.temp"\n')
    jcmd.chmod(0o755)

    jvm.dump("kafka-1", 1)

    assert jvm.archive("kafka").read_text() == "classes\n"
