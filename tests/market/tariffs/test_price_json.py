"""The second version of Energy-Charts' answer."""

import json
from datetime import datetime

from market.tariffs.price_json import read_json
from market.tariffs.series import Wanted
from tests.market.tariffs.price_answers import ENERGY_CHARTS, VIENNA


def test_version_2_gives_the_same_prices_as_version_1(tmp_path):
    first = json.loads(ENERGY_CHARTS)
    data = [
        {"timestamp": datetime.fromtimestamp(at_s, VIENNA).isoformat(), "values": {"day_ahead_price": price}}
        for at_s, price in zip(first["unix_seconds"], first["price"], strict=True)
    ]
    second = json.dumps({"endpoint": "price", "unit": first["unit"], "interval_minutes": 15, "data": data})
    old, new = (read_json(tmp_path, each, Wanted(VIENNA, "EUR")) for each in (ENERGY_CHARTS, second))
    assert repr(new) == repr(old)
