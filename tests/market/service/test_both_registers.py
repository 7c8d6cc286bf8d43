"""A running market bills a meter's import and export in full, or says how much it has netted."""

import re
from contextlib import contextmanager
from datetime import date
from decimal import Decimal

import pytest
from msgspec import UNSET
from msgspec.structs import replace

from chaincode.api import Int64Array
from chaincode.api.records import decode
from market.billing.bank.bookkeeping import make_export
from market.billing.bank.items import Receivables
from market.billing.bills.proof import BillProof, check_proof
from market.billing.invoicing.documents import invoices_of, read_issued
from market.corrections.decisions.correcting_prices import billed_prices, plan_correction, save_correction
from market.corrections.decisions.late_invoicing import add_late_correction
from market.office.changes.change_log import _unseen_tariff, command_user, follow_files
from market.office.documents.bill_proofs import sealed_tariff
from market.office.invoice_runs.run import write_run
from market.office.prices.tariff_preview import _recent_bills
from market.readings.file_import import take_file
from market.service.duties.spot_prices import fetch_late_prices
from market.storage.clock import ReplayClock
from market.tariffs import files
from market.tariffs.sealed import digest_of
from market.tariffs.tariff import Tariff
from market.users.user_accounts import Role
from tests.market.billing.papers import printed, table_rows
from tests.market.office.invoice_runs.support import JULY_5, office_of
from tests.market.portal.conftest import PASSWORD
from tests.market.portal.key_forms import confirm
from tests.market.portal.request_street import CENT_NANO, DAY, NOON_S, TARIFF, request_street
from tests.market.portal.stored_trades import text_of
from tests.market.service.duties.invoiced_month import invoices_of as write_due_invoices
from tests.market.service.duties.priced_days import spot
from tests.market.service.duties.spot_market import publish
from tests.market.service.duties.support import changed, june, open_on, state, town_of
from tests.market.service.town import FIRST, morning_after, opened, start_s, write_registers

pytestmark = pytest.mark.long

NETTED = TARIFF + "bill_both_registers: false\n"


def total_cents(import_kwh, export_kwh, *, bought_kwh=0, sold_kwh=0):
    """Compute an invoice from the registers alone; neighbours pay each other 11 ct."""
    charges = 16 * (import_kwh - bought_kwh) + 11 * bought_kwh + 4 * import_kwh
    income = 6 * (export_kwh - sold_kwh) + 11 * sold_kwh
    return charges + round(charges / 5) - income


@contextmanager
def invoiced_street(path, kind, tariff):
    """Yield a street in which Ann has got 3 kWh from Bob, who also fed in 4 kWh the day before."""
    with request_street(path / "town", kind=kind, stand_ins=kind == "peer-to-peer", tariff=tariff) as street:
        if kind == "peer-to-peer":
            for name, side, price_ct in (("ann", "buy", 11 + 4), ("bob", "sell", 11)):
                order = {"side": side, "slot": NOON_S, "energy_kwh": "3", "price_ct": price_ct}
                assert confirm(street.browser(name), "/market/orders", order).status_code == 303
            street.go_on_until(13)
        write_registers(street.market.town.inbox / "first.csv", DAY, ANN=(5, 2), BOB=(2, 5), CID=(0, 0))
        street._follow(morning_after(street.market, DAY))
        street._follow(write_due_invoices(street.market, JULY_5))
        yield street


def checked_proof(browser):
    """Return the proof of June, the genesis hash, and the result of checking it offline."""
    proof = decode(browser.get("/money/proof/2024-06").data, BillProof)
    genesis_hash = bytes.fromhex(
        browser.get("/money/month/2024-06/check.json").json["verdict"]["genesis_hash"]
    )
    return proof, genesis_hash, check_proof(proof, genesis_hash)


@pytest.fixture(scope="module", params=["sharing", "peer-to-peer"])
def street(request, tmp_path_factory):
    """A street that bills both registers. A correction has added 10 kWh to each of Ann's."""
    with invoiced_street(tmp_path_factory.mktemp("registers"), request.param, TARIFF) as street:
        write_registers(street.market.town.inbox / "corrected.csv", DAY, ANN=(15, 12))
        street._follow(morning_after(street.market, JULY_5))
        street._follow(write_run(office_of(street.market)))
        yield street


