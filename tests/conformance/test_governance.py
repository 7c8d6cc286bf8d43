"""The organisations decide together, and what they decide holds from then on."""

from itertools import takewhile

import pytest
from msgspec.structs import replace

from chaincode.accounts.records import Party
from chaincode.api import Page
from chaincode.api.context import VOTER_ROLE
from chaincode.api.records import encode
from chaincode.api.versions import NEWEST_RULES
from chaincode.auction.guests import Guests
from chaincode.escrow.hold_nodes import TermStatus
from chaincode.escrow.purses import MemberPurses
from chaincode.governance.leaving import Departure
from chaincode.governance.messages import (
    AddOrganisation,
    AddValidator,
    CancelUpgrade,
    CastVote,
    PageRequest,
    ParameterChanges,
    Parameters,
    Proposal,
    ProposalNumber,
    ProposalView,
    Propose,
    ProposedAction,
    Rehearsal,
    ReinstateValidator,
    RemoveValidator,
    SetObservers,
    SetParameters,
    Status,
    Support,
    TakeSeat,
    Upgrade,
    UpgradeView,
    Validators,
)
from chaincode.governance.records import (
    Admission,
    ConsensusLimits,
    Incident,
    MarketRules,
    Observer,
    ObserverOwners,
    Software,
)
from chaincode.governance.upgrade_dates import UpgradeDate, UpgradeRef
from chaincode.registry.records import LastDay, Manufacturer, Organisation, OrganisationId
from chaincode.registry.voting_keys import VotingCertificate, VotingKeys
from network.chain.block import Block
from network.chain.validator_key import ValidatorKey
from network.client import Refused
from tests.conformance.assembly import Assembly
from tests.conformance.ledgers import START_S, authority
from tests.conformance.town import together
from tests.conformance.trading import Trading

NOTHING_NEW = SetParameters(market=MarketRules())
NEXT_RULES = NEWEST_RULES + 1
MUCH_LATER = 10**9


@pytest.fixture
def assembly(town):
    return Assembly(town)


@pytest.fixture
def north(assembly):
    return assembly.admins["north"]


@pytest.fixture
def seats(north):
    return north.query("governance:read_validators", None, Validators).seats


def refused(member, action):
    """Return code and details with which a proposal is refused."""
    refusal = member.refusal("governance:propose", Propose(action=action))
    return refusal.code, refusal.details


def test_more_than_two_thirds_carry_a_proposal_and_it_holds_at_once(town, assembly, north):
    capped = SetParameters(market=MarketRules(highest_price_cap_nano_per_wh=10))
    proposal = assembly.propose(capped)
    first = town.height
    votes = [assembly.vote(proposal, name) for name in ("east", "north", "south")]
    assert [each.status for each in votes] == [Status.OPEN, Status.OPEN, Status.EXECUTED]
    last = town.height
    try:
        assert north.query("governance:read_parameters", None, Parameters).market == capped.market
        trading = Trading(town, [assembly.admins["east"], north])
        refusal = trading.coordinator.refusal("transactive:open_session", trading.request())
        assert (refusal.code, refusal.details) == ("PRICE_CAP_TOO_HIGH", {"highest_nano_per_wh": 10})
    finally:
        assembly.carry(NOTHING_NEW)
    told = takewhile(lambda event: event.height <= last, town.events(first, contract="governance"))
    assert [event.name for event in told] == [
        "proposal_opened",
        *["voted"] * 3,
        "proposal_passed",
        "parameters_set",
        "proposal_closed",
    ]


def test_a_proposal_changes_only_the_parameters_that_it_names(assembly, north):
    def propose(**market):
        action = {"type": "set_parameters", "market": market}
        return north.submit("governance:propose", {"action": action}, Proposal).result

    price, hold = propose(exchange_nano_per_wh=90_000), propose(hold_s=4 * 86_400)
    try:
        for proposal in (price, hold):
            for name in ("east", "north", "south"):
                assembly.vote(proposal, name)
        market = north.query("governance:read_parameters", None, Parameters).market
        assert market == MarketRules(exchange_nano_per_wh=90_000, hold_s=4 * 86_400)
        changes = north.query("governance:read_changes", ProposalNumber(number=hold.number), ParameterChanges)
        assert changes.named == {"market.hold_s": 4 * 86_400}
    finally:
        assembly.carry(NOTHING_NEW)


