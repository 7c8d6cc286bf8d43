"""Monthly parts are stored once, deleted only when no backup uses them, and restored with their backup."""

import os
import shutil
import tarfile
from datetime import UTC, datetime
from pathlib import Path

import pytest

from identity.backups.encryption import is_encrypted
from identity.backups.recovery_code import stored_keys
from market.backup import databases, encryption, file_list, taking, tar_file
from market.backup.taking import back_up
from market.backup.tar_file import BackupDamaged, BackupError
from market.backup.verifying import verify
from market.service import contents
from tests.market.backup.support import decrypted
from tests.market.backup.towns import CODE, restored
from tests.releases.shell import ask, attempt


@pytest.fixture
def town(lost, tmp_path):
    """A market with June's invoices, and with a meter file from each of two earlier months."""
    town, _ = restored(lost.after, tmp_path / "town", last_invoice=2)
    shutil.rmtree(town.inbox / "done")
    for month in (4, 5):
        add_meter_file(town, f"{month}.csv", month)
    return town


@pytest.fixture
def backups(tmp_path):
    (tmp_path / "backups").mkdir()
    return tmp_path / "backups"


def add_meter_file(town, name, month):
    file = town.inbox / "done" / name
    file.parent.mkdir(exist_ok=True)
    file.write_text(f"readings of {name!a}")
    at_s = datetime(2024, month, 15, tzinfo=UTC).timestamp()
    os.utime(file, (at_s, at_s))
    return file


def labels(parts):
    return sorted(part.name.rsplit("-", 2)[0] for part in parts)


def stored(backups):
    return {file.name for file in backups.glob("parts-*/*.tar.gz*")}


def names(*taken):
    return {part.name for each in taken for part in each.parts}


def file_of(taken, label):
    [file] = taken.file.parent.glob(f"parts-*/{label}-*")
    return file


def unpacked(file, folder):
    """Return the invoices and meter files of a backup with their contents; None for a folder."""
    folder.mkdir()
    tar_file.unpack(file, folder)
    paths = (*folder.glob("invoices/**/*"), *folder.glob("readings/**/*"))
    return {str(path.relative_to(folder)): path.read_bytes() if path.is_file() else None for path in paths}


def test_a_backup_in_parts_has_the_same_files_as_a_backup_in_one_file(town, backups, tmp_path):
    (town.invoices / "mail").mkdir(exist_ok=True)
    (town.invoices / "mail" / "invoice-1.json").write_text("{}")
    (town.invoices / "of a later release" / "deeper").mkdir(parents=True)
    (town.invoices / "of a later release" / "deeper" / "note").write_text("kept")
    add_meter_file(town, os.fsdecode(b"Z\xe4hler.csv"), 5)
    whole = back_up(town, tmp_path / "whole.tar.gz")
    parted = back_up(town, backups, monthly_parts=True)
    assert parted.problems == []
    assert parted.facts.last_invoice == 2
    assert unpacked(parted.file, tmp_path / "a") == unpacked(whole.file, tmp_path / "b")


def test_the_main_file_lists_no_invoice_bank_file_or_meter_file(town, backups):
    manifest = tar_file.read_manifest(back_up(town, backups, monthly_parts=True).file)
    of_folders = [name for name in manifest.files if name.startswith(("invoices/", "readings/"))]
    assert [name for name in of_folders if name.count("/") > 1] == []


def test_a_small_market_gets_one_file(town, backups):
    taken = back_up(town, backups)
    assert list(backups.iterdir()) == [taken.file]
    with tarfile.open(fileobj=decrypted(taken.file, CODE)) as packed:
        manifest = packed.extractfile("manifest.json").read()
    assert manifest.startswith(b'{"format":1,')
    assert b'"parts"' not in manifest


def test_a_restored_market_goes_on_with_the_next_invoice_number(town, backups, tmp_path):
    told = ask("market backup --monthly-parts --to", backups, town.path)
    assert told["new_parts"] == told["parts"] == len(stored(backups))
    _, outcome = restored(Path(told["file"]), tmp_path / "new", last_invoice=2)
    assert outcome.invoices.next_number == 3
    assert not [note for note in outcome.notes if "damaged" in note]


def test_only_a_month_whose_files_have_changed_is_stored_again(town, backups):
    back_up(town, backups, monthly_parts=True)
    assert back_up(town, backups, monthly_parts=True).new_parts == []
    add_meter_file(town, "later.csv", 5)
    assert labels(back_up(town, backups, monthly_parts=True).new_parts) == ["readings-2024-05"]


