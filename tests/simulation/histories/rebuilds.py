"""The step ``rebuild``: state is lost, Kafka is mirrored, or the rules change. Then a new generation takes over."""

from __future__ import annotations

import json
from collections import Counter
from collections.abc import Callable
from dataclasses import replace
from random import Random

from surecount.cluster.kafka.admin import Admin
from surecount.model import config
from tests.simulation.histories.deletions import CORRECTIONS
from tests.simulation.histories.desk import Desk
from tests.simulation.histories.faults import Fault
from tests.simulation.histories.producer import Producer
from tests.simulation.histories.rules import ENVS, HORIZON, Rules, kept_ms
from tests.simulation.histories.stage import Done
from tests.support.pipelines import read_committed

CONSENT = ("--accept", "takes_out")
"""This owner means the present filter to hold for all records. The histories with drift have owners who do not."""
_REBUILD = ("rebuild", "--reason", "a history", "--yes", *CONSENT)


class Rebuilds:
    def __init__(self, desk: Desk, producer: Producer) -> None:
        self._desk, self._model, self._producer = desk, desk.model, producer

    def take(self, random: Random, troubled: Callable[..., list[Done]]) -> None:
        """``troubled`` runs a command with the trouble of the step."""
        desk, stage = self._desk, self._desk.stage
        stage.settle()
        rules = _changed(self._model.rules, random)
        desk.write_file(rules)
        if desk.deletions.has_lost(["in"]):
            return self._expect_refusal()
        cause = random.choice(["lose_state", "mirror", "rules"])
        desk.counts[f"rebuild after {cause}"] += 1
        if cause == "mirror" or (desk.is_view_new and desk.deletions.has_lost(CORRECTIONS)):
            desk.forgotten |= {entry["name"] for entry in desk.ask("journal") if entry["kind"] == "close"}
        if cause != "rules":
            getattr(stage, cause)()
            self._find_origins(rules)
            if not {*self._model.counted_envs} <= {*rules.envs}:
                rules = self._after_a_plain_rebuild(rules)
        if troubled(*_REBUILD)[0].code != 0:
            stage.settle()
            desk.must(*_REBUILD)
        stage.generation = rules.generation
        stage.settle()
        entries = desk.ask("journal")
        if sum(entry["kind"] == "rebuild" for entry in entries) != rules.generation - 1:
            raise Fault("a rebuild has not switched once", [entry["id"] for entry in entries])
        self._keep_as_before(rules)
        self._count_again(rules)
        desk.is_view_new = False
        return None

    def _after_a_plain_rebuild(self, rules: Rules) -> Rules:
        """After a loss, a narrower filter could hide missing records. So the earlier rules come first."""
        earlier = replace(self._model.rules, envs=self._model.counted_envs, generation=rules.generation)
        self._desk.write_file(earlier)
        self._desk.must(*_REBUILD)
        self._desk.stage.generation = rules.generation
        self._desk.stage.settle()
        self._desk.write_file(rules := replace(rules, generation=rules.generation + 1))
        return rules

    def _expect_refusal(self) -> None:
        done = self._desk.run(*_REBUILD)
        if done.code != 1 or "--accept records_gone" not in done.err:
            raise Fault("a rebuild without its raw records is not refused", done)
        self._desk.write_file(self._model.rules)

    def _pipeline(self, rules: Rules) -> config.Pipeline:
        return config.load(self._desk.write_file(rules))

    def _find_origins(self, rules: Rules) -> None:
        """A mirror has moved the records that the owner may void by origin."""
        pipeline, moved = self._pipeline(rules), {}
        for message in read_committed(pipeline, pipeline.first_topic):
            if (name := _id_of(message.value())) in self._producer.origins:
                moved.setdefault(name, f"{message.topic()}:{message.partition()}:{message.offset()}")
        self._producer.origins |= moved

    def _keep_as_before(self, rules: Rules) -> None:
        pipeline, days = self._pipeline(rules), self._desk.plan.output_days
        for name in () if rules.retention_days else pipeline.topics.all:
            Admin(pipeline.kafka).alter(name, "retention.ms", str(-1 if days is None else kept_ms(days)))

    def _ids_in(self, rules: Rules, kind: str, reason: bytes | None = None) -> Counter[str]:
        pipeline = self._pipeline(rules)
        topic = pipeline.first_topic if kind == "in" else getattr(pipeline.topics, kind)
        messages = read_committed(pipeline, topic)
        chosen = (one for one in messages if reason is None or dict(one.headers())["surecount.reason"] == reason)
        return Counter(filter(None, (_id_of(message.value()) for message in chosen)))

    def _count_again(self, rules: Rules) -> None:
        """Whether an old record is too old depends on the order in which the backlog is read. Its rejects tell."""
        too_old, rejected = Counter[str](), set[str]()
        if rules.has_ids:
            too_old = self._ids_in(rules, "rejects", b"beyond_horizon")
            read = self._ids_in(rules, "in") + self._ids_in(rules, "replay")
            rejected = {name for name in too_old if too_old[name] == read[name]}
        model = self._model
        if young := [name for name in too_old if model.events[name]["ts"] > self._desk.stage.now_ms - HORIZON]:
            raise Fault("a rebuild rejects young events", young)
        model.rebuild(rules, self._desk.stage.now_ms, too_old, rejected)


def _changed(rules: Rules, random: Random) -> Rules:
    """The next generation, at times with another filter or mode, or with more to count."""
    changes = [{}, {"envs": (ENVS[0], *random.choice([ENVS[1:2], ENVS[2:], ENVS[1:], ()]))}]
    changes += [{"is_inline": rules.has_ids and not rules.is_inline}, {"has_added_aggregate": True}]
    return replace(rules, generation=rules.generation + 1, **random.choice(changes))


def _id_of(value: bytes | None) -> str | None:
    try:
        return json.loads(value or b"")["id"]
    except (ValueError, KeyError, TypeError):
        return None
