"""An agent keeps its envelope in its plans and within a slot, but never against comfort or its devices."""

from datetime import UTC, date, time

import numpy as np
import pytest
from msgspec.structs import replace

from chaincode.transactive.grid_records import DayLimits, GroupDay, Limited
from market.agents.control.live_balance import BalanceAggregator, BalanceReport, Room, Signal
from market.agents.control.set_points import report_of, set_points
from market.agents.control.targets import PowerBounds
from market.agents.grid.envelopes import Envelopes
from market.agents.ledger import OwnLedger, planned_over
from market.agents.plan.planning import plan_on
from market.homes.home import SlotTariff
from market.households.devices import DeviceState, HeatPump, HomeCar, Outlook
from market.households.household import Household
from market.local_time import SlotCalendar
from tests.market.agents.control.noon import HOME, NOTHING, TARIFF, battery_w, course, seen
from tests.market.agents.control.one_home import course_of

STARTS = range(0, 4 * 3_600, 3_600)
DRIVER = Household(
    home="ann", meter="1", car=HomeCar(need_kwh=6, power_kw=4, returns=time(0), leaves=time(4))
)
CHEAP_FIRST = SlotTariff([0.10, 0.20, 0.30, 0.40], 0.0, 0.05)


def envelope(upper_wh, lower_wh=-np.inf, groups=1):
    return Envelopes(*(np.full((1, 4), each) for each in (lower_wh, upper_wh, groups)))


def planned(home, within, tariff=CHEAP_FIRST):
    [found] = plan_on(
        [home],
        [tariff],
        Outlook(STARTS, UTC, np.zeros(4)),
        load_kwh=np.zeros((1, 4)),
        sun_kwh=np.zeros((1, 4)),
        trades_wh=NOTHING[None],
        states=[DeviceState()],
        envelopes=within,
    )
    return found


def course_within(home, within, tariff=CHEAP_FIRST):
    plan, nothing = planned(home, within, tariff), {"aims_wh": NOTHING, "trades_wh": NOTHING}
    return course_of(home, plan, tariff, STARTS, net_kwh=np.zeros(4), envelope=within.of(0), **nothing)


def limited(steered, upper_w=28_000.0, lower_w=-28_000.0, groups=1):
    return replace(steered, bounds=PowerBounds(lower_w=lower_w, upper_w=upper_w, groups=groups))


@pytest.mark.parametrize(
    ("upper_wh", "steered_wh"), [(np.inf, [4_000, 2_000, 0, 0]), (2_000, [2_000, 2_000, 2_000, 0])]
)
def test_a_car_charges_at_dearer_times_to_keep_the_envelope(upper_wh, steered_wh):
    assert planned(DRIVER, envelope(upper_wh)).steered_wh == steered_wh


def test_departure_and_comfort_go_before_the_envelope():
    found = planned(replace(DRIVER, heat_pump=HeatPump()), envelope(0.0))
    assert found.car_wh[-1] == 6_000
    assert min(found.indoor_c) == pytest.approx(20.0, abs=0.001)


def test_a_car_waits_for_a_surprise_only_as_far_as_it_can_catch_up():
    cooking = seen(None, battery_w=None, grid_w=7_000.0, car_w=4_000.0)
    easy, hurried = (
        course_within(replace(DRIVER, car=replace(DRIVER.car, need_kwh=kwh)), envelope(4_000.0))
        for kwh in (6, 15)
    )
    assert set_points(easy, cooking, None, until_s=60).car_w == pytest.approx(1_000)
    assert set_points(hurried, cooking, None, until_s=60).car_w == pytest.approx(3_500, abs=2)


def test_a_battery_gives_what_it_kept_for_later_but_no_more_than_it_has():
    cooking = seen(2_000, grid_w=3_000.0)
    assert battery_w(course(), cooking, None) == 0
    assert battery_w(limited(course(), 2_000), cooking, None) == -1_000
    reserving = course(replace(HOME, battery=replace(HOME.battery, reserve_share=0.3)))
    assert battery_w(limited(reserving, 0), cooking, None) == -500


def test_the_rule_on_resale_holds_under_a_limit():
    assert battery_w(limited(course(may_resell=False), -2_000), seen(2_000, grid_w=500.0), None) in (
        None,
        -500,
    )
    assert battery_w(limited(course(may_resell=True), -1_000), seen(2_000, grid_w=500.0), None) == -1_500


def test_the_peak_rule_holds_back_charging_and_forces_nothing():
    assert battery_w(course(), seen(0, grid_w=500.0), None) == 2_000
    assert battery_w(limited(course(), 1_500, groups=0), seen(0, grid_w=500.0), None) == 1_000
    assert battery_w(limited(course(), 1_500, groups=0), seen(2_000, grid_w=3_000.0), None) == 0


def test_a_battery_takes_sun_that_may_not_be_fed_in():
    dear, sunny = (
        course(replace(HOME, battery=replace(HOME.battery, wear_per_kwh=0.5))),
        seen(0, grid_w=-3_000.0),
    )
    assert battery_w(dear, sunny, None) == 0
    assert battery_w(limited(dear, lower_w=-1_000), sunny, None) == 2_000


def test_a_battery_fills_ahead_of_a_slot_in_which_it_must_give():
    flat, later = SlotTariff(0.24, 0.0, 0.07), envelope([np.inf, -2_000, np.inf, np.inf])
    assert course_within(HOME, later, flat).battery.buying.fill_wh == pytest.approx(2_000)
    assert course_within(HOME, envelope(np.inf), flat).battery.buying.fill_wh == 0


def test_homes_that_report_pool_their_envelopes():
    own, cooking, balance = limited(course(), 2_000), seen(2_000, grid_w=3_000.0), BalanceAggregator()

    def with_neighbours(*draws_w):
        balance.tell("ann", report_of(own, cooking), at_s=0, connection_kw=14)
        for number, draw_w in enumerate(draws_w):
            room = Room(groups=1, lower_w=-9e3, upper_w=2_000, lowest_w=draw_w, highest_w=draw_w)
            balance.tell(f"h{number}", BalanceReport(draw_w=draw_w, room=room), at_s=0, connection_kw=14)
        return battery_w(own, cooking, balance.signal(0))

    assert with_neighbours(0) == -1_000  # two are too few for a signal
    assert with_neighbours(1_000, 1_000) == 0
    assert with_neighbours(2_500, 2_000) == pytest.approx(-1_500, abs=3)
    assert battery_w(own, cooking, Signal(at_s=0, share=0, relief={2: 0.0})) == -1_000  # of other groups


async def test_the_last_limits_hold_while_the_ledger_is_away():
    stated = Limited(group="all", homes=[], size=4, import_wh=[8_000] * 24, export_wh=[None] * 24)

    class Gateway:
        async def evaluate(self, *_):
            return DayLimits(groups=[GroupDay(limits=stated)])

    own = OwnLedger(SlotCalendar(UTC, 3_600), TARIFF, Gateway(), "town.ann", lambda _day: None)
    await own.envelopes([HOME], date(1970, 1, 1))
    own.client = None
    assert (await planned_over(own, [HOME], STARTS)).envelopes.upper_wh.tolist() == [[2_000] * 4]
