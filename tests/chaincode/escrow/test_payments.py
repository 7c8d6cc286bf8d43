"""A payee is paid for what the payer's meter has received, once, and nobody else can move the money."""

import pytest
from msgspec.structs import replace

from chaincode.accounts.currencies import StateCurrency
from chaincode.accounts.errors import IssuingLimitReached
from chaincode.accounts.records import Issuer, PageOfOrganisations, Supply
from chaincode.api import Forbidden, InvalidArgument, NotFound, Page
from chaincode.api.records import decode
from chaincode.escrow.errors import (
    CommitmentExpired,
    NotAConflict,
    NotAPurse,
    NotDelivered,
    NothingLeft,
    NumberUsed,
    OtherPurpose,
    TermOver,
    TooFewVotes,
)
from chaincode.escrow.hold_nodes import TERM_S
from chaincode.escrow.purses import SIGN_S, unsigned
from chaincode.escrow.records import (
    Exit,
    OpenSeries,
    OrderRef,
    Paid,
    PaidRef,
    Purse,
    Reclaimed,
    ReportConflict,
    Term,
    Withdraw,
)
from chaincode.escrow.statements import purpose_of
from chaincode.existence.errors import KeySpent, ProofRefused
from chaincode.testing import caller
from tests.chaincode.escrow.world import (
    AGENT,
    ANN,
    HOME,
    UNIT,
    committed,
    deal,
    held,
    key,
    ordering,
    purse,
    reclaiming,
    settlement,
    signed,
    votes,
)
from tests.identity.existence import samples

RELAY = caller("west.relay", "relayer")
AUDITOR = caller("north.eye", "auditor")


@pytest.fixture
def trade(world):
    """A deal whose delivery is over, and the payer's commitment to it."""
    opening, now = world.buy("payer"), world.time_s
    agreed = deal(purse("payee"), at_s=now)
    having = held("payer", committed("payer", agreed, agreed.price_nano, until_s=now + 100), opening=opening)
    world.advance_to(now + 1)
    return agreed, having


def total_nano(world):
    return world.evaluate(AUDITOR, "accounts:total", None, Supply).total_nano


def leaving(world, name, way=HOME, amount_nano=UNIT, **options):
    """Return a commitment to oneself."""
    commitment = committed(name, way, amount_nano, until_s=world.time_s + 100)
    return Withdraw(held=held(name, commitment, **options), exit=way)


# What is paid


def test_no_purse_pays_a_home_whose_utility_has_another_currency(world, trade):
    agreed, having = trade
    agreed = replace(agreed, payee="south." + "ab" * 32)
    commitment = committed("payer", agreed, agreed.price_nano, until_s=world.time_s + 100)
    paying = settlement(held("payer", commitment, opening=having.opening), agreed)
    world.submit(caller("north.grid", "utility"), "accounts:state_currency", StateCurrency(currency="EUR"))
    world.submit(caller("south.grid", "utility"), "accounts:state_currency", StateCurrency(currency="CHF"))
    with pytest.raises(Forbidden, match="the same currency"):
        world.submit(RELAY, "escrow:settle", paying)
    world.submit(caller("south.grid", "utility"), "accounts:state_currency", StateCurrency(currency="EUR"))
    assert world.call(RELAY, "escrow:settle", paying, Paid).amount_nano == agreed.price_nano


def test_a_payee_is_paid_when_the_payers_meter_has_received_the_energy(world, trade):
    agreed, having = trade
    paid = world.call(RELAY, "escrow:settle", settlement(having, agreed), Paid)
    assert world.view("payee").balance_nano == 200_000_000
    assert world.view("payer").balance_nano == UNIT - 200_000_000
    assert total_nano(world) == 10 * UNIT
    wanted = PaidRef(term=1, commitment_id=paid.commitment_id)
    assert world.evaluate(ANN, "escrow:read_paid", wanted, Paid) == paid


@pytest.mark.parametrize(("received_wh", "paid_nano"), [(400, 80_000_000), (5_000, 200_000_000)])
def test_a_payee_gets_the_price_of_what_was_received_and_never_more_than_was_agreed(
    world, trade, received_wh, paid_nano
):
    agreed, having = trade
    world.submit(RELAY, "escrow:settle", settlement(having, agreed, received_wh=received_wh))
    assert world.view("payee").balance_nano == paid_nano


