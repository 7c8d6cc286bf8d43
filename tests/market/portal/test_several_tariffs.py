"""Staff give a home its tariff in the form, and see what a new tariff does to the market's prices."""

# ruff: noqa: F811 - fixtures of other files

import io

import pytest

from market.users.user_accounts import Role
from tests.market.portal.conftest import hidden_fields
from tests.market.portal.customer_forms import town  # noqa: F401 - a fixture

NAMED = """
tariffs:
  - name: Heat <b>pump</b>
    charges: [{name: Energy, part: energy, energy_from: utility, cents_per_kwh: 15}]
"""


@pytest.fixture
def staff(sign_in):
    return sign_in("", Role.STAFF)


def test_the_form_saves_a_tariff_and_a_feed_in_price_that_keeps_the_home_outside(town, portal, staff):
    file = town.path / "tariff.yaml"
    file.write_text(file.read_text() + NAMED)
    form = {"name": "Ann", "tariff": "Heat <b>pump</b>", "feed_in_cents_per_kwh": "40,5", "shares": ""}
    preview = staff.post("/office/homes/ann", data=form | {"tariff_since": ""})
    assert "would end sharing for everybody" in preview.text
    assert staff.post("/office/homes/ann", data=hidden_fields(preview) | form).status_code == 303
    [choice] = portal.records.customers()["ann"].tariffs
    assert (choice.name, choice.feed_in_nano_per_wh) == ("Heat <b>pump</b>", 405_000)
    page = staff.get("/office/homes/ann").text
    assert "stays outside, and pays its tariff alone" in page
    assert "<b>pump" not in page
    assert 'name="tariff_since" type="date" value=""' in page
    assert "<dd>40,5</dd>" in staff.get("/office/homes/ann", headers={"Accept-Language": "de"}).text


def test_the_preview_of_a_tariff_lists_a_named_tariffs_prices_and_how_it_narrows_the_market(town, staff):
    text = (town.path / "tariff.yaml").read_text() + NAMED
    page = staff.post("/office/tariff", data={"text": text}, headers={"Accept-Language": "de"}).text
    assert "zählt nicht, weil kein teilnehmender Haushalt diesen Tarif hat" in page
    assert "engt die Preise in 8760 Stunden ein, im Mittel um 8,12 Cent" in page
    assert "Heat &lt;b&gt;pump&lt;/b&gt;, charges Energy" in page


def test_the_move_form_offers_the_former_tenants_prices_and_the_customer_form_keeps_them(town, portal, staff):
    form = {"name": "Ann", "feed_in_cents_per_kwh": "9,5"}
    staff.post("/office/homes/ann", data=hidden_fields(staff.post("/office/homes/ann", data=form)) | form)
    assert 'name="feed_in_cents_per_kwh" type="text" value="9.5"' in staff.get("/office/homes/ann/move").text
    move = {"last_day": "2024-07-31", "next_home": "next", "feed_in_cents_per_kwh": "9.5"}
    wrong = staff.post("/office/homes/ann/move", data=move | {"feed_in_cents_per_kwh": "much"})
    assert (wrong.status_code, "much is no price" in wrong.text) == (422, True)
    page = staff.post(
        "/office/homes/ann/move", data=move | {"save": "1"}, headers={"Accept-Language": "de"}
    ).text
    assert "übernimmt die bisherigen Preise" in page
    assert "Einspeisung zu 9,5 Cent" in page
    assert 'name="feed_in_cents_per_kwh" type="text" value="9.5"' in staff.get("/office/homes/next").text


def test_the_import_asks_for_the_encoding_and_keeps_the_answer_until_it_is_confirmed(portal, staff):
    content = "meter;name\nM9;Jiří Dvořák\n".encode("cp1250")
    question = staff.post("/office/import", data={"file": (io.BytesIO(content), "homes.csv")})
    assert "<b>Jiří Dvořák</b>" in question.text
    preview = staff.post("/office/import", data=hidden_fields(question) | {"encoding": "windows-1250"})
    assert "supply at" in preview.text
    assert staff.post("/office/import", data=hidden_fields(preview)).status_code == 200
    assert "Jiří Dvořák" in [each.name for each in portal.records.customers().values()]
