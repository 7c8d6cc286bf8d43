"""The prices of a period's slots: the utility's, and the price between neighbours."""

from typing import NamedTuple

from chaincode.api import Int64Array
from chaincode.api.records import per_slot
from chaincode.metering.arithmetic import choose, greater, lesser
from chaincode.metering.records import Period, Sums

FREE = Int64Array((0,))


class Prices(NamedTuple):
    """A slot's prices in nano per Wh: the utility's two prices, the neighbours' price, and the fee on it."""

    shortfall: int
    surplus: int
    inside: int
    fee: int

    @property
    def highest(self) -> int:
        """The price at which a neighbour's Wh, with its fee, costs as much as the utility's."""
        return self.shortfall - self.fee

    @property
    def is_worth_sharing(self) -> bool:
        """Whether sharing a Wh leaves any gain, after the fee, for producer and consumer to divide."""
        return self.highest > self.surplus

    @property
    def spread(self) -> int:
        """What a traded Wh gains its buyer and its seller together."""
        return greater(self.highest - self.surplus, 0)

    def tariff_nano(self, metered_wh: int) -> int:
        """Return the utility's price of metered energy."""
        return metered_wh * choose(metered_wh > 0, self.shortfall, self.surplus)

    def worth(self, energy: int) -> int:
        """Return the price at which a purchase (positive energy) or a sale gains nothing."""
        return choose(energy > 0, self.highest, self.surplus)

    @property
    def saved(self) -> int:
        """How much less a Wh costs from a neighbour than from the utility."""
        return self.highest - self.inside

    @property
    def gained(self) -> int:
        """How much more a Wh earns from a neighbour than from the utility."""
        return self.inside - self.surplus


def prices_of(period: Period, sums: Sums | None = None) -> list[Prices]:
    """Return the prices of each slot of a period; a community price is known only with the period's sums."""
    named = [period.shortfall_nano_per_wh, period.surplus_nano_per_wh, period.surplus_nano_per_wh, FREE]
    if period.sharing is not None:
        named[2:] = [period.sharing.inside_nano_per_wh, period.sharing.fee_nano_per_wh]
    stated = [Prices(*slot) for slot in zip(*(per_slot(each, period.slots) for each in named), strict=True)]
    if sums is None or not period.has_community_price or not sums.shortfall_wh:
        return stated
    plans = period.plan_nano_per_wh or [price.inside for price in stated]
    return [
        price._replace(inside=community_price(price, plan, drawn_wh=drawn, spare_wh=spare))
        for price, plan, drawn, spare in zip(stated, plans, sums.shortfall_wh, sums.surplus_wh, strict=True)
    ]


def community_price(price: Prices, plan_nano_per_wh: int, *, drawn_wh: int, spare_wh: int) -> int:
    """Return what a producer gets from neighbours in a slot, nano per Wh.

    Where supply meets demand, a Wh is worth the session's dual variable. It is worth up to the utility's
    price as demand passes supply, and down to the feed-in price the other way round. The community price is
    three parts of that and one part of the stated price, so both sides always gain. Values may be arrays.
    """
    matched_wh = lesser(drawn_wh, spare_wh)
    most_wh = greater(drawn_wh, spare_wh)
    plan = lesser(greater(plan_nano_per_wh, price.surplus), price.highest)
    beyond = price.highest * (drawn_wh - matched_wh) + price.surplus * (spare_wh - matched_wh)
    worth = (plan * matched_wh + beyond) // choose(most_wh == 0, 1, most_wh)
    return choose((most_wh != 0) & price.is_worth_sharing, (3 * worth + price.inside) // 4, price.inside)
