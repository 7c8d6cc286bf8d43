"""`wattloom grid` against a town's running ledger, whose clock is life's."""

import json
import sqlite3
import time
from contextlib import closing
from datetime import UTC, datetime

import pytest

from chaincode.accounts.records import Party
from market.households.household import Household
from market.service.duties.grid_services import refresh_baselines
from market.service.duties.opening import prepare
from market.service.hosting import SilentHouses
from market.service.market import Market
from market.storage.clock import LiveClock, ReplayClock
from market.storage.folder import SIMULATED, Town
from market.storage.heartbeat import Heartbeat, file_of, write_note
from market.storage.ledger import running_ledger
from market.storage.records.change_log import ChangeSubject
from market.storage.settings import TEMPLATE
from network.client import Refused
from tests.market.grid.support import grid
from tests.market.service.duties.grid_week import serve, small_town
from tests.market.service.town import opened
from tests.market.simulation.replay.days import TARIFF
from wattloom.ports import free_address


async def test_a_grid_operator_gets_its_key_and_funds_and_announces_from_its_own_folder(tmp_path):
    named = {"organisation": "town", "chain_id": "town", "tariff": "tariff.yaml", "address": free_address()}
    now_s = int(time.time())
    town = Town.create(
        tmp_path / "town", TEMPLATE.substitute(**named, time_zone="+01:00", slot_minutes=60), now_s=now_s
    )
    (town.path / "tariff.yaml").write_text(TARIFF)
    town.add_homes([Household(home="ann", meter="AT1")], now_s=now_s)
    own, utility = ("--town", tmp_path / "grid"), ("--town", town.path)
    day = datetime.fromtimestamp(now_s + 2 * 86_400, UTC).date()
    async with running_ledger(town, LiveClock()) as endpoint:
        market = Market(town, town.records(), endpoint, LiveClock(), SilentHouses())
        await prepare(market)
        assert (await grid("enrol", town.path, "--to", tmp_path / "grid"))[0] == 0
        opening, announcing = (
            "open evening --service demand-response --price 0.50",
            f"announce evening {day}T18:00",
        )
        assert "wattloom grid fund" in (await grid(opening, *own))[1]
        assert "has 1.00 free" in (await grid("fund 1 --reference first", *utility))[1]
        for stolen in ("never used", "used", "never used again"):
            (tmp_path / "grid").rename(tmp_path / stolen)
            assert (await grid("enrol", town.path, "--to", tmp_path / "grid", "--replace"))[0] == 0
            assert "revoked" in (await grid(opening, "--town", tmp_path / stolen))[1]
            assert stolen == "used" or (await grid(opening, *own))[0] == 0
        misspelt = await grid("enrol", town.path, "--to", tmp_path / "other", "--name", "grit", "--replace")
        assert "grit: is no grid operator" in misspelt[1]
        assert (
            "counted before; town.grid-operator has 1.00"
            in (await grid("fund 1 --reference first", *utility))[1]
        )
        assert (
            await grid(opening, *own)
            == await grid(opening, *own)
            == (0, "evening is open: homes of town can opt in")
        )
        assert "other terms" in (await grid(f"{opening} --penalty 0", *own))[1]
        assert "between 500 and 14000 W" in (await grid("opt-in evening --kw 15 --as ann", *utility))[1]
        assert "watts, write 2.5" in (await grid("opt-in evening --kw 2500 --as ann", *utility))[1]
        assert "if you meant 0.50" in (await grid("open dear --service reserve --price 50", *own))[1]
        assert "bob: is no home of this market" in (await grid("group street ann bob", *own))[1]
        limit = f"limit all {day}T17:00 {day}T21:00 --import-kw"
        assert "state the limit again as 9" in (await grid(limit, 9000, *own))[1]
        assert "watts" not in (await grid(limit, 9, *own))[1]
        assert "needs the role grid-operator; sign" in (await grid(limit, 9, "--as", "ann", *utility))[1]
        assert "lower-case letters" in (await grid("fund 1 --reference INV/1", *utility))[1]
        assert "no such folder" in (await grid("status --town", tmp_path / "absent"))[1]
        assert (await grid("close dear", *own))[0] == 0
        assert (await grid("opt-in evening --kw 2.5 --as ann", *utility))[0] == 0
        assert "no recent baselines" in (await grid(announcing, "--minutes", 120, *own))[1]
        await refresh_baselines(market)
        assert "needs 2.50, and 1.00 is free" in (await grid(announcing, "--minutes", 120, *own))[1]
        assert (await grid("announce evening 2020-01-15T18:00 --minutes 60", *own))[1].endswith(
            "too late: the programme gives homes 240 minutes of notice; choose a later start"
        )
        assert "whole slots of 60 minutes" in (await grid(announcing, "--minutes", 20, *own))[1]
        await grid("fund 99 --reference second", *utility)
        again = " warning: it was announced before, and stays as it is; to change it, cancel it first"
        for warning in ("", again):
            assert await grid(announcing, "--minutes", 120, *own) == (
                0,
                f"evening from {day}T18:00+01:00: up to 2.5 kW from 1 home, firm from {day}T17:00+01:00; "
                f"2.50 is locked{warning}",
            )
        assert "another length" in (await grid(announcing, "--minutes", 60, *own))[1]
        assert "only reserve is called" in (await grid("call evening", *own))[1]
        assert "only 97.50 is free; refund less" in (await grid("refund 100 --reference back", *utility))[1]
        assert "has 97.50 free and 2.50 locked" in (await grid("status", *own))[1]
        assert (await grid(f"skip evening {day}T18:00 --as ann", *utility))[0] == 0
        shown = json.loads((await grid("status --json", *own))[1])
        assert (shown["offers"][0]["programme"]["power_w"], shown["events"][0]["promised_w"]) == (2_500, 0)
        for words in (f"cancel evening {day}T18:00", "close evening"):
            assert (await grid(words, *own))[0] == 0
        assert "has 0.00 free and 0.00 locked" in (await grid("refund 100 --reference back", *utility))[1]

        assert (
            "only the key that acts first" in (await grid("enrol", town.path, "--to", tmp_path / "twin"))[1]
        )
        exit_code, output = await grid("enrol", town.path)
        assert exit_code == 0
        assert "was handed its key" in output
        (town.keys / "grid-operator").rename(tmp_path / "kept")
        assert (await grid("enrol --replace", town.path))[0] == (await grid("status", *utility))[0] == 0
        assert "revoked" in (await grid("status", *own))[1]
        with market.records.change_log() as log:
            assert any(each.subject is ChangeSubject.KEY for each in log.entries())

        not_logged, south = town.certify_grid_operator("south"), ("--name", "south")  # as before a restore
        await grid("fund 1 --reference south", *utility, *south)
        assert (await grid("enrol --replace", town.path, "--to", tmp_path / "south", *south))[0] == 0
        with pytest.raises(Refused, match="PARTY_BOUND"):
            await market.utility.acting_as(not_logged).submit("accounts:open", Party(party_id="town.south"))
        assert "lower-case letters" in (await grid("close Evening", *own))[1]
        await market.close()
        market.records.close()


