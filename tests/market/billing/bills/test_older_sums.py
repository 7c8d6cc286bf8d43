"""A late meter's readings stay private, and the invoices are those of a month in which none was late."""

import asyncio
from contextlib import suppress
from dataclasses import dataclass
from datetime import date, timedelta

import numpy as np
import pytest
from msgspec.structs import replace

from chaincode.api import Int64Array
from chaincode.metering import keys
from chaincode.metering.records import PeriodRef, PoolSums, Sums, SumsRef
from chaincode.metering.stand_ins import SELLERS, Position
from market.billing.bills import older_sums
from market.billing.bills.key import BillingError
from market.billing.bills.settlement import settle
from market.billing.bills.statement import audit, check_bill, find_sums
from market.households.household import Household
from market.households.readings import Reading, Source
from market.meter_files.curves.quality import Quality
from market.office.documents.bill_proofs import latest_invoice
from market.service.duties.bills import bill_day
from network.client import Refused
from tests.market.billing.papers import table_rows
from tests.market.service.duties.invoiced_month import CUSTOMERS, invoices_of
from tests.market.service.duties.support import changed
from tests.market.service.town import FIRST, bill_of, make_town, opened, start_s

CONSUMERS = ("ann", "bob", "cleo", "dan", "eve", "finn")
NAMES = (*CONSUMERS, "sun")
SUNNY = range(9, 16)
JULY_5 = date(2024, 7, 5)


def metered_wh(name):
    if name == "sun":
        return [-1_500 * (hour in SUNNY) for hour in range(24)]
    return np.random.default_rng(NAMES.index(name)).integers(300, 1_000, 24).tolist()


def town_of(path, kind="sharing"):
    town = make_town(path, [Household(home=name, meter=name, since=FIRST, until=FIRST) for name in NAMES])
    others = "".join(f"  {name}: {{name: {name}}}\n" for name in NAMES[2:])
    (town.path / "customers.yaml").write_text(CUSTOMERS + others)
    return town if kind == "sharing" else changed(town, 'kind = "sharing"', f'kind = "{kind}"')


async def deliver(market, names, scale=1):
    """Store the readings of some homes, and bill the day."""
    await market.clock.wait_until(start_s(FIRST + timedelta(days=1)) + 8 * 3_600)
    readings = {
        name: Reading(net_wh=[scale * wh for wh in metered_wh(name)], quality=[Quality.MEASURED] * 24)
        for name in names
    }
    market.records.put_readings(start_s(FIRST), readings, source=Source.METER)
    await bill_day(market, start_s(FIRST), [])


async def readable_sums(market, name):
    """Return all sums that a home's key gets by a query."""
    found = set()
    for version in range(1, 8):
        asked = SumsRef(organisation="town", slot_start_s=start_s(FIRST), version=version)
        with suppress(Refused):
            found.add(rows_of(await market.member(name).evaluate("metering:read_sums", asked, Sums)))
    return found


