"""Find out why a token server gives no token.

librdkafka gets its tokens itself. If that fails, it reports neither the server's address nor the HTTP status. So this
module repeats its request. ``TokenServer.java`` sends the same one for the jobs.
"""

from __future__ import annotations

import json
import ssl
from base64 import b64encode, urlsafe_b64decode
from dataclasses import dataclass
from typing import Any
from urllib.parse import quote_plus, urlencode

from surecount._util.foreign_text import visible
from surecount._util.tls import client_context
from surecount.cluster.kafka.security import for_librdkafka, password
from surecount.model.config import Kafka

_TIMEOUT_S = 5.0
_MAX_ANSWER_BYTES = 1 << 20
_MAX_REASON = 300
_OF_CLIENT = "sasl.oauthbearer."
_MAKE_REACHABLE = "start the token server, or correct kafka.security.token_url"


@dataclass(frozen=True)
class Problem:
    """Why there is no token, and what to do. If it ``may_pass``, the server is down or overloaded."""

    message: str
    hint: str
    may_pass: bool = False


def token_problem(kafka: Kafka) -> Problem | None:
    """Ask for a token. Returns None if the server gives a usable one, or if the cluster needs none.

    The result contains neither the secret nor a token.
    """
    security = kafka.security
    if security is None or not security.token_url:
        return None
    config, server = for_librdkafka(kafka), f"the token server at {security.token_url}"
    try:
        status, answer = _post(config)
    except ssl.SSLCertVerificationError as error:
        return Problem(
            f"{server} is not trusted: {error.verify_message.rstrip('.')}",
            "kafka.security.token_ca_file must hold the certificate of the authority that signed the server's",
        )
    except OSError as error:
        why = error.strerror or type(error).__name__
        return Problem(f"{server} does not answer: {why}", _MAKE_REACHABLE, may_pass=True)
    if status == 200:
        if _has_claims(answer.get("access_token")):
            return None
        return Problem(
            f"{server} gives no JWT with the claims exp and sub",
            "kafka.security.token_url must be the token endpoint, and its access tokens must be JWTs",
        )
    said = ": ".join(text for name in ("error", "error_description") if isinstance(text := answer.get(name), str))
    said = visible(said.replace(config[f"{_OF_CLIENT}client.secret"], "***").replace(password(security), "***"))[
        :_MAX_REASON
    ]
    reason = f"HTTP {status}{f' ({said})' if said else ''}"
    if status >= 500 or status in (408, 429):
        return Problem(f"{server} fails: {reason}", _MAKE_REACHABLE, may_pass=True)
    secret = security.client_secret_file or security.client_secret_env
    client = f"{security.client_id}{password(security)}"
    may_need_encoding = security.client_encoding is None and quote_plus(client) != client
    return Problem(
        f"{server} refuses the client {security.client_id}: {reason}",
        f"correct kafka.security: token_url, client_id, scope, or the secret in {secret}"
        + ('; if they are right, set client_encoding = "form"' if may_need_encoding else ""),
    )


def _post(config: dict[str, str]) -> tuple[int, dict[str, Any]]:
    """The status and the JSON object of the answer."""
    from surecount._util import http_client  # requests takes long to import, and few commands get here

    client = f"{config[f'{_OF_CLIENT}client.id']}:{config[f'{_OF_CLIENT}client.secret']}"
    headers = {"Authorization": f"Basic {b64encode(client.encode()).decode()}", "Accept": "application/json"}
    headers["Content-Type"] = "application/x-www-form-urlencoded"
    form = {"grant_type": "client_credentials"}
    if scope := config.get(f"{_OF_CLIENT}scope"):
        form["scope"] = scope
    tls = client_context(config.get("https.ca.location"))
    url = config[f"{_OF_CLIENT}token.endpoint.url"]
    status, body = http_client.exchange(url, headers, urlencode(form).encode(), tls, _TIMEOUT_S, _MAX_ANSWER_BYTES)
    return status, _object(body)


def _has_claims(token: object) -> bool:
    """Whether a token has what librdkafka needs."""
    try:
        _, claims, _ = str(token).split(".")
        return {"exp", "sub"} <= _object(urlsafe_b64decode(claims + "==")).keys()
    except ValueError:
        return False


def _object(content: bytes) -> dict[str, Any]:
    try:
        value = json.loads(content)
    except ValueError:
        return {}
    return value if isinstance(value, dict) else {}
