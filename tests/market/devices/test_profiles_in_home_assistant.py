"""Each profile from set-up to release, in the real Home Assistant with entities in the makers' shapes."""

import json
import shutil
from contextlib import ExitStack, closing
from pathlib import Path

import msgspec
import pytest
import yaml

from market.agents.pairing import HomeEquipment
from market.agents.ports import DeviceError, SetPoints
from market.agents.wording import as_english
from market.commands.home.device_picker import pick_devices
from market.devices.home_assistant.api import HomeAssistant
from market.devices.home_assistant.discovery import survey
from market.devices.home_assistant.link import HomeAssistantDevices
from market.devices.home_assistant.profile import shipped_names, shipped_profiles
from market.devices.home_assistant.release import PACKAGE, release_package
from market.devices.home_assistant.setup import all_questions, answers_of, finish, next_question
from market.devices.home_assistant.values import shown
from market.devices.links import SET_POINT_OF
from market.devices.settings import HomeAssistantSettings
from market.households.devices import HeatPump, HomeCar
from market.households.household import HomeBattery, Household
from tests.market.devices.rig import Mosquitto, RealHomeAssistant, eventually
from tests.market.devices.support import package_problems

pytestmark = pytest.mark.long

HERE = Path(__file__).parent
SHAPES = yaml.safe_load((HERE / "shaped_entities.yaml").read_text())
SHAPES_BY_ID = {name: shape for each in SHAPES.values() for name, shape in each.items()}
FIRST = {name: shape[2] for name, shape in SHAPES_BY_ID.items() if "button" not in name}
KNOWN = HomeEquipment(
    battery=HomeBattery(capacity_kwh=10, power_kw=4.5), car=HomeCar(power_kw=11), heat_pump=HeatPump()
)
GRID = {"grid": "sensor.grid_power", "grid_positive": "import"}
NORMAL, CHARGE = "Maximize Self Consumption", "Charge from Solar Power and Grid"
DISCHARGE, OFF = "Discharge to Maximize Export", "Solar Power Only (Off)"
COMMAND, LIMIT = "select.i1_command", "number.i1_charge_limit"

OF_0_2_0 = {
    "battery": {
        "power": "sensor.b1_dc_power",
        "power_positive": "charging",
        "level": "sensor.b1_state_of_energy",
        "mode": COMMAND,
        "normal": NORMAL,
        "charge": CHARGE,
        "discharge": DISCHARGE,
        "set_point": LIMIT,
    },
    "car": {
        "power": "sensor.pulsar_power",
        "plugged_in": "binary_sensor.goe_car",
        "set_point": "number.pulsar_current",
        "normal": 16,
        "phases": 3,
        "switch": "switch.pulsar",
    },
    "heat_pump": {"thermostat": "climate.room", "normal": 21},
}
"""The settings from which release 0.2.0 wrote package_of_0_2_0.yaml."""

ASKED = {
    "huawei": {"device_id": "abc"},
    "easee": {"device_id": "abc"},
    "thermostat": {"entities.thermostat": "climate.room"},
    "sg-ready": {"entities.relay": "switch.relay", "indoor": "sensor.room"},
}
"""What cannot be found: the shapes belong to no device, and some profiles to no integration."""

