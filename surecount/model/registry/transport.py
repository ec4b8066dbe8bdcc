"""HTTP requests to a registry: login, certificates, timeouts and size limits."""

from __future__ import annotations

import json
import ssl
from base64 import b64encode
from functools import cached_property
from typing import Any, NamedTuple

from surecount._util import credentials
from surecount._util.foreign_text import visible
from surecount._util.tls import client_context
from surecount.errors import SurecountError
from surecount.model.registry.schemas import Registry, UnavailableError

_TABLE = "source.registry"
_MEDIA_TYPE = "application/vnd.schemaregistry.v1+json"
_MAX_TIMEOUT_S = 60.0
_MAX_ANSWER_BYTES = 64 << 20
_MAX_MESSAGE = 300
_MAKE_REACHABLE = f"start the registry, or correct {_TABLE}.url"


class Answer(NamedTuple):
    """An HTTP status, and the JSON of the body; None if it is not JSON."""

    status: int
    content: Any

    @property
    def error_code(self) -> Any:
        """The registry's own code of an error. A proxy's page has none."""
        return self.content.get("error_code") if isinstance(self.content, dict) else None

    def __str__(self) -> str:
        message = self.content.get("message") if self.error_code else None
        return f"HTTP {self.status}" + (f" ({visible(str(message)[:_MAX_MESSAGE])})" if message else "")


class Transport:
    """Sends requests, from any thread. Each timeout doubles the next one, up to a minute: a slow registry will do."""

    def __init__(self, registry: Registry, timeout_s: float) -> None:
        self._registry = registry
        self._timeout_s = timeout_s
        self.name = f"the schema registry at {registry.url}"

    def ask(self, url: str, body: Any = None) -> Answer:
        """Send a GET, or with a ``body`` a POST. Raises UnavailableError without an answer or a login."""
        timeout_s = self._timeout_s
        try:
            answer = self._exchange(url, body, timeout_s)
        except SurecountError as error:  # a file or a variable of the settings
            raise UnavailableError(error.message, error.hint) from None
        except TimeoutError:
            self._timeout_s = min(2 * timeout_s, _MAX_TIMEOUT_S)
            raise UnavailableError(f"{self.name} does not answer within {timeout_s:g} s", _MAKE_REACHABLE) from None
        except OSError as error:
            self.__dict__.pop("_context", None)  # read the certificates again
            if isinstance(error, ssl.SSLCertVerificationError):
                raise UnavailableError(
                    f"{self.name} is not trusted: {error.verify_message.rstrip('.')}",
                    f"{_TABLE}.ca_file must hold the certificate of the authority that signed the registry's",
                ) from None
            raise UnavailableError(f"{self.name} does not answer: {error.strerror}", _MAKE_REACHABLE) from None
        if answer.status == 401:
            raise self.unexpected(answer)
        return answer

    def unexpected(self, answer: Answer) -> UnavailableError:
        """Return the error for an answer that is neither what was asked for nor a registry's "not found"."""
        if answer.status in (401, 403):
            who = self._registry.login or "requests without a login"
            return UnavailableError(
                f"{self.name} refuses {who}: HTTP {answer.status}",
                f"correct the login in [{_TABLE}], or let this user read schemas",
            )
        if answer.status >= 500 or answer.status in (408, 429):
            return UnavailableError(f"{self.name} fails: {answer}", "see the registry's log")
        return UnavailableError(
            f"{self.name} does not answer like a registry: {answer}",
            f"{_TABLE}.url must be the base of Confluent's API, for Apicurio with /apis/ccompat/v7",
        )

    def _exchange(self, url: str, body: Any, timeout_s: float) -> Answer:
        from surecount._util import http_client  # a worker without a registry need not import requests

        registry, headers = self._registry, {"Accept": f"{_MEDIA_TYPE}, application/json"}
        hidden = []
        if registry.username:  # read each time, so that a new password needs no restart
            password = credentials.secret(_TABLE, "password", registry.password_file, registry.password_env)
            login = b64encode(f"{registry.username}:{password}".encode()).decode()
            headers["Authorization"], hidden = f"Basic {login}", [login, password]
        elif registry.token_file or registry.token_env:
            token = credentials.secret(_TABLE, "token", registry.token_file, registry.token_env)
            headers["Authorization"], hidden = f"Bearer {token}", [token]
        if body is not None:
            headers["Content-Type"] = _MEDIA_TYPE
        content = None if body is None else json.dumps(body).encode()
        status, received = http_client.exchange(url, headers, content, self._context, timeout_s, _MAX_ANSWER_BYTES)
        answer = Answer(status, _json(received))
        if answer.error_code:  # a server may repeat what it was sent
            for text in hidden:
                answer.content["message"] = str(answer.content.get("message", "")).replace(text, "***")
        return answer

    @cached_property
    def _context(self) -> ssl.SSLContext | None:
        return _tls(self._registry) if self._registry.url.startswith("https:") else None


def _tls(registry: Registry) -> ssl.SSLContext:
    ca_file = credentials.checked_ca_file(registry.ca_file, f"{_TABLE}.ca_file") if registry.ca_file else None
    context = client_context(ca_file)
    if registry.cert_file and registry.key_file:
        certificate = credentials.path_of(registry.cert_file, f"{_TABLE}.cert_file")
        try:
            # Without a password, OpenSSL would ask for one on the terminal.
            context.load_cert_chain(certificate, credentials.path_of(registry.key_file, f"{_TABLE}.key_file"), "")
        except OSError as error:
            raise SurecountError(
                f"{_TABLE}.cert_file and key_file cannot be used: {error.strerror}",
                "they must hold a certificate and its key in PEM format, not encrypted",
            ) from error
    return context


def _json(body: bytes) -> Any:
    try:
        return json.loads(body)
    except (ValueError, RecursionError):
        return None
