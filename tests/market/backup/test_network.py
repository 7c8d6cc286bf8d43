"""A market on a network is restored from a backup that the ledger has long left behind."""

import asyncio
import time
from contextlib import closing
from datetime import date, timedelta
from types import SimpleNamespace
from unittest.mock import Mock

import pytest

from chaincode.api import Page
from chaincode.api.versions import NEWEST_RULES
from chaincode.registry.records import AgentKey, Client, ClientId, PageOfAgents
from identity.credentials import SigningKey
from market.backup.lost_invoices import resume
from market.backup.restoring import RestoreOptions, restore
from market.backup.taking import back_up
from market.backup.tar_file import BackupError
from market.grid.operator import read_event
from market.households.household import Household
from market.office.homes.moves import Move, move
from market.service.duties.grid_services import audit_event, serve_grid
from market.service.duties.opening import open_days
from market.service.duties.registration import usual_mandate
from market.service.duties.spot_prices import set_prices
from market.service.health.checks import town_checks
from market.service.key_replacement import replace_key
from market.service.renewal import RenewalResult, renew_keys
from market.service.views import keeping_views
from market.storage.clock import LiveClock, ReplayClock
from market.storage.folder import Town
from network.client import AsyncClient, Refused
from tests.market.backup.support import imported
from tests.market.backup.towns import (
    HOMES,
    balance_nano,
    bank_files,
    connected,
    deliver,
    endpoint_at,
    live,
    town_on_a_network,
)
from tests.market.earlier_rules import opening_days_under_any_rules
from tests.market.service.duties import grid_week as grid
from tests.market.service.duties import spot_market as spot
from tests.market.service.duties.invoiced_month import DAYS, invoices_of
from tests.market.service.town import OPENS, bill_of, morning_after, start_s, write_readings
from tests.market.simulation.replay.days import TARIFF
from tests.releases.shell import attempt, run

pytestmark = pytest.mark.long

JULY = date(2024, 7, 5)


async def test_a_restore_names_the_keys_that_were_replaced_after_the_backup(tmp_path):
    clock = ReplayClock(start_s(OPENS) + 3_600)
    with town_on_a_network(tmp_path, clock, HOMES) as (old, engine):
        await clock.drive(engine)
        async with connected(old, clock):
            file = back_up(old, tmp_path).file
        stolen = old.member("utility").public_key.spki
        for name in ("ann", "utility"):
            await replace_key(old, endpoint_at(old, clock), name)
        options = RestoreOptions(last_invoice=0)
        restored = await asyncio.to_thread(restore, file, tmp_path / "new", options, clock=clock.seconds)
        assert (restored.missed.replaced_officers, restored.missed.other_agents) == (["utility"], ["ann"])

        new = Town(tmp_path / "new")
        assert new.member("utility").public_key.spki not in (stolen, old.member("utility").public_key.spki)
        await renew_keys(new, endpoint_at(new, clock), take_back=["ann"])
        replaced = await replace_key(new, endpoint_at(new, clock), "ann")
        async with connected(new, clock) as market:
            agents = await market.member("ann").evaluate("registry:list_agents", PageOfAgents(), Page[Client])
        live = [each.client_id for each in agents.items if each.authorised_by == new.member("ann").client_id]
        assert replaced.may_act is True
        assert live == [replaced.new_id]


async def test_a_restore_forgets_the_revoked_key_of_an_agent_at_home(tmp_path):
    clock, spki = ReplayClock(start_s(OPENS) + 3_600), SigningKey.generate().public_key.spki
    with town_on_a_network(tmp_path, clock, HOMES) as (old, engine):
        await clock.drive(engine)
        async with connected(old, clock) as market:
            mandate = usual_mandate(HOMES[0], market.tariff, now_s=start_s(OPENS))
            key = AgentKey(public_key=spki, mandate=mandate, until_s=start_s(JULY))
            for home in ("bob", "ann"):
                agent = (await market.member(home).submit("registry:authorise_agent", key, Client)).result
                market.records.change_household(home, own_agent=spki.hex())
            file = back_up(old, tmp_path).file
            await market.member("ann").submit("registry:revoke_agent", ClientId(client_id=agent.client_id))
        new, missed = await take_over(file, tmp_path / "new", clock, last_invoice=0)
    with closing(new.records()) as records:
        assert [each.home for each in records.households() if each.is_hosted] == ["ann"]
    assert missed.ended_agents == ["ann"]


async def take_over(file, folder, clock, **wishes):
    outcome = await asyncio.to_thread(restore, file, folder, RestoreOptions(**wishes), clock=clock.seconds)
    return Town(folder), outcome.missed


