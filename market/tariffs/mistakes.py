"""Detect likely mistakes in a tariff file that is formally valid.

Only files that people write are checked, never a market's stored copies.
"""

import re
import unicodedata
from collections.abc import Iterable, Iterator
from datetime import date
from itertools import combinations
from typing import NamedTuple

import numpy as np
from msgspec import UNSET

from market.tariffs.charges import CENT_PER_KWH, Charge, EnergyFrom
from market.tariffs.tariff import Tariff
from market.tariffs.times import EXAMPLES, TimeWindow, Validity, first_time
from wattloom.form import WrongField
from wattloom.messages import SEPARATOR, Message, joined, message_of, prefixed

USUAL_SPOT_CENTS = dict.fromkeys(("EUR", "GBP", "CHF", "USD", "CAD", "AUD", "NZD"), 10.0)
"""Typical spot price, cents per kWh. For other currencies the tariff's fallback price is used."""

HIGHEST_USUAL_CENTS = 200
"""The highest price per kWh that is plausible in the currencies of `USUAL_SPOT_CENTS`."""

WARNED_DAYS = 60
"""Number of days before a tariff's end from which choosing it gives a warning."""


def refuse_mistakes(tariff: Tariff) -> None:
    """Raise `WrongField` for the first entry that is certainly a mistake."""
    if tariff.vat_percent < 0 or 0 < tariff.vat_percent < 1:
        raise WrongField(
            "vat_percent", "is %(percent)s; write percent, such as 20 for 20 %%", percent=tariff.vat_percent
        )
    _refuse_wrong_lines(tariff)
    for at, each in enumerate(tariff.tariffs or ()):
        if tariff.find(each.name) is not each:
            raise WrongField(
                ("tariffs", at, "name"), "%(name)s is written twice; rename one", name=repr(each.name)
            )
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
            problem = Message(
                "are missing from %(day)s, but a price is a percentage of them; enter the grid operator's "
                "price for all hours",
                day=date.fromordinal(day),
            )
            raise WrongField("grid_prices", problem)


class Doubt(NamedTuple):
    """An entry that may be intended but is often a mistake, and what to do about it."""

    finding: Message
    advice: Message

    def message(self) -> Message:
        """Return the whole warning."""
        return joined(self, SEPARATOR)


def doubts(tariff: Tariff) -> list[Message]:
    """Return warnings, each with a remedy, for entries that may be intended but are often mistakes."""
    return [doubt.message() for doubt in doubt_parts(tariff)]


def doubt_parts(tariff: Tariff) -> list[Doubt]:
    """Return the `doubts` with their findings and remedies apart."""
    found = [*_doubts_of_lines(tariff), *_spot_doubts(tariff)]
    for name, own in tariff.with_names()[1:]:
        new = [each for each in _doubts_of_lines(own) if each not in found]
        found += [Doubt(prefixed(name, each.finding), each.advice) for each in new]
    return [*found, *_free_energy(tariff)]


def ends_soon(tariff: Tariff, today: date) -> list[Message]:
    """Return a warning if a tariff has ended, or ends within `WARNED_DAYS` days."""
    last = tariff.valid_until
    if last is None or (last - today).days > WARNED_DAYS:
        return []
    if last < today:
        problem = Message(
            "the tariff ended on %(day)s, and no later day can be traded or billed by it", day=last
        )
    else:
        problem = Message(
            "the tariff ends on %(day)s, and no later day can be traded or billed by it", day=last
        )
    advice = Message("enter the current prices in a tariff file, and move its valid_until")
    return [Doubt(problem, advice).message()]


def no_prices(tariff: Tariff) -> list[Message]:
    """Return a warning if the utility's energy and feed-in cost nothing, so that nothing is shared."""
    return [doubt.message() for doubt in _free_energy(tariff)]


def _free_energy(tariff: Tariff) -> list[Doubt]:
    own = [each for each in tariff.charges if each.energy_from is EnergyFrom.UTILITY]
    own += [each for each in tariff.charges if (each.energy_from, each.part) == (EnergyFrom.ANY, "energy")]
    if any(each.cents_per_kwh or each.spot_factor for each in (*own, *tariff.feed_in)):
        return []
    finding = Message(
        "the utility's energy and feed-in cost 0, so nothing is shared and energy is billed at 0.00"
    )
    advice = Message(
        "write their prices. If members keep their own suppliers, make the market with "
        "`wattloom market init --official-split`"
    )
    return [Doubt(prefixed(tariff.name, finding), advice)]


def spot_unit_doubts(tariff: Tariff, nano_per_wh: Iterable[int]) -> list[Doubt]:
    """Return a warning if the median spot price looks like one in another unit; spikes do not count."""
    fallback = float(tariff.spot.fallback_cents_per_kwh) if tariff.spot else 0.0
    usual = USUAL_SPOT_CENTS.get(tariff.currency, fallback)
    typical = float(np.median(np.abs(list(nano_per_wh)))) / CENT_PER_KWH
    if usual <= 0 or usual / 40 <= typical <= usual * 4:
        return []
    money = tariff.currency.lower()
    yardstick = "usual prices" if tariff.currency in USUAL_SPOT_CENTS else "the fallback price"
    direction = "above" if typical > usual else "below"
    finding = (
        f"the typical spot price is {typical:g} hundredths of {tariff.currency} per kWh, "
        f"far {direction} {yardstick} of about {usual:g}"
    )
    advice = f"check the unit in the file's header: {money}_per_mwh, {money}_per_kwh or cents_per_kwh"
    return [Doubt(message_of(finding), message_of(advice))]


