"""Explain why a cluster refuses a client: a wrong password or secret, an untrusted certificate, or a missing ACL.

librdkafka retries forever and reports all three as "no broker". The errors that it passes to ``error_cb`` meanwhile
tell which one it is.
"""

from __future__ import annotations

import re
import socket
import ssl
from collections.abc import Sequence

from confluent_kafka import KafkaError

from surecount._util.tls import client_context
from surecount.cluster.kafka import token_command
from surecount.cluster.kafka.rights import Kind, Right, principal
from surecount.cluster.kafka.security import for_librdkafka
from surecount.cluster.kafka.token_server import Problem, token_problem
from surecount.errors import DeniedError, SurecountError
from surecount.model.config import Kafka

_KINDS: dict[int, Kind] = {
    KafkaError.TOPIC_AUTHORIZATION_FAILED: "topic",
    KafkaError.GROUP_AUTHORIZATION_FAILED: "group",
    KafkaError.TRANSACTIONAL_ID_AUTHORIZATION_FAILED: "transactional-id",
}
_UNAUTHORIZED = (*_KINDS, KafkaError.CLUSTER_AUTHORIZATION_FAILED)
_LOGIN_REFUSED = (KafkaError._AUTHENTICATION, KafkaError.SASL_AUTHENTICATION_FAILED)
_NO_TOKEN = re.compile("Failed to acquire SASL OAUTHBEARER token|there is no token available")
_TIMEOUT_S = 3.0
_ALL_RIGHTS = "`surecount acls PIPELINE` prints all rights that a pipeline needs"


class NoBrokerError(SurecountError):
    """No broker of the cluster answers, the cluster has no controller, or its token server or command fails."""


class RefusedError(DeniedError):
    """The cluster answers, but refuses this client. Retrying is no use."""


class LoginError(SurecountError):
    """The cluster or the token server refuses the login, or is not trusted. That may pass while secrets rotate.

    It is no DeniedError, since nothing may go on without a login as it does without one right.
    """


def error_of(problem: Problem) -> LoginError | NoBrokerError:
    """The error for a missing token. A problem that may pass counts as an outage."""
    return (NoBrokerError if problem.may_pass else LoginError)(problem.message, problem.hint)


def lacks_right(error: KafkaError | None) -> bool:
    """Whether the error means that an ACL is missing."""
    return error is not None and error.code() in _UNAUTHORIZED


def is_refused_login(error: KafkaError) -> bool:
    """Whether the error is of a login, a token or a certificate."""
    return error.code() in (*_LOGIN_REFUSED, KafkaError._SSL)


def check_allowed(kafka: Kafka, error: KafkaError | None, failure: str, rights: Sequence[Right]) -> None:
    """Raise RefusedError if ``error`` means that one of the ``rights`` is missing.

    ``rights`` are those that the failed call needs, at most one per kind. ``failure`` says what failed.
    """
    if error is not None and (kind := _KINDS.get(error.code())):
        for right in rights:
            if right.kind == kind:
                raise unauthorized(kafka, right, failure)


def unauthorized(kafka: Kafka, right: Right, failure: str) -> RefusedError:
    """The error for a missing right, with the command that grants it. ``failure`` says what failed."""
    who = principal(kafka)
    return RefusedError(
        f"{failure}: {who} lacks {right} at {kafka.bootstrap_servers}",
        f"{right.acl(kafka, who)}\n  → {_ALL_RIGHTS}",
    )


def mend_of(cause: str) -> str:
    """A hint for a job that failed because of Kafka's security; empty for other causes.

    ``cause`` is the message of the Java exception.
    """
    if "AuthorizationException" in cause:
        return f"`surecount doctor PIPELINE` names the right that the jobs' user lacks; {_ALL_RIGHTS}"
    if "the token command" in cause:
        return "run kafka.security.token_command on Flink's machines, as Flink's user; its files must be there, too"
    if "the token server at" in cause:
        return "Flink's machines must reach kafka.security.token_url, and have the client secret and token_ca_file"
    if any(name in cause for name in ("SaslAuthenticationException", "SslAuthenticationException", "SSLHandshake")):
        return "correct kafka.security, or the files that it names on Flink's machines"
    return ""


def connection_refusal(kafka: Kafka, reported: Sequence[KafkaError]) -> LoginError | NoBrokerError | None:
    """The security problem that prevents a connection; None if there is another cause.

    ``reported`` are the errors that librdkafka has passed to ``error_cb``. A token server that is down is an outage
    that may pass, so the result is then a NoBrokerError.
    """
    # Without a token, librdkafka does not even connect. It reports nothing while the token server is silent.
    lacks_token = not reported or any(_NO_TOKEN.search(error.str()) for error in reported)
    command = kafka.security.token_command if kafka.security else None
    if lacks_token and (problem := token_command.problem_of(command) if command else token_problem(kafka)):
        return error_of(problem)
    for error in reported:
        if error.code() in _LOGIN_REFUSED and not _NO_TOKEN.search(error.str()):
            if command:
                token_command.forget(command)
            return _login_refusal(kafka, error.str())
        if error.code() == KafkaError._SSL and (why := _tls_problem(kafka, error.str())):
            return LoginError(
                f"the connection to Kafka at {why}",
                "kafka.security.ca_file must hold the certificate of the authority that signed the brokers' "
                "certificates; these must be valid and name the host in kafka.bootstrap_servers",
            )
    return None


def _login_refusal(kafka: Kafka, text: str) -> LoginError:
    address, said = _address(text), re.sub(r"^\S+: | \(after .*\)$", "", text)
    security = kafka.security
    if security is None or not security.uses_sasl:
        hint = "add kafka.security to the pipeline file"
    elif security.token_command:
        hint = "the brokers must accept the tokens of kafka.security.token_command; check its arguments and credentials"
    elif security.uses_tokens:
        hint = "the brokers must accept the issuer and audience of the token; check kafka.security.scope and extensions"
    else:
        secret = security.password_file or security.password_env
        hint = f"correct kafka.security: mechanism, username, or the password in {secret}"
    return LoginError(
        f"Kafka at {':'.join(map(str, address)) if address else kafka.bootstrap_servers} refuses the login of "
        f"{principal(kafka)}: {said}",
        hint,
    )


def _tls_problem(kafka: Kafka, text: str) -> str | None:
    """The broker's address and what is wrong with its certificate; None if nothing is, as when the broker just died.

    librdkafka blames the certificate authority for every TLS error, so this repeats the handshake with Python's ssl.
    """
    address = _address(text)
    if address is None:
        return None
    config = for_librdkafka(kafka)
    context = client_context(config.get("ssl.ca.location"))
    if "ssl.certificate.location" in config:
        context.load_cert_chain(config["ssl.certificate.location"], config["ssl.key.location"])
    try:
        with (
            socket.create_connection(address, _TIMEOUT_S) as plain,
            context.wrap_socket(plain, server_hostname=address[0]),
        ):
            return None
    except ssl.SSLCertVerificationError as error:
        return f"{address[0]}:{address[1]} is not trusted: {error.verify_message.rstrip('.')}"
    except ssl.SSLError as error:
        return f"{address[0]}:{address[1]} cannot be encrypted: {error.reason or error}"
    except OSError:
        return None


def _address(text: str) -> tuple[str, int] | None:
    """Host and port of the broker in an error such as ``sasl_ssl://127.0.0.1:9093/bootstrap: …``."""
    found = re.match(r"\w+://(\[?[^/\]]+]?):(\d+)/", text)
    return (found[1].strip("[]"), int(found[2])) if found else None
