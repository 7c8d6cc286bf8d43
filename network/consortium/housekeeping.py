"""Keeps a node's consensus write-ahead log and its log files from filling the disk."""

import asyncio
import shutil
from collections.abc import Callable
from pathlib import Path
from typing import Final

from network.consortium.layout import NodeFolder
from wattloom.logs import log

EVERY_S: Final = 20.0
LOG_BYTES: Final = 64 << 20


class Housekeeping:
    """Removes old files of the engine's write-ahead log, and rotates the node's two logs.

    CometBFT closes a file of `cs.wal` at 10 MB and keeps a gigabyte of them, but after a crash it reads only
    what follows the end of its last block. Source: `consensus/replay.go`, `catchupReplay`.

    Parameters
    ----------
    height : tells the application's height
    """

    def __init__(self, folder: NodeFolder, height: Callable[[], int]) -> None:
        self._folder = folder
        self._height = height
        self._closed: list[Path] = []
        self._needed_until = 0

    async def watch(self) -> None:
        """Clean up periodically while the node runs; errors are logged and do not stop it."""
        while True:
            await asyncio.sleep(EVERY_S)
            try:
                await asyncio.to_thread(self.tidy)
            except OSError as error:
                log.warning("old files were not removed", path=str(error.filename), why=error.strerror)

    def tidy(self) -> None:
        """Remove old write-ahead log files, and rotate the logs that have grown too large."""
        self._trim_wal()
        for path in (self._folder.log_path, self._folder.engine_log_path):
            _rotate(path)

    def _trim_wal(self) -> None:
        if self._height() > self._needed_until:
            for path in self._closed:
                path.unlink(missing_ok=True)
            self._closed = []
        if not self._closed:
            closed = (self._folder.engine_data_path / "cs.wal").glob("wal.[0-9]*")
            in_order = sorted(closed, key=lambda path: (len(path.name), path.name))
            self._closed = in_order[:-1]  # the newest stays: at a start the application may be far behind
            self._needed_until = self._height() + 1  # the engine ends a block before the application has it


def _rotate(path: Path) -> None:
    """Move a long log's lines to `NAME.old`; its writers keep the file open, and append to it."""
    if not path.is_file() or path.stat().st_size < LOG_BYTES:
        return
    with path.open("r+b") as lines, path.with_name(f"{path.name}.old").open("wb") as older:
        shutil.copyfileobj(lines, older)
        lines.truncate(0)