def test_a_change_that_keeps_size_and_time_is_stored(town, backups, tmp_path):
    back_up(town, backups, monthly_parts=True)
    [table] = town.invoices.glob("*/ann-1.csv.gz")
    before = table.stat()
    table.write_bytes(table.read_bytes()[::-1])
    os.utime(table, ns=(before.st_atime_ns, before.st_mtime_ns))
    found = unpacked(back_up(town, backups, monthly_parts=True).file, tmp_path / "copy")
    assert found["invoices/2024-06/ann-1.csv.gz"] == table.read_bytes()


def test_all_months_are_stored_again_for_another_key(town, backups, tmp_path):
    old, new = (encryption.make_key(tmp_path / name) for name in ("old.key", "new.key"))
    back_up(town, backups, monthly_parts=True)
    back_up(town, backups, monthly_parts=True, encrypt_to=[old])
    assert back_up(town, backups, monthly_parts=True, encrypt_to=[old]).new_parts == []
    taken = back_up(town, backups, monthly_parts=True, encrypt_to=[new])
    assert taken.new_parts == taken.parts
    assert all(is_encrypted(next(backups.glob(f"*/{name}"))) for name in names(taken))
    assert verify(taken.file, keys=stored_keys(tmp_path / "new.key")).last_invoice == 2


def test_keep_deletes_only_the_parts_that_no_backup_uses(town, backups, tmp_path):
    public = encryption.make_key(tmp_path / "backup.key")
    taken = []
    for day in range(4):
        add_meter_file(town, f"day-{day}.csv", 5)
        if day == 3:
            renamed = taken[0].file.rename(backups / "before the upgrade")
        keep = 2 if day == 3 else None
        taken.append(back_up(town, backups, monthly_parts=True, encrypt_to=[public], keep=keep))
    assert taken[3].deleted == [taken[1].file]
    assert stored(backups) == names(taken[0], taken[2], taken[3])
    assert verify(renamed, keys=stored_keys(tmp_path / "backup.key")).homes == 2


def test_keep_leaves_another_markets_parts_alone(town, backups):
    other = backups / "parts-00000000" / f"invoices-2024-06-{'0' * 16}-{'0' * 16}.tar.gz"
    other.parent.mkdir()
    other.touch()
    back_up(town, backups, monthly_parts=True, keep=1)
    assert other.exists()


def test_no_part_is_deleted_while_a_kept_backup_has_lost_its_list(town, backups):
    first = back_up(town, backups, monthly_parts=True)
    next(backups.glob("*/used-by-*")).unlink()
    add_meter_file(town, "later.csv", 5)
    second = back_up(town, backups, monthly_parts=True, keep=2)
    assert stored(backups) == names(first, second)
    assert f"no parts are deleted while {first.file}" in second.warnings[-1]


def test_each_missing_or_damaged_part_is_named_before_anything_is_unpacked(town, backups, tmp_path):
    taken = back_up(town, backups, monthly_parts=True)
    missing, damaged = file_of(taken, "readings-2024-04"), file_of(taken, "invoices-2024-06")
    missing.unlink()
    damaged.write_bytes(damaged.read_bytes()[:-1] + b"!")
    (tmp_path / "copy").mkdir()
    with pytest.raises(BackupDamaged) as refusal:
        tar_file.unpack(taken.file, tmp_path / "copy")
    assert f"{missing} is missing" in str(refusal.value)
    assert f"{damaged} is damaged" in str(refusal.value)
    assert list((tmp_path / "copy").iterdir()) == []


def test_a_backup_without_its_folder_and_a_part_alone_are_refused(town, backups, tmp_path):
    taken = back_up(town, backups, monthly_parts=True)
    alone = shutil.copy(taken.file, tmp_path)
    assert "monthly parts" in " ".join(attempt("market verify-backup", alone).output.split())
    with pytest.raises(BackupDamaged, match="it is one monthly part"):
        verify(file_of(taken, "invoices-2024-06"), keys=[CODE])


def test_a_damaged_part_is_not_reused(town, backups):
    damaged = file_of(back_up(town, backups, monthly_parts=True), "invoices-2024-06")
    damaged.write_bytes(b"rotten")
    taken = back_up(town, backups, monthly_parts=True)
    assert damaged.name in taken.warnings[0]
    assert verify(taken.file).last_invoice == 2


@pytest.mark.parametrize("lost_files", ["*/ann-1.csv.gz", "*/ann-1.*", "issued/1.json"])
def test_each_backup_reports_an_invoice_that_is_damaged_after_its_month_was_stored(town, backups, lost_files):
    assert back_up(town, backups, monthly_parts=True).problems == []
    for file in list(town.invoices.glob(lost_files)):
        file.unlink()
    assert back_up(town, backups, monthly_parts=True).problems != []
    assert back_up(town, backups, monthly_parts=True).problems != []