@pytest.mark.parametrize(
    ("home", "registers_kwh", "traded"),
    [("ann", (5, 2), {"bought_kwh": 3}), ("bob", (2, 9), {"sold_kwh": 3})],
)
def test_the_invoice_and_its_table_follow_the_registers(street, home, registers_kwh, traded):
    folder = street.market.town.invoices
    issued = invoices_of(folder, home)[0]
    [file] = folder.glob(f"*/{home}-{issued.number}.csv.gz")
    rows = table_rows(file)
    in_table = tuple(sum(Decimal(row[name]) for row in rows) for name in ("import_kwh", "export_kwh"))
    assert issued.invoice.total_cents == total_cents(*registers_kwh, **traded)
    assert (issued.metered.drawn_wh / 1_000, issued.metered.fed_in_wh / 1_000) == registers_kwh
    assert in_table == registers_kwh
    assert issued.reconciliation.rounding_nano == 0


def test_a_correction_that_keeps_the_net_energy_is_invoiced_and_booked(street):
    folder = street.market.town.invoices
    _, correction = invoices_of(folder, "ann")
    export = make_export(date(2024, 7, 1), read_issued(folder), Receivables(folder), None)
    rows = [(row.net_cents, row.vat_cents, row.income_cents) for row in export.invoices if row.home == "ann"]
    assert correction.asked_cents == total_cents(10, 10)
    assert "15.000 kWh consumption and 12.000 kWh feed-in in place of 5.000 kWh" in printed(correction)
    assert rows == [(85, 17, -12), (200, 40, -60)]
    assert export.problems == []


def test_the_proof_covers_both_registers(street):
    proof, genesis_hash, result = checked_proof(street.browser("ann"))
    assert (result.wrong, result.unproven) == ([], [])
    assert result.invoice_cents == total_cents(15, 12, bought_kwh=3)
    last = proof.periods[-1]
    for other_wh in (UNSET, Int64Array(last.statement.two_way_wh.values[::-1])):
        altered = replace(last, statement=replace(last.statement, two_way_wh=other_wh))
        [sentence] = check_proof(replace(proof, periods=[*proof.periods[:-1], altered]), genesis_hash).wrong
        assert "the bill is for other" in sentence


def test_the_page_of_the_day_agrees_with_the_invoice(street):
    ann = street.browser("ann")
    share = ann.get(f"/money/day/{DAY}.json").json["on_invoice"]
    assert share["total_nano"] == total_cents(15, 12, bought_kwh=3) * CENT_NANO
    assert "kWh both in and out" in text_of(ann, f"/money/day/{DAY}")


def test_a_tariff_that_nets_makes_the_invoice_say_how_much(tmp_path):
    with invoiced_street(tmp_path, "sharing", NETTED) as street:
        town = street.market.town
        [issued] = invoices_of(town.invoices, "ann")
        ann = street.browser("ann")
        proof, _, result = checked_proof(ann)
        statement = ann.get(f"/money/day/{DAY}/statement").json
        proposed = replace(town.tariff(), bill_both_registers=True)
        preview = _recent_bills(town, street.market.records, proposed, june(5))
    assert issued.invoice.total_cents == total_cents(3, 0, bought_kwh=3)
    assert "The meter counted 2.000 kWh more in each direction." in printed(issued)
    assert result.wrong == []
    assert proof.periods[-1].statement.netted_wh is UNSET
    assert not {"netted_wh", "two_way_wh"} & statement.keys()
    assert preview.after_cents - preview.before_cents == total_cents(4, 4)


async def test_each_day_follows_its_own_tariff_also_off_the_ledger(tmp_path):
    """8 June is open before the change, 9 June is opened after it, and 10 June is corrected too late."""
    town = town_of(tmp_path, june(8), june(10), NETTED)
    async with opened(town) as market:
        state(town, TARIFF)
        await open_on(market, 4)
        for day in map(june, (8, 9, 10)):
            write_registers(town.inbox / f"{day}.csv", day, AT1=(5, 1), AT2=(1, 0))
            await morning_after(market, day)
        take_file(town, market.records, write_registers(tmp_path / "late.csv", june(10), AT1=(7, 3)))
        market.records.settle_day(*market.records.due_days().popitem())
        add_late_correction(town, june(10))
        await write_due_invoices(market, JULY_5)
    [issued] = invoices_of(town.invoices, "ann")
    assert issued.tariff_days == [june(10)]
    assert issued.invoice.total_cents == total_cents(4 + 5 + 7, 1 + 3)
    assert issued.metered.netted_wh == 1_000
    assert issued.reconciliation.rounding_nano == 0