def test_a_purse_that_has_received_a_payment_can_be_emptied_without_an_opening(world, trade):
    agreed, having = trade
    world.submit(RELAY, "escrow:settle", settlement(having, agreed))
    world.submit(RELAY, "escrow:withdraw", leaving(world, "payee", amount_nano=200_000_000))
    assert world.balance("north.ann") == 9 * UNIT + 200_000_000
    assert world.view("payee").balance_nano == 0


def test_money_can_move_from_an_old_purse_into_new_ones_without_touching_an_account(world):
    opening, (order, _) = world.buy("old"), ordering("new")
    way = Exit(order=order)
    paid = world.call(RELAY, "escrow:withdraw", leaving(world, "old", way, opening=opening), Paid)
    assert paid.payee == unsigned("north")
    assert world.balance("north.ann") == 9 * UNIT


def test_a_payment_to_a_purse_does_not_make_the_purses_organisation_liable(world):
    """Anybody can make a purse that bears another organisation's name, and pay it."""
    opening, now = world.buy("payer"), world.time_s
    agreed = deal(purse("friend", organisation="south"), at_s=now, price=1)
    having = held("payer", committed("payer", agreed, agreed.price_nano, until_s=now + 100), opening=opening)
    world.advance_to(now + 1)
    world.submit(RELAY, "escrow:settle", settlement(having, agreed))
    issuers = world.evaluate(AUDITOR, "accounts:list_issuers", PageOfOrganisations(), Page[Issuer]).items
    assert [each.liable_nano for each in issuers if each.organisation == "south"] == [0]


# Attacks on a payment


def test_a_receipt_that_is_handed_in_twice_pays_once(world, trade):
    agreed, having = trade
    world.submit(RELAY, "escrow:settle", settlement(having, agreed))
    with pytest.raises(NumberUsed):
        world.submit(ANN, "escrow:settle", settlement(having, agreed, index=1))


def test_a_one_time_key_pays_for_one_commitment(world, trade):
    agreed, having = trade
    world.submit(RELAY, "escrow:settle", settlement(having, agreed))
    second = committed("payer", agreed, agreed.price_nano, number=2, until_s=world.time_s + 100)
    with pytest.raises(KeySpent):
        world.submit(RELAY, "escrow:settle", settlement(held("payer", second), agreed))


def test_a_receipt_for_one_commitment_pays_no_other(world, trade):
    agreed, having = trade
    other = held("payer", replace(having.commitment, number=2), opening=having.opening)
    stolen = replace(settlement(other, agreed), receipt=settlement(having, agreed).receipt)
    with pytest.raises(OtherPurpose, match="receipt"):
        world.submit(RELAY, "escrow:settle", stolen)


def test_a_receipt_from_a_tree_that_nobody_vouched_for_does_not_count(world, trade):
    agreed, having = trade
    request = settlement(having, agreed)
    with pytest.raises(NotFound):
        world.submit(
            RELAY, "escrow:settle", replace(request, receipt=replace(request.receipt, root="ab" * 32))
        )
    moved = replace(request.receipt, index=3)
    with pytest.raises(ProofRefused):
        world.submit(RELAY, "escrow:settle", replace(request, receipt=moved))


def test_a_receipt_after_the_commitment_has_expired_is_refused(world, trade):
    agreed, having = trade
    world.advance_to(having.commitment.expires_at_s + 1)
    with pytest.raises(CommitmentExpired):
        world.submit(RELAY, "escrow:settle", settlement(having, agreed))


def test_a_payer_cannot_settle_early_with_a_small_receipt(world):
    opening, now = world.buy("payer"), world.time_s
    agreed = deal(purse("payee"), at_s=now + 50)
    having = held("payer", committed("payer", agreed, agreed.price_nano, until_s=now + 100), opening=opening)
    with pytest.raises(NotDelivered):
        world.submit(RELAY, "escrow:settle", settlement(having, agreed, received_wh=1))


def test_a_payer_cannot_take_back_what_is_committed(world, trade):
    """Hold nodes sign nothing else over the money, and without them nothing moves before the term's end."""
    agreed, having = trade
    with pytest.raises(TooFewVotes):
        world.submit(RELAY, "escrow:withdraw", leaving(world, "payer", opening=having.opening, nodes=(0, 1)))
    with pytest.raises(TermOver):
        world.submit(ANN, "escrow:reclaim", reclaiming("payer", world.time_s, opening=having.opening))
    world.submit(RELAY, "escrow:settle", settlement(having, agreed))


