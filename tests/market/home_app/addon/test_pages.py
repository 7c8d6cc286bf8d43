"""The add-on's pages as ingress asks for them, and its files as the Supervisor reads them."""

import json
import re
import struct
import tomllib
from dataclasses import replace
from types import SimpleNamespace

import pytest
import typer
import yaml

from market.agents.pairing import BalanceWorth
from market.agents.wording import as_english
from market.home_app.addon.home import AddonHome
from market.home_app.addon.main import supervisor_address
from market.home_app.folder import HomeFolder
from market.home_app.page.set_up.app import create_addon_page
from market.home_app.settings import HomeError, HomeSettings
from market.households.consent import WITH_BALANCE
from market.portal.language import catalogue
from tests.market.home_app.addon.supervisor import OWN_ADDRESS, PREFIX
from tests.market.home_app.harness import ROOT, wattloom_home
from tests.market.home_app.page.family import Family
from wattloom.cli import app
from wattloom.ports import LOOPBACK, free_ports

INGRESS = {"X-Ingress-Path": PREFIX, "X-Forwarded-Host": "homeassistant.local:8123"}


@pytest.fixture
def url():
    """Return an address at which nothing answers."""
    return f"http://{LOOPBACK}:{free_ports(1)[0]}"


@pytest.fixture
def home(tmp_path, url):
    return AddonHome(HomeFolder.create(tmp_path / "home"), f"{url}/core", "hunter2")


@pytest.fixture
def client(home):
    made = create_addon_page(home, OWN_ADDRESS).test_client()
    made.environ_base["REMOTE_ADDR"] = OWN_ADDRESS
    return made


def test_every_link_has_the_prefix_and_only_home_assistant_may_frame_the_page(client):
    assert client.get("/", headers=INGRESS).location == f"{PREFIX}/set-up"
    page = client.get("/set-up", headers=INGRESS)
    links = re.findall(r'(?:href|src|action)="(/[^"]*)"', page.text)
    assert len(links) > 4
    assert [each for each in links if not each.startswith(f"{PREFIX}/")] == []
    assert (page.content_security_policy.frame_ancestors, page.content_security_policy.script_src) == (
        "'self'",
    ) * 2
    assert client.get("/set-up.json", headers=INGRESS).json["stage"] == "pair"


@pytest.mark.parametrize("path", ["/", "/set-up", "/today.json", "/static/portal.css"])
def test_another_address_is_refused_whatever_its_headers_say(client, path):
    headers = INGRESS | {"X-Forwarded-For": OWN_ADDRESS}
    assert client.get(path, headers=headers, environ_base={"REMOTE_ADDR": LOOPBACK}).status_code == 403


@pytest.mark.parametrize("prefix", ["", "//example.org", f"{PREFIX}/..", f'{PREFIX}"'])
def test_a_path_that_is_not_of_ingress_is_refused(client, prefix):
    assert client.get("/set-up", headers={"X-Ingress-Path": prefix}).status_code == 403


@pytest.mark.parametrize(
    ("sent", "sentence"),
    [
        ({"Sec-Fetch-Site": "same-site"}, "came from another site"),
        ({"Origin": "null"}, "came from another site"),
        ({"Origin": "http://homeassistant.local:1880"}, "came from another site"),
        ({"Origin": "http://homeassistant.local:8123"}, "cannot be reached"),  # it asks who the user is
    ],
)
def test_only_forms_of_home_assistants_own_origin_are_read(client, sent, sentence):
    assert sentence in client.post("/set-up/pair", headers=INGRESS | sent).text


@pytest.mark.parametrize(
    ("form", "sentence"),
    [
        ({"portal": 'x"><b>/home'}, "Write the portal&#39;s address as"),
        ({"gateway": "no port"}, "Write the ledger&#39;s address as"),
        ({}, "The portal does not answer"),
    ],
)
def test_a_pairing_that_fails_names_the_remedy_and_keeps_what_was_typed(client, home, url, form, sentence):
    home.is_administrator = lambda _user: True
    page = client.post("/set-up/pair", headers=INGRESS, data={"portal": url, "code": "7K2M"} | form)
    assert page.status_code == 422
    assert sentence in page.text
    assert 'value="7K2M"' in page.text
    assert "<b>/home" not in page.text
    assert home.stage == "pair"
    assert not home.folder.settings_file.exists()


def test_a_family_whose_browser_keeps_its_key_is_sent_to_the_portal_outside_the_frame(client, home, url):
    home.draft, home._is_picked, home.key_to_confirm = HomeSettings(portal=url), True, "0a1b2c3d"
    page = client.get("/set-up", headers=INGRESS).text
    assert "confirm the key 0a1b2c3d" in page
    assert f'href="{url}/home/agent" target="_blank"' in page


