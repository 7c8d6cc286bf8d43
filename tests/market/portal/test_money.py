import csv
import re
from datetime import date

import pytest
from flask import render_template_string
from hypothesis import given
from hypothesis import strategies as st
from msgspec.structs import replace

from chaincode.api.records import decode
from market.billing.bills.statement import Statement
from market.households.household import Household
from market.office.invoice_runs.report import Document
from market.portal import charts
from market.portal.formats import adding_up
from market.portal.money.home_bills import month_bills
from market.portal.money.page import payment_name
from market.read_model.records import AccountMovement, Fact, MovementKind
from market.users.user_accounts import Role
from tests.market.billing.papers import read_pdf, sample


@pytest.fixture
def day(portal):
    """The first day that was billed."""
    return portal.local(portal.views.bills(portal.town.party("home0001"), 0, 2**40)[0].slot_start_s).date()


def test_the_lines_of_a_bill_make_its_total(sign_in, day):
    bill = sign_in("home0001").get(f"/money/day/{day}.json").json
    lines = [line for slot in bill["slots"] for line in slot["lines"]]
    assert {line["way"] for line in lines} >= {"shared", "utility"}
    for parts in (lines, bill["lines"]):
        assert sum(line["amount_nano"] for line in parts) == bill["total_nano"]
    assert len(bill["billed"]["tx_id"]) == 64


def test_energy_on_a_bill_is_what_the_meter_has_counted(sign_in, day):
    browser = sign_in("home0002")
    told = decode(browser.get(f"/money/day/{day}/statement").data, Statement)
    bill = browser.get(f"/money/day/{day}.json").json
    assert [sum(line["energy_wh"] for line in slot["lines"]) for slot in bill["slots"]] == list(
        told.metered_wh
    )


def test_a_table_has_every_slot_of_a_month_in_which_energy_flowed(sign_in, day):
    browser = sign_in("home0001")
    rows = list(csv.DictReader(browser.get(f"/money/month/{day:%Y-%m}.csv").text.splitlines()))
    month = browser.get(f"/money/month/{day:%Y-%m}.json").json
    total = sum(each["total_nano"] for each in month["days"])
    assert sum(float(row["amount"]) for row in rows) == pytest.approx(total / 1e9, abs=1e-3)
    told = decode(browser.get(f"/money/day/{day}/statement").data, Statement)
    flowed = {f"{day}T{hour:02d}:00+01:00" for hour, wh in enumerate(told.metered_wh) if wh}
    assert {row["slot_start"] for row in rows} == flowed


def test_pages_lead_from_the_account_to_a_slot(sign_in, day):
    browser = sign_in("home0002")
    assert browser.get("/money.json").json["months"][0]["days"][0]["day"] == str(day)
    assert f'href="/money/month/{day:%Y-%m}"' in browser.get("/money").text
    assert f'href="/money/day/{day}"' in browser.get(f"/money/month/{day:%Y-%m}").text
    assert "from neighbours" in browser.get(f"/money/day/{day}").text


def test_a_month_offers_to_check_its_invoice_only_once_it_has_one(sign_in, day, monkeypatch, tmp_path):
    browser, address = sign_in("home0002"), f"/money/month/{day:%Y-%m}"
    assert "Check this month<" in browser.get(address).text
    issued = sample(tmp_path, first=day.replace(day=1), last=day)
    monkeypatch.setattr("market.portal.money.page.invoices_of", lambda *_: [issued])
    assert "Check this month and its invoice" in browser.get(address).text


def test_a_home_without_bills_is_told_when_the_first_one_comes(sign_in, portal, day):
    portal.records.put_households([Household(home="new", meter="new")])
    browser = sign_in("new")
    assert "Your first bill comes" in browser.get("/money").text
    for address in (f"day/{day}", f"day/{day}.csv", f"day/{day}/statement", f"month/{day:%Y-%m}"):
        assert browser.get(f"/money/{address}").status_code == 404


def test_an_invoice_is_found_by_its_home_alone(sign_in, portal):
    folder = portal.town.path / "invoices" / "2024-06"
    folder.mkdir(parents=True, exist_ok=True)
    (folder / "home0001-7.pdf").write_bytes(b"%PDF-")
    assert sign_in("home0001").get("/money/invoice/7.pdf").data == b"%PDF-"
    assert sign_in("home0002").get("/money/invoice/7.pdf").status_code == 404


