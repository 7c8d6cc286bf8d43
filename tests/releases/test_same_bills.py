"""An upgraded market bills like a new one, and corrects no invoice that was right.

The stored markets have billed up to 2 July, and have opened the following week. Each goes on with its
settings untouched, and August is compared with a calculation that uses none of Wattloom's code. A new market
with the same choices has to meet the same figures.

The month has what the releases have billed differently: a stop of two weeks, a meter whose two registers run
in the same hour, a silent meter, and a day that only a home's own file reports.
No session or trade takes place.
"""

import asyncio
from collections import Counter
from datetime import date, timedelta
from fractions import Fraction
from functools import cache
from pathlib import Path
from tempfile import TemporaryDirectory
from xml.etree import ElementTree

import pytest
from msgspec.structs import replace

from chaincode.metering.records import PeriodRef
from market.billing.bills.statement import read_gain_cap
from market.billing.invoicing.documents import read_issued
from market.households.household import Household
from market.office.invoice_runs.months import InvoiceRunContext
from market.office.invoice_runs.run import write_run
from market.storage.clock import ReplayClock
from market.storage.folder import Town
from tests.market.service.duties.invoiced_month import CUSTOMERS
from tests.market.service.duties.support import changed
from tests.market.service.town import make_town, morning_after, opened, start_s
from tests.releases.shell import run, unpack

PRODUCER, FAMILY, SHOP = HOMES = ("home0001", "home0002", "home0003")
METERS = dict(zip(HOMES, ("h0", "h1", "h2"), strict=True))
FEED_IN_CENTS, VAT = 6, Fraction(120, 100)

JULY, AUGUST, SEPTEMBER = (date(2024, month, 1) for month in (7, 8, 9))
MORNINGS = (date(2024, 7, 31), date(2024, 8, 7), date(2024, 8, 28), SEPTEMBER, date(2024, 9, 5))
"""The days on which the service runs. Each opens a week, so nobody opens those from 15 to 28 August."""

SILENT = {FAMILY: date(2024, 8, 30), PRODUCER: date(2024, 8, 31)}
"""The day on which each of two meters reports nothing."""


def days(first, end):
    return [first + timedelta(days=number) for number in range((end - first).days)]


def registers_wh(home, day, hour):
    """Return a meter's import and export. The family's days are alike, so its estimate is exact."""
    is_sunny = 9 <= hour < 17
    if home == PRODUCER:
        return (0, 600 * (1 + day.day % 3)) if is_sunny else (300, 0)
    if home == FAMILY:
        return 500, 0
    return (1_200, 200) if is_sunny else (400, 0)


def table(homes, some_days, *, is_silent):
    rows = ["slot_start,home_id,import_kwh,export_kwh"]
    for home in homes:
        for day in (each for each in some_days if (each == SILENT.get(home)) == is_silent):
            for hour in range(24):
                drawn, fed_in = registers_wh(home, day, hour)
                rows.append(f"{day}T{hour:02}:00+01:00,{METERS[home]},{drawn / 1_000},{fed_in / 1_000}")
    return "\n".join(rows) + "\n"


def community_price(price, need_wh, surplus_wh):
    """Return the cents for a shared kWh on a day without a session, by the manual's formula."""
    middle = Fraction(price + FEED_IN_CENTS, 2)
    shared_wh = min(need_wh, surplus_wh)
    worth = middle * shared_wh + price * (need_wh - shared_wh) + FEED_IN_CENTS * (surplus_wh - shared_wh)
    return (3 * worth / max(need_wh, surplus_wh) + middle) / 4


def august_by_hand(kind):
    """Return each home's total in cents: the tariff for both registers, less what sharing saves."""
    charges, income = Counter(), Counter()
    for day in days(AUGUST, SEPTEMBER):
        for hour in range(24):
            price = 35 if 16 <= hour < 21 else 20
            measured = {home: registers_wh(home, day, hour) for home in HOMES}
            needs = {home: max(drawn - fed_in, 0) for home, (drawn, fed_in) in measured.items()}
            need_wh, surplus_wh = sum(needs.values()), measured[PRODUCER][1]
            inside = community_price(price, need_wh, surplus_wh)
            shared_wh = min(need_wh, surplus_wh) if kind == "sharing" else 0
            income[PRODUCER] += shared_wh * (inside - FEED_IN_CENTS)
            for home, (drawn, fed_in) in measured.items():
                charges[home] += drawn * price - Fraction(shared_wh * needs[home], need_wh) * (price - inside)
                income[home] += fed_in * FEED_IN_CENTS
    return {home: float((charges[home] * VAT - income[home]) / 1_000) for home in HOMES}


