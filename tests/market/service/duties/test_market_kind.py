"""The setting that makes a market peer-to-peer: when it applies, who is told, and where it is refused."""

import re
from contextlib import closing
from datetime import timedelta

import pytest
from msgspec.structs import replace
from typer.testing import CliRunner

from chaincode.metering.prices import prices_of
from chaincode.metering.records import is_peer_to_peer
from market.office.partners.charter_words import charter_words
from market.office.partners.charters import CharterError, require_signable
from market.portal.app import create_app
from market.portal.context import Portal
from market.portal.notices.sending import send_due
from market.read_model.views import Views
from market.service.duties.opening import open_days
from market.service.duties.spot_prices import set_prices
from market.service.views import keeping_views, open_views
from market.storage.agenda import AHEAD
from market.storage.clock import ReplayClock
from market.storage.folder import SETTINGS, Town
from market.storage.settings import SettingsError, parse_settings
from market.users.subscriptions import Subscription, Topic
from market.users.user_accounts import Accounts, Role
from network.client import Client
from tests.market.portal.mail_server import mail_server
from tests.market.portal.support import signed_in
from tests.market.portal.walks import text_of
from tests.market.service.duties import spot_market
from tests.market.service.duties.joint_markets import CHARTER
from tests.market.service.duties.support import town_of
from tests.market.service.town import FIRST, OPENS, bill_of, make_town, morning_after, opened, start_s
from tests.market.service.two_markets import endpoint_at, two_markets
from wattloom.cli import app

CHANGES = OPENS + timedelta(days=AHEAD + 1)
"""The first day that is not open after a market's first start."""

NO_STAND_INS = "without stand-ins"


def set_kind(town, kind):
    """Set the kind; `NO_STAND_INS` is a peer-to-peer market whose neighbours do not stand in."""
    file = town.path / SETTINGS
    stand_ins = "false" if kind == NO_STAND_INS else "true"
    text = re.sub(r"(?m)^stand_ins = \w+", f"stand_ins = {stand_ins}", file.read_text())
    named = "peer-to-peer" if kind == NO_STAND_INS else kind
    file.write_text(re.sub(r'(?m)^kind = "(sharing|peer-to-peer)"', f'kind = "{named}"', text))
    return Town(town.path)


def write_opposite_readings(town, day):
    """Let ann feed in 1 kWh at noon, which bob draws."""
    rows = [
        f"{day}T{hour:02d}:00+01:00,{meter},{load * (hour == 12)},{sun * (hour == 12)},L1"
        for meter, load, sun in (("AT1", 0, 1), ("AT2", 1, 0))
        for hour in range(24)
    ]
    (town.inbox / f"{day}.csv").write_text("\n".join(["slot_start,home_id,load_kwh,pv_kwh,status", *rows]))


async def changed(path, before, after):
    """Return a town that has opened its first week as one kind, and is now set to the other."""
    town = set_kind(make_town(path), before)
    async with opened(town):
        pass
    return set_kind(town, after)


@pytest.mark.parametrize("kinds", [("sharing", "peer-to-peer"), ("peer-to-peer", "sharing")])
async def test_a_change_applies_from_the_next_day_that_is_opened(tmp_path, kinds):
    town = await changed(tmp_path / "town", *kinds)
    paid = {}
    async with opened(town, ReplayClock(start_s(FIRST) + 3_600)) as market:
        for kind, day in zip(kinds, (CHANGES - timedelta(days=1), CHANGES), strict=True):
            assert is_peer_to_peer(await market.period(day)) == (kind == "peer-to-peer")
            write_opposite_readings(town, day)
            await morning_after(market, day)
            paid[kind] = [(await bill_of(market, home, day)).amount_nano for home in ("ann", "bob")]
    assert paid == {"sharing": [-130_000_000, 130_000_000], "peer-to-peer": [-60_000_000, 200_000_000]}


async def test_neighbours_stand_in_from_the_next_day_that_is_opened_with_the_setting(tmp_path):
    town = await changed(tmp_path / "town", NO_STAND_INS, "peer-to-peer")
    async with opened(town, ReplayClock(start_s(FIRST) + 3_600)) as market:
        assert not (await market.period(CHANGES - timedelta(days=1))).stand_ins
        assert (await market.period(CHANGES)).stand_ins


