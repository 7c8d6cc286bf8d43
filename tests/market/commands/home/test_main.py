# ruff: noqa: F811 - fixtures of other files
"""`wattloom home` against a portal and a ledger in this process."""

import json
import shutil
import subprocess
import time
from datetime import timedelta
from unittest.mock import patch

import pytest

from market.home_app.folder import HomeFolder
from market.households.consent import ON_JOINING
from market.households.household import HomeBattery
from market.households.readings import Source
from tests.market.commands.home.support import HOME, made, town, url  # noqa: F401 - fixtures
from tests.market.devices.evcc_stand_in import running_evcc
from tests.market.home_app.harness import pairing_code, wattloom_home
from tests.market.portal.conftest import billed_town, copy_of, portal, with_ledger  # noqa: F401
from tests.market.portal.support import put_days
from wattloom.ports import LOOPBACK, free_ports


@pytest.mark.long
def test_init_changes_nothing_until_it_reaches_the_ledger_and_goes_on_with_the_same_code(
    portal, url, tmp_path
):
    before, folder = portal.records.household(HOME), tmp_path / "my home"
    init = ("init", folder, "--portal", url, "--code")
    assert "the pairing code is wrong" in wattloom_home(*init, "7K2M-Q9XD-41TR").output
    code = pairing_code(url, portal.accounts, HOME)
    assert "is not paired yet" in wattloom_home("status", folder).output
    with patch("market.home_app.link.TIMEOUT_S", 0.1):
        failed = wattloom_home(*init, code, "--gateway", f"{LOOPBACK}:{free_ports(1)[0]}")
    assert failed.exit_code == 1
    assert "Your utility still runs your agent" in failed.output
    assert portal.records.household(HOME) == before

    home = HomeFolder(folder)
    home.settings_file.write_text(home.settings_file.read_text().replace("gateways", "# gateways"))
    with patch("market.home_app.link.TIMEOUT_S", 60):
        done = wattloom_home("init", folder, "--ask", typed=f"{code}\n\n")
    assert "this computer is the agent of town.home0001" in done.output
    assert home.settings().battery == before.battery
    assert portal.records.household(HOME).battery is None
    told = portal.records.readings(0, 2**40, source=Source.LIVE, home=HOME)
    assert home.store(home.settings(), home.facts()).readings(0, 2**40, source=Source.LIVE) == told
    assert {each.stat().st_mode & 0o077 for each in (folder, home.key_file, folder / "home.db")} == {0}
    assert wattloom_home("init", folder).exit_code == 0
    shown = wattloom_home("status", folder, "--json")
    assert shown.exit_code == 1
    assert json.loads(shown.stdout)["is_running"] is False

    with patch("market.home_app.utility.time") as clock:
        clock.time.return_value = time.time() - 3 * 3_600
        assert "clock is 3 hours behind" in wattloom_home("leave", folder).output
    left = wattloom_home("leave", folder)
    assert left.exit_code == 0
    assert "have not moved" not in left.output
    assert portal.records.household(HOME) == before
    for command in ("status", "run"):
        assert "has moved back" in wattloom_home(command, folder).output
    of_another = pairing_code(url, portal.accounts, "home0002")
    assert "holds the data of town.home0001" in wattloom_home(*init, of_another).output


@pytest.mark.long
def test_init_links_evcc_and_the_utility_gets_back_a_battery_that_any_release_reads(portal, url, tmp_path):
    folder, code = tmp_path / "home", pairing_code(url, portal.accounts, HOME)
    with running_evcc() as evcc, patch("market.home_app.link.TIMEOUT_S", 60):
        options = "--portal", url, "--code", code, "--evcc", evcc.url, "--set", "battery.power_kw=4"
        done = wattloom_home("init", folder, *options)
    assert done.exit_code == 0, done.output
    assert f"wattloom home check {folder}" in done.output
    assert "live balance" not in done.output  # a battery with modes only cannot follow it
    settings = HomeFolder(folder).settings()
    assert settings.devices.evcc.url == evcc.url
    assert settings.battery == HomeBattery(capacity_kwh=10, power_kw=4, modes_only=True)
    left = wattloom_home("leave", folder)
    assert left.exit_code == 0
    assert "have not moved" in left.output
    assert portal.records.household(HOME).battery == HomeBattery(capacity_kwh=10, power_kw=4)


