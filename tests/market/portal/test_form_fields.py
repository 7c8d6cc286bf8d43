import pytest

from market.portal.form_fields import CELSIUS, KW, KWH, PERCENT, read_number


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
        ("1.000,5", KWH, None),
        ("5 6", KWH, None),
        ("kWh", KWH, None),
        ("nan", KWH, None),
        ("9" * 400, KWH, None),
    ],
)
def test_a_number_may_have_the_unit_of_its_field_and_no_other(app, text, units, value):
    with app.test_request_context(method="POST", data={"field": text}):
        assert read_number("field", units) == value
