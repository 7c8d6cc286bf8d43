import pytest

from chaincode.api import Forbidden, Int64Array, InvalidArgument, NotFound, Page
from chaincode.api.records import encode
from chaincode.governance.errors import TooFarAhead
from chaincode.governance.keys import MARKET
from chaincode.governance.records import MarketRules
from chaincode.metering import archive, gain_caps
from chaincode.metering.errors import PeriodHasBegun, PeriodOverlaps, PriceTooHigh, SessionBound
from chaincode.metering.late_periods import require_past_and_free
from chaincode.metering.periods import bind_session
from chaincode.metering.records import PageOfPeriods, Part, Period, PeriodRef, Rule
from chaincode.testing import caller
from tests.chaincode.metering.world import AGENT, DELIVERY_S, HOUR_S, UTILITY, World, key

ANN, SAM = (Part(party_id=name, parts=1) for name in ("north.ann", "south.sam"))


def refused(world, error, **changes):
    before = world.state()
    with pytest.raises(error) as refusal:
        world.open_period(**changes)
    assert world.state() == before
    return refusal.value


def test_a_utility_states_slots_and_prices_for_its_organisation(world):
    period = world.open_period(slots=24)
    assert (period.organisation, period.utility) == ("north", UTILITY.party_id)
    assert period.end_s == DELIVERY_S + 24 * HOUR_S
    wanted = PeriodRef(organisation="north", slot_start_s=DELIVERY_S)
    assert world.evaluate(world.homes[0], "metering:read_period", wanted, Period) == period


def test_prices_are_stated_before_delivery_begins(world):
    world.advance_to(DELIVERY_S - 1)
    world.open_period()
    late = World()
    late.advance_to(DELIVERY_S)
    assert refused(late, PeriodHasBegun).details["block_time_s"] == DELIVERY_S


def test_no_two_periods_of_an_organisation_overlap(world):
    world.open_period(slots=2)
    for start_s in (DELIVERY_S - HOUR_S, DELIVERY_S, DELIVERY_S + HOUR_S):
        error = refused(world, PeriodOverlaps, slot_start_s=start_s, slots=3)
        assert error.details == {"latest_end_s": DELIVERY_S + 2 * HOUR_S}
    world.open_period(slot_start_s=DELIVERY_S + 2 * HOUR_S)


def test_each_organisation_has_its_own_periods(world):
    south = caller("south.utility", "utility")
    with pytest.raises(NotFound, match="account"):
        world.open_period(south)
    world.open_period()
    page = PageOfPeriods(organisation="north")
    found = world.evaluate(world.homes[0], "metering:list_periods", page, Page[Period])
    assert [period.slot_start_s for period in found.items] == [DELIVERY_S]
    nothing = PageOfPeriods(organisation="south")
    assert not world.evaluate(world.homes[0], "metering:list_periods", nothing, Page[Period]).items


def test_a_period_of_a_wrong_year_is_refused(world):
    error = refused(world, TooFarAhead, slot_start_s=DELIVERY_S * 5)
    assert error.details["latest_s"] == world.time_s + MarketRules().horizon_s


def test_the_last_period_can_be_cancelled_until_it_begins(world):
    first = world.open_period()
    wrong = world.open_period(slot_start_s=DELIVERY_S + 30 * 86_400)
    missed = {"slot_start_s": DELIVERY_S + HOUR_S}
    refused(world, PeriodOverlaps, **missed)
    with pytest.raises(PeriodOverlaps):
        cancel(world, first)
    with pytest.raises(Forbidden):
        cancel(world, wrong, by=caller("north.other", "utility"))
    cancel(world, wrong)
    world.open_period(**missed)
    world.advance_to(DELIVERY_S + HOUR_S)
    with pytest.raises(PeriodHasBegun):
        cancel(world, first)


def cancel(world, period, *, by=UTILITY):
    request = PeriodRef(organisation="north", slot_start_s=period.slot_start_s)
    world.submit(by, "metering:cancel_period", request)


def test_only_a_utility_may_open_a_period(world):
    for who in (world.homes[0], AGENT):
        with pytest.raises(Forbidden):
            world.open_period(who)


@pytest.mark.parametrize(
    ("changes", "reason"),
    [
        ({"slots": 3, "shortfall_nano_per_wh": Int64Array([1, 2])}, "shortfall_nano_per_wh has 2 numbers"),
        ({"surplus_nano_per_wh": Int64Array([])}, "surplus_nano_per_wh has 0 numbers"),
        ({"correct_s": 599}, "here 599"),
        ({"wait_s": 4 * 86_400, "correct_s": 4 * 86_400}, "here 259200"),
        ({"sharing": key(inside=59_999)}, "in slot 0 a neighbour's energy earns 59999"),
        ({"sharing": key(inside=200_000, fee=100_001)}, "costs 300001"),
        ({"sharing": key(inside=200_000, rounds=[Rule.FIXED, Rule.USE])}, "give both or neither"),
        ({"sharing": key(inside=200_000, parts=[ANN])}, "give both or neither"),
        ({"sharing": key(inside=200_000, rounds=[Rule.FIXED], parts=[ANN, ANN])}, "different homes"),
        ({"sharing": key(inside=200_000, rounds=[Rule.FIXED], parts=[SAM])}, "different homes of north"),
        ({"slots": 2_981}, "slots"),
        ({"slot_s": 1_000}, "slot_s"),
    ],
)
def test_a_period_with_inconsistent_fields_is_refused_and_the_reason_names_the_field(world, changes, reason):
    assert reason in str(refused(world, InvalidArgument, **changes))


def test_a_price_beyond_the_voted_cap_is_refused(world):
    world.committed.apply(
        {"governance": {MARKET: encode(MarketRules(highest_price_cap_nano_per_wh=299_999))}}
    )
    assert refused(world, PriceTooHigh).details == {"highest_nano_per_wh": 299_999}
    assert refused(
        world,
        PriceTooHigh,
        shortfall_nano_per_wh=Int64Array([0]),
        surplus_nano_per_wh=Int64Array([-300_000]),
    )


def test_a_period_has_one_session_which_must_plan_its_slots(world):
    slots = world.open_period(slots=2).starts()
    ctx = world.context()
    with pytest.raises(InvalidArgument, match="has 2 slots of 3600 s"):
        bind_session(ctx, "short", slots[:1])
    bind_session(ctx, "first", slots)
    with pytest.raises(SessionBound):
        bind_session(ctx, "second", slots)


def test_a_period_of_rules_1_has_no_session():
    world = World(rules_version=1)
    slots = world.open_period().starts()
    with pytest.raises(InvalidArgument, match="opened under rules 1"):
        bind_session(world.context(), "first", slots)


def test_a_period_on_the_first_day_of_1970_is_found_by_the_searches_that_look_back(world):
    world.time_s = 0
    period = world.open_period(slot_start_s=HOUR_S)
    world.time_s = period.end_s
    ctx = world.context()
    assert archive._has_period(ctx, "north", 0)
    assert not gain_caps.caps_differ(ctx, {"north", "south"}, period.starts())
    with pytest.raises(PeriodOverlaps):
        require_past_and_free(ctx, 0, period.end_s)
