"""Detect that the records are older than the invoices, as when only `records.db` was put back from a copy.

An old copy brings back mandates that customers have withdrawn, and bank accounts that they have replaced.
So each writer of invoices stores its last number twice: first in the records, and then in the invoice folder.
"""

from pathlib import Path
from typing import Final

from identity import files
from market.storage.folder import Town
from market.storage.records import Records
from market.storage.records.change_log import ChangeSubject
from wattloom.messages import Message, Text

KNOWN_TO_RECORDS: Final = "known-to-records"


def note_last_invoice(town: Town, records: Records, number: int) -> None:
    """Store the number of the last invoice, under the folder's lock.

    Nothing is stored while the records are too old, so that the warning stays until a person removes it.
    """
    if old_records_warning(town, records):
        return
    with records.transaction() as transaction:
        transaction.log.put_seen(ChangeSubject.DOCUMENT, {"": {"last_number": str(number)}})
    files.replace(town.invoices / KNOWN_TO_RECORDS, str(number).encode(), mode=files.PRIVATE)


def old_records_warning(town: Town, records: Records) -> Text:
    """Return a warning with its remedy if the records are older than the invoices; otherwise nothing."""
    file = town.invoices / KNOWN_TO_RECORDS
    in_folder = _read_number(file)  # first, because a writer may store a higher number meanwhile
    if not in_folder:
        return ""
    with records.change_log() as log:
        in_records = int(log.seen(ChangeSubject.DOCUMENT).get("", {}).get("last_number", 0))
    if in_records >= in_folder:
        return ""
    return Message(
        "records.db is older than invoice %(number)s, so withdrawn mandates and old IBANs may "
        "be back; hand in no bank file before you have put back the newest copy; without one, "
        "enter the lost changes again, and delete %(file)s",
        number=in_folder,
        file=file,
    )


def _read_number(file: Path) -> int:
    try:
        return int(file.read_bytes())
    except (FileNotFoundError, ValueError):  # the next writer creates it
        return 0
