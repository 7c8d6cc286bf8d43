"""`wattloom unit`: systemd's own tools judge the units, and the services run under their restrictions."""

import shlex
import signal
import subprocess
import sys
from contextlib import ExitStack
from pathlib import Path

import pytest
from typer.testing import CliRunner

from market.storage.settings import TEMPLATE
from tests.deploy import confined
from tests.deploy.confined import settings_of
from tests.deploy.containers import THREE_SERVICES
from wattloom.cli import app
from wattloom.ports import free_address

CONFINED = (sys.executable, confined.__file__)
MOST_EXPOSURE = 20
"""In tenths, on systemd's scale from 0 to 10; a unit without restrictions has 9."""

SERVICES = {
    "wattloom-market": "market serve town",
    "wattloom-portal": "market portal town --url https://energy.example.org --trusted-proxy 192.0.2.10",
    "wattloom-backup": "market backup town --to backups",
    "wattloom-identity": "identity serve service --metrics-port 9470",
    "wattloom-meter": "meter run node",
    "wattloom-hold": "hold serve node",
    "wattloom-ledger": "ledger serve ledger --open-reading",
}


def wattloom(line, code=0):
    done = CliRunner().invoke(app, shlex.split(line))
    assert done.exit_code == code, done.output
    return done.output


@pytest.fixture
def here(tmp_path, monkeypatch):
    """The working folder, whose name needs every escape that systemd has."""
    folder = tmp_path / '100% of $HOME\'s "folder"'
    for name in ("town", "backups", "service", "node", "ledger"):
        (folder / name).mkdir(parents=True)
    settings = {"organisation": "north", "chain_id": "north", "time_zone": "UTC", "tariff": "tariff.yaml"}
    text = TEMPLATE.substitute(**settings, slot_minutes=15, address="127.0.0.1:7460")
    (folder / "town" / "market.toml").write_text(text)
    monkeypatch.chdir(folder)
    return folder


def test_systemd_takes_every_unit_and_finds_it_hardened(here, analyze):
    for command in SERVICES.values():
        wattloom(f"unit --to units {command}")
    units = sorted(Path("units").iterdir())
    assert {each.name for each in units} == {
        "wattloom-backup.timer",
        *(f"{each}.service" for each in SERVICES),
    }
    judged = subprocess.run([analyze, "verify", "--man=no", *units], capture_output=True, text=True)
    assert judged.returncode == 0
    assert [line for line in judged.stderr.splitlines() if "wattloom" in line] == []
    services = [each for each in units if each.suffix == ".service"]
    for each in services:  # as a user of its own, whoever runs the tests
        each.write_text(each.read_text().replace("User=root", "User=wattloom"))
    subprocess.run(
        [analyze, "security", "--offline=true", f"--threshold={MOST_EXPOSURE}", *services], check=True
    )


def words(unit, setting):
    return shlex.split(
        settings_of(f"units/{unit}")[setting][0].replace("$$", "$" if setting == "ExecStart" else "$$")
    )


def test_a_unit_has_the_options_as_given_and_absolute_paths(here):
    proxies = "--trusted-proxy 192.0.2.1 --trusted-proxy 192.0.2.2"
    wattloom(f"unit --to units --name second --write ledger market portal {proxies} town --replayed")
    town = str(here / "town")
    assert words("second.service", "ExecStart")[1:] == [
        "market",
        "portal",
        town,
        "--replayed",
        *proxies.split(),
    ]
    assert words("second.service", "ReadWritePaths") == [town, str(here / "ledger")]


def test_a_meter_may_write_the_rollback_counter_beside_its_folder(here):
    wattloom("unit --to units meter run node")
    assert words("wattloom-meter.service", "ReadWritePaths") == [str(here / "node"), str(here)]


def test_a_backup_may_write_its_target_and_the_hold_node_that_the_market_reads(here):
    settings = here / "town" / "market.toml"
    settings.write_text(settings.read_text().replace("# hold_node =", "hold_node ="))
    wattloom("unit --to units --at 09:00 --at 21:00 market backup town --to backups")
    folders = [str(here / name) for name in ("town", "node", "backups")]
    assert words("wattloom-backup.service", "ReadWritePaths") == folders
    assert settings_of("units/wattloom-backup.timer")["OnCalendar"] == ["*-*-* 09:00:00", "*-*-* 21:00:00"]


