"""Readings from before a home's first day serve its forecasts, and nothing else."""

from contextlib import closing
from datetime import date, timedelta

import pytest
from msgspec.structs import replace

from chaincode.auction.messages import SlotRef
from chaincode.auction.records import Slot
from market.agents.forecast.history import counted_days
from market.households.consent import Consent, Purpose
from market.households.household import Household
from market.households.readings import Reading, Source
from market.office.homes.importing import import_homes, one_row
from market.office.homes.order_status import order_statuses
from market.readings.file_import import take_file
from market.service.run import run
from market.storage.meter_periods import FOR_EVER_S, with_days
from tests.market.agents.support import BATTERY
from tests.market.service.town import FIRST, OPENS, make_town, morning_after, opened, start_s, write_readings

MOVED_IN = date(2024, 5, 10)
ANN = Household(home="ann", meter="AT1", feed_in_meter="AT9", since=FIRST, agent_orders=True)
BOB = Household(home="bob", meter="AT2", since=FIRST, agent_orders=True)


@pytest.fixture
def town(tmp_path):
    town = make_town(tmp_path / "town", [ANN, BOB])
    town.settings = replace(town.settings, trading=replace(town.settings.trading, kind="peer-to-peer"))
    return town


@pytest.fixture
def records(town):
    with closing(town.records()) as records:
        yield records


def import_days(town, records, days_of_may):
    rows = [
        f"2024-05-{day:02d}T{hour:02d}:00+01:00,{meter},{kwh}"
        for meter, kwh in (("AT1", 0.1), ("AT9", 0.5), ("AT2", 0.7))
        for day in days_of_may
        for hour in range(24)
    ]
    file = town.path / "history.csv"
    file.write_text("\n".join(["slot_start,home_id,load_kwh", *rows]) + "\n")
    return take_file(town, records, file)


def state_residence(town, records, home, day=MOVED_IN):
    table = one_row(home, {"resident_since": str(day)})
    return import_homes(town, records, table, today=OPENS, now_s=start_s(OPENS), apply=True)


def status_of_bob(town, records, now_s, *, for_staff=True):
    return order_statuses(town, records, records.households(), now_s, for_staff=for_staff)["bob"]


async def test_homes_trade_on_their_first_day_and_only_that_day_is_billed(town, records):
    for home in ("ann", "bob"):
        state_residence(town, records, home)
    imported = import_days(town, records, range(10, 18))
    assert (imported.homes, len(imported.history_days), imported.left_out) == ({"ann", "bob"}, 8, [])
    take_file(town, records, write_readings(town.path / "opening.csv", OPENS, meters=["AT2"], kwh="0.7"))
    assert records.due_days() == {}
    async with opened(town) as market:
        now_s = start_s(FIRST) + 3 * 3_600
        await run(market, until_s=now_s)
        assert status_of_bob(town, records, now_s) == "ready"
        assert status_of_bob(town, records, now_s + 3 * 3_600) == "no-plan"
        book = SlotRef(market_id="town", slot_start_s=now_s - 3_600)
        slot = await market.utility.evaluate("auction:read_slot", book, Slot)
        assert slot.volume_wh >= 400
        take_file(town, records, write_readings(town.path / "first.csv", meters=["AT1", "AT9", "AT2"]))
        await morning_after(market, FIRST)
    assert [statement.slot_start_s for statement in records.statements(0, FOR_EVER_S)] == [start_s(FIRST)] * 2


@pytest.mark.parametrize("file_comes_first", [False, True])
def test_readings_from_before_the_customer_lived_there_are_not_kept(town, records, file_comes_first):
    if file_comes_first:
        assert "column resident_since" in str(import_days(town, records, range(7, 13)).left_out[0])
    state_residence(town, records, "ann")
    if not file_comes_first:
        assert "AT1, AT9 from before the customer" in str(
            import_days(town, records, range(7, 13)).warnings[-1]
        )
    assert min(records.unassigned_readings(0, FOR_EVER_S, ["AT1", "AT9"])) == start_s(MOVED_IN)
    days = counted_days(town.settings.calendar, records, records.households(), FIRST)
    net_wh = [{home: reading.net_wh for home, reading in day.items()} for day in days.values()]
    assert net_wh == [{"ann": [-400] * 24}] * 3


def test_an_agent_waits_for_three_days_of_readings(town, records):
    state_residence(town, records, "bob", "1975-03-01")
    import_days(town, records, [20, 21])
    assert status_of_bob(town, records, start_s(OPENS)) == "too-few-readings"
    import_days(town, records, [22])
    assert status_of_bob(town, records, start_s(OPENS)) == "not-begun"


@pytest.mark.parametrize(("hours", "status"), [(5, "learning"), (24, "not-begun")])
def test_an_agent_that_begins_to_steer_needs_only_one_day_of_telemetry(town, records, hours, status):
    state_residence(town, records, "bob")
    import_days(town, records, [20, 21, 22])
    records.change_household("bob", battery=BATTERY)
    live = Reading(net_wh=[700] * hours, load_wh=[700] * hours, sun_wh=[0] * hours)
    records.put_readings(start_s(OPENS - timedelta(days=1)), {"bob": live}, source=Source.LIVE)
    assert status_of_bob(town, records, start_s(OPENS)) == status


def test_staff_learn_of_a_pause_only_with_consent(town, records):
    records.change_household(
        "bob", trades_from=date(2024, 7, 1), consents=(Consent(purpose=Purpose.TRADING),)
    )
    assert status_of_bob(town, records, start_s(FIRST)) == "agreed"
    assert status_of_bob(town, records, start_s(FIRST), for_staff=False) == "paused"


@pytest.mark.parametrize(
    ("day", "problem"), [(MOVED_IN, "old had this meter until"), ("2024-06-03", "is after")]
)
def test_residence_begins_between_the_former_tenant_and_the_first_day(town, records, day, problem):
    records.put_households([Household(home="old", meter="AT2", until=MOVED_IN)])
    [fault] = state_residence(town, records, "bob", day).faults
    assert problem in fault.sentence
    assert records.household("bob") == BOB


def test_a_later_move_in_does_not_turn_the_days_of_others_into_history():
    moved = with_days(replace(BOB, resident_since=FIRST), since=FIRST + timedelta(days=5), until=None)
    assert not moved.is_history(FIRST)
