"""Bill one month by the official split: compute members' statements, and submit the new ones to the ledger.

A run checks every month since the first, and compares the statements' hashes with the ledger. It therefore
notices every change of values or metering points, and an interrupted run never bills anything twice.
"""

import asyncio
from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from datetime import date
from functools import cache
from itertools import groupby
from typing import Final, cast

from msgspec import UNSET
from msgspec.structs import replace

from chaincode.accounts.errors import IssuingLimitReached
from chaincode.accounts.records import CreditLimit, Party
from chaincode.api import AlreadyExists, Int64Array
from chaincode.api.versions import OFFICIAL_SPLITS_BILLED
from chaincode.metering.errors import AmountTooLarge
from chaincode.metering.late_periods import OLDEST_S
from chaincode.metering.records import MAX_HOMES, PageOfPeriod
from chaincode.metering.split_records import BillSplit, SplitAmount, SplitBill, StateSplit
from market.billing.bills.key import NANO_PER_WH_OF_CENT, BillingError
from market.billing.bills.split_statement import MILLI_WH_PER_KWH, PointStatement, SplitStatement
from market.billing.customers import Customers
from market.billing.invoicing.home_month import HomeMonth
from market.billing.invoicing.months import NO_CUSTOMER, Month, days_of
from market.billing.invoicing.split_invoice import bill_split_month, with_discounts
from market.billing.vat import charged_percent
from market.local_time import Ints, named_days
from market.meter_files.curves.plausibility import OVER_CONNECTION, SPIKE_KW
from market.meter_files.curves.quality import Quality
from market.meter_files.splits.points import STEP_S, PointDirection
from market.office.invoice_runs.months import InvoiceRunContext
from market.office.issuing_limit import fit_own_limit
from market.pricing.example_decisions import read_example_decisions
from market.pricing.unmeant_prices import in_place_of_example, require_own_prices
from market.readings.split_months import OwnValues, SplitMonth, month_slots, read_split_month, some_points
from market.storage.folder import Town
from market.tariffs.choices import chosen
from market.tariffs.tariff import NoPrice, SlotPrices, Tariff
from market.units import NANO
from network.client import AsyncClient, Refused, list_all_async, whole
from wattloom.messages import Message, Text, figure, joined, message_of, prefixed, year_and_month

AT_ONCE, BILLS_AT_ONCE = 50, 250
"""Accounts that are opened together, and bills in one transaction."""


NO_VALUES: Final = Message("values are missing; import the grid operator's file")
TOO_OLD: Final = Message(
    "the month began more than five years ago; set a later first_invoiced_month in market.toml"
)
NOT_FINAL: Final = Message(
    "values are provisional; import final ones, or set bill_provisional in market.toml"
)
TOO_MUCH: Final = Message(
    "values are far above what all others have shared; import a correct file or the missing "
    "members, or state a large connection with `wattloom market change-home --connection-kw`"
)
NO_CREDIT: Final = Message(
    "the bill would pass the issuing limit; check its values and prices, or propose a higher limit"
)
TOO_DEAR: Final = Message("the bill is above the network's highest price; check its prices")
KEPT_TARIFF: Final = Message(
    "keeps the tariff by which it was billed; give new prices a later first day, or correct the billed price"
)

OWN_REFUSALS: Final = {IssuingLimitReached.code: NO_CREDIT, AmountTooLarge.code: TOO_DEAR}
"""Refusals that one member's bill can cause, each with the reason for holding that bill back."""


@dataclass(slots=True)
class SplitBills:
    """A month's input for invoices, and the bills that the ledger lacks.

    Attributes
    ----------
    new : each with its statement
    moved_nano : what they take from each party's account
    member_days : the days on which each member has a metering point
    """

    values: SplitMonth
    tariff: Tariff
    organisation: str
    figures: dict[str, HomeMonth | list[Text]] = field(default_factory=dict)
    new: list[tuple[SplitAmount, SplitStatement]] = field(default_factory=list)
    moved_nano: dict[str, int] = field(default_factory=dict)
    warnings: list[Text] = field(default_factory=list)
    member_days: dict[str, set[date]] = field(default_factory=dict)

    @property
    def month(self) -> Month:
        """The month as the issuer of invoices takes it."""
        return Month(
            self.values.first,
            self.tariff,
            (),
            organisation=self.organisation,
            by_split=self.figures,
            member_days=self.member_days,
        )


