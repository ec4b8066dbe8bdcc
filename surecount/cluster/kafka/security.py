"""Derive the properties of librdkafka and of Kafka's Java client from ``[kafka]``.

Flink stores the Java client's properties in job graphs and prints them in logs. So they hold no secrets, only the names
of files and variables. Classes in our jar (``java/src/main/java/surecount``) read the secrets on Flink's machines, by
the same rules as this module does for librdkafka.
"""

from __future__ import annotations

import json
import re
import ssl
import stat
from base64 import b64decode
from collections.abc import Callable, Iterator
from pathlib import Path
from urllib.parse import quote_plus

from surecount._util import credentials
from surecount.errors import SurecountError
from surecount.model.config import Kafka, Pipeline, Security

# Kafka's client insists on the name of a login module. SaslLogin.java loads none.
_JAAS = "surecount.security.SaslLogin required;"
TOKEN_COMMAND = "sasl.oauthbearer.config"
"""The property that librdkafka keeps for a callback. It has ``token_command`` and ``extensions`` as a JSON object."""
_CONVERT = "the Java client takes PKCS#8 without a passphrase: openssl pkcs8 -topk8 -nocrypt -in {} -out NEW_FILE"
# Key types in PKCS#8 that Kafka's Java client supports: RSA, EC, DSA.
_KEY_TYPES = (
    bytes.fromhex("06092a864886f70d010101"),
    bytes.fromhex("06072a8648ce3d0201"),
    bytes.fromhex("06072a8648ce380401"),
)


def for_java(kafka: Kafka) -> dict[str, str]:
    """Properties for the Java client in Flink's Kafka connector, without the secrets of ``kafka.security``."""
    found = {"bootstrap.servers": kafka.bootstrap_servers, **kafka.properties}
    security = kafka.security
    if security is None:
        return found
    found["security.protocol"] = security.protocol
    if security.uses_sasl:
        handler = "TokenCredentials" if security.uses_tokens else "SaslCredentials"
        found |= {
            "sasl.mechanism": security.mechanism or "",
            "sasl.jaas.config": _JAAS,
            "sasl.login.class": "surecount.security.SaslLogin",
            "sasl.client.callback.handler.class": f"surecount.security.{handler}",
        }
    if security.ca_file or security.cert_file:
        found["ssl.engine.factory.class"] = "surecount.security.PemFiles"
    references = security.model_dump(exclude={"protocol", "mechanism"}, exclude_none=True)
    if security.extensions:
        references["extensions"] = _extensions(security)
    if security.token_command:
        references["token_command"] = json.dumps(security.token_command)
    return found | {f"surecount.security.{name}": value for name, value in references.items()}


def for_librdkafka(kafka: Kafka) -> dict[str, str]:
    """Properties for a confluent-kafka client in this process. They hold secrets: never log or store them.

    Raises SurecountError if a file or variable is missing or unreadable, or if one of the two clients cannot use it.
    """
    found = {"bootstrap.servers": kafka.bootstrap_servers, **kafka.properties}
    security = kafka.security
    if security is None:
        return found
    found["security.protocol"] = security.protocol
    if security.token_command:
        found["sasl.mechanism"] = "OAUTHBEARER"
        found[TOKEN_COMMAND] = json.dumps({"command": security.token_command, "extensions": security.extensions})
    elif security.uses_tokens:
        found |= _token_properties(security)
    elif security.uses_sasl:
        found["sasl.mechanism"] = security.mechanism or ""
        found["sasl.username"] = security.username or ""
        found["sasl.password"] = password(security)
    if security.ca_file is not None:
        found["ssl.ca.location"] = str(credentials.checked_ca_file(security.ca_file, "security.ca_file"))
    if security.cert_file is not None and security.key_file is not None:
        certificate, key = _checked_key_pair(security.cert_file, security.key_file)
        found |= {"ssl.certificate.location": str(certificate), "ssl.key.location": str(key)}
    return found


