"""Which fields a record must have, may have, and has to keep within 64 bits."""

from __future__ import annotations

from dataclasses import replace

from surecount.model.spec import Aggregate, Condition, EventTime, Field, Spec

CUSTOMER, SHARD, AMOUNT = Field("customer", "string"), Field("shard", "int"), Field("amount", "int")
ID, LEVEL, NOTE = Field("id", "int"), Field("level", "int"), Field("note", "string")
SPEC = Spec(
    (Aggregate("a", (CUSTOMER,), (AMOUNT,), 1_000), Aggregate("b", (SHARD, CUSTOMER), (AMOUNT,), 1_000)),
    EventTime("ts"), 0, 1, 1, event_id=(ID, SHARD),
    checks=(
        Condition(NOTE, required=False), Condition(LEVEL),
        Condition(NOTE, required=False), Condition(AMOUNT, required=False),
    ),
)  # fmt: skip


def test_each_field_is_read_once_and_the_event_time_first() -> None:
    assert SPEC.fields == (Field("ts", "int"), CUSTOMER, AMOUNT, SHARD, ID, LEVEL)
    assert replace(SPEC, event_time=EventTime("ts", "rfc3339")).fields[0] == Field("ts", "string")
    assert replace(SPEC, event_time=EventTime()).fields[0] == CUSTOMER


def test_an_optional_check_does_not_make_a_summed_field_optional() -> None:
    assert SPEC.optional == (NOTE,)


def test_only_integer_keys_and_ids_are_limited_to_64_bits() -> None:
    assert SPEC.narrow == {"shard", "id"}
