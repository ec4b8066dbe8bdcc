"""Read X.509 certificates. ``cryptography`` takes long to import, so import this module only where it is needed."""

from __future__ import annotations

import warnings

from cryptography.x509 import Certificate, InvalidVersion, load_pem_x509_certificates


def certificates_in(pem: bytes) -> list[Certificate]:
    """The certificates of a PEM file, in their order. Raises ValueError if it has none, or a damaged one."""
    # The usual lists of authorities have old roots with the serial number 0, which no user can change.
    warnings.filterwarnings("ignore", "Parsed a (negative )?serial number")
    try:
        return load_pem_x509_certificates(pem)
    except InvalidVersion as error:
        raise ValueError(error) from error
