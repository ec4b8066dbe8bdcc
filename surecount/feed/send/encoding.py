"""Check that the records of a file fit a pipeline's schema, before any is sent."""

from __future__ import annotations

from pathlib import Path

from surecount.cluster.kafka.line_records import BLANK
from surecount.errors import SurecountError
from surecount.feed.encoders.encoder import Encoder
from surecount.feed.encoders.parsing import MisfitError
from surecount.feed.send.forms import Expected
from surecount.feed.send.lines import opened
from surecount.feed.send.reading import LONGEST, Reading
from surecount.feed.send.sources import checked


def check_fit(file: Path, reading: Reading, expected: Expected, encoder: Encoder) -> None:
    """Raise SurecountError for the first record that cannot be written."""
    with opened(file) as raw, checked(raw, reading, expected) as source:
        for number, line in enumerate(filter(None, source.input.lines(LONGEST)), 1):
            try:
                if line.strip(BLANK):
                    encoder.body(line)
            except MisfitError as error:
                where = f"{file}, {'record' if source.converted_from else 'line'} {number:,}"
                message = f"{where} does not fit {encoder.name}: {error.message}\nsent: nothing"
                raise SurecountError(message, error.hint) from error
