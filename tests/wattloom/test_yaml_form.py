"""YAML that is malformed, clever or large: a record or a `FieldError`, and never a traceback."""

from datetime import date
from decimal import Decimal

import msgspec
import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from wattloom.yaml_form import FieldError, as_record, parse_yaml, read_form


class Item(msgspec.Struct, forbid_unknown_fields=True):
    name: str
    count: int = 1
    price: Decimal | None = None
    day: date | None = None
    taxed: bool = False


class Order(msgspec.Struct, forbid_unknown_fields=True):
    items: list[Item]


GOOD = """\
items:
  - &first {name: no, count: 010, taxed: no}
  - <<: *first
    price: 0.1
    day: 2026-01-31
"""


@pytest.fixture(scope="module")
def read(tmp_path_factory):
    file = tmp_path_factory.mktemp("form") / "order.yaml"

    def order(text, **limits):
        file.write_bytes(text.encode())
        return read_form(file, Order, **limits)

    return order


def test_a_value_is_read_as_the_type_of_its_field_also_where_it_is_merged_in(read):
    assert read(GOOD).items == [Item("no", 10), Item("no", 10, Decimal("0.1"), date(2026, 1, 31))]


def test_a_document_without_a_record_has_no_octal_and_no_sexagesimal_numbers_either():
    assert as_record(parse_yaml("{name: 1:30, count: 010}"), Item) == Item("1:30", 10)


@pytest.mark.parametrize(
    ("text", "sentence"),
    [
        ("items:\n\t- {name: a}", "line 2: .*write spaces in place of tabs"),
        ("items:\n  - {name: a\n  - {name: b}", "line 2: .*close each {"),
        ("items:\n  - name: a\n   count: 2", "line 3: is not valid YAML at count; indent it"),
        ("items:\n  - name: a: b", "line 2: is not valid YAML at name; .*in quotes"),
        ("items:\n  - name: a\n    count:2\n    taxed: no", "line 3: .*a colon and a space"),
        ("items:\n  - name: 'a\n  - name: b", "line 2: .*close the quotes"),
        ("items:\n  - name: a\x07", "line 2: .*control character U\\+0007"),
        ("items:\n  - name: !!bool a", "line 2: .*correct the value"),
        ("items: []\n---\nitems: []", "line 2: .*take away the line with ---"),
        ("```yaml\nitems: []\n```", "line 1: begins with a code fence"),
        ("PK\3\4", "is a document or a workbook"),
        ("", "the file: is empty; write a mapping of items"),
        ("- " * 2_000, "is nested too deeply"),
        (f"items: [{{name: a, count: {'9' * 5_000}}}]", r"line 1, items\[0\].count: .*5000 characters"),
    ],
    ids=lambda value: value[:30],
)
def test_a_malformed_file_is_refused_with_line_and_remedy(read, text, sentence):
    with pytest.raises(FieldError, match=sentence):
        read(text)


def test_a_file_beyond_the_limit_is_refused(read):
    with pytest.raises(FieldError, match="is larger than 20 bytes"):
        read(GOOD, max_bytes=20)


@settings(deadline=None, max_examples=300, derandomize=True)
@given(st.integers(0, len(GOOD)), st.integers(0, 6), st.text("\n\t :,-#{}[]'\"&*!<>|?~=%.01a", max_size=4))
def test_any_damage_gives_a_record_or_a_sentence_with_a_remedy(read, at, lost, added):
    try:
        told = read(GOOD[:at] + added + GOOD[at + lost :])
    except FieldError as error:
        told = error
    assert isinstance(told, Order) or "; " in str(told.what)
