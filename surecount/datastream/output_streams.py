"""Streams of typed rows and of running totals, for a user's own operators, tables and sinks."""

from __future__ import annotations

from functools import partial
from typing import Any

from pyflink.common import TypeInformation, Types
from pyflink.common.typeinfo import LocalTimeTypeInfo
from pyflink.datastream import DataStream, KeyedStream
from pyflink.java_gateway import get_gateway

from surecount._util.private_parts import java_of
from surecount.datastream.parts import Part, bundles
from surecount.datastream.python_operators import configured
from surecount.errors import SurecountError
from surecount.model.spec import MAX_DIGITS
from surecount.udfs.output_rows import Column, RunningTexts, TypedRows, columns_of

_SET_RUNNING = 'give the aggregate an interval, such as running = "1 s"'
_PYTHON_TYPES = {
    "decimal": Types.BIG_DEC,
    "time": partial(LocalTimeTypeInfo, LocalTimeTypeInfo.TimeType.LOCAL_DATE_TIME),
    "int": Types.LONG,
    "float": Types.DOUBLE,
    "bool": Types.BOOLEAN,
}


def typed_rows(part: Part, blocks: DataStream, name: str, *, running: bool) -> DataStream:
    """Return the rows of an aggregate, given the blocks of the windows step. Raises SurecountError."""
    aggregates = {aggregate.name: aggregate for aggregate in part.pipeline.aggregate_spec().aggregates}
    if name not in aggregates:
        raise SurecountError(f"{part.pipeline.name} has no aggregate {name!r}", f"name one of {', '.join(aggregates)}")
    if running and not any(settings.running for settings in part.pipeline.aggregate if settings.name == name):
        raise SurecountError(f"{name} has no running totals", _SET_RUNNING)
    function = TypedRows(aggregates[name], running=running)
    row_type = _RowType(columns_of(aggregates[name], running=running))
    uid = f"running_rows.{name}" if running else f"rows.{name}"
    return _RowStream(_process(part, blocks, function, row_type, uid), row_type)


def running_texts(part: Part, blocks: DataStream) -> DataStream:
    """Return the running totals of all aggregates as JSON. Raises SurecountError if there will be none."""
    if not part.pipeline.has_running:
        raise SurecountError(f"no aggregate of {part.pipeline.name} has running totals", _SET_RUNNING)
    return _process(part, blocks, RunningTexts(), Types.STRING(), "running_json")


def _process(part: Part, blocks: DataStream, function: Any, output: TypeInformation, name: str) -> DataStream:
    """The operator has no state, so a job may gain or lose it at any savepoint."""
    bundle = bundles(part.pipeline)["decode"]  # a block is about as large as a batch
    stream = part.chained(blocks, configured(blocks, function, output, bundle.settings), name)
    # A union of one stream costs nothing, and keeps PyFlink from fusing the operator with the user's next function.
    # Each ``from_data_stream`` would leave such a fused copy beside the original, with the same uid.
    return stream.union()


class _RowType(TypeInformation):  # type: ignore[misc]
    """A row with SQL's types. The Table API reads each ``Types.BIG_DEC()`` as DECIMAL(38, 18), and rounds to that."""

    def __init__(self, columns: list[Column]) -> None:
        super().__init__()
        self._columns = columns

    def in_python(self) -> TypeInformation:
        """The same without precisions."""
        names = [column.name for column in self._columns]
        return Types.ROW_NAMED(names, [_PYTHON_TYPES.get(column.type, Types.STRING)() for column in self._columns])

    def get_java_type_info(self) -> Any:
        gateway = get_gateway()
        table = gateway.jvm.org.apache.flink.table
        types = table.api.DataTypes
        fields = gateway.new_array(types.Field, len(self._columns))
        for at, column in enumerate(self._columns):
            fields[at] = types.FIELD(column.name, _sql_type(types, column))
        return table.runtime.typeutils.ExternalTypeInfo.of(types.ROW(fields))


class _RowStream(DataStream):  # type: ignore[misc]
    """A stream of a :class:`_RowType`. PyFlink cannot filter, key or collect rows with SQL's types by itself."""

    def __init__(self, stream: DataStream, row_type: _RowType) -> None:
        super().__init__(java_of(stream))
        self._row_type = row_type

    def get_type(self) -> TypeInformation:
        return self._row_type.in_python()

    def filter(self, func: Any) -> DataStream:
        return self._alike(self._untyped().filter(func).map(lambda row: row, self._row_type))

    def key_by(self, key_selector: Any, key_type: TypeInformation | None = None) -> KeyedStream:
        return self._untyped().key_by(key_selector, key_type)

    def execute_and_collect(self, job_execution_name: str | None = None, limit: int | None = None) -> Any:
        return self._untyped().execute_and_collect(job_execution_name, limit)

    def union(self, *streams: DataStream) -> DataStream:
        return self._alike(super().union(*streams))

    def rebalance(self) -> DataStream:
        return self._alike(super().rebalance())

    def rescale(self) -> DataStream:
        return self._alike(super().rescale())

    def shuffle(self) -> DataStream:
        return self._alike(super().shuffle())

    def forward(self) -> DataStream:
        return self._alike(super().forward())

    def _untyped(self) -> DataStream:
        """The same rows, which PyFlink pickles."""
        return self.map(lambda row: row)

    def _alike(self, stream: DataStream) -> DataStream:
        return _RowStream(stream, self._row_type)


def _sql_type(types: Any, column: Column) -> Any:
    match column.type:
        case "decimal":
            return types.DECIMAL(MAX_DIGITS, column.scale)
        case "time":
            return types.TIMESTAMP(3)  # as in Flink's own windows; PyFlink cannot collect a TIMESTAMP_LTZ
        case "int":
            return types.BIGINT()
        case "float":
            return types.DOUBLE()
        case "bool":
            return types.BOOLEAN()
    return types.STRING()
