"""The wheel, installed where no source tree is: what is in it, and what users do first with it."""

import ast
import asyncio
import json
import os
import re
import shutil
import signal
import site
import subprocess
import sys
import tomllib
import zipfile
from importlib.metadata import packages_distributions
from pathlib import Path

import grimp
import pytest
from packaging.requirements import Requirement
from packaging.utils import canonicalize_name
from packaging.version import Version

from market.commands.market.example import PASSWORD
from market.home_app.folder import HomeFolder
from market.home_app.status import status_of
from market.storage.clock import ReplayClock
from tests.distribution.sources import ROOMS, SOURCES
from tests.market.home_app.checks.rig import running
from tests.market.home_app.harness import Program, pairing_code, read_page
from tests.market.portal.demos import SLOW_SHARING, running_demo
from tests.market.portal.visitor import signed_in
from tests.market.service.town import FIRST, OPENS, bill_of, make_town, start_s
from tests.network.state.support import LIMITED
from tests.support.needs import missing

ROOT = Path(__file__).parents[2]

PROJECT = tomllib.loads((ROOT / "pyproject.toml").read_text("utf-8"))["project"]
EXTRAS = {
    "identity/hardware.py": "identity",
    "identity/service/": "identity",
    "loadtest/": "loadtest",
    "market/home_app/": "home",
    "market/commands/home/": "home",
    "market/commands/market/portal.py": "portal",
    "market/commands/neutral": "portal",
    "market/meter_files/tables/columnar.py": "assess",
    "market/portal/": "portal",
    "market/service/computing/cluster.py": "cluster",
    "market/service/computing/tls_errors.py": "cluster",
    "market/users/": "portal",
    "market/": "market",
    "wattloom/databases.py": "identity",
    "wattloom/lock_waits.py": "identity",
    "wattloom/postgres.py": "identity",
}
"""The extra that files need, by the first path that theirs begins with; all others need none."""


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


IMPORT_ALL = """
import importlib, pkgutil, sys

for room in sys.argv[1:]:
    for module in pkgutil.walk_packages(importlib.import_module(room).__path__, f"{room}."):
        if not module.name.endswith((".__main__", ".env")):  # these run when they are imported
            importlib.import_module(module.name)
            print(module.name)
"""


def run(command, folder, codes=(0,), **variables):
    environment = {name: value for name, value in os.environ.items() if name != "PYTHONPATH"} | variables
    done = subprocess.run([*map(str, command)], cwd=folder, env=environment, capture_output=True, text=True)
    assert done.returncode in codes, done.stdout + done.stderr
    return done.stdout


def required(extra=None):
    """Return what is installed with an extra, by name."""
    found = {}
    for each in map(Requirement, PROJECT["dependencies"] + PROJECT["optional-dependencies"].get(extra, [])):
        for inner in each.extras if each.name == PROJECT["name"] else ():
            found |= required(inner)
        if each.name != PROJECT["name"]:
            found[canonicalize_name(each.name)] = each
    return found


def uv(*arguments, folder):
    """Run uv with the package index and the certificates that pip is set to."""
    pip = dict(re.findall(r"\.([\w-]+)='(.*)'", run([sys.executable, "-m", "pip", "config", "list"], folder)))
    names = {"index-url": "UV_DEFAULT_INDEX", "cert": "SSL_CERT_FILE"}
    settings = {theirs: pip[ours] for ours, theirs in names.items() if ours in pip}
    environment = settings | {"UV_HTTP_TIMEOUT": "180", "UV_HTTP_RETRIES": "5"} | dict(os.environ)
    command = [sys.executable, "-m", "uv", *map(str, arguments)]
    done = subprocess.run(command, cwd=folder, env=environment, capture_output=True, text=True)
    if done.returncode and re.search("Failed to (fetch|download)", done.stderr):
        missing(f"the package index cannot be reached: {done.stderr}")
    assert done.returncode == 0, done.stderr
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


@pytest.fixture(scope="module")
def lowest(wheel, tmp_path_factory):
    """Return a Python that has the wheel, and the lowest version that it allows of each dependency."""
    if sys.version_info >= (3, 12):
        pytest.skip("some of the lowest versions have wheels only for the oldest supported Python")
    folder = tmp_path_factory.mktemp("lowest")
    # uv prefers what its output holds. So indirect dependencies stay as locked, whatever is released later.
    locked = re.findall(
        r"^(([\w-]+)==[^\\\n]+)", (ROOT / "requirements.lock").read_text("utf-8"), re.MULTILINE
    )
    direct = required("all")
    (folder / "lowest.txt").write_text("\n".join(pin for pin, name in locked if name not in direct))
    shutil.copy(ROOT / "pyproject.toml", folder)
    python = folder / "venv" / "bin" / "python"
    run([sys.executable, "-m", "venv", "--without-pip", folder / "venv"], folder)
    options = ("--python", python, "--only-binary", ":all:")
    resolution = ("--resolution", "lowest-direct", "--all-extras", "--output-file", "lowest.txt")
    uv("pip", "compile", *options, *resolution, "pyproject.toml", folder=folder)
    uv("pip", "install", *options, "--no-deps", "--requirement", "lowest.txt", wheel, folder=folder)
    return python


