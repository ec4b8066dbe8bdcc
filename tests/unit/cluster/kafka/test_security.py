"""The settings that `[kafka.security]` gives to Java clients and to librdkafka."""

from __future__ import annotations

from argparse import Namespace
from pathlib import Path

import pytest
from hypothesis import given
from hypothesis import strategies as st

from surecount._util.credentials import checked_ca_file
from surecount.cluster.kafka import clients, reader
from surecount.cluster.kafka import security as translation
from surecount.datastream import connectors
from surecount.datastream.sinks import producer_properties
from surecount.errors import SurecountError
from surecount.model.config import Kafka
from tests.support.secured import SECRET, pipeline, sasl


def test_the_java_client_gets_the_locations_of_secrets_and_no_secret(tmp_path: Path) -> None:
    (tmp_path / "password").write_text(SECRET)
    files = {"ca_file": "/ca", "cert_file": "${CREDENTIALS}/cert", "key_file": "/key"}
    kafka = pipeline(sasl(password_file=str(tmp_path / "password"), **files)).kafka
    expected = {
        "bootstrap.servers": "broker:9093",
        "security.protocol": "SASL_SSL",
        "sasl.mechanism": "SCRAM-SHA-512",
        "sasl.jaas.config": "surecount.security.SaslLogin required;",
        "sasl.login.class": "surecount.security.SaslLogin",
        "sasl.client.callback.handler.class": "surecount.security.SaslCredentials",
        "ssl.engine.factory.class": "surecount.security.PemFiles",
        "surecount.security.username": "ada",
        "surecount.security.password_file": str(tmp_path / "password"),
        **{f"surecount.security.{name}": path for name, path in files.items()},
    }
    assert translation.for_java(kafka) == expected
    secured, arguments = (
        pipeline(kafka.security),
        Namespace(bounded=False, recovery_number=0, moved=[], topic_ids={}, accepted=[]),
    )
    for properties in (
        connectors.consumer_properties(secured, secured.aggregate_job, arguments),
        producer_properties(secured),
    ):
        assert expected.items() <= properties.items()


