"""Utilities found, change and leave a joint community by charters."""

import random
from contextlib import suppress

import pytest
from msgspec.structs import replace

from chaincode.api import AlreadyExists, Forbidden, InvalidArgument, NotFound, Page
from chaincode.api.errors import UnknownFunction
from chaincode.metering.errors import PeriodHasBegun, PriceTooHigh
from chaincode.metering.joint_records import (
    Community,
    JointPlanning,
    LeaveCharter,
    PageOfCharters,
    SignedCharter,
)
from chaincode.metering.records import PeriodRef
from chaincode.testing import caller
from tests.calculations.joint_by_hand import Tariff
from tests.chaincode.metering.valley import Valley, charter_of, utility
from tests.chaincode.metering.world import DAY_S, DELIVERY_S, HOUR_S

TWO, THREE = charter_of("east", "north"), charter_of("east", "north", "west")
TARIFF = Tariff(buy=300_000, sell=70_000, fee=30_000)


@pytest.fixture
def valley():
    return Valley("east", "north", "west")


def members(valley, name, day=0):
    asked = PeriodRef(organisation=name, slot_start_s=DELIVERY_S + day * DAY_S)
    try:
        return valley.evaluate(utility(name), "metering:read_community", asked, Community).members
    except NotFound:
        return None


def leave(valley, name, charter, day=0):
    request = LeaveCharter(charter_id=charter.charter_id, from_s=DELIVERY_S + day * DAY_S)
    valley.submit(utility(name), "metering:leave_charter", request)


def listed(valley):
    return valley.evaluate(
        utility("west"), "metering:list_charters", PageOfCharters(), Page[SignedCharter]
    ).items


def test_a_charter_holds_from_its_first_day_once_every_member_has_signed(valley):
    assert not valley.sign(THREE, "north", "west").is_founded
    assert members(valley, "north") is None
    assert valley.sign(THREE, "east").is_founded
    assert members(valley, "north", day=-1) is None
    assert members(valley, "north") == members(valley, "east", day=400) == ["east", "north", "west"]


def test_signatures_of_different_terms_do_not_found_a_community(valley):
    valley.sign(TWO, "north")
    valley.sign(replace(TWO, energy_nano_per_wh=60_001), "east")
    assert members(valley, "north") is None
    assert len(listed(valley)) == 2


@pytest.mark.parametrize(
    ("who", "charter", "refusal"),
    [
        (utility("west"), TWO, Forbidden),
        (caller("north.h0", "home"), TWO, Forbidden),
        (utility("north"), charter_of("north", "nowhere"), NotFound),
        (utility("north"), charter_of("north", "north"), InvalidArgument),
        (utility("north"), charter_of("north"), InvalidArgument),
        (utility("north"), replace(TWO, members=TWO.members[::-1]), InvalidArgument),
        (utility("north"), replace(TWO, start_s=DELIVERY_S - 3 * DAY_S), PeriodHasBegun),
        (utility("north"), replace(TWO, energy_nano_per_wh=10**12), PriceTooHigh),
    ],
)
def test_a_wrong_charter_or_signer_is_refused(valley, who, charter, refusal):
    with pytest.raises(refusal):
        valley.submit(who, "metering:sign_charter", charter)
    assert listed(valley) == []


def test_a_charter_cannot_be_signed_twice_or_after_its_first_day_has_begun(valley):
    valley.sign(TWO, "north")
    with pytest.raises(AlreadyExists):
        valley.sign(TWO, "north")
    valley.advance_to(DELIVERY_S)
    with pytest.raises(PeriodHasBegun):
        valley.sign(TWO, "east")


def test_a_withdrawn_signature_does_not_count(valley):
    valley.sign(THREE, "north", "east")
    leave(valley, "north", THREE)
    assert valley.sign(THREE, "west").signed == ["east", "west"]
    with pytest.raises(Forbidden):
        leave(valley, "north", THREE)
    for name in ("east", "west"):
        leave(valley, name, THREE)
    assert listed(valley) == []


def test_a_member_can_leave_from_an_unplanned_day_and_the_others_stay(valley):
    valley.sign(THREE)
    valley.advance_to(DELIVERY_S + 12 * HOUR_S)
    with pytest.raises(InvalidArgument, match="planned"):
        leave(valley, "west", THREE, day=1)
    leave(valley, "west", THREE, day=2)
    with pytest.raises(AlreadyExists):
        leave(valley, "west", THREE, day=5)
    assert members(valley, "west", day=1) == ["east", "north", "west"]
    assert (members(valley, "west", day=2), members(valley, "east", day=2)) == (None, ["east", "north"])
    leave(valley, "north", THREE, day=3)
    assert members(valley, "east", day=3) is None


def test_a_later_charter_replaces_the_earlier_one_from_its_first_day(valley):
    valley.sign(TWO)
    valley.sign(charter_of("north", "west", start_s=DELIVERY_S + 2 * DAY_S))
    assert members(valley, "north", day=1) == ["east", "north"]
    assert (members(valley, "north", day=2), members(valley, "east", day=2)) == (["north", "west"], None)


