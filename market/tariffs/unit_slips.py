"""Find the prices that were probably typed in euros or francs instead of cents, or without a decimal mark."""

from collections.abc import Iterator
from datetime import date
from decimal import Decimal
from typing import Final

from market.tariffs.charges import ChargePart, Rate
from market.tariffs.mistakes import HIGHEST_USUAL_CENTS, USUAL_SPOT_CENTS
from market.tariffs.tariff import Tariff, TariffError
from wattloom.messages import Message

LOWEST_USUAL_MARKUP_CENTS: Final = Decimal("0.1")
"""A markup on the spot price or the grid price can well be half a cent, but hardly a tenth of one."""


def is_below_one_cent(cents: Decimal | float) -> bool:
    """Tell whether a price per kWh is so low that it was probably meant in whole units of the currency."""
    return 0 < abs(float(cents)) < 1


def lacks_decimal_mark(cents: Decimal | float, currency: str) -> bool:
    """Tell whether a price per kWh is so high that it has probably lost its decimal mark.

    Only the currencies whose usual prices are known have such a limit.
    """
    return currency in USUAL_SPOT_CENTS and abs(float(cents)) > HIGHEST_USUAL_CENTS


def is_doubtful(cents: Decimal, currency: str) -> bool:
    """Tell whether a whole price per kWh must be confirmed."""
    return is_below_one_cent(cents) or lacks_decimal_mark(cents, currency)


def high_cents(tariff: Tariff, since: date, until: date = date.max) -> list[Decimal]:
    """Return the typed prices of some days that seem to lack their decimal mark, confirmed or not."""
    lines = [*tariff.charges, *tariff.feed_in, *(tariff.grid_prices or ())]
    for named in tariff.tariffs or ():
        lines += [*(named.charges or ()), *(named.feed_in or ())]
    due = (each for each in lines if each.end > since.toordinal() and each.first <= until.toordinal())
    found = [each.cents_per_kwh for each in due]
    found += [tariff.spot.fallback_cents_per_kwh] if tariff.spot else []
    return [cents for cents in dict.fromkeys(found) if lacks_decimal_mark(cents, tariff.currency)]


def doubtful_cents(tariff: Tariff, since: date) -> list[Decimal]:
    """Return the prices from a day on that look like euros or are too high, confirmed or not."""
    names = ("", *(each.name for each in tariff.tariffs or ()))
    found = [cents for name in names for cents in _doubtful_lines(tariff.named(name), since)]
    if tariff.spot is not None and is_below_one_cent(tariff.spot.fallback_cents_per_kwh):
        found.append(tariff.spot.fallback_cents_per_kwh)
    return list(dict.fromkeys([*found, *high_cents(tariff, since)]))


def require_cents(tariff: Tariff, file: str) -> None:
    """Raise `TariffError` if a tariff file has doubtful prices, and does not confirm them."""
    confirmed = tariff.confirmed_cents or ()
    if slips := [cents for cents in doubtful_cents(tariff, date.min) if cents not in confirmed]:
        raise TariffError(unit_message(file, slips))


def unit_message(file: str, slips: list[Decimal]) -> Message:
    """Return the error for the prices that a tariff file must confirm."""
    if not is_below_one_cent(slips[0]):
        return Message(
            "the price %(cents)s is more than %(most)s cents per kWh, so it is not billed. Check its decimal "
            "mark. If it is meant, add the line `confirmed_cents: [%(all)s]` to %(file)s",
            cents=listed_cents(slips[:1]),
            most=HIGHEST_USUAL_CENTS,
            all=listed_cents(slips),
            file=file,
        )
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
