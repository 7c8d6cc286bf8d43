"""A masked session takes its homes in pages, and what its participants read does not grow with them."""

import asyncio

import pytest

from chaincode.api import InvalidArgument, NotFound, Page
from chaincode.api.records import encode
from chaincode.transactive.grid_records import MAX_LISTED_BYTES, DayLimits, LimitsOfDay, SetGroup
from chaincode.transactive.hosted import named_in
from chaincode.transactive.masked_records import HostedHomes, InviteMasked, MaskedRound, OpenMasked
from chaincode.transactive.messages import PageOfRecords, SessionId
from chaincode.transactive.records import Phase
from market.transactive.sessions import open_masked
from tests.chaincode.street_ledger import MemoryClient
from tests.chaincode.transactive.community import AUDITOR, COORDINATOR, DAY
from tests.chaincode.transactive.feeder import GRID, START_S, TOWN, Feeder
from tests.chaincode.transactive.masked_street import WH, Street
from tests.chaincode.transactive.support import metered


def opening(homes, agents=(), pages=0):
    return OpenMasked(
        session_id=DAY, homes=homes, agents=list(agents), terms=metered(), within_s=60, pages=pages
    )


def invite(street, page, homes, session_id=DAY):
    street.submit(
        COORDINATOR, "transactive:invite_masked", InviteMasked(session_id=session_id, page=page, homes=homes)
    )


def test_two_thousand_hosted_homes_are_counted_and_only_their_host_reads_their_groups():
    street = Feeder(agents=3, hosted=2_100)
    homes, agents = (sorted(each.party_id for each in some) for some in (street.homes, street.agents))
    street.group("long", street.homes[:1_500])
    street.group("short", street.homes[1_500:1_502])
    for group in ("all", "long", "short"):
        street.limit(group, import_w=10**6)
    asyncio.run(open_masked(MemoryClient(street, COORDINATOR), opening(homes, agents)))
    street.enter(*street.senders)
    view = street.masked()
    assert (view.progress.participants, view.masking.limit_wh) == (2_103, 2_103 * 10_000)
    assert [(each.homes, each.hosted) for each in view.masking.groups] == [
        (agents, 2_098),
        ([], 1_500),
        ([], 0),
    ]
    assert max(len(encode(view)), *(len(each.payload) for each in street.events[-2:])) < 2_000
    pages = street.evaluate(
        COORDINATOR, "transactive:list_hosted", PageOfRecords(session_id=DAY), Page[HostedHomes]
    )
    long = sorted(each.party_id for each in street.homes[:1_500])
    assert named_in(view.masking.groups, pages.items)[1].homes == long
    assert not [key for key in street.state()["transactive"] if key.startswith("invitation/")]
    street.sum_up([0] * 8 + [0, 0, 2_103])
    asked = LimitsOfDay(organisation=TOWN, slot_start_s=START_S, slot_s=3_600, slots=2)
    for who, seen in ((AUDITOR, long), (street.homes[0], long[:1]), (street.agents[0], [])):
        whole, inner, _ = street.evaluate(who, "transactive:read_limits", asked, DayLimits).groups
        assert whole.plan.size == 2_101
        assert inner.plan.size == 1_500
        assert inner.plan.homes == seen
        assert inner.limits.homes == seen


@pytest.mark.parametrize(
    ("page", "rows", "session_id", "reason"),
    [
        (1, [0], DAY, "page 0 .* is missing"),
        (0, [0], "other", "page 0 .* is missing"),
        (0, [0, 1], DAY, "duplicates"),
    ],
)
def test_a_missing_page_of_invitations_or_a_home_invited_twice_is_refused(page, rows, session_id, reason):
    street = Street()
    homes = [each.party_id for each in street.homes]
    invite(street, page, [homes[row] for row in rows], session_id)
    with pytest.raises(InvalidArgument, match=reason):
        street.submit(COORDINATOR, "transactive:open_masked", opening(homes[1:], pages=1))


def test_a_page_of_invitations_with_an_unregistered_home_is_refused():
    street = Street()
    with pytest.raises(NotFound):
        invite(street, 0, [f"{TOWN}.nobody"])


def test_a_group_too_large_for_a_query_to_return_is_refused():
    homes = [f"{TOWN}.{number:060d}" for number in range(MAX_LISTED_BYTES // 60)]
    street = Street()
    with pytest.raises(InvalidArgument, match="at most 400000 bytes"):
        street.submit(GRID, "transactive:set_group", SetGroup(organisation=TOWN, group="wide", homes=homes))


def test_an_agent_can_read_whether_it_has_answered_the_current_round():
    street = Street().started()
    for each in street.agents[:2]:
        street.send(each, [0] * 5)
    for who, answered in ((street.agents[0], [street.agents[0].party_id]), (street.agents[2], [])):
        found = street.evaluate(who, "transactive:read_round", SessionId(session_id=DAY), MaskedRound)
        assert (found.round, found.answered) == (1, answered)


def test_one_timer_follows_all_rounds_and_still_ends_a_late_one_at_its_deadline():
    street = Street().started()
    for _ in range(10):
        street.advance_to(street.time_s + 1)
        street.sum_up([500 * WH, 0, 10**9, 0, 5])
    assert len([key for key in street.state()["ledger"] if key.startswith("timer/transactive")]) == 2
    deadline_s = street.masked().progress.deadline_s
    street.advance_to(deadline_s)
    assert street.masked().round == 11
    street.advance_to(deadline_s + 1)
    assert (street.phase(), street.masked().round) == (Phase.ITERATING, 12)
