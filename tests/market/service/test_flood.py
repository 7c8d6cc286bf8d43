"""A market works on while four homes of another member keep its node's gateway full."""

import asyncio
from contextlib import aclosing, closing
from datetime import timedelta

import pytest
from msgspec.structs import replace

from chaincode.accounts.records import Party
from chaincode.auction.messages import SlotRef
from chaincode.auction.records import Slot
from chaincode.registry.records import Organisation
from identity.certificates import Authority
from identity.credentials import load_roots
from market.households.readings import Reading, Source
from market.meter_files.curves.quality import Quality
from market.service import run as service
from market.service.schedule import events_of
from market.storage.agenda import Duty
from market.storage.folder import SETTINGS, Town
from network.client import AsyncClient, NotSubmitted
from network.gateway import Limits
from network.solo.sequencer import SoloEngine
from tests.market.service.town import (
    FIRST,
    HOMES,
    FollowingClock,
    bill_of,
    make_town,
    morning_after,
    opened,
    start_s,
    write_readings,
)
from tests.market.storage.editing import with_kind
from wattloom.supervision import running

SLOT_S = start_s(FIRST) + 13 * 3_600
GATE_S = SLOT_S - 300
LIMITS = Limits()


class Flood:
    """Four homes of the member east. No block ever takes their transactions, which is the worst case."""

    def __init__(self, market, monkeypatch):
        self.market, self.monkeypatch = market, monkeypatch
        self.homes, self.calls, self.taken = [], [], []

    async def join(self):
        since_s = int(self.market.clock.seconds()) - 3_600
        east = Authority.create("east CA", organisation="east", not_before_s=since_s)
        own = Authority.load(self.market.town.keys / "ca")
        admin = own.issue_client("admin", role="consortium-admin", not_before_s=since_s)
        member = Organisation(organisation="east", ca_certificate=east.chain[0])
        await self.market.utility.acting_as(admin).submit("governance:add_organisation", member)
        homes = [east.issue_client(f"home{n}", role="home", not_before_s=since_s) for n in range(5)]
        self.homes = [self.connect(home) for home in homes]
        for number, home in enumerate(self.homes):
            await home.submit("accounts:open", Party(party_id=f"east.home{number}"))
        flooding, enqueue = {home.client_id for home in homes}, SoloEngine.enqueue

        def hold_back(engine, tx):
            return self.taken.append(tx) if tx.creator.hex() in flooding else enqueue(engine, tx)

        self.monkeypatch.setattr(SoloEngine, "enqueue", hold_back)

    def connect(self, home):
        roots = load_roots(self.market.town.ledger().tls_path / "tls-ca.pem")
        options = {"ca_certificate": roots, "clock": self.market.clock.seconds, "patience_s": 600}
        return AsyncClient(self.market.utility._route.addresses, identity=home, **options)

    async def fill(self):
        """Take all places for the next ten minutes of the ledger's time."""
        await self.stop()
        self.taken.clear()
        self.calls = [
            asyncio.create_task(home.submit("accounts:open", Party(party_id="east.x"), valid_for_s=590))
            for home in self.homes[:4]
            for _ in range(LIMITS.pending_per_member)
        ]
        while len(self.taken) < LIMITS.pending:
            await asyncio.sleep(0.05)

    async def assert_full(self):
        assert not any(call.done() for call in self.calls)
        with self.monkeypatch.context() as hurried:
            hurried.setattr("network.client._failover.RetryBudget.pause_s", lambda *_: None)
            with pytest.raises(NotSubmitted, match="BUSY"):
                await self.homes[4].submit("accounts:open", Party(party_id="east.x"))

    async def stop(self):
        for call in self.calls:
            call.cancel()
        await asyncio.gather(*self.calls, return_exceptions=True)

    async def aclose(self):
        await self.stop()
        for home in self.homes:
            await home.close()


def peer_to_peer_town(path):
    settings = make_town(path, [replace(home, agent_orders=True) for home in HOMES]).path / SETTINGS
    settings.write_text(with_kind(settings.read_text(), "peer-to-peer"))
    town = Town(path)
    quality = [int(Quality.MEASURED)] * 24
    day = {
        "ann": Reading(net_wh=[500] * 24, quality=quality),
        "bob": Reading(net_wh=[-800] * 24, quality=quality),
    }
    with closing(town.records()) as records:
        for back in range(1, 8):
            records.put_readings(start_s(FIRST - timedelta(days=back)), day, source=Source.METER)
    return town


@pytest.mark.long
async def test_a_market_orders_imports_readings_and_bills_during_a_flood(tmp_path, monkeypatch):
    monkeypatch.setattr(SoloEngine, "organisation", "town")  # as on the utility's node of a network
    town = peer_to_peer_town(tmp_path / "town")
    book = SlotRef(market_id="town", slot_start_s=SLOT_S)
    async with opened(town) as market, aclosing(Flood(market, monkeypatch)) as flood, asyncio.timeout(300):
        moved = market.clock
        await flood.join()
        await moved.wait_until(GATE_S - 400)
        await flood.fill()
        market.clock = FollowingClock(moved)
        async with running(service.run(market, from_s=GATE_S - 401)):
            await moved.wait_until(GATE_S - 150)
            while (await market.utility.evaluate("auction:read_slot", book, Slot)).orders < 2:
                await asyncio.sleep(0.05)
        market.clock = moved
        await moved.wait_until(GATE_S + 1)
        assert (await market.utility.evaluate("auction:read_slot", book, Slot)).volume_wh > 0
        await flood.assert_full()

        events = events_of(town.settings, FIRST + timedelta(days=1))
        await moved.wait_until(next(each.at_s for each in events if each.duty is Duty.BILL))
        await flood.fill()
        write_readings(town.inbox / "day.csv")
        await morning_after(market, FIRST)
        assert (await bill_of(market, "ann")).amount_nano > 0
        await flood.assert_full()
