"""``python -m benchmarks``. Its commands import much, so an interrupt until then ends the process at once."""

from __future__ import annotations

from surecount.cli.console import ending_at_once, run

if __name__ == "__main__":
    with ending_at_once():
        from benchmarks.commands import app
    run(app)