@pytest.mark.parametrize(
    ("line", "sentence"),
    [
        ("market status town", "market status: is no service"),
        ("meter run node --password secret", "leave out the password"),
        ("market serve nowhere", "nowhere: is not a folder"),
        ("market serve ledger", "market.toml: cannot be read"),
        ("market serve town --colour", "No such option"),
        ("market portal town --url example.org", "write the scheme"),
        ("market portal town --trusted-proxy '*'", "write an IP address"),
        ("market backup town --to backup.tar.gz", "backup.tar.gz: is not a folder"),
        ("--at 24:00 market backup town --to backups", "write a time of day"),
        ("--at 09:00 market serve town", "only `market backup`"),
        ("--name ../other market serve town", "write letters"),
        ("hold serve node --address 'here:1\nUser=root'", "control characters"),
    ],
)
def test_a_mistake_is_named_and_writes_nothing(here, line, sentence):
    assert sentence in wattloom(f"unit --to units {line}", code=2)
    assert not Path("units").exists()


def test_only_our_own_unit_is_replaced(here):
    wattloom("unit --to units hold serve node")
    wattloom("unit --to units hold serve node --metrics-port 9490")
    assert words("wattloom-hold.service", "ExecStart")[-1] == "9490"
    Path("units/wattloom-hold.service").write_text("[Service]\n")
    assert "was not written by Wattloom" in wattloom("unit --to units hold serve node", code=2)
    assert Path("units/wattloom-hold.service").read_text() == "[Service]\n"


@pytest.mark.long
@pytest.mark.parametrize(
    ("code", "result"),
    [
        ("assert os.getuid(); open(folder + '/node/file', 'w'); socket.socket()", 0),
        ("open(folder + '/town/file', 'w')", 1),
        ("os.chown(folder + '/node', -1, -1)", -signal.SIGSYS),
        ("socket.socket(socket.AF_PACKET)", -signal.SIGSYS),
    ],
)
def test_the_restrictions_of_these_tests_are_real(here, namespaces, code, result):
    wattloom("unit --to units hold serve node")
    program = (sys.executable, "-c", f"import os, socket; folder = {str(here)!r}; {code}")
    assert subprocess.run([*CONFINED, "units/wattloom-hold.service", *program]).returncode == result


@pytest.mark.long
def test_ledger_identity_service_and_hold_node_work_under_their_units_and_stop_cleanly(
    tmp_path, monkeypatch, namespaces
):
    """The guide to production does this for nodes, market, portal and backup."""
    monkeypatch.chdir(tmp_path)
    gateway, identity, holds = (free_address() for _ in range(3))
    for line in (
        *(each.format(gateway=gateway, holds=holds) for each in THREE_SERVICES),
        f"unit --to units ledger serve ledger --address {gateway}",
        f"unit --to units identity serve identity --address {identity}",
        "unit --to units hold serve hold",
    ):
        wattloom(line)
    with ExitStack() as stack:
        running = []
        for name, ready in {"ledger": "serving", "identity": "serving at", "hold": "holding money"}.items():
            command = [*CONFINED, f"units/wattloom-{name}.service"]
            process = subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)
            running.append(stack.enter_context(process))
            stack.callback(process.kill)
            assert any(ready in line for line in process.stdout), name
        wattloom(f"identity enrol meter --out enrolled --service {identity} --tls-ca identity/tls/tls-ca.pem")
        wattloom("hold register hold --as admin")
        assert "north" in wattloom("hold open-term hold --as admin")
        for process in reversed(running):
            process.terminate()
            assert "Traceback" not in process.stdout.read()
            assert process.wait() == 0


@pytest.mark.parametrize("name", SERVICES)
def test_a_unit_goes_on_if_linux_kills_one_of_its_workers(here, name):
    wattloom(f"unit --to units {SERVICES[name]}")
    assert "\nOOMPolicy=continue\n" in Path(f"units/{name}.service").read_text()
