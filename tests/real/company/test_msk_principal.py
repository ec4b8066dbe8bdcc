"""The tokens of ``examples/msk`` have one principal, however the role is assumed. STS is a stand-in on loopback."""

from __future__ import annotations

import json
import os
import subprocess
import sys
from pathlib import Path
from typing import Any
from urllib.parse import parse_qsl

import pytest

from surecount._util.http_server import Server, listen
from tests.support import msk

pytestmark = pytest.mark.release

ROLE = "arn:aws:iam::000000000000:role/meter"
OF_A_POD = {"AWS_ROLE_ARN": ROLE, "AWS_WEB_IDENTITY_TOKEN_FILE": "identity"}
PROFILES = f"""
[profile keys]
aws_access_key_id = dummy
aws_secret_access_key = dummy
[profile unnamed]
role_arn = {ROLE}
source_profile = keys
[profile named]
role_arn = {ROLE}
source_profile = keys
role_session_name = mine
"""
CREDENTIALS = (
    "<Credentials><AccessKeyId>dummy</AccessKeyId><SecretAccessKey>dummy</SecretAccessKey>"
    "<SessionToken>dummy</SessionToken><Expiration>2999-01-01T00:00:00Z</Expiration></Credentials>"
)


@pytest.mark.parametrize(
    ("variables", "name"),
    [
        (OF_A_POD, "surecount"),
        (OF_A_POD | {"AWS_ROLE_SESSION_NAME": "mine"}, "mine"),
        ({"AWS_PROFILE": "unnamed"}, "surecount"),
        ({"AWS_PROFILE": "named"}, "mine"),
    ],
)
def test_the_session_name_does_not_change(tmp_path: Path, variables: dict[str, str], name: str) -> None:
    names = []

    async def sts(_scope: Any, receive: Any, send: Any) -> None:
        body, has_more = b"", True
        while has_more:
            message = await receive()
            body, has_more = body + message["body"], message["more_body"]
        form = dict(parse_qsl(body.decode()))
        names.append(form["RoleSessionName"])
        action = form["Action"]
        answer = f"<{action}Response><{action}Result>{CREDENTIALS}</{action}Result></{action}Response>"
        await send({"type": "http.response.start", "status": 200})
        await send({"type": "http.response.body", "body": answer.encode()})

    (tmp_path / "identity").write_text("dummy")
    (tmp_path / "config").write_text(PROFILES)
    listener = listen("127.0.0.1", 0)
    environment = {
        "PYTHONPATH": str(msk.signer()),
        "AWS_ENDPOINT_URL": listener.url,
        "AWS_ENDPOINT_URL_STS": listener.url,
        "AWS_DEFAULT_REGION": msk.REGION,
        "AWS_EC2_METADATA_DISABLED": "true",
        "AWS_CONFIG_FILE": "config" if "AWS_PROFILE" in variables else os.devnull,
        "AWS_SHARED_CREDENTIALS_FILE": os.devnull,
    }
    with Server(sts, [listener], 8):
        command = [sys.executable, str(msk.EXAMPLE / "msk_token.py"), msk.REGION]
        printed = subprocess.check_output(command, cwd=tmp_path, env=environment | variables, timeout=120)
    assert names == [name]
    assert json.loads(printed)["token"]
