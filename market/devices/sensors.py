"""Publish the agent's figures by MQTT, with discovery messages that create sensors in Home Assistant."""

import re
from contextlib import suppress
from typing import Any, Final

import msgspec

from market.agents.ports import DeviceError, SetPoints
from market.devices.broker import Broker
from market.devices.guard import GuardStatus
from market.devices.links import SET_POINT_OF
from market.households.kinds import KINDS

EXPIRE_AFTER_S: Final = 1_800
STATE_LETTERS: Final = 255
"""The longest state that Home Assistant takes."""


class Figures(msgspec.Struct, frozen=True, kw_only=True):
    """The values that the agent publishes besides its set points; None if unknown.

    Fields
    ------
    price_per_kwh, feed_in_per_kwh : the prices of this slot
    rebate : the community rebate of this month
    bill_faults : what the agent has found wrong with the home's bills
    """

    price_per_kwh: float | None = None
    feed_in_per_kwh: float | None = None
    rebate: float | None = None
    currency: str = "EUR"
    bill_faults: tuple[str, ...] = ()


def show_sensors(broker: Broker, home: str, figures: Figures, status: GuardStatus) -> None:
    """Announce the sensors and publish their values; do nothing while the broker is unreachable."""
    # A discovery ID allows few characters. Each other one is escaped as its hex code between underscores.
    node = "wattloom_" + re.sub(r"[^a-zA-Z0-9-]", lambda found: f"_{ord(found[0]):x}_", home)
    state_topic = broker.topic(home, "state")
    discovery = {
        "device": {"identifiers": [node], "name": "Wattloom", "manufacturer": "Wattloom", "model": "Agent"},
        "origin": {"name": "Wattloom"},
        "state_topic": state_topic,
        "availability_topic": broker.online_topic,
        "components": {
            field: {
                "platform": "sensor",
                "unique_id": f"{node}_{field}",
                "value_template": f"{{{{ value_json.{field} }}}}",
                "expire_after": EXPIRE_AFTER_S,
                **about,
            }
            for field, about in _sensors(figures.currency).items()
        },
    }
    broker.retain(f"{broker.settings.discovery_prefix}/device/{node}/config", msgspec.json.encode(discovery))
    points = status.set_points or SetPoints(until_s=0)
    state = {
        **msgspec.structs.asdict(figures),
        **{field: getattr(points, field) for field in SET_POINT_OF.values()},
        "status": str(status)[:STATE_LETTERS],
        "problem": "; ".join([*map(str, status.notes), *figures.bill_faults])[:STATE_LETTERS] or "none",
    }
    del state["bill_faults"]
    with suppress(DeviceError):
        broker.publish(state_topic, msgspec.json.encode(state, enc_hook=float))


def _sensors(currency: str) -> dict[str, dict[str, Any]]:
    price = {"unit_of_measurement": f"{currency}/kWh", "state_class": "measurement"}
    by_unit = {
        "W": {"unit_of_measurement": "W", "device_class": "power", "state_class": "measurement"},
        "°C": {"unit_of_measurement": "°C", "device_class": "temperature"},
    }
    return {
        "price_per_kwh": {"name": "Price", **price},
        "feed_in_per_kwh": {"name": "Feed-in price", **price},
        "rebate": {"name": "Rebate", "unit_of_measurement": currency, "device_class": "monetary"},
        **{
            kind.set_point_field: {
                "name": f"{kind.label.capitalize()} set point",
                **by_unit[kind.set_point_unit],
            }
            for kind in KINDS
        },
        "status": {"name": "Status"},
        "problem": {"name": "Problem", "entity_category": "diagnostic"},
    }
