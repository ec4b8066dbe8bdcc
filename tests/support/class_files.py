"""Find the private parts of Kafka, Flink and Beam that compiled classes refer to, or override.

A class of Flink is public if it is annotated so. One of Kafka is public if its package is in Kafka's Javadoc.
"""

from __future__ import annotations

import re
import struct
import zipfile
from contextlib import ExitStack
from dataclasses import dataclass
from functools import cache

KAFKA = "org/apache/flink/kafka/shaded/org/apache/kafka/"
_PUBLIC_OF_KAFKA = re.compile(
    r"(clients/(admin|consumer|producer)|common(/(config|errors|header|metrics|serialization))?"
    r"|common/security/(auth|oauthbearer))/[^/]+|common/record/TimestampType"
)
_PUBLIC_OF_FLINK = {f"Lorg/apache/flink/annotation/{name};" for name in ("Public", "PublicEvolving")}
_ACC_PUBLIC = 1
_CONSTANT_BYTES = {3: 4, 4: 4, 5: 8, 6: 8, 7: 2, 8: 2, 9: 4, 10: 4, 11: 4, 12: 4, 15: 3, 16: 2, 17: 4, 18: 4}
_PRIMITIVES = dict(zip("BCDFIJSZ", "byte char double float int long short boolean".split(), strict=True))  # noqa: SIM905


@dataclass
class ClassFile:
    """``members`` has access flags by name and descriptor. A reference is a class, a name and a descriptor."""

    parents: list[str]
    members: dict[tuple[str, str], int]
    texts: set[str]
    classes: set[str]
    references: set[tuple[str, str, str]]


def parse(content):
    """Read a class file, as chapter 4 of the JVM's specification describes it."""
    at, constants, number = 10, {}, 1

    def shorts(count):
        nonlocal at
        at += 2 * count
        return struct.unpack_from(f">{count}H", content, at - 2 * count)

    while number < int.from_bytes(content[8:10]):
        tag, at = content[at], at + 1
        size = shorts(1)[0] if tag == 1 else _CONSTANT_BYTES[tag]
        constants[number], at = (tag, content[at : at + size]), at + size
        number += 2 if tag in (5, 6) else 1

    def texts(number):
        tag, data = constants[number]
        if tag == 1:
            return (data.decode(errors="replace"),)
        return tuple(text for (inner,) in struct.iter_unpack(">H", data) for text in texts(inner))

    def of_tags(*tags):
        return {texts(number) for number, (tag, _) in constants.items() if tag in tags}

    _, _, parent, interfaces = shorts(4)
    parents, members = [texts(number)[0] for number in (parent, *shorts(interfaces))], {}
    for _ in ("fields", "methods"):
        for _ in range(shorts(1)[0]):
            flags, name, descriptor, attributes = shorts(4)
            members[*texts(name), *texts(descriptor)] = flags
            for _ in range(attributes):
                at += 6 + int.from_bytes(content[at + 2 : at + 6])
    return ClassFile(parents, members, {t for (t,) in of_tags(1)}, {t for (t,) in of_tags(7)}, of_tags(9, 10, 11))


def private_uses(jar, libraries):
    """Return the classes of ``jar`` that use each private part. A part is a class and a member, as in the list."""
    with ExitStack() as stack:
        ours, *others = (stack.enter_context(zipfile.ZipFile(path)) for path in (jar, *libraries))
        homes = {name: archive for archive in (*others, ours) for name in archive.namelist()}

        @cache
        def read(name):
            file = f"{name}.class"
            return parse(homes[file].read(file)) if file in homes else None

        def is_private(name):
            if not name.startswith("org/apache/") or homes[f"{name}.class"] is ours:
                return False
            if name.startswith(KAFKA):
                return not _PUBLIC_OF_KAFKA.fullmatch(name.removeprefix(KAFKA))
            return not read(name.partition("$")[0]).texts & _PUBLIC_OF_FLINK

        def is_of_package(owner, member, user):
            """Whether ``user`` reaches a library's member only by being in its package."""
            is_beside = owner.rpartition("/")[0] == user.rpartition("/")[0] and homes[f"{owner}.class"] is not ours
            return is_beside and not read(owner).members[member] & _ACC_PUBLIC

        def declaring(names, member):
            for name in filter(read, names):
                if owner := name if member in read(name).members else declaring(read(name).parents, member):
                    return owner
            return None

        uses = {}
        for name in (file.removesuffix(".class") for file in ours.namelist() if file.endswith(".class")):
            own = read(name)
            named = {inner for text in own.texts for inner in re.findall(r"L(org/apache/[\w/$]+)[;<]", text)}
            parts = [(owner, None) for owner in own.classes | named]
            parts += [(declaring([of], tuple(member)), tuple(member)) for of, *member in own.references]
            overriding = (member for member in own.members if member[1][0] == "(" and member[0][0] != "<")
            parts += [(declaring(own.parents, member), member) for member in overriding]
            for owner, member in parts:
                if owner and (is_private(owner) or (member and is_of_package(owner, member, name))):
                    uses.setdefault((owner.replace("/", "."), _written(*member) if member else ""), set()).add(name)
        return uses


def _written(name, descriptor):
    if not descriptor.startswith("("):
        return name
    parameters = re.findall(r"(\[*)(?:L[^;]*[/$](\w+);|(\w))", descriptor.partition(")")[0])
    types = ((simple or _PRIMITIVES[primitive]) + "[]" * len(depth) for depth, simple, primitive in parameters)
    return f"{name.replace('<init>', 'new')}({','.join(types)})"
