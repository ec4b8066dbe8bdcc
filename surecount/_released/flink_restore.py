"""The former place of :mod:`surecount.ops.restore`, kept for programs that import it."""

from surecount.flink.accepted import *  # noqa: F403
from surecount.ops.restore import *  # noqa: F403
