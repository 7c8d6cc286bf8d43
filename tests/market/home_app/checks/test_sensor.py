"""The billed energy against the home's own sensor."""

from datetime import timedelta
from types import SimpleNamespace

import pytest
from msgspec.structs import replace

from market.agents.pairing import SettledDay
from market.home_app.checks.sensor import compare, disagreements, sensor_fault
from market.home_app.store import HANDED_OVER, HomeStore
from market.households.household import Household
from market.households.readings import Reading, Source
from market.meter_files.curves.quality import Quality
from tests.market.service.town import FIRST, start_s

BILLED_WH = [500] * 8 + [-1_000] * 8 + [1_000] * 8
FACTS = SimpleNamespace(slot_s=3_600)


def scaled(factor, offset_wh=0):
    return Reading(net_wh=[round(wh * factor) + offset_wh for wh in BILLED_WH])


def with_gap(reading, gap):
    quality = [Quality.MISSING if hour in gap else Quality.ESTIMATED for hour in range(24)]
    net_wh = [0 if hour in gap else wh for hour, wh in enumerate(reading.net_wh)]
    return Reading(net_wh=net_wh, quality=quality)


@pytest.mark.parametrize(
    "own",
    [
        scaled(1.05, 30),
        scaled(0.95, -30),
        with_gap(scaled(1), range(6, 20)),
        with_gap(scaled(3), range(5, 24)),
        Reading(net_wh=BILLED_WH[:12]),
        Reading(net_wh=[BILLED_WH[0], *BILLED_WH[:-1]]),
    ],
    ids=["too high", "too low", "a gap", "five hours seen", "stopped at noon", "an hour late"],
)
def test_a_sensors_usual_error_and_its_gaps_raise_no_alarm(own):
    assert compare(BILLED_WH, own, 3_600) is None


@pytest.mark.parametrize(
    "own",
    [
        scaled(0.5),
        scaled(1.3),
        with_gap(scaled(0.5), range(6, 16)),
        Reading(net_wh=[max(wh, 0) for wh in BILLED_WH]),
    ],
    ids=["half", "a third more", "half beside a gap", "no export"],
)
def test_other_energy_than_the_sensors_is_found(own):
    assert compare(BILLED_WH, own, 3_600) is not None


def test_a_sensor_that_knows_only_whole_hours_agrees_with_quarter_hours():
    assert compare([900, -700, 900, -700] * 24, Reading(net_wh=[100] * 96), 900) is None


def bills(days):
    rows = {"metered_wh": BILLED_WH, "total_nano": [0] * 24, "rebate_nano": [0] * 24}
    dates = [FIRST + timedelta(days=more) for more in range(days)]
    return [SettledDay(day=day, mark="1/0", start_s=start_s(day), tariff_nano=0, **rows) for day in dates]


@pytest.fixture
def store(tmp_path):
    """A store whose sensor has seen half of the first two days' billed energy."""
    store = HomeStore(tmp_path / "home.db", Household(home="ann", meter="AT1"))
    for bill in bills(2):
        store.put_readings(bill.start_s, {"ann": scaled(0.5)}, source=Source.LIVE)
    return store


def test_the_fault_has_both_energies_and_says_what_to_tell_the_utility(store):
    fault = str(sensor_fault(disagreements(store, bills(2), FACTS), "AT1"))
    assert "2024-06-03" in fault
    assert "billed for 12.0 kWh drawn and 8.0 kWh fed in" in fault
    assert "measured 6.0 kWh drawn and 4.0 kWh fed in. They also differ on 2024-06-02." in fault
    assert "ask whether the readings of AT1 are estimated or belong to another home" in fault


def test_the_fault_ends_after_a_week_of_further_bills(store):
    assert list(disagreements(store, bills(8), FACTS)) == [bills(2)[1].day]
    assert disagreements(store, bills(9), FACTS) == {}


def test_readings_that_the_utility_has_handed_over_are_not_compared(store):
    store.put_note(HANDED_OVER, bills(2)[1].start_s)
    assert disagreements(store, bills(2), FACTS) == {}


def test_days_before_the_home_has_joined_are_not_compared(store):
    store.known = replace(store.known, since=FIRST + timedelta(days=2))
    assert disagreements(store, bills(2), FACTS) == {}
