"""A home's name that the ledger would refuse is not taken, and holds up no other home."""

import pytest

from chaincode.accounts.records import Account, Party
from market.agents.household import Household
from market.town.folder import Town
from market.town.refusals import ChangeRefused
from tests.market.grid.test_commands import grid
from tests.market.service.town import (
    FIRST,
    OPENS,
    bill_of,
    make_town,
    morning_after,
    opened,
    start_s,
    write_readings,
)

REFUSED = ("5e" * 32, "-ann")


async def test_no_home_is_named_like_a_purse_or_a_grid_operator_with_its_own_folder(tmp_path):
    town = make_town(tmp_path / "town")
    async with opened(town):
        assert (await grid("enrol", town.path, "--to", tmp_path / "west", "--name", "west"))[0] == 0
    for name in (*REFUSED, "west"):
        with pytest.raises(ChangeRefused, match="is taken" if name == "west" else "is no name"):
            town.add_homes([Household(home=name, meter="AT3")], now_s=start_s(OPENS))


async def test_a_stored_home_with_such_a_name_is_left_out_alone_and_named(tmp_path, monkeypatch):
    town, names = make_town(tmp_path / "town"), (*REFUSED, "west")
    async with opened(town) as market:
        west, own = market.utility.acting_as(town.certify_grid_operator("west")), Party(party_id="town.west")
        await west.submit("accounts:open", own)
        with monkeypatch.context() as as_an_earlier_release:
            as_an_earlier_release.setattr(Town, "is_ledger_name", lambda *_: True, raising=False)
            town.add_homes([Household(home=it, meter=f"M{it}") for it in names], now_s=start_s(OPENS))
        write_readings(town.inbox / "day.csv", meters=("AT1", "AT2", *(f"M{it}" for it in names)))
        note = await morning_after(market, FIRST)
        assert all(each in note for each in names)
        assert (await bill_of(market, "ann")).amount_nano > 0
        assert (await west.evaluate("accounts:statement", own, Account)).credit_limit_nano == 0
