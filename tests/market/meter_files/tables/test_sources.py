"""Workbooks, zip files, and files beyond the limits."""

import zipfile

import pytest

from market.meter_files.curves import recording
from market.meter_files.curves.quality import Quality
from market.meter_files.curves.recording import Answers
from market.meter_files.meter_file import read_meter_file
from market.meter_files.tables import sources, table
from market.meter_files.tables.table import DataError, Unclear
from tests.market.meter_files.meter_table.support import VIENNA, sums
from tests.market.meter_files.samples import homes_csv, write
from tests.market.meter_files.tables.support import QUARTERS, sheet, workbook


def zipped(file, **members):
    with zipfile.ZipFile(file, "w", zipfile.ZIP_DEFLATED) as archive:
        for name, content in members.items():
            archive.writestr(name.replace("_", "."), content)
    return file


def test_the_report_of_an_austrian_community_is_read_with_its_quality_columns(tmp_path):
    whole, share = "Gesamtverbrauch lt. Messung (bei Teilnahme gem. Erzeugung) [KWH]", "Eigendeckung [KWH]"
    energy = [
        ["MeteringpointID", "AT001", "MM", "AT001", "MM", "AT002", "MM"],
        ["Name", "Ann", None, "Ann", None, "Bob", None],
        ["Energy direction", "CONSUMPTION", None, "CONSUMPTION", None, "GENERATION", None],
        ["Period start", *[QUARTERS[0], None] * 3],
        ["Metercode", whole, None, share, None, "Gesamte gemeinschaftliche Erzeugung [KWH]", None],
        ["Spaltensumme", 118.464, None, 9.6, None, 48, None],
        *([time, 1.234, "L3" if time.hour == 5 else "L1", 0.1, "L2", 0.5, "L1"] for time in QUARTERS),
    ]
    overview = [["Zählpunkt", "Von", "Verbrauch kWh"], ["AT001", QUARTERS[0], 118], ["AT002", QUARTERS[0], 0]]
    found = read_meter_file(workbook(tmp_path / "report.xlsx", Übersicht=overview, Energiedaten=energy))
    assert sums(found) == {"AT001": (118.464, None), "AT002": (None, 48)}
    assert found.homes[0].load.qualities[19:21].tolist() == [Quality.MEASURED, Quality.ESTIMATED]
    assert (
        "part Übersicht",
        "ignored",
        "stands beside the sheet with the readings",
    ) in found.findings.entries


def test_the_name_of_a_sheet_may_give_its_direction(tmp_path):
    file = workbook(tmp_path / "ann.xlsx", Bezug=sheet(0.25), Einspeisung=sheet(0.5))
    assert sums(read_meter_file(file, VIENNA)) == {"ann": (24, 48)}
    assert sums(read_meter_file(file, Answers(time_zone="UTC", part="Bezug"))) == {"ann": (24, None)}
    with pytest.raises(DataError, match="has no part June; name one of Sheet, Bezug, Einspeisung"):
        read_meter_file(file, Answers(part="June"))


def test_a_fault_names_its_sheet_and_row(tmp_path):
    rows = sheet(0.25)
    rows[9][3] = "much"
    with pytest.raises(DataError, match=r"ann\.xlsx, Bezug, line 10, column kWh: 'much' is not a number"):
        read_meter_file(workbook(tmp_path / "ann.xlsx", Bezug=rows), VIENNA)


def test_a_zip_file_has_a_home_in_each_table_and_says_what_else_it_holds(tmp_path):
    ann = "\n".join(["slot_start,load_kwh", *(f"{time.isoformat()},0.5" for time in QUARTERS)])
    bob = workbook(tmp_path / "bob.xlsx", Bezug=sheet(0.25)).read_bytes()
    members = {"ann_csv": ann, "terms_pdf": b"%PDF\0\1", "days_csv": "a,b\n1,2"}
    found = read_meter_file(zipped(tmp_path / "all.zip", **members), VIENNA)
    assert sums(found) == {"ann": (48, None)}
    assert [each.text.partition(":")[0] for each in found.findings.warnings] == ["days.csv does not count"]
    assert sums(read_meter_file(zipped(tmp_path / "all.zip", ann_csv=ann, bob_xlsx=bob), VIENNA)) == {
        "ann": (48, None),
        "bob": (24, None),
    }


