"""``python -m tests.drills`` plays the alert drills, and writes their table."""

from __future__ import annotations

from typing import Annotated

import typer

from surecount.cli.console import run
from tests.drills.run import run as run_drills

app = typer.Typer(add_completion=False, context_settings={"help_option_names": ["-h", "--help"]})


@app.command()
def drills(
    only: Annotated[
        list[str] | None, typer.Option(metavar="ALERT", help="Play only the drill of this alert. Repeatable.")
    ] = None,
) -> None:
    """Raise each alert by its cause, and note in docs/internals/alert-drills.md when it arrives and ends."""
    run_drills(only or [])


if __name__ == "__main__":
    run(app)
