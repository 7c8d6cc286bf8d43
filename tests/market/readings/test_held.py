"""Readings that look impossible, or cannot be read, wait for a clerk, and no estimate stands in for them."""

import json
from contextlib import closing
from datetime import UTC, datetime

import pytest
from sqlalchemy import delete
from typer.testing import CliRunner

from market.billing.invoicing.documents import read_issued
from market.commands.market.main import app
from market.households.household import Household
from market.households.readings import Source
from market.office.changes.change_log import command_user
from market.office.homes.held_readings import DecisionRefused, accept, accept_spread, list_held, refuse
from market.office.homes.moves import Move, move
from market.office.invoice_runs.months import HELD_FOR_CLERK
from market.office.invoice_runs.run import write_run
from market.readings.day_readings import readings_of
from market.readings.estimates import estimate_day
from market.readings.file_import import take_file
from market.readings.inbox import dismiss_note, import_inbox
from market.service.health.checks import town_checks
from market.service.health.work import _undelivered
from market.storage.records.tables import seen_in_files
from tests.market.meter_files.splits.samples import metering_data, sdat
from tests.market.office.invoice_runs.support import JULY_5, office_of
from tests.market.service.duties.support import PLAIN_PRICES, changed, june, town_of
from tests.market.service.town import (
    FIRST,
    bill_of,
    make_town,
    morning_after,
    opened,
    start_s,
    write_readings,
    write_registers,
)


class Clerk:
    """A market whose homes have connections of 14 kW, and hourly slots."""

    def __init__(self, town, records):
        self.town, self.records = town, records

    def deliver(self, *kwh, name="grid.csv", status="L1", folder="."):
        """Import Ann's first day; the last of the values fills the day. Bob uses 0.5 kWh in each hour."""
        values = [*kwh, *[kwh[-1]] * (24 - len(kwh))]
        rows = [
            f"{FIRST}T{hour:02d}:00+01:00,{meter},{value},{status}"
            for hour, own in enumerate(values)
            for meter, value in (("AT1", own), ("AT2", 0.5))
        ]
        (self.town.inbox / folder).mkdir(parents=True, exist_ok=True)
        (self.town.inbox / folder / name).write_text("\n".join(["slot_start,home_id,load_kwh,status", *rows]))
        import_inbox(self.town, self.records)

    def held(self):
        return list_held(self.town, self.records)

    def accept(self):
        accept(self.town, self.records, self.held().too_high, command_user())

    def refuse(self):
        refuse(self.town, self.records, self.held(), command_user())

    def billed_wh(self, home="ann"):
        """Return what a bill would have once the estimates are due; None if the day cannot be billed."""
        estimate_day(self.town, self.records, FIRST)
        reading = readings_of(self.town, self.records, FIRST).known.get(home)
        return reading and reading.net_wh


@pytest.fixture
def clerk(tmp_path):
    town = make_town(tmp_path / "town")
    town.tariffs.add(town.stated_tariff(), FIRST)
    with closing(town.records()) as records:
        yield Clerk(town, records)


def test_accepted_readings_count_as_measured_and_raise_the_connection(clerk):
    clerk.deliver(28, 1)
    assert clerk.held().too_high == []
    clerk.deliver(30.2, 1)
    assert clerk.billed_wh() == [28_000] + [1_000] * 23, "a held correction replaces nothing"
    assert [each.sentence for each in town_checks(clerk.town) if each.name == "held_readings"] == [
        "readings of ann wait for a clerk"
    ]
    clerk.accept()
    assert clerk.billed_wh() == [30_200] + [1_000] * 23
    assert clerk.records.household("ann").connection_kw == 31
    assert clerk.held().too_high == []


