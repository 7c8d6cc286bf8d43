"""Show the add-on's state, plan and saving as entities of Home Assistant, and notify the family of faults."""

import math
import time
from datetime import UTC, datetime
from functools import partial
from pathlib import Path
from typing import Any, Final

from babel.dates import format_date

from market.agents.control.override import Button
from market.agents.plan.reasons import Action
from market.agents.wording import as_english
from market.devices.home_assistant.api import HomeAssistant
from market.home_app.page.figures import AgentDay, agent_day
from market.home_app.page.status import PageBackend
from market.home_app.status import SILENT_S
from market.households.kinds import KIND_OF
from market.portal.language import PORTAL
from market.translation import LOCALES, later, translate
from market.units import NANO, WH_PER_KWH
from wattloom.messages import Message, Text, joined, message_of

STATE, PROBLEM = "sensor.wattloom_state", "binary_sensor.wattloom_problem"
PLAN, SAVING = "sensor.wattloom_plan", "sensor.wattloom_saving"

NOTIFICATION: Final = "wattloom_not_steering"
TITLE: Final = later("Wattloom does not steer all of your devices")

BILL_NOTIFICATION: Final = "wattloom_bills"
BILL_TITLE: Final = later("Wattloom has found a problem with your bills")

NOTIFY_AFTER_S: Final = 300
"""How long a fault lasts before the family is notified, s. Most faults of a link end sooner."""

Entities = dict[str, tuple[str, dict[str, Any]]]
"""The state and the attributes of each entity, by its ID."""


class AddonSensors:
    """Publishes the entities when they change, and keeps one notification for as long as a fault lasts."""

    def __init__(self) -> None:
        self._sent: Entities = {}
        self._faulty_since_s: float | None = None
        self._notified: bool | None = None  # None: an earlier run may have left a notification
        self._notified_of_bills: Text = ""

    def publish(self, api: HomeAssistant, source: PageBackend | None, problem: Text = "") -> None:
        """Publish the state of a running agent, or else why none runs. May raise `WattloomError`."""
        home = None if source is None else source.store.household(source.home)
        figures = None if source is None or home is None else agent_day(source, home)
        reason = problem if figures is None else _why_not_steering(figures)
        entities = _entities(figures, "" if source is None else source.currency, reason)
        if self._sent and api.find(STATE) is None:  # a restart of Home Assistant also drops the notification
            self._sent = {}
            self._notified = None
            self._notified_of_bills = ""
        for entity_id, each in entities.items():
            if self._sent.get(entity_id) != each:
                api.put_state(entity_id, *each)
                self._sent[entity_id] = each
        self._notify(api, reason)
        if figures is not None:
            self._notify_of_bills(api, _bill_faults(figures))

    def publish_stop(self, api: HomeAssistant) -> None:
        """Publish that the add-on ends, and notify the family now, because it cannot do so later."""
        self._faulty_since_s, self._notified = -math.inf, False
        self.publish(api, None, Message("the add-on is stopped; start it on its page to let it steer again"))

    def _notify(self, api: HomeAssistant, reason: Text) -> None:
        if not reason:
            self._faulty_since_s = None
            if self._notified is not False:
                self._notified = False
                api.call("persistent_notification.dismiss", {"notification_id": NOTIFICATION})
            return
        if self._faulty_since_s is None:
            self._faulty_since_s = time.monotonic()
        if not self._notified and time.monotonic() - self._faulty_since_s >= NOTIFY_AFTER_S:
            _create_notification(api, NOTIFICATION, TITLE, reason)
            self._notified = True

    def _notify_of_bills(self, api: HomeAssistant, faults: Text) -> None:
        if faults == self._notified_of_bills:
            return
        if faults:
            _create_notification(api, BILL_NOTIFICATION, BILL_TITLE, faults)
        else:
            api.call("persistent_notification.dismiss", {"notification_id": BILL_NOTIFICATION})
        self._notified_of_bills = faults


def _create_notification(api: HomeAssistant, name: str, title: str, reason: Text) -> None:
    language = api.language()
    if language not in LOCALES:
        language = "en"
    title = translate(Path(__file__).parent, language, title)
    # Home Assistant shows a message as Markdown, and a reason may quote a device's own text.
    message = "\n".join(f"    {line}" for line in _in_language(language, message_of(reason)).splitlines())
    api.call("persistent_notification.create", {"notification_id": name, "title": title, "message": message})