def test_parts_of_different_publishers_are_not_mixed(tmp_path):
    ends = "\n".join(["Messzeitpunkt;Verbrauch (kWh)", *(f"{time:%d.%m.%Y %H:%M};1" for time in QUARTERS)])
    with pytest.raises(Unclear, match=r"another layout of times than a\.csv"):
        read_meter_file(zipped(tmp_path / "all.zip", a_csv="\n".join(homes_csv()), b_csv=ends))


@pytest.mark.parametrize(
    "content", [b"PK\x03\x04\x00\x00", b"\xd0\xcf\x11\xe0 and no more", b"<html>\n</html>", b""]
)
def test_a_broken_download_ends_in_our_own_error(tmp_path, content):
    (tmp_path / "ann.xlsx").write_bytes(content)
    with pytest.raises(DataError, match=r"cannot be read|is a damaged ZIP archive|is a web page|has no rows"):
        read_meter_file(tmp_path / "ann.xlsx")


@pytest.mark.parametrize(
    ("module", "limit", "make", "says"),
    [
        (table, "MAX_BYTES", lambda at: write(at / "a.csv", homes_csv()), "longer than 90 bytes"),
        (table, "MAX_BYTES", lambda at: write(at / "a.gz", ["1"] * 99), "longer than 90 bytes"),
        (recording, "MAX_VALUES", lambda at: write(at / "a.csv", homes_csv()), "more than 90 values"),
        (sources, "MAX_SHEET_CELLS", lambda at: workbook(at / "a.xlsx", A=sheet(1)), "more than 90 cells"),
    ],
)
def test_a_file_beyond_a_limit_is_refused(tmp_path, monkeypatch, module, limit, make, says):
    monkeypatch.setattr(module, limit, 90)
    with pytest.raises(DataError, match=says):
        read_meter_file(make(tmp_path))


def test_a_zip_file_is_measured_unpacked(tmp_path, monkeypatch):
    monkeypatch.setattr(table, "MAX_BYTES", 1_000)
    with pytest.raises(DataError, match="longer than 1,000 bytes"):
        read_meter_file(zipped(tmp_path / "a.zip", a_csv="1\n" * 400, b_csv="1\n" * 400))


@pytest.mark.parametrize("quoted", ["ann", '"a\nn"'])
def test_rows_are_the_same_wherever_blocks_end(tmp_path, monkeypatch, quoted):
    monkeypatch.setattr(table, "BLOCK_CELLS", 1)
    lines = homes_csv(ids=(*(f"h{number}" for number in range(8)), quoted, *"abcdefghijklmnopqrst"))
    lines[-1] = lines[-1].replace(",0.5,", ",x,")
    found = read_meter_file(write(tmp_path / "homes.csv", lines), leave_out_faults=True)
    assert set(sums(found).values()) == {(12, 2.4)}
    assert (len(found.homes), found.faults["t"].line) == (28, "\n".join(lines).count("\n") + 1)


@pytest.mark.parametrize("cell", [",a", ',"a"', ',"a\n"'])
def test_a_table_with_too_many_columns_is_refused(tmp_path, cell):
    file = write(tmp_path / "wide.csv", ["start" + cell * 49_999])
    assert [len(next(part.content).rows[0]) for part in sources.parts_of(file)] == [50_000]
    with pytest.raises(DataError, match="has more than 50,000 columns"):
        read_meter_file(write(file, ["start" + cell * 50_000]))


def test_too_many_columns_of_one_home_are_refused(tmp_path):
    header = "start" + "".join(f",import x{number} kWh" for number in range(501))
    with pytest.raises(DataError, match="more than 500 columns or kinds of rows for one home"):
        read_meter_file(write(tmp_path / "wide.csv", [header, "2026-05-01T00:00Z" + ",1" * 501]))
