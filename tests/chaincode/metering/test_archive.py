"""A closed period leaves the state once its utility has shown a right copy, and the state levels off."""

import pytest
from msgspec.structs import replace

from chaincode.accounts.records import Amount
from chaincode.api import AlreadyExists, Forbidden, InvalidArgument, Page
from chaincode.api.records import encode
from chaincode.api.versions import NEWEST_RULES
from chaincode.metering import archive
from chaincode.metering.archive import FINAL_S, KEPT_S
from chaincode.metering.archive_records import Archive, ArchivePhase, PageOfRows, Row
from chaincode.metering.errors import Archived, NotYetFinal
from chaincode.metering.keys import NET_TRADES_SINCE
from chaincode.metering.records import (
    CommitReadings,
    HomeBill,
    HomeTrades,
    PageOfPeriod,
    PageOfPeriods,
    PeriodRef,
    SumsRef,
    Vouched,
)
from chaincode.services.records import PROOF_S
from chaincode.testing import caller
from tests.chaincode.metering.archive import archive_and_drop, billed, rows_of, run_until, state_root, trade
from tests.chaincode.metering.world import AGENT, DAY_S, DELIVERY_S, HOUR_S, SHORTFALL, UTILITY, World, of
from tests.chaincode.services.world import day_with, ready
from tests.chaincode.settling import digest_of
from tests.chaincode.transactive.community import AUDITOR, BANK

PAGE = PageOfPeriod(organisation="north", slot_start_s=DELIVERY_S)


def phases(world):
    asked = PageOfPeriods(organisation="north")
    return [
        each.phase for each in world.evaluate(AUDITOR, "metering:list_archives", asked, Page[Archive]).items
    ]


def keys_of(world, contract="metering"):
    return sorted(set(world.committed.values[contract]) - {NET_TRADES_SINCE})


@pytest.mark.parametrize("homes", range(1, 8))
def test_archiving_checks_the_root_in_steps_and_keeps_only_the_root(homes, monkeypatch):
    monkeypatch.setattr(archive, "STEP_ROWS", 3)
    world = billed(homes)
    assert len(rows_of(world)) == 3 * homes + 3  # bill, hash and trades; period, sums and their count
    archive_and_drop(world)
    assert phases(world) == [ArchivePhase.DROPPED]
    assert keys_of(world) == [f"archive/north/{DELIVERY_S}", "latest/north"]


def test_archived_rows_stay_for_thirty_days():
    world = billed()
    before = keys_of(world)
    state_root(world, rows_of(world))
    run_until(world, world.time_s + KEPT_S - 1)
    assert phases(world) == [ArchivePhase.CHECKED]
    assert keys_of(world)[1:] == before
    with pytest.raises(AlreadyExists):
        state_root(world, rows_of(world))


def test_a_copy_that_lacks_a_row_drops_nothing_and_can_be_made_again():
    world = billed()
    before = keys_of(world)
    state_root(world, rows_of(world)[1:])
    run_until(world, world.time_s + 2 * KEPT_S)
    assert world.events[-1].name == "archive_rejected"
    assert keys_of(world) == before
    archive_and_drop(world)
    assert phases(world) == [ArchivePhase.DROPPED]


@pytest.mark.parametrize(("correct_s", "final_s"), [(HOUR_S, FINAL_S), (60 * DAY_S, 60 * DAY_S)])
def test_a_period_that_can_still_be_corrected_cannot_be_archived(world, correct_s, final_s):
    assert FINAL_S > PROOF_S
    world.advance_to(world.open_period(correct_s=correct_s).end_s + final_s)
    with pytest.raises(NotYetFinal):
        state_root(world, rows_of(world))


def test_only_its_utility_archives_a_period_and_no_home_reads_its_rows():
    world = billed()
    with pytest.raises(Forbidden):
        state_root(world, rows_of(world), by=caller("north.second", "utility"))
    asked = PageOfRows(organisation="north", slot_start_s=DELIVERY_S)
    for who in (world.homes[0], caller("south.utility", "utility")):
        with pytest.raises(Forbidden):
            world.evaluate(who, "metering:list_rows", asked, Page[Row])


def test_a_period_of_rules_1_cannot_be_archived_and_keeps_the_trades_of_its_day(world):
    world.rules_version = 1
    world.open_period()
    world.rules_version = NEWEST_RULES
    world.open_period(slot_start_s=DELIVERY_S + HOUR_S)
    trade(world, "north.h00", DELIVERY_S, 70)
    archive_and_drop(world, DELIVERY_S + HOUR_S)
    assert [each.energy_wh for each in world.trades("north.h00")] == [70]
    with pytest.raises(InvalidArgument, match="rules 1"):
        state_root(world, rows_of(world))


@pytest.mark.parametrize(
    ("function", "asked"),
    [
        *(
            (name, PeriodRef(organisation="north", slot_start_s=DELIVERY_S))
            for name in ("read_period", "read_missed")
        ),
        ("read_sums", SumsRef(organisation="north", slot_start_s=DELIVERY_S, version=1)),
        *(
            (name, of(caller("north.h01", "home")))
            for name in ("read_bill", "read_trades", "read_commitments")
        ),
        *((name, PAGE) for name in ("list_bills", "list_trades", "list_traded")),
    ],
)
def test_reading_an_archived_record_says_that_it_is_archived_and_not_missing(function, asked):
    world = billed()
    archive_and_drop(world)
    with pytest.raises(Archived, match="its portal"):
        world.evaluate(UTILITY, f"metering:{function}", asked, HomeBill)


