"""Runs a tutorial's commands in forks of one process, so that each module is imported only once.

Imports take nine tenths of a short command's time. A fork gets the arguments, folder, environment, umask and
standard streams of `launcher.py`. This process only imports, because a running gRPC cannot be forked.
"""

import gc
import importlib
import marshal
import os
import select
import socket
import subprocess
import sys
import tempfile
from contextlib import contextmanager, suppress
from pathlib import Path

from wattloom import cli

IMPORTED_ON_USE = ("structlog", "rich.console", "rich.table", "wattloom.processes")


@contextmanager
def forking_commands(environment):
    """Yield a copy of an environment in which `wattloom` is the launcher."""
    with tempfile.TemporaryDirectory() as folder, socket.socket(socket.AF_UNIX) as listener:
        launcher = Path(folder) / "wattloom"
        launcher.write_text(f"#!{sys.executable} -IS\n{Path(__file__).with_name('launcher.py').read_text()}")
        launcher.chmod(0o700)
        listener.bind(f"{launcher}.socket")
        listener.listen()
        command = [sys.executable, "-P", __file__, str(listener.fileno())]
        with subprocess.Popen(
            command, env=environment, stdin=subprocess.PIPE, pass_fds=[listener.fileno()]
        ) as server:
            listener.close()  # or a launcher would wait forever for a server that has failed
            try:
                yield environment | {"PATH": f"{folder}:{environment['PATH']}"}
            finally:
                with suppress(subprocess.TimeoutExpired):  # a command hangs
                    server.communicate(timeout=10)
                server.kill()


def serve(listener):
    """Fork for each launcher until the standard input closes. Return only in a command's process."""
    while listener in select.select([listener, sys.stdin], [], [])[0]:
        connection, _ = listener.accept()
        with connection:
            _, streams, _, _ = socket.recv_fds(connection, 1, 3)
            with connection.makefile("rb") as request:
                arguments, folder, environment, umask = marshal.loads(request.read())
            _import_command(arguments[1:])
            if os.fork() == 0:
                listener.close()
                _fork_and_report_exit(connection)
                _take_over(streams, arguments, folder, environment, umask)
                return
        for stream in streams:
            os.close(stream)
    with suppress(ChildProcessError):  # only children that are waited for count as a test's CPU time
        while True:
            os.wait()
    os._exit(0)


def _import_command(words):
    group, command, *_ = *words, "", ""
    module = None
    if group in cli.LARGE_GROUPS:
        module = importlib.import_module(cli.LARGE_GROUPS[group]).MODULE_OF.get(command)
    if module is None and group != "market":
        module = cli.COMMANDS.get(group, "").partition(":")[0]
    for name in filter(None, [module, *IMPORTED_ON_USE]):
        importlib.import_module(name)
    gc.freeze()


def _fork_and_report_exit(connection):
    """Return in a new process. This one waits for it, and sends the exit code that a shell would see."""
    if (pid := os.fork()) == 0:
        return
    try:
        code = os.waitstatus_to_exitcode(os.waitpid(pid, 0)[1])
        connection.send(bytes([code if code >= 0 else 128 - code]))
    finally:
        os._exit(0)


def _take_over(streams, arguments, folder, environment, umask):
    for number, stream in enumerate(streams):
        os.dup2(stream, number)
        os.close(stream)
    sys.argv = arguments
    os.chdir(folder)
    os.environ.clear()
    os.environ.update(environment)
    os.umask(umask)
    importlib.invalidate_caches()  # the page may have installed a package
    gc.enable()


if __name__ == "__main__":
    gc.disable()
    serve(socket.socket(fileno=int(sys.argv[1])))
    cli.main()
