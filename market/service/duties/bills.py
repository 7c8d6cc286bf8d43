"""Bill one day: turn its readings into statements, and settle them on the ledger."""

import asyncio
from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass
from datetime import date
from typing import Final

import numpy as np
from msgspec import UNSET
from msgspec.structs import replace

from chaincode.api import Int64Array
from chaincode.api.records import split_party
from chaincode.api.versions import MEASURED_READINGS_WITHDRAWABLE
from chaincode.governance.messages import Parameters
from chaincode.metering.errors import Archived
from chaincode.metering.records import HomeBill, PageOfPeriod, Period, PeriodRef, Vouched
from chaincode.metering.records import Quality as Vouching
from market.billing.bills.billed import read_trades, read_trades_of
from market.billing.bills.inputs import paid_per_slot, per_slot
from market.billing.bills.move_refunds import MoveRefunds
from market.billing.bills.older_sums import EarlierBills
from market.billing.bills.settlement import make_statements, settle
from market.billing.bills.signed_readings import commit, withdraw
from market.billing.bills.statement import Statement
from market.billing.home_tariffs import stays_outside
from market.holds.declarations import PrivateTrade
from market.households.household import Household
from market.households.readings import Reading
from market.meter_files.curves.quality import Quality
from market.office.customers.lookup import tariff_choices
from market.readings.day_readings import readings_of
from market.service.duties.billed_peaks import save_billed_peaks
from market.service.duties.community_day import keep_community_day
from market.service.duties.late_days import closes_s, open_late, reopen
from market.service.duties.opening import AHEAD
from market.service.duties.private_trades import absent_traders, delivered_in, trades_of_day, with_lost_trades
from market.service.duties.registration import admit_late
from market.service.duties.signed_days import commit_signed
from market.service.duties.spot_prices import PricesAwaited
from market.service.health.moment import some_of
from market.service.market import Market
from market.storage.agenda import DONE, INCOMPLETE, DutyResult, NoteKind
from market.storage.key_faults import UNREADABLE_KEY
from market.storage.meter_periods import LATE_DAYS
from market.units import NANO
from network.client import Refused, list_all_async, whole
from wattloom.messages import Message, Text, figure, join_messages, joined

MARGIN_S: Final = 3_600
"""Safety margin before the ledger stops accepting a day's corrections, s."""

TOO_LATE: Final = Message("readings came too late to correct the bills; invoices bill them by the tariff")

MAX_NAMED: Final = 20
"""Largest number of meters or homes that a note in the journal lists."""


@dataclass(frozen=True, slots=True)
class _Selection:
    """The homes that are billed for a day, and what is known about them.

    Attributes
    ----------
    households : all of the market's homes
    readings : the readings of the billed homes, by name
    before : the bills that the ledger already has, by party id
    declared : the private trades that are delivered on the day
    absent : the homes that are billed for no energy, because they have moved
    signed : the salt of each signed reading, by party id
    lost : the homes whose signed readings the records lack
    warnings : the remarks for the journal, to which later steps add
    """

    households: Sequence[Household]
    readings: Mapping[str, Reading]
    before: Mapping[str, HomeBill]
    declared: Sequence[PrivateTrade]
    absent: Sequence[str]
    signed: dict[str, str]
    lost: Collection[str]
    warnings: list[Message]


async def bills_on_ledger(market: Market, day: date) -> dict[str, HomeBill]:
    """Return the bills that the ledger has of a day, by party id."""
    start_s = market.slots_of(day).start
    asked = PageOfPeriod(organisation=market.settings.organisation, slot_start_s=start_s, limit=1_000)
    listed = list_all_async(market.utility, "metering:list_bills", asked, whole(HomeBill))
    return {each.party_id: each async for each in listed}


