"""The next tenant inherits the tariff, the feed-in price and `shares`, unless the clerk chooses others."""

from datetime import date

import pytest
from typer.testing import CliRunner

from market.office.cells import CellProblem
from market.office.customers.lookup import customers_of, tariff_choices
from market.office.homes.importing import export_homes
from market.office.homes.moves import Move, move
from tests.market.billing.several_tariffs import TARIFFS
from tests.market.office.homes.importing import UTILITY, records, said, take, town  # noqa: F401
from tests.market.service.town import OPENS
from wattloom import cli

# ruff: noqa: F811 - the fixtures are imported

LAST_DAY = date(2024, 6, 20)
INHERITED = [("Heat pump", 287_400, True, None), ("Heat pump", None, True, date(2025, 1, 1))]


@pytest.fixture(autouse=True)
def _roof(town, take):
    (town.path / "tariff.yaml").write_text(TARIFFS)
    take(
        "home;meter;name;tariff;feed_in_cents_per_kwh;shares\nroof;R1;Rita;Heat pump;28,74;yes\n", apply=True
    )
    take("home;feed_in_cents_per_kwh;tariff_since\nroof;;2025-01-01\n", apply=True)


def prices_of(town, records, home="next"):
    found = tariff_choices(town, records).get(home, ())
    assert found == tariff_choices(town, records, home).get(home, ())
    return [(each.name, each.feed_in_nano_per_wh, each.shares, each.since) for each in found]


def enter(town, records, *, may_set_prices=True, **cells):
    reported = Move(home="roof", last_day=LAST_DAY, next_home="next", next_prices=cells)
    return move(town, records, reported, today=OPENS, may_set_prices=may_set_prices)


def test_the_prices_hold_before_and_after_the_next_tenant_gets_a_name(town, records, take):
    assert enter(town, records, may_set_prices=False).next_prices.is_inherited
    assert prices_of(town, records) == INHERITED
    again = take(export_homes(town, records))
    assert (again.changed, again.faults) == ([], [])
    assert take("home;name\nnext;Nora\n", apply=True, may_set_prices=False).is_applied
    assert prices_of(town, records) == INHERITED
    take("home;tariff;feed_in_cents_per_kwh;shares;tariff_since\nnext;;1;;2024-01-01\n", apply=True)
    assert prices_of(town, records)[-1][:2] == ("", 10_000)


def test_a_next_tenant_in_the_file_of_customers_inherits_too(town, records):
    enter(town, records)
    (town.path / "customers.yaml").write_text(UTILITY + "homes: {next: {name: Nora}}\n")
    assert customers_of(town, records).homes["next"].tariffs[0].feed_in_nano_per_wh == 287_400
    assert prices_of(town, records) == INHERITED


def test_the_clerk_chooses_other_prices_in_the_same_step(town, records):
    with pytest.raises(CellProblem, match="permission for prices"):
        enter(town, records, may_set_prices=False, tariff="")
    with pytest.raises(CellProblem, match="has no tariff Typo"):
        enter(town, records, tariff="Typo")
    assert records.household("next") is None
    assert not enter(town, records, tariff="", feed_in_cents_per_kwh="9").next_prices.is_inherited
    assert prices_of(town, records) == [("", 90_000, True, None)]
    assert enter(town, records, tariff="").homes == []
    with pytest.raises(CellProblem, match="next is entered already"):
        enter(town, records, tariff="Dynamic")


def test_a_home_that_is_used_again_gets_the_prices_of_its_new_meter(town, records, take):
    enter(town, records, tariff="Dynamic")
    take("home;name\nnext;Nora\n", apply=True)
    move(town, records, Move(home="roof", stays=True), today=OPENS)
    enter(town, records)
    assert prices_of(town, records) == INHERITED


def test_a_list_passes_the_prices_on_unless_it_states_others(town, records, take):
    rows = "home;meter;name;since;until{}\nroof;R1;Rita;2024-06-02;2024-06-20{}\nnext;R1;Nora;2024-06-21;{}\n"
    stated = take(rows.format(";tariff", ";Heat pump", ";"))
    assert "3 tariff: the former tenant of this meter had other prices; check these" in said(stated.warnings)
    assert take(rows.format("", "", ""), apply=True).is_applied
    assert prices_of(town, records) == INHERITED
    later = take("home;tariff\nroof;Dynamic\n")
    assert "the next tenant, next, keeps other prices" in str(later.warnings)


def test_the_command_says_what_is_inherited(town, records, monkeypatch):
    monkeypatch.setattr("market.commands.market.moves.market_today", lambda *_: OPENS)
    command = ["market", "move", str(town.path), "roof", "--out", str(LAST_DAY), "--next", "next"]
    preview = CliRunner().invoke(cli.app, [*command, "--preview"]).output
    assert "next: inherits the former tenant's prices" in preview
    assert "2024-06-21 until 2024-12-31: Heat pump, supply at 18 to 22 cents, feed-in at 28.74" in preview
    assert CliRunner().invoke(cli.app, [*command, "--set", "tariff="]).exit_code == 0
    assert prices_of(town, records)[0] == ("", 287_400, True, None)