def _refuse_open_ranges(tariff: Tariff) -> None:
    for part in ("charges", "feed_in", "grid_prices"):
        for at, line in enumerate(getattr(tariff, part) or ()):
            for field in ("months", "days"):
                if re.search(r"[^\w\s,]\s*(,|\Z)", text := getattr(line, field) or ""):
                    problem = Message(
                        "%(text)s has no end; write %(example)s", text=repr(text), example=EXAMPLES[field]
                    )
                    raise WrongField((part, at, field), problem)


def _refuse_charges_named_alike(tariff: Tariff) -> None:
    """Refuse charges that would add up, though their names say that one takes the other's place."""
    names = [_bare(charge.name) for charge in tariff.charges]
    for (first, one), (second, other) in combinations(enumerate(tariff.charges), 2):
        if names[first] != names[second] or not _both_due(tariff, one, other):
            continue
        if one.name != other.name:
            field = "name"
            finding = Message(
                "%(name)s and %(other)s are spelled differently", name=repr(other.name), other=repr(one.name)
            )
        elif one.energy_from is not other.energy_from:
            field = "energy_from"
            finding = Message(
                "%(name)s is on %(one)s and on %(other)s",
                name=repr(one.name),
                one=one.energy_from,
                other=other.energy_from,
            )
        else:
            continue
        problem = Message(
            "%(finding)s, so both would be charged; write the same %(field)s if one takes the other's place, "
            "or name them differently",
            finding=finding,
            field=field,
        )
        raise WrongField(
            ("charges", second, field),
            problem,
            other=("charges", first, field),
        )


def _refuse_twice_due(tariff: Tariff, part: str) -> None:
    """Refuse a new price of a peak or fixed charge while the old one has not ended."""
    for (first, one), (second, other) in combinations(enumerate(getattr(tariff, part) or ()), 2):
        day = _first_common_day(tariff, one, other)
        is_apart = part == "meter_fees" and {one.direction, other.direction} == {"consumption", "generation"}
        if day is not None and not is_apart and _bare(one.name) == _bare(other.name):
            what = Message(
                "%(name)s would be charged twice from %(day)s; give the older a valid_until, or name them "
                "differently if both are due",
                name=repr(other.name),
                day=day,
            )
            raise WrongField((part, second), what, other=(part, first))


def _doubts_of_lines(tariff: Tariff) -> list[Doubt]:
    return [*_added_windows(tariff), *_never_due(tariff)]


def _added_windows(tariff: Tariff) -> Iterator[Doubt]:
    """Yield lines for some hours that add to the price of all hours, such as `Night` beside `Day`."""
    always = [charge for charge in tariff.charges if not charge.part_of_week]
    replacing = {charge.name for charge in always}
    for charge in tariff.charges:
        if charge.part_of_week and charge.name not in replacing:
            beside = (each for each in always if each.part is charge.part and _both_due(tariff, each, charge))
            if (other := next(beside, None)) is not None:
                finding = Message(
                    "%(name)s is added to %(other)s: together %(cents)s cents %(time)s",
                    name=repr(charge.name),
                    other=repr(other.name),
                    cents=charge.cents_per_kwh + other.cents_per_kwh,
                    time=first_time(charge.week()),
                )
                yield Doubt(finding, Message("give both the same name if it is to take its place"))


def _never_due(tariff: Tariff) -> Iterator[Doubt]:
    for part in ("charges", "feed_in", "peak", "fixed"):
        for at, line in enumerate(getattr(tariff, part)):
            if line.first >= tariff.end:
                finding = Message("%(line)s begins after the tariff has ended", line=f"{part}[{at}]")
                yield Doubt(finding, Message("move the tariff's valid_until"))
    for fixed in tariff.fixed:
        if not fixed.per_month and not fixed.per_day:
            finding = Message("%(name)s costs nothing", name=repr(fixed.name))
            yield Doubt(finding, Message("give it per_month or per_day"))


def _spot_doubts(tariff: Tariff) -> Iterator[Doubt]:
    rates = [rate for _, own in tariff.with_names() for rate in (*own.charges, *own.feed_in)]
    factors = [rate.spot_factor for rate in rates if rate.spot_factor is not None]
    if tariff.spot is not None and not factors:
        yield Doubt(Message("no line follows the spot prices"), Message("give one a spot_factor such as 1"))
    if any(factor <= 0 for factor in factors):
        finding = Message("a spot_factor of %(factor)s does not follow the spot price", factor=min(factors))
        yield Doubt(finding, Message("write such as 1"))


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