@pytest.mark.parametrize(
    "address",
    [
        "day/yesterday",
        "day/20240601",
        "day/2024-06-31",
        "day/0001-01-01",
        "month/2024-13",
        "month/9999-12",
        "month/x",
    ],
)
def test_nonsense_is_not_found(sign_in, address):
    assert sign_in("home0001").get(f"/money/{address}").status_code == 404


def test_a_day_can_be_printed(sign_in):
    browser = sign_in("home0001")
    text = read_pdf(browser.get("/money/day/2024-06-09.pdf", headers={"Accept-Language": "de"}).data)
    assert "home0001, 2024-06-09" in text
    assert "Energie pro kWh Betrag" in text
    assert "[U+" not in text
    assert browser.get("/money/day/2024-06-01.pdf").status_code == 404


@pytest.mark.parametrize(("home", "words"), [("home0001", "Taken off"), ("home0002", "Added to")])
def test_every_page_has_the_same_one_number_and_rebate_and_no_minus(sign_in, portal, day, home, words):
    browser = sign_in(home)
    [bill] = portal.views.bills(portal.town.party(home), 0, 2**40)
    metered_wh = decode(browser.get(f"/money/day/{day}/statement").data, Statement).metered_wh
    cents = [6 if wh < 0 else 35 if 16 <= hour < 21 else 20 for hour, wh in enumerate(metered_wh)]
    tariff_nano = 10_000 * sum(wh * each for wh, each in zip(metered_wh, cents, strict=True))
    rebate_nano = tariff_nano - bill.amount_nano
    assert rebate_nano > 10**7
    lines = browser.get(f"/money/day/{day}.json").json["lines"]
    gross_nano = sum(each["amount_nano"] * (1.2 if each["energy_wh"] > 0 else 1) for each in lines)
    for path in ("/today", "/money", f"/money/month/{day:%Y-%m}", f"/money/day/{day}"):
        page = browser.get(path).text
        card, _, parts = page.partition('id="gain"')[2].partition("<details")
        assert re.findall(r"(\w+ \w+) your invoice, with VAT</span> <b[^>]*>€([\d.]+)", card) == [
            (words, f"{abs(gross_nano) / 1e9:.2f}")
        ]
        without_parts = re.sub(r'id="parts">.*?</dl>|id="lines">.*?</ul>', "", card, flags=re.DOTALL)
        assert without_parts.count("€") == 2  # that figure, and one saving
        assert f"a rebate of €{rebate_nano / 1e9:.2f} " in parts
        assert "-€" not in page
        assert 'id="trading"' not in page
    assert "-€" not in browser.get("/history").text
    latest = browser.get("/money.json").json["latest"]
    assert (latest["days"][0]["total_nano"], latest["rebate_nano"]) == (bill.amount_nano, rebate_nano)


def test_a_bill_that_is_being_corrected_shows_no_rebate(sign_in, portal, day, monkeypatch):
    browser = sign_in("home0002")
    with monkeypatch.context() as meanwhile:
        meanwhile.setattr(portal.views, "basis", lambda _: None)
        meanwhile.setattr(portal.views, "bases", lambda bills: [None] * len(bills))
        for path in ("/today", "/money", f"/money/day/{day}"):
            page = browser.get(path).text
            assert "Your energy cost" in page
            assert "a rebate of" not in page
    assert all("a rebate of" in browser.get(path).text for path in ("/today", "/money"))


def test_costs_and_earnings_are_bars_on_one_scale():
    drawn = charts.bars([300, 0, -100, 150])
    assert (drawn.top, drawn.bottom, drawn.zero) == (300, -100, "M0,180 H960")
    assert drawn.above == "M36.0,180 V0 h168.0 V180 ZM756.0,180 V90 h168.0 V180 Z"
    assert drawn.below == "M516.0,180 V240 h168.0 V180 Z"
    assert charts.bars([0, 0]).above == charts.bars([-5]).above == ""


@pytest.mark.parametrize(("home", "kind"), [("home0001", "got"), ("home0002", "paid")])
def test_the_bars_of_the_day_and_the_month_stand_on_the_axis_and_fill_its_height(sign_in, home, kind):
    bars = re.findall(r'class="(paid|got)" d="M([\d.]+),(\d+) V(\d+)', sign_in(home).get("/money").text)
    assert bars == [(kind, "843.4", "240", "0"), (kind, "756.0", "240", "0")]  # the last of 7, and of 4


