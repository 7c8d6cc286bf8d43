"""Payers, three honest hold nodes and a lying one: no money is promised twice, none is held for ever.

Each rule of the nodes is also taken out, and the same search must then find the flaw. A hash stands for each
signature, so that thousands of histories take seconds; all else is verified as it is everywhere.
"""

from contextlib import contextmanager, suppress
from functools import cache
from hashlib import sha256
from types import MappingProxyType

import pytest
from hypothesis import Phase, settings
from hypothesis import strategies as st
from hypothesis.stateful import (
    RuleBasedStateMachine,
    invariant,
    precondition,
    rule,
    run_state_machine_as_test,
)
from msgspec.structs import replace

from chaincode.api import ChaincodeError
from chaincode.escrow import statements
from chaincode.escrow.records import Commitment, Held, HoldNode, Purse, PurseView, Term, Vote
from chaincode.escrow.statements import commitment_id, commitment_statement, hold_statement, purse_id
from identity.errors import Code, IdentityRejected
from market.holds import rule as rules
from market.holds.errors import NotCovered
from market.holds.rule import BookEntry, Conflict, Holder, Lacking
from tests.chaincode.escrow.world import CHAIN, ORGANISATIONS
from tests.support import searches

HONEST, LIAR = (0, 1, 2), 3
PAIRS = ((0, 1), (0, 2), (1, 2))
"""Enough for a quorum, with the lying node."""
TERM = Term(
    number=1,
    starts_at_s=0,
    ends_at_s=10,
    nodes=[
        HoldNode(organisation=name, public_key=name.encode(), address="localhost:7490")
        for name in ORGANISATIONS
    ],
)
BALANCE = 10
PROMISES = ((1, 4, 9), (2, 4, 9), (3, 4, 9), (1, 5, 9), (2, 4, 19))
"""Number, amount and expiry of what the greedy payer signs: together more than the purse has."""


def sign(key, statement):
    return sha256(key + statement).digest() * 2


class CheapKey:
    """Verifies what `sign` has made; only who should know a key uses it there."""

    def __init__(self, public_key):
        self._key = public_key

    def verify(self, signature, statement):
        if signature != sign(self._key, statement):
            raise IdentityRejected(Code.SIGNATURE_INVALID, "not this key's")


@pytest.fixture(autouse=True)
def _cheap_signatures(monkeypatch):
    monkeypatch.setattr(statements, "VerifyingKey", CheapKey)


@cache
def signed(number, amount_nano, expires_at_s, *, purse=b"payer", by=None):
    """Return a commitment of a purse, signed by its key or another one."""
    commitment = Commitment(
        purse=purse_id("north", purse, term=1),
        term=1,
        number=number,
        amount_nano=amount_nano,
        expires_at_s=expires_at_s,
        purpose="00" * 32,
    )
    signature = sign(by or purse, commitment_statement(CHAIN, commitment))
    return Held(commitment=commitment, public_key=purse, signature=signature, votes=[])


def vote(held, node):
    statement = hold_statement(commitment_id(CHAIN, held.commitment))
    return Vote(node=node, signature=sign(TERM.nodes[node].public_key, statement))


class MemoryBook:
    """One node's book; what is written counts only once the writer has ended without an error."""

    def __init__(self):
        self.durable = MappingProxyType({})

    @contextmanager
    def writing(self):
        self._open = dict(self.durable)
        yield self
        self.durable = MappingProxyType(self._open)

    def entries(self, _purse):
        return {number: entry for number, (entry, _) in self._open.items()}

    def find(self, _purse, number):
        return self._open[number][1]

    def add(self, held, name):
        each = held.commitment
        entry = BookEntry(each.number, each.amount_nano, each.expires_at_s, name, bool(held.votes))
        self._open[each.number] = entry, held

    certify = add


