from hashlib import sha256

import pytest
from msgspec.structs import replace
from sqlalchemy import update

from chaincode.api.execution import Status
from market.read_model import blocks, indexer
from market.read_model.blocks import BlockTransaction, Reader
from market.read_model.database import explorer_state
from market.read_model.indexer import Indexer
from market.read_model.search import Search
from network import transactions
from network.client import TransactionResult
from network.solo.sequencer import SoloEngine
from tests.market.read_model.town import DAY_S, party

ALL = 10_000


@pytest.fixture
def reader(town):
    with Reader(town.endpoint, town.identities["audit"], patience_s=60) as reader:
        yield reader


def indexed(database, reader):
    Indexer(database).catch_up(reader)
    return Search(database)


def on_ledger(reader, first=1):
    """Return id and place of each transaction, newest first, without the code under test."""
    found = reader.client.blocks(first, to_height=reader.client.describe().height)
    return [(each.tx_id, block.height, place) for block in found for place, each in enumerate(block.results)][
        ::-1
    ]


def places(entries):
    return [(each.tx_id, each.height, each.place) for each in entries if each.place is not None]


@pytest.mark.parametrize("kind", ["sqlite", pytest.param("postgresql", marks=pytest.mark.long)])
def test_every_transaction_is_found_by_id_party_and_day(
    request, kind, town, reader, make_database, monkeypatch
):
    monkeypatch.setattr(indexer, "MAX_BLOCKS", 40)
    database = (
        make_database()
        if kind == "sqlite"
        else make_database(request.getfixturevalue("postgres").new_database())
    )
    search = indexed(database, reader)
    entries = search.entries(most=ALL)
    assert places(entries) == on_ledger(reader)
    assert all(each.caller for each in entries if each.tx_id)
    for each in entries[::7]:
        assert not each.tx_id or search.by_id(each.tx_id[:8]) == search.by_id(each.tx_id) == [each]
    last = next(each for each in entries if each.function == "accounts:transfer")
    assert last.caller == party("bob")
    assert search.by_id(last.tx_id[:8] + "0" * 56) == []
    assert [last in search.entries(most=ALL, party_id=party(name)) for name in ("bob", "ann", "sun")] == [
        True,
        True,
        False,
    ]
    assert any(
        each.place is None for each in search.entries(most=ALL, party_id=party("sun"))
    )  # a timer paid it
    for start_s in (town.day_s - DAY_S, town.day_s, town.end_s, town.end_s + 400 * DAY_S):
        day = range(start_s, start_s + DAY_S)
        assert search.entries(most=ALL, during=day) == [each for each in entries if each.time_s in day]
    assert search.entries(most=3, before=entries[4].position) == entries[5:8]


@pytest.mark.long
def test_a_slower_indexer_writes_nothing_twice(reader, make_database, monkeypatch):
    monkeypatch.setattr(blocks, "MAX_BYTES", 20_000)
    database, ledger = make_database(), reader.client.describe()
    first = reader.blocks(ledger, 1, ledger.height)
    assert len(first) < ledger.height
    search = indexed(database, reader)
    Indexer(database).write(ledger.genesis_hash.hex(), first, after=0)
    assert places(search.entries(most=ALL)) == on_ledger(reader)


def test_the_index_of_a_solo_ledger_that_lost_a_few_blocks_is_built_anew_at_once(reader, make_database):
    database = make_database()
    search = indexed(database, reader)
    with database.writing() as connection:
        connection.execute(update(explorer_state).values(height=explorer_state.c.height + 200))
    Indexer(database).catch_up(reader)
    assert search.indexed().height <= reader.client.describe().height


@pytest.mark.long
@pytest.mark.parametrize("other", [{"ledger": "0"}, {"height": 5, "block_hash": "0"}, {"height": 10**9}])
def test_the_index_of_another_ledger_or_history_is_built_anew(reader, make_database, other):
    database = make_database()
    search = indexed(database, reader)
    with database.writing() as connection:
        connection.execute(update(explorer_state).values(**other))
    Indexer(database).catch_up(reader)
    assert places(search.entries(most=ALL)) == on_ledger(reader)
    assert search.indexed().height <= reader.client.describe().height


@pytest.mark.long
def test_the_index_begins_where_gateways_have_blocks(reader, make_database, monkeypatch):
    stored = SoloEngine.block
    monkeypatch.setattr(
        SoloEngine, "block", lambda engine, height: stored(engine, height) if height >= 23 else None
    )
    search = indexed(make_database(), reader)
    assert search.indexed().first_height == 23
    assert places(search.entries(most=ALL)) == on_ledger(reader, 23)


def test_nobody_is_named_for_what_they_have_not_signed(town):
    ann, bob = town.identities["ann"], town.identities["bob"]
    signed = transactions.sign(
        ann, chain_id="c", function="a:b", arguments=b"", valid_until_s=1, introduce=True
    )
    done = TransactionResult(sha256(signed.body).hexdigest(), Status.OK, b"")
    forged = TransactionResult(done.tx_id, Status.REFUSED, b'{"code":"SIGNATURE_REFUSED","details":{}}')
    assert BlockTransaction(0, signed, done, ()).introduced() == party("ann")
    assert (
        BlockTransaction(0, signed, forged, ()).client_id
        == BlockTransaction(0, signed, forged, ()).introduced()
        == ""
    )
    assert BlockTransaction(0, replace(signed, certificates=bob.chain), done, ()).introduced() == ""
