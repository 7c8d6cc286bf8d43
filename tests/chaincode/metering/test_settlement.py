import pytest
from msgspec.structs import replace

from chaincode.accounts import transfers
from chaincode.accounts.errors import InsufficientFunds
from chaincode.accounts.records import Amount, Party
from chaincode.api import Forbidden, Int64Array, InvalidArgument, NotFound, Page
from chaincode.api.errors import WrongKind
from chaincode.api.records import decode
from chaincode.metering import firm_trades, settlement
from chaincode.metering.billing import sums_of
from chaincode.metering.errors import AmountTooLarge, NothingDue, NotYetDelivered, WindowClosed
from chaincode.metering.records import (
    AgreedSums,
    BillHomes,
    GainCap,
    HomeAmount,
    HomeBill,
    PageOfPeriod,
    Reconciled,
    RoundSums,
    StateSums,
    Sums,
)
from chaincode.registry.records import Home, HomeId
from chaincode.testing import caller
from tests.chaincode.metering.support import home as home_energy
from tests.chaincode.metering.world import AGENT, DELIVERY_S, SHORTFALL, SURPLUS, UTILITY, World, key, of
from tests.chaincode.transactive.community import AUDITOR, BANK, COORDINATOR, REGISTRAR


def test_the_bills_of_a_day_match_a_calculation_by_hand():
    """h00 bought 500 Wh and drew 900: 400 from the utility. h01 sold 500 and delivered 450: it buys 50.

    In the second hour h00 traded nothing and delivered 200, h01 sold nothing and kept to it.
    """
    world = World()
    world.trade([500, 0], [-500, 0])
    paid_before = [world.free(home) for home in world.homes]
    period = world.open_period(slots=2)
    world.deliver(period)
    one = world.bill_for(world.homes[0], [900, -200])
    other = world.bill_for(world.homes[1], [-450, 0])
    assert one.amount_nano == 400 * SHORTFALL - 200 * SURPLUS  # $0.12 less $0.012
    assert other.amount_nano == 50 * SHORTFALL
    assert [world.free(home) for home in world.homes] == paid_before
    world.end_waiting(period)
    assert [world.free(home) for home in world.homes] == [
        paid_before[0] - one.amount_nano,
        paid_before[1] - other.amount_nano,
    ]
    assert world.free(UTILITY) == 10**15 + one.amount_nano + other.amount_nano
    assert world.owed(world.homes[0]).due_nano == 0


def test_a_home_that_keeps_to_its_trade_owes_nothing(world):
    world.trade([500], [-500])
    world.deliver(world.open_period())
    assert world.bill_for(world.homes[0], [500]).amount_nano == 0


def test_neighbours_pay_nothing_for_a_home_that_does_not_deliver(world):
    """The seller buys what it sold and did not deliver; the buyer's bills stay as they are."""
    world.trade([500], [-500])
    bought = world.bill(world.homes[0]).amount_nano
    world.deliver(world.open_period())
    assert world.bill_for(world.homes[1], [0]).amount_nano == 500 * SHORTFALL
    assert world.bill_for(world.homes[0], [500]).amount_nano == 0
    assert world.bill(world.homes[0]).amount_nano == bought


def test_a_bill_is_paid_only_after_the_waiting_time_for_readings(world):
    home, period = world.homes[0], world.open_period()
    world.deliver(period)
    world.bill_for(home, [100])
    world.advance_to(period.end_s + period.wait_s)
    assert world.owed(home).paid_nano == 0
    world.end_waiting(period)
    assert world.owed(home).paid_nano == 100 * SHORTFALL
    world.assert_timers_never_fail()


def test_bills_of_months_are_paid_over_several_blocks():
    """So that no block takes long, however many homes are billed together."""
    world = World(160)
    period = world.open_period(slots=31 * 24)
    world.deliver(period)
    [_, *others] = world.homes
    world.bill_for(world.homes[0], [0] * period.slots)
    world.bill_by(1, {home.party_id: ([0], 100) for home in others})
    world.end_waiting(period)
    paid = [world.owed(home).paid_nano for home in others]
    assert 0 < paid.count(100) < len(paid)
    world.next_block()
    assert {world.owed(home).paid_nano for home in others} == {100}
    world.assert_timers_never_fail()


