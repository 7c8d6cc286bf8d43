"""A market with its own ledger is lost after it has sent invoices, and comes back from an earlier backup."""

import shutil
import stat
import time
from contextlib import closing
from datetime import date
from pathlib import Path
from unittest.mock import patch

import pytest

from market.backup import taking
from market.backup.lost_invoices import hold, resume
from market.backup.taking import back_up
from market.backup.tar_file import BackupError
from market.billing.invoicing.documents import read_issued
from market.billing.invoicing.numbering import InvoicesHeld
from market.households.appliances import OVER_MQTT, Appliance, ApplianceKind, ApplianceRun, RunStage
from market.households.household import Household
from market.office.changes.log_verification import verify_log
from market.office.homes.moves import Move, move
from market.office.invoice_runs.report import last_run
from market.service.duties.private_trades import declared_trades
from market.service.schedule import events_of
from market.simulation.replay.holds import NODE, prepare_private_trades
from market.storage.agenda import INCOMPLETE, Duty
from market.storage.folder import Town
from market.storage.last_backup import check_backup, note_backup
from market.storage.settings import SettingsError
from market.users.user_accounts import Accounts, Role
from network.private.files import PayloadFiles
from tests.market.backup.support import imported
from tests.market.backup.towns import balance_nano, bank_files, deliver, june_town, restored
from tests.market.service.duties.invoiced_month import DAYS, invoices_of
from tests.market.service.town import FIRST, OPENS, bill_of, make_town, morning_after, opened, start_s
from tests.releases.shell import RELEASES, ask, attempt, run, unpack
from wattloom import DAY_S

pytestmark = pytest.mark.long

JULY, AUGUST = date(2024, 7, 5), date(2024, 8, 5)


async def test_all_comes_back_private_and_nothing_is_invoiced_twice(lost, tmp_path):
    town, _ = restored(lost.after, tmp_path / "town", last_invoice=2)
    private = [each for each in (town.path, *town.path.rglob("*")) if each.suffix != ".pem"]
    assert not [each for each in private if stat.S_IMODE(each.stat().st_mode) & 0o077]
    assert (town.keys / "gone").is_dir()
    assert len(list((town.inbox / "done").glob("*.csv"))) == len(DAYS)
    with closing(Accounts(town.accounts_url)) as accounts:
        assert accounts.invitation(lost.codes["ann"], now_s=0).home == "ann"
    async with opened(town) as market:
        assert (await bill_of(market, "ann")).amount_nano > 0
        assert await invoices_of(market, JULY) == ("no invoices: nothing is new", lost.issued)
        with market.records.change_log() as log:
            restore, run = log.entries(most=2)
        assert restore.subject == "restore"
        assert run.subject == "invoice-run"
        assert run.fields[0].after == "1-2"
        assert verify_log(market.records, []).entries == restore.number
    assert bank_files(town) == ["debits-1-2.xml", "owed-1-2.json", "payouts-1-2.xml"]


async def test_a_name_that_the_hold_node_would_charge_goes_to_no_other_home(tmp_path):
    prepare_private_trades([old := make_town(tmp_path / "old")])
    (old.path / NODE).rename(tmp_path / "node")
    settings = old.path / "market.toml"
    settings.write_text(settings.read_text().replace(f'\nhold_node = "{NODE}"', '\nhold_node = "../node"'))
    async with opened(old := Town(old.path)):
        pass
    file = back_up(old, tmp_path).file
    later = [Household(home=f"home000{number}", meter=f"AT1{number}") for number in (1, 2, 3)]
    old.add_homes(later, now_s=start_s(OPENS))
    async with opened(old) as market:
        with declared_trades(old) as declared:
            declared.forget_home("town.home0003")
    said = run(f"market restore {file} --take-over --last-invoice 0", tmp_path / "new")
    assert "home0001 (meter AT11), home0002 (meter AT12)\n" in said
    imported(new := Town(tmp_path / "new"), "home,meter\n,AT9\n,AT12\n,AT11\n", market.clock)
    with closing(new.records()) as records:
        assert [records.household(each.home).meter for each in later] == ["AT11", "AT12", "AT9"]


