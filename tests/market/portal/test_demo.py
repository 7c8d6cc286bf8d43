"""The demo starts, resumes and stops, and refuses what it cannot show."""

import gzip
import re
import signal
import socket
import subprocess
import sys
import threading
import time
from concurrent.futures import Future, ThreadPoolExecutor, wait
from contextlib import closing, suppress
from datetime import date
from pathlib import Path

import psutil
import pytest

from market.commands.market import example
from market.commands.market.demo import _may_cache, _open, _serving_portal
from market.commands.market.example import PASSWORD
from market.commands.market.portal import portal_beside
from market.households.devices import DeviceState
from market.office.customers.lookup import customers_of
from market.portal.tour.page import DemoState
from market.storage.folder import SETTINGS
from market.storage.settings import SettingsError
from network.client import NotAnswered
from tests.market.portal.demos import SLOW_SHARING, check_clean_stop, read_until, started_demo
from tests.market.portal.visitor import signed_in
from tests.market.simulation.replay.days import write_days
from tests.network.waiting import TIMEOUT_S, wait_for
from tests.releases.shell import attempt
from wattloom.ports import free_address

WITH_BROKEN_BILLS = """
from market.service.run import DUTIES, Duty
from wattloom.cli import main

DUTIES[Duty.BILL] = lambda *_: round(1j)
main()
"""


@pytest.mark.long
def test_a_duty_that_keeps_failing_stops_the_demo_with_its_error(tmp_path_factory):
    scratch = tmp_path_factory.mktemp("t")
    program = [sys.executable, "-c", WITH_BROKEN_BILLS]
    with started_demo(scratch, [*SLOW_SHARING, "--homes", "2", "--past-days", "1"], program=program) as (
        demo,
        _,
    ):
        said = demo.stderr.read()
        assert demo.wait() == 1
    assert "error: the demo stops, because its bill duty has failed 5 times: TypeError: type complex" in said
    assert said.count("Traceback") == 1
    assert list(scratch.iterdir()) == []


@pytest.mark.long
def test_the_picture_moves_while_the_solver_is_compiled_and_an_interrupted_past_is_not_cached(
    tmp_path_factory,
):
    scratch, cache = tmp_path_factory.mktemp("t"), tmp_path_factory.mktemp("cache")
    settings = {"WATTLOOM_DEMO_CACHE": "1", "XDG_CACHE_HOME": str(cache), "NUMBA_CACHE_DIR": str(cache)}
    with started_demo(scratch, [*SLOW_SHARING, "--homes", "2"], **settings) as (demo, url):

        def find_compiler():
            with suppress(psutil.Error):  # another child has just ended
                children = psutil.Process(demo.pid).children()
                return [child for child in children if "compile_solvers" in " ".join(child.cmdline())]
            return []

        wait_for(find_compiler, "the compiler starts")[0].suspend()
        read_until(demo, "watch them at")
        visit = signed_in(url, "anna", PASSWORD)
        powers, heights = set(), set()

        def has_moved():
            time.sleep(0.5)
            page = visit("/demo.json")
            if page["ledger"]:
                powers.add(page["neighbourhood"]["grid_w"])
                heights.update(block["height"] for block in page["ledger"]["blocks"][-1:])
            return page["replayed_percent"] > 0 and len(powers) > 1 and len(heights) > 1

        wait_for(has_moved, "homes and blocks move")
        check_clean_stop(demo, scratch, signal.SIGTERM)
    assert list((cache / "wattloom/demo").iterdir()) == []


@pytest.mark.parametrize(
    ("changed", "may_cache"),
    [
        ({}, True),
        ({"address": "[::1]:8470"}, True),
        ({"address": "0.0.0.0:8470"}, False),
        ({"to": Path("town")}, False),
        ({"data": Path("homes.csv")}, False),
        ({"added_later": Path("tariff.yaml")}, False),
        ({"engine": "cometbft"}, False),
        ({"cache": False}, False),
    ],
)
def test_only_a_temporary_solo_demo_of_synthetic_homes_on_loopback_uses_the_cache(changed, may_cache):
    usual = {"address": "127.0.0.1:8470", "to": None, "data": None, "engine": "solo", "cache": True}
    assert _may_cache(usual | changed) == may_cache