def test_a_reading_that_comes_late_is_settled_with_the_next_block(world):
    home, period = world.homes[0], world.open_period()
    world.end_waiting(period)
    assert world.bill_for(home, [100]).paid_nano == 0
    world.next_block()
    assert world.owed(home).paid_nano == 100 * SHORTFALL


def test_a_correction_moves_the_difference_alone(world):
    home, period = world.homes[0], world.open_period()
    world.deliver(period)
    world.bill_for(home, [100])
    world.end_waiting(period)
    before = world.free(home)
    world.bill_for(home, [70])
    world.next_block()
    corrected = world.owed(home)
    assert (corrected.version, corrected.amount_nano, corrected.due_nano) == (2, 70 * SHORTFALL, 0)
    told = [decode(event.payload, Reconciled) for event in world.events if event.name == "reconciled"]
    assert [(each.moved_nano, each.paid_nano) for each in told] == [
        (100 * SHORTFALL, 100 * SHORTFALL),
        (-30 * SHORTFALL, 70 * SHORTFALL),
    ]
    assert world.free(home) - before == 30 * SHORTFALL
    world.bill_for(home, [-10])
    world.next_block()
    sold = world.owed(home)
    assert sold.paid_nano == sold.amount_nano == -10 * SURPLUS


def test_a_correction_before_money_moves_leaves_one_payment(world):
    home, period = world.homes[0], world.open_period()
    world.deliver(period)
    world.bill_for(home, [100])
    world.bill_for(home, [70])
    world.end_waiting(period)
    assert world.owed(home).paid_nano == 70 * SHORTFALL
    assert [event.name for event in world.events].count("reconciled") == 1


def test_many_corrections_at_once_are_paid_once(world):
    """Else a utility could keep the bills of all others waiting."""
    home, period = world.homes[0], world.open_period()
    world.deliver(period)
    world.bill_for(home, [100])
    world.end_waiting(period)
    for amount_nano in (70, 60, 50):
        world.bill_by(1, {home.party_id: ([100], amount_nano)})
    world.next_block()
    assert world.owed(home).paid_nano == 50
    assert [event.name for event in world.events].count("reconciled") == 2
    stated = HomeAmount(party_id=home.party_id, digest="ab" * 32, amount_nano=1)
    with pytest.raises(InvalidArgument):
        world.submit(
            UTILITY, "metering:bill_homes", BillHomes(slot_start_s=DELIVERY_S, sums=1, bills=[stated] * 2)
        )


def test_what_a_home_cannot_pay_stays_due_and_is_paid_later():
    world = World(money_nano=50 * SHORTFALL)
    home, period = world.homes[0], world.open_period()
    world.deliver(period)
    world.bill_for(home, [100])
    refuse(world, NothingDue, home)
    world.end_waiting(period)
    owed = world.owed(home)
    assert owed.paid_nano == 50 * SHORTFALL
    assert owed.due_nano == 50 * SHORTFALL
    assert world.free(home) == 0
    for who in (home, UTILITY):
        assert refuse(world, InsufficientFunds, home, by=who).details == {
            "needed_nano": 50 * SHORTFALL,
            "free_nano": 0,
        }
    give(world, home, 20 * SHORTFALL)
    assert world.pay(home, by=UTILITY).due_nano == 30 * SHORTFALL
    give(world, home, 40 * SHORTFALL)
    assert world.pay(home).due_nano == 0
    assert world.free(home) == 10 * SHORTFALL
    refuse(world, NothingDue, home)


