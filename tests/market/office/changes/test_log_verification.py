"""The change log shows tampering, and stays valid through erasures, approvals, upgrades and restores."""

import asyncio
import sqlite3
from contextlib import AsyncExitStack, closing

import msgspec
import pytest
from typer.testing import CliRunner

from chaincode.registry.change_logs import LogHead, RecordedLogHead
from market.commands.market.main import app as commands
from market.endpoint import Endpoint
from market.office.changes.log_verification import HeadRecorder, LogTampered, read_heads, verify_log
from market.office.customers import second_person
from market.service.mailing import keep_logging
from market.storage.clock import ReplayClock
from market.storage.ledger import running_ledger
from market.storage.records import Records
from market.storage.records.change_log import (
    ChangeAuthor,
    ChangeSubject,
    ChangeWay,
    FieldChange,
    LoggedChange,
)
from market.storage.records.log_chain import Seal
from network.client import Refused
from tests.market.portal.support import files_with
from tests.market.service.town import FIRST, make_town, opened, start_s
from wattloom.supervision import Supervisor, running

CARL, DORA = (ChangeAuthor(ChangeWay.PORTAL, name) for name in ("carl", "dora"))
IBAN = "AT611904300234573201"
UNSEAL = "".join(f"ALTER TABLE change_log DROP COLUMN {each};" for each in Seal._fields)
UNSEAL += "DROP TABLE appliance_runs; DROP TABLE reading_changes; DROP TABLE late_corrections; "
UNSEAL += "ALTER TABLE journal DROP COLUMN kind; ALTER TABLE journal DROP COLUMN detail; "
UNSEAL += "ALTER TABLE journal DROP COLUMN message; DROP TABLE unread_files; "
UNSEAL += "ALTER TABLE meter_findings DROP COLUMN message; "
UNSEAL += "DROP TABLE file_imports; UPDATE alembic_version SET version_num = '0015'"


def add(records, home="", subject=ChangeSubject.CUSTOMER, at_s=1_000, iban=""):
    fields = (FieldChange("name", "", f"Person of {home}"), FieldChange("amount", "", "5.00"))
    entry = LoggedChange(at_s=at_s, by=CARL, subject=subject, home=home, fields=fields, unapproved_iban=iban)
    with records.transaction() as transaction:
        transaction.log.add([entry])


def head_of(records):
    with records.change_log() as log:
        row = log.last_row()
    return RecordedLogHead(
        head=LogHead(number=row.number, digest=row.seal.digest.hex(), entry_s=1_000), recorded_s=9
    )


def edit(file, script):
    with closing(sqlite3.connect(file)) as database:
        database.executescript(script)


@pytest.fixture
def file(tmp_path):
    return tmp_path / "records.db"


@pytest.fixture
def records(file):
    with closing(Records(f"sqlite:///{file}")) as made:
        add(made, "ann")
        add(made, "bob", iban=IBAN)
        add(made, "ann")
        yield made


REWRITE = "CAST(replace(CAST({0} AS TEXT), 'carl', 'dora') AS BLOB)"


@pytest.mark.parametrize(
    ("script", "found"),
    [
        (f"UPDATE change_log SET entry = {REWRITE.format('entry')} WHERE number = 2", "2 .* been changed"),
        (f"UPDATE change_log SET erased_entry = {REWRITE.format('erased_entry')}", "1 .* been changed"),
        ("UPDATE change_log SET home = 'bob' WHERE number = 1", "1 .* been changed"),
        ("UPDATE change_log SET digest = NULL, entry_digest = NULL", "1 .* been changed"),
        ("UPDATE change_log SET entry = x'00' WHERE number = 3", "3 .* cannot be read"),
        ("DELETE FROM change_log WHERE number = 2", "2 .* is missing"),
        ("DELETE FROM change_log WHERE number = 3", "3 .* not as the ledger has recorded"),
        ("UPDATE change_log SET entry = erased_entry, salt = NULL WHERE number = 3", "no erasure is logged"),
        ("UPDATE change_log SET unapproved_iban = ''", "2 .* no approval is logged"),
    ],
)
def test_an_edit_of_the_database_is_found(records, file, script, found):
    heads = [head_of(records)]
    assert verify_log(records, heads).on_ledger == 3
    edit(file, script)
    with pytest.raises(LogTampered, match=found):
        verify_log(records, heads)


