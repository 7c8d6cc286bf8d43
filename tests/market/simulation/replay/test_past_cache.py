"""The cache from which a later start of the demo copies its past."""

import os
import shutil
import socket
import sqlite3
import stat
import time
import tomllib
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from pathlib import Path

import pytest

from market.commands.market import example
from market.holds.folder import HoldFolder
from market.simulation.replay import past_cache
from market.simulation.replay.past_cache import MAX_AGE_S, MAX_ENTRIES, PACKAGES, PastCache
from market.storage.folder import Town
from wattloom import DAY_S

OPTIONS = {"homes": 2, "speed": 60.0}


@pytest.fixture(scope="module")
def town(tmp_path_factory):
    """Return a demo's market with the portal's accounts, in a folder that also has its homes' data."""
    [made] = example.connect([example.open_example(tmp_path_factory.mktemp("demo") / "town", homes=2)])
    example.let_in(made)
    (made.town.path / "inventory/records.db").touch()  # entries of the inventory are empty files
    return made.town


@pytest.fixture(autouse=True)
def folder(tmp_path, monkeypatch):
    """Return the folder of a cache of the test's own, whose key covers two small source files."""
    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path / "cache"))
    monkeypatch.setattr(past_cache, "SOURCES", tmp_path / "sources")
    for name in ("market/portal/templates/tour.html", "chaincode/rules.py"):
        (tmp_path / "sources" / name).parent.mkdir(parents=True)
        (tmp_path / "sources" / name).write_text("first")
    return tmp_path / "cache/wattloom/demo"


def save(town, options=OPTIONS, *, is_untouched=lambda: True):
    PastCache(options).save(town.path.parent, town, is_untouched=is_untouched)


def mode_of(path):
    return stat.S_IMODE(path.stat().st_mode)


def test_a_copy_is_private_and_has_the_market_but_not_the_portals_accounts(town, folder, tmp_path):
    with closing(town.records()) as records:  # the change is still in the write-ahead log
        records.change_household("home0002", connection_kw=17)
        save(town)
    assert PastCache(OPTIONS).load(tmp_path / "copy")
    copy = Town(tmp_path / "copy/town")
    with closing(copy.records()) as records:
        assert records.household("home0002").connection_kw == 17
    assert copy.member("utility").certificate == town.member("utility").certificate
    assert copy.inbox.is_dir()
    assert (tmp_path / "copy/town-homes.csv").exists()
    assert list(copy.path.rglob("accounts.db*")) == []
    assert mode_of(folder) == 0o700
    assert [mode_of(entry) for entry in folder.iterdir()] == [0o600]


@pytest.mark.parametrize("changed", [{"homes": 3}, {"added_later": True}])
def test_other_options_do_not_get_the_past(town, tmp_path, changed):
    save(town)
    assert not PastCache(OPTIONS | changed).load(tmp_path / "copy")


@pytest.mark.parametrize("name", ["market/portal/templates/tour.html", "chaincode/rules.py", "market/new.py"])
def test_changed_sources_do_not_get_the_past(town, tmp_path, name):
    save(town)
    (tmp_path / "sources" / name).write_text("second")
    assert not PastCache(OPTIONS).load(tmp_path / "copy")


def test_the_key_covers_all_packages_of_the_wheel():
    project = tomllib.loads((Path(__file__).parents[4] / "pyproject.toml").read_text())
    assert project["tool"]["setuptools"]["packages"]["find"]["include"] == [f"{name}*" for name in PACKAGES]


def test_an_upgraded_library_ends_a_past_but_bytecode_and_further_libraries_do_not(
    town, tmp_path, monkeypatch
):
    (tmp_path / "site/solver-1.0.dist-info").mkdir(parents=True)
    monkeypatch.syspath_prepend(tmp_path / "site")
    save(town)
    (tmp_path / "site/tests-1.0.dist-info").mkdir()
    (tmp_path / "sources/market/__pycache__").mkdir()
    (tmp_path / "sources/market/__pycache__/units.pyc").touch()
    assert PastCache(OPTIONS).load(tmp_path / "first")
    (tmp_path / "site/solver-1.0.dist-info").rename(tmp_path / "site/solver-1.1.dist-info")
    assert not PastCache(OPTIONS).load(tmp_path / "second")


