import json
import threading

import pytest
from msgspec.structs import replace
from structlog.testing import capture_logs

from market.agents.ports import DeviceError, SetPoints
from market.agents.wording import as_english
from market.devices.check import DeviceCheck, check_devices
from market.devices.links import SET_POINT_OF, DeviceTraits
from market.devices.record import DeviceRecord
from tests.market.devices.rig import eventually
from tests.market.devices.shapes import HOUSEHOLD, Shaped

BY_PROFILE = {"battery": DeviceTraits(profile="solaredge", digest="1")}
BATTERY_ALONE = replace(HOUSEHOLD, car=None, heat_pump=None)


def checked(home, folder, household=HOUSEHOLD, **options):
    guard = home.guarded(household, record=DeviceRecord(folder))
    report = check_devices(guard, now_s=lambda: home.at_s, stop=home, **options)
    assert [home.told(each) for each in SET_POINT_OF] == [None] * 3
    return report


def faults(report):
    return [(each.device, each.action, each.verdict, each.reason) for each in report.steps if each.reason]


@pytest.mark.parametrize(("lag_s", "poll_s"), [(0, 1), (50, 100)])
def test_devices_that_obey_pass_with_what_the_meter_saw(tmp_path, lag_s, poll_s):
    told = []
    report = checked(Shaped(is_plugged_in=True, lag_s=lag_s, poll_s=poll_s), tmp_path, tell=told.append)
    assert (report.has_passed, report.passed) == (True, ("battery", "car", "heat_pump"))
    assert [(each.action, each.measured_w, each.meter_change_w) for each in report.steps] == [
        ("charge", 2_000, 7_000),
        ("hold", 0, -2_000),
        ("discharge", -2_000, -2_000),
        ("release", None, None),
        ("pause", 0, -11_000),
        ("charge", 5_500, 5_500),
        ("release", None, None),
        ("heat", None, None),
        ("release", None, None),
    ]
    assert [each.doing for each in told if each.doing] == [
        (each.device, each.action) for each in report.steps
    ]


@pytest.mark.parametrize(
    ("shape", "fault"),
    [
        (
            {"battery": lambda told: -5_000 if told and told < 0 else told},
            ("battery", "discharge", "failed", "power"),
        ),
        ({"battery": lambda told: None}, ("battery", "charge", "failed", "power")),
        ({"battery": lambda told: told or None}, ("battery", "hold", "failed", "power")),
        (
            {"car": lambda told: None if told is None else max(told, 4_140)},
            ("car", "pause", "failed", "power"),
        ),
        ({"car": lambda told: None if told is None else 0}, ("car", "charge", "failed", "power")),
        ({"refuses": {"heat_pump": "refused"}}, ("heat_pump", "heat", "failed", "error")),
        ({"stored_wh": 2_100}, ("battery", "charge", "skipped", "level")),
        ({"is_plugged_in": False}, ("car", "pause", "skipped", "not_charging")),
    ],
)
def test_a_device_that_fails_or_cannot_be_tried_has_not_passed_and_the_others_have(tmp_path, shape, fault):
    report = checked(Shaped(**{"is_plugged_in": True} | shape), tmp_path)
    assert faults(report) == [fault]
    assert (report.has_passed, set(report.passed)) == (False, SET_POINT_OF.keys() - {fault[0]})


def test_a_charge_limit_that_stays_at_zero_after_the_release_is_found(tmp_path):
    home = Shaped(sun_w=4_000)
    home.battery = lambda told: 0 if told is None and home.writes else told
    assert faults(checked(home, tmp_path, BATTERY_ALONE)) == [("battery", "release", "failed", "not_normal")]


def test_a_sensor_that_only_repeats_the_set_point_is_found_by_the_meter(tmp_path):
    home = Shaped()
    read = home.read
    home.read = lambda at_s: replace(read(at_s), grid_w=3_000)
    assert faults(checked(home, tmp_path, BATTERY_ALONE))[0] == ("battery", "charge", "failed", "meter")


