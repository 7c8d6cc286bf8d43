from datetime import date

from typer.testing import CliRunner

from market.commands.market.main import app
from market.storage.folder import Town
from tests.market.service.town import make_town


def run(*words):
    result = CliRunner().invoke(app, [str(word) for word in words])
    return result.exit_code, result.output


def test_a_published_tariff_becomes_the_towns_own_file_and_status_says_when_it_ends(tmp_path):
    assert run("init", tmp_path, "--tariff", "at-upper-austria-2025")[0] == 0
    town, file = Town(tmp_path), tmp_path / "tariff.yaml"
    town.tariffs.add(town.stated_tariff(), date(2025, 6, 1))
    next_year = file.read_text().replace("2025-12-31", "2026-12-31")
    for first, told in (
        ("01-01", "after 2026-12-31"),
        ("01-03", "after 2025-12-31"),
        ("02-30", "line 7, valid_from"),
    ):
        file.write_text(next_year.replace("2025-01-01", f"2026-{first}"))
        assert told in run("status", tmp_path, "--json")[1]


def test_a_new_market_warns_that_its_published_tariff_has_ended(tmp_path):
    code, said = run("init", tmp_path, "--tariff", "at-upper-austria-2025")
    assert code == 0
    assert "the tariff ended on 2025-12-31" in said


def test_no_market_is_made_with_the_tariff_of_another_time_zone(tmp_path):
    code, said = run(
        "init", tmp_path / "town", "--tariff", "au-energyaustralia-2017", "--time-zone", "Europe/Vienna"
    )
    assert code == 2
    assert "Australia/Sydney" in said
    assert not (tmp_path / "town").exists()


def test_status_tells_of_a_slip_among_the_customers_before_invoices_are_due(tmp_path):
    file = make_town(tmp_path).path / "customers.yaml"
    head = "utility: {name: Grid, address: [], iban: AT483200000012345864}\nhomes:\n"
    for homes, told in (
        ("  ann: {name: Ann}\n  Bob: {name: Bob}", "bob: without name and address, no invoice is written"),
        ("  ann: {name: Ann, iban: AT1}", "customers.yaml, line 3, homes.ann.iban: "),
    ):
        file.write_text(head + homes)
        assert told in run("status", tmp_path, "--json")[1]
