"""Turn a user's file into text. It is UTF-8, unless a byte order mark or the user says otherwise."""

from __future__ import annotations

import codecs
import re
from pathlib import Path

# The mark of UTF-32 begins like that of UTF-16, so it comes first.
_MARKS = {
    "utf-32": (codecs.BOM_UTF32_LE, codecs.BOM_UTF32_BE),
    "utf-16": (codecs.BOM_UTF16_LE, codecs.BOM_UTF16_BE),
    "utf-8-sig": (codecs.BOM_UTF8,),
}
_ZEROS_BETWEEN_LETTERS = re.compile(rb"\x00{0,3}([\t-~]\x00{1,3}){2}")

SAVE_AS_UTF8 = "save it as UTF-8"


def encoding_of(head: bytes, named: str | None = None) -> str | None:
    """Return the codec of a file that begins with ``head``: that of its byte order mark, or else the ``named`` one.

    Raises UnicodeError for UTF-16 or UTF-32 in an unknown byte order. As UTF-8, it would be valid and wrong.
    """
    for encoding, marks in _MARKS.items():
        if head.startswith(marks):
            return encoding
    names_byte_order = named is not None and named.endswith(("-le", "-be"))
    if _ZEROS_BETWEEN_LETTERS.match(head) and not names_byte_order:
        raise UnicodeError("it has zeros between its letters, like UTF-16 or UTF-32 without a byte order mark")
    return named


def read(path: Path) -> str:
    """Return the text of a file, with a line feed for each line end. Raises OSError and UnicodeError."""
    return re.sub("\r\n?", "\n", decode(path.read_bytes()))


def decode(content: bytes) -> str:
    """Return the text of a whole file, without its byte order mark.

    Raises UnicodeError. Its message has no part of the content, which may be a secret.
    """
    encoding = encoding_of(content) or "utf-8"
    try:
        return content.decode(encoding)
    except UnicodeDecodeError as error:
        line = error.object.count(b"\n", 0, error.start) + 1
    raise UnicodeError(f"line {line:,} is not {encoding.removesuffix('-sig').upper()}")
