"""Days of two slots: a kWh costs 20 cents, then 40, and earns 5."""

import numpy as np
import pytest
from msgspec.structs import replace

from market.agents.saving import steering_nano
from market.agents.store import MemoryStore
from market.households.household import HomeBattery, Household
from market.households.readings import Reading, Source
from market.meter_files.curves.quality import Quality

ANN = Household(home="ann", meter="AT1", battery=HomeBattery(capacity_kwh=5, power_kw=5, efficiency=1))
CENT = 10**7
STORED = Reading(net_wh=[0, -1_000], load_wh=[0, 1_000], sun_wh=[2_000, 0], stored_wh=[0, 0])
IDLE = replace(STORED, net_wh=[-2_000, 1_000])


def steering_cents(*, lived, alone):
    store = MemoryStore()
    for source, day in ((Source.LIVE, lived), (Source.ALONE, alone)):
        store.put_readings(0, {"ann": day} if day else {}, source=source)
    buy, sell = np.array([200_000, 400_000]), np.full(2, 50_000)
    return steering_nano(ANN, store, range(0, 7_200, 3_600), buy, sell) / CENT


def with_car(*taken_wh):
    return Reading(
        net_wh=[*taken_wh], load_wh=[*taken_wh], sun_wh=[0, 0], steered_wh=[*taken_wh], stored_wh=[0, 0]
    )


def test_a_battery_that_stores_for_neighbours_costs_its_home_the_wear():
    for_itself = replace(STORED, net_wh=[-1_000, 0])
    assert steering_cents(lived=STORED, alone=for_itself) == -2


def test_energy_is_priced_at_the_tariff_in_both_cases():
    assert steering_cents(lived=IDLE, alone=STORED) == (-5 + 4) - (-10 + 40)


@pytest.mark.parametrize(
    ("lived", "alone"),
    [
        (IDLE, None),
        (None, STORED),
        (replace(IDLE, stored_wh=[]), STORED),
        (replace(IDLE, quality=[Quality.MISSING, Quality.ESTIMATED]), STORED),
    ],
)
def test_nothing_is_estimated_without_both_whole_days(lived, alone):
    assert steering_cents(lived=lived, alone=alone) == 0


@pytest.mark.parametrize(
    ("lived_wh", "alone_wh", "cents"),
    [((0, 0), (8_000, 0), 0), ((0, 2_000), (8_000, 0), -40), ((0, 2_000), (0, 0), 0)],
)
def test_a_car_counts_by_when_it_charged_and_not_by_how_much(lived_wh, alone_wh, cents):
    assert steering_cents(lived=with_car(*lived_wh), alone=with_car(*alone_wh)) == cents
