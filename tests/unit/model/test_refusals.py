"""The table of refusals, against the commands and the rules that use it."""

import re

import pytest

from surecount._util.places import PACKAGE
from surecount.cli.main import COMMANDS, load
from surecount.errors import SurecountError
from surecount.history.evidence import exact, whole
from surecount.history.periods.rows import MARKS
from surecount.model.measure_traits import TRAITS
from surecount.model.refusals import TABLE, Refusal, Spelling, check_codes, codes_of, kind_of_start, refuse
from tests.support.examples import full_suite_only


def has_accept(command):
    inner = getattr(command, "commands", {}).values()
    return any("--accept" in option.opts for option in command.params) or any(map(has_accept, inner))


@full_suite_only
def test_the_table_has_each_command_with_the_option_and_no_other():
    listed = {command.split()[0] for occasion in TABLE for command in occasion.commands}
    assert listed == {name for name in COMMANDS if has_accept(load(name))}


def test_the_table_has_the_codes_that_rules_spell_themselves():
    files = [*(PACKAGE / "operate/lifecycle").glob("*.py"), PACKAGE / "model/misfits.py"]
    spelled = set(re.findall(r'(?:Refusal|Misfit)\(\s*"(\w+)"', "".join(file.read_text() for file in files)))
    assert "buckets" in spelled
    for code in spelled | {traits.refusal for traits in TRAITS.values()}:
        assert kind_of_start(code).cure
    assert {*map(exact.code_of, MARKS), whole.TOO_OLD} <= set(codes_of("close"))


@pytest.mark.parametrize(
    ("command", "code", "said"),
    [
        ("start", "record_gone", "no such code.*records_gone"),
        ("start", "buckets", "no such code"),
        ("recount", "not_newest", "no such code.*takes_out, revives"),
        ("close", "unchecked:journal", "no such code"),
        ("start", "unchecked:journal", "no such check.*unread_records"),
    ],
)
def test_a_code_that_the_command_does_not_take_is_a_usage_error(command, code, said):
    with pytest.raises(SurecountError, match=f"(?s)--accept {code}: {said}") as refused:
        check_codes(command, [*codes_of(command), code])
    assert refused.value.exit_code == 2


def test_a_refusal_has_the_cure_of_the_table_in_the_words_of_its_launcher():
    found = [Refusal("parallelism", "too many"), Refusal("not_newest", "older", "take /snapshots/{1} with --from")]
    with pytest.raises(SurecountError) as refused:
        refuse(found, spelling=Spelling(parallelism="spec.job.parallelism", numbered={"not_newest": "not_newest@2"}))
    assert str(refused.value).splitlines() == [
        "too many",
        "  → set spec.job.parallelism to that number or less",
        "older",
        "  → take /snapshots/{1} with --from",
        "  → or --accept not_newest@2: results written after the snapshot are written again",
    ]
