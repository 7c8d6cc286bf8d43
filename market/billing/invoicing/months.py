"""The input of a month's invoices: each home's figures, or the reason why they are incomplete."""

from collections.abc import Collection, Container, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from datetime import date, timedelta
from itertools import groupby
from typing import Final

from market.billing.bills.billed import BilledPeriod
from market.billing.customers import Customer
from market.billing.home_tariffs import own_tariff
from market.billing.invoicing.home_month import HomeMonth, bill_month
from market.billing.invoicing.meter_weights import Weights
from market.billing.invoicing.off_ledger_days import TariffDay, is_withdrawn, no_days, with_other_days
from market.corrections.amounts.corrected_prices import CorrectedPrices
from market.corrections.amounts.differences import InvoicedMonth
from market.corrections.amounts.late_amounts import LateMonth
from market.corrections.amounts.late_prices import with_late_prices
from market.local_time import local_time, named_days
from market.tariffs.tariff import NoPrice, Tariff
from wattloom.messages import Message, Text, message_of, prefixed

DAY: Final = timedelta(days=1)

NO_BILL: Final = Message("the ledger has no bill; settle these readings first")
MOVE_WAITS: Final = Message("the ledger follows the move with the next morning's bills")
NO_SPOT_PRICES: Final = Message(
    "the market had no spot prices yet; let the home's tariff begin on a later day"
)
NO_CUSTOMER: Final = Message("is billed on the ledger, but is not in the file of customers; add it")


@dataclass(frozen=True, slots=True, eq=False)
class Month:
    """The billing data of one month; homes are keyed by their names in readings.

    Attributes
    ----------
    first : its first day
    billed : the periods of all homes; see `read_billed`
    by_tariff : by home and day, the readings of days that the ledger cannot bill
    reasons : by day, why a home has neither a bill nor readings; by default `NO_BILL`
    awaited : by home and day, why a home that has readings has no bill yet; it goes before `reasons`
    left_out : days that are billed only if an earlier invoice already has them
    due : days that the ledger is about to bill again
    organisation : that of the homes; needed with `by_tariff`, and for instalments
    on_ledger : `tariff` with the substitutes by which the ledger has billed, if spot prices have come late
    by_split : in a market that bills by the official split, each home's figures or obstacles
    moved_too_late : homes that were billed for energy on a day that a move later removed from them, if that
        bill can no longer be corrected
    member_days : with `by_split`, the days on which each member has a metering point
    corrected : set if `tariff` has prices that were corrected after the ledger had billed
    other_meters : the homes that get no invoice, each with its name on invoices and its members' weights
    late : by home, the changes that came after the ledger's deadline
    """

    first: date
    tariff: Tariff
    billed: Sequence[BilledPeriod]
    by_tariff: Mapping[str, Mapping[date, TariffDay]] = field(default_factory=dict)
    reasons: Mapping[date, Text] = field(default_factory=dict)
    left_out: Container[date] = ()
    due: Container[date] = ()
    organisation: str = ""
    on_ledger: Tariff | None = None
    by_split: Mapping[str, HomeMonth | list[Text]] | None = None
    moved_too_late: Container[str] = ()
    member_days: Mapping[str, Collection[date]] | None = None
    corrected: CorrectedPrices | None = None
    other_meters: Mapping[str, tuple[str, Weights]] = field(default_factory=dict)
    late: Mapping[str, LateMonth] = field(default_factory=dict)
    awaited: Mapping[tuple[str, date], Text] = field(default_factory=dict)

    def day(self, at_s: int) -> date:
        """Return the local day of a time."""
        return local_time(at_s, self.tariff.zone).date()

    def tariff_of(self, customer: Customer | None) -> Tariff:
        """Return a customer's own tariff in this month. May raise `NoPrice`."""
        if self.by_split is not None:  # its figures are priced already, for each metering point
            return self.tariff
        choices = customer.tariffs if customer else ()
        return own_tariff(self.tariff, choices, self.first, months_later(self.first, 1) - DAY)


def days_of(first: date) -> list[date]:
    """Return the days of the month that begins on `first`."""
    return [day for more in range(31) if (day := first + more * DAY).month == first.month]


def months_later(first: date, months: int) -> date:
    """Return the first day of a later month, or of an earlier one."""
    year, month = divmod(12 * first.year + first.month - 1 + months, 12)
    return date(year, month + 1, 1)


def bill_home(
    month: Month,
    home: str,
    customer: Customer | None,
    periods: Sequence[BilledPeriod],
    before: InvoicedMonth | None,
) -> HomeMonth | list[Text]:
    """Compute a home's month from its ordered periods, or return the obstacles (empty if nothing is due).

    Raises
    ------
    NoPrice : the tariff does not cover the month
    """
    final = _bill_home(month, home, customer, periods, before)
    if not isinstance(final, HomeMonth) or all(each.older_sums is None for each in periods):
        return final
    as_billed = _bill_home(month, home, customer, [each.as_billed() for each in periods], before)
    return replace(final, as_billed=as_billed) if isinstance(as_billed, HomeMonth) else as_billed


def _bill_home(
    month: Month,
    home: str,
    customer: Customer | None,
    periods: Sequence[BilledPeriod],
    before: InvoicedMonth | None,
) -> HomeMonth | list[Text]:
    if month.by_split is not None:
        return month.by_split.get(home, [])
    try:
        tariff = month.tariff_of(customer)
    except NoPrice as error:
        return [message_of(error)]
    if corrected := month.corrected:
        uncorrected = replace(month, tariff=corrected.before, corrected=None)
        billed = _bill_home(uncorrected, home, customer, periods, before)
        if not isinstance(billed, HomeMonth):
            return billed
        return corrected.apply(month.tariff, billed, periods, (uncorrected.tariff_of(customer), tariff))
    if customer is None:
        is_billed = any(period.bill.amount_nano or not is_withdrawn(period) for period in periods)
        return [NO_CUSTOMER] if is_billed or month.by_tariff.get(home) else []
    return _bill_customer(month, tariff, home, _days_to_invoice(month, customer, before), periods, before)


