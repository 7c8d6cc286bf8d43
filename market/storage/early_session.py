"""Requests that the service do a duty now: an operator's for the session, and a load test's for the bills."""

from datetime import date
from typing import Final

import msgspec

from identity.digests import is_for_load_tests
from market.storage.folder import Town
from market.storage.heartbeat import file_of, read_note, write_note

NOTE: Final = "early-session"
BILLS_NOTE: Final = "early-bills"


class EarlySession(msgspec.Struct, frozen=True, kw_only=True):
    """A request for a day's session; `note` is None until the service has answered."""

    day: date
    note: str | None = None
    has_failed: bool = False


def read_early_session(town: Town) -> EarlySession | None:
    """Return the last request, if there has been one."""
    return read_note(file_of(town, NOTE), EarlySession)


def write_early_session(town: Town, session: EarlySession) -> None:
    """Store a request or its answer."""
    write_note(file_of(town, NOTE), session)


def ask_for_bills(town: Town) -> None:
    """Ask the service of a rehearsal to do the morning's duty now."""
    file = file_of(town, BILLS_NOTE)
    file.parent.mkdir(exist_ok=True)
    file.touch()


def take_bills_request(town: Town) -> bool:
    """Remove a request for the morning's duty, and tell whether there was one. A real market has none."""
    file = file_of(town, BILLS_NOTE)
    if not (is_for_load_tests(town.settings.chain_id) and file.exists()):
        return False
    file.unlink()
    return True
