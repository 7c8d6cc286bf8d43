"""The one planner of a large town works in groups."""

from datetime import datetime

import numpy as np
import pytest
import scipy.sparse as sp
from msgspec.structs import replace

from market.agents.simulated import Surroundings
from market.homes.flows import fits_piqp
from market.homes.program import QuadraticProgram
from market.households.devices import DeviceState
from market.households.household import Household
from market.simulation.replay.baselines import (
    HomeScenario,
    by_inverter,
    by_one_planner,
    like_groups,
    planner_groups,
)
from market.simulation.replay.town import BATTERY, EXAMPLE_TARIFF
from market.tariffs.files import read_tariff
from tests.market.simulation.replay.support import MORE_CHARGES

TARIFF = read_tariff(EXAMPLE_TARIFF)


def town(count, days=1, slot_s=3_600):
    """Return homes of which every second has sun, and every fourth a battery."""
    first_s, chance = (
        int(datetime.fromisoformat("2026-05-12T00:00+02:00").timestamp()),
        np.random.default_rng(1),
    )
    starts = range(first_s, first_s + days * 86_400, slot_s)
    sky = np.maximum(np.sin((np.arange(len(starts)) * slot_s / 3_600 % 24 - 6) / 4), 0)
    home = Household(home="", meter="")
    return [
        HomeScenario(
            replace(home, home=f"home{n}", battery=None if n % 4 else BATTERY),
            Surroundings(
                starts,
                TARIFF.zone,
                chance.integers(100, 1_200, len(starts)),
                (3_000 * sky * (n % 2 == 0)).astype(int),
            ),
            DeviceState(),
        )
        for n in range(count)
    ]


def test_a_home_without_devices_pays_as_much_as_with_a_battery_that_never_gives():
    plain = town(3)[2]
    full = replace(plain.household, battery=replace(BATTERY, reserve_share=1.0))
    simulated = HomeScenario(full, plain.around, DeviceState(stored_wh=round(1_000 * BATTERY.capacity_kwh)))
    assert by_inverter(TARIFF, plain) == by_inverter(TARIFF, simulated)


def test_homes_with_nothing_to_steer_are_added_up_without_changing_the_least_cost():
    homes = town(8)
    [merged] = like_groups(TARIFF, homes)
    assert len(merged) == 2 + 2
    assert by_one_planner(TARIFF, merged)[0].total == pytest.approx(by_one_planner(TARIFF, homes)[0].total)


def test_groups_cost_a_little_more_than_one_problem():
    homes = town(8)
    least = by_one_planner(TARIFF, homes)[0].total
    costs = [by_one_planner(TARIFF, each)[0].total for each in like_groups(TARIFF, homes, 1)]
    assert len(costs) == 2
    assert least - 1e-6 <= sum(costs) <= 1.02 * least


def test_no_homes_are_added_up_where_each_pays_for_its_own_peak(tmp_path):
    (file := tmp_path / "tariff.yaml").write_text(
        EXAMPLE_TARIFF.read_text() + MORE_CHARGES.partition("2.40}")[2]
    )
    homes = town(8)
    groups = like_groups(read_tariff(file), homes, 4)
    assert sorted(each.household.home for group in groups for each in group) == [
        each.household.home for each in homes
    ]
    assert [sum(each.household.is_flexible for each in group) for group in groups] == [1, 1]


def test_a_month_of_quarter_hours_is_planned_in_smaller_groups():
    assert [len(group) for group in planner_groups(TARIFF, town(100))] == [100]
    assert [len(group) for group in planner_groups(TARIFF, town(100, 31, 900))] == [13 + 2, 12 + 2]


@pytest.mark.parametrize(
    ("slots", "size", "fits"), [(2_976, 700_000, True), (2_976, 730_000, False), (9_000, 730_000, True)]
)
def test_a_problem_whose_ordering_would_overflow_never_reaches_piqp(slots, size, fits):
    free, nothing = np.zeros(size - slots), np.zeros(0)
    peak = sp.csr_matrix((np.ones(slots), (range(slots), [0] * slots)), shape=(slots, free.size))
    program = QuadraticProgram(
        P=sp.csr_matrix((free.size, free.size)),
        c=free,
        A=sp.csr_matrix((0, free.size)),
        b=nothing,
        G=peak,
        h=np.zeros(slots),
        lower=free,
        upper=free,
    )
    assert fits_piqp(program) is fits


def test_a_month_of_a_hundred_homes_has_a_planner():
    homes = town(100, 31, 900)
    assert by_one_planner(TARIFF, homes)[0].total < sum(by_inverter(TARIFF, each).total for each in homes)
