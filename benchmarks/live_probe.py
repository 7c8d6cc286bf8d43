"""Run `wattloom market serve` with stopwatches; `benchmarks.live_town` starts it, in any release.

The probe rewrites `FIGURES` each second. Once the file `STOP` exists, it also writes `HEARD`, and ends.
"""

import asyncio
import sys
import threading
import time
from collections import Counter
from collections.abc import Awaitable, Callable, Sequence
from pathlib import Path
from statistics import median
from traceback import walk_stack
from types import FrameType
from typing import Any, Final

import msgspec

from benchmarks.town_probe import EstimateWatch, wrap
from market.agents.agent import Agent
from market.agents.control.set_points import _applies
from market.devices.mqtt import MqttDevices
from market.service import run as service
from market.service.hosting import Hosting
from market.storage.agenda import Duty
from wattloom.cli import main

FIGURES: Final = "figures.json"
HEARD: Final = "heard.json"
STOP: Final = "stop"

SLOT_S: Final = 900
SAMPLE_S: Final = 0.1
STALLS_SHOWN: Final = 8

PLANNING_SHARE: Final = 0.002
"""Share of homes that may plan in a tick "without planning": in a large town, a car arrives in every tick."""


class LoopWatch:
    """Measures how late the event loop runs a timer, and samples what the loop does meanwhile."""

    def __init__(self) -> None:
        self.stalls: list[tuple[float, str, str]] = []
        self._due_s: float | None = None
        self._places: list[str] = []

    def start(self) -> None:
        """Begin to watch the running loop, unless that has been done."""
        if self._due_s is None:
            self._beat()

    def sample(self) -> None:
        """Note where the loop is, if it is late. Call this from another thread."""
        if self._due_s is None or time.monotonic() < self._due_s + SAMPLE_S / 2:
            return
        frames = sys._current_frames()  # noqa: SLF001 - it is documented
        loop_frame = frames.pop(threading.main_thread().ident or 0)
        if loop_frame.f_code.co_name != "select":
            self._places.append(_place(loop_frame, depth=7))
            return
        others = [_place(each, depth=2) for each in frames.values() if each.f_code.co_name != "wait"]
        self._places.append(f"idle; other threads: {'; '.join(filter(None, others))}")

    def _beat(self) -> None:
        now_s = time.monotonic()
        late_s = now_s - (self._due_s or now_s)
        self._due_s = now_s + SAMPLE_S
        if late_s > SAMPLE_S:
            places = Counter(self._places or ["no sample: no Python thread could run"])
            stall = round(late_s, 2), time.strftime("%X"), places.most_common(1)[0][0]
            self.stalls = sorted([*self.stalls, stall], reverse=True)[:STALLS_SHOWN]
        self._places = []
        asyncio.get_running_loop().call_later(SAMPLE_S, self._beat)


def _place(innermost: FrameType, *, depth: int) -> str:
    """Name the outermost functions of our code on a stack; they tell which work it is."""
    names = []
    for frame, _ in walk_stack(innermost):
        module = frame.f_globals.get("__name__", "")
        is_scaffold = module.startswith(("market.commands", "market.service.serving", "market.service.run"))
        if module.startswith(("market.", "network.", "chaincode.", "identity.")) and not is_scaffold:
            names.append(f"{module.rpartition('.')[2]}.{frame.f_code.co_name}")
    return " > ".join(reversed(names[-depth:]))


class Stamp(msgspec.Struct):
    """The part of a telemetry message that the probe reads."""

    at_s: float


