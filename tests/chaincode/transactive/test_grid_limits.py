"""The grid operator's groups and limits, and what a masked session makes of them."""

from itertools import pairwise

import pytest
from hypothesis import given
from hypothesis import strategies as st

from chaincode.api import Forbidden, Int64Array, InvalidArgument, NotFound
from chaincode.testing import caller
from chaincode.transactive.congestion import hidden
from chaincode.transactive.errors import NotAParticipant, WrongShape
from chaincode.transactive.grid_limits import overlaid, per_slot_wh
from chaincode.transactive.grid_records import MAX_GROUPS, Limited, Window
from chaincode.transactive.records import Phase
from tests.chaincode.transactive.community import COORDINATOR
from tests.chaincode.transactive.feeder import START_S, TOWN, Feeder
from tests.chaincode.transactive.masked_street import WH
from tests.chaincode.transactive.support import metered, period_of


@st.composite
def windows(draw):
    edges = sorted(draw(st.sets(st.integers(0, 12), max_size=8)))
    powers = st.sampled_from([None, 3_600, 7_200])
    spans = (span for span in pairwise(edges) if draw(st.booleans()))
    return [Window(start_s=a, end_s=b, import_w=draw(powers), export_w=draw(powers)) for a, b in spans]


@given(windows(), windows())
def test_each_second_has_the_limit_that_was_stated_last_for_it(before, new):
    def at(stated, second):
        return [(each.import_w, each.export_w) for each in stated if each.start_s <= second < each.end_s]

    found = overlaid(before, new)
    for second in range(12):
        last = at(new, second) or at(before, second)
        assert at(found, second) == [each for each in last if each != (None, None)]
    assert overlaid(found, new) == found


def test_a_slot_has_the_lowest_limit_that_touches_it():
    stated = [
        Window(start_s=899, end_s=1_000, import_w=8_000),
        Window(start_s=1_000, end_s=2_700, import_w=4_003),
    ]
    assert per_slot_wh(stated, range(0, 3_600, 900)) == ([2_000, 1_000, 1_000, None], [None] * 4)


def test_only_the_homes_own_grid_operator_states_limits():
    street = Feeder()
    for who in (caller("elsewhere.grid", "grid-operator"), COORDINATOR, street.homes[0]):
        with pytest.raises(Forbidden):
            street.limit(import_w=1, who=who)
        with pytest.raises(Forbidden):
            street.group("north", street.homes[:3], who=who)
    assert street.day() == {}


def test_wrong_groups_and_windows_are_refused():
    street = Feeder()
    with pytest.raises(NotFound):
        street.limit("north", import_w=1)
    with pytest.raises(NotFound):
        street.group("north", [caller(f"{TOWN}.nobody", "home")])
    with pytest.raises(InvalidArgument, match="always has all homes"):
        street.group("all", street.homes)
    with pytest.raises(InvalidArgument, match="must end after its start"):
        street.limit(end_s=START_S, import_w=1)
    with pytest.raises(InvalidArgument, match="are over"):
        street.limit(start_s=1, end_s=2, import_w=1)
    for number in range(MAX_GROUPS):
        street.group(f"g{number}", street.homes[:1])
    with pytest.raises(InvalidArgument, match="at most 20 groups"):
        street.group("more", street.homes[:1])


def test_a_group_keeps_its_limits_when_its_homes_change_and_loses_them_when_it_is_removed():
    street = Feeder()
    street.group("north", street.homes[:3])
    street.limit("north", export_w=5_000).group("north", street.homes[:4])
    assert (street.day()["north"].limits.size, street.day()["north"].limits.export_wh) == (4, [5_000] * 2)
    street.group("north", [])
    assert street.day() == {}


