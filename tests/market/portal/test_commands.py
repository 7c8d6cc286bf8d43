import re
import socket
import subprocess
import sys
from contextlib import nullcontext
from unittest.mock import Mock

import pytest
from typer.testing import CliRunner

from market.storage.folder import Town
from wattloom.cli import app as commands
from wattloom.ports import free_ports


def wattloom(*arguments):
    program = [sys.executable, "-m", "wattloom", "market", *map(str, arguments)]
    return subprocess.run(program, capture_output=True, text=True, check=False)


def test_an_invitation_is_a_link_that_the_portal_takes(town, app, portal):
    link = wattloom("invite", town.path, "home0001", "--url", "https://energy.example").stdout.strip()
    code = re.fullmatch("https://energy.example/welcome/(.+)", link).group(1)
    accounts = type(portal.accounts)(Town(town.path).accounts_url)
    assert accounts.invitation(code, now_s=0).home == "home0001"
    accounts.close()


@pytest.mark.long
def test_an_invitation_leads_to_where_the_portal_is_served(town):
    [port] = free_ports(1)
    program = [
        sys.executable,
        "-m",
        "wattloom",
        "market",
        "portal",
        town.path,
        "--address",
        f"127.0.0.1:{port}",
    ]
    with subprocess.Popen(program, stderr=subprocess.PIPE, text=True) as served:
        try:
            assert any("is at" in line for line in served.stderr)
            socket.create_connection(("127.0.0.1", port)).close()  # scripts go on as soon as they read that
        finally:
            served.kill()
    assert wattloom("invite", town.path, "home0001").stdout.startswith(f"http://localhost:{port}/welcome/")


@pytest.mark.parametrize(("options", "is_warned"), [([], True), (["--replayed"], False)])
def test_the_portal_of_a_replay_warns_unless_it_goes_by_its_clock(town, monkeypatch, options, is_warned):
    monkeypatch.setattr("market.commands.market.portal._server", lambda *_, **__: nullcontext(Mock()))
    monkeypatch.setattr("gc.freeze", lambda: None)
    monkeypatch.setattr("wattloom.logs.configure", lambda: None)
    served = CliRunner().invoke(commands, ["market", "portal", str(town.path), *options])
    assert served.exit_code == 0
    assert ("add --replayed" in served.stderr) == is_warned


def test_nobody_is_invited_to_a_home_that_does_not_exist(town):
    refused = wattloom("invite", town.path, "home0099")
    assert (refused.returncode, refused.stdout) == (2, "")
    assert "home0099: is not a home of this market" in refused.stderr
