"""A reader of the docs, who saves their files and types their commands in a simulated world."""

import os
import shlex
import subprocess
import sys
from pathlib import Path

from tests.simulation import commands
from tests.simulation.pipelines import forget_modules
from tests.support.pages import BLOCK, Done, check, edited, steps_of

OF_THE_STACK = ("surecount up", "surecount down --purge")
"""The manual runs them on a real stack."""
_SHELL = """
exec 3>&1 4<&0
surecount() {
    local code
    echo "surecount ${*@Q}" >&3
    read -r code <&4
    cat printed.out
    cat printed.err >&2
    return "$code"
}
export -f surecount
while read -r typed; do
    eval "$typed" > terminal 2>&1 < /dev/null
    echo "exit $?"
done
"""


def shell_in(folder):
    """Start a shell for the scripts of the docs. It hands each `surecount` command to the test, and waits.

    So no virtual time passes in it. It starts before the world, in which no program can be started.
    """
    path = f"{Path(sys.executable).parent}{os.pathsep}{os.environ['PATH']}"
    pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE, "text": True}
    return subprocess.Popen(["bash", "-c", _SHELL], cwd=folder, env=os.environ | {"PATH": path}, **pipes)


def as_in_a_terminal(_process):
    sys.stderr = sys.stdout  # until the command ends


class Reader:
    """Saves files and types commands, in a simulated world."""

    def __init__(self, world, cluster, shell):
        self.world, self.cluster, self.last_word = world, cluster, ""
        self._shell = shell

    def save(self, name, text):
        file = self.world.folder / name
        file.parent.mkdir(parents=True, exist_ok=True)
        file.write_text(text.replace("localhost:9092", self.cluster.bootstrap_servers), encoding="utf-8")
        forget_modules(self.world.folder)

    def type(self, command):
        program, *arguments = shlex.split(command)
        if program == "bash":
            return self._run_script(command)
        if arguments[0] == "query" or arguments[1:2] == ["take"]:  # in place of the reader's `serve`
            file = next(word for word in arguments if word.endswith(".toml"))
            self.world.sleep(10)  # running totals may follow a checkpoint later than the offsets
            assert commands.run(self.world, self.cluster, "view", file, "--once").code == 0
        arguments = [self.last_word if word == "BATCH" else word for word in arguments]
        done = self._run(arguments, prepare=as_in_a_terminal)
        printed = done.out.replace(self.cluster.bootstrap_servers, "localhost:9092")
        self.last_word = printed.rstrip().rpartition(" ")[2]  # `outbox take` ends with its batch
        return Done(command, done.code, printed)

    def follow(self, page):
        for language, title, text in BLOCK.findall(page):
            if title:
                self.save(title, edited(self.world.folder / title, text) if language == "diff" else text)
            for command, expected, code in steps_of(text) if language == "console" else ():
                if command not in OF_THE_STACK:
                    check(self.type(command), expected, code)

    def _run(self, arguments, **options):
        done = commands.run(self.world, self.cluster, *arguments, **options)
        assert self.cluster.settle()
        return done

    def _run_script(self, command):
        folder = self.world.folder
        print(command, file=self._shell.stdin, flush=True)
        while True:
            program, *arguments = shlex.split(self._shell.stdout.readline())
            if program == "exit":
                return Done(command, int(arguments[0]), (folder / "terminal").read_text(encoding="utf-8"))
            done = self._run(arguments)
            (folder / "printed.out").write_text(done.out, encoding="utf-8")
            (folder / "printed.err").write_text(done.err, encoding="utf-8")
            print(done.code, file=self._shell.stdin, flush=True)
