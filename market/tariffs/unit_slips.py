"""Find the prices that were probably typed in euros or francs instead of cents."""

from collections.abc import Iterator
from datetime import date
from decimal import Decimal
from typing import Final

from market.tariffs.charges import ChargePart, Rate
from market.tariffs.tariff import Tariff, TariffError
from wattloom.messages import Message

LOWEST_USUAL_MARKUP_CENTS: Final = Decimal("0.1")
"""A markup on the spot price or the grid price can well be half a cent, but hardly a tenth of one."""


def is_below_one_cent(cents: Decimal | float) -> bool:
    """Tell whether a price per kWh is so low that it was probably meant in whole units of the currency."""
    return 0 < abs(float(cents)) < 1


def doubtful_cents(tariff: Tariff, since: date) -> list[Decimal]:
    """Return the prices from a day on that look like euros, whether they are confirmed or not."""
    names = ("", *(each.name for each in tariff.tariffs or ()))
    found = [cents for name in names for cents in _doubtful_lines(tariff.named(name), since)]
    if tariff.spot is not None and is_below_one_cent(tariff.spot.fallback_cents_per_kwh):
        found.append(tariff.spot.fallback_cents_per_kwh)
    return list(dict.fromkeys(found))


def require_cents(tariff: Tariff, file: str) -> None:
    """Raise `TariffError` if a tariff file has prices that look like euros, and does not confirm them."""
    confirmed = tariff.confirmed_cents or ()
    if slips := [cents for cents in doubtful_cents(tariff, date.min) if cents not in confirmed]:
        raise TariffError(unit_message(file, slips))


def unit_message(file: str, slips: list[Decimal]) -> Message:
    """Return the error for prices below one cent that a tariff file must confirm."""
    return Message(
        "the price %(cents)s is less than one cent per kWh, so it is not billed. If you mean %(meant)s "
        "cents, write that. Otherwise add the line `confirmed_cents: [%(all)s]` to %(file)s",
        cents=listed_cents(slips[:1]),
        meant=listed_cents([100 * slips[0]]),
        all=listed_cents(slips),
        file=file,
    )


def listed_cents(prices: list[Decimal]) -> str:
    """Return prices as the entries of a YAML list."""
    return ", ".join(f"{each.normalize():f}" for each in prices)


def _doubtful_lines(tariff: Tariff, since: date) -> Iterator[Decimal]:
    charges = [each for each in tariff.charges if each.end > since.toordinal()]
    lines: list[Rate] = [each for each in charges if each.part is ChargePart.ENERGY]
    # Levies and the fee for grid losses are often below one cent, but not all grid fees together.
    grid_fees = [each for each in charges if each.part is ChargePart.GRID]
    if sum(abs(each.cents_per_kwh) for each in grid_fees) < 1:
        lines += grid_fees
    lines += [each for each in (*tariff.feed_in, *(tariff.grid_prices or ())) if each.end > since.toordinal()]
    for line in lines:
        is_markup = line.spot_factor is not None or bool(line.grid_percent)
        if 0 < abs(line.cents_per_kwh) < (LOWEST_USUAL_MARKUP_CENTS if is_markup else 1):
            yield line.cents_per_kwh