SET_POINTS = {"battery": (2_050, -800, 0), "car": (7_000, 2_000), "heat_pump": (22,)}
WRITES = yaml.safe_load(f"""
solaredge-modbus-multi:
  - [[{LIMIT}, 2050], [{COMMAND}, {CHARGE}]]
  - [[number.i1_discharge_limit, 800], [{COMMAND}, {DISCHARGE}]]
  - [[{COMMAND}, {OFF}]]
solaredge:
  - [[number.se_charge_limit, 2050], [select.se_command, charge_from_solar_and_grid]]
  - [[number.se_discharge_limit, 800], [select.se_command, discharge_to_maximize_export]]
  - [[select.se_command, solar_only]]
huawei:
  - [[huawei_solar.forcible_charge, abc, 2050, 60]]
  - [[huawei_solar.forcible_discharge, abc, 800, 60]]
  - [[huawei_solar.forcible_charge, abc, 0, 60]]
sungrow:
  - [[number.sg_forced_power, 2000], [select.sg_command, Forced charge], [select.sg_ems, Forced mode]]
  - [[number.sg_forced_power, 800], [select.sg_command, Forced discharge]]
  - [[select.sg_command, Stop (default)]]
fronius:
  - [[switch.gen24_grid, "on"], [number.gen24_charge, 20], [number.gen24_discharge, -20],
     [switch.gen24_charge, "on"], [switch.gen24_discharge, "on"]]
  - [[number.gen24_charge, 100], [number.gen24_discharge, 8], [number.gen24_charge, -8]]
  - [[number.gen24_discharge, 100], [number.gen24_charge, 0], [number.gen24_discharge, 0]]
sonnen:
  - [[select.sonnen_mode, manual], [number.sonnen_charge, 2000]]
  - [[number.sonnen_discharge, 800]]
  - [[number.sonnen_discharge, 0], [number.sonnen_charge, 0]]
solax:
  - [[number.solax_active_power, 2000], [number.solax_duration, 1200],
     [select.solax_control, Enabled Battery Control], [button.solax_trigger, pressed]]
  - [[number.solax_active_power, -800], [button.solax_trigger, pressed]]
  - [[number.solax_active_power, 0], [button.solax_trigger, pressed]]
goodwe:
  - [[select.goodwe_mode, eco_charge]]
  - [[select.goodwe_mode, general]]
  - [[number.goodwe_depth, 0]]
victron:
  - [[select.gx_state, keep_batteries_charged]]
  - [[select.gx_state, optimized_battery_life]]
  - [[number.gx_limit, 0]]
go-e: [[[number.goe_amp, 10]], [[select.goe_frc, "1"]]]
easee: [[[sensor.easee_limit, 10]], [[sensor.easee_limit, 0]]]
wallbox: [[[number.pulsar_current, 10]], [[switch.pulsar, "off"]]]
keba: [[[sensor.keba_current, 10], [keba.enable]], [[keba.disable]]]
ocpp: [[[number.ocpp_current, 10]], [[number.ocpp_current, 0]]]
thermostat: [[[climate.room, 22]]]
vicare: [[[climate.vicare, 22]]]
nibe: [[[climate.nibe, 22]]]
daikin: [[[climate.daikin, 22]]]
sg-ready: [[[switch.relay, "on"]]]
""")
"""What each device is sent for each of its kind's `SET_POINTS`."""

UNDOING = {
    "huawei": ["huawei_solar.stop_forcible_charge", "abc"],
    "solax": ["button.solax_trigger", "pressed"],
    "keba": ["keba.enable"],
}
"""The actions of a release that no entity shows."""


class Home:
    def __init__(self, server, folder, stack):
        self.server, self.api, self.folder, self._stack = server, server.api, folder, stack

    def set_up(self, **answers):
        link = {"url": self.server.url}
        self.settings, self.model = pick_devices(
            survey(self.api), GRID | answers, KNOWN, self.folder, link, may_ask=False
        )
        self.install(release_package(self.settings, self.folder))
        return self.open()

    def set_up_profile(self, name):
        device = shipped_profiles()[name].device
        answers = {"profile": name, **ASKED.get(name, {}), **({"phases": "3"} if device == "car" else {})}
        if "heat" in shipped_profiles()[name].modes:
            answers["first.thermostat"] = "21"
        return self.set_up(**{f"{device}.{each}": value for each, value in answers.items()})

    def set_up_as_0_2_0(self):
        self.settings = msgspec.convert({"url": self.server.url, **GRID, **OF_0_2_0}, HomeAssistantSettings)
        self.model = KNOWN
        self.install((HERE / "package_of_0_2_0.yaml").read_text())
        return self.open()

    def open(self):
        devices = {each: getattr(self.model, each) for each in SET_POINT_OF}
        household = Household(home="anna", meter="1", connection_kw=22, **devices)
        api = HomeAssistant(self.server.url, self.server.folder / "token")
        link = HomeAssistantDevices(api, self.settings, lambda: household, folder=self.folder)
        return self._stack.enter_context(closing(link))

    def install(self, package):
        (self.server.folder / "packages" / "wattloom.yaml").write_text(package)
        for kind in ("timer", "script", "automation"):
            self.api.call(f"{kind}.reload", {})

    def set(self, entity, **changes):
        self.api.call("shaped.set", {"entity": entity, **changes})

    def writes(self):
        return self.api.call("shaped.take", {}, answers=True)["service_response"]["writes"]

    def changed(self):
        """Return the entities that do not have their first value."""
        now = {each.entity_id: each for each in self.api.states() if each.entity_id in FIRST}
        values = {k: v.state if isinstance(FIRST[k], str) else shown(v) for k, v in now.items()}
        return {name: value for name, value in values.items() if value != FIRST[name]}

    def fall_silent(self, device="battery"):
        self.api.call("timer.finish", {"entity_id": f"timer.wattloom_{device}"})