def test_votes_are_cast_once_while_a_proposal_is_open_and_are_read_by_everybody(town, assembly, north):
    proposal = assembly.propose(NOTHING_NEW)
    yes = CastVote(number=proposal.number, approve=True)
    assembly.vote(proposal, "north")
    twice = north.refusal("governance:vote", yes)
    assert (twice.code, twice.details["organisation"]) == ("ALREADY_VOTED", "north")
    assert town.member("guest").refusal("governance:vote", yes).code == "FORBIDDEN"
    assembly.vote(proposal, "east", approve=False)
    seen = town.member("reader").query(
        "governance:read_proposal", ProposalNumber(number=proposal.number), ProposalView
    )
    assert (seen.yes, seen.no, seen.needed) == (1, 1, 3)
    assert [vote.organisation for vote in seen.votes] == ["east", "north"]
    assert assembly.vote(proposal, "south", approve=False).status is Status.REJECTED
    late = assembly.admins["west"].refusal("governance:vote", yes)
    assert (late.code, late.details) == (
        "PROPOSAL_CLOSED",
        {"number": proposal.number, "status": "rejected"},
    )
    nothing = ProposalNumber(number=10**6)
    assert north.refusal("governance:read_proposal", nothing, query=True).code == "NOT_FOUND"


def test_a_proposal_is_taken_back_by_the_organisation_that_made_it(assembly):
    proposal = assembly.propose(NOTHING_NEW)
    number = ProposalNumber(number=proposal.number)
    assert assembly.admins["south"].refusal("governance:withdraw", number).code == "FORBIDDEN"
    assert assembly.withdraw(proposal).status is Status.WITHDRAWN
    assert assembly.admins["north"].refusal("governance:withdraw", number).code == "PROPOSAL_CLOSED"


def test_an_organisation_has_ten_open_proposals_at_most(assembly):
    opened = together(lambda: assembly.propose(NOTHING_NEW, by="east") for _ in range(10))
    assert refused(assembly.admins["east"], NOTHING_NEW) == ("TOO_MANY_PROPOSALS", {"limit": 10})
    page = assembly.admins["east"].query(
        "governance:list_proposals",
        PageRequest(limit=4, bookmark=f"proposal/{min(each.number for each in opened):010d}"),
        Page[Proposal],
    )
    numbers = sorted(each.number for each in opened)
    assert [proposal.number for proposal in page.items] == numbers[1:5]
    together(lambda each=each: assembly.withdraw(each) for each in opened)


def test_what_passes_and_can_be_done_no_more_has_failed(town, assembly):
    cooperative = authority(town.name("cooperative"))
    adding = AddOrganisation(organisation=cooperative.organisation, ca_certificate=cooperative.certificate)
    second = assembly.propose(adding)
    with assembly.admitted(cooperative):
        decided = assembly.decide(second)
    assert (decided.status, decided.failure) == (Status.FAILED, "ALREADY_EXISTS")


def test_one_organisation_alone_admits_nobody(town, north):
    stranger = authority(town.name("stranger"))
    name = stranger.organisation
    for function, wish in (
        ("add_organisation", Organisation(organisation=name, ca_certificate=stranger.certificate)),
        ("add_manufacturer", Manufacturer(manufacturer=name, root_certificate=stranger.certificate)),
    ):
        refusal = north.refusal(f"governance:{function}", wish)
        assert (refusal.code, refusal.details) == ("NEEDS_VOTE", {"electors": 4})


def test_members_of_an_organisation_that_was_dismissed_are_strangers(town, assembly):
    cooperative = authority(town.name("cooperative"))
    name = cooperative.organisation
    carla = town.acting(cooperative.issue_client("carla", role="home", not_before_s=START_S), f"{name}.carla")
    admin = cooperative.issue_client("admin", role="consortium-admin", not_before_s=START_S)
    admin = town.acting(admin, f"{name}.admin")
    with assembly.admitted(cooperative):
        carla.submit("accounts:open", Party(party_id=carla.party_id))
        if carla.query("governance:read_validators", None, Validators).seats:  # they alone vote
            assert refused(admin, NOTHING_NEW) == ("NOT_AN_ELECTOR", {"organisation": name})
    refusal = carla.refusal("accounts:open", Party(party_id=carla.party_id))
    assert (refusal.code, refusal.details) == ("UNKNOWN_ORGANISATION", {"organisation": name})


