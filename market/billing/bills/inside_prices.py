"""Read and change the price of a community's own energy, which its sharing key states."""

from datetime import date
from decimal import Decimal

from msgspec import UNSET
from msgspec.structs import replace

from market.billing.bills.key import EarlierPrice, SharingKey
from market.tariffs.earlier_values import with_value
from market.tariffs.price_lines import Price
from market.tariffs.times import Validity


def inside_price(key: SharingKey | EarlierPrice) -> Price | None:
    """Return the newest price that a sharing key states, or the price of an earlier entry."""
    if key.inside_percent is not None:
        return Price(Decimal(0), key.inside_percent)
    return None if key.inside_cents_per_kwh is None else Price(key.inside_cents_per_kwh)


def inside_history(key: SharingKey) -> list[tuple[date, Price | None]]:
    """Return each price of a key with its last day; the newest holds until `date.max`."""
    earlier = [(each.until, inside_price(each)) for each in key.earlier_prices or ()]
    return [*earlier, (date.max, inside_price(key))]


def with_inside_price(key: SharingKey, price: Price, days: Validity | None = None) -> SharingKey:
    """Return a sharing key with another price on some days, by default on all."""
    *earlier, (_, newest) = with_value(inside_history(key), price, days or Validity())
    entries = tuple(EarlierPrice(until=last, **_fields(each)) for last, each in earlier)
    return replace(key, earlier_prices=entries or UNSET, **_fields(newest))


def _fields(price: Price | None) -> dict[str, Decimal | None]:
    cents = price.amount if price and price.grid_percent is None else None
    return {"inside_cents_per_kwh": cents, "inside_percent": price.grid_percent if price else None}
