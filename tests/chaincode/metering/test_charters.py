"""Utilities found, change and leave a joint community by charters."""

import pytest
from msgspec.structs import replace

from chaincode.api import AlreadyExists, Forbidden, InvalidArgument, NotFound, Page
from chaincode.api.errors import UnknownFunction
from chaincode.metering.errors import PeriodHasBegun, PriceTooHigh
from chaincode.metering.joint_records import Community, LeaveCharter, PageOfCharters, SignedCharter
from chaincode.metering.records import PeriodRef
from chaincode.testing import caller
from tests.chaincode.metering.valley import Valley, charter_of, utility
from tests.chaincode.metering.world import DAY_S, DELIVERY_S, HOUR_S

TWO, THREE = charter_of("east", "north"), charter_of("east", "north", "west")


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


def test_signatures_of_different_terms_found_nothing(valley):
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


def test_a_member_leaves_alone_from_a_day_that_is_not_planned_and_the_others_stay(valley):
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