def _days_to_invoice(month: Month, customer: Customer, before: InvoicedMonth | None) -> list[date]:
    """Return the customer's days. A day that is left out counts only if an earlier invoice has it."""
    invoiced = {each.day for each in before.days} if before else set()
    days = [day for day in days_of(month.first) if day in invoiced or day not in month.left_out]
    return [day for day in days if customer.is_there(day)]


def _bill_customer(
    month: Month,
    tariff: Tariff,
    home: str,
    days: Sequence[date],
    periods: Sequence[BilledPeriod],
    before: InvoicedMonth | None,
) -> HomeMonth | list[Text]:
    """Bill each of the customer's days from the ledger, or else from its readings by its `tariff`."""
    readings = month.by_tariff.get(home, {})
    own, outside = _divide_periods(month, periods, own_days=set(days) - readings.keys())
    on_ledger = _whole_days(month, own)
    off_ledger = [day for day in days if day not in on_ledger]
    by_tariff = [readings[day] for day in off_ledger if day in readings]
    lacking = [day for day in off_ledger if day not in readings]
    obstacles = [*_gaps(month, home, lacking), *_faults(month, own, by_tariff, outside)]
    if obstacles := obstacles or _lacking_spot_prices(month, tariff, days):
        return obstacles

    found = (
        _bill_own_periods(month, tariff, own)
        if own
        else _empty_month(month, home, by_tariff, outside, before)
    )
    if found is None:
        return []
    found = with_other_days(tariff, found, by_tariff, outside)
    if found.wrong:
        return list(found.wrong)
    is_due = days or before or found.invoice.total_cents or home in month.moved_too_late
    return found if is_due else []


def _divide_periods(
    month: Month, periods: Sequence[BilledPeriod], *, own_days: Container[date]
) -> tuple[list[BilledPeriod], list[BilledPeriod]]:
    """Return the periods that begin on `own_days`, and those that begin on the month's other billed days."""
    own = []
    outside = []
    for billed in periods:
        day = month.day(billed.period.slot_start_s)
        if day in own_days:
            own.append(billed)
        elif day.replace(day=1) == month.first and day not in month.left_out:
            outside.append(billed)
    return own, outside


def _lacking_spot_prices(month: Month, tariff: Tariff, days: Sequence[date]) -> list[Text]:
    """Name the days for which a home was given a spot tariff that the market did not have yet."""
    lacking = [day for day in days if tariff.follows_spot(day) and not month.tariff.follows_spot(day)]
    return on_days(lacking, NO_SPOT_PRICES)


def _bill_own_periods(month: Month, tariff: Tariff, own: Sequence[BilledPeriod]) -> HomeMonth:
    if month.on_ledger is None:
        return bill_month(month.tariff, own, tariff)
    substitute = tariff.with_sources_of(month.on_ledger)
    return with_late_prices(tariff, substitute, bill_month(month.on_ledger, own, substitute), own)


def _empty_month(
    month: Month,
    home: str,
    by_tariff: Sequence[TariffDay],
    outside: Sequence[BilledPeriod],
    before: InvoicedMonth | None,
) -> HomeMonth | None:
    """Return a month without days from the ledger, or None if there is nothing to add to it or to correct."""
    if by_tariff:
        return no_days(month.tariff, f"{month.organisation}.{home}", by_tariff[0].slots.step)
    if outside:
        return no_days(month.tariff, outside[0].bill.party_id, outside[0].period.slot_s)
    if before:
        return no_days(month.tariff, before.latest.party_id, 3_600)
    return None


def _whole_days(month: Month, periods: Sequence[BilledPeriod]) -> set[date]:
    """Return the days that periods cover from their start to their end."""
    days = set[date]()
    from_s = 0
    end_s = 0
    for billed in periods:
        if billed.period.slot_start_s != end_s:
            from_s = billed.period.slot_start_s
        end_s = billed.period.end_s
        first = max(month.day(from_s - 1) + DAY, month.day(billed.period.slot_start_s))
        days.update(first + more * DAY for more in range((month.day(end_s) - first).days))
    return days


def on_days(days: Iterable[date], reason: Text) -> list[Text]:
    """Return a reason once for each run of consecutive days, after these days."""
    return [prefixed(named, reason) for named in named_days(days)]


def _gaps(month: Month, home: str, lacking: Sequence[date]) -> Iterator[Text]:
    def reason_of(day: date) -> Text:
        return month.awaited.get((home, day)) or month.reasons.get(day, NO_BILL)

    for reason, days in groupby(lacking, reason_of):
        yield from on_days(days, reason)


def _faults(
    month: Month, own: Sequence[BilledPeriod], by_tariff: Sequence[TariffDay], outside: Sequence[BilledPeriod]
) -> Iterator[Text]:
    """Yield the faults that make a day unusable."""
    slots_s: list[tuple[date, int]] = [
        (month.day(each.period.slot_start_s), each.period.slot_s) for each in own
    ]
    slots_s += [(each.day, each.slots.step) for each in by_tariff]
    for day, slot_s in slots_s:
        if slot_s != slots_s[0][1]:
            yield Message("%(day)s: has slots of another length than earlier days", day=day)
    for billed in own:
        if mismatch := billed.mismatch():
            yield prefixed(month.day(billed.period.slot_start_s), mismatch)
    moved = [month.day(each.period.slot_start_s) for each in outside if not is_withdrawn(each)]
    yield from on_days([day for day in moved if day in month.due], MOVE_WAITS)
