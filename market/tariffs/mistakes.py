"""Detect likely mistakes in a tariff file that is formally valid.

Only files that people write are checked, never a market's stored copies.
"""

import re
import unicodedata
from collections.abc import Iterable, Iterator
from datetime import date
from itertools import combinations

import numpy as np
from msgspec import UNSET

from market.tariffs.charges import CENT_PER_KWH, Charge, EnergyFrom
from market.tariffs.tariff import Tariff
from market.tariffs.times import EXAMPLES, TimeWindow, Validity, first_time
from wattloom.form import WrongField

USUAL_SPOT_CENTS = dict.fromkeys(("EUR", "GBP", "CHF", "USD", "CAD", "AUD", "NZD"), 10.0)
"""Typical spot price, cents per kWh. For other currencies the tariff's fallback price is used."""

WARNED_DAYS = 60
"""Number of days before a tariff's end from which choosing it gives a warning."""


def refuse_mistakes(tariff: Tariff) -> None:
    """Raise `WrongField` for the first entry that is certainly a mistake."""
    if tariff.vat_percent < 0 or 0 < tariff.vat_percent < 1:
        raise WrongField("vat_percent", f"is {tariff.vat_percent}; write percent, such as 20 for 20 %")
    _refuse_wrong_lines(tariff)
    for at, each in enumerate(tariff.tariffs or ()):
        if tariff.find(each.name) is not each:
            raise WrongField(("tariffs", at, "name"), f"{each.name!r} is written twice; rename one")
        try:
            _refuse_wrong_lines(tariff.named(each.name))
        except WrongField as error:
            raise error.below(("tariffs", at)) from error


def _refuse_wrong_lines(tariff: Tariff) -> None:
    _refuse_open_ranges(tariff)
    _refuse_charges_named_alike(tariff)
    for part in ("peak", "fixed", "meter_fees", "joining_fees", "discounts", "shared_fees"):
        _refuse_twice_due(tariff, part)
    _require_grid_prices(tariff)
    discounts = tariff.discounts or ()
    for day in tariff.changes(discounts):
        if sum(each.percent for each in discounts if each.covers(day)) > 100:
            raise WrongField("discounts", "add up to more than 100 percent; lower one of them")


def _require_grid_prices(tariff: Tariff) -> None:
    """Refuse a percentage of the grid price at a time for which the tariff states no grid price."""
    grid = tariff.grid_prices or ()
    for at, line in enumerate(grid):
        if line.grid_percent is not UNSET or line.spot_factor is not None:
            raise WrongField(("grid_prices", at), "cannot follow another price; write only cents_per_kwh")
    following = [line for line in (*tariff.charges, *tariff.feed_in) if line.grid_percent is not UNSET]
    for day in tariff.changes([*following, *grid]) if following else ():
        needed, known = (
            np.any([~TimeWindow().week(), *(line.week() for line in lines if line.covers(day))], axis=0)
            for lines in (following, grid)
        )
        if (needed & ~known).any():
            problem = f"are missing from {date.fromordinal(day)}, but a price is a percentage of them"
            raise WrongField("grid_prices", f"{problem}; enter the grid operator's price for all hours")


def doubts(tariff: Tariff) -> list[str]:
    """Return warnings, each with a remedy, for entries that may be intended but are often mistakes."""
    found = [
        *_added_windows(tariff),
        *_never_due(tariff),
        *_spot_doubts(tariff),
    ]
    for name, own in tariff.with_names()[1:]:
        found += [f"{name}: {each}" for each in (*_added_windows(own), *_never_due(own)) if each not in found]
    return [*found, *no_prices(tariff)]


def ends_soon(tariff: Tariff, today: date) -> list[str]:
    """Return a warning if a tariff has ended, or ends within `WARNED_DAYS` days."""
    last = tariff.valid_until
    if last is None or (last - today).days > WARNED_DAYS:
        return []
    return [
        f"the tariff {'ended' if last < today else 'ends'} on {last}, and no later day can be traded or "
        "billed by it; enter the current prices in a tariff file, and move its valid_until"
    ]


def no_prices(tariff: Tariff) -> list[str]:
    """Return a warning if the utility's energy and feed-in cost nothing, so that nothing is shared."""
    own = [each for each in tariff.charges if each.energy_from is EnergyFrom.UTILITY]
    own += [each for each in tariff.charges if (each.energy_from, each.part) == (EnergyFrom.ANY, "energy")]
    if any(each.cents_per_kwh or each.spot_factor for each in (*own, *tariff.feed_in)):
        return []
    return [
        f"{tariff.name}: the utility's energy and feed-in cost 0, so nothing is shared and energy is billed "
        "at 0.00; write their prices. If members keep their own suppliers, make the market with "
        "`wattloom market init --official-split`"
    ]


