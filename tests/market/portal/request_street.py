"""Three homes whose meter readings a test writes, with a portal, for trades by request.

The utility asks 20 ct, of which 4 ct are the grid fee, and pays 6 ct. On the day before `DAY`, Bob fed in
4 kWh at noon, and nobody had a use for it. So his agent expects that surplus, and sharing would pay him 6 ct.
"""

import asyncio
import re
from concurrent.futures import ThreadPoolExecutor
from contextlib import AsyncExitStack, closing, contextmanager
from datetime import timedelta
from unittest.mock import patch

from market.households.household import Household
from market.portal.app import create_app
from market.portal.context import Portal
from market.read_model.views import Views
from market.service.duties.opening import prepare
from market.service.hosting import SilentHouses
from market.service.market import Market
from market.service.run import run
from market.service.views import keeping_views, open_views
from market.storage.agenda import Duty
from market.storage.clock import ReplayClock
from market.storage.folder import Town
from market.storage.ledger import running_ledger
from market.users.user_accounts import Accounts, Role
from tests.market.portal.conftest import PASSWORD, QUICK_HASH, patient_portal
from tests.market.portal.key_forms import confirm
from tests.market.service.duties.invoiced_month import CUSTOMERS
from tests.market.service.town import FIRST, OPENS, make_town, morning_after, start_s
from tests.market.storage.editing import with_kind

DAY = FIRST + timedelta(days=1)
NOON_S = start_s(DAY) + 12 * 3_600
NAMES = ("ann", "bob", "cid")
CENT_NANO, CENT_NANO_PER_WH = 10**7, 10**4

TARIFF = """
name: Test
source: none
currency: EUR
time_zone: "+01:00"
valid_from: 2024-01-01
vat_percent: 20
charges:
  - {name: Energy, part: energy, energy_from: utility, cents_per_kwh: 16}
  - {name: Grid, part: grid, energy_from: any, cents_per_kwh: 4}
feed_in:
  - {cents_per_kwh: 6}
"""


class Street:
    """A market and its portal; `wait` runs a coroutine in the market's own thread."""

    def __init__(self, market, portal, wait):
        self.market, self.portal, self.wait = market, portal, wait
        self.app = create_app(portal)

    def browser(self, name):
        browser = self.app.test_client()
        assert browser.post("/sign-in", data={"name": name, "password": PASSWORD}).status_code == 303
        return browser

    def go_on_until(self, hour):
        """Do the duties of the slots until an hour of `DAY`."""
        now_s, until_s = int(self.market.clock.seconds()), start_s(DAY) + hour * 3_600
        self._follow(
            run(self.market, from_s=now_s, until_s=until_s, only=lambda each: each.duty is Duty.SLOT)
        )

    def bill(self, day, **noon_kwh):
        """Bill a day on which homes drew energy only at noon; negative energy was fed in."""
        rows = ["slot_start,home_id,load_kwh,pv_kwh,status"]
        for name in NAMES:
            for hour in range(24):
                kwh = noon_kwh.get(name, 0) * (hour == 12)
                rows.append(f"{day}T{hour:02d}:00+01:00,{name.upper()},{max(kwh, 0)},{max(-kwh, 0)},L1")
        self.market.town.inbox.mkdir(exist_ok=True)
        (self.market.town.inbox / f"{day}.csv").write_text("\n".join(rows))
        self._follow(morning_after(self.market, day))

    def _follow(self, work):
        async def with_views():
            async with keeping_views(self.market) as keeper:
                await work
                await keeper.caught_up()

        self.wait(with_views())


@contextmanager
def request_street(path, *, kind="sharing", bob_owes_vat=False, stand_ins=False, tariff=TARIFF):
    """Yield the street at 08:00 on `DAY`, with an account for each home."""
    make_town(path, [Household(home=name, meter=name.upper(), since=FIRST, until=DAY) for name in NAMES])
    (path / "tariff.yaml").write_text(tariff)
    settings = re.sub(r"(?m)^stand_ins.*\n", "", with_kind((path / "market.toml").read_text(), kind))
    rule = f"\nstand_ins = {str(stand_ins).lower()}"
    (path / "market.toml").write_text(settings.replace("\nkind = ", f"{rule}\nkind = ", 1))
    town = Town(path)
    bob = "Bob Maier, owes_vat: true, vat_id: ATU12345675" if bob_owes_vat else "Bob Maier"
    (path / "customers.yaml").write_text(CUSTOMERS.replace("Bob Maier", bob) + "  cid: {name: Cid Berg}\n")
    clock, stack = ReplayClock(start_s(OPENS) + 3_600), AsyncExitStack()
    records, views, accounts = (
        stack.enter_context(closing(each))
        for each in (town.records(), open_views(town), Accounts(town.accounts_url))
    )
    with patch("market.users.user_accounts.generate_password_hash", QUICK_HASH):
        for name in NAMES:
            accounts.accept(accounts.invite(Role.HOME, name, now_s=0), name, PASSWORD, now_s=0)

    async def start():
        endpoint = await stack.enter_async_context(running_ledger(town, clock))
        market = Market(town, records, endpoint, clock, SilentHouses())
        stack.push_async_callback(market.close)
        await prepare(market)
        return market, Portal(town, records, Views(views), accounts, clock.seconds, lambda: endpoint)

    # Playwright has an event loop of its own in this thread.
    with ThreadPoolExecutor(1) as thread, closing(asyncio.new_event_loop()) as loop, patient_portal():

        def wait(work):
            return thread.submit(loop.run_until_complete, work).result()

        try:
            street = Street(*wait(start()), wait)
            street.bill(FIRST, bob=-4)
            yield street
        finally:
            wait(stack.aclose())


def board(browser):
    return browser.get("/market/requests.json").json


def ask(browser, kwh, cents, slot=NOON_S, **how):
    """Publish a request, and return the fields by which an offer refers to it."""
    form = {"slot": slot, "energy_kwh": kwh, "price_ct": cents}
    assert confirm(browser, "/market/requests", form, **how).status_code == 303
    return {"slot": slot, "request": max(each["request"]["request_id"] for each in board(browser)["own"])}


def offers_by_request(browser):
    """Return (Wh, cents, Wh taken) of the offers for each own request, the first request first."""
    return [
        [
            (it["energy_wh"], it["price_nano_per_wh"] / CENT_NANO_PER_WH, it["accepted_wh"])
            for it in each["offers"]
        ]
        for each in reversed(board(browser)["own"])
    ]
