"""Tariff files: a utility's own, and the published ones that come with Wattloom."""

import re
from functools import lru_cache
from pathlib import Path

from market.tariffs.errors import NoPrice as NoPrice
from market.tariffs.errors import TariffError as TariffError
from market.tariffs.mistakes import refuse_mistakes
from market.tariffs.sources import PriceSource
from market.tariffs.tariff import Tariff
from wattloom.form import FieldError, read_text
from wattloom.messages import Message, prefixed
from wattloom.yaml_form import parse_form, parse_stored

PUBLISHED = Path(__file__).parent / "published"

FEED_IN_SUFFIX = "+feed-in="
"""After a published tariff's name, this sets the feed-in price in cents: `de-leipzig-2026+feed-in=7.8`."""


def published_names() -> list[str]:
    """Return the names of the tariffs that come with Wattloom."""
    return sorted(file.stem for file in PUBLISHED.glob("*.yaml"))


def published_name(name_or_file: str | Path) -> str | None:
    """Return a published tariff's name without any feed-in price; None for a file."""
    name = str(name_or_file).partition(FEED_IN_SUFFIX)[0]
    return name if name in published_names() else None


def tariff_file(name_or_file: str | Path) -> Path:
    """Return the file of a published tariff's name, or else the file that is named."""
    name = published_name(name_or_file)
    return PUBLISHED / f"{name}.yaml" if name else Path(name_or_file)


def tariff_bytes(name_or_file: str | Path) -> bytes:
    """Return the content for a copy of a tariff that `read_tariff` has accepted."""
    file = tariff_file(name_or_file)
    if _has_feed_in_suffix(name_or_file):
        return _with_feed_in(read_text(file), str(name_or_file)).encode()
    return file.read_bytes()


def read_tariff(name_or_file: str | Path, *, stored: bool = False) -> Tariff:
    """Return a published tariff by its name, or the one that a file holds.

    A `stored` file has been used for billing, so it skips the checks for likely mistakes, and gets no
    default for `bill_both_registers`.

    Raises
    ------
    TariffError : there is none, or the file cannot be used; names file, line, field and remedy
    """
    file = tariff_file(name_or_file)
    if not file.is_file():
        known = ", ".join(published_names())
        problem = Message("is neither a file nor a published tariff; those are %(names)s", names=known)
        if "feed" in str(name_or_file):
            problem = Message(
                "%(problem)s. Only these names can end in %(suffix)sPRICE; a file has the field feed_in",
                problem=problem,
                suffix=FEED_IN_SUFFIX,
            )
        raise TariffError(prefixed(name_or_file, problem))
    try:
        text = read_text(file)
        if _has_feed_in_suffix(name_or_file):
            text = _with_feed_in(text, str(name_or_file))
        found = (_parsed_copy if stored else _parsed)(text)
    except FieldError as error:
        raise TariffError(error.in_file(file)) from error
    if found.spot is None:
        return found
    return found.with_spot(PriceSource(found.spot, file.parent, zone=found.zone, currency=found.currency))


def _has_feed_in_suffix(name_or_file: str | Path) -> bool:
    return published_name(name_or_file) not in (None, str(name_or_file))


def _with_feed_in(text: str, name: str) -> str:
    """Return a published tariff's text with the feed-in price in `name`, in place of any that it has."""
    published, _, cents = name.partition(FEED_IN_SUFFIX)
    if not re.fullmatch(r"-?[0-9]{1,3}(\.[0-9]{1,4})?", cents):
        problem = Message(
            "%(text)s is not a feed-in price; write the cents per kWh with a decimal point, such as "
            "%(example)s",
            text=repr(cents),
            example=f"{published}{FEED_IN_SUFFIX}7.8",
        )
        raise TariffError(prefixed(name, problem))
    others = re.sub(r"(?m)^feed_in:.*\n(  .*\n)*\n?", "", text)
    return f"{others}\nfeed_in:  # not from the source above\n  - {{cents_per_kwh: {cents}}}\n"


@lru_cache(maxsize=64)
def _parsed(text: str) -> Tariff:
    """Parse and check a tariff, with a cache: a large tariff takes seconds, and is read very often."""
    return parse_form(text, Tariff, check=refuse_mistakes).with_registers_stated()


@lru_cache(maxsize=4_096)  # one a day for eleven years: they are joined in turn, so all must fit
def _parsed_copy(text: str) -> Tariff:
    return parse_stored(text, Tariff)
