"""What a trade would probably gain or lose a home in money, compared with not trading."""

from collections.abc import Sequence
from dataclasses import dataclass
from statistics import fmean

import msgspec

from chaincode.metering.by_meter import HomeSlot
from chaincode.metering.firm_trades import Trade
from chaincode.metering.prices import Prices
from chaincode.metering.slot_bill import SlotTerms, itemise
from chaincode.metering.stand_ins import BUYERS, SELLERS, Pools, PoolTerms, spread_of
from market.agents.forecast.sharing_prices import SharingEstimate
from market.portal.context import the_portal
from market.portal.real_prices import real_gain_nano_per_wh, with_vat
from market.portal.trading.desk_figures import DeskSite
from market.portal.trading.expected_price import expected_clearing_price
from market.portal.trading.recent_terms import recent_terms
from market.portal.trading.trade_estimate import needed_wh, sharing_during, spare_wh


class TradeGain(msgspec.Struct, frozen=True, kw_only=True):
    """What a trade gains if it finds its partner; a loss is negative.

    Fields
    ------
    least_nano, expected_nano, most_nano : without VAT; the first and the last hold at the ends of the range
        of the home's estimated price, and the first has the highest charge for missed energy
    least_with_vat_nano, expected_with_vat_nano : with the home's own VAT treatment, as pages show them
    assumed_nano_per_wh : the price with fees and VAT that the expected gain assumes, unless that is the limit
    """

    least_nano: int
    expected_nano: int
    most_nano: int
    least_with_vat_nano: int
    expected_with_vat_nano: int
    assumed_nano_per_wh: int | None = None

    def at_worst(self, worst: "TradeGain") -> "TradeGain":
        """Return this gain with the least figures of another one."""
        return msgspec.structs.replace(
            self, least_nano=worst.least_nano, least_with_vat_nano=worst.least_with_vat_nano
        )


