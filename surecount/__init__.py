"""surecount: counts and sums over Kafka that stay exact through failures and can be audited.

Workers import this package, so all that needs other libraries is imported when it is first used.
"""

from importlib import import_module
from typing import TYPE_CHECKING

from surecount.engine.batchwise import batchwise as batchwise
from surecount.errors import Retry as Retry
from surecount.errors import SurecountError as SurecountError
from surecount.pipelines import Pipeline as Pipeline
from surecount.settings import *  # noqa: F403  # generated: a type for each table of a pipeline

__version__ = "0.7.0"

if TYPE_CHECKING:
    from surecount.answers.outbox.items import OutboxItem as OutboxItem
    from surecount.answers.view.answers import Answer as Answer
    from surecount.answers.view.answers import AsOf as AsOf
    from surecount.audit.books.report import Books as Books
    from surecount.audit.books.report import Report as Report
    from surecount.client import Client as Client
    from surecount.client import Status as Status
    from surecount.client import check as check
    from surecount.feed.send.send import Summary as Summary
    from surecount.operate.doctor.health import JobHealth as JobHealth
    from surecount.operate.lifecycle.life import Submitted as Submitted
    from surecount.operate.lifecycle.upgrade_plan import Plan as Plan
else:  # with this in sight, a type checker would accept any name
    _LATER = {
        "client": ("check", "Client", "Status"),
        "operate.lifecycle.life": ("Submitted",),
        "operate.lifecycle.upgrade_plan": ("Plan",),
        "operate.doctor.health": ("JobHealth",),
        "feed.send.send": ("Summary",),
        "audit.books.report": ("Report", "Books"),
        "answers.view.answers": ("Answer", "AsOf"),
        "answers.outbox.items": ("OutboxItem",),
    }

    def __getattr__(name):
        for module, names in _LATER.items():
            if name in names:
                return getattr(import_module(f"{__name__}.{module}"), name)
        if name in ("datastream", "testing"):
            return import_module(f"{__name__}.{name}")
        raise AttributeError(f"module {__name__!r} has no attribute {name!r}")
