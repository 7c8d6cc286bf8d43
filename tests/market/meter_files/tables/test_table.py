import pytest

from market.meter_files.tables import table
from market.meter_files.tables.table import DataError, read_text
from tests.market.meter_files.samples import read_lines, write


def rows(file):
    return [cells for _, cells in read_lines(file, read_text(file))]


@pytest.mark.parametrize("name", ["data.csv", "data.csv.gz"])
def test_plain_and_gzipped_files_read_alike(tmp_path, name):
    file = write(tmp_path / name, ["a,b", "1,2", "", "3,4"])
    assert rows(file) == [["a", "b"], ["1", "2"], ["3", "4"]]


@pytest.mark.parametrize("quoted_lines", [[3], [9], [3, 4], [3, 7]])
def test_a_stray_quote_is_refused_at_its_line_because_it_would_swallow_rows(tmp_path, quoted_lines):
    lines = ["meter,time,kwh", *(f"AT1,2026-05-04 0{hour}:00,0.5" for hour in range(9))]
    for number in quoted_lines:
        lines[number - 1] = '"' + lines[number - 1]
    with pytest.raises(DataError, match=f"line {quoted_lines[0]}: has a stray quote"):
        rows(write(tmp_path / "data.csv", lines))


@pytest.mark.parametrize(
    "pair",
    [
        ['AT5;Emil;"Weg 5;de', 'AT6;Fritz;Weg 6";de'],
        ['AT5;Emil;Weg 5;"', 'AT6;Fritz;Weg 6;"'],
        ['AT5;Emil;Weg 5;"de', 'AT6";Fritz;Weg 6;de'],
    ],
)
def test_a_quote_that_the_next_row_closes_is_refused(tmp_path, pair):
    file = write(tmp_path / "homes.csv", ["meter;name;address;language", "AT4;Dora;Weg 4;de", *pair])
    with pytest.raises(DataError, match="line 3: has a stray quote"):
        rows(file)


def test_a_quote_that_the_next_row_closes_is_refused_after_a_blank_line(tmp_path):
    lines = ["meter;name;address;language", "", 'AT5;Emil;"Weg 5;de', 'AT6;Fritz;Weg 6";de']
    with pytest.raises(DataError, match="line 3: has a stray quote"):
        rows(write(tmp_path / "homes.csv", lines))


def test_an_address_may_have_several_lines_also_in_the_last_row(tmp_path):
    file = write(
        tmp_path / "homes.csv", ["home,name,address", 'ann,Ann,"Hof 1', "Stiege 2, Top 3", '1010 Wien"']
    )
    assert rows(file)[1] == ["ann", "Ann", "Hof 1\nStiege 2, Top 3\n1010 Wien"]


@pytest.mark.parametrize("encoding", ["utf-8", "utf-8-sig", "utf-16", "utf-16-le", "utf-16-be", "cp1252"])
def test_every_encoding_of_offices_is_read(tmp_path, encoding):
    file = tmp_path / "data.csv"
    file.write_bytes("a;b\r\nKüche;1,5\r\n".encode(encoding))
    assert rows(file) == [["a", "b"], ["Küche", "1,5"]]


@pytest.mark.parametrize("sign", [",", ";", "\t", "|"])
def test_cells_may_be_separated_by_any_usual_sign(tmp_path, sign):
    file = write(tmp_path / "data.csv", [sign.join(cells) for cells in ("ab", ("1.5", '"2"'), ' "')])
    assert [cells for _, cells in read_lines(file, read_text(file))][:2] == [["a", "b"], ["1.5", "2"]]


def test_commas_in_numbers_separate_no_cells(tmp_path):
    file = write(tmp_path / "data.csv", ["a;b", *["0,5;1,5"] * 9])
    assert rows(file)[1] == ["0,5", "1,5"]


def test_a_file_that_unpacks_beyond_the_limit_is_refused(tmp_path, monkeypatch):
    monkeypatch.setattr(table, "MAX_BYTES", 1000)
    file = write(tmp_path / "bomb.csv.gz", ["a,b", *["1,2"] * 1000])
    with pytest.raises(DataError, match="longer than 1,000 bytes"):
        rows(file)


@pytest.mark.parametrize("content", [b"\x1f\x8bbroken", b"a,b\n\x00\x81,1\n", b"\xff\xfe\xff"])
def test_broken_files_end_in_our_own_error(tmp_path, content):
    file = tmp_path / "data.csv"
    file.write_bytes(content)
    with pytest.raises(DataError):
        rows(file)


def test_a_truncated_gzip_file_is_refused(tmp_path):
    whole = write(tmp_path / "whole.csv.gz", ["a,b", *(f"{n},{n * n}" for n in range(500))]).read_bytes()
    cut = tmp_path / "cut.csv.gz"
    cut.write_bytes(whole[:-200])
    with pytest.raises(DataError, match="cannot be read"):
        rows(cut)


def test_a_missing_file_and_a_folder_are_refused(tmp_path):
    with pytest.raises(DataError, match="does not exist"):
        rows(tmp_path / "none.csv")
    with pytest.raises(DataError, match="is a folder; name a file in it"):
        rows(tmp_path)


@pytest.mark.parametrize("encoding", ["utf-8", "utf-16-le", "cp1252"])
@pytest.mark.parametrize("padding", range(4))
def test_an_umlaut_near_the_end_of_a_long_file_is_read(tmp_path, monkeypatch, encoding, padding):
    monkeypatch.setattr(table, "READ_BYTES", 100)
    text = "id;name\n" + "1;Meier\n" * 998 + "2;" + "x" * (padding + 3) + "Müller\n"
    file = tmp_path / "data.csv"
    file.write_bytes(text.encode(encoding))
    assert read_text(file) == text


def test_a_long_file_that_changes_its_encoding_is_refused(tmp_path, monkeypatch):
    monkeypatch.setattr(table, "READ_BYTES", 100)
    file = tmp_path / "data.csv"
    file.write_bytes(("1;Müller\n" * 100).encode() + "2;Müller\n".encode("cp1252"))
    with pytest.raises(DataError, match="is not in UTF-8, UTF-16 or Windows-1252; save it as CSV in UTF-8"):
        read_text(file)


def test_commas_in_names_and_addresses_separate_no_cells(tmp_path):
    file = write(tmp_path / "data.csv", ["name;street", *["Müller, Hans;Weg 1, Top 2"] * 9])
    assert rows(file)[1] == ["Müller, Hans", "Weg 1, Top 2"]


def test_the_separator_of_a_very_wide_table_is_found():
    header = ";".join(f"home{number}" for number in range(20_000))
    row = ";".join(f"{number % 13},{number % 100}" for number in range(20_000))
    assert table.separator_of([header, *[row] * 199]) == ";"


@pytest.mark.parametrize(
    ("lines", "sign"),
    [
        (["meter, name, email", "M1, Ann, ann@example.org;alder@example.org"], ","),
        (["meter,email", "M1,ann@example.org;alder@example.org"], ","),
        (["meter, name, email", "M1, Ann, a@x.org;b@x.org", "M2, Bob, c@x.org;d@x.org"], ","),
        (["Export; all values in kWh", "meter, start, kwh", "M1, 00:00, 0.25", "M1, 01:00, 0.25"], ","),
        (["meter;address", "M1;Road 1,Flat 3,1010,Town", "M2;Road 2,Flat 4,1010,Town"], ";"),
        (["Export, June", "Zeit;Wert, kWh", "00:00;0,25", "01:00;0,5"], ";"),
    ],
)
def test_a_sign_within_cells_is_not_taken_for_the_separator(lines, sign):
    assert table.separator_of(lines) == sign