def test_what_the_utility_cannot_pay_stays_due_too():
    world = World(utility_nano=0)
    home, period = world.homes[0], world.open_period()
    world.end_waiting(period)
    assert world.bill_for(home, [-100]).due_nano == -100 * SURPLUS
    world.next_block()
    assert world.owed(home).due_nano == -100 * SURPLUS
    refuse(world, InsufficientFunds, home)
    give(world, UTILITY, 100 * SURPLUS)
    assert world.pay(home).due_nano == 0
    assert world.free(home) == 10**15 + 100 * SURPLUS


def test_a_home_that_has_moved_out_is_billed_for_the_period_that_had_begun(world):
    home, period = world.homes[0], world.open_period()
    before = world.account(home).total_nano
    world.advance_to(period.end_s - 60)
    world.submit(REGISTRAR, "registry:move_out", HomeId(party_id=home.party_id))
    following = world.open_period(slot_start_s=period.end_s)
    world.deliver(period)
    world.bill_for(home, [9_000])
    world.end_waiting(period)
    assert before - world.account(home).total_nano == 9_000 * SHORTFALL
    world.deliver(following)
    with pytest.raises(NotFound):
        world.bill_for(home, [1], slot_start_s=following.slot_start_s)


def test_only_the_home_or_its_utility_can_ask_for_a_bill_to_be_paid(world):
    home, period = world.homes[0], world.open_period()
    with pytest.raises(NotFound):
        world.pay(home)
    world.deliver(period)
    world.bill_for(home, [1])
    refuse(world, Forbidden, home, by=world.homes[1])
    refuse(world, Forbidden, home, by=COORDINATOR)


def test_neighbours_share_what_one_has_to_spare_and_the_utility_supplies_the_rest():
    """h00 and h01 miss 300 and 100 Wh, h02 has 200 to spare: half of what each misses comes from there."""
    world = World(3)
    period = world.open_period(sharing=key(inside=150_000, fee=20_000))
    world.deliver(period)
    before = world.free(UTILITY)
    rows = dict(zip((home.party_id for home in world.homes), ([300], [100], [-200]), strict=True))
    bills = world.settle(rows)
    assert [bill.amount_nano for bill in bills] == [
        150 * 170_000 + 150 * SHORTFALL,
        50 * 170_000 + 50 * SHORTFALL,
        -200 * 150_000,
    ]
    world.end_waiting(period)
    assert world.free(UTILITY) - before == 200 * SHORTFALL + 200 * 20_000


def test_a_missing_reading_holds_up_nobody_and_changes_the_others_when_it_comes():
    world = World(3)
    sharing = key(inside=150_000)
    period = world.open_period(sharing=sharing)
    world.deliver(period)
    one, late, sunny = (home.party_id for home in world.homes)
    world.settle({one: [100], sunny: [-100]})
    world.end_waiting(period)
    assert world.owed(world.homes[0]).paid_nano == 100 * 150_000
    world.settle({one: [100], late: [300], sunny: [-100]})
    world.next_block()
    paid = [world.owed(home).paid_nano for home in world.homes]
    assert paid == [25 * 150_000 + 75 * SHORTFALL, 75 * 150_000 + 225 * SHORTFALL, -100 * 150_000]
    assert (world.owed(world.homes[0]).version, world.owed(world.homes[1]).version) == (2, 1)


def test_only_the_utility_of_a_period_can_bill_it_and_only_within_its_window(world):
    home, period = world.homes[0], world.open_period()
    ref = StateSums(slot_start_s=DELIVERY_S, sums=Sums(surplus_wh=Int64Array([0]), rounds=[]))

    def refused(error, who=UTILITY, sums=ref):
        with pytest.raises(error):
            world.submit(who, "metering:state_sums", sums)

    refused(NotYetDelivered)
    world.deliver(period)
    for who in (home, AGENT, caller("north.other", "utility")):
        refused(Forbidden, who)
    refused(NotFound, caller("south.utility", "utility"))
    world.bill_for(home, [1])
    with pytest.raises(Forbidden):
        world.bill_by(1, {home.party_id: ([1], 1)}, by=caller("north.other", "utility"))
    with pytest.raises(NotFound):
        world.bill_by(2, {home.party_id: ([1], 1)})
    world.advance_to(period.closes_s + 1)
    refused(WindowClosed)
    with pytest.raises(WindowClosed):
        world.bill_by(1, {home.party_id: ([1], 1)})


