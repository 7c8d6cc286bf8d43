"""A vZEV's prices, from the forms to the invoices. Ann draws 12 kWh a day, of which 6 are from Bob."""

# ruff: noqa: F811 - the fixture `town` is imported

import asyncio
from concurrent.futures import ThreadPoolExecutor
from dataclasses import replace as changed
from datetime import date

import pytest
from msgspec.structs import replace

from market.billing.invoicing.documents import read_issued
from market.office.documents.bill_proofs import latest_invoice
from market.office.invoice_runs.months import InvoiceRunContext
from market.office.invoice_runs.run import write_run
from market.portal.app import create_app
from market.service.on_demand import answer_request
from market.users.user_accounts import Role
from tests.market.portal.conftest import PASSWORD, with_ledger
from tests.market.portal.price_forms import confirm, enter, faults, portal_of, preview_correction, rows_of
from tests.market.service.on_demand_town import ANN, APRIL, BOB, evening, hand_in, town  # noqa: F401 - fixture
from tests.market.service.town import bill_of, start_s

DAYS, LATER = [date(2024, 3, 30), date(2024, 3, 31)], date(2024, 10, 25)
GRID, OWN = "Energy from the grid", "Price of the community's own energy"


@pytest.fixture
def portal(town):
    town.add_homes([replace(each, since=DAYS[0], until=DAYS[1]) for each in (ANN, BOB)], now_s=start_s(APRIL))
    with portal_of(town, start_s(LATER)) as made:
        yield made


def invoices(town, today, days=()):
    """Bill and invoice; return what each new document asks for, and Ann's first bill on the ledger."""

    async def work():
        async with evening(town, today) as market:
            for day in days:
                hand_in(market, day)
            await answer_request(market)
            now_s = int(market.clock.seconds())
            run = await write_run(
                InvoiceRunContext(town, market.records, market.utility, market.member("bank"), now_s)
            )
            on_ledger = (await bill_of(market, "ann", DAYS[0])).amount_nano / 10**7
            return {each.home: each.asked_cents for each in run.invoices}, on_ledger

    with ThreadPoolExecutor(1) as thread:  # Playwright may have this thread's event loop
        return thread.submit(asyncio.run, work()).result()


def test_a_percentage_and_a_shared_fee_are_billed_and_corrections_change_only_invoices(town, portal, sign_in):
    staff = sign_in("", Role.STAFF)
    night = {"new1_of": "energy_cents", "new1_price": "20", "new1_from": "22:00", "new1_until": "06:00"}
    enter(staff, first="2024-03-01", energy_cents="30", inside_cents="80%", shared_fee="10,01", **night)
    # Of each 6 kWh, 4 flow by day and 2 at night: 4 * 30 + 2 * 20 = 160 cents, of which 80 % are 128.
    assert invoices(town, APRIL, DAYS) == ({"ann": 2 * (160 + 128) + 501, "bob": -2 * 128 + 500}, 288)
    assert latest_invoice(town, "ann", DAYS[0]).off_ledger, "no proof can compute a share"
    assert invoices(town, date(2024, 7, 1))[0] == {}

    def correct(*cells):
        with with_ledger(portal) as running:
            browser = create_app(running).test_client()
            browser.post("/sign-in", data={"name": "staff@", "password": PASSWORD})
            assert faults(preview_correction(browser, OWN, "21", "2024-03-31")) == ["value"]
            assert faults(preview_correction(browser, GRID, "31", "2024-04-01")) == ["first"]
            preview = preview_correction(browser, *cells)
            assert confirm(browser, preview).status_code == 303
        return [row[3] for row in rows_of(preview, "effect")]

    # On the second day, 4 kWh from the grid cost 50 cents more, and 4 kWh from Bob 40 cents more.
    assert correct(GRID, "80", "2024-03-31") == ["€3.60", "-€1.60"]
    assert invoices(town, LATER) == ({"ann": 360, "bob": -160}, 288)
    assert [each.cents_per_kwh for each in town.stated_tariff().charges if not each.hours] == [30, 80]
    ann = read_issued(town.invoices)[2]
    assert (ann.reconciliation.corrected_nano, ann.reconciliation.rounding_nano) == (360 * 10**7, 0)
    assert ann.rebate_nano == (160 + 360) // 5 * 10**7

    # Bob's 12 kWh have cost 128 + 288 cents, and now cost 10 cents each.
    portal = changed(portal, now_s=lambda: start_s(LATER) + 86_400)
    assert correct(OWN, "10", "2024-03-01") == ["-€2.96", "€2.96"]
    assert invoices(town, date(2024, 10, 27)) == ({"ann": -296, "bob": 296}, 288)
    assert (town.sharing_key().inside_cents_per_kwh, town.sharing_key().inside_percent) == (10, None)

    # Bob has left a day earlier. Ann's 6 kWh now cost 4 * 80 + 2 * 20 cents, and she has 2 of the 3 days.
    town.change_home(portal.records, "bob", until=DAYS[0], meter=None, today=date(2024, 10, 28))
    assert invoices(town, date(2024, 10, 28))[0] == {"ann": 360 - 60 + 667 - 501, "bob": 60 + 334 - 500}


def test_a_fee_of_zero_is_corrected_on_the_chosen_days_and_only_once(town, portal, sign_in):
    enter(sign_in("", Role.STAFF), first="2024-03-01", energy_cents="30", inside_cents="20", fee="0")
    invoices(town, APRIL, DAYS)
    with with_ledger(portal) as running:
        browser = create_app(running).test_client()
        browser.post("/sign-in", data={"name": "staff@", "password": PASSWORD})
        for first in ("2024-03-31", "2024-03-01"):
            assert (
                confirm(browser, preview_correction(browser, "Membership", "3,10", first)).status_code == 303
            )
    assert invoices(town, LATER)[0] == {"ann": 2 * 10, "bob": 2 * 10}
