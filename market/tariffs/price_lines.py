"""Name the single prices of a tariff, and change one for some days without touching anything else."""

import hashlib
from collections.abc import Callable, Collection, Iterator, Sequence
from datetime import date, timedelta
from decimal import Decimal
from typing import Any, Final, NamedTuple

import msgspec
from msgspec import UNSET
from msgspec.structs import replace

from market.tariffs.charges import Discount, Fixed, JoiningFee, MeterFee, Rate, SharedFee
from market.tariffs.errors import TariffError
from market.tariffs.tariff import Tariff
from market.tariffs.times import Validity
from wattloom.form import WrongField
from wattloom.messages import Message, Text, joined, message_of, prefixed

PER_KWH: Final = "cents_per_kwh"

PRICE_FIELDS: Final = {
    "charges": (PER_KWH,),
    "feed_in": (PER_KWH,),
    "grid_prices": (PER_KWH,),
    "peak": ("per_kw_month",),
    "fixed": ("per_month", "per_day"),
    "meter_fees": ("per_month", "per_day"),
    "joining_fees": ("amount",),
    "shared_fees": ("per_month",),
    "discounts": ("percent",),
}
"""The fields that hold a price, in each list of a tariff."""

FEES: Final[dict[str, Callable[..., Validity]]] = {
    "fixed": Fixed,
    "meter_fees": MeterFee,
    "joining_fees": JoiningFee,
    "shared_fees": SharedFee,
    "discounts": Discount,
}
"""The lists in which a price of 0 needs no line, each with the type of its lines."""

DAY: Final = timedelta(days=1)


class PriceKey(msgspec.Struct, frozen=True, kw_only=True, omit_defaults=True):
    """What identifies a price across its changes.

    Fields
    ------
    part, field : the tariff's list, and the field of its lines that holds the price
    applies_to : a charge's `energy_from`, or a meter fee's `direction`
    """

    part: str
    field: str
    name: str = ""
    applies_to: str = ""
    months: str = ""
    days: str = ""
    hours: str = ""
    spot_factor: Decimal | None = None

    @property
    def times(self) -> str:
        """The months, days and hours to which the price is limited."""
        return " ".join(filter(None, (self.months, self.days, self.hours)))

    @property
    def cell(self) -> str:
        """A name for the price in a form."""
        return f"price-{hashlib.sha256(msgspec.json.encode(self)).hexdigest()[:12]}"


INSIDE: Final = PriceKey(part="sharing", field=PER_KWH)
"""The price of a community's own energy, which stands in the sharing key."""


VAT: Final = PriceKey(part="vat", field="percent")
"""The rate of VAT, where pages list it among the prices."""


class Price(NamedTuple):
    """An amount in the unit of its field; with `grid_percent`, the markup on that share of the grid price."""

    amount: Decimal
    grid_percent: Decimal | None = None

    def __str__(self) -> str:
        if self.grid_percent is None:
            return f"{self.amount:f}"
        return f"{self.grid_percent:f} %" + (f" {self.amount:+f}" if self.amount else "")


def keys_of(part: str, line: Validity) -> list[PriceKey]:
    """Return the keys of a line's prices. A fixed charge may have two: per month and per day."""
    texts: dict[str, Any] = {
        name: getattr(line, name, None) or "" for name in ("name", "months", "days", "hours")
    }
    applies_to = str(getattr(line, "energy_from", None) or getattr(line, "direction", None) or "")
    fields = [field for field in PRICE_FIELDS[part] if getattr(line, field)] or PRICE_FIELDS[part][:1]
    factor = getattr(line, "spot_factor", None)
    return [
        PriceKey(part=part, field=each, applies_to=applies_to, spot_factor=factor, **texts) for each in fields
    ]


def prices_of(tariff: Tariff) -> Iterator[tuple[PriceKey, Price, Validity]]:
    """Yield each price of a tariff with its line, without those of its further `tariffs`."""
    for part in PRICE_FIELDS:
        for line in getattr(tariff, part) or ():
            percent = getattr(line, "grid_percent", UNSET)
            for key in keys_of(part, line):
                yield key, Price(getattr(line, key.field), None if percent is UNSET else percent), line


def prices_on(tariff: Tariff, day: date) -> dict[PriceKey, Price]:
    """Return the prices that hold on a day."""
    on = day.toordinal()
    return {key: price for key, price, line in prices_of(tariff) if tariff.covers(on) and line.covers(on)}


