"""The former place of :mod:`surecount.ops.submit`, kept for programs that import it."""

from surecount.flink.client import *  # noqa: F403
from surecount.ops.submit import *  # noqa: F403
