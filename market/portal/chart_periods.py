"""The period that a page's chart covers: a day, a week or a month. `chart.html` draws the switch."""

from collections.abc import Collection
from datetime import date, timedelta
from typing import Final, Literal

from flask import request
from werkzeug.exceptions import BadRequest

from market.portal.language import gettext

Period = Literal["day", "week", "month"]

PERIOD_DAYS: Final[dict[Period, int]] = {"day": 1, "week": 7, "month": 30}


class UnknownPeriod(BadRequest):
    """The request asks for a period that the page does not have; the description is for the reader."""


def asked_period(default: Period = "day", choices: Collection[Period] = PERIOD_DAYS) -> Period:
    """Return the request's `period`; raise `UnknownPeriod` if it is not among the choices."""
    asked = request.args.get("period", default)
    for period in choices:
        if period == asked:
            return period
    sentence = gettext(
        "The parameter “period” must be one of these: %(choices)s.", choices=", ".join(choices)
    )
    raise UnknownPeriod(sentence)


def days_until(last: date, count: int) -> list[date]:
    """Return consecutive days that end with `last`."""
    return [last - timedelta(days=back) for back in reversed(range(count))]


def days_of(period: Period, last: date) -> list[date]:
    """Return the days of a period that ends with `last`."""
    return days_until(last, PERIOD_DAYS[period])
