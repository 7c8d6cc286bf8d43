"""Every layer knows every kind of device."""

from typing import get_args

import pytest
from msgspec.structs import fields

from market.agents.kinds.planners import PLANNERS
from market.agents.pairing import HomeEquipment
from market.agents.ports import SetPoints, Telemetry
from market.agents.store import Plan
from market.at_home.settings import HomeSettings
from market.households.devices import HeatPump, HomeCar
from market.households.household import HomeBattery, Household
from market.households.kinds import KINDS, LOADS, NAMES, DeviceName, has_loads, without
from market.portal.today.device_words import WORDS_OF

BATTERY = HomeBattery(capacity_kwh=10, power_kw=5)
HOME = Household(home="ann", meter="ann", battery=BATTERY, car=HomeCar(), heat_pump=HeatPump())


def field_names(record):
    return {each.name for each in fields(record)}


def test_each_kind_has_a_planner_and_words():
    assert set(NAMES) == set(get_args(DeviceName)) == set(PLANNERS) == set(WORDS_OF)


@pytest.mark.parametrize("kind", KINDS, ids=NAMES)
def test_the_fields_that_a_kind_names_exist(kind):
    assert all(kind.name in field_names(each) for each in (Household, HomeSettings, HomeEquipment))
    assert {kind.power_field, kind.needed_field} <= field_names(Telemetry)
    assert kind.set_point_field in field_names(SetPoints)
    assert kind.plan_field in field_names(Plan)
    assert set(kind.bounds) <= field_names(getattr(HOME, kind.name))


def test_a_home_without_its_loads_keeps_its_battery():
    assert without(HOME, LOADS) == Household(home="ann", meter="ann", battery=BATTERY)
    assert (has_loads(HOME), has_loads(without(HOME, LOADS))) == (True, False)
    assert [kind.rated_kw(without(HOME, LOADS)) for kind in KINDS] == [5, 0, 0]
