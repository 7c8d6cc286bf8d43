"""A home whose registration the ledger refuses holds up no other."""

from datetime import timedelta

import pytest

from chaincode.accounts.records import Account, Amount, Party
from chaincode.governance.messages import CastVote, Propose, SetIssuingLimit
from chaincode.registry.records import ClientId
from identity.certificates import Authority
from market.grid.operator import open_account, pay_in
from market.households.household import Household
from market.office.homes.moves import Move, move
from market.service.duties.opening import prepare
from market.service.health.checks import town_checks
from market.storage.folder import Town
from market.storage.refusals import ChangeRefused
from tests.market.grid.support import grid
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


def left_out(town):
    return "".join(each.sentence for each in town_checks(town) if each.key == "market.refused_homes")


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

        assert all(each in left_out(town) for each in names)
        for name in names:
            market.records.change_household(name, until=OPENS - timedelta(days=1))
        await prepare(market)
        assert not left_out(town)


async def test_a_new_home_whose_account_a_program_has_funded_is_registered(tmp_path):
    town = make_town(tmp_path / "town")
    async with opened(town) as market:
        await open_account(market.member("registrar"), "town.east")
        await pay_in(market.member("bank"), Amount(party_id="town.east", amount_nano=300, reference="a"))
        town.add_homes([Household(home="east", meter="AT9")], now_s=start_s(OPENS))
        await prepare(market)
        assert "east" in market.on_ledger


async def test_a_home_whose_certificate_is_revoked_comes_back_and_is_billed(tmp_path):
    town, later = make_town(tmp_path / "town"), FIRST + timedelta(days=3)
    async with opened(town) as market:
        stolen = ClientId(client_id=town.member("ann").client_id)
        await market.member("registrar").submit("registry:revoke_client", stolen)
        move(town, market.records, Move(home="ann", last_day=FIRST), today=OPENS)
        await morning_after(market, later - timedelta(days=1))
        move(town, market.records, Move(home="ann", stays=True), today=later)
        write_readings(town.inbox / "day.csv", later)
        await morning_after(market, later)
        assert (await bill_of(market, "ann", later)).amount_nano > 0


async def test_a_home_whose_certificate_is_not_valid_yet_is_billed(tmp_path):
    town = make_town(tmp_path / "town")
    async with opened(town) as market:
        town.add_homes([Household(home="cid", meter="AT3")], now_s=start_s(FIRST + timedelta(days=9)))
        write_readings(town.inbox / "day.csv", meters=("AT1", "AT2", "AT3"))
        assert "3 homes billed" in await morning_after(market, FIRST)


async def test_a_new_home_beyond_the_issuing_limit_is_billed_and_gets_its_credit_after_a_vote(
    tmp_path, monkeypatch
):
    monkeypatch.setattr("market.service.duties.registration.HOMES_OWED", 2)
    monkeypatch.setattr("market.office.issuing_limit.HOMES_OWED", 2)
    town = make_town(tmp_path / "town")
    async with opened(town) as market:
        own = Authority.load(town.keys / "ca")
        admin = own.issue_client("admin", role="consortium-admin", not_before_s=start_s(OPENS))

        async def vote(number, limit_nano):
            limit = Propose(
                action=SetIssuingLimit(organisation="town", limit_nano=limit_nano), text="A limit."
            )
            await market.utility.acting_as(admin).submit("governance:propose", limit)
            await market.utility.acting_as(admin).submit(
                "governance:vote", CastVote(number=number, approve=True)
            )

        await vote(1, 0)
        town.add_homes([Household(home="cid", meter="AT3")], now_s=start_s(OPENS))
        write_readings(town.inbox / "day.csv", meters=("AT1", "AT2", "AT3"))
        assert "cid: ISSUING_LIMIT_REACHED" in await morning_after(market, FIRST)
        assert (await bill_of(market, "cid")).amount_nano > 0
        await vote(2, 10**16)
        await morning_after(market, FIRST + timedelta(days=1))
        account = await market.member("cid").evaluate(
            "accounts:statement", Party(party_id="town.cid"), Account
        )
        assert account.credit_limit_nano == 500 * 10**9
