"""The country of a postal address, as the ISO 3166 code that bank files and QR-bills need."""

import re
from functools import cache
from typing import Final, NamedTuple

import stdnum.iban
from iso3166 import countries_by_alpha2
from text_unidecode import unidecode

from market.billing.customers import Customer, Utility

OTHER_CODES: Final = {
    "A": "AT", "B": "BE", "D": "DE", "E": "ES", "EL": "GR", "EST": "EE", "F": "FR", "FL": "LI", "GER": "DE",
    "H": "HU", "I": "IT", "L": "LU", "N": "NO", "P": "PT", "S": "SE", "SLO": "SI", "SUI": "CH", "UK": "GB",
}  # fmt: skip
"""Country codes that people write instead of the ISO code; most are vehicle registration codes."""

POSTCODE_DIGITS: Final = {
    **dict.fromkeys(("AT", "BE", "CH", "DK", "HU", "LI", "LU", "NO", "SI"), 4),
    **dict.fromkeys(("DE", "ES", "FI", "FR", "HR", "IT"), 5),
}
LIECHTENSTEIN: Final = range(9_485, 9_499)
"""Liechtenstein's postcodes, which are part of the Swiss system."""

CANTONS: Final = frozenset("AG AI AR BE BL BS FR GE GL GR LU NE SG SH SO SZ TG".split())  # noqa: SIM905
"""The abbreviations of Swiss cantons that are also codes of countries."""

TOWN_LINE: Final = re.compile(r"(?:([A-Za-z]{1,3}) ?[-\u2010-\u2015] ?|([A-Z]{1,3}) ?)?([0-9]{4,5}) (\D.*)")
PREFIX: Final = re.compile(r"([A-Z]{1,3})-[0-9]{2}")
"""The start of a line whose postcode has another form, such as `PL-00-950 Warszawa`."""


class SplitAddress(NamedTuple):
    """An address without its country.

    Attributes
    ----------
    lines : the address lines, without a final line that names the country and without a country code before
        the postcode
    country : the country that the address names, which may be an unknown code; empty if it names none
    postcode : empty unless the last of `lines` has four or five digits and then the town
    """

    lines: tuple[str, ...]
    country: str
    postcode: str


def is_country(code: str) -> bool:
    """Tell whether a text is a two-letter code of ISO 3166."""
    return code in countries_by_alpha2


def country_code(text: str) -> str:
    """Return the ISO code of a country's name or abbreviation, such as LI for FL; empty if it is unknown."""
    key = _key(text)
    return key if is_country(key) else OTHER_CODES.get(key) or _codes_by_name().get(key, "")


def split_address(party: Utility | Customer) -> SplitAddress:
    """Separate the country from an address such as `FL-9490 Vaduz`, or one that ends with `Deutschland`."""
    lines = [" ".join(each.split()) for each in party.address if each.strip()]
    country = ""
    has_country_line = len(lines) > 1 and not re.search("[0-9]", lines[-1]) and lines[-1] != party.town
    if has_country_line and (country := country_code(lines[-1])):
        lines.pop()
    last = lines[-1] if lines else ""
    if town := TOWN_LINE.fullmatch(last):
        prefix = town[1] or town[2] or ""
        postcode = town[3]
        lines[-1] = f"{town[3]} {town[4]}"
        country = country or (prefix and (country_code(prefix) or prefix))
        return SplitAddress(tuple(lines), country, postcode)
    if not country and (start := PREFIX.match(last)):
        country = country_code(start[1])
    return SplitAddress(tuple(lines), country, "")


def country_of_address(party: Utility | Customer, utility: Utility) -> str:
    """Return the country of a party's address. If it is unclear, the result does not pass `is_country`.

    The field `country` has priority, followed by a country named in the address. Otherwise the utility's
    country is used or, if the postcode does not fit that country, the country of the party's IBAN.
    """
    _, named, postcode = split_address(party)
    if party.country:
        return country_code(party.country) or party.country
    account = stdnum.iban.compact(party.iban)[:2]
    if isinstance(party, Utility):
        return named if is_country(named) else _swiss_or_liechtenstein(account, postcode)
    own = country_of_address(utility, utility)
    if named in CANTONS and own == "CH" and len(postcode) == POSTCODE_DIGITS[own]:  # as in `3000 Bern, BE`
        return account if account in (named, own) else ""
    if named:
        return named
    if not postcode or POSTCODE_DIGITS.get(own, len(postcode)) == len(postcode):
        return _swiss_or_liechtenstein(own, postcode)
    return _swiss_or_liechtenstein(account, postcode) if POSTCODE_DIGITS.get(account) == len(postcode) else ""


def _swiss_or_liechtenstein(country: str, postcode: str) -> str:
    """Distinguish Switzerland from Liechtenstein by the postcode; return any other country unchanged."""
    if country not in ("CH", "LI") or len(postcode) != POSTCODE_DIGITS[country]:
        return country
    return "LI" if int(postcode) in LIECHTENSTEIN else "CH"


def _key(name: str) -> str:
    """Normalise a name, so that Österreich, OESTERREICH and Osterreich are equal."""
    letters = re.sub("[^A-Z]", "", unidecode(name).upper())
    return re.sub("(?<=[AOU])E", "", letters) if len(letters) > 3 else letters


@cache
def _codes_by_name() -> dict[str, str]:
    from babel import Locale  # imported late, because most addresses name no country

    found = {each.alpha3: code for code, each in countries_by_alpha2.items()}
    for language in ("it", "fr", "de", "en"):
        names = Locale(language).territories.items()
        found |= {_key(name): code for code, name in names if is_country(code)}
    return found | {_key("Fürstentum Liechtenstein"): "LI", _key("Großbritannien"): "GB"}
