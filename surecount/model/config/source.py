"""The ``[source]`` table: topics, pathways, event time, event ids, filters and checks."""

from __future__ import annotations

import glob
from typing import Annotated, Any, Literal, Self

from pydantic import Field, ValidationInfo, model_validator

from surecount.model import spec as specs
from surecount.model.config.base import Model, is_stored
from surecount.model.config.cloudevents import with_cloudevents
from surecount.model.config.conditions import Bound, Check, Choice, Condition
from surecount.model.config.fields import EventTimeField, KeyField, key_field
from surecount.model.config.names import FieldPath, ImportPath, PathwayName, RelativePath, TopicName
from surecount.model.config.schemas import Registry, with_content, with_fitted_format
from surecount.model.config.security import Clients
from surecount.model.config.topic_patterns import TopicPattern
from surecount.model.config.transform import InputField, inputs
from surecount.model.config.units import duration, format_duration, size_between
from surecount.model.registry.schemas import TYPES, Schema

__all__ = ["Bound", "Check", "Choice", "EventTimeField", "Kafka", "KeyField", "Pathway", "Source", "key_field"]

_OF_SCHEMA_FILES = ("schema_file", "schema_message", "schema_text", "schema_imports")
_CLOCK_SLACK_MS = 60_000
_UP_TO_0_5 = {"horizon": "1 h", "max_ahead": "1 min"}
"""The defaults of earlier releases. Since 0.6.0, whatever is stored states these settings."""


class Kafka(Clients):
    """The pipeline's Kafka cluster."""

    bootstrap_servers: str = Field("localhost:9092", min_length=1)
    """Addresses of some brokers, as `host:port`, separated by commas."""


class Pathway(Clients):
    """One way by which events arrive: raw topics on one Kafka cluster."""

    name: PathwayName
    """Name of the pathway in origins and metrics."""
    topics: list[TopicName] = Field(min_length=1)
    """The raw topics to read."""
    bootstrap_servers: str | None = Field(None, min_length=1)
    """Brokers of the pathway's cluster, if it is not the pipeline's own."""

    @model_validator(mode="before")
    @classmethod
    def _no_pattern(cls, data: Any) -> Any:
        if isinstance(data, dict) and "topic_pattern" in data:
            raise ValueError("a pathway lists its topics; only a pipeline without pathways has source.topic_pattern")
        return data


def _ingest() -> Literal["ingest", "inline"]:
    return "ingest"


