"""Read what a refusal tells its reader to do. Pure."""

from __future__ import annotations

import re
import shlex
from collections.abc import Iterator
from typing import NamedTuple

from tests.simulation.invoices.rules import NAME

FILE, BACKUP = f"{NAME}.toml", "backup"
_FILLED = {"PIPELINE": FILE, "TEXT": "as advised", "BACKUP": BACKUP}
_ONLY_LOOK = ("acls", "explain", "jobs", "periods", "query", "snapshots")
_ADVISERS = ("audit", "doctor", "status")
"""These change nothing, but may name a cure."""
_ASK_FIRST = ("deploy", "rebuild", "recount", "upgrade", "void")
_NEED = {"recount": "--from", "close": "--from", "journal": "--restore", "recover": BACKUP}
"""Without this word, a message only mentions the command."""
_PART = re.compile(r"`surecount close PIPELINE --from (\S+) --to (\S+) --name NAME")
_OF_JUNK = re.compile(r"`surecount rejects list .*? if they are not to be billed, run `surecount (?P<dismiss>[^`]+)`")
_BRIDGE = re.compile(r'copy the .* without a zone and with window = "(.*?)" and anchor = "(.*?)"')
_STEPS = re.compile(
    r"(?P<raises>raise `generation`)|`generation = (?P<number>\d+)`|`surecount (?P<command>[^`]+)`"
    r"|(?P<earlier>first rebuild by the earlier rules)|(?P<waits>has open windows|has not ended)"
)


class Cure(NamedTuple):
    """Edit the generation in the file, run a command, or both. Or rebuild ``by_earlier_rules`` first, or just wait."""

    words: tuple[str, ...] = ()
    raises_generation: bool = False
    generation: int | None = None
    by_earlier_rules: bool = False
    waits: bool = False


class Part(NamedTuple):
    """Times to bill on their own. They may need a further aggregate, with the settings in ``bridge``."""

    begin: str
    end: str
    bridge: dict[str, str] | None


def part_in(message: str) -> Part | None:
    """The times that a message wants closed before those that were asked for, or in their place."""
    if (part := _PART.search(message)) is None:
        return None
    bridge = _BRIDGE.search(message)
    return Part(part[1], part[2], bridge and {"window": bridge[1], "anchor": bridge[2]})


def cures_in(message: str) -> list[Cure]:
    """The cures that need no knowledge beyond the message, in its order. To ask for more advice comes last."""
    message = _OF_JUNK.sub("", " ".join(message.split()))
    return sorted(_cures(message), key=lambda cure: any(word in _ADVISERS for word in cure.words[:1]))


def dismissal_in(message: str) -> tuple[str, ...]:
    """The command that writes off invalid records, if nothing else keeps a period from closing."""
    advice = _OF_JUNK.search(message)
    if advice is None or codes_in(message) != ["open_rejects"]:
        return ()
    return (*(_FILLED.get(word, word) for word in shlex.split(advice["dismiss"])), "--yes")


def _cures(message: str) -> Iterator[Cure]:
    raises = False
    for step in _STEPS.finditer(" ".join(message.split())):
        if step["raises"]:
            raises = True
        elif step["earlier"]:
            yield Cure(by_earlier_rules=True)
        elif step["waits"]:
            yield Cure(waits=True)
        elif step["number"]:
            yield Cure(generation=int(step["number"]))
        elif words := _command(step["command"]):
            yield Cure(words, raises and words[0] == "rebuild")


def codes_in(message: str) -> list[str]:
    """The codes that a message offers for ``--accept``."""
    return [*dict.fromkeys(re.findall(r"--accept\s+([a-z_0-9]+)", message))]


def _command(text: str) -> tuple[str, ...]:
    words = [_FILLED.get(word, word) for word in shlex.split(text)]
    while "--accept" in words:  # the command will ask for it again
        del words[words.index("--accept") : words.index("--accept") + 2]
    name = words[0]
    has_blanks = any(re.fullmatch(r"[A-Z_:]+", word) for word in words)
    if name in _ONLY_LOOK or has_blanks or _NEED.get(name, name) not in words or "--dry-run" in words:
        return ()
    if "dismiss" in words:  # events that were too old are usage
        return ()
    if name == "void" and not {"--settle", "--id", "--origin"} & {*words}:
        return ()
    if FILE not in words and name != "status":
        words.insert(2 if name == "rejects" else 1, FILE)
    if name in ("rebuild", "recount") and "--reason" not in words:
        words += ["--reason", _FILLED["TEXT"]]
    if name in _ASK_FIRST and "--yes" not in words:
        words.append("--yes")
    if name == "view" and "--once" not in words:
        words.append("--once")
    return tuple(words)
