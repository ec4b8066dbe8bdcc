"""A local broker that takes the tokens of AWS's signer, and a command that signs with dummy credentials.

The signer only computes. With credentials in variables, a region, and the metadata look-up off, it calls no host.
"""

from __future__ import annotations

import os
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from surecount.cluster.local.secure import ADMIN
from tests.support import fetched
from tests.support.brokers import with_class

EXAMPLE = Path(__file__).parents[2] / "examples" / "msk"
REGION = "eu-central-1"
LIFETIME_S = 20

_SIGNER = "1.0.2"
_SCRIPT = """
import os, runpy, sys
from pathlib import Path

folder = Path(__file__).parent
if (folder / "broken").exists():
    print("rubbish")
    sys.exit()
os.environ.clear()
os.environ.update({environment!r})
sys.path.insert(0, {signer!r})
sys.pycache_prefix, sys.dont_write_bytecode = {bytecode!r}, False
from aws_msk_iam_sasl_signer import MSKAuthTokenProvider

MSKAuthTokenProvider.DEFAULT_TOKEN_EXPIRY_SECONDS = {lifetime_s}
printed = runpy.run_path({example!r}, run_name="__main__")
with (folder / "issued").open("a") as file:
    print(printed["token"], file=file)
"""


@contextmanager
def brokers(folder: Path) -> Iterator[dict[str, str]]:
    """Yield settings to add to those of ``oauth.brokers``. The stack has to start within the block."""
    with with_class(Path(__file__).with_name("MskValidator.java"), folder):
        yield {"listener.name.clients.oauthbearer.sasl.server.callback.handler.class": "MskValidator"}


def signer() -> Path:
    """A folder with AWS's signer and its dependencies."""
    return fetched.packages(f"msk-signer-{_SIGNER}", f"aws-msk-iam-sasl-signer-python=={_SIGNER}")


def write_script(folder: Path) -> None:
    """Write ``token_of_admin.py``, which runs the example with tokens that last ``LIFETIME_S``.

    It notes each token in the file ``issued``. While there is a file ``broken``, it prints rubbish.
    """
    environment = {
        "AWS_ACCESS_KEY_ID": ADMIN,
        "AWS_SECRET_ACCESS_KEY": "dummy",
        "AWS_DEFAULT_REGION": REGION,
        "AWS_EC2_METADATA_DISABLED": "true",
        "AWS_CONFIG_FILE": os.devnull,
        "AWS_SHARED_CREDENTIALS_FILE": os.devnull,
    }
    text = _SCRIPT.format(
        environment=environment,
        signer=str(signer()),
        bytecode=str(folder / "bytecode"),
        lifetime_s=LIFETIME_S,
        example=str(EXAMPLE / "msk_token.py"),
    )
    (folder / "token_of_admin.py").write_text(text)


def issued(folder: Path) -> list[str]:
    """The tokens that the script has printed so far."""
    return (folder / "issued").read_text().split()
