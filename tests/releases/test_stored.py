"""What each release stored opens whole, in another folder than it was made in, and goes on."""

import json
import shutil
import subprocess
from contextlib import closing
from importlib import import_module
from pathlib import Path

import psycopg
import pytest
from alembic.autogenerate import compare_metadata
from alembic.runtime.migration import MigrationContext

from chaincode.api.records import decode
from chaincode.api.versions import NEWEST_RULES
from market.billing.bank.collection import Collection, record_received
from market.billing.bank.items import open_items
from market.holds.wallet import WALLET_FORMAT
from market.service.hosting import SilentHouses
from market.service.market import Market
from market.service.run import run as run_service
from market.smart_meter.store import METER_FORMAT
from market.smart_meter.vouching import WITNESS_FORMAT
from market.storage.clock import ReplayClock
from market.storage.folder import Town
from market.storage.ledger import running_ledger
from network.application.application import Application
from network.cometbft.snapshot_folder import SnapshotFolder
from network.cometbft.snapshots import OfferAnswer, Snapshots
from network.consortium.layout import NetworkFolder
from network.state.history import read_version, steps_back
from network.state.store import Store
from tests.identity.postgres import _programs, running_postgres
from tests.releases import looks
from tests.releases.making import MEASURED_DAYS
from tests.releases.shell import RELEASES, ask, run, unpack
from wattloom.databases import Database
from wattloom.ports import free_address

pytestmark = pytest.mark.parametrize("release", RELEASES)


@pytest.fixture
def opened(release, tmp_path, monkeypatch):
    """Unpack a part, go into its folder, and return what its release saw of it."""

    def open_part(name):
        folder = (unpack(f"{release}/stored.tar.xz", tmp_path, name) / name).rename(tmp_path / "moved")
        monkeypatch.chdir(folder)
        if (addresses := Path("addresses.json")).exists():  # its ports may be taken here
            for address in json.loads(addresses.read_text()).values():
                rewrite(address, free_address())
        return json.loads(Path("seen.json").read_text())

    return open_part


@pytest.fixture(scope="module")
def postgres():
    with running_postgres() as server:
        yield server


def rewrite(old, new):
    for pattern in ("*.yaml", "*.toml", "addresses.json"):
        for file in Path().rglob(pattern):
            file.write_text(file.read_text().replace(f"{old}\n", f"{new}\n").replace(f'{old}"', f'{new}"'))


def restore_dumps(postgres):
    urls = {}
    for name, old in json.loads(Path("urls.json").read_text()).items():
        urls[name] = postgres.new_database()
        dump = "".join(
            line for line in Path(f"{name}.sql").read_text().splitlines(True) if "restrict " not in line
        )
        command = [_programs() / "psql", "-q", "-v", "ON_ERROR_STOP=1", urls[name]]
        subprocess.run(command, input=dump, text=True, check=True, capture_output=True)
        rewrite(old, urls[name])
    return urls


def go_on_with_town(seen):
    assert list(looks.differences(seen, looks.town())) == []
    run("identity renew-tls town/ledger/tls --authority town/ledger/tls")
    run(f"market replay --data data --tariff data/tariff.yaml --homes 3 --days {MEASURED_DAYS} --to town")
    days = ask("market bills town --month 2024-07 --home home0002")
    assert [each["day"] for each in days] == [f"2024-07-0{day}" for day in (1, 2, 3, 4)]
    assert list(looks.differences(seen["bills of a home"], days[:2])) == []
    assert looks.documents(Path("town/invoices")).items() >= seen["documents"].items()
    assert ask("ledger status town/ledger")["rules"] == NEWEST_RULES
    assert ask("ledger verify town/ledger --genesis-hash", seen["ledger"]["verify"]["genesis_hash"])["clean"]


def test_a_town_shows_the_same_bills_and_invoices(opened):
    assert list(looks.differences(opened("town"), looks.town())) == []


@pytest.mark.long
async def test_invoices_that_bill_received_has_settled_are_paid_once_the_service_starts(opened):
    opened("town")
    run("identity renew-tls town/ledger/tls --authority town/ledger/tls")
    town, folder = Town(Path("town")), Path("town/invoices")
    [owed] = (folder / "bank").glob("owed-*.json")
    assert any(each.open_cents for each in open_items(folder))
    with closing(town.records()) as records:
        clock = ReplayClock(now_s := records.last_entry().at_s)
        async with running_ledger(town, clock) as endpoint:
            market = Market(town, records, endpoint, clock, SilentHouses())
            try:
                assert await record_received(market.member("bank"), decode(owed.read_bytes(), Collection))
                await run_service(market, until_s=now_s)
            finally:
                await market.close()
    assert [each.open_cents for each in open_items(folder)] == [0, 0, 0]


