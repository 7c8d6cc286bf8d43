"""A simulated house whose devices are entities of Home Assistant, by MQTT.

It lives in the test's process. So, like a real inverter, it keeps a forced mode while Home Assistant is dead.
Its devices have no timeout of their own.
"""

import json
import threading

from paho.mqtt.client import Client
from paho.mqtt.enums import CallbackAPIVersion

from wattloom.ports import LOOPBACK

CAPACITY_WH, BATTERY_W, CAR_W_PER_A = 10_000, 5_000, 690
NORMAL, CHARGE, DISCHARGE = "Self-consumption", "Forced charge", "Forced discharge"

_POWER = {"unit_of_measurement": "W", "device_class": "power", "state_class": "measurement"}
_DEGREES = {"unit_of_measurement": "°C", "device_class": "temperature"}
SENSORS = {
    "sensor.grid_power": _POWER,
    "sensor.solar_power": {**_POWER, "unit_of_measurement": "kW"},
    "sensor.battery_power": _POWER,
    "sensor.battery_level": {"unit_of_measurement": "%", "device_class": "battery"},
    "sensor.charger_power": _POWER,
    "sensor.outdoor_temperature": _DEGREES,
    "binary_sensor.car_plugged_in": {"device_class": "plug"},
}
CONTROLS = {
    "select.battery_mode": ("mode", {"options": [NORMAL, CHARGE, DISCHARGE]}),
    "number.battery_set_point": ("set_point_w", {"unit_of_measurement": "W", "min": 0, "max": BATTERY_W}),
    "number.charger_current": ("current_a", {"unit_of_measurement": "A", "min": 6, "max": 16}),
    "switch.charger": ("charger", {}),
    "climate.living_room": (
        "target_c",
        {"modes": ["heat", "cool", "off"], "temp_step": 0.5, "precision": 0.1},
    ),
}
"""The attribute of the house that each entity sets, and its description."""


class House:
    """Battery (10 kWh, 5 kW), sun, meter, charger and thermostat. `set` is also what a person's hand does.

    Attributes
    ----------
    writes : each entity and value that Home Assistant has sent
    deaf : entities that ignore what they are sent
    stale : entities that show this value instead of the house's
    """

    def __init__(self, broker_port):
        self.writes, self.deaf, self.stale = [], set(), {}
        self._lock = threading.RLock()
        self._published = {}
        self._client = Client(CallbackAPIVersion.VERSION2)
        self.reset()
        self._client.on_connect, self._client.on_message = self._announce, self._obey
        self._client.reconnect_delay_set(1, 1)
        self._client.connect_async(LOOPBACK, broker_port)
        self._client.loop_start()

    def reset(self):
        """Return to a quiet evening with every device in its normal mode."""
        self.deaf.clear()
        self.stale.clear()
        self.writes.clear()
        self.set(
            load_w=400,
            sun_w=0,
            stored_wh=5_000,
            mode=NORMAL,
            set_point_w=0,
            is_online=True,
            car_is_full=False,
            thermostat="heat",
        )
        self.set(is_plugged_in=False, current_a=16, charger="ON", target_c=20.5, indoor_c=20.4, outdoor_c=5)

    def set(self, **values):
        with self._lock:
            vars(self).update(values)
            if hasattr(self, "outdoor_c"):
                self._publish()

    def step(self, seconds):
        """Let time pass for the battery."""
        with self._lock:
            stored_wh = self.stored_wh + self.battery_w * seconds / 3_600
            self.set(stored_wh=min(max(stored_wh, 0), CAPACITY_WH))

    @property
    def is_forced(self):
        return self.mode != NORMAL or (self.current_a, self.charger, self.target_c) != (16, "ON", 20.5)

    @property
    def car_w(self):
        return (
            CAR_W_PER_A
            * self.current_a
            * (self.is_plugged_in and self.charger == "ON" and not self.car_is_full)
        )

    @property
    def battery_w(self):
        spare_w = self.sun_w - self.load_w - self.car_w
        wanted_w = {NORMAL: spare_w, CHARGE: self.set_point_w, DISCHARGE: -self.set_point_w}[self.mode]
        return min(
            max(wanted_w, -BATTERY_W * (self.stored_wh > 0)), BATTERY_W * (self.stored_wh < CAPACITY_WH)
        )

    @property
    def grid_w(self):
        return self.load_w + self.car_w + self.battery_w - self.sun_w

    def close(self):
        self._client.disconnect()
        self._client.loop_stop()
        self._client.reinitialise()  # closes the sockets that paho leaves to the garbage collector

    def _publish(self):
        states = {
            "sensor.grid_power": self.grid_w,
            "sensor.solar_power": self.sun_w / 1_000,
            "sensor.battery_power": self.battery_w,
            "sensor.battery_level": round(100 * self.stored_wh / CAPACITY_WH, 2),
            "sensor.charger_power": self.car_w,
            "sensor.outdoor_temperature": self.outdoor_c,
            "binary_sensor.car_plugged_in": "ON" if self.is_plugged_in else "OFF",
            **{entity_id: getattr(self, name) for entity_id, (name, _) in CONTROLS.items()},
            "indoor": self.indoor_c,
            "heating": self.thermostat,
            "online": "online" if self.is_online else "offline",
            **self.stale,
        }
        for name, value in states.items():
            if self._published.get(name) != value:
                self._client.publish(f"house/{name}", str(value), retain=True)
        self._published = states

    def _announce(self, client, *_):
        client.subscribe("house/+/set")
        for entity_id, about in {**SENSORS, **{each: about for each, (_, about) in CONTROLS.items()}}.items():
            domain, name = entity_id.split(".")
            topics = {"state_topic": f"house/{entity_id}"}
            if entity_id in CONTROLS:
                topics |= {"command_topic": f"house/{entity_id}/set"}
            if domain == "climate":
                topics = {f"temperature_{kind}": topic for kind, topic in topics.items()}
                topics |= {"current_temperature_topic": "house/indoor", "mode_state_topic": "house/heating"}
                topics |= {"mode_command_topic": "house/thermostat/set"}
            if entity_id in CONTROLS:
                topics |= {"availability_topic": "house/online"}
            config = {"name": name.replace("_", " ").capitalize(), "unique_id": name, **topics, **about}
            client.publish(f"homeassistant/{domain}/house/{name}/config", json.dumps(config), retain=True)
        with self._lock:
            self._published = {}
            self._publish()

    def _obey(self, _client, _data, message):
        entity_id, text = message.topic.split("/")[1], message.payload.decode()
        value = float(text) if entity_id.startswith(("number", "climate")) else text
        self.writes.append((entity_id, value))
        if entity_id == "thermostat":
            self.set(thermostat=value)
        elif entity_id not in self.deaf:
            self.set(**{CONTROLS[entity_id][0]: value})