def test_a_member_names_its_last_day_and_leaves_with_a_final_statement(town, assembly):
    cooperative = authority(town.name("cooperative"))
    name = cooperative.organisation
    admin = cooperative.issue_client("admin", role="consortium-admin", not_before_s=START_S)
    admin = town.acting(admin, f"{name}.admin")
    north, named = assembly.admins["north"], OrganisationId(organisation=name)
    with assembly.admitted(cooperative):
        admin.submit("governance:name_last_day", LastDay(day=30_000))
        admin.submit("governance:name_observers", ObserverOwners(owners={"ab" * 20: name}))
        assert north.query("governance:read_observer_owners", None, ObserverOwners).owners["ab" * 20] == name
        assert north.query("governance:read_departure", named, Departure).last_day == 30_000
        assert north.query("auction:list_guests", named, Guests).organisations == []
        assert north.query("escrow:read_member_purses", named, MemberPurses).total_nano == 0
    assert north.query("governance:read_departure", named, Departure).final.debts == []
    assert "ab" * 20 not in north.query("governance:read_observer_owners", None, ObserverOwners).owners
    first = ProposalNumber(number=1)
    assert north.query("governance:read_any_action", first, ProposedAction) == north.query(
        "governance:read_action", first, ProposedAction
    )
    assert not north.query("escrow:read_term_status", None, TermStatus).is_next_due


def test_an_upgrade_is_planned_in_time_and_can_be_cancelled(assembly, north):
    assert refused(north, CancelUpgrade()) == ("NOTHING_PLANNED", {})
    assert refused(north, Upgrade(version=NEXT_RULES, from_height=1))[0] == "UPGRADE_TOO_SOON"
    assert refused(north, Upgrade(version=NEWEST_RULES, from_height=MUCH_LATER))[0] == "INVALID_ARGUMENT"
    assembly.carry(Upgrade(version=NEXT_RULES, from_height=MUCH_LATER))
    try:
        found = north.query("governance:read_upgrade", None, UpgradeView)
        assert (found.next_block.version, found.planned.from_height) == (NEWEST_RULES, MUCH_LATER)
        assert refused(north, Upgrade(version=NEXT_RULES + 1, from_height=MUCH_LATER)) == (
            "UPGRADE_PLANNED",
            {"from_height": MUCH_LATER, "version": NEXT_RULES},
        )
    finally:
        assembly.carry(CancelUpgrade())
    assert north.query("governance:read_upgrade", None, UpgradeView).planned is None


def test_a_voting_key_proposes_an_upgrade_by_date_and_can_do_nothing_else(town, north):
    ann = town.member("voter-ann", VOTER_ROLE)
    certificate = VotingCertificate(party_id=ann.party_id, chain=list(ann.identity.chain))
    town.member("desk", "registrar").submit("registry:enrol_voting_key", certificate)
    listed = north.query("registry:list_voting_keys", OrganisationId(organisation="north"), VotingKeys)
    assert ann.party_id in [key.party_id for key in listed.keys]
    upgrade = Upgrade(version=NEXT_RULES + 5, from_height=MUCH_LATER)
    assert north.query("governance:read_support", upgrade, Support).organisations == []
    wish = Propose(action=upgrade, begins_at_s=town.client().describe().block_time_s + 86_400)
    rehearsal = Rehearsal(organisation="north", function="propose", arguments=encode(wish))
    foreseen = north.query("governance:rehearse", rehearsal, Proposal)
    made = ann.submit("governance:propose", wish, Proposal).result
    assert (made.text, made.expires_at_s) == (foreseen.text, wish.begins_at_s)
    date = north.query("governance:read_upgrade_date", UpgradeRef(number=made.number), UpgradeDate)
    assert date.begins_at_s == wish.begins_at_s
    ann.submit("governance:withdraw", ProposalNumber(number=made.number))
    assert ann.refusal("accounts:open", Party(party_id=ann.party_id)).code == "FORBIDDEN"


