"""A draft asks whether rows add up: they may be versions of a total, refunds, or changes of a table."""

import json
import re
import shlex
import tomllib

import pytest

from surecount.feed.draft import sample, text
from surecount.feed.draft.guess import Wishes, guess
from surecount.feed.draft.table import WARNING
from surecount.model import config
from tests.support.both_readers import read
from tests.unit.feed.draft.test_sum_checks import asked, drafted, said

HOURS = [f"2022-03-05T0{hour}:00:00Z" for hour in range(3)]


def totals(views, **more):
    rows = [(hour, customer, count) for hour in HOURS for customer in ("ada", "bob") for count in views]
    return [
        {"time": hour, "customer": customer, "views": count, **{name: of(n) for name, of in more.items()}}
        for n, (hour, customer, count) in enumerate(rows)
    ]


@pytest.mark.parametrize("more", [{}, {"version": int}, {"avg_latency": lambda n: n % 7 + 0.5}])
def test_a_total_that_is_written_again_as_it_grows_is_a_question(more):
    assert asked(totals([2, 4, 6], **more)).endswith("give --sum views")
    remarks = drafted(totals([2, 4, 6], **more), sums=("views",)).aggregate.remarks["sum"]
    assert any(remark.startswith(f"{WARNING} 12 of 18 records repeat the key and time") for remark in remarks)


def test_rows_that_share_key_and_time_get_a_remark_unless_a_field_tells_them_apart():
    remarks = said(drafted(totals([4, 2, 6])).aggregate, "sum")
    assert "repeat the key and time" in remarks
    assert WARNING not in remarks
    assert "key and time" not in said(drafted(totals([2, 4, 6], order_id=int)).aggregate, "sum")


@pytest.mark.parametrize(("start", "update"), [("WINDOWSTART", "ROWTIME"), ("window_start", "timestamp")])
def test_versions_of_a_windows_total_are_found_although_each_has_its_own_time(start, update):
    hour = 1_646_438_400_000
    rows = [("ada", 3), ("ada", 8), ("bob", 1), ("bob", 5)]
    values = [
        json.dumps({start: hour, update: hour + n, "user": user, "total": total}).encode()
        for n, (user, total) in enumerate(rows)
    ]
    draft = guess(sample.of_values("the topic", values, None), Wishes(), "in")
    assert draft.source.settings["event_time"] != "kafka"
    assert "2 of 4 records repeat the key and time" in said(draft.aggregate, "sum")


def payments(name, usual, other, amount=20):
    kinds = [(usual, 100), (other, amount), (usual, 7), (usual, 3)]
    return [{"customer": customer, name: kind, "amount": n} for customer in ("ada", "bob") for kind, n in kinds]


@pytest.mark.parametrize(
    ("name", "usual", "other"),
    [
        ("type", "invoice", "refund"),
        ("event", "charge.succeeded", "charge.refunded"),
        ("kind", "Invoice", "Credit Note"),
        ("side", "DEBIT", "CREDIT"),
        ("is_refund", False, True),
        ("Op", "I", "D"),
        ("op_type", "I", "U"),
        ("operationType", "insert", "replace"),
        ("eventName", "INSERT", "MODIFY"),
        ("_change_type", "insert", "update_preimage"),
        ("METADATA$ACTION", "INSERT", "DELETE"),
        ("__deleted", "false", "true"),
        ("status", "succeeded", "failed"),
        ("type", "charge", "dispute"),
        ("type", "vente", "remboursement"),
        ("dc", "DR", "CR"),
        ("Soll/Haben", "S", "H"),
    ],
)
def test_a_type_that_takes_an_amount_back_is_a_question_whose_hint_keeps_it_apart(name, usual, other):
    records = payments(name, usual, other)
    warning, answer = asked(records).splitlines()
    assert answer.endswith("give --key customer")
    assert drafted(records, keys=("customer",)).aggregate.remarks["key"] == [f"{WARNING} {warning}"]
    keys = shlex.split(warning.rpartition("give ")[2].removesuffix("."))[1::2]
    assert keys == ["customer", name]
    assert WARNING not in said(drafted(records, keys=tuple(keys)).aggregate, "key")


@pytest.mark.parametrize(
    "records",
    [
        payments("type", "invoice", "refund", -20),
        payments("paid_by", "cash", "credit card"),
        payments("action", "read", "update"),
        payments("grade", "B", "C"),
    ],
)
def test_negative_refunds_and_other_types_get_no_warning(records):
    assert WARNING not in said(drafted(records).aggregate, "key")


def maxwell(operation, row, table="orders"):
    return {"database": "shop", "table": table, "type": operation, "ts": 1_650_000_000, "xid": 7, "data": row}


def dms(operation, row, table="orders"):
    metadata = {"timestamp": HOURS[2], "record-type": "data", "operation": operation, "table-name": table}
    return {"data": row, "metadata": metadata}


@pytest.mark.parametrize(
    ("envelope", "tool", "snapshot"), [(maxwell, "Maxwell", "bootstrap-insert"), (dms, "DMS", "load")]
)
def test_of_a_tables_changes_only_new_rows_count(envelope, tool, snapshot):
    row = {"customer": "ada", "amount": 5, "created_at": HOURS[0]}
    values = [json.dumps(envelope(one, row)).encode() for one in (snapshot, "insert", "update", "delete")]
    found = sample.of_values("the topic", values, None)
    draft = guess(found, Wishes(), "in")
    pipeline = config.parse(tomllib.loads(text.pipeline_file("t", "b:1", found, draft)), "t.toml")
    assert read(pipeline, values) == [("ada", 5), ("ada", 5), "filtered", "filtered"]
    assert pipeline.source.event_time.field == "data.created_at"
    assert tool in said(draft.source, "where")
    assert WARNING not in said(draft.source, "where")
    mixed = [envelope("insert", row), envelope("insert", row, "refunds")]
    table = re.search(r"Rows of the tables orders, refunds are added up.* --key (\S+)\.\n", asked(mixed))[1]
    assert WARNING not in said(drafted(mixed, keys=("data.customer", table)).aggregate, "key")
