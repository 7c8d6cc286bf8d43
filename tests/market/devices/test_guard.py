import traceback
from datetime import UTC, datetime

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st
from msgspec.structs import replace

from market.agents.ports import DeviceError, SetPoints, Telemetry
from market.agents.wording import as_english
from market.devices.guard import PAUSE_S, Guard
from market.devices.links import MANUAL_OVERRIDE_S, DeviceFaults, DeviceTraits
from market.devices.record import DeviceRecord
from market.households.cooling import Cooling
from market.households.devices import CarWish, HeatPump
from market.households.household import Household
from tests.market.devices.support import BERLIN, EVENING_S, HOUSEHOLD

QUIET = Telemetry(
    at_s=0, grid_w=400, battery_w=0, stored_wh=5_000, car_w=0, car_is_plugged_in=True, indoor_c=21
)


class Link:
    """Reports what a test sets, and keeps what it is sent; None stands for a release."""

    def __init__(self, **readings):
        self.now, self.sent, self.fault = replace(QUIET, **readings), [], None

    def read(self, at_s):
        if self.fault:
            raise self.fault
        return replace(self.now, at_s=at_s)

    def apply(self, set_points):
        self.sent.append(set_points)

    def release(self):
        self.sent.append(None)

    def close(self):
        self.sent.append("closed")


def guarded(link, **options):
    return Guard(link, HOUSEHOLD, zone=BERLIN, **options)


def tick(guard, after_s=0, lasts_s=180, **wanted):
    guard.read(EVENING_S + after_s)
    guard.apply(SetPoints(until_s=EVENING_S + after_s + lasts_s, **wanted))
    return guard.status.set_points


ANYTHING = st.none() | st.floats() | st.floats(-12_000, 12_000)


@settings(max_examples=300, deadline=None)
@given(
    ANYTHING, ANYTHING, ANYTHING, st.integers(-10, 10**6), st.floats(0, 10_000), st.floats(-10_000, 10_000)
)
def test_no_set_point_breaks_a_limit_until_it_expires(
    battery_w, car_w, heat_pump_c, lasts_s, stored_wh, rest_w
):
    link = Link(grid_w=rest_w, sun_w=max(-rest_w, 0), stored_wh=stored_wh)
    tick(guarded(link, car_wh=20_000), 0, lasts_s, battery_w=battery_w, car_w=car_w, heat_pump_c=heat_pump_c)
    for sent in filter(None, link.sent):
        battery_w, car_w, lasts_s = sent.battery_w or 0, sent.car_w or 0, sent.until_s - EVENING_S
        assert 0 < lasts_s <= 180
        assert abs(battery_w) <= 5_000
        assert min(stored_wh, 2_000) - 1e-6 <= stored_wh + battery_w * lasts_s / 3_600 <= 10_000 + 1e-6
        assert 0 <= car_w <= 7_400
        assert abs(rest_w + car_w + battery_w) <= 11_000 + 1e-6
        assert sent.heat_pump_c is None or 20 <= sent.heat_pump_c <= 22


def test_set_points_within_the_limits_pass_unchanged():
    wanted = {"battery_w": -1_234.0, "car_w": 2_500.0, "heat_pump_c": 21.3}
    assert tick(guarded(Link()), **wanted) == SetPoints(until_s=EVENING_S + 180, **wanted)


@pytest.mark.parametrize(
    ("day", "leaves"),
    [(2, (3, 3, 7)), (6, (3, 7, 10)), (28, (3, 29, 10))],
    ids=["weekday", "weekend", "clock change"],
)
def test_a_car_that_is_never_asked_to_charge_is_ready_just_in_time(day, leaves):
    link, taken_wh, began_s = Link(), 0.0, None
    guard, leaves_s = guarded(link), int(datetime(2026, *leaves, tzinfo=BERLIN).timestamp())
    for at_s in range(int(datetime(2026, 3, day, 23, tzinfo=BERLIN).timestamp()), leaves_s, 60):
        is_normal = tick(guard, at_s - EVENING_S, car_w=0) is None
        link.now = replace(link.now, car_w=7_400 * is_normal, grid_w=400 + 7_400 * is_normal)
        taken_wh += link.now.car_w / 60
        began_s = began_s or (at_s if is_normal else None)
    assert 20_000 <= taken_wh < 21_000
    assert leaves_s - began_s < 3 * 3_600


