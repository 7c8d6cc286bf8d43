"""A stop reaches the service wherever it works. Tests count what is done after it, and time nothing."""

import asyncio
import signal
import subprocess
import sys
import threading
from contextlib import closing
from datetime import date, timedelta
from functools import partial
from types import SimpleNamespace

import pytest

from market.agents import main_loop
from market.agents.agent import Agent
from market.agents.forecast.outlook import day_problems
from market.agents.ledger import StandaloneLedger
from market.agents.without_community import relive_alone
from market.homes.many_homes import ManyHomes
from market.homes.shards import plan_in_shards
from market.households.household import HomeBattery, Household
from market.pricing.exchange_prices import ask_late
from market.readings import inbox
from market.readings.estimates import estimate_day
from market.readings.file_import import take_file
from market.service.duties.erasure import erase_due
from market.service.duties.grid_services import _make_baselines
from market.service.run import DUTIES, SKIPPED, run
from market.simulation.sample_homes.synthetic import synthetic_community
from market.storage.agenda import Duty
from market.storage.clock import LiveClock
from tests.market.service.town import FIRST, HOMES, OPENS, make_town, opened, start_s, write_readings
from wattloom.health import Part
from wattloom.processes import run_until_stopped
from wattloom.supervision import Supervisor, Task

DAY = timedelta(days=1)

terminate = partial(signal.raise_signal, signal.SIGTERM)


def stopped(work):
    with pytest.raises(KeyboardInterrupt):
        run_until_stopped(work, within_s=3_600)  # a slow machine must not end the tests' process


def stopped_in_thread(work):
    """Run `work` in a worker thread; it gets a function that sends SIGTERM and waits until that is heard."""
    heard = threading.Event()

    def stop():
        signal.pthread_kill(threading.main_thread().ident, signal.SIGTERM)
        heard.wait()

    async def service():
        try:
            await asyncio.to_thread(work, stop)
        finally:
            heard.set()

    stopped(service())


@pytest.mark.parametrize("number", [signal.SIGTERM, signal.SIGINT])
def test_a_service_that_skips_days_of_late_duties_stops_between_two(tmp_path, number):
    town, notes = make_town(tmp_path / "town"), []

    def told(_, note):
        notes.append(note)
        if len(notes) == 1:
            signal.raise_signal(number)

    async def catch_up():
        async with opened(town) as market:
            await market.clock.wait_until(start_s(OPENS + 5 * DAY))
            live = LiveClock()  # it waits for nothing that is past
            live.seconds, market.clock = market.clock.seconds, live
            await run(market, from_s=start_s(FIRST), told=told, only=lambda each: each.duty is Duty.SLOT)

    before = signal.signal(signal.SIGINT, signal.default_int_handler)  # a shell's `&` lets it be ignored
    try:
        stopped(catch_up())
    finally:
        signal.signal(signal.SIGINT, before)
    assert notes in ([SKIPPED], [SKIPPED] * 2)


def test_a_stop_leaves_the_other_meter_files_to_the_next_start(tmp_path, monkeypatch):
    town = make_town(tmp_path / "town")
    for number in range(3):
        write_readings(town.inbox / f"{number}.csv", FIRST + number * DAY)

    def morning(stop):
        def take_and_stop(*given, **named):
            imported = take_file(*given, **named)
            stop()
            return imported

        with monkeypatch.context() as patched:
            patched.setattr(inbox, "take_file", take_and_stop)
            inbox.import_inbox(town, records)

    with closing(town.records()) as records:
        stopped_in_thread(morning)
        assert len(list(town.inbox.glob("*.csv"))) == 2
        assert len(records.due_days()) == 1
        assert inbox.import_inbox(town, records) == []
        assert len(list(town.inbox.glob("*.csv"))) == 0
        assert len(records.due_days()) == 3


@pytest.fixture(scope="module")
def street(tmp_path_factory):
    homes = (
        *HOMES,
        Household(home="cy", meter="AT3", battery=HomeBattery(capacity_kwh=5, power_kw=2)),
        Household(home="gone", meter="AT4", until=OPENS, wants_erasure=True),
    )
    town = make_town(tmp_path_factory.mktemp("street") / "town", homes)
    ledger = StandaloneLedger(town.settings.calendar, town.tariff())
    with closing(town.records()) as records:
        yield SimpleNamespace(
            town=town,
            settings=town.settings,
            records=records,
            ledger=ledger,
            agents=[Agent(each, ledger, records) for each in homes],
            models=synthetic_community(homes=3, slots=4, slot_s=3_600).homes,
            file=write_readings(town.path / "day.csv"),
        )


