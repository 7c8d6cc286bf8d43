"""Individual rationality: what each home pays under several settlements, compared with what it pays alone.

A settlement is an operating cost and a bill per home. At the clearing price no home pays more than alone,
because it could choose not to trade. Under Nash bargaining all homes save the same. At a fixed price some may
lose: the price cancels in the community's cost, so it only moves money between homes.
"""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass

import msgspec
import numpy as np
import numpy.typing as npt

from market.homes.checks import FloatArray

SMALLEST_COST = 1e-9
"""$; a smaller cost counts as zero."""


@dataclass(frozen=True, slots=True, eq=False)
class Settlement:
    """Each home's operating cost and bill, (N,), $; a home pays a positive bill."""

    operating: FloatArray
    bills: FloatArray


class HomeGain(msgspec.Struct, frozen=True, kw_only=True):
    """One home under one settlement, $; it loses if it pays more than alone by more than the tolerance."""

    home: str
    alone: float
    operating: float
    bill: float
    total: float
    saving: float
    saving_percent: float
    loses: bool


class SettlementGain(msgspec.Struct, frozen=True, kw_only=True):
    """All homes under one settlement, $; `imbalance` is the sum of the bills."""

    name: str
    homes: list[HomeGain]
    alone: float
    total: float
    losers: int
    least_saving: float
    imbalance: float


class GainReport(msgspec.Struct, frozen=True, kw_only=True):
    """The homes' gains under each settlement, in the order given."""

    settlements: list[SettlementGain]

    def settlement(self, name: str) -> SettlementGain:
        """Return one settlement by its name."""
        return next(each for each in self.settlements if each.name == name)


def settle_fixed(operating: FloatArray, trade_kwh: FloatArray, price_per_kwh: npt.ArrayLike) -> Settlement:
    """Return each home's costs if its net trades (N, T) are billed at a fixed price, scalar or (T,) $/kWh."""
    prices = np.broadcast_to(np.asarray(price_per_kwh, dtype=np.float64), trade_kwh.shape[1:])
    return Settlement(operating, trade_kwh @ prices)


def settle_clearing(operating: FloatArray, trade_kwh: FloatArray, mu_per_kwh: FloatArray) -> Settlement:
    """Return each home's costs if its net trades (N, T) are billed at each slot's dual price, (T,) $/kWh."""
    return Settlement(operating, trade_kwh @ mu_per_kwh)


def settle_bargaining(operating: FloatArray, alone: FloatArray) -> Settlement:
    """Return bills that give each home an equal share of the community's saving.

    This is the Nash bargaining solution with transferable utility; it needs each home's stand-alone cost.
    """
    share = (alone.sum() - operating.sum()) / alone.size
    return Settlement(operating, alone - share - operating)


def report_gains(
    homes: Sequence[str],
    alone: FloatArray,
    settlements: Mapping[str, Settlement],
    *,
    tolerance: npt.ArrayLike = 1e-6,
) -> GainReport:
    """Return what each home gains under each settlement.

    Parameters
    ----------
    homes : names, N
    alone : (N,), stand-alone costs, $
    tolerance : $, one number or (N,): an extra cost up to this is not a loss, such as what rounding to
        whole watt-hours may cost
    """
    limits = np.broadcast_to(np.asarray(tolerance, dtype=np.float64), alone.shape)
    return GainReport(
        settlements=[
            _settlement_gain(name, homes, alone, settled, limits) for name, settled in settlements.items()
        ]
    )


def saving_percent(alone: float, total: float) -> float:
    """Return the saving in percent of the size of the stand-alone cost; 0 if that cost is zero."""
    return 100 * (alone - total) / abs(alone) if abs(alone) > SMALLEST_COST else 0.0


def _settlement_gain(
    name: str, homes: Sequence[str], alone: FloatArray, settled: Settlement, limits: FloatArray
) -> SettlementGain:
    columns = (homes, alone, settled.operating, settled.bills, limits)
    gains = [_home_gain(*row) for row in zip(*columns, strict=True)]
    return SettlementGain(
        name=name,
        homes=gains,
        alone=sum(gain.alone for gain in gains),
        total=sum(gain.total for gain in gains),
        losers=sum(gain.loses for gain in gains),
        least_saving=min(gain.saving for gain in gains),
        imbalance=float(settled.bills.sum()),
    )


def _home_gain(home: str, alone: float, operating: float, bill: float, limit: float) -> HomeGain:
    total = operating + bill
    return HomeGain(
        home=home,
        alone=float(alone),
        operating=float(operating),
        bill=float(bill),
        total=float(total),
        saving=float(alone - total),
        saving_percent=float(saving_percent(alone, total)),
        loses=bool(total > alone + limit),
    )
