"""What a home's trades have brought it on a billed day, in 1e-9 of the currency and without VAT."""

import numpy as np

from chaincode.metering.records import Period, Sums
from market.agents.forecast.balances import forgone_rebate_nano
from market.billing.bills.slot_bills import SlotBills
from market.local_time import Ints


def net_purses_nano(slots: SlotBills) -> Ints:
    """Return what purses have paid in each slot, less what the bill returns; zero if the price is unknown."""
    return (slots.purses_nano + slots.private_nano) * slots.has_private_price


def gains_on_tariff_nano(period: Period, slots: SlotBills) -> Ints:
    """Return what sharing and trades together have gained in each slot, compared with the tariff.

    A private trade without a known price counts as no gain.
    """
    buy_nano_per_wh = slots.shortfall_nano_per_wh - slots.fee_nano_per_wh
    worth_nano = slots.private_wh * np.where(slots.private_wh > 0, buy_nano_per_wh, slots.surplus_nano_per_wh)
    unpriced_nano = worth_nano * (1 - slots.has_private_price)
    gains_nano = (
        slots.tariff_nano - slots.total_nano + slots.private_nano - net_purses_nano(slots) - unpriced_nano
    )
    if not period.by_meter:  # rules 1 leave this fee to the invoice
        gains_nano -= np.maximum(slots.agreed_wh, 0) * slots.fee_nano_per_wh
    return np.asarray(gains_nano)


def gains_by_trading_nano(period: Period, sums: Sums, slots: SlotBills) -> dict[int, int]:
    """Estimate the gain against not trading, by the start of each slot with a trade; negative: a loss.

    Without its trades, the home would have shared the same metered energy. Slots with a private trade whose
    price is unknown are left out.
    """
    has_trade = (slots.agreed_wh | slots.paid_nano | slots.unkept_nano | slots.declared_wh) != 0
    is_priced = (slots.declared_wh == 0) | (slots.has_private_price == 1)
    places = np.flatnonzero(has_trade & is_priced).tolist()
    if not places:
        return {}
    traded_wh = slots.agreed_wh + slots.private_wh
    forgone_nano = forgone_rebate_nano(period, sums, traded_wh=traded_wh, metered_wh=slots.metered_wh)
    gains_nano = gains_on_tariff_nano(period, slots) - slots.rebate_nano - forgone_nano
    return {period.starts()[place]: round(gains_nano[place]) for place in places}
