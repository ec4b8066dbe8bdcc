"""Notice that a password, client secret or certificate was replaced. A client keeps those that it was made with."""

from __future__ import annotations

from surecount import clock, credentials
from surecount.config import Kafka
from surecount.errors import SurecountError
from surecount.kafka.security import for_librdkafka

_SETTINGS = ("password_file", "client_secret_file", "token_ca_file", "ca_file", "cert_file", "key_file")
_LOOK_S = 1.0


class Renewal:
    """Watches the files of ``kafka.security`` from now on. Make it before the client."""

    def __init__(self, kafka: Kafka) -> None:
        named = {setting: getattr(kafka.security, setting, None) for setting in _SETTINGS}
        self._files = {setting: name for setting, name in named.items() if name}
        self._kafka = kafka
        self._first = self._contents()
        self._looked_s = clock.monotonic()

    def is_due(self) -> bool:
        """Whether a file has changed, and a new client could use them all. One may be half written."""
        if not self._files or clock.monotonic() - self._looked_s < _LOOK_S:
            return False
        self._looked_s = clock.monotonic()
        if self._contents() == self._first:
            return False
        try:
            for_librdkafka(self._kafka)
        except SurecountError:
            return False
        return True

    def _contents(self) -> list[bytes]:
        try:
            return [credentials.read(name, setting) for setting, name in self._files.items()]
        except SurecountError:
            return []
