"""A consortium whose members also have money, order books, hold nodes and purses."""

from unittest.mock import patch

from chaincode.accounts import transfers
from chaincode.accounts.records import Amount, Debt, DebtPaid, PageOfOrganisations, Party, Transfer
from chaincode.api import Context, Contract, Int64Array, Page
from chaincode.api.records import organisation_of
from chaincode.auction.messages import OpenMarket, PlaceOrder, SetTariff
from chaincode.auction.records import OrderTerms
from chaincode.escrow.hold_nodes import TermStatus
from chaincode.escrow.records import Commitment, Exit, Held, HoldNode, Reclaim, Term, TermRef, Vote
from chaincode.escrow.statements import commitment_id, hold_statement, purpose_of, purse_id, reclaim_statement
from chaincode.governance.leaving import Departure
from chaincode.governance.messages import AddOrganisation, RemoveOrganisation
from chaincode.governance.seats import member_organisations
from chaincode.installed import CONTRACTS
from chaincode.registry.records import Home, OrganisationId
from chaincode.testing import caller
from tests.chaincode.escrow import world as escrow
from tests.chaincode.governance.world import Consortium, admin, authority, seat
from wattloom import DAY_S

EUR = 10**9
AUDITOR = caller("north.audit", "auditor")

shop = Contract(
    "shop", summary="Fills purses without blind signatures, which cost too much time.", uses=["accounts"]
)


@shop.transaction()
def fill(ctx: Context, request: Transfer) -> None:
    transfers.lock_own(ctx, ctx.caller.party_id, request.amount_nano)
    transfers.pay_locked(ctx, payer=ctx.caller.party_id, payee=request.payee, amount_nano=request.amount_nano)


def home(organisation):
    return caller(f"{organisation}.ann", "home")


def bank(organisation):
    return caller(f"{organisation}.bank", "settlement-agent")


def utility(organisation):
    return caller(f"{organisation}.utility", "utility")


