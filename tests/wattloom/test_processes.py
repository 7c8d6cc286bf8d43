import asyncio
import ctypes
import signal
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor

import pytest

from wattloom.processes import check_interrupt, run_until_stopped, tied_to_this_thread, until_stopped

only_linux = pytest.mark.skipif(sys.platform != "linux", reason="only Linux ties a child to its parent")


@only_linux
def test_a_tied_program_is_killed_when_the_thread_that_started_it_ends():
    def start():
        command = tied_to_this_thread("/bin/sh", "-c", "echo $$; exec sleep 600")
        process = subprocess.Popen(command, stdout=subprocess.PIPE)
        return process, int(process.stdout.readline())

    with ThreadPoolExecutor(1) as thread:
        process, pid = thread.submit(start).result()
    with process:
        assert (process.pid, process.wait()) == (pid, -signal.SIGKILL)


@only_linux
def test_a_tied_program_does_not_inherit_the_signals_that_python_ignores():
    ended = subprocess.run(tied_to_this_thread("/bin/sh", "-c", "kill -PIPE $$"))
    assert ended.returncode == -signal.SIGPIPE


@pytest.mark.parametrize("number", [signal.SIGTERM, signal.SIGINT])
@pytest.mark.parametrize("next_step", [check_interrupt, lambda: run_until_stopped(asyncio.sleep(0))])
def test_a_stop_that_arrives_in_a_callback_from_c_is_not_lost(number, next_step):
    reached = []
    before = signal.signal(signal.SIGINT, signal.default_int_handler)  # a shell's `&` lets it be ignored
    with until_stopped():
        ctypes.CFUNCTYPE(None)(lambda: signal.raise_signal(number))()
        reached.append("after the callback")
        next_step()
        reached.append("after the next step")
    signal.signal(signal.SIGINT, before)
    with until_stopped():
        next_step()
        reached.append("in a later context")
    assert reached == ["after the callback", "in a later context"]