@pytest.fixture(scope="module")
def server(tmp_path_factory):
    folder = tmp_path_factory.mktemp("shapes")
    broker = Mosquitto(folder / "mosquitto")
    server = RealHomeAssistant(folder / "home-assistant", broker.port)
    component = server.folder / "custom_components" / "shaped"
    component.mkdir(parents=True)
    shutil.copy(HERE / "shaped_integration.py", component / "__init__.py")
    needs = ["sensor", "binary_sensor", "number", "select", "switch", "button", "climate", "websocket_api"]
    manifest = {"domain": "shaped", "name": "Shaped", "version": "1", "dependencies": needs}
    (component / "manifest.json").write_text(json.dumps(manifest))
    with (server.folder / "configuration.yaml").open("a") as configuration:
        configuration.write(f"timer:\nscript:\nautomation: []\nshaped: {json.dumps(SHAPES)}\n")
    with ExitStack() as stack:
        for each in (broker, server):
            stack.callback(each.kill)
            each.start()
        yield server


@pytest.fixture
def home(server, tmp_path):
    with ExitStack() as stack:
        home = Home(server, tmp_path, stack)
        yield home
    home.install("{}")
    for entity_id in (each for each in FIRST if each.startswith("select.")):
        home.set(entity_id, options=SHAPES_BY_ID[entity_id][3])
    for entity_id in home.changed():
        home.set(entity_id, value=FIRST[entity_id])
    home.writes()


def steer(link, **set_points):
    now = link.read(0)
    link.apply(SetPoints(until_s=600, **set_points))
    return now


@pytest.mark.parametrize("name", shipped_names())
def test_a_profile_is_found_and_steers_and_both_releases_restore_every_entity(home, name):
    link, profile = home.set_up_profile(name), shipped_profiles()[name]
    device, field = profile.device, SET_POINT_OF[profile.device]
    assert (name in survey(home.api).profiles(device)) == bool(profile.integrations)
    assert package_problems(home.api, home.settings, home.folder) == []
    now = link.read(0)
    assert (now.notes, now.faults, now.by_hand) == ((), {}, ())
    readings = {"battery": (now.battery_w, now.stored_wh), "car": (now.car_w, now.car_is_plugged_in)}
    assert readings.get(device, now.indoor_c) == {"battery": (-600, 5_000), "car": (11_000, True)}.get(
        device, 20.4
    )

    for value, writes in zip(SET_POINTS[device], WRITES[name], strict=True):
        for _ in range(2):  # the second only renews the timer
            steer(link, **{field: value})
        assert home.writes() == writes
    link.release()
    assert home.changed() == {}
    assert name not in UNDOING or UNDOING[name] in home.writes()

    for value in SET_POINTS[device]:
        steer(link, **{field: value})
    home.writes()
    home.fall_silent(device)
    eventually(lambda: not home.changed())
    eventually(lambda: name not in UNDOING or UNDOING[name] in home.writes())


def test_the_automation_outlives_an_error_and_lifts_no_limit_in_a_forced_mode(home):
    steer(home.set_up_profile("solaredge-modbus-multi"), battery_w=-800)
    assert "continue_on_error" not in release_package(home.settings)  # which older versions do not honour
    home.writes()
    home.set(COMMAND, failures=1)
    home.fall_silent()
    eventually(lambda: not home.changed())
    assert home.writes()[:2] == [[COMMAND, NORMAL], ["number.i1_discharge_limit", 4_500]]