def priced(line: Validity, field: str, price: Price) -> Validity:
    """Return a line with another price."""
    changes: dict[str, object] = {field: price.amount}
    if isinstance(line, Rate):
        changes["grid_percent"] = UNSET if price.grid_percent is None else price.grid_percent
    return replace(line, **changes)


def repriced(
    lines: Sequence[Validity], keys: Collection[PriceKey], price: Price | None, days: Validity
) -> list[Validity]:
    """Return lines in which those with one of the keys have another price on some days; None ends them."""
    result = []
    for line in lines:
        key = next((key for key in keys if key in keys_of(key.part, line)), None)
        if key is None or line.end <= days.first or days.end <= line.first:
            result.append(line)
            continue
        if days.valid_from and line.first < days.first:
            result.append(replace(line, valid_until=days.valid_from - DAY))
        first = max(filter(None, (line.valid_from, days.valid_from)), default=None)
        last = min(filter(None, (line.valid_until, days.valid_until)), default=None)
        if price is not None or len(keys_of(key.part, line)) > 1:
            inside = replace(line, valid_from=first, valid_until=last)
            result.append(priced(inside, key.field, price or Price(Decimal(0))))
        if days.valid_until and days.end < line.end:
            result.append(replace(line, valid_from=days.valid_until + DAY))
    return result


def fee_in_gaps(lines: Sequence[Validity], key: PriceKey, price: Price, days: Validity) -> list[Validity]:
    """Return lines of a fee for those of some days that have no line in its list."""
    fee = FEES[key.part](name=key.name, **{key.field: price.amount})
    gaps = [replace(fee, valid_from=days.valid_from, valid_until=days.valid_until)]
    for line in lines:
        gaps = repriced(gaps, [key], None, line)
    return gaps


def with_lists(tariff: Tariff, name: str, lists: dict[str, list[Validity]]) -> Tariff:
    """Replace lists of a tariff, or of its further tariff `name`; raise `TariffError` if they do not fit."""
    changes: dict[str, Any] = {part: _merged(lines) for part, lines in lists.items()}
    if own := tariff.find(name):
        changes = {
            "tariffs": tuple(replace(own, **changes) if it is own else it for it in tariff.tariffs or ())
        }
    try:
        changed = Tariff(**msgspec.structs.asdict(tariff) | changes)
        changed.named(name)
    except WrongField as error:
        raise TariffError(prefixed(name or tariff.name, form_problem(error))) from error
    return changed.with_spot(tariff.spot_prices)


def form_problem(error: WrongField) -> Text:
    """Return a tariff's mistake for somebody who has used a form, and so does not know the file's keys."""
    lists = {
        "charges": Message("the prices"),
        "discounts": Message("the discounts"),
        "grid_prices": Message("the grid operator's prices"),
    }
    last = error.place[-1] if error.place else ""
    if isinstance(last, int):  # the problem of a whole line is a sentence of its own
        return error.what
    return joined([lists[last], error.what], " ") if last in lists else message_of(error)


def extended(tariff: Tariff, first: date, *, is_endless: bool = True) -> Tariff:
    """Return a tariff whose first prices hold from `first` on; with `is_endless`, its last ones never end."""

    def wider(line: Validity) -> Validity:
        if first < tariff.valid_from and line.covers(tariff.first):
            line = replace(line, valid_from=None)
        return replace(line, valid_until=None) if is_endless and line.covers(tariff.end - 1) else line

    last = None if is_endless else tariff.valid_until
    if tariff.valid_from <= first and tariff.valid_until == last:
        return tariff
    changed = tariff
    for name, owner in (("", tariff), *((each.name, each) for each in tariff.tariffs or ())):
        lists = {part: lines for part in PRICE_FIELDS if (lines := getattr(owner, part, None))}
        changed = with_lists(changed, name, {part: list(map(wider, lines)) for part, lines in lists.items()})
    try:
        return replace(changed, valid_from=min(first, tariff.valid_from), valid_until=last)
    except WrongField as error:
        raise TariffError(prefixed(tariff.name, error)) from error


def _merged(lines: Sequence[Validity]) -> tuple[Validity, ...]:
    """Join equal lines that follow each other, or invoices would show one price twice."""
    merged = dict[int, Validity]()
    ending = dict[tuple[Validity, int], int]()
    for at, line in sorted(enumerate(lines), key=lambda each: each[1].first):
        place = ending.pop((line.undated(), line.first), at)
        merged[place] = replace(merged.get(place, line), valid_until=line.valid_until)
        ending[line.undated(), line.end] = place
    return tuple(line for _, line in sorted(merged.items()))
