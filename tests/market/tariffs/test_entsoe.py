from datetime import date
from pathlib import Path

import pytest

from market.meter_files.tables.table import DataError
from market.tariffs.entsoe import read_entsoe
from market.tariffs.spot import quarters_of
from tests.market.tariffs.spot_samples import JUNE, VIENNA, acknowledgement, document, time_series

SEQUENCE = "classificationSequence_AttributeInstanceComponent.position"


def read(text, day=JUNE, **more):
    found = read_entsoe(Path("prices.xml"), text, currency="EUR", **more)
    return [found.get(at_s) for at_s in quarters_of(day, VIENNA)]


def flat(price, **more):
    return time_series({1: price}, curve="A03", **more)


def test_curve_type_a01_leaves_a_missing_position_without_a_price():
    prices = read(document(time_series({3: "-0.01", 1: "85.5"})))
    assert prices == [85_500] * 4 + [None] * 4 + [-10] * 4 + [None] * 84


def test_curve_type_a03_holds_a_price_until_the_next_point_or_the_end_of_a_long_day():
    day = date(2026, 10, 25)
    series = time_series({1: 10, 4: -500, 98: 7}, day=day, resolution="PT15M", curve="A03")
    assert read(document(series), day) == [10_000] * 3 + [-500_000] * 94 + [7_000] * 3


def test_the_coupled_day_ahead_auction_is_taken_at_its_finest_resolution():
    second = flat(2, resolution="PT15M", more=f"<{SEQUENCE}>2</{SEQUENCE}>")
    intraday = flat(7, more="<contract_MarketAgreement.type>A07</contract_MarketAgreement.type>")
    text = document(
        second, flat(1, resolution="PT15M", more=f"<{SEQUENCE}>1</{SEQUENCE}>"), flat(3), intraday
    )
    assert (set(read(text)), set(read(text, sequence=2))) == ({1_000}, {2_000})
    assert set(read(document(second))) == {None}


@pytest.mark.parametrize(
    ("text", "told"),
    [
        (document(flat(1))[:-9], "is not valid XML"),
        ("<html><body>Maintenance</body></html>", "is not a Publication_MarketDocument"),
        ('<!DOCTYPE a [<!ENTITY b "c">]><a>&b;</a>', "declares a document type"),
        (acknowledgement("No matching data found"), "the answer 'No matching data found'"),
        (document(flat(1)).replace("A44", "A65"), "of type A44"),
        (document(flat(1)).replace("EUR", "PLN"), "has prices in PLN"),
        (document(flat(1), flat(1, area="10YDE")), "2 bidding zones"),
        (document(flat(1), flat(2)), "gives a second price"),
        (document(flat(1, resolution="P1D")), "resolution P1D"),
        (document(time_series({1: 1}, curve="A05")), "curve type A05"),
        (document(time_series({25: 1})), "outside 1 to 24"),
        (document(flat("NaN")), "is beyond"),
        (document(flat("1,5")), "the price '1,5'"),
        (document(flat(1)).replace("2026-06-01T", "2126-06-01T"), "up to a year"),
        (document(flat(1)).replace("22:00Z", "22:00"), "not one such as"),
        (document(flat(1)).replace("price.amount", "quantity"), "lacks price.amount in a Point"),
        (document(*[flat(1).replace("2026-06-01T", "2027-05-31T")] * 11), "more than ten years"),
    ],
    ids=lambda value: value if len(value) < 40 else "",
)
def test_what_is_no_day_ahead_document_is_refused(text, told):
    with pytest.raises(DataError, match=r"prices\.xml") as error:
        read(text)
    assert told in str(error.value)