def test_librdkafka_gets_the_password_and_the_files(tmp_path: Path, pem: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    (tmp_path / "password").write_text(SECRET + "\n")
    monkeypatch.setenv("CREDENTIALS", str(pem))
    files = {"ca_file": "${CREDENTIALS}/two.pem", "cert_file": f"{pem}/one.pem", "key_file": f"{pem}/one.key"}
    kafka = pipeline(sasl(password_file=str(tmp_path / "password"), **files)).kafka
    expected = {
        "bootstrap.servers": "broker:9093",
        "security.protocol": "SASL_SSL",
        "sasl.mechanism": "SCRAM-SHA-512",
        "sasl.username": "ada",
        "sasl.password": SECRET,
        "ssl.ca.location": f"{pem}/two.pem",
        "ssl.certificate.location": f"{pem}/one.pem",
        "ssl.key.location": f"{pem}/one.key",
    }
    # Clients are created with these properties, so librdkafka knows every name.
    assert clients.properties(kafka) == expected
    assert reader.client_config(kafka) == {"log_level": 2, **expected}
    reader.open_consumer(kafka).close()


@pytest.mark.parametrize("cert", ["one", "ec"])
def test_certificates_and_keys_that_both_clients_accept(pem: Path, cert: str) -> None:
    files = {"cert_file": f"{pem}/{cert}.pem", "key_file": f"{pem}/{cert}.key"}
    assert clients.properties(pipeline({"protocol": "SSL", **files}).kafka)["ssl.key.location"] == f"{pem}/{cert}.key"


@pytest.mark.parametrize(
    ("files", "message", "mend"),
    [
        ({"key_file": "pkcs1.key"}, "pkcs1.key is a RSA PRIVATE KEY (PKCS#1", "openssl pkcs8 -topk8 -nocrypt -in "),
        ({"key_file": "sec1.key"}, "sec1.key is a EC PRIVATE KEY (PKCS#1 or SEC 1)", "openssl pkcs8 -topk8 -nocrypt"),
        ({"key_file": "encrypted.key"}, "encrypted.key is encrypted", "openssl pkcs8 -topk8 -nocrypt"),
        ({"key_file": "old-encrypted.key"}, "encrypted.key is encrypted", "openssl pkcs8 -topk8 -nocrypt"),
        ({"key_file": "ed25519.key", "cert_file": "ed25519.pem"}, "is neither an RSA nor an EC key", "no other"),
        ({"key_file": "both.key"}, "both.key holds 2 private keys", "one"),
        ({"key_file": "one.pem"}, "one.pem holds 0 private keys", "one"),
        ({"key_file": "broken.key"}, "broken.key is not valid PEM", "openssl"),
        ({"key_file": "two.key"}, "belong to different keys", "certificate first"),
        ({"cert_file": "empty"}, "do not load", "certificate first"),
        ({"ca_file": "empty"}, "empty holds no certificates in PEM", "openssl x509"),
        ({"ca_file": "one.key"}, "one.key holds no certificates in PEM", "openssl x509"),
        ({"ca_file": "none"}, "none cannot be read: No such file", "needed on this machine"),
        ({"cert_file": "none"}, "none cannot be read: No such file", "needed on this machine"),
        ({"key_file": "none"}, "none cannot be read: No such file", "needed on this machine"),
        ({"ca_file": ""}, "cannot be read: Is a directory", "needed on this machine"),
    ],
)
def test_files_that_one_of_the_clients_cannot_use_are_refused(
    pem: Path, files: dict[str, str], message: str, mend: str
) -> None:
    given = {"cert_file": "one.pem", "key_file": "one.key", **files}
    shop = pipeline({"protocol": "SSL", **{name: f"{pem}/{file}" for name, file in given.items()}})
    with pytest.raises(SurecountError) as caught:
        clients.properties(shop.kafka)
    assert message in caught.value.message
    assert mend in caught.value.hint


@pytest.mark.parametrize(
    ("content", "message"),
    [
        (b"", "is empty"),
        (b"\n", "is empty"),
        (b"\r\n", "is empty"),
        (SECRET.encode() + b"\n\n", "holds more than one line"),
        (b"user\n" + SECRET.encode(), "holds more than one line"),
        (SECRET.encode() + b"\r", "holds more than one line"),
        (SECRET.encode() + b"\0", "holds more than one line"),
        (SECRET.encode() + b"\xff", "is not UTF-8"),
        (b"\xef\xbb\xbf" + SECRET.encode(), "begins with a byte order mark"),
        (None, "cannot be read: No such file"),
    ],
)
def test_files_without_a_valid_password_are_refused(tmp_path: Path, content: bytes | None, message: str) -> None:
    file = tmp_path / "password"
    if content is not None:
        file.write_bytes(content)
    with pytest.raises(SurecountError) as caught:
        clients.properties(pipeline(sasl(password_file=str(file))).kafka)
    assert f"security.password_file {file} {message}" in caught.value.message
    error: BaseException | None = caught.value
    while error is not None:
        assert SECRET not in repr(error)
        assert SECRET not in str(error)
        error = error.__cause__ or error.__context__


@given(
    text=st.text(st.characters(exclude_characters="\r\n\0", codec="utf-8"), min_size=1),
    end=st.sampled_from(["", "\n", "\r\n"]),
)
def test_any_other_line_is_a_password(tmp_path_factory: pytest.TempPathFactory, text: str, end: str) -> None:
    file = tmp_path_factory.getbasetemp() / "any"
    file.write_bytes((text + end).encode())
    kafka = pipeline(sasl(password_file=str(file))).kafka
    if text.startswith("\ufeff"):
        with pytest.raises(SurecountError, match="byte order mark"):
            translation.for_librdkafka(kafka)
    else:
        assert translation.for_librdkafka(kafka)["sasl.password"] == text
    assert text not in translation.for_java(kafka).values()


@pytest.mark.parametrize(
    ("value", "message"),
    [
        (None, "is not set"),
        ("", "is not set"),
        ("a\nb", "not a single line"),
        ("geheim€", "not a single line of ASCII"),
    ],
)
def test_a_variable_without_a_valid_password_is_refused(
    monkeypatch: pytest.MonkeyPatch, value: str | None, message: str
) -> None:
    if value is not None:
        monkeypatch.setenv("SHOP_PASSWORD", value)
    with pytest.raises(SurecountError, match=message):
        clients.properties(pipeline(sasl(password_file=None, password_env="SHOP_PASSWORD")).kafka)


def test_a_password_comes_from_a_variable(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("SHOP_PASSWORD", "a \"b\\c${d}';")
    kafka = pipeline(sasl(password_file=None, password_env="SHOP_PASSWORD")).kafka
    assert clients.properties(kafka)["sasl.password"] == "a \"b\\c${d}';"
    assert translation.for_java(kafka)["surecount.security.password_env"] == "SHOP_PASSWORD"


def test_a_path_may_begin_with_a_variable_that_has_to_be_set(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> None:
    kafka = pipeline(sasl(password_file="${SHOP_SECRETS}/password")).kafka
    with pytest.raises(SurecountError, match="the environment variable SHOP_SECRETS is not set"):
        clients.properties(kafka)
    monkeypatch.setenv("SHOP_SECRETS", str(tmp_path))
    (tmp_path / "password").write_text(SECRET)
    assert clients.properties(kafka)["sasl.password"] == SECRET
    assert translation.for_java(kafka)["surecount.security.password_file"] == "${SHOP_SECRETS}/password"


def test_readable_password_files_and_unencrypted_logins_cause_warnings(tmp_path: Path) -> None:
    file = tmp_path / "password"
    file.write_text(SECRET)
    file.chmod(0o604)
    [readable, unencrypted] = translation.check(
        pipeline(sasl(protocol="SASL_PLAINTEXT", mechanism="PLAIN", password_file=str(file)))
    )
    assert f"every user of this machine can read security.password_file {file}; `chmod o= {file}`" in readable
    assert "sends the password over the network unencrypted" in unencrypted
    file.chmod(0o640)
    assert translation.check(pipeline(sasl(password_file=str(file)))) == []
    assert translation.check(pipeline(None)) == []


def test_without_security_clients_have_only_the_properties() -> None:
    kafka = Kafka(bootstrap_servers="one:1", properties={"client.id": "me"})
    expected = {"bootstrap.servers": "one:1", "client.id": "me"}
    assert translation.for_java(kafka) == translation.for_librdkafka(kafka) == expected


def test_a_file_of_authorities_is_checked_again_when_it_changes(pem, tmp_path):
    file = tmp_path / "ca.pem"
    file.write_bytes((pem / "one.pem").read_bytes())
    assert checked_ca_file(str(file), "ca_file") == file
    file.write_text("half a fi")
    with pytest.raises(SurecountError, match="holds no certificates"):
        checked_ca_file(str(file), "ca_file")
