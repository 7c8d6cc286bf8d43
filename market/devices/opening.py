"""Open the devices that a home's settings name: the link, the guard around it, and the home's sensors."""

from __future__ import annotations

from collections.abc import Iterable
from contextlib import closing
from datetime import tzinfo
from importlib.metadata import entry_points
from pathlib import Path
from typing import TYPE_CHECKING, Final

from market.agents.ports import DeviceError, Devices
from market.devices.broker import Broker
from market.devices.evcc_link import Evcc, EvccDevices
from market.devices.guard import Guard, describe_unexpected
from market.devices.home_assistant.api import HomeAssistant
from market.devices.home_assistant.link import HomeAssistantDevices
from market.devices.mqtt import MqttDevices
from market.devices.record import DeviceRecord
from market.devices.sensors import Figures, show_sensors
from market.devices.settings import EVCC, HOME_ASSISTANT, MQTT, DevicesSettings, HomeAssistantSettings
from market.devices.solar_sensor import SolarSensor
from market.devices.statistics import SettledSlot, record_statistics

if TYPE_CHECKING:
    from market.households.household import Household

GROUP: Final = "wattloom.devices"
"""A plug-in's entry point takes `options`, `household` and `folder`, and returns `Devices`."""


class HomeDevices(Guard):
    """The guarded devices of one home, with its sensors and statistics.

    Opening raises `DeviceError` for a wrong file or setting. A server that is away only makes `read` fail,
    until it is back. Files of the settings are relative to `folder`; the other parameters are `Guard`'s.
    """

    def __init__(
        self,
        settings: DevicesSettings,
        household: Household,
        *,
        folder: Path,
        zone: tzinfo,
        dry_run: bool = False,
        car_wh: float = 0.0,
        pace: float = 1.0,
    ) -> None:
        self._settings = settings
        self._folder = folder
        self.household = household
        link: Devices | None = None
        record = DeviceRecord(folder)
        sun = SolarSensor(settings.has_sun, record)
        if settings.link == HOME_ASSISTANT and (named := settings.home_assistant) is not None:
            link = HomeAssistantDevices(
                connect(named, folder), named, lambda: self.household, folder=folder, pace=pace
            )
        elif settings.link == EVCC and settings.evcc is not None:
            api = Evcc(settings.evcc, folder)
            link = EvccDevices(api, lambda: self.household, pace=pace, record=record, sun=sun)
        elif settings.link != MQTT:
            link = _plug_in(settings, household, folder)
        self._broker = None
        if settings.mqtt is not None:
            self._broker = Broker(settings.mqtt, folder, home=household.home)
            link = link or MqttDevices(self._broker, household.home, pace=pace, sun=sun)
        assert link is not None, "see `DevicesSettings`"  # noqa: S101 - for the type checker
        super().__init__(
            link,
            household,
            zone=zone,
            timeout_s=settings.timeout_s,
            dry_run=dry_run,
            car_wh=car_wh,
            pace=pace,
            record=record,
        )

    def show(self, figures: Figures) -> None:
        """Publish prices, rebate and set points as MQTT sensors, if the settings name a broker."""
        if self._broker is not None:
            show_sensors(self._broker, self.household.home, figures, self.status)

    def record(self, slots: Iterable[SettledSlot], *, slot_s: int, currency: str) -> int:
        """Store settled slots in Home Assistant's statistics, and return how many hours have changed.

        It has a connection of its own, so it may run beside the ticks. A dry run stores nothing.
        """
        if self._settings.home_assistant is None or self.status.dry_run:
            return 0
        with closing(connect(self._settings.home_assistant, self._folder)) as api:
            return record_statistics(api, slots, slot_s=slot_s, currency=currency)

    def close(self) -> None:
        """Release the devices, and end all connections."""
        try:
            super().close()
        finally:
            if self._broker is not None:
                self._broker.close()


open_devices = HomeDevices


def connect(settings: HomeAssistantSettings, folder: Path) -> HomeAssistant:
    """Return a client of the Home Assistant that the settings name."""
    return HomeAssistant(
        settings.url, folder / settings.token_file, folder / settings.ca if settings.ca else None
    )


def _plug_in(settings: DevicesSettings, household: Household, folder: Path) -> Devices:
    installed = entry_points(group=GROUP)
    if settings.link not in installed.names:
        known = ", ".join([HOME_ASSISTANT, MQTT, EVCC, *sorted(installed.names)])
        raise DeviceError(
            "the link %(link)s is unknown; install its plug-in, or write one of %(known)s",
            link=repr(settings.link),
            known=known,
        )
    try:
        link: Devices = installed[settings.link].load()(
            options=dict(settings.options), household=household, folder=folder
        )
    except DeviceError:
        raise
    except Exception as error:  # noqa: BLE001 - another's code
        raise DeviceError(describe_unexpected(error)) from None
    return link
