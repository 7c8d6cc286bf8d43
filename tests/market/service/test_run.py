import json
from datetime import timedelta

import numpy as np
import pytest

from chaincode.metering.records import PeriodRef
from market.billing.bills.settlement import make_statements
from market.service.health.work import failing_duties
from market.service.run import DUTIES, run
from market.service.schedule import events_of
from market.storage.agenda import Duty, NoteKind
from market.storage.folder import SIMULATED
from tests.market.service.town import FIRST, OPENS, make_town, morning_after, opened, start_s, write_readings
from tests.releases.shell import attempt

INVOICES = OPENS + timedelta(days=4)


async def test_a_duty_that_fails_holds_up_no_other_and_is_done_after_a_stop(tmp_path):
    town, done = make_town(tmp_path / "town"), []
    customers = town.path / "customers.yaml"
    customers.write_text("homes: [")
    async with opened(town) as market:
        may = PeriodRef(organisation="town", slot_start_s=start_s(OPENS - timedelta(days=1)))
        market.records.put_statements(make_statements(may, ["town.ann"], np.zeros((1, 24), dtype=np.int64)))
        bills_s = start_s(INVOICES) + 8 * 3_600
        early = next(each for each in events_of(market.settings, INVOICES) if each.at_s == bills_s)
        market.records.note(early, "done")
        await market.clock.wait_until(early.at_s)

        later_s = bills_s + 2 * 3_600
        await run(market, until_s=later_s)
        [failed] = market.records.entries("waits")
        assert failed.duty is Duty.INVOICES
        assert "customers.yaml" in failed.note
        assert market.records.last_entry().at_s == later_s

        customers.unlink()
        slot = next(each for each in events_of(market.settings, INVOICES) if each.at_s == later_s)
        market.records.note(slot, "waits")
        await run(
            market, until_s=later_s + 3_600, told=lambda event, _: done.append((event.duty, event.at_s))
        )
        assert done == [(Duty.SLOT, later_s), (Duty.SLOT, later_s + 3_600), (Duty.INVOICES, bills_s)]
        assert market.records.entries("waits") == []


async def test_a_flaw_in_one_duty_does_not_end_the_market(tmp_path, monkeypatch):
    town = make_town(tmp_path / "town")

    async def flawed(*_: object) -> None:
        raise KeyError("flaw")

    monkeypatch.setitem(DUTIES, Duty.SLOT, flawed)
    async with opened(town) as market:
        until_s = int(market.clock.seconds()) + 2 * 3_600
        await run(market, until_s=until_s)
        assert {entry.note for entry in market.records.entries("waits")} == {"KeyError: 'flaw'"}


async def test_status_shows_a_duty_that_fails_in_its_slots_until_it_is_done(tmp_path, monkeypatch):
    async def flawed(*_: object) -> None:
        raise KeyError("flaw")

    async with opened(make_town(tmp_path / "town", chain_id=SIMULATED)) as market:
        until_s = int(market.clock.seconds()) + 2 * 3_600
        with monkeypatch.context() as broken:
            broken.setitem(DUTIES, Duty.SLOT, flawed)
            await run(market, until_s=until_s)
        shown, as_json = (
            attempt(line, market.town.path) for line in ("market status", "market status --json")
        )
        assert shown.exit_code == 1
        assert as_json.exit_code == 1
        assert (
            "FAILING market.duties: slot, 2 times from 2024-06-01 02:00 on: KeyError: 'flaw'" in shown.stdout
        )
        assert json.loads(as_json.stdout)["failing"][0]["times"] == 2
        await run(market, until_s=until_s + 3_600)
        assert attempt("market status", market.town.path).exit_code == 0
        event = events_of(market.settings, OPENS)[0]
        for kind, exit_code in ((NoteKind.ONLY_LATE, 0), (NoteKind.OTHER, 1)):
            market.records.note(event, "skipped", "in any words", kind)
            assert attempt("market status", market.town.path).exit_code == exit_code


@pytest.mark.parametrize("name", ["agent.key", "client.key", "client.pem"])
async def test_a_new_home_with_a_damaged_key_holds_up_no_other_and_is_billed_once_it_is_mended(
    tmp_path, name
):
    town = make_town(tmp_path / "town", chain_id=SIMULATED)
    file = town.keys / "ann" / name
    whole = file.read_bytes()
    file.write_bytes(whole[:40])
    async with opened(town) as market:
        write_readings(town.inbox / "first.csv")
        note = await morning_after(market, FIRST)
        assert note.startswith("1 homes billed")
        assert "billed later, because a key file cannot be read: ann" in note
        shown = attempt("market status", town.path).stdout
        assert f"market.home_keys: the keys of ann cannot be read: {file}" in shown
        assert "back from a backup" in shown

        file.write_bytes(whole)
        assert f"{FIRST}: 2 homes billed" in await morning_after(market, FIRST + timedelta(days=1))
        assert [each.home for each in market.homes] == ["ann", "bob"]
        assert "back from a backup" not in attempt("market status", town.path).stdout


@pytest.mark.parametrize(
    ("duty", "cause", "is_failing"),
    [
        (Duty.SLOT, "the disk is full", True),
        (Duty.BILL, "the disk is full", True),
        (Duty.SESSION, "no prices yet; the session waits until 17:00", False),
    ],
)
async def test_a_duty_that_has_waited_until_it_is_skipped_keeps_its_cause(tmp_path, duty, cause, is_failing):
    async with opened(make_town(tmp_path / "town")) as market:
        event = next(each for each in events_of(market.settings, FIRST) if each.duty is duty)
        market.records.note(event, "waits", cause, NoteKind.OTHER if is_failing else NoteKind.AWAITS_PRICES)
        await market.clock.wait_until(event.latest_s + 1)
        later_s = event.latest_s + 3_600
        await run(market, until_s=later_s, only=lambda each: each.at_s >= later_s)
        [skipped] = market.records.entries("skipped")
        assert skipped.note == f"it was too late; before that: {cause}"
        assert bool(failing_duties(market.town, market.records)) is is_failing
