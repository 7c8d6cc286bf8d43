"""The community's supply and demand according to the ledger's public sums, and the rebates that they bring.

`rebates` is a copy in floats of the contract's `community_price` and `rebate_nano`, because each forecast
prices many days with fractions of a Wh at once. `test_balances.py` compares the two.
"""

from collections.abc import Sequence
from typing import NamedTuple, Self

import numpy as np

from chaincode.metering.prices import prices_of
from chaincode.metering.records import Period, Rule, Sums, is_peer_to_peer
from chaincode.metering.sharing import NANO_KWH_PER_WH, sold_nano_kwh
from market.homes.checks import FloatArray
from market.local_time import Ints
from market.tariffs.tariff import SlotPrices


class Balances(NamedTuple):
    """The community's untraded energy; the last axis of each array is the slots.

    Attributes
    ----------
    joint_wh, joint_rebate_nano : what it has shared with other utilities' homes, and its rebate for that
    """

    drawn_wh: FloatArray
    spare_wh: FloatArray
    shared_wh: FloatArray
    joint_wh: FloatArray
    joint_rebate_nano: FloatArray

    @classmethod
    def of(cls, period: Period, days: Sequence[Sums]) -> Self:
        """Return the balances (D, T) of equally long days, which are taken to have had the period's key."""
        return cls(*np.array([_rows(period, each) for each in days], dtype=np.float64).swapaxes(0, 1))

    @classmethod
    def even(cls, slots: int) -> Self:
        """Return one day on which supply meets demand."""
        return cls(*np.ones((3, 1, slots)), *np.zeros((2, 1, slots)))

    def at(self, places: Ints) -> Self:
        """Return the balances of some slots."""
        return type(self)(*(each[..., places] for each in self))

    def with_supply(self, spare_wh: FloatArray, drawn_wh: FloatArray | None = None) -> Self:
        """Return the balances with another supply, or demand too. The key shares the same part as before."""
        possible_wh = np.minimum(self.drawn_wh, self.spare_wh)
        shared_part = _ratio(self.shared_wh, possible_wh, otherwise=1.0)
        drawn_wh = self.drawn_wh if drawn_wh is None else drawn_wh
        shared_wh = shared_part * np.minimum(drawn_wh, spare_wh)
        return self._replace(drawn_wh=drawn_wh, spare_wh=spare_wh, shared_wh=shared_wh)

    def without_trades(self, delivered_wh: Ints, by_partners_wh: Ints) -> Self:
        """Return the balances with the traded energy that was delivered, and that which partners missed."""
        return self._replace(
            drawn_wh=self.drawn_wh + delivered_wh + by_partners_wh.clip(min=0),
            spare_wh=self.spare_wh + delivered_wh - by_partners_wh.clip(max=0),
            shared_wh=self.shared_wh + delivered_wh,
        )


def rebates(
    period: Period, prices: FloatArray, balances: Balances, own: SlotPrices | None = None
) -> tuple[FloatArray, FloatArray]:
    """Return the mean rebate of a Wh that is fed in, and of one that is drawn, in nano.

    `prices` are the period's stated ones, as the rows of `Prices`, (4, T). The rebate is against a home's
    `own` prices, if they are given.
    """
    drawn_wh, spare_wh, shared_wh, joint_wh, joint_rebate_nano = balances
    shortfall, lowest, inside, fee = prices
    highest = shortfall - fee
    if period.has_community_price:
        plan = np.array(period.plan_nano_per_wh.values) if period.plan_nano_per_wh else inside
        matched_wh = np.minimum(drawn_wh, spare_wh)
        worth_nano = np.minimum(np.maximum(plan, lowest), highest) * matched_wh
        worth_nano += highest * (drawn_wh - matched_wh) + lowest * (spare_wh - matched_wh)
        inside = (3 * _ratio(worth_nano, np.maximum(drawn_wh, spare_wh), otherwise=inside) + inside) / 4
    if own is not None:
        lowest, highest = own.feed_in, own.utility - own.neighbours
    # A home that is alone on its side shares all of its energy, if there is anybody on the other side.
    gained = (inside - lowest) * np.minimum(_ratio(shared_wh, spare_wh, otherwise=np.sign(drawn_wh)), 1)
    saved = (highest - inside) * np.minimum(_ratio(shared_wh, drawn_wh, otherwise=np.sign(spare_wh)), 1)
    gained += _ratio(joint_rebate_nano * (joint_wh < 0), spare_wh, otherwise=0.0)
    saved += _ratio(joint_rebate_nano * (joint_wh > 0), drawn_wh, otherwise=0.0)
    # An earlier day's joint rebate may come from higher prices.
    most = np.maximum(highest - lowest, 0) * (not is_peer_to_peer(period))
    return np.clip(gained, 0, most), np.clip(saved, 0, most)


def forgone_rebate_nano(
    period: Period, sums: Sums, *, traded_wh: Ints, metered_wh: Ints, own: SlotPrices | None = None
) -> FloatArray:
    """Estimate how much more rebate a home would have earned in each slot of a billed day without trading.

    The home and its partner would both have added the traded energy to the community's sums. That also
    changes the rebate on the rest of the home's energy.
    """
    billed = Balances.of(period, [sums])
    by_partners_wh = np.array(sums.agreed.unmatched_wh.values) if sums.agreed else np.zeros_like(traded_wh)
    untraded = billed.without_trades(np.abs(traded_wh), by_partners_wh)
    prices = np.array(prices_of(period), dtype=np.float64).T
    gained, saved = rebates(period, prices, billed, own)
    gained_without, saved_without = rebates(period, prices, untraded, own)
    rebate_nano = np.abs(metered_wh - traded_wh) * np.where(metered_wh > 0, saved, gained)
    without_nano = np.abs(metered_wh) * np.where(metered_wh > 0, saved_without, gained_without)
    return np.asarray((without_nano - rebate_nano)[0])


def _rows(period: Period, sums: Sums) -> list[FloatArray]:
    """Return a day's rows in the order of `Balances`."""
    shared_wh = np.array(sold_nano_kwh(sums)) / NANO_KWH_PER_WH
    drawn_wh = shared_wh  # a key of fixed parts alone does not tell how much more the homes needed
    if sums.shortfall_wh:
        drawn_wh = np.array(sums.shortfall_wh.values)
    elif period.sharing is not None and period.sharing.rounds[-1] is Rule.USE and sums.rounds:
        last = sums.rounds[-1]
        unmet_nano_kwh = np.subtract(last.weights.values, last.given_nano_kwh.values).clip(min=0)
        drawn_wh = shared_wh + unmet_nano_kwh / NANO_KWH_PER_WH
    joint = np.zeros((2, len(shared_wh)))
    if sums.joint:
        joint = np.array([sums.joint.energy_wh.values, sums.joint.rebate_nano.values])
    return [drawn_wh, np.array(sums.surplus_wh.values), shared_wh, *joint]


def _ratio(part: FloatArray, whole: FloatArray, *, otherwise: FloatArray | float) -> FloatArray:
    return np.where(whole > 0, part / np.where(whole > 0, whole, 1), otherwise)
