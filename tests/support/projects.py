"""A user's project whose packages and modules have all the names of ours."""

from __future__ import annotations

from pathlib import Path

from surecount._util.places import PROJECT
from surecount._util.shared_names import PACKAGES
from surecount.cluster.flink.code import package_for
from surecount.model import config

DECODE = "udfs.decode:decode"
"""Reads ``ts,customer,amount``."""

_DECODE = """
import jobs
from jobs.aggregate import THEIRS

from . import windows


def decode(value):
    assert THEIRS and windows.THEIRS and jobs.NAME == "theirs"
    ts, customer, amount = value.decode().split(",")
    return {"ts": int(ts), "customer": customer, "amount": int(amount)}
"""


def package(target: Path, pipeline_file: Path, decode: str | None) -> None:
    """Write the code that a job ships for a pipeline with this decode function. The file need not exist."""
    source = {"topics": ["in"], "decode": decode}
    aggregate = {"name": "n", "key": ["customer"], "window": "1 s"}
    pipeline = config.parse({"name": "own", "source": source, "aggregate": [aggregate]}, str(pipeline_file))
    package_for(target, pipeline_file, pipeline)


def write_packages(folder: Path) -> None:
    """Write the packages ``jobs`` and ``udfs``. :data:`DECODE` works only if it gets the user's modules."""
    for package in PACKAGES:
        (folder / package).mkdir()
        for ours in (PROJECT / package).glob("*.py"):
            (folder / package / ours.name).write_text("THEIRS = True\n")
        (folder / package / "__init__.py").write_text('NAME = "theirs"\n')
    (folder / "udfs" / "decode.py").write_text(_DECODE)
