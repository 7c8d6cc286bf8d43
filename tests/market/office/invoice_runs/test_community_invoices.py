"""A community's tariffs, fees, VAT treatments and number ranges."""

import csv
import re
from collections import Counter, defaultdict
from contextlib import closing
from datetime import date

import pytest
from typer.testing import CliRunner

from market.billing.bank.bookkeeping import make_export
from market.billing.bank.items import Receivables
from market.billing.bank.journal import Movement, MovementSource
from market.billing.bank.matching import Matcher
from market.billing.bills.key import BillingError
from market.billing.customers import read_customers
from market.billing.invoicing.documents import pdf_of, read_issued
from market.billing.invoicing.numbering import Gap, write_gap
from market.billing.letters.reminder_pdf import write_reminder
from market.billing.letters.reminders import due_reminders
from market.billing.letters.reminders import pdf_of as reminder_pdf_of
from market.commands.market.main import app as commands
from market.corrections.amounts.differences import TOTALS, changes_of
from market.office.bank.bookkeeping import tables_of
from market.office.customers.lookup import customers_of
from market.office.documents.invoice_list import find_invoices
from market.office.homes.importing import export_homes
from market.office.invoice_runs.changed_months import changed_months
from market.office.invoice_runs.run import preview_run
from market.office.invoice_runs.single_documents import DocumentService
from market.tariffs.tariff import TariffError
from tests.market.billing.papers import lacking, pages_of, read_pdf
from tests.market.meter_files.splits.samples import community, point_id
from tests.market.office.austria_by_hand import quarter_by_member
from tests.market.office.austrian_quarter import HEADING, MEMBERS, SMALL, TARIFF, change, make
from tests.market.office.official import INSTALLED_S, import_members, import_values, make_community
from tests.market.office.support import MONTHLY, run
from tests.market.service.town import make_town

TODAY = date(2025, 4, 20)


@pytest.fixture
def town(tmp_path):
    """Anna, who receives and gives, and the firm take part on 31 January and 1 February."""
    rows = [each for each in MEMBERS.splitlines(True) if each[0] in "m15"]
    members = "".join(rows).replace("2025-01-01;", "2025-01-31;2025-02-01").replace(";ja", ";")
    made = make(tmp_path, members, changes=MONTHLY)
    import_values(made, community(date(2025, 1, 30), 3, consumers=(100, 1, 1), producers=(100, 1, 100)))
    return made


def booked(town):
    issued, totals = read_issued(town.invoices), defaultdict(Counter)
    changes = changes_of(issued)
    for each in issued:
        for one in changes[each.number]:
            totals[each.customer.name].update({name: getattr(one, name) for name in TOTALS})
    return {name: dict(each) for name, each in totals.items()}


def text_of(town, number):
    return read_pdf(pdf_of(town.invoices, read_issued(town.invoices)[number - 1]).read_bytes())


@pytest.mark.parametrize("language", ["en", "de"])
def test_an_import_warns_of_english_invoices_only_where_they_are_english(tmp_path, language):
    town = make_community(tmp_path / "eeg", changes=[("billing =", f'language = "{language}"\nbilling =')])
    rows = f"Zählpunkt;direction;since;name\n{point_id(1)};consumption;2025-01-01;Anna\n"
    warnings = [each.sentence for each in import_members(town, rows).warnings]
    assert any("English invoices" in each for each in warnings) == (language == "en")


