"""Releases, the reserve and the check while entities show saved or frozen states, on a simulated clock."""

from functools import partial
from pathlib import Path

import pytest

from market.agents.wording import as_english
from market.devices.check import check_devices
from tests.market.devices.simulated_makes import GRID, RESERVE_WH, GoE, SimulatedHome, Sonnen, Sungrow

PACKAGE_OF_0_3_0 = (Path(__file__).parent / "package_of_0_3_0.yaml").read_text()
EMS, COMMAND, POWER = Sungrow.table["entities"].values()
READINGS = (GRID, "sensor.sg_power", "sensor.sg_level")


@pytest.fixture
def home_with(tmp_path, monkeypatch):
    return partial(SimulatedHome, folder=tmp_path, monkeypatch=monkeypatch)


def steering(home, wanted_w, seconds=60):
    home.live(20)
    home.start_agent()
    home.steer(wanted_w, seconds)
    assert home.make.power_w == wanted_w
    return home


def cut_the_power(home):
    home.kill_agent()
    home.server.kill()
    home.live(60)
    home.server.start(stale_s=15)


def test_the_automation_releases_after_a_power_cut_although_the_saved_states_are_normal(home_with):
    cut_the_power(home := steering(home_with(Sungrow()), -3_000))
    home.live(5)
    assert not home.make.is_forced
    home.live(600)
    assert (home.make.values[POWER], len(home.make.writes)) == (0, 10)


@pytest.mark.parametrize("starts_after_s", [0, 40])
def test_a_restarted_agent_knows_its_own_discharge_under_the_package_of_0_3_0(home_with, starts_after_s):
    cut_the_power(home := steering(home_with(Sungrow(), package=PACKAGE_OF_0_3_0), -3_000))
    home.live(starts_after_s)
    assert home.make.is_forced
    home.start_agent()
    home.steer(None, 40)
    assert not home.make.is_forced
    assert "by hand" not in str(as_english(home.guard.status.notes))


def test_a_home_that_passed_with_0_3_0_steers_on_and_is_told_of_the_new_package(home_with, tmp_path):
    (tmp_path / "devices.json").write_text('{"checked":{"battery":"sungrow:507de4"},"writes":{}}')
    (tmp_path / "first-values.json").write_text('{"battery":{"values":{},"is_written":false}}')
    home = steering(home_with(Sungrow(), package=PACKAGE_OF_0_3_0, has_passed=False), 2_000)
    [note] = as_english(home.guard.status.notes)
    assert note.startswith("the automation that releases the battery is outdated; install")
    home.kill_agent()
    home.live(200)
    assert not home.make.is_forced


@pytest.mark.parametrize("wanted_w", [-2_000, 0])
@pytest.mark.parametrize("is_restarted", [False, True])
def test_a_select_that_always_shows_normal_is_restored(home_with, wanted_w, is_restarted):
    home = home_with(Sonnen())
    home.server.freeze("select.sonnen_mode")
    steering(home, wanted_w).kill_agent()
    if is_restarted:
        home.start_agent()
    home.steer(None, 20 if is_restarted else 180)
    assert not home.make.is_forced


def test_a_select_that_always_shows_normal_fails_the_check(home_with):
    home = home_with(Sonnen(), has_passed=False)
    assert check_devices(home.start_agent(), now_s=home.time, stop=home).has_passed
    home.server.freeze("select.sonnen_mode")
    report = check_devices(home.guard, now_s=home.time, stop=home)
    assert report.steps[0].verdict == "failed"
    assert home.guard.status.unchecked == ("battery",)
    assert "select.sonnen_mode was set to manual, and shows timeofuse" in as_english(report.steps[0].detail)
    assert not home.make.is_forced


@pytest.mark.parametrize(("make", "verdict"), [(Sungrow, "passed"), (Sonnen, "skipped")])
def test_in_a_quiet_home_only_a_read_back_confirms_the_hold(home_with, make, verdict):
    home = home_with(make())
    home.make.load_w = 150
    report = check_devices(home.start_agent(), now_s=home.time, stop=home)
    assert (report.steps[1].action, report.steps[1].verdict) == ("hold", verdict)
    assert home.guard.status.unchecked == ()


@pytest.mark.parametrize("has_agent", [False, True])
def test_a_lost_release_is_repeated_while_the_meter_shows_the_discharge(home_with, has_agent):
    home = home_with(Sonnen())
    home.server.freeze("select.sonnen_mode")
    steering(home, -2_000).make.is_deaf = True
    if has_agent:
        home.server.run_automations = False
        home.steer(None, 500)
        assert "the release of the battery is not confirmed" in str(as_english(home.guard.status.notes))
    else:
        home.kill_agent()
        home.live(500)
    home.make.is_deaf = False
    home.live(600)
    assert not home.make.is_forced
    home.live(900)
    home.make.writes.clear()
    home.live(7_200)
    assert home.make.writes == []
    assert not has_agent or "not confirmed" not in str(as_english(home.guard.status.notes))


