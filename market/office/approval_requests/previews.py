"""What a request shows to the people who approve it."""

import hashlib

import msgspec
from msgspec import UNSET, UnsetType

from market.storage.records.change_log import LoggedChange


class PreviewLine(msgspec.Struct, frozen=True, kw_only=True):
    """What an action does to one customer, and the account to which any money goes."""

    home: str
    invoice: int | None = None
    iban: str = ""
    cents: int


class Preview(msgspec.Struct, frozen=True, kw_only=True):
    """All that the second person approves.

    Fields
    ------
    note : the clerk's reason, or the corrected price with its days
    is_sample : whether the lines cover only some of the customers concerned
    last : for payouts, the last payout of each home that has had one
    earlier : for payouts, what their IBANs have got since their last approval
    changes : for payouts, all manual changes and booked statements since that approval, the newest first
    """

    lines: list[PreviewLine]
    note: str = ""
    is_sample: bool = False
    last: list[PreviewLine] | UnsetType = UNSET
    earlier: list[PreviewLine] | UnsetType = UNSET
    changes: list[LoggedChange] | UnsetType = UNSET

    @property
    def cents(self) -> int:
        """The amount that is compared with the limit. Gains and losses of customers do not cancel out."""
        return sum(abs(each.cents) for each in self.lines)

    @property
    def digest(self) -> str:
        """A hash that changes with any line, but not with what is shown only for comparison."""
        approved = Preview(lines=self.lines, note=self.note, is_sample=self.is_sample)
        return hashlib.sha256(msgspec.json.encode(approved)).hexdigest()
