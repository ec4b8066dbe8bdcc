"""Send one HTTP request that carries a secret, and read its answer within limits.

A session of ``requests`` would do too much here. It adds logins from ``.netrc``, trusts its own list of authorities,
and reads the whole body of a redirect. So this module uses only its adapter, which follows no redirect.
"""

from __future__ import annotations

import ssl
import urllib.request
from contextlib import closing
from typing import Any
from urllib.parse import urlsplit

import requests
import urllib3
from requests.adapters import HTTPAdapter

from surecount._util import clock

_CHUNK_BYTES = 64 << 10


def exchange(
    url: str, headers: dict[str, str], body: bytes | None, tls: ssl.SSLContext | None, timeout_s: float, max_bytes: int
) -> tuple[int, bytes]:
    """Send a GET, or with a ``body`` a POST. Return the answer's status and body, which is empty if it is too large.

    ``tls`` has the authorities and the client's certificate for an https URL. Without an answer, it raises
    TimeoutError, ssl.SSLCertVerificationError, or an OSError whose ``strerror`` contains no part of the request.
    """
    deadline = clock.monotonic() + timeout_s
    method = "GET" if body is None else "POST"
    try:
        request = requests.Request(method, url, headers, data=body).prepare()
        with (
            closing(_Adapter(tls)) as adapter,
            adapter.send(request, stream=True, timeout=timeout_s, proxies=_proxies(url)) as response,
        ):
            return response.status_code, _body(response, deadline, max_bytes)
    except (OSError, ValueError, urllib3.exceptions.HTTPError) as error:  # ValueError: the name of a host or a proxy
        cause = _innermost(error)
    if isinstance(cause, TimeoutError | ssl.SSLCertVerificationError):
        raise cause
    # Messages of the libraries may quote a header, or a proxy's URL with its password.
    raise OSError(None, getattr(cause, "strerror", None) or type(cause).__name__)


class _Adapter(HTTPAdapter):
    """Takes all settings of TLS from one context."""

    def __init__(self, tls: ssl.SSLContext | None) -> None:
        super().__init__()
        self._tls = tls

    def build_connection_pool_key_attributes(self, request: Any, verify: Any, cert: Any = None) -> Any:
        host, settings = super().build_connection_pool_key_attributes(request, verify, cert)
        return host, {**settings, "ssl_context": self._tls}

    def cert_verify(self, conn: Any, url: Any, verify: Any, cert: Any) -> None:
        """Add no authorities to the context, which verifies the server itself."""


def _proxies(url: str) -> dict[str, str]:
    """The proxy in ``http_proxy`` or ``https_proxy``, unless ``no_proxy`` names the host."""
    server = urlsplit(url)
    proxy = urllib.request.getproxies().get(server.scheme)
    if proxy is None or urllib.request.proxy_bypass(server.netloc):
        return {}
    return {server.scheme: proxy}


def _body(response: requests.Response, deadline: float, max_bytes: int) -> bytes:
    """Read what arrives until the deadline. A socket's timeout alone would not end an answer that trickles."""
    body = bytearray()
    while chunk := response.raw.read1(_CHUNK_BYTES):
        body += chunk
        if len(body) > max_bytes:
            return b""
        if clock.monotonic() > deadline:
            raise TimeoutError
    return bytes(body)


def _innermost(error: BaseException) -> BaseException:
    """The error that urllib3 and requests have wrapped."""
    for part in (error.__cause__, *error.args):
        if isinstance(part, BaseException):
            return _innermost(part)
    return error
