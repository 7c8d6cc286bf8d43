"""The real `wattloom market serve` steers a hosted home through the real mosquitto."""

import subprocess
import sys
import time
from contextlib import ExitStack, closing
from datetime import UTC, datetime, timedelta

import pytest
from typer.testing import CliRunner

from market.households.appliances import OVER_MQTT, Appliance, ApplianceKind, ApplianceRun
from market.households.household import HomeBattery
from market.storage.folder import Town
from tests.market.devices.mqtt_bridge import RELEASE, Bridge
from tests.market.devices.rig import Mosquitto, eventually
from tests.market.devices.support import TARIFF
from wattloom.cli import app
from wattloom.ports import free_address

pytestmark = pytest.mark.long

START = "wattloom/cleo/start", {"appliance": "dryer"}


def test_a_hosted_battery_is_held_and_released_and_a_hosted_dryer_is_started_once(tmp_path):
    folder, mosquitto = tmp_path / "town", Mosquitto(tmp_path / "mosquitto")
    (tmp_path / "flat.yaml").write_text(TARIFF)
    since = str(datetime.now(UTC).date() - timedelta(days=1))
    for arguments in (
        ["init", str(folder), "--time-zone", "UTC", "--tariff", str(tmp_path / "flat.yaml")],
        *(["add-home", str(folder), home, "--since", since] for home in ("anna", "bob", "cleo")),
    ):
        done = CliRunner().invoke(app, ["market", *arguments])
        assert done.exit_code == 0, done.output
    with closing(Town(folder).records()) as records:
        records.change_household("anna", battery=HomeBattery(capacity_kwh=10, power_kw=5, reserve_share=0.5))
        dryer, now_s = Appliance(kind=ApplianceKind.DRYER, started_by=OVER_MQTT), int(time.time())
        records.change_household("cleo", appliances=(dryer,))
        run = ApplianceRun(appliance=dryer, pressed_s=now_s, ready_by_s=now_s + dryer.duration_s)
        records.swap_appliance_run("cleo", None, run)
    settings = (folder / "market.toml").read_text().replace("127.0.0.1:7460", free_address())
    broker = f'[mqtt]\nhost = "127.0.0.1"\nport = {mosquitto.port}\nsecurity = "none"\n'
    (folder / "market.toml").write_text(settings + broker)
    program = "import market.service.hosting as h; h.TICK_S = 0.2; from wattloom.cli import main; main()"

    with ExitStack() as stack:
        stack.callback(mosquitto.kill)
        mosquitto.start()
        bridge = stack.enter_context(closing(Bridge(mosquitto.port)))
        log = stack.enter_context((tmp_path / "log").open("w"))
        command = [sys.executable, "-c", program, "market", "serve", folder]
        service = stack.enter_context(subprocess.Popen(command, stdout=log, stderr=log))
        stack.callback(service.kill)

        def is_held():
            assert service.poll() is None, (tmp_path / "log").read_text()
            bridge.publish({"grid_w": 0, "sun_w": 40, "battery_w": -800, "stored_wh": 5_000})
            return ("wattloom/anna/set", RELEASE | {"battery_w": 0, "valid_s": 180}) in bridge.heard

        eventually(is_held)
        eventually(lambda: START in bridge.heard)
        with closing(Town(folder).records()) as records:
            eventually(lambda: records.household("anna").has_sun is True)
        service.terminate()
        assert service.wait() == 0
        eventually(lambda: [each for each in bridge.heard if "anna" in each[0]][-1][1] == RELEASE)
    assert [each for each in bridge.heard if not each[0].endswith("/set")] == [START]
    assert "wattloom/bob/set" not in dict(bridge.heard)
