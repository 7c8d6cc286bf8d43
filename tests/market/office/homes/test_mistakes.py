"""Each wrong field of the customer list is refused, or can be corrected while no bill rests on it."""

# ruff: noqa: F811 - fixtures are imported
from datetime import date, timedelta

import pytest

from market.households.readings import Reading, Source
from market.office.customers.customer_cells import cells_of
from market.office.customers.home_cells import home_cells
from market.office.homes.importing import COLUMNS
from tests.market.office.homes.importing import IBAN, OTHER_IBAN, records, said, take, town  # noqa: F401
from tests.market.service.town import FIRST, OPENS, start_s

LATER = OPENS + timedelta(days=9)

FIELDS = {  # the right value, a plausible mistake, and one that is refused
    "meter": ("AT0010031", "AT001O031", "1,23E+17"),
    "feed_in_meter": ("AT0020031", "AT0020013", "AT0010031"),
    "connection_kw": ("11", "110", "11000"),
    "since": (str(FIRST), "2062-04-01", "2024-02-30"),
    "until": ("2024-12-31", str(FIRST), "2023-12-31"),
    "name": ("Zoë Müller", "Zoe Mülelr", "#REF!"),
    "address": ("Weg 1, 4020 Linz", "Weg 11, 4020 Linz", "a, b, c, d, e, f"),
    "country": ("AT", "AU", "Atlantis"),
    "language": ("de", "en", "fr"),
    "email": ("zoe@example.org", "zoe@example.com", "zoe.example.org"),
    "iban": (IBAN, OTHER_IBAN, IBAN[:-1]),
    "bic": ("BKAUATWW", "BKAUATWX", "BKAU"),
    "account_holder": ("Max Müller", "Mxa Müller", "M" * 71),
    "town_for_bank": ("Linz", "Lienz", "L" * 36),
    "mandate_reference": ("M-31", "M-13", "M 31"),
    "mandate_signed_on": ("2024-05-03", "2024-03-05", "soon"),
    "mandate_last_used_on": ("2024-05-20", "2024-05-21", "never!"),
    "vat_id": ("ATU12345675", "ATU12345657", "A" * 36),
    "owes_vat": ("no", "yes", "perhaps"),
    "vat_since": ("2024-01-01", "2042-01-01", "32.1.2024"),
    "customer_number": ("K-31", "K-13", "K" * 31),
    "resident_since": ("2020-01-01", "2002-01-01", "2030-01-01"),
}
RIGHT = {column: values[0] for column, values in FIELDS.items()}


def table(*rows):
    return "\n".join(";".join(cells) for cells in (rows[0], *(row.values() for row in rows))) + "\n"


def stored(records, home="home0001"):
    cells = home_cells(records.household(home)) | cells_of(records.customers()[home])
    return {column: cells[column] for column in FIELDS}


def test_the_table_of_mistakes_has_every_column():
    assert {"home", *FIELDS} == set(COLUMNS)


def test_a_mistake_in_any_column_is_corrected_by_importing_the_corrected_list(records, take):
    for number, (column, (_, mistake, _)) in enumerate(FIELDS.items(), 1):
        own = {"meter": f"AT00{number}0031", "feed_in_meter": f"F{number}", "mandate_reference": f"M{number}"}
        right = RIGHT | own | {"address": f"Weg {number}, 4020 Linz"}
        wrong = right | {column: right["meter"].replace("0", "O") if column == "meter" else mistake}
        if column == "since":
            wrong["until"] = ""
        [new] = take(table(wrong), apply=True, today=FIRST).new
        corrected = take(table(right), apply=True, today=LATER)
        assert (said(corrected.faults), corrected.new) == ([], []), column
        if (
            column == "mandate_reference"
        ):  # another mandate does not inherit the last debit, so state it again
            take(table(right), apply=True, today=LATER)
        assert stored(records, new.home) == right


def test_an_impossible_value_in_any_column_is_refused_by_the_columns_name(take):
    for column, (_, _, impossible) in FIELDS.items():
        faults = take(table(RIGHT | {column: impossible})).faults
        assert [each.column for each in faults] == [column]


def test_a_first_day_in_2062_gets_a_warning(take):
    rows = table({"meter": "A1", "since": "2062-04-01"})
    assert "2 since: 2062-04-01 is more than a year ahead; check the year" in said(take(rows).warnings)


ZOE = {"meter": "AT0010013", "name": "Zoë Müller", "address": "Weg 1"}
CARL = {"meter": "AT0010002", "name": "Carl Berg", "address": "Weg 2"}


@pytest.mark.parametrize(
    ("rows", "has_readings", "is_corrected"),
    [
        pytest.param([ZOE | {"meter": "AT0010031"}, CARL], False, True, id="the whole list again"),
        pytest.param([ZOE | {"meter": "AT0010031"}], False, False, id="a second meter on its own"),
        pytest.param([ZOE | {"meter": "AT0010031"}, ZOE], False, False, id="both meters"),
        pytest.param([ZOE | {"meter": "AT0010031"}, CARL], True, False, id="the old meter has readings"),
    ],
)
def test_a_customers_other_meter_replaces_only_one_that_nothing_speaks_for(
    records, take, rows, has_readings, is_corrected
):
    take(table(ZOE, CARL), apply=True)
    if has_readings:
        records.put_readings(start_s(FIRST), {"home0001": Reading(net_wh=[0] * 24)}, source=Source.METER)
    result = take(table(*rows), apply=True, today=LATER)
    assert records.household("home0001").meter == ("AT0010031" if is_corrected else "AT0010013")
    assert len(result.new) == (not is_corrected)
    assert any("replaces AT0010013" in each for each in said(result.warnings)) == is_corrected


def test_a_corrected_first_day_must_not_lie_before_the_days_that_can_be_billed(town, take, monkeypatch):
    take(table({"meter": "A1", "since": "2062-04-01"}), apply=True)
    monkeypatch.setattr(type(town.tariffs), "first_days", lambda _: [date(2024, 1, 1)])
    [fault] = take(table({"meter": "A1", "since": "2024-01-01"})).faults
    assert "cannot be billed any more" in fault.sentence


def test_mandates_without_a_creditor_id_get_a_warning(town, take):
    def warnings():
        return [each.remedy for each in take(table(RIGHT)).warnings if "creditor ID" in each.sentence]

    assert warnings() == []
    file = town.path / "customers.yaml"
    file.write_text(file.read_text().replace(", creditor_id: AT61ZZZ01234567890", ""))
    assert warnings() == ["community"]