@pytest.mark.long
def test_a_quarter_equals_a_calculation_by_hand_and_each_range_has_no_gap(tmp_path):
    town = make(tmp_path, MEMBERS, utility=f"{SMALL}    - {{name: at-vat-20, since: 2025-03-01}}\n")
    points = community(date(2025, 1, 1), 90, consumers=(100, 50, 100), producers=(100, 30, 60))
    import_values(town, points)
    change(town, "home0001", vat_treatment="at-vat-20", vat_treatment_since="1.2.2025")
    change(town, "home0002", member_tariff="Sozial", member_tariff_since="2025-02-01")
    preview, written = run(town, preview_run), run(town)
    assert (written.held, written.invoices) == ([], preview.invoices)
    assert booked(town) == quarter_by_member(points)
    assert [each.due_cents for each in written.invoices] == [each.asked_cents for each in written.invoices]
    assert run(town).invoices == []
    issued = read_issued(town.invoices)
    assert [each.numbers.invoice for each in issued if each.numbers.invoice] == [
        f"RE-2025-{n:04}" for n in range(1, 10)
    ]
    assert [each.numbers.credit_note for each in issued if each.numbers.credit_note] == [
        f"GS-2025-{n:04}" for n in range(1, 8)
    ]
    [payouts] = town.invoices.rglob("payouts-*.xml")
    assert set(re.findall(r", ([-/0-9]+)</Ustrd>", payouts.read_text())) >= {"2025-01/2025-02", "2025-03"}
    purposes = re.findall(r"<Ustrd>(.*?)</Ustrd>", payouts.read_text())
    assert {re.search(r", (\w+ \w+)-2025-", each)[1] for each in purposes} == {"Rechnung RE", "Gutschrift GS"}
    matcher = Matcher(Receivables(town.invoices))
    by_text = {each.printed_number: [each.number] for each in issued}
    assert all(matcher._named(each) == by_text[each.split(", ")[-2].split(" ", 1)[1]] for each in purposes)
    texts = defaultdict(list)
    for each in issued:
        texts[each.customer.name].append(text_of(town, each.number))
    for each in issued:
        first, _ = pages_of(pdf_of(town.invoices, each).read_bytes())
        assert not lacking(first, f"Mitgliedsnr. {each.home[-1]} ", "Summe")
    assert ["Kleinunternehmerregelung" in each for each in texts["Bernd"]] == [True, False]
    assert not lacking(texts["Emil"][0], "(§ 22 UStG)", "USt. 13 %", "Zählpunktgebühr")
    assert not lacking(
        texts["Firma"][0], "Gutschrift GS-2025-", "Reverse Charge", "ATU33333333", "ATU12345675"
    )
    assert len(lacking(texts["Firma"][0], "RE-2025", "USt. 0", "Erstattung")) == 3
    export = make_export(date(2025, 4, 1), issued, Receivables(town.invoices), None)
    own_vat = {each.vat_percent: each.cents for each in export.sums if each.item == "self-billed VAT"}
    assert export.problems == []
    assert own_vat[13] == booked(town)["Emil"]["income_vat_cents"]
    with closing(town.records()) as records:
        exported = export_homes(town, records, separator=";").decode("utf-8-sig")
    assert len(import_members(town, exported).unchanged) == 5


@pytest.mark.long
def test_a_quarter_states_the_energy_of_its_lines_and_not_a_sum_of_rounded_months(tmp_path):
    town = make(
        tmp_path, f"{HEADING}1;{point_id(1)};consumption;2025-01-31;2025-02-01;;Anna;Gasse 1;;de;;;;\n"
    )
    points = community(date(2025, 1, 31), 2, consumers=(100,), producers=(100,))
    points[0].series["G.03"] = [10_400 if slot % 96 == 48 else 0 for slot in range(192)]  # mWh
    import_values(town, points)
    run(town)
    assert re.findall(r"0,02\d kWh", text_of(town, 1)) == ["0,021 kWh"] * 2


@pytest.mark.long
def test_a_joining_fee_is_charged_once_whatever_is_corrected(town):
    def fees():
        latest = {(each.home, each.month): each for each in read_issued(town.invoices)}
        lines = (line for each in latest.values() for line in each.invoice.charges)
        return [(line.first, line.cents) for line in lines if line.name == "Beitrittsgebühr"]

    run(town)
    assert fees() == [(date(2025, 1, 31), 2_000)]
    import_values(town, community(date(2025, 1, 31), consumers=(100, 1, 1), producers=(9, 1, 9), seed=1))
    assert [each.corrects for each in run(town).invoices] == [1, 2]
    assert fees() == [(date(2025, 1, 31), 2_000)]
    rows = [f"home0001;{point_id(n)};{way};2025-02-01" for n, way in ((1, "bezug"), (4, "erzeugung"))]
    assert not import_members(town, "\n".join(["home;meter;direction;since", *rows])).faults
    run(town)
    assert fees() == [(date(2025, 2, 1), 2_000)]
    assert 2_000 < booked(town)["Anna"]["net_cents"] < 2_300
    change(town, "home0001", joining_fee_paid="yes")
    assert [each.asked_cents for each in run(town).invoices] == [-2_000]
    assert fees() == []