def test_a_release_that_fails_is_named_and_handed_to_the_automation(home):
    steer(link := home.set_up_profile("solaredge-modbus-multi"), battery_w=-800)
    home.writes()
    home.set(COMMAND, failures=1)
    with pytest.raises(DeviceError, match=COMMAND):
        link.release()
    eventually(lambda: not home.changed())
    assert home.writes()[:2] == [[COMMAND, NORMAL], ["number.i1_discharge_limit", 4_500]]


@pytest.mark.parametrize(
    ("name", "select"),
    [("sungrow", "select.sg_ems"), ("sonnen", "select.sonnen_mode")],
    ids=["saved", "frozen"],
)
def test_the_automation_and_a_new_agent_restore_a_select_that_shows_normal(home, monkeypatch, name, select):
    monkeypatch.setattr("market.devices.home_assistant.read_back.WAIT_S", 0)
    link, release = home.set_up_profile(name), [select, FIRST[select]]
    home.set(select, frozen=FIRST[select])
    steer(link, battery_w=-2_000)
    assert release not in home.writes()
    home.fall_silent()
    eventually(lambda: release in home.writes())
    home.server.stop_releases()
    home.writes()
    home.open().release()
    assert release in home.writes()


@pytest.mark.parametrize(
    ("battery_w", "import_w", "export_kw", "attempt", "goes_on"),
    [
        (600, 0, 0, 4, False),
        (3_000, 0, 2.4, 4, True),
        (-2_000, 2_600, 0, 10, True),
        (3_000, 0, 2.4, 11, False),
    ],
)
def test_the_automation_goes_on_while_the_battery_trades_with_the_grid(
    home, battery_w, import_w, export_kw, attempt, goes_on
):
    home.set_up(grid="sensor.i1_dc_power", grid_minus="sensor.grid_export", **{"battery.profile": "sungrow"})
    for name, value in {"sg_power": battery_w, "i1_dc_power": import_w, "grid_export": export_kw}.items():
        home.set(f"sensor.{name}", value=value)
    [automation] = yaml.safe_load(release_package(home.settings))["automation"]
    condition = automation["actions"][0]["repeat"]["while"].strip("{}")
    asked = {"template": f"{{{{ ({condition}) | tojson }}}}", "variables": {"repeat": {"index": attempt}}}
    home.api.call("timer.cancel", {"entity_id": "timer.wattloom_battery"})
    assert home.api._request("POST", "/api/template", bool, asked) is goes_on


def test_set_up_names_the_integration_that_a_goodwe_battery_needs(home):
    home.set("select.goodwe_mode", options=["general", "off_grid", "backup", "eco", "peak_shaving"])
    answers = GRID | {"sun": "", "battery.profile": "goodwe"}
    question = next_question(survey(home.api), answers, KNOWN, home.folder)
    assert "select.goodwe_mode has no option 'eco_charge'" in as_english(question.problem)
    assert "Install the GoodWe integration from HACS" in question.advice


def test_set_up_offers_the_solar_power_of_a_sungrow_inverter(home):
    question = next_question(survey(home.api), GRID, KNOWN, home.folder)
    assert question.name == "sun"
    assert question.default == question.choices[0].value == "sensor.sg_total_dc_power"


def test_a_thermostat_reads_back_only_a_target_that_differs_from_its_own(home):
    link = home.set_up_profile("thermostat")
    for target_c, read_back in ((21, "none"), (22, "shown")):
        steer(link, heat_pump_c=target_c)
        assert link.read_back("heat_pump", is_release=False) == read_back


def test_a_charger_whose_switch_goes_with_the_car_gets_its_current_back(home):
    steer(link := home.set_up_profile("wallbox"), car_w=7_000)
    home.set("sensor.pulsar_status", value="Ready")
    home.set("switch.pulsar", available=False)
    now = link.read(0)
    assert (now.car_is_plugged_in, now.notes) == (False, ())
    home.fall_silent("car")
    eventually(lambda: "number.pulsar_current" not in home.changed())


