"""Find out when the certificates of ``kafka.security`` expire."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import suppress

from surecount._util import credentials
from surecount.errors import SurecountError
from surecount.model.config import Pipeline

WARNING_MS = 14 * 86_400_000


def ends(pipeline: Pipeline) -> Iterator[tuple[str, int]]:
    """Each file of certificates that can be read here, with its setting, and when it stops working in ms since 1970.

    A client's chain needs all its certificates. Of the authorities, any one may be the right one.
    """
    clusters = [pipeline.kafka, *(pipeline.kafka_of(one) for one in pipeline.pathways if pipeline.is_relayed(one))]
    files = {
        (setting, name): choose
        for security in filter(None, (kafka.security for kafka in clusters))
        for setting, name, choose in (("cert_file", security.cert_file, min), ("ca_file", security.ca_file, max))
        if name is not None
    }
    for (setting, name), choose in files.items():
        from surecount._util.x509 import certificates_in  # cryptography takes long to import

        with suppress(SurecountError, ValueError):  # the login says what is wrong with the file
            certificates = certificates_in(credentials.read(name, setting))
            end = choose(certificate.not_valid_after_utc for certificate in certificates)
            yield f"security.{setting} {name}", round(end.timestamp() * 1000)
