import subprocess
import sys

from wattloom.cli import ROOMS

LOADED = "import sys, network.abci; print(*sys.modules)"

PARENT = {"network"}


def test_the_package_works_without_the_rest_of_wattloom():
    loaded = subprocess.run([sys.executable, "-c", LOADED], check=True, capture_output=True, text=True)
    names = {name for name in loaded.stdout.split() if name.partition(".")[0] in (*ROOMS, "wattloom")}
    assert "network.abci" in names
    assert {name for name in names if not name.startswith("network.abci")} == PARENT
