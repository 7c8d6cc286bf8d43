"""The real mosquitto and Home Assistant around a simulated house, on loopback; both can be killed.

    with running_rig(folder) as rig:
        settings = rig.settings(home_folder)

tools/install_home_assistant.sh installs both. A server ends with the thread that has started it.
"""

import getpass
import json
import os
import shutil
import socket
import subprocess
import time
from contextlib import ExitStack, closing, contextmanager
from pathlib import Path
from typing import NamedTuple

import msgspec

from market.agents.ports import DeviceError
from market.devices.home_assistant.api import HomeAssistant
from market.devices.home_assistant.release import release_package
from market.devices.settings import DevicesSettings
from tests.market.devices import house
from tests.support.needs import missing
from wattloom.ports import LOOPBACK, free_ports
from wattloom.processes import cache_folder, tied_to_this_thread

TIMEOUT_S = 300
SERVICES = cache_folder() / "services"
LOCK = Path(__file__).parents[3] / "tools" / "home_assistant.lock"

CONFIGURATION = """\
homeassistant:
  time_zone: Europe/Berlin
  country: DE
  currency: EUR
  packages: !include_dir_named packages
api:
auth:
websocket_api:
energy:
history:
recorder: {commit_interval: 0, include: {domains: [sun], entity_globs: [sensor.recorded_*]}}
template:
  - sensor:
      - name: East roof
        state: "1"
        attributes:
          detailedForecast: "{{ [{'period_start': '2026-03-02T19:00:00+01:00', 'pv_estimate': 1.5}] }}"
      - name: West roof
        state: "1"
        attributes: {watts: "{{ {'2026-03-02T18:00:00Z': 300, '2026-03-02T18:30:00Z': 200} }}"}
    weather:
      - name: Home
        condition: cloudy
        temperature: "41"
        temperature_unit: °F
        humidity: "60"
        forecast_hourly: >-
          {{ [{'datetime': '2026-03-02T18:00:00Z', 'temperature': 41, 'cloud_coverage': 75}] }}
"""

ENTITIES = {
    "battery": {
        "power": "sensor.battery_power",
        "power_positive": "charging",
        "level": "sensor.battery_level",
        "mode": "select.battery_mode",
        "normal": house.NORMAL,
        "charge": house.CHARGE,
        "discharge": house.DISCHARGE,
        "set_point": "number.battery_set_point",
        "first": {"set_point": 0},
    },
    "car": {
        "power": "sensor.charger_power",
        "plugged_in": "binary_sensor.car_plugged_in",
        "set_point": "number.charger_current",
        "normal": 16,
        "phases": 3,
        "switch": "switch.charger",
    },
    "heat_pump": {"thermostat": "climate.living_room", "normal": 20.5},
}


def eventually(find, what="the condition"):
    """Return the first true result of `find`; until then it may raise `DeviceError` or `OSError`."""
    until, pause_s, last = time.monotonic() + TIMEOUT_S, 0.01, None
    while time.monotonic() < until:
        try:
            if last := find():
                return last
        except (DeviceError, OSError) as error:
            last = error
        time.sleep(pause_s := min(2 * pause_s, 0.25))
    raise AssertionError(f"{what} did not come; last: {last}")


def home_assistant_python():
    """Return the Python that has Home Assistant and its libraries."""
    installed = SERVICES.glob("home-assistant-*/installed*.lock")
    found = [each.parent for each in installed if each.read_bytes() == LOCK.read_bytes()]
    if not found:
        missing("Home Assistant is missing: `make services` installs it")
    return found[0] / "bin" / "python"


class Server:
    """A program with a folder, a port and a log."""

    def __init__(self, folder):
        self.folder, (self.port,), self._process = folder, free_ports(1), None
        folder.mkdir(parents=True)

    @property
    def is_running(self):
        return self._process is not None

    def kill(self):
        if self._process is not None:
            self._process.kill()
            self._process.wait()
            self._process = None

    def _run(self, *command):
        left_out = ("PYTHON", "SUPERVISOR", "HASSIO")
        environment = {name: value for name, value in os.environ.items() if not name.startswith(left_out)}
        with (self.folder / "output.log").open("ab") as log:
            self._process = subprocess.Popen(
                tied_to_this_thread(*command), stdout=log, stderr=log, env=environment, cwd=self.folder
            )

    def _wait_for(self, find):
        def found():
            assert self._process.poll() is None, (self.folder / "output.log").read_text()[-3_000:]
            return find()

        eventually(found, f"the start of {type(self).__name__}")


def _find_broker_program(name):
    path = os.pathsep.join([*map(str, SERVICES.glob("mosquitto-*/*bin")), os.environ["PATH"], "/usr/sbin"])
    return shutil.which(name, path=path)


def mosquitto_program():
    program = _find_broker_program("mosquitto")
    if program is None:
        missing("mosquitto is missing: `make services` installs it")
    return program


