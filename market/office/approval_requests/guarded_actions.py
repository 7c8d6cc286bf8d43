"""The actions that may need a second person's approval, as they are stored while they wait."""

from datetime import date
from decimal import Decimal

import msgspec


class _Action(msgspec.Struct, frozen=True, kw_only=True, tag_field="kind"):
    """The arguments of an action, as they are stored while it waits."""


class Refund(_Action, frozen=True, kw_only=True, tag="refund"):
    """A bank file that refunds invoices."""

    invoices: list[int]
    anyway: bool


class Payouts(_Action, frozen=True, kw_only=True, tag="payouts"):
    """The payouts of documents that the limit has kept out of the bank files."""

    invoices: list[int]


class JoinAccounts(_Action, frozen=True, kw_only=True, tag="join-accounts"):
    """One account for several homes, so that each one's credits pay the others' invoices."""

    homes: list[str]
    anyway: bool


class Assignment(_Action, frozen=True, kw_only=True, tag="assignment"):
    """The assignment of a bank movement to invoices."""

    movement_id: str
    invoices: list[int]


class WriteOff(_Action, frozen=True, kw_only=True, tag="write-off"):
    """A write-off of the open amounts of invoices."""

    invoices: list[int]
    note: str


class MarkPaid(_Action, frozen=True, kw_only=True, tag="mark-paid"):
    """Closing invoices without the bank, which would otherwise be a way to write them off alone."""

    invoices: list[int]
    note: str


class Credit(_Action, frozen=True, kw_only=True, tag="credit"):
    """A credit note; the fields are the arguments of `DocumentService.charge`."""

    home: str
    text: str
    net_cents: int
    vat_percent: Decimal | None
    day: date
    invoice: int | None


class Cancellation(_Action, frozen=True, kw_only=True, tag="cancellation"):
    """The cancellation of a charge or an instalment, which credits its amount."""

    invoice: int


class CorrectedPrice(_Action, frozen=True, kw_only=True, tag="corrected-price"):
    """The correction of a billed price; `cells` are those of `plan_correction`."""

    cells: dict[str, str]


class MemberPrices(_Action, frozen=True, kw_only=True, tag="member-prices"):
    """An import that changes members' own prices or tariffs in invoiced months.

    Fields
    ------
    rows : the cells of each good row, by its line
    homes : the homes that its rows name
    """

    rows: dict[int, dict[str, str]]
    by_point: bool
    homes: list[str]


class ChangedWeights(_Action, frozen=True, kw_only=True, tag="meter-weights"):
    """New weights of a common meter for invoiced months; `cells` are those of `save_weights`."""

    meter: str
    cells: dict[str, str]


class NewBankAccount(_Action, frozen=True, kw_only=True, tag="bank-account"):
    """The bank account that a family has entered itself; `cells` are those of its customer."""

    home: str
    cells: dict[str, str]


class ConfirmedCorrections(_Action, frozen=True, kw_only=True, tag="late-corrections"):
    """The confirmation of late corrections, each given by its home and the first day of its month."""

    months: list[tuple[str, date]]


class SettledCorrections(_Action, frozen=True, kw_only=True, tag="settled-corrections"):
    """Closing late corrections without a document, which would otherwise be a way to waive them alone."""

    months: list[tuple[str, date]]


LateDecision = ConfirmedCorrections | SettledCorrections
BankAction = Refund | WriteOff | MarkPaid | Assignment
DocumentAction = Credit | Cancellation | LateDecision
ChangedTerms = MemberPrices | ChangedWeights | NewBankAccount
Action = BankAction | DocumentAction | CorrectedPrice | Payouts | JoinAccounts | ChangedTerms


def kind_of(action: Action) -> str:
    """Return the name of an action's kind, such as `refund`."""
    return str(action.__struct_config__.tag)


def has_amount(action: Action) -> bool:
    """Tell whether a request shows its amount. Only an invoice run knows that of changed terms."""
    return not isinstance(action, ChangedTerms)