def test_the_invoices_of_a_sound_part_are_not_read_again(town, backups, monkeypatch):
    back_up(town, backups, monthly_parts=True)
    monkeypatch.setattr(contents, "_pdf_of", lambda *_: pytest.fail("an invoice was read"))
    assert back_up(town, backups, monthly_parts=True).problems == []


def test_a_file_that_arrives_during_the_copy_is_in_the_backup(town, backups, tmp_path, monkeypatch):
    snapshots = databases.snapshots

    def after_an_import(town):
        if not (town.inbox / "done" / "late.csv").exists():
            add_meter_file(town, "late.csv", 5)
        return snapshots(town)

    monkeypatch.setattr(databases, "snapshots", after_an_import)
    monkeypatch.setattr(taking, "LOOK_AGAIN_S", 0)
    monkeypatch.setattr(taking, "TIMEOUT_S", 0)  # the first copy of a large market takes longer than this
    taken = back_up(town, backups, monthly_parts=True)
    assert "readings/done/late.csv" in unpacked(taken.file, tmp_path / "copy")
    assert stored(backups) == names(taken)


def test_a_backup_that_fails_leaves_no_part(town, backups, monkeypatch):
    monkeypatch.setattr(file_list, "is_being_written", lambda _: True)
    monkeypatch.setattr(taking, "TIMEOUT_S", 0)
    with pytest.raises(BackupError, match="did not stop changing"):
        back_up(town, backups, monthly_parts=True)
    assert stored(backups) == set()


def test_a_market_that_outgrows_one_file_gets_parts_and_is_told_to_copy_them(town, backups, monkeypatch):
    monkeypatch.setattr(tar_file, "MAX_MANIFEST_BYTES", 2**14)
    assert back_up(town, backups).parts == []
    for month in range(1, 13):
        for number in range(15):
            add_meter_file(town, f"{month}-{number}.csv", month)
    done = attempt("market backup --keep 1 --to", backups, town.path)
    [parts] = backups.glob("parts-*")
    assert f"always copy the folder {parts}" in done.stderr
    assert verify(*backups.glob("*.age")).last_invoice == 2


@pytest.mark.parametrize("loss", ["part", "folder"])
def test_each_backup_names_a_lost_part_and_keep_counts_no_backup_that_needs_it(town, backups, loss):
    whole = back_up(town, backups)
    broken = back_up(town, backups, monthly_parts=True)
    lost = file_of(broken, "readings-2024-04")
    if loss == "part":
        lost.unlink()
    else:
        shutil.rmtree(lost := lost.parent)
    for keep in (2, None):
        [warning, *_] = back_up(town, backups, monthly_parts=True, keep=keep).warnings
        assert warning.startswith(f"{lost}: ")
        assert broken.file.name in warning
        assert whole.file.exists()
    assert back_up(town, backups, monthly_parts=True, keep=2).deleted[-2:] == [broken.file, whole.file]


def test_keep_counts_no_backup_whose_older_part_is_damaged(town, backups):
    whole = back_up(town, backups)
    broken = back_up(town, backups, monthly_parts=True)
    file_of(broken, "readings-2024-05").write_bytes(b"rotten")
    add_meter_file(town, "later.csv", 5)
    taken = back_up(town, backups, monthly_parts=True, keep=2)
    assert whole.file.exists()
    assert taken.warnings[0].endswith(f"not whole: {broken.file.name}")


def test_a_part_that_was_packed_while_its_folder_was_away_is_not_used(town, backups, tmp_path, monkeypatch):
    """A folder can lie on a disk that is gone for a moment. Its files then keep their sizes and times."""
    bring_up_to_date, done, interrupted = file_list.bring_up_to_date, town.inbox / "done", []

    def without_the_folder_once(root, copy, listed, copied):
        if interrupted or "readings/done/4.csv" not in listed:
            return bring_up_to_date(root, copy, listed, copied)
        interrupted.append(done.rename(tmp_path / "away"))
        bring_up_to_date(root, copy, listed, copied)
        return interrupted[0].rename(done)

    monkeypatch.setattr(file_list, "bring_up_to_date", without_the_folder_once)
    monkeypatch.setattr(taking, "LOOK_AGAIN_S", 0)
    taken = back_up(town, backups, monthly_parts=True)
    assert interrupted
    assert "readings/done/4.csv" in unpacked(taken.file, tmp_path / "copy")
    assert stored(backups) == names(taken)
