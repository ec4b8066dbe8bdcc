"""Pipeline files: the model, its defaults, and loading with clear errors."""

from surecount.model.config.job import Job, JobKind
from surecount.model.config.loading import check_name, json_schema, load, load_connection, parse, resolve
from surecount.model.config.pipeline import Pipeline
from surecount.model.config.security import Security
from surecount.model.config.sink import LARGEST_RECORD
from surecount.model.config.source import EventTimeField, Kafka, Pathway
from surecount.model.config.spool import Spool
from surecount.model.config.units import format_duration, parse_duration, parse_size
from surecount.model.config.view import Store, View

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
    "load_connection",
    "parse",
    "parse_duration",
    "parse_size",
    "resolve",
]
