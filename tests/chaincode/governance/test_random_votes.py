"""Whatever members vote for, the ledger goes on: it makes blocks, and those who make them can decide.

Nodes fail and cheat, fewer than a third at a time; whatever else happens, votes have done. The machine counts
votes by itself, in fractions in place of integer arithmetic.
"""

import random
from collections import Counter
from fractions import Fraction

from hypothesis import settings
from hypothesis import strategies as st
from hypothesis.stateful import RuleBasedStateMachine, initialize, invariant, precondition, rule
from msgspec import UNSET

from chaincode.api import ChaincodeError
from chaincode.api.context import VOTER_ROLE
from chaincode.governance.consensus import rules_at
from chaincode.governance.messages import (
    AddOrganisation,
    AddValidator,
    CancelUpgrade,
    CastVote,
    Proposal,
    ProposalNumber,
    Propose,
    ReinstateValidator,
    RemoveOrganisation,
    RemoveValidator,
    SetObservers,
    SetParameters,
    Status,
    Upgrade,
)
from chaincode.governance.records import Admission, MarketRules, SeatStatus, Software
from chaincode.governance.rules import ROLL_CALL_BLOCKS, planned_rules
from chaincode.governance.seats import all_seats, governance_of
from chaincode.registry.records import LastDay, Organisation
from chaincode.testing import caller
from tests.chaincode.governance.world import Consortium, admin, authority, evidence, key, node_id, seat

ORGANISATIONS = [f"o{number}" for number in range(8)]
NODES = [f"n{number}" for number in range(10)]
HARMLESS = SetParameters(market=MarketRules(gate_closure_s=60))

draws = st.integers(0, 2**32)
"""One cheap draw per step; histories stay long enough to get somewhere."""


def voter(organisation):
    return caller(f"{organisation}.voter-ann", VOTER_ROLE)


class Town(Consortium):
    """Nodes stop when they lose their seat, and while their organisation lacks the rules in force."""

    def __init__(self, organisations, seats):
        self.versions = dict.fromkeys(organisations, 1)
        super().__init__(organisations, seats)

    def off(self):
        needed = rules_at(self.committed, self.height + 1).version
        seats = all_seats(governance_of(self.committed))
        lacking = {each.public_key for each in seats if self.versions[each.organisation] < needed}
        return self.down | lacking | (self.sets[self.height + 1].keys() - self.running())

    def _commit(self, overlay):
        super()._commit(overlay)
        assert self.makes_blocks()

    def install(self, organisation, version):
        """Install later rules and declare it."""
        self.versions[organisation] = max(version, self.versions[organisation])
        known = range(1, self.versions[organisation] + 1)
        self.declare(organisation, Software(versions=list(known)))