async def test_private_data_is_restored_even_if_it_arrived_during_the_backup(tmp_path, monkeypatch):
    async with opened(old := make_town(tmp_path / "old")):
        pass
    payloads = PayloadFiles(old.ledger().payloads_path)
    payloads.save("a" * 64, b"early", awaited_until_s=2**40)
    copy_ledger = taking._copy_ledger

    def receive_and_copy(town, copy):
        payloads.save("b" * 64, b"late", awaited_until_s=2**40)
        copy_ledger(town, copy)

    monkeypatch.setattr(taking, "_copy_ledger", receive_and_copy)
    new, _ = restored(back_up(old, tmp_path).file, tmp_path / "new", last_invoice=0)
    assert len(payloads.ids()) == 2
    assert dict(PayloadFiles(new.ledger().payloads_path).contents()) == dict(payloads.contents())


async def test_invoices_are_held_until_it_is_known_that_none_were_sent(lost, tmp_path):
    town, outcome = restored(lost.before, tmp_path / "town")
    assert outcome.invoices.months_in_doubt == ("2024-03", "2024-04", "2024-05", "2024-06")  # of two runs
    async with opened(town) as market:
        with pytest.raises(InvoicesHeld, match="resume-invoices"):
            await invoices_of(market, JULY)
        assert [each.name for each in check_backup(town, now_s=0) if each.state != "ok"] == ["restore"]
        assert "the next invoice has the number 1" in run(
            "market resume-invoices --last-invoice 0", town.path
        )
        assert (await invoices_of(market, JULY))[1] == lost.issued
    with pytest.raises(BackupError, match=r"are not held; the next one has the number \d+$"):
        resume(town, 0)
    with pytest.raises(BackupError, match="restore again into a new folder, without --last-invoice"):
        resume(town, 0, copy=town.invoices)


@pytest.mark.parametrize(
    ("outcome", "months"), [("done", ()), (INCOMPLETE, ("2024-04", "2024-05", "2024-06"))]
)
def test_invoices_that_were_held_back_may_have_been_written_on_any_morning(lost, tmp_path, outcome, months):
    town, _ = restored(lost.after, tmp_path / "town", last_invoice=2)
    [invoices] = (each for each in events_of(town.settings, JULY) if each.duty is Duty.INVOICES)
    with closing(town.records()) as records:
        records.note(invoices, outcome)
    gap = hold(town, made_at_s=invoices.at_s + 1, now_s=start_s(date(2024, 8, 2)))
    assert gap.months_in_doubt == months


async def test_invoices_that_were_sent_and_lost_are_neither_numbered_nor_collected_again(lost, tmp_path):
    town, outcome = restored(lost.before, tmp_path / "town", last_invoice=2)
    assert outcome.invoices.lost == range(1, 3)
    async with opened(town) as market:
        market.records.change_household("ann", until=date(2024, 7, 31))
        note, issued = await invoices_of(market, JULY)
        assert "2024-06: invoices that were sent are lost" in note
        assert issued == []
        assert bank_files(town) == []

        day = date(2024, 7, 31)
        market.records.change_household("ann", since=day)
        await morning_after(market, date(2024, 7, 28))
        deliver(town, day)
        await morning_after(market, day)
        _, issued = await invoices_of(market, AUGUST)
    assert [(each.number, each.month) for each in issued] == [(3, "2024-07")]
    assert bank_files(town) == ["debits-3-3.xml", "owed-3-3.json"]


