"""Customer lists as spreadsheets save them: the import reads what a cell showed, or names its row."""

import io
import re
from pathlib import Path

import openpyxl
import pytest

from market.meter_files.tables.table import DataError
from market.office.cells import CellProblem
from market.readings.file_import import take_file
from tests.market.office.homes.importing import records, said, take, town  # noqa: F401 - fixtures
from tests.market.office.support import ods
from tests.market.service.town import FIRST

# ruff: noqa: F811 - the fixtures

POINT = "AT0091000000000000000000000000101"
GROUPED = "AT 009100 00000 00000000000000000101"
HEADER = ["meter", "name", "street", "house_number", "postcode", "town"]


def xlsx(*sheets):
    """A cell is a value, or a pair of value and format."""
    book, content = openpyxl.Workbook(), io.BytesIO()
    for rows in sheets:
        sheet = book.create_sheet()
        for row, cells in enumerate(rows, 3):  # the table begins at B3
            for column, cell in enumerate(cells, 2):
                value, code = cell if isinstance(cell, tuple) else (cell, "General")
                sheet.cell(row, column, value).number_format = code
    book.save(content)
    return content.getvalue()


def number(value, shown):
    return f'office:value-type="float" office:value="{value}"', shown


def column(result, name):
    return [each.after for home in result.new for each in home.fields if each.column == name]


def test_numbers_are_read_as_their_format_shows_them(take):
    shown = {
        (71, "000000"): "000071",
        (72, '"AT"0000'): "AT0072",
        (73, r"00\-000"): "00-073",
        (1234574, "0000 0000"): "01234574",
        (12345675, "000"): "12345675",
        (12376, "#,##0.00"): "12376",
        (123456789077, "0.00E+00"): "123456789077",
        (78, r"[<=99999]00000;00000\-0000"): "00078",
        (123479, r"[<=99999]00000;00000\-0000"): "00012-3479",
        (80, "[Red][$-407]0000_ ;-0"): "0080",
        (81, '"Z"General'): "Z81",
        ("0082", '"AT"@'): "AT0082",
        (83, "@"): "83",
    }
    rows = [[meter, "Ida", "Weg", 3, (1067, "00000"), "Dresden", (17.5, '0 "kW"')] for meter in shown]
    result = take(xlsx([[*HEADER, "connection_kw"], *rows]))
    assert said(result.faults) == []
    assert column(result, "meter") == list(shown.values())
    assert set(column(result, "address")) == {"Weg 3, 01067 Dresden"}
    assert set(column(result, "connection_kw")) == {"17.5"}


def test_a_cell_that_no_longer_holds_what_was_typed_names_its_row(take):
    result = take(
        xlsx(
            [
                HEADER,
                ["541448820010113595", "Ida", "Weg", (46093, "d-mmm"), 4020, "Linz"],
                [541448820011700697, "Otto", "Weg", 4, 4020, "Linz"],
                ["M3", "Rosa", "Weg", (7 / 24, "h:mm AM/PM"), 4020, "Linz"],
                ["M4", "Paul", "Weg", (12.5, "# ?/?"), 4020, "Linz"],
                [(46093, "mmm-yy"), "Eva", "Weg", 1, 4020, "Linz"],
                ["M6", "Max", "#REF!", 1, 4020, "Linz"],
            ]
        )
    )
    wanted = ["4 house.*a date", "5 meter.*rounded", "6 house.*time", "7 house.*number", "8 meter.*a date"]
    assert re.fullmatch(".*\n".join([*wanted, "9 street: #REF!.*"]), "\n".join(said(result.faults)))


def test_an_opendocument_sheet_is_read_as_it_is_shown(take):
    blank = '<table:table-row table:number-rows-repeated="2"><table:table-cell/></table:table-row>'
    day = 'office:value-type="date" office:date-value="2026-03-12"', "12.03."
    twice = 'office:value-type="float" office:value="7" table:number-columns-repeated="2"', "07"
    result = take(
        ods(
            HEADER,
            [number(71, "000071"), "Ida", "Weg", number(3, "3"), number(1067, "01067"), "Dresden"],
            [number(12372, "12.372,00"), "Otto", twice, number(1067, "D-01067"), "Dresden"],
            ["M3", "Rosa", "Weg", day, "4020", "Linz"],
            [number("5.41448820012312E+017", "541448820012312000"), "Paul", "Weg", "1", "4020", "Linz"],
            before=blank,
        )
    )
    assert column(result, "meter") == ["000071", "12372"]
    assert column(result, "address") == ["Weg 3, 01067 Dresden", "07 07, D-01067 Dresden"]
    assert [(each.line, each.column) for each in result.faults] == [(6, "house_number"), (7, "meter")]


def test_an_xls_file_warns_once_for_each_column_whose_format_may_count(take):
    # Written with xlwt: 71, 72 and 73 as 000000, 1067 as 00000, and in line 4 a date for the house number.
    result = take(Path(__file__).with_name("homes.xls").read_bytes())
    unread = [(each.line, each.column) for each in result.warnings if "cannot be read" in each.sentence]
    assert unread == [(2, "meter"), (2, "postcode")]
    assert [(each.line, each.column) for each in result.faults] == [(4, "house_number")]


