"""The card that says what an agent has learned of the house, in the portal and on the page at home."""

from typing import Final

import msgspec
import numpy as np
from flask import request

from market.agents.kinds.heat_pump import assumed_house
from market.agents.store import Store
from market.households.consent import Purpose
from market.households.devices import HEAT_PER_KWH
from market.households.house import FEWEST_HOURS, HouseFit, HouseModel
from market.households.household import Household
from market.portal.form_fields import FormError
from market.portal.language import gettext

INDOOR_C: Final = 20.0
HOURS: Final = 3
"""The card states the mean change in these hours, for which the model was fitted and tested."""


class HouseCard(msgspec.Struct, frozen=True, kw_only=True):
    """The house that the agent plans with, as changes of the room temperature from 20 °C.

    Fields
    ------
    fit : None while learning is off, and until the agent's next plan
    loss_k_per_h : at 0 °C outside, without any heat
    pump_k_per_h, sun_k_per_h : what the heat pump at full power and full sunshine add to that
    preferred_c : around which heat is moved in time; None if the family saves by a lower temperature
    """

    is_learning: bool
    fit: HouseFit | None
    fewest_hours: int = FEWEST_HOURS
    loss_k_per_h: float
    pump_k_per_h: float
    sun_k_per_h: float
    preferred_c: float | None = None


def house_card(household: Household, store: Store) -> HouseCard | None:
    """Return the card's figures; None unless the agent may steer a heat pump."""
    if (pump := household.heat_pump) is None or not household.allows(Purpose.DEVICES):
        return None
    plan = store.plans(household.home).get(household.home) if household.has_house_to_learn else None
    fit = None if plan is None else plan.house
    model = (fit.model if fit else None) or assumed_house(pump)
    return HouseCard(
        is_learning=household.has_house_to_learn,
        fit=fit,
        loss_k_per_h=-_change_k_per_h(model, outdoor_c=0.0),
        pump_k_per_h=_change_k_per_h(model, heat_kw=HEAT_PER_KWH * pump.power_kw),
        sun_k_per_h=_change_k_per_h(model, heat_kw=model.sun_gain_kw),
        preferred_c=pump.kept_c,
    )


def _change_k_per_h(model: HouseModel, *, outdoor_c: float = INDOOR_C, heat_kw: float = 0.0) -> float:
    steady = np.ones((1, 4 * HOURS))
    room_c = model.predicted_c(np.array([[INDOOR_C]]), outdoor_c * steady, heat_kw * steady, slot_h=0.25)
    return round(float(room_c[0, -1] - INDOOR_C) / HOURS, 2)


def read_learning() -> bool:
    """Return whether the card's form turns learning on; raise `FormError` if it says neither."""
    if (answer := request.form.get("learn")) not in {"yes", "no"}:
        raise FormError(gettext("Choose whether your agent learns your house."))
    return answer == "yes"
