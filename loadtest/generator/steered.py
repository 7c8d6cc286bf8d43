"""A second locustfile, through which `wattloom loadtest` controls the users of the main locustfile.

It reads one `Load` a line from a socket, plays it or divides it among the workers, and writes one `Answer` a
line. Locust ends when the socket closes. Workers do not need this file.
"""

import os
import socket
import sys
from collections.abc import Callable
from functools import partial
from typing import Any

import gevent
import msgspec
from gevent.event import Event
from locust import events
from locust.env import Environment
from locust.rpc.protocol import Message
from locust.runners import MasterRunner, Runner, WorkerRunner

from loadtest.generator.measured_user import MeasuredUser
from loadtest.generator.player import PLAY, PLAYED
from loadtest.generator.plugin import player, tally, worker_failures
from loadtest.generator.process import SOCKET, Answer, Load
from loadtest.generator.workers import worker_ids
from loadtest.report.records import Kind, ProcessUsage

LOOK_S = 0.01


class Workers:
    """A master's workers, which must stay the same during a run so that its steps can be compared."""

    def __init__(self, master: MasterRunner, expected: int) -> None:
        self._master = master
        self._expected = expected
        self._users: dict[str, int] = {}
        self._played: dict[str, dict[str, Any]] = {}
        master.register_message(PLAYED, self._receive)

    def play(self, load: Load) -> Answer:
        """Send each worker its part of a load, and add up the answers."""
        self._users = self._users or dict.fromkeys(worker_ids(self._master), 0)
        self._played.clear()
        if not load.goes_on:
            tally.clear()
        for worker, part in zip(self._users, load.divide(list(self._users.values())), strict=True):
            self._master.send_message(PLAY, msgspec.to_builtins(part), worker)
        while not self._failure() and len(self._played) < len(self._users):
            gevent.sleep(LOOK_S)
        used = [
            ProcessUsage(
                node=worker, kind=Kind.GENERATOR, cpu_s=played["cpu_s"], memory_mb=played["memory_mb"]
            )
            for worker, played in sorted(self._played.items())
        ]
        return Answer(counts=tally.counts(), workers=used, failure=self._failure())

    def _receive(self, msg: Message, **_: object) -> None:
        tally.add(msg.data["tally"])
        self._users[msg.node_id] = msg.data["users"]
        self._played[msg.node_id] = msg.data

    def _failure(self) -> str:
        if worker_failures:
            return worker_failures[0]
        connected = worker_ids(self._master)
        if lost := len(self._users.keys() - connected):
            return f"lost workers: {lost} of {len(self._users)}; check their logs, and run the test again"
        if connected != list(self._users) or len(connected) != self._expected:
            return (
                f"a worker has joined or left: {len(connected)} are connected, and --expect-workers is "
                f"{self._expected}; start that many workers, and run the test again"
            )
        return ""


def _play_here(runner: Runner, load: Load) -> Answer:
    player.wait_for_users(runner)
    player.play(load)
    return Answer(counts=tally.counts())


def _serve(runner: Runner, play: Callable[[Load], Answer], spawned: Event) -> None:
    while not worker_failures and not spawned.is_set():
        spawned.wait(0.1)
    try:
        with socket.socket(fileno=int(os.environ[SOCKET])) as link, link.makefile("rb") as lines:
            for line in lines:
                answer = play(msgspec.json.decode(line, type=Load))
                link.sendall(msgspec.json.encode(answer) + b"\n")
    finally:
        runner.quit()


def _take_over(environment: Environment, runner: Runner, **_: object) -> None:
    if isinstance(runner, WorkerRunner):  # `locust -f -` fetches all of the master's files
        return
    for user in environment.user_classes:
        if user.on_start is not MeasuredUser.on_start:
            sys.exit(f"{user.__name__}: derive it from LedgerUser, and override `prepare`, not `on_start`")
    options = environment.parsed_options
    assert options is not None
    options.steered = True  # Locust passes it on to the workers
    play: Callable[[Load], Answer] = partial(_play_here, runner)
    if isinstance(runner, MasterRunner):
        play = Workers(runner, options.expect_workers).play
    spawned = Event()
    events.spawning_complete.add_listener(lambda **_: spawned.set())
    gevent.spawn(_serve, runner, play, spawned)


events.init.add_listener(_take_over)
