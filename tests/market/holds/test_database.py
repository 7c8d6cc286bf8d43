import pytest
from alembic.autogenerate import compare_metadata
from alembic.migration import MigrationContext
from msgspec.structs import replace

from chaincode.escrow.records import HoldNode, Purse, PurseView, Term
from chaincode.escrow.statements import commitment_id
from identity.digests import leaf_hash
from identity.transparency_log import verify_inclusion
from market.holds.database import DeclaredTrades, HoldDatabase, SqlBooks, metadata
from market.holds.declarations import PrivateTrade, TradeSide
from market.holds.errors import NotRecorded
from market.holds.roots import HoldTree
from market.holds.rule import Conflict, Holder, Lacking
from tests.chaincode.escrow import world
from tests.chaincode.escrow.world import CHAIN, ORGANISATIONS, committed, held, key

TERM = Term(
    number=1,
    starts_at_s=0,
    ends_at_s=1_000,
    nodes=[
        HoldNode(organisation=name, public_key=key(f"node {name}").spki, address="localhost:7490")
        for name in ORGANISATIONS
    ],
)
VIEW = PurseView(purse=Purse(purse=world.purse("payer"), term=1), balance_nano=100, block_time_s=0)
DEAL = world.deal("south.bob", at_s=500)
FIRST, SECOND, THIRD = (
    held("payer", committed("payer", DEAL, 10, number=number, until_s=900)) for number in (1, 2, 3)
)


@pytest.fixture(params=["sqlite", "postgresql"])
def database(request, tmp_path):
    if request.param == "sqlite":
        url = f"sqlite:///{tmp_path / 'hold.db'}"
    else:
        url = request.getfixturevalue("postgres").new_database()
    database = HoldDatabase(url)
    database.migrate()
    yield database
    database.close()


def hold(database, wanted, before=()):
    """Ask a node that knows only what is in its database."""
    holder = Holder(CHAIN, SqlBooks(database), key("node east").sign)
    return holder.hold(replace(wanted, votes=[]), before, term=TERM, view=VIEW)


def test_migrating_makes_the_tables_that_the_code_knows(database):
    with database.reading() as connection:
        assert compare_metadata(MigrationContext.configure(connection), metadata) == []


def test_a_node_remembers_what_it_has_signed(database):
    signature = hold(database, FIRST)
    assert signature == FIRST.votes[0].signature == hold(database, FIRST)
    with pytest.raises(Conflict):
        hold(database, held("payer", committed("payer", DEAL, 11, until_s=900)))
    with pytest.raises(Lacking):
        hold(database, SECOND)
    hold(database, SECOND, [FIRST])
    with pytest.raises(Lacking) as lacking:
        hold(database, THIRD)
    assert lacking.value.number == 2
    assert SqlBooks(database).commitments(VIEW.purse.purse) == [FIRST, replace(SECOND, votes=[])]


def test_what_was_committed_in_a_term_that_is_over_is_forgotten(database):
    tree, other = HoldTree(database), HoldTree(database)
    hold(database, THIRD, [FIRST, SECOND])
    old = tree.grow()
    for each in (tree, other):
        each.mark_recorded(old)
    next_term = replace(TERM, number=2)
    commitment = replace(
        committed("payer", DEAL, 10, until_s=900), term=2, purse=world.purse("payer", term=2)
    )
    later = held("payer", commitment)
    Holder(CHAIN, SqlBooks(database), key("node east").sign).learn(later, next_term)
    tree.forget(first_term=2)
    assert SqlBooks(database).commitments(VIEW.purse.purse) == []
    root = tree.grow()
    assert root.commitments == 1
    for _ in range(2):
        other.mark_recorded(root)
    assert other.prove(commitment)[:2] == (0, 1)


def test_the_recorded_root_covers_what_is_certified(database):
    tree = HoldTree(database)
    hold(database, FIRST)
    assert tree.grow() is None
    hold(database, THIRD, [FIRST, SECOND])
    root = tree.grow()
    assert root.commitments == 2
    with pytest.raises(NotRecorded):
        tree.prove(SECOND.commitment)
    later = HoldTree(database)
    later.mark_recorded(root)
    assert later.grow() is None
    index, size, path = later.prove(SECOND.commitment)
    leaf = leaf_hash(bytes.fromhex(commitment_id(CHAIN, SECOND.commitment)))
    verify_inclusion(leaf, index, size, path, bytes.fromhex(root.root))


def test_trades_with_another_organisation_count_once_both_have_agreed(database):
    trades = DeclaredTrades(database)
    sold = [
        PrivateTrade(
            party_id="north.bob",
            commitment_id=digest * 32,
            purse=f"north.{digest}",
            partner=partner,
            term=1,
            energy_wh=-energy_wh,
            starts_at_s=0,
            ends_at_s=900,
        )
        for digest, partner, energy_wh in (("0a", "south", 1), ("0b", "south", 20), ("0c", "west", 300))
    ]
    for trade in sold:
        trades.add(trade)
    first, second, third = (trade.commitment_id for trade in sold)
    assert trades.trades_with(TradeSide.SOLD, "south", 1, {first, third}) == ({first}, 1)
    trades.agree({first})
    assert trades.trades_with(TradeSide.SOLD, "south", 1, {second}) == ({second}, 21)
    assert trades.trades_with(TradeSide.BOUGHT, "south", 1, {second}) == (set(), 0)
    assert trades.list_complete() == sold[:1]
    assert trades.sold_during_wh(replace(sold[0], ends_at_s=450)) == 10 + 150
