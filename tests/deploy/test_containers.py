"""The container files against the code. No test builds the image: that needs a container engine."""

import re

import pytest
import typer
import yaml

from tests.docs.pages import ROOT
from tests.test_wheel import SOURCES
from wattloom.cli import app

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


def test_an_image_gets_the_sources_of_the_wheel_and_no_other_file():
    first, *rest = (line for line in (ROOT / ".dockerignore").read_text().splitlines() if line[0] != "#")
    assert first == "*"
    assert {line[1:] for line in rest if line[0] == "!"} == {*SOURCES, "requirements.lock"}
