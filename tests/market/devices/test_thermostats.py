"""Thermostats that are switched off, turned down for a window, round their target, or may heat and cool."""

from datetime import UTC

import msgspec
import pytest

from market.agents.ports import SetPoints
from market.agents.wording import as_english
from market.devices.guard import Guard
from market.devices.home_assistant.api import EntityState
from market.devices.home_assistant.link import HomeAssistantDevices
from market.devices.home_assistant.release import release_package
from market.devices.record import DeviceRecord
from market.devices.settings import HomeAssistantSettings
from market.households.cooling import Cooling
from market.households.devices import HeatPump
from market.households.household import Household
from tests.market.devices.simulated_home_assistant import SimulatedHomeAssistant
from tests.market.devices.support import EVENING_S

ROOM, GRID = "climate.room", "sensor.grid"
NORMAL_C = {"heat": 21, "cool": 24}
PUMP = HeatPump(low_c=19, high_c=23, cooling=Cooling(), min_run_minutes=0, min_pause_minutes=0)
HOUSEHOLD = Household(home="anna", meter="1", heat_pump=PUMP)


class Unit(SimulatedHomeAssistant):
    """A unit that keeps its target in every mode, with its Home Assistant, its agent and their clock."""

    def __init__(self, folder, monkeypatch, mode="heat", profile="thermostat"):
        self.folder = folder
        self.mode = mode
        self.modes = ["off", "heat", "cool", "auto"]
        self.target_c = NORMAL_C[mode]
        self.takes = lambda target_c: target_c
        self.writes = []
        self.values = {}
        pump = {"profile": profile, "entities": {"thermostat": ROOM}, "first": {"thermostat": 21}}
        table = {"url": "http://127.0.0.1", "grid": GRID, "grid_positive": "import"}
        table["heat_pump"] = pump | {"normal_cooling": 24}
        self.settings = msgspec.convert(table, HomeAssistantSettings)
        super().__init__(self, release_package(self.settings))
        for module in ("steering", "read_back", "own_writes"):
            monkeypatch.setattr(f"market.devices.home_assistant.{module}.time", self)
        monkeypatch.setattr("market.devices.home_assistant.read_back.WAIT_S", -1)
        self.start_agent()
        self.guard.read(self.time())
        self.guard.note_check("heat_pump", has_passed=True)

    def start_agent(self):
        link = HomeAssistantDevices(self, self.settings, lambda: HOUSEHOLD, folder=self.folder)
        self.guard = Guard(link, HOUSEHOLD, zone=UTC, record=DeviceRecord(self.folder))

    def steer(self, wanted_c, minutes=3):
        for _ in range(minutes):
            self.step(60)
            self.seen = self.guard.read(self.time())
            self.guard.apply(SetPoints(until_s=self.time() + 180, heat_pump_c=wanted_c))

    def time(self):
        return EVENING_S + self.now_s

    monotonic = time

    def find(self, entity_id):
        if entity_id == GRID:
            return EntityState(GRID, "400", {"unit_of_measurement": "W"})
        if entity_id != ROOM:
            return super().find(entity_id)
        about = {"temperature": self.target_c, "current_temperature": 22, "hvac_modes": self.modes}
        return EntityState(ROOM, self.mode, about)

    state = find

    def call(self, action, data):
        if action == "climate.set_temperature":
            self.writes.append(data["temperature"])
            self.target_c = self.takes(data["temperature"])
        else:
            super().call(action, data)


@pytest.fixture
def unit_with(tmp_path, monkeypatch):
    return lambda **options: Unit(tmp_path, monkeypatch, **options)


@pytest.mark.parametrize("is_restarted", [False, True])
@pytest.mark.parametrize(
    ("mode", "interruption"),
    [
        ("heat", {"mode": "off"}),
        ("cool", {"mode": "off", "target_c": None}),
        ("cool", {"mode": "heat_cool"}),
        ("heat", {"target_c": 7}),
        ("cool", {"target_c": 30}),
    ],
)
def test_steering_resumes_when_the_agents_own_target_comes_back(unit_with, mode, interruption, is_restarted):
    unit = unit_with(mode=mode)
    unit.steer(22.5)
    vars(unit).update(interruption)
    unit.steer(22.5, minutes=15)
    if is_restarted:
        unit.start_agent()
        unit.steer(22.5)
    assert unit.writes == [22.5]
    vars(unit).update(mode=mode, target_c=22.5)
    unit.steer(22)
    assert unit.target_c == 22
    assert unit.guard.status.notes == ()
    unit.guard.close()
    assert unit.target_c == NORMAL_C[mode]


