"""Homes with only a meter share one empty plan, and order once in each slot whatever changes about them."""

from contextlib import asynccontextmanager, closing
from datetime import timedelta
from unittest.mock import Mock

import pytest
from msgspec.structs import replace

from market.agents.forecast import outlook
from market.households.household import HomeBattery
from market.households.readings import Reading, Source
from market.meter_files.curves.quality import Quality
from market.office.homes.order_status import OrderStatus, order_statuses
from market.service.duties.gate_orders import order_before
from market.service.duties.order_amounts import read_exposures
from market.service.duties.registration import gather
from market.service.market import HostedLedger
from market.storage.folder import SETTINGS, Town
from market.storage.records.transaction import Owner
from tests.market.service.town import FIRST, HOMES, make_town, opened, start_s
from tests.market.storage.editing import with_kind

HOUR_S = 3_600
NOON_S = start_s(FIRST) + 12 * HOUR_S
BATTERY = HomeBattery(capacity_kwh=10, power_kw=5)


def reading(net_wh):
    return Reading(net_wh=[net_wh] * 24, quality=[int(Quality.MEASURED)] * 24)


@pytest.fixture
def town(tmp_path):
    homes = [replace(home, agent_orders=True) for home in HOMES]
    settings = make_town(tmp_path / "town", homes).path / SETTINGS
    settings.write_text(with_kind(settings.read_text(), "peer-to-peer"))
    town = Town(settings.parent)
    with closing(town.records()) as records:
        for back in range(1, 8):
            day = {"ann": reading(500), "bob": reading(-800)}
            records.put_readings(start_s(FIRST - timedelta(days=back)), day, source=Source.METER)
    return town


@asynccontextmanager
async def in_slot(market, slot_start_s):
    """Begin a slot, and let the agents order for the next one on exit."""
    await market.clock.wait_until(slot_start_s)
    await gather(market, FIRST)
    await market.hosting.end_slot(market.homes, slot_start_s - HOUR_S)
    yield
    await order_before(market, slot_start_s + HOUR_S)


async def ordered_wh(market, slot_start_s):
    exposures = await read_exposures(market, slot_start_s)
    return {party_id: own.buying_wh - own.selling_wh for party_id, own in exposures.items()}


async def test_they_order_without_own_plans_envelopes_or_reading_their_week_again(town, monkeypatch):
    async with opened(town) as market:
        monkeypatch.setattr(HostedLedger, "envelopes", Mock(side_effect=AssertionError))
        monkeypatch.setattr(market.records, "put_plans", Mock(side_effect=AssertionError))
        for hour in range(3):
            async with in_slot(market, NOON_S + hour * HOUR_S):
                if hour == 2:
                    monkeypatch.setattr(outlook, "reading_checksums", Mock(side_effect=AssertionError))
            assert await ordered_wh(market, NOON_S + (hour + 1) * HOUR_S) == {
                "town.ann": 500,
                "town.bob": -800,
            }
        assert market.records.plans("ann")["ann"].from_s == NOON_S + 2 * HOUR_S
        assert market.records.plans().keys() == {"ann", "bob"}
        statuses = order_statuses(town, market.records, market.homes, NOON_S + 2 * HOUR_S, for_staff=False)
        assert set(statuses.values()) == {OrderStatus.READY}
        statuses = order_statuses(town, market.records, market.homes, NOON_S + 6 * HOUR_S, for_staff=False)
        assert set(statuses.values()) == {OrderStatus.NO_PLAN}


async def test_readings_that_another_process_corrects_count_in_the_next_orders(town):
    async with opened(town) as market:
        for hour in range(2):
            async with in_slot(market, NOON_S + hour * HOUR_S):
                pass
        async with in_slot(market, NOON_S + 2 * HOUR_S):
            with closing(town.records()) as records, records.transaction() as change:
                for back in range(1, 8):
                    with change.day(start_s(FIRST - timedelta(days=back)), ["ann"], [Source.METER]) as day:
                        day[Owner(Source.METER, "ann")] = reading(900)
        assert await ordered_wh(market, NOON_S + 3 * HOUR_S) == {"town.ann": 900, "town.bob": -800}


async def test_a_home_that_gets_or_loses_a_battery_within_a_slot_orders_once(town):
    async with opened(town) as market:
        for hour, battery in enumerate([None, BATTERY, BATTERY, None, None]):
            slot_start_s = NOON_S + hour * HOUR_S
            async with in_slot(market, slot_start_s):
                market.records.change_household("ann", battery=battery)
            market.ordered_for_s = 0  # as after a restart
            await order_before(market, slot_start_s + HOUR_S)
            assert await ordered_wh(market, slot_start_s + HOUR_S) == {"town.ann": 500, "town.bob": -800}
        assert market.records.idle_homes() == {"ann", "bob"}


async def test_the_service_orders_for_a_home_only_while_it_has_no_agent_of_its_own(town):
    async with opened(town) as market:
        async with in_slot(market, NOON_S):
            market.records.change_household("ann", own_agent="ab")
            market.records.forget_plan("ann")
        assert await ordered_wh(market, NOON_S + HOUR_S) == {"town.bob": -800}
        async with in_slot(market, NOON_S + HOUR_S):
            assert market.records.plans("ann") == {}
            market.records.change_household("ann", own_agent="")
        assert await ordered_wh(market, NOON_S + 2 * HOUR_S) == {"town.ann": 500, "town.bob": -800}
        assert market.records.plans("ann")["ann"].from_s == NOON_S + HOUR_S
