"""The benchmark's Avro and Protobuf values are those that real serializers write for the events of ``usage``."""

from __future__ import annotations

import io
import json
from dataclasses import replace
from datetime import datetime

import fastavro
import pytest
from google.protobuf import descriptor_pool, json_format, message_factory

from benchmarks.binary_layouts import SCHEMAS
from benchmarks.events import Events, values
from surecount.model.registry import protoc
from surecount.model.registry.schemas import Schema

pytestmark = pytest.mark.release

EVENTS = Events(3_000, keys=10, per_window=100, shape="usage")


def written(shape):
    return [value for _, value in values(replace(EVENTS, shape=shape), 1_790_845_200_000)]


def test_avro_is_that_of_fastavro():
    schema = fastavro.parse_schema(json.loads(SCHEMAS["avro"].read_text()))
    for text, value in zip(written("usage"), written("avro"), strict=True):
        event, expected = json.loads(text), io.BytesIO()
        fastavro.schemaless_writer(expected, schema, event | {"time": datetime.fromisoformat(event["time"])})
        assert value == expected.getvalue()


def test_protobuf_is_that_of_googles_library():
    pool = descriptor_pool.DescriptorPool()
    for file in protoc.descriptors(Schema("protobuf", SCHEMAS["protobuf"].read_text())):
        pool.Add(file)
    usage = message_factory.GetMessageClass(pool.FindMessageTypeByName("peer.Usage"))
    for text, value in zip(written("usage"), written("protobuf"), strict=True):
        assert value == json_format.Parse(text, usage()).SerializeToString()