@pytest.mark.parametrize(
    ("kwh", "billed_wh"), [((900, 900, 1), [300, 300] + [1_000] * 22), ((900, 900, 900, 1), [300] * 24)]
)
def test_a_refusal_keeps_the_values_around_a_spike_and_holds_for_a_repeated_file(clerk, kwh, billed_wh):
    clerk.deliver(*kwh)
    assert (clerk.billed_wh(), clerk.billed_wh("bob")) == (None, [500] * 24)
    clerk.refuse()
    clerk.deliver(*kwh)
    assert clerk.held().too_high == []
    assert clerk.billed_wh() == billed_wh
    clerk.deliver(901, 1)
    assert [each.peak_kw for each in clerk.held().too_high] == [901]


def test_only_the_grid_operators_correction_ends_a_hold(clerk):
    clerk.deliver(900)
    clerk.deliver(0.1, folder="homes/ann")
    clerk.deliver(0.2, status="L3")
    take_file(clerk.town, clerk.records, write_readings(clerk.town.path / "old.csv"), replaces=False)
    clerk.records.forget_set_aside(before_s=2**40)
    assert [each.net_kwh for each in clerk.held().too_high] == [24 * 900]
    clerk.deliver(0.9)
    assert clerk.held().too_high == []
    assert clerk.billed_wh() == [900] * 24


def test_a_day_that_no_connection_carries_or_that_has_changed_cannot_be_accepted(clerk):
    clerk.deliver(30)
    seen = clerk.held().too_high
    clerk.deliver(2_001)
    with pytest.raises(DecisionRefused, match="have changed"):
        accept(clerk.town, clerk.records, seen, command_user())
    with pytest.raises(DecisionRefused, match="ann has 2001 kW on 2024-06-02"):
        clerk.accept()
    assert clerk.records.household("ann").connection_kw == 14


def test_held_readings_go_to_the_tenant_who_had_the_meter(clerk):
    clerk.deliver(30)
    change = Move(home="ann", last_day=june(1), next_home="cleo")
    move(clerk.town, clerk.records, change, today=june(3), save=True)
    assert [each.home for each in clerk.held().too_high] == ["cleo"]
    clerk.accept()
    assert clerk.billed_wh("cleo") == [30_000] * 24


def test_the_checks_ask_only_for_readings_that_have_not_arrived(clerk):
    write_readings(clerk.town.inbox / "grid.csv", kwh="30", meters=["AT1"])
    import_inbox(clerk.town, clerk.records)
    assert [each.home for each in _undelivered(clerk.town, clerk.records, FIRST)] == ["bob"]


def test_a_dated_message_is_held_until_a_later_one_cancels_it(tmp_path):
    point = "CH1000000000000000000000000000001"
    town = make_town(tmp_path / "town", [Household(home="ann", meter=point)])
    data = metering_data(point, datetime.fromtimestamp(start_s(FIRST), UTC), [9] * 96)
    with closing(town.records()) as records:
        for day, status, peaks_kw in ((3, 9, [36]), (4, 1, [])):
            (town.inbox / "day.xml").write_text(
                sdat(data, created=f"2024-06-0{day}T06:00:00Z", status=status)
            )
            import_inbox(town, records)
            assert [each.peak_kw for each in list_held(town, records).too_high] == peaks_kw


@pytest.mark.parametrize("fault", [-1, "broken", 2e6])
@pytest.mark.parametrize("is_corrected", [True, False])
def test_a_meter_with_a_faulty_value_is_not_estimated_until_a_clerk_refuses_it(clerk, fault, is_corrected):
    clerk.deliver(1, fault, 1)
    assert (clerk.billed_wh(), clerk.billed_wh("bob")) == (None, [500] * 24)
    assert [(each.home, each.file, each.days) for each in clerk.held().unread] == [
        ("ann", "grid.csv", [FIRST])
    ]
    if is_corrected:
        clerk.deliver(1)
    else:
        clerk.refuse()
    assert clerk.held().unread == []
    assert clerk.billed_wh() == [1_000 if is_corrected else 300] * 24


