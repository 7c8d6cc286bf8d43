"""Every unit that Wattloom writes runs under a real systemd, installed by the guide to production."""

import json
import re
import shutil
import sys

import pytest

from tests.deploy.containers import PAIRING_CODE, THREE_SERVICES
from tests.deploy.machine import GUIDE, Machine, install, root_shell
from tests.docs.walkthrough import run_as_written

pytestmark = pytest.mark.soak  # the short forms are in `test_units.py`

VALIDATORS = [f"wattloom-{name}-1" for name in ("north", "east", "south", "west")]
READY = dict.fromkeys(VALIDATORS, "serves its clients") | {
    "wattloom-market": "duties begin",
    "wattloom-portal": "the portal of",
    "wattloom-ledger": "serving valley",
    "wattloom-identity": "serving at",
    "wattloom-hold": "holding money",
    "wattloom-home": "its page is at",
}


@pytest.fixture(scope="module")
def installed(containers, tmp_path_factory):
    root = tmp_path_factory.mktemp("installed") / "root"
    try:
        install(root)
        yield root
    finally:
        shutil.rmtree(root)


@pytest.fixture
def machine(installed, tmp_path):
    machine = Machine(installed, tmp_path)
    try:
        machine.boot()
        yield machine
        sys.stdout.write(machine.journal())  # pytest shows it if the test has failed
    finally:
        machine.power_off()


def require_restrictions(machine, unit, folder):
    """Look at the process itself, because in a container systemd skips what it cannot set up."""
    process = f"/proc/{machine.show(unit, 'MainPID')}"
    status = dict(line.split(":\t") for line in machine.run(f"cat {process}/status").splitlines())
    assert (status["NoNewPrivs"], status["Seccomp"], int(status["CapBnd"], 16)) == ("1", "2", 0), unit
    assert status["Uid"].split()[0] != "0", unit
    its_root = f"{process}/root"
    machine.run(f"touch {its_root}{folder} {its_root}/tmp/own; test ! -e /tmp/own")
    for other in ("/srv/wattloom", "/home", "/opt/wattloom"):
        assert "Read-only" in machine.run(f"touch {its_root}{other} 2>&1 || true"), (unit, other)


def await_ready(machine, units):
    """Wait until each unit's newest process has said that it serves."""
    for unit in units:
        newest = f"_SYSTEMD_INVOCATION_ID=$(systemctl show --value --property InvocationID {unit})"
        machine.wait_for(f"systemctl is-active {unit} && journalctl {newest} | grep '{READY[unit]}'")


def kill_and_await_restart(machine, units):
    before = {unit: machine.show(unit, "InvocationID") for unit in units}
    machine.run(f"systemctl kill --signal KILL {' '.join(units)}")
    for unit in units:
        machine.wait_for(f"systemctl show --property InvocationID {unit} | grep -v {before[unit]}")
    await_ready(machine, units)


def require_clean_stop(machine, units):
    for unit in units:
        machine.run(f"systemctl stop {unit}")
        assert (machine.show(unit, "Result"), machine.show(unit, "ExecMainStatus")) == ("success", "0"), unit
    assert not re.findall(".*(?:Traceback|Read-only file|not permitted|timed out. Kill).*", machine.journal())


def reboot(machine, units):
    """Power off and boot; no unit may fail on the way down, and these must start by themselves."""
    failures = machine.journal(boot=0).count("Failed with result")
    machine.power_off()
    machine.boot()
    assert machine.journal(boot=-1).count("Failed with result") == failures
    await_ready(machine, units)


def add_home_and_await_account(machine, number):
    """Show that the market works, and that its ledger makes blocks."""
    machine.run(f"wattloom market add-home town home{number:04} --meter AT001{number:04}")
    machine.run("systemctl restart wattloom-market")
    machine.wait_for(f"wattloom account home{number:04} --town town --as bank")


