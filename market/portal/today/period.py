"""The Today page's switch between a day, a week and a month, in the portal and at home."""

from typing import TypeVar

from msgspec.structs import replace

from market.agents.store import Store
from market.households.household import Household
from market.local_time import SlotCalendar
from market.portal.chart_periods import asked_period, days_of
from market.portal.today.energy import DayEnergy, energy_by_day
from market.portal.today.figures import TodayPage

Page = TypeVar("Page", bound=TodayPage)


def with_period(figures: Page, household: Household, store: Store, calendar: SlotCalendar) -> Page:
    """Add the days of the request's period to the page's data."""
    if (period := asked_period()) == "day":
        return figures
    has_devices = figures.has_consent and not figures.agent_is_elsewhere
    days = energy_by_day(
        household, store, calendar, days_of(period, figures.day)[:-1], has_devices=has_devices
    )
    return replace(figures, period=period, days=[*days, DayEnergy(day=figures.day, energy=figures.energy)])