@pytest.mark.long
def test_init_offers_the_live_balance_with_its_worth_and_gives_no_consent(portal, url, tmp_path):
    put_days(portal, portal.today() - timedelta(days=10), 8, balance_nano=500_000_000)
    folder, code = tmp_path / "home", pairing_code(url, portal.accounts, HOME)
    with patch("market.home_app.link.TIMEOUT_S", 60):
        assert "live balance" not in wattloom_home("init", folder, "--portal", url, "--code", code).output
    with HomeFolder(folder).settings_file.open("a") as settings:
        settings.write('\n[devices]\nlink = "mqtt"\nmqtt = { host = "localhost" }\n')
    told = " ".join(wattloom_home("init", folder).output.split())
    assert f"the live balance is off until you agree at {url}/home/devices#balance" in told
    assert "about 4.00 EUR more over 8 recent days" in told
    assert portal.records.household(HOME).consents == ON_JOINING


@pytest.mark.parametrize(
    ("words", "sentence"),
    [
        ((), "add --portal"),
        (("--evcc", "http://127.0.0.1:1", "--home-assistant", "http://127.0.0.1:2"), "leave one side out"),
        (("--portal", "http://example.org"), "write https://"),
        (("--portal", "example.org"), "is not a portal's address"),
        (("--portal", "https://example.org", "--page", "here"), "--page: 'here' is not an IP address"),
        (("--set", "grid"), "write NAME=VALUE"),
        (("--set", "grid=sensor.grid"), "need --home-assistant"),
    ],
)
def test_a_wrong_option_is_named_and_leaves_no_folder(tmp_path, words, sentence):
    failed = wattloom_home("init", tmp_path / "home", *words)
    assert failed.exit_code == 2
    assert sentence in failed.output
    assert not (tmp_path / "home").exists()


def test_a_portal_that_is_away_and_a_foreign_folder_are_named(tmp_path):
    init = ("--portal", f"http://{LOOPBACK}:{free_ports(1)[0]}", "--code", "X")
    assert "cannot be reached" in wattloom_home("init", tmp_path / "home", *init).output
    assert "is not empty" in wattloom_home("init", tmp_path, *init).output
    assert "is not the folder of a home's agent" in wattloom_home("run", tmp_path).output


@pytest.mark.skipif(shutil.which("systemd-analyze") is None, reason="this machine has no systemd to ask")
def test_systemd_takes_the_unit(tmp_path):
    analyze = "systemd-analyze"
    home, unit = HomeFolder.create(tmp_path / "100% home"), tmp_path / "wattloom-home.service"
    home.settings_file.write_text('portal = "https://example.org"')
    unit.write_text(wattloom_home("unit", home.path).stdout)
    assert f'home run "{tmp_path}/100%% home"' in unit.read_text()
    subprocess.run([analyze, "verify", "--man=no", "--recursive-errors=no", unit], check=True)
    subprocess.run([analyze, "security", "--offline=true", "--threshold=30", unit], check=True)


@pytest.mark.parametrize(
    ("written", "sentence"),
    [('"6:30"', ""), ("06:30:00", ""), ("06:30", "straight quotes"), ('"25:00"', 'such as "07:00"')],
)
def test_a_time_of_day_is_read_as_people_write_it(tmp_path, written, sentence):
    home = HomeFolder.create(tmp_path / "home")
    home.settings_file.write_text(f'portal = "https://example.org"\n[car]\nleaves = {written}\n')
    if sentence:
        assert sentence in wattloom_home("unit", home.path).output
    else:
        assert str(home.settings().car.leaves) == "06:30:00"
