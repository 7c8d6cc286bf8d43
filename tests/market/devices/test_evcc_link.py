"""The link to evcc behind the guard, against a stand-in; it has not met a running evcc."""

from datetime import UTC

import pytest
from msgspec.structs import replace

from market.agents.agent import Agent
from market.agents.main_loop import step
from market.agents.ports import DeviceError, SetPoints
from market.agents.wording import as_english
from market.commands.home.evcc_setup import with_evcc
from market.devices.evcc_link import FROZEN_S, Evcc, EvccDevices
from market.devices.links import DeviceFaults, LinkDown
from market.devices.opening import open_devices
from market.devices.settings import DevicesSettings, EvccSettings
from market.home_app.settings import HomeError, HomeSettings, read_settings, settings_text
from market.households.devices import HomeCar
from market.households.household import HomeBattery, Household
from tests.market.agents.support import at, ledger, store_of  # noqa: F401 - a fixture
from tests.market.devices.evcc_stand_in import running_evcc

BATTERY = HomeBattery(capacity_kwh=10, power_kw=4, modes_only=True)
HOME = Household(home="anna", meter="1", battery=BATTERY)
PAIRED = HomeSettings(portal="https://energy.example.org")
START_S = 1_772_474_400


@pytest.fixture
def site():
    with running_evcc() as site:
        yield site


@pytest.fixture
def link(site, tmp_path):
    return EvccDevices(Evcc(EvccSettings(url=site.url), tmp_path), lambda: HOME)


@pytest.fixture
def start_agent(site, tmp_path):
    settings = DevicesSettings(link="evcc", evcc=EvccSettings(url=site.url))
    return lambda: open_devices(settings, HOME, folder=tmp_path, zone=UTC)


@pytest.fixture
def devices(start_agent):
    return start_agent()


def steer(devices, site, battery_w, *, ticks):
    for _ in range(ticks):
        seen = devices.read(START_S + site.now_s)
        devices.apply(SetPoints(until_s=seen.at_s + 180, battery_w=battery_w))
        site.home_w += 1
        site.wait(20)
    return seen


def test_readings_have_our_signs_and_units(site, link):
    site.pv_w = 5_600
    site.wait(30)
    seen = link.read(0)
    assert (seen.grid_w, seen.sun_w, seen.battery_w, seen.load_w) == (-1_000, 5_600, 4_000, 600)
    assert seen.stored_wh == pytest.approx(5_000 + 4_000 * 30 / 3_600)


def test_a_mode_lasts_beyond_evccs_minute_and_reaches_the_inverter_once(site, devices):
    assert steer(devices, site, 4_000, ticks=30).battery_w == 4_000
    held = steer(devices, site, 0, ticks=30)
    assert (held.battery_w, held.budgeted) == (0, ("battery",))
    assert steer(devices, site, -2_000, ticks=5).grid_w == 0
    assert site.inverter_writes == ["charge", "hold", "normal"]


async def test_an_agent_buys_through_evcc_before_the_dear_hours(site, devices, ledger):  # noqa: F811
    home = replace(HOME, home="ann")
    agent, site.soc = Agent(home, ledger, store_of(home), devices), 0.0
    site.wait(30)
    for at_s in range(at(15), at(16.2), 30):
        await step([agent], at_s)
        assert not agent.faults
        site.home_w = 500 + at_s % 7
        site.wait(30)
    assert 25 < site.soc < 33  # five hours of 500 Wh, and a margin for an evening with more use
    assert (site.inverter_writes.count("charge"), site.mode) == (1, "normal")
    assert len(site.inverter_writes) <= 3


def test_a_stopped_agent_releases_at_once_and_a_killed_ones_mode_lapses(site, devices):
    steer(devices, site, 0, ticks=3)
    site.wait(90)
    assert site.inverter_writes == ["hold", "normal"]
    steer(devices, site, 0, ticks=3)
    devices.close()
    assert (site.mode, site.external) == ("hold", "unknown")


@pytest.mark.parametrize("gap_s", [45, 65, 130])
def test_the_mode_of_an_agent_that_follows_a_killed_one_lapses_too(site, start_agent, gap_s):
    steer(start_agent(), site, 4_000, ticks=4)
    site.wait(gap_s - 20)
    steer(start_agent(), site, 4_000, ticks=6)
    assert site.mode == "charge"
    site.wait(90)
    assert site.mode == "normal"


def test_a_new_agent_ends_an_earlier_ones_mode_that_does_not_lapse(site, start_agent):
    steer(start_agent(), site, 4_000, ticks=4)
    site.wait(45)
    site.answer("POST", "/api/batterymode/charge")  # as a request that crosses the watchdog's end does
    site.wait(300)
    assert site.mode == "charge"
    assert steer(start_agent(), site, None, ticks=2).by_hand == ()
    assert site.mode == "normal"


def test_a_mode_that_evcc_has_chosen_itself_only_delays_ours(site, devices):
    site.own_mode = "hold"
    site.wait(30)
    steer(devices, site, 4_000, ticks=30)
    assert site.inverter_writes == ["hold", "charge"]
    assert devices.status.notes == ()


def test_an_expired_set_point_is_not_repeated(site, link):
    link.apply(SetPoints(until_s=40, battery_w=0))
    link.read(40)
    assert site.external == "unknown"


def test_another_programs_mode_is_left_alone(site, devices):
    steer(devices, site, 0, ticks=2)
    site.answer("POST", "/api/batterymode/holdcharge")
    assert steer(devices, site, 0, ticks=2).by_hand == ("battery",)
    devices.close()
    assert site.external == "holdcharge"


