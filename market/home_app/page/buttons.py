"""The form of the family's buttons, and the warnings before one costs more than the energy's price."""

from flask import request

from market.agents.control.override import Button, Override
from market.agents.private.trade import TradeStage
from market.home_app.page.figures import AgentDay
from market.home_app.page.status import PageBackend
from market.portal.form_fields import FormError, read_time
from market.portal.formats import clock, power
from market.portal.language import gettext
from market.portal.today.car import next_time_s
from market.portal.today.pledges import event_time
from market.portal.trading.desk_figures import desk_figures
from wattloom import DAY_S
from wattloom.errors import WattloomError


def read_override(source: PageBackend, figures: AgentDay) -> Override | None:
    """Parse the form; None ends the button in force. May raise `FormError`."""
    asked = request.form.get("button", "")
    if asked == "none":
        return None
    if asked not in ([*Button] if figures.has_battery else [Button.PAUSE]):
        raise FormError(gettext("Choose whether the battery charges or holds, or the agent pauses."))
    until = read_time("until")
    until_s = next_time_s(source.calendar, figures.at_s, until, at_weekends=until)
    return Override(button=Button(asked), from_s=figures.at_s, until_s=min(until_s, figures.at_s + DAY_S))


def warnings_of(source: PageBackend, figures: AgentDay, override: Override) -> list[str]:
    """Return a sentence for each promise and trade that the button may break, and for a charge on peaks."""
    found = [
        gettext(
            "Your home has promised the grid operator %(power)s on %(time)s. "
            "It may lose the reward and pay a penalty.",
            power=power(each.power_w),
            time=event_time(each.event),
        )
        for each in figures.why.pledges
        if each.power_w and override.overlaps(each.event.start_s, each.event.end_s)
    ]
    if not found and override.button is Button.PAUSE and any(each.hold_wh for each in figures.why.pledges):
        found.append(gettext("Your battery may use up the energy that it holds back for the grid operator."))
    days = {source.calendar.day(each).toordinal() for each in (override.from_s, override.until_s - 1)}
    if any(each.per_kw_month and each.covers(day) for each in source.tariff().peak for day in days):
        found.append(
            gettext(
                "Your tariff charges for the highest power of the month. "
                "This may raise it, and so the whole month's bill."
            )
        )
    try:
        starts_s = [
            max(each, override.from_s)
            for each in source.traded_slots()
            if override.overlaps(each, each + source.calendar.slot_s)
        ]
        if source.private is not None:
            starts_s += [
                each.from_s
                for each in desk_figures(source.private()).trades
                if each.stage in (TradeStage.AGREED, TradeStage.HELD)
                and override.overlaps(each.from_s, each.until_s)
            ]
    except (WattloomError, TimeoutError):
        return [*found, gettext("Your agent cannot look up your trades now, so it may break one.")]
    if starts_s:
        sentence = gettext(
            "Your home has traded energy from %(time)s on. "
            "If it does not keep the trade, that may cost you money."
        )
        found.append(sentence % {"time": clock(min(starts_s))})
    return found