def test_a_select_that_falls_back_to_normal_leaves_no_battery_forced(home_with):
    home = steering(home_with(Sonnen()), -2_000)
    home.server.frozen["select.sonnen_mode"] = "timeofuse"
    home.live(20)
    assert not home.make.is_forced


def test_a_mode_that_arrives_just_after_the_automations_release_is_released_too(home_with, monkeypatch):
    home = steering(home_with(Sonnen()), -2_000)
    home.steer(-1_000, 60)
    home.server.run_automations = False  # the test decides when its release arrives
    home.server.kill()
    home.server.start(stale_s=0)
    on_the_way = []

    def overtaken_by_the_automation(entity_id, value):
        on_the_way.append((entity_id, value))
        home.make.values["select.sonnen_mode"] = "timeofuse"

    with monkeypatch.context() as slow:
        slow.setattr(home.make, "take", overtaken_by_the_automation)
        home.steer(2_000, 20)
    assert ("select.sonnen_mode", "manual") in on_the_way
    for write in on_the_way:
        home.make.take(*write)
    home.steer(None, 600)
    assert not home.make.is_forced
    assert "by hand" not in str(as_english(home.guard.status.notes))


@pytest.mark.parametrize(
    "by_hand",
    [
        {POWER: 3_000, COMMAND: "Forced charge", EMS: "Forced mode"},
        {POWER: 500, COMMAND: "Forced discharge", EMS: "Forced mode"},
        {EMS: "External EMS"},
    ],
)
def test_a_restarted_agent_leaves_what_a_person_has_set_meanwhile(home_with, by_hand):
    home = steering(home_with(Sungrow()), -3_000)
    home.kill_agent()
    home.live(600)
    home.make.values |= by_hand
    home.make.writes.clear()
    home.start_agent()
    home.steer(0, 900)
    assert home.make.writes == []
    assert "the battery was changed by hand, and is left alone" in as_english(home.guard.status.notes)


def test_a_person_may_choose_our_own_values_once_the_release_is_read_back(home_with):
    home = steering(home_with(Sungrow()), -3_000)
    ours = {each: home.make.values[each] for each in (EMS, COMMAND, POWER)}
    home.steer(None, 20)
    home.make.values |= ours
    home.live(600)
    assert home.make.power_w == -3_000


def test_the_automation_leaves_a_mode_that_we_never_write(home_with):
    home = home_with(Sungrow())
    home.make.values[EMS] = "VPP"
    home.live(20)
    cut_the_power(home)
    home.live(600)
    assert home.make.values[EMS] == "VPP"


def test_a_dry_run_does_not_release_what_an_earlier_agent_has_left(home_with):
    cut_the_power(home := steering(home_with(Sungrow(), package=PACKAGE_OF_0_3_0), -3_000))
    home.make.writes.clear()
    home.start_agent(dry_run=True)
    home.steer(0, 300)
    assert home.make.writes == []


@pytest.mark.parametrize("frozen", [READINGS, READINGS[2:]], ids=["all readings", "the level"])
@pytest.mark.parametrize("ends", [None, "close", "kill"])
def test_the_reserve_holds_when_readings_freeze_during_a_discharge(home_with, frozen, ends):
    home = home_with(Sungrow())
    home.make.stored_wh, home.make.load_w = 2_500, 100
    home.make.measure()
    home.start_agent()
    home.steer(-4_600, 60)
    home.server.freeze(*frozen)
    forced_wh = []
    for minute in range(90):
        home.live(60)
        if (home.make.forced_w or 0) < 0:
            forced_wh.append(home.make.stored_wh)
        if ends and minute % 10 == 9:
            if ends == "close":
                home.guard.close()
            home.start_agent()
    assert RESERVE_WH <= min(forced_wh) < 2_400


def test_a_discharge_waits_while_frozen_readings_may_hide_the_homes_own_use(home_with):
    home = home_with(Sungrow())
    home.make.stored_wh, home.make.load_w = 3_000, 100
    home.make.measure()
    home.start_agent()
    home.live(20)
    home.server.freeze(*READINGS)
    home.make.load_w = 2_000
    home.live(1_800)
    home.steer(-4_600, 60)
    assert home.make.stored_wh < RESERVE_WH
    assert home.make.is_forced is False
    home.make.stored_wh = 3_500
    home.server.frozen.clear()
    home.live(40)
    assert home.make.forced_w < -4_000


def test_a_level_that_does_not_fall_is_named(home_with):
    home = home_with(Sungrow())
    home.server.freeze("sensor.sg_level")
    steering(home, -3_000, 420)
    assert "level does not fall" in as_english(home.guard.status.notes)[0]


def test_a_pause_that_the_charger_drops_is_written_again_but_not_for_ever(home_with):
    home = steering(home_with(GoE()), 0, 300)
    home.server.freeze("select.goe_frc")  # by HTTP, the integration reads it once an hour
    for _ in range(2):
        home.make.take("select.goe_frc", "0")
        home.live(300)
        assert (home.make.power_w, home.guard.status.notes) == (0, ())
    home.make.take("select.goe_frc", "0")
    home.live(300)
    assert home.make.power_w == 11_040
    assert "the car does not follow" in as_english(home.guard.status.notes)[0]
