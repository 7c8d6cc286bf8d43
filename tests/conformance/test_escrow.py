"""Money waits in purses, and leaves them by commitments that a quorum of the hold nodes holds."""

import time

import pytest
from msgspec.structs import replace

from chaincode.api import Page
from chaincode.escrow.agreements import Agreement, AgreementRef, Deploy
from chaincode.escrow.exchange import EnergyOwed, EnergyOwedRef, OweEnergy
from chaincode.escrow.hold_nodes import RegisteredNodes
from chaincode.escrow.offers import Offer, Offered, OfferRef, PageOfOffers, PublicOffer
from chaincode.escrow.records import (
    Exit,
    HoldRoot,
    HoldRootAt,
    Ordered,
    OrderRef,
    OrganisationRef,
    PageOfOrders,
    Purse,
    Reclaim,
    ReportConflict,
    RestoreOrder,
    RestoreWithdrawal,
    Series,
    SeriesRef,
    Settle,
    Term,
    TermRef,
    Withdraw,
)
from chaincode.registry.servers import MemberServers, PageOfServers, ServerContact
from tests.chaincode.escrow import world
from tests.chaincode.escrow.world import UNIT, deal
from tests.conformance.ledgers import ON_SOLO, ORGANISATIONS
from tests.conformance.saving import Saver
from tests.identity.existence import samples

pytestmark = [ON_SOLO, pytest.mark.usefixtures("term")]


@pytest.fixture
def saver(town):
    return Saver(town)


def test_hold_nodes_serve_for_a_term_and_say_what_they_hold(town):
    relay, reader = town.member("relay", "relayer"), town.member("reader")
    term = reader.query("escrow:read_term", TermRef(), Term)
    assert [node.organisation for node in term.nodes] == list(ORGANISATIONS)
    assert reader.query("escrow:read_hold_nodes", None, RegisteredNodes).nodes == term.nodes
    assert town.member("early").refusal("escrow:open_term").code == "TERM_TOO_EARLY"
    root = HoldRoot(root=world.digest("holds"), commitments=1)
    relay.submit("escrow:record_holds", root)
    recorded = reader.query("escrow:read_hold_root", OrganisationRef(organisation="north"), HoldRootAt)
    assert recorded.hold_root == root


def test_a_utility_publishes_its_servers_for_all_members(town):
    contact = ServerContact(address="north.example:7480", tls_root=b"root")
    servers = MemberServers(organisation="north", backbone=contact)
    town.member("publisher", "utility").submit("registry:publish_servers", servers)
    listed = town.member("finder").query("registry:list_servers", PageOfServers(), Page[MemberServers])
    assert listed.items == [servers]


def test_a_home_pays_for_purses_that_its_bank_signs_without_seeing_them(town, saver):
    series = saver.home.query(
        "escrow:read_series", SeriesRef(organisation="north", term=1, amount_nano=UNIT), Series
    )
    assert series.blind_key == samples.witness_key(0).blind_key
    order, _ = world.ordering(town.name("new"), chain_id=saver.chain_id)
    ordered = saver.home.submit("escrow:order_purses", order, Ordered).result
    assert town.account(saver.home).free_nano == 9 * UNIT
    wanted = OrderRef(organisation="north", term=1, order_id=ordered.order_id)
    assert saver.home.refusal("escrow:cancel_order", wanted).code == "ORDER_CLOSED"
    signed = saver.bank.submit("escrow:sign_order", world.signing(ordered), Ordered).result
    assert saver.home.query("escrow:read_order", wanted, Ordered) == signed
    page = saver.bank.query("escrow:list_orders", PageOfOrders(organisation="north", term=1), Page[Ordered])
    assert signed in page.items
    lost = replace(ordered, order=world.ordering(town.name("lost"), chain_id=saver.chain_id)[0])
    again = RestoreOrder(order=lost.order, payer=lost.payer, signatures=world.signing(lost).signatures)
    saver.bank.submit("escrow:restore_order", again)
    assert town.account(saver.home).free_nano == 8 * UNIT


def test_money_leaves_a_purse_by_a_commitment_to_oneself(town, saver):
    way = Exit(party_id=saver.home.party_id)
    held = saver.held("old", way, UNIT)
    assert saver.home.refusal("escrow:withdraw", Withdraw(held=held, exit=way)).code == "NOT_A_PURSE"
    held = replace(held, opening=saver.buy("old"))
    more = saver.held("old", way, 2 * UNIT, opening=held.opening)
    assert saver.home.refusal("escrow:withdraw", Withdraw(held=more, exit=way)).code == "NOTHING_LEFT"
    few = Withdraw(held=replace(held, votes=held.votes[:2]), exit=way)
    assert saver.home.refusal("escrow:withdraw", few).code == "TOO_FEW_VOTES"
    saver.home.submit("escrow:withdraw", Withdraw(held=held, exit=way))
    assert town.account(saver.home).free_nano == 10 * UNIT
    lost = Withdraw(held=saver.held("lost", way, UNIT, opening=saver.buy("lost")), exit=way)
    saver.bank.submit("escrow:restore_withdrawal", RestoreWithdrawal(withdraw=lost))
    assert town.account(saver.home).free_nano == 10 * UNIT