@pytest.fixture
def newest(wheel, tmp_path):
    """Return a Python into which pip has installed the wheel as the README says, without the lock file."""
    run([sys.executable, "-m", "venv", "--without-pip", tmp_path / "venv"], tmp_path)
    python = tmp_path / "venv" / "bin" / "python"
    pip = (sys.executable, "-m", "pip", "--python", python)
    run([*pip, "install", "--quiet", "--no-compile", f"{wheel}[identity,market,portal]"], tmp_path)
    return python


@pytest.fixture
def at_home(wheel, tmp_path):
    """Return the command `wattloom` of an installation that has only the extra `home`."""
    run([sys.executable, "-m", "venv", "--without-pip", tmp_path / "venv"], tmp_path)
    options = ("--python", tmp_path / "venv/bin/python", "--constraints", ROOT / "requirements.lock")
    uv("pip", "install", "--quiet", *options, f"{wheel}[home]", folder=tmp_path)
    return tmp_path / "venv/bin/wattloom"


def test_the_wheel_holds_every_file_of_the_rooms_and_nothing_else(wheel):
    held = {name for name in zipfile.ZipFile(wheel).namelist() if ".dist-info/" not in name}
    files = {
        path.relative_to(ROOT).as_posix()
        for room in ROOMS
        for path in (ROOT / room).rglob("*")
        if path.is_file() and "__pycache__" not in path.parts and path.suffix != ".md"
    }
    assert held == files


def test_each_file_imports_only_what_its_extra_names():
    providers, lacking = packages_distributions(), set()
    declared = {extra: set(required(extra)) for extra in (None, *EXTRAS.values())}
    for file in (file for room in ROOMS for file in (ROOT / room).rglob("*.py")):
        path = file.relative_to(ROOT).as_posix()
        extra = next((extra for start, extra in EXTRAS.items() if path.startswith(start)), None)
        for package in imported_by(file) - {*ROOMS, *sys.stdlib_module_names}:
            if not declared[extra] & set(map(canonicalize_name, providers[package])):
                lacking.add((path, package))
    assert lacking == set()


def test_an_agent_at_home_imports_only_its_own_extra_and_no_database_driver_or_pdf_library():
    graph = grimp.build_graph(
        *ROOMS, "wattloom", include_external_packages=True, exclude_type_checking_imports=True, cache_dir=None
    )
    never_called = {"identity.hardware", "market.homes.batch.batches"}  # keys in hardware; many homes at once
    never_called.add("market.meter_files.tables.workbook_process")  # at home, prices cannot come as workbooks
    never_called |= {"market.homes.batch.background", "market.homes.batch.compiled"}  # the demo's warm-up
    never_called |= {"market.meter_files.tables.columnar"}  # only an assessment reads large files
    found, todo = set(), {"market.commands.home.main", *graph.find_descendants("market.home_app")}
    todo |= {"market.commands.bill.group", "market.commands.bill.check"}
    while todo:
        found.add(module := todo.pop())
        above = {module.rpartition(".")[0]} - {""}
        todo |= (graph.find_modules_directly_imported_by(module) | above) - found - never_called
    providers, own = packages_distributions(), set(required("home"))
    packages = {each.partition(".")[0] for each in found} - {*ROOMS, *sys.stdlib_module_names}
    assert {"cvxpy", "flask", "websocket"} <= packages
    assert {each for each in packages if not own & set(map(canonicalize_name, providers[each]))} == set()
    assert not own & {"alembic", "fonttools", "fpdf2", "matplotlib", "numba", "psycopg", "sqlalchemy"}
    assert own < set(required("portal"))  # with which releases were installed at home


def follow_the_familys_path(wattloom, folder, url, code):
    """Run each command of the family's guides; return the status, and the result of `bill check`."""

    def command(line, codes=(0,)):
        return run([wattloom, *line.split()], folder, codes)

    command(f"home init home --portal {url} --code {code} --page 127.0.0.1:0")
    agent = Program(folder / "agent.log", "home", "run", folder / "home")
    agent.python = wattloom.with_name("python")
    agent.program = ("-I", "-m", "wattloom")  # so that it does not find the checkout
    agent.start()
    try:
        agent.until(lambda: (status := status_of(HomeFolder(folder / "home"))).last_step and status.bills)
        agent.until(lambda: "1 of 1" in command("home status home", (0, 1)))
        status = json.loads(command("home status home --json", (0, 1)))
        assert "Checked and right" in read_page(folder / "home", status["last_step"]["page_url"])
        agent.stop()
    finally:
        agent.kill()
    assert "Traceback" not in agent.said
    unlinked = subprocess.run([wattloom, "home", "check", "home"], cwd=folder, capture_output=True, text=True)
    assert "devices" in unlinked.stderr
    assert "ExecStart" in command("home unit home")
    assert "Supervisor" in command("home add-on --help")
    command("home leave home")
    return status, json.loads(
        command(f"bill check proof.json --genesis {status['checks']['genesis_hash']} --json")
    )


