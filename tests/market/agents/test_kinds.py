"""Every layer knows every kind of device."""

from typing import get_args

import pytest
from msgspec.structs import fields

from market.agents.kinds.planners import PLANNERS
from market.agents.pairing import HomeEquipment
from market.agents.plan.solved_plan import SolvedPlan
from market.agents.ports import SetPoints, Telemetry
from market.agents.store import Plan
from market.devices.guard import DEAD_BAND
from market.home_app.settings import HomeSettings
from market.households.devices import HeatPump, HomeCar
from market.households.household import HomeBattery, Household
from market.households.kinds import (
    CAR,
    HEAT_PUMP,
    KINDS,
    LOADS,
    NAMES,
    DeviceName,
    energy_by_load,
    has_loads,
    without,
)
from market.households.readings import Reading
from market.portal.today.device_words import WORDS_OF
from market.portal.today.figures import Curve, PowerNow

BATTERY = HomeBattery(capacity_kwh=10, power_kw=5)
HOME = Household(home="ann", meter="ann", battery=BATTERY, car=HomeCar(), heat_pump=HeatPump())


def field_names(record):
    return {each.name for each in fields(record)}


def test_each_kind_has_a_planner_words_and_a_dead_band():
    assert set(NAMES) == set(get_args(DeviceName)) == set(PLANNERS) == set(WORDS_OF) == set(DEAD_BAND)


@pytest.mark.parametrize("kind", KINDS, ids=NAMES)
def test_the_fields_that_a_kind_names_exist(kind):
    assert all(kind.name in field_names(each) for each in (Household, HomeSettings, HomeEquipment))
    assert {kind.power_field, kind.needed_field, *kind.needed_readings} <= field_names(Telemetry)
    assert set(kind.wish_fields) <= field_names(Household)
    assert kind.set_point_field in field_names(SetPoints)
    rows = {kind.plan_field, kind.energy_field} - {None}
    assert all(rows <= field_names(each) for each in (Plan, SolvedPlan, Reading))
    assert not kind.is_load or kind.power_field in field_names(PowerNow) & field_names(Curve)
    assert set(kind.bounds) <= field_names(getattr(HOME, kind.name))


@pytest.mark.parametrize("kind", KINDS, ids=NAMES)
def test_a_kind_is_not_household_load_and_is_part_of_the_model_at_home(kind):
    assert Telemetry(at_s=0, grid_w=1_000, **{kind.power_field: 300}).load_w == 700
    device = getattr(HOME, kind.name)
    settings = HomeSettings(portal="https://energy.example.org", **{kind.name: device})
    assert getattr(settings.model, kind.name) == device


def test_every_load_but_the_car_has_its_own_row_of_energy():
    assert [kind for kind in LOADS if kind.energy_field is None] == [CAR]


def test_the_steered_energy_is_split_among_the_loads_even_if_a_row_ends_early():
    day = Reading(net_wh=[0] * 4, steered_wh=[2_300, 400, 900], heat_pump_wh=[300, 400])
    assert energy_by_load(day) == {CAR: [2_000, 0, 900], HEAT_PUMP: [300, 400]}
    assert energy_by_load(day, rest=HEAT_PUMP) == {CAR: [], HEAT_PUMP: [2_300, 400, 900]}


def test_a_home_without_its_loads_keeps_its_battery():
    assert without(HOME, LOADS) == Household(home="ann", meter="ann", battery=BATTERY)
    assert (has_loads(HOME), has_loads(without(HOME, LOADS))) == (True, False)
    assert [kind.rated_kw(without(HOME, LOADS)) for kind in KINDS] == [5, 0, 0]
