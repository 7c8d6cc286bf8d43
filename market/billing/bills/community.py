"""A community's bills from readings, a tariff and a sharing key, without a ledger."""

from collections.abc import Sequence

import numpy as np

from chaincode.metering.billing import NO_TRADE, HomeEnergy, prices_of
from chaincode.metering.records import OpenPeriod, Period
from market.billing.bills.array_bills import period_terms, stack_homes, sum_up_arrays
from market.billing.bills.itemised import itemise_homes
from market.billing.bills.itemised import whole_wh as whole_wh
from market.local_time import Ints
from market.tariffs.invoice_lines import Delivered


def share(terms: OpenPeriod, homes: Sequence[str], metered_wh: Ints) -> list[Delivered]:
    """Share the homes' surplus by a period's terms; return each home's energy from neighbours and utility.

    Parameters
    ----------
    homes : (N,) party ids
    metered_wh : (N, T), import less export
    """
    period = Period(
        organisation="",
        utility="",
        slot_start_s=terms.slot_start_s,
        slot_s=terms.slot_s,
        slots=terms.slots,
        shortfall_nano_per_wh=terms.shortfall_nano_per_wh,
        surplus_nano_per_wh=terms.surplus_nano_per_wh,
        sharing=terms.sharing,
        wait_s=terms.wait_s,
        correct_s=terms.correct_s,
        by_meter=True,
    )
    idle = [NO_TRADE] * terms.slots
    energy = [HomeEnergy(home, row.tolist(), idle) for home, row in zip(homes, metered_wh, strict=True)]
    arrays = stack_homes(period, energy, prices_of(period))
    sums = sum_up_arrays(period, arrays)
    bills = itemise_homes(period_terms(period, sums), arrays, np.zeros_like(metered_wh))
    rows = zip(metered_wh, bills.shared_wh, bills.shared_nano, strict=True)
    return [Delivered(terms.slot_start_s, terms.slot_s, *home) for home in rows]
