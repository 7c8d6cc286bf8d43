"""What Wattloom adds to each Locust run: open arrivals, exact percentiles, and a verdict at the end."""

import logging
import sys
import time
from argparse import ArgumentParser
from collections import deque
from itertools import islice
from pathlib import Path
from typing import Any

import gevent
from gevent.event import Event
from gevent.pool import Group
from locust import events
from locust.env import Environment
from locust.rpc.protocol import Message
from locust.runners import STATE_SPAWNING, MasterRunner, WorkerRunner

from loadtest.generator.arrivals import Arrivals, LoadError, Pattern, check_rate
from loadtest.generator.pace import Pace
from loadtest.generator.player import LEAD_S, Player
from loadtest.generator.roll_call import RollCall, answer_roll_calls
from loadtest.generator.tally import ACTION, Counts, Tally
from loadtest.generator.workers import FAILED, abort, aborted, exit_with, failed, options_with, worker_ids
from loadtest.report.checks import describe_load, find_refusals, find_shortfall
from loadtest.testbed.community import TIMEOUT_S
from wattloom.errors import WattloomError

INIT_S = 10.0

tally = Tally()
pace = Pace(tally)
script: deque[str] = deque()
"""The entries of `Load.script` that no user has performed yet."""
player = Player(pace, tally, script)
worker_failures: list[str] = []
"""The reasons for which workers, or the process with Locust's page, have aborted the test."""
_initialised = Event()
_started = Event()
_starting = Group()
"""The greenlet that starts a test for Locust's page."""
log = logging.getLogger("loadtest")
console = logging.getLogger("locust.stats_logger")


