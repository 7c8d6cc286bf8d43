"""A restore keeps the hold node's surviving database, and never pairs its key with an older one."""

import shutil
import sqlite3
from contextlib import closing

import pytest

from market.backup import restoring, tar_file
from market.backup.encryption import keys_near
from market.backup.taking import back_up
from market.backup.tar_file import BackupError
from market.holds.errors import HoldNodeUnusable
from market.holds.folder import HoldFolder
from market.storage.folder import Town
from market.storage.own_servers import HOLD_NODE, hold_node_path, prepare_hold_node
from tests.market.backup.towns import restored
from tests.market.service.town import make_town
from tests.support.kills import copies_after_each_step, put_back
from wattloom.ports import free_ports

pytestmark = pytest.mark.long


def sign(node, number):
    with closing(sqlite3.connect(node / "hold.db")) as database, database:
        database.execute("INSERT INTO holds VALUES ('p', ?, 1, x'', 1, ?, '', 0, NULL)", (number, 2**40))


def signed(node):
    with closing(sqlite3.connect(node / "hold.db")) as database:
        return [number for (number,) in database.execute("SELECT number FROM holds ORDER BY number")]


@pytest.fixture
def old(tmp_path):
    return make_old(tmp_path)


def make_old(tmp_path):
    """Return a market whose node has signed number 1 before its backup, and number 2 after it."""
    settings = make_town(tmp_path / "old").path / "market.toml"
    text = settings.read_text().replace("private_trades = false", "private_trades = true")
    settings.write_text(text.replace("= 7490", f"= {free_ports(1)[0]}"))
    town = Town(settings.parent)
    node = prepare_hold_node(town)
    node.make_series_key(1, 10**9)
    shutil.copytree(node.path, tmp_path / "stale")
    sign(node.path, 1)
    file = back_up(town, tmp_path).file
    sign(node.path, 2)
    node.make_series_key(2, 10**9)
    return node.path, node.key().spki, file


def test_the_surviving_node_moves_with_its_key_only_once(old, tmp_path):
    node, key, file = old
    town, outcome = restored(file, tmp_path / "new")
    moved = prepare_hold_node(town)
    assert signed(moved.path) == [1, 2]
    assert moved.key().spki == key
    assert moved.series_key(2, 10**9)
    assert any("has moved here" in note for note in outcome.notes)
    assert not list(node.glob("hold.key*"))

    sign(moved.path, 3)
    (tmp_path / "far").mkdir()
    again, _ = restored(file, tmp_path / "far" / "again")
    assert signed(again.path / HOLD_NODE) == [1, 2, 3]
    assert prepare_hold_node(again).key().spki == key
    assert not list(moved.path.glob("hold.key*"))


def test_a_database_whose_key_has_moved_on_is_kept_under_a_new_key(old, tmp_path):
    _, key, file = old
    shutil.rmtree(restored(file, tmp_path / "new")[0].path)  # as before the advice to restore again
    town, outcome = restored(file, tmp_path / "new")
    assert signed(town.path / HOLD_NODE) == [1, 2]
    assert prepare_hold_node(town).key().spki != key
    assert any("has the newest database" in note for note in outcome.notes)


def test_a_renamed_folder_may_be_an_outdated_copy_so_only_its_database_is_taken(old, tmp_path):
    _, key, file = old
    (tmp_path / "old").rename(tmp_path / "old.saved")
    town, _ = restored(file, tmp_path / "old")
    assert signed(town.path / HOLD_NODE) == [1, 2]
    assert prepare_hold_node(town).key().spki != key


def test_a_restore_that_is_killed_after_any_step_can_be_run_again(tmp_path):
    machine = tmp_path / "machine"
    machine.mkdir()
    node, key, file = make_old(machine)
    new = machine / "new"
    with copies_after_each_step(machine, counts=lambda path: ".restoring" not in path.parts) as copies:
        restored(file, new)
    assert len(copies) > 10
    with_new_key = 0
    for copy in copies:
        put_back(copy, machine)
        may_sign = [(node / "hold.key").exists(), (new / "market.toml").exists()]
        assert not all(may_sign)
        if not (new / "market.toml").exists():
            restored(file, new)
        assert signed(new / HOLD_NODE) == [1, 2]
        assert not list(node.glob("hold.key*"))
        with_new_key += prepare_hold_node(Town(new)).key().spki != key
    assert with_new_key == 1, "only between the deletion of the old key and the last rename"


def test_a_lost_node_gets_a_new_key_and_keeps_the_keys_of_its_purses(old, tmp_path):
    node, key, file = old
    series = HoldFolder(node).series_key(1, 10**9).blind_key
    shutil.rmtree(tmp_path / "old")
    town, outcome = restored(file, tmp_path / "new")
    new = prepare_hold_node(town)
    assert new.key().spki != key
    assert new.series_key(1, 10**9).blind_key == series
    assert any("the node has a new key" in note for note in outcome.notes)
    assert any("the utility bears their cost" in note for note in outcome.notes)
    (tmp_path / "by-hand").mkdir()
    tar_file.unpack(file, tmp_path / "by-hand", keys=keys_near(file))
    assert not (tmp_path / "by-hand" / HOLD_NODE / "hold.key").exists()


def test_a_named_folder_is_taken_unless_it_is_older_than_the_backup(old, tmp_path):
    node, key, file = old
    saved = node.rename(tmp_path / "saved")
    with pytest.raises(BackupError, match="older than the backup"):
        restored(file, tmp_path / "new", hold_node=tmp_path / "stale")
    town, _ = restored(file, tmp_path / "new", hold_node=saved)
    assert signed(town.path / HOLD_NODE) == [1, 2]
    assert prepare_hold_node(town).key().spki == key


def test_a_failed_restore_leaves_the_old_node_its_key(old, tmp_path, monkeypatch):
    node, key, file = old

    def fail(*_, **__):
        raise BackupError("the disk is full")

    monkeypatch.setattr(restoring.databases, "load", fail)
    with pytest.raises(BackupError, match="disk is full"):
        restored(file, tmp_path / "new")
    assert HoldFolder(node).key().spki == key


def test_a_lost_database_or_folder_is_not_replaced_under_the_old_key(old, tmp_path):
    node, key, _ = old
    town = Town(tmp_path / "old")
    (node / "hold.db").unlink()
    with pytest.raises(HoldNodeUnusable, match="database is lost"):
        prepare_hold_node(town).database()
    (node / "hold.key").unlink()
    new = prepare_hold_node(town)
    new.database().close()
    assert new.key().spki != key

    shutil.rmtree(node)
    assert hold_node_path(town) == node
    with pytest.raises(HoldNodeUnusable, match="is lost"):
        prepare_hold_node(town)