@pytest.mark.parametrize(("usual_c", "verdict"), [(21, "passed"), (22, "passed"), (None, "skipped")])
def test_a_heat_pump_passes_only_if_it_shows_a_target_other_than_its_usual_one(tmp_path, usual_c, verdict):
    home = Shaped()
    home.read_back = lambda device, is_release: "none" if usual_c in (None, home.told(device)) else "shown"
    report = checked(home, tmp_path, replace(HOUSEHOLD, battery=None, car=None))
    assert [each.verdict for each in report.steps] == [verdict, verdict]


def test_a_battery_with_modes_only_is_not_asked_to_discharge(tmp_path):
    household = replace(BATTERY_ALONE, battery=replace(HOUSEHOLD.battery, modes_only=True))
    report = checked(Shaped(battery=lambda told: told and 2_200), tmp_path, household)
    assert report.has_passed is True
    assert [each.action for each in report.steps] == ["charge", "hold", "release"]


def test_a_profile_steers_only_while_its_set_up_has_passed_and_others_are_only_advised(tmp_path):
    def status(home):
        return home.steer(home.guarded(record=DeviceRecord(tmp_path)), 20, battery_w=0, heat_pump_c=21)[0]

    before = status(Shaped(described=BY_PROFILE))
    assert (str(before), before.unchecked) == ("Heat to 21.0 °C", ("battery", "car", "heat_pump"))
    assert as_english(before.notes) == (
        "the battery is not steered until it has passed `wattloom home check`",
    )
    checked(Shaped(described=BY_PROFILE), tmp_path)
    checked(Shaped(described=BY_PROFILE, stored_wh=9_900), tmp_path)
    after = status(Shaped(described=BY_PROFILE))
    assert (after.set_points.battery_w, as_english(after.notes), after.unchecked) == (0, (), ("car",))
    changed = {"battery": replace(BY_PROFILE["battery"], digest="2")}
    assert status(Shaped(described=changed)).set_points.battery_w is None
    checked(Shaped(described=BY_PROFILE, battery=lambda told: None), tmp_path)
    assert status(Shaped(described=BY_PROFILE)).set_points.battery_w is None


def test_the_report_to_share_has_no_private_data(tmp_path):
    home = Shaped(
        load_w=637, refuses={"heat_pump": "climate.annas_room at http://cellar.example.org refuses"}
    )
    home.described = {"battery": DeviceTraits(profile="annas-cellar.yaml", digest="feed")}
    report = checked(home, tmp_path)
    assert "annas_room" in str(report.steps[-1])
    shared = report.shareable()
    assert [each for each in ("anna", "example", "637", "feed", str(home.at_s)[:6]) if each in shared] == []
    assert json.loads(shared)["steps"][0]["measured_w"] == 2_000


def test_a_check_does_not_tell_the_family_to_run_a_check(tmp_path):
    with capture_logs() as logged:
        assert checked(Shaped(described=BY_PROFILE), tmp_path, BATTERY_ALONE).has_passed
    assert logged == []


def test_a_dry_run_starts_no_check():
    home = Shaped()
    with pytest.raises(DeviceError, match="dry run"):
        check_devices(home.guarded(dry_run=True))
    assert home.writes == []


def test_a_page_starts_follows_and_stops_a_check_while_the_agent_steers_nothing(tmp_path):
    home = Shaped(battery=lambda told: None, described=BY_PROFILE)
    guard = home.guarded(record=DeviceRecord(tmp_path))
    check = DeviceCheck(guard, lambda: home.at_s)
    check.start()
    check.start()
    eventually(lambda: home.told("battery"))
    assert check.report.doing == ("battery", "charge")
    assert [each.name for each in threading.enumerate()].count("check") == 1
    assert guard.read(home.at_s).left_out == ("battery", "car", "heat_pump")
    guard.apply(SetPoints(until_s=home.at_s + 60, heat_pump_c=21))
    guard.release()
    assert [each[1:] for each in home.writes] == [("battery", 2_000)]
    check.cancel()
    assert home.told("battery") is None
    assert check.report.is_running is False
    assert check.report.passed == ()
    assert {each.reason for each in check.report.steps} == {"stopped"}
