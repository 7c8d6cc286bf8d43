"""Read a user's file in a subprocess with memory and time limits, so that it cannot crash this process.

Starting a process takes a hundred times as long as reading a small file. So a reader serves one file after
the other, with new limits for each. It ends when a file has bloated it, after half a minute without work, and
with its parent. Parent and reader exchange pickles, each after its length.
"""

import atexit
import io
import os
import pickle
import resource
import select
import signal
import subprocess
import sys
import threading
import traceback
from collections.abc import Callable
from contextlib import suppress
from errno import ECHILD
from pathlib import Path
from typing import IO, Any, Final, NamedTuple, TypeVar

from market.meter_files.tables.table import DataError
from wattloom.errors import WattloomError
from wattloom.messages import Message
from wattloom.processes import check_stop

Result = TypeVar("Result")

MEGABYTE: Final = 1 << 20
LEAST_MEMORY_BYTES, MAX_MEMORY_BYTES, MEMORY_PER_BYTE = 1_024 * MEGABYTE, 4_096 * MEGABYTE, 100
LEAST_CPU_S, MAX_CPU_S, CPU_S_PER_MEGABYTE = 60, 600, 20

WALL_PER_CPU: Final = 5
"""Wall-clock seconds allowed per CPU second: the machine may be busy, and workbooks use subprocesses."""

IDLE_S: Final = 30
LOOK_MS: Final = 200
BLOATED_BYTES: Final = 256 * MEGABYTE

STOPPED: Final = (-signal.SIGTERM, -signal.SIGINT, -signal.SIGHUP)
"""Exit codes of a reader that was stopped by a signal, which systemd sends to all processes of a service."""


