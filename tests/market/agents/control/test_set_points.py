"""One home at noon: 24 cents now, 36 in the evening, 7 for feeding in, and a fee of 4.5."""

import pytest
from msgspec.structs import replace

from market.agents.control.levels import Levels
from market.agents.control.live_balance import FRESH_S, BalanceReport, Signal
from market.agents.control.set_points import report_of, set_points
from market.agents.control.slot_energy import SlotEnergy
from market.agents.control.targets import ObligationTargets, PowerBounds, Readiness
from market.agents.ports import SetPoints, Telemetry
from market.households.devices import HomeCar
from market.households.household import Household
from tests.market.agents.control.noon import HOME, battery_w, course, seen

SHORT, LONG = Signal(at_s=0, share=-1), Signal(at_s=0, share=1)


def test_a_battery_gives_neighbours_only_what_its_home_will_not_need_at_a_higher_price():
    assert battery_w(course(), seen(3_500), SHORT) == pytest.approx(-1_300)
    assert battery_w(course(), seen(3_500), Signal(at_s=0, share=-0.2)) == pytest.approx(-260)
    assert battery_w(course(), seen(2_000), SHORT) is None


def test_a_battery_offers_nothing_at_a_price_that_does_not_pay():
    dear = replace(HOME, battery=replace(HOME.battery, wear_per_kwh=0.13))
    assert report_of(course(dear, shared=0.10), seen(0)).more_w == 1_400
    assert report_of(course(dear, shared=0.19), seen(0)).more_w == 0


def test_without_resale_a_battery_gives_only_its_own_sun():
    assert battery_w(course(may_resell=False), seen(5_000), SHORT) is None
    assert battery_w(course(may_resell=False, own_sun_wh=400), seen(5_000), SHORT) == pytest.approx(-400)


def test_a_battery_with_a_budget_of_writes_follows_the_slots_mean_unless_a_limit_binds():
    giving = replace(course(), aim_w=-500)
    limited = replace(giving, bounds=PowerBounds(lower_w=-9_000, upper_w=9_000, groups=1))
    energy = SlotEnergy(seen(5_000), heard_s=1_800, load_wh=200)

    def asked_w(targets, budgeted):
        kettle = seen(5_000, at_s=1_800, grid_w=1_900, budgeted=budgeted)
        return set_points(targets, kettle, None, until_s=1_860, energy=energy).battery_w

    assert asked_w(giving, ("battery",)) == pytest.approx(-900)
    assert asked_w(giving, ()) == asked_w(limited, ("battery",)) == pytest.approx(-2_400)


def test_without_a_fresh_signal_a_home_looks_after_itself():
    stale = Signal(at_s=-FRESH_S - 1, share=-1)
    assert [battery_w(course(), seen(5_000), each) for each in (None, stale)] == [None, None]
    assert battery_w(course(), seen(500), None) == pytest.approx(1_500)  # it buys for the evening


def test_a_report_leaves_out_what_the_battery_does():
    reports = {report_of(course(), seen(3_500, grid_w=300 + w, battery_w=w)) for w in (-1_000.0, 0.0, 900.0)}
    assert reports == {BalanceReport(draw_w=0, less_w=1_000, more_w=0)}


def test_an_old_course_and_a_battery_that_a_person_steers_get_no_set_point():
    assert set_points(course(), seen(500, at_s=4_000), None, until_s=9) == SetPoints(until_s=9)
    assert report_of(course(), seen(5_000, by_hand=("battery",))) == BalanceReport(draw_w=0)


def test_a_car_takes_spare_energy_early_and_never_less_than_planned():
    driver = Household(home="ann", meter="1", car=HomeCar())
    steered = course(driver, shared=0.08, car_wh=[500, 500, 500, 2_500], beyond_wh=[500, 0, 0, 2_000])
    plugged = Telemetry(at_s=0, grid_w=500, car_w=500, car_is_plugged_in=True)
    powers_w = [set_points(steered, plugged, each, until_s=60).car_w for each in (SHORT, None, LONG)]
    assert powers_w == [500, 500, 2_500]


@pytest.mark.parametrize(
    ("stored_wh", "own_sun_w", "exported_w"),
    [(5_000, 5_000, 1_250), (3_500, 5_000, 500), (2_500, 5_000, 0), (5_000, 600, 300)],
    ids=["power", "energy", "nothing to spare", "own sun"],
)
def test_reserve_gives_against_a_peak_what_leaves_the_next_call_whole(stored_wh, own_sun_w, exported_w):
    ready = Readiness(call_w=500, call_s=3_600, need_w=500, export_w=own_sun_w)
    duty = ObligationTargets(most_w=None, held_wh=2_000, export_w=0, ready=ready)
    steered = replace(course(), duty=duty, bounds=PowerBounds(lower_w=-9_000, upper_w=0, groups=0))
    steered = replace(steered, battery=replace(steered.battery, buying=Levels(0, 0), giving=Levels(0, 0)))
    telemetry = seen(stored_wh, grid_w=500.0)

    def meter_w(relief):
        given_w = battery_w(steered, telemetry, Signal(at_s=0, share=-1, relief={0: relief}))
        return 0 if given_w is None else 500 + given_w

    assert meter_w(0) == 0  # neighbours lack energy, but their draw is no peak
    assert meter_w(-1) == pytest.approx(-exported_w)
