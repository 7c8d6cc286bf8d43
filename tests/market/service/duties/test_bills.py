from contextlib import closing
from datetime import timedelta

import pytest

from chaincode.api import Page
from chaincode.metering.records import Quality
from chaincode.registry.records import Home, PageOfHomes
from market.billing.bills.statement import audit
from market.households.household import HomeBattery, Household
from market.households.readings import Reading, Source
from market.readings.day_readings import readings_of
from market.readings.inbox import import_inbox
from market.service.duties.morning import run_morning
from market.storage.agenda import Duty, Event
from network.client import AsyncClient, Refused
from tests.market.service.town import (
    FIRST,
    bill_of,
    make_town,
    morning_after,
    opened,
    start_s,
    write_readings,
)

LATER = FIRST + timedelta(days=20)
BILLED_NANO = 19 * 100_000_000 + 5 * 175_000_000
"""Half a kWh in each hour of a day, of which five are dear."""


@pytest.fixture
def town(tmp_path):
    return make_town(tmp_path / "town")


async def test_friends_telemetry_is_billed_for_no_more_than_their_connections_carry(town):
    async with opened(town) as market:
        live = {"ann": Reading(net_wh=[41_000] * 24), "bob": Reading(net_wh=[-41_000] * 23 + [-900])}
        market.records.put_readings(start_s(FIRST), live, source=Source.LIVE)
        await morning_after(market, FIRST)
        statements = market.records.statements(start_s(FIRST), start_s(FIRST) + 1)
        billed_wh = {each.home: list(each.metered_wh) for each in statements}
        assert billed_wh == {"ann": [14_000] * 24, "bob": [-14_000] * 23 + [-900]}


@pytest.mark.parametrize("meters", [("AT1",), ("AT1", "AT3")])
@pytest.mark.parametrize(("folder", "most_wh"), [("homes/ann", 14_000), (".", None)])
def test_only_the_grid_operator_can_state_more_than_a_connection_carries(tmp_path, meters, folder, most_wh):
    home = Household(home="ann", meter="AT1", feed_in_meter="".join(meters[1:]))
    town = make_town(tmp_path / "town", [home])
    rows = [f"{FIRST}T{hour:02d}:00+01:00,{meter},0,27" for meter in meters for hour in range(24)]
    (town.inbox / folder).mkdir(parents=True, exist_ok=True)
    (town.inbox / folder / "june.csv").write_text("\n".join(["slot_start,home_id,load_kwh,pv_kwh", *rows]))
    with closing(town.records()) as records:
        import_inbox(town, records)
        net_wh = readings_of(town, records, FIRST).known["ann"].net_wh
    assert net_wh == [-(most_wh or 27_000 * len(meters))] * 24


async def test_a_home_whose_stored_model_is_out_of_bounds_is_billed_like_its_neighbour(town):
    async with opened(town) as market:
        market.records.change_household(
            "ann", battery=HomeBattery(capacity_kwh=5, power_kw=2, efficiency=1e-300)
        )
        write_readings(town.path / "readings" / "june.csv")
        await morning_after(market, FIRST)
        assert [(await bill_of(market, home)).amount_nano for home in ("ann", "bob")] == [BILLED_NANO] * 2


async def test_live_readings_count_until_the_meter_tells_and_corrections_come_weeks_later(town):
    inbox = town.path / "readings"
    async with opened(town) as market:
        live = {"ann": Reading(net_wh=[400] * 24)}
        market.records.put_readings(start_s(FIRST), live, source=Source.LIVE)
        note = await morning_after(market, FIRST)
        assert "1 homes billed, " in note
        assert "no readings of AT2" in note
        estimated = await bill_of(market, "ann")
        assert estimated.quality is Quality.STATED

        write_readings(inbox / "june.csv")
        assert f"{FIRST}: 2 homes billed, 2 by their meters" in await morning_after(
            market, FIRST + timedelta(days=1)
        )
        measured = await bill_of(market, "ann")
        assert measured.quality is Quality.MEASURED
        assert measured.amount_nano == estimated.amount_nano * 5 // 4

        write_readings(inbox / "worse.csv", kwh="0.9", status="L3")
        assert str(FIRST) not in await morning_after(market, LATER)
        write_readings(inbox / "better.csv", kwh="0.4", meters=["AT1"])
        assert str(FIRST) in await morning_after(market, LATER + timedelta(days=1))
        assert (await bill_of(market, "ann")).amount_nano == estimated.amount_nano
        assert (await bill_of(market, "bob")).amount_nano == measured.amount_nano
        assert market.records.due_days() == {}
        statements = market.records.statements(start_s(FIRST), start_s(FIRST) + 1)
        assert [check.wrong for check in await audit(market.member("auditor"), statements)] == [[], []]


