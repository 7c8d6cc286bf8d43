from pathlib import Path

import asset_transfer
import pytest
from asset_transfer import Asset, AssetId, Exists, NewAsset, PageAsked, Transfer, assets

from chaincode.api import AlreadyExists, Forbidden, NotFound, Page
from chaincode.lint.linter import lint
from chaincode.testing import MemoryLedger, caller

ANN = caller("riverside.ann", "trader")
BOB = caller("hills.bob", "trader")
CAR = NewAsset(asset_id="car", color="red", size=5, appraised_nano=300_000_000_000)


@pytest.fixture
def ledger():
    """Return a ledger on which Ann has a red car."""
    ledger = MemoryLedger([assets], trial=True)
    ledger.submit(ANN, "assets:create_asset", CAR)
    return ledger


def read(ledger, asset_id="car"):
    return ledger.evaluate(BOB, "assets:read_asset", AssetId(asset_id=asset_id), Asset)


def test_an_asset_belongs_to_who_created_it(ledger):
    assert read(ledger).owner == "riverside.ann"
    with pytest.raises(AlreadyExists):
        ledger.submit(BOB, "assets:create_asset", CAR)


def test_only_the_owner_changes_an_asset(ledger):
    blue = NewAsset(asset_id="car", color="blue", size=5, appraised_nano=0)
    for function, argument in (
        ("update_asset", blue),
        ("delete_asset", AssetId(asset_id="car")),
        ("transfer_asset", Transfer(asset_id="car", new_owner="hills.bob")),
    ):
        with pytest.raises(Forbidden):
            ledger.submit(BOB, f"assets:{function}", argument)
    ledger.submit(ANN, "assets:update_asset", blue)
    assert (read(ledger).color, read(ledger).owner) == ("blue", "riverside.ann")


def test_a_transferred_asset_is_the_new_owners_to_delete(ledger):
    ledger.submit(ANN, "assets:transfer_asset", Transfer(asset_id="car", new_owner="hills.bob"))
    ledger.submit(BOB, "assets:delete_asset", AssetId(asset_id="car"))
    with pytest.raises(NotFound):
        read(ledger)
    assert not ledger.evaluate(ANN, "assets:asset_exists", AssetId(asset_id="car"), Exists).exists
    assert [event.name for event in ledger.events] == ["create_asset", "transfer_asset", "delete_asset"]


def test_assets_are_listed_by_id_in_pages(ledger):
    ledger.submit(BOB, "assets:create_asset", NewAsset(asset_id="boat", color="w", size=9, appraised_nano=1))
    first = ledger.evaluate(ANN, "assets:get_all_assets", PageAsked(limit=1), Page[Asset])
    rest = ledger.evaluate(ANN, "assets:get_all_assets", PageAsked(bookmark=first.bookmark), Page[Asset])
    assert [asset.asset_id for asset in (*first.items, *rest.items)] == ["boat", "car"]


def test_only_traders_call_the_contract(ledger):
    with pytest.raises(Forbidden):
        ledger.evaluate(caller("hills.eve", "auditor"), "assets:read_asset", AssetId(asset_id="car"), Asset)


def test_the_linter_finds_nothing_that_could_make_validators_disagree():
    assert lint([Path(asset_transfer.__file__)]) == []
