"""The form in which a family without a market enters its own tariff."""

from collections.abc import Mapping
from contextlib import suppress
from datetime import UTC, datetime
from typing import Final

import msgspec
from flask import Blueprint, Response, request
from flask.typing import ResponseReturnValue

from market.home_app.addon.home import Stage
from market.home_app.alone.tariff import MAX_PERIODS, SOURCES, OwnTariff, tariff_of
from market.home_app.page.set_up.steps import answers, onward, page, the_home
from market.home_app.page.set_up.wording import local_number, tariff_labels
from market.portal.language import gettext
from market.typed_numbers import as_number
from wattloom.errors import WattloomError
from wattloom.form import WrongField
from wattloom.messages import Text

FIXED, TIME_OF_DAY, SPOT = "fixed", "time-of-day", "spot"

NUMBERS: Final = ("cents_per_kwh", "feed_in_cents_per_kwh", "connection_kw")
OPTIONAL_NUMBERS: Final = ("export_limit_kw", "peak_per_kw_month", "peak_least_kw")
PERIOD_FIELDS: Final = ("from", "until", "cents_per_kwh")
OPTIONAL_PERIOD_FIELDS: Final = ("days", "months", "valid_from", "valid_until")

OTHER_SOURCE: Final = "other"
"""The choice of a source whose URL the family enters."""

bp = Blueprint("tariff", __name__)


@bp.get("/set-up/tariff", endpoint="show")
def tariff_form() -> ResponseReturnValue:
    """Show the form for one kind of tariff, with the stored tariff or with Home Assistant's time zone."""
    if not _may_enter():
        return onward()
    stored = the_home().stored_tariff()
    given = _form_of(stored) if stored else {"kind": FIXED, "connection_kw": "14", **_place()}
    kind = request.args.get("kind", given["kind"])
    if (kind == SPOT) != (given["kind"] == SPOT):  # a full price and a surcharge are not interchangeable
        given = {k: v for k, v in given.items() if not k.startswith(("cents_per_kwh", "periods"))}
    return _form(given | {"kind": kind})


@bp.post("/set-up/tariff")
def save() -> ResponseReturnValue:
    """Store the tariff and continue with the devices. An agent that is already running is restarted."""
    if not _may_enter():
        return onward()
    given = answers()
    try:
        the_home().put_tariff(_tariff_of(given, the_home().stored_tariff()), given.get("token", ""))
    except WrongField as wrong:
        field = tariff_labels(is_spot=given.get("kind") == SPOT).get(str(next(iter(wrong.place), "")))
        problem = gettext("Check the field “%(field)s”.", field=field) if field else gettext("Not possible")
        return _form(given, problem, wrong.what), 422
    return onward()


def _may_enter() -> bool:
    """Tell whether the home may use its own tariff. In a market, the utility's tariff applies."""
    home = the_home()
    return home.stage is Stage.PAIR or (home.stage is Stage.DONE and home.is_alone)


def _form(given: Mapping[str, str], problem: str = "", detail: Text = "") -> Response:
    kind = given.get("kind") if given.get("kind") in {TIME_OF_DAY, SPOT} else FIXED
    filled = [at for at in range(MAX_PERIODS) if given.get(f"periods.{at}.cents_per_kwh")]
    stored = the_home().stored_tariff()
    return page(
        problem,
        detail,
        template="set_up_tariff.html",
        given=given,
        kind=kind,
        labels=tariff_labels(is_spot=kind == SPOT),
        holidays=stored.holidays_from(datetime.now(UTC).date()) if stored else [],
        period_rows=min(max(filled, default=0) + 3, MAX_PERIODS),
        zones=sorted({zone for each in SOURCES.values() for zone in each}),
    )


def _place() -> dict[str, str]:
    """Return the time zone and currency of Home Assistant; nothing while it does not answer."""
    with suppress(WattloomError), the_home().api() as api, api.commands() as ask:
        config = ask("get_config")
        return {name: str(config.get(name) or "") for name in ("time_zone", "currency")}
    return {}


def _tariff_of(given: Mapping[str, str], stored: OwnTariff | None) -> OwnTariff:
    fields: dict[str, object] = {name: as_number(given.get(name, "")) for name in NUMBERS}
    fields |= {"time_zone": given.get("time_zone", ""), "currency": given.get("currency", "").upper()}
    if missing := next((name for name, value in fields.items() if not value), None):
        raise WrongField(missing, "is empty")
    fields |= {name: as_number(given.get(name, "")) for name in OPTIONAL_NUMBERS}
    if stored is not None and stored.feed_in_periods:  # the form does not show them
        fields["feed_in_periods"] = msgspec.to_builtins(stored.feed_in_periods)
    if given.get("kind") in {TIME_OF_DAY, SPOT}:
        fields |= {"periods": _periods_of(given), "holidays": given.get("holidays", "").upper()}
        fields["extra_holidays"] = given.get("extra_holidays", "").lower().replace(",", " ").split() or ""
    if given.get("kind") == TIME_OF_DAY and not fields["periods"]:
        raise WrongField("periods", "are empty; enter at least one, or choose the fixed price")
    if given.get("kind") == SPOT:
        source = given.get("spot_source", "")
        if source not in SOURCES and "://" not in (source := given.get("spot_url", "")):
            raise WrongField("spot_source", "choose one, or enter a URL that begins with https://")
        fields |= {
            "spot_source": source,
            "bidding_zone": given.get("bidding_zone", "") if source in SOURCES else "",
            "spot_vat_percent": as_number(given.get("spot_vat_percent", "")),
            "feed_in_follows_spot": "feed_in_follows_spot" in given,
            "hourly": "hourly" in given or "",
        }
    return tariff_of(fields)


def _periods_of(given: Mapping[str, str]) -> list[dict[str, str]]:
    periods = []
    for at in range(MAX_PERIODS):
        start, end, cents = (given.get(f"periods.{at}.{name}", "") for name in PERIOD_FIELDS)
        period = {
            name: each for name in OPTIONAL_PERIOD_FIELDS if (each := given.get(f"periods.{at}.{name}"))
        }
        if start or end:
            period["hours"] = f"{start}-{end}".replace("00:00-00:00", "00:00-24:00")  # browsers have no 24:00
        if start or end or cents:
            periods.append(period | {"cents_per_kwh": as_number(cents)})
    return periods


def _form_of(tariff: OwnTariff) -> dict[str, str]:
    """Convert a stored tariff to the values of the form's fields."""
    stored = msgspec.to_builtins(tariff)
    given = {name: f"{each:.10g}" if isinstance(each, float) else str(each) for name, each in stored.items()}
    given["extra_holidays"] = ", ".join(tariff.extra_holidays or ())
    if tariff.spot_source:
        given["kind"] = SPOT
    elif tariff.periods:
        given["kind"] = TIME_OF_DAY
    else:
        given["kind"] = FIXED
    given = {name: each for name, each in given.items() if stored.get(name) is not False}
    if tariff.spot_source and tariff.spot_source not in SOURCES:
        given |= {"spot_source": OTHER_SOURCE, "spot_url": tariff.spot_source}
    for at, period in enumerate(tariff.periods):
        start, _, end = (period.hours or "").replace("24:00", "00:00").partition("-")
        values = start, end, f"{period.cents_per_kwh:.10g}"
        given |= {f"periods.{at}.{name}": each for name, each in zip(PERIOD_FIELDS, values, strict=True)}
        given |= {f"periods.{at}.{name}": str(getattr(period, name) or "") for name in OPTIONAL_PERIOD_FIELDS}
    return {name: local_number(text) for name, text in given.items()}
