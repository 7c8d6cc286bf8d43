"""Axes and stacks, and the pages that draw a bill and the community with them."""

import re
from datetime import timedelta
from decimal import Decimal
from types import SimpleNamespace
from zoneinfo import ZoneInfo

import pytest
from flask import Flask, render_template_string
from hypothesis import given, settings
from hypothesis import strategies as st
from msgspec import structs

from chaincode.api import Int64Array
from chaincode.metering.records import AgreedSums, Rule
from chaincode.metering.sharing import offers_wh, sum_up
from market.portal import axes, charts, formats
from market.portal.console.overview import log_chart
from market.portal.console.words import field_text, per_kwh
from market.portal.formats import EXTENSION
from market.portal.money.community import is_spread, used_by_neighbours_wh
from market.portal.money.home_bills import day_bill
from market.portal.money.hourly_energy import hourly_energy
from market.portal.today import wording

MIDNIGHT_S = 1_774_738_800  # 29 March 2026 in Vienna, a day of 23 hours
SHORT_DAY = SimpleNamespace(start_s=MIDNIGHT_S, slot_s=900, slots=92)


def request_in(language="en", currency="EUR"):
    app = Flask("market.portal")
    town = SimpleNamespace(has_market=True)
    app.extensions[EXTENSION] = SimpleNamespace(zone=ZoneInfo("Europe/Vienna"), currency=currency, town=town)
    wording.speak(app)
    return app.test_request_context(headers={"Accept-Language": language})


def labels(axis):
    return [tick.label for tick in axis.ticks]


def test_value_axes_have_round_ticks_and_a_unit_in_the_readers_language():
    with request_in("de"):
        power, prices, money = axes.power([-300, 1_400], []), axes.prices([310_000]), axes.money([-(10**9)])
        assert (labels(axes.power([])), labels(axes.energy([23_000_000]))[-1]) == (
            ["0,0", "0,2", "0,4", "0,6", "0,8", "1,0"],
            "25.000",
        )
    assert labels(power) == ["-0,5", "0,0", "0,5", "1,0", "1,5"]
    assert power.bottom == -500
    assert power.top == 1_500
    assert labels(prices) == ["0", "10", "20", "30", "40"]
    assert prices.unit == "ct/kWh"
    assert labels(money)[:2] == ["1,00", "0,80"], "amounts have no minus sign"


def test_a_money_axis_ends_at_the_data():
    with request_in("en"):
        axis = axes.money([1_590_000_000, -110_000_000])
    assert (axis.bottom, axis.top) == (-110_000_000, 1_590_000_000)
    assert [(tick.label, tick.percent) for tick in axis.ticks[::3]] == [("0.00", 6.47), ("1.50", 94.71)]


@pytest.mark.parametrize(
    ("language", "currency", "wanted"),
    [
        ("en", "EUR", ["13.2537 ct", "13.25 ct", "13.25 ct", "13.2537 ct/kWh"]),
        ("de", "CHF", ["13,2537 Rp.", "13,25 Rp.", "13,25 Rp.", "13,2537 Rp./kWh"]),
    ],
)
def test_unit_prices_are_in_cents_and_the_exact_ones_keep_every_digit(language, currency, wanted):
    with request_in(language, currency):
        shown = [each(132_537) for each in (formats.exact_price, formats.price, per_kwh)]
        assert [*shown, field_text("price_pico_per_kwh", 132_537 * 10**6)] == wanted


def test_each_line_of_a_days_bill_has_its_exact_price_or_else_two_decimals(portal, sign_in):
    browser, path = sign_in("home0001"), f"/money/day/{portal.today() - timedelta(days=1)}"
    slots = browser.get(path).text.partition('<details class="hour">')[2]
    lines = [line for slot in browser.get(f"{path}.json").json["slots"] for line in slot["lines"]]
    cents_and_kwh = [
        (Decimal(each["amount_nano"]) / 10**7, Decimal(each["energy_wh"]) / 1_000) for each in lines
    ]
    prices = [cents / kwh for cents, kwh in cents_and_kwh if kwh]
    wanted = [each if each == round(each, 4) else round(round(each, 4), 2) for each in prices]
    assert [Decimal(each) for each in re.findall(r"at ([\d.]+) ct<", slots)] == wanted != []


def test_an_axis_includes_zero_and_every_value_with_a_few_distinct_labels():
    @settings(deadline=None)
    @given(st.lists(st.integers(-(10**13), 10**13)))
    def check(row):
        axis = axes.power(row)
        assert axis.bottom <= min([0, *row]) <= max([0, *row]) <= axis.top
        assert 3 <= len(set(labels(axis))) == len(axis.ticks) <= 6

    with request_in():
        check()


def test_hours_stand_at_their_local_time_on_a_day_when_the_clocks_change():
    with request_in():
        ticks = [(tick.label, tick.percent) for tick in axes.hours(SHORT_DAY).ticks if not tick.is_minor]
    assert ticks == [("00:00", 0), ("06:00", 21.74), ("12:00", 47.83), ("18:00", 73.91), ("00:00", 100)]


