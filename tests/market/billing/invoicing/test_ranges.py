"""A printed number is never given out twice, and a typed one names exactly one document."""

import json

import pytest
from msgspec.structs import replace

from market.billing.invoicing.numbering import Gap, write_gap
from market.billing.invoicing.ranges import (
    NumberRanges,
    UnknownNumber,
    find_number,
    find_numbers,
    last_serials,
)
from tests.market.billing.hamlet import CUSTOMERS

UTILITY = replace(CUSTOMERS.utility, invoice_prefix="RE", credit_note_prefix="GS")


@pytest.fixture
def folder(tmp_path):
    """The document with the running number 5 is RE-2026-0003."""
    (tmp_path / "issued").mkdir()
    head = {"number": 5, "issued_on": "2026-03-04", "numbers": {"invoice": "RE-2026-0003"}}
    (tmp_path / "issued/5.json").write_text(json.dumps(head))
    return tmp_path


def test_the_highest_serial_counts_in_whichever_order_they_are_named():
    assert last_serials(["RE-2026-0002", "RE-2026-0007", "RE-2026-0004"]) == {("RE", 2026): 7}


@pytest.mark.parametrize(
    ("named", "upcoming"), [("RE-2026-0002", "RE-2026-0004"), ("RE-2026-0007", "RE-2026-0008")]
)
def test_after_a_restore_a_range_goes_on_after_the_stored_and_the_named_numbers(folder, named, upcoming):
    write_gap(folder, Gap(last_number=5, last_printed=(named,)))
    assert NumberRanges(folder, UTILITY).upcoming(6, 2026).startswith(upcoming)


def test_a_printed_number_that_no_document_has_is_refused(folder):
    assert find_numbers(folder, "RE-2026-0003, 17") == [5, 17]
    with pytest.raises(UnknownNumber):
        find_numbers(folder, "RE-2026-0004")


def test_two_numbers_are_refused_where_one_is_needed(folder):
    with pytest.raises(UnknownNumber):
        find_number(folder, "5, 17")
