"""The errors of forms, tables and XML documents, as a page shows them in German."""

from typing import Annotated

import msgspec
import pytest

from market.billing.bank.delivery import StatementError, documents_in
from market.meter_files.tables.table import DataError, read_text
from market.portal.language import translated
from wattloom.form import FieldError
from wattloom.yaml_form import parse_form


class Order(msgspec.Struct, forbid_unknown_fields=True):
    count: Annotated[int, msgspec.Meta(ge=1, le=9)] = 1


@pytest.fixture
def in_german(app):
    with app.test_request_context(headers={"Accept-Language": "de"}):
        yield translated


@pytest.mark.parametrize(
    ("text", "german"),
    [
        ("count: 12", "Zeile 1, count: ist '12'; schreiben Sie eine ganze Zahl >= 1 und <= 9"),
        ("coumt: 1", "Zeile 1, coumt: ist unbekannt; schreiben Sie eines von count (meinten Sie count?)"),
        (
            "\tcount: 1",
            "Zeile 1: ist bei count kein gültiges YAML; schreiben Sie Leerzeichen statt Tabulatoren",
        ),
        ("count: !!bool a", "Zeile 1: 'a' ist ungültig; korrigieren Sie den Wert"),
    ],
)
def test_a_mistake_in_a_form_is_german_throughout(in_german, text, german):
    with pytest.raises(FieldError) as refusal:
        parse_form(text, Order)
    assert in_german(refusal.value) == german


def test_a_damaged_archive_is_named_without_the_librarys_words(in_german, tmp_path):
    file = tmp_path / "may.csv.gz"
    file.write_bytes(b"\x1f\x8bbroken")
    with pytest.raises(DataError) as refusal:
        read_text(file)
    assert in_german(refusal.value.problem) == "ist nicht lesbar: Die Datei ist beschädigt oder abgeschnitten"


def test_a_statement_that_is_cut_off_is_refused_with_its_line(in_german):
    with pytest.raises(StatementError) as refusal:
        list(documents_in("may.xml", b"<Document>\n<Stmt>"))
    assert in_german(refusal.value) == (
        "may.xml: Zeile 2: ist kein gültiges XML; "
        "laden Sie den Kontoauszug erneut bei Ihrer Bank herunter, als camt.053, camt.052 oder camt.054"
    )
