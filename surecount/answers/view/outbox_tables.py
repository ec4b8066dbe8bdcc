"""The tables in which outboxes index their topic. The view never reads them, and only a removal drops them."""

from __future__ import annotations

from sqlalchemy import BigInteger, Column, Index, MetaData, Table, Text

from surecount.answers.view.database import Database
from surecount.answers.view.places import url_of
from surecount.answers.view.tables import Namespace
from surecount.model.config import Store

SQLITE_SUFFIX = "-outboxes"


def store_of(pipeline: str, view: Store) -> Store:
    """Where they are. SQLite has only one writer at a time, so there they get a file beside the view's."""
    url = url_of(pipeline, view)
    return view.model_copy(update={"store": url + SQLITE_SUFFIX}) if url.startswith("sqlite:") else view


def tables_of(pipeline: str, database: Database) -> tuple[Table, Table]:
    """The table of items, and that of positions."""
    metadata = MetaData(schema=Namespace.of(pipeline, in_postgres=database.is_postgres).schema)
    items = Table(
        "_outbox_items",
        metadata,
        Column("reader", Text, primary_key=True, comment="the names of the aggregate and the reader"),
        Column("start_ms", BigInteger, primary_key=True, autoincrement=False, comment="start of the window"),
        Column("digest", Text, primary_key=True, comment="identifies the key and the window"),
        Column("batch_ms", BigInteger, nullable=False, comment="when the item's batch was made"),
        Column("number", BigInteger, nullable=False, comment="its place in the batch"),
        Column("content", Text, nullable=False, comment="the item, as JSON"),
        Index("_outbox_batches", "reader", "batch_ms", "number"),
        comment="The last item of each key and window that a reader of an outbox was told",
    )
    positions = Table(
        "_outbox_positions",
        metadata,
        Column("reader", Text, primary_key=True, comment="as in _outbox_items"),
        Column("topic_id", Text, nullable=False, comment="Kafka's id of the topic"),
        Column("next_offset", BigInteger, nullable=False, comment="the reader's items before it are here"),
        comment="How far the topic of outboxes is read",
    )
    return items, positions