LONG_WORK = {
    "one meter file": lambda it: take_file(it.town, it.records, it.file),
    "estimates": lambda it: estimate_day(it.town, it.records, FIRST + DAY),
    "erasure": lambda it: erase_due(it.town, it.records, date(2026, 1, 1)),
    "late spot prices": lambda it: ask_late(it.town, [FIRST]),
    "savings": lambda it: relive_alone(it.records.households(), it.ledger, it.records, FIRST),
    "baselines": lambda it: _make_baselines(it, FIRST, [], {}),
    "reading devices": lambda it: main_loop.observe(it.agents, start_s(FIRST)),
    "steering devices": lambda it: main_loop.steer(it.agents, start_s(FIRST)),
    "plans": lambda it: main_loop.plan_slot(it.agents, start_s(FIRST)),
    "a session's problems": lambda it: day_problems(
        it.agents, it.settings.slots_of(FIRST), at_s=start_s(FIRST)
    ),
    "plans alone": lambda it: ManyHomes(it.models).alone_kwh,
    "a joint plan": lambda it: plan_in_shards(ManyHomes(it.models), [], penalty_per_kwh=1.0),
}


@pytest.mark.parametrize("name", LONG_WORK)
def test_work_that_grows_with_the_town_breaks_off_at_a_stop(street, name):
    ends = []

    def work(stop):
        stop()
        try:
            LONG_WORK[name](street)
        except asyncio.CancelledError:
            ends.append("broken off")

    stopped_in_thread(work)
    assert ends == ["broken off"]


def test_work_that_blocks_the_loop_breaks_off_and_the_clean_up_runs_whole(street):
    steps = []

    async def service():
        try:
            terminate()
            LONG_WORK["plans"](street)
            steps.append("planned")
        finally:
            for _ in range(5):
                terminate()
                await asyncio.sleep(0)
            steps.append("cleaned up")

    stopped(service())
    assert steps == ["cleaned up"]


class GoesOn(BaseException):
    """Ends a service that has missed its stop."""


async def fail_in_clean_up(rounds, *_: object):
    if rounds:
        raise GoesOn
    rounds.append("first")
    terminate()
    try:
        await asyncio.Event().wait()
    finally:
        raise OSError("the disk is full")


@pytest.mark.parametrize("way", ["keep", "repeat", "duty"])
def test_a_clean_up_that_fails_does_not_undo_the_stop(tmp_path, monkeypatch, way):
    task, rounds = Task(Part.MARKET, "work", "", "", does="works"), []
    work = partial(fail_in_clean_up, rounds)

    async def duty():
        monkeypatch.setitem(DUTIES, Duty.SLOT, work)
        async with opened(make_town(tmp_path / "town")) as market:
            await run(market)

    ways = {
        "keep": partial(Supervisor().keep, task, work),
        "repeat": partial(Supervisor().repeat, task, work, every_s=0),
        "duty": duty,
    }
    stopped(ways[way]())
    assert rounds == ["first"]


STUCK = """
import asyncio, signal, threading
from wattloom.processes import run_until_stopped

def never_answered():
    signal.pthread_kill(threading.main_thread().ident, signal.SIGTERM)
    threading.Event().wait()

run_until_stopped(asyncio.to_thread(never_answered), within_s=0.1)
"""


STUCK_AT_HOME = """
import asyncio, pathlib, signal, sys, threading, types
from market.home_app import folder, run, status
from market.commands.home import main

def never_answered():
    signal.pthread_kill(threading.main_thread().ident, signal.SIGTERM)
    threading.Event().wait()

run.run_until = lambda *_, **__: asyncio.to_thread(never_answered)
status.status_of = lambda _: types.SimpleNamespace(has_left=False)
main.STOP_S = 0.1
main.run(folder.HomeFolder.create(pathlib.Path(sys.argv[1])).path)
"""


@pytest.mark.parametrize("program", [STUCK, STUCK_AT_HOME], ids=["market", "home"])
def test_a_process_whose_thread_hangs_ends_by_itself_and_says_where(program, tmp_path):
    command = [sys.executable, "-c", program, tmp_path]
    ended = subprocess.run(command, capture_output=True, text=True, check=False)
    assert ended.returncode == 1
    assert "still busy 0.1 s after the stop" in ended.stderr
    assert "never_answered" in ended.stderr
