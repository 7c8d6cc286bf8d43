"""Two utilities on one ledger, each with its portal and hold node, whose time the tests move.

North has three simulated homes with certified meters and no sun. East has an Ann, who is read by files.
"""

import asyncio
import re
import threading
from contextlib import AsyncExitStack, aclosing, asynccontextmanager, closing, contextmanager
from datetime import timedelta
from functools import wraps
from inspect import iscoroutinefunction
from unittest.mock import patch

import yaml
from flask import has_request_context
from werkzeug.serving import make_server

from chaincode.accounts.records import Account, Party
from chaincode.governance.messages import AddManufacturer, CastVote, Proposal, Propose
from market.agents.private.desk import PRIVATE, PrivateTradeStore
from market.holds.nodes import HoldNodes
from market.holds.present_nodes import PresentNodes
from market.holds.wallet import Wallet
from market.households.household import Household
from market.portal.app import create_app
from market.portal.context import Portal
from market.read_model.views import Views
from market.service import backbone, hold_node
from market.service.duties.opening import prepare
from market.service.duties.private_trades import declared_trades
from market.service.hosting import SilentHouses
from market.service.market import Market
from market.service.private_trading import HostedHome, HostedTraders, trading_facts
from market.service.run import run
from market.service.views import open_views
from market.simulation.replay.holds import administrator, prepare_private_trades, serving_private_trades
from market.simulation.replay.houses import MeasuredHouses
from market.simulation.replay.simulated_meters import certify_homes, example_manufacturer
from market.simulation.sample_homes.measurements import read_homes
from market.storage.clock import ReplayClock
from market.storage.folder import Town
from market.storage.own_servers import prepare_hold_node
from market.users.user_accounts import Accounts, Role
from tests.market.portal.conftest import PASSWORD, QUICK_HASH, patient_portal
from tests.market.service.town import FIRST, OPENS, start_s
from tests.market.service.two_markets import endpoint_at, towns
from tests.market.simulation.replay.days import JUNE, TARIFF, write_days
from tests.market.storage.editing import with_kind
from wattloom.ports import free_address, free_ports
from wattloom.supervision import running

FEE = "  - {name: Grid, part: grid, energy_from: neighbours, cents_per_kwh: 4}\nfeed_in:"


def hour(number, day=FIRST):
    return start_s(day) + 3_600 * number


class Killed(Exception):
    """Stands for the end of the service's process."""


class OwnServers:
    """The hold nodes and backbone servers that the markets' services run themselves."""

    def __init__(self, markets, endpoint):
        self.markets, self._endpoint, self._stack = markets, endpoint, AsyncExitStack()
        self.starts = 0

    @staticmethod
    def turn_on(town):
        ports = dict(zip(("backbone_port", "hold_node_port"), free_ports(2), strict=True))
        settings = town.path / "market.toml"
        text = settings.read_text().replace("private_trades = false", "private_trades = true")
        for name, port in ports.items():
            text = re.sub(rf"{name} = \d+", f"{name} = {port}", text)
        settings.write_text(text)
        node = prepare_hold_node(Town(town.path)).path / "hold.yaml"
        stated = yaml.safe_load(node.read_text()) | {"amounts_nano": [10**9], "record_s": 1}
        node.write_text(yaml.safe_dump(stated))

    async def restart(self, *, has_seats=True):
        """Start all servers again. Without `has_seats`, a node may be one that the term does not list."""
        await self.aclose()
        self.starts += 1
        for market in self.markets:
            for task in (hold_node.HOLD_NODES, backbone.BACKBONE):
                market.tasks.report(task.warning("is starting"))
            tasks = (
                backbone.keep_publishing(market),
                backbone.keep_backbone(market),
                hold_node.keep_hold_node(market, self._endpoint),
            )
            await self._stack.enter_async_context(running(*tasks))
        async with asyncio.timeout(120):
            while not all(self._is_ready(each, has_seats) for each in self.markets):
                await asyncio.sleep(0.1)

    def _is_ready(self, market, has_seats):
        is_starting = any(each.sentence == "is starting" for each in market.tasks.checks())
        tasks = (hold_node.HOLD_NODES, backbone.BACKBONE) if has_seats else (backbone.BACKBONE,)
        is_failing = is_starting or any(map(market.tasks.is_failing, tasks))
        return not is_failing and len(trading_facts(market.town).servers) == len(self.markets)

    async def aclose(self):
        await self._stack.aclose()


