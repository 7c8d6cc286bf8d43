"""Work whose timer has failed is found, and is finished exactly once."""

from unittest.mock import patch

import pytest

from chaincode.api import Forbidden, Int64Array, InvalidArgument
from chaincode.auction import clearing
from chaincode.governance.contract import governance
from chaincode.metering.records import OpenPeriod
from chaincode.services.errors import ProofRefused
from chaincode.testing import caller
from tests.chaincode import settling
from tests.chaincode.auction.neighbourhood import BANK, FEED_IN, GATE_S, GRID, SLOT_S, UTILITY, Neighbourhood
from tests.chaincode.metering import archive
from tests.chaincode.metering.world import World
from tests.chaincode.services.world import CENT, KEPT, ready
from tests.chaincode.timers.support import failures, lost, run_until, upgrade
from tests.chaincode.transactive.community import terms
from tests.chaincode.transactive.masked_street import Street
from wattloom import DAY_S

ADMIN = caller("north.admin", "consortium-admin")
PRICE, SOLD_WH = 220, 100


@pytest.fixture
def street(monkeypatch):
    """Two buyers and six sellers under rules 6, in a book that settles two homes in each block."""
    monkeypatch.setattr(clearing, "HOMES_PER_BLOCK", 2)
    street = Neighbourhood(8, rules=6)
    street.submit(BANK, "accounts:mint", {"party_id": UTILITY.party_id, "amount_nano": street.money_nano})
    prices = {"shortfall_nano_per_wh": Int64Array([GRID]), "surplus_nano_per_wh": Int64Array([FEED_IN])}
    period = OpenPeriod(slot_start_s=SLOT_S, slots=1, wait_s=1, correct_s=20 * DAY_S, **prices)
    street.submit(UTILITY, "metering:open_period", period)
    for home in street.homes[:2]:
        street.bid(home, 3 * SOLD_WH, PRICE)
    for home in street.homes[2:]:
        street.ask(home, SOLD_WH, PRICE)
    return street


def fail_batch(street, number, error=KeyError):
    for batch in range(number):
        street.advance_to(SLOT_S - GATE_S + 1 + batch)
    with patch.object(clearing, "settle_homes", side_effect=error):
        street.advance_to(SLOT_S - GATE_S + 1 + number)


def bill(street, homes, *, drawn_wh=3 * SOLD_WH, fed_in_wh=SOLD_WH):
    run_until(street, street.time_s + DAY_S)
    metered = {home.party_id: [drawn_wh if home in street.homes[:2] else -fed_in_wh] for home in homes}
    settling.settle(street, UTILITY, SLOT_S, metered)
    run_until(street, street.time_s + 1)


def spent(street):
    return [street.spent_nano(home) for home in street.homes]


def retry(ledger, who=ADMIN):
    ledger.contracts["governance"] = governance
    ledger.submit(who, "governance:retry_timers")
    run_until(ledger, ledger.time_s + 1)


AS_TRADED = [3 * SOLD_WH * PRICE] * 2 + [-SOLD_WH * PRICE] * 6


@pytest.mark.parametrize("error", [KeyError("a bug"), InvalidArgument(reason="a limit")])
def test_a_failed_timer_waits_until_an_administrator_lets_it_run_again(street, error):
    upgrade(street)
    fail_batch(street, 2, error)
    run_until(street, SLOT_S - 60)
    assert street.slot().status == "settling"
    with pytest.raises(Forbidden):
        retry(street, UTILITY)
    with patch.object(clearing, "settle_homes", side_effect=error):
        retry(street)
    assert [event.name for event in street.events].count("timer_suspended") == 2
    for _ in range(2):
        retry(street)
        assert spent(street) == AS_TRADED
    assert street.slot().status == "settled"
    assert len(failures(street)) == 2


@pytest.mark.parametrize("batches", range(4))
def test_an_upgrade_in_the_middle_of_a_book_adds_no_second_timer(street, batches):
    for batch in range(batches):
        street.advance_to(SLOT_S - GATE_S + 1 + batch)
    assert lost(street) == set()
    upgrade(street)
    run_until(street, SLOT_S - 60)
    assert spent(street) == AS_TRADED
    assert failures(street) == []


