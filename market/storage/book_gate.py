"""The gate of the order books on the ledger, which the members' vote can make longer than the setting.

The service finds it and leaves a note, by which the portal and the checks use the same gate.
"""

import msgspec
from msgspec.structs import replace

from market.storage.folder import Town
from market.storage.heartbeat import file_of, read_note, write_note


class _BookGate(msgspec.Struct, frozen=True):
    minutes: int


def note_book_gate(town: Town, minutes: int) -> None:
    """Use a gate that closes earlier than the settings say, and leave a note for the other processes."""
    if _lengthen_gate(town, minutes):
        write_note(file_of(town, "book-gate"), _BookGate(minutes))


def follow_book_gate(town: Town) -> None:
    """Put the gate that the service has noted into `town.settings`."""
    if (noted := read_note(file_of(town, "book-gate"), _BookGate)) is not None:
        _lengthen_gate(town, noted.minutes)


def _lengthen_gate(town: Town, minutes: int) -> bool:
    trading = town.settings.trading
    if minutes <= trading.gate_closure_minutes:
        return False
    town.settings = replace(town.settings, trading=replace(trading, gate_closure_minutes=minutes))
    return True
