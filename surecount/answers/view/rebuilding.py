"""Replace the tables of a view with new ones that are filled from Kafka."""

from __future__ import annotations

from surecount._util.wording import plural
from surecount.answers.view.database import Database
from surecount.answers.view.fill import Session, shapes
from surecount.answers.view.positions import read_progress
from surecount.answers.view.store import drop_spare
from surecount.answers.view.switch_trial import check_switch
from surecount.cluster.kafka import topics
from surecount.cluster.kafka.partition import named
from surecount.errors import SurecountError
from surecount.model.config import Pipeline


def check_rebuild(pipeline: Pipeline, database: Database) -> None:
    """Raise SurecountError if the present tables hold results that Kafka has deleted: a rebuild would lose them."""
    read, missing = read_progress(database, pipeline.name)
    kept, ids = topics.offsets(pipeline.kafka, pipeline.topics.all), topics.ids_of(pipeline.kafka, pipeline.topics.all)
    for topic_partition, position in read.items():
        low, high = kept.get(topic_partition, (0, 0))
        is_same = position.is_in(ids.get(topic_partition[0]), high)
        gone = min(low, position.next_offset) if is_same else position.next_offset
        never_read = [one for one in missing if one.is_of(topic_partition) and one.last_offset < gone]
        unread = sum(one.last_offset - one.first_offset + 1 for one in never_read)
        held = gone - unread
        if held > 0:
            raise SurecountError(
                f"Kafka has deleted up to {plural(held, 'records')} of {named(topic_partition)} that are in "
                f"{database}: a rebuild would lose them",
                "keep the present tables, or add --accept records_gone",
            )


def rebuild(pipeline: Pipeline, database: Database) -> None:
    """Fill new tables from all that Kafka has, and replace the present ones with them."""
    check_switch(pipeline, shapes(pipeline), database)
    drop_spare(pipeline.name, database)  # an earlier rebuild may have been killed
    with Session(pipeline, database, is_spare=True) as session:
        while not session.is_complete:
            session.step()
            session.waiting.check()
        session.store.replace_main()