class Street:
    def __init__(self, north, east, apps):
        self.north, self.east, self.apps, self.clock = north, east, apps, north.clock
        self.traders, self.restarts = [HostedTraders(each) for each in (north, east)], 0
        self.beside = []
        self.servers = None

    async def stop(self):
        for each in self.traders:
            await each.aclose()
        self.traders = [HostedTraders(each) for each in (self.north, self.east)]

    async def step(self):
        try:
            for step in (*(each.step for each in self.traders), *self.beside):
                await step()
        except Killed:
            self.restarts += 1
            await self.stop()
            if self.servers is not None and self.restarts % 8 == 0:
                await self.servers.restart()

    async def until(self, find):
        """Let the traders work until `find` returns something."""
        async with asyncio.timeout(180):
            while not (found := find()):
                before = self._changes()
                for _ in range(20):  # a page costs far more than a step, so wait for a change
                    await self.step()
                    await asyncio.sleep(0.1)
                    if self._changes() != before:
                        break
        return found

    def _changes(self):
        root = self.north.town.path.parent
        desks = (*root.glob(f"*/{PRIVATE}/*/"), root / "home" / PRIVATE)
        folders = (each for desk in desks for name in ("trades", "offers") for each in desk.glob(name))
        return [each.stat().st_mtime_ns for each in folders]

    async def live_until(self, at_s):
        await run(self.north, until_s=at_s)
        await self.clock.wait_until(at_s)

    def family(self, home):
        portal, app = self.apps[home == "ann"]
        if portal.accounts.account(home) is None:
            portal.accounts.accept(portal.accounts.invite(Role.HOME, home, now_s=0), home, PASSWORD, now_s=0)
        browser = app.test_client()
        assert browser.post("/sign-in", data={"name": home, "password": PASSWORD}).status_code == 303
        return Family(browser)

    async def balance_nano(self, home):
        market = self.east if home == "ann" else self.north
        party = Party(party_id=market.town.party(home))
        return (await market.member("bank").evaluate("accounts:statement", party, Account)).balance_nano


class Family:
    """A browser on the pages of private trades, of a portal or of an agent at home."""

    def __init__(self, browser):
        self.browser = browser

    def text(self, path="", language="en"):
        answer = self.browser.get(f"/market/private{path}", headers={"Accept-Language": language})
        assert answer.status_code == 200
        return answer.text.replace("&#39;", "'")

    def post(self, path, status=303, **form):
        answer = self.browser.post(f"/market/private{path}", data=form)
        assert answer.status_code == status, answer.text
        return answer

    def desk(self):
        found = self.browser.get("/market/private.json").json
        return found.get("desk", found)

    def code(self):
        self.post("/code")
        return self.desk()["code"]

    def trade(self, from_s, **wanted):
        """Return the trade that begins at a time, if it has the wanted fields."""
        found = (each for each in self.desk()["trades"] if each["from_s"] == from_s)
        return next((each for each in found if wanted.items() <= each.items()), None)

    def offers(self, **wanted):
        """Return the family's public offers that have the wanted fields."""
        return [each for each in self.desk()["own_offers"] if wanted.items() <= each.items()]

    def page(self, from_s, language="en"):
        return self.text(f"/trades/{self.trade(from_s)['trade_id']}", language)

    def offer(self, code, start, status=303, **form):
        usual = {"side": "buy", "energy_kwh": "1", "price_ct": "12", "minutes": 60}
        return self.post("/new", status, code=code, start=start, **usual | form)

    def answer(self, from_s, action="accept", status=303, **form):
        trade = self.trade(from_s)
        form = {"answers": trade["answers"], "action": action} | form
        return self.post(f"/trades/{trade['trade_id']}", status, **form)


