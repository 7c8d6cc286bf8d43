import pytest
from hypothesis import given
from hypothesis import strategies as st

from market.meter_files.tables.numbers import NotANumber, Notation, shown_mark


@pytest.mark.parametrize(
    ("mark", "text", "number"),
    [
        (".", "0.25", 0.25),
        (".", "1.234", 1.234),
        (",", "1,234", 1.234),
        (None, "0,180", 0.18),
        (None, "0.180", 0.18),
        (None, "1.234,5", 1234.5),
        (None, "1,234.5", 1234.5),
        (None, "1 234 567", 1234567.0),
        (None, "1.234.567", 1234567.0),
        (None, "12'345.6", 12345.6),
        (None, ".5", 0.5),
        (None, "-3", -3.0),
        (None, "\N{MINUS SIGN}3,5", -3.5),
        (None, "1.5e-3", 0.0015),
    ],
)
def test_numbers_are_read_as_people_mean_them(mark, text, number):
    assert Notation(mark).read(text) == number


@pytest.mark.parametrize(
    "text", ["0_9", "1_2", "\N{ARABIC-INDIC DIGIT THREE}", "half", "1,2,3", "inf", "0x1", "1 2", ""]
)
def test_what_only_python_or_nobody_reads_is_refused(text):
    with pytest.raises(NotANumber, match="is not a number"):
        Notation(None).read(text)


@pytest.mark.parametrize(("mark", "text"), [(None, "1,234"), (None, "1.234"), (".", "1,234"), (",", "1.234")])
def test_a_little_more_than_one_or_a_thousand_is_refused(mark, text):
    with pytest.raises(NotANumber, match=r"may be 1\.234 or 1234"):
        Notation(mark).read(text)


@pytest.mark.parametrize(
    ("cells", "mark"),
    [
        (["1,234", "0,5"], ","),
        (["1.234", "0.5"], "."),
        (["1,234", "2,345", "0"], ","),
        (["1,234", "567"], None),
        (["0,5", "0.5"], None),
        (["1", ""], None),
    ],
)
def test_a_file_shows_its_decimal_mark(cells, mark):
    assert shown_mark(cells) == mark


@given(st.floats(0, 1e6), st.sampled_from(".,"))
def test_every_plain_decimal_reads_back(number, mark):
    text = f"{number:.4f}"
    assert Notation(mark).read(text.replace(".", mark)) == float(text)
