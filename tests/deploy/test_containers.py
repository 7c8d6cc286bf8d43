"""The container files against the code. `test_images.py` builds and runs the images."""

import re
import socket
import subprocess
import sys

import pytest
import typer
import yaml
from prometheus_client import CollectorRegistry

from tests.distribution.sources import SOURCES
from tests.docs.pages import ROOT
from wattloom.cli import app
from wattloom.health import CheckDefinition, Part
from wattloom.healthcheck import faults
from wattloom.monitoring import serving_metrics
from wattloom.ports import free_ports

SERVICES = yaml.safe_load((ROOT / "deploy" / "compose.yaml").read_text())["services"]
CONTAINERFILE = (ROOT / "deploy" / "Containerfile").read_text()


@pytest.mark.parametrize("name", SERVICES)
def test_a_container_runs_a_real_command_as_the_images_user_without_privileges(name):
    service = SERVICES[name]
    program, group, command, *words = (re.sub(r"\$\{\w+:.(.*)\}", r"\1", each) for each in service["command"])
    found = typer.main.get_command(app).commands[group].load().commands[command]
    assert program == "wattloom"
    assert found.make_context(command, words).params["folder"]
    assert f"USER {service['user']}\n" in CONTAINERFILE
    assert (service["read_only"], service["cap_drop"], service["init"]) == (True, ["ALL"], True)


def test_a_backup_cannot_get_the_process_id_of_the_market_whose_ledger_it_reads():
    assert [name for name, each in SERVICES.items() if each.get("pid") == "host"] == ["backup"]


def test_an_image_gets_the_sources_of_the_wheel_and_no_other_file():
    first, *rest = (line for line in (ROOT / ".dockerignore").read_text().splitlines() if line[0] != "#")
    assert first == "*"
    assert {line[1:] for line in rest if line[0] == "!"} == {*SOURCES, "requirements.lock"}


def run_health_check(test, port):
    """Run a container's health check against a port of the test; return its exit code and its words."""
    form, python, option, module, _, *part = test
    assert form == "CMD"
    assert python == "python"
    command = [sys.executable, option, module, str(port), *part]
    done = subprocess.run(command, capture_output=True, text=True, check=False)
    return done.returncode, done.stderr


PARTS = {"market": Part.MARKET, "portal": Part.PORTAL, "identity": Part.IDENTITY, "hold": Part.HOLDS}


@pytest.mark.parametrize("name", [name for name, each in SERVICES.items() if each["restart"] != "no"])
def test_a_server_is_healthy_while_it_answers_and_no_check_of_its_own_part_fails(name):
    command, test = SERVICES[name]["command"], SERVICES[name]["healthcheck"]["test"]
    assert test[4] == command[command.index("--metrics-port") + 1]
    own, other = (CheckDefinition(part, "disk", "", "") for part in (PARTS[name], Part.LEDGER))
    [port], checks = free_ports(1), [own.warning("is nearly full"), other.failing("is full")]
    with serving_metrics(port, CollectorRegistry(), lambda: checks):
        assert run_health_check(test, port) == (0, "ok\n")
        checks[0] = own.failing("is full")
        assert run_health_check(test, port) == (1, f"{PARTS[name]}.disk: is full\n")
        del checks[0]
        assert "has no checks of" in faults(port, PARTS[name])[0]


def test_a_server_that_does_not_answer_is_unhealthy():
    with socket.socket() as unused:  # bound, and not listening
        unused.bind(("127.0.0.1", 0))
        code, words = run_health_check(SERVICES["market"]["healthcheck"]["test"], unused.getsockname()[1])
    assert code == 1
    assert words.startswith("nothing answers on port")