@pytest.mark.parametrize(
    ("asked_cents", "due_cents", "note"),
    [
        (-422, -134, ["€2.88 stays as credit for later invoices"]),
        (500, 200, ["€3.00 is paid from earlier credit"]),
        (500, 500, []),
    ],
)
def test_the_clerks_list_explains_why_the_bank_moves_less_than_an_invoice_asks(
    sign_in, day, asked_cents, due_cents, note
):
    amounts = {"asked_cents": asked_cents, "due_cents": due_cents, "differences_cents": 0}
    invoice = Document(
        number=1, home="home0001", month=day, corrects=None, due_on=day, tariff_days=0, **amounts
    )
    template = '{% from "_run.html" import documents with context %}{{ documents([invoice], false) }}'
    with sign_in("", Role.STAFF) as staff:  # this keeps the request's context open
        staff.get("/office/invoices")
        table = render_template_string(template, invoice=invoice)
    assert re.findall(">([^<]* credit[^<]*)<", table) == note


def test_costs_hang_below_earnings(app):
    template = '{% from "amounts.html" import bar_chart %}{{ bar_chart(bars) }}'
    with app.test_request_context():
        chart = render_template_string(template, bars=[("", "", -3 * 10**9), ("", "", 10**9), ("", "", None)])
    bars = re.findall(r'class="(paid|got)" d="M[\d.]+,(\d+) V(\d+)', chart)
    assert bars == [("paid", "180", "240"), ("got", "180", "0")]


def test_the_lines_of_a_bill_have_vat_on_purchases_only(sign_in, day):
    for home in ("home0001", "home0002"):
        browser = sign_in(home)
        rows = browser.get(f"/money/day/{day}").text.partition('id="lines"')[2].partition("</ul>")[0]
        lines = browser.get(f"/money/day/{day}.json").json["lines"]
        lines.sort(key=lambda line: line["way"] == "utility")  # the page has neighbours first
        gross = [
            (each["amount_nano"] * (1.2 if each["energy_wh"] > 0 else 1), each["energy_wh"]) for each in lines
        ]
        gross = [(nano, wh) for nano, wh in gross if abs(nano) >= 10**7]
        assert cents_in(rows) == pytest.approx([nano / 10**7 for nano, _ in gross], abs=0.999)
        assert re.findall(r"at ([\d.]+) ct", rows) == [f"{nano / wh / 10**4:.1f}" for nano, wh in gross]


@pytest.mark.parametrize(
    ("kind", "reference", "name"),
    [
        (MovementKind.PAID_OUT, "invoice-7", "Earnings moved to your invoice"),
        (MovementKind.PAID_IN, "invoices-1-9", "Costs settled by your invoice"),
        (MovementKind.PAID_OUT, "transfer-4711", "Paid out to you"),
        (MovementKind.PURSES, "order-1", "Purse for private trades"),
    ],
)
def test_only_what_a_bank_has_paid_is_called_paid_out(app, kind, reference, name):
    moved = AccountMovement(
        at_s=0, kind=kind, subject=reference, amount_nano=1, moved=Fact(height=1, at_s=0, tx_id="")
    )
    with app.test_request_context():
        assert payment_name(moved) == name


def test_earnings_by_services_count_on_their_events_day_in_the_saving_and_on_each_page(
    sign_in, portal, monkeypatch
):
    browser = sign_in("home0001")
    before = browser.get("/money/savings.json").json
    day = before["months"][0]["days"][-1]["day"]
    assert "You also" not in browser.get("/today").text
    start_s, fact = portal.slots_of(date.fromisoformat(day)).start, Fact(height=1, at_s=0, tx_id="")
    paid = [  # days later; the last one is a penalty for a day without a bill
        AccountMovement(
            at_s=start_s + 5 * 86_400,
            kind=MovementKind.SERVICES,
            subject=f"a/{at_s}",
            amount_nano=nano,
            moved=fact,
        )
        for at_s, nano in ((start_s, 15 * 10**8), (start_s + 3_600, -4 * 10**8), (86_400, -(10**9)))
    ]
    monkeypatch.setattr(
        portal.views,
        "movements",
        lambda _home, first_s, end_s, *_: [e for e in paid if first_s <= e.at_s < end_s],
    )
    after = browser.get("/money/savings.json").json
    assert after["saved_nano"] - before["saved_nano"] == after["earned_nano"] == 11 * 10**8
    assert after["months"][0]["days"][-1]["earned_nano"] == 11 * 10**8
    assert "Services to the grid</dt>" in browser.get("/money/savings").text
    for page in (f"/money/day/{day}", f"/money/month/{day[:7]}"):
        assert browser.get(f"{page}.json").json["services_nano"] == -11 * 10**8
    for page in ("/today", "/money", f"/money/day/{day}", f"/money/month/{day[:7]}"):
        assert re.search(r"Services to the grid</dt>.*you get €1\.10", browser.get(page).text), page


