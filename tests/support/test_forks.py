"""A forked program behaves as one that a new interpreter runs."""

import os
import signal
import subprocess
import sys
from contextlib import closing

import psutil
import pytest

from tests.support.forks import ForkServer

PROGRAM = """
import atexit, os, sys
atexit.register(print, "ended")
print(__name__, sys.argv, os.getcwd(), os.environ["COLOUR"], repr(sys.stdin.read()))
sys.exit("refused")
"""


@pytest.mark.parametrize(
    "program", [["-m", "program"], ["-c", PROGRAM], ["program.py"]], ids=["m", "c", "file"]
)
def test_a_fork_has_the_arguments_environment_streams_and_exit_code_of_a_new_process(program, tmp_path):
    (tmp_path / "program.py").write_text(PROGRAM)
    (tmp_path / "sitecustomize.py").write_text("print('customised')")
    environment = os.environ | {"PYTHONPATH": str(tmp_path), "COLOUR": "green"}
    arguments = [*program, "first"]
    output, errors = tmp_path / "output", tmp_path / "errors"
    with closing(ForkServer([], os.environ)) as server:
        fork = server.start(arguments, folder=tmp_path, environment=environment, output=output, errors=errors)
        fork.wait()
    command = [sys.executable, "-P", *arguments]
    real = subprocess.run(command, cwd=tmp_path, env=environment, input="", capture_output=True, text=True)
    assert fork.returncode == real.returncode == 1
    assert errors.read_text() == real.stderr == "refused\n"
    assert output.read_text() == real.stdout


def test_a_fork_can_be_killed_at_once_and_the_others_end_with_their_server(tmp_path):
    waiting = ["-c", "import signal; signal.pause()"]
    with closing(ForkServer([], os.environ)) as server:
        survivor = server.start(waiting, folder=tmp_path, environment={}, output=tmp_path / "log")
        victim = server.start(waiting, folder=tmp_path, environment={}, output=tmp_path / "log")
        os.killpg(victim.pid, signal.SIGKILL)
        assert victim.wait() == -signal.SIGKILL
        assert survivor.poll() is None
    assert not psutil.pid_exists(survivor.pid)
