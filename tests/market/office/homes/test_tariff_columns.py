"""The customer list gives a home its tariff and its own feed-in price, from a day on."""

from datetime import date
from unittest.mock import Mock

import pytest

from chaincode.api.versions import NEWEST_RULES
from market.office.customers import lookup
from market.office.customers.customer_cells import cells_of
from market.office.homes.importing import export_homes
from market.office.invoice_runs.tariff_entry import note_opened
from market.pricing.unmeant_prices import PricesUnconfirmed, require_own_prices
from market.tariffs.admission import Admission
from tests.market.billing.several_tariffs import TARIFFS
from tests.market.office.homes.importing import records, said, take, town  # noqa: F401
from tests.market.service.town import FIRST, OPENS, start_s
from tests.releases.shell import attempt

# ruff: noqa: F811 - the fixtures are imported

HEADING = "home;name;tariff;feed_in_cents_per_kwh;shares;tariff_since\n"


@pytest.fixture(autouse=True)
def _tariffs(town):
    (town.path / "tariff.yaml").write_text(TARIFFS)
    town.tariffs.add(town.stated_tariff(), FIRST)
    town.tariffs.admit(Admission(unused=frozenset({"heat pump"})), FIRST)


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


@pytest.mark.parametrize("first_day", ["", "2024-06-10"])
def test_a_day_that_is_filled_down_a_list_leaves_the_unchanged_homes_alone(records, take, first_day):
    take(f"{HEADING}ann;Ann;Heat pump;;;{first_day}\nbob;Bob;;;;\n", apply=True)
    for _ in range(2):
        take("home;tariff;tariff_since\nann;Heat pump;2024-07-01\nbob;Heat pump;2024-07-01\n", apply=True)
        assert choices_of(records) == [("Heat pump", None, True, first_day)]
        assert choices_of(records, "bob") == [("Heat pump", None, True, "2024-07-01")]


LATER = date(2024, 9, 3)
"""A day on which the homes' first days are closed, so that they count as billed."""


def test_a_change_without_a_day_applies_from_tomorrow_once_the_home_has_a_bill(records, take):
    take(f"{HEADING}ann;Ann;Dynamic;;;\n", apply=True)
    take("home;tariff\nann;Heat pump\n", apply=True)
    assert choices_of(records) == [("Heat pump", None, True, "")]
    [change] = take("home;feed_in_cents_per_kwh\nann;9\n", apply=True, today=LATER).changed
    assert choices_of(records)[1:] == [("Heat pump", 90_000, True, "2024-09-04")]
    assert [str(each.message()) for each in change.prices] == [
        "until 2024-09-03: Heat pump, supply at 18 to 22 cents, feed-in at 8.03 cents",
        "from 2024-09-04: Heat pump, supply at 18 to 22 cents, feed-in at 9 cents",
    ]


def test_a_command_counts_from_the_clocks_day_while_the_service_is_stopped(town, records, take, monkeypatch):
    take(f"{HEADING}ann;Ann;;;;\n", apply=True)
    monkeypatch.setattr("market.office.homes.roster.ImportRoster.has_bills", lambda *_: True)
    monkeypatch.setattr("market.office.current_day.market_now_s", lambda *_: start_s(LATER))
    assert attempt("market customer", town.path, "ann", "--set", "tariff=Heat pump", "--write").exit_code == 0
    assert choices_of(records) == [("Heat pump", None, True, "2024-09-04")]
    later = ("--set", "tariff=Dynamic", "--set", "tariff_since=2024-10-01")
    preview = attempt("market customer", town.path, "ann", *later).output
    assert "Heat pump -> Dynamic" in preview
    assert "tariff_before" not in preview


def test_only_a_typed_day_corrects_invoices(take, monkeypatch):
    take(f"{HEADING}ann;Ann;Heat pump;;;\n", apply=True)
    monkeypatch.setattr("market.office.homes.tariff_changes.invoiced_through", lambda *_: date(2024, 6, 1))
    assert said(take("home;address;tariff\nann;Road 1;Dynamic\n", apply=True, today=LATER).warnings) == []
    assert said(take("home;tariff_since\nann;2024-06-20\n", today=LATER).warnings) == [
        "2 tariff_since: this day is in a month that is invoiced, so invoices are corrected"
    ]


@pytest.mark.parametrize(
    ("row", "expected"),
    [
        ("Heat pump;9;;2024-06-05", [("", 90_000, "2024-06-05"), ("Heat pump", 90_000, "2024-07-01")]),
        ("Heat pump;9;;2024-07-01", [("Heat pump", 90_000, "2024-07-01")]),
        ("Dynamic;;;2024-06-05", [("Dynamic", None, "2024-06-05")]),
        ("Dynamic;;;2024-07-01", [("Dynamic", None, "2024-07-01")]),
        ("Dynamic;;;2024-08-01", [("Heat pump", None, "2024-07-01"), ("Dynamic", None, "2024-08-01")]),
    ],
)
def test_a_changed_cell_leaves_the_other_histories_alone_however_often_it_is_imported(
    records, take, row, expected
):
    take(f"{HEADING}ann;Ann;Heat pump;;;2024-07-01\n", apply=True)
    for _ in range(2):
        take(f"{HEADING}ann;Ann;{row}\n", apply=True, today=LATER)
        assert [(name, price, day) for name, price, _, day in choices_of(records)] == expected