def test_a_paused_agent_restores_the_normal_target_when_the_unit_is_switched_on(unit_with):
    unit = unit_with(mode="cool")
    unit.steer(22.5)
    unit.mode = "off"
    unit.steer(None, minutes=30)
    assert unit.guard.status.notes == ()
    assert unit.guard.status.unchecked == ()
    unit.mode = "cool"
    unit.steer(None)
    assert unit.target_c == 24


@pytest.mark.parametrize("chosen_c", [[20], [23, 22], [7, 19.5, 22]])
def test_a_target_of_the_family_stays_even_if_the_agent_had_it_before(unit_with, chosen_c):
    unit = unit_with()
    unit.steer(20)
    unit.steer(22)
    unit.mode = "off"
    unit.steer(22)
    unit.mode = "heat"
    for target_c in chosen_c:
        unit.target_c = target_c
        unit.steer(21.5)
    unit.steer(21.5, minutes=130)
    assert unit.writes == [20, 22]
    assert unit.seen.by_hand == ("heat_pump",)


@pytest.mark.parametrize(
    ("wanted_c", "rounded_c", "is_at_once"), [(22.5, 23, False), (22.5, 23, True), (21.5, 21, True)]
)
def test_a_unit_that_rounds_gets_whole_degrees_from_then_on(unit_with, wanted_c, rounded_c, is_at_once):
    unit = unit_with()
    if is_at_once:
        unit.takes = {wanted_c: rounded_c, 19: 19, 20: 20, 21: 21, 22: 22}.get
    unit.steer(wanted_c, minutes=1)
    unit.target_c = rounded_c
    unit.steer(wanted_c, minutes=6)
    assert unit.guard.status.notes == ()
    unit.steer(19.6)
    assert unit.target_c == 20
    unit.guard.close()
    assert unit.target_c == 21


@pytest.mark.parametrize(
    "steps", [[(22.5, 5)], [(22.5, 20), (22, 20), (22.5, 1)]], ids=["late", "kept-before"]
)
def test_half_a_degree_by_hand_is_no_rounding_if_the_unit_has_kept_the_target(unit_with, steps):
    unit = unit_with()
    for target_c, minutes in steps:
        unit.steer(target_c, minutes=minutes)
    assert unit.target_c == 22.5
    unit.target_c = 23
    unit.steer(22.5)
    unit.guard.close()
    assert unit.target_c == 23


@pytest.mark.parametrize(
    ("mode", "offered", "profile", "only_heats"),
    [
        ("heat_cool", ["heat", "heat_cool"], "vicare", False),
        ("auto", ["heat", "cool", "auto"], "thermostat", False),
        ("auto", ["off", "heat", "auto"], "thermostat", True),
        ("auto", ["heat", "cool", "auto"], "vicare", True),
    ],
)
def test_agent_and_automation_write_only_in_a_mode_that_only_heats(
    unit_with, mode, offered, profile, only_heats
):
    unit = unit_with(profile=profile)
    unit.mode = mode
    unit.modes = offered
    unit.steer(20)
    assert unit.writes == [20] * only_heats
    assert (
        any(f"not steered in the mode {mode}" in note for note in as_english(unit.seen.notes)) != only_heats
    )
    unit.target_c = 20
    unit.kill()
    unit.start()
    for _ in range(10):
        unit.step(5)
    assert unit.target_c == (21 if only_heats else 20)


def test_a_thermostat_under_the_package_of_0_5_0_is_steered_with_a_warning(unit_with):
    unit = unit_with()
    unit._package["timer"]["wattloom_heat_pump"]["name"] = "Wattloom steers the heat pump (00d455-98453d)"
    unit.steer(22)
    assert unit.target_c == 22
    assert "is outdated; install" in as_english(unit.guard.status.notes)[0]
