"""A real market, portal and agent's link in one process. A test may alter what the portal answers."""

import asyncio
import json
import threading
from contextlib import asynccontextmanager, closing
from datetime import timedelta
from unittest.mock import patch

import msgspec
from msgspec.structs import replace
from werkzeug.serving import make_server

from market.agents import pairing
from market.home_app.clock import HomeClock
from market.home_app.folder import HomeFolder
from market.home_app.link import MarketLink
from market.portal.app import create_app
from market.portal.context import Portal
from market.read_model.views import Views
from market.service.duties.opening import prepare
from market.service.hosting import SilentHouses
from market.service.market import Market
from market.service.views import keeping_views, open_views
from market.storage.ledger import running_ledger
from market.users.user_accounts import Accounts
from tests.market.home_app.harness import pairing_code, wattloom_home
from tests.market.portal.conftest import patient_portal
from tests.market.service.town import FIRST, morning_after, write_readings
from wattloom.ports import LOOPBACK

DAYS = [FIRST + timedelta(days=more) for more in range(12)]


class Rig:
    def __init__(self, market, keeper, portal, url):
        self.market, self.keeper, self.portal, self.url = market, keeper, portal, url

    async def bill(self, day, kwh="0.5"):
        """Bill a day on which ann uses `kwh` in each hour, and bob 0.7."""
        self.deliver(day, kwh)
        write_readings(self.market.town.inbox / f"{day}-bob.csv", day, meters=["AT2"], kwh="0.7")
        await morning_after(self.market, day)
        await self.keeper.caught_up()

    def deliver(self, day, kwh):
        write_readings(self.market.town.inbox / f"{day}-{kwh}.csv", day, meters=["AT1"], kwh=kwh)

    async def pair(self, home, path):
        code = await asyncio.to_thread(pairing_code, self.url, self.portal.accounts, home)
        done = await asyncio.to_thread(wattloom_home, "init", path, "--portal", self.url, "--code", code)
        assert done.exit_code == 0, done.output

    @asynccontextmanager
    async def link(self, path, alter=None):
        """Start an agent's link; `alter(path, answer)` may change the JSON of each answer in place."""
        folder = HomeFolder(path)
        with patch.object(HomeClock, "signing_s", lambda _: self.market.clock.seconds()):
            link = MarketLink(folder, replace(folder.settings(), portal=self.url))
        link.clock.see_block(int(self.market.clock.seconds()))
        call = link.utility.call

        def altered(route, record, kind):
            answer = json.loads(msgspec.json.encode(call(route, record, kind)))
            alter(route, answer)
            return msgspec.json.decode(json.dumps(answer), type=kind)

        if alter is not None:
            link.utility.call = altered
        try:
            yield link
        finally:
            await link.close()

    async def report(self, path, alter=None):
        """Return what a newly started agent finds."""
        async with self.link(path, alter) as link:
            await link.ask_portal()
            await link.checker.ask_gateway()
            return link.checker.report

    async def answer(self, path):
        """Return the JSON of all bills and proofs that the portal has for a home."""
        async with self.link(path) as link:
            asked = pairing.KnownBills(wants_proofs=True)
            answer = await asyncio.to_thread(link.utility.call, pairing.BILLS, asked, pairing.NewBills)
        return json.loads(msgspec.json.encode(answer))


@asynccontextmanager
async def running(town, clock, endpoint=None):
    """Run a market on its own ledger, or on that of `endpoint`, with its portal."""
    if endpoint is None:
        async with running_ledger(town, clock) as own, running(town, clock, own) as rig:
            yield rig
        return
    with (
        patch.multiple("market.portal.home.agent_proofs", PATIENCE_S=60, WORK_S=600),  # for slow machines
        patch("market.home_app.link.TIMEOUT_S", 60),
        patient_portal(),
        closing(town.records()) as records,
        closing(open_views(town)) as views,
        closing(Accounts(town.accounts_url)) as accounts,
    ):
        market = Market(town, records, endpoint, clock, SilentHouses())
        portal = Portal(
            town=town,
            records=records,
            views=Views(views),
            accounts=accounts,
            now_s=clock.seconds,
            ledger=lambda: endpoint,
        )
        server = make_server(LOOPBACK, 0, create_app(portal))
        thread = threading.Thread(target=server.serve_forever, args=(0.01,))
        thread.start()
        try:
            await prepare(market)
            async with keeping_views(market) as keeper:
                await keeper.caught_up()
                yield Rig(market, keeper, portal, f"http://{LOOPBACK}:{server.port}")
        finally:
            await asyncio.to_thread(server.shutdown)
            thread.join()
            server.server_close()
            await market.close()