@pytest.mark.parametrize(
    ("wish", "after_h", "car_w"),
    [
        (None, 11, None),
        (CarWish(until_s=EVENING_S + 20 * 3_600, need_wh=5_000), 11, 0),
        (CarWish(until_s=EVENING_S + 3_600, need_wh=7_000), 0, None),
        (CarWish(until_s=EVENING_S + 3_600, need_wh=3_000), 0, 0),
        (CarWish(until_s=EVENING_S + 3_600, need_wh=3_000, at_once=True), 0, None),
    ],
)
def test_a_wish_moves_the_time_at_which_the_car_must_be_ready(wish, after_h, car_w):
    guard = guarded(Link())
    guard.household = replace(HOUSEHOLD, car_wish=wish)
    assert tick(guard, 3_600 * after_h, car_w=0, battery_w=0).car_w == car_w


def test_a_car_that_was_long_unseen_may_be_empty_again():
    guard = guarded(Link(), car_wh=20_000)
    assert tick(guard, 10 * 3_600, car_w=0).car_w == 0
    assert tick(guard, 11 * 3_600, car_w=0) is None


def test_a_level_that_is_stuck_does_not_empty_the_battery():
    guard = guarded(Link(battery_w=-4_000, grid_w=-3_600))
    for minute in range(16):
        tick(guard, 60 * minute, battery_w=-4_000)
    with pytest.raises(DeviceError, match="level stays at 5,000 Wh although energy flows"):
        guard.read(EVENING_S + 960)


def test_the_battery_leaves_room_for_a_car_in_normal_mode():
    assert tick(guarded(Link()), battery_w=5_000).battery_w == 3_000


def test_devices_start_and_stop_in_normal_mode():
    guard = guarded(link := Link())
    sent = tick(guard, battery_w=1_000)
    guard.close()
    assert link.sent == [None, sent, None, "closed"]


def test_set_points_expire_although_nobody_says_so():
    guard = guarded(link := Link())
    tick(guard, lasts_s=86_400, battery_w=1_000)
    guard.read(EVENING_S + 179)
    assert link.sent[-1] is not None
    guard.read(EVENING_S + 180)
    assert link.sent[-1] is None
    assert guard.status.set_points is None


@pytest.mark.parametrize("stored_wh", [float("inf"), 1e300])
def test_a_level_has_a_bound_also_in_a_home_without_a_battery(stored_wh):
    home = replace(HOUSEHOLD, battery=None)
    assert Guard(Link(), home, zone=BERLIN).read(EVENING_S).stored_wh == 5_000
    with pytest.raises(DeviceError, match="the battery's level reads"):
        Guard(Link(stored_wh=stored_wh), home, zone=BERLIN).read(EVENING_S)


def test_only_changes_and_renewals_are_sent():
    guard = guarded(link := Link())
    for step, power_w in enumerate([1_000, 1_020, 990, 1_010, 1_000, 1_100]):
        tick(guard, 30 * step, battery_w=power_w)
    assert [(each.battery_w, each.until_s - EVENING_S) for each in link.sent[1:]] == [
        (1_000, 180),
        (1_000, 270),
        (1_100, 330),
    ]


