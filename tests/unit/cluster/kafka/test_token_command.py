"""Tokens from `kafka.security.token_command`. tests/real/company/test_oauth.py logs in with them."""

import json
import shutil
import traceback
from fnmatch import fnmatchcase
from pathlib import Path
from types import SimpleNamespace

import confluent_kafka
import pytest

from surecount._util import clock
from surecount._util.waiting import wait_until
from surecount.cluster.kafka import clients, rights, token_command
from surecount.cluster.kafka.admin import Admin
from surecount.cluster.kafka.refusals import LoginError, NoBrokerError, mend_of
from surecount.cluster.kafka.security import TOKEN_COMMAND, for_java
from surecount.cluster.kafka.token_command import NoTokenError, TokenCommand
from surecount.cluster.kafka.transactional_producer import TransactionalProducer
from surecount.feed.spool.pathways import Route
from surecount.model import config
from surecount.model.config import Kafka, Security
from surecount.model.config.stored import as_generation
from surecount.operate.doctor import lost_state
from tests.support.msk import EXAMPLE

SECRET = "hunter2"
MINUTE = 60_000


def printing(**changed):
    return f"echo '{json.dumps({'token': SECRET, 'expires_at': 10**14} | changed)}'"


@pytest.fixture
def script(tmp_path):
    """Write a shell script, and return its command."""

    def write(text):
        (tmp_path / "token.sh").write_text(text)
        return ["sh", str(tmp_path / "token.sh")]

    return write


def kafka_with(command, **more):
    """It has no broker, so no client connects."""
    security = Security(protocol="SASL_PLAINTEXT", mechanism="OAUTHBEARER", token_command=command, **more)
    return Kafka.model_construct(bootstrap_servers="", security=security)


def test_arguments_meet_no_shell_and_may_begin_with_a_variable(tmp_path, monkeypatch):
    monkeypatch.setenv("SCRIPTS", str(tmp_path))
    monkeypatch.setenv("PATH", "")
    (tmp_path / "print.py").write_text("import sys; print(sys.argv[1])")
    printed = json.dumps({"token": "no-JWT==", "expires_at": 10**14, "principal": "$HOME; *"})
    token = TokenCommand(["python", "${SCRIPTS}/print.py", printed]).valid_token()
    assert (token.value, token.expires_at_ms, token.principal) == ("no-JWT==", 10**14, "$HOME; *")
    assert token.value not in repr(token)


@pytest.mark.parametrize(
    ("text", "kind", "message"),
    [
        (f"{printing()}; echo {SECRET} >&2; exit 3", NoBrokerError, "fails with exit code 3"),
        ("true", LoginError, "prints no JSON object"),
        (f"echo {SECRET}", LoginError, "prints no JSON object"),
        (f"{printing()}; echo {SECRET}", LoginError, "prints no JSON object"),
        (rf"printf '\377{SECRET}'", LoginError, "prints no JSON object"),
        (f"yes {SECRET}", LoginError, "prints more than 64 KiB"),
        (printing(token=f"Bearer {SECRET}"), LoginError, "prints no `token`"),
        (printing(token=None), LoginError, "prints no `token`"),
        *((printing(expires_at=at), LoginError, "prints no `expires_at`") for at in (4 * 10**9, 10**18, SECRET, None)),
        (printing(principal=[SECRET]), LoginError, "prints a `principal`"),
    ],
)
def test_a_request_names_what_is_wrong_and_shows_no_output(script, capfd, text, kind, message):
    admin = Admin(kafka_with(script(text)))
    with pytest.raises(kind, match=f"the token command `sh .*token.sh` {message}") as raised:
        admin.metadata()
    assert SECRET not in "".join([*traceback.format_exception(raised.value), raised.value.hint, *capfd.readouterr()])
    assert "token_command on Flink's machines" in mend_of(raised.value.message)


