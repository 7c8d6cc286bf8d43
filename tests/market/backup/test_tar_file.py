"""A backup is whole or it is refused, and a refusal changes nothing."""

import gzip
import io
import json
import os
import shutil
import stat
import subprocess
import sys
import tarfile
from contextlib import closing
from datetime import date

import pytest

from market.backup import databases, file_list, taking, tar_file
from market.backup.lost_invoices import resume
from market.backup.taking import back_up
from market.backup.tar_file import BackupDamaged, BackupError
from market.backup.verifying import verify
from market.billing.bank.next_files import IN_DOUBT, preview
from market.billing.bank.waiting_payments import release
from market.holds.wallet import Wallet
from market.office.customers.lookup import customers_of
from market.office.invoice_runs.single_documents import DocumentService
from market.service.duties.erasure import erase_due
from market.service.private_trading import desk_of
from tests.market.backup.support import decrypted
from tests.market.backup.towns import CODE, june_town, restored
from tests.market.service.town import FIRST, OPENS, start_s
from tests.releases.shell import ask, attempt
from wattloom.formats import FormatRefused


def repacked(file, out, change):
    """Write an unencrypted archive, as 0.10.0 did, whose members, by name, went through `change`."""
    with tarfile.open(fileobj=decrypted(file, CODE)) as old:
        members = {each.name: old.extractfile(each).read() for each in old}
    change(members)
    with tarfile.open(out, "w:gz", compresslevel=1) as new:
        for name, content in members.items():
            member = tarfile.TarInfo(name)
            member.size = len(content)
            new.addfile(member, io.BytesIO(content))
    return out


def with_manifest(members, **fields):
    members["manifest.json"] = json.dumps(json.loads(members["manifest.json"]) | fields).encode()


def test_a_backup_has_the_code_of_a_home_and_its_wallet_while_that_is_open(tmp_path):
    town = june_town(tmp_path / "town")
    desk = desk_of(town, "ann")
    code = desk.new_code()
    Wallet.create(desk.path / "wallet")
    with Wallet(desk.path / "wallet", chain_id="town", organisation="town") as wallet:
        purse = wallet.open_for_payments(1)
        file = back_up(town, tmp_path / "town.tar.gz").file
    desk = desk_of(restored(file, tmp_path / "new", on=FIRST)[0], "ann")
    with Wallet(desk.path / "wallet", chain_id="town", organisation="town") as wallet:
        assert desk.code() == code
        assert [each.name for each in wallet.purses()] == [purse]


def test_a_backup_is_verified_with_its_blocks_and_says_what_it_holds(lost):
    told = ask("market verify-backup --replay --key", lost.key, lost.after)
    assert (told["whole"], told["homes"], told["last_invoice"], told["ledger"]) == (True, 2, 2, "solo")
    assert stat.S_IMODE(lost.after.stat().st_mode) == 0o600


