"""The mean prices behind an assessment, charge by charge, in cents per kWh before VAT."""

from collections import defaultdict
from collections.abc import Sequence

import msgspec
import numpy as np

from market.assessment.invoices import Outcome
from market.local_time import Ints
from market.tariffs.charges import CENT_PER_KWH, EnergyFrom
from market.tariffs.invoice_lines import rated_lines
from market.tariffs.tariff import Tariff


class ChargePrice(msgspec.Struct, frozen=True):
    """What a charge adds to a kWh from the utility, and to one from a neighbour; None if it is not due."""

    name: str
    utility: float | None
    neighbour: float | None


class MeanPrices(msgspec.Struct, frozen=True, kw_only=True):
    """Prices that are weighted by the shared energy, or by the energy that could be shared if none is.

    Fields
    ------
    neighbours_price : what a producer earns with sharing; None if nothing is shared
    from_utility, from_neighbour : all charges, and for a neighbour's energy also the neighbour's price
    saving : what a shared kWh saves its buyer and its seller together
    vary : whether any price differs between the assessed slots
    """

    charges: list[ChargePrice]
    neighbours_price: float | None
    from_utility: float
    from_neighbour: float
    feed_in: float
    saving: float
    vary: bool


def shareable_wh(months: Sequence[Outcome]) -> Ints:
    """Return the energy that could be shared in each slot."""
    return np.concatenate([month.shareable_wh for month in months])


def mean_prices(tariff: Tariff, sharing: Sequence[Outcome]) -> MeanPrices:
    """Return a tariff's mean prices in the months of the case with sharing."""
    calendar = tariff.calendar(np.concatenate([month.slots for month in sharing]))
    shared_wh = np.concatenate([month.local_wh for month in sharing])
    weights = next((each for each in (shared_wh, shareable_wh(sharing)) if each.any()), None)

    def mean_cents(nano_per_wh: Ints) -> float:
        return round(float(np.average(nano_per_wh, weights=weights)) / CENT_PER_KWH, 4)

    by_name = defaultdict[str, dict[EnergyFrom, Ints]](dict)
    for line in rated_lines(tariff, calendar):
        for source in (EnergyFrom.UTILITY, EnergyFrom.NEIGHBOURS):
            if line.due.any() and line.energy_from in (source, EnergyFrom.ANY):
                rates = by_name[line.name]
                rates[source] = rates.get(source, 0) + line.nano_per_wh(calendar)
    charges = []
    for name, rates in by_name.items():
        means = {source: mean_cents(nano_per_wh) for source, nano_per_wh in rates.items()}
        charges.append(ChargePrice(name, means.get(EnergyFrom.UTILITY), means.get(EnergyFrom.NEIGHBOURS)))

    prices = tariff.prices_at(calendar)
    neighbours_price = None
    if shared_wh.any():
        paid_nano = sum(month.to_neighbours_nano for month in sharing)
        neighbours_price = round(paid_nano / int(shared_wh.sum()) / CENT_PER_KWH, 4)
    return MeanPrices(
        charges=charges,
        neighbours_price=neighbours_price,
        from_utility=mean_cents(prices.utility),
        from_neighbour=round(mean_cents(prices.neighbours) + (neighbours_price or 0), 4),
        feed_in=mean_cents(prices.feed_in),
        saving=mean_cents(prices.utility - prices.neighbours - prices.feed_in),
        vary=any(np.ptp(each) > 0 for each in (prices.utility, prices.neighbours, prices.feed_in)),
    )
