"""A token server, and a local stack whose brokers validate its tokens.

The server is mock-oauth2-server, which signs real JWTs but accepts any secret. So clients reach it through a gate that
checks the secret, and that also has TLS and can be taken down.
"""

from __future__ import annotations

import json
import os
import secrets
import ssl
import subprocess
import tempfile
import threading
from base64 import b64encode
from collections.abc import Iterator, Mapping
from contextlib import contextmanager, suppress
from dataclasses import replace
from http.client import HTTPConnection
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from types import MappingProxyType
from typing import Any
from unittest.mock import patch
from urllib.parse import quote_plus

from surecount._util.waiting import wait_until
from surecount.cluster.kafka import grants, rights
from surecount.cluster.kafka.admin import Admin
from surecount.cluster.local import ports, secure
from surecount.cluster.local.ports import HOST
from surecount.cluster.local.prerequisites import find_java
from surecount.cluster.local.secure import ADMIN, USER
from surecount.cluster.local.spec import write_private
from surecount.cluster.local.stack import Stack
from surecount.model.config import Kafka, Pipeline, Security

SCOPE = "kafka.read kafka.write"
"""Tokens for other scopes have an audience that the brokers refuse."""

_VERSION = "2.1.10"
_JARS = Path(__file__).parents[2] / ".cache" / f"mock-oauth2-server-{_VERSION}"
_POM = f"""<project>
  <modelVersion>4.0.0</modelVersion>
  <groupId>surecount</groupId><artifactId>token-server</artifactId><version>1</version>
  <dependencies><dependency>
    <groupId>no.nav.security</groupId><artifactId>mock-oauth2-server</artifactId><version>{_VERSION}</version>
  </dependency></dependencies>
</project>"""
_COPY = "org.apache.maven.plugins:maven-dependency-plugin:3.8.1:copy-dependencies"
_AUDIENCE = "kafka"
_TOKEN_PATH = "/default/token"
_OAUTH = "org.apache.kafka.common.security.oauthbearer"


class TokenServer:
    """A running token server. All clients have the same ``secret``. ``issued`` lists the tokens that it gave out.

    It also takes the ``former`` secrets. ``refused`` counts the requests with any other.
    """

    def __init__(self, folder: Path, inner_port: int) -> None:
        self.secret = f"mark{secrets.token_hex(8)}+/%"
        self.former: list[str] = []
        self.issued: list[str] = []
        self.refused = 0
        self.secret_file, self.ca_file = folder / "secret", secure.ca_file(folder)
        self.inner_port = inner_port
        self._port = ports.pick({inner_port})
        self.url = f"https://{HOST}:{self._port}{_TOKEN_PATH}"
        self.issuer = f"http://{HOST}:{inner_port}/default"
        self.jwks_url = f"{self.issuer}/jwks"
        write_private(self.secret_file, f"{self.secret}\n")
        secure.make_authority(folder)
        secure.issue(folder, "gate")
        self._tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        self._tls.load_cert_chain(folder / "gate.pem", folder / "gate.key")
        self.open()

    def client(self, stack: Stack, client_id: str, **changed: Any) -> Kafka:
        """Return the connection of ``ADMIN`` or ``USER`` to a stack. ``changed`` are other settings of security."""
        assert stack.kafka.security is not None, "start the stack with secure=True"
        settings = {
            "protocol": "SASL_SSL", "mechanism": "OAUTHBEARER", "ca_file": stack.kafka.security.ca_file,
            "token_url": self.url, "token_ca_file": str(self.ca_file), "scope": SCOPE, "client_encoding": "form",
            "client_id": client_id, "client_secret_file": str(self.secret_file),
            "extensions": {"logicalCluster": "lkc-1", "identityPoolId": "pool-1"},
        }  # fmt: skip
        return Kafka(bootstrap_servers=stack.bootstrap_servers, security=Security(**(settings | changed)))

    @contextmanager
    def down(self) -> Iterator[None]:
        """Refuse connections until the block ends."""
        self.close()
        try:
            yield
        finally:
            self.open()

    def open(self) -> None:
        self._gate = _Gate(self, self._port)
        self._gate.socket = self._tls.wrap_socket(self._gate.socket, server_side=True, do_handshake_on_connect=False)
        threading.Thread(target=self._gate.serve_forever, daemon=True).start()

    def close(self) -> None:
        self._gate.shutdown()
        self._gate.server_close()


class _Gate(ThreadingHTTPServer):
    request_queue_size = 64

    def __init__(self, tokens: TokenServer, port: int) -> None:
        super().__init__((HOST, port), _Request)
        self.tokens = tokens

    def handle_error(self, *_: Any) -> None:
        """Clients hang up if they do not trust the certificate, and when they are closed."""


class _Request(BaseHTTPRequestHandler):
    server: _Gate

    def do_POST(self) -> None:
        tokens, form = self.server.tokens, self.rfile.read(int(self.headers["Content-Length"]))
        known = [
            f"Basic {b64encode(f'{client}:{quote_plus(secret)}'.encode()).decode()}"
            for client in (ADMIN, USER)
            for secret in (tokens.secret, *tokens.former)
        ]
        if self.headers["Authorization"] in known:
            headers = {name: self.headers[name] for name in ("Authorization", "Content-Type")}
            status, content = _ask(tokens.inner_port, "POST", self.path, form, headers)
            if status == 200:
                tokens.issued.append(json.loads(content)["access_token"])
        else:
            tokens.refused += 1
            status, content = 401, b'{"error": "invalid_client"}'
        self.send_response(status)
        self.send_header("Content-Type", "application/json")
        self.send_header("Content-Length", str(len(content)))
        self.end_headers()
        self.wfile.write(content)

    def log_message(self, *_: Any) -> None:
        pass