@asynccontextmanager
async def street(path, kind="sharing", *, own_servers=False):
    """Yield the street at 08:00 on its first day, when the meters have their keys."""
    clock, now_s = ReplayClock(hour(12, OPENS)), start_s(OPENS)
    data = write_days(path / "data", days=14, homes=4, start=JUNE - timedelta(days=8))
    (data / "homes.csv").write_text((data / "homes.csv").read_text().replace(",h3,", ",AT1,"))
    measured = read_homes(data / "homes.csv", days=14)
    async with AsyncExitStack() as stack:
        stack.enter_context(patient_portal())
        stack.enter_context(patch("market.users.user_accounts.generate_password_hash", QUICK_HASH))
        tariff, days = TARIFF.replace("feed_in:", FEE), {"since": FIRST, "until": FIRST}
        made, engine = stack.enter_context(towns(path, clock, (tariff, tariff), days))
        more = [Household(home="bea", meter="h1", **days), Household(home="carl", meter="h2", **days)]
        made[0].add_homes(more, now_s=now_s)
        await clock.drive(engine)
        for each in made:
            settings = each.path / "market.toml"
            text = with_kind(settings.read_text(), kind).replace('\nmarket = "north"', "\n#")
            text += f'\n[meters]\naddress = "{free_address()}"\n'
            settings.write_text(text.replace('coordination = "second-order"', 'coordination = "none"'))
        maker = example_manufacturer(now_s=now_s)
        certify_homes(made[0], now_s=now_s, manufacturer=maker)
        if own_servers:
            for module in (backbone, hold_node):
                stack.enter_context(patch.object(module, "LOOK_S", 1))
            for each in made:
                OwnServers.turn_on(each)
        else:
            prepare_private_trades(made, amounts_nano=(10**9,))
        endpoint = endpoint_at(made[0], clock)
        markets, apps = [], []
        for each, houses in zip(made, (MeasuredHouses(measured, None), SilentHouses()), strict=True):
            town = Town(each.path)
            databases = town.records(), open_views(town), Accounts(town.accounts_url)
            records, views, accounts = (stack.enter_context(closing(one)) for one in databases)
            markets.append(Market(town, records, endpoint, clock, houses))
            stack.push_async_callback(markets[-1].close)
            portal = Portal(town, records, Views(views), accounts, clock.seconds, lambda: endpoint)
            apps.append((portal, create_app(portal)))
        action = AddManufacturer(manufacturer=maker.organisation, root_certificate=maker.chain[-1])
        proposed = await administrator(markets[0]).submit(
            "governance:propose", Propose(action=action), Proposal
        )
        for each in markets:
            await administrator(each).submit(
                "governance:vote", CastVote(number=proposed.result.number, approve=True)
            )
            await prepare(each)
        found = Street(*markets, apps)
        if own_servers:
            found.servers = await stack.enter_async_context(aclosing(OwnServers(markets, endpoint)))
            await found.servers.restart()
        else:
            await stack.enter_async_context(serving_private_trades(markets, endpoint))
        stack.push_async_callback(found.stop)
        await found.live_until(hour(8))
        yield found


def is_complete(market):
    with declared_trades(market.town) as declared:
        return bool(declared.list_complete())


def kill_at_each_step(monkeypatch):
    """End the service once before and once after each different write and call; return those seen."""
    seen = set()

    def die(*moment):
        if moment not in seen and not has_request_context():  # a page is not the service
            seen.add(moment)
            raise Killed

    def watch(owner, name, about=lambda *_: None):
        real = getattr(owner, name)

        @wraps(real)
        def plain(*given, **named):
            die("before", name, about(*given))
            result = real(*given, **named)
            die("after", name, about(*given))
            return result

        @wraps(real)
        async def awaited(*given, **named):
            die("before", name, about(*given))
            result = await real(*given, **named)
            die("after", name, about(*given))
            return result

        monkeypatch.setattr(owner, name, awaited if iscoroutinefunction(real) else plain)

    def progress(_, trade):
        fields = (
            "payees",
            "payment",
            "is_checked",
            "is_announced",
            "receipt",
            "paid",
            "is_declared",
            "is_closed",
        )
        return trade.side, *(bool(getattr(trade, each)) for each in fields)

    watch(PrivateTradeStore, "put", progress)
    watch(
        PrivateTradeStore, "note_offer", lambda _, offer: (bool(offer.purse), offer.listed_wh, offer.obstacle)
    )
    for name in ("order", "fill", "commit", "keep", "open_for_payments"):
        watch(Wallet, name)
    watch(HostedHome, "order")
    watch(HostedHome, "receipt")
    watch(HoldNodes, "hold")
    watch(PresentNodes, "announce")
    watch(PresentNodes, "declare", lambda _, organisation, __: organisation)
    watch(PresentNodes, "relay", lambda _, function, *__: function)
    return seen


@contextmanager
def served(app):
    server = make_server("127.0.0.1", 0, app, threaded=True)
    thread = threading.Thread(target=server.serve_forever)
    thread.start()
    try:
        yield f"http://127.0.0.1:{server.port}"
    finally:
        server.shutdown()
        thread.join()
