"""The former place of :mod:`surecount.ops.restore_rules`, kept for programs that import it."""

from surecount.flink.accepted import *  # noqa: F403
from surecount.ops.restore_rules import *  # noqa: F403