def test_a_few_hours_have_a_tick_at_each_full_hour():
    with request_in():
        axis = axes.hours(SimpleNamespace(start_s=MIDNIGHT_S - 12_600, slot_s=1_800, slots=6))
    assert labels(axis) == ["21:00", "22:00", "23:00"]


@pytest.mark.parametrize(("hours", "marks"), [(-1, []), (11.5, ["50.0"]), (23, [])])
def test_now_is_marked_only_on_its_own_day(hours, marks):
    source = """{% from "chart.html" import day_chart %}
        {% call day_chart(day, "4 kW", now_s=now_s) %}<path id="own"/>{% endcall %}"""
    with request_in():
        drawn = render_template_string(source, day=SHORT_DAY, now_s=MIDNIGHT_S + hours * 3_600)
    assert re.findall(r'<line class="now" x1="([\d.]+)%"', drawn) == marks
    assert '<path id="own"/>' in drawn
    assert ">4 kW<" in drawn


def test_stacked_rows_touch_but_never_overlap():
    rows = [[1, -1], [2, 3], [], [1, -1]]
    assert charts.stack_up(rows)[3] == [(3, 4), (-1, -2)]
    assert charts.stacked_areas([[1, 2], [], [1]], slots=4, top=4) == [
        "M0,240V180H240V120H480V240H240V240H0Z",
        "",
        "M0,180V120H240V120H480V120H240V180H0Z",
    ]


def test_the_convergence_chart_counts_iterations_and_multiples_of_the_tolerance():
    with request_in():
        drawn = log_chart([10**4] * 22 + [1], [50] * 23, (10, 100))
    assert labels(drawn.x) == ["1", "5", "10", "15", "20"]
    assert labels(drawn.y) == ["0.1", "1", "10", "100", "1000"]
    assert drawn.values[-1].replace("\N{MULTIPLICATION SIGN}", "x") == (
        "Iteration 23 · primal residual 0.1 x tolerance · dual residual 0.5 x tolerance"
    )


def test_the_chart_of_a_days_bill_adds_up_to_its_lines(app, portal, sign_in):
    day = portal.today() - timedelta(days=1)
    bill = day_bill(portal, portal.records.household("home0001"), day)
    with app.test_request_context():
        hourly = hourly_energy(bill)
    drawn = {sum(row) for row in (*hourly.neighbours_wh, *hourly.utility_wh)}
    assert all(max(sold) <= 0 <= min(bought) for bought, sold in (hourly.neighbours_wh, hourly.utility_wh))
    assert drawn - {0} == {line.energy_wh for line in bill.lines}
    assert '<path class="area neighbours"' in sign_in("home0001").get(f"/money/day/{day}").text


@pytest.mark.parametrize(
    ("parts_wh", "is_hidden"),
    [([], False), ([5, 0, 0], False), ([5, 5, 0], False), ([900, 80, 20], False), ([5, 4, 3], True)],
)
def test_a_sum_hides_its_parts_only_if_more_than_two_homes_matter(parts_wh, is_hidden):
    assert is_spread(parts_wh) == is_hidden


@pytest.mark.parametrize(("producers", "is_shown"), [(2, False), (3, True)])
def test_a_family_sees_the_sums_of_a_day_only_if_they_hide_each_home(
    portal, sign_in, monkeypatch, producers, is_shown
):
    [totals] = [each for each in portal.views.totals(0, 2**40) if each.billed_homes]
    of_home = portal.records.statements
    statements = [
        structs.replace(each, metered_wh=Int64Array([500, -500 if number < producers else 0]))
        for number, each in enumerate(of_home(0, 2**40))
    ]
    monkeypatch.setattr(
        type(portal.records),
        "statements",
        lambda _, *time, **home: of_home(*time, **home) if home else statements,
    )
    browser, day = sign_in("home0001"), str(portal.local(totals.slot_start_s).date())
    found, page = browser.get("/market/community.json").json, browser.get("/market/community").text
    sums = {"day": day, "homes": 3, "spare_wh": totals.spare_wh, "shared_wh": totals.shared_wh}
    lines = browser.get(f"/money/day/{day}.json").json["lines"]
    own_wh = [0, *(line["energy_wh"] for line in lines if line["way"] == "shared")]
    sums |= {"given_wh": -min(own_wh), "received_wh": max(own_wh)}
    sums |= {"to_other_utilities_wh": 0, "from_other_utilities_wh": 0}
    assert (found["days"], found["withheld"]) == (([sums], []) if is_shown else ([], [day]))
    assert ("Shared among 3 homes" in page) == is_shown
    assert ('id="withheld"' in page) == (not is_shown)


@pytest.mark.parametrize(("unmatched_wh", "spare_wh", "used_wh"), [(-200, 700, 300), (150, 500, 450)])
def test_energy_of_missed_trades_counts_as_spare_or_as_used(unmatched_wh, spare_wh, used_wh):
    agreed = AgreedSums(
        unmatched_wh=Int64Array([unmatched_wh]), kept_wh=Int64Array([200]), missed_wh=Int64Array([200])
    )
    sums = sum_up([[-500], [300]], [1, 1], [Rule.USE], agreed)
    assert sum(offers_wh(sums)) == spare_wh
    assert used_by_neighbours_wh(sums) == used_wh
