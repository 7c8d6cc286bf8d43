"""Charts switch between a day, a week and a month, and their JSON follows."""

import re
from datetime import date, timedelta

import pytest
from msgspec import structs

from market.portal import charts
from market.portal.money import cost_chart
from market.portal.money.home_bills import DayTotal, MonthBill
from market.read_model.records import BookRecord, Fact
from market.users.user_accounts import Role

PAGES = ["/today", "/market", "/market/book", "/market/community", "/money", "/console"]


@pytest.fixture
def visitor_of(sign_in, monkeypatch):
    """Return a function that gives a browser that may open a page."""
    monkeypatch.setattr("market.portal.money.community._homes_behind", lambda *_: (10, True))
    return lambda path: sign_in("", Role.STAFF) if path == "/console" else sign_in("home0001")


@pytest.mark.parametrize("path", PAGES)
def test_each_link_of_the_switch_opens_its_period_with_charts_that_show_values(visitor_of, path):
    browser = visitor_of(path)
    switch = re.search('<p class="switch">.*?</p>', browser.get(path).text)[0]
    links = re.findall('href="([^"#]+)', switch)
    assert len(links) == 3
    for link in links:
        page = browser.get(link).text
        assert re.search(f'href="{re.escape(link)}(#\\w+)?" aria-current', page)
        assert browser.get(link.replace(path, f"{path}.json")).json["period"] == (
            link.partition("=")[2] or None
        )
        drawn = re.findall('<div class="chart [^>]+>', page)
        assert drawn or link == "/market/book?period=day", "nothing was traded in an auction"
        for chart in drawn:
            table = re.search('data-reads="(.+?)"', chart)
            assert f'<table id="{table[1]}"' in page if table else "data-values='[\"" in chart


@pytest.mark.parametrize("path", PAGES)
def test_an_unknown_period_is_refused_with_the_known_ones(visitor_of, path):
    browser, known = visitor_of(path), "week, month." if "community" in path else "day, week, month."
    for address in (path, f"{path}.json"):
        refused = browser.get(f"{address}?period=year")
        assert refused.status_code == 400
        assert f"must be one of these: {known}" in refused.text


def test_a_days_prices_are_the_tariffs_mean_and_the_auctions_mean_by_energy(portal, sign_in, monkeypatch):
    billed = portal.today() - timedelta(days=1)
    slots = portal.slots_of(billed)
    book = BookRecord(
        market_id=portal.town.settings.market_id,
        slot_start_s=slots[0],
        slot_s=slots.step,
        is_void=False,
        trades=1,
        volume_wh=3_000,
        price_nano_per_wh=100_000,
        cleared=Fact(height=1, at_s=0, tx_id=None),
        settled=None,
    )
    books = [book, structs.replace(book, slot_start_s=slots[-1], volume_wh=1_000, price_nano_per_wh=180_000)]
    monkeypatch.setattr(portal.views, "books", lambda *_: books)
    [session] = portal.views.sessions(slots.start, slots.stop)
    browser = sign_in("home0001")
    *unopened, yesterday, _today = browser.get("/market.json?period=week").json["days"]
    assert yesterday == {
        "day": str(billed),
        "utility_nano_per_wh": (19 * 200_000 + 5 * 350_000) / 24,
        "feed_in_nano_per_wh": 60_000,
        "session_nano_per_wh": round(sum(session.prices_nano_per_wh) / 24),
        "auction_nano_per_wh": 120_000,
    }
    assert [each["utility_nano_per_wh"] for each in unopened] == [None] * 5
    assert len(browser.get("/market.json?period=month").json["days"]) == 30
    assert browser.get("/market.json").json["days"] == []


def test_a_day_without_a_price_is_a_gap_in_the_curve():
    assert charts.steps([0, None, 4, 2], slots=4, top=4) == "M0,240 240,240 M480,0 720,0 L720,120 960,120"


def test_the_console_has_the_same_surplus_as_a_family_in_the_period_that_ends_with_its_day(
    portal, visitor_of
):
    family, staff = visitor_of("/market/community"), visitor_of("/console")
    billed, week = portal.today() - timedelta(days=1), family.get("/market/community.json?period=week").json
    assert (week["first"], week["last"]) == (str(billed - timedelta(days=6)), str(billed))
    wanted = [{name: each[name] for name in ("day", "spare_wh", "shared_wh")} for each in week["days"]]
    found = [
        staff.get(f"/console.json?period=week&day={billed + timedelta(days=later)}").json["surplus_days"]
        for later in (-1, 0, 6, 7)
    ]
    assert found == [[], wanted, wanted, []]
    assert wanted[0]["shared_wh"] > 0


def test_the_hours_of_the_money_chart_add_up_to_the_days_bill(sign_in):
    browser = sign_in("home0002")
    day, week = (browser.get(f"/money.json?period={period}").json for period in ("day", "week"))
    [billed] = day["latest"]["days"]
    assert len(day["hours"]) == 24
    assert sum(each["amount_nano"] for each in day["hours"]) == billed["total_nano"]
    assert week["days"] == [billed]


def test_a_week_of_costs_reaches_into_the_month_before(monkeypatch):
    monkeypatch.setattr(cost_chart, "with_rebate", lambda _portal, _home, month: month)
    months = [
        MonthBill(
            month=date(2026, month, 1),
            days=[DayTotal(day=date(2026, month, day), total_nano=1) for day in days],
        )
        for month, days in ((6, [1, 2]), (5, [26, 27, 31]), (4, [30]))
    ]
    week = cost_chart.recent_costs(None, None, months, "week")
    assert [each.day.day for each in week] == [27, 31, 1, 2]
