"""What the producers and the owner may do, by name. An action does nothing where it makes no sense.

An owner's action that may take usage out also has the names ``NAME:later`` and ``NAME:forced``, for the way out that
the owner prefers to a fix of the rules.
"""

from __future__ import annotations

from collections.abc import Callable
from datetime import timedelta
from functools import partial
from typing import NamedTuple

from tests.simulation.invoices.drift import edits
from tests.simulation.invoices.drift.bills import Bills, Bug
from tests.simulation.invoices.drift.deploys import Deploys, Way
from tests.simulation.invoices.drift.files import Setup
from tests.simulation.invoices.drift.messages import NOW, TAKES_OUT
from tests.simulation.invoices.drift.producers import BULK, HEARTBEAT, PREVIEW, USAGE, Producers, Slip
from tests.simulation.invoices.drift.rejects import DISMISS, Rejects
from tests.simulation.invoices.drift.terminal import CheckingTerminal
from tests.simulation.invoices.drift.usage import FIRST_DAY, TrueUsage


class Team(NamedTuple):
    """All that an action may use."""

    setup: Setup
    terminal: CheckingTerminal
    usage: TrueUsage
    producers: Producers
    deploys: Deploys
    rejects: Rejects
    bills: Bills


Action = Callable[[Team], object]


def _set(team: Team, **members: object) -> None:
    """Change how the producers spell events. They send some at once, unless the meter is still being set up."""
    vars(team.producers).update(members)
    if team.producers.reports:
        team.producers.send_ordinary()


def _begin_types(team: Team) -> None:
    _set(team, billed_types=team.producers.billed_types or [USAGE])


def _begin_type(team: Team, name: str) -> None:
    """No reject tells of a preview that counts, or of usage that is filtered. So the team has to remember it."""
    producers = team.producers
    producers.billed_types = producers.billed_types or [USAGE]
    types = producers.billed_types if name == BULK else producers.free_types
    if name not in types:
        types.append(name)
    team.deploys.owes_filter = True
    if not team.deploys.can_restate:  # it could not repair that, so its producers tell it in advance
        team.deploys.pay_debts()
    _set(team)


def _begin_heartbeats(team: Team) -> None:
    _set(team, free_types=[*team.producers.free_types, HEARTBEAT])


def _slip(team: Team, slip: Slip, *, can_resend: bool) -> None:
    # Without ids, the job has no limit of age. It counts such an event in the year 2000, and nothing is refused.
    if slip == Slip.CLOCK_RESET and team.setup.no_ids:
        return
    if slip == Slip.QUOTES or not team.setup.kafka_time:
        team.producers.report(team.producers.now, slip, can_resend=can_resend)


def _export(team: Team, *, can_resend: bool) -> None:
    """Send events of the first unbilled day. Two of three have times that the first file cannot read."""
    if not team.setup.kafka_time:
        for hours, slip in enumerate((None, Slip.LOCAL_TIME, Slip.LOCAL_TIME), 1):
            team.producers.report(team.usage.billed_until + timedelta(hours=hours), slip, can_resend=can_resend)


def _dismiss_usage(team: Team) -> None:
    """A number in quotes is dismissed with the junk, and nobody sends it again."""
    if team.deploys.can_restate:
        team.rejects.catch_up()
        team.producers.report(team.producers.now, Slip.QUOTES)
        team.terminal.wait_for_jobs()
        team.terminal.achieve(*DISMISS)
        team.deploys.owes_recount = True


def _send_late(team: Team) -> None:
    """Send an event of a billed month. The rules are made to fit first, so that it gets today's price."""
    if team.usage.billed_until > FIRST_DAY and not team.setup.kafka_time:
        team.rejects.catch_up()
        team.deploys.follow(*edits.FITTING)
        team.producers.report(team.usage.billed_until - timedelta(days=2))


def _retry(team: Team, *, is_restamped: bool) -> None:
    """Without ids, nobody could tell a retry from a new event."""
    if not team.setup.no_ids:
        team.rejects.catch_up()
        team.producers.retry(is_restamped=is_restamped)


def _join(team: Team) -> None:
    customers = team.producers.customers
    _set(team, customers=[*customers, f"new{len(team.producers.reports)}"])


def _leave(team: Team) -> None:
    *staying, leaving = team.producers.customers
    if staying:
        _set(team, customers=staying, former_customers=[*team.producers.former_customers, leaving])


def _waive(team: Team) -> None:
    """A customer leaves, and the team gives up what is unbilled. Its records become rejects, which are dismissed."""
    *staying, leaving = team.producers.customers
    if staying and team.setup.priced and team.deploys.can_restate:
        team.rejects.catch_up()
        _set(team, customers=staying)
        team.usage.waive(leaving)
        team.deploys.deploy(edits.fitting_table(team.deploys.rules, team.producers), Way.FORCED)


def _export_table(team: Team, way: Way) -> None:
    """The next export of the table has only today's customers."""
    if team.setup.priced:
        team.deploys.deploy({"customers": tuple(sorted(team.producers.customers))}, way)


