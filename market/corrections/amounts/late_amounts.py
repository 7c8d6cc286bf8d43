"""Price the changes of days whose bills the ledger has closed, and decide whether a run may invoice them.

`late_readings` prices new readings. A move needs no price of its own, because `off_ledger_days` returns the
old tenant's bills, and bills the new tenant by the tariff.
"""

from collections.abc import Callable, Mapping
from dataclasses import dataclass, replace
from datetime import date
from decimal import Decimal
from enum import StrEnum
from typing import Final

import msgspec
from msgspec.structs import replace as change

from market.billing.invoicing.home_month import HomeMonth
from market.billing.invoicing.off_ledger_days import TariffDay
from market.corrections.amounts.differences import TOTALS, InvoicedMonth
from market.corrections.amounts.late_readings import with_readings
from market.tariffs.invoice_lines import NANO_PER_CENT, InvoiceLine
from market.tariffs.tariff import Tariff
from wattloom.messages import Message, Text

SETTLED: Final = "Already settled"
NOT_INVOICED: Final = Message(
    "the market does not invoice this month; write a charge or credit, and mark this as settled"
)


class LateState(StrEnum):
    """The state of a late correction. It is done once it is invoiced or settled, or if no amount changes."""

    WAITING = "waiting"
    CONFIRMED = "confirmed"
    DONE = "done"


class LateAmounts(msgspec.Struct, frozen=True):
    """The change of each of an invoice's totals; positive if the home pays."""

    net_cents: int = 0
    vat_cents: int = 0
    income_cents: int = 0
    income_vat_cents: int = 0

    @property
    def total_cents(self) -> int:
        """The change of the whole invoice."""
        return self.net_cents + self.vat_cents + self.income_cents + self.income_vat_cents

    def plus(self, other: object, sign: int = 1) -> "LateAmounts":
        """Add or subtract the totals of an invoice, a difference or other amounts."""
        return LateAmounts(*(getattr(self, name) + sign * getattr(other, name) for name in TOTALS))


class RestoredDecision(msgspec.Struct, frozen=True, kw_only=True):
    """A clerk's decision that a restore has recovered, and that waits for the readings with this digest."""

    state: LateState
    amounts: LateAmounts | None
    changes: int
    readings: str


class LateCorrection(msgspec.Struct, frozen=True, kw_only=True):
    """The changes of a home's month that came after the ledger's deadline.

    Fields
    ------
    month, days : the month's first day, and all of its days that have ever changed late
    changes : how often they have changed, so that nobody decides on an earlier state
    needs_clerk : whether a clerk must decide even if the month has no new readings of a day on the ledger
    is_move_in : whether the home had no day in the month before
    amounts : what the correction adds; None until it is computed, or while `problem` prevents that
    message : the `problem` for pages; it no longer holds if its text is another
    is_never_invoiced : whether the `problem` is that no run invoices this month
    settled : the sum of the amounts that clerks have settled in another way
    decisions : how often a clerk has confirmed or settled it
    keeps_gain : whether release 0.9.0 has priced it, which left the home all of its sharing and trades
    """

    home: str
    month: date
    days: tuple[date, ...] = ()
    changes: int = 0
    state: LateState = LateState.WAITING
    needs_clerk: bool = False
    is_move_in: bool = False
    amounts: LateAmounts | None = None
    problem: str = ""
    is_never_invoiced: bool = False
    settled: LateAmounts = LateAmounts()
    decisions: int = 0
    keeps_gain: bool = False
    restored: RestoredDecision | None = None
    message: Message | msgspec.UnsetType = msgspec.UNSET

    def with_problem(self, problem: Text) -> "LateCorrection":
        """Return a copy with another problem, or without any."""
        message = problem if isinstance(problem, Message) else msgspec.UNSET
        return change(self, problem=str(problem), message=message)

    @property
    def shown_problem(self) -> Text:
        """The `problem` as a message, unless an earlier release has stored it."""
        return self.message if self.message and str(self.message) == self.problem else self.problem

    @property
    def lacks_changes(self) -> bool:
        """Whether a restore has lost changes on which a clerk decided, and none has been entered since."""
        return self.restored is not None and self.changes < self.restored.changes

    @property
    def can_be_confirmed(self) -> bool:
        """Whether its amount waits for a clerk."""
        return self.state is LateState.WAITING and self.amounts is not None and not self.problem

    @property
    def can_be_settled(self) -> bool:
        """Whether a clerk may settle it by hand. A run would invoice an unknown amount once more."""
        if not self.problem:
            return self.can_be_confirmed
        return self.amounts is not None or self.is_never_invoiced


