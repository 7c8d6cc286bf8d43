"""The process of `wattloom home add-on`."""

import signal
import socket
import threading
from collections.abc import Callable
from contextlib import closing, suppress
from pathlib import Path
from typing import Final
from urllib.parse import urlsplit

from market.devices.home_assistant.api import HomeAssistant
from market.devices.remedies import advise_buttons
from market.devices.settings import url_mistake
from market.home_app.addon.home import AddonHome
from market.home_app.addon.sensors import AddonSensors
from market.home_app.folder import HomeFolder
from market.home_app.page.server import serving
from market.home_app.page.set_up.app import create_addon_page
from market.home_app.page.settings import PageSettings, is_address
from market.home_app.settings import HomeError
from wattloom.errors import WattloomError
from wattloom.logs import log

WATCH_S: Final = 20
"""Interval at which an agent that has ended is started again, s."""


def supervisor_address(url: str, given: str) -> str:
    """Return the Supervisor's IP address: `given`, or else the URL's host, which it puts in /etc/hosts."""
    try:
        address = given or socket.gethostbyname(urlsplit(url).hostname or "")
    except OSError:
        raise HomeError("--home-assistant: its host is unknown; check the URL") from None
    if not is_address(address):
        raise HomeError("--supervisor: is no IP address; write one, or leave the option out")
    return address


def _publish(home: AddonHome, publish: Callable[[HomeAssistant], None]) -> None:
    """Update the sensors, from the end of the first set-up on."""
    if home.folder.settings_file.exists():
        try:
            with suppress(WattloomError), home.api() as api:  # the page reports that Home Assistant is away
                publish(api)
        except Exception:  # a flaw in a sensor must not end the steering
            log.exception("the sensors have a flaw")


def run_addon(
    path: Path, url: str, token: str, *, listen: str, supervisor: str, tell: Callable[[str], None]
) -> None:
    """Serve the pages to the IP address `supervisor`, and keep the agent running, until SIGINT or SIGTERM."""
    if mistake := url_mistake(url):
        raise HomeError(f"--home-assistant: {mistake}")
    supervisor = supervisor_address(url, supervisor)
    try:
        page = PageSettings(listen=listen)
    except ValueError:
        raise HomeError("--page: is no IP address with a port; write it as 0.0.0.0:8099") from None
    advise_buttons()
    stop = threading.Event()
    for number in (signal.SIGINT, signal.SIGTERM):
        signal.signal(number, lambda *_: stop.set())
    folder = HomeFolder.create(path)
    with folder.lock():
        home = AddonHome(folder, url, token)
        sensors = AddonSensors()
        with serving(create_addon_page(home, supervisor), page), closing(home):  # devices are released first
            tell("the add-on runs; open Wattloom in the sidebar of Home Assistant")
            home.keep_running()
            while not stop.wait(WATCH_S):
                home.keep_running()
                _publish(home, lambda api: sensors.publish(api, home.source, home.problem))
        _publish(home, sensors.publish_stop)
