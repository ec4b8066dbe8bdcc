"""A usage error ends the process with exit code 2."""

from pathlib import Path

from tests.support.commands import run_command


def test_usage_errors_exit_with_code_2(tmp_path: Path) -> None:
    (tmp_path / "bad.toml").write_text('name = "bad"\n[source]\ntopics = ["x"]\nidle_after = "5"\n')
    output = run_command(tmp_path, "check", "bad.toml", expect=2)
    assert "bad.toml: source.idle_after: '5' is not a duration" in output
    assert "bad.toml: aggregate is missing" in output
    run_command(tmp_path, "nonsense", expect=2)
    shown = run_command(tmp_path, "--help")
    assert shown.index("Everyday commands") < shown.index(" deploy ") < shown.index("Try and test")
    assert "Commands" not in shown  # the title for commands without a group
