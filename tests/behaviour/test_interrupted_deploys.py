"""A deploy that is killed, or overtaken by another one, leaves no wrong number."""

from contextlib import ExitStack
from functools import partial
from itertools import count

import pytest

from tests.behaviour.test_moves import LENIENT, WITH_EU, deploy, january, team
from tests.simulation import commands
from tests.simulation.owner import INGEST, INLINE, MODES
from tests.simulation.pipelines import simulated

WITH_US = '["live"]', '["live", "us"]'


def changed(simulate, ids=INLINE, *, is_first=False):
    """A team whose next deploy upgrades, replays and recounts, or is its first. Its true bill is 321."""
    owner = team(simulate, ids)
    if is_first:
        owner.ask("remove", "--yes")
    owner.send(1)
    owner.send(20, env="eu")
    owner.send("300")
    owner.send(50_000, env="us")
    (owner.world.folder / "with_us.toml").write_text(owner.run.file.read_text().replace(*WITH_US).replace(*LENIENT))
    owner.edit(*WITH_EU)
    owner.edit(*LENIENT)
    return owner


def after_write(owner, text, action):
    """Prepare a process, so that an action follows the first of its writes that has a text."""

    def prepare(process):
        def look():
            if any(name == "deploy" and text in what for _, name, what in owner.world.trace[began:]):
                process.callbacks.clear()
                action(process)

        began = len(owner.world.trace)
        for number in range(1, 100):
            process.at_write(number, look)

    return prepare


def test_a_deploy_continues_at_once_after_one_that_was_killed_in_its_replay(simulate):
    owner = changed(simulate)
    assert owner.run.attempt("deploy", "--yes", prepare=after_write(owner, "send offsets", lambda it: it.kill())).killed
    deploy(owner)
    assert january(owner) == 321


def test_a_deploy_continues_after_one_that_has_left_only_ingest_running(simulate):
    owner = changed(simulate, INGEST)
    kill = after_write(owner, "shop.aggregate/000001-stopped", lambda process: process.kill())
    assert owner.run.attempt("deploy", "--yes", prepare=kill).killed
    owner.send(4_000)
    deploy(owner)
    assert january(owner) == 4_321


@pytest.mark.parametrize(
    ("after", "refusal"), [("create shop.recounts", "since this plan"), (".probe", "counted → filtered")]
)
def test_a_deploy_takes_out_nothing_that_a_faster_one_has_counted(simulate, after, refusal):
    def overtake(_):
        assert commands.run(owner.world, owner.cluster, "deploy", "with_us.toml", "--yes").code == 0

    owner = changed(simulate)
    slower = owner.run.attempt("deploy", "--yes", prepare=after_write(owner, after, overtake))
    assert slower.code == 1 and refusal in " ".join(slower.err.split()), slower.out + slower.err
    assert "takes_out" in owner.refusal("deploy", "--yes")


def test_the_slower_of_two_first_deploys_is_not_told_that_state_is_lost(simulate):
    owner = changed(simulate, is_first=True)
    slower = owner.run.attempt("deploy", "--yes", prepare=after_write(owner, "create", lambda _: deploy(owner)))
    assert slower.code == 1 and "another command has submitted shop" in slower.err


def killed_at(owner, write):
    return owner.run.attempt("deploy", "--yes", kill_at=write)


def overtaken_at(owner, write):
    attempt = partial(owner.run.attempt, "deploy", "--yes")
    return attempt(prepare=lambda process: process.at_write(write, attempt))


@pytest.mark.release
@MODES
@pytest.mark.parametrize("is_first", [False, True], ids=["a change", "the first"])
@pytest.mark.parametrize("interrupted_at", [killed_at, overtaken_at])
def test_a_deploy_can_be_killed_or_overtaken_at_each_write(tmp_path, ids, is_first, interrupted_at):
    for write in count(1):
        (folder := tmp_path / str(write)).mkdir()
        with ExitStack() as stack:
            owner = changed(lambda toml: stack.enter_context(simulated(folder, toml)), ids, is_first=is_first)
            done = interrupted_at(owner, write)
            if done.writes < write:
                break
            owner.send(4_000)
            deploy(owner)
            settled = owner.run.attempt("deploy", "--yes")
            assert (settled.code, settled.writes) == (0, 0), write
            assert january(owner) == 4_321, write
    assert write > 8