def test_work_that_has_its_timer_or_its_place_in_a_queue_is_not_lost():
    requests = Neighbourhood()
    for _ in range(21):
        requests.ask_for(requests.homes[0], 1)
    session = World()
    session.begin(terms())
    bills = World()
    bills.deliver(bills.open_period())
    bills.bill_for(bills.homes[0], [100])
    feeder = ready()
    feeder.announce(hour=21)
    feeder.advance_to(feeder.announce().gate_s)
    for ledger in (requests, session, Street().started(), bills, feeder):
        assert lost(ledger) == set()


def test_a_book_that_was_never_matched_is_void_after_the_upgrade(street):
    fail_batch(street, 0)
    run_until(street, SLOT_S + 30 * DAY_S)
    assert lost(street) == {"auction:clear"}
    upgrade(street)
    assert street.slot().status == "void"
    assert spent(street) == [0] * 8
    assert street.locked_nano() == 0


@pytest.mark.parametrize("is_archived", [False, True])
def test_sellers_that_were_billed_meanwhile_get_their_price_once(street, monkeypatch, is_archived):
    fail_batch(street, 2)
    bill(street, street.homes)
    assert spent(street)[4:] == [-SOLD_WH * FEED_IN] * 4
    if is_archived:
        street.timer_outcomes.clear()
        monkeypatch.setattr(archive, "UTILITY", UTILITY)
        run_until(street, SLOT_S + 31 * DAY_S)
        archive.state_root(street, archive.rows_of(street, SLOT_S), SLOT_S, by=UTILITY)
        run_until(street, SLOT_S + 62 * DAY_S)
    upgrade(street)
    assert spent(street) == AS_TRADED
    assert street.spent_nano(UTILITY) == 0
    assert street.locked_nano() == 0


@pytest.mark.parametrize(
    ("drawn_wh", "fed_in_wh", "delivered_wh"), [(0, SOLD_WH, 0), (3 * SOLD_WH, 0, 0), (200, SOLD_WH, 50)]
)
def test_a_stuck_seller_gets_its_price_only_for_energy_that_was_delivered(
    street, drawn_wh, fed_in_wh, delivered_wh
):
    fail_batch(street, 2)
    bill(street, street.homes, drawn_wh=drawn_wh, fed_in_wh=fed_in_wh)
    upgrade(street)
    earned_nano = fed_in_wh * FEED_IN + delivered_wh * (PRICE - FEED_IN)
    assert spent(street)[4:] == [-earned_nano] * 4
    assert street.spent_nano(UTILITY) <= 0
    assert street.locked_nano() == 0


@pytest.mark.parametrize("billed", [0, 5, 8])
def test_bills_and_corrections_after_the_upgrade_pay_no_energy_again(street, billed):
    fail_batch(street, 2)
    if billed:
        bill(street, street.homes[:billed])
    run_until(street, SLOT_S + 2 * DAY_S)
    upgrade(street)
    bill(street, street.homes)
    assert spent(street) == AS_TRADED


def test_a_buyer_that_was_billed_meanwhile_does_not_pay_again(street, monkeypatch):
    monkeypatch.setattr(clearing, "HOMES_PER_BLOCK", 1)
    fail_batch(street, 1)
    bill(street, street.homes[:2])
    upgrade(street)
    assert spent(street) == [3 * SOLD_WH * PRICE, 3 * SOLD_WH * GRID, *[-SOLD_WH * PRICE] * 3, 0, 0, 0]
    assert street.locked_nano() == 0


def test_a_grid_event_cannot_be_proven_before_its_gate_and_still_pays_weeks_later():
    feeder = ready()
    event = feeder.announce()
    with patch("chaincode.services.events.most_nano", side_effect=KeyError):
        feeder.advance_to(event.gate_s)
    feeder.live(dict.fromkeys(feeder.homes, KEPT))
    with pytest.raises(ProofRefused, match="close_gate"):
        feeder.prove(event)
    run_until(feeder, event.end_s + 20 * DAY_S)
    retry(feeder)
    assert feeder.prove(event) == [200 * CENT] * 2
