"""A tariff gets a caution for each price that it leaves at zero without saying so."""

import json
from datetime import date

import pytest
from typer.testing import CliRunner

from market.commands.market.main import app
from market.commands.market.serve import _caution_new_market
from market.storage.folder import Town
from market.tariffs.cautions import sharing_cautions
from market.tariffs.errors import TariffError
from market.tariffs.files import published_names, read_tariff
from tests.market.commands.tariff_command import call

COMPLETE = """\
name: Smalltown
source: Made up.
currency: EUR
time_zone: Europe/Vienna
valid_from: 2020-01-01
vat_percent: 20
charges:
  - {name: Energy, part: energy, energy_from: utility, cents_per_kwh: 18}
  - {name: Grid, part: grid, energy_from: any, cents_per_kwh: 7}
feed_in: [{cents_per_kwh: 6}]
"""
FEED_IN = "feed_in: [{cents_per_kwh: 6}]\n"
PRICE_SHEET = COMPLETE.replace("from: any", "from: utility").replace(FEED_IN, "")


def cautions_in_2026(folder, text):
    (folder / "tariff.yaml").write_text(text)
    tariff = read_tariff(folder / "tariff.yaml")
    return list(map(str, sharing_cautions(tariff, "tariff.yaml", date(2026, 1, 1), date(2026, 12, 31))))


@pytest.mark.parametrize(
    ("old", "new", "caution"),
    [
        ("from: any", "from: utility", "write energy_from: any on 'Grid'"),
        ("part: grid", "part: duty", "no grid fee, so"),
        ("kwh: 7", "kwh: 7, valid_until: 2026-06-30", "no grid fee from 2026-07-01"),
        (FEED_IN, "", "add the line feed_in: [{cents_per_kwh: PRICE}]"),
        ("kwh: 6", "kwh: 6, months: apr-sep", "nothing at some times, such as on Mondays in January"),
        ("kwh: 6", "kwh: -7.8", "without a minus sign"),
        ("from: utility", "from: any", "write energy_from: utility on 'Energy'"),
        ("kwh: 6", "kwh: 18", "sharing cannot pay, because"),
    ],
)
def test_each_hidden_assumption_gets_one_caution(tmp_path, old, new, caution):
    [found] = cautions_in_2026(tmp_path, COMPLETE.replace(old, new))
    assert caution in found


@pytest.mark.parametrize(
    ("old", "new"),
    [
        ("kwh: 6", "kwh: 17.9"),
        ("kwh: 6", "kwh: 0"),
        ("kwh: 7", "kwh: 0"),
        ("kwh: 6", "kwh: 6, valid_from: 2025-01-01, valid_until: 2026-12-31"),
    ],
)
def test_a_stated_zero_and_other_years_get_no_caution(tmp_path, old, new):
    assert cautions_in_2026(tmp_path, COMPLETE.replace(old, new)) == []


def test_a_named_tariff_that_takes_part_gets_the_cautions_that_the_main_one_has_not(tmp_path):
    only_energy = "charges: [{name: Energy, part: energy, energy_from: utility, cents_per_kwh: 15}]"
    named = f"""\
tariffs:
  - {{name: Heat pump, {only_energy}}}
  - {{name: Outside, shares: false, {only_energy}}}
  - {{name: Old roof, feed_in: [{{cents_per_kwh: 28}}]}}
"""
    fee, roof = cautions_in_2026(tmp_path, COMPLETE + named)
    assert fee.startswith("on the tariff Heat pump, energy from neighbours pays no grid fee")
    assert roof.startswith("on the tariff Old roof, sharing cannot pay")
    without_feed_in = cautions_in_2026(tmp_path, COMPLETE.replace(FEED_IN, "") + named)
    assert sum("feed-in earns nothing" in each for each in without_feed_in) == 1


def test_the_caution_about_grid_fees_names_every_fee_and_levy(tmp_path):
    losses = "  - {name: Losses, part: grid, energy_from: utility, cents_per_kwh: 1}\n"
    duty = "  - {name: Duty, part: duty, energy_from: utility, cents_per_kwh: 2}\n"
    [caution] = cautions_in_2026(tmp_path, PRICE_SHEET + losses + duty + FEED_IN)
    assert "write energy_from: any on 'Grid', 'Losses', 'Duty' if" in caution


def test_check_a_new_market_and_its_first_start_give_the_same_cautions(tmp_path, capsys):
    cautions = cautions_in_2026(tmp_path, PRICE_SHEET)
    file = str(tmp_path / "tariff.yaml")
    assert len(cautions) == 2
    assert json.loads(call("check", file, "--json").stdout)["warnings"] == cautions

    warnings = "".join(f"warning: {caution}\n" for caution in cautions)
    assert warnings in CliRunner().invoke(app, ["init", str(tmp_path / "town"), "--tariff", file]).stderr

    town = Town(tmp_path / "town")
    _caution_new_market(town)
    assert capsys.readouterr().err == warnings
    town.tariffs.add(town.stated_tariff(), date(2026, 1, 1))
    _caution_new_market(town)
    assert capsys.readouterr().err == ""


@pytest.mark.parametrize("name", published_names())
def test_a_feed_in_price_after_a_published_name_changes_nothing_else(name):
    plain = read_tariff(name)
    tariff = read_tariff(f"{name}+feed-in=7.8")
    assert [rate.nano_per_wh for rate in tariff.feed_in] == [78_000]
    assert (tariff.charges, tariff.fixed) == (plain.charges, plain.fixed)


def test_a_new_market_keeps_the_feed_in_price_after_the_name(tmp_path):
    assert "de-leipzig-2026+feed-in=PRICE" in call("check", "de-leipzig-2026").stderr
    CliRunner().invoke(app, ["init", str(tmp_path), "--tariff", "de-leipzig-2026+feed-in=7.8"])
    assert [rate.nano_per_wh for rate in Town(tmp_path).stated_tariff().feed_in] == [78_000]


@pytest.mark.parametrize(
    ("name", "remedy"),
    [("de-leipzig-2026+feed-in=7,8", "decimal point"), ("mine.yaml+feed-in=7.8", "the field feed_in")],
)
def test_a_feed_in_price_that_cannot_be_used_is_explained(name, remedy):
    with pytest.raises(TariffError, match=remedy):
        read_tariff(name)
