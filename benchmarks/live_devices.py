"""The devices of `benchmarks.live_town`, which publish telemetry over MQTT and follow their set points."""

import random
import time
from array import array
from collections.abc import Sequence
from typing import Any, Final

import msgspec
from paho.mqtt.client import Client, MQTTMessage
from paho.mqtt.enums import CallbackAPIVersion

from market.households.devices import HeatPump, HomeCar
from market.households.household import HomeBattery, Household
from market.simulation.sample_homes.synthetic import LOAD_KWH, SUN_KWH
from wattloom.ports import LOOPBACK

PUBLISH_EVERY_S: Final = 10
OUTDOOR_C: Final = 9.0


class House:
    """One home's devices. The load jumps, clouds pass, the car comes home, and sensors round their values.

    Attributes
    ----------
    expired : number of times that set points ran out before the service renewed or released them
    sent_s : the time of each telemetry message
    """

    def __init__(self, home: Household, midnight_s: int) -> None:
        self.home = home
        self.expired = 0
        self.sent_s = array("d")
        self._midnight_s = midnight_s
        self._chance = random.Random(home.home)  # noqa: S311 - a simulation
        self._set_points: dict[str, float] = {}
        self._until_s = 0.0
        self._load_factor = 1.0
        self._panels_kw = self._chance.uniform(4, 9)
        self._level_share = self._chance.uniform(0.3, 0.9)
        self._car_late_h = self._chance.uniform(-0.5, 0.5)
        self._car_wh = 0.0
        self._indoor_c = self._chance.uniform(20.3, 21.3)

    def receive(self, message: dict[str, Any], now_s: float) -> None:
        """Put the set points of a message in force."""
        self._expire(now_s)
        self._until_s = now_s + message.pop("valid_s")
        self._set_points = {name: value for name, value in message.items() if value is not None}

    def telemetry(self, now_s: float) -> dict[str, Any]:
        """Advance the devices by one interval, and return their message."""
        self._expire(now_s)
        self.sent_s.append(now_s)
        hour = (now_s - self._midnight_s) / 3_600
        if self._chance.random() < 0.1:  # somebody switches an appliance
            self._load_factor = self._chance.lognormvariate(-0.18, 0.6)
        draw_w = 1_000 * LOAD_KWH.item(int(hour) % 24) * self._load_factor * self._chance.uniform(0.85, 1.15)
        message: dict[str, Any] = {"at_s": now_s}
        if self.home.car is not None:
            message |= self._run_car(self.home.car, hour)
            draw_w += message["car_w"]
        if self.home.heat_pump is not None:
            message |= self._run_heat_pump(self.home.heat_pump)
            draw_w += message["heat_pump_w"]
        if self.home.battery is not None:
            clear_sky_w = 1_000 * self._panels_kw * SUN_KWH.item(int(hour) % 24)
            message["sun_w"] = round(clear_sky_w * self._chance.uniform(0.7, 1.1))
            draw_w -= message["sun_w"]
            message |= self._run_battery(self.home.battery, draw_w)
            draw_w += message["battery_w"]
        message["grid_w"] = round(draw_w + self._chance.uniform(-20, 20))
        return message

    def _expire(self, now_s: float) -> None:
        if self._set_points and now_s > self._until_s:
            self.expired += 1
            self._set_points = {}

    def _run_battery(self, battery: HomeBattery, draw_w: float) -> dict[str, Any]:
        rated_w = 1_000 * battery.power_kw
        capacity_wh = 1_000 * battery.capacity_kwh
        filling_w = capacity_wh * 3_600 / PUBLISH_EVERY_S
        power_w = self._set_points.get("battery_w", -draw_w)
        power_w = min(power_w, rated_w, (1 - self._level_share) * filling_w)
        power_w = max(power_w, -rated_w, -self._level_share * filling_w)
        self._level_share += power_w / filling_w
        return {
            "battery_w": round(power_w),
            "stored_wh": round(self._level_share, 2) * capacity_wh,
            "battery_set_w": self._set_points.get("battery_w"),
        }

    def _run_car(self, car: HomeCar, hour: float) -> dict[str, Any]:
        is_home = hour >= car.returns.hour + self._car_late_h
        power_w = self._set_points.get("car_w", 1_000 * car.power_kw)
        if not is_home or power_w < car.least_w or self._car_wh >= 1_000 * car.need_kwh:
            power_w = 0.0
        power_w *= self._chance.uniform(0.96, 1.0)
        self._car_wh += power_w * PUBLISH_EVERY_S / 3_600
        return {
            "car_w": round(power_w),
            "car_is_plugged_in": is_home,
            "car_set_w": self._set_points.get("car_w"),
        }

    def _run_heat_pump(self, pump: HeatPump) -> dict[str, Any]:
        target_c = self._set_points.get("heat_pump_c", pump.middle_c)
        holding_share = 0.3  # of its rating, at which the rooms keep their temperature
        share = min(max(holding_share + target_c - self._indoor_c, 0.0), 1.0)
        warming_k_per_h = 1.5 * (share - holding_share)
        self._indoor_c += warming_k_per_h * PUBLISH_EVERY_S / 3_600
        return {
            "heat_pump_w": round(1_000 * pump.power_kw * share),
            "indoor_c": round(self._indoor_c, 1),
            "outdoor_c": OUTDOOR_C,
            "heat_pump_set_c": self._set_points.get("heat_pump_c"),
        }


class Bridge:
    """Connects all houses to the broker, and spreads their messages evenly over `PUBLISH_EVERY_S`.

    Attributes
    ----------
    longest_lag_s : how far the bridge fell behind its schedule; after seconds, the machine was overloaded
    """

    def __init__(self, houses: Sequence[House], port: int) -> None:
        self.houses = houses
        self.sent = 0
        self.received = 0
        self.longest_lag_s = 0.0
        self._by_topic = {f"wattloom/{each.home.home}/set": each for each in houses}
        self._due_s = time.time()
        self._client = Client(CallbackAPIVersion.VERSION2)
        self._client.on_message = self._on_message
        self._client.connect(LOOPBACK, port)
        self._client.subscribe("wattloom/+/set")

    @property
    def expired(self) -> int:
        """The number of set points that have expired in all houses."""
        return sum(each.expired for each in self.houses)

    def run_for(self, seconds: float) -> None:
        """Publish and receive for some time."""
        until_s = time.time() + seconds
        while (now_s := time.time()) < until_s:
            self.longest_lag_s = max(self.longest_lag_s, now_s - self._due_s)
            while self._due_s <= now_s:
                house = self.houses[self.sent % len(self.houses)]
                payload = msgspec.json.encode(house.telemetry(time.time()))
                self._client.publish(f"wattloom/{house.home.home}/telemetry", payload)
                self.sent += 1
                self._due_s += PUBLISH_EVERY_S / len(self.houses)
            if self._client.loop(timeout=0.02):
                raise ConnectionError("the broker has closed the devices' connection")

    def close(self) -> None:
        """Disconnect from the broker."""
        self._client.disconnect()
        self._client.reinitialise()  # closes the sockets that paho leaves to the garbage collector

    def _on_message(self, _client: Client, _data: object, message: MQTTMessage) -> None:
        self.received += 1
        self._by_topic[message.topic].receive(msgspec.json.decode(message.payload), time.time())
