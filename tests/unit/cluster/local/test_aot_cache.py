"""A JVM gets the cache that fits it, and a cache that cannot be made is tried once."""

import lzma
import os

import pytest

from surecount.cluster.local import aot_cache
from surecount.cluster.local.aot_cache import AotCache
from tests.support.class_lists import merged

WRITES = 'for word; do case $word in -XX:SharedArchiveFile=*) echo classes > "${word#*=}";; esac; done'


@pytest.fixture
def folder(tmp_path, monkeypatch):
    (tmp_path / "caches").mkdir()
    (tmp_path / "a.jar").write_text("a")
    monkeypatch.setattr(aot_cache, "CACHES", tmp_path / "caches")
    return tmp_path


def cache_with(folder, script):
    java = folder / "java"
    java.write_text(f"#!/bin/sh\necho >> {folder}/calls\n{script}\n")
    java.chmod(0o755)
    return AotCache("broker", java, [folder / "a.jar"])


def used(cache):
    return [option.partition("=")[2] for option in cache.options() if "SharedArchiveFile" in option]


def test_a_changed_jar_gets_a_new_cache_in_place_of_the_old_one(folder):
    cache = cache_with(folder, WRITES)
    assert used(cache) == []
    cache.make()
    cache.make()
    [first] = used(cache)

    os.utime(folder / "a.jar", (1, 1))
    assert used(cache) == []
    cache.make()
    assert used(cache) == [str(file) for file in (folder / "caches").iterdir()] != [first]
    assert (folder / "calls").read_text() == "\n\n"


def test_a_failure_does_not_delay_each_start(folder):
    cache = cache_with(folder, f"{WRITES}; exit 1")
    cache.make()
    cache.make()
    assert used(cache) == []
    assert (folder / "calls").read_text() == "\n"


def test_without_a_folder_for_it_there_is_no_cache(folder):
    (folder / "caches").rmdir()
    cache = cache_with(folder, WRITES)
    cache.make()
    assert used(cache) == []


@pytest.mark.parametrize(
    ("name", "classes"),
    [("flink", ["KafkaCommitter", "CliFrontend", "OneJvm", "ActorSystem"]), ("broker", ["KafkaRaftServer"])],
)
def test_the_lists_have_the_classes_of_each_kind_of_process(name, classes):
    listed = lzma.decompress((aot_cache.LISTS / f"{name}.xz").read_bytes()).decode()
    assert [one for one in classes if f"/{one} id: " not in listed] == []
    assert "source: /" not in listed


def test_merged_lists_keep_the_parents_of_a_class_from_the_rpc_jar():
    first = "Object id: 0\nOurs id: 1\nPlugin id: 2 super: 0 source: /p/metrics.jar\n@cp Ours 7"
    second = "Object id: 0\nFace id: 1\nActor id: 2 super: 0 interfaces: 1 source: /t/flink-rpc-akka1f.jar\n@cp Ours 7"
    assert merged([first, second]).splitlines() == [
        "Object id: 0",
        "Ours id: 1",
        "Face id: 2",
        "Actor id: 3 super: 0 interfaces: 2 source: flink-rpc-akka.jar",
        "@cp Ours 7",
    ]
