"""A large file is split by pyarrow and checked in batches of homes, but is read as a small one is."""

import io
from pathlib import Path
from unittest.mock import patch

import numpy as np
import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from market.meter_files.curves.recording import Answers
from market.meter_files.large import parsing
from market.meter_files.large.home_checks import Reader
from market.meter_files.large.shelf import Shelf, load_bucket
from market.meter_files.meter_file import read_meter_file
from market.meter_files.tables import columnar, large_tables, table
from market.meter_files.tables.coded import CodedRows
from market.meter_files.tables.large_tables import read_large_blocks
from market.meter_files.tables.table import DataError, lines_of, read_blocks
from tests.market.meter_files.layouts import FORMS, community, tables_of, write_community

CELLS = [
    "a",
    "1,5",
    "0.25",
    "",
    " b ",
    '"c"',
    '"d;e"',
    '"f""g"',
    ' "h"',
    '"i\nj"',
    'k"l',
    '"m"n',
    '"',
    "ü",
    "\ufeffo",
]
ROWS = st.lists(st.sampled_from(CELLS), min_size=2, max_size=2) | st.lists(st.sampled_from(CELLS), max_size=3)


def lines_or_error(blocks):
    try:
        return list(lines_of(blocks))
    except table.DataError as error:
        return str(error)


@settings(max_examples=400, deadline=None)
@given(
    st.lists(st.tuples(ROWS, st.sampled_from(["\n", "\r\n", "\r"])), max_size=8),
    st.sampled_from(["", "p;q", 'p;"q']),
    st.integers(1, 60),
)
def test_any_text_is_split_into_the_same_cells_and_lines(rows, unfinished, block_characters):
    text = "x;y\n" * 400 + "".join(";".join(cells) + end for cells, end in rows) + unfinished
    with (
        patch.object(table, "BLOCK_CELLS", 1),
        patch.object(large_tables, "BLOCK_CHARACTERS", block_characters),
    ):
        plain = lines_or_error(read_blocks(Path("meters.csv"), io.StringIO(text, newline="")))
        fast = lines_or_error(read_large_blocks(Path("meters.csv"), [], io.StringIO(text, newline="")))
    assert fast == plain


@pytest.mark.parametrize("text", ["a,1\nb,2", '"a","1,5"\r\n"b","2"\r\n'])
def test_pyarrow_splits_plain_and_quoted_rows(text):
    assert isinstance(columnar.split_rows(text, ","), CodedRows)


@pytest.fixture
def every_file_is_large(monkeypatch):
    monkeypatch.setattr(table, "LOOK_AT_LINES", 60)
    monkeypatch.setattr(large_tables, "LOOK_AT_LINES", 60)
    monkeypatch.setattr(table, "BLOCK_CELLS", 1)
    monkeypatch.setattr(large_tables, "BLOCK_CHARACTERS", 3_000)
    monkeypatch.setattr(parsing, "BUFFERED_VALUES", 100)
    monkeypatch.setattr(parsing, "HOMES_PER_BATCH", 2)


def described(home):
    return [
        series
        and (
            series.start_s,
            series.step_s,
            series.values.tobytes(),
            series.lines.tolist(),
            series.qualities.tolist(),
        )
        for series in (home.load, home.pv)
    ]


def read_as_small(file, answers):
    found = read_meter_file(file, answers)
    warnings = set(found.findings.warnings)
    return {home.home_id: described(home) for home in found.homes}, found.zone, warnings


def read_as_large(file, answers):
    shelf = Shelf(file.with_name("pieces"))
    shelf.folder.mkdir()
    summary = Reader(parsing.ReadingScope(answers), {}, file.parent, shelf, buckets=3).read(
        {file: None}, lambda _: None
    )
    pieces = [piece for files in shelf.buckets().values() for piece in load_bucket(files, delete=True)]
    if fault := next((piece.fault for piece in pieces if piece.fault), None):
        raise fault
    warnings = {warning for _, warning in summary.warnings}
    return {piece.meter: described(*piece.readings) for piece in pieces}, summary.zones[file], warnings


@pytest.mark.usefixtures("every_file_is_large")
@pytest.mark.parametrize("is_shuffled", [False, True])
@pytest.mark.parametrize("form", FORMS, ids=str)
def test_every_layout_gives_the_same_readings_and_warnings(tmp_path, form, is_shuffled):
    chance = np.random.default_rng(FORMS.index(form))

    def arranged(head, rows):
        return head + (chance.permutation(rows).tolist() if is_shuffled else rows)

    file = write_community(tmp_path, form, tables_of(form, community(form, chance)), arranged)
    answers = Answers(time_zone=form.zone if form.needs_zone else None)
    try:
        expected = read_as_small(file, answers)
    except DataError:
        assert is_shuffled
        with pytest.raises(DataError):
            read_as_large(file, answers)
    else:
        assert read_as_large(file, answers) == expected
