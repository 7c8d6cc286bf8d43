"""No file ends the process that asks for it to be read, at any entrance."""

import io
import os
import re
import resource
import signal
import sys
import time
import zipfile
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from functools import partial
from pathlib import Path

import openpyxl
import pytest

from market.billing.bank.delivery import StatementError
from market.meter_files import reader_process
from market.meter_files.reader_process import ReaderAway, read_apart
from market.meter_files.tables.table import DataError, read_text
from market.office.bank import service as bank
from market.office.customers.home_table import read_home_table
from market.readings import file_import
from market.readings.inbox import hand_in, import_inbox
from market.tariffs import sources
from market.tariffs.series import Wanted
from tests.market.meter_files.support import apart, little_memory, on_linux, swollen
from tests.market.meter_files.tables.support import workbook
from tests.market.office.support import ods
from tests.market.service.town import FIRST, make_town, write_readings
from tests.market.tariffs.spot_samples import VIENNA
from wattloom.form import FieldError
from wattloom.yaml_form import parse_texts

COSTLY = "needs too much memory or time for its size"


@pytest.fixture
def town(tmp_path):
    made = make_town(tmp_path / "town")
    made.inbox.mkdir(exist_ok=True)
    return made


@pytest.fixture
def records(town):
    with closing(town.records()) as opened:
        yield opened


@pytest.mark.parametrize(
    "work",
    [
        (os.abort,),
        pytest.param((bytearray, 2 << 30), marks=on_linux),
        pytest.param((signal.raise_signal, signal.SIGKILL), marks=pytest.mark.long),
    ],
)
def test_a_file_that_ends_its_reader_is_refused_and_the_next_is_read(work):
    with pytest.raises(DataError, match=f"some.csv: is damaged, or {COSTLY}"):
        apart(*work)
    assert apart(int, "7") == 7


@pytest.mark.long
@pytest.mark.parametrize(
    ("work", "wall_per_cpu"), [((re.match, "(a+)+$", "a" * 99 + "b"), 3_600), ((time.sleep, 3_600), 1)]
)
def test_a_file_gets_neither_endless_cpu_nor_endless_time(monkeypatch, work, wall_per_cpu):
    monkeypatch.setattr(reader_process, "LEAST_CPU_S", 1)
    monkeypatch.setattr(reader_process, "WALL_PER_CPU", wall_per_cpu)
    with pytest.raises(DataError, match=COSTLY):
        apart(*work)


@on_linux
def test_a_workbook_is_imported_while_no_temporary_file_can_be_written(town, records):
    rows = [line.split(",") for line in write_readings(town.path / "day.csv").read_text().splitlines()]
    workbook(town.inbox / "day.xlsx", readings=rows)
    resource.prlimit(apart(os.getpid), resource.RLIMIT_FSIZE, (1, 1))
    try:
        assert import_inbox(town, records) == []
    finally:
        reader_process._end_idle()
    assert (town.inbox / "done" / "day.xlsx").exists()


def test_a_service_that_is_to_stop_does_not_wait_for_a_file(monkeypatch):
    pid = apart(os.getpid)
    with monkeypatch.context() as patch:
        patch.setattr(reader_process, "check_stop", partial(sys.exit, 0))
        with pytest.raises(SystemExit):
            apart(time.sleep, 3_600)
    with pytest.raises(ProcessLookupError):
        os.kill(pid, 0)


def test_one_process_reads_file_after_file_and_is_replaced_once_it_has_ended():
    [pid] = {apart(os.getpid) for _ in range(20)}
    os.kill(pid, signal.SIGKILL)
    os.waitid(os.P_PID, pid, os.WEXITED | os.WNOWAIT)
    assert apart(os.getpid) not in (pid, os.getpid())


@pytest.mark.long
def test_threads_get_their_own_answers():
    with ThreadPoolExecutor(2) as threads:
        assert list(threads.map(partial(apart, str), range(8))) == list("01234567")


def test_a_refusal_arrives_whole_and_a_bug_becomes_one(tmp_path, monkeypatch):
    apart(int)
    monkeypatch.chdir(tmp_path)
    (file := Path("near.csv")).write_bytes(b"\0\1\2")
    with pytest.raises(DataError) as here:
        read_text(file)
    with pytest.raises(DataError) as there:
        read_apart(file, partial(read_text, file))
    assert (repr(there.value), vars(there.value)) == (repr(here.value), vars(here.value))
    with pytest.raises(DataError, match="cannot be read because of an unexpected error; keep the file"):
        apart(int, "seven")


def test_a_good_file_stays_in_the_inbox_if_its_reader_is_stopped_or_does_not_start(
    town, records, monkeypatch
):
    with pytest.raises(ReaderAway):
        apart(signal.raise_signal, signal.SIGTERM)
    file = write_readings(town.inbox / "good.csv")
    with monkeypatch.context() as patch:
        patch.setattr(sys, "executable", str(town.path / "no-python"))
        [note] = map(str, import_inbox(town, records))
        assert "did not start" in str(hand_in(town, records, "sent.csv", file.read_bytes()).left_out[0])
    assert note.startswith("good.csv stays in the inbox (the process that reads files did not start")
    assert import_inbox(town, records) == []
    assert [each.name for each in (town.inbox / "done").iterdir()] == ["good.csv"]