def test_a_utility_cannot_bill_more_than_the_connection_carries_or_another_organisations_home(world):
    home, period = world.homes[0], world.open_period()
    world.deliver(period)
    world.bill_for(home, [1])
    with pytest.raises(AmountTooLarge) as refusal:
        world.bill_by(1, {home.party_id: ([1], 10**18)})
    most_nano = refusal.value.details["most_nano"]
    with pytest.raises(AmountTooLarge):
        world.bill_by(1, {home.party_id: ([1], -most_nano - 1)})
    world.bill_by(1, {home.party_id: ([1], most_nano)})
    with pytest.raises(NotFound):
        world.bill_by(1, {"south.h00": ([1], 1)})


@pytest.mark.parametrize("limits", [[0], [0, 9_000, 0], [10**6]])
def test_a_home_pays_for_what_it_drew_before_its_connection_was_changed(world, limits):
    """A registrar lowers what a home that does not pay may promise: its bill still comes."""
    home, period = world.homes[0], world.open_period()
    world.deliver(period)
    for limit_wh in limits:
        changed = Home(party_id=home.party_id, limit_wh=limit_wh)
        world.submit(REGISTRAR, "registry:change_home", changed)
    world.submit(REGISTRAR, "registry:move_out", HomeId(party_id=home.party_id))
    assert world.bill_for(home, [900]).amount_nano == 900 * SHORTFALL


@pytest.mark.parametrize(
    ("surplus", "weights", "given"),
    [([1, 1], [1], [1]), ([1], [1], [1_000_001]), ([1], [-1], [1]), ([-1], [1], [0])],
)
def test_sums_of_the_wrong_length_or_sharing_more_than_the_surplus_are_refused(
    world, surplus, weights, given
):
    sharing = key(inside=150_000)
    world.deliver(world.open_period(sharing=sharing))
    round_ = RoundSums(weights=Int64Array(weights), given_nano_kwh=Int64Array(given))
    sums = Sums(surplus_wh=Int64Array(surplus), rounds=[round_])
    with pytest.raises(InvalidArgument):
        world.submit(UTILITY, "metering:state_sums", StateSums(slot_start_s=DELIVERY_S, sums=sums))


def test_sums_without_sharing_rounds_need_the_digest_of_an_official_split(world):
    home = world.homes[0]
    world.deliver(world.open_period(sharing=key(inside=150_000)))
    sums = Sums(surplus_wh=Int64Array([0]), rounds=[])
    world.submit(UTILITY, "metering:state_sums", StateSums(slot_start_s=DELIVERY_S, sums=sums))
    with pytest.raises(InvalidArgument, match="official_digest"):
        world.bill_by(1, {home.party_id: ([1], 1)})


def test_the_reconciliation_timer_cannot_be_called_as_a_transaction(world):
    with pytest.raises(WrongKind):
        world.submit(UTILITY, "metering:reconcile", of(world.homes[0]))


def test_a_neighbour_cannot_read_a_bill_and_a_home_cannot_list_bills(world):
    home, period = world.homes[0], world.open_period()
    world.deliver(period)
    world.bill_for(home, [100])
    for who in (home, UTILITY, AGENT, AUDITOR):
        assert world.owed(home, by=who).amount_nano == 100 * SHORTFALL
    with pytest.raises(Forbidden):
        world.owed(home, by=world.homes[1])
    every = PageOfPeriod(organisation="north", slot_start_s=DELIVERY_S)
    for who in (UTILITY, AUDITOR):
        page = world.evaluate(who, "metering:list_bills", every, Page[HomeBill])
        assert [bill.party_id for bill in page.items] == [home.party_id]
    with pytest.raises(Forbidden):
        world.evaluate(home, "metering:list_bills", every, Page[HomeBill])


