from itertools import pairwise

import pytest
from msgspec.structs import replace

from market.agents.agent import Agent
from market.agents.ports import DeviceError, SetPoints
from market.agents.store import MemoryStore
from market.agents.wording import as_english
from market.devices.back_off import PAUSE_S
from market.devices.links import DeviceFaults, DeviceTraits
from market.devices.record import DeviceRecord
from tests.market.devices.shapes import EVENING_S, HOUSEHOLD, Shaped


@pytest.mark.parametrize(
    ("shape", "wanted", "status", "device"),
    [
        (
            {"battery": lambda told: told and -5_000},
            {"battery_w": -800},
            "Discharge the battery with 0.8 kW (but it discharges with 5.0 kW)",
            "battery",
        ),
        (
            {"battery": lambda told: None},
            {"battery_w": 0},
            "Hold the battery (but it discharges with 0.6 kW)",
            "battery",
        ),
        (
            {"battery": lambda told: None},
            {"battery_w": -2_000},
            "Discharge the battery with 2.0 kW (but it discharges with 0.6 kW)",
            "battery",
        ),
        (
            {"car": lambda told: None if told is None else max(told, 4_140), "is_plugged_in": True},
            {"car_w": 0},
            "Pause the car (but it charges with 4.1 kW)",
            "car",
        ),
        (
            {"car": lambda told: None if told is None else 0, "is_plugged_in": True},
            {"car_w": 2_000},
            "Charge the car with 2.0 kW (but it draws nothing)",
            "car",
        ),
    ],
    ids=["SolarEdge", "Sungrow holds", "Sungrow discharges", "go-e", "OCPP"],
)
def test_a_device_that_does_not_follow_is_shown_released_and_named_while_others_go_on(
    shape, wanted, status, device
):
    home = Shaped(**shape)
    statuses = home.steer(guard := home.guarded(), 300, heat_pump_c=21, **wanted)
    assert f"{status}, heat to 21.0 °C" in map(str, statuses)
    assert str(guard.status) == "Heat to 21.0 °C"
    [note] = as_english(guard.status.notes)
    assert note.startswith(f"the {device} does not follow")
    assert home.told(device) is None
    assert guard.read(home.at_s).left_out == (device,)
    assert [each for each in home.writes if each[1] == "heat_pump"] == [(EVENING_S, "heat_pump", 21)]


def test_a_power_below_the_chargers_minimum_is_a_pause_and_no_fault():
    home = Shaped(is_plugged_in=True, described={"car": DeviceTraits(min_w=4_140)})
    home.car = lambda told: told and told * (told >= 4_140)
    statuses = home.steer(home.guarded(), 900, car_w=1_700)
    assert {(str(each), as_english(each.notes)) for each in statuses} == {("Pause the car", ())}


def test_a_device_that_is_left_out_is_in_no_plan_or_promise():
    home = Shaped(battery=lambda told: None)
    home.steer(guard := home.guarded(), 300, battery_w=0)
    agent = Agent(HOUSEHOLD, None, MemoryStore(), guard)
    agent.telemetry = guard.read(home.at_s)
    with_margin = replace(HOUSEHOLD.heat_pump, low_c=20.5, high_c=21.5)
    assert agent.answering() == replace(HOUSEHOLD, battery=None, heat_pump=with_margin)


@pytest.mark.parametrize(("lag_s", "poll_s"), [(0, 1), (240, 1), (30, 300)])
def test_a_slow_device_with_old_readings_follows_changing_set_points(lag_s, poll_s):
    home = Shaped(lag_s=lag_s, poll_s=poll_s, stored_wh=6_000)
    home.described = {"battery": DeviceTraits(delay_s=lag_s, reading_s=poll_s)}
    guard = home.guarded()
    for seconds, power_w in [(600, 3_000), (40, -3_000), (600, 0), (20, 1_000), (600, -2_000)]:
        assert {(each.notes, *each.measured_w) for each in home.steer(guard, seconds, battery_w=power_w)} == {
            ((),)
        }


def test_a_device_that_is_slower_than_its_delay_does_not_follow():
    home = Shaped(lag_s=400)
    assert home.steer(home.guarded(), 300, battery_w=3_000)[-1].notes


@pytest.mark.parametrize(
    ("shape", "wanted"),
    [
        ({"stored_wh": 9_300, "battery": lambda told: 100}, {"battery_w": 3_000}),
        ({"stored_wh": 2_800, "battery": lambda told: 0}, {"battery_w": -2_000}),
        ({"battery": lambda told: 2_000}, {"battery_w": 3_000}),
        ({"is_plugged_in": True, "car": lambda told: 0}, {"car_w": 7_000}),
        ({"is_plugged_in": True, "car": lambda told: 2_300}, {"car_w": 7_000}),
        (
            {
                "sun_w": 3_000,
                "battery": lambda told: None,
                "described": {"battery": DeviceTraits(has_power=False)},
            },
            {"battery_w": 0},
        ),
    ],
    ids=["full", "empty", "cold", "full car", "one phase", "modes only in the sun"],
)
def test_a_device_with_a_good_reason_is_not_blamed(shape, wanted):
    home = Shaped(**shape)
    assert not any(each.notes for each in home.steer(home.guarded(), 900, **wanted))


