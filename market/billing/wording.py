"""Sentences, numbers and dates of invoices in a customer's language, as the sender's country writes them.

`sentences.de.po` has the German of Germany, and `REGIONAL_WORDS` what Austria and Switzerland say instead.
"""

import re
from collections.abc import Iterable
from dataclasses import dataclass
from datetime import date, datetime, timedelta
from decimal import Decimal
from functools import cache, lru_cache
from pathlib import Path
from typing import Final, Self

from babel.dates import format_date, format_time

from market.billing.bank import swiss
from market.billing.bank.postal_addresses import country_of_address
from market.billing.customers import Language, Utility
from market.translation import LOCALES, SWISS_WORDS, translate
from market.translation import later as later
from market.units import WH_PER_KWH

BILLING: Final = Path(__file__).parent

ADJUSTMENT: Final = later("Trade adjustment")
"""The printed name of the one line for the charge and the compensation of trades."""

NAMES: Final = frozenset(
    {
        ADJUSTMENT,
        later("Energy from neighbours"),
        later("Traded, not used or delivered"),
        later("Agreed but not delivered or used"),
        later("Price returned for private energy that was not delivered or used"),
        later("Compensation for trades that others missed"),
        later("Bought in private"),
        later("Sold in private"),
        later("already paid"),
        later("price not known"),
        later("Trades on days outside your contract"),
        later("Already settled"),
        later("Rounding"),
        later("Energy sold to neighbours"),
        later("Demand response"),
        later("Reserve for the grid"),
        later("Promised to the grid and not delivered"),
        later("Energy fed in"),
        later("Energy from the community"),
        later("Energy to the community"),
        later("Instalment for electricity"),
        later("spot price"),
        later("month"),
        later("months"),
        later("day"),
        later("days"),
    }
)
"""The built-in names of lines and units, marked for translation."""

TIME_WORDS: Final = frozenset(
    {
        later("weekdays"),
        later("weekend"),
        later("mon-sat"),
        later("sat"),
        later("sun"),
        later("apr-sep"),
        later("oct-mar"),
    }
)
"""The days and seasons that the form of prices offers."""

PLAINER: Final = {
    "Trades not kept": "Traded, not used or delivered",
    "Private trades reversed": "Price returned for private energy that was not delivered or used",
}
"""Maps stored names of invoice lines to the plainer names that are printed."""

AUSTRIA, SWITZERLAND = "AT", "CH"

REGIONAL_WORDS: Final = {
    (Language.GERMAN, AUSTRIA): {
        "USt-IdNr.": "UID",
        "Zählernummer": "Zählpunkt",
        "Verwendungszweck": "Zahlungsreferenz",
    },
    (Language.GERMAN, SWITZERLAND): {
        **SWISS_WORDS,
        "Zählernummer": "Messpunkt",
        "Guten Tag %(name)s,": "Guten Tag %(name)s",
        "im Anhang finden": "Im Anhang finden",
    },
    (Language.ENGLISH, SWITZERLAND): {"to cents": "to centimes"},
}
"""Replacements in our own sentences, in this order. The names and texts of users stay as they are."""

_GERMAN_DIGITS: Final = str.maketrans(",.", ".,")