@pytest.mark.parametrize(
    ("kinds", "sentences"),
    [
        (("sharing", "peer-to-peer"), ["there is no rebate", "more than your tariff", "when you are away"]),
        (("peer-to-peer", "sharing"), ["You then get a rebate"]),
        ((NO_STAND_INS, "peer-to-peer"), ["you get its whole gain"]),
        (("peer-to-peer", NO_STAND_INS), ["you get no compensation"]),
    ],
)
async def test_families_are_told_before_the_kind_changes(tmp_path, kinds, sentences):
    town = await changed(tmp_path / "town", *kinds)
    async with opened(town, ReplayClock(start_s(FIRST) + 3_600)) as market, keeping_views(market) as keeper:
        await keeper.caught_up()
    now_s = [start_s(FIRST) + 3_600]
    with (
        closing(town.records()) as records,
        closing(open_views(town)) as views,
        closing(Accounts(town.accounts_url)) as accounts,
        mail_server(town, tmp_path) as inbox,
    ):
        portal = Portal(town, records, Views(views), accounts, lambda: now_s[0], None)
        pages = create_app(portal)
        browser = signed_in(pages, portal, Role.HOME, "ann")
        wish = Subscription(
            account="home",
            home="ann",
            address="ann@example.org",
            language="en",
            topics=[Topic.INVOICE],
            since_s=now_s[0],
            is_confirmed=True,
        )
        accounts.notices.choose(wish, code=None, now_s=0)
        for _ in range(2):
            send_due(pages, portal, town.settings.mail, "https://energy.example.org")
        [message] = inbox
        today = text_of(browser.get("/today"))
        assert message["Subject"] == "Your market changes on Sunday, 9 June"
        assert message["Subject"] in today
        for sentence in sentences:
            assert sentence in today
            assert sentence in message.get_content()
        browser.post("/home/orders", data={"orders": "yes"})
        assert records.household("ann").agent_orders
        now_s[0] = start_s(CHANGES)
        assert "Your market changes" not in browser.get("/today").text


async def test_a_day_with_spot_prices_stays_peer_to_peer_and_keeps_its_fee(tmp_path):
    town = set_kind(town_of(tmp_path, tariff=spot_market.TARIFF), "peer-to-peer")
    async with opened(town) as market:
        spot_market.publish(town, FIRST)
        await market.clock.wait_until(spot_market.at(OPENS, 14))
        await set_prices(market)
        period = await market.period(FIRST)
        fees = market.town.tariff().prices(market.slots_of(FIRST)).neighbours.tolist()
    assert is_peer_to_peer(period)
    assert not period.provisional
    assert period.shortfall_nano_per_wh.values[11:13] == (64_400, -430_000)
    assert [price.fee for price in prices_of(period)] == fees
    assert min(fees) > 0


def client_of(market):
    ledger = endpoint_at(market.town, market.clock)
    return ledger.blocking_client(market.town.member("utility"), patience_s=60)


async def open_as_peer_to_peer(*markets):
    """Let markets open the day `CHANGES` as peer-to-peer."""
    await markets[0].clock.wait_until(max(start_s(FIRST) + 3_600, markets[0].clock.seconds()))
    for market in markets:
        market.town = set_kind(market.town, "peer-to-peer")
        market.settings = market.town.settings
        await open_days(market)


async def test_the_members_of_a_charter_need_one_kind_of_market_and_the_same_order_books(tmp_path):
    async with two_markets(tmp_path) as (north, east):
        charter = replace(CHARTER, start_s=start_s(CHANGES))
        await open_as_peer_to_peer(north)
        with client_of(north) as client:
            for town, other in ((north.town, "east"), (east.town, "north")):
                with pytest.raises(CharterError, match=f"{other} runs another kind"):
                    require_signable(client, town, charter)
            await open_as_peer_to_peer(east)
            require_signable(client, north.town, charter)
            require_signable(client, east.town, charter)
            file = east.town.path / SETTINGS
            file.write_text(file.read_text().replace('market = "north"', 'market = "east"'))
            with pytest.raises(CharterError, match="north has its own order books"):
                require_signable(client, Town(east.town.path), charter)
        words = charter_words(north.town, north.records, charter, FIRST)
    assert "plan their trades in one session" in words.terms[0]
    assert "shar" not in " ".join(words.terms + words.warnings)


async def test_a_charter_cannot_begin_on_days_that_are_open_as_peer_to_peer(tmp_path):
    async with two_markets(tmp_path) as (north, _):
        north.settings = set_kind(north.town, "peer-to-peer").settings
        await north.clock.wait_until(start_s(FIRST) + 3_600)
        await open_days(north)
        town, ledger = north.town, endpoint_at(north.town, north.clock)  # it has the setting "sharing" again
        with Client(
            ledger.addresses,
            ca_certificate=ledger.ca_certificate,
            identity=town.member("utility"),
            clock=north.clock.seconds,
        ) as client:
            with pytest.raises(CharterError, match="open for another kind of market"):
                require_signable(client, town, replace(CHARTER, start_s=start_s(CHANGES)))
            require_signable(client, town, replace(CHARTER, start_s=start_s(CHANGES + timedelta(days=1))))


@pytest.mark.parametrize("lines", ['billing = "official-split"', "[day]\non_demand = true"])
def test_a_market_without_an_agenda_refuses_the_setting(tmp_path, lines):
    text = f'organisation = "a"\nchain_id = "a"\ntime_zone = "UTC"\ntariff = "t"\n{lines}\n'
    text += '[trading]\nkind = "peer-to-peer"'
    with pytest.raises(SettingsError, match=r"kind.*cannot trade"):
        parse_settings(text.encode(), tmp_path / SETTINGS)


def test_init_makes_a_peer_to_peer_market_with_its_own_books(tmp_path):
    words = ["market", "init", str(tmp_path / "town"), "--kind", "peer-to-peer"]
    refused = CliRunner().invoke(app, [*words, "--official-split"])
    assert refused.exit_code == 2
    assert not (tmp_path / "town").exists()
    assert CliRunner().invoke(app, words).exit_code == 0
    settings = Town(tmp_path / "town").settings
    assert (settings.trading.kind, settings.market_id) == ("peer-to-peer", "town")
