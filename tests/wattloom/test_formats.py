"""What a later release stored is refused in one sentence and untouched; folders can be moved."""

import resource
import shutil
import sqlite3
import tarfile
from contextlib import closing
from pathlib import Path

import lmdb
import pytest

from identity.service.folder import ServiceFolder
from market.holds.connection_settings import LedgerAccess, read_access
from market.holds.folder import HoldFolder
from market.smart_meter.vouching import WitnessMeter
from tests.releases.shell import RELEASES, attempt, run, unpack
from wattloom.formats import FolderFormat, FormatRefused, NamedFileMissing, SqliteFormat


@pytest.fixture(scope="module")
def unpacked(tmp_path_factory):
    return unpack(
        f"{RELEASES[-1]}/stored.tar.xz", tmp_path_factory.mktemp("stored"), "town", "valley", "network"
    )


@pytest.fixture
def stored(unpacked, tmp_path, monkeypatch):
    monkeypatch.chdir(shutil.copytree(unpacked, tmp_path / "stored"))


def sql(statement):
    def change(path):
        with closing(sqlite3.connect(path)) as db, db:
            db.execute(statement)
        return path

    return change


def newer_store(path):
    with lmdb.open(str(path), max_dbs=32, map_size=1 << 30) as environment:
        table = environment.open_db(b"format")
        with environment.begin(write=True) as transaction:
            transaction.put(b"version", b"99", db=table)
    return path / "data.mdb"


def newer_file(path):
    path.write_text('{"format": 99}')
    return path


def newer_backup(path):
    with tarfile.open(path, "w:gz") as archive:
        archive.add(newer_file(Path("manifest.json")))
    return path


HEADER, ALEMBIC = sql("PRAGMA user_version = 99"), sql("UPDATE alembic_version SET version_num = '99'")
NOWHERE = "--address 127.0.0.1:1"


@pytest.mark.usefixtures("stored")
@pytest.mark.parametrize(
    ("place", "make_newer", "command"),
    [
        ("valley/ledger/data", newer_store, f"ledger serve valley/ledger {NOWHERE}"),
        ("valley/ledger/data", newer_store, "ledger status valley/ledger"),
        ("valley/ledger/FORMAT", newer_file, "ledger verify valley/ledger"),
        ("valley/wallet/wallet.db", HEADER, "purse list valley/wallet"),
        ("valley/wallet/FORMAT", newer_file, "purse list valley/wallet"),
        ("valley/meters/one/meter.db", HEADER, "meter status valley/meters/one --epoch 1"),
        ("valley/service/identity.db", ALEMBIC, f"identity serve valley/service {NOWHERE}"),
        ("valley/service/FORMAT", newer_file, f"identity serve valley/service {NOWHERE}"),
        ("valley/node/hold.db", ALEMBIC, "hold trades valley/node"),
        ("valley/node/FORMAT", newer_file, "hold trades valley/node"),
        ("valley/talks/ann/FORMAT", newer_file, "negotiate list valley/talks/ann"),
        ("town/town/FORMAT", newer_file, "market status town/town"),
        ("town/town/records.db", ALEMBIC, "market homes town/town"),
        ("town/town/views.db", ALEMBIC, "market bills town/town --month 2024-06"),
        ("town/town/accounts.db", ALEMBIC, "market invite town/town home0002"),
        ("network/net/nodes/east-1/FORMAT", newer_file, "ledger verify network/net"),
        ("network/net/nodes/east-1/state", newer_store, "network backup network/net east-1 --out b"),
        ("network/west-1.backup", newer_backup, "network restore network/net network/west-1.backup"),
    ],
)
def test_a_newer_format_is_refused_in_one_sentence_and_stays_as_it_is(place, make_newer, command):
    file = make_newer(Path(place))
    before = file.read_bytes()
    refused = attempt(command)
    assert refused.exit_code == 2, refused.output
    [sentence] = [line for line in refused.output.splitlines() if line.startswith("error")]
    assert "has format 99, and this release of Wattloom knows formats up to " in sentence
    assert file.read_bytes() == before


@pytest.mark.usefixtures("stored")
def test_a_newer_witness_is_refused():
    HEADER(Path("valley/meters/one/witness.db"))
    with pytest.raises(FormatRefused, match="has format 99"):
        WitnessMeter(Path("valley/meters/one"), "00" * 20)


