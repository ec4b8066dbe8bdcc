"""``surecount/_util/private_parts.txt`` lists exactly the private parts of Kafka, Flink and Beam that the code uses."""

from __future__ import annotations

import ast
import re
from types import SimpleNamespace

import pytest
from apache_beam.runners.worker import data_plane, sdk_worker, statesampler
from pyflink.datastream import DataStream

from surecount._util import private_parts
from surecount._util.places import PROJECT
from surecount._util.private_parts import listed
from surecount._workers import pyflink_patches
from surecount.cluster.flink.job_jars import SURECOUNT_JAR
from surecount.cluster.local.layout import FLINK_JARS, flink_home
from surecount.errors import SurecountError
from tests.support.class_files import private_uses
from tests.support.examples import full_suite_only

JAVA = {path.name: path.read_text() for path in (PROJECT / "java/src/main").rglob("*.java")}
PYTHON = {
    str(path.relative_to(PROJECT)): path.read_text()
    for folder in ("surecount", "jobs", "udfs")
    for path in (PROJECT / folder).rglob("*.py")
    if path != PROJECT / "surecount/_util/private_parts.py"
}
_DOCUMENTED = re.compile(r"pyflink\.(common|datastream)(\.\w+)*\.[A-Z]\w+|grpc")
"""What PyFlink's and gRPC's references describe."""
_PUBLIC_IN_GATEWAY = re.compile(r"flink\.core\.fs\.(Path|FileSystem)|\S+\.clients\.admin\.AdminClient")


def reflected_names():
    """The names that Java code gives to ``Internals``."""
    calls = re.findall(r"Internals\.(?:<.*?>)?(?:get|at|set|call|withArgument)\((.*)", "".join(JAVA.values()))
    return {name for call in calls for path in re.findall(r'"([\w.$]+)"(?=[,)])', call) for name in path.split(".")}


def test_only_internals_java_uses_reflection():
    reflection = r"java\.lang\.reflect\.(?!Array;)|Class\.forName|loadClass|\.get(Declared\w+|Methods?|Constructors?)\("
    others = r"setAccessible|privateLookupIn|Unsafe|FieldUpdater"
    users = {name for name, text in JAVA.items() if re.search(f"{reflection}|{others}", text)}
    assert users == {
        "Internals.java",
        "EnvironmentLog.java",  # calls a public method of log4j, if it is there
        "Loopback.java",  # calls the public main method of the class that its command names
        "EndingEnumerator.java",  # a proxy of a public interface, whose methods differ among Flink's versions
    }


def test_java_reflects_only_on_listed_names():
    assert len(reflected_names()) > 50
    assert reflected_names() <= {part.member.partition("(")[0] for part in listed("java")}


@full_suite_only
@pytest.mark.skipif(not (FLINK_JARS / SURECOUNT_JAR).exists(), reason="needs the jars of `make setup`")
def test_the_list_has_what_the_jar_links_to_and_nothing_unused():
    libraries = [
        *FLINK_JARS.glob("flink-*"),
        *flink_home().glob("lib/flink-[dc]*"),
        *flink_home().glob("opt/flink-py*"),
    ]
    linked = private_uses(FLINK_JARS / SURECOUNT_JAR, libraries)
    parts = {(part.owner, part.member) for part in listed("java")}
    known = parts | {(owner, "") for owner, _ in parts}
    assert {part: users for part, users in linked.items() if part not in known} == {}
    reflected, python = reflected_names(), "".join(PYTHON.values())
    assert not [
        (owner, member)
        for owner, member in parts - linked.keys()
        if member.partition("(")[0] not in reflected and not re.search(rf'"{owner.rpartition(".")[2]}[".]', python)
    ]


