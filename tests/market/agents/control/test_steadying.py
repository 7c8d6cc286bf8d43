"""A street by the minute, whose homes aim at the slot's energy; messages and batteries may be late."""

import random
from collections import deque

import numpy as np
import pytest
from msgspec.structs import replace

from market.agents.control.live_balance import BalanceAggregator, BalanceReport, Signal
from market.agents.control.set_points import report_of, set_points
from market.agents.control.slot_energy import SlotEnergy
from market.agents.control.targets import CarTargets, Levels, ObligationTargets, PowerBounds
from market.agents.ports import Telemetry
from tests.market.agents.control.support import WILLING

HOUR, EVEN = replace(WILLING, end_s=3_600), Signal(at_s=1_800, share=0)


def street(loads_w, *, late_min=0, others_w=0.0, aims=True, obeys=True, may_offset=True):
    """Return the community's flow in each minute, and each home's battery power and reported draw.

    `loads_w` is (minutes, homes); the last home has no battery. `others_w` is reported as it is, as by an
    agent of release 0.2.0 or a liar, and is no part of the flow.
    """
    minutes, homes = np.shape(loads_w)
    whole = replace(WILLING, end_s=60 * minutes, may_offset=may_offset)
    targets = [*[whole] * (homes - 1), replace(whole, battery=None, may_offset=True)]
    energies = [SlotEnergy(Telemetry(at_s=0, grid_w=0.0)) if aims else None for _ in targets]
    balance, due = BalanceAggregator(), deque([[0.0] * homes] * (late_min + 1))
    batteries_w, draws_w = [], []
    for minute, row in enumerate(loads_w):
        at_s, asked_w = 60 * (minute + 1), due.popleft()
        now_w = np.clip([-w if a is None else a for w, a in zip(row, asked_w, strict=True)], -2_500, 2_500)
        now_w *= obeys * (np.arange(homes) < homes - 1)
        seen = [
            Telemetry(at_s=at_s, grid_w=load_w + w, battery_w=w if each.battery else None, stored_wh=1e4)
            for each, load_w, w in zip(targets, row, now_w.tolist(), strict=True)
        ]
        for energy, each in zip(energies, seen, strict=True):
            if aims:
                energy.add(each, 60)
        reports = list(map(report_of, targets, seen, energies))
        for home, report in enumerate([*reports, BalanceReport(draw_w=others_w)]):
            balance.tell(str(home), report, at_s=at_s, connection_kw=14)
        signal = balance.signal(at_s)
        due.append(
            [
                set_points(each, now, signal, until_s=at_s + 180, energy=energy).battery_w
                for each, now, energy in zip(targets, seen, energies, strict=True)
            ]
        )
        batteries_w.append(now_w)
        draws_w.append([each.draw_w for each in reports])
    return np.sum(loads_w, axis=1) + np.sum(batteries_w, axis=1), np.array(batteries_w), np.array(draws_w)


@pytest.mark.parametrize("minutes", [15, 60])
def test_restless_homes_end_a_slot_nearer_to_balance_with_steadier_batteries(minutes):
    chance, missed_wh, moved_w = random.Random(1), {True: 0.0, False: 0.0}, {True: 0.0, False: 0.0}
    for _ in range(4):
        loads_w = [[chance.gammavariate(2, 250) for _ in range(4)] for _ in range(minutes)]
        for aims in (True, False):
            flows_w, batteries_w, _ = street(loads_w, late_min=1, aims=aims)
            missed_wh[aims] += abs(flows_w.sum()) / 60
            moved_w[aims] += np.abs(np.diff(batteries_w[4:], axis=0)).sum()
    assert missed_wh[True] < 0.6 * missed_wh[False]
    assert moved_w[True] < 0.6 * moved_w[False]


@pytest.mark.parametrize("late_min", [0, 2])
@pytest.mark.parametrize("step_min", [5, 30, 45])
def test_after_a_step_batteries_make_up_for_its_energy_and_do_not_swing(step_min, late_min):
    loads_w = [[300, 300, 300, 300 + 3_000 * (minute >= step_min)] for minute in range(60)]
    flows_w, chased_w = (street(loads_w, late_min=late_min, aims=each)[0] for each in (True, False))
    after_w = flows_w[step_min:]
    assert abs(flows_w.sum()) < 0.7 * abs(chased_w.sum())
    assert -after_w.min() < 3_000 * (0.6 if step_min <= 30 or not late_min else 1)
    assert np.count_nonzero(np.diff(np.sign(after_w[np.abs(after_w) > 60]))) == 1


