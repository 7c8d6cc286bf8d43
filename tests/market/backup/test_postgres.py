"""The real service on the real PostgreSQL is backed up while it runs, and restored on either kind."""

import shutil
import sqlite3
import threading
import time
from contextlib import closing
from datetime import date
from unittest.mock import patch

import psycopg
import pytest
from sqlalchemy.exc import InternalError

from market.backup import databases
from market.backup.migration_copies import delete_old_copies
from market.backup.taking import back_up
from market.households.household import Household
from market.office.changes.log_verification import verify_log
from market.storage.folder import Town
from market.storage.records import Records
from market.users.user_accounts import Accounts, Role
from tests.market.backup.towns import restored
from tests.market.service.duties.invoiced_month import invoices_of
from tests.market.service.town import opened
from tests.releases.shell import ask, attempt, run, serving
from wattloom import DAY_S
from wattloom.databases import DatabaseUnusable
from wattloom.ports import free_address

pytestmark = pytest.mark.long

NAMES = ("records", "views", "accounts")


def dump(file):
    with closing(sqlite3.connect(file)) as database:
        if file.name == "records.db":  # each restore adds its own entry to the log
            database.execute("DELETE FROM change_log WHERE CAST(entry AS TEXT) LIKE '%backup_made%'")
        return sorted(line for line in database.iterdump() if line.startswith("INSERT"))


async def test_every_row_goes_from_sqlite_to_postgresql_and_back(lost, postgres, tmp_path):
    urls = {name: postgres.new_database() for name in NAMES}
    plain, _ = restored(lost.after, tmp_path / "plain", last_invoice=2)
    served, _ = restored(lost.after, tmp_path / "served", last_invoice=2, databases=urls)
    assert (served.records_url, list(served.path.glob("*.db"))) == (urls["records"], [])
    file = back_up(served, tmp_path).file
    back, _ = restored(file, tmp_path / "back", last_invoice=2, sqlite=True)
    for name in NAMES:
        assert dump(back.path / f"{name}.db") == dump(plain.path / f"{name}.db")
        assert len(dump(back.path / f"{name}.db")) > 2
    async with opened(served) as market:
        assert verify_log(market.records, []).entries > 1
        assert await invoices_of(market, date(2024, 7, 5)) == ("no invoices: nothing is new", lost.issued)

    empty = {name: postgres.new_database() for name in NAMES[:2]}
    with pytest.raises(DatabaseUnusable, match=r"is not empty.*--accounts"):
        restored(file, tmp_path / "refused", databases=empty)
    with psycopg.connect(empty["records"]) as connection:
        assert not connection.execute("SELECT FROM pg_tables WHERE schemaname = 'public'").fetchall()
    assert not (tmp_path / "refused").exists()
    other_spelling = f"{empty['records']}?options=-clock_timeout%3D2000"  # a deadlock would end the test
    with pytest.raises(DatabaseUnusable, match="is named twice"):
        restored(file, tmp_path / "refused", databases=empty | {"accounts": other_spelling})


def test_a_migrations_schema_is_dropped_30_days_after_a_backup_has_first_seen_it(lost, postgres, tmp_path):
    url = postgres.new_database()
    town, _ = restored(lost.after, tmp_path / "town", last_invoice=2, databases={"records": url})
    with psycopg.connect(url) as connection:
        connection.execute("CREATE SCHEMA public_format_0019; CREATE SCHEMA other_format_0019")
        connection.execute("CREATE TABLE public_format_0019.households AS TABLE households")

    def copies_after(days):
        delete_old_copies(town, backup_at_s=first_s + days * DAY_S, warn=pytest.fail)
        with psycopg.connect(url) as connection:
            found = connection.execute("SELECT nspname FROM pg_namespace WHERE nspname ~ '_format_'")
            return {name for (name,) in found}

    first_s = back_up(town, tmp_path).facts.made_at_s
    assert copies_after(29) == {"public_format_0019", "other_format_0019"}
    assert copies_after(30) == {"other_format_0019"}


def test_a_running_market_is_backed_up_as_of_one_moment_and_not_restored_beside_itself(postgres, tmp_path):
    run("market init", tmp_path / "town")
    settings = tmp_path / "town" / "market.toml"
    text = settings.read_text().replace("127.0.0.1:7460", free_address())
    text += "\n[databases]\n" + "".join(f'{name} = "{postgres.new_database()}"\n' for name in NAMES)
    settings.write_text(text)
    town, enough = Town(tmp_path / "town"), threading.Event()

    def add_homes():
        with closing(Accounts(town.accounts_url)) as accounts:
            for number in range(40):
                town.add_homes([Household(home=f"home{number}", meter=f"M{number}")], now_s=int(time.time()))
                accounts.invite(Role.HOME, f"home{number}", now_s=0)
                enough.set()

    with serving(f"market serve {town.path}", "duties begin"):
        adding = threading.Thread(target=add_homes)
        adding.start()
        enough.wait()
        file = ask("market backup", town.path, "--to", tmp_path)["file"]
        adding.join()
        assert "its service runs" in attempt("market renew-keys", town.path).output
        refusal = attempt("market restore --take-over --sqlite", file, tmp_path / "new")
        assert "the old market still runs in" in refusal.output
        town.path.rename(tmp_path / "on another machine")
        refusal = attempt("market restore --take-over --sqlite", file, tmp_path / "new")
        assert "the old market still runs at" in refusal.output
    assert ask("market verify-backup --replay", file)["ledger_height"] > 0
    run("market restore --take-over --sqlite --last-invoice 0", file, tmp_path / "new")
    new = Town(tmp_path / "new")
    with closing(new.records()) as records:
        homes = {each.home for each in records.households()}
    invited = {row[0] for row in databases.ask(new.path / "accounts.db", "SELECT home FROM invitations")}
    assert set() < invited <= homes <= {each.name for each in new.keys.iterdir()}


def test_records_on_a_standby_are_not_taken_for_writable(postgres):
    url = postgres.new_database()
    with closing(Records(url)) as records:
        records.require_writable()
    standby = f"{url}?options=-c%20default_transaction_read_only%3Don"
    with closing(Records(standby)) as records, pytest.raises(InternalError, match="read-only"):
        records.require_writable()


def test_a_restore_replaces_only_the_databases_that_its_interrupted_run_has_filled(lost, postgres, tmp_path):
    urls = {name: postgres.new_database() for name in NAMES}
    with (
        patch("market.backup.restoring.note_restore", side_effect=KeyboardInterrupt),
        pytest.raises(KeyboardInterrupt),
    ):
        restored(lost.after, tmp_path / "town", databases=urls)
    with pytest.raises(DatabaseUnusable, match="is not empty"):
        restored(lost.after, tmp_path / "other", databases=urls)
    town, _ = restored(lost.after, tmp_path / "town", databases=urls)
    with closing(town.records()) as records:
        assert len(records.households()) == 2
    shutil.rmtree(town.path)
    with pytest.raises(DatabaseUnusable, match="is not empty"):
        restored(lost.after, tmp_path / "town", databases=urls)


def test_a_server_that_is_gone_is_answered_with_the_options_that_help(lost, tmp_path):
    gone = f"postgresql://wattloom@{free_address()}/records"
    with pytest.raises(DatabaseUnusable, match=r"start its server, or .*--records.*--sqlite"):
        restored(lost.after, tmp_path / "town", databases={"records": gone})