def private_names(text):
    """Yield what a module takes from PyFlink, Beam, gRPC or the JVM beside their documented names."""
    tree = ast.parse(text)
    nodes = [*ast.walk(tree)]
    imported = [alias.name for node in nodes if isinstance(node, ast.Import) for alias in node.names]
    imported += [f"{n.module}.{alias.name}" for n in nodes if isinstance(n, ast.ImportFrom) for alias in n.names]
    theirs = [name for name in imported if re.match(r"(pyflink|apache_beam|grpc)\b", name)]
    yield from (name for name in theirs if not _DOCUMENTED.fullmatch(name))
    attributes = {node.attr for node in nodes if isinstance(node, ast.Attribute)}
    yield from (name for name in attributes if re.match(r"_j_|setAccessible|getDeclared|forName", name))
    if theirs:  # here, an attribute with an underscore has to be one that the module defines
        own = {node.attr for node in nodes if isinstance(node, ast.Attribute) and ast.unparse(node.value) == "self"}
        own |= {node.target.id for node in nodes if isinstance(node, ast.AnnAssign) and hasattr(node.target, "id")}
        own |= {node.name for node in nodes if isinstance(node, ast.FunctionDef)}
        yield from (name for name in attributes - own if re.match(r"_[^_]", name))
    yield from re.findall(r'"((?:pyflink\.|apache_beam|grpc\.|_j_)[\w.]*)"', text)
    classes = re.findall(r"(?:jvm\.org\.apache\.|(?<![\w.])(?=flink\.(?:core|runtime)\.))([a-z0-9.]+\.[A-Z]\w+)", text)
    yield from (name for name in classes if not _PUBLIC_IN_GATEWAY.fullmatch(name))
    yield from re.findall(r"jvm\.([A-Z][a-z]\w+)", text)


@full_suite_only
def test_python_reaches_private_parts_only_through_the_list():
    importable = {f"{part.owner}.{part.member}" for part in listed("python", "gateway")}
    used = {(file, name) for file, text in PYTHON.items() for name in private_names(text) if name not in importable}
    assert used == {
        ("surecount/cluster/flink/lost_channels.py", "grpc._channel._MultiThreadedRendezvous")
    }  # an error's text


@pytest.mark.parametrize(
    "code",
    [
        "stream._j_data_stream",
        'getattr(stream, "_j_data_stream")',
        "from pyflink.datastream import DataStream\nstream._keyed",
        "from pyflink.datastream import data_stream",
        "from pyflink.fn_execution.state_impl import CachedMapState",
        "import apache_beam",
        'import_module("pyflink.fn_execution")',
        "jvm.org.apache.flink.runtime.checkpoint.Checkpoints",
        "jvm.KeyByKeySelector()",
        "method.setAccessible(True)",
    ],
)
def test_each_other_way_to_a_private_part_is_seen(code):
    assert [*private_names(code)]


def test_each_python_part_exists_and_is_used():
    for section in {part.heading[1] for part in listed("python")} - {"stack"}:
        private_parts.require(section)
    code = "".join(text for text in PYTHON.values() if "private_parts" in text)
    read_as_a_whole = ("wrappers", "threads", "stack")
    names = [re.split("[.:]", p.member)[-1] for p in listed("python") if p.heading[1] not in read_as_a_whole]
    assert [name for name in names if name not in code] == []


@pytest.mark.parametrize(
    ("holder", "attribute", "name"),
    [
        (statesampler, "set_current_tracker", "apache_beam.runners.worker.statesampler.set_current_tracker"),
        (sdk_worker, "_DeferredCall", "apache_beam.runners.worker.sdk_worker._DeferredCall.get"),
        (data_plane._GrpcDataChannel, "_read_inputs", "data_plane._GrpcDataChannel._read_inputs"),
    ],
)
def test_a_worker_without_a_part_starts_only_without_the_patches(monkeypatch, holder, attribute, name):
    def prepare(setting):
        pyflink_patches.prepare_worker(SimpleNamespace(get_job_parameter=lambda *_: setting))

    pyflink_patches._replace_all.cache_clear()
    monkeypatch.delattr(holder, attribute)
    prepare("false")
    with pytest.raises(SurecountError, match=re.escape(name)) as refusal:
        prepare("true")
    assert refusal.value.hint.endswith("or set performance.replace_internals = false")


def test_a_stream_without_its_java_attribute_is_refused_by_name(monkeypatch):
    monkeypatch.setattr(DataStream, "__init__", lambda self, java: setattr(self, "_java", java))
    with pytest.raises(SurecountError, match=r"missing: pyflink\S+\.DataStream\S+_j_data_stream") as refusal:
        private_parts.java_of(DataStream(object()))
    assert "replace_internals" not in refusal.value.hint