async def test_a_correction_after_the_ledger_has_closed_a_day_changes_nothing_and_the_journal_says_so(town):
    async with opened(town) as market:
        write_readings(town.path / "readings" / "june.csv")
        await morning_after(market, FIRST)
        before = await bill_of(market, "ann")
        write_readings(town.path / "readings" / "late.csv", kwh="0.1")
        assert f"{FIRST}: readings came too late" in await morning_after(market, FIRST + timedelta(days=61))
        after = await bill_of(market, "ann")
        assert (after.version, after.digest) == (before.version, before.digest)


@pytest.mark.long
async def test_the_journal_names_days_that_came_too_late_beside_many_others(town):
    async with opened(town) as market:
        write_readings(town.path / "readings" / "june.csv")
        await morning_after(market, FIRST)
        for number in (0, 1, *range(20, 60)):
            market.records.make_due(start_s(FIRST + timedelta(days=number)))
        note = await morning_after(market, FIRST + timedelta(days=62))
    assert f"{FIRST} to {FIRST + timedelta(days=1)}: readings came too late" in note[:500]


class Stopped(Exception):
    """Ends billing as a stop of the process does."""


@pytest.mark.parametrize("transaction", [1, 2, 3])
async def test_a_stop_before_any_transaction_changes_no_bill(town, monkeypatch, transaction):
    submit, left = AsyncClient.submit, iter(range(transaction - 1, -1, -1))

    async def submit_or_stop(*args):
        if next(left) == 0:
            raise Stopped
        return await submit(*args)

    async with opened(town) as market:
        write_readings(town.path / "readings" / "june.csv")
        await market.clock.wait_until(start_s(FIRST + timedelta(days=1)))
        event = Event(start_s(LATER), Duty.BILL, start_s(FIRST), start_s(LATER))
        with monkeypatch.context() as patch:
            patch.setattr(AsyncClient, "submit", submit_or_stop)
            with pytest.raises(Stopped):
                await run_morning(market, event)
        assert "2 homes billed, 2 by their meters" in await morning_after(market, FIRST)
        assert await _amounts(market) == [BILLED_NANO] * 2


@pytest.mark.parametrize("stopped", ["before the file is moved", "before days are struck off"])
async def test_a_stop_beside_the_ledger_changes_no_bill(town, stopped):
    inbox = town.path / "readings"
    async with opened(town) as market:
        write_readings(inbox / "june.csv")
        await morning_after(market, FIRST)
        if stopped == "before the file is moved":
            (inbox / "done" / "june.csv").rename(inbox / "june.csv")
        else:
            market.records.make_due(start_s(FIRST))
        await morning_after(market, FIRST)
        assert [each.name for each in (inbox / "done").iterdir()] == ["june.csv"]
        assert await _amounts(market) == [BILLED_NANO] * 2


async def _amounts(market):
    return [(await bill_of(market, home)).amount_nano for home in ("ann", "bob")]


async def test_a_home_is_billed_for_the_days_on_which_it_takes_part_also_after_it_has_left(town):
    records = town.records()
    town.change_home(records, "bob", until=FIRST, meter=None, today=FIRST - timedelta(days=1))
    records.close()
    second, inbox = FIRST + timedelta(days=1), town.path / "readings"
    async with opened(town) as market:
        for day in (FIRST, second):
            write_readings(inbox / f"{day}.csv", day)
            await morning_after(market, day)
        assert [home.home for home in market.homes] == ["ann"]
        with pytest.raises(Refused, match="NOT_FOUND"):
            await bill_of(market, "bob", second)
        write_readings(inbox / "correction.csv", meters=["AT2"], kwh="1")
        await morning_after(market, second + timedelta(days=1))
        asked = PageOfHomes(organisation="town", limit=10)
        there = await market.member("registrar").evaluate("registry:list_homes", asked, Page[Home])
        assert [home.party_id for home in there.items] == ["town.ann"]
        assert await _amounts(market) == [BILLED_NANO, 2 * BILLED_NANO]


async def test_a_home_with_a_meter_for_each_direction_is_billed_by_both(tmp_path):
    sun = Household(home="sun", meter="AT1", feed_in_meter="AT2")
    town = make_town(tmp_path / "town", [sun])
    async with opened(town) as market:
        write_readings(town.path / "readings" / "use.csv", meters=["AT1"])
        assert "no readings of AT1/AT2" in await morning_after(market, FIRST)
        write_readings(town.path / "readings" / "feed-in.csv", meters=["AT2"], kwh="1.5")
        assert f"{FIRST}: 1 homes billed, 1 by their meters" in await morning_after(market, LATER)
        assert (await bill_of(market, "sun")).amount_nano == -24 * 60_000_000