def give(world, who, amount_nano):
    """Mint money for somebody."""
    world.submit(BANK, "accounts:mint", Amount(party_id=who.party_id, amount_nano=amount_nano))


def refuse(world, error, home, **named):
    before = world.state()
    with pytest.raises(error) as refusal:
        world.pay(home, **named)
    assert world.state() == before
    return refusal.value


def state_sums(world, sums):
    world.submit(UTILITY, "metering:state_sums", StateSums(slot_start_s=DELIVERY_S, sums=sums))


def test_a_period_of_rules_1_takes_no_sums_of_trades():
    world = World(rules_version=1)
    period = world.open_period()
    world.deliver(period)
    zero = Int64Array([0])
    sums = Sums(
        surplus_wh=zero, rounds=[], agreed=AgreedSums(unmatched_wh=zero, kept_wh=zero, missed_wh=zero)
    )
    world.upgrade(rules_version=2)
    with pytest.raises(InvalidArgument, match="opened under rules 1"):
        state_sums(world, sums)


@pytest.mark.parametrize(("missed_wh", "spare_wh"), [(5, 9), (9, 5)])
def test_a_pool_cannot_cover_more_than_its_homes_have_missed_or_had_to_spare(world, missed_wh, spare_wh):
    period = world.open_period(stand_ins=True)
    world.deliver(period)
    sums = sums_of(period, [home_energy("ann", 0)])
    rows = {"missed_wh": [missed_wh], "spare_wh": [spare_wh], "covered_wh": [6]}
    buyers = replace(sums.stand_ins.buyers, **{name: Int64Array(row) for name, row in rows.items()})
    with pytest.raises(InvalidArgument, match="more is covered than"):
        state_sums(world, replace(sums, stand_ins=replace(sums.stand_ins, buyers=buyers)))


def test_a_utility_cannot_bill_a_registered_home_of_another_organisation(world):
    registrar = caller("south.office", "registrar")
    world.submit(registrar, "accounts:open", Party(party_id="south.sam"))
    world.submit(registrar, "registry:register_home", Home(party_id="south.sam", limit_wh=10_000))
    world.deliver(world.open_period())
    world.bill_for(world.homes[0], [100])
    with pytest.raises(Forbidden, match="the utility of south"):
        world.bill_by(1, {"south.sam": ([100], 1_000)})


@pytest.mark.parametrize(
    ("paid_nano", "due_nano", "payable_nano"),
    [
        pytest.param(0, -500, 70, id="what it has paid for purchases"),
        pytest.param(0, -40, 40, id="no more than is due"),
        pytest.param(-100, -500, 0, id="nothing if it has got more already"),
    ],
)
def test_while_a_reading_is_awaited_an_estimate_refunds_only_what_the_home_has_paid(
    world, paid_nano, due_nano, payable_nano
):
    period = world.open_period(slots=2, gain_cap=GainCap())
    world.deliver(period)
    owed = replace(
        world.bill_for(world.homes[0], [0, 0]), paid_nano=paid_nano, amount_nano=paid_nano + due_nano
    )
    ctx = world.context()
    firm_trades.record(ctx, owed.party_id, period.starts(), trades_wh=[7, -3], paid_nano=[70, -30])
    assert settlement._payable_nano(ctx, owed) == payable_nano


def test_the_refund_of_a_purchase_is_not_held_like_the_earnings_of_a_sale(world):
    period = world.open_period(slots=2, gain_cap=GainCap())
    world.deliver(period)
    owed = replace(world.bill_for(world.homes[0], [0, 0]), amount_nano=-70)
    ctx = world.context()
    firm_trades.record(ctx, owed.party_id, period.starts(), trades_wh=[7, -3], paid_nano=[70, -30])
    assert settlement._pay_due(ctx, owed).paid_nano == -70
    assert transfers.load_account(ctx, owed.party_id).held_nano == 0
