"""Read a month's input for invoices: the ledger's bills, and the readings of days that it cannot bill."""

import asyncio
import dataclasses
from collections import defaultdict
from collections.abc import Collection, Container, Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from datetime import date
from typing import Final, NamedTuple

import numpy as np
from msgspec.structs import replace

from chaincode.accounts.records import Account
from chaincode.metering.records import Period, PeriodRef
from chaincode.metering.records import Quality as Vouching
from market.billing.bank.collection import find_accounts
from market.billing.bills.archive import WithArchive
from market.billing.bills.billed import BilledPeriod, read_billed, read_trades_of
from market.billing.bills.services import read_served
from market.billing.bills.statement import read_gain_cap
from market.billing.invoicing.meter_weights import Weights, read_weights, weights_in, with_next_tenants
from market.billing.invoicing.months import Month, days_of, months_later, on_days
from market.billing.invoicing.off_ledger_days import TariffDay, is_withdrawn
from market.corrections.amounts.deadline import CORRECT_S
from market.corrections.decisions.late_invoicing import NO_READINGS as NO_READINGS
from market.corrections.decisions.late_invoicing import marked_homes, outdated_bills, read_late_corrections
from market.endpoint import LedgerClient
from market.households.household import Household
from market.local_time import Ints
from market.meter_files.curves.quality import Quality
from market.office.customers.lookup import homes_customers
from market.office.invoice_runs.missed_days import days_to_open_late, first_closed_day
from market.pricing.exchange_prices import ExchangeQuery, ask_late, days_to_correct
from market.readings.day_readings import readings_of
from market.readings.held import held_homes
from market.storage.folder import Town
from market.storage.records import Records
from market.tariffs.errors import NoPrice
from market.tariffs.stored_prices import DayPrices, Stage, StoredPrices
from market.tariffs.tariff import Tariff
from network.client import Refused, whole
from wattloom.messages import Message, Text, message_of, prefixed

NOT_SHARED: Final = Message("readings are not billed yet; bill the days that wait")
NOT_BILLED_YET: Final = Message("readings are not billed yet")
HELD_FOR_CLERK: Final = Message(
    "readings are held; accept or refuse them with `wattloom market held-readings`"
)
NOT_FINAL: Final = Message(
    "readings are provisional; import final ones, or switch off wait_for_final in market.toml"
)


@dataclass(frozen=True, slots=True)
class InvoiceRunContext:
    """The market folder, records and ledger clients that a run of invoices uses.

    Attributes
    ----------
    utility, bank : ledger clients that sign as these officers
    now_s : the market's time
    at_year_end : whether a run dates its documents 31 December of last year
    """

    town: Town
    records: Records
    utility: LedgerClient
    bank: LedgerClient
    now_s: int
    at_year_end: bool = False

    @property
    def archive(self) -> LedgerClient:
        """The utility's ledger client, which also answers for archived days from the records."""
        return WithArchive(self.utility, self.records)

    @property
    def today(self) -> date:
        """The market's local date at `now_s`."""
        return self.town.settings.calendar.day(self.now_s)


@dataclass(frozen=True, slots=True)
class MorePrices:
    """The stored `SpotPrices`, and those that a run has asked for.

    Attributes
    ----------
    fetched : of days that have no final prices, because the service was away
    late : of days whose final prices are a substitute; stored or new
    """

    kept: StoredPrices
    fetched: dict[date, DayPrices] = field(default_factory=dict)
    late: dict[date, DayPrices] = field(default_factory=dict)

    def of_day(self, day: date, /) -> Ints | None:
        """Return a day's spot prices, nano per Wh, fetched or stored; None if it has none."""
        found = self.late.get(day) or self.fetched.get(day)
        return self.kept.of_day(day) if found is None else found.nano_per_wh

    def store(self) -> None:
        """Store the prices that are new."""
        for day, prices in self.fetched.items():
            self.kept.finish(day, prices)
        for day in self.late.keys() - self.kept.days(Stage.LATE):
            self.kept.write(day, Stage.LATE, self.late[day])

    expected = of_day


class TownMonth(NamedTuple):
    """A month, the days of it that the ledger never opened, and the readings that a clerk must bill."""

    month: Month
    never_opened: list[date]
    warnings: Sequence[Text] = ()


async def read_known_accounts(office: InvoiceRunContext, homes: Iterable[str]) -> dict[str, Account]:
    """Return homes' accounts by party id; a home that the ledger has never billed may have none."""
    return await find_accounts(office.bank, [office.town.party(home) for home in homes])