def test_earnings_by_services_are_shown_without_opening_the_account(sign_in, portal, monkeypatch):
    browser = sign_in("home0001")
    assert 'id="services"' not in browser.get("/money").text
    fact = Fact(height=1, at_s=0, tx_id="")
    earned = AccountMovement(
        at_s=0, kind=MovementKind.SERVICES, subject="evening/0", amount_nano=11 * 10**8, moved=fact
    )
    monkeypatch.setattr(portal.views, "movements", lambda *_: [earned])
    card = browser.get("/money").text.partition('id="services"')[2].partition("</section>")[0]
    assert "you get" in card
    assert "1.10" in card


def cents_in(html):
    """Return the amounts of some lines of a page; what the home gets is negative."""
    found = re.findall(r"<b[^>]*>(you get )?€([\d.]+)</b>", html)
    return [round(100 * float(amount)) * (-1 if gets else 1) for gets, amount in found]


@pytest.mark.parametrize("earned_nano", [0, 3_000_000, 945_000_000])
def test_a_month_has_one_total_and_visible_lines_that_add_up_to_it(
    sign_in, portal, day, monkeypatch, earned_nano
):
    earned = AccountMovement(
        at_s=0,
        kind=MovementKind.SERVICES,
        subject=f"evening/{portal.slots_of(day).start}",
        amount_nano=earned_nano,
        moved=Fact(height=1, at_s=0, tx_id=""),
    )
    monkeypatch.setattr(portal.views, "movements", lambda *_: [earned])
    browser = sign_in("home0002")
    for path in (f"/money/day/{day}", f"/money/month/{day:%Y-%m}", "/money"):
        page = browser.get(path).text
        headline = cents_in(page.partition('id="total"')[2])[0]
        parts = cents_in(page.partition('id="parts"')[2].partition("</dl>")[0])
        assert (sum(parts), len(parts)) == (headline, 3 if earned_nano > 10**7 else 2), path
        assert 0 not in cents_in(page)
        if "/day/" in path:
            assert sum(cents_in(page.partition('id="lines"')[2].partition("</ul>")[0])) == headline
    assert cents_in(page.partition("Total by month")[2].partition("</section>")[0]) == [headline]


def test_an_earlier_month_has_its_invoices_total_or_else_what_it_adds(sign_in, day, monkeypatch, tmp_path):
    browser, month = sign_in("home0002"), day.replace(day=1)
    with_vat_nano = browser.get("/money.json").json["latest"]["on_invoice"]["total_nano"]
    monkeypatch.setattr("market.portal.money.page.month_bills", lambda *asked: month_bills(*asked) * 2)
    assert browser.get("/money.json").json["months"][1]["on_invoice_nano"] == with_vat_nano
    issued = sample(tmp_path, first=month, last=day)
    monkeypatch.setattr("market.portal.money.page.invoices_of", lambda *_: [issued])
    listed = browser.get("/money").text.partition("as invoiced")[2]
    assert cents_in(listed)[0] == issued.invoice.total_cents


@pytest.mark.parametrize(
    ("late_nano", "words"),
    [
        ((-570_000_000, 230_000_000), "change your invoice by €0.34 in your favour"),
        ((80_000_000, 150_000_000), "add €0.23 to your invoice"),
        ((1_000_000, 2_000_000), None),
    ],
)
def test_an_invoiced_month_names_what_late_readings_of_other_meters_add(
    sign_in, day, monkeypatch, tmp_path, late_nano, words
):
    issued = sample(tmp_path, first=day.replace(day=1), last=day)
    late_days = [replace(issued.days[0], late_sums_nano=nano) for nano in late_nano]
    issued = replace(issued, days=(*issued.days, *late_days))
    monkeypatch.setattr("market.portal.money.page.invoices_of", lambda *_: [issued])
    page = sign_in("home0002").get(f"/money/month/{day:%Y-%m}").text
    assert "Rounding and other items" in page
    assert words in page if words else "Late readings" not in page


@given(st.lists(st.integers(-(10**10), 10**10), min_size=1, max_size=6))
def test_rounded_parts_add_up_to_the_rounded_total_and_stay_within_a_cent(parts_nano):
    shown = adding_up(parts_nano, sum(parts_nano))
    assert abs(sum(shown) - sum(parts_nano)) <= 5_000_000
    assert all(abs(rounded - exact) < 10**7 for rounded, exact in zip(shown, parts_nano, strict=True))
