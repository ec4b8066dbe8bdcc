"""Print notes and warnings on standard error."""

from surecount.cli.console import err


def print_note(note: str) -> None:
    """Print a note as one line."""
    err.print(f"note: {note}", style="yellow", soft_wrap=True)


def print_wrapped_note(note: str) -> None:
    """The same, in lines of the console's width."""
    err.print(f"note: {note}", style="yellow")


def print_warning(warning: str) -> None:
    """Print a warning as one line."""
    err.print(f"warning: {warning}", style="yellow", soft_wrap=True)
