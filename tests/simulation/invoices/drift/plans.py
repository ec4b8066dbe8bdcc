"""Which histories with drift to run. A plan is a mode, and then actions and dates in their order."""

from __future__ import annotations

from collections import defaultdict
from random import Random
from typing import NamedTuple

from tests.simulation.invoices.drift.files import Setup
from tests.simulation.invoices.drift.life import BILLING_DAY
from tests.simulation.invoices.running import History

SILENT_LOSSES = {
    "renamed_field": "drift 01-08 field.renamed 01-14 name.replaced 02-03",
    "new_measure": "drift 01-08 field.added 01-14 measure.added 02-03",
    "new_filter": "drift 01-08 type.begun 01-14 filter.narrow 02-03",
    "customer_left": "drift.priced 01-08 customer.leaves 01-14 table.exported 02-03",
    "price_from_now": "drift.priced 01-08 price.now 01-14 customer.joins table.fitting 02-03",
    "revived_reject": "drift.no_ids 01-08 quotes rejects.settled 01-14 lenient 02-03",
    "unreadable_times": "drift 02-02 export 02-03",
    "last_day": "drift.daily 01-14 bounds.last_day 03-03",
    "restamped_retry": "drift.kafka_time.week 01-17 01-20 retry.restamped 02-03",
}
"""With each of these, release 0.6.0 proves a wrong invoice, and no command refuses."""
HONEST_YEARS = {
    "year_by_header": "drift.honest filter.header heartbeats.text 12-31 01-03",
    "year_by_field": "drift.honest type.begun filter.narrow heartbeats.json 12-31 01-03",
}
NAMED = SILENT_LOSSES | HONEST_YEARS


class Thread(NamedTuple):
    """Steps that belong together, in their order. Each is drawn from the actions that ``|`` joins.

    ``needs`` is the member of Setup without which they would do nothing. ``before`` is done before the first deploy.
    """

    steps: str
    needs: str = ""
    before: str = ""


def _any_way(name: str) -> str:
    return f"{name}|{name}:later|{name}:forced"


_THREADS = (
    Thread(f"field.renamed {_any_way('name.replaced')}"),
    Thread("field.renamed name.aliased|name.optional|name.optional:later|none"),
    Thread(f"field.added {_any_way('measure.added')} field.dropped|none"),
    Thread("field.dropped measure.optional|none", before="field.added measure.added"),
    Thread(f"type.begun {_any_way('filter.narrow')} type.billed|type.free|none"),
    Thread("type.billed filter.fitting|filter.narrow|none", before="type.begun filter.narrow"),
    Thread("type.free filter.fitting|filter.narrow|none"),
    Thread("heartbeats.json filter.fitting|none"),
    Thread("heartbeats.text|junk filter.header|none"),
    Thread("quotes rejects.settled lenient"),
    Thread("quotes|quotes.only|quotes.dismissed lenient|none"),
    Thread("export|export.only times.local|rejects.settled|none"),
    Thread("clock.reset|clock.ahead rejects.settled|none"),
    Thread("retry|retry.restamped|retry.restamped"),
    Thread("late|junk late"),
    Thread("bounds.last_day|bounds.wrong_year|bounds.early"),
    Thread("bounds.last_day", needs="daily"),
    Thread(f"customer.leaves {_any_way('table.exported')}", needs="priced"),
    Thread("customer.joins|customer.waived table.exported|table.fitting|none", needs="priced"),
    Thread("price.now customer.joins table.fitting", needs="priced"),
    Thread("price.now|price.unbilled price.now|price.unbilled|none", needs="priced"),
)
_THREADS_OF_A_SEED = 3
_DAYS = (8, 14, 20, 26)


def named(name: str) -> History:
    mode, *moments = NAMED[name].split()
    return History(mode, tuple(moments))


def seeded(seed: int) -> History:
    """Two months, or sometimes three, in which the steps of a few threads are mixed."""
    chance = Random(seed)
    setup = _setup(chance)
    months = 3 if chance.random() < 0.15 else 2
    threads = [thread for thread in _THREADS if not thread.needs or getattr(setup, thread.needs)]
    # Those that need the setup get fewer chances, so they are listed twice.
    threads += [thread for thread in threads if thread.needs]
    first: list[str] = []
    steps_on = defaultdict[str, list[str]](list)
    for thread in dict.fromkeys(chance.sample(threads, _THREADS_OF_A_SEED)):
        first += thread.before.split()
        steps = [chance.choice(step.split("|")) for step in thread.steps.split()]
        dates = sorted(chance.choices(_dates(chance, months), k=len(steps)))
        for date, step in zip(dates, steps, strict=True):
            steps_on[date] += [] if step == "none" else [step]
    moments = [moment for date in sorted(steps_on) for moment in (date, *steps_on[date])]
    return History(setup.mode, (*first, *moments, f"{months + 1:02}-{BILLING_DAY:02}"))


def _setup(chance: Random) -> Setup:
    ids = chance.choices(("inline", "ingest", "none"), weights=(5, 1, 3))[0]
    return Setup(
        no_ids=ids == "none",
        ingest=ids == "ingest",
        priced=chance.random() < 0.4,
        daily=chance.random() < 0.25,
        kafka_time=chance.random() < 0.1,
        week=chance.random() < 0.15,
        split=chance.random() < 0.25,
    )


def _dates(chance: Random, months: int) -> list[str]:
    """The days for one thread. Most threads stay in one month, whose last day is that before its bill."""
    chosen = range(1, months + 1) if chance.random() < 0.3 else [chance.randint(1, months)]
    dates = []
    for month in chosen:
        dates += [f"{month:02}-{day:02}" for day in _DAYS]
        dates.append(f"{month + 1:02}-{BILLING_DAY - 1:02}")
    return dates
