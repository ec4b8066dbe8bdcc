"""S3's URIs and settings. tests/real/s3/test_s3_folders.py uses them on a server."""

from __future__ import annotations

import os
from functools import partial
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from threading import Thread
from types import SimpleNamespace

import pytest
from pyarrow import fs

from surecount.cluster.flink import launch, s3
from surecount.cluster.flink.snapshots import CHECKPOINT_DIR, SAVEPOINT_DIR, Folders
from surecount.cluster.flink.storage import Folder, uri_of
from surecount.errors import SurecountError
from tests.support.s3 import OPERATOR

ENTROPY = {"s3.entropy.key": "_entropy_"}


@pytest.mark.parametrize("scheme", ["s3", "s3a", "s3p"])
def test_all_schemes_name_the_same_objects(scheme: str) -> None:
    assert s3.is_s3(f"{scheme}://bucket/a")
    assert s3.path_of(f"{scheme}://bucket/a%20b/me@home/") == "bucket/a b/me@home"
    folders = Folders(Folder("s3a://bucket/s"), Folder("s3p://bucket/c"))
    assert folders.uri_of(f"{scheme}://bucket/s/savepoint-1/") == "s3a://bucket/s/savepoint-1"
    assert folders.uri_of(f"{scheme}://bucket/c/job/chk-1") == "s3p://bucket/c/job/chk-1"
    assert folders.uri_of(f"{scheme}://bucket/s2/savepoint-1") == f"{scheme}://bucket/s2/savepoint-1"


@pytest.mark.parametrize("uri", ["s3://id:hush@bucket/a", "s3a://id:hu/sh@bucket", "s3p://bucket/a?secret=hush"])
def test_a_uri_with_credentials_is_refused_and_not_printed(uri: str) -> None:
    with pytest.raises(SurecountError, match="contains credentials or options") as caught:
        uri_of(uri)
    assert "hu" not in str(caught.value)


@pytest.mark.parametrize(
    ("uri", "plain"),
    [
        ("s3://b/_entropy_/checkpoints", "s3://b/checkpoints"),
        ("s3p://b/checkpoints/_entropy_", "s3p://b/checkpoints"),
        ("s3a://b/x_entropy_y/_entropy_", "s3a://b/xy/_entropy_"),
        ("s3://b/_entropy_", "s3://b"),
        ("s3://_entropy_/c", "s3://_entropy_/c"),
        ("file:///_entropy_/c", "file:///_entropy_/c"),
    ],
)
def test_checkpoints_are_looked_for_without_the_entropy_marker(uri: str, plain: str) -> None:
    flink = SimpleNamespace(settings=lambda: {SAVEPOINT_DIR: "s3://b/s", CHECKPOINT_DIR: uri, **ENTROPY})
    assert Folders.of(flink).checkpoints == Folder(plain)
    assert s3.without_entropy(uri, {}) == uri


def test_a_cluster_with_its_own_store_needs_an_endpoint_for_commands() -> None:
    own = {"s3.endpoint": "http://127.0.0.1:9000"}
    with pytest.raises(SurecountError, match="AWS_ENDPOINT_URL is not set") as caught:
        s3.check_endpoint(own, {"AWS_ENDPOINT_URL": ""})
    assert "9000" not in str(caught.value)
    s3.check_endpoint(own, {"AWS_ENDPOINT_URL_S3": "http://127.0.0.1:9001"})
    s3.check_endpoint({"s3.endpoint": "s3.eu-west-1.amazonaws.com"}, {})
    s3.check_endpoint({}, {})


def test_messages_name_variables_instead_of_their_values() -> None:
    environment = {"AWS_ENDPOINT_URL": "http://127.0.0.1:9000/", "AWS_ACCESS_KEY_ID": "dummy-key-id"}
    message = "dummy-key-id is unknown at http://127.0.0.1:9000/bucket"
    assert s3.redacted(message, environment) == "$AWS_ACCESS_KEY_ID is unknown at http://$AWS_ENDPOINT_URL/bucket"


def test_flink_gets_the_metadata_file_of_a_snapshot_on_s3() -> None:
    assert launch.pointer("s3p://b/c/job/chk-1") == "s3p://b/c/job/chk-1/_metadata"
    assert launch.pointer("file:///s/savepoint-1") == "file:///s/savepoint-1"


@pytest.fixture
def store(monkeypatch):
    """A store in eu-west-1 whose objects hold their paths. Yields its address. It redirects other regions."""

    class Request(BaseHTTPRequestHandler):
        def do_HEAD(self):
            self.send_response(200 if "/eu-west-1/" in self.headers["Authorization"] else 301)
            self.send_header("Content-Length", str(len(self.path)))
            self.end_headers()

        def do_GET(self):
            self.do_HEAD()
            self.wfile.write(self.path.encode())

    for name in [name for name in os.environ if name.startswith("AWS_")]:
        monkeypatch.delenv(name)
    files = dict.fromkeys(("AWS_CONFIG_FILE", "AWS_SHARED_CREDENTIALS_FILE"), os.devnull)
    for name, value in (OPERATOR | files | {"AWS_EC2_METADATA_DISABLED": "true"}).items():
        monkeypatch.setenv(name, value)
    with ThreadingHTTPServer(("127.0.0.1", 0), Request) as server:
        address = f"127.0.0.1:{server.server_port}"
        # It stands in for Amazon, too.
        monkeypatch.setattr(fs, "S3FileSystem", partial(fs.S3FileSystem, endpoint_override=f"http://{address}"))
        monkeypatch.setattr(fs, "resolve_s3_region", {"elsewhere": "eu-west-1"}.__getitem__)
        Thread(target=server.serve_forever, args=[0.01]).start()
        yield address
        server.shutdown()


def test_options_of_a_uri_hold_for_its_subfolders_and_override_variables(store, monkeypatch) -> None:
    monkeypatch.setenv("AWS_ENDPOINT_URL", f"http://{store}/another")
    monkeypatch.setenv("AWS_REGION", "us-east-2")
    folder = Folder(uri_of(f"s3://bucket/a/?endpoint_override={store}&scheme=http&region=eu-west-1")).folder("b")
    assert (folder.name, folder.read("c")) == ("b", b"/bucket/a/b/c")


@pytest.mark.parametrize(("bucket", "region"), [("near", "eu-west-1"), ("elsewhere", "us-east-2")])
@pytest.mark.usefixtures("store")
def test_the_region_is_looked_up_only_if_aws_region_lacks_the_bucket(monkeypatch, bucket, region) -> None:
    monkeypatch.setenv("AWS_REGION", region)
    assert Folder(f"s3://{bucket}/a").read("b") == f"/{bucket}/a/b".encode()