class SplitPricing:
    """Prices members' values of a month without the ledger: for invoices, and for each member's own page."""

    def __init__(self, town: Town, customers: Customers, tariff: Tariff, values: SplitMonth) -> None:
        self._town = town
        self._customers = customers
        self._values = values
        taxed = replace(
            tariff.taxed_as_on(values.first),
            vat_percent=charged_percent(customers.utility, tariff, values.first),
        )
        self._tariff = cache(lambda member, point: taxed.named(member).named(point))
        self._prices = cache(lambda member, point, slots: self._tariff(member, point).prices(slots))

    def price(self, home: str, own: Sequence[OwnValues]) -> tuple[SplitStatement, HomeMonth]:
        """Return a member's statement and invoice, so far without the VAT on what it gives.

        Raises
        ------
        BillingError : it is no customer
        NoPrice : the tariff does not cover its days, or lacks one that the member names
        """
        if (customer := self._customers.homes.get(home)) is None:
            raise BillingError(NO_CUSTOMER)
        calendar = self._values.calendar
        party_id = self._town.party(home)
        start_s = calendar.slots_of(self._values.first).start
        provisional = {day for each in own for day in each.days_of(Quality.ESTIMATED, calendar)}
        name = chosen(customer.tariffs, self._values.first) if own else ""
        points = tuple(_priced(each, self._prices(name, each.point.tariff, each.slots)) for each in own)
        salt = self._town.secret_of(f"{party_id}/{start_s}/split")
        statement = SplitStatement(party_id=party_id, slot_start_s=start_s, salt=salt, points=points)
        tariffs = [self._tariff(name, each.point.tariff) for each in own]
        joined_on = None if customer.joining_fee_paid else customer.since
        month = bill_split_month(self._tariff(name, ""), statement, provisional, tariffs, joined_on)
        discounts = [each.discounts or () for each in tariffs]
        return statement, with_discounts(self._tariff(name, ""), month, discounts)


async def make_split_bills(
    office: InvoiceRunContext,
    customers: Customers,
    first: date,
    is_due: Callable[[str], bool],
    held: Mapping[str, list[Text]],
) -> SplitBills:
    """Compute a past month's bills for the members that are due, without storing anything.

    `held` gives, by member, further reasons to hold the member's bill back.

    Raises
    ------
    BillingError : the ledger's rules are too old
    """
    if (await _client(office).describe()).rules_version < OFFICIAL_SPLITS_BILLED:
        raise BillingError(
            "bills by the official split need rules 3; let the network's members vote for them"
        )
    settings = office.town.settings
    start_s = settings.slots_of(first).start
    asked = PageOfPeriod(organisation=settings.organisation, slot_start_s=start_s, limit=MAX_HOMES)
    listed = list_all_async(office.utility, "metering:list_split_bills", asked, whole(SplitBill))
    billed = {each.party_id: each async for each in listed}
    return await asyncio.to_thread(_make, office, customers, first, is_due, billed, held=held)


async def settle_split(
    office: InvoiceRunContext, bills: SplitBills, has_account: Callable[[str], bool]
) -> None:
    """Put a month's sums and new bills on the ledger, which moves their money.

    A bill that the ledger refuses is taken out of `bills`, and its member is held back.
    """
    if not bills.new:
        return
    town, values = office.town, bills.values
    start_s = month_slots(values.calendar, values.first).start
    members = [each.home for each in office.records.households()]
    await fit_own_limit(town, _client(office), members, now_s=office.now_s)
    lacking = [each for each in (town.party("utility"), *bills.moved_nano) if not has_account(each)]
    for at in range(0, len(lacking), AT_ONCE):
        await asyncio.gather(*(_open_account(office, each) for each in lacking[at : at + AT_ONCE]))
    received, given = (Int64Array(values.sums(each).tolist()) for each in PointDirection)
    sums = StateSplit(slot_start_s=start_s, slot_s=900, received_milli_wh=received, given_milli_wh=given)
    await _client(office).submit("metering:state_split", sums)
    statements = {bill.digest: statement for bill, statement in bills.new}
    await asyncio.to_thread(office.records.put_split_statements, start_s, bills.tariff, statements)
    amounts = sorted((bill for bill, _ in bills.new), key=lambda each: bills.moved_nano[each.party_id] < 0)
    for at in range(0, len(amounts), BILLS_AT_ONCE):
        for party_id, reason in (await _bill(office, start_s, amounts[at : at + BILLS_AT_ONCE])).items():
            del bills.moved_nano[party_id]
            bills.figures[next(home for home in bills.figures if town.party(home) == party_id)] = [reason]