async def test_a_copy_brings_sent_invoices_back_so_that_they_are_booked_and_can_be_corrected(lost, tmp_path):
    town, _ = restored(lost.before, tmp_path / "town")
    assert resume(town, 2, copy=lost.sent).copied == 2
    async with opened(town) as market:
        assert await invoices_of(market, JULY) == ("no invoices: nothing is new", lost.issued)
        assert lost.issued[1].payment.ledger_nano < 0
        assert await balance_nano(market, "bob") == 0  # the bank has paid it out

        deliver(town, FIRST, ann_kwh="0.6")
        await morning_after(market, date(2024, 7, 20))
        _, issued = await invoices_of(market, AUGUST)
    assert (issued[2].number, issued[2].corrects) == (3, 1)
    assert (town.path / "invoices/bank/debits-1-2.xml").read_bytes() == (
        lost.sent / "bank/debits-1-2.xml"
    ).read_bytes()
    assert [name for name in bank_files(town) if "-1-" in name] == sorted(
        each.name for each in (lost.sent / "bank").iterdir()
    )


@pytest.mark.parametrize(
    ("lacking", "last", "told"),
    [
        ("", 1, "the copy has invoice 2"),
        ("issued/1.json", 2, "lacks invoice 1"),
        ("bank/owed-1-2.json", 2, "lacks the bank files"),
    ],
)
def test_a_copy_with_holes_or_a_number_that_is_too_low_changes_nothing(lost, tmp_path, lacking, last, told):
    town, _ = restored(lost.before, tmp_path / "town")
    copy = shutil.copytree(lost.sent, tmp_path / "copy")
    if lacking:
        (copy / lacking).unlink()
    before = {each: each.read_bytes() for each in (town.path / "invoices").rglob("*")}
    with pytest.raises(BackupError, match=told):
        resume(town, last, copy=copy)
    assert {each: each.read_bytes() for each in (town.path / "invoices").rglob("*")} == before


def test_a_restore_needs_its_confirmation_a_possible_number_and_an_empty_folder(lost, tmp_path):
    (tmp_path / "full").mkdir()
    (tmp_path / "full" / "notes").touch()
    for folder, words, told in (
        ("new", "", "then add --take-over"),
        ("new", f"--key {lost.key}", "this is the market town"),
        ("new", "--take-over --last-invoice 1", "the backup has invoice 2"),
        ("new", "--take-over --erased ../ann", "no such home"),
        ("full", "--take-over", "is not empty"),
    ):
        key = ("--key", lost.key) if "--take-over" in words else ()
        done = attempt(f"market restore {words}", *key, lost.after, tmp_path / folder)
        assert done.exit_code == 2, done.output
        assert told in done.output, done.output
    assert sorted(each.name for each in tmp_path.rglob("*")) == ["full", "notes"]


def test_a_restore_locks_staff_and_guests_because_some_may_have_been_removed_since(lost, tmp_path):
    town, _ = restored(lost.after, tmp_path / "town")
    with closing(Accounts(town.accounts_url)) as accounts:
        for name, role, home in (
            ("clerk", Role.STAFF, ""),
            ("eye", Role.AUDITOR, ""),
            ("al", Role.HOME, "ann"),
            ("gus", Role.GUEST, "ann"),
        ):
            accounts.accept(accounts.invite(role, home, now_s=0), name, "four words in a row", now_s=0)
    again, outcome = restored(back_up(town, tmp_path).file, tmp_path / "again")
    guests, note = outcome.notes
    assert guests.startswith("guests who are locked: 1;")
    assert note.startswith("staff and auditors who are locked: clerk, eye; for each who still works for you")
    with closing(Accounts(again.accounts_url)) as accounts:
        names = ("clerk", "eye", "al", "gus")
        assert [name for name in names if accounts.sign_in(name, "four words in a row")] == ["al"]
        assert accounts.sign_in("clerk", "") is None
        link = accounts.invite(Role.STAFF, "", now_s=0, account="clerk")
        assert not accounts.accept(link, "", "five more words in a row", now_s=0).is_locked
        assert [each.name for each in accounts.everybody() if each.is_locked] == ["eye", "gus"]