class Plugin:
    """Handles the events of one Locust process, whether it is standalone, a master or a worker."""

    def __init__(self, environment: Environment, **_: object) -> None:
        assert environment.runner is not None
        assert environment.parsed_options is not None
        self._runner = environment.runner
        self._options = environment.parsed_options
        self._place = 0
        self._workers = 1
        self._cores: list[float] = []
        self._playing = Group()
        self._is_testing = self._has_played = False
        self._lost_workers = 0
        self._roll_call = RollCall(self._runner) if isinstance(self._runner, MasterRunner) else None
        self._runner.register_message("share", self._take_share)
        self._runner.register_message(FAILED, self._note_worker_failure)
        failed.add_listener(self._note_failure)
        events.test_start.add_listener(self._begin)
        events.spawning_complete.add_listener(self._spawned)
        events.test_stopping.add_listener(self._stop)
        events.reset_stats.add_listener(tally.clear)
        events.report_to_master.add_listener(lambda data, **_: data.update(tally=tally.hand_over()))
        events.worker_report.add_listener(self._add_worker)
        if isinstance(self._runner, WorkerRunner):
            events.test_stop.add_listener(self._get_ready)
            player.follow(self._runner)
            answer_roll_calls(self._runner)
        else:
            # Locust passes this on to the workers. With --autoquit, nobody is there to correct the form.
            self._options.has_page = environment.web_ui is not None and self._options.autoquit < 0
            events.test_stop.add_listener(self._judge)
            events.quitting.add_listener(self._end_test)
            events.quit.add_listener(self._print)
            events.quit.add_listener(self._require_requests)
            try:
                self._arrivals()
            except WattloomError as error:
                exit_with(environment, str(error))
        _initialised.set()

    def _arrivals(self) -> Arrivals:
        options = self._options
        if options.rate:
            check_rate(options.rate)
        elif options.arrivals != Pattern.POISSON:
            raise LoadError(f"--arrivals {options.arrivals}: also give --rate, in actions per second")
        if not 1 <= options.period <= 86_400:
            raise LoadError(f"--period {options.period:g}: choose from 1 to 86,400 seconds")
        day = options_with(self._runner.environment, "day").day
        return Arrivals.of(Pattern(options.arrivals), Path(day) if day else None)

    def _begin(self, **_: object) -> None:
        self._cores.clear()
        self._is_testing = True
        self._has_played = False
        if getattr(self._options, "has_page", False) and not isinstance(self._runner, WorkerRunner):
            try:
                self._arrivals()  # the form may have changed the options
            except WattloomError as error:
                abort(self._runner.environment, str(error))

    def _note_worker_failure(self, msg: Message, **_: object) -> None:
        assert self._roll_call is not None
        self._roll_call.forget(msg.node_id)
        self._note_failure(msg.data["reason"])

    def _note_failure(self, reason: str) -> None:
        if self._options.has_page and not worker_failures:
            gevent.spawn(self._stop_aborted_test)
        if reason not in worker_failures:
            worker_failures.append(reason)
            self._fail("settings", "start", reason)

    def _stop_aborted_test(self) -> None:
        _starting.kill()  # or a master would go on spawning users
        gevent.sleep(0.01)  # the orders to spawn that it has queued must not overtake the order to stop
        self._runner.stop()

    def _take_share(self, msg: Message, **_: object) -> None:
        self._place, self._workers = msg.data["place"], msg.data["workers"]

    def _spawned(self, user_count: int, **_: object) -> None:
        """Start the arrival schedule, or restart it if the test was edited or its workers have changed."""
        self._playing.kill()
        self._playing.spawn(self._watch_cpu)
        if aborted.is_set() or getattr(self._options, "steered", False):
            return
        if bool(self._options.rate) != pace.is_on:
            self._fail("settings", "arrivals", "--rate: start a new test to switch it on or off")
            return
        if not pace.is_on:
            return
        if not isinstance(self._runner, MasterRunner):
            self._playing.spawn(self._play)
            return
        workers = worker_ids(self._runner)
        for place, worker in enumerate(workers):  # Locust tells them of the end of spawning after this
            self._runner.send_message("share", {"place": place, "workers": len(workers)}, worker)
        if user_count < self._runner.worker_count:
            self._fail("settings", "arrivals", f"--users {user_count}: with --rate, each worker needs a user")

    def _fail(self, kind: str, name: str, reason: str) -> None:
        """Report a Locust failure, which shows on its page and in its reports, and sets its exit code."""
        log.error("%s", reason)
        self._runner.stats.log_error(kind, name, reason)

    def _play(self) -> None:
        try:
            times_s = self._arrivals().times_s(self._options.rate, self._options.period)
        except WattloomError as error:  # Locust's page changes options after the first check
            self._fail("settings", "arrivals", str(error))
            pace.stop()
            return
        player.wait_for_users(self._runner)
        self._has_played = True
        start_s = time.perf_counter() + LEAD_S
        pace.play(start_s + each for each in islice(times_s, self._place, None, self._workers))

    def _watch_cpu(self) -> None:
        """Note the share of a core that the busiest process uses, as Locust measures it."""
        while True:
            gevent.sleep(1)
            workers = self._runner.clients.values() if isinstance(self._runner, MasterRunner) else ()
            percent = max((each.cpu_usage for each in workers), default=self._runner.current_cpu_usage)
            self._cores.append(percent / 100)

    def _stop(self, **_: object) -> None:
        self._playing.kill()
        pace.stop()
        has_users = not isinstance(self._runner, MasterRunner) and self._runner.user_count
        if self._options.rate and has_users and not (self._has_played or aborted.is_set()):
            self._fail(
                "load", "--rate", "the test ended before all users were ready; allow a longer run time"
            )

    def _end_test(self, **_: object) -> None:
        """End the test before Locust chooses its exit code. After a signal, it would do so later."""
        if isinstance(self._runner, MasterRunner):
            self._runner.stop(send_stop_to_client=False)
        elif self._is_testing:
            self._runner.stop()
        self._judge()

    def _judge(self, **_: object) -> None:
        """Fail a test whose load was not carried. A failed or unfinished call is a failure already."""
        if getattr(self._options, "steered", False):
            return
        if self._is_testing and self._roll_call:
            self._lost_workers = self._roll_call.count_lost()
        if not self._is_testing:  # a signal may also have ended the test during the roll call
            return
        self._is_testing = False
        counts = tally.counts()
        if self._lost_workers:
            self._fail("load", "workers", f"lost workers: {self._lost_workers}; check their logs")
        if refusals := find_refusals([counts]):
            self._fail("load", "refusals", refusals)
        if shortfall := find_shortfall(counts):
            self._fail("load", "--rate", shortfall)
        if self._options.has_page:
            log.info("%s", self._summary(counts))

    def _summary(self, counts: Counts) -> str:
        return f"{describe_load([counts])}, lost workers: {self._lost_workers}"

    def _get_ready(self, **_: object) -> None:
        """Clear the stop timeout, so that a stopped worker does not sleep; the master resends it."""
        self._runner.environment.stop_timeout = 0

    def _add_worker(self, data: dict[str, Any], **_: object) -> None:
        tally.add(data["tally"])

    def _require_requests(self, exit_code: int, **_: object) -> None:
        """Fail a test without requests. This is checked last, when the workers' final reports are in."""
        was_due = _started.is_set() or self._options.headless
        if was_due and exit_code == 0 and not self._runner.stats.num_requests:
            sys.exit("loadtest: no request was made; check the workers' logs, or allow a longer --run-time")

    def _print(self, **_: object) -> None:
        counts = tally.counts()
        console.info(
            f"{'Exact percentiles, ms':<40}{'count':>10}{'p50':>10}{'p95':>10}{'p99':>10}{'max':>10}"
        )
        for name, each in {**counts.requests, ACTION: counts.actions}.items():
            times = "".join(f"{ms:>10.2f}" for ms in (each.p50_ms, each.p95_ms, each.p99_ms, each.max_ms))
            if each.count:
                console.info(f"{name:<40}{each.count:>10}{times}")
        console.info(self._summary(counts))
        if limit := counts.generator_limit(max(self._cores, default=0.0)):
            console.info(f"The generator may have been the limit: {limit}. Try more --users or --processes.")