@pytest.mark.long
def test_a_treatment_that_reaches_back_corrects_its_months_and_the_books_take_the_old_one_back(town):
    run(town)
    change(town, "home0002", vat_treatment="at-small-business", vat_treatment_since="2025-02-01")
    [correction] = run(town).invoices  # no amount changes, but the note does
    assert (correction.printed, correction.asked_cents, correction.corrects) == ("GS-2025-0005", 0, 4)
    assert not lacking(text_of(town, 5), "GS-2025-0005, berichtigt GS-2025-0004", "Kleinunternehmer")
    (town.path / "customers.yaml").write_text(f"{SMALL}    - {{name: at-vat-20, since: 2025-02-01}}\n")
    assert [each.printed for each in run(town).invoices] == ["RE-2025-0003 / GS-2025-0006"]
    export = make_export(date(2025, 4, 1), read_issued(town.invoices), Receivables(town.invoices), None)
    net, income = Counter(), Counter()
    for row in csv.DictReader(tables_of(export)["invoices"].decode("utf-8-sig").splitlines()):
        if row["month"] == "2025-02":
            net[row["vat_treatment"]] += round(float(row["net"]) * 100)
            income[row["income_treatment"]] += round(float(row["income"]) * 100)
    assert export.problems == []
    assert net["at-small-business"] == 0
    assert income["at-reverse-charge"] == 0
    assert net["at-vat-20"] > 0 > income["at-small-business"]
    assert run(town).invoices == []


@pytest.mark.long
def test_a_correction_cites_each_document_whose_amounts_it_corrects(tmp_path):
    def changed():
        with closing(town.records()) as records:
            return [month.month for month in changed_months(town, records)]

    members = "".join(MEMBERS.splitlines(True)[:2]).replace("2025-01-01;", "2025-01-31;2025-02-01")
    town = make(tmp_path, members)
    values = community(date(2025, 1, 31), 2, consumers=(100,), producers=(100,))
    import_values(town, values)
    run(town)
    import_values(town, values)
    assert changed() == []
    import_values(
        town, community(date(2025, 2, 1), 1, consumers=(1,), producers=(100,)), now_s=INSTALLED_S + 60
    )
    assert changed() == [2]
    (town.path / "customers.yaml").write_text(f"{SMALL}  carry_below_cents: 0\n")
    run(town)
    assert changed() == []
    (town.path / "customers.yaml").write_text(SMALL.replace("at-small-business", "at-vat-20"))
    assert changed() == [1, 2]
    [last] = run(town).invoices

    invoice, revised, _ = read_issued(town.invoices)
    january, february = invoice.extras.months[0].invoice.total_cents, revised.invoice.total_cents
    assert last.corrected == [1, 2]
    assert not lacking(
        text_of(town, 3),
        "berichtigt RE-2025-0001, RE-2025-0002",
        "Jänner 2025 (Rechnung RE-2025-0001):",
        "Februar 2025 (Rechnung RE-2025-0002):",
        f"(Rechnung RE-2025-0001, RE-2025-0002) -{(january + february) / 100:.2f}".replace(".", ","),
    )


@pytest.mark.long
def test_every_document_takes_its_range_and_payments_and_reminders_know_the_numbers(town):
    run(town)
    with closing(town.records()) as records:
        books, later = Receivables(town.invoices), date(2025, 6, 1)
        for text in ("RE-2025-0001", "Rechnung re 2025 0001 danke", "RE20250001", "invoice-1"):
            paid = Movement(
                source=MovementSource.CLERK, day=later, cents=books.claims[1].unpaid_cents, text=text
            )
            assert list(Matcher(books).decide(paid).shares) == [1]
        assert not lacking(text_of(town, 1), "Zahlungsreferenz: RE-2025-0001", "Mitgliedsnr. 1 ")
        [due] = due_reminders(books, customers_of(town, records), later)
        number = write_reminder(town.invoices, due.reminder).number
        assert "Rechnung RE-2025-0001" in read_pdf(reminder_pdf_of(town.invoices, number).read_bytes())
        assert [each.number for each in find_invoices(town, records, "gs-2025-0002")] == [2]
        assert any("Gutschrift GS-2025-0002" in each.read_text() for each in town.invoices.glob("bank/*.xml"))

        for command in (["invoices", "--list"], ["account", "home0001"], ["arrears"]):
            shown = CliRunner().invoke(commands, [command[0], str(town.path), *command[1:]])
            assert "RE-2025-0001 / GS-2025-0001 (1)" in shown.output

        desk = DocumentService(town, records, TODAY)
        new = desk.charge("home0001", "Plakette", 500, write=True)
        new += desk.charge("home0001", "Kulanz", -300, write=True) + desk.cancel(5, write=True)
        change(town, "home0001", name="Anna Neu")
        new += desk.reissue(1, write=True)
        assert [each.printed_number.replace("-2025-000", "") for each in new] == [
            *("RE3", "RE4", "RE5", "RE6 / GS5", "RE7 / GS6")
        ]
        assert "Kleinunternehmerregelung" in text_of(town, 5)
        assert not lacking(text_of(town, 8), "RE-2025-0001 / GS-2025-0001", "RE-2025-0007 / GS-2025-0006")
        write_gap(town.invoices, Gap(last_number=11))  # a restore has lost two, of either range
        assert desk.charge("home0001", "Mehr", 100, write=True)[0].printed_number == "RE-2025-0010"
        next_year = DocumentService(town, records, date(2026, 1, 2))
        assert next_year.charge("home0001", "Mehr", -100)[0].printed_number == "RE-2026-0001"


