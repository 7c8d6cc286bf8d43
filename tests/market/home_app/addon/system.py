"""As much of Home Assistant OS as runs without containers: the real Home Assistant, and `supervisor.py`."""

import json
import os
import shutil
import socket
from contextlib import ExitStack, closing, contextmanager
from pathlib import Path
from unittest.mock import patch

from market.devices.home_assistant.api import HomeAssistant
from tests.market.devices.rig import Mosquitto, RealHomeAssistant, Server
from tests.market.home_app.addon.supervisor import ADDON_TOKEN, OWN_ADDRESS
from tests.market.home_app.harness import Program
from wattloom.ports import LOOPBACK, free_ports

HERE = Path(__file__).parent
INTEGRATIONS = ("solaredge_modbus_multi", "goecharger_api2")
DOMAINS = ("sensor", "binary_sensor", "number", "select")

CONFIGURATION = """\
homeassistant: {time_zone: Europe/Berlin, country: DE, currency: EUR}
api:
auth:
websocket_api:
config:
timer:
recorder: {commit_interval: 0, include: {domains: [sun]}}
automation: !include automations.yaml
script: !include scripts.yaml
""" + "".join(f"{each}: {json.dumps([{'platform': name} for name in INTEGRATIONS])}\n" for each in DOMAINS)
"""What a new installation has of that which the add-on needs; it has no packages."""


class Supervisor(Server):
    """Home Assistant behind the stand-in; `api` is a client with the add-on's rights."""

    def __init__(self, folder, core):
        super().__init__(folder)
        self.core, (self.addon_port,) = core, free_ports(1)
        self.url = f"http://{LOOPBACK}:{self.port}/core"
        (folder / "token").write_text(ADDON_TOKEN)
        self.api = HomeAssistant(self.url, folder / "token")

    def start(self):
        ports = (self.port, self.core.port, self.core.folder / "token", self.addon_port)
        self._run(self.core._python, "-P", HERE / "supervisor.py", *map(str, ports))
        self._wait_for(self.api.check)

    def user(self, group):
        """Return the ID of a new user of Home Assistant."""
        with self.api.commands() as ask:
            return ask("config/auth/create", name=group, group_ids=[group])["user"]["id"]

    def states(self, *domains):
        return {
            each.entity_id: each.state for each in self.api.states() if each.entity_id.startswith(domains)
        }


class Addon(Program):
    """`wattloom home add-on`, with loopback addresses in the place of the container's."""

    def __init__(self, folder, supervisor):
        self.folder, self._port = folder, supervisor.addon_port
        addresses = ("--home-assistant", supervisor.url, "--page", f"{LOOPBACK}:{self._port}")
        words = ("home", "add-on", folder, *addresses, "--supervisor", OWN_ADDRESS)
        super().__init__(folder.with_suffix(".log"), *words)

    def start(self):
        with patch.dict(os.environ, SUPERVISOR_TOKEN=ADDON_TOKEN):
            super().start()
        self.until(lambda: socket.create_connection((LOOPBACK, self._port)).close() is None)


@contextmanager
def running_supervisor(folder):
    broker = Mosquitto(folder / "mosquitto")  # the tests' Home Assistant expects one
    core = RealHomeAssistant(folder / "home-assistant", broker.port)
    files = {"configuration.yaml": CONFIGURATION, "automations.yaml": "[]\n", "scripts.yaml": ""}
    for name in INTEGRATIONS:
        manifest = {"domain": name, "name": name, "version": "1.0"}
        files[f"custom_components/{name}/manifest.json"] = json.dumps(manifest)
        files[f"custom_components/{name}/__init__.py"] = ""
        for domain in DOMAINS:
            code = "from ..makers import platform\nasync_setup_platform = platform(__name__)\n"
            files[f"custom_components/{name}/{domain}.py"] = code
    for name, text in files.items():
        (core.folder / name).parent.mkdir(parents=True, exist_ok=True)
        (core.folder / name).write_text(text)
    shutil.copy(HERE / "makers.py", core.folder / "custom_components")
    supervisor = Supervisor(folder / "supervisor", core)
    with ExitStack() as stack, closing(supervisor.api):
        for each in (broker, core, supervisor):
            stack.callback(each.kill)
            each.start()
        yield supervisor