@pytest.mark.parametrize(
    ("command", "reason"),
    [(["python token.py"], "No such file"), (["sh", "${NOT_SET_ANYWHERE}/token.sh"], "NOT_SET_ANYWHERE is not set")],
)
def test_a_command_that_cannot_start_is_named(command, reason):
    with pytest.raises(LoginError, match=f"cannot be started: .*{reason}"):
        clients.producer(clients.properties(kafka_with(command)))


def is_running(pid_file):
    try:
        return Path(f"/proc/{int(pid_file.read_text())}/cmdline").read_bytes() != b""
    except OSError:
        return False


def test_a_command_that_hangs_is_killed_with_its_children(script, tmp_path, monkeypatch):
    monkeypatch.setattr(token_command, "TIME_LIMIT_S", 1)
    problem = token_command.problem_of(script(f"{printing()}; sleep 600 & echo $! > {tmp_path}/pid; wait"))
    assert problem.may_pass and problem.message.endswith("does not end within 1 s")
    wait_until(lambda: not is_running(tmp_path / "pid"), 60, "the child to end")


def test_an_agent_that_keeps_the_pipe_open_does_not_hold_up_the_token(script, tmp_path):
    (wanted := tmp_path / "wanted").touch()
    command = script(f"while [ -e {wanted} ]; do sleep 0.1; done & {printing()}")
    try:
        assert TokenCommand(command).valid_token().value == SECRET
    finally:
        wanted.unlink()


def test_a_token_is_replaced_after_half_of_its_life_and_used_to_its_end_if_that_fails(script, monkeypatch):
    command = TokenCommand(script(""))

    def at(minute, text):
        monkeypatch.setattr(clock, "now_ms", lambda: minute * MINUTE)
        script(text)
        return command.valid_token().value

    assert at(0, printing(token="first", expires_at=60 * MINUTE)) == "first"
    assert at(29, printing(token="unused")) == "first"
    assert at(31, printing(token="second", expires_at=91 * MINUTE)) == "second"
    assert at(90, "false") == "second"
    assert at(90, printing(token="too-soon")) == "second"
    with pytest.raises(NoTokenError, match="exit code 1"):
        at(91, "false")
    assert at(92, printing(token="third")) == "third"


def test_clients_share_a_token_until_it_is_refused_and_their_properties_lack_it(script):
    command = script(printing())
    kafka = kafka_with(command, extensions={"pool": "1"})
    properties = clients.properties(kafka)
    assert token_command.for_client(properties[TOKEN_COMMAND]) == (SECRET, 10**11, "unknown", {"pool": "1"})
    assert SECRET not in repr((properties, for_java(kafka)))
    assert json.loads(for_java(kafka)["surecount.security.token_command"]) == command
    script(printing(token="second"))
    assert token_command.for_client(properties[TOKEN_COMMAND]).value == SECRET
    token_command.forget(command)
    assert token_command.for_client(properties[TOKEN_COMMAND]).value == "second"


def test_a_client_that_nobody_polls_renews_its_token(script, tmp_path):
    runs = tmp_path / "runs"
    expiry = "$(( $(date +%s) + 3 ))000"
    command = script(f"""echo >> {runs}; echo '{{"token": "t", "expires_at": '{expiry}'}}'""")
    client = clients.admin(clients.properties(kafka_with(command)))
    wait_until(lambda: len(runs.read_text()) > 1, 60, "a second run")
    del client


def test_a_client_library_that_would_never_ask_is_refused(script, monkeypatch):
    monkeypatch.setattr(confluent_kafka, "__version__", "2.12.2")
    assert "confluent-kafka>=2.13" in token_command.problem_of(script(printing())).hint


def test_a_spool_takes_a_pathway_without_a_token_for_one_that_is_down(script):
    pipeline = config.load(EXAMPLE / "shop.toml").model_copy(update={"kafka": kafka_with(script("false"))})
    assert not Route(pipeline, pipeline.pathways[0], "spool", lambda: False).answers()


