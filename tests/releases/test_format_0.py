"""What release a6a5cb2 stored. `conformance` is the last state of its conformance suite."""

import json
import sqlite3
import subprocess
import sys
from contextlib import closing
from pathlib import Path

import pytest
from alembic.autogenerate import compare_metadata
from alembic.runtime.migration import MigrationContext

from chaincode.accounts.records import Account, Issuer
from chaincode.api.records import decode
from chaincode.metering.records import HomeBill
from chaincode.transactive.records import Bill
from identity.service.database import metadata
from identity.service.folder import ServiceFolder
from market.smart_meter.errors import AlreadyReceipted
from market.smart_meter.store import MeterStore, RollbackCounter
from network.solo.folder import LedgerFolder
from network.solo.sequencer import SteppedEngine
from network.state.store import STATE
from tests.releases.shell import HERE, ask, attempt, run, serving, unpack
from wattloom import DAY_S
from wattloom.file_locks import lock_file
from wattloom.ports import free_address


@pytest.fixture(autouse=True)
def stored(tmp_path, monkeypatch):
    monkeypatch.chdir(unpack("a6a5cb2/format-0.tar.xz", tmp_path) / "valley")


def rows(ledger, prefix):
    with LedgerFolder(Path(ledger)).read_store(oldest_format=0) as store, store.snapshot() as view:
        return {key: value for key, value in view.items(STATE) if key.startswith(prefix)}


@pytest.mark.parametrize("command", ["serve ledger --address 127.0.0.1:1", "verify ledger", "upgrade ledger"])
def test_its_ledger_is_refused_untouched_with_both_formats_and_the_way_on(command):
    before = Path("ledger/data/data.mdb").read_bytes()
    refused = attempt(f"ledger {command}")
    assert refused.exit_code == 2
    assert "has format 0" in refused.output
    assert "format 1: go on in a new folder with `wattloom ledger carry-over ledger NEW" in refused.output
    assert Path("ledger/data/data.mdb").read_bytes() == before


def test_its_blocks_stay_readable():
    status, blocks = ask("ledger status ledger"), ask("ledger blocks ledger")
    assert (status["format"], status["height"]) == (0, len(blocks))
    assert sum(each["transactions"] for each in blocks) == status["transactions"] > 6


@pytest.mark.long
def test_its_ledger_is_carried_over_and_old_keys_pay_and_its_identity_service_goes_on():
    before = Path("ledger/data/data.mdb").read_bytes()
    carried = ask("ledger carry-over ledger new")
    assert [carried[name] for name in ("homes", "meters", "total_nano")] == [1, 1, 7 * 10**9]
    assert Path("ledger/data/data.mdb").read_bytes() == before

    gateway, at, settings = free_address(), free_address(), Path("service/identity.yaml")
    settings.write_text(settings.read_text().replace("127.0.0.1:27811", gateway))
    for server in ("new", "service"):
        run(f"identity renew-tls {server}/tls --authority {server}/tls")
    ledger = f"--ledger {gateway} --ledger-ca ledger/tls/tls-ca.pem"
    with serving(f"ledger serve new --address {gateway}", "serving"):
        run(f"submit accounts:transfer --as keys/ann {ledger}", '{"payee": "north.ben", "amount_nano": 5}')
        ben = ask(f"query accounts:statement --as keys/ben {ledger}", '{"party_id": "north.ben"}')
        with serving(f"identity serve service --address {at}", "serving"):
            issued = ask(f"identity list --as keys/office --service {at} --tls-ca service/tls/tls-ca.pem")
    assert ben["free_nano"] == 2 * 10**9 + 5
    assert len(issued) == 2
    assert ask("ledger verify new --genesis-hash", carried["genesis_hash"])["clean"]


