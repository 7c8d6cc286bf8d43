"""Sentences about a home's energy and devices, in the user's language.

Templates see these functions under their names. New sentences go through `gettext`.
"""

from collections.abc import Sequence
from typing import Final

from babel.lists import format_list
from flask import Flask

from market.households.kinds import LOADS, NAMES
from market.portal import axes, charts, formats, real_prices
from market.portal.formats import clock, date_of, power, weekday
from market.portal.language import (
    as_sentence,
    gettext,
    lacks_sharing,
    lacks_vat,
    language,
    locale,
    reworded,
    translated,
    with_local_day,
)
from market.portal.today import pledges, price_hours
from market.portal.today.advice import advice
from market.portal.today.battery import LEAST_W, BatteryNow, Does
from market.portal.today.day_table import day_table, shown_loads, use_layers
from market.portal.today.device_words import WORDS_OF, battery_level, device_name
from market.portal.today.energy import sum_of_days
from market.portal.today.figures import PowerNow, TodayPage
from market.portal.today.why import LATE_SLOTS, action_because, next_action

SILENT_S: Final = 2 * 3600
"""Time without readings after which a hosted home's last figures are no longer shown, s."""


def speak(app: Flask) -> None:
    """Register the formatting, chart and translation functions as the application's template globals."""
    sentences = (
        advice,
        battery_does,
        battery_level,
        action_because,
        next_action,
        device_name,
        flow_sentence,
        silence,
        day_table,
        use_layers,
        shown_loads,
        sum_of_days,
        lacks_sharing,
        lacks_vat,
    )
    words = (*formats.WORDS, *real_prices.WORDS, *pledges.WORDS, *price_hours.WORDS, *sentences)
    app.jinja_env.globals.update({word.__name__: word for word in words})
    app.jinja_env.globals.update(DEVICE_NAMES=NAMES)
    app.jinja_env.globals.update(axes=axes, charts=charts, language=language, locale=locale, _=gettext)
    app.jinja_env.filters.update(translated=translated, as_sentence=as_sentence, reworded=reworded)
    app.jinja_env.filters.update(unbroken_numbers=formats.unbroken_numbers)
    app.jinja_env.finalize = with_local_day
    # Jinja wraps the globals in a ChainMap, which is slow to search and copy at each import of macros.
    shared = app.jinja_env.globals
    app.jinja_env.make_globals = lambda d: {**shared, **d} if d else shared  # type: ignore[method-assign]


def silence(figures: TodayPage) -> str:
    """Return a warning if a home's readings have stopped or are late; else an empty string."""
    if figures.heard_s is None:
        return ""
    if figures.now is not None:
        is_late = figures.at_s - figures.heard_s >= LATE_SLOTS * figures.curve.slot_s
        return gettext("These figures are from %(time)s.", time=clock(figures.heard_s)) if is_late else ""
    return gettext(
        "Nothing has come from your home since %(day)s, %(time)s. Check its internet connection.",
        day=weekday(date_of(figures.heard_s)),
        time=clock(figures.heard_s),
    )


def flow_sentence(now: PowerNow) -> str:
    """Say in words what the picture of the energy's flow shows."""
    ways = (
        (now.sun_w or 0, gettext("%(power)s from the sun"), ""),
        (-(now.charge_w or 0), gettext("%(power)s from the battery"), gettext("%(power)s into the battery")),
        (now.neighbours_w, gettext("%(power)s from neighbours"), gettext("%(power)s to neighbours")),
        (now.grid_w, gettext("%(power)s from the grid"), gettext("%(power)s to the grid")),
    )
    come = [words % {"power": power(watts)} for watts, words, _ in ways if watts >= LEAST_W]
    go = [words % {"power": power(watts)} for watts, _, words in ways if watts <= -LEAST_W]
    if now.rest_w is None:
        sentences = [gettext("What your home uses is unknown, because a sensor has no reading.")]
    else:
        sentences = [gettext("Your home uses %(power)s.", power=power(now.rest_w))]
    parts = [(getattr(now, kind.power_field) or 0, WORDS_OF[kind.name]().needs) for kind in LOADS]
    if steered := [words % {"power": power(watts)} for watts, words in parts if watts >= LEAST_W]:
        sentences.append(gettext("On top of that, it needs %(ways)s.", ways=_all_of(steered)))
    if come:
        sentences.append(gettext("It gets %(ways)s.", ways=_all_of(come)))
    if go:
        sentences.append(gettext("What it doesn't need goes on: %(ways)s.", ways=_all_of(go)))
    return " ".join(sentences)


def _all_of(words: Sequence[str]) -> str:
    return str(format_list(words, locale=locale()))


def battery_does(battery: BatteryNow) -> str:
    """Say what the battery does now, and why."""
    sentences = {
        Does.KEEPS_SUN: gettext("It is keeping sun that you don't need right now."),
        Does.FILLS_CHEAPLY: gettext("It is charging, to have energy for later."),
        Does.POWERS_HOME: gettext("It is powering your home, so you buy less."),
        Does.SELLS: gettext("It is selling energy that you won't need."),
        Does.WAITS: gettext("It is waiting for a better time."),
        Does.IS_EMPTY: gettext("It is empty."),
        Does.UNKNOWN: gettext("What it does is unknown, because a sensor has no reading."),
    }
    return sentences[battery.does]
