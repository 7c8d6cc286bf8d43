"""Heartbeats: the service and the portal write their health checks to `run/`, for other processes to read.

The files lie outside every database, so they can report one that is down. They may be deleted at any time.
"""

import os
import threading
import time
from collections.abc import Iterator, Sequence
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import Final, Literal, TypeVar

import msgspec

from chaincode.api.context import MarketClock
from market.storage.folder import Town
from wattloom.atomic_files import replacing
from wattloom.health import Check
from wattloom.loaded_certificates import loaded_ends_s
from wattloom.supervision import Supervisor

T = TypeVar("T")
Process = Literal["service", "portal"]

BEAT_S, STALE_S = 10, 60
LOOK_S: Final = 0.5
"""Interval at which a changed heartbeat is noticed and written, s."""


class Heartbeat(msgspec.Struct, kw_only=True):
    """The state that a process last reported.

    Attributes
    ----------
    at_s : when, Unix seconds by the machine's clock
    has_ended : whether it has shut down cleanly
    gateways : where the service reaches its ledger; a simulation's takes any free port
    clock : the clock of a test ledger
    simulated_s : the time of a simulation's own ledger, Unix seconds
    certificates : the expiry of each certificate file that the process has loaded, Unix seconds
    """

    format: Literal[1] = 1
    at_s: int = 0
    has_ended: bool = False
    checks: list[Check] = []
    gateways: Sequence[str] = ()
    clock: MarketClock | None = None
    simulated_s: int | None = None
    certificates: dict[str, int] = {}

    def is_fresh(self, now_s: float) -> bool:
        """Tell whether the heartbeat is recent enough to show that its process is running."""
        return not self.has_ended and now_s - self.at_s < STALE_S


def file_of(town: Town, name: str) -> Path:
    """Return the path `run/NAME.json` of a heartbeat, or of the last list of checks."""
    return town.path / "run" / f"{name}.json"


def read_heartbeat(town: Town, process: Process) -> Heartbeat | None:
    """Return a process's last heartbeat; None if it has never run here."""
    return read_note(file_of(town, process), Heartbeat)


def read_note(file: Path, kind: type[T]) -> T | None:
    """Read a heartbeat or a list of checks; None if the file is missing, damaged or of another format."""
    try:
        return msgspec.json.decode(file.read_bytes(), type=kind)
    except (OSError, msgspec.DecodeError):
        return None


def write_note(file: Path, note: msgspec.Struct) -> None:
    """Replace a heartbeat or a list of checks atomically; ignore failures, such as a full disk."""
    draft_name = f".{file.name}.{os.urandom(4).hex()}"  # several processes write the same file
    with suppress(OSError):
        _make_folder(file.parent)
        with replacing(file, draft_name=draft_name, sync=False) as draft:
            draft.write(msgspec.json.encode(note))
            os.fchmod(draft.fileno(), 0o644)  # root may run `status`; the market folder keeps others out


def _make_folder(folder: Path) -> None:
    with suppress(FileExistsError):
        folder.mkdir()
        if os.geteuid() == 0:  # else root's `status` would lock the service's user out
            owner = folder.parent.stat()
            os.chown(folder, owner.st_uid, owner.st_gid)


@contextmanager
def beating(town: Town, process: Process, tasks: Supervisor) -> Iterator[Heartbeat]:
    """Write a process's heartbeat while the context lasts; the caller may set its gateways and clock.

    A thread writes it, because planning many homes blocks the event loop for minutes.
    """
    file = file_of(town, process)
    ended = threading.Event()
    last = read_heartbeat(town, process)
    beat = Heartbeat(clock=None if last is None else last.clock)

    def write() -> Heartbeat:
        beat.at_s, beat.checks = int(time.time()), tasks.checks()
        beat.certificates = loaded_ends_s()
        write_note(file, beat)
        return msgspec.structs.replace(beat)

    def keep_writing(written: Heartbeat) -> None:
        while not ended.wait(LOOK_S):
            beat.checks = tasks.checks()
            if beat != written or abs(time.time() - written.at_s) >= BEAT_S:
                written = write()

    thread = threading.Thread(target=keep_writing, args=(write(),), name="heartbeat", daemon=True)
    thread.start()
    try:
        yield beat
    finally:
        ended.set()
        thread.join()
        beat.has_ended = True
        write()
