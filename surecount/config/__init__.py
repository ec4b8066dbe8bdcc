"""Pipeline files: the model, its defaults, and loading with clear errors."""

from surecount.config.job import Job, JobKind
from surecount.config.loading import check_name, json_schema, load, parse, resolve
from surecount.config.pipeline import Pipeline
from surecount.config.security import Security
from surecount.config.sink import LARGEST_RECORD
from surecount.config.source import EventTimeField, Kafka, Pathway
from surecount.config.spool import Spool
from surecount.config.units import format_duration, parse_duration, parse_size
from surecount.config.view import Store, View

__all__ = [
    "LARGEST_RECORD",
    "EventTimeField",
    "Job",
    "JobKind",
    "Kafka",
    "Pathway",
    "Pipeline",
    "Security",
    "Spool",
    "Store",
    "View",
    "check_name",
    "format_duration",
    "json_schema",
    "load",
    "parse",
    "parse_duration",
    "parse_size",
    "resolve",
]