async def bill_day(market: Market, day_start_s: int, private: Sequence[PrivateTrade]) -> DutyResult:
    """Bill all homes that have complete readings for a day, or correct their bills.

    Raises `PricesAwaited` if the day's spot prices are not set yet.
    """
    day = market.day(day_start_s)
    period = await _period_to_bill(market, day)
    if isinstance(period, DutyResult):
        return period
    homes = await _select_homes(market, day, period, private)
    if not homes.readings:
        return _result(Message("no bills: no home's readings are complete"), homes.warnings)
    parties = [market.town.party(home) for home in homes.readings]
    stored = market.records.billed_homes(market.slots_of(day).start).difference(homes.lost)
    sums_version, lacking = _standing_sums(homes.before, parties, stored)
    if lacking:
        homes.warnings.append(
            Message("the sums stay until the readings of %(homes)s are back", homes=name_some(lacking))
        )
    counted = trades_of_day(market, homes.declared, day, also_billed=parties)
    earlier = await asyncio.to_thread(_earlier_bills, market, period, homes)
    statements = await asyncio.to_thread(_build_statements, market, day, period, homes, earlier, counted)
    statements = await _mark_outside(market, period, homes, earlier, statements)
    measured = await _commit_readings(market, homes, statements)
    amounts, too_large = await _settle_bills(market, homes, statements, sums_version, earlier, counted)
    await save_billed_peaks(market, day, statements)
    awaits_estimate = day in (market.due_estimates or ())
    if not (lacking or too_large or awaits_estimate):
        await keep_community_day(market, period, homes.households, statements, sum(amounts.values()))
    summary = _summary(homes, statements, measured, amounts)
    return _result(summary, homes.warnings, _void_note(set(homes.declared) - set(counted)))


async def _period_to_bill(market: Market, day: date) -> Period | DutyResult:
    """Return a day's period, opening it late if needed, or a result that says why the day is not billed.

    Raises `PricesAwaited` if the day's spot prices are not set yet.
    """
    try:
        period = await market.period(day, to_bill=True)
    except Refused as refusal:
        if refusal.code != Archived.code:
            raise
        return DutyResult(TOO_LATE, INCOMPLETE, NoteKind.DAY_CLOSED)
    if (period := period or await open_late(market, day)) is None:
        has_begun = day >= min(market.town.tariffs.first_days(), default=date.max)
        if has_begun:
            note = Message("no bills: the market was not open on that day; invoices bill it by the tariff")
            return DutyResult(note, INCOMPLETE)
        return DutyResult(Message("no bills: the market was not open on that day"))
    is_closed = market.clock.seconds() + MARGIN_S > await closes_s(market, period)
    if is_closed and not await reopen(market, period):
        return DutyResult(TOO_LATE, INCOMPLETE, NoteKind.DAY_CLOSED)
    if period.provisional and day in market.town.spot_prices.waiting_days():
        raise PricesAwaited("its spot prices are not set")  # a bill would make the fallback price final
    return period


async def _select_homes(
    market: Market, day: date, period: Period, private: Sequence[PrivateTrade]
) -> _Selection:
    """Choose the homes to bill; new homes are admitted to the ledger, and signed readings are committed."""
    slots = market.slots_of(day)
    warnings = list[Message]()
    known, missing = await asyncio.to_thread(readings_of, market.town, market.records, day)
    if missing:
        warnings.append(
            Message(
                "no readings of %(meters)s", meters=name_some(["/".join(each.meters) for each in missing])
            )
        )
    households = market.records.households()
    before = await bills_on_ledger(market, day)
    declared = delivered_in(slots, private)
    absent = await _absent_but_billed(market, households, period, before, declared)
    no_energy = Reading(net_wh=[0] * len(slots), quality=[Quality.PROVISIONAL] * len(slots))
    known |= dict.fromkeys(absent, no_energy)
    new = [each for each in households if each.home in known and market.town.party(each.home) not in before]
    refused = await _admit_homes(market, new, day, warnings)
    known = {home: reading for home, reading in known.items() if home not in refused}
    signed, lost = await commit_signed(market, day, known, before)
    if lost:
        known = {home: reading for home, reading in known.items() if home not in lost}
        warnings.append(
            Message(
                "the records lack the signed readings of %(homes)s, whose bills stay", homes=name_some(lost)
            )
        )
    return _Selection(households, known, before, declared, absent, signed, lost, warnings)


