"""What a customer reads on an invoice."""

import re
import tarfile
from datetime import date
from decimal import Decimal
from pathlib import Path

import pytest
from babel.messages.extract import extract_from_dir
from msgspec.structs import replace

from chaincode.api.records import decode, encode
from market.billing.customers import Language
from market.billing.invoicing.issued import Difference, IssuedInvoice
from market.billing.invoicing.meter_section import metered_of
from market.billing.pdf.invoice_pdf import draw_invoice
from market.billing.pdf.paper import OWN_LETTERS
from market.billing.pdf.particulars import missing_particulars
from market.billing.wording import BILLING, REGIONAL_WORDS, Wording
from market.corrections.amounts.causes import with_reasons
from market.tariffs.home_choices import TariffChoice
from market.tariffs.invoice_lines import Delivered, make_invoice
from market.translation import read_catalogue
from tests.market.billing.hamlet import CUSTOMERS
from tests.market.billing.papers import FIRST, TARIFF, issued_for, lacking, march, printed, sample

ANN = CUSTOMERS.homes["ann"]
UTILITY = replace(
    CUSTOMERS.utility, vat_id="ATU12345675", complaints="Energy Ombudsman, help@ombudsman.example"
)


def test_an_invoice_announces_its_debit_and_names_both_parties(tmp_path):
    assert not lacking(
        printed(sample(tmp_path, utility=replace(UTILITY, creditor_id="at61 zzz 0123 4567 890"))),
        "We collect 74.53 EUR from your account AT61…3201",
        "direct debit on 21 April 2026",
        "Mandate reference: M-ann",
        "Creditor ID: AT61ZZZ01234567890",
        "Main Street 1 · 1010 Smalltown VAT ID ATU12345675",
        "Garden Road 2",
        "You can complain here: Energy Ombudsman, help@ombudsman.example",
    )


def test_an_iban_that_was_written_in_groups_is_masked_too(tmp_path):
    text = printed(sample(tmp_path, customer=replace(ANN, iban="AT61 1904 3002 3457 3201")))
    assert "AT61…3201" in text
    assert "1904" not in text


@pytest.mark.parametrize(("mandate", "currency"), [(None, "EUR"), (ANN.mandate, "AUD")])
def test_no_debit_is_announced_that_the_bank_does_not_get(tmp_path, mandate, currency):
    invoice = make_invoice(*march(tmp_path, tariff=TARIFF.replace("EUR", currency)))
    text = printed(issued_for(invoice, customer=replace(ANN, mandate=mandate)))
    assert not lacking(
        text, f"transfer 74.53 {currency}", "AT48 3200 0000 1234 5864", "reference: invoice-17"
    )
    assert "Mandate" not in text


def test_lines_whose_price_changed_have_their_days_and_others_have_none(tmp_path):
    assert not lacking(
        printed(sample(tmp_path)),
        "Energy, 1 to 10 March 2026 90.000 kWh 0.30 EUR/kWh 27.00",
        "Energy, 11 to 28 March 2026 162.000 kWh 0.255 EUR/kWh 41.31",
        "Grid 252.000 kWh 0.05 EUR/kWh 12.60",
        "Metering, 1 to 20 March 2026 20 days 0.10 EUR/day 2.00",
        "Metering, 21 to 28 March 2026 8 days 0.20 EUR/day 1.60",
    )


def test_each_meter_has_its_time_and_each_direction_its_energy(tmp_path):
    tariff, delivered = march(tmp_path)
    change_s = delivered.slot_start_s + (10 * 24 + 11) * 3_600

    def meters_of(home, start_s, end_s):
        return [
            ("OLD1", False, start_s, change_s),
            ("NEW2", False, change_s, end_s),
            (home, True, start_s, end_s),
        ]

    issued = sample(tmp_path, metered=metered_of("ann", delivered, tariff.zone, meters_of))
    assert not lacking(
        printed(decode(encode(issued), IssuedInvoice)),
        "OLD1 1 Mar 2026, 00:00 11 Mar 2026, 11:00",
        "NEW2 11 Mar 2026, 11:00 29 Mar 2026, 00:00",
        "ann (feed-in) 1 Mar 2026, 00:00",
        "Consumption by the meter 252.000 kWh Feed-in by the meter 336.000 kWh",
    )