async def read_month(
    office: InvoiceRunContext,
    first: date,
    prices: MorePrices,
    *,
    is_by_hand: bool,
    invoiced: Container[date],
    only: Collection[str] = (),
) -> TownMonth:
    """Return the bills and readings of a month that is over.

    Parameters
    ----------
    is_by_hand : whether its days that were never opened are left out
    invoiced : days that invoices have billed by the tariff; no later setting takes them back
    only : the homes to read, for a preview; by default, all
    """
    town, calendar = office.town, office.town.settings.calendar
    days = await _read_days(office, first, only)
    tariff = town.with_later_tariffs(_tariff_of(town, first)).with_spot(prices)
    from_day = first_closed_day(town)
    left_out = {day for day in days.never_opened if is_by_hand or day < from_day}
    due = {calendar.day(start_s) for start_s in office.records.due_days()}
    missed = due.intersection([*days.never_opened, *days.closed]) - {day for _, day in days.bills}
    to_open = await asyncio.to_thread(days_to_open_late, town, missed, office.today)
    exchange = ExchangeQuery(town, [*days.never_opened, *days.closed])
    by_tariff = defaultdict[str, dict[date, TariffDay]](dict)
    reasons = dict[date, Text]()
    for day in sorted([*days.never_opened, *days.closed]):
        reasons[day] = NO_READINGS
        if not (unbilled := days.unbilled_homes(day)) or (day in left_out and day not in invoiced):
            continue
        # Billing the day by the tariff would lose its shared energy.
        if town.mode.bills_days_on_request and day in due:
            reasons[day] = NOT_SHARED
            continue
        try:
            await asyncio.to_thread(_require_prices, town, tariff, day, prices, exchange)
        except NoPrice as error:
            reasons[day] = message_of(error)
            continue
        if day in to_open:
            reasons[day] = NOT_BILLED_YET
            continue
        for home, found in (await _tariff_days(office, day, unbilled, days.periods)).items():
            if (own := days.beyond_ledger(home, found)) is not None:
                by_tariff[home][day] = own
    prices.late.update(late := await asyncio.to_thread(_late_prices, office, first))
    month = Month(
        first,
        tariff,
        days.billed,
        by_tariff,
        reasons,
        left_out,
        due,
        town.settings.organisation,
        on_ledger=tariff.with_spot(town.spot_prices) if late else None,
        moved_too_late=days.moved_too_late(),
        other_meters=_other_meters(office, first),
        awaited=await asyncio.to_thread(
            _awaited_bills, office, days, due.intersection(days.periods) - reasons.keys()
        ),
    )
    return TownMonth(month, days.never_opened, days.warnings)


@dataclass(frozen=True, slots=True)
class _LedgerDays:
    """What the ledger has of a month's days.

    Attributes
    ----------
    closed : the days whose bills the ledger can no longer change
    bills : by home and day
    outdated : the homes and days whose bills were made from other readings than the stored ones
    """

    homes: Sequence[Household]
    billed: list[BilledPeriod]
    periods: dict[date, Period | None]
    never_opened: list[date]
    closed: list[date]
    bills: dict[tuple[str, date], BilledPeriod]
    outdated: set[tuple[str, date]]
    warnings: list[Text]

    def unbilled_homes(self, day: date) -> list[str]:
        """Return the homes that take part on a day, and have no bill that still holds."""
        present = (each.home for each in self.homes if each.takes_part(day))
        return [home for home in present if (home, day) not in self.bills or self._is_replaced(home, day)]

    def beyond_ledger(self, home: str, found: TariffDay) -> TariffDay | None:
        """Return a day by the tariff without what the home's bill includes; None if nothing is left."""
        if not self._is_replaced(home, found.day):
            return found
        if found.metered_wh.any() or (home, found.day) in self.outdated:
            return dataclasses.replace(found, paid_nano=0 * found.paid_nano, served=())
        return None

    def moved_too_late(self) -> set[str]:
        """Return the homes that a closed day has billed, although a move has since taken it from them."""
        absent = ((each.home, day) for day in self.closed for each in self.homes if not each.takes_part(day))
        bills = filter(None, map(self.bills.get, absent))
        return {each.statement.home for each in bills if each.bill.amount_nano and not is_withdrawn(each)}

    def _is_replaced(self, home: str, day: date) -> bool:
        """Tell whether a home has new readings of a billed day, or got the day back by a corrected move."""
        bill = self.bills.get((home, day))
        is_regained = bill is not None and is_withdrawn(bill) and bill.bill.quality is Vouching.STATED
        return is_regained or (home, day) in self.outdated


