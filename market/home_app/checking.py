"""The check of a home's devices while its agent does not run."""

import threading
from collections.abc import Callable
from contextlib import closing
from typing import Final

from identity import files
from market.devices.check import check_devices
from market.devices.check_report import CheckReport
from market.devices.mqtt import MqttDevices
from market.devices.opening import open_devices
from market.home_app.folder import HomeFolder
from market.home_app.settings import HomeError

REPORT_FILE: Final = "check-report.json"


def check_home(
    folder: HomeFolder,
    *,
    tell: Callable[[CheckReport], None] = lambda _: None,
    stop: threading.Event | None = None,
) -> CheckReport:
    """Check the devices, and write the report without private data. The caller holds the folder's lock."""
    settings = folder.settings()
    facts = folder.facts_for(settings)
    home = folder.household(facts.member, settings.model)
    if settings.devices is None or not home.is_flexible:
        remedy = f"link some with `wattloom home init {folder.path} --home-assistant URL`"
        raise HomeError(f"{folder.path}: has no devices to check; {remedy}")
    with closing(
        open_devices(settings.devices, home, folder=folder.path, zone=facts.calendar.zone)
    ) as devices:
        if isinstance(devices.link, MqttDevices):  # it cannot ask for readings
            devices.link.wait_for_values(home, stop or threading.Event())
        report = check_devices(devices, tell=tell, stop=stop)
    files.replace(folder.path / REPORT_FILE, report.shareable().encode(), mode=files.PUBLIC)
    return report
