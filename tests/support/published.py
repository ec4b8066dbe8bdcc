"""A consumer of a published topic, and the table that it should have by the answer of `query`."""

import json

from tests.support.pipelines import read_committed


def table_of(messages):
    """The newest value of each key, unless it is emptied. Asserts that no version of a key follows a greater one."""
    table, versions = {}, {}
    for message in messages:
        if message.value() is None:
            table.pop(message.key(), None)
            continue
        row = table[message.key()] = json.loads(message.value())
        assert json.loads(message.key()).items() <= row.items()
        place = message.partition(), message.key()
        assert row["version"] >= versions.get(place, 0), row
        versions[place] = row["version"]
    return [row for row in table.values() if row["count"]]


def published(pipeline, aggregate):
    return table_of(read_committed(pipeline, pipeline.published[aggregate]))


def flat(row):
    """The members of the record that stands for a row of `query --json`."""
    members = {**row["key"], "window_start": row["start"], "window_end": row["end"], **row["sum"]}
    members |= {"count": row["count"], "late": row["late"], "open": bool(row.get("open"))}
    members |= {"partial": bool(row.get("partial")), "incomplete": bool(row.get("incomplete"))}
    for kind in ("min", "max", "latest", "distinct"):
        members |= {f"{kind}_{field}": value for field, value in row.get(kind, {}).items()}
    for field, terms in row.get("avg_of", {}).items():
        members |= {f"avg_{term}_{field}": terms and terms[term] for term in ("sum", "count")}
    return members


def differences(table, answered):
    """The rows that only the topic's table has, and those that only the answer has."""
    expected = [*map(flat, answered)]
    names = {name for row in expected for name in row}

    def texts(rows):
        return {json.dumps({name: row.get(name) for name in sorted(names or row)}) for row in rows}

    found = texts(map(_as_answered, table))
    return sorted(found - texts(expected)), sorted(texts(expected) - found)


def _as_answered(row):
    """An answer is partial if one of its measures with a value is, and has no terms for an average over no values."""
    marked = [name.removeprefix("partial_") for name, value in row.items() if value and name.startswith("partial_")]
    values = (row.get(name.replace("avg_", "avg_count_", 1), True) for name in marked)
    row = row | {"partial": row["partial"] or any(value is not None for value in values)}
    for field in [name.removeprefix("avg_count_") for name in row if name.startswith("avg_count_")]:
        if row[f"avg_count_{field}"] == 0 == row[f"avg_sum_{field}"]:
            row |= {f"avg_count_{field}": None, f"avg_sum_{field}": None}
    return row