async def _read_days(office: InvoiceRunContext, first: date, only: Collection[str]) -> _LedgerDays:
    town, statements = office.town, []
    for slots in map(town.settings.slots_of, days_of(first)):  # the rows of a whole month take much memory
        statements += await asyncio.to_thread(office.records.statements, slots.start, slots.stop)
    billed = await read_billed(office.archive, [each for each in statements if not only or each.home in only])
    periods = {day: await _period(office, day) for day in days_of(first)}
    stated = {at_s: town.settings.calendar.day(at_s) for at_s in {each.slot_start_s for each in statements}}
    corrected = read_late_corrections(town).intersection(periods)
    outdated, warnings = await asyncio.to_thread(_outdated_days, office, sorted(corrected), billed)
    return _LedgerDays(
        homes=[each for each in office.records.households() if not only or each.home in only],
        billed=billed,
        periods=periods,
        never_opened=[
            day for day, period in periods.items() if period is None and day not in stated.values()
        ],
        closed=[
            day for day, it in periods.items() if it and (it.closes_s < office.now_s or day in corrected)
        ],
        bills={(each.statement.home, stated[each.statement.slot_start_s]): each for each in billed},
        outdated=outdated,
        warnings=warnings,
    )


def _awaited_bills(
    office: InvoiceRunContext, days: _LedgerDays, due: Iterable[date]
) -> dict[tuple[str, date], Text]:
    """Return the homes and days that have readings and wait for their bills, such as after a move."""
    reason = NOT_SHARED if office.town.mode.bills_days_on_request else NOT_BILLED_YET
    found = dict[tuple[str, date], Text]()
    for day in due:
        if unbilled := set(days.unbilled_homes(day)):
            homes = [each for each in days.homes if each.home in unbilled]
            known = readings_of(office.town, office.records, day, homes=homes).known
            found |= {(home, day): reason for home in known}
    return found


def _other_meters(office: InvoiceRunContext, first: date) -> dict[str, tuple[str, Weights]]:
    """Return a month's split meters. Invoices call one by its ID if it has its member's own name."""
    if not (split := weights_in(read_weights(office.town.invoices), first)):
        return {}
    homes = office.records.households()
    customers = homes_customers(office.town, office.records)
    names = {each.home: each.meter for each in homes}
    for meter in split.keys() & customers.keys():
        if customers[meter].name not in {customers[each].name for each in split[meter] if each in customers}:
            names[meter] = customers[meter].name
    return {meter: (names.get(meter, meter), with_next_tenants(own, homes)) for meter, own in split.items()}


def _outdated_days(
    office: InvoiceRunContext, days: Sequence[date], billed: Sequence[BilledPeriod]
) -> tuple[set[tuple[str, date]], list[Text]]:
    """Return the (home, day) pairs to bill by new readings, and warnings for those that need a clerk."""
    outdated = set[tuple[str, date]]()
    warnings = list[Text]()
    for day in days:
        marked = marked_homes(office.records, day)
        for period in outdated_bills(office.town, office.records, day, billed):
            home = period.statement.home
            if home in marked:  # its late correction prices only the change
                continue
            if not any(period.statement.private_wh.values):  # else the tariff would charge for it again
                outdated.add((home, day))
            else:  # an earlier release has left it to the clerk
                warnings.append(
                    Message(
                        "%(home)s, %(day)s: new readings are not billed, because the day has private trades; "
                        "write a charge or credit for the difference",
                        home=home,
                        day=day,
                    )
                )
    return outdated, warnings


def awaiting_readings(office: InvoiceRunContext, month: Month) -> dict[str, list[Text]]:
    """Return the homes whose invoice waits, because it would have an estimate in place of their readings."""
    town, records = office.town, office.records
    if not town.mode.has_daily_bills:
        return {}
    days = [day for day in days_of(month.first) if day not in month.left_out]
    found: dict[str, list[Text]] = {home: [HELD_FOR_CLERK] for home in held_homes(town, records, days)}
    estimated = defaultdict[date, set[str]](set)
    for period in month.billed:
        if period.statement.estimated and town.mode.estimates_readings:
            estimated[month.day(period.period.slot_start_s)].add(period.statement.home)
    for day in (day for day in sorted(estimated) if day in month.due):
        homes = list(records.households_of(estimated[day]).values())
        for home, reading in readings_of(town, records, day, homes=homes).known.items():
            if not reading.is_estimated and day not in month.by_tariff.get(home, ()):
                found.setdefault(home, []).append(prefixed(day, NOT_BILLED_YET))
    return found


