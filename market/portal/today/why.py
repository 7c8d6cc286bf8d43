"""Explain the next actions of a home's devices, each with a sentence that gives its reason."""

import math
from typing import Final

import msgspec
from msgspec.structs import replace

from market.agents.grid.promises import AgentPromise
from market.agents.plan.reasons import Action, ActionReason
from market.agents.store import Plan
from market.households.household import Household
from market.households.kinds import LOADS, DeviceName
from market.portal.formats import clock, date_of, degrees, short_price
from market.portal.language import gettext
from market.portal.real_prices import with_vat
from market.portal.today.battery import LEAST_W
from market.portal.today.device_words import WORDS_OF, cools_because
from wattloom.messages import Message, message_of

LATE_SLOTS: Final = 3
"""An agent counts as offline after this many slots without a plan."""


class Why(msgspec.Struct, frozen=True, kw_only=True):
    """The agent's last plan.

    Fields
    ------
    offline_since_s : when it was made, if a newer one is overdue
    low_c : the low end of the comfort band
    preferred_c : of heated rooms; None if the family saves by a lower temperature
    unplanned : devices that it leaves out, because they are new or cannot be steered now
    at_once_until_s : until when the car charges at any price, because its people wish it
    faults : sentences that say why it is only a safe plan
    messages : `faults` with their values apart, for translation
    is_car_away : whether the charger has reported that no car is plugged in
    pledges : the home's parts in the grid operator's events that are not over
    """

    actions: list[Action]
    has_devices: bool
    offline_since_s: int | None
    low_c: float | None
    unplanned: list[DeviceName]
    at_once_until_s: int | None
    faults: list[str]
    pledges: list[AgentPromise] = []
    preferred_c: float | None = None
    is_car_away: bool = False
    messages: list[Message] = []


def why_of(household: Household, plan: Plan | None, *, at_s: int, slot_s: int, is_heard: bool) -> Why:
    """Return the remaining part of a plan; `is_heard` says whether devices have reported recently."""
    plan = plan or Plan(from_s=at_s, net_wh=[], stored_wh=[])
    unplanned: list[DeviceName] = []
    if household.battery and not is_heard:
        unplanned.append("battery")
    unplanned += [each.name for each in LOADS if each.is_in(household) and not getattr(plan, each.plan_field)]
    actions = [each for each in plan.actions if each.until_s > at_s and getattr(household, each.device)]
    wish = household.car_wish if household.car_wish and household.car_wish.holds(at_s) else None
    if wish is not None:  # the car may stay longer, but its deadline is the wish's
        actions = [
            replace(each, leaves_s=wish.until_s) if each.leaves_s and each.from_s < wish.until_s else each
            for each in actions
        ]
    is_offline = at_s - plan.from_s >= LATE_SLOTS * slot_s
    is_car_away = bool(plan.is_car_away) and is_heard and not is_offline
    return Why(
        actions=actions,
        has_devices=household.is_flexible,
        offline_since_s=plan.from_s if is_offline else None,
        low_c=household.heat_pump.low_c if household.heat_pump else None,
        preferred_c=household.heat_pump.kept_c if household.heat_pump else None,
        unplanned=unplanned,
        at_once_until_s=wish.until_s if wish and wish.at_once and not is_car_away else None,
        is_car_away=is_car_away,
        faults=[each.sentence for each in plan.faults],
        messages=[message_of(each.text) for each in plan.faults],
        pledges=[each for each in plan.pledges if each.event.end_s > at_s],
    )


def next_action(action: Action, at_s: int, power_w: int | None = None) -> str:
    """Say in a few words what a device does, and from or until when. `power_w` is its measured power."""
    # A plan spreads a charge over all hours of one price, but the control waits until the last of them.
    if (
        action.from_s <= at_s
        and power_w is not None
        and power_w * math.copysign(1, action.energy_wh) < LEAST_W
    ):
        if action.energy_wh > 0:
            return gettext("Plans to charge by %(time)s", time=clock(action.until_s))
        return gettext("Plans to discharge by %(time)s", time=clock(action.until_s))
    if action.device == "heat_pump":
        verb = gettext("Cools") if action.is_cooling else gettext("Heats")
    else:
        verb = gettext("Charges") if action.energy_wh > 0 else gettext("Discharges")
    if action.from_s <= at_s:
        return gettext("%(does)s until %(time)s", does=verb, time=clock(action.until_s))
    if date_of(action.from_s) > date_of(at_s):
        return gettext("%(does)s tomorrow from %(time)s", does=verb, time=clock(action.from_s))
    return gettext("%(does)s from %(time)s", does=verb, time=clock(action.from_s))


def action_because(action: Action, why: Why) -> str:
    """Describe what a device will do, and why."""
    if action.device == "car" and action.from_s < (why.at_once_until_s or 0):
        return gettext("Begins at once, because you asked for it.")
    is_heating = action.device == "heat_pump" and not action.is_cooling
    if is_heating and action.reason is ActionReason.COMFORT and why.preferred_c:
        return gettext("Heats to keep your rooms near %(degrees)s.", degrees=degrees(why.preferred_c))
    sentences = cools_because() if action.is_cooling else WORDS_OF[action.device]().draws_because
    if action.energy_wh < 0:
        sentences = {
            ActionReason.GRID: gettext("Delivers what your home has promised the grid operator."),
            ActionReason.NEIGHBOURS: gettext(
                "Mostly delivers energy to neighbours, who are expected to need it."
            ),
            ActionReason.PRICE: gettext("Powers your home while a kWh would cost you %(price)s."),
        }
    values = {
        "price": short_price(with_vat(action.nano_per_wh, buys=True)),
        "time": clock(action.leaves_s),
        "low": degrees(why.low_c or 0),
    }
    return sentences[action.reason] % values