def test_a_battery_without_control_is_named_although_evcc_answers_200(site, link):
    site.is_controllable = False
    with pytest.raises(DeviceFaults, match="evcc cannot control the battery"):
        link.apply(SetPoints(until_s=180, battery_w=0))
    site.wait(30)
    assert "cannot control" in as_english(link.read(30).faults)["battery"]


def test_readings_that_evcc_only_keeps_are_not_believed(site, link):
    site.has_soc, site.pv_w = False, 5_000
    site.wait(30)
    seen = link.read(0)
    assert seen.stored_wh is None
    assert "no state of charge" in as_english(seen.notes)[0]
    with pytest.raises(DeviceError, match="grid power stays at -400 W"):
        link.read(FROZEN_S + 1)


@pytest.mark.parametrize(
    ("answer", "sentence"),
    [
        ((502, ""), "HTTP status 502"),
        ((302, ""), "HTTP status 302"),
        ((200, "<html>"), "does not answer /api/state as evcc"),
        ((200, {"result": {"loadpoints": [], "gridPower": 1}}), "evcc's version"),
        ((200, {"loadpoints": [], "grid": {"power": 1}, "battery": [{"power": 1}]}), "update evcc"),
        ((200, {"loadpoints": [], "grid": None, "battery": None}), "give it a grid meter"),
    ],
)
def test_a_wrong_answer_is_named(site, link, answer, sentence):
    site.instead = answer
    with pytest.raises(LinkDown, match=sentence):
        link.read(0)


def test_an_evcc_that_has_stopped_is_named(tmp_path):
    with running_evcc() as site:
        api = Evcc(EvccSettings(url=site.url), tmp_path)
    with pytest.raises(LinkDown, match="cannot be reached"):
        api.state()


def test_set_up_takes_the_capacity_from_evcc_and_writes_settings_that_read_back(site, tmp_path):
    before = replace(PAIRED, car=HomeCar(), tick_s=60)
    found = with_evcc(before, tmp_path, site.url, {"battery.power_kw": "4"}, may_ask=False)
    assert (found.battery, found.car, found.tick_s) == (BATTERY, None, 30)
    file, text = tmp_path / "home.toml", settings_text(found)
    file.write_text(text)
    assert read_settings(file) == found
    for old, new, sentence in [
        ("modes_only", "# modes_only", "add modes_only = true"),
        ("tick_s = 30", "tick_s = 60", "write 30 or less"),
    ]:
        file.write_text(text.replace(old, new))
        with pytest.raises(HomeError, match=sentence):
            read_settings(file)


@pytest.mark.parametrize(
    ("path", "given", "sentence"),
    [
        ("", {}, "add --set battery.power_kw=VALUE"),
        ("", {"battery.power_kw": "0.000001"}, "--set battery.power_kw: .* from 0.01 to 100"),
        ("", {"battery.power_kw": "4,5"}, "--set battery.power_kw: .* with a point"),
        ("", {"grid": "sensor.grid"}, "--set grid: is unknown with --evcc"),
        ("/api", {}, "--evcc: has more than scheme, host and port"),
    ],
)
def test_set_up_guesses_nothing(site, tmp_path, path, given, sentence):
    with pytest.raises(HomeError, match=sentence):
        with_evcc(PAIRED, tmp_path, site.url + path, given, may_ask=False)


def test_the_set_up_writes_whether_evcc_has_a_solar_meter(site, tmp_path):
    given = {"battery.power_kw": "4"}
    assert with_evcc(PAIRED, tmp_path, site.url, given, may_ask=False).devices.has_sun is True
    site.published["pv"] = []
    assert with_evcc(PAIRED, tmp_path, site.url, given, may_ask=False).devices.has_sun is False


def lose(table, key, how):
    if how == "absent":
        del table[key]
    else:
        table[key] = {"null": None, "zero": 0}[how]


@pytest.mark.parametrize(
    ("how", "is_restarted"),
    [("absent", False), ("absent", True), ("null", False), ("null", True), ("zero", False)],
)
def test_a_solar_power_that_ends_in_full_sunshine_is_unknown(site, start_agent, how, is_restarted):
    site.home_w, site.pv_w = 2_000, 1_400
    site.wait(30)
    devices = start_agent()
    assert devices.read(START_S).load_w == 2_000
    lose(site.published, "pvPower", how)
    seen = (start_agent() if is_restarted else devices).read(START_S + 30)
    assert seen.unavailable == ("sun_w",)
    assert as_english(seen.notes) == ("evcc reports no solar power, so your use is unknown; see its log",)


@pytest.mark.parametrize("how", ["absent", "null", "zero"])
def test_a_solar_power_that_has_faded_is_zero_until_the_home_has_a_surplus(site, devices, how):
    site.pv_w = 40
    site.wait(30)
    devices.read(START_S)
    lose(site.published, "pvPower", how)
    assert devices.read(START_S + 30).is_load_known
    site.published["grid"]["power"] = -2_000
    assert not devices.read(START_S + 60).is_load_known


@pytest.mark.parametrize("how", ["absent", "null"])
@pytest.mark.parametrize(("key", "field"), [("power", "battery_w"), ("soc", "stored_wh")])
def test_a_battery_value_that_evcc_lacks_is_unknown(site, devices, how, key, field):
    lose(site.published["battery"], key, how)
    seen = devices.read(START_S)
    assert seen.unavailable == (field,)
    assert getattr(seen, field) is None


@pytest.mark.parametrize("how", ["absent", "null"])
def test_nothing_is_read_without_evccs_grid_power(site, devices, how):
    lose(site.published["grid"], "power", how)
    with pytest.raises(LinkDown, match="reports no grid power"):
        devices.read(START_S)