@dataclass(frozen=True, slots=True, kw_only=True)
class SlotOutlook:
    """What a home expects in a slot in which it wants to buy, or to sell.

    Attributes
    ----------
    own_wh : the demand or surplus that it has not traded yet; None if it has no forecast
    is_billed_by_meter : whether the bill credits what a request has bought from the utility
    clearing_nano_per_wh : see `expected_clearing_price`
    recent : see `recent_terms`; without any, the expected charge for missed energy is the highest one
    has_common_charge : whether all homes of a pool pay one charge, which can be as high as the spread
    """

    buys: bool
    sharing: SharingEstimate | None
    own_wh: int | None
    utility_nano_per_wh: int
    feed_in_nano_per_wh: int
    fee_nano_per_wh: int
    is_billed_by_meter: bool
    clearing_nano_per_wh: int | None = None
    recent: Sequence[SlotTerms] = ()
    has_common_charge: bool = False

    @property
    def is_peer_to_peer(self) -> bool:
        """Whether the slot's day has no sharing."""
        return self.sharing is not None and self.sharing.kind == "peer-to-peer"

    def allows(self, limit_nano_per_wh: int, clearing_nano_per_wh: int) -> bool:
        """Tell whether the home's order can trade in a book that clears at a seller's price."""
        limit = self.without_fee(limit_nano_per_wh)
        return limit >= clearing_nano_per_wh if self.buys else limit <= clearing_nano_per_wh

    def without_fee(self, price_nano_per_wh: int) -> int:
        """Return what the seller gets of the home's own price; a buyer's price includes the grid fee."""
        return price_nano_per_wh - self.fee_nano_per_wh if self.buys else price_nano_per_wh

    def gain(self, energy_wh: int, price_nano_per_wh: int, *, is_private: bool = False) -> TradeGain | None:
        """Return the gain of a binding trade at the home's own price; None without an estimate."""
        if self.sharing is None:
            return None
        price = self.without_fee(price_nano_per_wh)
        kept_wh = energy_wh if self.own_wh is None else min(energy_wh, self.own_wh)
        side = 1 if self.buys else -1
        trade = Trade(side * energy_wh, side * energy_wh * price)
        home = HomeSlot(side * kept_wh, private=trade) if is_private else HomeSlot(side * kept_wh, trade)
        prices = Prices(self.utility_nano_per_wh, self.feed_in_nano_per_wh, price, self.fee_nano_per_wh)
        highest_nano = itemise(home, self._worst_terms(prices)).charge_nano
        # This is what the kept energy gains at its price alone, which `gain_against` computes with VAT.
        agreed_nano = itemise(home, SlotTerms(prices)).gain_nano
        costs_nano = [
            agreed_nano - bill.trade_gain_nano + bill.charge_nano
            for bill in (itemise(home, terms) for terms in self._like_this(misses=kept_wh < energy_wh))
        ]
        usual_nano = round(fmean(costs_nano)) if costs_nano else highest_nano
        usual, worst = (
            gain_against(self.sharing, kept_wh, price, buys=self.buys, is_private=is_private, cost_nano=nano)
            for nano in (usual_nano, max(highest_nano, usual_nano))
        )
        return usual.at_worst(worst)

    def _worst_terms(self, prices: Prices) -> SlotTerms:
        """Return the terms of a slot in which no neighbour stands in, and the partners keep their side."""
        if not self.has_common_charge:
            return SlotTerms(prices)
        pool = PoolTerms(charge_nano_per_kwh=spread_of(prices))
        return SlotTerms(prices, pools=Pools(pool, pool, at_usual_price=False))

    def _like_this(self, *, misses: bool) -> list[SlotTerms]:
        """Return the recent terms that apply. A pool in which nobody missed says nothing of the charge."""
        side = BUYERS if self.buys else SELLERS
        return [
            terms
            for terms in self.recent
            if not misses or terms.pools is None or terms.pools.terms_for(side).charge_nano_per_kwh
        ]

    def order_gain(self, energy_wh: int, limit_nano_per_wh: int) -> TradeGain | None:
        """Return the gain of an order at the expected clearing price. At worst it trades at its limit."""
        worst = self.gain(energy_wh, limit_nano_per_wh)
        clearing = self.clearing_nano_per_wh
        if worst is None or clearing is None or not self.allows(limit_nano_per_wh, clearing):
            return worst
        price = clearing + self.fee_nano_per_wh if self.buys else clearing
        usual = self._gain_at_assumed_price(energy_wh, price, limit_nano_per_wh)
        return usual and usual.at_worst(worst)

    def request_gain(self, energy_wh: int, limit_nano_per_wh: int) -> TradeGain | None:
        """Return the gain of a request whose answers ask halfway between sharing and its limit, as agents do.

        At worst they ask the limit itself.
        """
        if self.sharing is None:
            return None
        lowest = self.sharing.cautious().sell_nano_per_wh + self.fee_nano_per_wh
        price = min((lowest + limit_nano_per_wh) // 2, limit_nano_per_wh)
        usual = self._gain_at_assumed_price(energy_wh, price, limit_nano_per_wh)
        # Without billing by meter, a request that nobody answers is a firm purchase from the utility.
        worst = self.gain(
            energy_wh, limit_nano_per_wh if self.is_billed_by_meter else self.utility_nano_per_wh
        )
        if usual is None or worst is None:
            return None
        return usual.at_worst(worst)

    def _gain_at_assumed_price(
        self, energy_wh: int, price_nano_per_wh: int, limit_nano_per_wh: int
    ) -> TradeGain | None:
        """Return the gain at a price, and record that price if it differs from the limit that pages show."""
        gain = self.gain(energy_wh, price_nano_per_wh)
        if gain is None or price_nano_per_wh == limit_nano_per_wh:
            return gain
        return msgspec.structs.replace(gain, assumed_nano_per_wh=with_vat(price_nano_per_wh, buys=self.buys))


def gain_against(
    sharing: SharingEstimate,
    energy_wh: int,
    price_nano_per_wh: int,
    *,
    buys: bool,
    is_private: bool,
    cost_nano: int = 0,
) -> TradeGain:
    """Return the gain of energy delivered at a price without the grid fee, less a cost without VAT."""
    least, expected, most = sharing.gain_nano_per_wh(price_nano_per_wh, buys=buys)
    real_least, real_expected, _ = real_gain_nano_per_wh(
        sharing, price_nano_per_wh, buys=buys, is_private=is_private
    )
    return TradeGain(
        least_nano=energy_wh * least - cost_nano,
        expected_nano=energy_wh * expected - cost_nano,
        most_nano=energy_wh * most - cost_nano,
        least_with_vat_nano=energy_wh * real_least - cost_nano,
        expected_with_vat_nano=energy_wh * real_expected - cost_nano,
    )


def slot_outlook(site: DeskSite, start_s: int, *, buys: bool) -> SlotOutlook:
    """Return what the signed-in home expects in a slot."""
    portal = the_portal()
    slot = range(start_s, start_s + site.calendar.slot_s, site.calendar.slot_s)
    own_wh = (needed_wh if buys else spare_wh)(site, slot).get(start_s)
    prices = portal.own_prices(site.household.home).tariff.prices([start_s])
    # A buyer's price includes the book's fee, and the invoice adds the rest of the home's own.
    fee_nano_per_wh = int(portal.book_prices(start_s).neighbours[0])
    further_fee_nano_per_wh = int(prices.neighbours[0]) - fee_nano_per_wh
    period = portal.views.period(site.calendar.place(start_s)[0])
    return SlotOutlook(
        buys=buys,
        sharing=sharing_during(site, range(slot.start, slot.stop)),
        own_wh=own_wh,
        utility_nano_per_wh=int(prices.utility[0]) - further_fee_nano_per_wh,
        feed_in_nano_per_wh=int(prices.feed_in[0]),
        fee_nano_per_wh=fee_nano_per_wh,
        is_billed_by_meter=period is not None and bool(period.by_meter),
        clearing_nano_per_wh=expected_clearing_price(portal, start_s),
        recent=recent_terms(portal, portal.town.party(site.household.home), start_s),
        has_common_charge=period is not None and bool(period.stand_ins) and not period.at_usual_price,
    )
