"""Batteries of generated homes, steered by their agents, against their inverters' self-consumption mode."""

from datetime import UTC

import numpy as np
import pytest
from msgspec.structs import replace

from market.agents.agent import Agent
from market.agents.control.risk import levels_at_mean_value
from market.agents.ledger import StandaloneLedger
from market.agents.main_loop import close_slots, live_through, observe, plan_slot
from market.agents.simulated import SimulatedDevices, Surroundings
from market.agents.store import MemoryStore
from market.home_app.alone.tariff import OwnTariff, PricePeriod
from market.households.household import HomeBattery, Household
from market.local_time import SlotCalendar

MONDAY_S, HISTORY_DAYS, DAYS = 1_717_372_800, 5, 8
STARTS = range(MONDAY_S, MONDAY_S + (HISTORY_DAYS + DAYS) * 86_400, 3_600)
STEERED = STARTS[24 * HISTORY_DAYS :]
HOME = Household(home="home", meter="1", battery=HomeBattery(capacity_kwh=10, power_kw=5, reserve_share=0.1))
FIXED = OwnTariff(time_zone="UTC", cents_per_kwh=32, feed_in_cents_per_kwh=8)


def generated(seed, roof_kw, use_kwh, *, dullest=0.1):
    """Return days whose use and sun vary as much as a real home's."""
    chance, hours, days = np.random.default_rng(seed), np.arange(24), HISTORY_DAYS + DAYS
    shape = 1 + 2.5 * (hours >= 17) * (hours < 22) + (hours >= 6) * (hours < 9)
    load = shape / shape.sum() * chance.lognormal(0, 0.3, (days, 1)) * chance.gamma(3, 1 / 3, (days, 24))
    clear = 0.8 * np.maximum(np.sin(np.pi * (hours - 5.5) / 13), 0) ** 2
    sun = clear * (dullest + (1 - dullest) * chance.beta(1.5, 0.8, (days, 1)))
    return Surroundings(
        STARTS, UTC, *((1_000 * each).round().ravel() for each in (use_kwh * load, roof_kw * sun))
    )


STREET = [generated(seed, *sizes) for seed, sizes in enumerate([(0, 12), (3, 6), (3, 18), (10, 6), (10, 18)])]


def gains_eur(own, street, home=HOME):
    """Return by how much each home pays less with its agent, with wear and with what is left at the end."""
    tariff, homes = own.as_tariff(), [replace(home, home=f"home{at}") for at in range(len(street))]
    ledger, store = StandaloneLedger(SlotCalendar(UTC, 3_600), tariff), MemoryStore(homes)
    steered, alone = ([SimulatedDevices(home, each, at_s=MONDAY_S) for each in street] for _ in range(2))
    agents = [Agent(each, ledger, store, devices) for each, devices in zip(homes, steered, strict=True)]
    prices, cents = tariff.prices(STARTS), np.zeros((2, len(street)))
    left = prices.utility.min() / 1e7
    observe(agents, MONDAY_S)
    for start_s, buy, sell in zip(STARTS, prices.utility / 1e7, prices.feed_in / 1e7, strict=True):
        for way, all_devices in enumerate((steered, alone)):
            before_wh = np.array([each.read(start_s).stored_wh for each in all_devices])
            if way == 0:
                if start_s in STEERED:
                    plan_slot(agents, start_s, are_shown=False)
                live_through(agents, start_s)
                close_slots(agents, start_s + 3_600)
            rise_wh = np.array([each.read(start_s + 3_600).stored_wh for each in all_devices]) - before_wh
            meter_wh = np.array([each.counted_wh for each in all_devices])
            cents[way] += (
                meter_wh * np.where(meter_wh > 0, buy, sell) + np.abs(rise_wh) / 1_000 - rise_wh * left
            )
    assert not any(each.faults for each in agents)
    return (cents[1] - cents[0]) / 100


def with_period(hours, cents):
    return replace(FIXED, periods=(PricePeriod(hours=hours, cents_per_kwh=cents),))


@pytest.mark.parametrize("modes_only", [False, True])
def test_under_a_fixed_price_a_battery_does_what_its_inverter_would(modes_only):
    home = replace(HOME, battery=replace(HOME.battery, modes_only=modes_only))
    assert gains_eur(FIXED, STREET, home) == pytest.approx(0, abs=0.03)


@pytest.mark.parametrize("own", [with_period("00:00-05:00", 26), with_period("10:00-15:00", 25)])
def test_a_small_discount_tempts_no_home_into_a_loss(own):
    assert gains_eur(own, STREET).min() > -0.1


def test_cheap_nights_pay_for_homes_that_lack_sun_and_cost_the_others_nothing():
    gains = gains_eur(with_period("00:00-05:00", 15), STREET)
    most_eur = DAYS * 9 * (0.95 * 0.31 - 0.16 / 0.95)
    assert gains[0] > 0.7 * most_eur
    assert gains[2] > 2
    assert gains.min() > -0.2


def test_under_an_export_limit_the_battery_keeps_room_for_the_sun_that_would_be_curtailed():
    street = [generated(1, 10, 14, dullest=0.9), generated(2, 10, 14), generated(3, 3, 14)]
    sunny, changeable, small = gains_eur(FIXED, street, replace(HOME, export_limit_kw=5))
    assert sunny > DAYS * 3 * 0.08
    assert changeable > 0
    assert small == pytest.approx(0, abs=0.03)


def test_a_home_that_may_export_nothing_stores_all_its_sun():
    assert gains_eur(FIXED, STREET[3:], replace(HOME, export_limit_kw=0)) == pytest.approx(0, abs=0.03)


def test_a_kwh_is_bought_up_to_the_level_at_which_its_mean_value_is_its_price():
    # A stored kWh is worth 30 cents while the day needs it, and else 10. Four days need 2, 4, 6 and 8 kWh.
    edges, levels_wh = np.array([[0.1, 0.3]]), np.array([[[2_000], [8_000], [4_000], [6_000]]])
    found_wh = levels_at_mean_value(np.array([[0.14, 0.19, 0.24, 0.29]]), edges, levels_wh)
    assert found_wh[:, 0].tolist() == [8_000, 6_000, 4_000, 2_000]