def test_a_mode_that_ends_without_us_takes_our_limit_along(home):
    steer(link := home.set_up_profile("solaredge-modbus-multi"), battery_w=300)
    home.set(COMMAND, value=NORMAL)
    assert link.read(0).by_hand == ("battery",)
    assert home.changed() == {}


def test_a_current_that_is_changed_by_hand_ends_our_pause_and_stays(home):
    steer(link := home.set_up_profile("go-e"), car_w=0)
    home.set("number.goe_amp", value=20)
    assert link.read(0).by_hand == ("car",)
    assert home.changed() == {"number.goe_amp": 20}
    assert home.api.state("timer.wattloom_car").state == "idle"


def test_a_command_is_repeated_before_the_device_drops_it(home, monkeypatch):
    steer(link := home.set_up_profile("solaredge-modbus-multi"), battery_w=300)
    home.writes()
    monkeypatch.setattr("market.devices.home_assistant.steering.RENEW_EARLY_S", 3_000)
    steer(link, battery_w=300)
    assert home.writes() == [[COMMAND, CHARGE]]


def test_an_inverter_outside_remote_control_is_named(home):
    link = home.set_up_profile("solaredge-modbus-multi")
    home.set("select.i1_control", value="Time of Use")
    assert (
        "select.i1_control shows Time of Use; choose Remote Control"
        in as_english(link.read(0).faults)["battery"]
    )


def test_a_slow_action_is_no_absent_server_and_no_mode_starts_before_its_power(home, monkeypatch):
    link = home.set_up_profile("solaredge-modbus-multi")
    call = HomeAssistant.call

    def impatient(api, action, data, **options):
        if data.get("entity_id") == LIMIT:
            api._connection.sock.settimeout(0.2)
        return call(api, action, data, **options)

    home.set(LIMIT, hangs=True)
    with monkeypatch.context() as patch:
        patch.setattr(HomeAssistant, "call", impatient)
        patch.setattr("market.devices.home_assistant.read_back.WAIT_S", 0)
        steer(link, battery_w=300)
    assert home.changed() == {}
    home.set(LIMIT, hangs=False)
    eventually(home.changed)
    steer(link, battery_w=300)
    assert home.writes() == [[LIMIT, 300], [COMMAND, CHARGE]]


def test_a_refusal_comes_with_the_explanation_of_home_assistant(home):
    with pytest.raises(
        DeviceError, match=r"refuses number\.set_value for number\.goe_amp: .*outside valid range"
    ):
        home.api.call("number.set_value", {"entity_id": "number.goe_amp", "value": 2})


def test_a_reading_is_as_old_as_its_last_report_even_if_its_value_stays(home, monkeypatch):
    link = home.set_up()
    monkeypatch.setattr("market.devices.home_assistant.link.FRESH_S", 0)
    link.read(0)
    home.set("sensor.grid_power")
    older_s, younger_s = home.api.ages_s(["sensor.grid_import", "sensor.grid_power"])
    cached = (
        home.api.state("sensor.grid_import").last_reported - home.api.state("sensor.grid_power").last_reported
    )
    assert older_s - younger_s > abs(cached.total_seconds())
    assert younger_s <= link.read(0).ages_s["grid_w"] <= home.api.ages_s(["sensor.grid_power"])[0]


def test_a_pair_of_sensors_and_a_battery_that_is_only_read(home):
    link = home.set_up(
        grid="sensor.grid_import",
        grid_minus="sensor.grid_export",
        **{
            "battery.profile": "read-only",
            "battery.power": "sensor.sg_power",
            "battery.power_positive": "discharging",
        },
    )
    now = steer(link, battery_w=1_000)
    assert now.grid_w == -1_500
    assert now.battery_w == -600
    assert home.model.battery is None
    assert home.writes() == []
    assert not link.traits()["battery"].is_steered


def test_set_up_asks_about_a_limit_of_0_and_about_nothing_that_the_integration_settles(home):
    home.set(LIMIT, value=0)
    found, answers = survey(home.api), GRID | {"sun": "", "battery.profile": "solaredge-modbus-multi"}
    question = next_question(found, answers, KNOWN, home.folder)
    assert (question.name, question.default, question.is_optional) == (
        "battery.first.charge_limit",
        None,
        False,
    )
    assert "Remote Control" in question.advice
    assert all_questions(found, answers, KNOWN, home.folder)[-1].name == question.name
    assert (
        next_question(found, answers | {question.name: "5000"}, KNOWN, home.folder).name
        == "battery.capacity_kwh"
    )


