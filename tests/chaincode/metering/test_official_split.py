import pytest
from msgspec.structs import replace

from chaincode.accounts.records import Supply
from chaincode.api import Forbidden, Int64Array, InvalidArgument, NotFound
from chaincode.api.errors import UnknownFunction
from chaincode.api.records import MAX_INT, encode
from chaincode.governance.keys import MARKET
from chaincode.governance.records import MarketRules
from chaincode.metering.archive_records import ArchivePeriod
from chaincode.metering.errors import (
    AmountTooLarge,
    BillSuperseded,
    NotYetDelivered,
    NotYetFinal,
    PeriodOverlaps,
    WindowClosed,
)
from chaincode.metering.records import Period, PeriodRef
from chaincode.metering.split_records import (
    BillSplit,
    OfficialSplit,
    OpenLatePeriod,
    ReopenPeriod,
    SplitAmount,
    SplitBill,
    SplitBillRef,
    StateSplit,
)
from chaincode.testing import caller
from tests.chaincode.metering.archive import rows_of, state_root
from tests.chaincode.metering.world import DAY_S, DELIVERY_S, SHORTFALL, SURPLUS, UTILITY, World

PAST_S = DELIVERY_S - 100 * DAY_S
"""Long before the ledger's first block."""

KWH = 10**6


def state(world, start_s=PAST_S, received=(2 * KWH, KWH), given=(2 * KWH, KWH), by=UTILITY):
    sums = {"received_milli_wh": Int64Array(received), "given_milli_wh": Int64Array(given)}
    world.submit(by, "metering:state_split", StateSplit(slot_start_s=start_s, slot_s=900, **sums))


def amount(party_id, received_kwh, given_kwh, cents, corrects=None):
    return SplitAmount(
        party_id=party_id,
        digest="a" * 64,
        received_milli_wh=received_kwh * KWH,
        given_milli_wh=given_kwh * KWH,
        amount_nano=cents * 10**7,
        corrects=corrects,
    )


def bill(world, *amounts, by=UTILITY):
    world.submit(by, "metering:bill_split", BillSplit(slot_start_s=PAST_S, bills=list(amounts)))


def read(world, home, version=None, by=None):
    asked = SplitBillRef(party_id=home.party_id, slot_start_s=PAST_S, version=version)
    return world.evaluate(by or home, "metering:read_split_bill", asked, SplitBill)


def open_late(world, start_s=PAST_S, **changes):
    usual = OpenLatePeriod(
        slot_start_s=start_s,
        slots=1,
        shortfall_nano_per_wh=Int64Array([SHORTFALL]),
        surplus_nano_per_wh=Int64Array([SURPLUS]),
        wait_s=600,
        correct_s=60 * DAY_S,
    )
    return world.call(UTILITY, "metering:open_late_period", replace(usual, **changes), Period)


@pytest.fixture
def billed():
    """Nobody has money or credit. The second member both receives and gives."""
    world = World(money_nano=1, utility_nano=0)
    world.keeps_dropped = True
    state(world)
    ann, ben = (each.party_id for each in world.homes)
    bill(world, amount(ben, 1, 3, -14), amount(ann, 2, 0, 20))
    return world


