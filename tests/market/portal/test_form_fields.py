import re

import pytest

from market.portal.form_fields import CELSIUS, KW, KWH, PERCENT, FormError, read_number


@pytest.mark.parametrize(
    ("text", "units", "value"),
    [
        ("5 kWh", KWH, 5),
        (" 0,5kwh ", KWH, 0.5),
        ("500 Wh", KWH, 0.5),
        ("3.7 kW", KW, 3.7),
        ("20 %", PERCENT, 20),
        ("21°", CELSIUS, 21),
        ("21,5 °C", CELSIUS, 21.5),
        ("\N{MINUS SIGN}3", CELSIUS, -3),
        ("5 kW", KWH, None),
        ("70 °F", CELSIUS, None),
        ("1.000,5", KWH, 1000.5),
        ("1.00,5", KWH, None),
        (",5", KWH, 0.5),
        ("+5", KWH, 5),
        ("5 6", KWH, None),
        ("kWh", KWH, None),
        ("nan", KWH, None),
        ("9" * 400, KWH, None),
    ],
)
def test_a_number_may_have_the_unit_of_its_field_and_no_other(app, text, units, value):
    with app.test_request_context(method="POST", data={"field": text}):
        assert read_number("field", units) == value


@pytest.mark.parametrize(
    ("language", "text", "question"),
    [
        ("en", "1,000", "Do you mean 1000 or 1?"),
        ("en", "12,500 Wh", "Do you mean 12500 or 12.5?"),
        ("de", "1.250", "Meinen Sie 1250 oder 1,25?"),
    ],
)
def test_a_number_with_two_meanings_is_asked_about(app, language, text, question):
    headers = {"Accept-Language": language}
    context = app.test_request_context(method="POST", data={"field": text}, headers=headers)
    with context, pytest.raises(FormError, match=re.escape(question)):
        read_number("field", KWH)


@pytest.mark.parametrize(
    ("language", "text", "value"),
    [("en", "1.250", 1.25), ("de", "1,250", 1.25), ("en", "0,125", 0.125), ("de", "1.25", 1.25)],
)
def test_a_number_with_one_meaning_is_taken(app, language, text, value):
    with app.test_request_context(method="POST", data={"field": text}, headers={"Accept-Language": language}):
        assert read_number("field", KWH) == value


def test_a_battery_of_1_comma_000_kwh_is_not_saved_as_one(sign_in, portal):
    before = portal.records.household("home0001").battery
    form = {"capacity_kwh": "1,000", "power_kw": "3", "reserve_percent": "0"}
    answer = sign_in("home0001").post("/home/devices/battery", data=form)
    assert answer.status_code == 422
    assert "1,000 can be read in two ways" in answer.text
    assert portal.records.household("home0001").battery == before