def test_the_congestion_price_rises_with_the_excess_and_is_not_part_of_the_plan_price():
    street = Feeder().limit(import_w=2_000, export_w=1_000).opened()
    street.sum_up([0, 0, 2_500 * WH, -1_250 * WH, 0, 0, 5])
    assert street.prices() == [10**10, -5 * 10**9]  # 0.1 $/kWh^2 * 0.5 and -0.25 kWh / 5 homes
    street.sum_up([0, 0, 2_000 * WH, -1_000 * WH, 0, 0, 5])
    plan = street.day()["all"].plan
    assert (plan.flow_wh, plan.price_nano_per_wh, plan.shortfall_wh) == (
        [2_000, -1_000],
        [10_000, -5_000],
        [0, 0],
    )
    assert list(period_of(street).plan_nano_per_wh) == [110_000, -10_000]  # the first prices of trades


def test_a_limit_that_homes_cannot_keep_ends_at_the_price_cap_and_reports_its_shortfall():
    street = Feeder().limit(import_w=2_000, export_w=1_000).opened()
    while street.masked().progress.phase is Phase.ITERATING:
        street.sum_up([0, 0, 12_000 * WH, -9_000 * WH, 0, 0, 5])
    cap = 3 * metered().price_cap_nano_per_wh
    plan = street.day()["all"].plan
    assert (plan.price_nano_per_wh, plan.shortfall_wh) == ([cap, -cap], [10_000, -8_000])
    assert street.masked().progress.converged
    assert street.limit(import_w=11_000).day()["all"].plan.shortfall_wh == [1_000, 0]


def test_without_limits_the_first_sum_of_the_homes_own_plans_sets_the_peak():
    street = Feeder().opened(keeps_peak=True)
    street.sum_up([0, 0, 3_505 * WH, 0, 1_000 * WH, 3_000 * WH, 0, 0, 5])
    assert (street.masked().congestion.peak_wh, street.prices()) == (3_005, [10**10, 0])
    street.sum_up([0, 0, 3_005 * WH, 0, 0, 0, 5])
    assert street.day()["all"].plan.peak_wh == 3_005


def test_a_stated_limit_replaces_the_peak_rule():
    street = Feeder().limit(import_w=9_000).opened(keeps_peak=True)
    assert (street.masked().masking.keeps_peak, street.masked().masking.rows(1)) == (False, 2)


def test_first_congestion_prices_need_one_number_for_each_slot():
    with pytest.raises(WrongShape):
        Feeder().opened(start_congestion_pico_per_kwh={"all": Int64Array([1])})


def test_an_agent_is_left_out_if_a_difference_of_sums_would_reveal_its_plan():
    street = Feeder(agents=7, hosted=0)
    street.group("inner", street.agents[:3])
    street.group("outer", street.agents[:4])  # less "inner" it is one home
    street.limit("inner", import_w=3_000).limit("outer", import_w=4_000).opened()
    masking, exposed = street.masked().masking, street.agents[3]
    assert masking.too_few_alike == [exposed.party_id]
    assert [(len(each.homes), each.size) for each in masking.groups] == [(3, 3), (3, 4)]
    with pytest.raises(NotAParticipant):
        street.send(exposed, [0] * 9)
    street.senders = [each for each in street.agents if each != exposed]
    street.sum_up([0, 0, 3_000 * WH, 0, 3_600 * WH, 0, 0, 0, 6])
    assert street.prices() == [0, 0, 10**10, 0]  # three of four homes have 3 kWh; two groups halve the step


def test_two_agents_and_two_hosted_homes_are_too_few_for_the_sum_of_a_group():
    street = Feeder(agents=5, hosted=4)
    street.group("east", street.homes[:2] + street.agents[:2])
    masking = street.limit("east", import_w=3_000).opened().masked().masking
    assert masking.too_few_alike == [each.party_id for each in street.agents[:2]]
    assert masking.groups[0].homes == []


@given(st.lists(st.sets(st.sampled_from("abcdefghi")), max_size=3))
def test_no_sum_and_no_difference_of_two_sums_holds_one_or_two_homes(listed):
    groups = [Limited(group="g", homes=sorted(each), size=9, import_wh=[], export_wh=[]) for each in listed]
    kept = set(hidden("abcdefghi", groups))
    sums = [set(), kept, *(each & kept for each in listed)]
    assert not {len(one - other) for one in sums for other in sums} & {1, 2}