def test_the_guides_validators_market_portal_and_backups_survive_a_reboot_and_a_kill(machine, tmp_path):
    run_as_written(GUIDE, tmp_path, root_shell(), shell=machine.shell)
    services = ["wattloom-portal", "wattloom-market", *VALIDATORS]
    machine.run("""
        node=north/nodes/north-1
        install -D -m 600 $node/config/priv_validator_key.json /etc/keys/north-1.json
        ln -sf /run/credentials/wattloom-north-1.service/validator $node/config/priv_validator_key.json
        drop_in=$UNITS/wattloom-north-1.service.d
        mkdir $drop_in
        printf '[Service]\\nLoadCredential=validator:/etc/keys/north-1.json\\n' > $drop_in/key.conf
        rm backups/*
        touch --date '2 days ago' /var/lib/systemd/timers/stamp-wattloom-backup.timer
    """)

    reboot(machine, services)
    missed = machine.wait_for("ls backups/*.tar.gz.age")
    machine.run(f"wattloom market verify-backup {missed}")
    for unit in services:
        name = unit.removeprefix("wattloom-")
        folder = f"{name.removesuffix('-1')}/nodes/{name}" if unit in VALIDATORS else "town"
        require_restrictions(machine, unit, f"/srv/wattloom/{folder}")

    kill_and_await_restart(machine, services)
    machine.run("systemctl stop wattloom-west-1")  # so blocks need north's key, which systemd hands over
    add_home_and_await_account(machine, 3)
    require_clean_stop(machine, services[:-1])


def test_ledger_identity_service_and_hold_node_survive_a_reboot_and_a_kill(machine):
    services = {f"wattloom-{name}": f"/srv/wattloom/{name}" for name in ("hold", "identity", "ledger")}
    for line in THREE_SERVICES:
        machine.run(f"wattloom {line.format(gateway='127.0.0.1:7460', holds='127.0.0.1:7490')}")
    machine.run(f"""
        sudo wattloom unit ledger serve ledger
        sudo wattloom unit identity serve identity
        sudo wattloom unit hold serve hold
        systemctl daemon-reload
        systemctl enable --now {" ".join(services)}
    """)
    await_ready(machine, services)

    reboot(machine, services)
    machine.wait_for("wattloom hold register hold --as admin")
    for unit, folder in services.items():
        require_restrictions(machine, unit, folder)

    kill_and_await_restart(machine, services)
    enrol = "wattloom identity enrol meter --out enrolled"
    machine.wait_for(f"{enrol} --service 127.0.0.1:7470 --tls-ca identity/tls/tls-ca.pem")
    assert "north" in machine.run("wattloom hold open-term hold --as admin")
    require_clean_stop(machine, services)


def test_a_market_with_its_own_ledger_and_an_agent_at_home_survive_a_reboot_and_a_kill(machine):
    anns_folder = "/home/ann"
    services = {
        "wattloom-home": f"{anns_folder}/my-home",
        "wattloom-portal": "/srv/wattloom/town",
        "wattloom-market": "/srv/wattloom/town",
    }
    as_ann = f"cd {anns_folder}; sudo -u ann wattloom"
    machine.run("""
        wattloom market init town --time-zone Europe/Vienna
        wattloom market recovery-code town | wattloom market recovery-code town --confirm
        wattloom market add-home town home0001 --meter AT0010001 --battery-kwh 10
        install -d -m 700 -o wattloom backups
        sudo wattloom unit market serve town
        sudo wattloom unit market portal town
        sudo wattloom unit --at $(date --date '2 minutes' +%H:%M) market backup town --to backups
        systemctl daemon-reload
        systemctl enable --now wattloom-market wattloom-portal wattloom-backup.timer
        useradd --create-home ann
    """)
    machine.wait_for("wattloom account home0001 --town town --as bank")
    machine.wait_for("curl -fs http://localhost:8470/healthz")
    code = machine.run(f"LINK=$(wattloom market invite town home0001){PAIRING_CODE}").strip()
    machine.run(f"""
        {as_ann} home init my-home --portal http://localhost:8470 --code {code} --no-ask
        {as_ann} home unit my-home | sudo tee /etc/systemd/system/wattloom-home.service
        systemctl enable --now wattloom-home
    """)
    status = f"{as_ann} home status my-home --json"
    assert json.loads(machine.wait_for(status))["home"] == "town.home0001"
    machine.run(f"wattloom market verify-backup {machine.wait_for('ls backups/*.tar.gz.age')}")

    reboot(machine, services)
    for unit, folder in services.items():
        require_restrictions(machine, unit, folder)

    kill_and_await_restart(machine, services)
    add_home_and_await_account(machine, 2)
    machine.wait_for("curl -fs http://localhost:8470/healthz")
    machine.wait_for(status)
    require_clean_stop(machine, services)
