"""Two late meters stay private from each other on a day with pools, or with another utility's homes."""

from contextlib import asynccontextmanager
from datetime import date

import pytest
from msgspec.structs import replace

from chaincode.accounts.records import Debt
from chaincode.api import Int64Array, Page
from chaincode.auction.messages import PlaceOrder
from chaincode.auction.records import OrderTerms, Side
from chaincode.metering.records import Sums, SumsRef
from market.billing.bills import settlement
from market.billing.bills.statement import audit, check_bill
from market.households.household import Household
from market.households.readings import Reading, Source
from market.meter_files.curves.quality import Quality
from market.service.duties.bills import bill_day
from market.storage.folder import SETTINGS, Town
from tests.calculations.joint_by_hand import net_debt
from tests.chaincode.metering.stand_ins_by_hand import gains_by_hand, missed_abroad
from tests.market.service import joint_homes, two_markets
from tests.market.service.duties.invoiced_month import invoices_of
from tests.market.service.duties.joint_markets import CHARTER
from tests.market.service.joint_homes import homes_of, tariff_at
from tests.market.service.town import FIRST, final_amount_nano, morning_after, start_s
from tests.market.storage.editing import with_kind

pytestmark = pytest.mark.long

NAMES = ("north", "east")
JULY_5 = date(2024, 7, 5)
NOON, PRICE = 12, 120_000

TRADED_WH = {"north": [-1_000, -1_000, -1_000, -1_000, 1_000], "east": [1_000, 1_000, 500, 500]}
NOON_WH = {"north": [-100, -1_200, -1_000, -4_000, 700], "east": [1_000, 1_000, 500, 500]}
"""North's home0 misses most of its sale, and home1 stands in. Home3 has far more to spare than home1."""


@asynccontextmanager
async def valley(path, monkeypatch, kind):
    """Yield the markets of north and east, whose homes take part only on the first day."""
    make_town = two_markets.make_town

    def of_kind(*arguments):
        town = make_town(*arguments)
        joint_homes.write_files(town.path, town.settings.organisation)
        text = (town.path / SETTINGS).read_text().replace('# market = "north"', 'market = "north"')
        (town.path / SETTINGS).write_text(with_kind(text, kind))
        return Town(town.path)

    monkeypatch.setattr(two_markets, "make_town", of_kind)
    homes = [
        [Household(home=home, meter=home, since=FIRST, until=FIRST) for home in homes_of(name)]
        for name in NAMES
    ]
    async with two_markets.two_markets(path, homes=homes) as markets:
        yield markets


def store(market, meters_wh, numbers):
    """Store the readings of the homes with these numbers."""
    quality = [Quality.MEASURED] * 24
    readings = {f"home{number}": Reading(net_wh=meters_wh[number], quality=quality) for number in numbers}
    market.records.put_readings(start_s(FIRST), readings, source=Source.METER)


async def bill(*markets):
    for market in markets:
        await bill_day(market, start_s(FIRST), [])


async def sums_seen(market):
    """Return the one version of the sums that each home's key gets."""
    name = market.settings.organisation
    asked = SumsRef(organisation=name, slot_start_s=start_s(FIRST), version=1)
    return [await market.member(home).evaluate("metering:read_sums", asked, Sums) for home in homes_of(name)]


async def require_right_bills(market):
    """Check the bills as their homes do, and as an auditor does."""
    statements = market.records.statements(start_s(FIRST), start_s(FIRST) + 1)
    for statement in statements:
        assert (await check_bill(market.member(statement.home), statement.portable())).wrong == []
    checks = await audit(market.member("auditor"), statements)
    assert [each.wrong for each in checks] == [[]] * len(statements)


async def owed_by_east_nano(market):
    debts = await market.member("auditor").evaluate("accounts:list_debts", {}, Page[Debt])
    return sum(each.amount_nano * (1 if each.debtor == "east" else -1) for each in debts.items)


async def trade_at_noon(market):
    name = market.settings.organisation
    for home, traded_wh in zip(homes_of(name), TRADED_WH[name], strict=True):
        side, fee = (Side.BUY, tariff_at(name, NOON).fee) if traded_wh > 0 else (Side.SELL, 0)
        terms = OrderTerms(side=side, energy_wh=abs(traded_wh), price_nano_per_wh=PRICE + fee)
        order = PlaceOrder(market_id="north", slot_start_s=start_s(FIRST) + NOON * 3_600, terms=terms)
        await market.agent(home).submit("auction:place_order", order)


def noon_costs_by_hand(name, partner):
    """Return what each home of a utility pays for the hour of its trade, nano."""
    tariff = tariff_at(name, NOON)
    pairs = {each: list(zip(NOON_WH[each], TRADED_WH[each], strict=True)) for each in NAMES}
    gains = gains_by_hand(
        pairs[name],
        buyers_margin=tariff.top - PRICE,
        sellers_margin=PRICE - tariff.sell,
        partner_missed=missed_abroad(pairs[partner]),
    )
    tariffs = (wh * (tariff.buy if wh > 0 else tariff.sell) for wh in NOON_WH[name])
    return [float(nano - gain) for nano, gain in zip(tariffs, gains, strict=True)]