def _in_language(language: str, message: Message) -> str:
    """Translate a message outside of a request, into the language of Home Assistant."""
    say_day = partial(format_date, locale=LOCALES[language])
    text = message.fill(
        translate(PORTAL, language, message.sentence), say_day, partial(_in_language, language)
    )
    return f"{text}; {translate(PORTAL, language, message.remedy.sentence)}" if message.remedy else text


def _bill_faults(figures: AgentDay | None) -> Text:
    checks = None if figures is None else figures.agent.checks
    return "" if checks is None else joined(checks.faults, "\n")


def _why_not_steering(figures: AgentDay) -> Text:
    """Return the agent's faults while they keep it from steering a device or starting an appliance."""
    status, seen = figures.agent, figures.agent.telemetry
    if not (status.has_link and figures.why.has_devices and figures.has_consent):
        return joined(status.appliance_faults, "\n")
    if seen is None or figures.at_s - seen.at_s > SILENT_S:
        return joined(status.faults, "\n") or Message("the agent has no new reading of your devices")
    return joined(status.faults if status.unsteered else status.appliance_faults, "\n")


def _entities(figures: AgentDay | None, currency: str, reason: Text) -> Entities:
    state = "stopped" if figures is None else _state(figures, reason)
    faults = as_english(figures.agent.faults) if figures else []
    reason = str(
        joined(filter(None, (reason, _bill_faults(figures))), "\n")
    )  # steering goes on, so not in `state`
    entities: Entities = {
        STATE: (state, {"friendly_name": "Wattloom state", "faults": faults}),
        PROBLEM: (
            "on" if reason else "off",
            {"friendly_name": "Wattloom problem", "device_class": "problem", "reason": reason},
        ),
        PLAN: ("unavailable", {"friendly_name": "Wattloom plan"}),
        SAVING: ("unavailable", {"friendly_name": "Wattloom saving"}),
    }
    if figures is not None:
        entities[PLAN], entities[SAVING] = _plan(figures), _saving(figures, currency)
    return entities


def _state(figures: AgentDay, reason: Text) -> str:
    status = figures.agent
    if reason:
        return "fault"
    if status.override is not None:
        return {Button.CHARGE: "charge_now", Button.HOLD: "hold", Button.PAUSE: "paused"}[
            status.override.button
        ]
    if status.is_learning:
        return "learning"
    return "normal_mode" if status.set_points is None else "steering"


def _plan(figures: AgentDay) -> tuple[str, dict[str, Any]]:
    """Return the next action as the state, and the rows of the page's chart as attributes."""
    ahead, actions = figures.ahead, figures.why.actions
    names = [_name(each) for each in actions]
    capacity_wh = figures.battery.capacity_wh if figures.battery else 0
    return next(iter(names), "none"), {
        "friendly_name": "Wattloom plan",
        "actions": [
            {
                "action": name,
                "start": _iso(each.from_s),
                "end": _iso(each.until_s),
                "energy_kwh": abs(each.energy_wh) / WH_PER_KWH,
                "reason": each.reason,
            }
            for name, each in zip(names, actions, strict=True)
        ],
        "start": _iso(ahead.start_s),
        "slot_minutes": ahead.slot_s // 60,
        "price_per_kwh": [nano * WH_PER_KWH / NANO for nano in ahead.price_nano_per_wh],
        "battery_percent": [round(100 * wh / capacity_wh) for wh in ahead.stored_wh if capacity_wh],
        "battery_from_grid_w": ahead.battery_from_grid_w,
    }


def _name(action: Action) -> str:
    if action.is_cooling:
        return f"{action.device}_cool"
    verb = "discharge" if action.energy_wh < 0 else KIND_OF[action.device].verb
    return f"{action.device}_{verb}"


def _saving(figures: AgentDay, currency: str) -> tuple[str, dict[str, Any]]:
    """Return the estimated saving of the last day that the page shows."""
    about: dict[str, Any] = {
        "friendly_name": "Wattloom saving",
        "device_class": "monetary",
        "unit_of_measurement": currency,
    }
    if figures.alone is not None and figures.alone.days:
        last = figures.alone.days[-1]
        return f"{last.saved_nano / NANO:.2f}", about | {
            "day": last.day,
            "last_30_days": round(figures.alone.total_nano / NANO, 2),
        }
    if (bill := figures.bill) is not None and bill.saved_nano is not None:
        return f"{(bill.saved_nano + bill.saved_vat_nano) / NANO:.2f}", about | {"day": bill.day}
    return "unknown", about


def _iso(at_s: int) -> str:
    return datetime.fromtimestamp(at_s, UTC).isoformat()
