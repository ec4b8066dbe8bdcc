"""The other end of ``Sandbox.call``."""

import importlib
import json
import sys

from tests.hosts import network

host, module, function, arguments = sys.argv[1:]
if host:
    network.enter(host)  # before an import starts a thread, which would stay outside
try:
    getattr(importlib.import_module(module), function)(*json.loads(arguments))
except Exception as error:
    (network.CONTROL / "failure").write_text(f"{function}: {type(error).__name__}: {error}")
    raise