@pytest.mark.parametrize("rules_version", [1, NEWEST_RULES])
async def test_it_locks_the_old_machine_out_catches_up_and_pays_nothing_twice(tmp_path, rules_version):
    clock = ReplayClock(start_s(OPENS) + 3_600)
    with (
        opening_days_under_any_rules(),
        town_on_a_network(tmp_path, clock, HOMES, rules_version=rules_version) as (old, engine),
    ):
        await clock.drive(engine)
        async with connected(old, clock) as running:
            async with keeping_views(running) as keeper:
                await live(running, DAYS[:1])
                await keeper.caught_up()
                file = back_up(old, tmp_path).file
            await live(running, DAYS[1:])
            await morning_after(running, date(2024, 6, 5))  # both homes leave
            await invoices_of(running, JULY)
            bills = [await bill_of(running, "ann", day) for day in DAYS]
            balances = [await balance_nano(running, home) for home in ("ann", "bob")]

            with pytest.raises(BackupError, match="the ledger has a payment of invoice 2"):
                await take_over(file, tmp_path / "new", clock, last_invoice=0)
            await bill_of(running, "ann")  # a refusal locks nobody out
            await take_over(file, tmp_path / "first attempt", clock)
            new, missed = await take_over(file, tmp_path / "new", clock)
            with pytest.raises(Refused, match=r"PARTY_BOUND|CLIENT_REVOKED"):
                await invoices_of(running, JULY)
        assert (missed.billed_days, missed.seen_number, missed.other_tariff) == (DAYS[1:], 2, None)

        resume(new, 2, copy=old.path / "invoices")
        async with connected(new, clock) as market:
            for day in missed.billed_days:
                deliver(new, day)
            await morning_after(market, JULY)
            again = [await bill_of(market, "ann", day) for day in DAYS]
            assert [(each.digest, each.paid_nano) for each in again] == [
                (each.digest, each.paid_nano) for each in bills
            ]
            assert again[1].version == 2
            assert (await invoices_of(market, date(2024, 8, 5)))[0] == "no invoices: nothing is new"
            assert [await balance_nano(market, home) for home in ("ann", "bob")] == balances
        assert bank_files(new) == bank_files(old)


def test_the_checks_of_a_copy_that_is_locked_out_say_so_and_its_remedy_works(tmp_path):
    def locked_out(*towns):
        found = [{each.key: each.state for each in town_checks(town)} for town in towns]
        return [each.get("market.locked_out") == "failing" for each in found]

    async def start_once(town):  # an officer is bound to its certificate by its first transaction
        async with connected(town, LiveClock()):
            pass

    with town_on_a_network(tmp_path, SimpleNamespace(ns=time.time_ns), []) as (old, _):
        asyncio.run(start_once(old))
        file = back_up(old, tmp_path).file
        assert locked_out(old) == [False]
        for name in ("first", "second"):
            restore(file, tmp_path / name, RestoreOptions())
        first, second = Town(tmp_path / "first"), Town(tmp_path / "second")
        assert locked_out(old, first, second) == [True, True, False]
        run("market renew-keys", first.path)
        assert locked_out(first, second) == [False, True]


def test_a_second_market_of_an_organisation_is_refused_unless_it_replaces_the_first(tmp_path):
    async def registered_homes(town):
        async with connected(town, LiveClock()) as market:
            return market.on_ledger

    homes = [Household(home="ann", meter="AT1")]
    (tmp_path / "tariff.yaml").write_text(TARIFF)
    with town_on_a_network(tmp_path, SimpleNamespace(ns=time.time_ns), homes) as (first, _):
        place = (
            f"--gateway {first.settings.ledger.gateways[0]} --gateway-ca {tmp_path}/ledger/tls/tls-ca.pem "
            f"--authority {tmp_path}/ca --time-zone +01:00 --tariff {tmp_path}/tariff.yaml"
        )
        run(f"market init {tmp_path}/unused {place}")  # the first market has not run yet
        assert asyncio.run(registered_homes(first)) == {"ann"}
        refused = attempt(f"market init {tmp_path}/second {place}")
        assert refused.exit_code == 2
        assert "town already has a market on this ledger" in refused.stderr
        assert not (tmp_path / "second").exists()

        run(f"market init {tmp_path}/second {place} --replace")
        second = Town(tmp_path / "second")
        second.add_homes(homes, now_s=int(time.time()))
        run("market renew-keys", second.path)
        assert asyncio.run(registered_homes(second)) == {"ann"}


def doubted_names(result):
    return [each.sentence.partition(",")[0] for each in result.warnings if each.column == "home"]


