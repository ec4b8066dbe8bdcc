"""The process in which a command tries the user's functions. Here it is a fork, in which no virtual time passes."""

from __future__ import annotations

import importlib
import os
import sys
from pathlib import Path

from surecount.operate.lifecycle import trial


def ask(folder: Path, question: trial.Question, answer: Path) -> int:
    """Replaces ``trial._ask``. The child forgets the user's modules, which are in the world's ``folder``."""
    if (child := os.fork()) == 0:
        try:
            for name, module in [*sys.modules.items()]:
                if str(getattr(module, "__dict__", {}).get("__file__")).startswith(str(folder)):
                    del sys.modules[name]
            importlib.invalidate_caches()
            trial.reply(question, answer)
        finally:
            os._exit(0)
    return os.waitstatus_to_exitcode(os.waitpid(child, 0)[1])
