"""Price a home's slots by its own tariff: local energy as the ledger has billed it, and the rest anew.

Local energy is `ItemisedBills.neighbours_wh`. Under the ledger's rules that is only what the home's meter
shows and a neighbour's meter matches. A trade that was not delivered is therefore no way to another price.
"""

from dataclasses import replace

import numpy as np

from market.billing.bills.billed import BilledPeriod
from market.billing.bills.itemised import ItemisedBills
from market.local_time import Bools, Ints
from market.tariffs.tariff import SlotPrices, Tariff


def own_bills(billed: BilledPeriod, own: Tariff) -> ItemisedBills:
    """Itemise a period's bill by the home's own tariff. May raise `NoPrice`."""
    period, statement = billed.period, billed.statement
    slots = billed.itemised()
    if period.sharing is None:  # no market opens such a period, and it states no fee
        return slots
    metered_wh = np.array(statement.metered_wh.values, dtype=np.int64)
    return at_own_prices(slots, own.prices(period.starts()), metered_wh, by_meter=bool(period.by_meter))


def at_own_prices(
    slots: ItemisedBills, own: SlotPrices, metered_wh: Ints, *, by_meter: Bools | bool = True
) -> ItemisedBills:
    """Return the bills of one home, or of many, as if the ledger had known their own prices.

    `metered_wh` is the real energy, which the ledger's bill lacks if the home stays outside the market. If
    the own prices are the ledger's, nothing changes. Where they beat the ledger's, as after a later change,
    the price of local energy gives way so far that the home does not lose by that change.
    """
    local_wh = slots.neighbours_wh
    buys = local_wh > 0
    own_worth = np.where(buys, own.utility - own.neighbours, own.feed_in)
    ledger_worth = np.where(
        buys, slots.shortfall_nano_per_wh - slots.fee_nano_per_wh, slots.surplus_nano_per_wh
    )
    side = np.sign(local_wh)
    further_gain = side * (own_worth - ledger_worth)  # of each local Wh; negative only after a later change

    # 1. Shared energy keeps its price, unless the home's own tariff is better.
    inside, joint = (
        np.where(side * (price - own_worth) > 0, own_worth, price)
        for price in (slots.inside_nano_per_wh, slots.joint_nano_per_wh)
    )
    repriced = replace(slots, inside_nano_per_wh=inside, joint_nano_per_wh=joint)
    kept_rebate_nano = slots.rebate_nano + np.abs(slots.shared_wh) * further_gain
    rebate_nano = np.maximum(kept_rebate_nano + slots.shared_nano - repriced.shared_nano, 0)

    # 2. So do trades. What a home has agreed beyond the ledger's prices stays its own loss, or else two
    # friends could have the utility pay any price.
    further_nano = np.abs(slots.delivered_wh) * further_gain
    agreed_nano = slots.delivered_nano + slots.purses_nano + slots.returned_nano
    loss_nano = agreed_nano - slots.delivered_wh * ledger_worth - further_nano
    relief_nano = np.clip(loss_nano, 0, np.maximum(-further_nano, 0))

    # 3. The rest goes by the own tariff, and so does the fee. Rules 1 leave that on trades to the invoice.
    ledger = SlotPrices(slots.shortfall_nano_per_wh, slots.fee_nano_per_wh, slots.surplus_nano_per_wh)
    with_fee_wh = np.maximum(np.where(by_meter, local_wh, slots.shared_wh), 0)
    added_nano = _tariff_nano(metered_wh - local_wh, own) - _tariff_nano(slots.utility_wh, ledger)
    added_nano += with_fee_wh * (own.neighbours - ledger.neighbours)
    added_nano -= rebate_nano - kept_rebate_nano + relief_nano
    return replace(
        repriced,
        metered_wh=metered_wh,
        tariff_nano=_tariff_nano(metered_wh, own),
        rebate_nano=rebate_nano,
        delivered_nano=slots.delivered_nano - relief_nano,
        cost_nano=slots.cost_nano + added_nano,
        shortfall_nano_per_wh=own.utility,
        surplus_nano_per_wh=own.feed_in,
        fee_nano_per_wh=own.neighbours,
    )


def _tariff_nano(energy_wh: Ints, prices: SlotPrices) -> Ints:
    return np.asarray(energy_wh * np.where(energy_wh > 0, prices.utility, prices.feed_in))