def test_a_sender_waits_for_a_token_as_long_as_for_a_broker(script):
    reasons = []

    def check_patience(reason):
        reasons.append(reason)
        if sum("exit code 1" in reason for reason in reasons) > 1:
            raise TimeoutError

    with pytest.raises(TimeoutError):
        TransactionalProducer(kafka_with(script("false")), "send", check_patience, defaults={}, settings={}).connect()


def test_status_runs_no_command_that_only_the_ledger_names(script, tmp_path, monkeypatch):
    kafka = kafka_with(script(f"touch {tmp_path}/ran"))
    stored = config.load(EXAMPLE / "shop.toml").model_copy(update={"kafka": kafka})
    monkeypatch.setattr(lost_state, "runs_of", lambda *_: [SimpleNamespace(pipeline=lambda: stored)])
    flink = SimpleNamespace(jobs=lambda: [SimpleNamespace(name="shop.aggregate", state="RUNNING")])
    [finding] = lost_state.of_cluster(flink, None)
    assert "surecount doctor" in finding.seen and not (tmp_path / "ran").exists()


def test_a_script_beside_the_pipeline_file_is_found_from_any_folder(tmp_path, monkeypatch):
    folder = shutil.copytree(EXAMPLE, tmp_path / "shop")
    for word in ("python", "eu-central-1"):
        (folder / word).touch()
    monkeypatch.chdir(tmp_path)
    command = config.load(Path("shop/shop.toml")).kafka.security.token_command
    assert command == ["python", str(folder / "msk_token.py"), "eu-central-1"]


IAM_ACTIONS = {
    ("topic", "Read"): "DescribeTopic ReadData",
    ("topic", "Write"): "DescribeTopic WriteData",
    ("topic", "Create"): "CreateTopic",
    ("topic", "Describe"): "DescribeTopic",
    ("topic", "DescribeConfigs"): "DescribeTopicDynamicConfiguration",
    ("group", "Read"): "DescribeGroup AlterGroup",
    ("group", "Describe"): "DescribeGroup",
    ("transactional-id", "Write"): "DescribeTransactionalId AlterTransactionalId",
    ("transactional-id", "Describe"): "DescribeTransactionalId",
    ("cluster", "DescribeConfigs"): "Connect DescribeClusterDynamicConfiguration",
}


ADDED_SETTINGS = {
    "none": ("[source]", ""),
    "publish": ("[[aggregate]]", 'publish = "shop.totals"'),
    "running": ("[[aggregate]]", 'running = "1 s"'),
    "ingest": ("[source]", 'deduplicate = "ingest"'),
}


@pytest.mark.parametrize("generation", [1, 2])
@pytest.mark.parametrize(("table", "setting"), ADDED_SETTINGS.values(), ids=ADDED_SETTINGS)
def test_the_iam_policy_has_each_right_of_the_example(generation, table, setting, tmp_path):
    file = shutil.copytree(EXAMPLE, tmp_path / "msk") / "shop.toml"
    file.write_text(file.read_text().replace(table, f"{table}\n{setting}"))
    statements = json.loads((EXAMPLE / "policy.json").read_text())["Statement"]

    def allowed_on(right):
        name = "" if right.kind == "cluster" else f"/{right.name}{'any' * right.prefixed}"
        arn = f"arn:aws:kafka:REGION:ACCOUNT:{right.kind}/CLUSTER/UUID{name}"
        matching = [rule for rule in statements if any(fnmatchcase(arn, pattern) for pattern in rule["Resource"])]
        return {action.removeprefix("kafka-cluster:") for rule in matching for action in rule["Action"]}

    for needed in rights.needed(as_generation(config.load(file), generation)):
        for operation in needed.right.operations:
            assert {*IAM_ACTIONS[needed.right.kind, operation].split()} <= allowed_on(needed.right), needed.right
