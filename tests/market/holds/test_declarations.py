import time
from contextlib import closing

import pytest
from alembic import command
from msgspec.structs import asdict, replace

from chaincode.api import ChaincodeError
from chaincode.escrow.records import Commitment, Paid
from chaincode.escrow.statements import commitment_id, purpose_of, purse_id
from market.holds import database as tables
from market.holds.database import DeclaredTrades, HoldDatabase
from market.holds.declarations import TradeSide, declare, verify_declaration
from market.holds.errors import DeclarationRefused
from tests.chaincode.escrow.world import key
from tests.market.holds.town import CHAIN, authority, deal, member

ANN, BOB = member("north.ann", "home"), member("south.bob", "home")
SOLD = deal(purse_id("south", key("shop").spki, term=1))
COMMITMENT = Commitment(
    purse=purse_id("north", key("payer").spki, term=1),
    term=1,
    number=1,
    amount_nano=SOLD.price_nano,
    expires_at_s=int(time.time()),
    purpose=purpose_of(SOLD),
)
PAID = Paid(
    commitment_id=commitment_id(CHAIN, COMMITMENT),
    purse=COMMITMENT.purse,
    payee=SOLD.payee,
    energy_wh=900,
    amount_nano=1,
)


def verified(said, paid=PAID, organisation="north"):
    return verify_declaration(CHAIN, said, paid, authority=authority(organisation).certificate)


def test_each_side_declares_the_energy_that_was_paid_to_its_own_organisation():
    bought = declare(ANN, key("payer"), TradeSide.BOUGHT, COMMITMENT, SOLD, chain_id=CHAIN)
    sold = declare(BOB, key("shop"), TradeSide.SOLD, COMMITMENT, SOLD, chain_id=CHAIN)
    assert (verified(bought).party_id, verified(bought).energy_wh) == ("north.ann", 900)
    trade = verified(sold, organisation="south")
    assert (trade.party_id, trade.energy_wh) == ("south.bob", -900)
    with pytest.raises(DeclarationRefused, match="own organisation"):
        verified(bought, organisation="south")


@pytest.mark.parametrize(("payers", "payees"), [(1, 2), (5, 3)])
def test_a_seller_declares_what_a_purse_of_another_term_has_paid(payers, payees):
    sold = deal(purse_id("south", key("shop").spki, term=payees))
    commitment = replace(COMMITMENT, term=payers, purpose=purpose_of(sold))
    paid = replace(PAID, commitment_id=commitment_id(CHAIN, commitment))
    own, stolen = (
        declare(BOB, key(each), TradeSide.SOLD, commitment, sold, chain_id=CHAIN)
        for each in ("shop", "thief")
    )
    assert verified(own, paid, "south").energy_wh == -900
    with pytest.raises(ChaincodeError, match="not the purse's"):
        verified(stolen, paid, "south")


def test_nobody_declares_a_trade_of_others_or_in_anothers_name():
    said = declare(ANN, key("payer"), TradeSide.BOUGHT, COMMITMENT, SOLD, chain_id=CHAIN)
    cat = member("north.cat", "home")
    for forged in (
        declare(ANN, key("thief"), TradeSide.BOUGHT, COMMITMENT, SOLD, chain_id=CHAIN),
        replace(said, chain=list(cat.chain[:-1])),
        replace(said, side=TradeSide.SOLD),
        replace(said, deal=replace(SOLD, ends_at_s=SOLD.ends_at_s + 900)),
    ):
        with pytest.raises((DeclarationRefused, ChaincodeError)):
            verified(forged)
    with pytest.raises(DeclarationRefused, match="belong together"):
        verified(said, replace(PAID, commitment_id="00" * 32))


def test_a_trade_is_declared_by_one_home(tmp_path):
    database = HoldDatabase(f"sqlite:///{tmp_path / 'hold.db'}")
    database.migrate()
    trades = DeclaredTrades(database)
    trade = verified(declare(ANN, key("payer"), TradeSide.BOUGHT, COMMITMENT, SOLD, chain_id=CHAIN))
    trades.add(trade)
    trades.add(trade)
    with pytest.raises(DeclarationRefused):
        trades.add(replace(trade, party_id="north.cat"))
    assert trades.sold_by(trade.purse) == set()


def test_a_bill_leaves_out_what_both_sides_have_declared(tmp_path):
    """Who buys from a purse of its own and hides the sale pays for its energy as usual."""
    database = HoldDatabase(f"sqlite:///{tmp_path / 'hold.db'}")
    database.migrate()
    trades = DeclaredTrades(database)
    bought = verified(declare(ANN, key("payer"), TradeSide.BOUGHT, COMMITMENT, SOLD, chain_id=CHAIN))
    sold = replace(bought, party_id="north.bob", purse="north.shop", energy_wh=-bought.energy_wh)
    trades.add(bought)
    assert trades.list_complete() == []
    trades.add(sold)
    assert trades.list_complete() == [bought, sold]


def test_a_market_reads_the_trades_of_a_node_that_still_runs_release_0_2_0(tmp_path):
    bought = verified(declare(ANN, key("payer"), TradeSide.BOUGHT, COMMITMENT, SOLD, chain_id=CHAIN))
    sold = replace(bought, party_id="north.bob", purse="north.shop", energy_wh=-bought.energy_wh)
    with closing(HoldDatabase(f"sqlite:///{tmp_path / 'hold.db'}")) as database:
        with database.writing() as connection:
            command.upgrade(database.alembic_config(connection), "0003")
            connection.execute(
                tables.trades.insert(), [asdict(each) | {"agreed": False} for each in (bought, sold)]
            )
        trades = DeclaredTrades(database)
        assert trades.list_complete() == [bought, sold]
        assert (trades.list_of("north.bob"), trades.unpaid([sold.commitment_id])) == ([(sold, True)], [])
        assert database.require_known() == "0003"
