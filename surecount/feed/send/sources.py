"""Open an input of any form for sending, after making sure that all of it can be read."""

from __future__ import annotations

import os
from collections.abc import Callable, Iterator
from contextlib import ExitStack, closing, contextmanager
from dataclasses import dataclass
from itertools import chain

from surecount.feed.send.content import Content
from surecount.feed.send.converted_copy import ConvertedCopy
from surecount.feed.send.forms import Expected, Form, are_plain_lines, copied, detected, naming
from surecount.feed.send.lines import Converted, Input
from surecount.feed.send.reading import LONGEST, SAMPLE_BYTES, Reading

OnStep = Callable[[str], None]
"""Called with a line for the user, before a step that may take long."""

_LARGE_BYTES = 16 << 20


def no_step(_step: str) -> None:
    """Ignore a step."""


@dataclass(frozen=True)
class Source:
    """The lines to send. If they are converted, the format and the description of the file."""

    input: Input | Converted
    converted_from: str | None = None
    description: str = ""
    tally: dict[str, int] | None = None
    """The number of a table's lines of each kind."""
    warnings: tuple[str, ...] = ()
    """About what an option makes of a table."""
    content: Content | None = None
    """All its records. None for lines that are sent as they arrive, which can be read only once."""
    convert: Callable[[], Iterator[list[bytes]]] | None = None

    def from_start(self) -> Input | Converted:
        """Return the input for another pass. One without ``content`` continues where it is."""
        if isinstance(self.input, Converted) and self.convert is not None:
            return Converted(self.input.name, self.convert(), self.input.size)
        if isinstance(self.input, Input) and self.content is not None:
            os.lseek(self.input.fd, 0, os.SEEK_SET)
        return self.input


@contextmanager
def form_of(raw: Input, reading: Reading, expected: Expected) -> Iterator[tuple[Form, Input]]:
    """Tell the form of an input; also yield the input as a file. Standard input is copied to a temporary one."""
    with ExitStack() as stack:
        if raw.size is None:
            file = stack.enter_context(copied(raw.name, raw.blocks()))
            raw = Input(raw.name, file.fileno(), file.tell())
        else:
            file = stack.enter_context(open(raw.fd, "rb", closefd=False))
        yield stack.enter_context(detected(file, raw.name, reading, expected)), raw


@contextmanager
def checked(raw: Input, reading: Reading, expected: Expected, on_step: OnStep = no_step) -> Iterator[Source]:
    """Yield the lines of an input. Raises SurecountError if any part of it cannot be read, or not without a doubt.

    A file is read once to its end, before its lines are. A broken one of its plain lines becomes a reject.
    """
    if raw.size is None:
        with naming(raw.name):
            is_plain = raw.peek(lambda head: are_plain_lines(head, reading, expected), SAMPLE_BYTES)
        if is_plain:
            yield Source(raw)
            return
        on_step(f"reading {raw.name} to its end before anything is sent; only plain lines are sent as they arrive")
    with form_of(raw, reading, expected) as (form, file):
        if form.is_plain:
            form.refuse_doubts()
            os.lseek(file.fd, 0, os.SEEK_SET)
            content = Content().followed_by(form.checking_encoding(file.lines(LONGEST)))
            os.lseek(file.fd, 0, os.SEEK_SET)
            yield Source(file, warnings=_warnings(form), content=content)
            return
        if (file.size or 0) > _LARGE_BYTES:
            on_step(f"checking that all of {raw.name} can be read as {form.description}")
        with closing(ConvertedCopy(form.texts)) as copy:
            content = Content().followed_by(form.checking_encoding(chain.from_iterable(copy.first_pass())))
            form.refuse_doubts()
            tally = None if form.tally is None else {**form.tally}
            converted = Converted(raw.name, copy.batches(), copy.size)
            yield Source(converted, form.format, form.description, tally, _warnings(form), content, copy.batches)


def _warnings(form: Form) -> tuple[str, ...]:
    return tuple(f"{form.name}: {warning}" for warning in form.warnings)
