"""What a home pays for purses stays its own until they are signed, and each purse is filled once."""

import pytest
from msgspec.structs import replace

from chaincode.accounts.errors import InsufficientFunds
from chaincode.accounts.records import CreditLimit
from chaincode.api import AlreadyExists, Forbidden, InvalidArgument, NotFound, Page
from chaincode.api.records import encode
from chaincode.escrow import keys
from chaincode.escrow.errors import NothingLeft, OrderClosed, TermOver
from chaincode.escrow.hold_nodes import KEEP_S
from chaincode.escrow.purses import PRUNED_AT_ONCE, SIGN_S, unopened, unsigned
from chaincode.escrow.records import (
    OpenSeries,
    Ordered,
    OrderRef,
    PageOfOrders,
    Purse,
    RestoreOrder,
    RestoreWithdrawal,
    Withdraw,
)
from chaincode.existence.errors import ProofRefused
from chaincode.testing import caller
from tests.chaincode.escrow.world import (
    AGENT,
    ANN,
    HOME,
    UNIT,
    World,
    committed,
    held,
    ordering,
    purse,
    reclaiming,
    signing,
)
from tests.identity.existence import samples


@pytest.fixture
def world():
    return World()


@pytest.fixture
def ordered(world):
    return world.call(ANN, "escrow:order_purses", ordering("new")[0], Ordered)


def named(ordered):
    return OrderRef(term=1, organisation="north", order_id=ordered.order_id)


def test_an_order_of_purses_is_paid_at_once_and_only_its_organisation_can_sign_it(world, ordered):
    assert (world.balance("north.ann"), world.waiting(unsigned("north"))) == (9 * UNIT, UNIT)
    with pytest.raises(NotFound):
        world.submit(caller("south.bank", "settlement-agent"), "escrow:sign_order", signing(ordered))
    world.submit(AGENT, "escrow:sign_order", signing(ordered))
    assert (world.waiting(unsigned("north")), world.waiting(unopened("north"))) == (0, UNIT)
    with pytest.raises(OrderClosed):
        world.submit(AGENT, "escrow:sign_order", signing(ordered))
    page = world.evaluate(
        AGENT, "escrow:list_orders", PageOfOrders(organisation="north", term=1), Page[Ordered]
    )
    assert [each.order_id for each in page.items] == [ordered.order_id]


def test_signatures_must_be_the_series_keys_one_for_each_purse(world, ordered):
    right = signing(ordered)
    with pytest.raises(InvalidArgument):
        world.submit(AGENT, "escrow:sign_order", replace(right, signatures=right.signatures * 2))
    with pytest.raises(ProofRefused):
        world.submit(AGENT, "escrow:sign_order", replace(right, signatures=[right.signatures[0][::-1]]))


def test_an_order_that_is_not_signed_in_a_day_is_paid_back_once(world, ordered):
    with pytest.raises(OrderClosed):
        world.submit(ANN, "escrow:cancel_order", named(ordered))
    world.advance_to(world.time_s + SIGN_S + 1)
    with pytest.raises(OrderClosed):
        world.submit(AGENT, "escrow:sign_order", signing(ordered))
    world.submit(caller("west.relay", "relayer"), "escrow:cancel_order", named(ordered))
    assert world.balance("north.ann") == 10 * UNIT
    with pytest.raises(NotFound):
        world.submit(ANN, "escrow:cancel_order", named(ordered))


def restoring(order, payer="north.ann"):
    signatures = [samples.witness_key(0).blind_sign(each) for each in order.blinded]
    return RestoreOrder(order=order, payer=payer, signatures=signatures)


def test_an_organisation_can_restore_a_lost_order_once_and_only_for_its_own_homes(world):
    lost = restoring(ordering("lost")[0])
    world.buy("full")
    for by, wrong, refusal in (
        (caller("south.bank", "settlement-agent"), lost, Forbidden),
        (AGENT, replace(lost, payer="south.bob"), Forbidden),
        (AGENT, replace(lost, payer=purse("full")), Forbidden),  # other organisations' nodes count on it
        (AGENT, replace(lost, signatures=[lost.signatures[0][::-1]]), ProofRefused),
        (AGENT, restoring(replace(lost.order, blinded=lost.order.blinded * 10)), InsufficientFunds),
    ):
        with pytest.raises(refusal):
            world.submit(by, "escrow:restore_order", wrong)
    world.advance_to(world.term.ends_at_s + 1)
    world.submit(AGENT, "escrow:restore_order", lost)
    with pytest.raises(OrderClosed):
        world.submit(AGENT, "escrow:restore_order", lost)
    assert (world.balance("north.ann"), world.waiting(unopened("north"))) == (8 * UNIT, 2 * UNIT)


