"""Warnings and remedies as messages."""

import pickle

import pytest

from market.meter_files.findings import FileFindings, needs_layout
from market.meter_files.meter_file import read_meter_file
from market.meter_files.tables.table import DataError
from tests.market.meter_files.meter_table.support import TIMES, read, table
from tests.market.meter_files.samples import write
from tests.market.meter_files.standards.samples import day, nem12, stream
from wattloom.messages import Message


@pytest.mark.parametrize(
    ("lines", "is_needed"),
    [
        (table("Start;kWh", "0,25"), True),
        (table("Start;Bezug kWh", "-0,25"), True),
        (table("Start;Bezug kWh", "0,25", "0,5"), True),
        (table("Start;Bezug", "0,25"), False),
        (table("Start;Bezug kWh", "--read"), False),
    ],
)
def test_a_remedy_needs_a_layout_only_if_it_offers_an_option_of_layouts(tmp_path, lines, is_needed):
    with pytest.raises(DataError) as refusal:
        read(tmp_path, lines)
    assert needs_layout(refusal.value.remedy) is is_needed


def test_a_warning_is_listed_once_also_after_it_has_left_its_process():
    findings = FileFindings()
    findings.warn(Message("%(home)s has no values", home="ann"), advice=Message("correct it"))
    findings = pickle.loads(pickle.dumps(findings))
    findings.warn(Message("%(home)s has no values", home="ann"), advice=Message("correct it"))
    findings.warn(Message("%(home)s has no values", home="bob"))
    assert [each.text for each in findings.warnings] == ["ann has no values; correct it", "bob has no values"]


def table_of(days):
    times = (time.replace("-16T", f"-{number:02d}T") for number in range(1, days + 1) for time in TIMES)
    return ["Start;Bezug kWh;Zork", *(f"{time};0,25;3" for time in times)]


def nem12_of(days):
    return nem12(stream("E1"), *(day(0.5, number, flag="X") for number in range(days))).splitlines()


@pytest.mark.parametrize("lines_of", [table_of, nem12_of])
def test_more_rows_make_no_more_messages(tmp_path, monkeypatch, lines_of):
    sentences = []
    build = Message.__init__

    def counted(self, sentence, /, **values):
        sentences.append(sentence)
        build(self, sentence, **values)

    monkeypatch.setattr(Message, "__init__", counted)
    read_meter_file(write(tmp_path / "ann.csv", lines_of(2)))
    of_two_days = len(sentences)
    sentences.clear()
    read_meter_file(write(tmp_path / "ann.csv", lines_of(30)))
    assert 0 < len(sentences) <= of_two_days
