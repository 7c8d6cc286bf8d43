"""A treasurer's work in an installation that has only the extra `billing`."""

import subprocess

import pytest
import requests

from tests.distribution.billing_install import billing_packages, install_billing, started
from tests.market.portal.set_up_forms import FORMS, code_on
from wattloom.ports import free_ports

LOADED_LATE = (
    *("market.commands.market.main", "market.commands.bill.main", "market.commands.readings"),
    *("market.commands.tariff", "market.service.renewal", "market.service.key_replacement"),
    "market.simulation.replay.practice.samples",
)
IMPORT_ALL = """
import importlib, pkgutil, sys

for part in ("backup", "billing", "meter_files", "office", "portal", "storage"):
    package = importlib.import_module(f"market.{part}")
    for module in pkgutil.walk_packages(package.__path__, f"market.{part}."):
        # The first runs when it is imported. The others need the extras `portal` and `assess`.
        if not module.name.endswith((".env", ".provider_session", ".columnar")):
            importlib.import_module(module.name)
for name in sys.argv[1:]:
    importlib.import_module(name)
"""


@pytest.fixture(scope="module")
def wattloom(tmp_path_factory):
    return install_billing(tmp_path_factory.mktemp("billing"))


def run(folder, *command):
    done = subprocess.run(command, cwd=folder, capture_output=True, text=True, check=False)
    return done.returncode, done.stderr


def test_the_extra_brings_no_solver_or_device_library():
    assert {"flask", "pillow"} <= billing_packages()
    assert not billing_packages() & {"cvxpy", "matplotlib", "numba", "paho-mqtt", "piqp", "psycopg", "scipy"}


def test_all_modules_of_billing_can_be_imported(wattloom, tmp_path):
    assert run(tmp_path, wattloom[0], "-c", IMPORT_ALL, *LOADED_LATE) == (0, "")


def test_a_command_that_needs_solvers_names_the_extra(wattloom, tmp_path):
    code, said = run(tmp_path, *wattloom, "market", "replay", "--to", "town")
    assert code == 2, said
    assert said.endswith("is not installed; run: pip install 'wattloom[market]'\n"), said
    assert not list(tmp_path.iterdir())


def test_one_command_sets_a_community_up_and_continues_later(wattloom, tmp_path):
    folder, browser, [port] = tmp_path / "vzev", requests.Session(), free_ports(1)
    browser.trust_env = False  # no proxy
    with started(wattloom, folder, port=port) as first:
        printed = code_on(browser.post(f"{first.link}?kind=vzev", FORMS["vzev"]).text)
        assert browser.post(f"{first.link}?step=confirm", {"code": printed}).status_code == 200
        assert first.wait_for_portal() == first.url
        assert browser.get(first.link).status_code == 404
        account = {"name": "kasse", "password": FORMS["vzev"]["password"]}
        assert "Import your members" in browser.post(f"{first.url}/sign-in", account).text
        code, said = run(tmp_path, *wattloom, "market", "start", "vzev")
        assert code == 1
        assert said == f"error: vzev: is running already; open {first.url}\n"
        assert run(tmp_path, *wattloom, "market", "backup", "vzev", "--to", "vzev.tar.gz")[0] == 0
    assert first.process.returncode == 0
    assert "error" not in first.log.read_text()
    with started(wattloom, folder, port=port) as again:
        assert again.link == again.url
        assert browser.get(f"{again.url}/office/community.json").json()["community"]["name"] == "Sonnenweg"
    restore = [
        *wattloom,
        "market",
        "restore",
        "vzev.tar.gz",
        "restored",
        "--take-over",
        "--last-invoice",
        "0",
    ]
    said = subprocess.run(restore, cwd=tmp_path, capture_output=True, text=True, check=True).stdout
    assert said.endswith("then start: wattloom market start restored\n")