@dataclass(frozen=True, slots=True)
class Wording:
    """Sentences, numbers and dates of one language and country, for amounts of one currency."""

    language: Language
    currency: str
    country: str = ""

    @classmethod
    def of(cls, utility: Utility, language: Language, currency: str = "") -> Self:
        """Return the wording of a sender's letters. Amounts are written the Swiss way only in francs."""
        country = country_of_address(utility, utility)
        if currency == swiss.FRANCS or (not currency and country in swiss.COUNTRIES):
            return cls(language, currency, SWITZERLAND)
        return cls(language, currency, AUSTRIA if country == AUSTRIA else "")

    def say(self, sentence: str, /, **values: object) -> str:
        """Return a sentence in the language, with values such as %(name)s filled in."""
        found = _regional(sentence, self.language, self.country)
        return found % values if values else found

    def name(self, given: str) -> str:
        """Translate the name of an invoice line or unit; the tariff's own names stay as they are."""
        parts = (PLAINER.get(part, part) for part in given.split(", "))
        return ", ".join(self.say(part) if part in NAMES else self._times(part) for part in parts)

    def _times(self, text: str) -> str:
        """Translate a time window such as `weekdays 22:00-06:00`; any other text stays as it is."""
        words = text.split(" ")
        if not all(each in TIME_WORDS or re.fullmatch(r"[0-9:-]+|/", each) for each in words):
            return text
        return " ".join(self.say(each) if each in TIME_WORDS else each for each in words)

    def day(self, day: date) -> str:
        """Return a date such as 4 March 2026."""
        return _date(day, "long", self._locale)

    def short_day(self, day: date) -> str:
        """Return a date such as 4 Mar."""
        return _date(day, "d. MMM" if self.language is Language.GERMAN else "d MMM", self._locale)

    def short_span(self, first: date, last: date) -> str:
        """Return days such as 1 Jan 2026 to 31 Mar 2026."""
        start, end = (_date(each, "medium", self._locale) for each in (first, last))
        return start if first == last else self.say("%(first)s to %(last)s", first=start, last=end)

    def span(self, first: date, last: date) -> str:
        """Return days such as 4 to 9 March 2026."""
        if first == last:
            return self.day(first)
        start = self.day(first)
        if (first.year, first.month) == (last.year, last.month):
            start = start.removesuffix(f" {self.month(first)}")
        return self.say("%(first)s to %(last)s", first=start, last=self.day(last))

    def days(self, days: Iterable[date]) -> str:
        """Format days as a sorted list, with consecutive days joined into ranges."""
        spans: list[list[date]] = []
        for day in sorted(days):
            if spans and spans[-1][1] + timedelta(days=1) == day:
                spans[-1][1] = day
            else:
                spans.append([day, day])
        return ", ".join(self.span(first, last) for first, last in spans)

    def moment(self, at: datetime) -> str:
        """Format a time such as 4 Mar 2026, 11:00, in its own time zone."""
        day = _date(at.date(), "medium", self._locale)
        return f"{day}, {format_time(at.time(), 'short', locale=self._locale)}"

    def month(self, day: date) -> str:
        """Return a month such as March 2026."""
        return _date(day, "MMMM y", self._locale)

    def money(self, cents: int) -> str:
        """Return an amount such as 1,234.50 EUR."""
        return f"{self.cents(cents)} {self.currency}"

    def cents(self, cents: int) -> str:
        """Return an amount without its currency."""
        return self.number(Decimal(cents) / 100, 2)

    def kwh(self, energy_wh: int, digits: int = 1) -> str:
        """Return energy in kWh, without the unit."""
        return self.number(Decimal(energy_wh) / WH_PER_KWH, digits)

    def exact(self, value: Decimal, *, least_digits: int = 0) -> str:
        """Return a price or a rate with all its decimals."""
        return self.number(value, max(-int(value.normalize().as_tuple().exponent), least_digits))

    def vat_id(self, number: str, *, is_registered: bool = True) -> str:
        """Return a VAT ID with its label. The number of a Swiss sender without VAT must not name the tax."""
        if number and self.country == SWITZERLAND and not is_registered:
            return f"UID {number}"
        return number and self.say("VAT ID %(id)s", id=number)

    def price(self, value: Decimal, unit: str, *, is_mean: bool = False) -> str:
        """Format a price per unit, rounded if it is a mean. In Switzerland, a kWh is priced in Rappen."""
        currency, mean_digits = self.currency, 4
        if self.country == SWITZERLAND and unit == "kWh":
            value, currency, mean_digits = value * 100, "Rp.", 2
        digits = self.number(value, mean_digits) if is_mean else self.exact(value, least_digits=2)
        price = f"{digits} {currency}/{self.name(unit.removesuffix('s'))}"
        return self.say("avg. %(price)s", price=price) if is_mean else price

    def number(self, value: Decimal, digits: int) -> str:
        """Format a number with `digits` decimals, as 3,704.52, 3.704,52 or 3'704.52."""
        text = f"{value:,.{digits}f}"
        if self.country == SWITZERLAND:
            return text.replace(",", "'")
        return text.translate(_GERMAN_DIGITS) if self.language is Language.GERMAN else text

    @property
    def _locale(self) -> str:
        is_austrian = (self.language, self.country) == (Language.GERMAN, AUSTRIA)
        return "de_AT" if is_austrian else LOCALES[self.language]


@cache
def _regional(sentence: str, language: Language, country: str) -> str:
    found = translate(BILLING, language.value, sentence)
    for usual, regional in REGIONAL_WORDS.get((language, country), {}).items():
        found = found.replace(usual, regional)
    return found


@lru_cache(maxsize=1_024)
def _date(day: date, pattern: str, locale: str) -> str:
    """Format a date. The result is cached, because the invoices of a run mostly have the same dates."""
    return str(format_date(day, pattern, locale=locale))
