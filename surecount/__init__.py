"""surecount: counts and sums over Kafka that stay exact through failures and can be audited."""

from surecount import released_names
from surecount.engine.batchwise import batchwise as batchwise

__version__ = "0.2.0"

released_names.install()
