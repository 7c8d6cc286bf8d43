"""The keeper applies each block once, whatever stops it, and builds the same view again while it serves."""

import asyncio
import subprocess
import sys
import zlib
from contextlib import contextmanager
from dataclasses import replace

import pytest

from chaincode.transactive.dropping import KEPT_SETTLED_S
from chaincode.transactive.messages import SessionId, SessionView
from market.read_model import keeper as keepers
from market.read_model.generations import OtherLedger, begin
from market.read_model.keeper import Keeper
from market.read_model.views import Views
from market.studies.day.ledgers import BlockClock
from network.client import Refused
from tests.market.read_model.support import contents
from tests.market.read_model.town import ORGANISATION, SESSION, Town, keeping, party
from tests.network.community import as_pruned_node
from tests.network.later import FIELD, widen_answers, widen_events


async def test_a_view_that_is_built_again_is_the_same(town, kept):
    before, views = contents(kept), Views(kept)
    assert all(before.values())
    async with keeping(town, kept) as keeper:
        building = asyncio.create_task(keeper.rebuild())
        while not building.done():
            assert len(views.homes()) == 3
            await asyncio.sleep(0)
        await building
    assert contents(kept) == before
    assert views.standing().rebuilt_height is None


async def test_unknown_fields_and_events_are_passed_over_but_no_bill_is_computed_without_them(
    town, kept, make_database, monkeypatch
):
    widen_answers(monkeypatch)
    widen_events(monkeypatch)
    database = make_database()
    async with keeping(town, database) as keeper:
        await keeper.reached(town.height)
    found, known, views = contents(database), contents(kept), Views(database)
    assert found | {"bases": []} == known | {"bases": []}
    assert all(FIELD.encode() in zlib.decompress(row.record) for row in found["bases"])  # for the upgrade
    [bill] = views.bills(party("ann"), town.day_s, town.end_s)
    assert views.period(town.day_s) == Views(kept).basis(bill).period
    assert views.basis(bill) is None


@pytest.mark.long
async def test_a_view_that_is_built_after_its_session_was_dropped_has_the_same_bills(make_database, tmp_path):
    town, database = Town(tmp_path / "ledger"), make_database()
    with as_pruned_node(), town.ledger.running() as town.endpoint:
        height = await town.trade(town.endpoint)
        async with town.endpoint.client(town.identities["grid"]) as client, keeping(town, database) as keeper:
            await keeper.reached(height)
            before = contents(database)
            await BlockClock(town.clock, client).wait_until(town.end_s + KEPT_SETTLED_S + 1)
            with pytest.raises(Refused, match="SESSION_DROPPED"):
                await town.ask("plan", "transactive:read_session", SessionId(session_id=SESSION), SessionView)
            await keeper.rebuild()
    after = contents(database)
    assert sum(SESSION in row for row in after["movements"]) == 3
    assert set(before["movements"]) <= set(after["movements"])
    assert [after[name] for name in ("trades", "sessions")] == [before["trades"], before["sessions"]]


@pytest.mark.long
async def test_a_keeper_that_is_killed_goes_on_where_it_was(town, kept, make_database, tmp_path):
    """It is killed while it writes a block."""
    (tmp_path / "ca.pem").write_bytes(town.endpoint.ca_certificate)
    town.identities["grid"].save(tmp_path / "grid")
    url = f"sqlite:///{tmp_path / 'killed.db'}"
    database = make_database(url)
    for writes in (1, 20):
        command = [
            sys.executable,
            "-m",
            "tests.market.read_model.victim",
            url,
            town.endpoint.addresses[0],
            writes,
        ]
        killed = subprocess.run([*map(str, command), str(tmp_path)], check=False)
        assert killed.returncode == -9
        assert 0 < Views(database).standing().height < town.height
    async with keeping(town, database) as keeper:
        await keeper.reached(town.height)
    assert contents(database) == contents(kept)


async def test_two_keepers_of_one_database_apply_each_block_once(
    town, kept, make_database, monkeypatch, tmp_path
):
    monkeypatch.setattr(keepers, "MAX_EVENTS", 1)
    database = make_database(f"sqlite:///{tmp_path / 'shared.db'}")
    async with keeping(town, database) as one, keeping(town, database) as other:
        await one.reached(town.height)
        await other.reached(town.height)
    assert contents(database) == contents(kept)


async def test_a_block_is_reached_only_once_it_is_committed(town, make_database, monkeypatch):
    database, loop, early = make_database(), asyncio.get_running_loop(), []
    writing = database.writing

    async def is_reached():
        asked = asyncio.create_task(keeper.reached(town.height))
        await asyncio.sleep(0)
        return not asked.cancel()

    @contextmanager
    def asked_before_the_commit():
        with writing() as connection:
            yield connection
            early.append(asyncio.run_coroutine_threadsafe(is_reached(), loop).result())

    monkeypatch.setattr(database, "writing", asked_before_the_commit)
    async with keeping(town, database) as keeper:
        await keeper.reached(town.height)
        assert set(early) == {False}


async def test_postgresql_holds_the_same(town, kept, make_database, postgres):
    database = make_database(postgres.new_database())
    async with keeping(town, database) as keeper:
        await keeper.reached(town.height)
        await keeper.rebuild()
    assert contents(database) == contents(kept)
    here, there = Views(database), Views(kept)
    assert here.totals(0, town.end_s) == there.totals(0, town.end_s) != []
    assert here.balance_nano(party("ann")) == there.balance_nano(party("ann"))
    day = range(town.day_s, town.end_s, 900)
    assert here.trades(party("ann"), day) == there.trades(party("ann"), day)


async def test_a_database_of_another_ledger_is_refused(town, make_database):
    database = make_database()
    with database.writing() as connection:
        begin(connection, "ab" * 32)
    async with town.endpoint.client(town.identities["grid"]) as client:
        with pytest.raises(OtherLedger):
            await Keeper(client, database, organisation=ORGANISATION).run()


async def test_an_event_that_cannot_be_decoded_is_reported_and_all_others_are_applied(
    town, kept, make_database, monkeypatch
):
    blocks = keepers.blocks
    negative = b'{"amount_nano":-5,"payee":"a.b","payer":"a.c"}'

    async def with_damage(client, from_height):
        async for block in blocks(client, from_height):
            if block[0].height == town.height:
                block.insert(0, replace(block[0], contract="auction", name="book_cleared", payload=b"{}"))
                block.append(replace(block[0], contract="accounts", name="transferred", payload=negative))
            yield block

    monkeypatch.setattr(keepers, "blocks", with_damage)
    database = make_database()
    reported = []
    async with keeping(town, database) as keeper:
        keeper._on_unreadable = reported.append
        await keeper.reached(town.height)
    assert [event.name for event in reported] == ["book_cleared", "transferred"]
    assert contents(database) == contents(kept)
