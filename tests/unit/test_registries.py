"""Registries as they are: contexts, ids in headers, rights, rate limits, tokens and client certificates."""

import json
import ssl
from contextlib import suppress
from uuid import UUID

import pytest

from surecount.audit.records.rules import Envelope
from surecount.cluster.local import secure
from surecount.engine.decoding.samples import Sample
from surecount.fates.records.engine_judge import EngineReader
from surecount.feed.draft import sample
from surecount.model.config.schemas import Registry as Settings
from surecount.model.registry.client import Client
from surecount.model.registry.schemas import HEADER, KEY_HEADER, Registry, UnavailableError
from surecount.operate.doctor.schema_rules import ask_misfits
from surecount.operate.lifecycle.trial import rejects_of
from tests.support.both_readers import read
from tests.support.examples import few_cases, full_suite_only
from tests.support.order_schemas import NOW, pipeline
from tests.support.small_registry import framed, small_registry
from tests.support.verdicts import Truth, verdicts_of

FORBIDDEN = 403, {"error_code": 403, "message": "Forbidden"}
GUID = UUID(int=7)


def longs(*names):
    return json.dumps({"type": "record", "name": "R", "fields": [{"name": name, "type": "long"} for name in names]})


@pytest.fixture
def registry():
    with small_registry() as running:
        running.add(1, "AVRO", longs("n", "other"))
        yield running


def summing(registry, kind="avro", **source):
    return pipeline(kind, key=[], sums=["n"], event_time="kafka", registry={"url": registry.url}, **source)


def test_an_id_is_that_of_the_context_of_its_topic_also_behind_ingest(registry):
    references = [{"name": "R", "subject": "r", "version": 1}]
    registry.routes = {
        "/schemas/ids/1?subject=linked-value": (200, {"schema": '"R"', "subject": ":.a:x", "references": references}),
        "/subjects/%3A.a%3Ar/versions/1": (200, {"schema": longs("other", "n")}),
    }
    values, topics = [framed(1, b"\x0e\x12")] * 2, ("orders", "linked")
    forged = [Envelope(headers={"surecount.topic": b"linked"}, topic=topic) for topic in topics]
    assert read(summing(registry), values, forged) == [(7,), (9,)]
    with_ids = summing(registry, event_id="id", deduplicate="ingest")
    clean = [Envelope(headers={"surecount.topic": topic.encode()}, topic="clean") for topic in topics]
    assert read(with_ids, values, clean, spec=with_ids.aggregate_spec()) == [(7,), (9,)]


@full_suite_only
@pytest.mark.parametrize(
    ("kind", "schema", "indexes", "body"),
    [
        ("avro", ("AVRO", longs("n")), b"", b"\x0e"),
        ("protobuf", ("PROTOBUF", 'syntax = "proto3"; message A {} message B { int32 n = 1; }'), b"\2\2", b"\x08\7"),
        ("json-schema", ("JSON", "{}"), b"", b'{"n":7}'),
    ],
    ids=["avro", "protobuf", "json-schema"],
)
def test_an_id_or_a_guid_in_a_header(registry, kind, schema, indexes, body):
    registry.add(2, *schema)
    registry.routes = {f"/schemas/guids/{GUID}": (200, registry.schemas[2])}
    headers = [None, framed(2, indexes), b"\1" + GUID.bytes + indexes, b"\1" + bytes(16), b"\1\2"]
    values, envelopes = [framed(2, indexes + body), *[body] * 4], [Envelope(headers={HEADER: one}) for one in headers]
    assert read(summing(registry, kind), values, envelopes) == [*[(7,)] * 3, "unknown_schema", "not_wire_format"]
    assert sample.of_values("the topic", values, Settings(url=registry.url), envelopes).objects == 3


