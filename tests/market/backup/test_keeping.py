"""A good backup always remains, and no readable copy does."""

import os
import subprocess
import sys
import time

import pytest

from market.backup import taking, tar_file
from market.backup.taking import back_up
from market.backup.tar_file import BackupError
from market.storage.folder import Town
from market.storage.settings import read_settings
from tests.market.backup.support import decrypted
from tests.market.backup.towns import CODE, june_town, restored
from tests.market.service.town import OPENS
from wattloom import DAY_S
from wattloom.file_locks import lock_file


@pytest.fixture
def town(tmp_path):
    return june_town(tmp_path / "town")


@pytest.fixture
def backups(tmp_path):
    (tmp_path / "backups").mkdir()
    return tmp_path / "backups"


def as_of_0_10(file):
    """Replace a backup with an unencrypted one, under the name that release 0.10.0 gave it."""
    plain = file.with_name(f"{file.name.rpartition('-')[0]}.tar.gz")
    plain.write_bytes(decrypted(file, CODE).read())
    file.unlink()
    return plain


def test_old_backups_are_deleted_under_the_lock(town, backups, monkeypatch):
    def prune(*_, **__):
        with pytest.raises(BlockingIOError):
            lock_file(town.path / "backup.lock")
        return ["deleted"]

    monkeypatch.setattr(taking, "prune", prune)
    assert back_up(town, backups, keep=1).deleted == ["deleted"]


def test_nothing_is_deleted_if_the_new_backup_has_gone(town, backups, monkeypatch):
    earlier = back_up(town, backups).file
    monkeypatch.setattr(taking, "note_backup", lambda *_, **__: max(backups.iterdir()).unlink())
    back_up(town, backups, keep=1)
    assert list(backups.iterdir()) == [earlier]


@pytest.mark.parametrize("is_encrypted", [True, False])
@pytest.mark.parametrize("damage", [lambda data: data[:-1], lambda data: data[:-99] + bytes(99)])
def test_keep_counts_no_damaged_backup(town, backups, is_encrypted, damage):
    made = [back_up(town, backups).file for _ in range(3)]
    oldest, whole, broken = made if is_encrypted else map(as_of_0_10, made)
    broken.write_bytes(damage(broken.read_bytes()))
    taken = back_up(town, backups, keep=2)
    assert taken.deleted == [oldest]
    assert whole.exists()
    assert taken.warnings == [
        f"--keep does not count these backups, because they are not whole: {broken.name}"
    ]


def test_a_backup_that_no_key_opens_is_neither_counted_nor_deleted(town, backups):
    good, doubtful = [back_up(town, backups).file for _ in range(2)]
    data = bytearray(doubtful.read_bytes())
    place = data.index(b"-> X25519 ") + 20
    data[place] = ord("B" if data[place] == ord("A") else "A")
    doubtful.write_bytes(data)
    third = back_up(town, backups, keep=2)
    assert third.deleted == []
    assert doubtful.name in third.warnings[0]
    assert back_up(town, backups, keep=1).deleted == [third.file, good]

    (town.keys / "backup.key").unlink()  # only the printout is left
    assert back_up(town, backups, keep=1).deleted == []


def test_a_backup_that_cannot_be_read_back_replaces_none(town, backups, monkeypatch):
    earlier, pack = back_up(town, backups).file, tar_file.pack

    def onto_a_bad_disk(folder, manifest, out, **more):
        pack(folder, manifest, out, **more)
        os.truncate(out, 1_000)

    monkeypatch.setattr(tar_file, "pack", onto_a_bad_disk)
    with pytest.raises(BackupError, match="check its disk"):
        back_up(town, backups, keep=1)
    assert list(backups.iterdir()) == [earlier]


KILLED = """
import os, pathlib, sys
from market.backup.taking import back_up
from market.storage.folder import Town
town, backups = map(pathlib.Path, sys.argv[1:])
def kill_with_a_copy(step):
    if step == "the copy is packed" and list(town.glob("backup.new/**/ca.key")):
        os.kill(os.getpid(), 9)
back_up(Town(town), backups, tell=kill_with_a_copy)
"""


def test_a_killed_backup_leaves_no_readable_copy(town, backups):
    assert subprocess.run([sys.executable, "-c", KILLED, town.path, backups]).returncode == -9
    while list((town.path / "backup.new").iterdir()):
        time.sleep(0.05)
    assert [each for each in backups.rglob("*") if each.is_file()] == []


def test_the_next_backup_deletes_the_copy_that_a_power_cut_has_left(town, backups):
    (town.path / "backup.new" / "town").mkdir(parents=True)
    back_up(town, backups)
    assert not (town.path / "backup.new").exists()


def test_a_migrations_copy_is_deleted_after_30_days_by_a_backup_without_faults(town, backups):
    def copy(name, days):
        file = town.path / name
        file.parent.mkdir(parents=True, exist_ok=True)
        file.touch()
        at_s = time.time() - days * DAY_S
        os.utime(file, (at_s, at_s))
        return file

    old = [copy(name, 31) for name in ("records.db.format-0019", "private/ann/wallet/wallet.db.format-0")]
    kept = [
        copy("views.db.format-0007", 29),
        copy("readings/done/a.db.format-1", 31),
        copy("my.format-1", 31),
    ]
    key = (town.keys / "bank/client.key").rename(backups / "away")
    assert back_up(town, backups).problems
    assert all(file.exists() for file in old)
    key.rename(town.keys / "bank/client.key")
    assert back_up(town, backups).problems == []
    assert [file for file in (*old, *kept) if file.exists()] == kept


@pytest.mark.parametrize("encoding", ["utf-16", "utf-8-sig"])
def test_settings_are_restored_in_any_encoding_and_layout_with_their_comments(
    town, backups, tmp_path, encoding
):
    file = town.path / "market.toml"
    text = f'databases = {{views = "sqlite:///{tmp_path}/views.db"}}\n' + file.read_text()
    file.write_bytes(text.replace("\n", "\r\n").encode(encoding))
    again, _ = restored(back_up(Town(town.path), backups).file, tmp_path / "new", on=OPENS)
    assert again.settings == town.settings != read_settings(file)
    comments = [line for line in text.splitlines() if line.startswith("#")]
    assert [
        line for line in (again.path / "market.toml").read_text().splitlines() if line[:1] == "#"
    ] == comments