def test_a_german_invoice_marks_estimates_and_tariff_days_and_lists_carried_differences(tmp_path):
    issued = sample(tmp_path, customer=replace(ANN, language=Language.GERMAN))
    days = [replace(each, estimated=each.day.day in (7, 8, 9, 22)) for each in issued.days]
    days[13:16] = (replace(each, by_tariff_nano=0) for each in days[13:16])
    cents = {"net_cents": 25, "vat_cents": 5, "income_cents": -2}
    small = Difference(
        month=date(2026, 2, 1), corrects=3, vat_percent=Decimal(20), ledger_nano=0, days=(), **cents
    )
    unseen = replace(small, corrects=2, **dict.fromkeys(cents, 0))
    payment = replace(issued.payment, due_cents=7_481)
    text = printed(replace(issued, days=tuple(days), differences=(unseen, small), payment=payment))
    assert not lacking(
        text,
        "Geschätzt, weil Messwerte fehlen: 7. bis 9. März 2026, 22. März 2026.",
        "7* 8* 9*",
        "nach Tarif abgerechnet: 14. bis 16. März 2026.",
        "Summe 74,53 EUR Berichtigung für Februar 2026 (Rechnung 3): Kosten 0,25, USt. 20 % 0,05, "
        "Erlös -0,02 0,28 Zu zahlen 74,81 EUR",
    )


def test_a_correction_names_the_invoice_and_the_days_that_it_changes(tmp_path):
    issued = sample(tmp_path, corrects=9, before_cents=8_000)
    before = [replace(each, metered_wh=-1_000) if each.day.day < 9 else each for each in issued.days]
    payment = replace(issued.payment, due_cents=-547)
    assert not lacking(
        printed(replace(issued, before_days=tuple(before), days=issued.days[:-2], payment=payment)),
        "Invoice 17, corrects 9",
        "Days taken off: 27 to 28 March 2026",
        "6 March 2026: -3.000 kWh in place of -1.000 kWh More days with other readings: 7 to 8 March 2026",
        "Total 74.53 EUR Billed so far (invoice 9) -80.00 You get 5.47 EUR",
    )


def test_no_payout_is_promised_that_a_set_off_may_take(tmp_path):
    earnings = sample(tmp_path)
    earnings = replace(earnings, payment=replace(earnings.payment, due_cents=-547))
    assert not lacking(printed(earnings), "We transfer 5.47 EUR", "we may set that off first")
    credit_note = printed(replace(earnings, corrects=9, before_cents=8_000))
    assert "We pay out what is not set off" in credit_note
    assert "We transfer" not in credit_note


def test_a_month_that_a_move_has_taken_whole_is_drawn_without_days(tmp_path):
    tariff, delivered = march(tmp_path)
    nothing = make_invoice(tariff, Delivered.alone(0, 3_600, delivered.metered_wh[:0]))
    assert "You were not our customer in this month." in printed(issued_for(nothing, days=()))


def test_many_lines_and_long_names_go_on_to_further_pages_whole(tmp_path):
    name = "Levy for the upkeep of rural lines and transformers, no. {:02}"
    more = "".join(
        f"  - {{name: '{name.format(at)}', part: levy, energy_from: any, cents_per_kwh: 1}}\n"
        for at in range(60)
    )
    invoice = make_invoice(*march(tmp_path, tariff=TARIFF.replace("feed_in:", f"{more}feed_in:")))
    text = printed(issued_for(invoice, customer=replace(ANN, name="W" * 70, address=("Long Lane " * 7,) * 5)))
    assert text.count("What you pay for Quantity Net price Amount") == 3
    assert text.count("252.000 kWh 0.01 EUR/kWh 2.52") == 60
    assert not lacking(text, "W" * 70, "59", "Invoice 17 · page 3", "Please ask us first")