class Town(RuleBasedStateMachine):
    """One purse, the hold nodes, and a ledger whose newest block a node has seen or not."""

    forgetful = False
    term = TERM

    def __init__(self):
        super().__init__()
        self.books = [MemoryBook() for _ in HONEST]
        purse = Purse(purse=purse_id("north", b"payer", term=1), term=1, filled=True)
        self.ledger = PurseView(purse=purse, balance_nano=BALANCE, block_time_s=0)
        self.seen = [self.ledger] * len(HONEST)
        self.votes, self.certificates = {}, {}

    def hold(self, node, wanted, before, view):
        """Ask a node, which knows no more than what is durable, and keep its vote."""
        key = TERM.nodes[node].public_key
        holder = Holder(CHAIN, self.books[node], lambda statement: sign(key, statement))
        signature = holder.hold(wanted, before, term=self.term, view=view)
        name = commitment_id(CHAIN, wanted.commitment)
        votes = self.votes.setdefault(name, {LIAR: vote(wanted, LIAR)})
        votes[node] = Vote(node=node, signature=signature)
        if len(votes) >= TERM.quorum:
            self.certificates[name] = replace(wanted, votes=[votes[each] for each in sorted(votes)])

    @rule(node=st.sampled_from(HONEST))
    def crash(self, node):
        """Kill a node: it knows what was durable, and sees the newest block; others count with older ones."""
        self.seen[node] = self.ledger
        if self.forgetful:
            self.books[node] = MemoryBook()

    @rule()
    def pass_time(self):
        self.ledger = replace(self.ledger, block_time_s=self.ledger.block_time_s + 3)

    @precondition(lambda self: self.payable())
    @rule(data=st.data(), part=st.sampled_from((1, 2)))
    def settle(self, data, part):
        """Pay a commitment, whole or in part."""
        paid = data.draw(st.sampled_from(self.payable()))
        view = self.ledger
        used = replace(view.purse, used=sorted([*view.purse.used, paid.number]))
        self.ledger = replace(view, purse=used, balance_nano=view.balance_nano - paid.amount_nano // part)

    def payable(self):
        """Return the certified commitments that the ledger would pay now."""
        view, certified = self.ledger, (each.commitment for each in self.certificates.values())
        return [
            each
            for each in certified
            if each.number not in view.purse.used and each.expires_at_s >= view.block_time_s
        ]


class GreedyPayer(Town):
    """Signs any commitment, and sends it to any nodes with whatever certificates may help."""

    @rule(
        nodes=st.sampled_from(PAIRS),
        promise=st.sampled_from(PROMISES),
        proof=st.sampled_from(("none", "genuine", "forged", "foreign")),
    )
    def ask(self, nodes, promise, proof):
        wanted, earlier = signed(*promise), range(1, promise[0])
        match proof:
            case "none":
                before = []
            case "genuine":
                before = [each for each in self.certificates.values() if each.commitment.number in earlier]
            case "forged":
                cheap = [signed(number, 0, 9) for number in earlier]
                before = [replace(each, votes=[vote(each, LIAR)]) for each in cheap]
            case "foreign":
                cheap = [signed(number, 0, 9, purse=b"other") for number in earlier]
                before = [replace(each, votes=[vote(each, node) for node in HONEST]) for each in cheap]
        for node in nodes:
            with suppress(Lacking, Conflict, NotCovered, ChaincodeError):
                self.hold(node, wanted, before, self.seen[node])

    @precondition(lambda self: self.ledger.block_time_s > TERM.ends_at_s)
    @rule()
    def reclaim(self):
        self.ledger = replace(self.ledger, balance_nano=0)

    @invariant()
    def no_number_has_two_certificates(self):
        numbers = [each.commitment.number for each in self.certificates.values()]
        assert len(numbers) == len(set(numbers))

    @invariant()
    def all_that_is_held_can_be_paid(self):
        assert sum(each.amount_nano for each in self.payable()) <= self.ledger.balance_nano


class HonestPayer(Town):
    """Commits what its purse has free, one number after the other; the nodes must let it."""

    def __init__(self):
        super().__init__()
        self.last = None

    @rule(
        amount_nano=st.sampled_from((1, 4, 10)),
        lasts_s=st.sampled_from((0, 3)),
        nodes=st.sampled_from(((), (0,), *PAIRS)),
    )
    def pay(self, amount_nano, lasts_s, nodes):
        """Complete the last commitment, and have some nodes hold the next before the payer is killed."""
        if self.last is not None:
            self.ask(HONEST)
        now_s = self.ledger.block_time_s
        free_nano = self.ledger.balance_nano - sum(each.amount_nano for each in self.payable())
        if amount_nano <= free_nano and now_s + lasts_s <= TERM.ends_at_s:
            self.last = signed(len(self.certificates) + 1, amount_nano, now_s + lasts_s)
            self.ask(nodes)

    def ask(self, nodes):
        number = self.last.commitment.number
        before = [each for each in self.certificates.values() if each.commitment.number < number]
        for node in nodes:
            self.hold(node, self.last, before, self.ledger)

    @rule(node=st.sampled_from(HONEST))
    def meddle(self, node):
        """Let a stranger commit the purse's money."""
        with suppress(ChaincodeError, Lacking, Conflict, NotCovered):
            stolen = signed(len(self.certificates) + 1, 1, 9, by=b"stranger")
            self.hold(node, stolen, [], self.ledger)


def search(machine, examples, *, derandomize=True):
    options = settings(
        max_examples=examples,
        stateful_step_count=30,
        derandomize=derandomize,
        database=None,
        deadline=None,
        phases=[Phase.generate],
    )
    run_state_machine_as_test(machine, settings=options)


@pytest.mark.parametrize("payer", [GreedyPayer, HonestPayer])
def test_no_money_is_promised_twice_or_held_for_ever(payer):
    search(payer, examples=searches.examples(5_000), derandomize=not searches.IS_FULL)


def sign_anyway(self, wanted, before, *, hold=Holder.hold, **known):
    with suppress(Conflict):
        return hold(self, wanted, before, **known)
    return self._sign(hold_statement(commitment_id(CHAIN, wanted.commitment)))


def nothing(*_, **__):
    """Stand for a check that is left out."""


@pytest.mark.parametrize(
    ("payer", "where", "name", "instead"),
    [
        pytest.param(GreedyPayer, Holder, "hold", sign_anyway, id="one commitment of a number"),
        pytest.param(GreedyPayer, rules, "require_certified", nothing, id="earlier numbers certified"),
        pytest.param(GreedyPayer, rules, "require_cover", nothing, id="the purse covers all"),
        pytest.param(GreedyPayer, rules, "verify_votes", nothing, id="certificates have a quorum"),
        pytest.param(
            GreedyPayer,
            Holder,
            "_check_certificate",
            lambda _, each, __, term: statements.verify_votes(CHAIN, each, term),
            id="certificates are of the same purse",
        ),
        pytest.param(GreedyPayer, Term, "quorum", property(lambda _: 2), id="a quorum is 2f + 1"),
        pytest.param(GreedyPayer, Town, "forgetful", True, id="durable before the answer"),
        pytest.param(
            GreedyPayer, Town, "term", replace(TERM, ends_at_s=99), id="nothing outlives the purse's term"
        ),
        pytest.param(HonestPayer, rules, "verify_commitment", nothing, id="the purse's own key signs"),
        pytest.param(
            HonestPayer,
            rules,
            "_counts",
            lambda each, view: each.number not in view.purse.used,
            id="what has expired is free",
        ),
        pytest.param(
            HonestPayer,
            rules,
            "_counts",
            lambda each, view: each.expires_at_s >= view.block_time_s,
            id="what was paid counts once",
        ),
    ],
)
def test_a_node_that_leaves_out_a_rule_is_found(monkeypatch, payer, where, name, instead):
    monkeypatch.setattr(where, name, instead)
    with pytest.raises((AssertionError, Conflict, NotCovered, ChaincodeError)):
        search(payer, examples=2_000)


def test_a_payer_is_reported_until_its_purse_is_frozen_and_not_for_ever():
    """Else anybody with a purse could fill blocks with reports under the node's name."""
    reports = []
    node = Holder(CHAIN, MemoryBook(), lambda _: b"", reports.append)
    wanted = [signed(1, nano, 9) for nano in (1, 2)]
    view = Town().ledger
    node.hold(wanted[0], [], term=TERM, view=view)
    for frozen in (False, True, True):
        with pytest.raises(Conflict):
            node.hold(wanted[1], [], term=TERM, view=replace(view, purse=replace(view.purse, frozen=frozen)))
    assert len(reports) == 1
