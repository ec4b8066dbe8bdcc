"""Turn the PEM files of ``--ca``, ``--cert`` and ``--key`` into PKCS #12 keystores, for Flink's command line.

Their password stands beside them, in Flink's settings. So only the folder's permissions protect the key.
"""

from __future__ import annotations

import os
import secrets
from pathlib import Path
from typing import Any

from cryptography import x509
from cryptography.exceptions import UnsupportedAlgorithm
from cryptography.hazmat.primitives.serialization import BestAvailableEncryption, load_pem_private_key, pkcs12
from requests.utils import DEFAULT_CA_BUNDLE_PATH

from surecount._util.x509 import certificates_in
from surecount.cluster.flink.rest_tls import RestTls
from surecount.errors import SurecountError


def write(tls: RestTls, folder: Path) -> dict[str, str]:
    """Write the stores into ``folder``, and return Flink's settings for them. Raises SurecountError."""
    password = secrets.token_hex(16)
    # The authorities that requests trusts, which makes all other calls.
    trusted = tls.ca or os.environ.get("REQUESTS_CA_BUNDLE") or os.environ.get("CURL_CA_BUNDLE")
    truststore = _truststore(trusted or DEFAULT_CA_BUNDLE_PATH, password)
    settings = {"enabled": "true", **_save(folder, "truststore", truststore, password)}
    if tls.cert is not None:
        keystore = _keystore(tls.cert, tls.key or tls.cert, password)
        settings |= {"authentication-enabled": "true", "key-password": password}
        settings |= _save(folder, "keystore", keystore, password)
    return {f"security.ssl.rest.{key}": value for key, value in settings.items()}


def _truststore(ca_file: str, password: str) -> bytes:
    authorities = _certificates("--ca", ca_file)
    entries = [pkcs12.PKCS12Certificate(authority, b"ca%d" % number) for number, authority in enumerate(authorities)]
    return pkcs12.serialize_java_truststore(entries, BestAvailableEncryption(password.encode()))


def _keystore(cert_file: str, key_file: str, password: str) -> bytes:
    own, *issuers = _certificates("--cert", cert_file)
    encryption = BestAvailableEncryption(password.encode())
    try:
        key: Any = load_pem_private_key(Path(key_file).read_bytes(), password=None)
        return pkcs12.serialize_key_and_certificates(b"client", key, own, issuers, encryption)
    except (OSError, ValueError, TypeError, UnsupportedAlgorithm) as error:
        raise SurecountError(
            f"{key_file} has no private key for the certificate in {cert_file}",
            "give the certificate's key with --key, as a PEM file without a passphrase",
        ) from error


def _certificates(option: str, path: str) -> list[x509.Certificate]:
    hint = f"give a PEM file with {option}"
    try:
        return certificates_in(Path(path).read_bytes())
    except OSError as error:
        raise SurecountError(f"{option} {path} cannot be read: {error.strerror}", hint) from error
    except ValueError as error:
        raise SurecountError(f"{option} {path} has no certificate, or a damaged one", hint) from error


def _save(folder: Path, kind: str, content: bytes, password: str) -> dict[str, str]:
    file = folder / f"{kind}.p12"
    file.touch(0o600)
    file.write_bytes(content)
    return {kind: str(file), f"{kind}-password": password, f"{kind}-type": "PKCS12"}
