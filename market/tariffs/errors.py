"""Errors of tariffs.

TariffError  names the file, the line, the field and the remedy
└── NoPrice  the tariff, or its series of spot prices, does not cover a time
    └── SourceUnavailable  a source of spot prices does not answer for now, and may have the prices
"""

from datetime import date
from typing import Self

from wattloom.messages import Message, Text, TranslatedError


class TariffError(TranslatedError):
    """A tariff cannot be used as it is."""


class NoPrice(TariffError):
    """A tariff does not cover a time; `cause` says why a source of spot prices has not given a day."""

    cause: Text = ""

    @classmethod
    def of_spot(cls, day: date, cause: Text) -> Self:
        """Return the error for a day without spot prices."""
        error = cls(Message("no spot prices for %(day)s: %(cause)s", day=day, cause=cause))
        error.cause = cause
        return error


class SourceUnavailable(NoPrice):
    """A source of spot prices is rate-limited, has a fault, or cannot be reached; it may have the prices."""
