"""The names of ``surecount.view.measures``."""

from surecount.outputs.measures import *  # noqa: F403
from surecount.outputs.totals import MEMBERS, read_parts, read_unsettled  # noqa: F401
from surecount.outputs.totals import read_differences as read_average_changes  # noqa: F401