def test_a_lost_withdrawal_is_repeated_once_and_only_as_its_purse_has_signed_it(world):
    opening, until_s = world.buy("lost"), world.time_s + 60
    having = held("lost", committed("lost", HOME, UNIT, until_s=until_s), opening=opening)
    world.advance_to(world.term.ends_at_s + 1)
    late = reclaiming("lost", until_s, opening=opening)
    for by, wrong, refusal in (
        (caller("south.bank", "settlement-agent"), {"reclaim": late}, Forbidden),
        (AGENT, {"withdraw": Withdraw(held=having, exit=HOME)}, Forbidden),  # other nodes count it as free
        (AGENT, {"reclaim": replace(late, exit=replace(HOME, party_id="north.bank"))}, ProofRefused),
        (AGENT, {"reclaim": replace(late, exit=replace(HOME, party_id=None))}, InvalidArgument),
    ):
        with pytest.raises(refusal):
            world.submit(by, "escrow:restore_withdrawal", RestoreWithdrawal(**wrong))
    world.submit(AGENT, "escrow:restore_withdrawal", RestoreWithdrawal(reclaim=late))
    with pytest.raises(NothingLeft):
        world.submit(AGENT, "escrow:restore_withdrawal", RestoreWithdrawal(reclaim=late))
    assert world.balance("north.ann") == 10 * UNIT


def test_restoring_an_order_that_was_paid_but_not_signed_does_not_charge_it_twice(world, ordered):
    world.advance_to(world.time_s + SIGN_S + 1)
    world.submit(AGENT, "escrow:restore_order", restoring(ordered.order))
    assert (world.balance("north.ann"), world.waiting(unopened("north"))) == (9 * UNIT, UNIT)


def test_an_unpaid_purse_cannot_take_the_money_of_an_order_that_waits_for_signatures(world, ordered):
    opening = world.sign_unpaid("forged")
    world.advance_to(world.term.ends_at_s + 1)
    world.submit(ANN, "escrow:reclaim", reclaiming("forged", world.time_s, opening=opening))
    assert world.waiting(unsigned("north")) == UNIT
    world.submit(ANN, "escrow:cancel_order", named(ordered))


def test_an_order_of_purses_needs_the_own_organisation_enough_money_and_an_open_series(world):
    order, _ = ordering("new")
    with pytest.raises(Forbidden):
        world.submit(caller("south.bob", "home"), "escrow:order_purses", order)
    with pytest.raises(InsufficientFunds):
        world.submit(ANN, "escrow:order_purses", replace(order, blinded=order.blinded * 11))
    with pytest.raises(NotFound):
        world.submit(ANN, "escrow:order_purses", replace(order, amount_nano=7))


def test_credit_buys_no_purses(world):
    """A purse can be given away, and credit is for energy alone."""
    limit = CreditLimit(party_id="north.ann", limit_nano=5 * UNIT)
    world.submit(caller("north.grid", "utility"), "accounts:set_credit_limit", limit)
    order, _ = ordering("new")
    with pytest.raises(InsufficientFunds):
        world.submit(ANN, "escrow:order_purses", replace(order, blinded=order.blinded * 11))


def test_a_key_signs_purses_of_one_amount(world):
    """A home could pay the smaller amount, and have a purse of the larger one signed unseen."""
    with pytest.raises(AlreadyExists):
        world.submit(
            AGENT,
            "escrow:open_series",
            OpenSeries(amount_nano=5 * UNIT, blind_key=samples.witness_key(0).blind_key),
        )
    with pytest.raises(ProofRefused):
        world.submit(AGENT, "escrow:open_series", OpenSeries(amount_nano=UNIT * 5, blind_key=bytes(256)))


def test_no_purses_are_ordered_or_signed_for_after_the_term(world):
    world.advance_to(world.term.ends_at_s + 1)
    with pytest.raises(TermOver):
        world.submit(ANN, "escrow:order_purses", ordering("new")[0])


def test_a_purse_cannot_be_reclaimed_again_while_its_term_is_being_pruned(world, ordered):
    """One block removes a thousand records, and their purses' openings are still known to their holders."""
    opening = world.buy("old")
    world.advance_to(world.term.ends_at_s + 1)
    world.submit(ANN, "escrow:reclaim", reclaiming("old", world.time_s, opening=opening))
    many = [f"north.{'f' * 60}{number:04x}" for number in range(PRUNED_AT_ONCE)]
    records = {keys.purse(1, each): encode(Purse(purse=each, term=1)) for each in many}
    world.committed.apply({"escrow": records})
    world.advance_to(world.term.ends_at_s + KEEP_S + 1)
    for _ in range(3):
        with pytest.raises((NotFound, NothingLeft)):
            world.submit(ANN, "escrow:reclaim", reclaiming("old", world.time_s, opening=opening))
        world.advance_to(world.time_s + 1)
    assert world.balance("north.ann") == 10 * UNIT  # the order that nobody signed is paid back too
    left = [key for key in world.committed.values["escrow"] if key.startswith(("purse", "order", "series"))]
    assert left == []


def test_an_order_that_is_sent_twice_is_paid_once(world, ordered):
    with pytest.raises(AlreadyExists):
        world.submit(ANN, "escrow:order_purses", ordered.order)
    assert world.balance("north.ann") == 9 * UNIT


def test_a_restored_order_cannot_take_more_than_is_left_in_the_purse_that_paid_for_it(world):
    alone = replace(world.term, nodes=[node for node in world.term.nodes if node.organisation == "north"])
    world.committed.apply({"escrow": {keys.term(1): encode(alone)}})
    order = ordering("lost")[0]
    lost = restoring(replace(order, blinded=order.blinded * 2), payer=purse("payer"))
    with pytest.raises(NothingLeft) as refusal:
        world.submit(AGENT, "escrow:restore_order", replace(lost, payer_term=1, opening=world.buy("payer")))
    assert refusal.value.details["left_nano"] == UNIT
