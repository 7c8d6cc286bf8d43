"""Record the homes whose keys the service could not read, and the homes that the ledger refuses.

The lists are files in `run/`. Reading the keys of all homes takes seconds, so the health check reads only the
keys of the listed homes.
"""

from collections.abc import Iterator, Set
from contextlib import contextmanager
from typing import Final, Literal

import msgspec

from identity.errors import IdentityError, KeyFileError
from market.storage.folder import Town
from market.storage.heartbeat import file_of, read_note, write_note
from wattloom.messages import Message, Text, message_of

NOTE, REFUSED_NOTE = "key-faults", "refused-homes"

NEXT: Final = "next"
"""The folder that holds a member's new key until it has replaced the old key."""

NEXT_OWN: Final = "next-own"
"""The folder that holds a home's new own key until it has replaced the old key. Its file `former` contains
the ID of the home's previous certificate.
"""

UNREADABLE_KEY: Final = Message("a key file cannot be read")
"""The reason that the journal gives when a home is left out because of an unreadable key."""


class _Noted(msgspec.Struct, frozen=True):
    homes: frozenset[str] = frozenset()
    format: Literal[1] = 1


@contextmanager
def noting_key_fault(town: Town, home: str) -> Iterator[None]:
    """If the block fails to load a key, record the home for the health checks, and raise `KeyFileError`."""
    try:
        yield
    except IdentityError as fault:
        note_key_fault(town, home)
        raise KeyFileError(message_of(fault)) from fault


def note_key_fault(town: Town, home: str) -> None:
    """Add a home to the list of homes whose keys the health checks read."""
    if home not in (noted := noted_homes(town)):
        write_note(file_of(town, NOTE), _Noted(noted | {home}))


def noted_homes(town: Town) -> frozenset[str]:
    """Return the homes whose keys could not be read at some time."""
    return (read_note(file_of(town, NOTE), _Noted) or _Noted()).homes


def note_refused(town: Town, homes: Set[str]) -> None:
    """Replace the list of homes that cannot be registered on the ledger."""
    if homes != refused_homes(town):
        write_note(file_of(town, REFUSED_NOTE), _Noted(frozenset(homes)))


def refused_homes(town: Town) -> frozenset[str]:
    """Return the homes that the service could not register at its last attempt."""
    return (read_note(file_of(town, REFUSED_NOTE), _Noted) or _Noted()).homes


def key_fault(town: Town, home: str) -> Text:
    """Return why a home's own key or its agent's cannot be read now; empty if both can."""
    try:
        town.member(home)
        town.agent(home)
    except IdentityError as fault:
        return message_of(fault)
    return ""


def unfinished_replacements(town: Town) -> list[str]:
    """Return the officers and homes whose key replacement has begun but not finished."""
    return sorted({each.parent.name for name in (NEXT, NEXT_OWN) for each in town.keys.glob(f"*/{name}")})