@pytest.mark.parametrize("is_of_last_release", [False, True])
def test_the_day_of_an_export_does_not_date_a_change(town, records, take, is_of_last_release):
    take(f"{HEADING}ann;Ann;Heat pump;;;2024-06-10\n", apply=True)
    exported = export_homes(town, records, separator=";").decode()
    assert ";Heat pump;;;;2024-06-10\r\n" in exported
    if is_of_last_release:
        exported = exported.replace(";tariff_changed_on", "").replace(";2024-06-10", "2024-06-10")
        exported = exported.replace(";;;;;\r\n", ";;;;\r\n")
    assert take(exported.replace("Heat pump", "Dynamic"), apply=True, today=LATER).is_applied
    assert choices_of(records) == [
        ("Heat pump", None, True, "2024-06-10"),
        ("Dynamic", None, True, "2024-09-04"),
    ]


@pytest.mark.parametrize("today", [OPENS, LATER])
def test_the_preview_says_that_an_older_list_reverses_a_change(take, today):
    original = f"address;{HEADING}Road 1;ann;Ann;;;;\n"
    take(original, apply=True)
    assert "reverses" not in str(take("home;tariff\nann;Dynamic\n", apply=True, today=today).warnings)
    [warning] = said(take(original, today=today).warnings)
    assert warning.startswith("2 tariff: this reverses the change that was entered on")


def test_the_preview_says_that_a_coming_change_is_dropped(take):
    take(f"address;{HEADING}Road 1;ann;Ann;;7;;2024-12-01\n", apply=True)
    warnings = said(take("home;feed_in_cents_per_kwh\nann;6\n", today=LATER).warnings)
    assert warnings == ["2 feed_in_cents_per_kwh: this replaces the later change from 2024-12-01"]


def test_the_preview_shows_the_prices_of_new_homes(take):
    result = take("meter;name;tariff;feed_in_cents_per_kwh\nM1;Ida;;\nM2;Jan;Dynamic;7\n")
    assert [str(period.message()) for home in result.new for period in home.prices] == [
        "from 2024-06-02: Town, supply at 29 cents, feed-in at 8.03 cents",
        "from 2024-06-02: Dynamic, supply at spot prices, feed-in at 7 cents; stays outside, because the "
        "tariff says shares: false",
    ]


@pytest.mark.parametrize(
    ("row", "is_said"), [("12;2024-06-03", True), ("12;2024-06-09", False), ("7;", False)]
)
def test_the_preview_says_if_the_utility_bears_a_difference_on_open_days(town, take, row, is_said):
    note_opened(town, date(2024, 6, 8), NEWEST_RULES)
    result = take(f"home;name;feed_in_cents_per_kwh;tariff_since\nann;Ann;{row}\n")
    assert ("up to 2024-06-08 are open already" in str(result.warnings)) == is_said


@pytest.mark.parametrize(
    ("cells", "fault"),
    [
        (";-1;;", "feed_in_cents_per_kwh: -1 is no price"),
        (";1000;;", "feed_in_cents_per_kwh: 1000 is no price"),
        (";0,1231;;", "feed_in_cents_per_kwh: is less than one cent per kWh; write 12.31"),
        (";823;;", "feed_in_cents_per_kwh: is more than 200 cents per kWh; check its decimal mark"),
        (";;perhaps;", "shares: perhaps is unclear"),
        ("Typo;;;", "tariff: the tariff file has no tariff Typo; add it"),
        ("Dynamic;;;soon", "tariff_since: "),
    ],
)
def test_a_wrong_cell_is_named(take, cells, fault):
    assert said(take(f"{HEADING}ann;Ann;{cells}\n").faults)[0].startswith(f"2 {fault}")


def test_a_high_price_is_confirmed_by_its_unit_and_needs_none_in_crowns(town, records, take):
    assert take(f"{HEADING}ann;Ann;;250 ct;;\n", apply=True).is_applied
    assert records.customers()["ann"].confirmed_cents == (250,)
    assert take(export_homes(town, records)).faults == []
    town.tariffs.take_back(FIRST)
    (town.path / "tariff.yaml").write_text(TARIFFS.replace("EUR", "CZK"))
    assert take(f"{HEADING}ann;Ann;;350;;\n").faults == []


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
        (";17,01;;", "17.01 cents raises the market's"),
        (";17,02;;", "17.02 cents is above the middle of the main tariff's spread, so homes with it stay"),
        (";17,02;yes;", "17.02 cents raises the market's"),
        ("Heat pump;;;", "Heat pump narrows the prices in 8760 hours"),
    ],
)
def test_the_preview_says_what_a_price_does_to_the_neighbours(take, cells, warning):
    warnings = said(take(f"address;{HEADING}Road 1;ann;Ann;{cells}2024-07-01\n").warnings)
    assert len(warnings) == bool(warning)
    assert warning in "".join(warnings)


def test_a_practice_market_refuses_a_lost_decimal_mark_when_it_is_entered(town, monkeypatch):
    monkeypatch.setattr(type(town), "is_simulated", True)
    require_own_prices(town, town.stated_tariff(), FIRST)
    (town.path / "tariff.yaml").write_text(TARIFFS.replace("8.03", "803"))
    with pytest.raises(PricesUnconfirmed, match="803"):
        require_own_prices(town, town.stated_tariff(), FIRST)


def test_a_list_with_many_days_reads_the_stored_choices_once(take, monkeypatch):
    take(f"{HEADING}ann;Ann;;9;;\nbob;Bob;;9;;2024-09-10\n", apply=True)
    spy = Mock(wraps=lookup.tariff_choices)
    monkeypatch.setattr(lookup, "tariff_choices", spy)
    result = take(f"{HEADING}ann;Ann;;9,5;;2024-09-01\nbob;Bob;;10;;2024-10-01\n")
    assert [len(each.prices) for each in result.changed] == [2, 3]
    assert spy.call_count == 1
