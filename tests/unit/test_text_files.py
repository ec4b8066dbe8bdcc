"""Each file that a user writes is read alike in each marked encoding, and refused with its cause in any other."""

from __future__ import annotations

import json
from collections.abc import Callable
from pathlib import Path

import pytest

from surecount._util import text_files
from surecount.answers.view.secret_files import secret
from surecount.cli.test import _lines
from surecount.errors import SurecountError
from surecount.feed.spool.limits import Tokens
from surecount.model import config
from surecount.operate.amend.void_request import read_ids

PIPELINE = """name = "t"  # Zoë's
[source]
topics = ["in"]
SOURCE
[[aggregate]]
name = "a"
key = []
window = "1 d"
"""
SCHEMA = {"type": "record", "name": "R", "doc": "Zoë", "fields": [{"name": "n", "type": "long"}]}


def with_schema(file: Path) -> object:
    pipeline = file.with_name("t.toml")
    pipeline.write_text(PIPELINE.replace("SOURCE", f'format = "avro"\nschema_file = "{file.name}"'), encoding="utf-8")
    return config.load(pipeline)


READERS: dict[str, tuple[str, Callable[[Path], object]]] = {
    "t.toml": (PIPELINE.replace("SOURCE", ""), config.load),
    "r.avsc": (json.dumps(SCHEMA, ensure_ascii=False, indent=1), with_schema),
    "records.jsonl": ('{"k": "Zoë"}\n', lambda file: [*map(json.loads, _lines(file))]),
    "ids.txt": ("Zoë\n007\n", read_ids),
    "password": ("Zoë\n", lambda file: secret(str(file), None)),
    "tokens": ("abc\n# of Zoë\n", lambda file: Tokens(str(file)).check(b"Bearer abc")),
}


@pytest.mark.parametrize("encoding", ["utf-8", "utf-16-le", "utf-16-be", "utf-32-le", "utf-32-be"])
@pytest.mark.parametrize("name", READERS)
def test_a_file_with_a_mark_and_the_line_ends_of_windows_is_read(tmp_path: Path, name: str, encoding: str) -> None:
    (text, read), file = READERS[name], tmp_path / name
    file.write_bytes(text.encode())
    wanted = read(file)
    file.write_bytes(("\ufeff" + text.replace("\n", "\r\n")).encode(encoding))
    assert read(file) == wanted


@pytest.mark.parametrize("encoding", ["cp1252", "utf-16-le", "utf-16-be", "utf-32-le"])
@pytest.mark.parametrize("name", READERS)
def test_another_encoding_without_a_mark_is_refused(tmp_path: Path, name: str, encoding: str) -> None:
    (text, read), file = READERS[name], tmp_path / name
    # Without letters beyond ASCII, UTF-16 is valid UTF-8.
    file.write_bytes((text if encoding == "cp1252" else text.replace("ë", "e")).encode(encoding))
    with pytest.raises(SurecountError) as refused:
        read(file)
    assert "UTF-8" in refused.value.message + refused.value.hint
    assert name in refused.value.message
    assert refused.value.exit_code == 2


def test_an_error_names_the_line_and_holds_no_content() -> None:
    with pytest.raises(UnicodeError) as refused:
        text_files.decode(b"# tokens\nhunter2\xe4\n")
    assert refused.value.args == ("line 2 is not UTF-8",)
    assert refused.value.__context__ is None