class Votes(RuleBasedStateMachine):
    """Members who propose and vote as it comes, nodes that fail, and offered seats that nobody may fill."""

    @initialize(count=st.integers(4, 7), draw=draws)
    def found(self, count, draw):
        self.drawn = [draw]
        first = [seat(ORGANISATIONS[number], NODES[number]) for number in range(count)]
        self.ledger = Town(ORGANISATIONS, first)
        self.ledger.make_blocks(3)
        self.proposed = 0

    def dice(self, draw):
        """Return dice that depend on all draws so far, because Hypothesis likes to repeat itself."""
        self.drawn.append(draw)
        return random.Random(repr(self.drawn))

    # ---- what happens ----

    @rule(draw=draws)
    def decide(self, draw):
        """Propose something, and vote on what is open; most are in favour, so that much is carried out."""
        dice = self.dice(draw)
        proposer, action = dice.choice([*self.power()] * 3 + ORGANISATIONS), self.any_action(dice)
        is_dated = isinstance(action, Upgrade) and dice.random() < 0.5
        begins_at_s = self.ledger.time_s + 300 if is_dated else UNSET
        wish = Propose(action=action, open_for_s=600, begins_at_s=begins_at_s)
        if self.call(proposer, "propose", wish, dice.choice([admin, voter])) is not None:
            assert proposer in self.power()
            self.proposed += 1
        if dice.random() < 0.2:
            calls = [self.ledger.voting(who, number) for who in ORGANISATIONS for number in self.open()]
            self.ledger.together(*calls)
        for number in self.open()[-dice.choice([0, 1, 1, 3]) :]:
            for who in dice.sample(ORGANISATIONS, k=dice.choice([4, 8, 8])):
                self.cast(number, who, approve=dice.random() < 0.95)

    @precondition(lambda self: self.ledger.validators().offers)
    @rule(draw=draws)
    def take_seats(self, draw):
        """Prove keys, several in one block; the nodes that should sign with them may not run at all."""
        dice = self.dice(draw)
        offers = self.ledger.validators().offers
        for offer in offers:
            if offer.seat.public_key not in self.ledger.running() and dice.random() < 0.4:
                self.ledger.down.add(offer.seat.public_key)
        calls = [self.taking(offer) for offer in offers]
        self.ledger.together(*dice.sample(calls, k=dice.randint(1, len(calls))))

    @rule(draw=draws)
    def fail(self, draw):
        """Let a validator's node stop, unless a third or more would be down."""
        dice = self.dice(draw)
        self.unless_too_many(dice.choice(list(self.ledger.running())))

    @rule(draw=draws)
    def recover(self, draw):
        dice = self.dice(draw)
        if self.ledger.down:
            self.ledger.down.remove(dice.choice(sorted(self.ledger.down)))
        self.ledger.make_blocks(self.ledger.height + 1)

    @rule(draw=draws)
    def misbehave(self, draw):
        """Let a validator be caught; whoever cheats counts as failed."""
        dice = self.dice(draw)
        offender = dice.choice(list(self.ledger.running()))
        if self.unless_too_many(offender):
            self.ledger.misbehave(evidence(offender, height=self.ledger.height))

    @rule(draw=draws)
    def wait(self, draw):
        dice = self.dice(draw)
        self.ledger.advance_to(self.ledger.time_s + dice.choice([1, 1, 1, 601, 700_000]))
        self.ledger.make_blocks(self.ledger.height + dice.choice([1, 25]))

    @rule(draw=draws)
    def declare(self, draw):
        dice = self.dice(draw)
        version = dice.choice([2, 3])
        for who in dice.sample(sorted(self.power()), k=3):
            self.ledger.install(who, version)

    @rule(draw=draws)
    def use_voting_key(self, draw):
        """Let a voting key try for more than its organisation's one vote, which changes nothing."""
        dice = self.dice(draw)
        who = dice.choice(ORGANISATIONS)
        for number in self.open()[-2:]:
            self.cast(number, who, approve=dice.random() < 0.9, signer=voter)
            self.cast(number, who, approve=True, signer=dice.choice([voter, admin]))
        before = self.ledger.contract_state()
        attempts = [
            ("declare_software", Software(versions=[1, 2, 3, 999])),
            ("name_last_day", LastDay(day=1)),
            ("add_organisation", Organisation(organisation="o9", ca_certificate=authority("o9").certificate)),
            *(("take_seat", self.taking(offer).argument) for offer in self.ledger.validators().offers),
            *(
                ("withdraw", ProposalNumber(number=number))
                for number in self.open()
                if self.ledger.read(number).proposal.organisation != who
            ),
        ]
        assert self.call(who, *dice.choice(attempts), signer=voter) is None
        assert self.refusal == "FORBIDDEN"
        assert self.ledger.contract_state() == before

    def taking(self, offer):
        return self.ledger.taking(offer.seat.node, self.name_of(offer.seat.public_key))

    def unless_too_many(self, public_key):
        """Stop a node and return True, if the others can go on without it.

        None fails in the last blocks before an upgrade, when those who lack the new rules are about to stop.
        """
        planned = planned_rules(governance_of(self.ledger.committed), self.ledger.height)
        if public_key in self.ledger.off() or (
            planned and planned.from_height <= self.ledger.height + ROLL_CALL_BLOCKS + 1
        ):
            return False
        self.ledger.down.add(public_key)
        enough = self.ledger.makes_blocks()
        if enough:
            self.ledger.make_blocks(self.ledger.height + ROLL_CALL_BLOCKS)
        else:
            self.ledger.down.remove(public_key)
        return enough

    # ---- what the machine knows ----

    def any_action(self, dice):
        organisation, node = dice.choice(ORGANISATIONS), dice.choice(NODES)
        seats = self.ledger.validators().seats
        seated = dice.choice(seats).node
        suspended = [each.node for each in seats if each.status is SeatStatus.SUSPENDED]
        fresh = dice.choice([key(node), key(f"{node}-new")])
        height = self.ledger.height
        return dice.choice(
            [
                *[AddValidator(organisation=organisation, node=node, public_key=fresh, node_id=node_id(node))]
                * 4,
                AddValidator(organisation=organisation, node=node, public_key=fresh, instead_of=seated),
                *[RemoveValidator(node=seated)] * 3,
                ReinstateValidator(node=dice.choice(suspended or [seated])),
                ReinstateValidator(node=seated, public_key=key(f"{seated}-new")),
                RemoveOrganisation(organisation=organisation),
                AddOrganisation(
                    organisation=organisation, ca_certificate=authority(organisation).certificate
                ),
                SetObservers(admission=dice.choice(list(Admission))),
                Upgrade(version=dice.choice([2, 3, 999]), from_height=height + dice.choice([25, 40])),
                CancelUpgrade(),
                HARMLESS,
            ]
        )

    def name_of(self, public_key):
        return next(name for node in NODES for name in (node, f"{node}-new") if key(name) == public_key)

    def open(self):
        return [number for number in range(1, self.proposed + 1) if self.status(number) is Status.OPEN]

    def status(self, number):
        return self.ledger.read(number).proposal.status

    def power(self):
        """Return the active seats of each organisation."""
        seats = self.ledger.validators().seats
        return Counter(each.organisation for each in seats if each.status is SeatStatus.ACTIVE)

    def call(self, who, function, argument, signer=admin):
        """Submit, and return None on a refusal."""
        try:
            return self.ledger.call(signer(who), f"governance:{function}", argument, Proposal)
        except ChaincodeError as refusal:
            self.refusal = refusal.code
            return None

    def cast(self, number, who, *, approve, signer=admin):
        """Vote, and see that exactly what more than two thirds of the seats want passes."""
        power, was_open = self.power(), self.status(number) is Status.OPEN
        votes = {each.organisation: each.approve for each in self.ledger.read(number).votes}
        voted = self.call(who, "vote", CastVote(number=number, approve=approve), signer)
        if voted is None:
            may_vote = who in power and was_open and who not in votes
            assert not may_vote or self.refusal == "TOO_FEW_SIGNING"
            return
        votes[who] = approve
        counted = [(power[name], wanted) for name, wanted in votes.items()]
        in_favour = Fraction(sum(seats for seats, wanted in counted if wanted), power.total())
        against = Fraction(sum(seats for seats, wanted in counted if not wanted), power.total())
        if in_favour > Fraction(2, 3):
            assert voted.status in (Status.EXECUTED, Status.FAILED)
        else:
            assert voted.status is (Status.OPEN if 1 - against > Fraction(2, 3) else Status.REJECTED)

    # ---- what always holds ----

    @invariant()
    def more_than_two_thirds_of_the_power_are_live(self):
        assert self.ledger.makes_blocks()

    @invariant()
    def those_who_make_blocks_can_pass_a_proposal(self):
        live = self.ledger.running().keys() - self.ledger.off()
        willing = {each.organisation for each in self.ledger.validators().seats if each.public_key in live}
        power = self.power()
        assert 3 * sum(power[name] for name in willing) > 2 * power.total()

    def teardown(self):
        """Let those whose nodes run agree on something, whatever the others have proposed and voted."""
        live = self.ledger.running().keys() - self.ledger.off()
        willing = {each.organisation for each in self.ledger.validators().seats if each.public_key in live}
        proposer = min(willing)
        for number in self.open():
            if self.ledger.read(number).proposal.organisation == proposer:
                self.ledger.withdraw(proposer, number)
        number = self.ledger.propose(proposer, HARMLESS)
        for name in sorted(willing):
            if self.status(number) is Status.OPEN:
                self.ledger.vote(name, number)
        assert self.status(number) is Status.EXECUTED


TestVotes = Votes.TestCase
TestVotes.settings = settings(max_examples=40, stateful_step_count=60, deadline=None)