async def test_it_learns_of_homes_keys_and_a_tariff_that_came_after_the_backup(tmp_path):
    clock = ReplayClock(start_s(OPENS) + 3_600)
    homes = [Household(home="ann", meter="AT1"), Household(home="bob", meter="AT2")]
    with town_on_a_network(tmp_path, clock, homes) as (old, engine):
        await clock.drive(engine)
        async with connected(old, clock) as running:
            file = back_up(old, tmp_path).file
            old.add_homes([Household(home="cleo", meter="AT3")], now_s=start_s(OPENS))
            running.records.change_household("bob", until=DAYS[0])
            (old.path / "tariff.yaml").write_text(TARIFF.replace("cents_per_kwh: 20", "cents_per_kwh: 21"))
            await morning_after(running, DAYS[1])
        await renew_keys(old, endpoint_at(old, clock))
        await clock.wait_until(start_s(DAYS[2]) + 10 * 3_600)

        new, missed = await take_over(file, tmp_path / "new", clock, last_invoice=0)
        assert (missed.new_homes, missed.left, missed.other_keys) == (["cleo"], ["bob"], [])
        assert missed.other_tariff == old.tariffs.first_days()[-1]
        assert (new.keys / "ca/ca.pem").read_bytes() == (old.keys / "ca/ca.pem").read_bytes()

        again = imported(new, "home,meter\n,AT4\ncleo,AT3\n", clock)
        assert [each.home for each in again.new] == ["home0001", "cleo"]
        assert doubted_names(again) == []
        assert (await renew_keys(new, endpoint_at(new, clock)))["cleo"] is RenewalResult.UNKNOWN_KEY
        (new.keys / "cleo" / "pairing.json").write_text("{}")
        await renew_keys(new, endpoint_at(new, clock), take_back=["cleo"])
        assert not (new.keys / "cleo" / "pairing.json").exists()
        async with connected(new, clock) as market:
            assert market.records.household("bob").until == DAYS[0]
            for home in ("ann", "cleo"):
                await market.agent(home).evaluate("registry:list_agents", {}, dict)


@pytest.mark.parametrize(("name", "is_pruned"), [("cleo", False), ("home0001", True)])
async def test_a_restore_names_a_home_that_came_and_left_after_the_backup(
    tmp_path, monkeypatch, name, is_pruned
):
    clock = ReplayClock(start_s(OPENS) + 3_600)
    with town_on_a_network(tmp_path, clock, [Household(home="ann", meter="AT1")]) as (old, engine):
        await clock.drive(engine)
        file = back_up(old, tmp_path).file
        old.add_homes([Household(home=name, meter="AT2")], now_s=start_s(OPENS))
        async with connected(old, clock) as running:
            await running.member("registrar").submit("registry:move_out", {"party_id": old.party(name)})
        if is_pruned:
            monkeypatch.setattr(AsyncClient, "events", Mock(side_effect=Refused("PRUNED", {}, "gone")))
        new, missed = await take_over(file, tmp_path / "new", clock, last_invoice=0)
    assert missed.new_homes == [name]
    again = imported(new, "home,meter\n,AT3\n,AT4\n", clock)
    assert doubted_names(again) == ["gets home0001 by the order of the rows"] * (name == "home0001")


WEEK = [DAYS[0] + timedelta(days=more) for more in range(7)]
STAYING = [Household(home="ann", meter="AT1"), Household(home="bob", meter="AT2")]


async def amounts_nano(market, days):
    return [[(await bill_of(market, home, day)).amount_nano for day in days] for home in ("ann", "bob")]


async def test_a_move_that_was_entered_late_gets_its_own_last_day_again(tmp_path):
    clock = ReplayClock(start_s(OPENS) + 3_600)
    with town_on_a_network(tmp_path, clock, STAYING) as (old, engine):
        await clock.drive(engine)
        async with connected(old, clock) as running:
            await live(running, WEEK[:2])
            file = back_up(old, tmp_path).file
            await live(running, WEEK[2:3])
            move(old, running.records, Move(home="ann", last_day=WEEK[0]), today=WEEK[3])
            await live(running, WEEK[3:4])
            before = await amounts_nano(running, WEEK[:3])
        new, missed = await take_over(file, tmp_path / "new", clock, last_invoice=0)
        async with connected(new, clock) as market:
            assert missed.left == ["ann"]
            assert market.records.household("ann").until == WEEK[0]
            for day in missed.billed_days:
                deliver(new, day)
            await live(market, WEEK[4:5])
            assert await amounts_nano(market, WEEK[:3]) == before
            [statement] = market.records.statements(start_s(WEEK[1]), start_s(WEEK[2]), home="ann")
            assert statement.digest == (await bill_of(market, "ann", WEEK[1])).digest


