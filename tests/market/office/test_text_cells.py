import unicodedata

import pytest

from market.office.cells import CellProblem, read_text


def test_a_long_cell_is_refused_before_its_characters_are_looked_at():
    with pytest.raises(CellProblem, match="is longer than 70 characters"):
        read_text("A" * 32_000 + "\N{ZERO WIDTH SPACE}", "name", longest=70)


def test_the_length_is_that_of_the_composed_text():
    name = "\N{GREEK SMALL LETTER ALPHA WITH PSILI AND VARIA AND YPOGEGRAMMENI}" * 70
    assert read_text(unicodedata.normalize("NFD", name), "name", longest=70) == name