@pytest.mark.parametrize("is_dismissed", [True, False])
def test_nothing_is_estimated_while_a_refused_file_may_have_the_readings(clerk, is_dismissed):
    (clerk.town.inbox / "grid.csv").write_text("Zeit;Wert 7\nheute;1\n")
    import_inbox(clerk.town, clerk.records)
    assert clerk.billed_wh() is None
    if is_dismissed:
        dismiss_note(clerk.town, "grid.csv", is_refused=True)
    else:
        clerk.refuse()
    assert clerk.billed_wh() == [300] * 24


def test_a_strangers_meter_and_a_homes_own_faulty_file_hold_nothing(clerk):
    write_readings(clerk.town.inbox / "other.csv", meters=["AT7"])
    clerk.deliver(900, folder="homes/ann")
    assert clerk.held().unread == clerk.held().too_high == []
    assert clerk.billed_wh() == [300] * 24


def test_a_measured_register_counts_although_the_other_is_missing(clerk):
    registers = ["1,0"] * 6 + ["2,"] * 6 + [",3"] * 6 + ["0,"] * 6
    rows = [f"{FIRST}T{hour:02d}:00+01:00,AT1,{both}" for hour, both in enumerate(registers)]
    (clerk.town.inbox / "grid.csv").write_text("\n".join(["start,meter,import_kwh,export_kwh", *rows]))
    import_inbox(clerk.town, clerk.records)
    assert clerk.billed_wh() == [1_000] * 6 + [2_000] * 6 + [-3_000] * 6 + [300] * 6
    assert readings_of(clerk.town, clerk.records, FIRST).known["ann"].is_estimated


def test_the_command_lists_and_decides_single_days(clerk):
    def run(*words):
        return CliRunner().invoke(app, ["held-readings", str(clerk.town.path), *words])

    clerk.deliver(30)
    write_readings(clerk.town.inbox / "spike.csv", june(3), kwh="5000", meters=["AT1"])
    import_inbox(clerk.town, clerk.records)
    assert [each["needed_kw"] for each in json.loads(run("--json").stdout)["too_high"]] == [30, None]
    assert run("bob", "--accept").exit_code == 1
    assert run("nobody").exit_code == 2
    assert run("--day", str(june(3)), "--refuse").exit_code == 0
    assert run("ann", "--accept").exit_code == 0
    assert "no reading waits" in run().stdout
    assert clerk.billed_wh() == [30_000] * 24


def sharing_town(tmp_path):
    town = town_of(tmp_path, FIRST, FIRST, PLAIN_PRICES)
    return changed(town, 'coordination = "second-order"', 'coordination = "none"')


def totals(market):
    issued = read_issued(market.town.invoices)
    return {home: sum(each.asked_cents for each in issued if each.home == home) for home in ("ann", "bob")}


SHARED = {"ann": (10 * 20 + 20 * 30) * 1.2, "bob": -10 * 16}
"""Cents if Ann uses 30 kWh, of which 10 are Bob's. Each gains 10 cents on these."""


@pytest.mark.long
async def test_held_readings_are_in_no_neighbours_bill_and_hold_only_their_own_invoice(tmp_path):
    async with opened(sharing_town(tmp_path)) as market:
        write_registers(market.town.inbox / "grid.csv", FIRST, AT1=(30, 0), AT2=(0, 10))
        await morning_after(market, JULY_5)
        assert (await bill_of(market, "bob")).amount_nano == -10 * 6 * 10**7
        run = await write_run(office_of(market))
        assert [(each.home, each.reasons) for each in run.held] == [("ann", [str(HELD_FOR_CLERK)])]
        assert totals(market)["ann"] == 0
        assert run.notes == [], "nobody is asked to bring readings that have arrived"

        Clerk(market.town, market.records).accept()
        await morning_after(market, june(36))
        await write_run(office_of(market))
        assert totals(market)["ann"] == SHARED["ann"]
        assert (await bill_of(market, "bob")).amount_nano == SHARED["bob"] * 10**7


