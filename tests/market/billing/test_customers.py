"""Files of customers and sharing keys: texts stay texts, and a slip is named with line, field and remedy."""

import pytest
from structlog.testing import capture_logs

from market.billing.bills.key import BillingError, SharingKey, read_key
from market.billing.customers import read_customers
from market.service.duties.erasure import _remove_customer

HEAD = """\
utility:
  name: Grid
  address: [Main Street 1]
  iban: AT483200000012345864
homes:
  ann:
"""
IBAN = "iban: AT611904300234573201"


def write(folder, *lines, more="", encoding="utf-8"):
    file = folder / "customers.yaml"
    file.write_text(HEAD + "".join(f"    {line}\n" for line in lines) + more, encoding)
    return file


MANDATE = "mandate: {reference: 0012, signed_on: 2026-01-05}"
LOOKALIKES = f"  007: {{name: No, address: [01067, 1.10], {IBAN}, {MANDATE}}}\n"


def test_texts_that_look_like_numbers_or_truth_stay_as_they_are_written(tmp_path):
    home = read_customers(write(tmp_path, "name: Ann", more=LOOKALIKES)).homes["007"]
    assert (home.name, home.address, home.mandate.reference) == ("No", ("01067", "1.10"), "0012")


@pytest.mark.parametrize(("leaves", "stays"), [("ann", "007"), ("007", "ann")])
def test_erasing_a_home_leaves_the_others_as_they_were_in_any_layout(tmp_path, leaves, stays):
    file = write(tmp_path, "name: Änn", more=LOOKALIKES.replace("007", "? 007\n  "), encoding="utf-16")
    before = read_customers(file).homes
    _remove_customer(file, leaves)
    assert read_customers(file).homes == {stays: before[stays]}


@pytest.mark.parametrize(
    ("slip", "sentence"),
    [
        ("iban: AT611904300234573202", r"line 8, homes.ann.iban: .*check digits; compare it with the bank"),
        ("iban:", "line 8, homes.ann.iban: is empty; write"),
        ("mandate: {reference: M1, signed_on: 2026-01-05}", "line 8, homes.ann.mandate: .*needs the iban"),
        ("mandate: {reference: M 1}", "line 8, homes.ann.mandate.reference: is 'M 1'; write at most 35"),
        ("mandate: {reference: M1}", "line 8, homes.ann.mandate: lacks signed_on; add it, with a day"),
        (
            "mandate: {reference: M1, date: x}",
            "line 8, homes.ann.mandate.date: .*one of reference, signed_on",
        ),
        ("language: fr", "line 8, homes.ann.language: 'fr' is unknown; write one of de, en"),
        ("bank: x", "line 8, homes.ann.bank: is unknown; write one of name, address"),
        ("contact: x", "line 8, homes.ann.contact: is unknown here; write it under utility"),
        ("address: Hill Road 2", r"line 8, homes.ann.address: is 'Hill Road 2'; write a list, in \[ \]"),
        ("address:\n    - Flat #3", "line 9: '#3' after 'Flat' would be lost as a comment; put the whole"),
        ("address:\n    - c/o: Bob", r"line 9, homes.ann.address\[0\]: is a mapping; .*in quotes"),
        (f"address: [{'x' * 71}]", r"line 8, .*\(71 characters\); write a text of at most 70"),
        ("since: 2026-05-01\n    until: 2026-04-01", "line 9, homes.ann.until: .*is before since"),
        ("name: Bob", "name: is written twice, on line 7 and line 8; leave one"),
        ("language: de\n  Ann: {name: Ann}", "lines 6 and 9, homes.Ann: is written twice, also as 'ann'"),
        (
            "language: de\n  since: 2026-05-01",
            "line 9, homes.since: is '2026-05-01'; write a mapping of name",
        ),
    ],
)
def test_a_mistake_in_the_file_of_customers_is_reported_with_line_field_and_remedy(tmp_path, slip, sentence):
    with pytest.raises(BillingError, match=rf"customers\.yaml, {sentence}"):
        read_customers(write(tmp_path, "name: Ann", slip))


def test_a_file_in_another_encoding_is_refused_and_not_guessed(tmp_path):
    with pytest.raises(BillingError, match="line 7: is not UTF-8; save the file as UTF-8"):
        read_customers(write(tmp_path, "name: Ann Müller", encoding="cp1252"))


def test_an_empty_sharing_key_is_the_usual_one_with_a_warning(tmp_path):
    (tmp_path / "key.yaml").touch()
    with capture_logs() as logged:
        assert read_key(tmp_path / "key.yaml") == SharingKey()
    assert "is empty, so the surplus is shared by use" in logged[0]["event"]


def test_parts_of_a_sharing_key_are_decimal(tmp_path):
    (tmp_path / "key.yaml").write_text("rounds: [fixed]\nparts: {ann: 030, 12: 070}\n")
    assert read_key(tmp_path / "key.yaml").parts == {"ann": 30, "12": 70}


@pytest.mark.parametrize(
    ("text", "sentence"),
    [
        ("rounds: [fixed]\nparts:\n  ann: 1\n  bob: 1.000", "line 4, parts.bob: .*write a whole number"),
        ("rounds: [use]\nparts: {ann: 1}", "lines 1 and 2, parts: .*give both or neither"),
        ("inside_cents_per_kwh: .nan", "line 1, inside_cents_per_kwh: .*write a number"),
        ("inside_cents_per_kwh: 1e30", "line 1, inside_cents_per_kwh: .*up to 10000"),
    ],
)
def test_a_mistake_in_a_sharing_key_is_reported_with_line_field_and_remedy(tmp_path, text, sentence):
    (tmp_path / "key.yaml").write_text(text)
    with pytest.raises(BillingError, match=sentence):
        read_key(tmp_path / "key.yaml")