def balances(world):
    return [world.account(each).balance_nano // 10**7 for each in (*world.homes, UTILITY)]


def test_bills_move_money_at_once_whatever_the_credit_limits(billed):
    assert balances(billed) == [-20, 14, 6]
    supply = billed.evaluate(caller("north.auditor", "auditor"), "accounts:total", None, Supply)
    assert supply.total_nano == billed.all_money_nano()


def test_every_member_sees_that_received_and_given_energy_add_up(billed):
    ref = PeriodRef(organisation="north", slot_start_s=PAST_S)
    split = billed.evaluate(billed.homes[0], "metering:read_split", ref, OfficialSplit)
    assert split.billed_received_milli_wh == sum(split.received_milli_wh) == 3 * KWH
    assert split.billed_given_milli_wh == sum(split.given_milli_wh) == 3 * KWH


def test_a_bill_can_be_corrected_after_400_days_and_its_earlier_version_stays_readable(billed):
    ann = billed.homes[0]
    first = read(billed, ann)
    billed.advance_to(billed.time_s + 400 * DAY_S)
    bill(billed, amount(ann.party_id, 1, 0, 10, corrects=first.tx_id))
    second = read(billed, ann)
    assert (second.version, second.corrects, second.moved_nano) == (2, first.tx_id, -(10**8))
    assert read(billed, ann, version=1) == first
    assert balances(billed) == [-10, 14, -4]
    for stale in (None, first.tx_id):
        with pytest.raises(BillSuperseded):
            bill(billed, amount(ann.party_id, 1, 0, 10, corrects=stale))


@pytest.mark.parametrize(
    ("stated", "refusal"),
    [
        ([amount("north.h00", 0, 0, 1)], AmountTooLarge),
        ([amount("north.h00", 4, 0, 1)], InvalidArgument),
        ([amount("north.h00", 1, 0, 1)] * 2, InvalidArgument),
        ([amount("north.utility", 1, 0, 1)], InvalidArgument),
        ([amount("south.h00", 1, 0, 1)], Forbidden),
        ([amount("north.nobody", 1, 0, 1)], NotFound),
    ],
)
def test_impossible_bills_are_refused(world, stated, refusal):
    state(world)
    with pytest.raises(refusal):
        bill(world, *stated)


def test_other_utilities_and_homes_cannot_state_sums_bill_or_read_a_bill(billed):
    ann, ben = billed.homes
    other = caller("north.other", "utility")
    for call in (
        lambda: state(billed, by=other),
        lambda: bill(billed, amount(ann.party_id, 1, 0, 1), by=other),
        lambda: read(billed, ann, by=ben),
        lambda: read(billed, ann, by=caller("south.utility", "utility")),
    ):
        with pytest.raises(Forbidden):
            call()


@pytest.mark.parametrize("first", [state, open_late])
@pytest.mark.parametrize("second", [state, open_late])
def test_no_slot_is_in_two_periods(world, first, second):
    first(world)
    for shift_s in (-900, 900):
        with pytest.raises(PeriodOverlaps):
            second(world, PAST_S + shift_s)
    second(world, PAST_S + 3_600)
    second(world, PAST_S - 3_600)


@pytest.mark.parametrize("opens", [state, open_late])
def test_a_period_opens_late_only_when_it_is_over_and_under_rules_3(world, opens):
    with pytest.raises(NotYetDelivered):
        opens(world, world.time_s - 900)
    with pytest.raises(InvalidArgument, match="five years"):
        opens(world, PAST_S - 2_000 * DAY_S)
    with pytest.raises(UnknownFunction):
        opens(World(rules_version=2))


@pytest.mark.parametrize("received", [(1,), (1, -1), (10**15, 1), ()])
def test_bad_sums_are_refused(world, received):
    with pytest.raises(InvalidArgument):
        state(world, received=received)


@pytest.mark.parametrize(("window_days", "days"), [(0, 60), (452, 452)])
def test_the_billing_window_of_a_late_period_counts_from_its_opening(world, window_days, days):
    open_late(world, window_s=window_days * DAY_S)
    opened_s, home = world.time_s, world.homes[0]
    world.advance_to(opened_s + (days - 1) * DAY_S)
    assert world.bill_for(home, [1_000], slot_start_s=PAST_S).amount_nano == 1_000 * SHORTFALL
    with pytest.raises(NotYetFinal):
        world.submit(UTILITY, "metering:archive_period", ArchivePeriod(slot_start_s=PAST_S, root="0" * 64))
    world.advance_to(opened_s + (days + 1) * DAY_S)
    with pytest.raises(WindowClosed):
        world.bill_for(home, [2_000], slot_start_s=PAST_S)


def reopen(world, start_s=PAST_S):
    world.submit(UTILITY, "metering:reopen_period", ReopenPeriod(slot_start_s=start_s))


def test_a_closed_period_is_reopened_only_until_it_has_a_bill(world):
    open_late(world)
    home = world.homes[0]
    world.advance_to(world.time_s + 61 * DAY_S)
    with pytest.raises(WindowClosed):
        world.bill_for(home, [1_000], slot_start_s=PAST_S)
    reopen(world)
    world.advance_to(world.time_s + 59 * DAY_S)
    assert world.bill_for(home, [1_000], slot_start_s=PAST_S).amount_nano == 1_000 * SHORTFALL
    with pytest.raises(InvalidArgument, match="has sums"):
        reopen(world)


def test_a_period_that_is_not_over_or_is_archived_is_not_reopened(world):
    with pytest.raises(InvalidArgument, match="is not over"):
        reopen(world, world.open_period(slot_start_s=DELIVERY_S + 10 * DAY_S).slot_start_s)
    open_late(world)
    world.advance_to(world.time_s + 61 * DAY_S)
    state_root(world, rows_of(world, PAST_S), PAST_S)
    with pytest.raises(InvalidArgument, match="is archived"):
        reopen(world)


def test_reopening_never_shortens_a_deadline(world):
    open_late(world, window_s=452 * DAY_S)
    reopen(world)
    world.advance_to(world.time_s + 451 * DAY_S)
    assert world.bill_for(world.homes[0], [1_000], slot_start_s=PAST_S).amount_nano == 1_000 * SHORTFALL


def test_a_period_is_not_reopened_after_five_years(world):
    open_late(world)
    world.advance_to(PAST_S + 5 * 366 * DAY_S + 1)
    with pytest.raises(InvalidArgument, match="five years"):
        reopen(world)


def test_a_period_that_opens_late_cannot_have_provisional_prices(world):
    with pytest.raises(InvalidArgument, match="has final prices"):
        open_late(world, provisional=True)


def test_a_correction_of_the_sums_must_have_the_periods_slots(world):
    state(world)
    with pytest.raises(InvalidArgument, match="the period has slots of 900 s until"):
        state(world, received=(KWH,), given=(KWH,))


def test_no_bill_is_large_enough_to_overflow_an_account_whatever_the_highest_price(world):
    world.committed.apply({"governance": {MARKET: encode(MarketRules(highest_price_cap_nano_per_wh=10**9))}})
    state(world, received=(10**15,), given=(10**15,))
    with pytest.raises(AmountTooLarge) as refusal:
        bill(world, amount(world.homes[0].party_id, 10**9, 0, MAX_INT // 10**7))
    assert refusal.value.details["most_nano"] == MAX_INT // 4
