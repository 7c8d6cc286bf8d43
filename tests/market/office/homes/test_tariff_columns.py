"""The customer list gives a home its tariff and its own feed-in price, from a day on."""

from datetime import date

import pytest

from market.office.customers.customer_cells import cells_of
from market.office.homes.importing import export_homes
from tests.market.billing.several_tariffs import TARIFFS
from tests.market.office.homes.importing import records, said, take, town  # noqa: F401

# ruff: noqa: F811 - the fixtures are imported

HEADING = "home;name;tariff;feed_in_cents_per_kwh;shares;tariff_since\n"


@pytest.fixture(autouse=True)
def _tariffs(town):
    (town.path / "tariff.yaml").write_text(TARIFFS)


def choices_of(records, home="ann"):
    found = records.customers()[home].tariffs or ()
    return [(it.name, it.feed_in_nano_per_wh, it.shares is not False, str(it.since or "")) for it in found]


def test_each_change_is_added_from_its_day_and_an_export_imports_without_a_change(town, records, take):
    take(f"{HEADING}ann;Ann;Heat pump;;;\nbob;Bob;;;;\n", apply=True)
    take(f"{HEADING}ann;Ann;heat pump;7,5;nein;17.06.2024\n", apply=True)
    assert choices_of(records) == [("Heat pump", None, True, ""), ("Heat pump", 75_000, False, "2024-06-17")]
    assert choices_of(records, "bob") == []
    assert cells_of(records.customers()["ann"])["tariff_before"] == "Heat pump"
    again = take(export_homes(town, records, separator=";"))
    assert (again.changed, again.faults, again.unchanged) == ([], [], ["ann", "bob"])


def test_a_first_day_can_be_corrected_in_both_directions_and_a_change_taken_back(records, take):
    for day in ("2024-06-10", "2024-06-20", "2024-06-05"):
        take(f"{HEADING}ann;Ann;Heat pump;;;{day}\n", apply=True)
        assert choices_of(records) == [("Heat pump", None, True, day)]
    take("home;tariff\nann;\n", apply=True)
    assert choices_of(records) == []


def test_a_change_without_a_day_leaves_invoiced_months_alone(records, take, monkeypatch):
    take(f"{HEADING}ann;Ann;Heat pump;;;\n", apply=True)
    monkeypatch.setattr("market.office.homes.tariff_changes.invoiced_through", lambda *_: date(2024, 6, 1))
    assert said(take("home;address;tariff\nann;Road 1;Dynamic\n", apply=True).warnings) == []
    assert choices_of(records) == [("Heat pump", None, True, ""), ("Dynamic", None, True, "2024-07-01")]
    assert said(take("home;tariff_since\nann;2024-06-20\n").warnings) == [
        "2 tariff_since: lies in a month that is invoiced, so invoices are corrected"
    ]


@pytest.mark.parametrize(
    ("cells", "fault"),
    [
        (";-1;;", "feed_in_cents_per_kwh: -1 is no price"),
        (";1000;;", "feed_in_cents_per_kwh: 1000 is no price"),
        (";0,1231;;", "feed_in_cents_per_kwh: is less than one cent per kWh; write 12.31"),
        (";;perhaps;", "shares: perhaps is unclear"),
        ("Typo;;;", "tariff: the tariff file has no tariff Typo; add it"),
        ("Dynamic;;;soon", "tariff_since: "),
    ],
)
def test_a_wrong_cell_is_named(take, cells, fault):
    assert said(take(f"{HEADING}ann;Ann;{cells}\n").faults)[0].startswith(f"2 {fault}")


def test_a_clerk_needs_the_permission_for_prices(take):
    [fault] = said(take(f"{HEADING}ann;Ann;;30;;\n", may_set_prices=False).faults)
    assert "needs the permission for prices" in fault


@pytest.mark.parametrize(
    ("cells", "warning"),
    [
        (";28,74;;", "28.74 cents would end sharing for everybody, so homes with it stay outside"),
        (";12,31;;", "12.31 cents raises the market's from 8.03"),
        ("TOWN;;;", ""),
        (";12,31;no;", ""),
        ("Dynamic;12,31;;", ""),
        (";7;;", ""),
    ],
)
def test_the_preview_says_what_a_price_does_to_the_neighbours(take, cells, warning):
    warnings = said(take(f"address;{HEADING}Road 1;ann;Ann;{cells}\n").warnings)
    assert len(warnings) == bool(warning)
    assert warning in "".join(warnings)
