"""What a home's trades have brought it on a billed day, in 1e-9 of the currency.

Only a `TradingResult` includes VAT.
"""

from collections.abc import Mapping, Sequence

import msgspec
import numpy as np

from chaincode.metering.records import Period, Sums
from market.agents.forecast.balances import forgone_rebate_nano
from market.billing.bills.itemised import ItemisedBills
from market.local_time import Ints
from market.tariffs.invoice_share import VatRates
from market.tariffs.tariff import SlotPrices


class PrivatePart(msgspec.Struct, frozen=True):
    """The private trades' part of the figures of a `TradingResult`."""

    traded_wh: int
    delivered_wh: int
    charge_nano: int = msgspec.field(name="unkept_nano")


class TradingResult(msgspec.Struct, frozen=True, kw_only=True):
    """The final result of all of a home's trades in a billed slot, with the grid fee and VAT.

    Fields
    ------
    traded_wh, delivered_wh : what it has bought (positive) or sold, and the part that the bill counts
    paid_nano : what that has cost in the end, from its account and its purses; negative: has earned
    charge_nano : the part of `paid_nano` that the bill charges for energy that was not delivered
    gain_nano : the estimated gain against not trading; negative: a loss
    compensation_nano : what it gets from the homes that missed their trades; `paid_nano` is net of this
    private : set if private trades were settled apart from firm ones, because neighbours stand in for those
    """

    traded_wh: int
    delivered_wh: int
    paid_nano: int
    charge_nano: int = msgspec.field(name="unkept_nano")
    gain_nano: int
    compensation_nano: int = 0
    private: PrivatePart | None = None


def net_purses_nano(slots: ItemisedBills) -> Ints:
    """Return what purses have paid in each slot, less what the bill returns; zero if the price is unknown."""
    return (slots.purses_nano + slots.returned_nano) * slots.has_private_price


def gains_on_tariff_nano(period: Period, slots: ItemisedBills) -> Ints:
    """Return what sharing and trades together have gained in each slot, compared with the tariff.

    A private trade without a known price counts as no gain.
    """
    buy_nano_per_wh = slots.shortfall_nano_per_wh - slots.fee_nano_per_wh
    private_wh = slots.private_delivered_wh
    worth_nano = private_wh * np.where(private_wh > 0, buy_nano_per_wh, slots.surplus_nano_per_wh)
    unpriced_nano = worth_nano * (1 - slots.has_private_price)
    gains_nano = (
        slots.tariff_nano - slots.total_nano + slots.returned_nano - net_purses_nano(slots) - unpriced_nano
    )
    if not period.by_meter:  # rules 1 leave this fee to the invoice
        gains_nano -= np.maximum(slots.firm_delivered_wh, 0) * slots.fee_nano_per_wh
    return np.asarray(gains_nano)


def gains_by_trading_nano(period: Period, sums: Sums, slots: ItemisedBills) -> dict[int, int]:
    """Estimate the gain against not trading, by the start of each slot with a trade; negative: a loss.

    Without its trades, the home would have shared the same metered energy. Slots with a private trade whose
    price is unknown are left out.
    """
    has_trade = (slots.firm_delivered_wh | slots.paid_nano | slots.charge_nano | slots.private_agreed_wh) != 0
    has_trade |= slots.compensation_nano != 0
    is_priced = (slots.private_agreed_wh == 0) | (slots.has_private_price == 1)
    places = np.flatnonzero(has_trade & is_priced).tolist()
    if not places:
        return {}
    traded_wh = slots.delivered_wh
    own = SlotPrices(slots.shortfall_nano_per_wh, slots.fee_nano_per_wh, slots.surplus_nano_per_wh)
    forgone_nano = forgone_rebate_nano(
        period, sums, traded_wh=traded_wh, metered_wh=slots.metered_wh, own=own
    )
    gains_nano = gains_on_tariff_nano(period, slots) - slots.rebate_nano - forgone_nano
    return {period.starts()[place]: round(gains_nano[place]) for place in places}


def results_with_vat(
    starts: range,
    slots: ItemisedBills,
    firm_wh: Sequence[int],
    gains_nano: Mapping[int, int],
    rates: VatRates,
) -> dict[int, TradingResult]:
    """Return the result of each slot of `gains_by_trading_nano`; `firm_wh` are the day's firm trades."""
    delivered_wh = slots.delivered_wh
    invoiced_nano = slots.delivered_nano + slots.fee_nano_per_wh * np.maximum(delivered_wh, 0)
    # Purses, the return of their price, and charges bear no VAT.
    untaxed_nano = net_purses_nano(slots) + slots.charge_nano - slots.compensation_nano
    results = {}
    for start_s, gain_nano in gains_nano.items():
        place = starts.index(start_s)
        rate = rates.bought if slots.metered_wh[place] > 0 else rates.supplied
        untaxed = int(untaxed_nano[place])
        results[start_s] = TradingResult(
            traded_wh=firm_wh[place] + int(slots.private_agreed_wh[place]),
            delivered_wh=int(delivered_wh[place]),
            paid_nano=round((1 + rate) * int(invoiced_nano[place])) + untaxed,
            charge_nano=int(slots.charge_nano[place]),
            gain_nano=gain_nano + round(rate * (gain_nano + untaxed)),
            compensation_nano=int(slots.compensation_nano[place]),
            private=private_part(slots, place),
        )
    return results


def private_part(slots: ItemisedBills, place: int) -> PrivatePart | None:
    """Return the private trades' part of a slot; None if all trades share its result in proportion."""
    of_pool = slots.covered_wh, slots.stood_in_wh, slots.pool_charge_nano, slots.compensation_nano
    if not slots.private_agreed_wh[place] or not any(row[place] for row in of_pool):
        return None
    charge_nano = slots.charge_nano[place] - slots.pool_charge_nano[place]
    return PrivatePart(
        int(slots.private_agreed_wh[place]), int(slots.private_delivered_wh[place]), int(charge_nano)
    )
