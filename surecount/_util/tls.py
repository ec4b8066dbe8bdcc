"""Check a server's certificate as Java and Kafka's clients do."""

from __future__ import annotations

import ssl
from pathlib import Path


def accepting_usual_authorities(context: ssl.SSLContext) -> ssl.SSLContext:
    """Drop Python's check of a certificate's form. It refuses the authorities that ``openssl req -x509`` makes.

    Signatures, dates and host names are still checked.
    """
    context.verify_flags &= ~ssl.VERIFY_X509_STRICT
    return context


def client_context(ca_file: str | Path | None) -> ssl.SSLContext:
    """A context that trusts the authorities in a file, or else the system's."""
    return accepting_usual_authorities(ssl.create_default_context(cafile=ca_file))