class Source(Model):
    """Which topics to read, and how to interpret their records."""

    dumped_if_set = (
        *("lenient", "where", "topic_pattern", "registry", *_OF_SCHEMA_FILES, "transform", "fields", "files"),
        *("remember", "deduplicate", "requirements"),
    )

    topics: list[TopicName] = Field(default_factory=list)
    """The topics to read, on the pipeline's own cluster. Set this, `topic_pattern` or both, or else pathways."""
    topic_pattern: TopicPattern | None = None
    """Regular expression for the whole names of further topics to read, also of those that are created later."""
    pathway: list[Pathway] = Field(default_factory=list)
    """Pathways: ways by which events arrive, possibly the same events by several. One table each."""
    format: Literal["json", "cloudevents", "avro", "protobuf", "json-schema"] = "json"
    """Format of the records; `cloudevents` reads both structured and binary mode. The last three need `registry` or
    `schema_file`."""
    registry: Registry | None = None
    """The schema registry, for values in Confluent's wire format."""
    schema_file: str | None = Field(None, min_length=1)
    """File with the schema of values that do not begin with a schema's id, relative to the pipeline file."""
    schema_message: str | None = Field(None, min_length=1)
    """Name of the Protobuf message in `schema_file`. Default: the first."""
    schema_text: str | None = None
    """The schema itself. Default: the content of `schema_file`."""
    schema_imports: dict[str, str] = Field(default_factory=dict)
    """The schemas that `schema_text` refers to, by name. Default: the files that a `.proto` file imports."""
    decode: ImportPath | None = None
    """Your own function for other formats, as `module:function`, in a module beside the pipeline file."""
    transform: ImportPath | None = None
    """Your own function from an Arrow table of records to a table of events, as `module:function`."""
    fields: list[FieldPath | InputField] = Field(default_factory=list)
    """The fields that `transform` gets as columns. A string names a field that holds text."""
    files: list[RelativePath] = Field(default_factory=list)
    """Data files that your functions read, such as `rates.csv` or `lookups/*.json`. They travel with the job's code."""
    requirements: RelativePath | None = None
    """A file of pip, beside the pipeline file, that pins the packages of your functions. The TaskManagers install them
    for the job, and commands need the same versions. These are rules, like your code."""
    lenient: bool = False
    """Whether to take any spelling that means exactly one value of a field's type, such as `"40"` or `40.0` for 40."""
    event_time: EventTimeField | Literal["kafka"] = "kafka"
    """The field that holds the event time, or `kafka` for the record's timestamp."""
    event_id: FieldPath | KeyField | Annotated[list[FieldPath | KeyField], Field(min_length=1)] | None = None
    """The field or fields that identify an event. If set, each event counts once."""
    deduplicate: Literal["ingest", "inline"] = Field(default_factory=_ingest)  # Pipeline decides for a file
    """Which job removes duplicates. `inline`: the aggregate job. `ingest`: a separate job, which writes each event once
    to `topics.clean`. Default: `inline`, unless the file names `topics.clean` or `topics.duplicates`, or has no
    `event_id`. Only `rebuild` changes it."""
    horizon: duration("1 s", "400 d") = specs.DAY_MS  # type: ignore[valid-type]
    """How far apart the event times of two copies may be, and the least time for which a closed window's distinct
    values are kept. Longer: more memory; for old copies, prefer `remember`."""
    remember: duration("1 s", "36500 d") | None = None  # type: ignore[valid-type]
    """How long event ids stay on disk, in event time. A record beyond `horizon` and within this time is a duplicate if
    its id came within `horizon` of its event time, and else it counts.
    An older one is rejected. Default: twice the longest window and a week, and no less than the job has had."""
    where: list[Condition] = Field(default_factory=list)
    """Conditions that a record must meet to be counted. Others are filtered: they are only in the books."""
    check: list[Check] = Field(default_factory=list)
    """Conditions on fields; one table each. Records that fail one are rejected."""
    out_of_orderness: duration("0 s", "7 d") = 5_000  # type: ignore[valid-type]
    """How far the watermark stays behind the newest event time. Longer: fewer corrections, later results."""
    idle_after: duration("1 s", "1 d") = 30_000  # type: ignore[valid-type]
    """Time without records after which a partition no longer holds back the watermark."""
    max_ahead: duration("0 s", "365 d") = 3_600_000  # type: ignore[valid-type]
    """How far an event time may be ahead of the record's Kafka timestamp. Records further ahead are rejected."""
    max_value: size_between("1 KiB", "31 MiB") = 1 << 20  # type: ignore[valid-type]
    """Largest value accepted. Records with larger values are rejected."""
    discover_partitions_every: duration("1 s", "1 d") = 10_000  # type: ignore[valid-type]
    """Time between two looks for new partitions, and for new topics that match `topic_pattern`."""

    @model_validator(mode="before")
    @classmethod
    def _cloudevents(cls, data: Any) -> Any:
        """Take event time and event id from the CloudEvents attributes, unless the file names other fields."""
        if not isinstance(data, dict) or data.get("format") != "cloudevents":
            return data
        return {"event_time": {"field": "time", "unit": "rfc3339"}, "event_id": ["source", "id"], **data}

    @model_validator(mode="before")
    @classmethod
    def _default_times(cls, data: Any, info: ValidationInfo) -> Any:
        return {**_UP_TO_0_5, **data} if isinstance(data, dict) and is_stored(info) else data

    @model_validator(mode="before")
    @classmethod
    def _read_schema_file(cls, data: Any) -> Any:
        return with_content(data) if isinstance(data, dict) else data

    @model_validator(mode="after")
    def _has_schema(self) -> Self:
        given = [name for name in ("registry", *_OF_SCHEMA_FILES) if getattr(self, name)]
        if self.format not in TYPES:
            if given:
                raise ValueError(f'{given[0]}: only with format = "avro", "protobuf" or "json-schema"')
        elif self.decode:
            raise ValueError(f'format = "{self.format}" cannot be combined with decode, which reads the values itself')
        elif self.registry is None and self.schema_text is None:
            raise ValueError(
                f'format = "{self.format}" needs [source.registry] with its url, or a schema_file for values that do '
                "not begin with a schema's id"
            )
        elif self.registry is not None and len(given) > 1:
            raise ValueError(f"{given[1]} cannot be combined with registry: values either have a schema's id or not")
        elif self.schema_message and self.format != "protobuf":
            raise ValueError('schema_message: only with format = "protobuf"')
        return self

    @model_validator(mode="after")
    def _consistent(self) -> Self:
        if self.topic_pattern and self.pathway:
            raise ValueError("topic_pattern cannot be combined with pathways, which list their topics")
        if bool(self.topics or self.topic_pattern) == bool(self.pathway):
            both = "both are given" if self.topics else "neither is given"
            raise ValueError(f"list the topics to read in source.topics, or in [[source.pathway]] tables: {both}")
        names = [pathway.name for pathway in self.pathway]
        if twice := next((n for n in names if names.count(n) > 1), None):
            raise ValueError(f"two pathways are named {twice!r}; each needs its own name")
        ids = [field.path for field in self.id_fields]
        if twice := next((path for path in ids if ids.count(path) > 1), None):
            raise ValueError(f"event_id names the field {twice!r} twice")
        if optional := next((field for field in self.id_fields if field.optional), None):
            raise ValueError(f"event_id {optional.name!r} is optional, but every event needs an id")
        if shared := next((field for field in self.id_fields if field.default is not None), None):
            raise ValueError(f"event_id {shared.name!r} has a default, but every event needs its own id")
        return self

    @model_validator(mode="after")
    def _remembers_ids(self) -> Self:
        if self.deduplicate == "inline" and self.event_id is None:
            raise ValueError('deduplicate = "inline" compares event ids, but there are none; set event_id')
        if self.remember is None:
            return self
        if self.event_id is None:
            raise ValueError("remember keeps event ids, but there are none; set event_id, or remove remember")
        if not self.is_stated("horizon"):
            self.__dict__["horizon"] = min(self.horizon, self.remember)
        if self.remember < self.horizon:
            raise ValueError(
                f'remember = "{format_duration(self.remember)}" is shorter than horizon = '
                f'"{format_duration(self.horizon)}"; both count back from the watermark, so raise remember or remove it'
            )
        return self

    @property
    def clock_slack(self) -> int:
        """How far the clocks of healthy machines may differ, in ms. No watermark follows a record further ahead."""
        slack: int = min(self.max_ahead, _CLOCK_SLACK_MS)
        return slack

    @property
    def schemas(self) -> specs.Format | None:
        """The format as plain values, if it is one with schemas."""
        if self.format == "json" or self.format == "cloudevents":
            return None
        if self.registry is not None:
            return specs.Format(self.format, registry=self.registry.spec())
        schema = Schema(self.format, self.schema_text or "", tuple(self.schema_imports.items()))
        return specs.Format(self.format, schema=schema, message=self.schema_message)

    def fitted(self, spec: specs.Spec) -> specs.Spec:
        """Tell the format of a spec which fields the whole pipeline names."""
        return with_cloudevents(spec) if self.format == "cloudevents" else with_fitted_format(spec)

    @model_validator(mode="after")
    def _transform_has_fields(self) -> Self:
        if self.fields and self.transform is None:
            raise ValueError("fields lists what source.transform reads, but there is no transform")
        if self.transform is not None and not inputs(self.fields, "fields"):
            raise ValueError('list what the transform reads in source.fields, such as fields = ["ad_id"]')
        return self

    @model_validator(mode="after")
    def _requirements_have_functions(self) -> Self:
        if self.requirements is not None and not self.functions:
            raise ValueError("requirements lists the packages of decode and transform, but there is neither")
        if "#" in (self.requirements or ""):  # PyFlink would take the rest for a folder
            raise ValueError("requirements: the path must have no #")
        return self

    @property
    def data_patterns(self) -> tuple[str, ...]:
        """Glob patterns of the files that travel with the code, and are part of its digest."""
        return (*self.files, glob.escape(self.requirements)) if self.requirements else tuple(self.files)

    @property
    def functions(self) -> dict[str, str]:
        """The import paths of the user's functions, by setting."""
        paths = {"source.decode": self.decode, "source.transform": self.transform}
        return {setting: path for setting, path in paths.items() if path is not None}

    def transform_spec(self) -> specs.Transform | None:
        """The transform as the engine's plain value."""
        return None if self.transform is None else specs.Transform(self.transform, inputs(self.fields, "fields"))

    @property
    def checks(self) -> tuple[Check, ...]:
        """The checks of the file; for CloudEvents, a check of their version comes first."""
        version = Check(field="specversion", type="string", one_of=["1.0"])
        return (version, *self.check) if self.format == "cloudevents" else tuple(self.check)

    @property
    def id_fields(self) -> tuple[specs.Field, ...]:
        """The fields of ``event_id`` as the engine's plain values."""
        given = self.event_id if isinstance(self.event_id, list) else [self.event_id] if self.event_id else []
        return tuple(key_field(field) for field in given)