def test_a_treasurer_who_works_alone_keeps_the_password(lost, tmp_path):
    town, _ = restored(lost.after, tmp_path / "town")
    with closing(Accounts(town.accounts_url)) as accounts:
        accounts.accept(accounts.invite(Role.STAFF, "", now_s=0), "kassa", "four words in a row", now_s=0)
    again, outcome = restored(back_up(town, tmp_path).file, tmp_path / "again")
    assert outcome.notes == []
    with closing(Accounts(again.accounts_url)) as accounts:
        assert accounts.sign_in("kassa", "four words in a row").role is Role.STAFF


def test_all_links_tokens_and_pairings_end(lost, tmp_path):
    (town, _), now_s = restored(lost.after, tmp_path / "town"), int(time.time())
    with closing(Accounts(town.accounts_url)) as accounts:
        accounts.accept(lost.codes["ann"], "al", "four words in a row", now_s=0)
        codes = [
            accounts.invite(Role.HOME, "ann", now_s=now_s, account="al"),
            accounts.invite(Role.STAFF, "", now_s=now_s),
            accounts.invite_once("bob", now_s=now_s, again_before_s=now_s),
        ]
        accounts.tokens.issue("al", "crm", [], until_s=now_s + 60)
    (town.keys / "ann" / "pairing.json").write_text("{}")
    again, outcome = restored(back_up(town, tmp_path).file, tmp_path / "again")
    with closing(Accounts(again.accounts_url)) as accounts:
        assert [bool(accounts.invitation(each, now_s=now_s)) for each in codes] == [False, False, False]
        assert bool(accounts.sign_in("al", "four words in a row")) is True
        assert accounts.tokens.all() == []
        assert accounts.invite_once("bob", now_s=now_s) is not None
    assert not (again.keys / "ann" / "pairing.json").exists()
    counts = [each.partition(";")[0] for each in outcome.notes]
    assert counts == ["invitations and recovery links that have ended: 3", "API tokens that have ended: 1"]


def test_a_home_that_asked_for_erasure_after_the_backup_is_erased_again(lost, tmp_path):
    town, outcome = restored(lost.after, tmp_path / "town", on=date(2024, 10, 1), erased=["ann"])
    assert outcome.notes == ["ann is erased"]
    with closing(town.records()) as records, closing(Accounts(town.accounts_url)) as accounts:
        assert [each.home for each in records.households()] == ["bob"]
        assert accounts.invitation(lost.codes["ann"], now_s=0) is None
        assert accounts.invitation(lost.codes["bob"], now_s=0) is not None
    assert "Ann Miller" not in (town.path / "customers.yaml").read_text()
    assert read_issued(town.path / "invoices") == lost.issued  # tax law keeps them


def test_the_check_warns_of_a_late_backup_and_of_invoices_that_none_has(lost, tmp_path):
    town, _ = restored(lost.after, tmp_path / "town", last_invoice=2)

    def state(days, last_invoice):
        note_backup(town, made_at_s=0, last_invoice=last_invoice)
        return [each.state for each in check_backup(town, now_s=days * DAY_S)]

    assert [state(days, 2) for days in (1, 2, 7)] == [["ok"], ["warning"], ["failing"]]
    assert state(0, 0) == ["warning"]


def test_the_time_zone_of_a_market_that_has_opened_days_cannot_be_changed(lost, tmp_path):
    town, _ = restored(lost.after, tmp_path / "town")
    file = town.path / "market.toml"
    text = file.read_text()
    file.write_text(text.replace('time_zone = "+01:00"', 'time_zone = "Europe/Vienna"'))
    with pytest.raises(SettingsError, match=r'line 5, time_zone: .* write "\+01:00" again'):
        Town(town.path)
    file.write_text(text.replace('time_zone = "+01:00"', 'time_zone = "Africa/Lagos"'))  # the same clock
    Town(town.path)


