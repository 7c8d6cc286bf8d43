"""Keep a real market from billing prices that nobody has meant: an example's, none, or mistyped ones.

A tariff's `confirmed_cents` lists the prices that look like that, but are meant. Earlier releases have opened
days at the example's prices, so first invoices price such days by the market's first own tariff.
"""

from collections.abc import Container, Iterable, Sequence
from contextlib import suppress
from datetime import date
from decimal import Decimal
from typing import Final

from market.billing.bills.inside_prices import inside_history
from market.billing.bills.key import BillingError, SharingKey
from market.pricing.example_decisions import read_example_decisions
from market.storage.countries import EXAMPLE_KEY
from market.storage.folder import Town
from market.tariffs.cautions import nearest_day
from market.tariffs.charges import ChargePart
from market.tariffs.marketable import require_marketable
from market.tariffs.mistakes import no_prices
from market.tariffs.price_lines import extended
from market.tariffs.tariff import Tariff, TariffError
from market.tariffs.unit_slips import (
    doubtful_cents,
    high_cents,
    is_doubtful,
    lacks_decimal_mark,
    listed_cents,
    unit_message,
)
from wattloom.messages import Message, Remedy

UTILITY_EXAMPLE_CENTS: Final = frozenset(map(Decimal, (16, 24, 36)))
"""The energy prices of a utility's example. Nobody has them by chance, so its other lines do not matter."""

FORM_SOURCE: Final = "entered in the console"
"""The `source` of a tariff that a treasurer has entered in the form."""


class PricesUnconfirmed(TariffError, BillingError):
    """A tariff has prices that are probably not meant, so no day is opened or billed by it."""


def example_cents(town: Town, tariff: Tariff, day: date) -> set[Decimal]:
    """Return a day's energy prices if its prices are those of a new market's example, and else none."""
    on = nearest_day(tariff, day).toordinal()
    lines = [each for each in tariff.charges if each.part is ChargePart.ENERGY and each.covers(on)]
    energy = {each.cents_per_kwh for each in lines}
    feed_in = {each.cents_per_kwh for each in tariff.feed_in if each.covers(on)}
    example_energy, example_feed_in = map(Decimal, town.mode.example_cents)
    is_communitys = town.mode.has_treasurer and (energy, feed_in) == ({example_energy}, {example_feed_in})
    return energy if is_communitys or energy == UTILITY_EXAMPLE_CENTS else set()


def is_example(town: Town, tariff: Tariff) -> bool:
    """Tell whether a real market's tariff has the example's prices on all days, and nobody confirmed them."""
    if town.is_simulated:
        return False
    found = [example_cents(town, tariff, date.fromordinal(day)) for day in tariff.changes()]
    return all(found) and not all(cents <= confirmed_cents(town, tariff) for cents in found)


def unconfirmed_example(town: Town, tariff: Tariff, since: date) -> list[Decimal]:
    """Return the example's energy prices that a tariff has from a day on, unless they are confirmed."""
    if town.is_simulated:
        return []
    later = [date.fromordinal(day) for day in tariff.changes() if day > since.toordinal()]
    found = {cents for day in (since, *later) for cents in example_cents(town, tariff, day)}
    return sorted(found - confirmed_cents(town, tariff)) if found else []


def unconfirmed_example_key(town: Town, tariff: Tariff, key: SharingKey) -> list[Decimal]:
    """Return the price of shared energy if it comes from a new market's file that nobody has edited."""
    cents = key.inside_cents_per_kwh
    if cents is None or not town.settings.sharing or key != town.sharing_key():
        return []
    is_unedited = (town.path / town.settings.sharing).read_bytes() == EXAMPLE_KEY.encode()
    return [cents] if is_unedited and cents not in confirmed_cents(town, tariff) else []


def unconfirmed_slips(town: Town, tariff: Tariff, key: SharingKey, since: date) -> list[Decimal]:
    """Return the unconfirmed prices of a tariff and a key from a day on that are very low or high."""
    inside = [price.amount for last, price in inside_history(key) if price and last >= since]
    found = dict.fromkeys(
        [*doubtful_cents(tariff, since), *(it for it in inside if is_doubtful(it, tariff.currency))]
    )
    return [cents for cents in found if cents not in confirmed_cents(town, tariff)]


def require_own_prices(town: Town, tariff: Tariff, since: date, key: SharingKey | None = None) -> None:
    """Raise `PricesUnconfirmed` unless a tariff and the sharing key may be billed from a day on."""
    if town.is_simulated:  # it may use any example, but its invoices too would stop at a very high price
        slips = unconfirmed_slips(town, tariff, key or town.sharing_key(), since)
        if high := [cents for cents in slips if lacks_decimal_mark(cents, tariff.currency)]:
            raise PricesUnconfirmed(unit_message(town.settings.tariff, high))
        return
    if example := unconfirmed_example(town, tariff, since):
        raise _still_example(town, example)
    if town.mode.supplies_grid_energy and (missing := _missing_price(town, tariff)):
        raise PricesUnconfirmed(missing)
    key = key or town.sharing_key()
    if example := unconfirmed_example_key(town, tariff, key):
        message = Message(
            "%(key)s: the price of shared energy is still an example, so no day is billed. If it is really "
            "yours, add the line `confirmed_cents: [%(all)s]` to %(file)s",
            key=town.settings.sharing,
            all=listed_cents(example),
            file=town.settings.tariff,
            remedy=_enter_prices(town),
        )
        raise PricesUnconfirmed(message)
    if slips := unconfirmed_slips(town, tariff, key, since):
        raise PricesUnconfirmed(unit_message(town.settings.tariff, slips))