async def _admit_homes(
    market: Market, new: Sequence[Household], day: date, warnings: list[Message]
) -> Collection[str]:
    """Admit homes to the ledger; return those that are refused, and add the reasons to `warnings`."""
    refused = await admit_late(market, new, day)
    if closed := [home for home in refused if home not in market.without_key]:
        warnings.append(
            Message(
                "the ledger has closed %(homes)s for good: add each under a new name", homes=name_some(closed)
            )
        )
    if waiting := [home for home in refused if home in market.without_key]:
        market.records.make_due(market.slots_of(day).start)
        warnings.append(
            Message(
                "billed later, because %(reason)s: %(homes)s",
                reason=UNREADABLE_KEY,
                homes=name_some(waiting),
            )
        )
    return refused


def _earlier_bills(market: Market, period: Period, homes: _Selection) -> EarlierBills:
    stored = market.records.statements(period.slot_start_s, period.slot_start_s + 1)
    return EarlierBills(homes.before, {each.party_id: each for each in stored})


def _build_statements(
    market: Market,
    day: date,
    period: Period,
    homes: _Selection,
    earlier: EarlierBills,
    private: Sequence[PrivateTrade],
) -> list[Statement]:
    """Return a statement for each home, in the order of their readings."""
    parties = [market.town.party(home) for home in homes.readings]
    slots = market.slots_of(day)
    readings = homes.readings.values()
    statements = make_statements(
        PeriodRef(organisation=market.settings.organisation, slot_start_s=slots.start),
        parties,
        np.array([each.net_wh for each in readings], dtype=np.int64),
        salts={party: market.town.secret_of(f"{party}/{slots.start}") for party in parties} | homes.signed,
        private_wh=per_slot(private, parties, slots) if private else None,
        private_nano=paid_per_slot(private, slots) if period.by_meter else None,
    )
    stored = list(earlier.statements.values())
    final_sums = {each.party_id: each.final_sums for each in stored}  # they count until new sums are stated
    pairs = zip(with_lost_trades(statements, stored, homes.declared), readings, strict=True)
    is_billed = any(reading.two_way_wh for reading in readings) and market.town.bills_both_registers(day)
    completed = []
    for statement, reading in pairs:
        marked = replace(
            statement,
            estimated=reading.is_estimated or UNSET,
            final_sums=final_sums.get(statement.party_id, UNSET),
        )
        completed.append(marked.with_two_way(reading.two_way_wh or (), is_billed=is_billed))
    return completed


async def _mark_outside(
    market: Market, period: Period, homes: _Selection, earlier: EarlierBills, statements: list[Statement]
) -> list[Statement]:
    """Mark the statements of the homes that stay outside the market on the period's day."""
    day = market.day(period.slot_start_s)
    choices = await asyncio.to_thread(tariff_choices, market.town, market.records)
    tariff = market.town.with_later_tariffs(market.town.tariff()) if choices else market.tariff
    outside = {each.party_id for each in statements if stays_outside(tariff, choices.get(each.home, ()), day)}
    outside -= await _traded_before_leaving(
        market, period, earlier, [each for each in statements if each.party_id in outside]
    )
    marked = []
    for statement in statements:
        if statement.party_id not in outside:
            marked.append(statement)
            continue
        metered_wh = np.array(statement.metered_wh.values, dtype=np.int64)
        if market.town.mode.estimates_readings:
            # The estimate may come from the home itself, and the ledger cannot hold back these earnings.
            is_estimated = np.equal(homes.readings[statement.home].quality, Quality.ESTIMATED)
            metered_wh[(metered_wh < 0) & is_estimated] = 0
        marked.append(replace(statement, outside=True, metered_wh=Int64Array(metered_wh.tolist())))
    return marked


