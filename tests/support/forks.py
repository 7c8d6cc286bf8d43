"""Starts Python programs as forks of a process that has already imported their slow modules.

Imports take most of the time of a test that starts servers again and again. A fork is a process in a session
of its own, so a test can signal and kill it like any other.
"""

import json
import math
import os
import signal
import subprocess
import sys
import threading
import time
from pathlib import Path

SERVER = Path(__file__).with_name("fork_server.py")
POLLING_S = 0.05


class ForkServer:
    """A process that imports `modules` in an environment, and whose forks end with it.

    All its forks have the same hash seed, and keep what the modules have read from that environment.
    """

    def __init__(self, modules, environment, python=sys.executable):
        self._lock = threading.Lock()
        self._process = subprocess.Popen(
            [python, "-P", SERVER, *modules],
            env=environment | {"OPENBLAS_NUM_THREADS": "1"},  # threads do not survive a fork
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            text=True,
            start_new_session=True,  # it must outlive a killed test run, to end its forks
        )

    def start(self, arguments, *, folder, environment, output, errors=None):
        """Start `python -P ARGUMENTS`, which appends to the file `output`, and to `errors` if given."""
        files = output, errors or output
        for file in files:
            file.touch()
        pid = self.ask(
            arguments=[str(argument) for argument in arguments],
            folder=str(folder.absolute()),
            environment=environment,
            streams=[os.devnull, *(str(file.absolute()) for file in files)],
        )
        return Fork(self, pid)

    def ask(self, **request):
        with self._lock:
            print(json.dumps(request), file=self._process.stdin, flush=True)
            answer = self._process.stdout.readline()
        assert answer, "the fork server has ended"
        return json.loads(answer)

    def close(self):
        self._process.communicate()


class Fork:
    """A forked program, with the methods of `subprocess.Popen` that tests use."""

    def __init__(self, server, pid):
        self._server = server
        self._lock = threading.Lock()
        self.pid = pid
        self.returncode = None

    def poll(self):
        with self._lock:
            if self.returncode is None:
                self.returncode = self._server.ask(poll=self.pid)
        return self.returncode

    def wait(self, timeout=math.inf):
        deadline_s = time.monotonic() + timeout
        while self.poll() is None:
            if time.monotonic() > deadline_s:
                raise subprocess.TimeoutExpired(f"fork {self.pid}", timeout)
            time.sleep(POLLING_S)
        return self.returncode

    def send_signal(self, number):
        if self.poll() is None:
            os.kill(self.pid, number)

    def kill(self):
        self.send_signal(signal.SIGKILL)

    def terminate(self):
        self.send_signal(signal.SIGTERM)
