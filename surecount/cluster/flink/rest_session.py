"""The HTTP session of one look at Flink."""

from __future__ import annotations

from functools import cached_property
from ssl import SSLContext
from typing import Any
from urllib.parse import urlsplit

import requests
from requests.adapters import HTTPAdapter
from urllib3.util import create_urllib3_context

from surecount._util.hosts import is_this_machine
from surecount._util.tls import accepting_usual_authorities


class _Tls(HTTPAdapter):
    @cached_property
    def _context(self) -> SSLContext:
        return accepting_usual_authorities(create_urllib3_context())

    def build_connection_pool_key_attributes(self, request: Any, verify: Any, cert: Any = None) -> Any:
        host, pool = super().build_connection_pool_key_attributes(request, verify, cert)
        return host, {**pool, "ssl_context": self._context}


class LookSession(requests.Session):
    """Searches the environment for proxies once for each server. That is the dearest part of a small request."""

    def __init__(self) -> None:
        super().__init__()
        self.mount("https://", _Tls())
        self._merged: dict[object, Any] = {}

    def merge_environment_settings(self, url: Any, proxies: Any, stream: Any, verify: Any, cert: Any) -> Any:
        """The settings of a request. No request of ours has ``proxies`` of its own."""
        server = urlsplit(url)
        key = server.scheme, server.netloc, stream, verify, cert
        if key not in self._merged:
            self._merged[key] = super().merge_environment_settings(url, proxies, stream, verify, cert)
            if is_this_machine(server.hostname or ""):  # a proxy would ask its own machine
                self._merged[key]["proxies"] = {}
        return self._merged[key]
