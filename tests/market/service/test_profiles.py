"""A market that knows its homes from files of meters alone, as `wattloom market serve` does."""

from contextlib import closing
from datetime import timedelta

import pytest
from msgspec.structs import replace

from chaincode.auction.messages import SlotRef
from chaincode.auction.records import Slot
from market.agents.forecast.history import expected_of
from market.households.household import HomeBattery, Household
from market.households.readings import Reading, Source
from market.readings.file_import import take_file
from market.service.duties.slots import live_slot
from market.service.run import run
from market.storage.agenda import Duty, Event
from tests.market.service.town import FIRST, HOMES, OPENS, make_town, opened, start_s, write_readings

ANN = Household(home="ann", meter="AT1", feed_in_meter="AT9", battery=HomeBattery(capacity_kwh=5, power_kw=2))


@pytest.mark.parametrize("used_kwh", ["0.5", "1.9"], ids=["usual", "beyond the connection"])
async def test_homes_trade_by_their_meters_and_no_battery_is_planned_that_nobody_steers(tmp_path, used_kwh):
    town = make_town(tmp_path / "town", [ANN, Household(home="bob", meter="AT2", connection_kw=1)])
    for meter, kwh in (("AT1", "0.1"), ("AT9", "0.4"), ("AT2", used_kwh)):
        write_readings(town.inbox / f"{meter}.csv", OPENS - timedelta(days=1), meters=[meter], kwh=kwh)
    async with opened(town) as market:
        await run(market, until_s=start_s(OPENS) + 12 * 3_600)
        sold, bought = await market.plans(FIRST)
        assert bought.tolist() == (-sold).tolist()
        assert bought.min() >= 298
        plans = market.records.plans()
        assert (plans["ann"].actions, len(plans["ann"].net_wh)) == ([], 24)
        assert (plans["bob"].from_s, plans["bob"].net_wh) == (plans["ann"].from_s, []), "nothing to plan"


def test_no_neighbour_no_own_file_and_no_single_live_slot_changes_a_forecast(tmp_path):
    town = make_town(tmp_path / "town", [ANN, Household(home="bob", meter="AT2")])
    with closing(town.records()) as records:

        def take(days_ago, meter, kwh, **more):
            file = write_readings(tmp_path / "day.csv", FIRST - timedelta(days_ago), meters=[meter], kwh=kwh)
            take_file(town, records, file, **more)

        take(5, "AT1", "0.1")
        take(5, "AT9", "0.4")
        for days_ago in (3, 2, 1):
            take(days_ago, "AT2", "0.5")
        take(1, "AT1", "0.1")
        take(1, "AT9", "2.5", uploaded_by="ann")
        live = Reading(net_wh=[1], load_wh=[1], sun_wh=[0])
        records.put_readings(start_s(OPENS), {"ann": live}, source=Source.LIVE)
        profile, _ = expected_of(town.settings.calendar, records, records.households(), FIRST)
    assert profile.sun_kwh[0].tolist() == [0.3] * 24


async def test_only_a_home_that_has_chosen_it_orders_and_a_file_during_a_stop_makes_no_second_order(tmp_path):
    town = make_town(tmp_path / "town", [replace(HOMES[0], agent_orders=True), HOMES[1]])
    town.settings = replace(town.settings, trading=replace(town.settings.trading, market="town"))
    event = Event(start_s(FIRST) + 3_600, Duty.SLOT, start_s(FIRST), 0)
    async with opened(town) as market:
        await market.clock.wait_until(event.at_s)
        for kwh in ("0.5", "0.7"):
            take_file(town, market.records, write_readings(tmp_path / "day.csv", OPENS, kwh=kwh))
            await live_slot(market, event)
        book = SlotRef(market_id="town", slot_start_s=event.at_s + 3_600)
        assert (await market.utility.evaluate("auction:read_slot", book, Slot)).demand_wh == 500


def test_a_file_from_before_its_homes_take_part_says_so(tmp_path):
    town = make_town(tmp_path / "town", [replace(ANN, since=FIRST)])
    with closing(town.records()) as records:
        taken = take_file(town, records, write_readings(tmp_path / "day.csv", OPENS, meters=["AT1"]))
    assert "none of its homes takes part" in str(taken.left_out[0])
