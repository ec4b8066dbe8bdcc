"""How a drifting meter is set up, and its first files."""

from __future__ import annotations

from dataclasses import dataclass
from typing import NamedTuple

from tests.simulation.invoices.drift.usage import FIRST_CENTS, account_of
from tests.simulation.invoices.rules import RAW, Rules

DRIFT = "drift"
AGGREGATE = "billed"
FIRST_CUSTOMERS = ("acme", "bolt", "zeta")

_MEMORY = "69 d"
"""The default for monthly windows. That for daily ones is too short to bill a month from Kafka."""
_RATING = """\
from pathlib import Path

import pyarrow as pa
import pyarrow.compute as pc

ACCOUNTS = dict(line.split(",") for line in Path(__file__).with_name("accounts.csv").read_text().splitlines())
CENTS = int(Path(__file__).with_name("rate.txt").read_text())


def rate(records):
    accounts = pa.array([ACCOUNTS.get(name) for name in records["customer"].to_pylist()], pa.string())
    cents = pc.multiply_checked(records["tokens"], CENTS)
    return records.append_column("account", accounts).append_column("cents", cents)
"""
_PRICED = {
    "source.transform": "rating:rate",
    "source.fields": ["customer", {"field": "tokens", "type": "int"}],
    "source.files": ["accounts.csv", "rate.txt"],
    "aggregate.key": ["account"],
    "aggregate.sum": ["tokens", "cents"],
}


class Setup(NamedTuple):
    """What never changes in a history. Its mode names the members that are true, as in ``drift.priced.week``."""

    no_ids: bool = False
    ingest: bool = False
    priced: bool = False
    """A function finds the account in a table, and computes cents."""
    daily: bool = False
    """The windows are days, so the last day of a month is a valid bound."""
    kafka_time: bool = False
    """Kafka's timestamp is the event time."""
    week: bool = False
    """Others own the raw topic, and keep it for 7 days. The continuous audit runs."""
    split: bool = False
    """The raw topic has two partitions."""
    honest: bool = False
    """Nobody makes a mistake, so each refusal is a fault."""

    @classmethod
    def of(cls, mode: str) -> Setup:
        return cls(**dict.fromkeys(mode.split(".")[1:], True))

    @property
    def mode(self) -> str:
        return ".".join([DRIFT, *(name for name, is_set in self._asdict().items() if is_set)])


def is_drifting(mode: str) -> bool:
    kind, *members = mode.split(".")
    return kind == DRIFT and {*members} <= {*Setup._fields}


@dataclass(frozen=True, eq=False)
class RatedRules(Rules):
    """``customers`` are those in the table of accounts. ``rate`` is the price of a token, in cents."""

    customers: tuple[str, ...] = FIRST_CUSTOMERS

    def files(self, servers: str, generation: int | None) -> dict[str, str]:
        table = "".join(f"{customer},{account_of(customer)}\n" for customer in self.customers)
        return super().files(servers, generation) | {"rating.py": _RATING, "accounts.csv": table}


def rules_of(setup: Setup) -> Rules:
    """The shortest file for a setup."""
    window = "1 day" if setup.daily else "1 month"
    aggregate = {"name": AGGREGATE, "key": ["customer"], "sum": ["tokens"], "window": window}
    source = {
        "source.event_time": None if setup.kafka_time else {"field": "time", "unit": "rfc3339"},
        "source.event_id": None if setup.no_ids else "id",
        "source.deduplicate": "ingest" if setup.ingest else None,
    }
    rules = RatedRules({"source": {"topics": [RAW]}, "aggregate": [aggregate]}, rate=FIRST_CENTS).edited(source)
    if setup.daily:
        rules = rules.edited({"topics.retention": _MEMORY, "source.remember": None if setup.no_ids else _MEMORY})
    return rules.edited(_PRICED) if setup.priced else rules