@pytest.mark.parametrize(
    ("routes", "is_unknown"),
    [
        ({"/schemas/ids/": FORBIDDEN, "/subjects": (200, ["orders-value"])}, True),
        ({"/schemas/ids/": FORBIDDEN, "/subjects": (200, [])}, False),
        ({"/schemas/ids/9": FORBIDDEN, "/subjects": (200, ["orders-value"])}, False),
        ({"/subjects/": FORBIDDEN, "/subjects": (200, [])}, False),
        ({"/subjects/": FORBIDDEN, "/subjects": (200, ["shop.Order"])}, True),
    ],
    ids=["Redpanda", "Redpanda without rights", "one forbidden id", "Karapace without rights", "subjects by record"],
)
def test_a_denied_id_is_unknown_only_if_the_user_has_rights(registry, monkeypatch, routes, is_unknown):
    monkeypatch.setenv("TOKEN", "t0ken")
    registry.routes, registry.token = routes, "t0ken"
    client = Client(Registry(registry.url, token_env="TOKEN"), topic="orders")
    if is_unknown:
        assert client.by_id(9) is None
    else:
        with pytest.raises(UnavailableError, match="refuses the token"):
            client.by_id(9)
    registry.routes = {}
    registry.add(9, "AVRO", longs())
    assert client.by_id(9).id == 9


def test_attempts_make_progress_under_a_rate_limit(registry):
    client, answer, known = Client(Registry(registry.url)), registry.answer, []
    registry.has_list = False
    registry.answer = lambda *request: answer(*request) if len(registry.asked) <= 30 else (429, {})
    for _ in range(6):
        registry.asked.clear()
        with suppress(UnavailableError):
            known = known or [*client.by_ids(range(1, 80))]
    assert known == [1]


def test_a_client_certificate(tmp_path):
    secure.make_authority(tmp_path)
    secure.issue(tmp_path, "both")
    authority, certificate, key = (str(tmp_path / name) for name in ("ca.pem", "both.pem", "both.key"))
    tls = ssl.create_default_context(ssl.Purpose.CLIENT_AUTH, cafile=authority)
    tls.load_cert_chain(certificate, key)
    tls.verify_mode = ssl.CERT_REQUIRED
    with small_registry(tls) as registry:
        with pytest.raises(UnavailableError):
            Client(Registry(registry.url, ca_file=authority)).check()
        with pytest.raises(UnavailableError, match="cert_file and key_file cannot be used"):
            Client(Registry(registry.url, ca_file=authority, cert_file=certificate, key_file=authority)).check()
        assert Client(Registry(registry.url, ca_file=authority, cert_file=certificate, key_file=key)).by_id(1) is None


@full_suite_only
@pytest.mark.parametrize("subject", ["orders-value", "R", "orders-R"])
def test_a_renamed_field_is_found_by_each_of_its_names_in_all_versions(registry, subject):
    versions = [("a", []), ("b", ["a"]), ("c", ["b"]), ("c", [])]
    for number, (name, aliases) in enumerate(versions, 1):
        inner = {"type": "record", "name": "Use", "fields": [{"name": name, "type": "long", "aliases": aliases}]}
        registry.add(number, "AVRO", longs("use").replace('"long"', json.dumps(["null", inner])))
        registry.routes[f"/subjects/{subject}/versions/{number}"] = 200, registry.schemas[number]
    registry.routes |= {f"/subjects/{subject}/versions?": (200, [1, 2, 3, 4]), "/subjects/": FORBIDDEN}
    values = [framed(number, b"\2\x0e") for number in range(1, 5)]

    def sums(names, values):
        fields = [{"field": f"use.{name}", "optional": True} for name in names]
        uses = pipeline("avro", key=[], sums=fields, event_time="kafka", registry={"url": registry.url})
        return read(uses, values, topic="orders")

    assert sums("a", values[:1]) == [(7,)]
    assert not any("/subjects/" in target for target in registry.asked)
    assert [sums(name, values) for name in "abc"] == [[(7,)] * 4] * 3
    assert sums("ab", values[:2]) == [(7, None), (None, 7)]
    assert sums("d", values) == [(None,)] * 4


def test_versions_that_fail_are_not_taken_for_none(registry):
    client = Client(Registry(registry.url), topic="orders")
    registry.routes = {"/subjects/": (500, {})}
    with pytest.raises(UnavailableError):
        client.versions_of(client.by_id(1), "R")


NO_SUBJECT = 404, {"error_code": 40401, "message": "Subject not found"}