def test_a_single_compressed_meter_file_gives_the_demo_its_homes(tmp_path):
    plain = write_days(tmp_path / "data", days=12, homes=2) / "homes.csv"
    (street := tmp_path / "street.csv.gz").write_bytes(gzip.compress(plain.read_bytes()))
    made, _ = opened(tmp_path / "town", past_days=2, data=street)
    with closing(made.town.records()) as records:
        assert [home.meter for home in records.households()] == ["h0", "h1"]


def opened(path, *, past_days=None, data=None, kind="sharing", quick=False, homes=2):
    [made], state = _open(
        path,
        None,
        ["http://localhost:8470"],
        homes=homes,
        data=data,
        speed=60,
        past_days=past_days,
        kind=kind,
        quick=quick,
    )
    return made, state.past_days


def test_a_new_demo_has_a_week_that_ends_with_invoices_and_keeps_it_when_resumed(tmp_path, capsys):
    made, past_days = opened(tmp_path / "town")
    assert made.first == date(2026, 5, 26)
    assert past_days == 7
    assert made.town.settings.day.invoices_on == 2
    with closing(made.town.records()) as records:
        customers = customers_of(made.town, records).homes.values()
    assert sorted(each.mandate is None for each in customers) == [False, True]
    resumed, past_days = opened(tmp_path / "town", past_days=3)
    assert resumed.first == made.first
    assert past_days == 7
    assert "keeps its 7" in capsys.readouterr().err


@pytest.mark.long
def test_a_quick_demo_bills_the_last_of_may_unless_it_is_given_its_past_days(tmp_path):
    made, past_days = opened(tmp_path / "short", quick=True)
    assert (made.first, past_days, made.town.settings.day.bills) == (date(2026, 5, 31), 1, "00:30")
    resumed, _ = opened(tmp_path / "short")
    assert resumed.first == made.first
    made, past_days = opened(tmp_path / "long", quick=True, past_days=3)
    assert (made.first, past_days, made.town.settings.day.bills) == (date(2026, 5, 30), 3, "08:00")


@pytest.mark.long
def test_only_a_short_past_has_hourly_slots_and_a_kept_demo_keeps_its_own(tmp_path, monkeypatch):
    short, _ = opened(tmp_path / "short", quick=True)
    longer, _ = opened(tmp_path / "longer", quick=True, past_days=2)
    assert (short.town.settings.slot_s, longer.town.settings.slot_s) == (3_600, 1_800)
    with monkeypatch.context() as earlier_release:
        earlier_release.setattr(example, "SHORT_PAST_SLOT_S", 1_800)
        opened(tmp_path / "kept", quick=True)
    (tmp_path / "kept-homes.csv").unlink()
    resumed, _ = opened(tmp_path / "kept", quick=True)
    assert (resumed.town.settings.slot_s, resumed.measured.slot_s) == (1_800, 1_800)


@pytest.mark.long
def test_three_agents_move_home_once_after_a_short_past_and_the_neighbours_stay_the_same(tmp_path):
    made, _ = opened(tmp_path / "town", quick=True, homes=7)
    cast = example.cast_of(made)
    with made.town.records() as records:
        assert all(home.is_hosted for home in records.households())
        assert example.move_agents_home(made)
        assert not example.move_agents_home(made)
        hosted = {home.home for home in records.households() if home.is_hosted}
    assert len(hosted) == 4
    assert set(cast) == hosted
    assert example.cast_of(made) == cast


def test_a_peer_to_peer_demo_of_measured_homes_lets_all_agents_order_and_keeps_its_kind(tmp_path, capsys):
    data = write_days(tmp_path / "data", days=12, homes=2)
    made, _ = opened(tmp_path / "town", data=data, kind="peer-to-peer")
    with closing(made.town.records()) as records:
        assert [home.agent_orders for home in records.households()] == [True, True]
    resumed, _ = opened(tmp_path / "town", data=data, kind="sharing")
    assert resumed.town.settings.trading.kind == "peer-to-peer"
    assert "keeps its kind, peer-to-peer" in capsys.readouterr().err


@pytest.mark.parametrize(("variables", "options"), [([], []), (["MARKET=sharing"], ["--kind", "sharing"])])
def test_make_serve_is_the_demo_without_options(variables, options):
    planned = subprocess.check_output(["make", "-n", "serve", *variables], cwd=Path(__file__).parents[3])
    assert re.search(r"market demo(.*)", planned.decode())[1].split() == options