def test_who_has_new_contracts_is_declared_and_shown(assembly, north):
    for name in ("east", "north"):
        assembly.admins[name].submit(
            "governance:declare_software", Software(versions=[NEWEST_RULES, NEXT_RULES])
        )
    assembly.carry(Upgrade(version=NEXT_RULES, from_height=MUCH_LATER))
    try:
        support = north.query("governance:read_upgrade", None, UpgradeView).support
        assert (support.organisations, support.votes, support.needed) == (["east", "north"], 2, 3)
    finally:
        assembly.carry(CancelUpgrade())


def test_seats_are_those_of_the_genesis_and_nobody_has_offended(town, north, seats):
    recorded = {seat.public_key for seat in seats}
    signing = {each.public_key for each in town.ledger.validators.validators}
    assert recorded == (signing if len(signing) > 1 else set())
    assert north.query("governance:list_misbehaviour", PageRequest(), Page[Incident]).items == []


def test_what_is_about_validators_needs_a_ledger_that_records_them(town, assembly, north, seats):
    key = ValidatorKey.generate().public_key
    another = AddValidator(organisation="north", node=town.name("node"), public_key=key, node_id="5" * 40)
    seat = TakeSeat(node=another.node, signature=bytes(64))
    assert north.refusal("governance:take_seat", seat).code == "NOT_FOUND"
    if not seats:
        for action in (
            another,
            SetObservers(admission=Admission.LISTED),
            SetParameters(consensus=ConsensusLimits()),
        ):
            assert refused(north, action) == ("NO_VALIDATORS", {})
        assert refused(north, RemoveValidator(node="any"))[0] == "NOT_FOUND"
        return
    first = seats[0].node
    assert refused(north, RemoveValidator(node=first)) == ("TOO_FEW_VALIDATORS", {"active": 3, "least": 4})
    assert refused(north, ReinstateValidator(node=first)) == ("NOT_SUSPENDED", {"node": first})
    assert refused(north, replace(another, public_key=seats[0].public_key))[0] == "ALREADY_EXISTS"
    assert refused(north, another)[0] == "SHARE_TOO_LARGE"
    cooperative = authority(town.name("cooperative"))
    with assembly.admitted(cooperative):
        node = assembly.seat(cooperative, another.node).node
        joined = town.height
        assert len(north.query("governance:read_validators", None, Validators).seats) == len(seats) + 1
        assembly.carry(RemoveValidator(node=node))
    trusted = town.ledger.validators.hash
    blocks = (Block.decode(block.block).header for block in town.client().blocks(joined))
    signed = [header.validators_hash == trusted for header in (next(blocks), next(blocks), next(blocks))]
    assert signed == [True, True, False]  # who takes a seat at H signs from H + 2 on
    town.saw(next(header for header in blocks if header.validators_hash == trusted).height)


def test_observers_are_listed_by_vote(town, assembly, north, seats):
    if not seats:
        assert north.query("governance:list_observers", PageRequest(), Page[Observer]).items == []
        return
    listed = sorted(f"{number:040x}" for number in range(3))
    assembly.carry(SetObservers(admission=Admission.LISTED, add=listed))
    try:
        page = north.query("governance:list_observers", PageRequest(limit=2), Page[Observer])
        rest = PageRequest(limit=2, bookmark=page.bookmark)
        found = page.items + north.query("governance:list_observers", rest, Page[Observer]).items
        assert [observer.node_id for observer in found] == listed
        key = ValidatorKey.generate().public_key
        nameless = AddValidator(organisation="north", node=town.name("node"), public_key=key)
        assert refused(north, nameless) == ("NODE_ID_MISSING", {"node": nameless.node})
    finally:
        assembly.carry(SetObservers(admission=Admission.LISTED, remove=listed))
    assert north.query("governance:read_parameters", None, Parameters).observers.listed == 0


def test_strangers_read_while_the_members_have_opened_the_ledger(town, assembly, seats):
    if not seats:
        return  # the owner opens a solo ledger when serving it

    def voted(admission):
        assembly.carry(SetObservers(admission=admission))
        list(town.client().blocks(town.height, to_height=town.height))  # the first gateway knows it too

    voted(Admission.OPEN)
    try:
        assert next(town.client(None).blocks(1)).height == 1
    finally:
        voted(Admission.LISTED)
    with pytest.raises(Refused, match="READER_UNKNOWN"):
        next(town.client(None).blocks(1))
