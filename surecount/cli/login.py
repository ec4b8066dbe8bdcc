"""Print the link that logs a browser in to the view's page."""

from __future__ import annotations

import sys
from pathlib import Path

from surecount.answers.view.access import login_link
from surecount.cli.console import out


def print_link(url: str, token_file: Path) -> None:
    """Print the link on a terminal only. Any other output may be a log, which must not have the token."""
    if sys.stdout.isatty():  # unlike rich's is_terminal, no variable can force this
        out.print(f"log in at {login_link(url, token_file)}", soft_wrap=True)
