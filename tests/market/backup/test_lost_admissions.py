"""A restore finds whose prices counted on a day that was opened after the backup."""

from contextlib import closing
from datetime import timedelta

import pytest

from market.backup.catching_up import _keep_prices
from market.office.documents.bill_proofs import sealed_tariff
from market.tariffs.history import ADMISSIONS
from market.tariffs.sealed import digest_of
from tests.market.billing.several_tariffs import BY_DEFAULT
from tests.market.service.several_tariffs import change, town_of
from tests.market.service.town import FIRST, opened

pytestmark = pytest.mark.long


async def test_the_days_hash_decides_even_if_the_homes_tariffs_have_changed_since(tmp_path):
    town = town_of(tmp_path, tariffs=BY_DEFAULT, until=None)
    day = FIRST + timedelta(days=4)
    async with opened(town) as market:
        period = await market.period(day)
        change(market, "bob", tariff="")
    (town.tariffs.path / ADMISSIONS).write_text("[]")
    assert digest_of(sealed_tariff(town, day, None)) != period.tariff_digest
    with closing(town.records()) as records:
        assert _keep_prices(town, records, day, period)
    assert digest_of(sealed_tariff(town, day, None)) == period.tariff_digest
