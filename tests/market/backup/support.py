"""Helpers that several test files share."""

import io
from contextlib import closing

from identity.backups.encryption import decrypt
from market.office.customers.home_table import read_home_table
from market.office.homes.importing import import_homes


def decrypted(file, code):
    """Return the gzipped tar of a backup, as a stream."""
    plain = io.BytesIO()
    with file.open("rb") as source:
        decrypt(source, plain, [code])
    plain.seek(0)
    return plain


def imported(town, text, clock):
    (file := town.path / "homes.csv").write_text(text)
    now_s = int(clock.seconds())
    with closing(town.records()) as records:
        today = town.settings.calendar.day(now_s)
        return import_homes(town, records, read_home_table(file), today=today, now_s=now_s, apply=True)