@pytest.mark.parametrize("release", RELEASES)
def test_a_market_of_an_earlier_release_is_backed_up_unchanged_and_migrated_when_restored(release, tmp_path):
    old = unpack(f"{release}/stored.tar.xz", tmp_path, "town") / "town" / "town"
    settings = old / "market.toml"
    settings.write_text(settings.read_text().replace("127.0.0.1:7460", "127.0.0.1:0"))
    taken = back_up(Town(old), tmp_path)
    assert taken.problems == []
    assert list(old.glob("*.db.format-*")) == []
    town, _ = restored(taken.file, tmp_path / "new", last_invoice=taken.facts.last_invoice)
    assert list(town.path.glob("*.format-*")) == []  # a copy would keep the homes that the restore erases
    assert read_issued(town.path / "invoices") == read_issued(old / "invoices") != []
    bills = "market bills --month 2024-06 --home home0002"
    assert ask(bills, town.path) == ask(bills, old) != []


async def test_a_move_that_only_the_copy_shows_holds_the_old_tenants_invoice_back(lost, tmp_path):
    moved = Move(home="ann", last_day=DAYS[0], next_home="eve")

    def enter_move(town):
        with closing(town.records()) as records:
            move(town, records, moved, today=JULY)
            records.change_household("eve", until=DAYS[-1])
        with (town.path / "customers.yaml").open("a") as customers:
            customers.write("  eve: {name: Eve Roth}\n")

    async def invoices(town):
        async with opened(town) as market:
            await morning_after(market, date(2024, 7, 3))
            return (await invoices_of(market, JULY))[1]

    old, _ = restored(lost.before, tmp_path / "old", last_invoice=0)
    enter_move(old)
    sent = await invoices(old)
    assert sorted(each.home for each in sent) == ["ann", "bob", "eve"]

    town, _ = restored(lost.before, tmp_path / "town")
    resume(town, 3, copy=old.invoices)
    assert await invoices(town) == sent
    [held] = last_run(town).held
    assert held.home == "ann"
    assert "bills its meter to eve" in held.reasons[0]
    enter_move(town)
    assert await invoices(town) == sent
    assert last_run(town).held == []


@pytest.mark.parametrize("is_killed", [False, True])
def test_a_restore_that_ends_while_it_moves_the_files_does_not_block_the_next(lost, tmp_path, is_killed):
    folder, rename = tmp_path / "town", Path.rename

    def rename_until_the_settings(path, target):
        if target == folder / "market.toml":
            shutil.copytree(folder, tmp_path / "killed")
            raise KeyboardInterrupt
        return rename(path, target)

    with patch.object(Path, "rename", rename_until_the_settings), pytest.raises(KeyboardInterrupt):
        restored(lost.after, folder)
    if is_killed:
        folder = tmp_path / "killed"
        (folder / "notes").touch()
        with pytest.raises(BackupError, match="is not empty"):
            restored(lost.after, folder)
        (folder / "notes").unlink()
    town, _ = restored(lost.after, folder)
    assert not list(town.path.glob(".*"))


async def test_a_restore_does_not_repeat_the_start_of_an_appliance(tmp_path):
    old, dryer = june_town(tmp_path / "old"), Appliance(kind=ApplianceKind.DRYER, started_by=OVER_MQTT)
    async with opened(old) as market:
        waiting = ApplianceRun(appliance=dryer, pressed_s=start_s(JULY), ready_by_s=start_s(JULY) + DAY_S)
        market.records.swap_appliance_run("ann", None, waiting)
    town, _ = restored(back_up(old, tmp_path).file, tmp_path / "new", on=JULY)
    with closing(town.records()) as records:
        assert [each.stage for each in records.appliance_runs(["ann"])["ann"]] == [RunStage.UNKNOWN]
