"""The timers that move money, at the limits of the manual. What rules 6 leave stuck, an upgrade ends."""

import pytest

from chaincode.api import Int64Array
from chaincode.api.versions import NEWEST_RULES
from chaincode.auction.records import MAX_OFFERS, MAX_ORDERS, MAX_ORDERS_OF_HOME
from chaincode.metering import records as metering
from chaincode.metering.split_records import BillSplit, SplitAmount, StateSplit
from chaincode.services import records as services
from chaincode.transactive.terms import MAX_HOMES, MAX_NUMBERS, Billing
from tests.chaincode.auction.neighbourhood import GATE_S, SLOT_S, Neighbourhood
from tests.chaincode.metering.archive import archive_and_drop
from tests.chaincode.metering.world import AGENT, DELIVERY_S, HOUR_S, SHORTFALL, SURPLUS, UTILITY, World
from tests.chaincode.services.world import GRID, PRICE, day_with, ready
from tests.chaincode.settling import digest_of
from tests.chaincode.timers.support import failures, kinds_of_records, lost, run_until, upgrade
from tests.chaincode.transactive.community import BANK, terms
from wattloom import DAY_S

pytestmark = pytest.mark.long
both_rules = pytest.mark.parametrize("rules", [6, NEWEST_RULES])

LATE_EVENING_S = DELIVERY_S + 23 * HOUR_S
"""A delivery from this time on touches the most days (UTC), and each day has a timer for each seller."""

SESSION_PRICE = 200_000


def upgrade_if_stuck(ledger, function):
    if ledger.rules_version == 6:
        assert lost(ledger) == {function}
        upgrade(ledger)


@pytest.mark.parametrize(("rules", "homes"), [(6, 2_001), (NEWEST_RULES, MAX_ORDERS)])
def test_a_book_full_of_sellers_is_settled_counted_and_dropped(rules, homes):
    street = Neighbourhood(homes, rules=rules)
    buyer, *sellers = street.homes
    street.bid(buyer, len(sellers), 200)
    for home in sellers:
        street.ask(home, 1, 200)
    run_until(street, SLOT_S - GATE_S + 1)
    run_until(street, SLOT_S + DAY_S)
    upgrade_if_stuck(street, "auction:clear")
    assert street.slot().status == "settled"
    run_until(street, SLOT_S + 40 * DAY_S)
    assert {street.account(home).free_nano for home in sellers} == {street.money_nano + 200}
    assert street.spent_nano(buyer) == 200 * len(sellers)
    assert street.locked_nano() == 0
    assert not kinds_of_records(street, "auction") & {"order", "exposure", "slot"}
    assert failures(street) == []


@both_rules
def test_a_full_request_across_midnight_closes_while_another_is_queued(rules):
    street = Neighbourhood(MAX_OFFERS + 1, rules=rules)
    buyer, *sellers = street.homes
    midnight_s = SLOT_S + 12 * HOUR_S
    street.set_tariff(day_start_s=midnight_s)
    request = street.ask_for(buyer, 2 * MAX_OFFERS, start_s=midnight_s - 1_800)
    for _ in range(MAX_ORDERS_OF_HOME):
        street.ask_for(buyer, 1)
    for home in sellers:
        street.offer(home, request, 2, 200)
    run_until(street, request.until_s + 1)
    upgrade_if_stuck(street, "auction:close_request")
    assert {street.spent_nano(home) for home in sellers} == {-400}
    assert street.locked_nano() == 0
    assert failures(street) == []


