"""The search for garbage."""

from __future__ import annotations

import gc
import platform
import subprocess
import sys

import psutil
import pytest

from surecount._util.garbage import give_back_memory, rare_garbage_collection
from tests.support.examples import full_suite_only


def test_garbage_collection_is_normal_again_after_the_block() -> None:
    before = gc.get_threshold()
    with pytest.raises(ZeroDivisionError), rare_garbage_collection():
        assert gc.get_threshold()[0] > before[0]
        raise ZeroDivisionError
    assert gc.get_threshold() == before


def test_blocks_of_several_threads_may_end_in_any_order() -> None:
    before = gc.get_threshold()
    one, other = rare_garbage_collection(), rare_garbage_collection()
    one.__enter__()
    other.__enter__()
    one.__exit__(None, None, None)
    assert gc.get_threshold()[0] > before[0]
    other.__exit__(None, None, None)
    assert gc.get_threshold() == before


@full_suite_only
@pytest.mark.skipif(platform.libc_ver()[0] != "glibc", reason="other libraries have no such heaps")
def test_memory_between_blocks_in_use_goes_back_to_the_system() -> None:
    blocks = [b"x" * (50_000 + number) for number in range(2_000)]
    blocks = blocks[::50]
    before = psutil.Process().memory_info().rss
    give_back_memory()
    assert psutil.Process().memory_info().rss < before - (50 << 20)


_THREADS = """
import threading, psutil
from surecount._util import garbage

def fetch():
    blocks = [b"x" * (100_000 + number) for number in range(200)]
    barrier.wait()

garbage.make_no_more_heaps()
bytearray(30 << 20)  # once a large block is freed, glibc keeps twice as much
barrier = threading.Barrier(6)
threads = [threading.Thread(target=fetch) for _ in range(6)]
before = psutil.Process().memory_info().rss
for step in (threading.Thread.start, threading.Thread.join):
    [*map(step, threads)]
garbage.give_back_memory()
print(psutil.Process().memory_info().rss - before >> 20)
"""


@full_suite_only
@pytest.mark.skipif(platform.libc_ver()[0] != "glibc", reason="other libraries have no such heaps")
def test_what_threads_have_freed_goes_back_to_the_system() -> None:
    assert int(subprocess.check_output([sys.executable, "-c", _THREADS])) < 10
