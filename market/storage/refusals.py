"""Errors for refused changes to a home's dates or meters; the portal translates their messages."""

from datetime import date
from enum import StrEnum

from market.storage.settings import SettingsError
from wattloom.messages import Message, Text


class RefusalReason(StrEnum):
    """The message of each refusal, with its remedy."""

    NO_HOME = "%(home)s: is not a home of this market; check the name in the list of homes"
    NAME_TAKEN = "%(home)s: this name is taken; choose another"
    NO_NAME = "%(home)s: is no name for the ledger; use a pseudonym of a-z, 0-9 and '-', such as home0201"
    METER_TAKEN = (
        "%(home)s: %(other)s has the meter %(meter)s until %(until)s; enter or correct that move first"
    )
    METER_KEPT = (
        "%(home)s: %(other)s has the meter %(meter)s until further notice; check the meter ID, or enter "
        "the move-out first"
    )
    NO_METER = "the meter ID needs 1 to %(most)s printable characters, such as AT0010002"
    TOO_LATE = (
        "%(home)s: the ledger has closed the days before %(earliest)s; enter this as a move, so that a "
        "clerk can confirm the correction"
    )
    WRONG_YEAR = "%(day)s: is not between %(first)s and %(last)s; check the year"
    ENDS_BEFORE = "%(home)s: its last day %(until)s would be before its first day %(since)s; check both"
    BEGINS_BEFORE = "%(home)s: its first day %(since)s must be after %(until)s, the last day of %(other)s"
    ERASED = "%(home)s: has asked to be erased, and leaves on %(until)s at the latest"
    STAYS_AND_LEAVES = "%(home)s: either stays, or has a last day and a next tenant; give one of them"
    NEXT_UNNAMED = "the next tenant has a first day but no name; give one, such as home0201"
    NO_LAST_DAY = "%(home)s: has no last day; give it, so that %(other)s can follow"
    HAS_LEFT = "%(home)s: has left on %(until)s; enter the next tenant first"
    DAYS_IN_FILE = (
        "%(home)s: customers.yaml says %(field)s: %(day)s, so invoices would le"
        "ave days out; delete it there first"
    )
    CLOCKS_CHANGE = "%(time)s: the clocks change then; give change-meter the offset, as in %(example)s"
    WITHIN_SLOT = (
        "%(time)s: meters count in slots of %(minutes)s minutes; give the start of the new meter's first "
        "slot, such as %(example)s"
    )


class ChangeRefused(SettingsError):
    """A move or a change of meters cannot be entered; nothing was changed."""

    def __init__(self, reason: RefusalReason, **values: object) -> None:
        super().__init__(Message(reason.value, remedy=None, **values))
        self.reason = reason


class NameTaken(ChangeRefused):
    """A new home would have the name of another, of an erased one, or of an officer."""

    def __init__(self, *, home: str) -> None:
        super().__init__(RefusalReason.NAME_TAKEN, home=home)
        self.home = home


class MeterTaken(ChangeRefused):
    """Two homes would have the same meter at the same time; `until` is empty if no end is known."""

    def __init__(self, *, home: str, other: str, meter: str, until: date | Text) -> None:
        reason = RefusalReason.METER_TAKEN if until else RefusalReason.METER_KEPT
        super().__init__(reason, home=home, other=other, meter=meter, until=until)
        self.home = home
        self.other = other
        self.meter = meter


class ChangeTooLate(ChangeRefused):
    """A change would affect days whose bills the ledger no longer corrects."""

    def __init__(self, *, home: str, earliest: date) -> None:
        super().__init__(RefusalReason.TOO_LATE, home=home, earliest=earliest)
        self.home = home
        self.earliest = earliest