def _token_properties(security: Security) -> dict[str, str]:
    """With these, a thread of each client gets and renews its tokens, also if nobody polls the client."""
    ca_file = security.token_ca_file
    encoded: Callable[[str], str] = quote_plus if security.client_encoding == "form" else str
    properties = {
        "sasl.mechanism": "OAUTHBEARER",
        "sasl.oauthbearer.method": "oidc",
        "sasl.oauthbearer.token.endpoint.url": security.token_url,
        "sasl.oauthbearer.client.id": encoded(security.client_id or ""),
        "sasl.oauthbearer.client.secret": encoded(password(security)),
        "sasl.oauthbearer.scope": security.scope,
        "sasl.oauthbearer.extensions": _extensions(security),
        "https.ca.location": ca_file and str(credentials.checked_ca_file(ca_file, "security.token_ca_file")),
    }
    return {name: value for name, value in properties.items() if value}


def _extensions(security: Security) -> str:
    return ",".join(f"{name}={value}" for name, value in security.extensions.items())


def password(security: Security) -> str:
    """The password or the client secret, without its line end. Errors never contain it."""
    kind = security.secret_name
    return credentials.secret("security", kind, getattr(security, f"{kind}_file"), getattr(security, f"{kind}_env"))


def check(pipeline: Pipeline) -> list[str]:
    """Check the security settings of all clusters of a pipeline, and return warnings about unsafe ones.

    Raises SurecountError if clients on this machine could not use them.
    """
    clusters = [pipeline.kafka, *(pipeline.kafka_of(p) for p in pipeline.pathways if pipeline.is_relayed(p))]
    for kafka in clusters:
        for_librdkafka(kafka)
    return [warning for kafka in clusters if kafka.security for warning in _warnings(kafka.security)]


def _warnings(security: Security) -> Iterator[str]:
    for setting in ("password_file", "client_secret_file", "key_file"):
        name = getattr(security, setting)
        if (
            name is not None
            and stat.S_IMODE(credentials.path_of(name, f"security.{setting}").stat().st_mode) & stat.S_IROTH
        ):
            yield f"every user of this machine can read security.{setting} {name}; `chmod o= {name}` prevents it"
    if security.protocol == "SASL_PLAINTEXT":
        what = {"PLAIN": "the password", "OAUTHBEARER": "the token"}.get(security.mechanism or "", "every record")
        yield f"security.protocol SASL_PLAINTEXT sends {what} over the network unencrypted; SASL_SSL does not"
    if (security.token_url or "").startswith("http:"):
        yield "security.token_url sends the client secret over the network unencrypted; an https URL does not"


def _checked_key_pair(cert_name: str, key_name: str) -> tuple[Path, Path]:
    certificate, key = (
        credentials.path_of(cert_name, "security.cert_file"),
        credentials.path_of(key_name, "security.key_file"),
    )
    credentials.read(cert_name, "security.cert_file")
    _check_key(key_name, credentials.read(key_name, "security.key_file"))
    try:
        # The key has no passphrase; the callback keeps OpenSSL from asking for one.
        ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT).load_cert_chain(certificate, key, password=lambda: b"")
    except ssl.SSLError as error:
        what = "belong to different keys" if error.reason == "KEY_VALUES_MISMATCH" else f"do not load: {error.reason}"
        raise SurecountError(
            f"security.cert_file {cert_name} and key_file {key_name} {what}",
            "cert_file holds the client's certificate first, then those that signed it, in PEM",
        ) from error
    return certificate, key


def _check_key(name: str, content: bytes) -> None:
    """Refuse keys that librdkafka accepts but the Java client does not."""
    where = f"security.key_file {name}"
    kinds = re.findall(rb"-----BEGIN ([A-Z ]*PRIVATE KEY)-----", content)
    if (number := len(kinds)) != 1:
        raise SurecountError(f"{where} holds {number} private keys in PEM", "it must hold one")
    if kinds[0] == b"ENCRYPTED PRIVATE KEY" or b"Proc-Type: 4,ENCRYPTED" in content:
        raise SurecountError(f"{where} is encrypted", _CONVERT.format(name))
    if kinds[0] != b"PRIVATE KEY":
        raise SurecountError(f"{where} is a {kinds[0].decode()} (PKCS#1 or SEC 1)", _CONVERT.format(name))
    body = content.decode("ascii", "replace").partition("-----BEGIN PRIVATE KEY-----")[2].partition("-----END")[0]
    try:
        der = b64decode("".join(body.split()), validate=True)
    except ValueError as error:
        raise SurecountError(f"{where} is not valid PEM: {error}", _CONVERT.format(name)) from error
    if not any(kind in der[:40] for kind in _KEY_TYPES):
        raise SurecountError(f"{where} is neither an RSA nor an EC key", "the Java client supports no other types")
