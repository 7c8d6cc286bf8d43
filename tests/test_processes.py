import signal
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor

import pytest

from wattloom.processes import tied_to_this_thread

pytestmark = pytest.mark.skipif(sys.platform != "linux", reason="only Linux ties a child to its parent")


def test_a_tied_program_is_killed_when_the_thread_that_started_it_ends():
    def start():
        command = tied_to_this_thread("/bin/sh", "-c", "echo $$; exec sleep 600")
        process = subprocess.Popen(command, stdout=subprocess.PIPE)
        return process, int(process.stdout.readline())

    with ThreadPoolExecutor(1) as thread:
        process, pid = thread.submit(start).result()
    with process:
        assert (process.pid, process.wait()) == (pid, -signal.SIGKILL)


def test_a_tied_program_does_not_inherit_the_signals_that_python_ignores():
    ended = subprocess.run(tied_to_this_thread("/bin/sh", "-c", "kill -PIPE $$"))
    assert ended.returncode == -signal.SIGPIPE
