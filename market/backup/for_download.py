"""The child process that takes a backup for `market.office.administration.backup_download`.

Its arguments are the market's folder, the folder for the backup, and the file for a problem's `Message`.
"""

import sys
from pathlib import Path

import msgspec

from market.backup.taking import back_up
from market.storage.folder import Town
from wattloom.errors import WattloomError
from wattloom.logs import configure_on_first_line
from wattloom.messages import Message, message_of
from wattloom.processes import cleaning_up_when_stopped


def _back_up(folder: Path, to: Path) -> Message | None:
    """Take a backup; return why it has failed, or what was damaged already."""
    try:
        with cleaning_up_when_stopped():
            return back_up(Town(folder), to).damage
    except (WattloomError, OSError) as error:
        return message_of(error)


if __name__ == "__main__":
    configure_on_first_line()
    market_folder, backup_folder, problem_file = map(Path, sys.argv[1:])
    problem_file.write_bytes(msgspec.json.encode(_back_up(market_folder, backup_folder)))
