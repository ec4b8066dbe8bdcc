"""Replace the secrets of a running stack, as an operator would: first add the new ones, later withdraw the old ones."""

from __future__ import annotations

import secrets
from pathlib import Path

from confluent_kafka.admin import (
    AdminClient,
    AlterConfigOpType,
    ConfigEntry,
    ConfigResource,
    ScramCredentialInfo,
    ScramMechanism,
    UserScramCredentialUpsertion,
)

from surecount.kafka import clients
from surecount.local import secure
from surecount.local.layout import Layout
from surecount.local.stack import Stack
from tests.support.oauth import TokenServer


def replace_file(file: Path, text: str) -> None:
    """Change a file at once, as Kubernetes does."""
    draft = file.with_suffix(".new")
    draft.touch(0o600)
    draft.write_text(text)
    draft.replace(file)


class Rotation:
    """Rotates the brokers' authority and certificate, the page's token, and the client secret or else the password."""

    def __init__(self, stack: Stack, tokens: TokenServer | None, page_token: Path) -> None:
        self._stack, self._tokens, self._page_token = stack, tokens, page_token
        self._folder = Layout(stack.directory).secure
        self._authority = self._folder
        self.done = 0

    def add_new(self) -> None:
        self._authority = self._folder / f"authority-{self.done}"
        self._authority.mkdir()
        secure.make_authority(self._authority)
        secure.issue(self._authority, "kafka-1")
        trusted = secure.ca_file(self._folder)
        replace_file(trusted, trusted.read_text() + secure.ca_file(self._authority).read_text())
        replace_file(self._page_token, secrets.token_hex(16))
        if (tokens := self._tokens) is not None:
            tokens.former = [tokens.secret]
            tokens.secret = secrets.token_hex(16)
            replace_file(tokens.secret_file, tokens.secret)

    def withdraw_old(self) -> None:
        admin = AdminClient(clients.properties(self._stack.kafka_as_admin))
        if self._tokens is not None:
            self._tokens.former = []
        else:
            self._change_password(admin)
        self._change_certificate(admin)
        self.done += 1

    def _change_password(self, admin: AdminClient) -> None:
        """A user of SCRAM has one password, so the file follows the broker."""
        password, scram = secrets.token_hex(16), ScramCredentialInfo(ScramMechanism.SCRAM_SHA_512, 4096)
        change = UserScramCredentialUpsertion(secure.USER, scram, password.encode())
        admin.alter_user_scram_credentials([change])[secure.USER].result(60)
        replace_file(secure.password_file(self._folder, secure.USER), password)

    def _change_certificate(self, admin: AdminClient) -> None:
        files = {"key": "kafka-1.key", "certificate.chain": "kafka-1.pem"}
        entries = [
            ConfigEntry(
                f"listener.name.clients.ssl.keystore.{name}",
                (self._authority / file).read_text(),
                incremental_operation=AlterConfigOpType.SET,
            )
            for name, file in files.items()
        ]
        broker = ConfigResource("broker", "1", incremental_configs=entries)
        admin.incremental_alter_configs([broker])[broker].result(60)
