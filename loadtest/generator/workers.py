"""Which options a Locust worker uses, and how its master learns that it has failed."""

import sys
from argparse import Namespace
from contextlib import suppress
from functools import cache
from typing import NoReturn

import gevent
import psutil
from gevent.event import Event
from locust.argument_parser import get_parser
from locust.env import Environment
from locust.event import EventHook
from locust.runners import MasterRunner, WorkerRunner

FAILED = "wattloom_failed"
"""The type of the message in which a worker says why it cannot go on."""

SENDING_S = 0.5
"""The time for a last message to leave the process, s. Locust's master allows the same."""

aborted = Event()
"""Set once `abort` has begun to end the test. Other greenlets may still run meanwhile."""

failed = EventHook()
"""Fired with a `reason` in the process that serves Locust's page, to stop the test."""


def options_with(environment: Environment, name: str) -> Namespace:
    """Return a worker's own options if they set `name`, and otherwise those of the test.

    Locust replaces a worker's custom options by the master's, whose paths may not exist on this machine.
    """
    if isinstance(environment.runner, WorkerRunner):
        own = _own_options()
        if own.worker and getattr(own, name):  # a worker of `--processes` has the master's command line
            return own
    options: Namespace | None = environment.parsed_options
    assert options is not None
    return options


@cache
def _own_options() -> Namespace:
    options: Namespace = get_parser().parse_known_args()[0]
    return options


def worker_ids(master: MasterRunner) -> list[str]:
    """Return the sorted IDs of the workers that can take part in the test."""
    workers = master.clients
    return sorted(worker.id for worker in (*workers.ready, *workers.spawning, *workers.running))


def abort(environment: Environment, reason: str) -> None:
    """Make the whole test fail, and exit with a message.

    If the test runs on Locust's page, only the test stops, so that the form can be corrected.
    """
    aborted.set()
    runner = environment.runner
    has_page = getattr(environment.parsed_options, "has_page", False)
    if isinstance(runner, WorkerRunner):
        runner.send_message(FAILED, {"reason": f"worker {runner.client_id}: {reason}"})
        if not has_page:
            runner.send_message("quit")
            gevent.sleep(SENDING_S)
    elif has_page:
        failed.fire(reason=reason)
    if not has_page:
        exit_with(environment, reason)


def has_forked(environment: Environment) -> bool:
    """Tell whether this process is a master that has started its workers itself, with `--processes`."""
    processes = getattr(environment.parsed_options, "processes", None)
    return isinstance(environment.runner, MasterRunner) and bool(processes)


def exit_with(environment: Environment, reason: str) -> NoReturn:
    """Exit with a message. A master first ends the workers of `--processes`, which Locust leaves waiting."""
    if has_forked(environment):
        for worker in psutil.Process().children():
            with suppress(psutil.NoSuchProcess):
                worker.kill()
    sys.exit(f"loadtest: {reason}")
