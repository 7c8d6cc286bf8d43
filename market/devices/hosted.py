"""Connect the devices of all hosted homes through MQTT topics, over one shared connection."""

from datetime import tzinfo
from pathlib import Path

from msgspec import UNSET

from market.devices.broker import Broker
from market.devices.guard import Guard
from market.devices.mqtt import MqttDevices
from market.devices.settings import BrokerSettings
from market.devices.solar_sensor import SolarSensor
from market.households.devices import DeviceState
from market.households.household import Household


class MqttHouses:
    """Connects hosted homes to their devices over one MQTT broker; file paths are relative to `folder`."""

    def __init__(self, settings: BrokerSettings, folder: Path, zone: tzinfo) -> None:
        self._broker = Broker(settings, folder)
        self._zone = zone

    def devices(self, home: Household, state: DeviceState, _at_s: int, /) -> Guard | None:
        """Return a home's devices behind a safety guard; None if the home has nothing to steer."""
        if not home.is_flexible and not any(each.started_by for each in home.appliances or ()):
            return None
        sun = SolarSensor(None if home.has_sun is UNSET else home.has_sun)
        link = MqttDevices(self._broker, home.home, sun=sun)
        return Guard(link, home, zone=self._zone, car_wh=state.car_wh)

    def check(self) -> None:
        """Raise `DeviceError` unless the broker is connected."""
        self._broker.check()

    def close(self) -> None:
        """End the connection, after the devices have been closed."""
        self._broker.close()