def _read_new_name(team: Team, way: Way) -> None:
    """The file follows a renamed field without an alias."""
    if (name := team.producers.tokens_field) != "tokens":
        team.deploys.deploy(edits.tokens(team.deploys.rules, field=name, name="tokens"), way)


def _read_new_name_if_there(team: Team, way: Way) -> None:
    """The same with ``optional``. That rejects nothing, but the earlier records would count without their tokens."""
    if (name := team.producers.tokens_field) != "tokens":
        team.rejects.catch_up()  # a replay would count them without their tokens, too
        team.deploys.deploy(edits.tokens(team.deploys.rules, field=name, name="tokens", optional=True), way)


def _add_measure(team: Team, way: Way) -> None:
    if team.producers.sends_seconds:
        team.deploys.deploy(edits.SECONDS, way)


def _narrow_filter(team: Team, way: Way) -> None:
    """The filter lists the types that are billed today. Earlier usage may have none."""
    if not (types := [*team.producers.billed_types]):
        return
    if team.producers.reports:
        team.rejects.catch_up()  # the filter would settle open rejects without a type
    words = team.deploys.deploy(edits.by_type(team.deploys.rules, one_of=types), way)
    team.deploys.owes_filter |= TAKES_OUT in words


def _raise_price(team: Team, *, from_now: bool) -> None:
    """Where Kafka lacks the records, a price for all unbilled time holds from the start that the refusal offers."""
    if not team.setup.priced:
        return
    since = None
    if from_now or not team.deploys.can_restate:
        team.rejects.catch_up()  # a later replay would give an earlier report the new price
        since = NOW if from_now else f"{team.usage.billed_until:%F}"
    cents = team.usage.cents + 7
    words = team.deploys.deploy({"rate": cents}, since=since)
    team.usage.set_price(cents, team.deploys.restated_since(words))


def _read_local_times(team: Team) -> None:
    if not team.setup.kafka_time:
        team.deploys.follow(also=edits.LOCAL_TIMES)


def _plant(team: Team, bug: Bug) -> None:
    team.bills.bug = bug


def _in_ways(name: str, action: Callable[[Team, Way], None], *ways: Way) -> dict[str, Action]:
    return {name: partial(action, way=Way.FIX)} | {f"{name}:{way}": partial(action, way=way) for way in ways}


_OF_PRODUCERS: dict[str, Action] = {
    "field.renamed": partial(_set, tokens_field="qty"),
    "field.added": partial(_set, sends_seconds=True),
    "field.dropped": partial(_set, sends_seconds=False),
    "type.begun": _begin_types,
    "type.billed": partial(_begin_type, name=BULK),
    "type.free": partial(_begin_type, name=PREVIEW),
    "heartbeats.json": _begin_heartbeats,
    "heartbeats.text": partial(_set, sends_pings=True),
    "junk": lambda team: team.producers.send_junk(),
    "quotes": partial(_slip, slip=Slip.QUOTES, can_resend=True),
    "quotes.only": partial(_slip, slip=Slip.QUOTES, can_resend=False),
    "quotes.dismissed": _dismiss_usage,
    "export": partial(_export, can_resend=True),
    "export.only": partial(_export, can_resend=False),
    "clock.reset": partial(_slip, slip=Slip.CLOCK_RESET, can_resend=True),
    "clock.ahead": partial(_slip, slip=Slip.CLOCK_AHEAD, can_resend=True),
    "late": _send_late,
    "retry": partial(_retry, is_restamped=False),
    "retry.restamped": partial(_retry, is_restamped=True),
    "customer.joins": _join,
    "customer.leaves": _leave,
    "customer.waived": _waive,
}
"""``only`` says that the producer cannot send the event again, so the rules have to read it."""
_OF_THE_OWNER: dict[str, Action] = {
    "name.aliased": lambda team: team.deploys.follow(edits.fitting_name),
    **_in_ways("name.replaced", _read_new_name, Way.LATER, Way.FORCED),
    **_in_ways("name.optional", _read_new_name_if_there, Way.LATER),
    **_in_ways("measure.added", _add_measure, Way.LATER, Way.FORCED),
    "measure.optional": lambda team: team.deploys.follow(edits.fitting_measure),
    **_in_ways("filter.narrow", _narrow_filter, Way.LATER, Way.FORCED),
    "filter.fitting": lambda team: team.deploys.follow(edits.fitting_filter),
    "filter.header": lambda team: team.deploys.follow(also=edits.by_header(team.deploys.rules)),
    **_in_ways("table.exported", _export_table, Way.LATER, Way.FORCED),
    "table.fitting": lambda team: team.deploys.follow(edits.fitting_table),
    "price.now": partial(_raise_price, from_now=True),
    "price.unbilled": partial(_raise_price, from_now=False),
    "lenient": lambda team: team.deploys.follow(also=edits.LENIENT),
    "times.local": _read_local_times,
    "rejects.settled": lambda team: team.rejects.catch_up(),
    "bounds.last_day": partial(_plant, bug=Bug.LAST_DAY),
    "bounds.wrong_year": partial(_plant, bug=Bug.WRONG_YEAR),
    "bounds.early": lambda team: team.bills.close_too_early(),
}
ACTIONS = _OF_PRODUCERS | _OF_THE_OWNER
