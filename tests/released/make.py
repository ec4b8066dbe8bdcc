"""Write the samples of a release: ``python -m tests.released.make VERSION FOLDER [PART …]``."""

from __future__ import annotations

import argparse
import os
import tempfile
from pathlib import Path

from tests.released.checkout import FIRST, FIRST_FORMATS, RELEASES, extracted
from tests.released.events import SCENARIOS, Scenario
from tests.released.samples import run_and_keep
from tests.released.scenario import Shop
from tests.support.environment import LESS_CPU

PARTS = ("first-formats", "rebuilt", "evidence", "billed", "samples")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    releases = {release.version: release for release in RELEASES}
    parser.add_argument("version", choices=releases)
    parser.add_argument("folder", type=Path, help="where to write; the kept files are in tests/released")
    parser.add_argument("parts", nargs="*", help=f"any of {', '.join(PARTS)}; default: all")
    arguments = parser.parse_args()
    target, parts = arguments.folder.resolve(), arguments.parts or PARTS
    if unknown := set(parts) - set(PARTS):
        parser.error(f"no such part: {', '.join(unknown)}")
    os.environ.update(LESS_CPU)
    release = releases[arguments.version]
    (target / release.version).mkdir(parents=True, exist_ok=True)
    with tempfile.TemporaryDirectory(prefix="surecount-") as name:
        work = Path(name)
        checkout = extracted(release.commit, work)
        if "first-formats" in parts and release is FIRST:
            extracted(FIRST_FORMATS, work).script("first_formats", target / FIRST_FORMATS)
        if "rebuilt" in parts and Scenario(release).has_subtotals:
            checkout.script("rebuilt", target / release.version)
        if "evidence" in parts and Scenario(release).has_evidence:
            checkout.script("evidence", target / release.version)
        if "billed" in parts and Scenario(release).has_verdict:
            checkout.script("billed", target / release.version)
        if "samples" in parts:
            checkout.build_jars()
            for scenario in SCENARIOS:
                if scenario.release is not release or (target / str(scenario) / "backup").exists():
                    continue
                (work / str(scenario)).mkdir()
                run_and_keep(Shop(work / str(scenario), checkout, scenario), target / str(scenario))


if __name__ == "__main__":
    main()
