"""A community corrects a quarter: each member gets one correction, whose credit is one amount."""

import re
from datetime import date, datetime

import pytest

from market.billing.bank.account import statement_of
from market.billing.bank.bookkeeping import make_export
from market.billing.bank.collection import read_accounts
from market.billing.bank.items import Receivables
from market.billing.invoicing.documents import pdf_of, read_issued
from market.billing.invoicing.whole_credits import CreditRule
from market.office.bank.service import BankService
from tests.market.billing.bank.statements import document, transfer
from tests.market.billing.papers import lacking, read_pdf
from tests.market.meter_files.splits.samples import VIENNA, community, point_id
from tests.market.office.official import HEADING, TARIFF, import_members, import_values, make_community
from tests.market.office.support import run

APRIL_S, JULY_S, LATER_S = (
    int(datetime(2025, *day, 10, tzinfo=VIENNA).timestamp()) for day in ((4, 20), (7, 5), (10, 5))
)
FIRST, IBAN = date(2025, 2, 28), "DE89370400440532013000"


def values(first, days, milli_wh):
    """Anna gets the same energy from Paul in each quarter hour."""
    anna, paul = points = community(first, days, consumers=(100,))
    for point, codes in ((anna, anna.series), (paul, ("G.01", "G.01T"))):
        point.series = {code: [milli_wh * (code in codes)] * len(point.starts) for code in point.series}
    return points


def make(folder, iban, until="2025-04-10"):
    town = make_community(folder)
    (folder / "tariff.yaml").write_text(re.sub("11.5|10.25", "10", TARIFF).partition("fixed:")[0])
    rows = (
        f"1;{point_id(1)};consumption;{FIRST};{until};;Anna;Gasse 1;{iban};en\n"
        f"2;{point_id(2)};generation;{FIRST};{until};;Paul;Hof 5;;en\n"
    )
    import_members(town, HEADING + rows)
    import_values(town, values(FIRST, 32, 50_000))
    return town


def annas(town):
    return [each for each in read_issued(town.invoices) if each.customer.name == "Anna"]


def pay(town, invoice, now_s):
    content = document(
        transfer(invoice.pay_cents, f"Invoice {invoice.number}", day=invoice.issued_on),
        day=invoice.issued_on,
        name=f"S-{invoice.number}",
        iban=invoice.utility.iban,
    )

    async def book(office):
        desk = BankService(town, office.records, office.bank, office.today)
        await desk.statement([("statement.xml", content)], book=True)
        return (await read_accounts(office.bank, [invoice.party_id]))[invoice.party_id].balance_nano

    return run(town, book, now_s)


@pytest.mark.parametrize("iban", [IBAN, ""])
def test_a_credit_on_a_paid_quarter_is_set_off_whole_against_the_next(tmp_path, iban):
    town = make(tmp_path, iban)
    run(town, now_s=APRIL_S)
    pay(town, annas(town)[0], APRIL_S)
    import_values(town, values(date(2025, 4, 1), 10, 50_000))
    run(town, now_s=JULY_S)
    import_values(town, values(FIRST, 32, 25_000), now_s=JULY_S)
    assert len(run(town, now_s=JULY_S).invoices) == 2, "one correction for each member"

    first, second, correction = annas(town)
    # February: 4.8 kWh make 0.48 + 0.10, then 0.24 + 0.05. March: 148.6 kWh, 14.86 + 2.97, then 7.43 + 1.49.
    assert [first.asked_cents, second.asked_cents, correction.asked_cents] == [58 + 1783, 576, -29 - 891]
    assert (correction.corrects, correction.payment.carried_cents) == (first.number, 0)
    assert (correction.pay_cents, correction.balance.closing_cents) == (576 - 920, 576 - 920)
    text = read_pdf(pdf_of(town.invoices, correction).read_bytes())
    assert not lacking(
        text, "February 2025: 0.29 EUR in place of 0.58 EUR", "March 2025: 8.92 EUR in place of 17.83 EUR"
    )
    paid_out = [
        re.findall(r'InstdAmt Ccy="EUR">([\d.]+)', each.read_text())
        for each in town.invoices.rglob("payouts-*.xml")
    ]
    assert paid_out == ([["3.44"]] if iban else [])
    export = make_export(date(2025, 7, 1), read_issued(town.invoices), Receivables(town.invoices), None)
    rows = [
        (each.month, each.kind, each.gross_cents)
        for each in export.invoices
        if each.number == correction.number
    ]
    assert rows == [("2025-02", "correction", -29), ("2025-03", "correction", -891)]
    assert export.problems == []
    assert run(town, now_s=JULY_S).invoices == []


def test_a_credit_that_an_earlier_release_has_split_is_settled_once(tmp_path, monkeypatch):
    town = make(tmp_path, "", until="2025-04-10")
    with monkeypatch.context() as earlier:
        earlier.setattr(CreditRule, "is_whole", lambda *_, **__: False)
        run(town, now_s=APRIL_S)
        pay(town, annas(town)[0], APRIL_S)
        import_values(town, values(FIRST, 4, 0))  # 19.2 kWh less, which is 1.92 and 0.39 of VAT
        run(town, now_s=APRIL_S)
    split = annas(town)[1]
    assert (split.payment.due_cents, split.payment.carried_cents) == (-39, -192)

    import_values(town, values(date(2025, 4, 1), 10, 50_000))
    run(town, now_s=JULY_S)
    last = annas(town)[2]
    assert last.pay_cents == last.balance.closing_cents == 576 - 231
    assert pay(town, last, JULY_S) == 0, "the ledger account is even"
    assert run(town, now_s=LATER_S).invoices == []
    account = statement_of(Receivables(town.invoices), last.home)
    assert (account.balance_cents, account.kept_cents) == (0, 0)


def test_a_correction_of_some_months_names_the_first_invoice_and_leaves_out_no_day(tmp_path):
    town = make(tmp_path, IBAN, until="2025-03-31")
    run(town, now_s=APRIL_S)
    import_values(town, values(date(2025, 3, 10), 5, 0))
    run(town, now_s=APRIL_S)
    import_values(town, values(FIRST, 3, 0))
    run(town, now_s=APRIL_S)
    first, of_march, of_both = annas(town)
    assert of_march.months == [date(2025, 3, 1)]
    assert of_both.months == first.months
    assert (of_both.corrects, of_both.left_out) == (first.number, [])
    assert of_both.before_cents == first.asked_cents + of_march.asked_cents


def test_lines_name_their_hours_and_lines_without_energy_are_left_out(tmp_path):
    town = make(tmp_path, "", until="2025-03-31")
    night = '  - {name: Energy, part: energy, energy_from: any, cents_per_kwh: 7, hours: "22:00-06:00"}\n'
    file = tmp_path / "tariff.yaml"
    file.write_text(file.read_text().replace("feed_in:", f"{night}feed_in:"))
    import_values(town, values(FIRST, 1, 0))
    run(town, now_s=APRIL_S)
    [invoice] = annas(town)
    assert [(each.name.partition(point_id(1))[2], float(each.price)) for each in invoice.invoice.charges] == [
        (", 22:00-06:00", 0.07),
        ("", 0.1),
    ]
    assert invoice.extras.months[0].invoice.charges == ()
