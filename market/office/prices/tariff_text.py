"""Parse a tariff that a clerk submits, under a time limit, because even a short one can take minutes."""

import tempfile
from functools import partial
from pathlib import Path
from typing import Final

from market.meter_files.reader_process import read_apart
from market.meter_files.tables.table import DataError
from market.storage.folder import SETTINGS, Town
from market.tariffs.files import published_names, read_tariff
from market.tariffs.tariff import Tariff, TariffError
from wattloom.messages import Message, message_of, prefixed, with_values

READING_S: Final = 20
"""Wall-clock time limit for reading a tariff, s. Charges are compared in pairs, and 500 charges take about a
second.
"""


def parse_tariff(text: bytes, shown_as: str) -> Tariff:
    """Parse a tariff in a separate process. May raise `TariffError` or `ReaderAway`.

    Error messages refer to the text by the name `shown_as`.
    """
    with tempfile.TemporaryDirectory(prefix="wattloom-") as folder:
        (file := Path(folder) / "tariff.yaml").write_bytes(text)
        try:
            return read_apart(file, partial(_read, file), within_s=READING_S)
        except TariffError as error:
            renamed = with_values(message_of(error), lambda value: value.replace(str(file), shown_as))
            raise TariffError(renamed) from error
        except DataError as fault:
            problem = Message(
                "%(file)s: %(problem)s; write fewer lines", file=shown_as, problem=fault.problem
            )
            raise TariffError(problem) from fault


def require_own_file(town: Town) -> None:
    """Raise `TariffError` if the market's tariff is a published one, which has no file to edit."""
    if town.settings.tariff in published_names():
        problem = Message(
            'names a published tariff, which cannot be edited; write tariff = "tariff.yaml", put the tariff '
            "into that file, and restart"
        )
        raise TariffError(prefixed(f"{SETTINGS}, tariff", problem))


def _read(file: Path) -> Tariff:
    return read_tariff(file).with_spot(None)