def test_a_migration_that_fails_changes_nothing(tmp_path):
    first = SqliteFormat("CREATE TABLE a (x); INSERT INTO a VALUES (7)")
    first.open(tmp_path / "db").close()
    with pytest.raises(FormatRefused, match=r"is unchanged: .*no such table: b"):
        SqliteFormat("", version=2, steps={1: "DELETE FROM a; DROP TABLE b"}).open(tmp_path / "db")
    with closing(first.open(tmp_path / "db")) as db:
        assert db.execute("SELECT x FROM a").fetchall() == [(7,)]


@pytest.fixture
def made(stored):
    """A wallet, a hold node and an identity service as this release makes them."""
    gateway = "--chain-id valley --gateway 127.0.0.1:1 --gateway-ca valley/ledger/tls/tls-ca.pem"
    run(f"purse init valley/new/wallet {gateway} --as valley/keys/ann")
    run(f"hold init valley/new/node {gateway} --as valley/keys/bank")
    run(
        f"identity init valley/new/service --organisation valley/ca/north {gateway}"
        " --registrar valley/keys/office --manufacturer valley/ca/acme/ca.pem"
    )


def members(folder):
    """Load all that the settings of wallet, hold node and identity service name."""
    service = ServiceFolder(folder / "service")
    service.ledger_roots(service.settings.ledger)
    wallet = read_access(folder / "wallet/wallet.yaml", LedgerAccess).identity(folder / "wallet")
    return [wallet, HoldFolder(folder / "node").member(), service.registrar(service.settings.ledger)]


@pytest.mark.usefixtures("made")
@pytest.mark.parametrize(("moved", "now_in"), [("valley", "far/away/new"), ("valley/new", "far/away")])
def test_folders_are_moved_with_the_keys_that_they_name_or_without(moved, now_in):
    before = [each.client_id for each in members(Path("valley/new"))]
    assert not any(str(Path.cwd()) in each.read_text() for each in Path("valley/new").rglob("*.yaml"))
    Path("far").mkdir()
    Path(moved).rename("far/away")
    assert [each.client_id for each in members(Path(now_in))] == before


@pytest.mark.usefixtures("made")
def test_a_key_that_is_gone_is_named_with_its_setting():
    Path("valley/keys/ann").rename("elsewhere")
    with pytest.raises(NamedFileMissing, match=r"wallet.yaml: member: ../../keys/ann does not exist; write"):
        members(Path("valley/new"))


@pytest.mark.usefixtures("stored")
def test_a_meter_that_was_renamed_without_its_counter_asks_for_it_and_loses_nothing():
    Path("valley/meters/one").rename("valley/meters/two")
    before = Path("valley/meters/two/meter.db").read_bytes()
    assert (
        "rename valley/meters/one.counter too" in attempt("meter status valley/meters/two --epoch 1").output
    )
    assert Path("valley/meters/two/meter.db").read_bytes() == before
    Path("valley/meters/one.counter").rename("valley/meters/two.counter")
    assert "discarded" not in attempt("meter status valley/meters/two --epoch 1").output


@pytest.mark.parametrize("before", [None, 1])
def test_a_full_disk_leaves_the_format_of_a_folder_as_it_was(tmp_path, before):
    if before:
        FolderFormat("invoices", before).write(tmp_path)
    newer, limits = FolderFormat("invoices", 2), resource.getrlimit(resource.RLIMIT_FSIZE)
    resource.setrlimit(resource.RLIMIT_FSIZE, (0, limits[1]))
    try:
        with pytest.raises(OSError, match="too large"):
            newer.write(tmp_path)
    finally:
        resource.setrlimit(resource.RLIMIT_FSIZE, limits)
    assert newer.require(tmp_path).get("format") == before
    newer.write(tmp_path)
    assert newer.require(tmp_path)["format"] == 2
    assert len(list(tmp_path.iterdir())) == 1


def test_two_programs_may_state_a_folders_format_at_once(tmp_path, monkeypatch):
    kind = FolderFormat("invoices")

    def let_the_other_write(_):
        monkeypatch.undo()
        kind.write(tmp_path)

    monkeypatch.setattr("os.fsync", let_the_other_write)
    kind.write(tmp_path)
    assert kind.require(tmp_path)["format"] == 1
    assert [each.name for each in tmp_path.iterdir()] == ["FORMAT"]
