"""What a release stores of a market's later life: a clerk's month, dropped records, and a home's agent."""

import asyncio
import json
import re
import shutil
import time
from contextlib import closing
from datetime import date, timedelta
from pathlib import Path
from unittest.mock import patch

from msgspec.structs import replace

from chaincode.api.context import MarketClock
from chaincode.api.records import encode
from chaincode.auction.messages import PlaceOrder
from chaincode.auction.records import Order, OrderTerms, Side
from chaincode.metering.archive_records import ArchivePhase
from identity.backups.recovery_code import RecoveryCode
from market.backup import taking, tar_file
from market.devices.settings import DevicesSettings
from market.home_app.checks.results import Outcome
from market.home_app.settings import PageSettings
from market.home_app.store import FAST_CLOCK
from market.households.household import HomeBattery
from market.office.documents.bill_proofs import prove_bills
from market.service.duties.archive import archive_days
from market.service.views import keeping_views
from market.storage.clock import ReplayClock
from market.storage.folder import Town
from tests.market.home_app.alone.price_source import running_price_source
from tests.market.home_app.harness import AgentProgram, fast_town, install_simulated_link
from tests.market.service.duties.support import wait_for
from tests.market.service.town import morning_after, opened, start_s, write_registers
from tests.market.simulation.replay.days import JUNE, TARIFF
from tests.market.storage.support import endpoint_of
from tests.releases import making
from tests.releases.looks import PEER_SLOTS, TWO_WAY_DAY, documents, raw_answer
from tests.releases.shell import run, serving
from wattloom.ports import LOOPBACK, free_address

BILLED, ORDERED = date(2024, 6, 30), date(2024, 7, 4)


def office():
    """Ten customers' April with a move: invoices, the bank's files and journal, a proof, and a backup."""
    with serving(f"market practice town --customers 10 --address {free_address()}", "sign in as clerk"):
        run("market import-homes town town-desk/customers.csv --write")
        run("market advance town 2026-04-08")
        run("market move town home0003 --out 2026-04-03 --next home0011")
        run("market customer town home0011 --set 'name=Home 11' --set 'address=Lane 3, 1010 Town' --write")
        run("market advance town 2026-05-04")
        run("market invoices town --write")
        for file in Path("town/invoices/bank").glob("*.xml"):
            shutil.copy(file, "town-desk/to-bank")
        run("market advance town 2026-05-08")
        run("market statement town --write", *sorted(Path("town-desk").glob("statement-*.xml")))
        run("market proof town --home home0001 --period 2026-04 --to proof.json")
        RecoveryCode(Path("town/keys")).confirm(run("market recovery-code town"))
        with on_another_machine():
            run("market backup town --to town.tar.gz")
    shutil.rmtree("town/run")
    assert list(Path("town/invoices/bank").glob("booked-*.json"))


def on_another_machine():
    """Keep this machine's name and folders out of the backups that are made in the context."""
    elsewhere = {"host": "old-server", "folder": "/srv/wattloom/town"}
    return patch.object(
        taking, "MarketDescription", lambda **facts: tar_file.MarketDescription(**facts | elsewhere)
    )


def parts():
    """Two backups of a town with monthly parts, one with its temporary key and one for an operator's key."""
    making.town()
    public_key = re.search(r"age1\w+", run("market backup-key backup.key"))[0]
    for folder in ("plain", "encrypted"):
        Path(folder).mkdir()
    with on_another_machine():
        run("market backup town --to plain --monthly-parts")
        run("market backup town --to encrypted --monthly-parts --encrypt-to", public_key)
    Path("documents.json").write_text(json.dumps(documents(Path("town/invoices"))))
    for folder in ("town", "data"):
        shutil.rmtree(folder)


def dropped():
    """A town whose orders, sessions and bills have left the state, and an auditor's checkpoint before that.

    `answers.json` has what queries answered while the state still held them.
    """
    making.town()
    town = Town(Path("town"))
    with closing(town.records()) as records:
        clock = ReplayClock(records.last_entry().at_s)
    Path("answers.json").write_text(json.dumps(asyncio.run(_order_and_ask(town, clock)), indent=1))
    run("ledger verify town/ledger --checkpoint checked")
    asyncio.run(_archive(town, ReplayClock(int(clock.seconds()))))


async def _order_and_ask(town, clock):
    async with opened(town, clock) as market:
        slot = {"market_id": "town", "slot_start_s": start_s(ORDERED) + 12 * 3_600}
        queries = [("auction:read_slot", slot), ("auction:list_orders", slot)]
        for home, side, price in (("home0002", Side.BUY, 160_000), ("home0001", Side.SELL, 100_000)):
            order = PlaceOrder(**slot, terms=OrderTerms(side=side, energy_wh=300, price_nano_per_wh=price))
            placed = await market.agent(home).submit("auction:place_order", order, Order)
            queries.append(("auction:read_order", slot | {"order_id": placed.result.order_id}))
        await morning_after(market, ORDERED)
        period = {"organisation": "town", "slot_start_s": start_s(BILLED)}
        bill = {"party_id": "town.home0002", "slot_start_s": start_s(BILLED)}
        queries += [(f"metering:{name}", period) for name in ("read_period", "list_bills")]
        queries += [("metering:read_bill", bill), ("metering:read_sums", period | {"version": 1})]
        sessions = await raw_answer(market.member("auditor"), "transactive:list_sessions", {})
        session = {"session_id": sessions["items"][0]["session"]["session_id"]}
        queries += [
            (f"transactive:{name}", session) for name in ("read_masked", "read_round", "list_residuals")
        ]
        auditor = market.member("auditor")
        return [[*each, await raw_answer(auditor, *each)] for each in queries]