async def invoices(market):
    now_s = int(market.clock.seconds())
    office = InvoiceRunContext(market.town, market.records, market.utility, market.member("bank"), now_s)
    return await write_run(office)


async def go_on(town, first):
    """Run a market whose meters report from the day `first` on, and return the documents of its last run."""
    town.settings = replace(town.settings, ledger=replace(town.settings.ledger, address="127.0.0.1:0"))
    own_file = town.inbox / "homes" / PRODUCER / "own.csv"
    async with opened(town, ReplayClock(start_s(MORNINGS[0]))) as market:
        for morning in MORNINGS:
            if new_days := days(first, min(morning, SEPTEMBER)):
                (town.inbox / f"{morning}.csv").write_text(table(HOMES, new_days, is_silent=False))
                first = new_days[-1] + timedelta(days=1)
            if morning == SEPTEMBER:
                own_file.parent.mkdir(parents=True)
                own_file.write_text(table([PRODUCER], [SILENT[PRODUCER]], is_silent=True))
            await morning_after(market, morning - timedelta(days=1))
            if morning == MORNINGS[1]:
                assert (await invoices(market)).held == []
        last = await invoices(market)
        assert last.held == []
        for day in days(AUGUST, SEPTEMBER):
            ref = PeriodRef(organisation="town", slot_start_s=start_s(day))
            assert await read_gain_cap(market.utility, ref) is not None
        return last


def collected_cents(town, names):
    files = [town.invoices / "bank" / name for name in names if name.startswith("debits")]
    amounts = [each.text for file in files for each in ElementTree.parse(file).iterfind(".//{*}InstdAmt")]
    return [int(Fraction(each) * 100) for each in amounts]


def totals_of(last):
    return {each.home: each.asked_cents for each in last.invoices}


@cache
def new_markets_cents(kind):
    homes = [Household(home=home, meter=meter, since=AUGUST) for home, meter in METERS.items()]
    customers = CUSTOMERS.replace("  ann:", f"  {FAMILY}:").replace("  bob:", f"  {PRODUCER}:")
    with TemporaryDirectory() as folder:
        town = changed(make_town(Path(folder) / "town", homes), 'kind = "sharing"', f'kind = "{kind}"')
        (town.path / "customers.yaml").write_text(f"{customers}  {SHOP}: {{name: Shop}}\n")
        return totals_of(asyncio.run(go_on(town, AUGUST)))


@pytest.mark.long
@pytest.mark.parametrize(
    ("release", "part", "kind"),
    [
        ("71083aa", "town", "sharing"),
        ("83d02a5", "town", "sharing"),
        ("83d02a5", "peers", "peer-to-peer"),
        ("2cc8c31", "town", "sharing"),
        ("2cc8c31", "peers", "peer-to-peer"),
    ],
)
def test_a_stored_market_bills_a_further_month_like_a_new_one(release, part, kind, tmp_path):
    expected = new_markets_cents(kind)
    assert expected == pytest.approx(august_by_hand(kind), abs=1.5)  # charges, VAT and income are rounded
    folder = unpack(f"{release}/stored.tar.xz", tmp_path, part) / part / "town"
    run("identity renew-tls", folder / "ledger/tls", "--authority", folder / "ledger/tls")
    town = Town(folder)
    stored = read_issued(town.invoices)

    last = asyncio.run(go_on(town, date(2024, 7, 3)))

    assert totals_of(last) == expected
    assert collected_cents(town, last.bank_files) == [expected[FAMILY]]
    issued = read_issued(town.invoices)
    assert issued[: len(stored)] == stored
    new = issued[len(stored) :]
    assert [(each.first, each.home) for each in new] == [
        (it, home) for it in (JULY, AUGUST) for home in HOMES
    ]
    assert [each.number for each in new if each.corrects or each.differences] == []