def test_linked_devices_bring_the_offer_of_the_live_balance_until_the_family_agrees(client, home):
    family, worth = Family(), BalanceWorth(days=21, saved_nano=7_200_000_000)
    source = replace(family.source, check=SimpleNamespace(report=None), balance_worth=lambda: worth)
    home._is_admitted, home._agent = True, SimpleNamespace(source=source)
    page = client.get("/set-up", headers=INGRESS).text
    assert "about €7.20 more over 21 recent days" in page
    assert 'href="https://portal.example.org/home/devices#balance" target="_blank"' in page
    assert client.get("/set-up.json", headers=INGRESS).json["balance_worth"]["days"] == 21
    family.change(consents=WITH_BALANCE)
    assert "live balance" not in client.get("/set-up", headers=INGRESS).text


def test_a_page_is_finished_when_the_agent_ends_while_it_is_drawn(client, home):
    family = Family()

    def end_and_give_status():
        home._agent = None
        return family.source.status()

    home._agent = SimpleNamespace(source=replace(family.source, status=end_and_give_status))
    assert [client.get("/today", headers=INGRESS).status_code for _ in range(2)] == [200, 303]


def test_a_damaged_folder_is_named_on_the_page_that_pairs_anew(home, url):
    home.folder.put_settings(HomeSettings(portal=url))
    restarted = AddonHome(home.folder, home.url, "hunter3")
    assert restarted.stage == "pair"
    assert "market.json: is missing or damaged" in as_english(restarted.problem)


def test_the_trusted_address_is_that_of_the_supervisors_url_unless_one_is_given():
    assert supervisor_address("http://localhost/core", "") == LOOPBACK
    assert supervisor_address("http://localhost/core", OWN_ADDRESS) == OWN_ADDRESS
    with pytest.raises(HomeError, match="--supervisor: is no IP address"):
        supervisor_address("http://localhost/core", "all")


def test_the_command_refuses_to_run_without_a_supervisor(tmp_path, url, monkeypatch):
    monkeypatch.delenv("SUPERVISOR_TOKEN", raising=False)
    addresses = ("--home-assistant", url, "--page", f"{LOOPBACK}:0", "--supervisor", OWN_ADDRESS)
    done = wattloom_home("add-on", tmp_path / "home", *addresses)
    assert done.exit_code == 2
    assert "wattloom home init" in done.output
    assert list(tmp_path.iterdir()) == []


def test_the_add_ons_files_agree_with_the_command_and_the_release():
    config, built = yaml.safe_load((ROOT / "config.yaml").read_text()), (ROOT / "Dockerfile").read_text()
    project = tomllib.loads((ROOT / "pyproject.toml").read_text())["project"]
    _, group, command, *words = json.loads(re.search(r"^CMD (.*)", built, re.MULTILINE)[1])
    found = typer.main.get_command(app).commands[group].load().commands[command]
    options = found.make_context(command, words).params
    assert config["version"] == project["version"], "Home Assistant offers an update when this changes"
    assert options["page"] == f"0.0.0.0:{config['ingress_port']}"
    assert str(options["folder"]).startswith("/data/")
    assert re.search(r'"\.\[(\w+)\]"', built)[1] == "home"
    assert config["ingress"] is config["homeassistant_api"] is True
    assert not config.keys() & {"ports", "host_network", "map", "privileged", "hassio_api"}
    assert yaml.safe_load((ROOT / "repository.yaml").read_text())["name"]


def test_the_store_finds_a_square_icon_and_a_page_whose_buttons_exist():
    assert struct.unpack(">4x4s8xII", (ROOT / "icon.png").read_bytes()[:24]) == (b"\r\n\x1a\n", 128, 128)
    of_home_assistant = {"Watchdog", "Show in sidebar", "Start", "Wattloom", "Log"}
    buttons = set(re.findall(r"\*\*(.+?)\*\*", (ROOT / "DOCS.md").read_text())) - of_home_assistant
    assert len(buttons) > 5
    assert buttons - catalogue("de").keys() == set()


def test_the_store_and_the_sidebar_hide_the_add_on_from_nobody():
    defaults = {
        "stage": "stable",
        "advanced": False,
        "panel_admin": True,
    }  # the Supervisor's apps/validate.py
    config = defaults | yaml.safe_load((ROOT / "config.yaml").read_text())
    assert [config[each] for each in defaults] == ["stable", False, False]
