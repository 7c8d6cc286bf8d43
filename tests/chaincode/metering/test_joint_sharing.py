"""Homes of several utilities share energy; bills and debts are checked against `joint_by_hand.py`."""

import random
from collections import Counter
from itertools import combinations

import numpy as np
import pytest
from msgspec import UNSET
from msgspec.structs import replace

from chaincode.accounts.records import Account, Issuer, PageOfOrganisations, Party
from chaincode.api import AlreadyExists, Int64Array, InvalidArgument, NotFound, Page
from chaincode.metering import joint_sharing
from chaincode.metering.billing import Billing, HomeEnergy, sums_of
from chaincode.metering.errors import WindowClosed
from chaincode.metering.firm_trades import Trade
from chaincode.metering.joint_debts import JointEntries, JointMonth
from chaincode.metering.joint_records import CharterMember
from chaincode.metering.joint_sharing import JointTerms
from chaincode.metering.matching import KEPT_S, OFFER_WITHIN_S
from chaincode.metering.records import GainCap, Part, RoundSums, Rule, StateSums, Sums
from chaincode.testing import caller
from market.billing.bills.exact_array import ExactArray
from tests.calculations import joint_by_hand as by_hand
from tests.calculations.joint_by_hand import Tariff
from tests.chaincode.metering.valley import (
    EXCHANGE,
    MONEY_NANO,
    Valley,
    charter_of,
    day_of,
    energy_of,
    utility,
)
from tests.chaincode.metering.world import DAY_S, DELIVERY_S, HOUR_S

NORTH, EAST = Tariff(buy=300_000, sell=70_000, fee=30_000), Tariff(buy=250_000, sell=60_000, fee=40_000)
PRICE = (NORTH.sell + EAST.top) // 2
SUNNY, SHADED = [[-3_000], [1_000]], [[1_500], [4_500]]


def delivered(*, most_wh=10**6, **tariffs):
    """Return a valley whose utilities have founded a community, after a day of one hour or more."""
    tariffs = tariffs or {"north": [NORTH], "east": [EAST]}
    valley = Valley(*tariffs)
    valley.sign(charter_of(*tariffs, most_wh=most_wh))
    for name, own in tariffs.items():
        valley.open_day(name, own)
    valley.advance_to(max(each.end_s for each in valley.periods.values()))
    return valley


def matched(valley, **meters_wh):
    """Bill, offer and match; return the bills from before the match."""
    before = {name: valley.bill(name, rows) for name, rows in meters_wh.items()}
    for name in meters_wh:
        valley.offer(name)
    valley.pass_s(1)
    return before


def test_one_utilitys_surplus_is_shared_with_the_homes_of_the_other_at_the_middle_price():
    valley = delivered()
    before = matched(valley, north=SUNNY, east=SHADED)
    assert all(valley.match(name).changes_bills for name in before)
    assert valley.bill("north", SUNNY) == [
        before["north"][0] - 2_000 * (PRICE - NORTH.sell),
        before["north"][1],
    ]
    saved = EAST.top - PRICE
    assert valley.bill("east", SHADED) == [1_500 * EAST.buy - 500 * saved, 4_500 * EAST.buy - 1_500 * saved]
    assert valley.debts() == {("east", "north"): 2_000 * (PRICE - EXCHANGE)}
    assert not any(valley.match(name).changes_bills for name in before)


