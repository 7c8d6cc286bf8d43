"""One quantity has one name, one value and one rounding on all pages of a replayed market."""

import re
from contextlib import ExitStack, closing
from types import SimpleNamespace

import pytest
from hypothesis import example, given
from hypothesis import strategies as st

from chaincode.accounts.records import Account, Party
from chaincode.auction.messages import PlaceOrder
from chaincode.auction.records import OrderTerms, Side
from market.commands.market.deposits import book_deposit
from market.portal.app import create_app
from market.portal.context import Portal
from market.portal.formats import rounded_parts
from market.read_model.records import AccountMovement, Fact, MovementKind
from market.read_model.views import Views
from market.service.views import open_views
from market.tariffs.invoice_lines import NANO_PER_CENT
from market.users.user_accounts import Accounts, Role
from tests.market.portal.conftest import copy_of, with_ledger
from tests.market.portal.consortium import client_of
from tests.market.portal.support import follow_ledger, signed_in

HOME = "home0001"


@pytest.fixture(scope="module")
def site(town, tmp_path_factory):
    """A billed town on its ledger. One family has deposited 100.00, of which an order holds 0.15."""
    town = copy_of(town, tmp_path_factory.mktemp("figures"))
    with ExitStack() as stack:
        opened = (town.records(), open_views(town), Accounts(town.accounts_url))
        records, views, accounts = (stack.enter_context(closing(each)) for each in opened)
        now_s = records.last_entry().at_s
        portal = stack.enter_context(
            with_ledger(Portal(town, records, Views(views), accounts, lambda: now_s, None))
        )
        with pytest.MonkeyPatch.context() as patch:
            patch.setattr("market.storage.ledger.endpoint_of", lambda _: portal.ledger())
            book_deposit(town, HOME, 10_000, "june", save=True)
        order = PlaceOrder(
            market_id=town.settings.market_id,
            slot_start_s=portal.slots_of(portal.today())[-1],
            terms=OrderTerms(side=Side.BUY, energy_wh=1_000, price_nano_per_wh=150_000),
        )
        with client_of(portal, town.member(HOME)) as client:
            client.submit("auction:place_order", order)
            account = client.evaluate("accounts:statement", Party(party_id=town.party(HOME)), Account)
        follow_ledger(portal)
        app, [bill] = create_app(portal), portal.views.bills(town.party(HOME), 0, 2**40)
        yield SimpleNamespace(
            portal=portal,
            account=account,
            day=portal.local(bill.slot_start_s).date(),
            family=signed_in(app, portal, Role.HOME, HOME),
            auditor=signed_in(app, portal, Role.AUDITOR),
        )


def text_of(browser, path):
    return " ".join(re.sub("<[^>]+>", " ", browser.get(path).text).split())


def cents_after(label, text):
    """Return the amount that follows a label; what the home gets is negative."""
    gets, amount = re.search(rf"{label}:? (you get )?€([\d.]+)", text).groups()
    return round(100 * float(amount)) * (-1 if gets else 1)


def test_a_deposit_is_named_and_is_no_part_of_what_the_invoice_will_settle(site):
    money = text_of(site.family, "/money")
    bill = site.family.get(f"/money/day/{site.day}.json").json
    assert cents_after("Your deposit", money) == 10_000
    unsettled_cents = cents_after("Not settled yet, without VAT and fixed charges", money)
    assert unsettled_cents == round(bill["total_nano"] / NANO_PER_CENT) != 0
    for text in (money, text_of(site.family, "/money/account")):
        assert re.search(r"Deposit paid in [^€]* €100\.00", text)
        assert "Paid to your utility" not in text


def test_both_pages_show_the_available_money_that_the_ledger_would_accept(site, monkeypatch):
    assert site.account.locked_nano, "the balance differs from what is available"
    facts = SimpleNamespace(servers=["a server"], amounts_nano=[10**9])  # a replay has no hold node
    monkeypatch.setattr("market.portal.trading.private_trades.trading_facts", lambda *_: facts)
    for path in ("/money/account", "/market/private"):
        shown_cents = cents_after("Available for private trades", text_of(site.family, path))
        assert shown_cents == round(site.account.own_nano / NANO_PER_CENT), path


def test_services_have_the_day_and_the_amount_of_their_bill(site, monkeypatch):
    start_s, fact = site.portal.slots_of(site.day).start, Fact(height=1, at_s=0, tx_id="")
    paid = [  # the ledger pays the first on the event's day, and the second on the next
        AccountMovement(
            at_s=start_s + 3_600 * hour,
            kind=MovementKind.SERVICES,
            subject=f"evening/{start_s + 3_600 * event_hour}",
            amount_nano=nano,
            moved=fact,
        )
        for event_hour, hour, nano in ((8, 10, 544_000_000), (23, 25, 163_000_000))
    ]
    monkeypatch.setattr(site.portal.views, "movements", lambda *_: paid)
    listed = re.findall(
        r"Services to the grid (\w+,? \d+ \w+) you get €([\d.]+) Without VAT", text_of(site.family, "/money")
    )
    assert [(day.split()[1], amount) for day, amount in listed] == [(str(site.day.day), "0.71")]
    for path in ("/money", f"/money/day/{site.day}", f"/money/month/{site.day:%Y-%m}"):
        assert cents_after("Services to the grid", text_of(site.family, path)) == -71, path


@given(st.lists(st.just(0) | st.integers(-(10**10), 10**10), min_size=4, max_size=4))
@example([4_000_000, 4_400_000, 4_000_000, 0])
def test_services_keep_their_own_rounding_among_parts_that_add_up(parts_nano):
    names = ("energy_nano", "services_nano", "fixed_nano", "vat_nano")
    shown_nano = rounded_parts(SimpleNamespace(**dict(zip(names, parts_nano, strict=True))), 0, 0)
    assert abs(sum(shown_nano) - sum(parts_nano)) <= NANO_PER_CENT / 2
    assert abs(shown_nano[1] - parts_nano[1]) <= NANO_PER_CENT / 2
    assert all(abs(a - b) < NANO_PER_CENT for a, b in zip(shown_nano, parts_nano, strict=True))


def test_shared_energy_has_another_name_than_all_that_neighbours_used(site, monkeypatch):
    monkeypatch.setattr("market.portal.money.community._homes_behind", lambda *_: (10, True))
    console, community = (
        text_of(site.auditor, f"/console?day={site.day}"),
        text_of(site.family, "/market/community"),
    )
    used_kwh = float(re.search(r"Used by neighbours ([\d.]+) kWh traded or shared", console)[1])
    row = r"Shared after delivery To the grid \w+,? \d+ \w+ ([\d.]+) kWh ([\d.]+) kWh"
    shared_kwh, to_grid_kwh = map(float, re.search(row, community).groups())
    assert "Used by neighbours" not in community
    assert 0 < shared_kwh <= used_kwh
    assert to_grid_kwh == float(re.search(r"To the grid ([\d.]+) kWh", console)[1])
