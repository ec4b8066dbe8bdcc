"""What a producer may do beside its ordinary events. Each behaviour has customers of its own, with its name."""

from __future__ import annotations

from collections.abc import Callable
from datetime import datetime, timedelta
from functools import partial

from tests.simulation.invoices.team.model import Use
from tests.simulation.invoices.team.producers import Producers

Behaviour = Callable[[Producers, str], None]
"""It gets the producers, and its own name."""
_MANY = 150
"""More customers than a page of adjustments has."""


def _shift(producers: Producers, name: str, by: timedelta) -> None:
    """Send events whose time is not the present one."""
    producers.admit_fault()
    producers.produce([producers.use(name, producers.now + by) for _ in range(3)])


def _last_month(producers: Producers, day: int) -> datetime:
    last_day = producers.now.replace(day=1) - timedelta(days=1)
    return last_day.replace(day=day)


def _straggle(producers: Producers, name: str, customers: int) -> None:
    """Send an event of last month for each of some customers."""
    producers.admit_fault()
    time = _last_month(producers, 20)
    producers.produce([producers.use(f"{name}/{number}", time) for number in range(customers)])


def _bring_new_users(producers: Producers, name: str) -> None:
    """Load a customer's history, and send more of its users a day later."""
    producers.produce(_history(producers, name))
    stragglers = [producers.use(name, _last_month(producers, 28)) for _ in range(15)]

    def straggle() -> None:
        producers.admit_fault()
        producers.produce(stragglers)

    producers.plan(timedelta(days=1), straggle)


def _repeat(producers: Producers, name: str, after: timedelta) -> None:
    """Send events, and later the same again. Without ids, nobody could tell these from new events."""
    uses = [producers.use(name, producers.now) for _ in range(3)]
    producers.produce(uses)

    def repeat() -> None:
        producers.admit_fault()
        producers.produce(uses)

    if producers.has_ids:
        producers.plan(after, repeat)


def _retype(producers: Producers, name: str, **fields: Callable[[Use], object]) -> None:
    """Send an event as usual, and two with another type in some fields."""
    producers.produce([producers.use(name, producers.now)])
    producers.admit_fault()
    producers.produce([producers.use(name, producers.now) for _ in range(2)], **fields)


def _history(producers: Producers, name: str) -> list[Use]:
    """Ten days of last month, in order. To load them is no fault if nothing was sent before."""
    if producers.has_sent:
        producers.admit_fault()
    return [producers.use(name, _last_month(producers, day)) for day in range(10, 20)]


def _load_file(producers: Producers, name: str) -> None:
    producers.send_file(_history(producers, name), "exports")


def _load_file_twice(producers: Producers, name: str, folder: str, after: timedelta) -> None:
    uses = _history(producers, name)
    producers.send_file(uses, "exports")

    def repeat() -> None:
        producers.admit_fault()
        producers.send_file(uses, folder)

    producers.plan(after, repeat)


def _load_by_spool(producers: Producers, name: str) -> None:
    producers.post(_history(producers, name))


def _post(producers: Producers, name: str) -> None:
    producers.post([producers.use(name, producers.now) for _ in range(3)])


BEHAVIOURS: dict[str, Behaviour] = {
    "late.minutes": partial(_shift, by=timedelta(minutes=-10)),
    "late.hours": partial(_shift, by=timedelta(hours=-2)),
    "late.days": partial(_shift, by=timedelta(days=-5)),
    "late.month": partial(_straggle, customers=2),
    "late.many": partial(_straggle, customers=_MANY),
    "late.users": _bring_new_users,
    "fast.minutes": partial(_shift, by=timedelta(minutes=2)),
    "fast.hours": partial(_shift, by=timedelta(hours=3)),
    "repeat.soon": partial(_repeat, after=timedelta(0)),
    "repeat.days": partial(_repeat, after=timedelta(days=2)),
    "repeat.weeks": partial(_repeat, after=timedelta(days=18)),
    "types.quoted": partial(_retype, tokens=lambda use: str(use.tokens)),
    "types.float": partial(_retype, tokens=lambda use: float(use.tokens)),
    "types.time": partial(_retype, time=lambda use: f"{use.time:%d.%m.%Y %H:%M}"),
    "file.history": _load_file,
    "file.moved": partial(_load_file_twice, folder="done", after=timedelta(0)),
    "file.again": partial(_load_file_twice, folder="exports", after=timedelta(days=9)),
    "spool.history": _load_by_spool,
    "spool.live": _post,
}
