"""An operator's request that the service plan tomorrow now, and the service's answer."""

from datetime import date
from typing import Final

import msgspec

from market.storage.folder import Town
from market.storage.heartbeat import file_of, read_note, write_note

NOTE: Final = "early-session"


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