def provisional_homes(town: Town, month: Month) -> dict[str, list[date]]:
    """Return each home's days with provisional readings; empty if the market makes its own estimates."""
    if town.mode.estimates_readings:
        return {}
    found = defaultdict[str, set[date]](set)
    for period in month.billed:
        if period.statement.estimated:
            found[period.statement.home].add(month.day(period.period.slot_start_s))
    for home, days in month.by_tariff.items():
        found[home] = (found[home] - days.keys()) | {day for day, each in days.items() if each.estimated}
    return {home: sorted(days) for home, days in found.items() if days}


def awaiting_final(month: Month, days: Sequence[date]) -> list[Text]:
    """Return the reasons why an invoice waits for these days: they are not final, or not yet billed again."""
    not_final = on_days([day for day in days if day not in month.due], NOT_FINAL)
    return not_final + on_days([day for day in days if day in month.due], NOT_SHARED)


def _late_prices(office: InvoiceRunContext, first: date) -> dict[date, DayPrices]:
    """Return the real spot prices of the month's days that were billed at a substitute, stored or fetched."""
    town = office.town
    days = days_of(first)
    stored = {day: found for day in days if (found := town.spot_prices.read(day, Stage.LATE))}
    return stored | ask_late(town, [day for day in days_to_correct(town, office.today) if day in days])


def _tariff_of(town: Town, first: date) -> Tariff:
    """Return a month's tariff; where one ended and the next came late, its last prices fill the gap."""
    end = months_later(first, 1)
    own = town.tariff(before=end)
    if own.end >= end.toordinal():
        return own
    return replace(town.tariff(), name=own.name, vat_percent=own.vat_percent)


async def _period(office: InvoiceRunContext, day: date) -> Period | None:
    try:
        return await office.archive.evaluate("metering:read_period", _ref(office.town, day), whole(Period))
    except Refused as refusal:
        if refusal.code != "NOT_FOUND":
            raise
        return None


def _ref(town: Town, day: date) -> PeriodRef:
    return PeriodRef(organisation=town.settings.organisation, slot_start_s=town.settings.slots_of(day).start)


def _require_prices(
    town: Town, tariff: Tariff, day: date, prices: MorePrices, exchange: ExchangeQuery
) -> None:
    """Fetch a day's spot prices if it needs any; raise `NoPrice` without them, or without a tariff."""
    tariff.calendar(town.settings.slots_of(day))
    if tariff.follows_spot(day) and prices.kept.read(day) is None:  # provisional ones are not the day's
        prices.fetched[day] = exchange.of_day(day)


async def _caps_gains(office: InvoiceRunContext, day: date, periods: Mapping[date, Period | None]) -> bool:
    """Tell whether a day caps gains. One that was never opened follows an opened day of its month."""
    opened = [each for each, period in periods.items() if period is not None]
    if not opened:
        return office.town.mode.has_agents
    nearest = max((each for each in opened if each <= day), default=opened[0])
    return await read_gain_cap(office.archive, _ref(office.town, nearest)) is not None


async def _tariff_days(
    office: InvoiceRunContext, day: date, homes: Sequence[str], periods: Mapping[date, Period | None]
) -> dict[str, TariffDay]:
    """Return a day to be billed by the tariff, for each home with complete readings.

    `periods` has the days of its month, with None for those that were never opened.
    """
    town = office.town
    period = periods[day]
    slots = office.town.settings.slots_of(day)
    known = (await asyncio.to_thread(readings_of, town, office.records, day)).known
    ledger = office.archive
    read = [home for home in homes if home in known]
    served = await read_served(ledger, _ref(town, day)) if period else {}
    trades = await read_trades_of(ledger, period, [town.party(home) for home in read]) if period else {}
    found = {}
    awaits_meters = office.now_s <= slots.stop + CORRECT_S and await _caps_gains(office, day, periods)
    bills_both = town.bills_both_registers(day)
    for home in read:
        party_id = town.party(home)
        paid_nano = np.zeros(len(slots), dtype=np.int64)
        if period:
            paid_nano += trades[party_id].paid_nano.values
        metered_wh = np.array(known[home].net_wh, dtype=np.int64)
        # As on the ledger, ignore estimated feed-in, because the estimate may come from the home itself.
        if awaits_meters:
            metered_wh[(metered_wh < 0) & np.equal(known[home].quality, Quality.ESTIMATED)] = 0
        two_way_wh = np.array(known[home].two_way_or_zero_wh, dtype=np.int64)
        found[home] = TariffDay(
            day,
            slots,
            metered_wh,
            paid_nano,
            known[home].is_estimated,
            served.get(party_id, ()),
            two_way_wh=two_way_wh if bills_both else None,
            netted_wh=0 if bills_both else int(two_way_wh.sum()),
        )
    return found
