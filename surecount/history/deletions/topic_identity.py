"""Find topics that were deleted or recreated while a run used them. Only their ids tell, as the names stay."""

from __future__ import annotations

from collections.abc import Iterator, Mapping


def recreated_or_deleted(
    was: Mapping[str, str], now: Mapping[str, str], reads: Mapping[str, str]
) -> Iterator[tuple[str, str]]:
    """Yield each topic that is gone or has another id, with a message for people.

    ``was`` has the topic ids at the start of the run, and ``now`` those of the topics that exist. ``reads`` has those
    of ``was`` that the run reads; it writes the others.
    """
    for topic in sorted(was):
        if now.get(topic) == was[topic]:
            continue
        if topic not in now:
            yield topic, f"{topic} was deleted while the job used it"
        elif topic in reads:
            yield (
                topic,
                f"{topic} was deleted and recreated while the job read it: its old records are gone, and the job would "
                "skip new ones up to the offset that it had reached",
            )
        else:
            yield (
                topic,
                f"{topic} was deleted and recreated while the job wrote to it: what the job had written is gone",
            )