@pytest.mark.long
@pytest.mark.parametrize("is_invoiced", [True, False])
async def test_an_estimate_that_an_earlier_release_has_billed_gives_way_to_the_readings(
    tmp_path, is_invoiced
):
    async with opened(sharing_town(tmp_path)) as market:
        town, records = market.town, market.records
        write_registers(town.inbox / "bob.csv", FIRST, AT2=(0, 10))
        await morning_after(market, JULY_5)
        if is_invoiced:
            await write_run(office_of(market))
        before = totals(market)["ann"]
        write_registers(town.inbox / "refused/grid.csv", FIRST, AT1=(30, 0))
        note = f"AT1 has 30 kW\nWhen this is mended, put the file into {town.inbox} again."
        (town.inbox / "refused/grid.csv.txt").write_text(note)
        with records._database.writing() as connection:
            connection.execute(delete(seen_in_files).filter_by(subject="notes-checked"))

        await morning_after(market, june(36))
        assert [each.reasons for each in (await write_run(office_of(market))).held] == [[str(HELD_FOR_CLERK)]]
        Clerk(town, records).accept()
        await write_run(office_of(market))
        assert totals(market)["ann"] == before
        await morning_after(market, june(37))
        await write_run(office_of(market))
        assert totals(market)["ann"] == SHARED["ann"]


def quarter_hour_town(tmp_path):
    return changed(sharing_town(tmp_path), "slot_minutes = 60", "slot_minutes = 15")


@pytest.fixture
def quarter_clerk(tmp_path):
    town = quarter_hour_town(tmp_path)
    town.tariffs.add(town.stated_tariff(), FIRST)
    with closing(town.records()) as records:
        yield Clerk(town, records)


async def test_hourly_readings_are_billed_in_quarter_hours_once_a_clerk_accepts_them(tmp_path):
    async with opened(quarter_hour_town(tmp_path)) as market:
        write_registers(market.town.inbox / "grid.csv", FIRST, AT1=(12, 0), AT2=(0, 10))
        await morning_after(market, JULY_5)
        run = await write_run(office_of(market))
        assert [each.reasons for each in run.held] == [[str(HELD_FOR_CLERK)]] * 2

        result = CliRunner().invoke(app, ["held-readings", str(market.town.path), "--accept", "--json"])
        assert [each["spread_kwh"] for each in json.loads(result.stdout)["unread"]] == [12, -10]
        await morning_after(market, june(36))
        await write_run(office_of(market))
        assert totals(market) == {"ann": (10 * 20 + 2 * 30) * 1.2, "bob": -10 * 16}


def test_longer_intervals_are_accepted_only_as_the_clerk_has_seen_them(quarter_clerk):
    clerk = quarter_clerk
    clerk.deliver(1)
    seen = clerk.held().unread[:1]
    clerk.deliver(2)
    clerk.records.forget_set_aside(before_s=2**40)
    with pytest.raises(DecisionRefused, match="have changed"):
        accept_spread(clerk.town, clerk.records, seen, command_user())
    assert clerk.billed_wh() is None
    accept_spread(clerk.town, clerk.records, clerk.held().unread[:1], command_user())
    assert (clerk.billed_wh(), clerk.billed_wh("bob")) == ([500] * 96, None)
    clerk.refuse()
    assert clerk.billed_wh("bob") == [75] * 96
    assert clerk.records.held_days(source=Source.SPREAD) == []


def test_hourly_import_and_export_in_separate_tables_are_accepted_together(quarter_clerk):
    clerk = quarter_clerk
    for column, kwh in (("import_kwh", 2), ("export_kwh", 0.4)):
        rows = [f"{FIRST}T{hour:02d}:00+01:00,AT1,{kwh}" for hour in range(24)]
        (clerk.town.inbox / f"{column}.csv").write_text("\n".join([f"start,meter,{column}", *rows]))
        import_inbox(clerk.town, clerk.records)
    accept_spread(clerk.town, clerk.records, clerk.held().unread, command_user())
    reading = readings_of(clerk.town, clerk.records, FIRST).known["ann"]
    assert (reading.net_wh, reading.two_way_wh) == ([400] * 96, [100] * 96)
    assert clerk.held().unread == []
