"""The process behind `forks.ForkServer`. It imports the modules that its arguments name, and forks.

Requests and answers are lines of JSON on the standard streams. This file imports only the standard library,
because a fork may run any release of Wattloom.
"""

import gc
import importlib
import json
import os
import runpy
import signal
import sys
from contextlib import suppress


def serve():
    """Answer requests until the standard input closes. Return only in a fork, with its request."""
    running = set()
    try:
        for request in map(json.loads, sys.stdin):
            if "poll" in request:
                ended_pid, status = os.waitpid(request["poll"], os.WNOHANG)
                running.discard(ended_pid)
                answer = os.waitstatus_to_exitcode(status) if ended_pid else None
            elif answer := _fork_into_new_session():
                running.add(answer)
            else:
                running.clear()
                return request
            os.write(1, f"{json.dumps(answer)}\n".encode())
    finally:
        for pid in running:
            with suppress(ProcessLookupError):
                os.killpg(pid, signal.SIGKILL)
            os.waitpid(pid, 0)
    os._exit(0)


def _fork_into_new_session():
    """Act as `os.fork`, but return only once the fork's process group can receive signals."""
    reading, writing = os.pipe()
    pid = os.fork()
    if pid == 0:
        os.setsid()
    os.close(writing)
    os.read(reading, 1)  # returns when both processes have closed the other end
    os.close(reading)
    return pid


def take_over(folder, environment, streams):
    """Set this process up as a new interpreter would find itself."""
    for number, path in enumerate(streams):
        descriptor = os.open(path, os.O_RDWR | os.O_APPEND)
        os.dup2(descriptor, number)
        os.close(descriptor)
    os.chdir(folder)
    os.environ.clear()
    os.environ.update(environment)
    sys.path[:0] = filter(None, environment.get("PYTHONPATH", "").split(os.pathsep))
    importlib.invalidate_caches()
    sys.modules.pop("sitecustomize", None)
    with suppress(ModuleNotFoundError):
        importlib.import_module("sitecustomize")


def run(arguments):
    """Run a program as `python -P` does."""
    sys.orig_argv = [sys.executable, "-P", *arguments]
    match arguments:
        case ["-m", module, *rest]:
            sys.argv = [module, *rest]
            runpy.run_module(module, run_name="__main__", alter_sys=True)
        case ["-c", code, *rest]:
            sys.argv = ["-c", *rest]
            exec(code, {"__name__": "__main__"})
        case _:
            sys.argv = arguments
            runpy.run_path(arguments[0], run_name="__main__")


def main():
    gc.disable()
    for module in sys.argv[1:]:
        importlib.import_module(module)
    gc.freeze()
    gc.enable()
    request = serve()
    take_over(request["folder"], request["environment"], request["streams"])
    run(request["arguments"])


if __name__ == "__main__":
    main()