class Probe:
    """Collects the figures of a running service."""

    def __init__(self) -> None:
        self._began_s = time.time()
        self._loop = LoopWatch()
        self._estimate = EstimateWatch()
        self._linked: list[Agent] = []
        self._steered_s: dict[Agent, float] = {}
        self._longest_gap_s = 0.0
        self._planned_s: dict[Agent, int] = {}
        self._first_plans_s = 0.0
        self._plan_delays_s: dict[str, float] = {}
        self._left_out: dict[Agent, tuple[str, ...]] = {}
        self._first_heard_s: dict[str, float] = {}
        self._messages = 0
        self._oldest_message_s = 0.0
        self._quiet_ticks_cpu_s: list[float] = []
        self._longest_tick_s = 0.0
        self._duties: list[dict[str, Any]] = []

    def install(self) -> None:
        """Put the stopwatches around the service's functions."""
        wrap(Agent, "steer", self._steer)
        wrap(Hosting, "_tick", self._tick)
        wrap(MqttDevices, "_on_message", self._on_message)
        for duty, work in service.DUTIES.items():
            service.DUTIES[duty] = self._timed(duty, work)

    def watch(self, folder: Path) -> None:
        """Take samples and write the figures, until the benchmark asks for the end."""
        while not (folder / STOP).exists():
            for _ in range(10):
                time.sleep(SAMPLE_S)
                self._loop.sample()
            self._sample_plans()
            _write(folder / FIGURES, self._figures())
        _write(folder / HEARD, {"messages": self._messages, "first_s": self._first_heard_s})

    def _steer(self, steer: Callable[..., None], agent: Agent, *arguments: object, **options: object) -> None:
        targets = agent.targets
        seen = agent.telemetry
        steer(agent, *arguments, **options)
        # The estimate's agents have simulated devices, which have no link.
        if seen is None or not hasattr(agent.devices, "link"):
            return
        if seen.left_out:
            self._left_out[agent] = tuple(map(str, seen.notes))
        if targets is not None and _applies(targets, seen):
            now_s = time.time()
            self._longest_gap_s = max(self._longest_gap_s, now_s - self._steered_s.get(agent, now_s))
            self._steered_s[agent] = now_s

    async def _tick(
        self,
        tick: Callable[..., Awaitable[object]],
        hosting: Hosting,
        agents: Sequence[Agent],
        *arguments: object,
        **options: object,
    ) -> object:
        self._loop.start()
        plans = {each: each.plan for each in self._linked}
        began_s = time.time()
        began_cpu_s = time.process_time()
        result = await tick(hosting, agents, *arguments, **options)
        cpu_s = time.process_time() - began_cpu_s
        self._longest_tick_s = max(self._longest_tick_s, time.time() - began_s)
        self._linked = [each for each in agents if each.devices is not None]
        planning = sum(
            plan is not agent.plan or self._planned_s.get(agent, 0) + SLOT_S <= began_s
            for agent, plan in plans.items()
        )
        is_on_duty = any(each["wall_s"] is None for each in self._duties)
        if plans and planning <= PLANNING_SHARE * len(plans) and not is_on_duty:
            self._quiet_ticks_cpu_s.append(cpu_s)
        return result

    def _on_message(
        self, receive: Callable[..., None], link: MqttDevices, below: str, payload: bytes, was_retained: bool
    ) -> None:
        sent_s = msgspec.json.decode(payload, type=Stamp).at_s
        self._messages += 1
        self._oldest_message_s = max(self._oldest_message_s, time.time() - sent_s)
        self._first_heard_s.setdefault(link._home, sent_s)  # noqa: SLF001 - a probe
        receive(link, below, payload, was_retained)

    def _timed(self, duty: Duty, work: Callable[..., Awaitable[Any]]) -> Callable[..., Awaitable[Any]]:
        async def timed(*arguments: object) -> object:
            entry: dict[str, Any] = {"duty": duty.name.lower(), "at": time.strftime("%X"), "wall_s": None}
            self._duties.append(entry)
            began_s = time.monotonic()
            if duty is Duty.BILL:
                self._estimate.begin()
            try:
                note = await work(*arguments)
            except Exception as error:
                entry["failed"] = repr(error)
                raise
            finally:
                entry["wall_s"] = round(time.monotonic() - began_s, 1)
            entry["note"] = str(note)[:200]
            return note

        return timed

    def _sample_plans(self) -> None:
        """Note the delays of plans. A plan counts as late until the sample that finds it."""
        now_s = time.time()
        due_s = min(self._planned_s.values(), default=now_s) + SLOT_S
        if due_s <= now_s:
            self._plan_delays_s[time.strftime("%H:%M", time.localtime(due_s))] = round(now_s - due_s, 1)
        known = len(self._planned_s)
        for agent in self._linked:
            plan = agent.plan
            # A plan that was made before the first telemetry has no targets, and is not the first real one.
            if plan is not None and (agent in self._planned_s or agent.targets is not None):
                self._planned_s[agent] = plan.from_s
        if len(self._planned_s) > known:
            self._first_plans_s = now_s - self._began_s

    def _figures(self) -> dict[str, Any]:
        now_s = time.time()
        open_gap_s = now_s - min(self._steered_s.copy().values(), default=now_s)
        quiet_cpu_s = self._quiet_ticks_cpu_s
        return {
            "linked_homes": len(self._linked),
            "steered_homes": len(self._steered_s),
            "homes_ever_left_out": len(self._left_out),
            "left_out_examples": list(self._left_out.values())[:3],
            "longest_unsteered_s": round(max(self._longest_gap_s, open_gap_s), 1),
            "first_plans_s": round(self._first_plans_s, 1),
            "longest_plan_delay_s": max(self._plan_delays_s.values(), default=None),
            "plan_delays_s": self._plan_delays_s,
            "oldest_telemetry_s": round(self._oldest_message_s, 2),
            "quiet_ticks": len(quiet_cpu_s),
            "quiet_tick_cpu_s": round(median(quiet_cpu_s), 4) if quiet_cpu_s else None,
            "longest_tick_s": round(self._longest_tick_s, 2),
            "loop_stalls": [f"{late_s} s until {at}: {place}" for late_s, at, place in self._loop.stalls],
            "duties": self._duties,
            **self._estimate.figures(),
        }


def _write(file: Path, figures: object) -> None:
    draft = file.with_suffix(".new")  # the benchmark may read at any time
    draft.write_bytes(msgspec.json.encode(figures))
    draft.replace(file)


def serve(town: str) -> None:
    """Run the service of a town, and write the figures beside its folder."""
    probe = Probe()
    probe.install()
    threading.Thread(target=probe.watch, args=[Path(town).parent], daemon=True).start()
    sys.argv = ["wattloom", "market", "serve", town]
    main()