def test_a_customers_text_stays_text(tmp_path):
    name = r"{nb} %(day)s **x** <b> \) Tj"
    issued = sample(
        tmp_path, customer=replace(ANN, name=name, address=("One\nline \N{RIGHT-TO-LEFT OVERRIDE}12",))
    )
    assert not lacking(printed(issued), name, "One line 12")


def test_the_invoices_of_an_earlier_release_are_drawn():
    with tarfile.open(Path(__file__).parents[3] / "releases" / "861bf0a" / "stored.tar.xz") as archive:
        member = next(each for each in archive if each.name.endswith("invoices/issued/1.json"))
        issued = decode(archive.extractfile(member).read(), IssuedInvoice)
    total = Wording(issued.customer.language, issued.invoice.currency).money(issued.invoice.total_cents)
    assert not lacking(printed(issued), issued.customer.name, total)


def test_missing_details_are_named_once_with_their_remedy_and_the_invoice_is_drawn(tmp_path):
    bare = sample(
        tmp_path,
        utility=replace(CUSTOMERS.utility, address=(), contact=""),
        customer=replace(ANN, address=()),
    )
    warnings = missing_particulars([replace(bare, party_id=f"town.h{number}") for number in range(200)])
    assert [re.findall("`(.+?)`", str(each))[:1] for each in warnings] == [
        ["vat_id"],
        ["address"],
        [],
        ["complaints"],
    ]
    assert "the address of h0, h1, h2, h3, h4 and 195 more" in str(warnings[2])
    assert draw_invoice(bare, "ann-17.csv").startswith(b"%PDF")
    assert missing_particulars([sample(tmp_path, utility=UTILITY)]) == []


def test_an_invoice_without_vat_needs_no_vat_id_or_address(tmp_path):
    invoice = make_invoice(*march(tmp_path, tariff=TARIFF.replace("vat_percent: 20", "vat_percent: 0")))
    assert missing_particulars([issued_for(invoice, customer=replace(ANN, address=()))]) == []


def test_every_sentence_has_a_translation_with_its_values_and_none_is_left_over():
    readers = [(f"{name}.py", "python") for name in ("pdf/*", "vat", "wording", "letters/*", "invoicing/*")]
    sentences = {
        found[2] for found in extract_from_dir(BILLING, readers, keywords={"say": None, "later": None})
    }
    for language in set(Language) - {Language.ENGLISH}:
        catalogue, words = read_catalogue(BILLING, language), Wording(language, "EUR")
        assert catalogue.keys() == sentences
        for english, other in catalogue.items():
            assert set(re.findall(r"%\(\w+\)s", other)) == set(re.findall(r"%\(\w+\)s", english))
        months = [words.day(FIRST.replace(month=month)) for month in range(1, 13)]
        for usual in (each for (of, _), table in REGIONAL_WORDS.items() if of is language for each in table):
            assert usual in " ".join(catalogue.values())
        assert set("".join((*sentences, *catalogue.values(), *months))) <= set(OWN_LETTERS)


def test_numbers_follow_the_language_and_the_tariffs_own_names_stay():
    words = Wording(Language.GERMAN, "EUR")
    assert words.money(-123_456) == "-1.234,56 EUR"
    assert words.name("Energy fed in, Total") == "Eingespeiste Energie, Total"


def test_a_correction_that_keeps_the_total_says_so(tmp_path):
    text = printed(sample(tmp_path, corrects=9, before_cents=7_453))
    assert "This corrects invoice 9. Its total stays 74.53 EUR." in text
    assert "in place of" not in text


def test_a_correction_for_another_tariff_names_both_tariffs_and_no_corrected_price(tmp_path):
    before = sample(tmp_path)
    own = TariffChoice(name="Eco", since=date(2026, 3, 15), feed_in_cents_per_kwh=Decimal(9))
    correction = replace(before, number=18, corrects=17, customer=replace(before.customer, tariffs=(own,)))
    text = printed(with_reasons(correction, before, before.first))
    assert "Before: standard tariff. Now: standard tariff; Eco, feed-in at 0.09 EUR/kWh from 15 March" in text
    assert "A price" not in text
