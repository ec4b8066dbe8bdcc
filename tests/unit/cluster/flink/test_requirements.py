"""``source.requirements``: the file pins all packages, travels with the code, and is a rule."""

from __future__ import annotations

from pathlib import Path

import pytest

from surecount.cluster.flink import code, requirements
from surecount.errors import SurecountError
from surecount.history.evidence.rules import Rules
from surecount.model import config, loaded_code
from tests.support.examples import few_cases
from tests.support.wheels import install

PINNED = "rate_card==1.0\nrate_base==2.0\n"
METER = """
name = "meter"
aggregate = [{ name = "all", key = [], window = "1 min" }]

[source]
topics = ["in"]
decode = "json:loads"
requirements = "requirements.txt"
"""


@pytest.fixture
def file(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    site = tmp_path / "site"
    install(site, "rate_card", "1.0", needs=["Rate-Base>=1", 'rate_more; extra == "more"', 'old; python_version < "3"'])
    install(site, "rate_base", "2.0")
    monkeypatch.syspath_prepend(site)
    return tmp_path / "requirements.txt"


@pytest.mark.parametrize(
    "text",
    [
        PINNED,
        "# prices\n--index-url https://ci:${TOKEN}@index.example/simple\nrate-card==1.0  # ours\n\nRATE_BASE == 2\n",
        "rate_card==1.0 \\\n    --hash=sha256:ab \\\n    --hash=sha256:cd\n    # via us\nrate_base==2.0 \\\n",
        PINNED + 'absent==1.0; sys_platform == "none"\n',
    ],
)
def test_pinned_packages_are_accepted(file: Path, text: str) -> None:
    file.write_text(text)
    requirements.check(file)


@few_cases(1)
@pytest.mark.parametrize(
    ("text", "message"),
    [
        ("rate_base\n", ":1: this line names no exact version"),
        ("\nrate_base>=2\n", ":2: this line names no exact version"),
        ("rate_base==2.*\n", "names no exact version"),
        ("-r other.txt\n", "names no exact version"),
        ("./wheels/rate_base.whl\n", "names no exact version"),
        ("rate_base==2.1\n", "has rate_base==2.1, but this Python has 2.0"),
        ("rate_absent==1\n", "this Python has no such package"),
        ("rate_card==1.0\n", "add rate-base==2.0"),
        ("rate_card[more]==1.0\nrate_base==2.0\n", "add rate-more==VERSION"),
        ("-i https://ci:hunter2@index.example\n", "a URL has a login"),
        ("-i https://hunter2@index.example\n", "a URL has a login"),
    ],
)
def test_whatever_could_give_workers_other_versions_is_refused(file: Path, text: str, message: str) -> None:
    file.write_text(text)
    with pytest.raises(SurecountError) as refusal:
        requirements.check(file)
    said = f"{refusal.value.message} {refusal.value.hint}"
    assert message in said
    assert "hunter2" not in said


def test_the_file_travels_and_its_versions_are_rules(file: Path, tmp_path: Path) -> None:
    (meter := tmp_path / "meter.toml").write_text(METER)
    pipeline = config.load(meter)
    with pytest.raises(SurecountError, match=r"requirements\.txt cannot be read"):
        code.check_decode(meter, pipeline)

    file.write_text(PINNED)
    code.check_decode(meter, pipeline)
    first = code.users_code(meter, pipeline)
    assert code.users_files(meter, pipeline) == {"requirements.txt": file}
    assert loaded_code.code_of(pipeline.source) == first

    file.write_text(PINNED.replace("2.0", "2.1"))
    later = Rules.of(pipeline, code.users_code(meter, pipeline).digest)
    assert later.since_upgrade(Rules.of(pipeline, first.digest), "all").names == ("code",)


def test_requirements_need_a_function(tmp_path: Path) -> None:
    (meter := tmp_path / "meter.toml").write_text(METER.replace('decode = "json:loads"', ""))
    with pytest.raises(SurecountError, match="there is neither"):
        config.load(meter)
