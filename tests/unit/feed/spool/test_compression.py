"""Requests are decompressed up to a limit, and never accepted in part."""

from __future__ import annotations

import gzip
import tracemalloc
import zlib
from collections.abc import Callable

import pytest
import zstandard
from hypothesis import given
from hypothesis import strategies as st

from surecount.feed.spool.compression import decompress
from surecount.feed.spool.limits import RequestError
from tests.support.examples import full_suite_only

compressors: dict[str, Callable[[bytes], bytes]] = {
    "gzip": gzip.compress,
    "zstd": zstandard.ZstdCompressor().compress,
    "identity": bytes,
}
encodings = st.sampled_from(sorted(compressors))


@given(encodings, st.lists(st.binary(max_size=300), min_size=1, max_size=3))
def test_all_members_are_read(encoding: str, parts: list[bytes]) -> None:
    assert decompress(b"".join(map(compressors[encoding], parts)), encoding, 1_000) == b"".join(parts)


@given(st.sampled_from(["gzip", "zstd"]), st.binary(min_size=1, max_size=300), st.data())
def test_a_truncated_body_is_refused(encoding: str, content: bytes, data: st.DataObject) -> None:
    whole = compressors[encoding](content)
    size = data.draw(st.integers(0, len(whole) - 1))
    with pytest.raises(RequestError, match=f"not valid {encoding}"):
        decompress(whole[:size], encoding, 1_000)


@full_suite_only
@pytest.mark.parametrize("encoding", ["gzip", "zstd"])
def test_a_bomb_is_refused_before_it_needs_memory(encoding: str) -> None:
    compressor = zlib.compressobj(1, wbits=31) if encoding == "gzip" else zstandard.ZstdCompressor().compressobj()
    bomb = b"".join(compressor.compress(bytes(1 << 20)) for _ in range(64)) + compressor.flush()
    tracemalloc.start()
    with pytest.raises(RequestError, match="after decompression") as refused:
        decompress(bomb, encoding, 1 << 20)
    peak = tracemalloc.get_traced_memory()[1]
    tracemalloc.stop()
    assert refused.value.status == 413
    assert peak < 16 << 20


def test_a_window_that_needs_much_memory_is_refused() -> None:
    parameters = zstandard.ZstdCompressionParameters(window_log=27, enable_ldm=True)
    content = zstandard.ZstdCompressor(compression_params=parameters).compressobj(size=-1)
    with pytest.raises(RequestError, match="not valid zstd"):
        decompress(content.compress(b"x") + content.flush(), "zstd", 1_000)


def test_other_encodings_are_refused() -> None:
    with pytest.raises(RequestError) as refused:
        decompress(b"", "br", 1_000)
    assert refused.value.status == 415