async def _archive(town, clock):
    async with opened(town, clock) as market:
        await morning_after(market, date(2024, 9, 4))
        await wait_for(market, ArchivePhase.CHECKED, making.TRADED_DAYS)
        assert await archive_days(market) == []
        await market.clock.wait_until(start_s(date(2024, 10, 10)))
        await wait_for(market, ArchivePhase.DROPPED, making.TRADED_DAYS)
        async with keeping_views(market) as keeper:
            await keeper.caught_up()
        # The market has also billed the days that it has missed, and a proof covers at most a month.
        traded = market.records.statements(0, 2**40, home="home0002")[: making.TRADED_DAYS]
        proof = await asyncio.to_thread(prove_bills, town, endpoint_of(market), traded)
        Path("proof.json").write_bytes(encode(proof))


def peers():
    """A peer-to-peer town with billed trades, a trade that is not billed yet, and a book that is open."""
    making.town(kind="peer-to-peer")
    asyncio.run(_trade_ahead(Town(Path("town"))))


async def _trade_ahead(town):
    with closing(town.records()) as records:
        clock = ReplayClock(records.last_entry().at_s)
    async with opened(town, clock) as market:
        for slot in (PEER_SLOTS["cleared"], PEER_SLOTS["open"]):
            for home, side, price in (("home0002", Side.BUY, 160_000), ("home0001", Side.SELL, 100_000)):
                order = PlaceOrder(
                    **slot, terms=OrderTerms(side=side, energy_wh=300, price_nano_per_wh=price)
                )
                await market.agent(home).submit("auction:place_order", order, Order)
            await clock.wait_until(PEER_SLOTS["cleared"]["slot_start_s"] - 60)
        async with keeping_views(market) as keeper:
            await keeper.caught_up()


def batches():
    """A peer-to-peer town with orders in batches, neighbours who stand in, and both registers billed."""
    tariff = f"{TARIFF}bill_both_registers: true\n"
    making.town(kind="peer-to-peer", homes=6, tariff=tariff)
    asyncio.run(_correct_with_both_registers(Town(Path("town"))))


async def _correct_with_both_registers(town):
    """Correct the seller's day, so that it misses its trades and has import and export in one slot."""
    with closing(town.records()) as records:
        clock = ReplayClock(records.last_entry().at_s)
    async with opened(town, clock) as market:
        write_registers(town.inbox / "registers.csv", TWO_WAY_DAY, h0=(0.3, 0.9))
        await morning_after(market, TWO_WAY_DAY + timedelta(days=1))
        async with keeping_views(market) as keeper:
            await keeper.caught_up()


def home():
    """The folder of an agent at home that has steered, planned, and checked a day's bill."""
    with fast_town(Path("street").resolve(), homes=3, days=3, speed=1_200) as town:
        agent = town.pair("home0001")
        agent.start()
        agent.until_step(lambda step: step.set_points)
        agent.until(lambda: agent.status().bills, "a bill")
        agent.until(lambda: agent.status().checks.days_with(Outcome.CHECKED), "a checked bill")
        agent.stop()
    shutil.move(agent.folder.path, "home")
    shutil.rmtree("street")


def alone():
    """The folder of an agent without a market that has fetched spot prices, steered and estimated savings."""
    hours = [slot // 4 % 24 for slot in range(30 * 96)]
    around = [int(JUNE.timestamp()), 900, [150] * len(hours), [400 * (9 <= hour < 15) for hour in hours]]
    with running_price_source() as source:
        tariff = {"time_zone": "Europe/Berlin", "cents_per_kwh": 18, "feed_in_cents_per_kwh": 8}
        tariff |= {"periods": "22:00-06:00 12", "spot_source": source.url, "spot_vat_percent": 19}
        run("home init home --alone", *(f"--set=tariff.{name}={each}" for name, each in tariff.items()))
        Path("home/around.json").write_text(json.dumps(around))
        agent = AgentProgram(Path("home").resolve(), [install_simulated_link(Path("plug-ins").resolve())])
        settings = replace(
            agent.folder.settings(),
            battery=HomeBattery(capacity_kwh=10, power_kw=4, reserve_share=0.1),
            devices=DevicesSettings(link="simulated"),
            page=PageSettings(listen=f"{LOOPBACK}:0"),
        )
        agent.folder.put_settings(settings)
        noon_s = int((JUNE + timedelta(hours=12)).timestamp())
        clock = MarketClock(start_s=noon_s, speed=1_200, since_s=int(time.time()))
        agent.folder.store(settings, agent.folder.facts_for(settings)).put_note(FAST_CLOCK, clock)
        agent.start()
        try:
            agent.until(lambda: agent.status().savings, "an estimated day")
            agent.until(lambda: any(each.is_steered for each in agent.status().savings), "a steered day")
            agent.stop()
        finally:
            agent.kill()
    shutil.rmtree("plug-ins")
    agent.log.unlink()