@pytest.mark.parametrize(
    ("reading", "sentence"),
    [
        ({"grid_w": 1_200_000}, "grid power reads 1,200,000 W, .* looks like W given as kW"),
        ({"grid_w": float("nan")}, "grid power reads nan"),
        ({"sun_w": -3_000}, "solar power reads -3,000 W, .* sign"),
        ({"battery_w": 9_000}, "battery power reads 9,000 W"),
        ({"stored_wh": 0}, "level jumped from 5,000 Wh to 0 Wh within 60 s"),
        ({"indoor_c": 70}, "the indoor temperature reads 70 °C"),
    ],
)
def test_an_implausible_reading_is_named_and_nothing_is_steered_by_it(reading, sentence):
    guard = guarded(link := Link())
    tick(guard, battery_w=1_000)
    link.now = replace(link.now, **reading)
    with pytest.raises(DeviceError, match=sentence) as refusal:
        guard.read(EVENING_S + 60)
    guard.apply(SetPoints(until_s=EVENING_S + 200, battery_w=1_000))
    assert link.sent[-1] is None
    assert as_english(guard.status.notes) == (str(refusal.value),)
    link.now = QUIET
    assert tick(guard, 120, battery_w=1_000).battery_w == 1_000
    assert guard.status.notes == ()


@pytest.mark.parametrize(
    ("reading", "sentence", "minutes"),
    [
        ({"grid_w": 1.2}, "look like kW given as W", 15),
        ({"grid_w": -2_000}, "the readings do not add up", 3),
    ],
)
def test_a_contradiction_counts_once_it_has_lasted(reading, sentence, minutes):
    guard = guarded(link := Link(**reading))
    for minute in range(minutes):
        assert tick(guard, 60 * minute, battery_w=0)
    with pytest.raises(DeviceError, match=sentence):
        guard.read(EVENING_S + 60 * minutes)
    assert link.sent[-1] is None


def test_a_meter_without_devices_may_feed_in_for_long():
    guard = Guard(Link(grid_w=-2_000), Household(home="transformer", meter=""), zone=BERLIN)
    assert [guard.read(EVENING_S + 60 * minute).grid_w for minute in range(10)] == [-2_000] * 10


def test_a_battery_that_runs_the_wrong_way_is_not_tried_again_at_once():
    guard = guarded(link := Link(battery_w=-1_000))
    for minute in range(5):
        assert tick(guard, 60 * minute, battery_w=1_000)
    assert guard.read(EVENING_S + 300).left_out == ("battery",)
    assert link.sent[-1] is None
    assert tick(guard, 299 + PAUSE_S, battery_w=1_000) is None
    assert "with 1.0 kW, it discharges with 1.0 kW; check the signs" in as_english(guard.status.notes)[0]
    assert tick(guard, 300 + PAUSE_S, battery_w=1_000)


def test_a_device_without_a_reading_stays_in_normal_mode():
    link = Link(stored_wh=None, car_is_plugged_in=None, indoor_c=None)
    assert tick(guarded(link), battery_w=1_000, car_w=0, heat_pump_c=21) is None


def test_a_device_that_was_changed_by_hand_is_left_alone_for_two_hours():
    guard = guarded(link := Link())
    tick(guard, battery_w=1_000, heat_pump_c=21)
    link.now = replace(QUIET, by_hand=("battery",))
    assert tick(guard, 60, battery_w=1_000, heat_pump_c=21).battery_w is None
    link.now = QUIET
    assert tick(guard, 59 + MANUAL_OVERRIDE_S, battery_w=1_000, heat_pump_c=21).battery_w is None
    assert tick(guard, 60 + MANUAL_OVERRIDE_S, battery_w=1_000).battery_w == 1_000


def test_a_clock_that_goes_back_is_named():
    guard = guarded(link := Link())
    tick(guard, battery_w=1_000)
    with pytest.raises(DeviceError, match="the clock went back by 60 minutes"):
        guard.read(EVENING_S - 3_600)
    assert link.sent[-1] is None
    assert tick(guard, -3_540, battery_w=1_000)


