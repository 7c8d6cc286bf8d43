"""Identifies processes, stops them on a signal or when their starter exits, and finds the cache folder."""

import contextlib
import faulthandler
import os
import signal
import subprocess
import sys
import threading
import time
from collections.abc import Coroutine, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextvars import ContextVar
from dataclasses import dataclass, field
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING

import msgspec

from wattloom.errors import WattloomError

if TYPE_CHECKING:
    import asyncio

STARTERS = "WATTLOOM_STARTERS"
"""An environment variable that lists processes as JSON; a `wattloom` process exits when one of them does."""

POLLING_S = 0.5
GRACE_S = 30.0
"""How long a process may take to shut down cleanly before it is killed, s."""

STOP_S = 45.0
"""How long `run_until_stopped` waits for its work after a signal; units and containers kill after 60 s."""


class ProcessIdentity(msgspec.Struct, frozen=True, kw_only=True):
    """Identifies a process by its PID and its start time, since the system reuses PIDs."""

    pid: int
    started: str

    @classmethod
    def of(cls, pid: int) -> "ProcessIdentity":
        """Return the identity of a running process."""
        return cls(pid=pid, started=_started(pid))

    @property
    def is_running(self) -> bool:
        """Whether this same process is still running; a child that has exited is reaped first."""
        return bool(self.started) and _started(self.pid) == self.started


def end_children_with_this_process() -> None:
    """Make all `wattloom` processes started from this one exit when this one exits or is killed."""
    starters = [*_starters(), ProcessIdentity.of(os.getpid())]
    os.environ[STARTERS] = msgspec.json.encode(starters).decode()


def end_with_starters() -> None:
    """End this process soon after one of the processes in `STARTERS` has ended."""
    starters = _starters()
    if starters:
        threading.Thread(target=_end_after, args=(starters,), name="starters", daemon=True).start()


_interrupts: list[int] = []
"""The signals that have arrived within `until_stopped`."""


@contextlib.contextmanager
def until_stopped() -> Iterator[None]:
    """Let SIGTERM act as Ctrl-C does, and let both end the context without an error.

    Python discards a `KeyboardInterrupt` that is raised in a finaliser or in a callback from C. The signal is
    therefore also recorded, and `check_interrupt` and `run_until_stopped` raise the exception again.
    """
    usual_hook = sys.unraisablehook

    def interrupt(number: int, _frame: object) -> None:
        _interrupts.append(number)
        raise KeyboardInterrupt

    def report_unraisable(unraisable: "sys.UnraisableHookArgs") -> None:
        if unraisable.exc_type is not KeyboardInterrupt:
            usual_hook(unraisable)

    before = {signal.SIGTERM: signal.signal(signal.SIGTERM, interrupt)}
    if signal.getsignal(signal.SIGINT) is not signal.SIG_IGN:
        before[signal.SIGINT] = signal.signal(signal.SIGINT, interrupt)
    sys.unraisablehook = report_unraisable
    try:
        with contextlib.suppress(KeyboardInterrupt):
            yield
    finally:
        sys.unraisablehook = usual_hook
        for number, handler in before.items():
            signal.signal(number, handler)
        _interrupts.clear()


def check_interrupt() -> None:
    """Raise `KeyboardInterrupt` if the `until_stopped` around this call has received a signal."""
    if _interrupts:
        raise KeyboardInterrupt


@contextlib.contextmanager
def cleaning_up_when_stopped() -> Iterator[None]:
    """Turn SIGTERM and SIGHUP into `SystemExit` within the block, so that its clean-up code runs.

    A signal that is already ignored, as under `nohup`, stays ignored. Only the main thread gets signals.
    """
    if threading.current_thread() is not threading.main_thread():
        yield
        return

    def end(number: int, _frame: object) -> None:
        for each in before:  # a second signal would cut the clean-up short
            signal.signal(each, signal.SIG_IGN)
        raise SystemExit(128 + number)

    heeded = [each for each in (signal.SIGTERM, signal.SIGHUP) if signal.getsignal(each) != signal.SIG_IGN]
    before = {each: signal.signal(each, end) for each in heeded}
    try:
        yield
    finally:
        for each, handler in before.items():
            signal.signal(each, handler)


@dataclass
class _Stop:
    """The state of one `run_until_stopped`; `has_reached` is set once its task is cancelled."""

    asked: threading.Event = field(default_factory=threading.Event)
    task: "asyncio.Task[object] | None" = None
    has_reached: bool = False


_stop: ContextVar[_Stop | None] = ContextVar("stop", default=None)


def check_stop() -> None:
    """Raise `CancelledError` if the `run_until_stopped` around this call is to stop; else do nothing.

    Call it in each round of a long loop that does not await, also under `asyncio.to_thread`: cancelling
    reaches neither. The work must be safe to break off there. Never call it in a clean-up.
    """
    if (stop := _stop.get()) is None or not stop.asked.is_set():
        return
    import asyncio  # most commands need none

    with contextlib.suppress(RuntimeError):  # a worker thread has no task
        stop.has_reached |= asyncio.current_task() is stop.task
    raise asyncio.CancelledError