def rows_of(sums):
    """Return what the community drew and what it fed in, Wh."""
    return tuple(weight // 10**6 for weight in sums.rounds[0].weights), tuple(sums.surplus_wh)


def total_of(names):
    rows = np.array([metered_wh(name) for name in names])
    return tuple(rows.clip(min=0).sum(axis=0).tolist()), tuple((-rows).clip(min=0).sum(axis=0).tolist())


@dataclass
class Outcome:
    seen: dict
    invoices: dict
    tables: dict
    is_unproven: bool


async def month_with(path, *deliveries):
    """Bill the day after each delivery, check all bills as their homes do, and write the invoices."""
    town, seen = town_of(path), {name: set() for name in NAMES}
    async with opened(town) as market:
        for names in deliveries:
            await deliver(market, names)
            for name in NAMES:
                seen[name] |= await readable_sums(market, name)
        statements = market.records.statements(start_s(FIRST), start_s(FIRST) + 1)
        for statement in statements:
            assert (await check_bill(market.member(statement.home), statement.portable())).wrong == []
        assert [each.wrong for each in await audit(market.member("auditor"), statements)] == [[]] * len(NAMES)
        note, issued = await invoices_of(market, JULY_5)
    assert "settle again" not in note
    tables = {
        each.home: table_rows(file)
        for each in issued
        for file in town.invoices.rglob(f"*{each.home}*.csv.gz")
    }
    return Outcome(
        seen, {each.home: each for each in issued}, tables, latest_invoice(town, "ann", FIRST).off_ledger
    )


def without(*late):
    return [name for name in NAMES if name not in late]


@pytest.fixture(scope="module")
def in_time(tmp_path_factory):
    return asyncio.run(month_with(tmp_path_factory.mktemp("in_time") / "town", NAMES))


@pytest.mark.parametrize(
    "late", [["bob"], ["sun"], ["bob", "cleo"], ["bob", "sun"]], ids=lambda late: "+".join(late)
)
async def test_one_or_two_late_meters_stay_private_and_change_no_invoice(tmp_path, in_time, late):
    found = await month_with(tmp_path / "town", without(*late), late)

    first = total_of(without(*late))
    for name in without(*late):
        assert found.seen[name] == {first}
    for name in late:  # it may learn its own readings, and nothing else
        assert found.seen[name] <= {first, total_of([*without(*late), name])}

    assert {name: each.invoice for name, each in found.invoices.items()} == {
        name: each.invoice for name, each in in_time.invoices.items()
    }
    assert found.is_unproven
    assert not in_time.is_unproven


async def test_the_unproven_amount_is_the_rebate_that_the_late_roof_brings(tmp_path, in_time):
    found = await month_with(tmp_path / "town", without("sun"), ["sun"])
    drawn_wh, _ = total_of(CONSUMERS)
    shared_wh = sum(metered_wh("ann")[hour] * 1_500 / drawn_wh[hour] for hour in SUNNY)
    ann = found.invoices["ann"]

    assert ann.days[0].from_neighbours_wh == pytest.approx(shared_wh, abs=len(SUNNY))
    assert ann.reconciliation.late_sums_nano == -in_time.invoices["ann"].rebate_nano < 0
    assert ann.reconciliation.rounding_nano == in_time.invoices["ann"].reconciliation.rounding_nano
    # Her share of each slot would show the roof's readings.
    assert {row["from_neighbours_kwh"] for row in found.tables["ann"]} == {"0.0"}
    assert len({row["from_neighbours_kwh"] for row in in_time.tables["ann"]}) > 1


async def test_meters_that_come_one_by_one_stay_private_from_each_other(tmp_path, in_time):
    found = await month_with(tmp_path / "town", without("bob", "cleo", "dan"), ["bob"], ["cleo"], ["dan"])
    first = total_of(without("bob", "cleo", "dan"))
    assert found.seen["bob"] == {first, total_of(without("cleo", "dan"))}
    for name in without("bob"):
        assert found.seen[name] == {first}
    assert [each.invoice for each in found.invoices.values()] == [
        each.invoice for each in in_time.invoices.values()
    ]


async def test_three_late_meters_make_new_sums_for_all_other_homes(tmp_path):
    late = ["bob", "cleo", "dan"]
    found = await month_with(tmp_path / "town", without(*late), late)
    assert found.seen["ann"] == {total_of(without(*late)), total_of(NAMES)}
    assert not found.is_unproven
    assert found.seen["bob"] == {total_of(without(*late))}  # or it would learn the sum of two


async def test_two_small_corrections_do_not_hide_a_late_meter(tmp_path):
    async with opened(town_of(tmp_path / "town")) as market:
        await deliver(market, without("bob"))
        corrected = {
            name: Reading(
                net_wh=[metered_wh(name)[0] + 1, *metered_wh(name)[1:]], quality=[Quality.MEASURED] * 24
            )
            for name in ("cleo", "dan")
        }
        market.records.put_readings(start_s(FIRST), corrected, source=Source.METER)
        await deliver(market, ["bob"])
        assert (await bill_of(market, "ann")).sums == 1


async def test_a_late_meter_stays_private_in_a_market_of_three_homes(tmp_path):
    names = ["ann", "bob", "sun"]
    town = make_town(tmp_path / "town", [Household(home=name, meter=name, since=FIRST) for name in names])
    async with opened(town) as market:
        await deliver(market, ["ann", "sun"])
        await deliver(market, ["bob"])
        assert await readable_sums(market, "ann") == {total_of(["ann", "sun"])}

        await deliver(market, names, scale=2)  # all have changed, so the difference hides each neighbour
        assert await readable_sums(market, "ann") != {total_of(["ann", "sun"])}


async def test_no_bill_names_older_sums_unless_its_statement_is_stored(tmp_path):
    async with opened(town_of(tmp_path / "town")) as market:
        await deliver(market, without("bob"))
        statements = market.records.statements(start_s(FIRST), start_s(FIRST) + 1)
        bills = {each.party_id: await bill_of(market, each.home) for each in statements}
        earlier = older_sums.EarlierBills(bills, {each.party_id: each for each in statements})
        corrected = replace(statements[0], metered_wh=Int64Array(2 * wh for wh in statements[0].metered_wh))
        with pytest.raises(BillingError, match="must name the new sums"):
            await settle(market.utility, [corrected, *statements[1:]], rules_version=9, earlier=earlier)
        assert (await bill_of(market, statements[0].home)).version == 1


async def test_sums_that_cannot_be_read_do_not_count_as_missing(tmp_path):
    async with opened(town_of(tmp_path / "town")) as market:
        await deliver(market, NAMES)
        period = PeriodRef(organisation="town", slot_start_s=start_s(FIRST))
        assert await find_sums(market.utility, period, 2) is None
        with pytest.raises(Refused, match="INVALID_ARGUMENT"):
            await find_sums(market.utility, period, -1)


def test_room_for_a_home_never_lowers_the_spare_energy_of_a_pool():
    rows = dict.fromkeys(PoolSums.__struct_fields__, Int64Array([0, 0, 0]))
    pool = PoolSums(**rows | {"spare_wh": Int64Array([200, 5_000, 0])})
    own = [Position(side=SELLERS, kept_wh=1_000, missed_wh=0, spare_wh=3_000, margin=0)] * 3
    assert list(older_sums._with_spare(pool, own, SELLERS).spare_wh) == [3_000, 5_000, 0]


async def test_a_home_proves_only_the_sums_of_its_own_bill(tmp_path):
    async with opened(town_of(tmp_path / "town")) as market:
        await deliver(market, without("bob"))
        await deliver(market, ["bob"])
        await deliver(market, [])  # a further block, which signs the state
        for name, own, other in (("ann", 1, 2), ("bob", 3, 1)):
            home = market.member(name)
            assert (await home.prove_state([("metering", keys.sums("town", start_s(FIRST), own))])).values
            with pytest.raises(Refused, match="WITHHELD"):
                await home.prove_state([("metering", keys.sums("town", start_s(FIRST), other))])


async def test_the_transaction_that_a_bill_names_shows_no_total(tmp_path):
    async with opened(town_of(tmp_path / "town")) as market:
        await deliver(market, ["ann", "bob"])
        bill = await bill_of(market, "ann")
        status = await market.member("ann").status(bill.tx_id)
    assert bill.amount_nano > 0
    assert status.data == b'{"amount_nano":0,"homes":0}'


async def test_a_correction_stays_private_in_a_peer_to_peer_market(tmp_path):
    async with opened(town_of(tmp_path / "town", "peer-to-peer")) as market:
        await deliver(market, NAMES)
        await deliver(market, ["sun"], scale=2)
        statements = market.records.statements(start_s(FIRST), start_s(FIRST) + 1)
        checks = await audit(market.member("auditor"), statements)
        assert [each.wrong for each in checks] == [[]] * len(NAMES)
        assert {each.party_id for each in checks if each.bill.sums > 1} == {"town.sun"}
