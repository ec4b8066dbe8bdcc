"""The reasons for which a broker refuses a client, from real TLS handshakes and messages of librdkafka."""

from __future__ import annotations

import socket
import ssl
import threading
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pathlib import Path

import pytest
from confluent_kafka import KafkaError

from surecount.cluster.kafka.admin import Admin
from surecount.cluster.kafka.refusals import LoginError, connection_refusal, lacks_right, mend_of, unauthorized
from surecount.cluster.kafka.rights import Right, principal
from surecount.cluster.local import secure
from surecount.errors import SurecountError
from surecount.model.config import Kafka, Security
from tests.support.examples import full_suite_only

USER = Kafka(
    bootstrap_servers="a:1",
    security=Security(
        protocol="SASL_PLAINTEXT", mechanism="PLAIN", username="shop", password_file="/run/secrets/kafka"
    ),
)


@pytest.fixture(scope="module")
def authority(tmp_path_factory: pytest.TempPathFactory) -> Path:
    folder = tmp_path_factory.mktemp("authority")
    secure.make_authority(folder)
    secure.issue(folder, "right")
    secure.issue(folder, "other-host", hosts=("DNS:kafka.example",))
    secure.issue(folder, "expired", days=-1)
    return folder


@contextmanager
def _server(authority: Path, name: str) -> Iterator[str]:
    """A server that accepts TLS connections with a certificate, and closes them."""
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(authority / f"{name}.pem", authority / f"{name}.key")

    def serve() -> None:
        while True:
            try:
                connection, _ = listening.accept()
            except OSError:
                return
            with connection:
                try:
                    context.wrap_socket(connection, server_side=True).close()
                except OSError:
                    continue

    with socket.create_server(("127.0.0.1", 0)) as listening:
        thread = threading.Thread(target=serve, daemon=True)
        thread.start()
        try:
            yield f"127.0.0.1:{listening.getsockname()[1]}"
        finally:
            listening.shutdown(socket.SHUT_RDWR)
            thread.join(5)


@pytest.mark.parametrize(
    ("certificate", "trusted", "message"),
    [
        ("expired", "ca.pem", "certificate has expired"),
        ("other-host", "ca.pem", "not valid for '127.0.0.1'"),
        ("right", "kafka.pem", "unable to get local issuer certificate"),
    ],
)
def test_the_reason_why_a_certificate_is_not_trusted_is_found(
    authority: Path, tmp_path: Path, certificate: str, trusted: str, message: str
) -> None:
    if trusted != "ca.pem":
        secure.make_authority(tmp_path)
        (tmp_path / "ca.pem").rename(authority / trusted)
    with _server(authority, certificate) as address:
        refused = connection_refusal(*_of_tls(authority / trusted, address))
    assert refused is not None
    assert f"{address} is not trusted" in refused.message
    assert message in refused.message
    assert "kafka.security.ca_file" in refused.hint


def _of_tls(trusted: Path, address: str) -> tuple[Kafka, list[KafkaError]]:
    """A client, and the error that librdkafka reports for every failed TLS handshake."""
    kafka = Kafka(bootstrap_servers=address, security=Security(protocol="SSL", ca_file=str(trusted)))
    return kafka, [
        KafkaError(KafkaError._SSL, f"ssl://{address}/bootstrap: SSL handshake failed: verify ssl.ca.location")
    ]


@full_suite_only
def test_a_command_reports_an_expired_certificate_at_once(authority: Path) -> None:
    with _server(authority, "expired") as address:
        began = time.monotonic()
        with pytest.raises(LoginError, match="certificate has expired"):
            Admin(_of_tls(authority / "ca.pem", address)[0]).metadata()
    assert time.monotonic() - began < 8  # the second attempt alone would take 8 s


def test_a_broker_that_closes_connections_or_is_down_is_not_reported_as_untrusted(authority: Path) -> None:
    """The broker may be shutting down, so clients try again."""
    with _server(authority, "right") as address:
        assert connection_refusal(*_of_tls(authority / "ca.pem", address)) is None
    assert connection_refusal(*_of_tls(authority / "ca.pem", address)) is None


def test_a_refused_login_names_the_user_and_the_file_of_the_password() -> None:
    error = KafkaError(
        KafkaError._AUTHENTICATION,
        "sasl_plaintext://b:2/bootstrap: SASL authentication error: Authentication failed (after 3ms in state X)",
    )
    refused = connection_refusal(USER, [KafkaError(KafkaError._TRANSPORT, "x"), error])
    assert refused is not None
    assert refused.message == (
        "Kafka at b:2 refuses the login of User:shop: SASL authentication error: Authentication failed"
    )
    assert "/run/secrets/kafka" in refused.hint


def test_a_broker_that_does_not_answer_is_not_a_refusal() -> None:
    assert connection_refusal(USER, [KafkaError(KafkaError._TRANSPORT, "x"), KafkaError(KafkaError._SSL, "x")]) is None


@pytest.mark.parametrize("kind", ["TOPIC", "GROUP", "CLUSTER", "TRANSACTIONAL_ID"])
def test_a_missing_right_is_named_with_the_command_that_grants_it(kind: str) -> None:
    assert lacks_right(KafkaError(getattr(KafkaError, f"{kind}_AUTHORIZATION_FAILED")))
    right = Right("topic", "shop.results", ("Create",))
    error: SurecountError = unauthorized(USER, right, "topic 'shop.results' can't be created")
    assert error.message == (
        "topic 'shop.results' can't be created: User:shop lacks Create on topic shop.results at a:1"
    )
    assert error.hint.startswith(right.acl(USER, "User:shop"))


@pytest.mark.parametrize(
    ("kafka", "who"),
    [
        (lambda _: Kafka(), "User:ANONYMOUS"),
        (lambda _: USER, "User:shop"),
        (
            lambda base: Kafka(security=Security(protocol="SSL", cert_file=f"{base}/c.pem", key_file=f"{base}/c.key")),
            "User:(the subject of /etc/c.pem)",
        ),
    ],
)
def test_the_principal_of_a_client(kafka: Callable[[str], Kafka], who: str) -> None:
    assert principal(kafka("/etc")) == who


@pytest.mark.parametrize(
    ("cause", "mend"),
    [
        ("org.apache.kafka.common.errors.TransactionalIdAuthorizationException: refused", "surecount acls PIPELINE"),
        ("org.apache.kafka.common.errors.SaslAuthenticationException: Authentication failed", "correct kafka.security"),
        ("java.lang.IllegalStateException: x", ""),
    ],
)
def test_a_job_that_kafka_refuses_gets_a_hint(cause: str, mend: str) -> None:
    assert mend in mend_of(cause)
    assert bool(mend_of(cause)) == bool(mend)