def test_an_unpaid_bill_stays_until_it_is_paid_and_a_payment_changes_no_root():
    world = billed(money_nano=0)
    (first, second), rows = world.homes, rows_of(world)
    world.submit(BANK, "accounts:mint", Amount(party_id=first.party_id, amount_nano=10**9))
    world.pay(first)
    assert rows_of(world) == rows
    archive_and_drop(world)
    world.submit(BANK, "accounts:mint", Amount(party_id=second.party_id, amount_nano=10**9))
    unpaid = world.evaluate(UTILITY, "metering:list_unpaid", PAGE, Page[HomeBill]).items
    assert [(each.party_id, each.due_nano) for each in unpaid] == [(second.party_id, 100 * SHORTFALL)]
    assert (world.pay(second).due_nano, world.free(second)) == (0, 10**9 - 100 * SHORTFALL)
    assert keys_of(world) == [f"archive/north/{DELIVERY_S}", "latest/north"]


def test_earnings_that_are_still_held_are_not_dropped():
    world = billed()
    trade(world, "north.h00", DELIVERY_S, -10, earned_nano=5)
    archive_and_drop(world)
    assert keys_of(world)[2:] == [f"traded/north.h00/{DELIVERY_S // DAY_S:010d}"]


def test_archiving_a_period_drops_its_promises_and_keeps_its_grid_events():
    feeder = ready()
    event = feeder.announce()
    feeder.live({home: day_with({18: -1_000, 19: -1_000}) for home in feeder.homes})
    feeder.prove(event)
    promises = [encode(each).decode() for each in feeder.promises(event)]
    assert [
        row.value for row in rows_of(feeder, event.period_start_s) if row.contract == "services"
    ] == promises
    archive_and_drop(feeder, event.period_start_s)
    assert feeder.event(event).paid_nano > 0
    assert not any(key.startswith("promise/") for key in keys_of(feeder, "services"))
    with pytest.raises(Archived):
        feeder.promises(event)
    with pytest.raises(Archived):
        feeder.promise_of(feeder.homes[0], event)


def test_only_homes_that_have_traded_on_a_periods_days_are_listed():
    world = World(4)
    world.open_period()
    for party_id, at_s in (
        ("north.h00", DELIVERY_S + DAY_S),
        ("north.h01", DELIVERY_S),
        ("north.h03", DELIVERY_S),
    ):
        trade(world, party_id, at_s, 10)
    first = world.evaluate(UTILITY, "metering:list_traded", replace(PAGE, limit=2), Page[HomeTrades])
    rest = replace(PAGE, limit=2, bookmark=first.bookmark)
    second = world.evaluate(UTILITY, "metering:list_traded", rest, Page[HomeTrades])
    assert [each.party_id for each in first.items + second.items] == ["north.h01", "north.h03"]
    assert second.bookmark == ""
    with pytest.raises(InvalidArgument):
        world.evaluate(UTILITY, "metering:list_traded", replace(PAGE, bookmark="bill/"), Page[HomeTrades])


def test_after_the_retention_period_the_state_grows_by_only_one_root_a_day():
    world, sizes = World(3), []
    starts = range(DELIVERY_S - HOUR_S, DELIVERY_S + 80 * DAY_S, DAY_S)  # local days share days of UTC
    rows = {home.party_id: [100] * 24 for home in world.homes}
    vouched = [Vouched(party_id=home, digest=digest_of(row)) for home, row in rows.items()]
    world.open_period(slot_start_s=starts[0], slots=24)
    for start_s in starts:
        world.open_period(slot_start_s=start_s + DAY_S, slots=24)
        for at_s in (start_s, start_s + 12 * HOUR_S):
            trade(world, "north.h00", at_s, 10)
            trade(world, "north.h01", at_s, -10)
        run_until(world, start_s + DAY_S)
        world.submit(
            AGENT, "metering:commit_readings", CommitReadings(slot_start_s=start_s, readings=vouched)
        )
        world.settle(rows, slot_start_s=start_s)
        if (old_s := start_s - FINAL_S - DAY_S) in starts:
            copied = rows_of(world, old_s)
            assert sum(row.key.startswith("traded/") for row in copied) == 4  # none has left too early
            state_root(world, copied, old_s)
        state = {key: value for values in world.committed.values.values() for key, value in values.items()}
        sizes.append(sum(len(value) for key, value in state.items() if not key.startswith("archive/")))
    world.assert_timers_never_fail()
    assert sizes[55] > 1.5 * sizes[30]
    assert max(sizes[65:]) - min(sizes[65:]) < 50  # balances get more digits
    assert max(len(value) for key, value in state.items() if key.startswith("archive/")) < 200


def test_a_period_is_not_archived_while_its_bills_can_be_corrected(world):
    period = world.open_period(correct_s=2 * FINAL_S)
    assert archive.final_s(period) == period.end_s + 2 * FINAL_S