def test_every_balance_and_bill_of_a_busy_ledger_is_carried_over_and_what_is_owed_gets_paid():
    carried = ask("ledger carry-over ../conformance new")
    engine = SteppedEngine(LedgerFolder(Path("new")))
    engine.stop()
    start, engine = rows("new", b""), SteppedEngine(LedgerFolder(Path("new")))
    engine.make_blocks([], time_s=engine.resumed_at_s + 400 * DAY_S)
    engine.stop()

    old = {key: json.loads(value) for key, value in rows("../conformance", b"").items()}
    accounts = {key: each for key, each in old.items() if key.startswith(b"accounts\0account/")}
    for key, each in accounts.items():
        assert decode(start[key], Account).free_nano == each["free_nano"] + each["locked_nano"]
    assert carried["unlocked_nano"] == sum(each["locked_nano"] for each in accounts.values()) > 0
    issuers = [decode(value, Issuer) for value in rows("new", b"accounts\0issuer/").values()]
    assert sum(each.liable_nano for each in issuers) == old[b"accounts\0supply"]["total_nano"]

    kinds = {b"metering\0bill/": HomeBill, b"transactive\0bill/": Bill}
    for prefix, kind in kinds.items():
        amounts = {key: each["amount_nano"] for key, each in old.items() if key.startswith(prefix)}
        assert (
            {key: decode(value, kind).amount_nano for key, value in rows("new", prefix).items()}
            == amounts
            != {}
        )
    assert not any(decode(each, HomeBill).scheduled for each in rows("new", b"metering\0bill/").values())
    for kind in (b"registry\0revocation/", b"registry\0party/", b"registry\0home/", b"existence\0revoked/"):
        assert len(rows("new", kind)) == len(rows("../conformance", kind)) > 0
    assert carried["left_behind"]["orders"] > 0


def test_a_ledger_that_runs_is_damaged_or_is_new_is_not_carried_over():
    with lock_file(Path("ledger/data/writer.lock")):
        assert "is running" in attempt("ledger carry-over ledger new").output
    assert "not empty" in attempt("ledger carry-over ledger keys").output
    run("ledger carry-over ledger today")
    run("ledger upgrade today")
    assert "has format 1: serve it as it is" in attempt("ledger carry-over today new").output
    data = Path("ledger/data/data.mdb")
    data.write_bytes(data.read_bytes().replace(b'"free_nano":2000000000', b'"free_nano":9000000000'))
    assert "is damaged" in attempt("ledger carry-over ledger new").output
    assert not Path("new").exists()


def test_its_identity_database_gets_todays_form_and_gives_up_an_enrolment_that_no_ledger_takes():
    with closing(ServiceFolder(Path("service")).database()) as database, database.reading() as connection:
        assert compare_metadata(MigrationContext.configure(connection), metadata) == []
        outbox = connection.exec_driver_sql(
            "SELECT done_at_s > 0, last_error FROM outbox ORDER BY number"
        ).all()
    assert [(done, "enrol the meter again" in (error or "")) for done, error in outbox] == [
        (1, False),
        (1, True),
    ]
    with closing(sqlite3.connect("service/identity.db.format-0002")) as copy:
        assert copy.execute("SELECT count(*) FROM outbox WHERE done_at_s IS NULL").fetchone() == (1,)


def test_its_meter_keeps_its_keys_and_remembers_which_has_signed():
    assert "3 keys ready" in run("meter status meters/one --epoch 1")
    with closing(
        MeterStore(Path("meters/one/meter.db"), RollbackCounter(Path("meters/one.counter")))
    ) as store:
        assert store.discarded == 0
        with pytest.raises(AlreadyReceipted):
            store.use_key(1, b"subject", 901, "existence", received=range(0))


@pytest.mark.long
@pytest.mark.parametrize(
    ("kind", "file"), [("meter", "meters/one/meter.db"), ("identity", "service/identity.db")]
)
def test_a_migration_that_is_killed_at_any_statement_leaves_the_old_or_the_new(kind, file):
    command = [sys.executable, "-m", "tests.releases.killed", kind, str(Path(file).resolve())]
    done = subprocess.run(command, cwd=HERE.parents[1], capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stderr
    assert set(done.stdout.split()) == {"old", "old-with-copy", "new"}