@pytest.mark.parametrize(
    "answers",
    [
        {"sun": "sensor.i1_dc_power", "car.profile": "easee", "car.phases": "2", "car.device_id": "abc"},
        {
            "battery.profile": "read-only",
            "battery.power": "sensor.sg_power",
            "battery.power_positive": "charging",
        },
        {
            "heat_pump.thermostat": "climate.room",
            "heat_pump.normal": "21",
            "grid_minus": "sensor.grid_export",
        },
    ],
)
def test_a_form_that_begins_with_the_earlier_answers_gives_the_same_settings(home, answers):
    home.set_up(**answers)
    found = survey(home.api)
    form = {
        each.name: each.default or ""
        for each in all_questions(found, answers_of(home.settings), KNOWN, home.folder)
    }
    assert finish(found, form, KNOWN, home.folder, {"url": home.settings.url}) == (home.settings, home.model)


def test_a_family_writes_its_own_profile(home):
    (home.folder / "mine.yaml").write_text("""
title: My charger
device: car
entities:
  amperes: {domain: number}
modes:
  charge: [{set: amperes, to: $power}]
  pause: [{action: keba.disable}]
  normal: [{action: keba.enable}]
""")
    answers = {"profile": "mine.yaml", "power": "sensor.goe_power", "plugged_in": "binary_sensor.goe_car"}
    answers |= {"entities.amperes": "number.goe_amp", "phases": "3"}
    link = home.set_up(**{f"car.{name}": value for name, value in answers.items()})
    for power_w in (5_000, 0, None):
        steer(link, car_w=power_w)
    assert home.writes() == [["number.goe_amp", 7], ["keba.disable"], ["keba.enable"], ["number.goe_amp", 16]]
    assert home.model.car.least_w == pytest.approx(4_140)


def test_a_set_up_of_0_2_0_steers_on_with_a_warning_and_gets_its_limit_back(home):
    link = home.set_up_as_0_2_0()
    notes = as_english(steer(link, battery_w=0, car_w=0, heat_pump_c=22).notes)
    assert [" is outdated; install" in each for each in notes] == [True] * 3
    assert f"It will restore {LIMIT} to 5000" in notes[0]
    assert home.changed() == {LIMIT: 0, COMMAND: CHARGE, "switch.pulsar": "off", "climate.room": 22}
    link.release()
    assert home.changed() == {}

    steer(link, battery_w=0)
    home.fall_silent()
    eventually(lambda: home.changed() == {LIMIT: 0})  # all that the old automation does
    restarted = home.open()
    restarted.read(0)
    restarted.release()
    assert home.changed() == {}

    home.install((home.folder / PACKAGE).read_text())
    assert steer(restarted, battery_w=0).notes == ()
    home.fall_silent()
    eventually(lambda: not home.changed())


def test_a_limit_that_0_2_0_has_left_at_0_is_named_and_the_family_mends_it(home):
    home.set(LIMIT, value=0)
    link = home.set_up_as_0_2_0()
    assert f"{LIMIT} was found at 0" in as_english(steer(link, battery_w=800).notes)[0]
    assert home.changed() == {LIMIT: 800, COMMAND: CHARGE}
    assert LIMIT not in (home.folder / PACKAGE).read_text()
    link.release()
    home.set(LIMIT, value=5_000)
    assert "was found at 0" not in " ".join(as_english(steer(link, battery_w=800).notes))
    link.release()
    assert home.changed() == {}


def test_nothing_is_written_before_its_first_value_is_stored(home):
    link = home.set_up_as_0_2_0()
    link.read(0)
    (home.folder / "first-values.json").unlink()
    (home.folder / "first-values.json").mkdir()
    with pytest.raises(DeviceError, match="first values of the devices cannot be stored"):
        link.apply(SetPoints(until_s=600, battery_w=0))
    assert home.writes() == []
