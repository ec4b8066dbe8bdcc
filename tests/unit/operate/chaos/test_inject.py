"""Temporary faults end, whatever happens meanwhile. `surecount chaos` injects the faults into a stack."""

from __future__ import annotations

import subprocess
from pathlib import Path

import psutil
import pytest

from surecount._util.waiting import wait_until
from surecount.operate.chaos.freezing import frozen
from surecount.operate.chaos.inject import missing


@pytest.mark.parametrize("recreated", [False, True])
def test_a_missing_folder_comes_back_with_its_files(tmp_path: Path, *, recreated: bool) -> None:
    folder = tmp_path / "checkpoints"
    (folder / "chk-1").mkdir(parents=True)
    with pytest.raises(KeyboardInterrupt), missing(folder):
        with pytest.raises(OSError):
            (folder / "chk-2").mkdir(parents=True)
        if recreated:
            folder.unlink()
            (folder / "chk-2").mkdir(parents=True)
        raise KeyboardInterrupt
    assert sorted(tmp_path.rglob("*")) == [folder, folder / "chk-1"]


def test_a_frozen_process_continues_after_an_interrupt_even_if_another_one_has_ended() -> None:
    with (
        subprocess.Popen(["cat"], stdin=subprocess.PIPE) as ended,
        subprocess.Popen(["cat"], stdin=subprocess.PIPE) as other,
    ):
        process = psutil.Process(other.pid)
        try:
            with pytest.raises(KeyboardInterrupt), frozen([("ended", ended.pid), ("other", other.pid)]):
                wait_until(lambda: process.status() == psutil.STATUS_STOPPED, 10, "the process to stop", poll_s=0.01)
                ended.kill()
                ended.wait()
                raise KeyboardInterrupt
            assert process.status() != psutil.STATUS_STOPPED
        finally:
            ended.kill()
            other.kill()
