"""A list that is not in Unicode gives the right names, or a question that shows them."""

import pytest
from typer.testing import CliRunner

from market.meter_files.tables.code_pages import UnclearEncoding
from market.office.customers.home_table import read_home_table
from tests.market.office.homes.importing import town  # noqa: F401
from wattloom import cli

# ruff: noqa: F811 - the fixture is imported


def listed(folder, names, encoding):
    rows = "".join(f"M{number};{name};10 €\r\n" for number, name in enumerate(names))
    (file := folder / "homes.csv").write_bytes(f"Zähler;Name;Notiz\r\n{rows}".encode(encoding, "ignore"))
    return file


def names_in(file, encoding=""):
    return [row.cells["name"] for row in read_home_table(file, encoding=encoding).rows]


@pytest.mark.parametrize(
    ("encoding", "names"),
    [
        ("cp1250", ["Jiří Dvořák", "Věra Šťastná"]),
        ("cp1250", ["Ivan Kovač"]),
        ("cp1250", ["Łukasz Dąbrowski"]),
        ("iso8859_2", ["Śliwa Dąbrowska"]),
        ("mac_roman", ["Jürgen Müller", "Käthe Weiß"]),
        ("mac_latin2", ["Jiří Dvořák"]),
        ("cp850", ["Jörg Bäcker"]),
        ("cp1254", ["Ayşe Doğan"]),
        ("cp1252", ["Søren Ødegård"]),
    ],
)
def test_the_question_offers_the_right_names_and_its_answer_reads_them(tmp_path, encoding, names):
    file = listed(tmp_path, names, encoding)
    with pytest.raises(UnclearEncoding) as question:
        names_in(file)
    answer = next(name for name, shown in question.value.names.items() if set(names) <= set(shown))
    assert names_in(file, answer) == names


@pytest.mark.parametrize("names", [["Jürgen Weiß", "René Öhl"], ["Hélène Lefèvre", "François Bœuf"]])
def test_german_and_french_from_windows_need_no_question(tmp_path, names):
    assert names_in(listed(tmp_path, names, "cp1252")) == names


@pytest.mark.parametrize("encoding", ["utf_8", "utf_8_sig", "utf_16"])
def test_unicode_ignores_a_chosen_encoding(tmp_path, encoding):
    assert names_in(listed(tmp_path, ["Jiří Dvořák"], encoding), "cp850") == ["Jiří Dvořák"]


def test_the_command_shows_the_names_and_takes_the_answer(town, tmp_path):
    command = ["market", "import-homes", str(town.path), str(listed(tmp_path, ["Jiří Dvořák"], "cp1250"))]
    asked = CliRunner().invoke(cli.app, command)
    assert asked.exit_code == 2
    assert "windows-1250 (Jiří Dvořák)" in " ".join(asked.output.split())
    assert "Jiří Dvořák" in CliRunner().invoke(cli.app, [*command, "--encoding", "windows-1250"]).stdout
    assert CliRunner().invoke(cli.app, [*command, "--encoding", "klingon"]).exit_code == 2