@pytest.mark.parametrize(
    ("later_s", "is_used"), [(MAX_AGE_S - DAY_S, True), (MAX_AGE_S, False), (-DAY_S, False)]
)
def test_a_past_is_used_only_while_its_certificates_are_valid(town, tmp_path, monkeypatch, later_s, is_used):
    save(town)
    then_s = time.time() + later_s
    monkeypatch.setattr(time, "time", lambda: then_s)
    assert PastCache(OPTIONS).load(tmp_path / "copy") == is_used


def test_a_past_is_not_used_while_the_port_of_its_hold_node_is_taken(town, tmp_path, capsys):
    save(town)
    port = int(HoldFolder(town.path / "node").settings.address.rpartition(":")[2])
    with socket.create_server(("127.0.0.1", port)):
        assert not PastCache(OPTIONS).load(tmp_path / "copy")
    assert f"its port {port} is in use" in capsys.readouterr().err
    assert PastCache(OPTIONS).load(tmp_path / "copy")


@pytest.mark.parametrize("is_cut_off", [True, False])
def test_a_damaged_entry_is_removed_and_leaves_no_part_of_a_copy(town, folder, tmp_path, capsys, is_cut_off):
    save(town)
    [entry] = folder.iterdir()
    content = entry.read_bytes()
    place = content.index(b"town-homes.csv") + 1_000
    entry.write_bytes(content[:place] + (b"" if is_cut_off else bytes(8) + content[place + 8 :]))
    (tmp_path / "scratch").mkdir()
    assert not PastCache(OPTIONS).load(tmp_path / "scratch/copy")
    assert "cannot be copied" in capsys.readouterr().err
    assert list((tmp_path / "scratch").iterdir()) == []
    assert list(folder.iterdir()) == []


def test_nothing_is_saved_after_a_visitor_has_acted_or_the_sources_were_edited(town, folder, tmp_path):
    save(town, is_untouched=lambda: False)
    cache = PastCache(OPTIONS)
    (tmp_path / "sources/chaincode/rules.py").write_text("second")
    cache.save(town.path.parent, town, is_untouched=lambda: True)
    assert list(folder.iterdir()) == []


def test_a_failure_while_saving_is_reported_and_leaves_nothing(town, folder, monkeypatch, capsys):
    def fail(_path):
        raise sqlite3.OperationalError("disk I/O error")

    monkeypatch.setattr(sqlite3, "connect", fail)
    save(town)
    assert "is not cached: disk I/O error" in capsys.readouterr().err
    assert list(folder.iterdir()) == []


def test_demos_that_save_at_once_leave_one_whole_entry(town, folder, tmp_path):
    with ThreadPoolExecutor(3) as demos:
        list(demos.map(save, [town] * 3))
    assert len(list(folder.iterdir())) == 1
    assert PastCache(OPTIONS).load(tmp_path / "copy")


def test_only_the_entries_that_were_used_last_are_kept(town, folder, tmp_path):
    save(town)
    [used] = folder.iterdir()
    unused = [Path(shutil.copy(used, folder / f"{number}.zip")) for number in range(MAX_ENTRIES)]
    (folder / "draft-killed").mkdir()
    (folder / "draft-running").mkdir()
    for number, path in enumerate([used, folder / "draft-killed", *unused]):
        os.utime(path, (number, number))
    assert PastCache(OPTIONS).load(tmp_path / "copy")
    save(town, {"homes": 3})
    assert len(list(folder.glob("*.zip"))) == MAX_ENTRIES
    assert used.exists()
    assert [entry.exists() for entry in unused] == [False, False, True, True]
    assert list(folder.glob("draft-*")) == [folder / "draft-running"]


def test_a_folder_that_is_not_private_or_cannot_be_made_is_not_used(folder, tmp_path, monkeypatch, capsys):
    folder.mkdir(parents=True)
    folder.chmod(0o755)
    assert PastCache.open(OPTIONS) is None
    assert f"run: chmod 700 {folder}" in capsys.readouterr().err

    folder.chmod(0o700)
    monkeypatch.setattr(os, "geteuid", lambda: folder.stat().st_uid + 1)
    assert PastCache.open(OPTIONS) is None
    assert "belongs to another user" in capsys.readouterr().err

    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path / "sources/chaincode/rules.py"))
    assert PastCache.open(OPTIONS) is None
    assert "Not a directory" in capsys.readouterr().err