class Mosquitto(Server):
    """A broker that forgets all when it is killed; `lines` replace its permission for anonymous clients."""

    def __init__(self, folder, lines=("allow_anonymous true",)):
        super().__init__(folder)
        self.program, self.passwd = mosquitto_program(), _find_broker_program("mosquitto_passwd")
        # Started by root, it would become a user who may not read this folder.
        lines = [
            f"listener {self.port} {LOOPBACK}",
            f"user {getpass.getuser()}",
            "set_tcp_nodelay true",
            *lines,
        ]
        (folder / "mosquitto.conf").write_text("\n".join(lines) + "\n")

    def start(self):
        self._run(self.program, "-c", "mosquitto.conf")
        self._wait_for(lambda: socket.create_connection((LOOPBACK, self.port)).close() is None)


class RealHomeAssistant(Server):
    """Home Assistant, connected to the broker; `api` is an administrator's client."""

    def __init__(self, folder, broker_port):
        super().__init__(folder)
        self._python, self._broker_port = home_assistant_python(), broker_port
        self.url, self.api = f"http://{LOOPBACK}:{self.port}", None
        (folder / "packages").mkdir()
        (folder / ".storage").mkdir()
        (folder / "configuration.yaml").write_text(CONFIGURATION)
        # An address in configuration.yaml is a trial, and gives way to all interfaces after five minutes.
        stable = {
            "server_host": [LOOPBACK],
            "server_port": self.port,
            "cors_allowed_origins": [],
            "login_attempts_threshold": -1,
            "ip_ban_enabled": False,
            "ssl_profile": "modern_v6",
            "ssl_peer_certificate_remote": False,
            "use_x_frame_options": True,
            "created_at": "2026-01-01T00:00:00+00:00",
            "error": None,
            "error_message": None,
        }
        data = {"stable": stable, "pending": None, "yaml_migration_done": True}
        stored = {"version": 3, "minor_version": 2, "key": "http", "data": data}
        (folder / ".storage" / "http").write_text(json.dumps(stored))

    @property
    def token(self):
        return (self.folder / "token").read_text()

    def start(self, *, wait=True):
        """Start it; with `wait`, return once it runs and has stored what a restart needs."""
        self._run(
            self._python, "-P", Path(__file__).with_name("lean_hass.py"), self.folder, str(self._broker_port)
        )
        if wait:
            self._wait_for(self._is_ready)

    def install_package(self, text):
        """Save a package and restart, as a family does; a package that is there already needs no restart."""
        file = self.folder / "packages" / "wattloom.yaml"
        if not file.exists() or file.read_text() != text:
            file.write_text(text)
            if self.is_running:
                self.kill()
                self.start()

    def stop_releases(self):
        """End the runs of the release automations, which repeat their writes for over a minute."""
        for each in self.api.states():
            if each.entity_id.startswith("automation.wattloom_") and each.attributes.get("current"):
                for action in ("turn_off", "turn_on"):
                    self.api.call(f"automation.{action}", {"entity_id": each.entity_id})

    def kill(self):
        super().kill()
        if self.api is not None:
            self.api.close()

    def _is_ready(self):
        self.api = self.api or HomeAssistant(self.url, self.folder / "token")
        stored = {
            name: (self.folder / ".storage" / name).read_text() for name in ("auth", "core.config_entries")
        }
        return "Wattloom" in stored["auth"] and "mqtt" in stored["core.config_entries"] and self.api.check()


class Rig(NamedTuple):
    broker: Mosquitto
    home_assistant: RealHomeAssistant
    house: house.House

    def table(self, devices=("battery",)):
        """Return `[devices]` for the house, as plain data."""
        entities = {"grid": "sensor.grid_power", "grid_positive": "import", "sun": "sensor.solar_power"}
        entities |= {
            "outdoor": "sensor.outdoor_temperature",
            **{each: dict(ENTITIES[each]) for each in devices},
        }
        return {
            "link": "home-assistant",
            "home_assistant": {"url": self.home_assistant.url, **entities},
            "mqtt": {"host": LOOPBACK, "port": self.broker.port, "security": "none"},
        }

    def settings(self, folder, devices=("battery",)):
        """Write the token into a home's folder, and return the settings."""
        (folder / "keys").mkdir(parents=True, exist_ok=True)
        (folder / "keys" / "home-assistant.token").write_text(self.home_assistant.token + "\n")
        return msgspec.convert(self.table(devices), DevicesSettings)

    def await_house(self):
        """Wait until Home Assistant shows every entity of the house."""
        api = self.home_assistant.api
        eventually(lambda: all(api.state(each).is_available for each in (*house.SENSORS, *house.CONTROLS)))


@contextmanager
def running_rig(folder, *, packaged=("battery",), change=lambda table: None, own_package="{}"):
    """Run all three; Home Assistant has the release package for the `packaged` devices from its start.

    `change` may edit the table of Home Assistant from which the package is made. `own_package` is more YAML.
    """
    broker = Mosquitto(folder / "mosquitto")
    home_assistant = RealHomeAssistant(folder / "home-assistant", broker.port)
    (home_assistant.folder / "packages" / "family.yaml").write_text(own_package)
    with ExitStack() as stack:
        stack.callback(broker.kill)
        stack.callback(home_assistant.kill)
        broker.start()
        rig = Rig(broker, home_assistant, stack.enter_context(closing(house.House(broker.port))))
        if packaged:
            table = rig.table(packaged)
            change(table["home_assistant"])
            settings = msgspec.convert(table, DevicesSettings)
            home_assistant.install_package(release_package(settings.home_assistant))
        home_assistant.start()
        rig.await_house()
        yield rig