async def _traded_before_leaving(
    market: Market, period: Period, earlier: EarlierBills, outside: Sequence[Statement]
) -> set[str]:
    """Return the party IDs that may have traded for a day before the utility moved them outside the market.

    They stay inside on that day, because their trades would otherwise count as missed, and cost them money.
    """
    day = market.day(period.slot_start_s)
    customers = await asyncio.to_thread(market.records.customers) if outside else {}
    moved = []
    for statement in outside:
        stored = earlier.statements.get(statement.party_id)
        customer = customers.get(statement.home)
        last_inside = customer.last_inside_on if customer else UNSET
        was_open = last_inside is not UNSET and (day - last_inside).days <= AHEAD
        if (not stored.outside) if stored else was_open:
            moved.append(statement)
    trades = await read_trades(market.utility, period, moved) if moved else {}
    return {each.party_id for each in moved if any(each.private_wh) or any(trades[each.party_id].energy_wh)}


async def _commit_readings(market: Market, homes: _Selection, statements: Sequence[Statement]) -> set[str]:
    """Store the statements, and tell the ledger which of them are measured; return the party ids of those."""
    pairs = zip(statements, homes.readings.values(), strict=True)
    measured = {
        statement.party_id for statement, reading in pairs if min(reading.quality) == Quality.MEASURED
    }
    await _withdraw(market, [each for each in statements if each.party_id not in measured], homes.before)
    await asyncio.to_thread(market.records.put_statements, statements)
    vouched = {each.digest for each in homes.before.values() if each.quality is Vouching.MEASURED}
    unsigned = measured - homes.signed.keys()
    new = (each for each in statements if each.party_id in unsigned and each.digest not in vouched)
    await _vouch(market, await asyncio.to_thread(list, new))  # hashing a town's statements takes seconds
    return measured


async def _settle_bills(
    market: Market,
    homes: _Selection,
    statements: Sequence[Statement],
    sums_version: int | None,
    earlier: EarlierBills,
    private: Sequence[PrivateTrade],
) -> tuple[dict[str, int], list[str]]:
    """Settle on the ledger; return the amounts in nano, and the party ids whose bills are too large."""
    large: list[str] = []
    keep = market.records.put_statements
    absent = set(map(market.town.party, homes.absent))
    refunds = None
    if any(each.party_id in absent for each in private):
        rules = await market.utility.evaluate("governance:read_parameters", None, Parameters)
        refunds = MoveRefunds(absent, private, rules.market.exchange_nano_per_wh)
    amounts = await settle(
        market.utility,
        statements,
        keep=keep,
        sums_version=sums_version,
        too_large=large.append,
        earlier=earlier,
        refunds=refunds,
        rules_version=(await market.utility.describe()).rules_version,
    )
    if large:
        names = name_some([split_party(each)[1] for each in large])
        homes.warnings.append(
            Message(
                "check readings and private trades of these bills, too large for their connections: "
                "%(homes)s",
                homes=names,
            )
        )
    return amounts, large


def _summary(
    homes: _Selection, statements: Sequence[Statement], measured: Collection[str], amounts: Mapping[str, int]
) -> Message:
    """Say how many homes were billed in each way, and the total."""
    estimated = sum(bool(each.estimated) for each in statements)
    moved = len(homes.readings.keys() & homes.absent)
    parts = [Message("%(count)s homes billed", count=len(amounts))]
    if measured:
        parts.append(Message("%(count)s by their meters", count=len(measured)))
    if homes.signed:
        parts.append(Message("%(count)s of them signed", count=len(homes.signed)))
    if estimated:
        parts.append(Message("%(count)s by estimates", count=estimated))
    if moved:
        parts.append(Message("%(count)s for nothing after a move", count=moved))
    return joined([*parts, Message("%(amount)s in all", amount=figure(sum(amounts.values()) / NANO, ".2f"))])