@on_linux
def test_every_entrance_reads_under_the_limits(town, records, tmp_path, monkeypatch):
    for file in (town.inbox / "a.zip", tmp_path / "a.zip"):
        file.write_bytes(swollen())
    with little_memory(monkeypatch):
        assert list(map(str, import_inbox(town, records))) == ["a.zip is refused"]
        assert "memory" in (town.inbox / "refused" / "a.zip.txt").read_text()
        assert "memory" in str(hand_in(town, records, "b.zip", swollen()).left_out[0])
        with pytest.raises(DataError, match="memory"):
            read_home_table(file)
        for body in (None, swollen()):
            assert "memory" in str(sources._read(file, body, Wanted(VIENNA, "EUR")).problems[0])
        with pytest.raises(StatementError, match=r"a\.zip: .*memory"):
            bank._read_statements([("a.zip", swollen())], ibans=set(), currency="EUR")


def test_a_file_that_cannot_be_stored_is_put_aside(town, records, monkeypatch):
    write_readings(town.inbox / "odd.csv")
    monkeypatch.setattr(file_import, "keep_readings", lambda *_, **__: round(float("inf")))
    assert list(map(str, import_inbox(town, records))) == ["odd.csv is refused"]
    assert "OverflowError; keep the file" in (town.inbox / "refused" / "odd.csv.txt").read_text()


def repeating_workbook():
    """Return a small workbook whose 5,000 cells name the same text of 1 MB."""
    book, plain, packed = openpyxl.Workbook(), io.BytesIO(), io.BytesIO()
    book.save(plain)
    main = 'xmlns="http://schemas.openxmlformats.org/spreadsheetml/2006/main"'
    rows = "".join(f'<row r="{n}"><c r="A{n}" t="s"><v>0</v></c></row>' for n in range(1, 5_001))
    parts = {
        "xl/sharedStrings.xml": f"<sst {main}><si><t>{'a' * 10**6}</t></si></sst>",
        "xl/worksheets/sheet1.xml": f"<worksheet {main}><sheetData>{rows}</sheetData></worksheet>",
    }
    with zipfile.ZipFile(plain) as old, zipfile.ZipFile(packed, "w", zipfile.ZIP_DEFLATED) as new:
        for name, content in ({name: old.read(name) for name in old.namelist()} | parts).items():
            new.writestr(name, content)
    return packed.getvalue()


@on_linux
@pytest.mark.long
def test_workbooks_that_swell_are_put_aside_and_those_with_a_formatted_last_row_are_read(town, records):
    (town.inbox / "a.xlsx").write_bytes(repeating_workbook())
    wide = 'office:value-type="string" table:number-columns-repeated="16000"', "x" * 100_000
    (town.inbox / "b.ods").write_bytes(ods([wide]))
    rows = [["meter", "slot_start", "load_kwh"]]
    rows += [["AT1", f"{FIRST}T{hour:02}:00:00+01:00", "0.5"] for hour in range(24)]
    book = openpyxl.Workbook()
    for row in rows:
        book.active.append(row)
    for column in range(1, 2_000):
        book.active.cell(1_048_576, column).number_format = "0.00"
    book.save(town.inbox / "c.xlsx")
    blank = '<table:table-cell table:style-name="ce1" table:number-columns-repeated="16384"/>'
    rest = f'<table:table-row table:number-rows-repeated="1048550">{blank}</table:table-row>'
    rest += f'<table:table-row table:style-name="ro2">{blank}</table:table-row></table:table>'
    with zipfile.ZipFile(io.BytesIO(ods(*rows))) as old, zipfile.ZipFile(town.inbox / "d.ods", "w") as new:
        for name in old.namelist():
            new.writestr(name, old.read(name).replace(b"</table:table>", rest.encode()))
    assert sorted(map(str, import_inbox(town, records))) == ["a.xlsx is refused", "b.ods is refused"]
    assert sorted(each.name for each in (town.inbox / "done").iterdir()) == ["c.xlsx", "d.ods"]
    assert import_inbox(town, records) == []


@pytest.mark.parametrize("repeated", ["{{<<: [{}]}}", "[{}]"])
def test_a_form_whose_aliases_stand_for_millions_of_values_is_refused(repeated):
    lines = [f"a{n + 1}: &a{n + 1} {repeated.format(', '.join([f'*a{n}'] * 10))}" for n in range(6)]
    assert len(parse_texts("\n".join(["a0: &a0 {b: c}", *lines[:2]]))) == 3
    with pytest.raises(FieldError, match="repeats too many values by aliases"):
        parse_texts("\n".join(["a0: &a0 {b: c}", *lines]))


def test_a_form_whose_aliases_repeat_one_long_text_is_refused():
    text = f"[&a {'x' * 10_000}"
    assert len(parse_texts(f"{text}{', *a' * 100}]")) == 101
    with pytest.raises(FieldError, match="repeats too many values by aliases"):
        parse_texts(f"{text}{', *a' * 1_000}]")