async def test_commands_find_the_port_and_the_clock_of_a_running_demo(tmp_path):
    named = {
        "organisation": "town",
        "chain_id": SIMULATED,
        "tariff": "tariff.yaml",
        "address": free_address(),
    }
    then_s = int(time.time()) - 200 * 86_400
    town = Town.create(
        tmp_path / "town", TEMPLATE.substitute(**named, time_zone="+01:00", slot_minutes=60), now_s=then_s
    )
    async with running_ledger(town, ReplayClock(then_s + 60)) as endpoint:
        beat = Heartbeat(at_s=int(time.time()), gateways=endpoint.addresses, simulated_s=then_s + 60)
        write_note(file_of(town, "service"), beat)
        assert await grid("fund 5 --reference first --town", town.path) == (
            0,
            "town.grid-operator has 5.00 free and 0.00 locked",
        )


async def test_money_that_fund_and_refund_move_is_logged_also_if_it_is_a_homes(tmp_path):
    named = {"organisation": "town", "chain_id": "town", "tariff": "tariff.yaml", "address": free_address()}
    now_s = int(time.time())
    town = Town.create(
        tmp_path / "town", TEMPLATE.substitute(**named, time_zone="+01:00", slot_minutes=60), now_s=now_s
    )
    town.add_homes([Household(home="ann", meter="AT1")], now_s=now_s)
    utility = ("--town", town.path)
    async with running_ledger(town, LiveClock()):
        await grid("fund 5 --reference a", *utility)
        repeated = await grid("refund 5 --reference a", *utility)
        await grid("fund 2.005 --reference b --name ann", *utility)
        taken = await grid("refund 1 --reference c --name ann", *utility)
        with closing(town.records()) as records, records.change_log() as log:
            logged = [(it.home, *(each.after for each in it.fields)) for it in log.entries()]
        assert logged == [("ann", "-1.00", "c"), ("ann", "2.005", "b"), ("", "grid-operator", "5.00", "a")]
        assert "nothing is booked now" in repeated[1]
        assert "ann is a home" in taken[1]

        with closing(sqlite3.connect(town.path / "records.db")) as database:
            database.execute(
                "CREATE TRIGGER full BEFORE INSERT ON change_log BEGIN SELECT RAISE(FAIL, 'no room'); END"
            )
        assert "lacks this booking: no room" in (await grid("refund 1 --reference e", *utility))[1]
        (town.path / "records.db").write_text("no database, and long enough to be looked at" * 9)
        exit_code, output = await grid("refund 4 --reference d", *utility)
        assert exit_code == 0
        assert "lacks this booking" in output
        assert "has 0.00 free" in output


@pytest.mark.long
async def test_reports_show_what_was_delivered_and_an_audit_agrees(tmp_path):
    town = small_town(tmp_path / "town")
    async with opened(town) as market:
        await serve(market)
    async with running_ledger(town, LiveClock()) as endpoint:
        there = ("--town", town.path, "--ledger", endpoint.addresses[0])
        _, told = await grid("event reserve 2024-06-06T16:00", *there)
        assert "call from 2024-06-06T17:00+01:00 to 2024-06-06T18:00+01:00" in told
        assert "town.ann 2.00 2.00 2.00 1.16 0.00 town.bob 2.00 2.00 1.00 0.50 0.40" in told
        assert "reserve reserve 0.5 0.02 2 4.00 75 %" in (await grid("status --days 36600", *there))[1]
        code, told = await grid("audit --days 36600", *there)
        assert code == 0
        assert told.endswith("2 of 2 settled events agree")
