"""The former ``surecount.amend.progress``."""

from surecount.history.cuts.progress import Progress as Progress
from surecount.history.cuts.progress import Sample as Sample
from surecount.history.cuts.progress import read_messages as read_messages
from surecount.history.cuts.progress import read_runs as read_runs
from surecount.history.ledger import finished_run as finished_run
from surecount.history.ledger import last_run as last_run
from surecount.history.log import Offsets as Offsets
from surecount.history.log import Partitions as Partitions
from surecount.history.log import between as between