def test_energy_is_paid_when_it_was_delivered_and_in_time(saver):
    now, relay = int(time.time()), saver.town.member("relay", "relayer")
    receipt = world.settlement(saver.held("some", Exit(), 1), deal("north.x", at_s=now)).receipt

    def code(agreed, held):
        subject = world.commitment_id(saver.chain_id, held.commitment)
        request = Settle(held=held, deal=agreed, receipt=replace(receipt, subject=subject))
        return relay.refusal("escrow:settle", request).code

    early, past = deal("north.x", at_s=now + 3_600), deal("north.x", at_s=now - 3_600)
    assert code(early, saver.held("some", early, early.price_nano)) == "NOT_DELIVERED"
    assert code(early, saver.held("some", past, past.price_nano)) == "OTHER_PURPOSE"
    assert code(past, saver.held("some", past, past.price_nano, until_s=now - 600)) == "COMMITMENT_EXPIRED"


def test_energy_is_offered_by_a_purse_and_found_by_its_time(saver):
    name, start_s = saver.town.name("sun"), int(time.time()) + 3_600
    offer = Offer(
        purse=saver.purse("sun"),
        term=1,
        energy_wh=1_000,
        price_nano_per_wh=200_000,
        starts_at_s=start_s,
        ends_at_s=start_s + 900,
    )
    placed = world.placing(name, offer, opening=saver.buy("sun"), chain_id=saver.chain_id)
    offered = saver.home.submit("escrow:place_offer", placed, Offered).result
    page = saver.home.query("escrow:list_offers", PageOfOffers(from_s=start_s), Page[Offered])
    assert offered in page.items
    withdrawn = world.withdrawing(name, offered, unsold_wh=400, chain_id=saver.chain_id)
    lowered = saver.home.submit("escrow:withdraw_offer", withdrawn, Offered).result
    named = OfferRef(starts_at_s=start_s, offer_id=offered.offer_id)
    assert saver.home.query("escrow:read_offer", named, Offered) == lowered


def test_a_published_offer_is_listed_with_its_negotiation_key(saver):
    name, start_s = saver.town.name("dawn"), int(time.time()) + 3_600
    times = {"starts_at_s": start_s, "ends_at_s": start_s + 900}
    offer = Offer(purse=saver.purse("dawn"), term=1, energy_wh=1_000, price_nano_per_wh=200_000, **times)
    published = world.publishing(name, offer, opening=saver.buy("dawn"), chain_id=saver.chain_id)
    offered = saver.home.submit("escrow:publish_offer", published, Offered).result
    page = saver.home.query("escrow:list_public_offers", PageOfOffers(from_s=start_s), Page[PublicOffer])
    assert PublicOffer(offered=offered, negotiation_key=published.negotiation_key) in page.items


def test_an_organisation_says_itself_what_it_owes_for_energy(town):
    bank = town.member("cashier", "settlement-agent", organisation="east")
    owing = OweEnergy(term=1, buyer="west", energy_wh=10_000)
    owed = bank.submit("escrow:owe_energy", owing, EnergyOwed).result
    named = EnergyOwedRef(term=1, seller="east", buyer="west")
    assert bank.query("escrow:read_energy_owed", named, EnergyOwed) == owed


def test_an_agreement_is_paid_when_the_buyer_confirms_and_refunded_when_it_does_not(town):
    seller, buyer = town.homes(2, money_nano=UNIT)
    lasting, brief = (
        Deploy(energy_wh=1, amount_nano=UNIT // 2, expires_at_s=int(time.time()) + ahead_s)
        for ahead_s in (900, 5)
    )
    deployed = [seller.submit("escrow:deploy", terms, Agreement).result for terms in (lasting, brief)]
    named = [AgreementRef(agreement_id=each.agreement_id) for each in deployed]
    paid = [buyer.submit("escrow:pay", each, Agreement).result for each in named]
    assert buyer.query("escrow:read_agreement", named[0], Agreement) == paid[0]
    sent = buyer.submit("escrow:confirm", named[0])
    expired = next(town.events(sent.height, contract="escrow", name="agreement_expired"))
    town.exercised.functions.add("escrow:end_agreements")
    town.saw(expired.height)
    assert expired.read(Agreement) == paid[1]
    assert [town.account(each).free_nano for each in (seller, buyer)] == [UNIT * 3 // 2, UNIT // 2]


def test_a_purse_that_commits_twice_under_one_number_is_frozen_until_its_term_is_over(saver):
    opening, name = saver.buy("liar"), saver.town.name("liar")
    first, second = (saver.held("liar", Exit(party_id=f"north.{who}"), UNIT) for who in ("a", "b"))
    signed = [world.signed(name, each.commitment, chain_id=saver.chain_id) for each in (first, second)]
    report = ReportConflict(public_key=first.public_key, first=signed[0], second=signed[1], opening=opening)
    same = replace(report, second=report.first)
    assert saver.home.refusal("escrow:report_conflict", same).code == "NOT_A_CONFLICT"
    assert saver.home.submit("escrow:report_conflict", report, Purse).result.frozen
    reclaim = Reclaim(
        purse=first.commitment.purse,
        term=1,
        public_key=first.public_key,
        signature=first.signature,
        exit=Exit(party_id=saver.home.party_id),
        until_s=first.commitment.expires_at_s,
    )
    assert saver.home.refusal("escrow:reclaim", reclaim).code == "TERM_OVER"
