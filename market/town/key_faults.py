"""The homes whose keys the service could not read, or that the ledger refuses; notes in `run/` name them.

Reading all homes' keys takes seconds, so a check reads only those that the note names.
"""

from collections.abc import Iterator, Set
from contextlib import contextmanager
from typing import Final, Literal

import msgspec

from identity.errors import IdentityError, KeyFileError
from market.town.folder import Town
from market.town.heartbeat import file_of, read_note, write_note

NOTE, REFUSED_NOTE = "key-faults", "refused-homes"

NEXT: Final = "next"
"""The folder of a member's new key, until it has taken the old one's place."""

NEXT_OWN: Final = "next-own"
"""The same for a home's own key. Its file `former` has the ID of the certificate that the home has used."""

UNREADABLE_KEY: Final = "a key file cannot be read"
"""The journal's reason for leaving such a home out."""


class _Noted(msgspec.Struct, frozen=True):
    homes: frozenset[str] = frozenset()
    format: Literal[1] = 1


@contextmanager
def noting_key_fault(town: Town, home: str) -> Iterator[None]:
    """Note a home for the checks if its key cannot be loaded, and raise `KeyFileError`."""
    try:
        yield
    except IdentityError as fault:
        note_key_fault(town, home)
        raise KeyFileError(str(fault)) from fault


def note_key_fault(town: Town, home: str) -> None:
    """Let the checks read a home's keys from now on."""
    if home not in (noted := noted_homes(town)):
        write_note(file_of(town, NOTE), _Noted(noted | {home}))


def noted_homes(town: Town) -> frozenset[str]:
    """Return the homes whose keys could not be read at some time."""
    return (read_note(file_of(town, NOTE), _Noted) or _Noted()).homes


def note_refused(town: Town, homes: Set[str]) -> None:
    """Name the homes that cannot be registered on the ledger, in place of those named before."""
    if homes != refused_homes(town):
        write_note(file_of(town, REFUSED_NOTE), _Noted(frozenset(homes)))


def refused_homes(town: Town) -> frozenset[str]:
    """Return the homes that the service could not register at its last attempt."""
    return (read_note(file_of(town, REFUSED_NOTE), _Noted) or _Noted()).homes


def key_fault(town: Town, home: str) -> str:
    """Return why a home's own key or its agent's cannot be read now; empty if both can."""
    try:
        town.member(home)
        town.agent(home)
    except IdentityError as fault:
        return str(fault)
    return ""


def unfinished_replacements(town: Town) -> list[str]:
    """Return the officers and homes whose new key has not taken the old one's place."""
    return sorted({each.parent.name for name in (NEXT, NEXT_OWN) for each in town.keys.glob(f"*/{name}")})