def test_a_portal_that_has_stopped_no_longer_indexes_blocks_in_the_demos_folder(tmp_path, monkeypatch):
    monkeypatch.setattr("wattloom.supervision.LAST_STEP_S", TIMEOUT_S)
    made, _ = opened(tmp_path / "town")
    earlier_threads = set(threading.enumerate())
    with portal_beside(made.town, free_address()) as server:
        wait_for(lambda: server.started, "the portal listens")
        threads = {thread.name: thread for thread in set(threading.enumerate()) - earlier_threads}
    assert not threads["explorer"].is_alive()


def test_a_demo_stops_while_a_request_waits_for_its_ledger(tmp_path):
    made, past_days = opened(tmp_path / "town")
    address, ledgers = free_address(), [Future()]
    with ThreadPoolExecutor(1) as browser:
        with _serving_portal(made, 0, [address], DemoState(60, past_days), ledgers):
            ledgers[0].set_exception(NotAnswered("the first run has ended"))
            ledgers[0] = Future()  # as while the past is saved
            staff = signed_in(f"http://{address}", "staff", PASSWORD)
            request = browser.submit(staff, "/console/contracts.json")
            assert not wait([request], timeout=1).done
        assert wait([request], timeout=TIMEOUT_S).done


def test_the_neighbour_in_a_new_demo_has_a_house_that_is_cooled_on_sunny_days(tmp_path):
    made, _ = opened(tmp_path / "town")
    with closing(made.town.records()) as records:
        neighbour = records.household(example.cast_of(made)[1])
    devices = made.houses.devices(neighbour, DeviceState(), made.start_s)
    fortnight = devices.read(made.start_s + 14 * 86_400)
    assert fortnight.is_cooling is True
    assert fortnight.heat_pump_w > 50


def test_a_demo_that_an_earlier_release_has_kept_keeps_its_days_and_settings(tmp_path):
    [kept] = example.connect([example.open_example(tmp_path / "town", homes=2)])  # as release 0.3.0 does
    settings = (kept.town.path / SETTINGS).read_text()
    resumed, past_days = opened(tmp_path / "town")
    assert resumed.first == date(2026, 5, 12)
    assert resumed.days == 14
    assert past_days == 1
    assert (kept.town.path / SETTINGS).read_text() == settings


def test_short_measurements_shorten_the_past(tmp_path, capsys):
    made, past_days = opened(tmp_path / "town", data=write_days(tmp_path / "data", days=12, homes=2))
    assert made.days == 4
    assert past_days == 2
    assert "the past is shortened to 2" in capsys.readouterr().err


def test_generated_homes_of_other_days_are_neither_used_nor_overwritten(tmp_path):
    left = tmp_path / "town-homes.csv"
    left.write_text(text := "slot_start,home_id,load_kwh,pv_kwh\n2026-05-04T00:00+02:00,home0001,0.1,0\n")
    with pytest.raises(SettingsError, match="has another market's days; delete it"):
        opened(tmp_path / "town")
    assert left.read_text() == text
    assert list(tmp_path.iterdir()) == [left]


def test_a_taken_port_is_refused_with_a_remedy_for_make_before_anything_is_made(tmp_path):
    with socket.create_server(("127.0.0.1", 0)) as taken:
        address = f"127.0.0.1:{taken.getsockname()[1]}"
        refused = attempt(f"market demo --address {address} --to", tmp_path / "town")
    assert refused.exit_code == 1
    assert list(tmp_path.iterdir()) == []
    [(assignment, other)] = re.findall(r"`make serve (ADDRESS=(.+?))`", refused.stderr)
    planned = subprocess.check_output(["make", "-n", "serve", assignment], cwd=Path(__file__).parents[3])
    assert f'--address "{other}"' in planned.decode()


@pytest.mark.long
@pytest.mark.parametrize(
    ("options", "told"),
    [
        ("--homes 3", "two utilities need 4 homes"),
        ("--speed 600", "150 at most"),
        ("--to .", "name a new folder"),
    ],
)
def test_a_network_that_cannot_be_shown_is_refused_before_anything_is_made(
    tmp_path, monkeypatch, options, told
):
    monkeypatch.chdir(tmp_path)
    (tmp_path / "notes.txt").touch()
    refused = attempt(f"market demo --engine cometbft --address {free_address()} {options}")
    assert refused.exit_code == 2
    assert told in refused.stderr
    assert [each.name for each in tmp_path.iterdir()] == ["notes.txt"]
