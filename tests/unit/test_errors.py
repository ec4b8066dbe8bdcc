"""The error that users see."""

from __future__ import annotations

import pickle

from surecount.errors import SurecountError


class SpecialError(SurecountError):
    pass


def test_the_hint_has_its_own_line() -> None:
    assert (str(SurecountError("wrong")), str(SurecountError("wrong", "mend"))) == ("wrong", "wrong\n  → mend")


def test_another_message_keeps_class_hint_and_exit_code_and_leaves_the_original() -> None:
    error = SpecialError("first", "mend", exit_code=1)
    other = error.saying("second")
    assert (type(other), str(other), other.exit_code) == (SpecialError, "second\n  → mend", 1)
    assert error.message == "first"


def test_an_error_from_another_process_keeps_hint_and_exit_code() -> None:
    error = pickle.loads(pickle.dumps(SurecountError("wrong", "mend", exit_code=1)))
    assert (error.message, error.hint, error.exit_code) == ("wrong", "mend", 1)
