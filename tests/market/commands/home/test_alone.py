# ruff: noqa: F811 - fixtures of other files
"""`wattloom home` without a market, and the way into one and out again."""

import asyncio
import json
import socket
from contextlib import nullcontext
from unittest.mock import patch

import pytest
from msgspec.structs import replace

from market.home_app.alone.tariff import PricePeriod
from market.home_app.folder import HomeFolder
from market.home_app.page.server import Page
from market.home_app.run import run_until
from market.households.readings import Reading, Source
from tests.market.commands.home.support import HOME, made, town, url  # noqa: F401 - fixtures
from tests.market.devices.evcc_stand_in import running_evcc
from tests.market.home_app.alone.price_source import running_price_source
from tests.market.home_app.harness import pairing_code, wattloom_home
from tests.market.portal.conftest import portal  # noqa: F401
from wattloom.ports import LOOPBACK, free_ports

PRICES = {"time_zone": "Europe/Berlin", "cents_per_kwh": 32, "feed_in_cents_per_kwh": 8}


def options(**answers):
    return [word for name, each in (PRICES | answers).items() for word in ("--set", f"tariff.{name}={each}")]


def test_a_terminal_asks_for_the_tariff_if_the_family_names_no_portal(tmp_path):
    answers = ["", "Europe/Vienna", "", "", "30", "22:00-06:00 21; weekend 06:00-22:00 25", "8", "", ""]
    done = wattloom_home("init", tmp_path, "--ask", typed="\n".join(answers) + "\n")
    assert "without a market" in done.output, done.output
    assert "for MQTT, add the tables [battery], [devices] and [devices.mqtt]" in done.output
    tariff = HomeFolder(tmp_path).settings().tariff
    assert (tariff.cents_per_kwh, tariff.spot_source, tariff.connection_kw) == (30, "", 14)
    assert tariff.periods[1] == PricePeriod(hours="06:00-22:00", days="weekend", cents_per_kwh=25)
    assert wattloom_home("init", tmp_path, "--set", "tariff.cents_per_kwh=31").exit_code == 0
    changed = HomeFolder(tmp_path).settings().tariff
    assert (changed.cents_per_kwh, changed.periods) == (31, tariff.periods)
    assert "no whole day yet" in wattloom_home("status", tmp_path).output
    assert "no utility to move back to" in wattloom_home("leave", tmp_path).output


def test_a_terminal_asks_again_for_a_mistaken_answer_and_keeps_the_others(tmp_path):
    answers = ["Vienna", "", "", "0.3", "22:00-06:00 21; 05:00-08:00 40", "8,2", ""]
    corrected = ["8.2", "30", "Europe/Vienna", "22:00-06:00 21", ""]
    done = wattloom_home("init", tmp_path, "--alone", "--ask", typed="\n".join(answers + corrected) + "\n")
    assert done.exit_code == 0, done.output
    assert "--set" not in done.output, done.output
    assert "two prices for one time, such as on Mondays at 05:00" in done.output
    tariff = HomeFolder(tmp_path).settings().tariff
    assert (tariff.time_zone, tariff.cents_per_kwh, tariff.feed_in_cents_per_kwh) == (
        "Europe/Vienna",
        30,
        8.2,
    )
    assert tariff.periods == (PricePeriod(hours="22:00-06:00", cents_per_kwh=21),)
    of_option = wattloom_home("init", tmp_path, "--ask", *options(cents_per_kwh=0.3), typed="\n" * 9)
    assert of_option.exit_code == 2
    assert "--set tariff.cents_per_kwh: is 0.3" in of_option.output


def test_stored_periods_are_asked_again_and_no_whole_price_becomes_a_surcharge(tmp_path):
    def prices_after(*answers):
        typed = "\n".join(["", "", *answers, "", "", ""]) + "\n"
        done = wattloom_home("init", tmp_path, "--ask", typed=typed)
        assert done.exit_code == 0, done.output
        tariff = HomeFolder(tmp_path).settings().tariff
        return tariff.cents_per_kwh, tariff.periods

    wattloom_home("init", tmp_path, "--alone", *options(periods="22:00-06:00 21"))
    night = PricePeriod(hours="23:00-06:00", cents_per_kwh=19)
    assert prices_after("", "", "23:00-06:00 19") == (32, (night,))
    assert prices_after("", "33", "") == (33, (night,))
    spot = ["--set", "tariff.spot_source=./prices", "--set", "tariff.spot_vat_percent=19"]
    assert "add --set tariff.cents_per_kwh=" in wattloom_home("init", tmp_path, *spot).output
    spot += ["--set", "tariff.cents_per_kwh=18"]
    assert "add --set tariff.periods=" in wattloom_home("init", tmp_path, *spot).output
    assert prices_after("./prices", "19", "", "18", "") == (18, ())


