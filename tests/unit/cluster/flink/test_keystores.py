"""Java reads the keystores that are made from PEM files."""

from __future__ import annotations

import subprocess
from pathlib import Path

import pytest

from surecount.cluster.flink import keystores
from surecount.cluster.flink.rest_tls import RestTls
from surecount.cluster.local.prerequisites import find_java
from surecount.errors import SurecountError
from tests.support.examples import few_cases, full_suite_only

_SIGN = """
import java.io.File;
import java.security.*;

class Sign {
    public static void main(String[] words) throws Exception {
        for (int i = 0; i < words.length; i += 2) {
            char[] password = words[i + 1].toCharArray();
            KeyStore keys = KeyStore.getInstance(new File(words[i], "keystore.p12"), password);
            PrivateKey key = (PrivateKey) keys.getKey("client", password);
            Signature signature = Signature.getInstance(key.getAlgorithm().equals("EC") ? "SHA256withECDSA" : "SHA256withRSA");
            signature.initSign(key);
            byte[] signed = signature.sign();
            signature.initVerify(keys.getCertificate("client"));
            int trusted = KeyStore.getInstance(new File(words[i], "truststore.p12"), password).size();
            System.out.println(signature.verify(signed) + " " + trusted);
        }
    }
}
"""  # noqa: E501
_KEYS = {"one.key": "one.pem", "pkcs1.key": "one.pem", "ec.key": "ec.pem", "sec1.key": "ec.pem"}


@full_suite_only
def test_java_signs_with_keys_of_each_format_and_trusts_each_authority(pem: Path, tmp_path: Path) -> None:
    (authorities := tmp_path / "ca.pem").write_bytes((pem / "one.pem").read_bytes() + (pem / "two.pem").read_bytes())
    (program := tmp_path / "Sign.java").write_text(_SIGN)
    words = []
    for key, certificate in _KEYS.items():
        (folder := tmp_path / key).mkdir()
        settings = keystores.write(RestTls(str(authorities), str(pem / certificate), str(pem / key)), folder)
        words += [str(folder), settings["security.ssl.rest.key-password"]]
        assert (folder / "keystore.p12").stat().st_mode & 0o077 == 0
    done = subprocess.run([find_java(), program, *words], capture_output=True, text=True, check=False)
    assert done.stdout.splitlines() == ["true 2"] * len(_KEYS), done.stderr


@pytest.mark.filterwarnings("error")
def test_without_files_the_usual_authorities_are_trusted_and_no_certificate_is_shown(tmp_path: Path) -> None:
    assert "security.ssl.rest.authentication-enabled" not in keystores.write(RestTls(), tmp_path)
    assert [file.name for file in tmp_path.iterdir()] == ["truststore.p12"]


@few_cases(1)
@pytest.mark.parametrize(
    ("files", "why"),
    [
        (("empty",), "--ca .* has no certificate"),
        (("one.pem", "one.pem"), "has no private key"),
        (("one.pem", "one.pem", "two.key"), "two.key has no private key for the certificate in .*one.pem"),
    ],
)
def test_a_file_without_the_expected_content_is_named(
    pem: Path, tmp_path: Path, files: tuple[str, ...], why: str
) -> None:
    with pytest.raises(SurecountError, match=why):
        keystores.write(RestTls(*(str(pem / name) for name in files)), tmp_path)
