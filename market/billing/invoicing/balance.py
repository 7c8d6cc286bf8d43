"""The balance of a community's month: purchases from neighbours must equal sales, in energy and money."""

from collections import defaultdict
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from datetime import date

from msgspec import UNSET
from msgspec.structs import replace

from chaincode.metering.billing import counted_as_missed
from market.billing.bills.array_bills import sum_up_homes
from market.billing.bills.billed import BilledPeriod, mismatches
from market.billing.customers import Customer
from market.billing.invoicing.home_month import DayFigures
from market.billing.invoicing.months import Month
from market.billing.invoicing.unchanged import MonthHashes, PassedChecks
from market.units import WH_PER_KWH
from wattloom.messages import Message, Text, figure


@dataclass(frozen=True, slots=True)
class MonthBalance:
    """A community's energy and money over some days.

    Attributes
    ----------
    from_utility_wh, to_utility_wh : what the community draws from the grid and feeds in, through its utility
    bought_wh, sold_wh : between neighbours; the same, unless homes trade with other communities
    paid_nano : what homes have paid on the ledger; the utility and other communities have got it
    """

    from_utility_wh: int
    to_utility_wh: int
    bought_wh: int
    sold_wh: int
    paid_nano: int


def sum_up(homes: Iterable[Sequence[DayFigures]]) -> MonthBalance:
    """Return the sums over homes and days."""
    days = [day for home in homes for day in home]
    return MonthBalance(
        from_utility_wh=sum(day.from_utility_wh for day in days),
        to_utility_wh=sum(day.to_utility_wh for day in days),
        bought_wh=sum(day.from_neighbours_wh for day in days),
        sold_wh=sum(day.to_neighbours_wh for day in days),
        paid_nano=sum(day.ledger_nano for day in days),
    )


def find_imbalances(
    month: Month, homes: Mapping[str, Customer], hashes: MonthHashes, checks: PassedChecks
) -> dict[date, list[Text]]:
    """Return the imbalances by the first day of each period, with the meters that cause them.

    `homes` are those that need a bill, except on the days that are invoiced by the tariff.
    """
    by_period: dict[int, list[BilledPeriod]] = defaultdict(list)
    for period in month.billed:
        by_period[period.period.slot_start_s].append(period)
    found = {}
    for start_s, periods in sorted(by_period.items()):
        day = month.day(start_s)
        expected = {name for name, home in homes.items() if home.is_there(day)}
        expected -= {name for name, days in month.by_tariff.items() if day in days}
        arguments = hashes.of_periods(periods), sorted(expected)
        if checks.skips(arguments):
            continue
        if sentences := list(_check(periods, expected)):
            found[day] = sentences
        else:
            checks.add(arguments)
    return found


def _version(billed: BilledPeriod) -> int:
    return billed.statement.sums_to_invoice(billed.bill)


def _check(billed: Sequence[BilledPeriod], expected: set[str]) -> Iterator[Text]:
    if missing := sorted(expected - {each.statement.home for each in billed}):
        yield Message("no bill of %(homes)s: bring the readings, and settle again", homes=", ".join(missing))
    faults = zip(billed, mismatches(billed), strict=True)
    if unusable := [each.statement.home for each, fault in faults if fault]:
        yield Message(
            "the statements of %(homes)s do not fit the ledger's bills: settle again",
            homes=", ".join(unusable),
        )
        return
    newest = max(billed, key=_version)
    if late := [each.statement.home for each in billed if _version(each) < _version(newest)]:
        yield Message(
            "%(homes)s are billed by older sums than the others: settle again with all homes",
            homes=", ".join(late),
        )
    homes = [each.energy() for each in billed]
    recomputed = sum_up_homes(newest.period, homes, counted_as_missed(newest.sums))
    if not late and recomputed != replace(newest.sums, joint=UNSET):  # the ledger has checked that part
        billed_kwh, told_kwh = (sum(each.surplus_wh) / WH_PER_KWH for each in (newest.sums, recomputed))
        yield Message(
            "homes had %(billed_kwh)s kWh to spare on the ledger, and %(told_kwh)s by their "
            "statements: bring all statements of the day, or settle again",
            billed_kwh=figure(billed_kwh, ""),
            told_kwh=figure(told_kwh, ""),
        )
