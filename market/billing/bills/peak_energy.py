"""The energy of a billed day that a peak charge prices."""

import numpy as np

from market.billing.bills.statement import Statement
from market.local_time import Ints


def peak_energy_wh(statement: Statement, exempt_wh: Ints | int) -> list[int]:
    """Return the energy of each slot as in the invoice's `Delivered.peak_wh`.

    `exempt_wh` is the energy from or to neighbours if the charge exempts it, and otherwise zero.
    """
    drawn_wh = np.maximum(np.array(statement.metered_wh.values) - exempt_wh, 0)
    return list((drawn_wh + statement.billed_two_way_wh).tolist())
