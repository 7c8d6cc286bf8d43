"""The Today page's switch between a day, a week and a month, in the portal and at home."""

from typing import TypeVar

from flask import abort, request
from msgspec.structs import replace

from market.agents.store import Store
from market.households.household import Household
from market.local_time import SlotCalendar
from market.portal.today.energy import PERIOD_DAYS, DayEnergy, Period, days_before, energy_by_day
from market.portal.today.figures import TodayPage

Page = TypeVar("Page", bound=TodayPage)


def asked_period() -> Period:
    """Return the request's `period`; there is no page for an unknown one."""
    asked = request.args.get("period", "day")
    return next((each for each in PERIOD_DAYS if each == asked), None) or abort(404)


def with_period(figures: Page, household: Household, store: Store, calendar: SlotCalendar) -> Page:
    """Add the days of the request's period to the page's data."""
    if (period := asked_period()) == "day":
        return figures
    has_devices = figures.has_consent and not figures.agent_is_elsewhere
    days = energy_by_day(
        household, store, calendar, days_before(figures.day, period), has_devices=has_devices
    )
    return replace(figures, period=period, days=[*days, DayEnergy(day=figures.day, energy=figures.energy)])
