"""Write the lists and samples of the release again: ``python -m tests.released.make FOLDER [PART …]``."""

from __future__ import annotations

import argparse
import tempfile
from pathlib import Path

from tests.released.checkout import FIRST_FORMATS, KEPT, RELEASED, extracted
from tests.released.samples import run_and_keep
from tests.released.scenario import Shop

PARTS = ("interface", "first-formats", "samples")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("folder", type=Path, help="where to write; the kept files are in tests/released")
    parser.add_argument("parts", nargs="*", help=f"any of {', '.join(PARTS)}; default: all")
    arguments = parser.parse_args()
    target, parts = arguments.folder.resolve(), arguments.parts or PARTS
    if unknown := set(parts) - set(PARTS):
        parser.error(f"no such part: {', '.join(unknown)}")
    (target / KEPT.name).mkdir(parents=True, exist_ok=True)
    with tempfile.TemporaryDirectory(prefix="surecount-") as name:
        work = Path(name)
        release = extracted(RELEASED, work)
        if "interface" in parts:
            (target / KEPT.name / "interface.json").write_text(release.script("interface"))
        if "first-formats" in parts:
            extracted(FIRST_FORMATS, work).script("first_formats", target / FIRST_FORMATS)
        if "samples" in parts:
            release.build_jars()
            (work / "shop").mkdir()
            run_and_keep(Shop(work / "shop", release), target / KEPT.name)


if __name__ == "__main__":
    main()
