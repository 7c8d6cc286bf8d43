"""Records in a shared file which calls of plug-ins are running, and which ran in the last block.

Another process can read the file even while a call holds Python's global lock, or after the node was killed.
The file has slots of equal size. The first is for the last block, and each other one for a running call.
"""

import mmap
import time
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import Final

import msgspec

SLOTS: Final = 64
SLOT_BYTES: Final = 1_024
_EMPTY: Final = b" " * SLOT_BYTES


class Calls(msgspec.Struct, frozen=True, array_like=True):
    """Functions that were called at a height, as `contract:function`, and the Unix time of the last start."""

    height: int
    functions: tuple[str, ...]
    started_s: int


class _Recorder:
    def __init__(self, memory: mmap.mmap) -> None:
        self.memory = memory
        self.free_slots = list(range(1, SLOTS))
        self.last_block = Calls(0, (), 0)

    def write(self, slot: int, data: bytes) -> None:
        if len(data) <= SLOT_BYTES:
            self.memory[slot * SLOT_BYTES : (slot + 1) * SLOT_BYTES] = data.ljust(SLOT_BYTES)


_recorders: Final[list[_Recorder]] = []


@contextmanager
def recording(path: Path) -> Iterator[None]:
    """Record this process's calls in a file. What the file says about the last block is kept."""
    path.touch(mode=0o600)
    with path.open("r+b") as file:
        last_block = file.read(SLOT_BYTES)
        file.seek(0)
        file.write(last_block.ljust(SLOTS * SLOT_BYTES))
        file.flush()
        _recorders.append(_Recorder(mmap.mmap(file.fileno(), 0)))
    try:
        yield
    finally:
        _recorders.pop()


def begin(function: str, height: int, *, in_block: bool) -> tuple[_Recorder, int] | None:
    """Record the start of a call, and return what `end` needs."""
    if not _recorders:
        return None
    recorder = _recorders[-1]
    now_s = int(time.time())
    earlier = recorder.last_block.functions if recorder.last_block.height == height else ()
    if in_block and function not in earlier:
        recorder.last_block = Calls(height, (*earlier, function), now_s)
        recorder.write(0, msgspec.json.encode(recorder.last_block))
    try:
        slot = recorder.free_slots.pop()
    except IndexError:
        return None
    recorder.write(slot, msgspec.json.encode(Calls(height, (function,), now_s)))
    return recorder, slot


def end(begun: tuple[_Recorder, int] | None) -> None:
    """Record the end of a call."""
    if begun is not None:
        recorder, slot = begun
        recorder.write(slot, _EMPTY)
        recorder.free_slots.append(slot)


def running_calls(path: Path) -> list[Calls]:
    """Return the calls that have begun and not ended."""
    return _read(path, range(1, SLOTS))


def functions_of_block(path: Path, height: int) -> tuple[str, ...]:
    """Return the functions of plug-ins that ran in the node's last block, which has this height."""
    return next((calls.functions for calls in _read(path, range(1)) if calls.height == height), ())


def _read(path: Path, slots: range) -> list[Calls]:
    content = path.read_bytes() if path.exists() else b""
    found = []
    for slot in slots:
        with suppress(msgspec.MsgspecError, ValueError):  # the slot is empty, or is being written
            found.append(msgspec.json.decode(content[slot * SLOT_BYTES :][:SLOT_BYTES], type=Calls))
    return found