def _start(environment: Environment, **_: object) -> None:
    _initialised.wait(INIT_S)  # a worker that joins a running test may get here before the event `init`
    _started.set()
    tally.clear()
    aborted.clear()
    worker_failures.clear()
    options = environment.parsed_options
    pace.is_on = bool(getattr(options, "rate", 0) or getattr(options, "steered", False))
    if environment.web_ui:
        _starting.add(gevent.getcurrent())
    if environment.runner:
        # Preparing a ledger takes time. If the test still counted as stopped, the page would stop
        # refreshing, and a worker would ignore a request to stop.
        environment.runner.update_state(STATE_SPAWNING)


def _add_options(parser: ArgumentParser) -> None:
    """Add our options to Locust's, and let requests in progress finish and count when a run ends."""
    # Locust's page leaves out the options of a group.
    parser.add_argument(
        "--rate",
        type=float,
        default=0.0,
        help="Actions per second of all users, such as 150. Default: 0, each acts on its last answer.",
    )
    parser.add_argument(
        "--arrivals",
        choices=[each.value for each in Pattern],
        default=Pattern.POISSON.value,
        help="Arrival pattern: even, random, a burst before gate closure, or the shape of --day.",
    )
    parser.add_argument(
        "--period",
        type=float,
        default=60.0,
        help="Seconds between gate closures, or for one replayed day. Default: 60.",
    )
    parser.add_argument("--day", default="", help="Meter file for `--arrivals day`, such as homes.csv.")
    parser.set_defaults(stop_timeout=TIMEOUT_S + 10)


events.init_command_line_parser.add_listener(_add_options)
events.init.add_listener(Plugin)
events.test_start.add_listener(_start)
events.user_error.add_listener(lambda exception, **_: tally.fail(repr(exception)))
