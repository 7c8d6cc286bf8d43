"""The price of shared energy on a day that an earlier release has opened at the example's prices."""

import numpy as np

from chaincode.metering.records import Period, Sums
from market.billing.bills.array_bills import period_terms
from market.billing.bills.key import SharingKey
from market.local_time import Ints
from market.tariffs.tariff import SlotPrices


def real_inside_prices(period: Period, sums: Sums, real: SlotPrices, key: SharingKey) -> Ints:
    """Return each slot's price of shared energy by the real tariff, nano per Wh.

    The key's file may have been edited, so the billed prices show by which rule the day was opened. `key`
    decides only where they are the same all day. The result may lie outside the real tariff's bounds.
    """
    utility, feed_in, billed, fee = period_terms(period, sums).price_rows
    spread = utility - fee - feed_in
    is_shared = spread > 0
    is_halved = (billed == feed_in + spread // 2)[is_shared].all()
    is_flat = np.unique(billed[is_shared]).size == 1

    # The example's key has 18 cents, which is also halfway between its tariff's two prices.
    by_key = key.inside_prices(real.utility)
    fits_key = by_key is not None and (billed == key.inside_prices(utility))[is_shared].all()
    if by_key is not None and is_flat and (is_halved or fits_key) and not period.has_community_price:
        return by_key
    if is_halved or period.has_community_price:  # producers keep their part of what sharing saves
        real_spread = real.utility - real.neighbours - real.feed_in
        return np.asarray(real.feed_in + real_spread * (billed - feed_in) // np.maximum(spread, 1))
    if is_flat:  # the key had a fixed price
        return np.asarray(billed)
    return np.asarray(real.utility * billed // np.maximum(utility, 1))  # it had a percentage