@pytest.mark.parametrize(("own", "said"), [(FORBIDDEN, "refuses the token"), (NO_SUBJECT, "orders-value, or hides it")])
def test_an_id_that_karapace_hides_from_the_reader_of_another_subject_is_not_unknown(registry, monkeypatch, own, said):
    monkeypatch.setenv("TOKEN", "t0ken")
    registry.routes = {
        "/_health": (200, {"karapace_version": "6"}),
        "/subjects/orders-value": own,
        "/subjects/other-value": (200, {"id": 1}),
        "/subjects": (200, ["other-value"]),
        "/schemas/ids/1?fetchMaxId=true": (200, {"maxId": 9}),
    }
    client = Client(Registry(registry.url, token_env="TOKEN"), topic="orders")
    with pytest.raises(UnavailableError, match=said):
        client.by_id(9)
    assert client.by_id(10) is None
    assert [*client.by_ids([1, 9])] == [1]  # the topic's schemas are in another subject
    assert said in ask_misfits(pipeline("avro", registry={"url": registry.url, "token_env": "TOKEN"}))[0]


@pytest.mark.parametrize("status", [401, 404])
def test_elsewhere_a_subject_that_is_not_found_is_not_hidden(registry, monkeypatch, status):
    monkeypatch.setenv("TOKEN", "t0ken")
    registry.routes = {"/_health": (status, {}), "/subjects/": NO_SUBJECT, "/subjects": (200, [])}
    assert Client(Registry(registry.url, token_env="TOKEN"), topic="orders").by_id(9) is None


def test_a_lacking_field_is_missing_with_a_warning_until_the_versions_may_be_read(registry, caplog):
    sums = [{"field": "amount", "optional": True}]
    renamed = pipeline("avro", key=[], sums=sums, event_time="kafka", registry={"url": registry.url})
    values, registry.routes = [framed(1, b"\x0e\x12")], {"/subjects/": FORBIDDEN}
    assert read(renamed, values, topic="orders") == [(None,)]
    assert "only the subject orders-value can tell whether it was renamed" in caplog.text
    assert "were not compared with their schema" in ask_misfits(renamed)[0]
    assert read(summing(registry), values, topic="orders") == [(7,)]
    newer = {"schema": longs("amount").replace('"long"', '"long", "aliases": ["n"]')}
    registry.routes = {"/subjects/orders-value/versions?": (200, [2]), "/subjects/orders-value/": (200, newer)}
    assert read(renamed, values, topic="orders") == [(7,)]


OLD_VALUE = framed(1, b"\x0e\x12")
SUBJECTS_OF_OLD = "/schemas/ids/1/versions"


@pytest.fixture
def amounts(registry):
    """A pipeline that sums ``amount``. Schema 2 has renamed ``n`` so, and schema 3 has added it."""
    registry.add(2, "AVRO", longs("amount").replace('"long"', '"long", "aliases": ["n"]'))
    registry.add(3, "AVRO", longs("n", "other", "amount"))
    sums = [{"field": "amount", "default": 0}]
    return pipeline("avro", key=[], sums=sums, event_time="kafka", registry={"url": registry.url})


SUBJECTS = {
    "renamed": ({"a/b": (1, 2)}, {}, (7,)),
    "added": ({"a": (1, 3)}, {}, (0,)),
    "one subject is behind": ({"a": (1,), "b": (1, 2)}, {}, (7,)),
    "renamed for another topic": ({"orders-value": (1,), "b": (1, 2)}, {}, (0,)),
    "the same in a context": ({":.c:orders-value": (1,), ":.c:b": (1, 2)}, {}, (0,)),
    "subjects disagree": ({"a": (1, 3), "b": (1, 2)}, {}, "invalid_schema"),
    "only subjects by id": (
        {"a": (1, 2)},
        {SUBJECTS_OF_OLD: (200, []), "/subjects?": FORBIDDEN, "/schemas/ids/1/subjects": (200, ["a"])},
        (7,),
    ),
    "Redpanda": ({"a": (1, 2), "b": (3,)}, {SUBJECTS_OF_OLD: FORBIDDEN, "/subjects/": FORBIDDEN}, (7,)),
    "no lists": ({"a": (1, 2)}, {SUBJECTS_OF_OLD: FORBIDDEN, "/subjects?": FORBIDDEN}, "in doubt"),
    "too many": ({}, {"/subjects?": (200, [*map(str, range(101))])}, "in doubt"),
    "deleted for good": ({}, {SUBJECTS_OF_OLD: (200, []), "/subjects?": (200, [*map(str, range(101))])}, (0,)),
    "forbidden subject": ({"a": (1, 2)}, {"/subjects/a/versions?": FORBIDDEN}, "in doubt"),
    "forbidden version": ({"a": (1,)}, {"/subjects/a/versions/1?": FORBIDDEN}, "in doubt"),
    "another is forbidden": ({"a": (1, 2), "b": (1,)}, {"/subjects/b/versions?": FORBIDDEN}, (7,)),
}


