"""Leaps of the clock, as a server and the processes beside it see them."""

import time
from types import SimpleNamespace

import pytest

from network.engine import Paused
from tests.network.application.trials import WITH_TRIALS, Note
from tests.network.community import Community, running, submit
from tests.network.waiting import wait_for
from tests.releases.shell import attempt
from wattloom import DAY_S, clock_guard
from wattloom.clock_guard import LEAP_S, NS, SETTLE_S, TRUST_CLOCK, ClockGuard, ClockLeapt
from wattloom.health import Part


class Machine:
    """Its clock is `wrong_s` ahead of the true time, and it has slept for `slept_s`."""

    wrong_s = slept_s = booted_ns = 0
    boot = "first"

    def true_s(self):
        return time.time() + self.slept_s

    def time(self):
        return self.true_s() + self.wrong_s

    def uptime_ns(self, _clock):
        return time.monotonic_ns() + self.slept_s * NS - self.booted_ns

    def reboot(self, off_s):
        self.slept_s += off_s
        self.booted_ns += self.uptime_ns(None)
        self.boot += " and another"


@pytest.fixture
def machine(monkeypatch):
    machine = Machine()
    monkeypatch.setattr(
        clock_guard, "time", SimpleNamespace(time=machine.time, clock_gettime_ns=machine.uptime_ns)
    )
    monkeypatch.setattr(clock_guard, "_boot", lambda: machine.boot)
    return machine


@pytest.fixture
def server(tmp_path):
    return ClockGuard(tmp_path, Part.MARKET)


@pytest.fixture
def command(tmp_path):
    return ClockGuard(tmp_path, Part.MARKET)


@pytest.mark.parametrize("wrong_s", [10 * DAY_S, LEAP_S + 5, -LEAP_S - 5, -20 * 365 * DAY_S])
def test_the_first_reading_after_a_leap_is_still_the_true_time(machine, server, command, wrong_s):
    with server.watching():
        machine.wrong_s = wrong_s
        for guard in (command, server):
            assert abs(guard.seconds() - machine.true_s()) < LEAP_S / 2
            with pytest.raises(ClockLeapt, match="wattloom market confirm-clock"):
                guard.require()
        machine.wrong_s = 0
        assert not command.has_leapt()
        assert not server.has_leapt()


def test_sleep_and_small_corrections_are_no_leaps_unless_they_follow_each_other(machine, server):
    with server.watching():
        for _ in range(3):
            machine.slept_s += 30 * DAY_S
            machine.wrong_s += LEAP_S - 5
            assert not server.has_leapt()
        machine.slept_s += SETTLE_S // 2
        machine.wrong_s += LEAP_S - 5
        assert not server.has_leapt()
        machine.wrong_s += LEAP_S - 5
        assert server.has_leapt()


def test_a_clock_that_was_set_while_the_server_was_stopped_is_trusted(machine, server, command):
    with server.watching():
        pass
    machine.wrong_s = 10 * DAY_S
    assert not command.has_leapt()
    with server.watching():
        assert not server.has_leapt()


@pytest.mark.parametrize("wrong_s", [DAY_S, -DAY_S])
@pytest.mark.parametrize("reboots", [False, True])
def test_a_pause_outlasts_a_restart_until_the_clock_returns(machine, server, command, wrong_s, reboots):
    with server.watching():
        machine.wrong_s = wrong_s
    if reboots:
        machine.reboot(off_s=60)
    machine.slept_s += 3_600
    assert command.has_leapt()
    with server.watching():
        assert server.has_leapt()
        machine.wrong_s = 0
        assert not server.has_leapt()


@pytest.mark.parametrize("leap_s", [3_600, -3_600, 10 * DAY_S])
def test_a_short_reboot_that_corrects_the_clock_ends_a_long_pause(machine, server, leap_s):
    with server.watching():
        machine.wrong_s = leap_s
        assert server.has_leapt()
        machine.slept_s += 7_200
    machine.reboot(off_s=300)
    machine.wrong_s = 0
    with server.watching():
        assert not server.has_leapt()


@pytest.mark.parametrize(
    ("leap_s", "off_s", "wrong_s"),
    [
        (-3_600, 7_200, -3_600),
        (-3_600, 30, -3_600),
        (10 * DAY_S, 30, 9 * DAY_S),
        (300, 30, 300),
        (3_600, 7_200, 0),
    ],
)
def test_a_doubtful_time_after_a_reboot_must_be_confirmed(machine, server, command, leap_s, off_s, wrong_s):
    with server.watching():
        machine.wrong_s = leap_s
    machine.wrong_s = wrong_s
    for _ in range(2):
        machine.reboot(off_s)
        with server.watching():
            assert server.has_leapt()
            machine.slept_s += 3_600  # a clock that is behind now reaches the time of the leap
            assert server.has_leapt()
            assert "the right time is unknown" in command.failing_check().sentence
    with server.watching():
        command.confirm()
        assert not server.has_leapt()


def test_a_confirmed_time_is_used_and_guarded_in_turn(machine, server, command):
    with server.watching():
        assert "nothing is changed" in command.confirm()
        machine.wrong_s = DAY_S
        assert server.has_leapt()
        assert "is accepted" in command.confirm()
        assert server.seconds() > machine.true_s() + DAY_S / 2
        machine.wrong_s = 0
        assert server.has_leapt()


def test_a_simulated_clock_can_be_trusted(machine, server, command, monkeypatch):
    monkeypatch.setenv(TRUST_CLOCK, "1")
    with server.watching():
        machine.wrong_s = DAY_S
        assert not server.has_leapt()
        assert not command.has_leapt()


def test_no_block_of_a_solo_ledger_gets_the_time_of_a_leap_until_it_is_confirmed(machine, tmp_path):
    community = Community()
    folder = community.create_ledger(tmp_path / "ledger", accounts=("ann",))
    guard = folder.clock_guard()
    with guard.watching(), running(folder, rules=WITH_TRIALS, heartbeat_s=0.01, guard=guard) as engine:
        machine.wrong_s = 10 * DAY_S
        height = engine.latest()[0]
        with pytest.raises(Paused):
            submit(engine, community.sign("ann", "trials:write", Note(name="during")))
        assert [check.key for check in engine.checks()] == ["ledger.clock"]
        time.sleep(0.3)
        assert engine.latest()[0] <= height + 1  # one block may have been under way

        machine.wrong_s = 0
        submit(engine, community.sign("ann", "trials:write", Note(name="after")))
        assert engine.latest()[1] <= time.time()

        machine.wrong_s = DAY_S
        assert attempt("ledger confirm-clock", folder.path).exit_code == 0
        wait_for(lambda: engine.latest()[1] > time.time() + DAY_S / 2, "blocks have the new time")
        machine.wrong_s = 0
    assert "confirm-clock" in attempt("ledger status --json", folder.path).stdout
