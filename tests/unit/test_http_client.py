"""Requests that carry a secret: whom they trust, what they add, and how much they read."""

import ssl
import threading
from contextlib import contextmanager, suppress
from http.server import BaseHTTPRequestHandler, HTTPServer

import pytest

from surecount._util.http_client import exchange
from surecount.cluster.local import secure
from tests.support.examples import full_suite_only

NOBODY = "http://127.0.0.1:1"


@pytest.fixture(autouse=True)
def no_proxies(monkeypatch):
    for name in ("http_proxy", "https_proxy", "all_proxy", "no_proxy"):
        monkeypatch.delenv(name, raising=False)
        monkeypatch.delenv(name.upper(), raising=False)


@contextmanager
def serving(status=200, chunks=(b"ok",), tls=None):
    """Yield the URL of a server, and the list of its requests."""
    asked = []

    class Handler(BaseHTTPRequestHandler):
        def do_GET(self):
            asked.append(self)
            self.send_response(status)
            self.send_header("Location", "/elsewhere")
            self.end_headers()
            with suppress(OSError):  # the client has given up
                for chunk in chunks:
                    self.wfile.write(chunk)

    with HTTPServer(("127.0.0.1", 0), Handler) as server:
        if tls is not None:
            server.socket = tls.wrap_socket(server.socket, server_side=True)
        threading.Thread(target=server.serve_forever, args=[0.01]).start()
        try:
            yield f"http{'s' if tls else ''}://127.0.0.1:{server.server_port}", asked
        finally:
            server.shutdown()


def get(url, headers=None, tls=None, timeout_s=30, max_bytes=100):
    return exchange(url, headers or {}, None, tls, timeout_s, max_bytes)


@pytest.mark.parametrize("authorization", [None, "Bearer t0ken"])
def test_no_login_comes_from_netrc(tmp_path, monkeypatch, authorization):
    (tmp_path / "netrc").write_text("default login other password s3cret\n")
    monkeypatch.setenv("NETRC", str(tmp_path / "netrc"))
    with serving() as (url, asked):
        assert get(url, authorization and {"Authorization": authorization}) == (200, b"ok")
    assert asked[0].headers["Authorization"] == authorization


@pytest.mark.parametrize("status", [200, 307])
def test_an_endless_answer_ends_at_the_limit_and_no_redirect_is_followed(status):
    with serving(status, iter(lambda: b"x" * 1_000, None)) as (url, asked):
        assert get(url) == (status, b"")
    assert len(asked) == 1


def test_an_answer_that_trickles_ends_at_the_deadline():
    with serving(chunks=iter(lambda: b"x", None)) as (url, _), pytest.raises(TimeoutError):
        get(url, timeout_s=0.1, max_bytes=1 << 40)


def test_the_proxy_of_the_scheme_is_used_unless_the_host_is_excepted(monkeypatch):
    with serving() as (url, asked):
        monkeypatch.setenv("all_proxy", NOBODY)
        get(f"{url}/direct")
        monkeypatch.setenv("http_proxy", url)
        get(f"{NOBODY}/proxied")
        monkeypatch.setenv("no_proxy", "127.0.0.1")
        get(f"{url}/excepted")
    assert [request.path for request in asked] == ["/direct", f"{NOBODY}/proxied", "/excepted"]


@pytest.mark.parametrize(
    ("proxy", "token"),
    [("", "s3cret\n"), ("", "s3cret€"), ("http://ada:s3cret@127.0.0.1:1", "t"), ("http://ada:s3cret@127.0.0.1:x", "t")],
)
def test_an_error_quotes_no_secret(monkeypatch, proxy, token):
    monkeypatch.setenv("http_proxy", proxy)
    with serving() as (url, _), pytest.raises(OSError) as raised:
        get(url, {"Authorization": f"Bearer {token}"})
    assert "s3cret" not in repr(raised.value)
    assert raised.value.strerror and raised.value.__context__ is None


@full_suite_only
def test_only_the_authorities_of_the_context_are_trusted(tmp_path, monkeypatch, pem):
    secure.make_authority(tmp_path)
    secure.issue(tmp_path, "server")
    secure.issue(tmp_path, "other", ["DNS:other.example"])
    authority = str(tmp_path / "ca.pem")
    monkeypatch.setattr("requests.adapters.DEFAULT_CA_BUNDLE_PATH", authority)
    monkeypatch.setenv("SSL_CERT_FILE", authority)

    def as_server(name):
        tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        tls.load_cert_chain(tmp_path / f"{name}.pem", tmp_path / f"{name}.key")
        return serving(tls=tls)

    with as_server("server") as (url, _):
        assert get(url, tls=ssl.create_default_context()) == (200, b"ok")
        with pytest.raises(ssl.SSLCertVerificationError):
            get(url, tls=ssl.create_default_context(cafile=pem / "one.pem"))
    with as_server("other") as (url, _), pytest.raises(ssl.SSLCertVerificationError, match="mismatch"):
        get(url, tls=ssl.create_default_context())
