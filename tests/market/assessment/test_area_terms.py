"""The terms of all areas at once give each home the bill that the contract's sums of its area give it."""

from dataclasses import fields
from datetime import date
from zoneinfo import ZoneInfo

import numpy as np
import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from chaincode.metering.by_meter import HomeSlot
from chaincode.metering.firm_trades import Trade
from market.assessment.area_terms import sharing_terms, trading_terms
from market.assessment.areas import Areas
from market.assessment.books import ration
from market.billing.bills.array_bills import map_arrays, period_terms, sum_up_arrays
from market.billing.bills.itemised import itemise_homes
from market.local_time import SlotCalendar
from market.simulation.replay.billing_periods import planned_period
from market.simulation.replay.town import replay_settings
from market.tariffs.files import read_tariff

CALENDAR = SlotCalendar(zone=ZoneInfo("UTC"), slot_s=3_600)
DAY = date(2026, 6, 1)
SETTINGS = {kind: replay_settings(CALENDAR, kind) for kind in ("sharing", "peer-to-peer")}
TARIFF = """
name: Smalltown
source: Made up.
currency: EUR
time_zone: UTC
valid_from: 2026-01-01
vat_percent: 20
feed_in: [{cents_per_kwh: 6.0007}]
charges:
  - {name: Energy, part: energy, energy_from: utility, cents_per_kwh: 28.1234}
  - {name: Energy, part: energy, energy_from: utility, cents_per_kwh: 7, hours: "12:00-14:00"}
  - {name: Local grid, part: grid, energy_from: neighbours, cents_per_kwh: 3}
"""
"""Sharing does not pay in two hours."""
TOWNS = {
    "sizes": st.lists(st.integers(1, 12), min_size=1, max_size=4),
    "most_wh": st.sampled_from([3, 2_000, 900_000]),
    "seed": st.integers(0, 10**6),
}


@pytest.fixture(scope="module")
def tariff(tmp_path_factory):
    file = tmp_path_factory.mktemp("tariff") / "tariff.yaml"
    file.write_text(TARIFF)
    return read_tariff(file)


def period_of(tariff, kind, plan_nano_per_wh=()):
    return planned_period(tariff, SETTINGS[kind], DAY, np.array(plan_nano_per_wh, dtype=np.int64))


def price_bounds(tariff):
    prices = tariff.prices(CALENDAR.slots_of(DAY))
    return prices.feed_in, prices.utility - prices.neighbours


def assert_same_bills(areas, terms, energy, periods):
    paid_nano = np.zeros_like(energy.metered_wh) + energy.firm.paid_nano
    together = itemise_homes(terms.for_block(slice(None), slice(None)), energy, paid_nano)
    for name, period in zip(areas.sizes, periods, strict=True):
        rows = areas.rows(name)
        own = map_arrays(lambda values, rows=rows: values[rows], energy)
        alone = itemise_homes(period_terms(period, sum_up_arrays(period, own)), own, paid_nano[rows])
        for item in fields(alone):
            found = np.broadcast_to(getattr(together, item.name), paid_nano.shape)[rows]
            assert (found == getattr(alone, item.name)).all(), item.name


@settings(max_examples=60, deadline=None)
@given(**TOWNS)
def test_sharing_gives_the_bills_of_the_contract(tariff, sizes, most_wh, seed):
    chance = np.random.default_rng(seed)
    areas = Areas({str(number): size for number, size in enumerate(sizes)})
    metered_wh = chance.integers(-most_wh, most_wh, (sum(sizes), 24))
    plans = np.where(chance.random((len(areas), 24)) < 0.5, *price_bounds(tariff))
    terms = sharing_terms(areas, period_of(tariff, "sharing"), plans, metered_wh)
    periods = [period_of(tariff, "sharing", plan) for plan in plans]
    assert_same_bills(areas, terms, HomeSlot(metered_wh), periods)


def balanced_trades_wh(chance, areas, most_wh):
    """Return one slot's trades, in which each area buys as much as it sells."""
    wishes_wh = chance.integers(-most_wh, most_wh, len(areas.of_home))
    volumes_wh = np.minimum(areas.sums(wishes_wh.clip(0)), areas.sums((-wishes_wh).clip(0)))
    traded_wh = np.zeros_like(wishes_wh)
    for side in (1, -1):
        homes = side * wishes_wh > 0
        traded_wh[homes] = side * ration(side * wishes_wh[homes], areas.of_home[homes], volumes_wh)
    return traded_wh


@settings(max_examples=60, deadline=None)
@given(**TOWNS)
def test_trades_give_the_bills_of_the_contract(tariff, sizes, most_wh, seed):
    chance = np.random.default_rng(seed)
    areas = Areas({str(number): size for number, size in enumerate(sizes)})
    lowest, highest = price_bounds(tariff)
    traded_wh = np.column_stack([balanced_trades_wh(chance, areas, most_wh) for _ in range(24)])
    traded_wh *= highest > lowest
    metered_wh = traded_wh + chance.integers(-most_wh, most_wh, traded_wh.shape) // 2
    levels = chance.uniform(-0.1, 1.1, (len(areas), 24)).clip(0, 1)
    book_nano_per_wh = (lowest + levels * (highest - lowest)).astype(np.int64)
    period = period_of(tariff, "peer-to-peer")
    terms = trading_terms(areas, period, book_nano_per_wh, metered_wh, traded_wh)
    energy = HomeSlot(metered_wh, Trade(traded_wh, traded_wh * book_nano_per_wh[areas.of_home]))
    assert_same_bills(areas, terms, energy, [period] * len(areas))
