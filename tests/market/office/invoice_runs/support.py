"""Helpers that several test files share."""

from datetime import date, timedelta
from unittest.mock import patch

from market.billing.invoicing.documents import read_issued
from market.households.readings import Reading, Source
from market.meter_files.curves.quality import Quality
from market.office.invoice_runs.months import InvoiceRunContext
from market.portal.app import create_app
from market.service.duties.monthly_invoices import write_held_back
from market.service.schedule import events_of
from market.storage.agenda import Duty
from market.storage.folder import SETTINGS, Town
from tests.market.portal.conftest import PASSWORD
from tests.market.service.duties.support import june, open_on
from tests.market.service.town import morning_after, start_s, write_readings


def put_readings(market, first, last, wh=500):
    """Store the same energy for each hour of some days, for both homes."""
    reading = Reading(net_wh=[wh] * 24, quality=[Quality.MEASURED] * 24)
    for more in range((last - first).days + 1):
        found = dict.fromkeys(("ann", "bob"), reading)
        market.records.put_readings(start_s(first + timedelta(days=more)), found, source=Source.METER)


JULY_5 = date(2024, 7, 5)


def gross(days):
    """Return the cents of half a kWh in each hour: 277.5 a day and a fifth of that, each rounded half up."""
    return int(277.5 * days + 0.5) + int(55.5 * days + 0.5)


def with_setting(town, before, after):
    file = town.path / SETTINGS
    assert before in file.read_text()
    file.write_text(file.read_text().replace(before, after))
    return Town(town.path)


def office_of(market):
    now_s = int(market.clock.seconds())
    return InvoiceRunContext(market.town, market.records, market.utility, market.member("bank"), now_s)


def without_late_opening():
    """Leave missed days to the invoices, as releases up to 0.10.0 did."""
    return patch("market.office.invoice_runs.missed_days._has_tariff", return_value=False)


async def stop_over(market, *days):
    """Come back on 11 June: the days from the 9th on stay closed until another morning."""
    await open_on(market, 11)
    for day in map(june, days):
        write_readings(market.town.inbox / f"{day}.csv", day)
    with without_late_opening():
        await morning_after(market, june(12))


async def morning(market, yesterday):
    """Do a morning's duty; return the invoices that it has written."""
    before = read_issued(market.town.invoices)
    await morning_after(market, yesterday)
    today = market.day(int(market.clock.seconds()))
    await write_held_back(
        market, next(each for each in events_of(market.settings, today) if each.duty is Duty.BILL)
    )
    return read_issued(market.town.invoices)[len(before) :]


def stored(town):
    return {file: file.read_bytes() for file in town.invoices.rglob("*") if file.is_file()}


def signed_in(portal, role, home=""):
    portal.accounts.accept(portal.accounts.invite(role, home, now_s=0), role.value, PASSWORD, now_s=0)
    browser = create_app(portal).test_client()
    assert browser.post("/sign-in", data={"name": role.value, "password": PASSWORD}).status_code == 303
    return browser