def _ask(port: int, *request: Any) -> tuple[int, bytes]:
    connection = HTTPConnection(HOST, port, timeout=120)
    try:
        connection.request(*request)
        answer = connection.getresponse()
        return answer.status, answer.read()
    finally:
        connection.close()


@contextmanager
def token_server(folder: Path, lifetime_s: int = 3600) -> Iterator[TokenServer]:
    """Run a token server with its files in ``folder/tokens``. The subject of a token is the id of its client."""
    home, port = folder / "tokens", ports.pick(set())
    home.mkdir(parents=True)
    mappings = [
        {"requestParam": name, "match": match, "claims": {"sub": "${clientId}", "aud": [audience]}}
        for name, match, audience in (("scope", SCOPE, _AUDIENCE), ("grant_type", "*", "other"))
    ]
    issuer = {"issuerId": "default", "tokenExpiry": lifetime_s, "requestMappings": mappings}
    config = json.dumps({"httpServer": "NettyWrapper", "tokenCallbacks": [issuer]})
    main = "no.nav.security.mock.oauth2.StandaloneMockOAuth2ServerKt"
    log = home / "server.log"
    with log.open("wb") as output:
        process = subprocess.Popen(
            [find_java(), "-Xmx128m", "-XX:+UseSerialGC", "-XX:-UsePerfData", "-cp", f"{_jars()}/*", main],
            env={**os.environ, "SERVER_HOSTNAME": HOST, "SERVER_PORT": str(port), "JSON_CONFIG": config},
            cwd=home, stdin=subprocess.DEVNULL, stdout=output, stderr=subprocess.STDOUT,
        )  # fmt: skip

    def listens() -> bool:
        assert process.poll() is None, log.read_text()
        return ports.answers(port)

    try:
        wait_until(listens, 120, "the token server", seen=log.read_text)
        # The first token takes seconds, longer than a command waits.
        form = {"Content-Type": "application/x-www-form-urlencoded"}
        status, content = _ask(
            port, "POST", _TOKEN_PATH, "grant_type=client_credentials&client_id=a&client_secret=b&scope=c", form
        )
        assert status == 200, content
        tokens = TokenServer(home, port)
        try:
            yield tokens
        finally:
            tokens.close()
    finally:
        process.kill()
        process.wait()


def _jars() -> Path:
    """Return the folder with the server's jars. Maven fetches them once."""
    if not _JARS.exists():
        _JARS.parent.mkdir(exist_ok=True)
        with tempfile.TemporaryDirectory(dir=_JARS.parent) as draft:
            Path(draft, "pom.xml").write_text(_POM)
            command = ["mvn", "-B", "-q", _COPY, "-DoutputDirectory=jars"]
            done = subprocess.run(command, cwd=draft, capture_output=True, text=True, check=False)
            assert done.returncode == 0, done.stdout + done.stderr
            with suppress(OSError):  # another test was faster
                Path(draft, "jars").rename(_JARS)
    return _JARS


@contextmanager
def brokers(tokens: TokenServer, settings: Mapping[str, str] = MappingProxyType({})) -> Iterator[dict[str, str]]:
    """Yield ``kafka_settings`` for a stack with ``secure=True``, which has to start within the block.

    Its brokers accept the server's tokens besides passwords, and end a session when its token expires.
    """
    listener = "listener.name.clients.oauthbearer"
    # Brokers read keys only from URLs that a system property allows.
    allowed = f"-Dorg.apache.kafka.sasl.oauthbearer.allowed.urls={tokens.jwks_url}"
    with patch.dict(os.environ, JAVA_TOOL_OPTIONS=f"{os.environ.get('JAVA_TOOL_OPTIONS', '')} {allowed}"):
        yield {
            "sasl.enabled.mechanisms": f"{secure.MECHANISM},OAUTHBEARER",
            f"{listener}.sasl.jaas.config": f"{_OAUTH}.OAuthBearerLoginModule required;",
            f"{listener}.sasl.server.callback.handler.class": f"{_OAUTH}.OAuthBearerValidatorCallbackHandler",
            f"{listener}.connections.max.reauth.ms": "3600000",
            "sasl.oauthbearer.jwks.endpoint.url": tokens.jwks_url,
            "sasl.oauthbearer.expected.audience": _AUDIENCE,
            "sasl.oauthbearer.expected.issuer": tokens.issuer,
            **settings,
        }


def grant(stack: Stack, pipeline: Pipeline) -> None:
    """Give the pipeline's user the rights that `surecount acls` prints, except to create topics."""
    wanted = [
        replace(one.right, operations=tuple(name for name in one.right.operations if name != "Create"))
        for one in rights.needed(pipeline)
    ]
    user, last = rights.principal(pipeline.kafka), f"{pipeline.name}.granted"
    grants.grant(stack.kafka_as_admin, wanted, user)
    # Brokers learn of ACLs a moment later, in their order.
    grants.grant(stack.kafka_as_admin, [rights.Right("topic", last, ("Describe",))], user)
    admin = Admin(pipeline.kafka)
    wait_until(lambda: admin.topic_operations([last])[last] is None, 120, "the brokers to know the rights")


def toml(kafka: Kafka) -> str:
    """Return the tables `[kafka]` and `[kafka.security]` of a pipeline file."""
    settings = kafka.model_dump(exclude_none=True)["security"]
    extensions = settings.pop("extensions", {})
    settings |= {f"extensions.{name}": value for name, value in extensions.items()}
    lines = ["[kafka]", f'bootstrap_servers = "{kafka.bootstrap_servers}"', "[kafka.security]"]
    return "\n".join([*lines, *(f'{name} = "{value}"' for name, value in settings.items()), ""])