def _result(summary: Message, warnings: Sequence[Message], ending: Text = "") -> DutyResult:
    """Return the entry for the journal; any warning makes the duty incomplete."""
    return DutyResult(join_messages([summary, *warnings, ending]), INCOMPLETE if warnings else DONE)


def _standing_sums(
    bills: Mapping[str, HomeBill], parties: Collection[str], stored: Collection[str]
) -> tuple[int | None, list[str]]:
    """Return the version of a day's sums that must be kept after a restore, and the homes that need it.

    These are homes that are part of the sums, but whose readings were lost in the restore. New sums would
    leave them out, and so reduce their neighbours' rebate. The version is None if there is no such home.
    `parties` are the homes with readings, and `stored` are the homes with stored statements.
    """
    versions = {bills[each].sums for each in parties if each in bills}
    others = (bills[each] for each in bills.keys() - set(parties))
    lacking = {split_party(each.party_id)[1]: each.sums for each in others if each.sums in versions}
    lacking = {home: version for home, version in lacking.items() if home not in stored}
    return max(lacking.values(), default=None), sorted(lacking)


def _void_note(void: Collection[PrivateTrade]) -> Text:
    buyers = sorted({each.party_id for each in void if each.energy_wh > 0})
    if not buyers:
        return ""
    sellers = sorted({each.party_id for each in void if each.energy_wh < 0})
    return Message(
        "private purchases of %(buyers)s do not count, because %(sellers)s has left",
        buyers=name_some(buyers),
        sellers=name_some(sellers),
    )


async def _absent_but_billed(
    market: Market,
    households: Sequence[Household],
    period: Period,
    bills: Mapping[str, HomeBill],
    private: Sequence[PrivateTrade],
) -> list[str]:
    """Return the homes that do not take part on a day, but have a bill or trades for that day.

    These homes are billed for zero energy. That cancels an existing bill, and reverses their trades as
    undelivered. Otherwise a home that reports its move late would keep the money for what its agent has sold.
    Private purchases are refunded, and private sales count only until the ledger closes the home, because
    nothing else would end them.
    """
    day = market.day(period.slot_start_s)
    absent = {market.town.party(each.home): each for each in households if not each.takes_part(day)}
    recent = [
        party_id
        for party_id, each in absent.items()
        if party_id not in bills and (day - (each.until or day)).days <= LATE_DAYS + AHEAD
    ]
    trades = await read_trades_of(market.utility, period, recent) if recent else {}
    traded = {each for each in recent if any(trades[each].energy_wh) or any(trades[each].paid_nano)}
    traded |= await absent_traders(market, private, day)
    return [each.home for party_id, each in absent.items() if party_id in bills or party_id in traded]


def name_some(names: Sequence[str]) -> Message:
    """Join the first `MAX_NAMED` names with commas, and add the count of the rest."""
    return some_of(names, MAX_NAMED)


async def _withdraw(market: Market, unmeasured: Sequence[Statement], bills: Mapping[str, HomeBill]) -> None:
    """Withdraw measured readings that a move or a meter change has made void.

    Readings that the records lack stay on the ledger: after a restore they may be the better ones.
    """
    measured = {
        party_id: each.digest for party_id, each in bills.items() if each.quality is Vouching.MEASURED
    }
    void = [
        each
        for each in unmeasured
        if each.party_id in measured
        for old in market.records.statements(each.slot_start_s, each.slot_start_s + 1, home=each.home)
        if old.digest == measured[each.party_id] or not any(each.metered_wh)
    ]
    if void and (await market.utility.describe()).rules_version >= MEASURED_READINGS_WITHDRAWABLE:
        await withdraw(market.member("meters"), void[0].slot_start_s, [each.party_id for each in void])
    else:  # rules 1 have no other way, and pay for no services by such a reading
        await _vouch(market, void)


async def _vouch(market: Market, statements: Sequence[Statement]) -> None:
    if statements:
        vouched = [Vouched(party_id=each.party_id, digest=each.digest) for each in statements]
        await commit(market.member("meters"), statements[0].slot_start_s, vouched)
