import asyncio
import threading
import time
from queue import Queue

import pytest
from sqlalchemy.exc import OperationalError
from structlog.testing import capture_logs

from wattloom import supervision
from wattloom.health import Part, State
from wattloom.supervision import Supervisor, Task, running

TASK = Task(Part.MARKET, "work", "All homes.", "Mend it.", does="works")


@pytest.fixture(autouse=True)
def _short_pauses(monkeypatch):
    monkeypatch.setattr(supervision, "FIRST_PAUSE_S", 0.001)


async def test_endless_work_that_dies_is_logged_once_and_begun_again_until_it_works():
    tasks, seen, mended = Supervisor(), [], asyncio.Event()

    async def work():
        seen.extend(each.state for each in tasks.checks())
        if len(seen) < 4:
            raise ExceptionGroup("tasks", [OSError("no room")])
        tasks.works(TASK)
        mended.set()
        await asyncio.Event().wait()

    with capture_logs() as lines:
        async with running(tasks.keep(TASK, work)):
            await mended.wait()
    assert seen == [State.OK, *[State.FAILING] * 3]
    assert [(each["event"], each.get("reason")) for each in lines] == [
        ("task fails, and is tried again", "no room"),
        ("task works again", None),
    ]


def test_a_thread_whose_step_fails_goes_on_without_waiting_its_whole_period():
    tasks, found, again = Supervisor(), [], threading.Event()

    def step():
        if not tasks.checks():
            raise KeyError("flaw")
        found.extend(tasks.checks())
        again.set()

    tasks.repeat_in_thread(TASK, step, every_s=10**6)
    again.wait()
    assert (found[0].state, found[0].affects, found[0].remedy) == (State.FAILING, "All homes.", "Mend it.")


def test_stopping_waits_for_a_running_step_and_ends_its_thread(monkeypatch):
    monkeypatch.setattr(supervision, "LAST_STEP_S", 60)
    tasks = Supervisor()
    threads = Queue()

    def step():
        threads.put(threading.current_thread())
        time.sleep(0.1)

    tasks.repeat_in_thread(TASK, step, every_s=10**6)
    thread = threads.get()
    tasks.stop_threads()
    assert not thread.is_alive()


def test_a_step_that_hangs_neither_prevents_the_stop_nor_logs_its_later_failure(monkeypatch):
    monkeypatch.setattr(supervision, "LAST_STEP_S", 0.01)
    tasks = Supervisor()
    threads = Queue()
    folder_deleted = threading.Event()

    def step():
        threads.put(threading.current_thread())
        folder_deleted.wait()
        raise FileNotFoundError("client.key")

    tasks.repeat_in_thread(TASK, step, every_s=0)
    thread = threads.get()
    with capture_logs() as lines:
        tasks.stop_threads()
        folder_deleted.set()
        thread.join()
    assert lines == []
    assert threads.empty()


@pytest.mark.parametrize(
    "error", [KeyError("ann@example.org"), OperationalError("INSERT", ["ann@example.org"], OSError("gone"))]
)
def test_neither_check_nor_log_repeats_words_that_may_name_people(error):
    tasks = Supervisor()
    with capture_logs() as lines, tasks.attempt(TASK):
        raise error
    assert len(lines) == len(tasks.checks()) == 1
    assert "ann@" not in str([lines, tasks.checks()])
