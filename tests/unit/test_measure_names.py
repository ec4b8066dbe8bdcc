"""Few files know the measures by name. All others ask a measure's traits, or its class.

A file of the package (Python, Java, the page's JavaScript) names a measure if its code has:

- the name of a kind, or of one of its members, as a string;
- ``avg``, ``latest`` or ``distinct`` as an attribute (``min``, ``max`` and ``sum`` are also those of numpy);
- a class or a constant that stands for one kind, wherever that is defined.

Every output has the member ``sum``, as it has ``count``. So that string counts only where something is compared with
it, and not beside ``count``. Comments, sentences and imports do not count.
"""

import ast
import re
from pathlib import Path

import pytest

from tests.support.examples import full_suite_only

ROOT = Path(__file__).parents[2]
FOLDERS = ("surecount", "jobs", "udfs", "java/src/main")
MOST_FILES = 12
STRINGS = {"min", "max", "avg", "latest", "latest_time", "distinct"}
ATTRIBUTES = STRINGS - {"min", "max"}

OTHER_MEANINGS = {
    "the latest checkpoint or savepoint": (
        {"latest"},
        "operate/chaos/run cli/watch operate/doctor/ask_flink operate/lifecycle/failing "
        "cluster/flink/access history/cuts/closed_until "
        "operate/lifecycle/restore operate/lifecycle/upgrade operate/lifecycle/prune operate/chaos/long_faults",
    ),
    "the latest version of a schema": ({"latest"}, "model/registry/client"),
    "the latest event time of some records": (
        {"latest"},
        "audit/count/accounts audit/books/report audit/count/verdicts audit/dedup/events",
    ),
    "the same, and a function of Arrow": ({"latest", "max"}, "audit/count/residual_table"),
    "minutes": ({"min"}, "model/config/units operate/doctor/formatting feed/draft/guess"),
    "the bounds of a condition": ({"min", "max"}, "model/config/conditions"),
    "functions of Flink, Prometheus and Arrow": (
        {"min", "max"},
        "cluster/flink/rest operate/monitor/dashboards engine/windowing/partials",
    ),
    "Arrow's function, for the number of a group's first row": ({"min"}, "audit/subtotals/subtotal"),
    "a word in the names of a user's columns": ({"avg"}, "feed/draft/measures"),
}
HOMONYMS = {f"surecount/{file}.py": words for words, files in OTHER_MEANINGS.values() for file in files.split()}


def texts_in(*nodes):
    inner = (part for node in nodes for part in getattr(node, "elts", [node]))
    return {node.value for node in inner if isinstance(node, ast.Constant) and isinstance(node.value, str)}


def assigned(body):
    """Return the names to which these statements assign the name of a kind."""
    return {
        name.id
        for statement in body
        if isinstance(statement, ast.Assign | ast.AnnAssign) and texts_in(statement.value) & {*STRINGS, "sum"}
        for name in ast.walk(statement)
        if isinstance(name, ast.Name) and isinstance(name.ctx, ast.Store)
    }


def stand_ins(tree):
    """Return the public classes and constants of a module that stand for kinds."""
    classes = {node.name for node in tree.body if isinstance(node, ast.ClassDef) and "kind" in assigned(node.body)}
    return {name for name in classes | assigned(tree.body) if not name.startswith("_")}


def in_python(tree, standing_in):
    called = {node.func for node in ast.walk(tree) if isinstance(node, ast.Call)}
    words = set()
    for node in ast.walk(tree):
        match node:
            case ast.Constant(value=str(text)) if text in STRINGS:
                words.add(text)
            case ast.Attribute(attr=name) if name in ATTRIBUTES and node not in called:
                words.add(name)
            case ast.Attribute(attr=name) | ast.Name(id=name) if name in standing_in:
                words.add(name)
            case ast.ClassDef(body=body):
                words |= {ast.unparse(field.target) for field in body if isinstance(field, ast.AnnAssign)} & ATTRIBUTES
            case ast.Compare(left=left, comparators=right) if texts_in(left, *right) & {"sum", "count"} == {"sum"}:
                words.add("sum")
            case ast.MatchValue(value=ast.Constant(value="sum")):
                words.add("sum")
    return words


def in_java_or_script(text):
    code = re.sub(r"/\*.*?\*/|(?<!:)//[^\n]*", "", text, flags=re.DOTALL)
    strings, attributes = "|".join(STRINGS), "|".join(ATTRIBUTES)
    pattern = rf"""["'`]({strings})["'`]|\.({attributes})\b(?!\()|\b({attributes}):|(?:=|case) ["'](sum)["']"""
    return {"".join(groups) for groups in re.findall(pattern, code)}


def naming(root=ROOT):
    """Return the files that name a measure, each with the words by which it does."""
    paths = [path for folder in FOLDERS for path in (root / folder).rglob("*.*")]
    texts = {
        str(path.relative_to(root)): path.read_text()
        for path in paths
        if path.suffix in (".py", ".java", ".js") and not path.name.endswith(".min.js")
    }
    words_of_kinds = re.compile(r"""["'](?:sum|min|max)["']|avg|latest|distinct|measures""", re.IGNORECASE)
    trees = {
        name: ast.parse(text) for name, text in texts.items() if name.endswith(".py") and words_of_kinds.search(text)
    }
    standing_in = {name for file, tree in trees.items() if file not in HOMONYMS for name in stand_ins(tree)}
    words = {name: in_python(tree, standing_in) - HOMONYMS.get(name, set()) for name, tree in trees.items()}
    words |= {name: in_java_or_script(text) for name, text in texts.items() if not name.endswith(".py")}
    return {name: sorted(words[name]) for name in sorted(words) if words[name]}


@full_suite_only
def test_few_files_name_a_measure():
    files = naming()
    assert len(files) <= MOST_FILES, "\n".join(f"{name}: {', '.join(words)}" for name, words in files.items())


@pytest.mark.parametrize(
    ("file", "code", "is_naming"),
    [
        ("a.py", 'if kind in ("min", "max"): pass', True),
        ("a.py", 'code = 1 if kind == "sum" else 2', True),
        ("a.py", "has_sets = bool(aggregate.distinct)", True),
        ("a.py", "from measures import Least\nis_least = isinstance(measure, Least)", True),
        ("a.py", "import measures\nis_least = kind == measures.LEAST", True),
        ("a.js", "if (kind === 'avg') show(row)", True),
        ("A.java", 'case "sum" -> add();', True),
        ("a.py", '"""The latest value."""\nlow, sums = values.min(), output["sum"]', False),
        ("A.java", 'names.distinct(); // "max"', False),
    ],
)
def test_what_counts_as_naming(tmp_path, file, code, is_naming):
    (tmp_path / "surecount").mkdir()
    (tmp_path / "surecount/measures.py").write_text('LEAST = "min"\nclass Least:\n    kind = "min"')
    (tmp_path / "surecount" / file).write_text(code)
    assert (f"surecount/{file}" in naming(tmp_path)) == is_naming


if __name__ == "__main__":
    for name, words in naming(Path.cwd()).items():
        print(name, *words)
