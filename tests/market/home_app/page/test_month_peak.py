"""The page shows the month's peak, and what a wish for the car would add to it."""

from msgspec.structs import replace

from market.home_app import market_entry
from market.home_app.alone.tariff import OwnFacts, OwnTariff
from market.home_app.folder import HomeFolder
from market.home_app.settings import HomeSettings
from market.home_app.status import in_words, status_of
from market.households.devices import HomeCar
from market.households.readings import Reading, Source
from tests.market.home_app.page.family import HOUSEHOLD, Family, at

OWN = OwnTariff(time_zone="Europe/Berlin", cents_per_kwh=40, feed_in_cents_per_kwh=8)


def text_of(family):
    return " ".join(family.browser().get("/today").text.split())


def test_the_page_has_the_peak_with_its_time_and_warns_before_a_wish():
    family = Family(replace(HOUSEHOLD, car=HomeCar(power_kw=11))).lived()
    family.tariff = replace(OWN, peak_per_kw_month=4, peak_least_kw=2.5).as_tariff()
    peak = family.browser().get("/today.json").json["peak"]
    text = text_of(family)
    assert (peak["power_w"], peak["start_s"], peak["charge_nano"]) == (800, at(0) - 86_400, 10 * 10**9)
    assert "0.800 kW" in text
    assert "Your tariff bills at least</dt><dd>2.500 kW" in text
    assert ". A part of the month has no readings" in text
    assert "11.0 kW, that adds about €34.00" in text


def test_without_a_peak_charge_the_page_says_nothing_of_a_peak():
    family = Family().lived()
    family.tariff = OWN.as_tariff()
    assert family.browser().get("/today.json").json["peak"] is None
    assert 'id="peak' not in text_of(family)


def test_the_status_of_a_home_alone_names_the_peak_and_its_time(tmp_path, monkeypatch):
    folder = HomeFolder.create(tmp_path)
    settings = HomeSettings(tariff=replace(OWN, peak_per_kw_month=4))
    market_entry.go_alone(folder, settings)
    reading = Reading(net_wh=[100, 900, 100])
    folder.store(settings, OwnFacts(settings.tariff)).put_readings(
        at(0), {"home": reading}, source=Source.LIVE
    )
    monkeypatch.setattr("market.home_app.status.time.time", lambda: at(12))
    expected = "3.600 kW from 2026-06-10 00:15; 14.40 EUR for 3.600 kW; some readings are missing"
    assert in_words(status_of(folder))["month's peak"] == expected