def test_a_payee_cannot_change_the_deal(world, trade):
    agreed, having = trade
    for changed in (replace(agreed, payee="north.ann"), replace(agreed, energy_wh=500)):
        with pytest.raises(OtherPurpose, match="deal"):
            world.submit(RELAY, "escrow:settle", settlement(having, changed))


def test_without_a_receipt_the_payee_gets_nothing_and_the_payer_has_its_money_again(world, trade):
    """Who never delivers gets no receipt; who delivers without getting one loses one commitment at most."""
    _, having = trade
    world.advance_to(having.commitment.expires_at_s + 1)
    world.submit(RELAY, "escrow:withdraw", leaving(world, "payer", opening=having.opening))
    assert (world.view("payee").balance_nano, world.balance("north.ann")) == (0, 10 * UNIT)


# Attacks on a hold certificate


def test_a_hold_certificate_is_refused_for_another_purse_or_term(world, trade):
    agreed, having = trade
    for stranger in (
        replace(having, commitment=replace(having.commitment, purse=purse("other"))),
        replace(having, commitment=replace(having.commitment, purse=purse("payer", organisation="south"))),
        replace(having, public_key=key("other").spki),
    ):
        with pytest.raises((ProofRefused, NotAPurse)):
            world.submit(RELAY, "escrow:settle", settlement(stranger, agreed))
    world.advance_to(world.time_s + TERM_S // 2)
    world.submit(ANN, "escrow:open_term")
    later = replace(having.commitment, term=2, expires_at_s=world.time_s + 100)
    with pytest.raises(ProofRefused, match="not the purse's"):
        world.submit(RELAY, "escrow:settle", settlement(held("payer", later), agreed))


def test_a_quorum_cannot_be_forged(world, trade):
    agreed, having = trade
    one, two, three = having.votes
    forgeries = (
        ([one, two], TooFewVotes),
        ([one, two, two], ProofRefused),
        ([one, two, replace(three, signature=two.signature)], ProofRefused),
        ([one, two, replace(three, node=7)], ProofRefused),
        (votes(replace(having.commitment, amount_nano=1)), ProofRefused),
    )
    for forged, refusal in forgeries:
        with pytest.raises(refusal):
            world.submit(RELAY, "escrow:settle", settlement(replace(having, votes=forged), agreed))


def test_a_commitment_cannot_outlive_its_purses_term(world):
    opening = world.buy("payer")
    commitment = committed("payer", HOME, UNIT, until_s=world.term.ends_at_s + 1)
    with pytest.raises(TermOver):
        world.submit(
            RELAY, "escrow:withdraw", Withdraw(held=held("payer", commitment, opening=opening), exit=HOME)
        )


def test_two_commitments_with_one_number_freeze_the_purse_and_no_other_pair_does(world, trade):
    agreed, having = trade
    first = having.commitment
    twice = ReportConflict(
        public_key=having.public_key,
        first=signed("payer", first),
        second=signed("payer", replace(first, amount_nano=1)),
        opening=having.opening,
    )
    for harmless in (twice.first, signed("payer", replace(first, number=2))):
        with pytest.raises(NotAConflict):
            world.submit(RELAY, "escrow:report_conflict", replace(twice, second=harmless))
    framed = replace(twice, second=replace(twice.second, signature=twice.first.signature))
    with pytest.raises(ProofRefused):
        world.submit(RELAY, "escrow:report_conflict", framed)
    assert world.call(RELAY, "escrow:report_conflict", twice, Purse).frozen
    world.submit(RELAY, "escrow:settle", settlement(having, agreed))  # what is held is still paid


# Purses that cannot pay


def test_a_purse_pays_no_more_than_it_has(world, trade):
    agreed, having = trade
    world.submit(RELAY, "escrow:settle", settlement(having, agreed))
    with pytest.raises(NothingLeft) as refusal:
        world.submit(RELAY, "escrow:withdraw", leaving(world, "payee"))
    assert refusal.value.details["left_nano"] == 200_000_000
    order, _ = ordering("new")
    with pytest.raises(NothingLeft):
        world.submit(RELAY, "escrow:withdraw", leaving(world, "payee", Exit(order=order)))


def test_money_cannot_go_to_a_purse_of_no_organisation(world):
    agreed = deal(purse("payee", organisation="nowhere"), at_s=world.time_s - 1)
    commitment = committed("payer", agreed, agreed.price_nano, until_s=world.time_s + 100)
    having = held("payer", commitment, opening=world.buy("payer"))
    with pytest.raises(NotFound):
        world.submit(RELAY, "escrow:settle", settlement(having, agreed))


def test_a_withdrawal_cannot_go_to_a_purse_or_to_an_order_at_another_organisation(world):
    """Else a seller could hide what it has earned from its utility, which signs its new purses."""
    opening, (order, _) = world.buy("payer"), ordering("new")
    for way in (Exit(party_id=purse("other")), Exit(order=replace(order, organisation="south"))):
        with pytest.raises(InvalidArgument):
            world.submit(RELAY, "escrow:withdraw", leaving(world, "payer", way, opening=opening))


def test_a_withdrawal_needs_exactly_one_destination_and_a_matching_amount(world):
    opening, (order, _) = world.buy("payer"), ordering("new")
    for way, amount_nano in (
        (Exit(), UNIT),
        (Exit(party_id="north.ann", order=order), UNIT),
        (Exit(order=order), 1),
    ):
        with pytest.raises(InvalidArgument):
            world.submit(RELAY, "escrow:withdraw", leaving(world, "payer", way, amount_nano, opening=opening))


def test_unpaid_purses_are_covered_by_new_money_up_to_the_issuing_limit(world):
    """They take what others have paid; for the others the organisation then issues new money."""
    forged = {name: world.sign_unpaid(name) for name in ("one", "two")}
    honest = world.buy("honest")
    world.let_issue("north", 11 * UNIT)
    world.submit(RELAY, "escrow:withdraw", leaving(world, "one", opening=forged["one"]))
    world.submit(RELAY, "escrow:withdraw", leaving(world, "honest", opening=honest))
    assert total_nano(world) == 11 * UNIT
    with pytest.raises(IssuingLimitReached):
        world.submit(RELAY, "escrow:withdraw", leaving(world, "two", opening=forged["two"]))


# After the term


def test_after_the_term_only_the_key_of_a_purse_can_reclaim_its_money(world, trade):
    _, having = trade
    world.advance_to(world.term.ends_at_s + 1)
    stolen = replace(
        reclaiming("payer", world.time_s, opening=having.opening), exit=Exit(party_id="west.relay")
    )
    with pytest.raises(ProofRefused):
        world.submit(RELAY, "escrow:reclaim", stolen)
    with pytest.raises(NotAPurse):
        world.submit(RELAY, "escrow:reclaim", reclaiming("payer", world.time_s))
    world.submit(RELAY, "escrow:reclaim", reclaiming("payer", world.time_s, opening=having.opening))
    assert world.balance("north.ann") == 10 * UNIT
    told = decode(world.events[-1].payload, Reclaimed)
    assert (told.payee, told.amount_nano) == ("north.ann", UNIT)
    with pytest.raises(NothingLeft):
        world.submit(AGENT, "escrow:reclaim", reclaiming("payer", world.time_s, opening=having.opening))


def test_a_reclaim_into_new_purses_cannot_be_replayed_after_its_order_is_cancelled(world, trade):
    """Else anybody could do so for ever, and the money would never stay in the purse."""
    _, having = trade
    world.advance_to(world.term.ends_at_s + 1)
    world.call(ANN, "escrow:open_term", None, Term)
    series = OpenSeries(amount_nano=UNIT, blind_key=samples.witness_key(1).blind_key)
    world.submit(AGENT, "escrow:open_series", series)
    order = replace(ordering("new")[0], term=2)
    last_s = world.time_s + SIGN_S
    for until_s in (world.time_s - 1, last_s + 1):
        with pytest.raises(InvalidArgument, match="until_s must be between"):
            world.submit(RELAY, "escrow:reclaim", reclaiming("payer", until_s, Exit(order=order)))
    request = reclaiming("payer", last_s, Exit(order=order), opening=having.opening)
    world.submit(RELAY, "escrow:reclaim", request)
    assert world.view("payer").balance_nano == 0
    world.advance_to(last_s + 1)
    cancelled = OrderRef(term=2, organisation="north", order_id=purpose_of(order))
    world.submit(RELAY, "escrow:cancel_order", cancelled)
    with pytest.raises(InvalidArgument):
        world.submit(RELAY, "escrow:reclaim", request)
    assert world.view("payer").balance_nano == UNIT


def test_a_relayer_cannot_redirect_a_withdrawal(world):
    request = leaving(world, "payer", opening=world.buy("payer"))
    with pytest.raises(OtherPurpose):
        world.submit(RELAY, "escrow:withdraw", replace(request, exit=Exit(party_id="north.mallory")))