@pytest.mark.long
def test_an_instalment_has_the_communitys_vat_and_a_number_of_an_invoice(tmp_path):
    town = make(tmp_path, MEMBERS, utility=SMALL.replace("at-small-business", "at-vat-20"))
    with closing(town.records()) as records:
        DocumentService(town, records, date(2025, 3, 5)).set_terms("home0002", "year", 1_200, write=True)
    run(town)
    [asked] = [each for each in read_issued(town.invoices) if not each.months]
    assert (asked.party_id, asked.printed_number) == ("eeg.home0002", "RE-2025-0001")
    assert (asked.invoice.vat_cents, asked.invoice.vat_treatment) == (200, "at-vat-20")


def test_members_wait_for_a_tariff_or_a_vat_id_that_is_missing(town):
    change(town, "home0001", member_tariff="Neu")
    change(town, "home0002", vat_id="")
    assert {(each.home, each.reasons[0].partition(";")[0]) for each in run(town, preview_run).held} == {
        ("home0001", "the tariff file has no tariff Neu"),
        ("home0002", "owes VAT, and self-billing needs its vat_id"),
    }
    assert "write one of private, at-small-business" in change(town, "home0001", vat_treatment="13")[0]


@pytest.mark.parametrize(
    ("old", "new", "said"),
    [
        ("  credit_note_prefix: GS\n", "", "credit_note_prefix: number ranges need two different prefixes"),
        ("GS", "RE", "two different prefixes"),
        ("at-small-business", "at-flat-rate-13", "write one of at-small-business, at-vat-20, ch-exempt"),
        ("business}", "business, since: 2025-02-10}", "write the first day of a month"),
        ("business}", "business}\n    - {name: at-vat-20}", "are out of order"),
    ],
)
def test_a_communitys_settings_are_checked(tmp_path, old, new, said):
    (file := tmp_path / "customers.yaml").write_text(SMALL.replace(old, new))
    with pytest.raises(BillingError, match=said):
        read_customers(file)


@pytest.mark.parametrize(
    ("old", "new", "said"),
    [
        ("name: Mittag", "name: sozial", r"tariffs\[1\].name: 'sozial' is written twice"),
        ("7, hours: 10:00-16:00", "7", r"lines 23 and 24, tariffs\[1\].charges\[1\]: two prices"),
        (
            "cents_per_kwh: 5}]",
            "cents_per_kwh: 5}, {name: Netz, part: grid, energy_from: any, cents_per_kwh: 1}]",
            "remove Netz",
        ),
        ("amount: 20}", "amount: 20}\n  - {name: Beitrittsgebühr, amount: 30}", "charged twice"),
    ],
)
def test_each_tariff_of_the_file_is_checked(tmp_path, old, new, said):
    town = make_community(tmp_path / "eeg")
    (town.path / "tariff.yaml").write_text(TARIFF.replace(old, new))
    with pytest.raises(TariffError, match=said):
        town.stated_tariff()


def test_a_market_that_supplies_in_full_refuses_fees_that_it_would_not_bill(tmp_path):
    town = make_town(tmp_path / "town")
    (town.path / town.settings.tariff).write_text(TARIFF.replace("Europe/Vienna", town.settings.time_zone))
    with pytest.raises(TariffError, match="only the official split bills meter_fees, joining_fees;"):
        town.stated_tariff()