@few_cases(1)
@pytest.mark.parametrize(("subjects", "routes", "right"), SUBJECTS.values(), ids=SUBJECTS)
def test_a_rename_in_a_subject_of_any_name(registry, amounts, caplog, subjects, routes, right):
    for subject, ids in subjects.items():
        registry.hold(subject, *ids)
    registry.routes |= routes
    assert read(amounts, [OLD_VALUE], topic="orders") == [(0,) if right == "in doubt" else right]
    assert ("counts as missing" in caplog.text) == (right == "in doubt")
    assert read(summing(registry), [OLD_VALUE], topic="orders") == [(7,)]


def test_the_topics_own_subject_settles_a_disagreement(registry, amounts):
    registry.hold("a", 1, 3)
    registry.hold("b", 1, 2)
    job, audit, batch = EngineReader(amounts.spec()), Truth(amounts), ([OLD_VALUE], [NOW], [Envelope(topic="orders")])
    assert verdicts_of(job.judge_columns(*batch)) == audit.judge_all(*batch) == ["invalid_schema"]
    assert rejects_of(amounts, [Sample(OLD_VALUE)])[0][1].endswith("`surecount rejects replay`")
    registry.hold("orders-value", 1, 2)
    assert verdicts_of(job.judge_columns(*batch))[0].values == audit.judge_all(*batch)[0].values == (7,)


def test_the_subjects_of_a_guid(registry, amounts):
    registry.hold(":.c:a", 1, 2)
    registry.routes[f"{SUBJECTS_OF_OLD}?deleted=true&subject=%3A.c%3A"] = registry.routes.pop(SUBJECTS_OF_OLD)
    registry.routes[f"/schemas/guids/{GUID}/ids"] = 200, [{"context": ".c", "id": 1}]
    registry.routes[f"/schemas/guids/{GUID}"] = 200, registry.schemas[1]
    assert read(amounts, [OLD_VALUE[5:]], topic="orders", headers={HEADER: b"\1" + GUID.bytes}) == [(7,)]


def test_references_and_versions_arrive_under_a_rate_limit(registry):
    registry.schemas |= dict.fromkeys(range(10, 16), registry.schemas[1])
    registry.add(2, "AVRO", longs(), **{f"r{number}": number for number in range(10, 16)})
    registry.hold("a", 1, 2)
    client, answer, histories = Client(Registry(registry.url), topic="orders"), registry.answer, []
    registry.answer = lambda *request: answer(*request) if len(registry.asked) <= 3 else (429, {})
    for _ in range(10):
        registry.asked.clear()
        with suppress(UnavailableError):
            histories = histories or client.versions_of(client.by_id(2), "R")
    assert [[len(version.references) for version in history] for history in histories] == [[0, 6]]


def test_a_key_is_the_same_with_its_id_in_a_header(registry):
    by_key = pipeline("avro", key=[{"kafka": "key"}], sums=[], event_time="kafka", registry={"url": registry.url})
    envelopes = [Envelope(key, {KEY_HEADER: b"\1" + GUID.bytes}) for key in (b"\x08mill", b"mill", None)]
    envelopes += [Envelope(framed(8, b"\x08mill")), Envelope(b"\x08mill", {KEY_HEADER: None})]
    assert read(by_key, [OLD_VALUE] * 5, envelopes) == [("mill",), ("mill",), "null_field", ("mill",), ("\x08mill",)]