def test_a_bug_in_a_link_releases_the_devices_and_its_text_stays_secret():
    guard = guarded(link := Link())
    tick(guard, battery_w=1_000)
    link.fault = ValueError("password hunter2")
    with pytest.raises(DeviceError, match=r"failed with ValueError in .*test_guard, line") as refusal:
        guard.read(EVENING_S + 60)
    assert link.sent[-1] is None
    assert "hunter2" not in "".join(traceback.format_exception(refusal.value))


def test_a_release_that_fails_is_owed_until_it_succeeds():
    guard = guarded(link := Link())
    tick(guard, battery_w=1_000)
    link.release = lambda: link.sent.index("away")
    with pytest.raises(DeviceError):
        guard.release()
    del link.release
    guard.read(EVENING_S + 10)
    assert link.sent[-1] is None


def test_a_dry_run_shows_what_the_limits_allow_and_sends_nothing():
    guard = Guard(link := Link(), HOUSEHOLD, zone=UTC, dry_run=True)
    tick(guard, battery_w=-9_000, heat_pump_c=30)
    assert str(guard.status) == "Would discharge the battery with 5.0 kW, heat to 22.0 °C"
    guard.close()
    assert link.sent == ["closed"]


@pytest.mark.parametrize(
    ("grid_w", "heat_pump_w", "target_c"), [(400, 0, 22), (10_500, 0, 20), (10_500, 3_000, 22)]
)
def test_a_heat_pump_heats_ahead_only_if_the_connection_has_room(grid_w, heat_pump_w, target_c):
    link = Link(grid_w=grid_w, heat_pump_w=heat_pump_w)
    assert tick(guarded(link), heat_pump_c=22).heat_pump_c == target_c


def with_pump(link, record=None, **settings):
    return Guard(link, replace(HOUSEHOLD, heat_pump=HeatPump(**settings)), zone=BERLIN, record=record)


def targets_c(guard, wanted_c):
    """Ask for a target each minute, and return those in force."""
    points = [tick(guard, 60 * minute, heat_pump_c=each) for minute, each in enumerate(wanted_c)]
    return [each and each.heat_pump_c for each in points]


@pytest.mark.parametrize(
    ("cooling", "grid_w", "wanted_c", "target_c"),
    [
        ({}, 400, 23, None),
        *(({"cooling": Cooling()}, *each) for each in ((400, 5, 22), (400, 40, 26), (10_000, 23, 26))),
    ],
)
def test_cooling_keeps_its_own_band_and_the_connection_and_must_be_turned_on(
    cooling, grid_w, wanted_c, target_c
):
    guard = with_pump(Link(is_cooling=True, grid_w=grid_w), **cooling)
    assert targets_c(guard, [wanted_c] * 11)[-1] == target_c


def test_a_compressor_runs_and_rests_for_its_minimum_times_whatever_the_plan_asks():
    guard = with_pump(Link(is_cooling=True), cooling=Cooling())
    in_force = targets_c(guard, [22] * 6 + [26] * 11 + [22] * 6)
    assert in_force == [None] * 5 + [22] * 11 + [26] * 6 + [22]


def test_a_run_that_the_thermostat_has_begun_is_not_cut_short_but_a_release_never_waits():
    link = Link(heat_pump_w=0)
    guard = with_pump(link, min_run_minutes=10)
    targets_c(guard, [22] * 20)
    link.now = replace(link.now, grid_w=2_400, heat_pump_w=2_000)
    assert tick(guard, 1_200, heat_pump_c=20).heat_pump_c == 22
    assert tick(guard, 1_260) is None


@pytest.mark.parametrize(("checked", "target_c"), [("heat_pump", None), ("cooling", 23)])
def test_a_passed_check_of_the_heating_does_not_count_for_cooling(tmp_path, checked, target_c):
    record = DeviceRecord(tmp_path)
    record.note_check(checked, DeviceTraits(), has_passed=True)
    assert targets_c(with_pump(Link(is_cooling=True), record, cooling=Cooling()), [23] * 6)[-1] == target_c