async def _bill(office: InvoiceRunContext, start_s: int, amounts: list[SplitAmount]) -> dict[str, Message]:
    """Submit all bills that the ledger accepts, and return the reasons for the refused ones by party."""
    try:
        await _client(office).submit("metering:bill_split", BillSplit(slot_start_s=start_s, bills=amounts))
    except Refused as refusal:
        if refusal.code not in OWN_REFUSALS:
            raise
        if not (half := len(amounts) // 2):
            return {amounts[0].party_id: OWN_REFUSALS[refusal.code]}
        return await _bill(office, start_s, amounts[:half]) | await _bill(office, start_s, amounts[half:])
    return {}


def _client(office: InvoiceRunContext) -> AsyncClient:
    return cast("AsyncClient", office.utility)  # a market's office always has a gateway's


async def _open_account(office: InvoiceRunContext, party_id: str) -> None:
    """Open an account. Bills need no credit, but a direct debit that comes back does."""
    registrar = _client(office).acting_as(office.town.member("registrar"))
    try:
        await registrar.submit("accounts:open", Party(party_id=party_id))
    except Refused as refusal:
        if refusal.code != AlreadyExists.code:
            raise
    else:
        limit = CreditLimit(party_id=party_id, limit_nano=office.town.settings.credit * NANO)
        await _client(office).submit("accounts:set_credit_limit", limit)


def _make(
    office: InvoiceRunContext,
    customers: Customers,
    first: date,
    is_due: Callable[[str], bool],
    billed: Mapping[str, SplitBill],
    *,
    held: Mapping[str, list[Text]],
) -> SplitBills:
    town, records = office.town, office.records
    homes = {each.home: each for each in records.households()}
    stays = {home: customers.homes.get(home, each) for home, each in homes.items()}
    values = read_split_month(town, records, first, stays)
    start_s = town.settings.slots_of(first).start
    stated = town.stated_tariff()
    kept = records.split_tariff(start_s) if billed else None
    tariff = kept_tariff(town, kept, stated, first)
    found = SplitBills(values, tariff, town.settings.organisation)
    by_home = {home: list(own) for home, own in groupby(values.values, lambda each: each.home)}
    pricing = SplitPricing(town, customers, found.tariff, values)
    others = dict(zip(PointDirection, map(values.sums, reversed(PointDirection)), strict=True))
    for home in stays:
        party_id = town.party(home)
        own = by_home.get(home, [])
        found.member_days[home] = {day for each in own for day in each.days}
        before = billed.get(party_id)
        if before is None and not (own and is_due(home)):
            continue
        reasons = list(_obstacles(values, own, takes_provisional=town.settings.readings.bill_provisional))
        reasons += _too_much(values, own, others, homes[home].connection_kw)
        reasons += [TOO_OLD] if not billed and start_s < office.now_s - OLDEST_S else held.get(home, ())
        if reasons or home not in customers.homes:
            found.figures[home] = reasons or [NO_CUSTOMER]
            continue
        try:
            statement, found.figures[home] = pricing.price(home, own)
        except NoPrice as error:
            found.figures[home] = [message_of(error)]
            continue
        bill = statement.bill()
        if before is None or before.digest != bill.digest:
            found.new.append((replace(bill, corrects=before.tx_id if before else None), statement))
            found.moved_nano[party_id] = bill.amount_nano - (before.amount_nano if before else 0)
    if found.new and kept is None:
        require_own_prices(town, tariff, first)
    is_first = town.settings.day.first_invoiced_month is None and records.value_months()[:1] == [start_s]
    if found.new and is_first and any((each.since or first) < first for each in stays.values()):
        found.warnings.append(
            Message(
                "%(month)s: earlier months have no values, and are not invoiced", month=year_and_month(first)
            )
        )
    found.warnings += [prefixed(year_and_month(first), each) for each in _doubts(found, stated)]
    return found


def kept_tariff(town: Town, billed: Tariff | None, stated: Tariff, month: date) -> Tariff:
    """Return the tariff by which a month was billed, with the named tariffs that are new in the file."""
    if billed is None:
        return stated
    if (decision := read_example_decisions(town.path).get(month)) and decision.corrects:
        billed = in_place_of_example(town, billed, month)
    added = [each for each in stated.tariffs or () if billed.find(each.name) is None]
    if not added:
        return billed
    tariffs = (*(billed.tariffs or ()), *added)
    return replace(billed, tariffs=tariffs, grid_prices=billed.grid_prices or stated.grid_prices)


def _obstacles(values: SplitMonth, own: Sequence[OwnValues], *, takes_provisional: bool) -> Iterator[Text]:
    faults = {Quality.MISSING: NO_VALUES} | ({} if takes_provisional else {Quality.ESTIMATED: NOT_FINAL})
    for point_values in own:
        for quality, reason in faults.items():
            if days := named_days(point_values.days_of(quality, values.calendar)):
                yield prefixed(joined([point_values.point.point, *days]), reason)


def _too_much(
    values: SplitMonth, own: Sequence[OwnValues], others: Mapping[PointDirection, Ints], connection_kw: float
) -> Iterator[Text]:
    """Yield a message for each metering point with implausibly large values.

    A value is implausible if it exceeds both the limit for the member's connection and twice the sum of the
    opposite direction, which `others` holds. One test alone is not enough, because a member may be a large
    plant, and the other members' values may be missing.
    """
    most_milli_wh = max(SPIKE_KW, OVER_CONNECTION * connection_kw) * MILLI_WH_PER_KWH * STEP_S / 3_600
    slots = month_slots(values.calendar, values.first)
    for point_values in own:
        opposite = others[point_values.point.direction][slots.index(point_values.slots.start) :][
            : len(point_values.slots)
        ]
        found = (point_values.shared_milli_wh > most_milli_wh) & (point_values.shared_milli_wh > 2 * opposite)
        if days := named_days(point_values.days_with(found, values.calendar)):
            yield prefixed(joined([point_values.point.point, *days]), TOO_MUCH)


def _priced(own: OwnValues, tariff: SlotPrices) -> PointStatement:
    prices = (
        tariff.utility if own.point.direction is PointDirection.CONSUMPTION else tariff.feed_in
    ).tolist()
    if own.point.cents_per_kwh is not None:
        prices = [int(own.point.cents_per_kwh * NANO_PER_WH_OF_CENT)]
    return PointStatement(
        point=own.point.point,
        direction=own.point.direction,
        slot_start_s=own.slots.start,
        shared_milli_wh=Int64Array(own.shared_milli_wh.tolist()),
        nano_per_wh=Int64Array(prices[:1] if min(prices) == max(prices) else prices),
    )


def _doubts(found: SplitBills, stated: Tariff) -> Iterator[Text]:
    """Yield what the treasurer should know before the month's new bills are written."""
    days = [day.toordinal() for day in days_of(found.values.first)]
    days = [day for day in days if stated.covers(day) and found.tariff.covers(day)]
    named = stated.with_names() if stated != found.tariff else []
    pairs = [(own, replace(found.tariff.named(name), tariffs=UNSET)) for name, own in named]
    if any(now.lines_on(day) != kept.lines_on(day) for now, kept in pairs for day in days):
        yield KEPT_TARIFF
    if not found.new:
        return
    quality = found.values.quality()
    if found.values.unassigned:
        yield Message(
            "no member has %(points)s on some days, so that is not billed",
            points=some_points(found.values.unassigned),
        )
    if quality.uneven_slots and not quality.missing:
        yield Message(
            "members have received %(received)s kWh and given %(given)s kWh, and %(count)s quarter hours do "
            "not add up; see that the members and the files have all metering points",
            received=figure(quality.received_milli_wh / MILLI_WH_PER_KWH, ".3f"),
            given=figure(quality.given_milli_wh / MILLI_WH_PER_KWH, ".3f"),
            count=quality.uneven_slots,
        )
    points = (point for _, statement in found.new for point in statement.points)
    if free := {(e.point, e.direction) for e in points if not any(e.nano_per_wh) and any(e.shared_milli_wh)}:
        yield Message(
            "the price of %(points)s is 0; if that is not meant, correct the tariff first",
            points=some_points(free),
        )