def test_house_numbers_that_were_saved_as_dates_are_told_from_real_ones(take):
    dates = ["12. Mrz", "12-Mar", "Dez 45", "12.03.2026", "3/12/2026", "2026-03-12", "12.03.15", "7:00 AM"]
    real = ["12/3", "12/3/15", "1-3", "7a", "3 Top 4", "46093"]
    rows = [f"M{at};Ida;Weg;{each};4020;Linz" for at, each in enumerate(dates + real)]
    result = take("\n".join([";".join(HEADER), *rows]))
    assert [each.sentence.partition(" was made a date")[0] for each in result.faults] == dates
    assert column(result, "address") == [f"Weg {each}, 4020 Linz" for each in real]
    assert [each.line for each in result.warnings if "number for a date" in each.sentence] == [15]


def test_one_rounded_id_in_a_text_file_is_refused_by_its_check_digit_or_else_doubted(take):
    def remarks(whole):
        result = take(f"meter,name,address\n{whole},Ida,Weg 1\n5414 4882 0012 3130 00,Otto,Weg 2\n")
        return [
            [each.line for each in kind if "rounded" in each.sentence]
            for kind in (result.faults, result.warnings)
        ]

    assert remarks("541448820010113590") == [[3], []]
    assert remarks("541448820010113592") == [[], [3]]


def test_a_year_of_two_digits_gets_its_century_or_is_refused(take):
    days = ["01.07.98", "25/07/98", "03/07/98", "1-Jul-98", "01.02.27", "01.07.55", "01.07.85"]
    result = take(
        "\n".join(["meter,since,until", *(f"M{at},{day}," for at, day in enumerate(days)), "N,,31.12.99"])
    )
    assert column(result, "since") == ["1998-07-01", "1998-07-25", "1998-07-03", "1998-07-01", "2027-02-01"]
    assert [(each.line, "century" in each.sentence) for each in result.faults] == [
        (7, True),
        (8, False),
        (9, True),
    ]


def test_new_ids_lose_their_groups_and_names_keep_their_spaces(take):
    ids = {
        GROUPED: POINT,
        "at.009100.00000.00000000000000000102": POINT[:-1] + "2",
        "1 ESY 1160 1234 56": "1ESY1160123456",
        "12 345 678": "12345678",
        "Haus 1": "Haus 1",
        "4711-0815": "4711-0815",
    }
    assert column(take("\n".join(["meter,name", *(f"{each},Ida" for each in ids)])), "meter") == [
        *ids.values()
    ]
    assert "has this meter" in take(f"meter,feed_in_meter\n{POINT},\nM2,{GROUPED}\n").faults[0].sentence


@pytest.mark.parametrize("stored", [POINT, GROUPED])
@pytest.mark.parametrize("written", [POINT, GROUPED])
def test_an_id_finds_its_home_and_its_readings_however_it_is_grouped(
    town, records, take, tmp_path, stored, written
):
    records.change_household("ann", meter=stored, connection_kw=50)
    assert take(f"meter,connection_kw\n{written},50\n").unchanged == ["ann"]
    rows = (f"{written},{FIRST}T{hour:02}:00:00+02:00,45" for hour in range(24))
    (file := tmp_path / "day.csv").write_text("\n".join(["meter,slot_start,load_kwh", *rows]))
    imported = take_file(town, records, file)
    assert (imported.homes, imported.left_out, imported.warnings) == ({"ann"}, [], [])


def test_zeros_that_an_earlier_import_lost_make_no_second_home(take):
    take("meter,name\n71,Ida\n", apply=True)
    [fault] = take(xlsx([["meter", "name"], [(71, "0000"), "Ida"]])).faults
    assert fault.sentence.startswith("home0001 has this meter without its leading zeros")


def test_only_sheets_with_rows_count(take):
    empty, full = [["meter", "Zähler", "name"]], [["meter", "name"], ["M1", "Ida"]]
    assert column(take(xlsx(empty, full, empty)), "meter") == ["M1"]
    with pytest.raises(CellProblem, match=r"several sheets \(Sheet1, Sheet3\)"):
        take(xlsx(full, empty, full))
    with pytest.raises(CellProblem, match="has no rows"):
        take(xlsx(empty, empty))


def test_the_row_of_a_feed_in_meter_does_not_become_a_home(take):
    result = take("Zählpunkt;Name;Energierichtung\nM1;Ida;CONSUMPTION\nM2;Ida;GENERATION\n")
    assert column(result, "meter") == ["M1"]
    assert said(result.faults)[0].startswith("3 Zählpunkt: is a feed-in meter")


def test_a_small_workbook_that_unpacks_to_gigabytes_is_refused(take):
    far, content = openpyxl.Workbook(), io.BytesIO()
    far.active["A1"] = far.active["CL1048576"] = "meter"
    far.save(content)
    wide = 'office:value-type="string" table:number-columns-repeated="16000"', "x" * 100_000
    for each in (content.getvalue(), ods([wide])):
        with pytest.raises(DataError, match="too much memory"):
            take(each)


def test_a_row_of_totals_does_not_become_a_home(take):
    result = take("meter,connection_kw\nSUM1,14\nTotal,14\nGesamtergebnis,14\nSumme:,14\n")
    assert column(result, "meter") == ["SUM1"]
    assert [each.line for each in result.faults] == [3, 4, 5]