def require_no_high_prices(
    town: Town, tariff: Tariff, days: Sequence[date], meant: Container[Decimal]
) -> None:
    """Raise `PricesUnconfirmed` if an earlier release has opened some days at a price that is too high."""
    high = [cents for cents in high_cents(tariff, days[0], days[-1]) if cents not in meant]
    if slips := [cents for cents in high if cents not in confirmed_cents(town, tariff)]:
        raise PricesUnconfirmed(
            "%(reason)s",
            reason=unit_message(town.settings.tariff, slips),
            remedy=Remedy("or correct the billed price", page="office.price_correction.show"),
        )


def in_place_of_example(town: Town, tariff: Tariff, day: date) -> Tariff:
    """Return the tariff by which a day is invoiced that has `tariff`: itself, unless it is the example.

    Raises
    ------
    PricesUnconfirmed : it is the example, and the market still has no prices of its own
    """
    if not gives_way(town, tariff):
        return tariff
    history = town.tariffs
    for later in (history.of_day(first) for first in history.first_days() if first > day):
        if later is not None and not is_example(town, later):
            return extended(later, min(tariff.valid_from, day), is_endless=False)
    stated = town.stated_tariff()
    require_own_prices(town, stated, day)
    require_marketable(stated)
    return extended(stated, min(tariff.valid_from, day), is_endless=False)


def tariff_without_example(town: Town, first: date, *, before: date) -> Tariff | None:
    """Return the tariff of some days with the market's own prices in place of the example's.

    Returns None if none of the days from `first` until `before` has the example, or if a person has
    decided that the month keeps its prices. Raises as `in_place_of_example`.
    """
    if (decision := read_example_decisions(town.path).get(first)) and not decision.corrects:
        return None
    history = town.tariffs
    starts = [start for start in history.first_days() if start < before] or history.first_days()[:1]
    begun = max((start for start in starts if start <= first), default=date.min)
    replaced = {}
    for start in (each for each in starts if each >= begun):
        opened = history.of_day(start)
        if opened is not None and (own := in_place_of_example(town, opened, start)) is not opened:
            replaced[start] = own
    return history.joined(before=before, replaced=replaced) if replaced else None


def example_days(town: Town, days: Iterable[date]) -> dict[date, SharingKey]:
    """Return the days that have the example, each with the key as it held when the own prices began."""
    history = town.tariffs
    starts = history.first_days()
    own = [start for start in starts if (opened := history.of_day(start)) and not gives_way(town, opened)]
    key = town.sharing_key()
    found = {}
    for day in days:
        start = max((each for each in starts if each <= day), default=starts[0])
        if start not in own:
            found[day] = key.on(min((each for each in own if each > start), default=date.max))
    return found


def gives_way(town: Town, tariff: Tariff) -> bool:
    """Tell whether invoices price the days of a stored tariff by the market's first own one."""
    # Before prices could be confirmed, a treasurer did that by saving the form. Those invoices must stay.
    return is_example(town, tariff) and not (town.mode.has_treasurer and tariff.source == FORM_SOURCE)


def _missing_price(town: Town, tariff: Tariff) -> Message | None:
    """Say which price a tariff lacks, unless it confirms that prices of 0 are meant."""
    if no_prices(tariff):
        missing = Message(
            "%(file)s: energy and feed-in cost nothing, so no day is opened or billed. If that is meant, add "
            "the line `confirmed_cents: [0]`",
            file=town.settings.tariff,
            remedy=_enter_prices(town),
        )
    elif not tariff.feed_in and not town.tariffs.first_days():  # price sheets often say nothing about it
        missing = Message(
            "%(file)s: has no feed-in price, so no day is opened or billed. Add the line "
            "`feed_in: [{cents_per_kwh: PRICE}]`, with 0 if producers earn nothing",
            file=town.settings.tariff,
            remedy=_enter_prices(town),
        )
    else:
        return None
    return None if 0 in confirmed_cents(town, tariff) else missing


def confirmed_cents(town: Town, tariff: Tariff) -> set[Decimal]:
    """Return the prices that a tariff confirms, and those that the tariff file confirms for earlier ones."""
    confirmed = set(tariff.confirmed_cents or ())
    with suppress(TariffError):
        confirmed.update(town.stated_tariff().confirmed_cents or ())
    return confirmed


def _still_example(town: Town, cents: list[Decimal]) -> PricesUnconfirmed:
    message = Message(
        "%(file)s: the prices are still an example, so no day is opened or billed. If they are really yours, "
        "add the line `confirmed_cents: [%(all)s]`",
        file=town.settings.tariff,
        all=listed_cents(cents),
        remedy=_enter_prices(town),
    )
    return PricesUnconfirmed(message)


def _enter_prices(town: Town) -> Remedy:
    if town.mode.has_treasurer:
        return Remedy("enter your own prices", page="office.prices.show")
    return Remedy("enter your own prices", page="office.tariff.show")
