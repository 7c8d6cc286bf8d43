# ruff: noqa: F811 - fixtures of other files
"""The estimate beside the same home without the community; the first home has sun and a battery."""

import re

import pytest
from msgspec import structs

from market.billing.customers import Customer
from market.households.readings import Source
from market.portal.money.savings import savings_of
from tests.market.portal.support import own_portal  # noqa: F401 - fixtures

CENTS = {hour: 35 if 16 <= hour < 21 else 20 for hour in range(24)}


def day_alone(portal):
    [(start_s, told)] = portal.records.readings(0, 2**40, source=Source.ALONE).items()
    return start_s, told


def test_a_home_without_steered_devices_saves_exactly_its_rebate(sign_in):
    browser = sign_in("home0002")
    savings, money = browser.get("/money/savings.json").json, browser.get("/money.json").json
    assert savings["saved_nano"] == money["saved_nano"] == money["latest"]["rebate_nano"] > 0
    assert "that your devices" not in browser.get("/today").text
    assert "No device of yours ran differently" in browser.get("/money/savings").text


def test_a_battery_home_saves_what_its_day_alone_would_have_cost_more(sign_in, portal):
    def worn_nano(day):
        return 10_000 * sum(
            map(lambda net, load, sun: abs(net - load + sun), day.net_wh, day.load_wh, day.sun_wh)
        )

    browser, (start_s, told) = sign_in("home0001"), day_alone(portal)
    alone = told["home0001"]
    lived = portal.records.readings(start_s, start_s + 1, source=Source.LIVE)[start_s]["home0001"]
    alone_nano = sum(10_000 * wh * (CENTS[hour] if wh > 0 else 6) for hour, wh in enumerate(alone.net_wh))
    today = browser.get("/today.json").json["saving"]
    [month] = browser.get("/money/savings.json").json["months"]
    expected_nano = alone_nano + worn_nano(alone) - today["paid_nano"] - worn_nano(lived)
    assert today["saved_nano"] == month["days"][0]["saved_nano"] == expected_nano < today["rebate_nano"]
    bought_alone_nano = sum(10_000 * wh * CENTS[hour] for hour, wh in enumerate(alone.net_wh) if wh > 0)
    assert today["saved_vat_nano"] == pytest.approx(
        bought_alone_nano / 5 - today["on_invoice"]["vat_nano"], abs=100
    )


def test_a_self_billed_home_sees_the_vat_on_what_it_supplies(sign_in, own_portal):
    browser = sign_in("home0001")
    plain = browser.get("/today.json").json["saving"]
    own_portal.records.put_households([], customers={"home0001": Customer(name="Ann", owes_vat=True)})
    own_portal.pages.forget("home0001")
    taxed = browser.get("/today.json").json["saving"]
    assert taxed["on_invoice"]["total_nano"] == pytest.approx(1.2 * taxed["paid_nano"], abs=100)
    assert taxed["on_invoice"]["total_nano"] < plain["on_invoice"]["total_nano"] < 0


def test_a_loss_is_shown_on_every_page(sign_in, own_portal):
    start_s, told = day_alone(own_portal)
    better = structs.replace(told["home0001"], net_wh=[-3_000] * 24, load_wh=[0] * 24, sun_wh=[3_000] * 24)
    own_portal.records.put_readings(start_s, {"home0001": better}, source=Source.ALONE)
    browser, day = sign_in("home0001"), own_portal.local(start_s).date()
    saved = browser.get("/money/savings.json").json
    lost = -(saved["saved_nano"] + saved["vat_nano"]) / 1e9
    [saved_day] = saved["months"][0]["days"]
    devices = -(saved_day["devices_nano"] + saved_day["devices_vat_nano"]) / 1e9
    for path in ("/today", "/money", f"/money/day/{day}", f"/money/month/{day:%Y-%m}", "/money/savings"):
        page = browser.get(path).text
        assert re.search(f"€{lost:.2f} (<small>)?worse off", page), path
        assert "is rounded" in page, path
        assert "Mainly because devices ran at other times" in page, path
        if path != "/money/savings":
            assert f"€{devices:.2f} that your devices cost you" in page, path
            assert 'href="/money/savings"' in page, path


def test_the_utility_estimates_nothing_for_a_home_with_its_own_agent(sign_in, own_portal):
    own_portal.records.change_household("home0001", own_agent="00", battery=None)
    browser = sign_in("home0001")
    assert browser.get("/money.json").json["saved_nano"] is None
    assert "estimate" not in browser.get("/money").text
    assert browser.get("/money/savings").status_code == 404


def test_a_billed_day_shows_no_saving_until_its_estimate_is_stored(own_portal, monkeypatch):
    records = own_portal.records
    home = records.household("home0001")
    readings = records.readings

    def without_estimates(*span, source, **homes):
        return {} if source is Source.ALONE else readings(*span, source=source, **homes)

    with monkeypatch.context() as patch:
        patch.setattr(records, "readings", without_estimates)
        patch.setattr(records, "community_days", lambda _first_s: {})
        assert savings_of(own_portal, home, 0, int(own_portal.now_s())) is None
    assert savings_of(own_portal, home, 0, int(own_portal.now_s())).devices_nano < 0
