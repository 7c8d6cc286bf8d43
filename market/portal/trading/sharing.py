"""What a home probably pays and gets without a trade, from the read model and its own readings."""

from collections.abc import Callable, Iterable
from datetime import date, timedelta
from functools import cache, lru_cache
from typing import Final

from flask import has_request_context, request

from market.agents.forecast.sharing_prices import SharingBasis, SharingEstimate, compared_days, own_readings
from market.households.household import Household
from market.portal.context import Portal
from market.portal.today.ahead import Ahead, prices_ahead, with_sharing
from market.read_model.records import ViewPosition
from market.storage.agenda import moment_s

ESTIMATES: Final = "wattloom.sharing_estimates"
"""The key under which a request's WSGI environment holds its estimates."""

DayEstimates = Callable[[date], dict[int, SharingEstimate]]


def sharing_estimates(
    portal: Portal, starts_s: Iterable[int], household: Household | None = None
) -> dict[int, SharingEstimate]:
    """Return the estimates of slots by their start, leaving out days that the utility has not opened yet.

    With a `household`, they allow for today's sun on its panels.
    """
    wanted = set(starts_s)
    by_day = _estimates_of_request(portal, household)
    estimates: dict[int, SharingEstimate] = {}
    for day in {portal.town.settings.calendar.day(start_s) for start_s in wanted}:
        estimates |= by_day(day)
    return {start_s: estimates[start_s] for start_s in sorted(wanted & estimates.keys())}


def _estimates_of_request(portal: Portal, household: Household | None) -> DayEstimates:
    """Return a function that estimates each day only once for a request, whose page may ask many times."""
    known: dict[str | None, DayEstimates] = (
        request.environ.setdefault(ESTIMATES, {}) if has_request_context() else {}
    )
    home = None if household is None else household.home
    if home in known:
        return known[home]
    own = None
    if household is not None and household.is_hosted:
        own = own_readings(portal.records, portal.town.settings.calendar, household, int(portal.now_s()))
    position = portal.views.standing()

    versions = {}
    if household is not None:
        party_id = portal.town.party(household.home)
        versions = portal.views.own_versions(party_id, *_compared_span_s(portal, portal.today()))

    @cache
    def estimates_of(day: date) -> dict[int, SharingEstimate]:
        basis = _basis(portal, day, portal.today(), position, frozenset(versions.items()))
        if basis is None:
            return {}
        if household is not None:
            basis = basis.for_home(household, portal.own_prices(household.home).prices)
        settings = portal.town.settings
        planned_s = moment_s(day - timedelta(days=1), settings.day.session, settings)
        billed_s = moment_s(portal.today(), settings.day.bills, settings)
        now_s = int(portal.now_s())
        return basis.with_fresh_plan(now_s - planned_s).with_fresh_bill(billed_s, now_s).steady_estimates(own)

    known[home] = estimates_of
    return estimates_of


def price_ahead(portal: Portal, household: Household) -> Ahead:
    """Return a home's prices for the next 24 hours, which `price_curve.html` draws."""
    own = portal.own_prices(household.home)
    tariff = prices_ahead(own.tariff, portal.town.settings.calendar, int(portal.now_s()), own.prices)
    return with_sharing(tariff, lambda starts_s: sharing_estimates(portal, starts_s, household))


def _compared_span_s(portal: Portal, today: date) -> tuple[int, int]:
    return portal.slots_of(compared_days(today)[0]).start, portal.slots_of(today).start


@lru_cache(16)  # most homes ask for the same days and versions, and only a new block can change them
def _basis(
    portal: Portal,
    day: date,
    today: date,
    _position: ViewPosition | None,
    versions: frozenset[tuple[int, int]],
) -> SharingBasis | None:
    if (period := portal.views.period(portal.slots_of(day).start)) is None:
        return None
    sums = portal.views.sums_for_home(dict(versions), *_compared_span_s(portal, today))
    return SharingBasis.of(period, sums, portal.town.settings.calendar)