@dataclass(frozen=True, slots=True)
class LateMonth:
    """A late correction with its data, as an invoice run sees it.

    Attributes
    ----------
    readings : the present readings of its days
    problem : which of its days have no readings, or that a restore has lost them
    is_routine : whether the run would invoice or correct this home's month anyway
    """

    correction: LateCorrection
    readings: Mapping[date, TariffDay]
    problem: Text
    is_routine: bool


def review(
    late: LateMonth,
    before: InvoicedMonth | None,
    price: Callable[[LateMonth | None], HomeMonth | list[Text]],
    *,
    is_due: bool,
) -> LateCorrection:
    """Return an open correction with its present amounts; its state is `DONE` if the run may invoice it.

    `price` computes the home's month with or without late readings, and `is_due` tells whether the month's
    invoice period is over.
    """
    if late.correction.keeps_gain:
        # The earlier rule holds only as long as it leaves nothing to invoice.
        waiting = change(late.correction, state=LateState.WAITING)
        unchanged = _review(replace(late, correction=waiting), before, price, is_due=is_due)
        if unchanged.state is LateState.DONE or unchanged.amounts is None:
            return unchanged
        late = replace(late, correction=change(late.correction, keeps_gain=False))
    return _review(late, before, price, is_due=is_due)


def _review(
    late: LateMonth,
    before: InvoicedMonth | None,
    price: Callable[[LateMonth | None], HomeMonth | list[Text]],
    *,
    is_due: bool,
) -> LateCorrection:
    correction = change(late.correction, is_never_invoiced=False)
    now = price(late)
    if late.problem or (isinstance(now, list) and now):
        problem = late.problem or (now[0] if isinstance(now, list) else "")
        amounts = correction.amounts if correction.state is LateState.CONFIRMED else None
        return change(correction, amounts=amounts).with_problem(problem)
    done = change(correction, state=LateState.DONE).with_problem("")
    if not isinstance(now, HomeMonth):
        return done
    if late.is_routine and _is_on_ledger(correction, before, now):
        return done
    is_first_invoice = before is None and not correction.is_move_in
    amounts = LateAmounts().plus(before.difference_to(now) if before else now.invoice)
    if is_first_invoice and isinstance(without := price(None), HomeMonth):
        amounts = amounts.plus(without.invoice, -1)
    if amounts == LateAmounts():
        return done
    waiting = change(correction, state=LateState.WAITING, amounts=amounts).with_problem("")
    if is_first_invoice and is_due and not late.is_routine:
        return change(waiting, is_never_invoiced=True).with_problem(NOT_INVOICED)
    return done if correction.state is LateState.CONFIRMED and correction.amounts == amounts else waiting


def _is_on_ledger(correction: LateCorrection, before: InvoicedMonth | None, now: HomeMonth) -> bool:
    """Tell whether the ledger has billed the new readings after all, as it may on its very last day."""
    days = (*now.days, *(before.days if before else ()))
    has_tariff_day = any(each.by_tariff_nano is not None and each.day in correction.days for each in days)
    return not (correction.needs_clerk or now.reconciliation.late_readings_nano or has_tariff_day)


def with_late_readings(tariff: Tariff, month: HomeMonth, late: LateMonth) -> HomeMonth:
    """Add to a month the changed energy of its days on the ledger."""
    if late.correction.needs_clerk:
        month = replace(month, late_days=late.correction.days)
    if month.as_billed is not None:
        month = replace(month, as_billed=with_late_readings(tariff, month.as_billed, late))
    return with_readings(tariff, month, late.readings, keeps_gain=late.correction.keeps_gain)


def less_settled(month: HomeMonth, settled: LateAmounts) -> HomeMonth:
    """Take the amounts that a clerk has settled in another way off a finished month."""
    if settled == LateAmounts():
        return month
    totals = msgspec.structs.asdict(LateAmounts().plus(month.invoice).plus(settled, -1))
    invoice = replace(
        month.invoice,
        charges=(*month.invoice.charges, *_settled_line("other", settled.net_cents)),
        income=(*month.invoice.income, *_settled_line("income", settled.income_cents)),
        **totals,
    )
    steps = change(month.reconciliation, settled_nano=-settled.total_cents * NANO_PER_CENT)
    return replace(month, invoice=invoice, reconciliation=steps)


def _settled_line(part: str, cents: int) -> list[InvoiceLine]:
    return [InvoiceLine(part, SETTLED, Decimal(0), "", None, -cents * NANO_PER_CENT, -cents)] if cents else []
