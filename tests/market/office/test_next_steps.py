"""A treasurer's progress with the last quarter. The tutorials' tests follow it through a real quarter."""

import time
from contextlib import closing
from datetime import date

import msgspec
import pytest
from typer.testing import CliRunner

from chaincode.api.records import encode
from market.billing.bank.journal import JournalStep, Movement, MovementSource
from market.commands.market.main import app as commands
from market.office.invoice_runs.report import LAST_RUN, Held, RunReport, keep_run
from market.office.next_steps import next_steps
from market.storage.folder import Town
from market.storage.last_backup import note_backup
from market.storage.on_demand import BillingRound, BillingRounds, keep_rounds

MARCH, TODAY = date(2026, 3, 1), date(2026, 4, 10)


def make(folder, *options):
    assert CliRunner().invoke(commands, ["init", str(folder), *options]).exit_code == 0
    return Town(folder)


def done(town, today=TODAY):
    with closing(town.records()) as records:
        steps = next_steps(town, records, today)
    return steps and [name for name, value in msgspec.structs.asdict(steps).items() if value is True]


def book(town, number, day):
    movement = Movement(source=MovementSource.STATEMENT, day=day, cents=100)
    (town.invoices / "bank").mkdir(exist_ok=True)
    step = JournalStep(booked_on=TODAY, movements=(movement,))
    (town.invoices / "bank" / f"booked-{number}.json").write_bytes(encode(step))


def test_the_steps_are_done_in_turn_and_begin_again_in_the_next_quarter(tmp_path):
    town = make(tmp_path, "--country", "CH")
    assert done(town) == []
    billed = BillingRound(on=TODAY, first=date(2026, 1, 1), last=date(2026, 3, 31))
    keep_rounds(town.path, BillingRounds(rounds=[billed]))
    town.invoices.mkdir(exist_ok=True)
    keep_run(town, RunReport(today=TODAY, through=MARCH, held=[Held(home="ann", month=MARCH, reasons=["x"])]))
    assert done(town) == ["has_values"]
    keep_run(town, RunReport(today=TODAY, through=MARCH))
    book(town, 1, date(2026, 2, 3))  # it pays an invoice of the quarter before
    assert done(town) == ["has_values", "is_invoiced", "is_sent"]
    note_backup(town, made_at_s=int(time.time()) - 3_600, last_invoice=0)
    book(town, 2, TODAY)
    assert done(town) == ["has_values", "is_invoiced", "is_sent", "is_booked"]
    note_backup(town, made_at_s=int(time.time()), last_invoice=0)
    assert done(town, date(2026, 6, 30))[2:] == ["is_sent", "is_booked", "is_backed_up"]
    assert done(town, date(2026, 7, 1)) == []
    (town.invoices / LAST_RUN).write_text("{")
    assert done(town) is None


@pytest.mark.parametrize(("options", "wanted"), [(["--country", "AT"], []), ([], None)])
def test_a_new_community_has_all_steps_ahead_and_a_utility_has_none(tmp_path, options, wanted):
    assert done(make(tmp_path, *options)) == wanted
