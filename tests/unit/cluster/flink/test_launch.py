"""What Flink's command line gets, and what its output means."""

from __future__ import annotations

import json

import pytest

from surecount._util.places import PROJECT
from surecount.cluster.flink.launch import _error_lines, rest_address, settings_for
from surecount.model import config


@pytest.mark.parametrize(
    ("url", "address"),
    [
        ("https://flink:8443", "https://flink:8443"),
        ("https://flink", "https://flink:443"),
        ("http://127.0.0.1:8081", "127.0.0.1:8081"),
        ("http://127.0.0.1", "127.0.0.1:80"),
        ("http://flink/team/", "flink:80/team"),
        ("http://[::1]:8081", "[::1]:8081"),
    ],
)
def test_flinks_command_line_gets_a_port_and_the_scheme_of_tls(url: str, address: str) -> None:
    assert rest_address(url) == address


@pytest.mark.parametrize("file", ["shop.toml", "pathways.toml"])
def test_a_job_gets_the_pipeline_without_default_settings(file: str) -> None:
    pipeline = config.load(PROJECT / "examples" / file)
    settings = json.loads(settings_for(pipeline))
    assert config.parse(settings, file) == pipeline
    assert not {"sink", "performance", "state"} & settings.keys()


def test_the_cause_of_a_refusal_is_shown_without_stack_frames_and_warnings() -> None:
    output = (
        "WARNING: x\nProgramAbort\n" + "\tat a.B.c(B.java:1)\n" * 50 + "\nCaused by: no slot\n\t... 9 more\nSLF4J: y\n"
    )
    assert _error_lines(output) == "ProgramAbort\nCaused by: no slot"