async def day_with_pools(path, monkeypatch, late):
    """Return the sums that north's homes get before and after some report late, the invoices and the debt."""
    meters = {name: [[wh * (hour == NOON) for hour in range(24)] for wh in NOON_WH[name]] for name in NAMES}
    async with valley(path, monkeypatch, "peer-to-peer") as (north, east):
        for market in (north, east):
            await trade_at_noon(market)
        await north.clock.wait_until(start_s(FIRST) + (NOON - 1) * 3_600 + 1)
        await north.clock.wait_until(start_s(FIRST) + 32 * 3_600)
        store(north, meters["north"], set(range(5)) - set(late))
        store(east, meters["east"], range(4))
        await bill(north, east)
        before = await sums_seen(north)
        store(north, meters["north"], late)
        await bill(north, east, north)
        after = await sums_seen(north)
        invoices = {}
        for name, market in zip(NAMES, (north, east), strict=True):
            await require_right_bills(market)
            _, issued = await invoices_of(market, JULY_5)
            invoices[name] = sorted(issued, key=lambda each: each.home)
        return before, after, invoices, await owed_by_east_nano(north)


async def test_a_late_seller_gets_the_first_pools_with_room_for_its_own_spare_energy(tmp_path, monkeypatch):
    before, after, invoices, debt_nano = await day_with_pools(tmp_path / "late", monkeypatch, late=[3, 4])

    first = before[0]
    assert first.stand_ins.sellers.spare_wh[NOON] == 200
    own_spare_wh = Int64Array(3_000 * (hour == NOON) for hour in range(24))
    sellers = replace(first.stand_ins.sellers, spare_wh=own_spare_wh)
    with_room = replace(first, stand_ins=replace(first.stand_ins, sellers=sellers))
    assert after == [first, first, first, with_room, first]

    for name, partner in (NAMES, NAMES[::-1]):
        days = [each.days[0] for each in invoices[name]]
        paid_nano = [day.ledger_nano + (day.late_sums_nano or 0) for day in days]
        assert paid_nano == pytest.approx(noon_costs_by_hand(name, partner), abs=100)

    *_, in_time, in_time_debt_nano = await day_with_pools(tmp_path / "in_time", monkeypatch, late=[])
    assert debt_nano == in_time_debt_nano
    for name in NAMES:
        assert [each.invoice for each in invoices[name]] == [each.invoice for each in in_time[name]]


@pytest.mark.parametrize("copies_at_once", [1, 2])
async def test_two_corrected_roofs_of_a_joint_community_stay_private(tmp_path, monkeypatch, copies_at_once):
    monkeypatch.setattr(settlement, "MAX_COPIES", copies_at_once)
    offered = {name: joint_homes.meters_of(name, FIRST) for name in NAMES}
    roofs = [[5 * wh if wh < 0 else wh for wh in row] for row in offered["north"][:2]]
    final = offered | {"north": [*roofs, *offered["north"][2:]]}
    books = joint_homes.Books()
    books.add_day(final, offered)

    async with valley(tmp_path, monkeypatch, "sharing") as (north, east):
        for name, market in zip(NAMES, (north, east), strict=True):
            await market.utility.submit("metering:sign_charter", CHARTER)
            store(market, offered[name], range(len(offered[name])))
        for market in (north, east, north):
            await morning_after(market, FIRST)
        [matched, *_] = await sums_seen(north)
        store(north, final["north"], [0, 1])
        await bill(north)

        after = await sums_seen(north)
        await require_right_bills(north)
        paid_nano = [await final_amount_nano(north, home) for home in homes_of("north")]
        debt_nano = await owed_by_east_nano(north)
        _, issued = await invoices_of(north, JULY_5)

    assert matched.joint
    assert after[2:] == [matched] * 3
    for sums, own_wh in zip(after, roofs, strict=False):
        room_wh = Int64Array(max(all_wh, -wh) for all_wh, wh in zip(matched.surplus_wh, own_wh, strict=True))
        assert room_wh != matched.surplus_wh
        assert sums == Sums(surplus_wh=room_wh, rounds=matched.rounds, shortfall_wh=matched.shortfall_wh)

    by_hand = [books.charges["north", home] + books.income["north", home] for home in homes_of("north")]
    assert paid_nano == pytest.approx(list(map(float, by_hand)), abs=200)
    assert debt_nano == net_debt(books.debts, "east", "north")
    assert {each.home: each.invoice.total_cents for each in issued} == {
        home: books.invoice_cents("north", home) for home in homes_of("north")
    }
