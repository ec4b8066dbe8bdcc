"""A command's one JVM: it is shared, closed to others, replaced when it dies, and it ends with the command."""

import subprocess
import sys

import psutil
import pytest
from py4j.java_gateway import GatewayParameters, JavaGateway
from py4j.protocol import Py4JError

from surecount._util.waiting import wait_until
from surecount.cluster.flink import client_jvm as jvms
from surecount.cluster.flink.client_jvm import JvmEndedError, client_jvm
from surecount.cluster.flink.command_line import FlinkRun
from surecount.cluster.local import own_client, processes


@pytest.fixture(scope="module")
def environment():
    yield own_client.environment("http://127.0.0.1:1")
    jvms.end_idle()


def pid_of(gateway):
    return gateway.jvm.java.lang.management.ManagementFactory.getRuntimeMXBean().getPid()


def pid_for(environment):
    with client_jvm(environment) as gateway:
        return pid_of(gateway)


def test_checks_and_the_command_line_share_it_whatever_they_tell_a_job(environment):
    first = pid_for(environment)
    for _ in range(2):
        code, printed = FlinkRun(["--version"], environment | {"SURECOUNT_ACCEPTED": "[]"}).finish()
        assert (code, printed.count("Version: ")) == (0, 1)
    assert pid_for(environment) == first


def test_it_answers_nobody_without_its_token(environment):
    with client_jvm(environment) as gateway, pytest.raises(Py4JError):
        pid_of(JavaGateway(gateway_parameters=GatewayParameters(port=gateway.gateway_parameters.port)))


def test_one_that_overruns_its_time_is_an_error_and_is_replaced(environment):
    first = pid_for(environment)
    with pytest.raises(JvmEndedError), client_jvm(environment, within_s=0.2) as gateway:
        gateway.jvm.java.lang.Thread.sleep(600_000)
    assert pid_for(environment) != first


def test_it_ends_with_a_command_that_is_killed(environment):
    program = f"import os; from {__name__} import pid_for; print(pid_for(os.environ), flush=True); input()"
    pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE}
    with subprocess.Popen([sys.executable, "-c", program], env=environment, **pipes) as command:
        jvm = psutil.Process(int(command.stdout.readline()))
        command.kill()
    wait_until(lambda: not processes.is_alive(jvm), 60, "the JVM to end")