def test_earlier_rules_have_no_charters():
    with pytest.raises(UnknownFunction):
        Valley("east", "north", rules_version=3).sign(TWO)


def abandon(valley, day, **changes):
    """Let east and north found a charter, and leave it from its first day on."""
    mistake = replace(TWO, start_s=DELIVERY_S + day * DAY_S, **changes)
    valley.sign(mistake)
    for name in mistake.organisations:
        leave(valley, name, mistake, day)


def open_next_hour(valley, name):
    valley.open_day(name, [TARIFF], slot_start_s=(valley.time_s // HOUR_S + 1) * HOUR_S)


@pytest.mark.parametrize("day", [0, 10])
def test_an_abandoned_charter_does_not_replace_the_earlier_one(valley, day):
    valley.sign(THREE)
    abandon(valley, day)
    assert members(valley, "north", day) == THREE.organisations


def test_an_abandoned_charter_does_not_return_when_its_replacement_is_abandoned(valley):
    second = replace(TWO, name="second")
    for charter in (THREE, TWO, second):
        valley.sign(charter)
    for charter in (TWO, second):
        leave(valley, "east", charter)
        leave(valley, "north", charter)
    assert members(valley, "north") == THREE.organisations


@pytest.mark.parametrize(("hours_before", "expected"), [(13, THREE.organisations), (12, None), (-48, None)])
def test_rules_5_cancel_a_charter_abandoned_under_rules_4_only_until_its_day_is_planned(
    hours_before, expected
):
    valley = Valley(*THREE.organisations, rules_version=4)
    valley.sign(THREE)
    abandon(valley, 10, planning=JointPlanning(lead_s=HOUR_S))
    assert members(valley, "north", 10) is None
    valley.advance_to(DELIVERY_S + 10 * DAY_S - hours_before * HOUR_S)
    valley.upgrade()
    open_next_hour(valley, "east")
    assert members(valley, "north", 10) == expected


def test_a_charter_cannot_begin_on_a_day_that_any_members_community_has_planned(valley):
    valley.sign(TWO)
    new = charter_of("north", "west", start_s=DELIVERY_S + DAY_S, planning=JointPlanning(lead_s=HOUR_S))
    valley.advance_to(DELIVERY_S + 12 * HOUR_S - 1)
    valley.sign(new, "north")
    valley.pass_s(1)
    with pytest.raises(InvalidArgument, match="community of north has planned"):
        valley.sign(new, "west")
    assert members(valley, "east", day=1) == TWO.organisations


def test_utilities_without_a_community_can_sign_until_the_first_day_begins(valley):
    valley.advance_to(DELIVERY_S - 1)
    assert valley.sign(TWO).is_founded


@pytest.mark.parametrize("rules", [4, 5])
def test_a_member_that_was_voted_out_is_not_awaited_and_leaves_from_the_next_unplanned_day(rules):
    valley = Valley(*THREE.organisations, rules_version=rules)
    valley.sign(THREE)
    valley.sign(replace(THREE, start_s=DELIVERY_S + 10 * DAY_S))
    for name in TWO.organisations:
        valley.open_day(name, [TARIFF])
    valley.advance_to(DELIVERY_S + 12 * HOUR_S)
    valley.vote_out("west")
    valley.upgrade()
    for name, energy_wh in (("north", -1_000), ("east", 1_000)):
        valley.bill(name, [[energy_wh]])
        valley.offer(name)
    valley.pass_s(1)
    assert valley.match("north").offer.partners == ["east"]
    open_next_hour(valley, "north")
    assert [len(members(valley, "east", day)) for day in (0, 1, 2, 10)] == [3, 3, 2, 2]


@pytest.mark.parametrize("seed", range(8))
def test_no_action_and_no_upgrade_changes_the_members_of_a_past_or_planned_day(seed):
    def members_until(last_day):
        return {(name, day): members(valley, name, day) for name in names for day in range(last_day + 1)}

    chance = random.Random(seed)
    names = THREE.organisations
    valley = Valley(*names, rules_version=4)
    for step in range(20):
        today = step // 2
        is_afternoon = step % 2
        valley.advance_to(DELIVERY_S + step * 12 * HOUR_S + 1)
        fixed = members_until(today)
        if is_afternoon and step >= 8:
            fixed |= {key: found for key, found in members_until(today + 1).items() if found}
        if step == 8:
            valley.upgrade()
        if step == 4 + 2 * seed:
            valley.vote_out("west")
        day = today + chance.randint(1, 3)
        charter = charter_of(
            *chance.sample(names, chance.randint(2, 3)), name=f"c{step}", start_s=DELIVERY_S + day * DAY_S
        )
        with suppress(InvalidArgument, NotFound):
            valley.sign(charter)
            for name in charter.organisations[: chance.randint(0, 3)]:
                leave(valley, name, charter, day)
        open_next_hour(valley, "north")
        assert {key: members(valley, *key) for key in fixed} == fixed
