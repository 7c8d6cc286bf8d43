"""Serialise a period's tariff to one text, whose hash on the ledger fixes VAT, fixed and peak charges."""

import hashlib
import json
from dataclasses import dataclass
from datetime import date, timedelta
from typing import Any

import msgspec
import numpy as np
from msgspec.structs import replace

from market.local_time import Ints, local_time
from market.tariffs.admission import Admission
from market.tariffs.errors import TariffError
from market.tariffs.spot import quarters_of
from market.tariffs.tariff import Tariff

WITHHELD = "withheld"
"""Replaces the source of spot prices: a path or URL is private to the utility, and may hold a key."""


class _Sealed(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    tariff: Tariff
    spot_nano_per_wh: dict[date, list[int]] = {}


@dataclass(frozen=True, slots=True)
class FixedPrices:
    """Fixed quarter-hour spot prices for some days; an implementation of `SpotPrices`."""

    days: dict[date, Ints]

    def of_day(self, day: date, /) -> Ints | None:
        """Return a day's prices."""
        return self.days.get(day)

    expected = of_day


def as_admitted(tariff: Tariff, admission: Admission | None) -> Tariff:
    """Return a stated tariff with `shares: false` on each named tariff whose prices did not count on a day.

    Agents of every release find the day's narrowest prices from that alone.
    """
    if admission is None or not tariff.tariffs:
        return tariff
    named = (replace(it, shares=False) if admission.leaves_out(it.name) else it for it in tariff.tariffs)
    return replace(tariff, tariffs=tuple(named)).with_sources_of(tariff)


def seal(tariff: Tariff, first: date, days: int = 1) -> str:
    """Return the text of a tariff with the spot prices that it has for some days.

    Later releases must write the same text for the same tariff, so fields without a value are left out.
    """
    spot, known = {}, tariff.spot_prices
    for day in (first + timedelta(days=more) for more in range(days)):
        if known is not None and tariff.follows_spot(day) and (prices := known.of_day(day)) is not None:
            spot[day] = prices.tolist()
    if tariff.spot is not None:
        tariff = replace(tariff, spot=tariff.spot.with_source(WITHHELD))
    if tariff.earlier_vat or tariff.includes_suppliers_vat:  # earlier releases could not check the proof
        tariff = replace(tariff.taxed_as_on(first), includes_suppliers_vat=msgspec.UNSET)
    peaks = [
        replace(it, interval_minutes=msgspec.UNSET) if it.interval_minutes == 15 else it for it in tariff.peak
    ]
    tariff = replace(tariff, peak=tuple(peaks))  # without the default, earlier agents can check the proof
    tariff = replace(tariff, confirmed_cents=msgspec.UNSET)  # it changes no bill
    tree = _with_values(msgspec.to_builtins(_Sealed(tariff, spot)))
    for named, sealed in zip(tariff.tariffs or (), tree["tariff"].get("tariffs", ()), strict=True):
        # Here, an empty list and `false` mean something else than a missing field.
        sealed |= {part: [] for part, lines in named.lists().items() if not lines}
        sealed |= {"shares": False} if named.shares is False else {}
    return json.dumps(tree, sort_keys=True, separators=(",", ":"))


def digest_of(sealed: str) -> str:
    """Return the SHA-256 of a sealed tariff, hexadecimal."""
    return hashlib.sha256(sealed.encode()).hexdigest()


def bills_both_registers(sealed: str) -> bool:
    """Tell whether a sealed tariff bills both registers. Quotes in texts are escaped, so no name matches."""
    return '"bill_both_registers":true' in sealed


def unseal(sealed: str, start_s: int, end_s: int) -> tuple[Tariff, dict[date, Ints]]:
    """Return a sealed tariff, and the spot prices by which it bills a period. May raise `TariffError`."""
    try:
        found = msgspec.json.decode(sealed, type=_Sealed)
    except (msgspec.MsgspecError, ValueError, ArithmeticError) as error:
        raise TariffError("the tariff cannot be read: %(reason)s", reason=error) from error
    tariff, spot = found.tariff, {}
    first, last = (local_time(at_s, tariff.zone).date() for at_s in (start_s, end_s - 1))
    for day in (first + timedelta(days=more) for more in range((last - first).days + 1)):
        if tariff.spot is not None:
            quarters = len(quarters_of(day, tariff.zone))
            prices = found.spot_nano_per_wh.get(day, [tariff.spot.fallback_nano_per_wh] * quarters)
            if len(prices) != quarters or max(map(abs, prices)) > 2**31:
                raise TariffError("the tariff has no spot price for each quarter hour of %(day)s", day=day)
            spot[day] = np.array(prices, dtype=np.int64)
    return tariff, spot


def _with_values(tree: Any) -> Any:  # noqa: ANN401 - any JSON
    if isinstance(tree, dict):
        return {
            name: _with_values(value)
            for name, value in tree.items()
            if value is not None and value is not False and value not in ((), [], {})
        }
    return [_with_values(each) for each in tree] if isinstance(tree, list | tuple) else tree
