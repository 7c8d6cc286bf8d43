"""Limits on a home's device settings. New values outside them are refused; stored ones stop steering.

The record types accept wider ranges, because programs and earlier releases may have created such records.
"""

from collections.abc import Mapping
from typing import Final

import msgspec
from msgspec import UNSET
from msgspec.structs import replace

from market.households.devices import MAX_WISH_WH
from market.households.household import Household
from market.households.kinds import KINDS
from wattloom.form import WrongField
from wattloom.messages import Text, figure, message_of

BOUNDS: Final[dict[str, Mapping[str, tuple[float, float]]]] = {each.name: each.bounds for each in KINDS}
"""The minimum and maximum of each numeric setting, by device."""

CONNECTION_KW: Final = 0.01, 1_000

_HOUSEHOLD: Final = msgspec.json.Decoder(Household)


def require_bounds(model: msgspec.Struct) -> None:
    """Raise `WrongField` for the first number that is out of bounds in a record with a home's devices."""
    for kind in KINDS:
        if (has := getattr(model, kind.name)) is not None:
            for name, (least, most) in kind.bounds.items():
                _require((kind.name, name), getattr(has, name), least, most)
            for low, high in kind.bands:
                _require((kind.name, high), getattr(has, high), getattr(has, low), kind.bounds[high][1])
    if (pump := getattr(model, "heat_pump", None)) is not None:
        _require(("heat_pump", "preferred_c"), pump.preferred_c, pump.low_c, pump.high_c)


def steerable(home: Household) -> tuple[Household, Text]:
    """Return (home, ""), or if a setting is out of bounds, a copy without devices and the reason."""
    try:
        _require(("connection_kw",), home.connection_kw, *CONNECTION_KW)
        require_bounds(home)
    except WrongField as wrong:
        connection_kw = _clipped(home.connection_kw, *CONNECTION_KW)
        plain = replace(home, **dict.fromkeys(BOUNDS), agent_orders=False, connection_kw=connection_kw)
        return plain, message_of(wrong)
    return home, ""


def decode_household(stored: bytes) -> Household:
    """Decode a stored household, even if one of its numbers is outside the range of its field's type.

    Devices keep such a number, so that `steerable` names it; JSON has no NaN or infinity, which become 0.
    A connection and a wish are clipped, because ledger and plans take no more.
    """
    try:
        return _HOUSEHOLD.decode(stored)
    except msgspec.ValidationError:
        tree = msgspec.json.decode(stored)
    numbers: dict[str, dict[str, float]] = {device: {} for device in BOUNDS if tree.get(device)}
    for device, kept in numbers.items():
        for name in BOUNDS[device].keys() & tree[device].keys():
            kept[name] = tree[device][name] or 0.0
            tree[device][name] = _clipped(kept[name], *BOUNDS[device][name])
    tree["connection_kw"] = _clipped(tree["connection_kw"] or 0.0, *CONNECTION_KW)
    if wish := tree.get("car_wish"):
        wish["need_wh"] = _clipped(wish["need_wh"], 1, MAX_WISH_WH)
    home = msgspec.convert(tree, Household)
    return replace(home, **{each: replace(getattr(home, each), **kept) for each, kept in numbers.items()})


def _require(place: tuple[str, ...], value: float, least: float, most: float) -> None:
    if value is not UNSET and not least <= value <= most:  # type: ignore[comparison-overlap]
        raise WrongField(
            place,
            "is %(value)s; write a number from %(least)s to %(most)s",
            value=figure(value, "g"),
            least=figure(least, "g"),
            most=figure(most, "g"),
        )


def _clipped(value: float, least: float, most: float) -> float:
    return min(value, most) if value >= least else least  # also for NaN