class ReadingLimits(NamedTuple):
    """Memory and time limits for reading one file; the result may use a third of the memory."""

    memory_bytes: int
    cpu_s: int
    wall_s: int

    @classmethod
    def of(cls, size_bytes: int) -> "ReadingLimits":
        """Return the limits for a file of this size."""
        memory_bytes = min(LEAST_MEMORY_BYTES + MEMORY_PER_BYTE * size_bytes, MAX_MEMORY_BYTES)
        cpu_s = min(LEAST_CPU_S + CPU_S_PER_MEGABYTE * size_bytes // MEGABYTE, MAX_CPU_S)
        return cls(memory_bytes, cpu_s, WALL_PER_CPU * cpu_s)


class ReaderAway(WattloomError, OSError):
    """The reader process did not start or was stopped. The file is not at fault, and can be retried."""

    exit_code = 1

    def __init__(self) -> None:
        problem = Message("the process that reads files did not start, or was stopped; try again")
        OSError.__init__(self, ECHILD, str(problem))
        self.args = (problem,)

    def __str__(self) -> str:
        """Return the message without the error number."""
        return str(self.strerror)


def read_apart(
    file: Path, read: Callable[[], Result], *, size_bytes: int | None = None, within_s: int | None = None
) -> Result:
    """Call `read` in a separate reader process and return its result. Any thread may call this function.

    Parameters
    ----------
    read : a `partial` of a module's function. The reader imports that module, so it should load no solver
    size_bytes : the size of the content, if `read` already holds it; `file` is then only used as its name
    within_s : a shorter limit on the wall-clock time

    Raises
    ------
    WattloomError : as `read` raises it
    DataError : the file is beyond the limits, or makes `read` fail in any other way
    ReaderAway : the reader process is not available
    """
    if size_bytes is None:
        if not file.is_file() or str(file.absolute()).startswith(("/dev/fd/", "/dev/stdin", "/proc/")):
            # Only this process can read a command's pipe, and for a missing file `read` reports the error.
            return read()
        size_bytes = file.stat().st_size
    limits = ReadingLimits.of(size_bytes)
    limits = limits._replace(wall_s=min(limits.wall_s, within_s or limits.wall_s))
    folder = "/"
    with suppress(FileNotFoundError):
        folder = str(Path.cwd())
    answer = _ask(pickle.dumps((limits, folder, read)))
    outcome, value = ("costly", None) if answer is None else pickle.loads(answer)  # noqa: S301 - our own
    if outcome == "read":
        return value  # type: ignore[return-value]
    if isinstance(value, WattloomError):
        raise value
    if outcome == "failed":
        from wattloom.logs import log  # imported late, so that a reader process starts faster

        log.error("a reader of files fails", file=file.name, traceback=value)
        problem = Message("cannot be read because of an unexpected error")
        remedy = Message("keep the file, and report this")
    else:
        problem = Message("is damaged, or needs too much memory or time for its size")
        remedy = Message("unpack it, split it, or save it as CSV")
    raise DataError(file=file, problem=problem, remedy=remedy)


# The parent's side.

_idle: Final[dict[int, "subprocess.Popen[bytes]"]] = {}
"""The idle reader process by parent process ID, so that a forked process does not use its parent's reader."""
_idle_lock: Final = threading.Lock()


def _ask(request: bytes) -> bytes | None:
    """Send a request to a reader process and return the answer; None if the request crashed it."""
    with _idle_lock:
        reader = _idle.pop(os.getpid(), None)
    if reader is None or not _takes(reader, request):
        reader = _start()
        if not _takes(reader, request):
            raise ReaderAway
    try:
        _await_answer(reader)
        answer = _receive(reader.stdout)
    except BaseException:
        _end(reader)
        raise
    if answer is None:
        if _end(reader) in STOPPED:
            raise ReaderAway
        return None
    with _idle_lock:
        is_kept = _idle.setdefault(os.getpid(), reader) is reader
    if not is_kept:
        _end(reader)
    return answer


def _start() -> "subprocess.Popen[bytes]":
    try:
        return subprocess.Popen(  # noqa: S603 - our own module
            [sys.executable, "-P", "-c", f"import {__name__} as reader; reader.serve()"],
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            stderr=subprocess.DEVNULL,
            env=os.environ | {"OPENBLAS_NUM_THREADS": "1"},  # each thread would reserve memory
            start_new_session=True,  # so that the processes of workbooks end with it
        )
    except OSError as error:
        raise ReaderAway from error


def _takes(reader: "subprocess.Popen[bytes]", request: bytes) -> bool:
    """Send a request and return whether the reader has started on it; if not, terminate the reader."""
    has_begun = False
    try:
        with suppress(BrokenPipeError):
            _send(reader.stdin, request)
            assert reader.stdout is not None  # noqa: S101 - it is a pipe
            has_begun = bool(
                os.read(reader.stdout.fileno(), 8)
            )  # unbuffered, or `poll` could miss the answer
    finally:
        if not has_begun:
            _end(reader)
    return has_begun


def _await_answer(reader: "subprocess.Popen[bytes]") -> None:
    """Wait until the reader process answers or exits; abort if the service is shutting down."""
    assert reader.stdout is not None  # noqa: S101 - it is a pipe
    (pipes := select.poll()).register(reader.stdout, select.POLLIN)
    while not pipes.poll(LOOK_MS):
        check_stop()


def _end(reader: "subprocess.Popen[bytes]") -> int:
    """Kill a reader process and its children, and return its exit code."""
    with suppress(ProcessLookupError, PermissionError):
        os.killpg(reader.pid, signal.SIGKILL)  # nobody has waited for it yet, so the ID is still its own
    for pipe in filter(None, (reader.stdin, reader.stdout)):
        with suppress(BrokenPipeError):
            pipe.close()
    return reader.wait()


@atexit.register
def _end_idle() -> None:
    if (reader := _idle.pop(os.getpid(), None)) is not None:
        _end(reader)


def _send(pipe: IO[bytes] | None, message: bytes) -> None:
    assert pipe is not None  # noqa: S101 - it is a pipe
    pipe.write(len(message).to_bytes(8))
    pipe.write(message)
    pipe.flush()


def _receive(pipe: IO[bytes] | None) -> bytes | None:
    """Read the next message from a pipe; None if the other process has closed it."""
    assert pipe is not None  # noqa: S101 - it is a pipe
    if len(head := pipe.read(8)) < 8:
        return None
    message = pipe.read(size := int.from_bytes(head))
    return message if len(message) == size else None


# The reader's side.


def serve() -> None:
    """Answer the requests on standard input."""
    requests = sys.stdin.buffer
    answers = os.fdopen(os.dup(1), "wb")
    os.dup2(2, 1)  # a library that prints must not spoil an answer
    _limit(resource.RLIMIT_CORE, 0)
    for number in (signal.SIGALRM, signal.SIGXCPU, signal.SIGINT):
        signal.signal(number, signal.SIG_DFL)  # they then end even a loop that never returns to Python
    with suppress(OSError):  # if the machine runs out of memory first, Linux is to kill this process
        Path("/proc/self/oom_score_adj").write_text("1000", encoding="ascii")
    bloated_bytes = _size_bytes() + BLOATED_BYTES  # what earlier files leave in use counts against the next
    while _size_bytes() < bloated_bytes and select.select([requests], [], [], IDLE_S)[0]:
        if (request := _receive(requests)) is None:
            return
        limits, folder, read = pickle.loads(request)  # noqa: S301 - written by our parent
        with suppress(OSError):
            os.chdir(folder)
        _send(answers, b"")  # if the reader dies after this point, the file is to blame
        _limit(resource.RLIMIT_AS, limits.memory_bytes)
        _limit(resource.RLIMIT_CPU, int(sum(os.times()[:2])) + 1 + limits.cpu_s)
        signal.alarm(limits.wall_s)
        answer = _answer(read)
        signal.alarm(0)
        _send(answers, answer if len(answer) <= limits.memory_bytes // 3 else _pickled("costly", None))
        del request, read, answer
        _limit(resource.RLIMIT_AS, MAX_MEMORY_BYTES)


def _answer(read: Callable[[], object]) -> bytes:
    try:
        try:
            return _pickled("read", read())
        except WattloomError as refusal:
            return _pickled("refused", refusal)
    except MemoryError:
        os._exit(1)
    except Exception:  # noqa: BLE001 - the parent logs it
        return _pickled("failed", traceback.format_exc()[-4_000:])


def _limit(kind: int, most: int) -> None:
    """Set a soft resource limit; a hard limit could not be raised again for the next file."""
    hard = resource.getrlimit(kind)[1]
    with suppress(ValueError, OSError):  # the system has no such limit
        resource.setrlimit(kind, (most if hard == resource.RLIM_INFINITY else min(most, hard), hard))


def _size_bytes() -> int:
    """Return the address space that this process uses; 0 where the system does not say."""
    with suppress(OSError):
        return int(Path("/proc/self/statm").read_text(encoding="ascii").split()[0]) * resource.getpagesize()
    return 0


class _Pickler(pickle.Pickler):
    """Pickles errors by their attributes; `pickle` would call their constructors with other arguments."""

    def reducer_override(self, value: object) -> Any:  # noqa: ANN401 - as pickle defines it
        if isinstance(value, WattloomError):
            return _error, (type(value), value.args), vars(value)
        return NotImplemented


def _error(kind: type[WattloomError], args: tuple[object, ...]) -> WattloomError:
    return kind.__new__(kind, *args)


def _pickled(outcome: str, value: object) -> bytes:
    _Pickler(written := io.BytesIO(), pickle.HIGHEST_PROTOCOL).dump((outcome, value))
    return written.getvalue()