class TradingMembers(Consortium):
    """Each member has a hold node, and a home with 100 EUR. `seats` has each one's number of validators."""

    def __init__(self, seats):
        nodes = [seat(name, f"{name}-{n}") for name, count in seats.items() for n in range(1, count + 1)]
        super().__init__(list(seats), nodes)
        self._installed |= {**CONTRACTS, "shop": shop}
        self.contracts = self._contracts_in_force()
        self.make_blocks(3)
        for name in seats:
            self.settle_in(name)
            self.register_node(name)

    def settle_in(self, name):
        self.let_issue(name)
        for party in (home(name), utility(name)):
            self.submit(party, "accounts:open", Party(party_id=party.party_id))
            self.submit(bank(name), "accounts:mint", Amount(party_id=party.party_id, amount_nano=100 * EUR))
        registered = Home(party_id=home(name).party_id, limit_wh=10_000)
        self.submit(caller(f"{name}.desk", "registrar"), "registry:register_home", registered)

    def members(self):
        return member_organisations(self.committed)

    def add(self, name):
        return self.agree(AddOrganisation(organisation=name, ca_certificate=authority(name).certificate))

    def remove(self, name):
        return self.agree(RemoveOrganisation(organisation=name))

    def departure(self, name):
        asked = OrganisationId(organisation=name)
        return self.evaluate(AUDITOR, "governance:read_departure", asked, Departure)

    def pay(self, payer, payee, amount_nano):
        transfer = Transfer(payee=home(payee).party_id, amount_nano=amount_nano)
        self.submit(home(payer), "accounts:transfer", transfer)

    def confirm(self, creditor, debtor, amount_nano):
        paid = DebtPaid(debtor=debtor, amount_nano=amount_nano)
        self.submit(bank(creditor), "accounts:confirm_debt_paid", paid)

    def debts(self):
        """Return each open debt by debtor and creditor, in the direction in which it is owed."""
        found = self.evaluate(AUDITOR, "accounts:list_debts", PageOfOrganisations(), Page[Debt]).items
        owed = {(each.debtor, each.creditor): each.amount_nano for each in found if each.amount_nano > 0}
        return owed | {
            (each.creditor, each.debtor): -each.amount_nano for each in found if each.amount_nano < 0
        }

    def open_books(self, name):
        """Open a member's order books for today and tomorrow."""
        self.submit(utility(name), "auction:open_market", OpenMarket(market_id=name, gate_closure_s=60))
        self.price_tomorrow(name)

    def price_tomorrow(self, name):
        prices = SetTariff(
            market_id=name,
            day_start_s=self.tomorrow_s(),
            grid_nano_per_wh=Int64Array([300_000]),
            feed_in_nano_per_wh=Int64Array([100_000]),
        )
        self.submit(utility(name), "auction:set_tariff", prices)

    def tomorrow_s(self):
        return (self.time_s // DAY_S + 1) * DAY_S

    def order(self, name, books, side):
        terms = OrderTerms(side=side, energy_wh=500, price_nano_per_wh=200_000)
        order = PlaceOrder(market_id=books, slot_start_s=self.tomorrow_s() + DAY_S // 2, terms=terms)
        self.submit(home(name), "auction:place_order", order)

    def register_node(self, name):
        node = HoldNode(organisation=name, public_key=escrow.key(f"node {name}").spki, address="localhost:1")
        self.submit(admin(name), "escrow:register_hold_node", node)

    def open_term(self):
        return self.call(utility(self.members()[0]), "escrow:open_term", None, Term)

    def term(self, number=None):
        return self.evaluate(AUDITOR, "escrow:read_term", TermRef(number=number), Term)

    def term_status(self):
        return self.evaluate(AUDITOR, "escrow:read_term_status", None, TermStatus)

    def fill_purse(self, name, key_name, term):
        """Let a member's home move 1 EUR into a purse, and return the purse's ID."""
        purse = purse_id(name, escrow.key(key_name).spki, term=term.number)
        self.submit(home(name), "shop:fill", Transfer(payee=purse, amount_nano=EUR))
        return purse

    def hold(self, key_name, purse, term, payee):
        """Have 0.20 EUR held by the term's nodes that are still members; return the later settlement."""
        deal = escrow.deal(payee, at_s=self.time_s + 3_600)
        commitment = Commitment(
            purse=purse,
            term=term.number,
            number=1,
            amount_nano=deal.price_nano,
            expires_at_s=term.ends_at_s,
            purpose=purpose_of(deal),
        )
        statement = hold_statement(commitment_id(escrow.CHAIN, commitment))
        votes = [
            Vote(node=place, signature=escrow.key(f"node {node.organisation}").sign(statement))
            for place, node in enumerate(term.nodes)
            if node.organisation in self.members()
        ]
        signature = escrow.signed(key_name, commitment).signature
        held = Held(
            commitment=commitment, public_key=escrow.key(key_name).spki, signature=signature, votes=votes
        )
        return escrow.settlement(held, deal)

    def settle(self, settlement):
        """Pay a held trade. The tests of `existence` and `escrow` cover the meter's receipt."""
        with patch("chaincode.existence.trees.spend"):
            self.submit(utility(self.members()[0]), "escrow:settle", settlement)

    def reclaim(self, key_name, purse, term, into=None):
        """Empty a purse into the account of its home, through any member's hold node."""
        way = Exit(party_id=home(into or organisation_of(purse)).party_id)
        until_s = self.time_s + 60
        statement = reclaim_statement(escrow.CHAIN, purse=purse, purpose=purpose_of(way), until_s=until_s)
        key = escrow.key(key_name)
        request = Reclaim(
            purse=purse,
            term=term.number,
            public_key=key.spki,
            signature=key.sign(statement),
            exit=way,
            until_s=until_s,
        )
        self.submit(utility(self.members()[0]), "escrow:reclaim", request)
