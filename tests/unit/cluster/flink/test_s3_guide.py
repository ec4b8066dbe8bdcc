"""The guide's settings for S3 work with Flink's plugin. tests/real/s3 runs jobs with them, against a real store."""

import os
import subprocess
import threading
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

import pytest

from surecount.cluster.local import jvm
from surecount.cluster.local.layout import FLINK_PLUGINS, flink_home
from surecount.cluster.local.prerequisites import find_java
from surecount.cluster.local.storage import Storage
from tests.support.examples import full_suite_only
from tests.support.s3 import BUCKET, OPERATOR, REGION, settings_of_the_guide

WRITE = """
import org.apache.flink.configuration.Configuration;
import org.apache.flink.core.fs.FileSystem;
import org.apache.flink.core.fs.Path;
import org.apache.flink.core.plugin.PluginUtils;

void main(String[] words) throws Exception {
    var settings = new Configuration();
    for (String word : words) {
        settings.setString(word.split("=")[0], word.split("=")[1]);
    }
    FileSystem.initialize(settings, PluginUtils.createPluginManagerFromRootFolder(settings));
    var file = new Path(settings.getString("execution.checkpointing.dir", ""), "state");
    try (var output = file.getFileSystem().create(file, FileSystem.WriteMode.OVERWRITE)) {
        output.write("some state".getBytes());
    }
    System.exit(0);
}
"""


class PlainStore(BaseHTTPRequestHandler):
    """Keeps each body as it comes, like a store that does not know Amazon's chunks and trailing checksums."""

    protocol_version = "HTTP/1.1"

    def do_HEAD(self):
        self.send_error(404)

    def do_PUT(self):
        self.server.objects[self.path] = self.rfile.read(int(self.headers["Content-Length"]))
        self.do_GET()

    def do_GET(self):
        """Answer with an empty listing."""
        self.send_response(200)
        self.send_header("Content-Length", "0")
        self.end_headers()


@pytest.fixture
def store():
    with ThreadingHTTPServer(("127.0.0.1", 0), PlainStore) as server:
        server.objects = {}
        threading.Thread(target=server.serve_forever, daemon=True).start()
        yield server
        server.shutdown()


@full_suite_only
def test_flinks_plugin_writes_a_file_with_the_settings_of_the_guide(store, tmp_path):
    settings = settings_of_the_guide(f"http://127.0.0.1:{store.server_port}")
    (tmp_path / "Write.java").write_text(WRITE)
    [dist] = flink_home().glob("lib/flink-dist-*.jar")
    java = [find_java(), *jvm.QUIET, jvm.QUICK_COMPILER, f"-Duser.home={tmp_path}", "-cp", dist]
    # No AWS_REGION: the guide names that variable only for commands.
    variables = {"PATH": os.defpath, "HOME": str(tmp_path), "FLINK_PLUGINS_DIR": str(FLINK_PLUGINS)}
    variables |= {**OPERATOR, "AWS_EC2_METADATA_DISABLED": "true"}
    command = [*java, "Write.java", *map("=".join, settings.items())]
    done = subprocess.run(command, cwd=tmp_path, env=variables, capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stderr
    assert store.objects == {f"/{BUCKET}/checkpoints/state": b"some state"}


def test_the_one_process_has_no_setting_that_the_guide_lacks(monkeypatch):
    endpoint = "http://127.0.0.1:9000"
    monkeypatch.setenv("AWS_ENDPOINT_URL_S3", endpoint)
    monkeypatch.setenv("AWS_REGION", REGION)
    storage = Storage.of(f"s3://{BUCKET}")
    assert (storage.settings() | storage.folders()).items() <= settings_of_the_guide(endpoint).items()