def run_until_stopped(work: Coroutine[object, None, object], *, within_s: float = STOP_S) -> None:
    """Run a coroutine; SIGTERM cancels it as Ctrl-C does, and both then raise `KeyboardInterrupt`.

    If it or one of its threads still runs `within_s` after that, the process ends at once, with code 1.
    """
    import asyncio  # as above

    stop = _Stop()
    ended = threading.Event()
    before = {number: signal.getsignal(number) for number in (signal.SIGTERM, signal.SIGINT)}

    async def main() -> None:
        _stop.set(stop)
        task = asyncio.create_task(work)
        loop = asyncio.get_running_loop()
        stop.task = task

        def cancel() -> None:
            if not stop.has_reached:  # a second cancellation would cut the clean-up short
                stop.has_reached = True
                task.cancel()

        def on_signal(*_: object) -> None:
            signal.signal(signal.SIGTERM, lambda *_: None)
            signal.signal(signal.SIGINT, before[signal.SIGINT])  # a second Ctrl-C does not wait
            with contextlib.suppress(RuntimeError):  # the loop has just ended
                loop.call_soon_threadsafe(cancel)
            stop.asked.set()  # here, because the work may be blocking the loop

        signal.signal(signal.SIGTERM, on_signal)
        if before[signal.SIGINT] is not signal.SIG_IGN:
            signal.signal(signal.SIGINT, on_signal)
        if _interrupts:
            cancel()
        await task

    _watch(stop.asked, ended, within_s)
    try:
        asyncio.run(main())
    except asyncio.CancelledError:
        raise KeyboardInterrupt from None
    finally:
        for number, handler in before.items():
            signal.signal(number, handler)
        ended.set()
        stop.asked.set()


class StoppableThreads(ThreadPoolExecutor):
    """A thread pool for use outside `run_until_stopped`. After `stop`, `check_stop` raises in its threads."""

    def __init__(self, count: int) -> None:
        self._stop = _Stop()
        super().__init__(count, initializer=partial(_stop.set, self._stop))

    def stop(self) -> None:
        """Cancel the queued work, ask the running work to stop, and wait for it."""
        self._stop.asked.set()
        self.shutdown(cancel_futures=True)


@contextlib.contextmanager
def stopping_within(within_s: float, *, asked: threading.Event | None = None) -> Iterator[None]:
    """Exit the process with code 1 if the block has not finished within `within_s`.

    The time counts from now, or if `asked` is given, from the moment that event is set.
    """
    ended = threading.Event()
    if asked is None:
        (asked := threading.Event()).set()
    _watch(asked, ended, within_s)
    try:
        yield
    finally:
        ended.set()


def _watch(asked: threading.Event, ended: threading.Event, within_s: float) -> None:
    def watch() -> None:
        asked.wait()
        if not ended.wait(within_s):
            with contextlib.suppress(OSError, ValueError):  # stderr may be closed
                sys.stderr.write(f"still busy {within_s:g} s after the stop, so it ends now; it was at:\n")
                sys.stderr.flush()
                faulthandler.dump_traceback()
            os._exit(1)

    threading.Thread(target=watch, name="stop", daemon=True).start()


_TIE = """
import ctypes, os, signal, sys
ctypes.CDLL(None).prctl(1, signal.SIGKILL)  # PR_SET_PDEATHSIG
for ignored_by_python in (signal.SIGPIPE, signal.SIGXFSZ):
    signal.signal(ignored_by_python, signal.SIG_DFL)
if os.getppid() == int(sys.argv[1]):
    os.execv(sys.argv[2], sys.argv[2:])
"""


def tied_to_this_thread(program: Path | str, *arguments: Path | str) -> list[Path | str]:
    """Wrap a command so that Linux kills it when the starting thread ends; unchanged on other systems.

    A new interpreter asks for this and then becomes the program. `preexec_fn` would fork this process, and
    gRPC's threads then start again in the child and can abort it.
    """
    tie = [sys.executable, "-I", "-S", "-c", _TIE, str(os.getpid())] if sys.platform == "linux" else []
    return [*tie, program, *arguments]


class StartersUnreadable(WattloomError):
    """The environment variable `STARTERS` does not hold a valid list of processes."""


def _starters() -> list[ProcessIdentity]:
    try:
        return msgspec.json.decode(os.environ.get(STARTERS, "[]"), type=list[ProcessIdentity])
    except msgspec.MsgspecError as error:
        raise StartersUnreadable(
            f"the environment variable {STARTERS} is not a list of processes ({error}); unset it"
        ) from error


def _end_after(starters: list[ProcessIdentity]) -> None:
    while all(starter.is_running for starter in starters):
        time.sleep(POLLING_S)
    os.kill(os.getpid(), signal.SIGTERM)
    time.sleep(GRACE_S)
    os.kill(os.getpid(), signal.SIGKILL)


def _started(pid: int) -> str:
    """Return when a process started; empty if it does not run any more."""
    with contextlib.suppress(ChildProcessError):
        os.waitpid(pid, os.WNOHANG)  # until then the system lists a child of ours that has ended
    try:
        fields = Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()
        boot = Path("/proc/sys/kernel/random/boot_id").read_text().strip()
    except OSError:
        return "" if Path("/proc/self/stat").exists() else _started_by_ps(pid)
    state, started = fields[0], fields[19]
    return "" if state in "ZX" else f"{boot}/{started}"


def _started_by_ps(pid: int) -> str:
    """Return a process's start time from `ps`, for systems without /proc."""
    asked = subprocess.run(  # noqa: S603 - a number is asked for
        ["ps", "-o", "lstart=", "-p", str(pid)],  # noqa: S607 - the system's own
        capture_output=True,
        text=True,
        check=False,
    )
    return asked.stdout.strip()


def cache_folder() -> Path:
    """Return Wattloom's cache folder, which may not exist yet."""
    base = os.environ.get("XDG_CACHE_HOME") or Path.home() / ".cache"
    return Path(base) / "wattloom"
