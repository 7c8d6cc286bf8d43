"""Tables of slots are stored with gzip, and those of earlier releases stay plain."""

import gzip

import pytest

from market.billing.invoicing.documents import remove_unsent
from market.billing.invoicing.table_files import read_table, write_table

TABLE = b"slot_start,metered_kwh\n" + b"2026-03-01T00:00+01:00,0.25\n" * 100


def test_a_new_table_is_a_gzip_file_without_a_time_in_it(tmp_path):
    write_table(tmp_path / "ann-17.pdf", TABLE)
    stored = (tmp_path / "ann-17.csv.gz").read_bytes()
    assert gzip.decompress(stored) == TABLE
    assert stored[4:8] == bytes(4)
    assert read_table(tmp_path / "ann-17.pdf") == TABLE


def test_a_plain_table_is_read_as_it_is_and_counts_first(tmp_path):
    (tmp_path / "ann-17.csv").write_bytes(TABLE)
    assert read_table(tmp_path / "ann-17.pdf") == TABLE
    (tmp_path / "ann-17.csv.gz").write_bytes(gzip.compress(b"other\n"))
    assert read_table(tmp_path / "ann-17.pdf") == TABLE


def test_a_new_table_replaces_the_plain_one_that_a_crash_has_left(tmp_path):
    (tmp_path / "ann-17.csv").write_bytes(b"of an invoice that was never issued\n")
    write_table(tmp_path / "ann-17.pdf", TABLE)
    assert read_table(tmp_path / "ann-17.pdf") == TABLE


def test_a_table_that_is_lost_cut_off_or_overwritten_is_never_read_in_part(tmp_path):
    assert read_table(tmp_path / "ann-17.pdf") is None
    whole = gzip.compress(TABLE)
    cut_off = [whole[:length] for length in range(len(whole))]
    overwritten = [whole[:at] + b"\xff" * 4 + whole[at + 4 :] for at in range(10, len(whole) - 4)]
    for content in (*cut_off, *overwritten):
        (tmp_path / "ann-17.csv.gz").write_bytes(content)
        assert read_table(tmp_path / "ann-17.pdf") is None


@pytest.mark.parametrize("table", ["bob-1.csv", "bob-1.csv.gz"])
def test_the_files_of_an_unsent_invoice_are_removed_with_either_kind_of_table(tmp_path, table):
    month = tmp_path / "2026-03"
    month.mkdir()
    kept = {"scan-1.pdf", "notes-1.csv.txt", "notes-1.pdf", "ann-11.csv.gz"}
    for name in (table, "bob-1.pdf", *kept):
        (month / name).touch()
    remove_unsent(tmp_path)
    assert {file.name for file in month.iterdir()} == kept
