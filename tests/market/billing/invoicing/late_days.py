"""Days on which homes have energy only at noon, as the ledger has billed them and as they are read later."""

from datetime import date

import numpy as np

from market.billing.bills.key import NO_SHARING, make_period
from market.billing.invoicing.off_ledger_days import TariffDay
from market.local_time import day_start_s
from tests.market.billing.metered_day import NOON, billed_day, example_tariff

TARIFF = example_tariff()
DAY = date(2026, 3, 2)
PEER_TO_PEER = {
    "sharing": make_period(TARIFF, NO_SHARING, first=DAY, days=1, slot_s=3_600, organisation="t").sharing,
    "stand_ins": True,
}


def noon_bills(*homes, price=130_000, **terms):
    """Return the bills of homes h0, h1 and so on, from their metered, traded and privately traded Wh."""
    return billed_day(TARIFF, *({NOON: home} for home in homes), price=price, **terms)


def reading(noon_wh, *, day=DAY.day):
    start_s = day_start_s(DAY.replace(day=day), TARIFF.zone)
    metered_wh = np.zeros(24, dtype=np.int64)
    metered_wh[NOON] = noon_wh
    return TariffDay(
        DAY.replace(day=day), range(start_s, start_s + 86_400, 3_600), metered_wh, 0 * metered_wh
    )