@pytest.mark.parametrize("stated", [TARIFF, re.sub("valid_from: .*", "valid_from: 2025-01-01", TARIFF)])
async def test_after_an_upgrade_opened_days_stay_netted_and_later_ones_are_not(tmp_path, monkeypatch, stated):
    """Release 0.10.0 has opened the days up to 8 June. The tariff file may hold next year's prices."""
    town = town_of(tmp_path, june(8), june(9), TARIFF)
    with monkeypatch.context() as earlier:
        earlier.setattr(Tariff, "with_registers_stated", lambda tariff: tariff)
        earlier.setattr(files, "_parsed", files._parsed.__wrapped__)
        async with opened(town) as market:
            digest = (await market.period(june(8))).tariff_digest
            follow_files(town, market.records)
    assert "bill_both_registers" not in sealed_tariff(town, june(8), None)
    async with opened(town) as market:
        with market.records.change_log() as log:
            assert _unseen_tariff(town, log) is None
        state(town, stated)
        await open_on(market, 4)
        for day in map(june, (8, 9)):
            write_registers(town.inbox / f"{day}.csv", day, AT1=(5, 1), AT2=(1, 0))
            await morning_after(market, day)
        await write_due_invoices(market, JULY_5)
    [issued] = invoices_of(town.invoices, "ann")
    assert digest_of(sealed_tariff(town, june(8), None)) == digest
    assert issued.invoice.total_cents == total_cents(4 + 5, 1)


async def test_a_quarter_bills_both_registers_at_late_and_corrected_prices(tmp_path):
    """The ledger bills both days at the fallback of 10 cents."""
    tariff = spot() + "\nfeed_in: [{cents_per_kwh: 6}]\n"
    days = [date(2024, 7, 31), date(2024, 8, 1)]
    town = changed(town_of(tmp_path, *days, tariff), 'invoice_period = "month"', 'invoice_period = "quarter"')
    async with opened(town, ReplayClock(start_s(days[0]) - 23 * 3_600)) as market:
        for day in days:
            write_registers(town.inbox / f"{day}.csv", day, AT1=(10, 4), AT2=(1, 0))
            await morning_after(market, day)
        publish(town, *days, prices=[300] * 24)
        await fetch_late_prices(market)
        await write_due_invoices(market, date(2024, 9, 5))
        [price] = (price for price in billed_prices(town, market.records) if price.key.part == "feed_in")
        cells = {"price": price.choice, "value": "16", "first": str(days[0]), "last": str(days[1])}
        entry = town, market.records, cells, date(2024, 9, 5)
        save_correction(*entry, digest=plan_correction(*entry).digest, by=command_user())
        await write_run(office_of(market))
    quarter, correction = invoices_of(town.invoices, "ann")
    assert (quarter.metered.drawn_wh, quarter.metered.fed_in_wh) == (20_000, 8_000)
    assert quarter.invoice.total_cents == 20 * 36 - 8 * 6
    assert quarter.reconciliation.late_prices_nano == 20 * 20 * CENT_NANO
    assert correction.asked_cents == -8 * 10
    assert quarter.reconciliation.rounding_nano == correction.reconciliation.rounding_nano == 0


def test_the_console_says_how_much_of_an_upload_is_netted(tmp_path):
    file = write_registers(tmp_path / "day.csv", FIRST, ANN=(5, 2))
    with request_street(tmp_path / "town", tariff=NETTED) as street, file.open("rb") as upload:
        accounts = street.portal.accounts
        accounts.accept(accounts.invite(Role.STAFF, "", now_s=0), "clerk", PASSWORD, now_s=0)
        page = street.browser("clerk").post("/office/readings", data={"file": upload}).text
    assert "The tariff nets 2.00 kWh of import" in " ".join(page.split())
