"""The tariff of a home without a market: from `--set tariff.NAME=VALUE`, and at a terminal by questions."""

import re
from collections.abc import Iterable, Mapping
from pathlib import Path
from typing import Any, Final

import msgspec
import typer

from market.home_app.alone.prices import keep_token
from market.home_app.alone.tariff import SOURCES, TOKEN_FILE, OwnTariff, tariff_of
from market.home_app.settings import HomeError
from wattloom.form import WrongField

PREFIX: Final = "tariff."

QUESTIONS: Final = {
    "time_zone": "Time zone, such as Europe/Berlin",
    "currency": "Currency",
    "spot_source": f"Source of spot prices, if your price follows them: {', '.join(SOURCES)} or a URL",
    "bidding_zone": "Bidding zone, such as DE-LU or AT",
    "spot_vat_percent": "VAT on the spot price, in per cent",
    "cents_per_kwh": "Price of a kWh from the grid, in cents with all fees and VAT",
    "periods": "Hours with another price, such as 22:00-06:00 21; weekend 06:00-22:00 25",
    "feed_in_cents_per_kwh": "What you get for a kWh that you feed in, in cents",
    "connection_kw": "Most power of your grid connection, in kW",
}

SURCHARGE: Final = "What is added to the spot price of a kWh, in cents with all fees and VAT"

AMOUNTS: Final = ("cents_per_kwh", "periods")
"""Whole prices without spot prices, and surcharges with them. A change between the two asks for them anew."""

NONE: Final = "none"
DEFAULTS: Final = {"currency": "EUR", "spot_source": NONE, "periods": NONE, "connection_kw": "14"}

_PERIOD: Final = re.compile(
    r"(?:(?P<days>\D+?) +)?(?:(?P<hours>[\d:]+-[\d:]+) +)?(?P<cents_per_kwh>[^\s:]+)"
    r"(?: +from +(?P<valid_from>\S+))?(?: +until +(?P<valid_until>\S+))?"
)


def own_tariff(
    before: OwnTariff | None, folder: Path, given: Mapping[str, str], *, may_ask: bool
) -> OwnTariff:
    """Return the home's tariff; values in `given` override the stored ones. Raise `HomeError`."""
    values: dict[str, Any] = DEFAULTS | (msgspec.to_builtins(before) or {})
    values |= {name.removeprefix(PREFIX): value for name, value in given.items()}
    for name in QUESTIONS:
        source = _spot_source(values)
        is_needed = {"bidding_zone": source in SOURCES, "spot_vat_percent": bool(source)}.get(name, True)
        if not is_needed or PREFIX + name in given:
            continue
        is_other_kind = before is not None and bool(before.spot_source) != bool(source)
        if is_other_kind and name in AMOUNTS and values[name] != ():
            del values[name]
        if may_ask:
            values[name] = _asked(name, values)
        elif name not in values:
            raise HomeError(f"{_question(name, values)}: add --set {PREFIX}{name}=VALUE")
    if not _spot_source(values) and f"{PREFIX}hourly" not in given:
        values.pop("hourly", None)
    while True:
        try:
            return _checked(values, folder, may_ask=may_ask)
        except WrongField as wrong:
            name = str(next(iter(wrong.place), ""))
            if not may_ask or name not in QUESTIONS or PREFIX + name in given:
                raise HomeError(f"--set {PREFIX}{wrong}" if wrong.place else f"the tariff{wrong}") from wrong
            typer.echo(str(wrong))
            values[name] = str(typer.prompt(_question(name, values))).strip()


def _asked(name: str, values: Mapping[str, Any]) -> object:
    """Ask for a field, and offer its stored value."""
    if (stored := values.get(name)) in (None, "", ()):
        return str(typer.prompt(_question(name, values), default=DEFAULTS.get(name))).strip()
    default = _periods_text(stored) if isinstance(stored, tuple) else str(stored)
    typed = str(typer.prompt(_question(name, values), default=default)).strip()
    return stored if typed == default else typed  # a period's months cannot be typed


def _periods_text(periods: Iterable[Mapping[str, Any]]) -> str:
    words = {
        "days": "{}",
        "hours": "{}",
        "cents_per_kwh": "{:g}",
        "valid_from": "from {}",
        "valid_until": "until {}",
    }
    return "; ".join(
        " ".join(word.format(each[name]) for name, word in words.items() if name in each) for each in periods
    )


def _spot_source(values: Mapping[str, Any]) -> str:
    return "" if values["spot_source"] == NONE else str(values["spot_source"])


def _question(name: str, values: Mapping[str, Any]) -> str:
    return SURCHARGE if name == "cents_per_kwh" and _spot_source(values) else QUESTIONS[name]


def _checked(values: Mapping[str, Any], folder: Path, *, may_ask: bool) -> OwnTariff:
    """Build the tariff from the answers, and ask for a token if its source needs one; raise `WrongField`."""
    lists: dict[str, object] = {
        name: _periods(name, text)
        for name in ("periods", "feed_in_periods")
        if isinstance(text := values.get(name), str)
    }
    if isinstance(holidays := values.get("extra_holidays"), str):
        lists["extra_holidays"] = holidays.replace(",", " ").split()
    tariff = tariff_of({**values, "spot_source": _spot_source(values), **lists})
    if tariff.needs_token and not (folder / TOKEN_FILE).exists():
        if not may_ask:
            raise HomeError(
                f"{folder / TOKEN_FILE}: is missing; write the token of your price source into it"
            )
        keep_token(folder, typer.prompt("Token of your price source", hide_input=True).strip())
    return tariff


def _periods(field: str, text: str) -> list[dict[str, str]]:
    periods = []
    for part in () if text == NONE else text.split(";"):
        found = _PERIOD.fullmatch(part.strip())
        if found is None or not (found["hours"] or found["valid_from"] or found["valid_until"]):
            remedy = 'write hours and cents, such as "weekend 06:00-22:00 25; 34 from 2027-01-01", or none'
            raise WrongField(field, f"has {part.strip()!r}; {remedy}")
        periods.append({name: value for name, value in found.groupdict().items() if value})
    return periods
