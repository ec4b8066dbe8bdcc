"""The installer gives uv the settings of pip, and leaves the work to pip if uv fails."""

import os
import runpy
import shutil
import subprocess
import sys

from surecount._util.places import PROJECT
from tests.support.examples import full_suite_only

FILE = PROJECT / "deploy" / "install.py"
INSTALL = runpy.run_path(str(FILE))


@full_suite_only
def test_uv_gets_the_mirror_that_pip_would_use(tmp_path):
    conf = tmp_path / "pip.conf"
    conf.write_text(
        "[global]\nindex-url = http://127.0.0.1/old\ncert = ca.pem\nextra-index-url =\n  http://127.0.0.1/a\n"
        "  http://127.0.0.1/b?x=1\n[install]\nindex-url = http://ada:pw@127.0.0.1/new\n[download]\nproxy = unused\n"
    )
    variables = {name: value for name, value in os.environ.items() if not name.startswith("PIP_")}
    variables |= {"PIP_CONFIG_FILE": str(conf), "PIP_CERT": "company.pem"}
    listed = subprocess.check_output([sys.executable, "-m", "pip", "config", "list"], env=variables, text=True)

    passed = INSTALL["variables_for_uv"](INSTALL["settings_of"](listed))
    assert passed["UV_INDEX_URL"] == "http://ada:pw@127.0.0.1/new"
    assert passed["UV_EXTRA_INDEX_URL"] == "http://127.0.0.1/a http://127.0.0.1/b?x=1"
    assert passed["SSL_CERT_FILE"] == "company.pem"
    assert passed.get("ALL_PROXY") != "unused"


@full_suite_only
def test_pip_takes_over_if_uv_fails(monkeypatch, capfd):
    monkeypatch.setitem(INSTALL["main"].__globals__, "_UV", PROJECT / shutil.which("false"))
    assert INSTALL["main"](["--no-index", "pytest"]) == 0
    assert INSTALL["main"](["--no-index", "--no-deps", "no-such-package"]) == 1
    assert capfd.readouterr().out.count("with pip instead of uv") == 2
