"""The wheel, installed where no source tree is: what is in it, and what users do first with it."""

import os
import shutil
import site
import subprocess
import sys
import zipfile
from pathlib import Path

import pytest

ROOT = Path(__file__).parent.parent
ROOMS = ("chaincode", "identity", "loadtest", "market", "network", "wattloom")
SOURCES = (*ROOMS, "pyproject.toml", "README.md", "LICENSE")

pytestmark = pytest.mark.timeout(900)

OWN_CONTRACT = '''
import time
from pathlib import Path

from chaincode.api import Context, Contract, Record, keys
from identity.certificates import Authority
from identity.tls import TlsIdentity
from network.application.rules import RuleBook
from network.client import connect
from network.gateway import GatewayThread
from network.solo.sequencer import SoloEngine
from network.solo.start import create_ledger


class Note(Record, frozen=True, kw_only=True):
    text: str


notes = Contract("notes", summary="One note of each member.")


@notes.transaction(roles=["home"])
def write(ctx: Context, note: Note) -> Note:
    """Keep the caller's note."""
    ctx.state.put(keys.join("note", ctx.caller.party_id), note)
    return note


start_s = int(time.time()) - 3_600
river = Authority.create("river CA", organisation="river", not_before_s=start_s)
ann = river.issue_client("ann", role="home", not_before_s=start_s)
folder = create_ledger(Path("ledger"), chain_id="notes", organisations=[river], plugins={"notes": 1})
tls = TlsIdentity.load(folder.tls_path)
with (
    SoloEngine(folder, rules=RuleBook(plugins=[notes])) as engine,
    GatewayThread(engine, tls=tls) as gateway,
    connect([gateway.address], ca_certificate=tls.ca_pem, identity=ann) as client,
):
    print(client.submit("notes:write", Note(text="hello"), Note).result.text)
'''


def run(command, folder, codes=(0,)):
    environment = {name: value for name, value in os.environ.items() if name != "PYTHONPATH"}
    done = subprocess.run([*map(str, command)], cwd=folder, env=environment, capture_output=True, text=True)
    assert done.returncode in codes, done.stdout + done.stderr
    return done.stdout


@pytest.fixture(scope="module")
def wheel(tmp_path_factory):
    """Build in a copy, so that no file of an older build gets in."""
    folder = tmp_path_factory.mktemp("wheel")
    for name in SOURCES:
        source = ROOT / name
        if source.is_dir():
            shutil.copytree(source, folder / "source" / name, ignore=shutil.ignore_patterns("__pycache__"))
        else:
            shutil.copy(source, folder / "source" / name)
    options = ("--quiet", "--no-deps", "--no-build-isolation", "--no-index")
    run([sys.executable, "-m", "pip", "wheel", *options, "-w", folder, folder / "source"], folder)
    return next(folder.glob("*.whl"))


@pytest.fixture(scope="module")
def installed(wheel, tmp_path_factory):
    """Return a Python that has the wheel, and its dependencies but for our own editable packages."""
    environment = tmp_path_factory.mktemp("installed") / "venv"
    run([sys.executable, "-m", "venv", "--without-pip", environment], ROOT)
    python = environment / "bin" / "python"
    pip = (sys.executable, "-m", "pip", "--python", python)
    run([*pip, "install", "--quiet", "--no-deps", "--no-index", wheel], ROOT)
    packages = next((environment / "lib").glob("python*/site-packages"))
    # A folder that a .pth file names is searched for packages, but its own .pth files are not read.
    (packages / "dependencies.pth").write_text("\n".join(site.getsitepackages()) + "\n")
    return python


def test_the_wheel_holds_every_file_of_the_rooms_and_nothing_else(wheel):
    held = {name for name in zipfile.ZipFile(wheel).namelist() if ".dist-info/" not in name}
    files = {
        path.relative_to(ROOT).as_posix()
        for room in ROOMS
        for path in (ROOT / room).rglob("*")
        if path.is_file() and "__pycache__" not in path.parts and path.suffix != ".md"
    }
    assert held == files


@pytest.mark.long
def test_a_market_day_runs_from_the_wheel(installed, tmp_path):
    # On a very busy machine homes miss the session's deadlines; the day then costs more, and the code is 1.
    shown = run([installed.parent / "wattloom", "demo", "--homes", 2], tmp_path, codes=(0, 1))
    assert "holds  ledger verified" in shown
    assert (tmp_path / "report.html").exists()


def test_a_contract_of_ones_own_runs_from_the_wheel(installed, tmp_path):
    (tmp_path / "notes.py").write_text(OWN_CONTRACT)
    assert "hello" in run([installed, "notes.py"], tmp_path).splitlines()  # among lines of the log