def test_a_terminal_asks_for_the_reserve_of_a_battery(tmp_path):
    tariff = options(currency="EUR", spot_source="none", periods="none", connection_kw=14)
    sizes = ("--set", "battery.capacity_kwh=10", "--set", "battery.power_kw=4")

    def reserve_share(name, *words, typed=""):
        path = tmp_path / name
        done = wattloom_home(
            "init", path, "--alone", *tariff, "--evcc", site.url, *sizes, *words, typed=typed
        )
        assert done.exit_code == 0, done.output
        return HomeFolder(path).settings().battery.reserve_share

    with running_evcc() as site:
        assert reserve_share("typed", "--ask", typed="0.2\n20\n") == 0.2
        assert reserve_share("typed", "--ask", typed="\n") == 0.2
        assert reserve_share("proposed", "--ask", typed="\n") == 0.1
        assert reserve_share("given", "--ask", "--set", "battery.reserve_share=0.3") == 0.3
        assert reserve_share("unasked", "--no-ask") == 0
        with pytest.raises(AssertionError, match="Aborted"):
            reserve_share("piped", "--ask")  # the input ends before the question


@pytest.mark.parametrize(
    ("words", "sentence"),
    [
        ([], "add --portal, or --alone"),
        (["--alone"], "add --set tariff.time_zone=VALUE"),
        (["--alone", "--code", "7K2M"], "leave out --portal, --code"),
        (["--portal", f"http://{LOOPBACK}:1", *options()], "needs --alone"),
        (["--alone", *options(periods="night")], "--set tariff.periods: has 'night'"),
        (["--alone", *options(prise=3)], "--set tariff.prise: is unknown"),
        (["--alone", *options(spot_source="entsoe", bidding_zone="AT", spot_vat_percent=20)], "prices.token"),
    ],
)
def test_a_mistake_is_named_and_writes_no_settings(tmp_path, words, sentence):
    done = wattloom_home("init", tmp_path, *words)
    assert done.exit_code == 2
    assert sentence in done.output
    assert not (tmp_path / "home.toml").exists()


def test_the_agent_alone_contacts_only_its_devices_and_its_price_source(tmp_path):
    contacted, connect = set(), socket.socket.connect

    def connect_and_note(connection, address):
        contacted.add(address)
        connect(connection, address)

    async def run_until_a_step(folder):
        stop = asyncio.Event()
        shown = {"tell": print, "serve": lambda _source: nullcontext(Page("", None))}
        agent = asyncio.create_task(run_until(stop, folder, dry_run=False, **shown))
        while not (folder.status_file.exists() and source.asked) and not agent.done():
            await asyncio.sleep(0.02)
        stop.set()
        await agent

    with running_evcc() as site, running_price_source() as source:
        spot = options(spot_source=source.url, spot_vat_percent=19)
        done = wattloom_home(
            "init", tmp_path, "--alone", *spot, "--evcc", site.url, "--set", "battery.power_kw=4"
        )
        assert done.exit_code == 0, done.output
        with patch("socket.socket.connect", connect_and_note):
            asyncio.run(run_until_a_step(HomeFolder(tmp_path)))
    assert contacted == {(LOOPBACK, int(site.url.rpartition(":")[2])), source.server_address}
    step = json.loads((tmp_path / "status.json").read_text())
    assert step["telemetry"]["stored_wh"] == 5_000
    assert "until the agent has seen a whole day" in step["doing"]


@pytest.mark.long
def test_a_home_pairs_later_with_its_devices_and_readings_and_runs_alone_again_after_leaving(
    portal, url, tmp_path
):
    path = tmp_path / "home"
    with running_evcc() as site:
        wattloom_home("init", path, "--alone", *options(), "--evcc", site.url, "--set", "battery.power_kw=4")
    folder = HomeFolder(path)
    alone, midnight_s = folder.settings(), 1_768_172_400  # 12 January 2026 in Berlin
    folder.align_history(alone)
    store = folder.store(alone, folder.facts_for(alone))
    store.put_readings(midnight_s, {"home": Reading(net_wh=[100] * 96)}, source=Source.LIVE)

    def own_day():
        folder.align_history(folder.settings())  # as the agent does when it starts
        return store.readings(midnight_s, midnight_s + 1, source=Source.LIVE)[midnight_s]["home"].net_wh

    pair = ("init", path, "--portal", url, "--code", pairing_code(url, portal.accounts, HOME))
    with patch("market.home_app.link.TIMEOUT_S", 0.1):
        assert wattloom_home(*pair, "--gateway", f"{LOOPBACK}:{free_ports(1)[0]}").exit_code == 1
    assert folder.settings() == alone
    assert own_day() == [100] * 96
    with patch("market.home_app.link.TIMEOUT_S", 60):
        assert "this computer is the agent of town.home0001" in wattloom_home(*pair).output
    assert folder.settings() == replace(alone, portal=url)
    assert own_day() == [400] * 24

    assert "run `wattloom home leave" in wattloom_home("init", path, "--alone").output
    assert wattloom_home("leave", path).exit_code == 0
    assert wattloom_home("init", path, "--alone").exit_code == 0
    assert folder.settings() == alone
    assert own_day() == [100] * 96
    assert not json.loads(wattloom_home("status", path, "--json").stdout)["has_left"]