def refuse_battery(*_):
    raise DeviceFaults({"battery": "the inverter is offline"})


def test_a_release_that_one_device_refuses_raises_an_error_that_names_the_device():
    guard = guarded(link := Link())
    tick(guard, battery_w=1_000)
    link.release = refuse_battery
    with pytest.raises(DeviceFaults) as refusal:
        guard.release()
    assert as_english(refusal.value.reasons) == {"battery": "the inverter is offline"}


def test_no_check_starts_in_a_dry_run():
    with pytest.raises(DeviceError, match="no check can start"), guarded(Link(), dry_run=True).checking():
        pass


def test_a_device_is_tried_out_only_during_a_check():
    guard = guarded(link := Link())
    with pytest.raises(DeviceError, match="the agent has stopped"):
        guard.try_out("battery", 1_000, EVENING_S)
    assert link.sent == []


@pytest.mark.parametrize(("after_s", "read_after_s"), [(30, 30), (-30, 0)])
def test_a_check_never_reads_at_an_earlier_time_than_the_agent(after_s, read_after_s):
    guard = guarded(Link())
    guard.read(EVENING_S)
    with guard.checking():
        now, _ = guard.try_out(None, None, EVENING_S + after_s)
    assert now.at_s == EVENING_S + read_after_s


def test_a_check_fails_if_the_device_refuses_its_set_point():
    guard = guarded(link := Link())
    link.apply = refuse_battery
    with guard.checking(), pytest.raises(DeviceError, match="the inverter is offline"):
        guard.try_out("battery", 1_000, EVENING_S)


def test_an_inverters_standby_power_is_not_negative_sunshine():
    assert guarded(Link(sun_w=-20)).read(EVENING_S).sun_w == 0


@pytest.mark.parametrize(("age_s", "battery_w"), [(0, -4_000), (60, -3_000), (500, -2_000)])
def test_a_discharge_allows_for_the_age_of_the_level_up_to_the_time_between_readings(age_s, battery_w):
    """200 Wh can be taken above the reserve, within the set point's 180 s and up to 120 s before it."""
    guard = guarded(Link(stored_wh=2_200, ages_s={"stored_wh": age_s}))
    assert tick(guard, battery_w=-5_000).battery_w == battery_w


@pytest.mark.parametrize(("has_timeout", "battery_w"), [(True, -5_000), (False, -1_500)])
def test_on_a_fast_clock_a_discharge_allows_for_an_outage_of_at_most_five_timeouts(has_timeout, battery_w):
    """3,000 Wh can be taken above the reserve, within 180 s and five timeouts of 1,200 s."""
    link = Link()
    link.traits = lambda: {"battery": DeviceTraits(has_timeout=has_timeout)}
    guard = guarded(link, pace=20, timeout_s=60)
    assert tick(guard, battery_w=-5_000).battery_w == battery_w


@pytest.mark.parametrize(
    ("first_w", "second_w", "charged_wh"), [(1_200, 6_000, 20), (6_000, 1_200, 20), (-60, 0, 0)]
)
def test_a_car_is_credited_with_the_lower_of_two_readings(first_w, second_w, charged_wh):
    guard = guarded(link := Link())
    for after_s, car_w in ((0, first_w), (60, second_w)):
        link.now = replace(link.now, car_w=car_w, grid_w=400 + car_w)
        guard.read(EVENING_S + after_s)
    assert guard._car_wh == charged_wh


@pytest.mark.parametrize(
    ("dry_run", "reason"), [(True, "nothing is started in a dry run"), (False, "cannot start appliances")]
)
def test_an_appliance_is_not_started_in_a_dry_run_or_by_a_link_that_cannot(dry_run, reason):
    with pytest.raises(DeviceError, match=reason):
        guarded(Link(), dry_run=dry_run).start(appliance=None)