async def test_a_restore_names_a_home_whose_move_out_was_taken_back(tmp_path):
    clock = ReplayClock(start_s(OPENS) + 3_600)
    homes = [Household(home="ann", meter="AT1", until=WEEK[0]), STAYING[1]]
    with town_on_a_network(tmp_path, clock, homes) as (old, engine):
        await clock.drive(engine)
        async with connected(old, clock) as running:
            file = back_up(old, tmp_path).file
            move(old, running.records, Move(home="ann", stays=True), today=OPENS)
            await live(running, WEEK[:2])
        _, missed = await take_over(file, tmp_path / "new", clock, last_invoice=0)
        assert (missed.stayed, missed.left) == (["ann"], [])


async def test_a_home_whose_readings_are_lost_stays_in_the_sums_of_its_neighbours(tmp_path):
    clock = ReplayClock(start_s(OPENS) + 3_600)
    with town_on_a_network(tmp_path, clock, STAYING) as (old, engine):
        await clock.drive(engine)
        async with connected(old, clock) as running:
            file = back_up(old, tmp_path).file
            await live(running, WEEK[:1])
            before = await amounts_nano(running, WEEK[:1])
        new, _ = await take_over(file, tmp_path / "new", clock, last_invoice=0)
        async with connected(new, clock) as market:
            write_readings(new.inbox / "ann.csv", WEEK[0], meters=["AT1"])
            note = await morning_after(market, WEEK[0])
            assert await amounts_nano(market, WEEK[:1]) == before
            assert "the sums stay until the readings of bob are back" in note

            deliver(new, WEEK[0], ann_kwh="0.6")
            await morning_after(market, WEEK[0])
            assert [(await bill_of(market, home, WEEK[0])).sums for home in ("ann", "bob")] == [2, 2]


async def test_days_that_the_old_machine_opened_get_their_spot_prices(tmp_path):
    clock = ReplayClock(start_s(OPENS) + 3_600)
    with town_on_a_network(tmp_path, clock, HOMES) as (old, engine):
        (old.path / "tariff.yaml").write_text(spot.TARIFF)
        spot.publish(old, *(OPENS + timedelta(days=more) for more in range(1, 11)))
        await clock.drive(engine)
        async with connected(old, clock) as running:
            file = back_up(old, tmp_path).file
            await clock.wait_until(start_s(DAYS[0]) + 3_600)
            await open_days(running)
        new, missed = await take_over(file, tmp_path / "new", clock, last_invoice=0)
        day = DAYS[0] + timedelta(days=7)
        async with connected(new, clock) as market:
            await clock.wait_until(spot.at(day - timedelta(days=1), 13))
            await set_prices(market)
            assert missed.other_tariff is None
            assert not (await market.period(day)).provisional


async def test_a_homes_damaged_key_stops_no_restore(tmp_path):
    clock = ReplayClock(start_s(OPENS) + 3_600)
    homes = [Household(home="ann", meter="AT1"), Household(home="bob", meter="AT2")]
    with town_on_a_network(tmp_path, clock, homes) as (old, engine):
        await clock.drive(engine)
        async with connected(old, clock) as running:
            for each in homes:
                (old.keys / each.home / "client.key").write_text("damaged")
            file = back_up(old, tmp_path).file
            running.records.change_household("bob", until=DAYS[0])
            await morning_after(running, DAYS[1])
        _, missed = await take_over(file, tmp_path / "new", clock, last_invoice=0)
        assert (missed.damaged_keys, missed.left) == (["ann"], ["bob"])


@pytest.mark.parametrize(("is_same", "paid"), [(True, "4.00"), (False, "3.98")])
async def test_an_event_whose_baselines_are_newer_than_the_backup_is_paid(tmp_path, is_same, paid):
    clock = ReplayClock(start_s(OPENS) + 3_600)
    homes = [Household(home="ann", meter="AT1"), Household(home="bob", meter="AT2")]
    with town_on_a_network(tmp_path, clock, homes) as (old, engine):
        await clock.drive(engine)
        async with connected(old, clock) as running:
            file = back_up(old, tmp_path).file
            await grid.announce(running)
        await clock.wait_until(grid.at(grid.EVENT_DAY, 21))
        new, _ = await take_over(file, tmp_path / "new", clock, last_invoice=0)
        for day in grid.DAYS[:3]:
            grid.write_day(new, day, AT1={} if is_same else {3: 0.1})
        grid.write_day(new, grid.EVENT_DAY, AT1=grid.KEPT, AT2=grid.KEPT)
        async with connected(new, clock) as market:
            note = await morning_after(market, grid.EVENT_DAY)
            if not is_same:  # then they are awaited for a week
                assert "is not proven" in note
                await clock.wait_until(grid.at(grid.EVENT_DAY + timedelta(days=8), 7))
                note = str((await serve_grid(market))[0].note)
            assert note.endswith(f"8.0 of 8.0 kWh delivered, {paid} paid")
            event = await read_event(market.utility, grid.EVENT)
            assert (await audit_event(market.utility, market.records, new.settings, event) == []) == is_same
