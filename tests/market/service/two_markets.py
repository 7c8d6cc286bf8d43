"""The markets of north and east on one ledger, whose time the test moves; both use north's order books."""

import time
from contextlib import AsyncExitStack, asynccontextmanager, closing, contextmanager
from unittest.mock import patch

from chaincode.metering.records import HomePeriod, Trades
from identity.certificates import Authority
from identity.credentials import load_roots
from identity.tls import TlsFolder
from market.endpoint import Endpoint
from market.households.household import Household
from market.portal.app import create_app
from market.portal.context import Portal
from market.read_model.views import Views
from market.service.duties.opening import prepare
from market.service.hosting import SilentHouses
from market.service.market import Market
from market.service.views import open_views
from market.storage.clock import NS, ReplayClock
from market.storage.folder import Town
from market.storage.membership import remote_membership
from market.storage.settings import TEMPLATE
from market.users.user_accounts import Accounts, Role
from network.gateway.server import GatewayThread
from network.solo.sequencer import SoloEngine
from network.solo.start import create_ledger
from tests.market.portal.conftest import PASSWORD, QUICK_HASH, patient_portal
from tests.market.service.town import FIRST, OPENS, bill_of, start_s
from tests.market.simulation.replay.days import TARIFF
from wattloom.rpc.server import ANY_PORT


@contextmanager
def towns(path, clock, tariffs, home, homes=None, *, path_length=0):
    """Yield each organisation's town, which has `ann` or its `homes`, and the engine of their ledger."""
    homes = homes or [[Household(home="ann", meter="AT1", **home)]] * 2
    now_s = start_s(OPENS)
    authorities = [
        Authority.create(f"{name} CA", organisation=name, not_before_s=now_s - 3_600, path_length=path_length)
        for name in ("north", "east")
    ]
    folder = create_ledger(path / "ledger", chain_id="valley", organisations=authorities, now_ns=now_s * NS)
    tls = TlsFolder(folder.tls_path)
    with (
        SoloEngine(folder, clock=clock.ns) as engine,
        GatewayThread(engine, tls=tls, address=ANY_PORT) as gateway,
    ):
        made = []
        for each, tariff, own in zip(authorities, tariffs, homes, strict=True):
            each.save(path / "authorities" / each.organisation)
            place = remote_membership(
                path / "authorities" / each.organisation,
                [gateway.address],
                folder.tls_path / "tls-ca.pem",
            )
            made.append(make_town(path / each.organisation, place, tariff, own))
        yield made, engine


def make_town(path, place, tariff, homes):
    text = TEMPLATE.substitute(
        organisation=place.authority.organisation,
        chain_id=place.chain_id,
        time_zone="+01:00",
        tariff="tariff.yaml",
        slot_minutes=60,
        address="",
        network=place.parameters()._replace(gate_closure_minutes=60),
        market="north",
    )
    town = Town.create(path, text, now_s=start_s(OPENS), membership=place)
    (path / "tariff.yaml").write_text(tariff)
    town.add_homes(homes, now_s=start_s(OPENS))
    return town


def endpoint_at(town, clock):
    roots = load_roots(town.path / town.settings.ledger.gateway_ca)
    return Endpoint(town.settings.ledger.gateways, roots, clock=clock.seconds)


@asynccontextmanager
async def two_markets(path, tariffs=(TARIFF, TARIFF), homes=None, **home):
    """Yield the markets of north and east, which have opened the days from `FIRST` on."""
    clock, markets = ReplayClock(start_s(OPENS) + 3_600), []
    async with AsyncExitStack() as stack:
        both, engine = stack.enter_context(towns(path, clock, tariffs, home, homes))
        await clock.drive(engine)
        for town in both:
            markets.append(Market(town, town.records(), endpoint_at(town, clock), clock, SilentHouses()))
            stack.callback(markets[-1].records.close)
            stack.push_async_callback(markets[-1].close)
            await prepare(markets[-1])
        yield markets


async def paid_nano(market):
    """Return what the home has paid for the first day, by its trades and its bill."""
    ref = HomePeriod(party_id=market.town.party("ann"), slot_start_s=start_s(FIRST))
    trades = await market.utility.evaluate("metering:read_trades", ref, Trades)
    return sum(trades.paid_nano) + (await bill_of(market, "ann")).amount_nano


@contextmanager
def signed_in(market, role=Role.STAFF, home="ann"):
    """Yield a browser at a market's portal."""
    town, name = market.town, f"{role}-{time.monotonic_ns()}"
    with (
        closing(open_views(town)) as views,
        closing(Accounts(town.accounts_url)) as accounts,
        patient_portal(),
    ):
        ledger = getattr(market, "endpoint", None) or endpoint_at(town, market.clock)
        portal = Portal(town, market.records, Views(views), accounts, market.clock.seconds, lambda: ledger)
        with patch("market.users.user_accounts.generate_password_hash", QUICK_HASH):
            accounts.accept(
                accounts.invite(role, home * (role is Role.HOME), now_s=0), name, PASSWORD, now_s=0
            )
        browser = create_app(portal).test_client()
        assert browser.post("/sign-in", data={"name": name, "password": PASSWORD}).status_code == 303
        yield browser
