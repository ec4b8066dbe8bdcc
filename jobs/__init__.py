"""The Flink jobs, one module each. :mod:`jobs.aggregate` is the one to read first."""

from surecount._util.shared_names import give_way

# Import these modules as surecount.jobs.MODULE: the name jobs may be a user's.
give_way(__name__)
