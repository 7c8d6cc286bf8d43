"""What Wattloom adds to each Locust run: options for open arrivals, and exact percentiles at the end."""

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
from locust.runners import MasterRunner, WorkerRunner

from loadtest.generator.arrivals import Arrivals, LoadError, Pattern, check_rate
from loadtest.generator.pace import Pace
from loadtest.generator.player import LEAD_S, Player
from loadtest.generator.tally import ACTION, Tally
from loadtest.generator.workers import FAILED, options_with, worker_ids
from loadtest.testbed.community import TIMEOUT_S
from wattloom.errors import WattloomError

INIT_S = 10.0

tally = Tally()
pace = Pace(tally)
script: deque[str] = deque()
"""The entries of `Load.script` that no user has performed yet."""
player = Player(pace, tally, script)
worker_failures: list[str] = []
"""On a master: the reasons for which workers have exited."""
_initialised = Event()
_started = Event()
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
        self._runner.register_message("share", self._take_share)
        self._runner.register_message(FAILED, self._note_failure)
        events.test_start.add_listener(lambda **_: self._cores.clear())
        events.spawning_complete.add_listener(self._spawned)
        events.test_stopping.add_listener(self._stop)
        events.reset_stats.add_listener(tally.clear)
        events.report_to_master.add_listener(lambda data, **_: data.update(tally=tally.hand_over()))
        events.worker_report.add_listener(self._add_worker)
        if isinstance(self._runner, WorkerRunner):
            events.test_stop.add_listener(self._get_ready)
            player.follow(self._runner)
        else:
            events.quit.add_listener(self._print)
            events.quit.add_listener(self._require_requests)
            try:
                self._arrivals()
            except WattloomError as error:
                sys.exit(f"loadtest: {error}")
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

    def _note_failure(self, msg: Message, **_: object) -> None:
        reason = msg.data["reason"]
        if reason not in worker_failures:
            worker_failures.append(reason)
            log.error("%s", reason)
            self._runner.stats.log_error("settings", "worker", reason)

    def _take_share(self, msg: Message, **_: object) -> None:
        self._place, self._workers = msg.data["place"], msg.data["workers"]

    def _spawned(self, user_count: int, **_: object) -> None:
        """Start the arrival schedule, or restart it if the test was edited or its workers have changed."""
        self._playing.kill()
        self._playing.spawn(self._watch_cpu)
        if not self._options.rate:
            return
        if not isinstance(self._runner, MasterRunner):
            self._playing.spawn(self._play)
            return
        workers = worker_ids(self._runner)
        for place, worker in enumerate(workers):  # Locust tells them of the end of spawning after this
            self._runner.send_message("share", {"place": place, "workers": len(workers)}, worker)
        if user_count < self._runner.worker_count:
            self._refuse(LoadError(f"--users {user_count}: with --rate, each worker needs a user"))

    def _refuse(self, error: WattloomError) -> None:
        """Report an invalid setting as a Locust failure, since the web UI does not show the log."""
        log.error("%s", error)
        self._runner.stats.log_error("settings", "arrivals", str(error))

    def _play(self) -> None:
        try:
            times_s = self._arrivals().times_s(self._options.rate, self._options.period)
        except WattloomError as error:  # Locust's page changes options after the first check
            self._refuse(error)
            pace.stop()
            return
        player.wait_for_users(self._runner)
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
        if limit := counts.generator_limit(max(self._cores, default=0.0)):
            console.info(f"The generator may have been the limit: {limit}. Try more --users or --processes.")


def _start(environment: Environment, **_: object) -> None:
    _initialised.wait(INIT_S)  # a worker that joins a running test may get here before the event `init`
    _started.set()
    tally.clear()
    options = environment.parsed_options
    pace.is_on = bool(getattr(options, "rate", 0) or getattr(options, "steered", False))


def _add_options(parser: ArgumentParser) -> None:
    """Add our options to Locust's, and let requests in progress finish and count when a run ends."""
    ours = parser.add_argument_group("Open arrivals")
    ours.add_argument(
        "--rate",
        type=float,
        default=0.0,
        help="Actions per second of all users, such as 150. Default: 0, each acts on its last answer.",
    )
    ours.add_argument(
        "--arrivals",
        choices=[each.value for each in Pattern],
        default=Pattern.POISSON.value,
        help="Arrival pattern: even, random, a burst before gate closure, or the shape of --day.",
    )
    ours.add_argument(
        "--period",
        type=float,
        default=60.0,
        help="Seconds between gate closures, or for one replayed day. Default: 60.",
    )
    ours.add_argument("--day", default="", help="Meter file for `--arrivals day`, such as homes.csv.")
    parser.set_defaults(stop_timeout=TIMEOUT_S + 10)


events.init_command_line_parser.add_listener(_add_options)
events.init.add_listener(Plugin)
events.test_start.add_listener(_start)
events.user_error.add_listener(lambda exception, **_: tally.fail(repr(exception)))