@pytest.mark.parametrize(("sessions", "planned"), [(("joint", "joint"), True), (("north", "east"), False)])
def test_only_a_session_that_has_planned_both_utilities_sets_the_price(sessions, planned):
    periods = delivered().periods.values()
    rests = {
        period.organisation: joint_sharing.NetPosition(
            replace(period, session_id=session, plan_nano_per_wh=Int64Array([10**6])), [rest_wh]
        )
        for period, session, rest_wh in zip(periods, sessions, (-1, 1), strict=True)
    }
    [flow] = joint_sharing.match(rests, energy_nano_per_wh=0)
    assert list(flow.price_nano_per_wh) == [(3 * EAST.top + PRICE) // 4 if planned else PRICE]


def test_the_match_waits_84_hours_for_a_silent_member_and_then_leaves_it_out():
    valley = delivered(north=[NORTH], east=[EAST], west=[EAST])
    end_s = valley.time_s
    matched(valley, north=SUNNY, east=SHADED)
    valley.advance_to(end_s + OFFER_WITHIN_S)
    assert not valley.match("north").offer.is_matched
    valley.pass_s(1)
    assert valley.match("north").offer.partners == ["east"]
    assert valley.bill("west", SHADED) == [1_500 * EAST.buy, 4_500 * EAST.buy]
    with pytest.raises(WindowClosed):
        valley.offer("west")


def test_a_utility_that_withdraws_energy_pays_the_rebate_that_its_partner_has_granted():
    valley = delivered()
    matched(valley, north=SUNNY, east=SHADED)
    east = valley.bill("east", SHADED)
    valley.bill("north", [[-1_500], [1_000]])
    assert valley.debts() == {("east", "north"): 500 * (PRICE - EXCHANGE) - 1_500 * (EAST.top - PRICE)}
    assert not valley.match("east").changes_bills
    assert valley.bill("east", SHADED) == east
    valley.bill("north", [[-9_000], [1_000]])
    assert valley.debts() == {("east", "north"): 2_000 * (PRICE - EXCHANGE)}


def test_a_surplus_is_shared_only_up_to_the_limit_of_the_charter():
    valley = delivered(most_wh=700)
    matched(valley, north=SUNNY, east=SHADED)
    assert valley.debts() == {("east", "north"): 700 * (PRICE - EXCHANGE)}


def test_sums_cannot_claim_another_rebate_than_the_match_gives():
    valley = delivered()
    matched(valley, north=SUNNY, east=SHADED)
    sums = valley.sums("east", energy_of("east", SHADED))
    less = replace(sums, joint=replace(sums.joint, rebate_nano=Int64Array([sums.joint.rebate_nano[0] - 1])))
    with pytest.raises(InvalidArgument, match="joint"):
        valley.submit(utility("east"), "metering:state_sums", StateSums(slot_start_s=DELIVERY_S, sums=less))


def test_an_offer_needs_a_charter_fitting_terms_and_stated_sums_and_is_accepted_once():
    valley = Valley("east", "north", "south", "west")
    valley.sign(charter_of("east", "north", "south"))
    valley.open_day("north", [NORTH])
    valley.open_day("west", [EAST])
    valley.open_day("east", [EAST], slot_s=900)
    valley.open_day("south", [EAST], rounds=[Rule.FIXED], parts=[Part(party_id="south.h0", parts=1)])
    valley.advance_to(DELIVERY_S + HOUR_S)
    for name, refusal, words in (
        ("west", NotFound, "chartered"),
        ("east", InvalidArgument, "slots of 3600"),
        ("south", InvalidArgument, "by use"),
        ("north", InvalidArgument, "no sums"),
    ):
        with pytest.raises(refusal, match=words):
            valley.offer(name)
    matched(valley, north=SUNNY)
    with pytest.raises(AlreadyExists):
        valley.offer("north")


def test_a_member_with_a_longer_day_is_not_matched_and_does_not_stop_the_others():
    valley = delivered(north=[NORTH], east=[EAST], west=[EAST, EAST])
    matched(valley, west=[[900, 900]], north=SUNNY, east=SHADED)
    valley.pass_s(OFFER_WITHIN_S + 1)
    assert [valley.match(name).offer.partners for name in ("north", "west")] == [["east"], []]


def test_offers_and_flows_leave_the_state_after_the_periods_have_closed():
    valley = delivered()
    matched(valley, north=SUNNY, east=SHADED)

    def kinds():
        return {key.partition("/")[0] for key, _ in valley.committed.scan("metering", "!", "\x7f")}

    valley.pass_s(119 * DAY_S)
    assert kinds() >= {"offer", "flow"}
    valley.pass_s(2 * DAY_S)
    assert not kinds() & {"offer", "flow"}


@pytest.mark.parametrize("seed", range(60))
def test_joint_sharing_never_raises_a_bill_or_shares_more_than_a_home_has(seed):
    draw = random.Random(seed).randint
    valley = Valley("north", "east")
    parts = [Part(party_id=f"north.h{at}", parts=draw(1, 9)) for at in range(3)]
    valley.open_day("north", [NORTH] * 6, rounds=[Rule.FIXED, Rule.USE], parts=parts)
    valley.open_day("east", [EAST] * 6)
    north, east = valley.periods.values()

    def trade():
        wh = draw(-1, 1) * draw(0, 3_000)
        return Trade(wh, wh * draw(0, 400_000))

    homes = [
        HomeEnergy(
            f"north.h{at}",
            [draw(-4_000, 4_000) for _ in range(6)],
            [trade() for _ in range(6)],
            gain_cap=GainCap() if seed % 2 else None,
        )
        for at in range(5)
    ]
    sums = sums_of(north, homes)
    rest_wh = joint_sharing.rest_wh(sums)
    rests = {"north": (north, rest_wh), "east": (east, [-2 * wh for wh in rest_wh])}
    flows = joint_sharing.match(
        {k: joint_sharing.NetPosition(*v) for k, v in rests.items()}, energy_nano_per_wh=0
    )
    joint = joint_sharing.joint_sums(flows, "north", sums)
    assert list(joint.energy_wh) == rest_wh
    alone, jointly = (Billing(north, replace(sums, joint=each)) for each in (UNSET, joint))
    for slot in range(6):
        old, new = ([each.slots(home)[slot] for home in homes] for each in (alone, jointly))
        saved = [a.total_nano - b.total_nano for a, b in zip(old, new, strict=True)]
        assert min(saved) >= 0
        assert 0 <= joint.rebate_nano[slot] - sum(saved) < len(homes)
        for home, bill in zip(homes, new, strict=True):
            assert abs(bill.shared_nano_kwh + bill.delivered_nano_kwh) <= abs(home.metered_wh[slot]) * 10**6


def random_meters(draw, homes, slots):
    return [[draw(-1, 1) * draw(0, 10 ** draw(0, 4)) for _ in range(slots)] for _ in range(homes)]


def in_slot(by_utility, slot):
    return {name: [row[slot] for row in rows] for name, rows in by_utility.items()}


@pytest.mark.parametrize(("seed", "size"), [*((seed, 2 + seed % 3) for seed in range(45)), (45, 20)])
def test_late_missing_and_corrected_sums_give_the_calculated_bills_and_all_money_adds_up_to_zero(seed, size):
    chance, slots, names = random.Random(seed), 5, [f"u{number:02}" for number in range(size)]
    draw = chance.randint
    tariffs = {
        name: [Tariff(draw(-50_000, 500_000), draw(-100_000, 200_000), draw(0, 80_000)) for _ in range(slots)]
        for name in names
    }
    valley = delivered(**tariffs)
    end_s = valley.time_s
    meters = {name: random_meters(draw, draw(1, 5), slots) for name in names}
    fates = {name: chance.choice(["early", "early", "slow", "slow", "late", "missing"]) for name in names}
    for fate in ("early", "slow"):
        matched(valley, **{name: meters[name] for name in names if fates[name] == fate})
        valley.pass_s(DAY_S)
    offered = {name: meters[name] for name in names if fates[name] in ("early", "slow")}
    valley.advance_to(end_s + OFFER_WITHIN_S + 1)
    valley.pass_s(1)
    billed = [name for name in names if fates[name] != "missing"]
    bills = {name: valley.bill(name, meters[name]) for name in billed}
    for name in chance.choices(billed, k=draw(0, 4)) if billed else ():
        meters[name] = random_meters(draw, len(meters[name]), slots)
        bills[name] = valley.bill(name, meters[name])
    assert all(valley.bill(name, meters[name]) == bills[name] for name in billed), "a correction has spread"
    valley.pass_s(2)

    debts, expected, alone = Counter(), Counter(), Counter()
    for slot in range(slots):
        prices, final = {name: own[slot] for name, own in tariffs.items()}, in_slot(meters, slot)
        rests = {name: by_hand.rest_of(prices[name], own) for name, own in in_slot(offered, slot).items()}
        found = by_hand.slot(prices, final, offered=rests, exchange=EXCHANGE)
        debts.update(found.debts)
        for name in billed:
            expected.update({(name, at): nano for at, nano in enumerate(found.bills[name])})
    for name in billed:
        homes = energy_of(name, meters[name])
        without = Billing(valley.periods[name], sums_of(valley.periods[name], homes))
        alone.update({(name, at): sum(without.costs_nano(home)) for at, home in enumerate(homes)})
    for (name, at), nano in expected.items():
        assert abs(bills[name][at] - nano) < 5 * slots  # each share is rounded down to 1e-9 kWh and a nano
        assert bills[name][at] <= alone[name, at]
    owed = {pair: by_hand.net_debt(debts, *pair) for pair in combinations(names, 2)}
    assert valley.debts() == {pair: nano for pair, nano in owed.items() if nano}

    def gained_nano(party):
        account = valley.evaluate(party, "accounts:statement", Party(party_id=party.party_id), Account)
        return account.free_nano + account.held_nano - MONEY_NANO

    homes_nano = {(name, at): gained_nano(caller(f"{name}.h{at}", "home")) for name, at in expected}
    assert homes_nano == {(name, at): -bills[name][at] for name, at in expected}
    issuers = valley.evaluate(utility("u00"), "accounts:list_issuers", PageOfOrganisations(), Page[Issuer])
    owes_nano = {each.organisation: each.liable_nano - 6 * MONEY_NANO for each in issuers.items}
    assert owes_nano == {name: sum(by_hand.net_debt(debts, name, other) for other in names) for name in names}
    assert sum(homes_nano.values()) + sum(gained_nano(utility(name)) - owes_nano[name] for name in names) == 0


def entries(valley, *, days, slot_days):
    """Return the entries that were recorded on `days`, or are for `slot_days`. The delivery is on day 0."""
    first_day = DELIVERY_S // DAY_S
    request = JointMonth(
        organisation="north",
        partner="east",
        from_day=first_day + days.start,
        until_day=first_day + days.stop,
        from_s=DELIVERY_S + slot_days.start * DAY_S,
        until_s=DELIVERY_S + slot_days.stop * DAY_S,
    )
    return valley.evaluate(utility("north"), "metering:read_joint_entries", request, JointEntries).entries


def test_a_match_is_listed_by_the_day_of_its_record_or_of_its_slots_for_at_most_32_days():
    valley = delivered()
    matched(valley, north=SUNNY, east=SHADED)
    assert len(entries(valley, days=range(1), slot_days=range(5, 6))) == 1
    assert len(entries(valley, days=range(5, 6), slot_days=range(1))) == 1
    with pytest.raises(InvalidArgument, match="0 to 32 days"):
        entries(valley, days=range(33), slot_days=range(1))


@pytest.mark.parametrize(("needed_wh", "spare_wh", "rest_wh"), [(30, 0, 10), (10, 50, -30)])
def test_sums_that_share_more_than_was_spare_or_needed_do_not_enlarge_the_rest(needed_wh, spare_wh, rest_wh):
    shared = RoundSums(weights=Int64Array([needed_wh * 10**6]), given_nano_kwh=Int64Array([20 * 10**6]))
    assert joint_sharing.rest_wh(Sums(surplus_wh=Int64Array([spare_wh]), rounds=[shared])) == [rest_wh]


def test_a_home_that_the_sums_lack_gets_no_more_than_the_whole_joint_rebate():
    terms = JointTerms(energy_wh=-10, rebate_nano=700, spare_wh=20)
    assert joint_sharing.joint_share_of(-50, 0, terms).rebate_nano == 700


def test_in_an_array_of_slots_one_without_joint_energy_has_no_rebate():
    terms = JointTerms(*(ExactArray(np.array([value, 0])) for value in (-10, 700, 0, 20)))
    share = joint_sharing.joint_share_of(ExactArray(np.array([-10, 0])), 0, terms)
    assert share.rebate_nano.to_numpy().tolist() == [350, 0]


def test_a_utility_cannot_offer_the_rest_of_another():
    valley = delivered()
    valley.bill("north", SUNNY)
    with pytest.raises(InvalidArgument, match="organisation must be the caller's"):
        valley.submit(utility("north"), "metering:offer_rest", day_of("east"))


def test_an_offer_whose_value_could_overflow_a_debt_is_refused(monkeypatch):
    monkeypatch.setattr("chaincode.metering.matching.MAX_NANO", 1_000 * NORTH.buy - 1)
    valley = delivered(most_wh=1_000)
    valley.bill("north", SUNNY)
    with pytest.raises(InvalidArgument, match="prices are too large"):
        valley.offer("north")


@pytest.mark.parametrize(("correct_s", "closes_s"), [(HOUR_S, OFFER_WITHIN_S), (9 * DAY_S, 9 * DAY_S)])
def test_an_offer_is_kept_for_60_days_after_both_its_match_and_its_period_have_closed(correct_s, closes_s):
    valley = Valley("north", "east")
    valley.sign(charter_of("north", "east"))
    valley.open_day("north", [NORTH], correct_s=correct_s)
    valley.advance_to(valley.periods["north"].end_s)
    valley.bill("north", SUNNY)
    valley.offer("north")
    valley.pass_s(closes_s + KEPT_S)
    assert valley.match("north") is not None
    valley.pass_s(1)
    assert valley.match("north") is None


@pytest.mark.parametrize(("north_wh", "east_wh"), [(300, 10**6), (10**6, 300)])
def test_the_limit_of_either_member_bounds_the_match(north_wh, east_wh):
    members = [
        CharterMember(organisation="east", most_wh=east_wh),
        CharterMember(organisation="north", most_wh=north_wh),
    ]
    valley = Valley("north", "east")
    valley.sign(charter_of("north", "east", members=members))
    valley.open_day("north", [NORTH])
    valley.open_day("east", [EAST])
    valley.advance_to(valley.periods["north"].end_s)
    matched(valley, north=SUNNY, east=SHADED)
    assert list(valley.match("north").flows[0].matched_wh) == [300]