@pytest.mark.long
def test_a_town_takes_up_the_newest_rules_bills_its_next_days_and_verifies(opened):
    go_on_with_town(opened("town"))


@pytest.mark.long
def test_a_town_on_postgresql_goes_on(opened, postgres):
    seen = opened("town-postgres")
    restore_dumps(postgres)
    go_on_with_town(seen)


@pytest.mark.long
def test_ledger_identity_service_meter_hold_node_and_wallet_open_and_old_keys_pay(opened):
    assert list(looks.differences(opened("valley"), looks.valley())) == []
    run("ledger upgrade ledger")
    with looks.running_valley() as (_, ledger):
        run(f"submit accounts:transfer --as keys/ben {ledger}", '{"payee": "north.ann", "amount_nano": 1}')
    assert ask("ledger verify ledger")["clean"]


@pytest.mark.long
def test_services_on_postgresql_are_migrated_and_keep_a_copy(opened, postgres):
    seen = opened("valley-postgres")
    urls = restore_dumps(postgres)
    with psycopg.connect(urls["identity"]) as before:
        [(version,)] = before.execute("SELECT * FROM alembic_version")
        certificates = before.execute("SELECT * FROM certificates").fetchall()
    assert list(looks.differences(seen, looks.valley())) == []
    with psycopg.connect(urls["identity"]) as after:
        was_migrated = after.execute("SELECT * FROM alembic_version").fetchall() != [(version,)]
        schema = f"public_format_{version}" if was_migrated else "public"
        assert after.execute(f"SELECT * FROM {schema}.certificates").fetchall() == certificates != []


@pytest.mark.parametrize(
    ("part", "file", "module"),
    [
        ("town", "town/records.db", "market.storage.records"),
        ("town", "town/views.db", "market.read_model.database"),
        ("town", "town/accounts.db", "market.users.database"),
        ("valley", "node/hold.db", "market.holds.database"),
        ("valley", "service/identity.db", "identity.service.database"),
    ],
)
def test_a_stored_database_is_migrated_to_the_columns_that_the_code_uses(opened, part, file, module):
    opened(part)
    tables = import_module(module)
    migrations = Path(tables.__file__).with_name("migrations")
    with closing(Database(f"sqlite:///{file}", migrations=migrations)) as database:
        database.migrate()
        with database.reading() as connection:
            assert compare_metadata(MigrationContext.configure(connection), tables.metadata) == []


def test_stored_files_of_devices_are_migrated_to_the_columns_of_new_ones(opened):
    opened("valley")
    files = {
        "meters/one/meter.db": METER_FORMAT,
        "meters/one/witness.db": WITNESS_FORMAT,
        "wallet/wallet.db": WALLET_FORMAT,
    }
    for file, form in files.items():
        assert looks.columns(form.open(Path(file))) == looks.columns(form.open(Path(f"{file}.new"))) != []


def test_a_new_node_joins_from_a_stored_snapshot(opened, tmp_path):
    opened("network")
    node = NetworkFolder(Path("net")).node("west-1")
    shelf = SnapshotFolder(node.snapshots_path)
    info = shelf.infos()[0]
    with Store(node.state_path, read_only=True) as store, store.snapshot() as view:
        last = read_version(view)
        earlier = [undo.before for _, undo in steps_back(view, last.height, info.height)]
    root = {each.height: each.root for each in (last, *earlier)}[info.height]
    with Store(tmp_path / "state", durable=False) as store:
        application = Application(store)
        snapshots = Snapshots(tmp_path / "snapshots", store, application, genesis_hash=b"", every_blocks=0)
        assert snapshots.offer(info, root) is OfferAnswer.ACCEPT
        for number in range(info.chunks):
            snapshots.apply(number, shelf.chunk(info.height, info.format, number), "peer")
        account = application.prove("accounts", "account/east.ben", height=info.height)
    assert json.loads(account.value)["free_nano"] == 10**9


@pytest.mark.long
def test_a_network_verifies_and_a_node_is_restored_from_its_backup(opened, engine_program):
    assert list(looks.differences(opened("network"), looks.network())) == []
    shutil.rmtree("net/nodes/west-1")
    run("network restore net west-1.backup")
    assert ask("ledger verify net/nodes/west-1")["transactions"] == 1