def test_a_thermostat_that_refuses_costs_the_inverter_no_write_and_is_tried_ever_more_seldom():
    home = Shaped(refuses={"heat_pump": "climate.living_room refuses 22"})
    home.steer(guard := home.guarded(), 4 * 3_600, battery_w=0, heat_pump_c=22)
    assert [each for each in home.writes if each[1] == "battery"] == [(EVENING_S, "battery", 0)]
    tries_s = [at_s for at_s, device, value in home.writes if device == "heat_pump" and value]
    assert [later - earlier for earlier, later in pairwise(tries_s)] == [PAUSE_S * n for n in (1, 2, 4, 8)]
    assert as_english(guard.status.notes) == (
        "climate.living_room refuses 22 (the heat pump is left out for now)",
    )


def test_a_link_that_fails_at_each_write_without_naming_a_device_backs_off():
    home = Shaped()
    guard, write = home.guarded(), home.apply

    def fail(set_points):
        write(set_points)
        if set_points.battery_w is not None:
            raise DeviceError("refused")

    home.apply = fail
    while home.at_s < EVENING_S + 3_600:
        try:
            home.steer(guard, 20, battery_w=0)
        except DeviceError:
            home.wait(20)
    assert 6 < len(home.writes) <= 20
    assert as_english(guard.status.notes) == ("refused",)


def test_a_release_that_a_device_refuses_is_owed_but_not_repeated_at_each_tick():
    home, tries_s = Shaped(), []
    home.steer(guard := home.guarded(), 20, battery_w=0)

    def refuse():
        tries_s.append(home.at_s)
        raise DeviceFaults({"battery": "no answer"})

    home.release = refuse
    with pytest.raises(DeviceError, match="no answer"):
        guard.release()
    home.steer(guard, PAUSE_S - 20)
    assert len(tries_s) == 1
    assert guard.is_released is False
    del home.release
    home.steer(guard, 60)
    assert home.told("battery") is None
    assert guard.is_released is True


def test_nothing_is_steered_by_an_old_reading_of_the_meter():
    home = Shaped(poll_s=900, sun_w=100, described={"battery": DeviceTraits(reading_s=900)})
    statuses = home.steer(home.guarded(), 700, heat_pump_c=21)
    assert statuses[0].set_points
    assert statuses[-1].set_points is None
    assert home.told("heat_pump") is None
    assert "has not been reported for over 10 minutes" in as_english(statuses[-1].notes)[0]


def test_a_device_that_is_only_read_is_left_out_without_a_warning(tmp_path):
    home = Shaped(described={"battery": DeviceTraits(is_steered=False)})
    home.steer(guard := home.guarded(record=DeviceRecord(tmp_path)), 60, battery_w=0)
    assert home.writes == []
    assert guard.status.notes == ()
    assert guard.read(home.at_s).left_out == ("battery",)
    assert "battery" not in guard.status.unchecked


@pytest.mark.parametrize("steered_s", range(1_200, 3_700, 600))
def test_the_reserve_outlasts_an_outage_where_the_battery_has_no_timeout(steered_s):
    home = Shaped(described={"battery": DeviceTraits(has_timeout=False)})
    home.steer(home.guarded(), steered_s, battery_w=-5_000)
    assert home.told("battery") < 0
    home.wait(900)
    assert home.stored_wh >= 2_000


def test_restarts_do_not_renew_the_budget_and_it_never_refuses_a_release(tmp_path):
    home = Shaped(described={"battery": DeviceTraits(writes_per_day=40)})
    for _ in range(20):
        guard = home.guarded(record=DeviceRecord(tmp_path))
        for power_w in (3_000, -3_000):
            home.steer(guard, 20, battery_w=power_w)
        guard.close()
        assert home.told("battery") is None
    assert 8 <= len(home.writes) <= 10


def test_the_reserve_goes_before_an_empty_budget():
    home = Shaped(described={"battery": DeviceTraits(writes_per_day=4)})
    home.steer(home.guarded(), 3_600, battery_w=-5_000)
    assert home.told("battery") == 0
    assert 2_000 <= home.stored_wh < 2_100


def test_renewals_that_reach_the_device_count_as_writes():
    home = Shaped(described={"battery": DeviceTraits(writes_per_day=40, renewal_is_write=True)})
    statuses = home.steer(home.guarded(), 1_800, battery_w=1_000)
    assert 8 <= len({each.set_points for each in statuses} - {None}) <= 10
    assert statuses[0].set_points == SetPoints(until_s=EVENING_S + 180, battery_w=1_000)
    assert home.told("battery") is None