def propose_sales(world, slots):
    """Let nine homes in ten sell 100 Wh in each slot of a session; return the sellers and the buyers."""
    world.homes.sort(key=lambda home: home.party_id)
    buyers, sellers = world.homes[: len(world.homes) // 10], world.homes[len(world.homes) // 10 :]
    price = {"billing": Billing.FIXED, "fixed_price_nano_per_wh": Int64Array([SESSION_PRICE])}
    world.begin(terms(slot_start_s=LATE_EVENING_S, slots=slots, max_iterations=1, **price))
    for homes, energy_wh in ((sellers, -100), (buyers, 900)):
        for home in homes:
            world.decide(home, [energy_wh * 10**6] * slots, iteration=1)
    return sellers, buyers


@pytest.mark.parametrize(("rules", "slots"), [(6, 24), (NEWEST_RULES, MAX_NUMBERS["exchange"] // MAX_HOMES)])
def test_a_full_session_ends_at_its_deadline_and_leaves_the_state(rules, slots):
    world = World(MAX_HOMES, rules_version=rules)
    sellers, _ = propose_sales(world, slots)
    for home in world.homes[1:]:
        world.confirm(home, proposal=1)
    run_until(world, world.view().progress.deadline_s + 1)
    run_until(world, LATE_EVENING_S + DAY_S)
    upgrade_if_stuck(world, "transactive:finalise")
    assert world.phase() == ("void" if rules == 6 else "settled")
    run_until(world, world.time_s + 50 * DAY_S)
    earned_nano = 0 if rules == 6 else slots * 100 * SESSION_PRICE
    assert {world.free(home) for home in sellers} == {world.money_nano + earned_nano}
    assert world.locked_nano() == 0
    assert kinds_of_records(world, "transactive") <= {"dropped"}
    assert failures(world) == []


def test_a_full_session_starts_and_iterates_without_its_late_homes():
    world = World(MAX_HOMES)
    world.homes.sort(key=lambda home: home.party_id)
    slots = MAX_NUMBERS["exchange"] // MAX_HOMES
    world.open(terms(slots=slots))
    world.join(*world.homes[1:])
    run_until(world, world.view().progress.deadline_s + 1)
    world.decide(world.homes[1], [10**9] * slots)
    run_until(world, world.view().progress.deadline_s + 1)
    assert len(world.residuals()[0].late) == MAX_HOMES - 2
    run_until(world, world.view().progress.deadline_s + 1)
    run_until(world, world.time_s + 2 * DAY_S)
    assert world.locked_nano() == 0
    assert kinds_of_records(world, "transactive") == set()
    assert failures(world) == []


@pytest.mark.parametrize(("rules", "homes"), [(6, 500), (NEWEST_RULES, metering.MAX_HOMES)])
def test_corrected_estimates_of_many_sellers_are_paid_and_archived(rules, homes):
    world = World(homes, rules_version=rules)
    period = world.open_period(
        slot_start_s=LATE_EVENING_S, slots=24, correct_s=30 * DAY_S, gain_cap=metering.GainCap()
    )
    sellers, buyers = propose_sales(world, 24)
    for home in world.homes:
        world.confirm(home, proposal=1)

    def bill(fed_wh):
        rows = {home.party_id: [-fed_wh] * 24 for home in sellers}
        world.settle(rows | {home.party_id: [900] * 24 for home in buyers}, slot_start_s=LATE_EVENING_S)
        run_until(world, world.time_s + DAY_S)

    world.deliver(period)
    bill(0)
    bill(150)
    for home in sellers:
        reading = metering.Vouched(party_id=home.party_id, digest=digest_of([-160] * 24))
        request = metering.CommitReadings(slot_start_s=LATE_EVENING_S, readings=[reading])
        world.submit(AGENT, "metering:commit_readings", request)
    bill(160)
    upgrade_if_stuck(world, "metering:reconcile_bills")
    archive_and_drop(world, LATE_EVENING_S)
    earned_nano = 24 * (100 * SESSION_PRICE + 60 * SURPLUS)
    assert {world.free(home) for home in sellers} == {world.money_nano + earned_nano}
    assert {world.free(home) for home in buyers} == {world.money_nano - 24 * 900 * SESSION_PRICE}
    assert "bill" not in kinds_of_records(world, "metering")


@pytest.mark.parametrize("rules", [1, NEWEST_RULES])
def test_a_full_call_of_unpaid_bills_is_paid_once_the_homes_have_money(rules):
    world = World(metering.MAX_HOMES, money_nano=0, rules_version=rules)
    period = world.open_period()
    world.deliver(period)
    world.settle({home.party_id: [100] for home in world.homes})
    assert lost(world) == set()
    upgrade(world)
    run_until(world, period.pays_s + 1)
    for home in world.homes:
        world.submit(BANK, "accounts:mint", {"party_id": home.party_id, "amount_nano": 101 * SHORTFALL})
    run_until(world, world.time_s + DAY_S + 1)
    assert {world.free(home) for home in world.homes} == {SHORTFALL}
    assert failures(world) == []


def test_a_full_call_of_bills_by_the_official_split_is_paid_on_credit():
    world = World(metering.MAX_HOMES, money_nano=0)
    start_s = DELIVERY_S - 9 * DAY_S
    total = Int64Array([len(world.homes) * 10**6])
    sums = StateSplit(slot_start_s=start_s, slot_s=900, received_milli_wh=total, given_milli_wh=total)
    world.submit(UTILITY, "metering:state_split", sums)
    share = {"digest": "a" * 64, "received_milli_wh": 10**6, "given_milli_wh": 0, "amount_nano": 10**8}
    bills = [SplitAmount(party_id=home.party_id, **share) for home in world.homes]
    world.submit(UTILITY, "metering:bill_split", BillSplit(slot_start_s=start_s, bills=bills))
    assert {world.account(home).balance_nano for home in world.homes} == {-(10**8)}


@both_rules
def test_a_full_programme_has_its_promises_cut_and_its_events_paid_or_expired(rules):
    feeder = ready(services.MAX_HOMES)
    feeder.follow(rules)
    feeder.submit(BANK, "accounts:mint", {"party_id": GRID.party_id, "amount_nano": 10**12})
    proven, unproven = (feeder.announce(hour=hour, wanted_w=800 * services.MAX_HOMES) for hour in (18, 21))
    run_until(feeder, proven.gate_s)
    feeder.live(dict.fromkeys(feeder.homes, day_with({18: 200, 19: 200})))
    run_until(feeder, feeder.time_s + HOUR_S)
    upgrade_if_stuck(feeder, "services:close_gate")
    assert set(feeder.prove(proven)) == {2 * 800 * PRICE}
    run_until(feeder, feeder.time_s + services.PROOF_S)
    assert feeder.event(unproven).phase == "void"
    assert feeder.account(GRID).locked_nano == 0
    assert failures(feeder) == []