def test_what_a_home_gives_for_the_signal_stays_out_of_its_report():
    loads_w = [[300, 300, 300, 0]] * 60
    flows_w, _, draws_w = street(loads_w, others_w=3_000)
    assert flows_w[1:] == pytest.approx(-3_000, abs=60)
    assert np.abs(draws_w).max() == 0


def test_a_battery_that_does_not_obey_makes_its_home_report_a_bounded_power():
    draws_w = street([[300, 300, 300, 5_000]] * 60, obeys=False)[2]
    assert draws_w[-2, 0] == 300 + 14_000 / 4 - 2_500


def after_half_an_hour(targets, signal=EVEN, *, grid_w=2_000.0, **more):
    """Return the report and the battery's set point when a kettle starts in a home that has used 400 W."""
    kettle = Telemetry(at_s=1_800, grid_w=grid_w, battery_w=0.0, stored_wh=1e4, **more)
    energy = SlotEnergy(kettle, heard_s=1_800, load_wh=200)
    battery_w = set_points(targets, kettle, signal, until_s=1_980, energy=energy).battery_w
    return report_of(targets, kettle, energy), battery_w


KEEP, FILL = Levels(0.0, 20_000.0), Levels(20_000.0, 20_000.0)
HOLDING = replace(HOUR, battery=replace(HOUR.battery, buying=KEEP, giving=KEEP))


@pytest.mark.parametrize(
    ("changes", "signal", "more", "draw_w"),
    [
        ({}, EVEN, {}, 400),
        ({"bounds": PowerBounds(lower_w=-9e3, upper_w=9e3, groups=0)}, EVEN, {}, 400),
        ({}, replace(EVEN, is_metered=True), {"budgeted": ("battery",)}, 400),
        ({}, replace(EVEN, is_metered=True), {}, 2_000),
        ({}, None, {}, 2_000),
        ({"bounds": PowerBounds(lower_w=-9e3, upper_w=9e3, groups=1)}, EVEN, {}, 2_000),
        ({"duty": ObligationTargets(most_w=None, held_wh=0, export_w=0)}, EVEN, {}, 2_000),
        ({"car": CarTargets(planned_w=0, with_sun_w=3_000, with_neighbours_w=0)}, EVEN, {}, 2_000),
        ({}, EVEN, {"by_hand": ("battery",)}, 2_000),
    ],
    ids=["free", "peak rule", "meter and budget", "meter", "no signal", "limit", "promise", "car", "by hand"],
)
def test_a_home_reports_the_slots_mean_unless_the_present_power_counts(changes, signal, more, draw_w):
    assert after_half_an_hour(replace(HOLDING, **changes), signal, **more)[0].draw_w == draw_w


def test_the_connection_bounds_the_present_power():
    filling = replace(HOUR, battery=replace(HOUR.battery, buying=FILL))
    assert after_half_an_hour(filling, grid_w=13_000.0)[1] == pytest.approx(1_000)


@pytest.mark.parametrize(("may_offset", "battery_w"), [(True, 0), (False, None)], ids=["netted", "registers"])
def test_a_battery_counts_on_earlier_feed_in_of_the_slot_only_if_the_bill_does(may_offset, battery_w):
    targets = replace(HOUR, may_offset=may_offset)
    energy, powers_w = SlotEnergy(Telemetry(at_s=0, grid_w=0.0)), []
    for at_s in range(60, 3_600, 60):
        sun_w = 2_000.0 if at_s <= 1_800 else 0.0
        full = Telemetry(at_s=at_s, grid_w=500 - sun_w, sun_w=sun_w, battery_w=0.0, stored_wh=20_000.0)
        energy.add(full, 60)
        powers_w.append(set_points(targets, full, Signal(at_s=at_s, share=0), until_s=at_s, energy=energy))
    assert {each.battery_w for each in powers_w[45:]} == {battery_w}


def test_where_both_registers_are_billed_a_battery_does_not_feed_in_to_make_up_for_a_kettle():
    loads_w = np.array([[300 + 6_000 * (minute < 3), 0] for minute in range(15)])
    fed_in_wh = {}
    for may_offset in (True, False):
        batteries_w = street(loads_w.tolist(), may_offset=may_offset)[1]
        fed_in_wh[may_offset] = np.maximum(-(loads_w + batteries_w)[:, 0], 0).sum() / 60
    assert fed_in_wh[False] < 0.6 * fed_in_wh[True]