def spot_unit_doubts(tariff: Tariff, nano_per_wh: Iterable[int]) -> list[str]:
    """Return a warning if the median spot price looks like one in another unit; spikes do not count."""
    fallback = float(tariff.spot.fallback_cents_per_kwh) if tariff.spot else 0.0
    usual = USUAL_SPOT_CENTS.get(tariff.currency, fallback)
    typical = float(np.median(np.abs(list(nano_per_wh)))) / CENT_PER_KWH
    if usual <= 0 or usual / 40 <= typical <= usual * 4:
        return []
    money = tariff.currency.lower()
    yardstick = "usual prices" if tariff.currency in USUAL_SPOT_CENTS else "the fallback price"
    return [
        f"the typical spot price is {typical:g} hundredths of {tariff.currency} per kWh, far "
        f"{'above' if typical > usual else 'below'} {yardstick} of about {usual:g}; check the unit in the "
        f"file's header: {money}_per_mwh, {money}_per_kwh or cents_per_kwh"
    ]


def _refuse_open_ranges(tariff: Tariff) -> None:
    for part in ("charges", "feed_in", "grid_prices"):
        for at, line in enumerate(getattr(tariff, part) or ()):
            for field in ("months", "days"):
                if re.search(r"[^\w\s,]\s*(,|\Z)", text := getattr(line, field) or ""):
                    raise WrongField((part, at, field), f"{text!r} has no end; write {EXAMPLES[field]}")


def _refuse_charges_named_alike(tariff: Tariff) -> None:
    """Refuse charges that would add up, though their names say that one takes the other's place."""
    names = [_bare(charge.name) for charge in tariff.charges]
    for (first, one), (second, other) in combinations(enumerate(tariff.charges), 2):
        if names[first] != names[second] or not _both_due(tariff, one, other):
            continue
        if one.name != other.name:
            field, problem = "name", f"{other.name!r} and {one.name!r} are spelled differently"
        elif one.energy_from is not other.energy_from:
            field, problem = "energy_from", f"{one.name!r} is on {one.energy_from} and on {other.energy_from}"
        else:
            continue
        remedy = f"write the same {field} if one takes the other's place, or name them differently"
        raise WrongField(
            ("charges", second, field),
            f"{problem}, so both would be charged; {remedy}",
            other=("charges", first, field),
        )


def _refuse_twice_due(tariff: Tariff, part: str) -> None:
    """Refuse a new price of a peak or fixed charge while the old one has not ended."""
    for (first, one), (second, other) in combinations(enumerate(getattr(tariff, part) or ()), 2):
        day = _first_common_day(tariff, one, other)
        is_apart = part == "meter_fees" and {one.direction, other.direction} == {"consumption", "generation"}
        if day is not None and not is_apart and _bare(one.name) == _bare(other.name):
            remedy = "give the older a valid_until, or name them differently if both are due"
            what = f"{other.name!r} would be charged twice from {day}; {remedy}"
            raise WrongField((part, second), what, other=(part, first))


def _added_windows(tariff: Tariff) -> Iterator[str]:
    """Yield lines for some hours that add to the price of all hours, such as `Night` beside `Day`."""
    always = [charge for charge in tariff.charges if not charge.part_of_week]
    replacing = {charge.name for charge in always}
    for charge in tariff.charges:
        if charge.part_of_week and charge.name not in replacing:
            beside = (each for each in always if each.part is charge.part and _both_due(tariff, each, charge))
            if (other := next(beside, None)) is not None:
                yield (
                    f"{charge.name!r} is added to {other.name!r}: together "
                    f"{charge.cents_per_kwh + other.cents_per_kwh} cents {first_time(charge.week())}; "
                    "give both the same name if it is to take its place"
                )


def _never_due(tariff: Tariff) -> Iterator[str]:
    for part in ("charges", "feed_in", "peak", "fixed"):
        for at, line in enumerate(getattr(tariff, part)):
            if line.first >= tariff.end:
                yield f"{part}[{at}] begins after the tariff has ended; move the tariff's valid_until"
    for fixed in tariff.fixed:
        if not fixed.per_month and not fixed.per_day:
            yield f"{fixed.name!r} costs nothing; give it per_month or per_day"


def _spot_doubts(tariff: Tariff) -> Iterator[str]:
    rates = [rate for _, own in tariff.with_names() for rate in (*own.charges, *own.feed_in)]
    factors = [rate.spot_factor for rate in rates if rate.spot_factor is not None]
    if tariff.spot is not None and not factors:
        yield "no line follows the spot prices; give one a spot_factor such as 1"
    if any(factor <= 0 for factor in factors):
        yield f"a spot_factor of {min(factors)} does not follow the spot price; write such as 1"


def _both_due(tariff: Tariff, one: Charge, other: Charge) -> bool:
    """Tell whether two charges can apply to the same kWh."""
    return (
        {one.energy_from, other.energy_from} != {EnergyFrom.UTILITY, EnergyFrom.NEIGHBOURS}
        and _first_common_day(tariff, one, other) is not None
        and bool(np.any(one.week() & other.week()))
    )


def _first_common_day(*spans: Validity) -> date | None:
    first = max(span.first for span in spans)
    return date.fromordinal(first) if first < min(span.end for span in spans) else None


def _bare(name: str) -> str:
    """Normalise a name: drop case, accents, spaces and punctuation."""
    letters = unicodedata.normalize("NFKD", name).casefold()
    return "".join(each for each in letters if unicodedata.category(each)[0] in "LNS")