@pytest.mark.long
async def test_a_family_needs_only_the_extra_home_from_pairing_to_checking_a_bill(at_home, tmp_path):
    async with running(make_town(tmp_path / "town"), ReplayClock(start_s(OPENS) + 3_600)) as rig:
        await rig.bill(FIRST)
        await rig.pair("bob", tmp_path / "bob")
        proofs = (await rig.answer(tmp_path / "bob"))["proofs"]
        (tmp_path / "proof.json").write_text(json.dumps(proofs[str(FIRST)]))
        code = await asyncio.to_thread(pairing_code, rig.url, rig.portal.accounts, "ann")
        status, checked = await asyncio.to_thread(follow_the_familys_path, at_home, tmp_path, rig.url, code)
        bobs_bill = await bill_of(rig.market, "bob")
    assert status["checks"]["days"] == {str(FIRST): "checked"}
    assert checked["total_nano"] == bobs_bill.amount_nano


def test_the_extra_for_billing_has_the_same_bounds_as_the_portal():
    assert set(required("billing").values()) < set(required("portal").values())


def imported_by(file):
    nodes = list(ast.walk(ast.parse(file.read_bytes())))
    plain = [each.name for node in nodes if isinstance(node, ast.Import) for each in node.names]
    named = [node.module for node in nodes if isinstance(node, ast.ImportFrom) and not node.level]
    return {name.partition(".")[0] for name in plain + named}


@pytest.mark.long
def test_all_lower_bounds_are_releases_that_can_be_installed_together(lowest, tmp_path):
    listed = json.loads(uv("pip", "list", "--python", lowest, "--format", "json", folder=tmp_path))
    installed = {canonicalize_name(each["name"]): Version(each["version"]) for each in listed}
    for extra in PROJECT["optional-dependencies"]:
        for name, requirement in required(extra).items():
            bounds = [Version(each.version) for each in requirement.specifier if each.operator == ">="]
            assert bounds == [installed[name]], f"write {name}>={installed[name]} in pyproject.toml"


@pytest.mark.long
def test_every_module_can_be_imported_with_the_lowest_versions(lowest, tmp_path):
    rooms = [room for room in ROOMS if room != "loadtest"]
    assert "market.commands.market.portal" in run([lowest, "-c", IMPORT_ALL, *rooms], tmp_path)
    first = "import locust"  # it patches the standard library, before anything else may use that
    assert "loadtest.commands" in run([lowest, "-c", first + IMPORT_ALL, "loadtest"], tmp_path)


@pytest.mark.long
def test_a_market_day_runs_from_the_wheel_with_the_lowest_versions(lowest, tmp_path):
    wattloom = lowest.parent / "wattloom"
    replay = [wattloom, "market", "replay", "--days", 1, "--homes", 2, "--to", "town", "--json"]
    assert json.loads(run(replay, tmp_path))["homes"] == 2
    journal = json.loads(run([wattloom, "market", "status", "town", "--json"], tmp_path))["journal"]
    notes = " ".join(entry["note"] for entry in journal)
    assert "2 homes plan to share" in notes
    assert "2 homes billed" in notes
    assert json.loads(run([wattloom, "ledger", "verify", "town/ledger", "--json"], tmp_path))["clean"]


@pytest.mark.long
def test_the_demo_writes_invoices_from_the_wheel_with_the_versions_that_pip_chooses(newest, tmp_path_factory):
    with running_demo(
        tmp_path_factory.mktemp("t"),
        [*SLOW_SHARING, "--homes", "2", "--past-days", "2"],
        last_words="sign in as staff",
        stop=signal.SIGTERM,
        program=[newest.parent / "wattloom"],
        PYTHONPATH="",
    ) as demo:
        invoices = signed_in(demo.url, "staff", PASSWORD)("/office/invoices.json")["listed"]
        assert len({invoice["home"] for invoice in invoices}) == 2


@pytest.mark.long
def test_the_demo_runs_from_the_wheel_with_the_lowest_versions(lowest, tmp_path):
    # On a very busy machine homes miss the session's deadlines; the day then costs more, and the code is 1.
    shown = run([lowest.parent / "wattloom", "demo", "--homes", 2], tmp_path, (0, 1))
    assert "holds  ledger verified" in shown
    assert (tmp_path / "report.html").exists()


@pytest.mark.long
def test_a_full_disk_is_named_with_the_lowest_versions(lowest, tmp_path):
    assert "free space on its disk" in run([lowest, "-c", LIMITED, tmp_path / "data"], tmp_path)


@pytest.mark.long
def test_a_contract_of_ones_own_runs_from_the_wheel(installed, tmp_path):
    (tmp_path / "notes.py").write_text(OWN_CONTRACT)
    assert "hello" in run([installed, "notes.py"], tmp_path).splitlines()  # among lines of the log