@pytest.mark.parametrize(
    "damage",
    [
        lambda data: b"",
        lambda data: data[:100],
        lambda data: data[: len(data) // 2],
        lambda data: data[:-1],
        lambda data: data[:5_000] + bytes(64) + data[5_064:],
        lambda data: data[:-6] + bytes([data[-6] ^ 1]) + data[-5:],
        lambda data: b"organisation = 'town'",
        lambda data: gzip.compress(b"not a tar"),
    ],
)
@pytest.mark.parametrize("is_encrypted", [True, False])
def test_a_damaged_or_half_written_file_is_refused_and_leaves_nothing(lost, tmp_path, damage, is_encrypted):
    whole = lost.after.read_bytes() if is_encrypted else decrypted(lost.after, CODE).read()
    (file := tmp_path / "damaged.tar.gz").write_bytes(damage(whole))
    with pytest.raises(BackupDamaged):
        restored(file, tmp_path / "town")
    assert list(tmp_path.iterdir()) == [file]
    assert attempt("market verify-backup --key", lost.key, file).exit_code == 1


@pytest.mark.parametrize(
    ("change", "told"),
    [
        (lambda members: members.pop("town/invoices/issued/2.json"), "lacks 'invoices/issued/2.json'"),
        (lambda members: members.update({"town/keys/salt.key": bytes(32)}), "another SHA-256"),
        (lambda members: members.update({"town/more": b""}), "'more' is not as its manifest says"),
        (lambda members: members.pop("manifest.json"), "does not begin with a manifest.json"),
        (lambda members: with_manifest(members, folders=["%2E%2E/beside"]), "outside the market's folder"),
        (lambda members: with_manifest(members, folders=[]), "do not fit together"),
    ],
)
def test_an_archive_that_differs_from_its_manifest_is_refused(lost, tmp_path, change, told):
    file = repacked(lost.after, tmp_path / "other.tar.gz", change)
    (tmp_path / "town").mkdir()
    with pytest.raises(BackupDamaged, match=told):
        restored(file, tmp_path / "town")
    assert sorted(tmp_path.rglob("*")) == [file, tmp_path / "town"]


def test_a_backup_of_a_later_release_is_refused(lost, tmp_path):
    file = repacked(lost.after, tmp_path / "later.tar.gz", lambda members: with_manifest(members, format=3))
    with pytest.raises(FormatRefused, match="format 3"):
        verify(file)


def test_the_folder_of_backups_in_place_of_one_leads_to_the_newest(tmp_path):
    for day in (24, 25):
        (tmp_path / f"town-202612{day}T030000Z.tar.gz").touch()
    for done in (attempt("market verify-backup", tmp_path), attempt("market restore", tmp_path, "new")):
        assert done.exit_code == 2
        assert f"name one backup, such as {tmp_path}/town-20261225T030000Z.tar.gz" in done.output


def test_who_has_lost_a_markets_folder_is_led_to_its_backup(tmp_path):
    done = attempt("market status", tmp_path / "town")
    assert done.exit_code == 2
    assert "`wattloom market restore`" in done.output


def test_a_backup_goes_to_a_new_file_outside_the_market(tmp_path):
    town = june_town(tmp_path / "town")
    (tmp_path / "old.tar.gz").write_text("precious")
    for to, told in (
        (tmp_path / "old.tar.gz", "nothing is overwritten"),
        (town.inbox, "inside the market"),
        (tmp_path / "backups", "is no folder"),
        (tmp_path / "backups" / "new.tar.gz", "make it first"),
    ):
        with pytest.raises(BackupError, match=told):
            back_up(town, to)
    assert (tmp_path / "old.tar.gz").read_text() == "precious"


def test_a_file_that_moves_on_with_its_rows_during_the_copy_is_in_the_backup_with_them(tmp_path, monkeypatch):
    town, snapshots = june_town(tmp_path / "town"), databases.snapshots
    name = os.fsdecode(b"Z\xe4hler.csv")
    (town.inbox / name).write_text("readings")

    def after_the_service_has_taken_it(town):
        if (town.inbox / name).exists():
            records = town.records()
            records.make_due(start_s(FIRST))
            records.close()
            (town.inbox / "done").mkdir()
            (town.inbox / name).rename(town.inbox / "done" / name)
        return snapshots(town)

    monkeypatch.setattr(databases, "snapshots", after_the_service_has_taken_it)
    monkeypatch.setattr(taking, "LOOK_AGAIN_S", 0)
    (town.path / "records.db.format-0001").write_text("homes that are erased by now")
    again, _ = restored(back_up(town, tmp_path).file, tmp_path / "again", on=OPENS)
    assert [str(each.relative_to(again.inbox)) for each in sorted(again.inbox.rglob("*"))] == [
        "done",
        f"done/{name}",
    ]
    records = again.records()
    assert list(records.due_days()) == [start_s(FIRST)]
    records.close()
    assert not list(again.path.glob("*.format-*"))


def test_old_backups_are_deleted_but_not_another_markets_nor_for_a_damaged_one(tmp_path):
    town, other = june_town(tmp_path / "town"), june_town(tmp_path / "other")
    (folder := tmp_path / "backups").mkdir()
    theirs, first = back_up(other, folder).file, back_up(town, folder).file
    newest = ask("market backup --keep 1", town.path, "--to", folder)["file"]
    assert {str(each) for each in folder.iterdir()} == {str(theirs), newest} != {str(theirs), str(first)}

    (town.keys / "bank" / "client.key").write_text("damaged")
    done = attempt("market backup --keep 1", town.path, "--to", folder)
    assert done.exit_code == 1
    assert "keys/bank/client.key" in done.output
    [damaged] = set(map(str, folder.iterdir())) - {str(theirs), newest}
    assert len(list(folder.iterdir())) == 3
    assert attempt("market verify-backup", damaged).exit_code == 1


@pytest.mark.parametrize("damage", ["empty file", "no folder"])
def test_a_market_whose_ledger_is_damaged_still_gets_a_backup_of_the_rest(tmp_path, damage):
    town = june_town(tmp_path / "town")
    ledger = town.ledger()
    ledger.open_store().close()
    ledger.note_signed()
    if damage == "empty file":
        os.truncate(ledger.data_path / "data.mdb", 0)
    else:
        shutil.rmtree(ledger.data_path)

    done = attempt("market backup", town.path, "--to", file := tmp_path / "backup.tar.gz")
    assert done.exit_code == 1
    assert "restore a backup" in done.output
    assert tar_file.read_manifest(file).facts.homes > 0
    with pytest.raises(BackupDamaged, match="has lost its blocks"):
        verify(file)


def test_a_very_deep_folder_in_a_homes_inbox_stops_no_backup_and_no_morning(tmp_path):
    town = june_town(tmp_path / "town")
    own = town.inbox / "homes" / "ann"
    subprocess.run(["mkdir", "-p", own / ("d/" * 1_200)], check=True)
    try:
        [left_out] = back_up(town, tmp_path).left_out
        assert left_out.endswith("/d: lies too deep")
        with closing(town.records()) as records:
            records.change_household("ann", until=date(2024, 6, 2), wants_erasure=True)
            [note] = map(str, erase_due(town, records, date.max))
        if sys.version_info < (3, 12):
            assert note == f"ann is not erased yet: {own}: has too deep folders; delete it with `rm -r`"
        else:  # newer versions of `rmtree` do not recurse, but may run out of file descriptors
            assert note.startswith("ann is not erased yet" if own.exists() else "ann is erased")
    finally:
        subprocess.run(["rm", "-rf", own], check=True)  # pytest could not


def test_an_entry_of_the_inbox_that_cannot_be_read_prevents_no_backup(tmp_path):
    town = june_town(tmp_path / "town")
    (own := town.inbox / "homes" / "ann").mkdir(parents=True)
    (own / "loop.csv").symlink_to("loop.csv")
    (own / "other").symlink_to(town.keys)
    taken = back_up(town, tmp_path)
    assert taken.file.is_file()
    assert taken.problems == []
    left_out = [name.partition(":")[0] for name in taken.left_out]
    assert left_out == ["readings/homes/ann/loop.csv", "readings/homes/ann/other"]
    (town.keys / "loop.key").symlink_to("loop.key")
    with pytest.raises(OSError, match=r"loop\.key"):
        back_up(town, tmp_path)


def test_no_name_size_or_number_of_a_homes_files_prevents_a_whole_backup(tmp_path, monkeypatch):
    monkeypatch.setattr(file_list, "MAX_HOME_ENTRIES", 20)
    town = june_town(tmp_path / "town")
    for name in ("homes/ann/a\n.db", "homes/ann/" + f"{'x' * 250}/" * 4 + "a", "done/a", "refused/a"):
        (town.inbox / name).parent.mkdir(parents=True, exist_ok=True)
        (town.inbox / name).write_text("no database")
    for name in ("done/a", "refused/a"):
        os.truncate(town.inbox / name, 2**42)
    (town.inbox / "homes/ann/link").symlink_to(town.path / "market.toml")
    (town.inbox / "homes/bob").mkdir()
    for number in range(30):
        (town.inbox / f"homes/bob/{number}").touch()
    taken = back_up(town, tmp_path)
    assert [each.rpartition(": ")[2] for each in taken.left_out] == [
        "is larger than a meter file may be",
        "is a home's link",
        "lies too deep",
        "all beyond its first 20 entries",
        "is larger than a meter file may be",
    ]
    kept = tar_file.read_manifest(taken.file).files
    assert "readings/homes/ann/a%0A.db" in kept
    assert sum("homes/bob/" in each for each in kept) == 20


def test_a_homes_files_and_refused_ones_get_only_so_much_room(tmp_path, monkeypatch):
    monkeypatch.setattr(file_list, "MAX_BYTES", 10)
    town = june_town(tmp_path / "town")
    for folder in ("done", "homes/ann", "homes/bob", "refused"):
        (town.inbox / folder).mkdir(parents=True)
        for name in "ab":
            (town.inbox / folder / name).write_text("6 long")
    left_out = [each.partition(":")[0] for each in back_up(town, tmp_path).left_out]
    assert left_out == ["readings/homes/ann/b", "readings/homes/bob/b", "readings/refused/b"]


def test_a_backup_waits_for_no_upload_and_for_no_homes_file(tmp_path, monkeypatch):
    town, snapshots, turns = june_town(tmp_path / "town"), databases.snapshots, []
    growing = [town.inbox / name for name in ("a.csv.part", "homes/ann/a.csv", "refused/a.csv")]

    def grow():
        for file in growing:
            file.parent.mkdir(parents=True, exist_ok=True)
            file.write_text("row\n" * (len(turns) + 1))

    def while_they_grow(town):
        assert not turns
        turns.append(1)
        grow()
        return snapshots(town)

    grow()
    monkeypatch.setattr(databases, "snapshots", while_they_grow)
    assert back_up(town, tmp_path).problems == []


@pytest.mark.parametrize("name", ["pairing.json", f"{'ab' * 32}.der"])
def test_a_backup_waits_for_no_file_that_a_resident_writes_through_the_portal(tmp_path, monkeypatch, name):
    town, snapshots, turns = june_town(tmp_path / "town"), databases.snapshots, []

    def while_it_is_written(town):
        assert not turns
        turns.append(1)
        (town.keys / "ann" / name).write_text("new")
        return snapshots(town)

    monkeypatch.setattr(databases, "snapshots", while_it_is_written)
    (copy := tmp_path / "copy").mkdir()
    tar_file.unpack(back_up(town, tmp_path).file, copy)
    assert (copy / "keys/ann" / name).read_text() == "new"


def test_no_backup_is_written_whose_manifest_could_not_be_read(tmp_path, monkeypatch):
    monkeypatch.setattr(tar_file, "MAX_MANIFEST_BYTES", 100)
    with pytest.raises(BackupError, match="too many files"):
        back_up(june_town(tmp_path / "town"), tmp_path)
    assert not list(tmp_path.glob("*.tar.gz*"))


@pytest.mark.parametrize("is_in_backup", [True, False])
def test_a_credit_whose_bank_file_the_lost_machine_may_have_written_waits(tmp_path, is_in_backup):
    town = june_town(tmp_path / "town")
    with closing(town.records()) as records:
        before, customers = back_up(town, tmp_path).file, customers_of(town, records)
        DocumentService(town, records, OPENS).charge("bob", "Goodwill", -10_000, write=True)
    again, _ = restored(back_up(town, tmp_path).file if is_in_backup else before, tmp_path / "new", on=OPENS)
    resumed = resume(again, 1, copy=None if is_in_backup else town.invoices)
    plan = preview(again.invoices, today=OPENS, customers=customers)
    assert plan.ready == []
    assert [each.faults for each in plan.held] == [[IN_DOUBT]]
    assert resumed.held == range(1, 2)
    release(again.invoices, {1})
    assert len(preview(again.invoices, today=OPENS, customers=customers).ready) == 1
