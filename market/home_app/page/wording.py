"""Sentences of the page at home; their German is in the portal's catalogue."""

from typing import Final, NamedTuple

from market.agents.control.override import Button
from market.agents.ports import Telemetry
from market.home_app.alone.saving import OwnSavings
from market.home_app.page.figures import AgentDay
from market.home_app.page.status import AgentStatus
from market.households.kinds import BATTERY, DeviceName
from market.portal.formats import power
from market.portal.language import gettext
from market.portal.today.battery import LEAST_W
from market.portal.today.device_words import WORDS_OF, device_name
from market.units import NANO


class DeviceRow(NamedTuple):
    """A row of the device table: the device's reported state and its set point, both in words."""

    device: DeviceName
    state: str
    set_point: str


def device_rows(figures: AgentDay) -> list[DeviceRow]:
    """Return a row for each device of the home that reports."""
    seen, points = figures.agent.telemetry, figures.agent.set_points
    if seen is None:
        return []
    rows = []
    for kind in ([BATTERY] if figures.battery else []) + list(figures.curve.by_load):
        words = WORDS_OF[kind.name]()
        value = getattr(points, kind.set_point_field, None)
        set_point = "" if value is None else words.set_point(value)
        rows.append(DeviceRow(kind.name, words.state(seen, figures.battery), set_point))
    return [row._replace(set_point=_set_point_sentence(row, figures, seen)) for row in rows]


def _set_point_sentence(row: DeviceRow, figures: AgentDay, seen: Telemetry) -> str:
    if row.device in seen.in_other_mode:
        return gettext("It is switched off, or in a mode that your agent does not steer.")
    if row.device in seen.by_hand:
        return gettext("Somebody has set it by hand, so your agent leaves it alone.")
    if row.device in figures.agent.read_only:
        return gettext("Its settings let your agent read it, but not steer it.")
    if row.device in figures.agent.unsteered and figures.agent.faults:
        return gettext("Your agent does not steer it now. The reason is at the top of this page.")
    if not row.set_point:
        return gettext("It runs in its normal mode.")
    if figures.agent.dry_run:
        return gettext("It would be set to %(what)s.", what=row.set_point)
    sentence = gettext("It is set to %(what)s.", what=row.set_point)
    measured_w = figures.agent.measured_w
    return f"{sentence} {_instead(measured_w[row.device])}" if row.device in measured_w else sentence


def _instead(watts: float) -> str:
    if abs(watts) < LEAST_W:
        return gettext("But no power flows.")
    if watts > 0:
        return gettext("But it charges with %(power)s.", power=power(round(watts)))
    return gettext("But it discharges with %(power)s.", power=power(round(-watts)))


def car_hint_of(figures: AgentDay) -> str:
    """Explain why a charging request for the car would have no effect now; empty if it would work."""
    seen = figures.agent.telemetry
    if figures.agent.dry_run:
        return gettext("In a dry run, a wish changes the plan alone.")
    if seen is None:
        return gettext("Your agent has no reading of the charger now.")
    if figures.agent.override is not None and figures.agent.override.button is Button.PAUSE:
        return gettext("Your agent pauses, so the charger runs in its normal mode.")
    if "car" in seen.by_hand:
        return gettext("Somebody has set it by hand, so your agent leaves it alone.")
    return gettext("It is not plugged in.") if seen.car_is_plugged_in is False else ""


def device_names(devices: list[DeviceName]) -> str:
    """Return devices as a list in a sentence."""
    return ", ".join(map(device_name, devices))


def no_session(status: AgentStatus) -> str:
    """Explain why the home is not part of today's joint plan."""
    if status.dry_run:
        return gettext("In a dry run, your home takes no part in the joint plan.")
    if not status.has_link:
        return gettext("Without devices, your home has nothing to plan with its neighbours.")
    return gettext(
        "Your home is in no joint plan for today. Homes plan together once a day, for the next day."
    )


def saving_sentence(savings: OwnSavings) -> str:
    """Compare the last day with the self-consumption mode in one sentence, even if nothing was saved."""
    day = savings.days[-1]
    cents = round(100 * day.saved_nano / NANO)
    if cents and savings.is_gain_taken_back:
        return gettext("A new peak of the month takes back what an earlier day had gained, or a part of it.")
    if not day.is_steered:
        return gettext("Your agent steered no battery that day, so no saving is counted.")
    if cents > 0:
        return gettext("You paid about that much less than with your inverter's self-consumption mode.")
    if cents < 0:
        return gettext("That is a loss: your inverter's self-consumption mode would have been cheaper.")
    return gettext("Your inverter's self-consumption mode would have cost the same.")


def remedy(code: int) -> str:
    """Return the remedy for an HTTP error status; empty if there is none."""
    sentences = {
        401: gettext("Sign in with the access code. Programs send it as a bearer token."),
        403: gettext("This form came from another site. Nothing was changed."),
        421: gettext(
            "The page is not served under this name. "
            "Add the name to “names” in the table [page] of home.toml."
        ),
        500: gettext("Try again in a minute. If this stays, read the agent's log."),
    }
    return sentences.get(code, "")


WORDS: Final = {
    each.__name__: each for each in (device_rows, device_names, car_hint_of, no_session, saving_sentence)
}
"""The functions that templates may call."""
