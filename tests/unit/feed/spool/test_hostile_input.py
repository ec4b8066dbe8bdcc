"""Oversized, deeply nested and highly compressed requests cost a real spool little time and memory."""

from __future__ import annotations

import gzip
import re
import socket
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import psutil
import pytest
import requests
import zstandard

from tests.support.examples import full_suite_only
from tests.support.served_spool import PIPELINE

LIMIT = 16 << 20
MOST_CPU_S = 10
MOST_MEMORY_MIB = 448
"""The manifests in deploy/kubernetes allow 512 MiB."""
JSON, LINES, CLOUDEVENTS = "application/json", "application/x-ndjson", "application/cloudevents-batch+json"


def filled(unit, before=b"", after=b""):
    """A compressed body that has nearly the largest size."""
    return gzip.compress(before + unit * ((LIMIT - 100) // len(unit)) + after, 1)


def cases():
    """Name, body, content type, encoding, status."""
    yield "oversized", bytes(4 * LIMIT), JSON, None, 413
    yield "oversized chunks", iter([bytes(1 << 20)] * 64), JSON, None, 413
    yield "gzip bomb", gzip.compress(bytes(LIMIT)) * 500, JSON, "gzip", 413
    yield "zstd bomb", zstandard.compress(bytes(LIMIT)) * 10_000, JSON, "zstd", 413
    yield "gzip members", gzip.compress(b"") * 400_000, JSON, "gzip", 200
    yield "zstd frames", zstandard.compress(b"") * 400_000, JSON, "zstd", 200
    yield "tiny lines", filled(b"12\n"), LINES, "gzip", 413
    yield "blank lines", filled(b"\n"), LINES, "gzip", 200
    yield "tiny objects", filled(b"{}"), JSON, "gzip", 413
    yield "commas", filled(b",", b"["), JSON, "gzip", 413
    # These are one event each, which the pipeline rejects.
    yield "deep", filled(b"["), CLOUDEVENTS, "gzip", 200
    yield "wide", filled(b"[],", b'[{"a":[', b"1]}]"), CLOUDEVENTS, "gzip", 200
    yield "escapes", filled(b'\\"', b'{"k":"'), JSON, "gzip", 200


@pytest.mark.release
@full_suite_only
def test_each_request_is_answered_within_seconds_under_a_cap_on_memory(tmp_path):
    file = tmp_path / "shop.toml"
    command = [sys.executable, "-m", "surecount.cli.main", "spool", file, "--dir", tmp_path / "spool"]
    with socket.socket() as no_broker:
        no_broker.bind(("127.0.0.1", 0))
        kafka = f'key = "k"\n[kafka]\nbootstrap_servers = "127.0.0.1:{no_broker.getsockname()[1]}"'
        file.write_text(PIPELINE.format(kafka))
        with psutil.Popen([*command, "--listen", "127.0.0.1:0"], stdout=subprocess.PIPE, text=True) as spool:
            try:
                check(spool, spool.stdout.readline().split()[-1])
            finally:
                spool.kill()


def check(spool, url):
    def post(body, content_type, encoding):
        headers = {"Content-Type": content_type, "Content-Encoding": encoding}
        return requests.post(url, body, headers=headers, timeout=300).status_code

    def peak_mib():
        return int(re.search(r"VmHWM:\s+(\d+)", Path(f"/proc/{spool.pid}/status").read_text())[1]) >> 10

    for name, *request, status in cases():
        before_s = sum(spool.cpu_times()[:2])
        assert post(*request) == status, name
        used_s = sum(spool.cpu_times()[:2]) - before_s
        print(f"{name}: {used_s:.1f} s, {peak_mib()} MiB")
        assert used_s < MOST_CPU_S and peak_mib() < MOST_MEMORY_MIB, name
    most_events = gzip.compress(b"".join(b'{"k":"%024d"}\n' % number for number in range(500_000)), 1)
    with ThreadPoolExecutor(3) as clients:
        assert list(clients.map(lambda _: post(most_events, LINES, "gzip"), range(3))) == [200] * 3
    assert requests.get(url.replace("events", "status"), timeout=300).json()["waiting"] == 1_500_003
    print(f"the most events: {peak_mib()} MiB")
    assert peak_mib() < MOST_MEMORY_MIB