def test_an_upgrade_seals_the_old_entries_and_only_the_ledger_shows_a_log_that_was_sealed_anew(records, file):
    heads = [head_of(records)]
    records.close()
    edit(file, f"UPDATE change_log SET entry = {REWRITE.format('entry')} WHERE number = 1; {UNSEAL}")
    with closing(Records(f"sqlite:///{file}")) as upgraded:
        assert verify_log(upgraded, []).entries == 3
        with pytest.raises(LogTampered, match="not as the ledger"):
            verify_log(upgraded, heads)


def test_an_erasure_and_an_approval_leave_the_chain_and_its_heads_valid(records, tmp_path):
    heads = [head_of(records)]
    second_person.approve(records, [2], DORA)
    records.erase("ann")
    records.erase("ann")
    found = verify_log(records, heads)
    assert (found.entries, found.erased, found.on_ledger) == (5, 2, 3)
    assert (files_with(tmp_path, "Person of ann"), bool(files_with(tmp_path, "Person of bob"))) == ([], True)
    records.erase("bob")
    assert verify_log(records, heads).erased == 4


def test_a_restore_explains_only_the_heads_from_before_it(records, file):
    heads = [head_of(records)]
    edit(file, "DELETE FROM change_log WHERE number > 1")
    add(records, subject=ChangeSubject.RESTORE, at_s=2_000)
    add(records, "ann", at_s=3_000)
    assert verify_log(records, heads).lossy_restores == [2]
    later = head_of(records)
    heads.append(msgspec.structs.replace(later, head=msgspec.structs.replace(later.head, entry_s=3_000)))
    edit(file, "DELETE FROM change_log WHERE number = 3")
    with pytest.raises(LogTampered):
        verify_log(records, heads)


async def test_the_head_goes_on_the_ledger_once_a_day_and_the_command_compares_it(tmp_path, monkeypatch):
    town = make_town(tmp_path / "town")
    clock = ReplayClock(begin_s := start_s(FIRST))
    async with AsyncExitStack() as stack:
        local, records = await stack.enter_async_context(running_ledger(town, clock)), town.records()
        stack.callback(records.close)
        endpoint = Endpoint(local.addresses, local.ca_certificate, local.clock)
        registrar = await stack.enter_async_context(endpoint.client(town.member("registrar")))
        monkeypatch.setattr("market.commands.market.changes.endpoint_of", lambda _: endpoint)

        async def recorded_after(hours):
            await clock.wait_until(now_s := begin_s + 3_600 * hours)
            await HeadRecorder(records, "town").record_if_due(registrar, now_s)  # as after a restart
            return [each.head.number for each in await read_heads(registrar, "town")]

        assert await recorded_after(0) == []
        add(records, "ann")
        assert await recorded_after(0) == [1]
        with pytest.raises(Refused, match="exists already"):
            await registrar.submit("registry:record_log_head", head_of(records).head)
        with pytest.raises(Refused, match="registrar"):
            await registrar.acting_as(town.member("utility")).submit(
                "registry:record_log_head", head_of(records).head
            )
        add(records, "bob")
        assert [await recorded_after(hours) for hours in (2, 25, 50)] == [[1], [1, 2], [1, 2]]

        add(records, "ann")
        verified = await asyncio.to_thread(CliRunner().invoke, commands, ["verify-log", str(town.path)])
        assert verified.exit_code == 0, verified.output
        assert "entries 1 to 2" in verified.output, verified.output
        assert "from 3 on are not on the ledger yet" in verified.output
        await asyncio.to_thread(drop_newest, records, 2)
        refused = await asyncio.to_thread(CliRunner().invoke, commands, ["verify-log", str(town.path)])
        assert refused.exit_code == 1
        assert "entry 2 of the change log" in refused.output


async def test_the_running_service_records_the_head(tmp_path, monkeypatch):
    monkeypatch.setattr("market.service.mailing.CHANGES_S", 0.01)
    async with opened(make_town(tmp_path / "town")) as market:
        add(market.records, "ann")
        async with running(keep_logging(market, Supervisor())):
            while not (heads := await read_heads(market.member("auditor"), "town")):
                await asyncio.sleep(0.01)
        assert verify_log(market.records, heads).on_ledger == 1


def drop_newest(records, number):
    with records._database.writing() as connection:
        connection.exec_driver_sql(f"DELETE FROM change_log WHERE number >= {number}")
