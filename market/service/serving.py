"""The process of `wattloom market serve`: the agenda, and beside it all other tasks, each supervised."""

import asyncio
import gc
import sys
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from contextlib import AsyncExitStack, closing
from functools import partial
from typing import Final

from prometheus_client import CollectorRegistry, Gauge
from prometheus_client.process_collector import ProcessCollector

from market.office.invoice_runs.process import Invoicing
from market.read_model.database import ViewDatabase
from market.read_model.views import Views
from market.service.backbone import keep_backbone, keep_publishing
from market.service.health.checks import Health
from market.service.health.software_version import DECLARE_EVERY_S, DECLARING, declare_release
from market.service.hold_node import keep_hold_node
from market.service.hosting import Hosting, Houses
from market.service.live_balance import open_transformer
from market.service.mailing import keep_logging, keep_mailing
from market.service.market import Market
from market.service.official_split import run_housekeeping
from market.service.on_demand import keep_billing
from market.service.outages import keep_looking_for_outages
from market.service.own_renewal import renew_own_certificates
from market.service.private_trading import keep_trading
from market.service.views import keeping_views
from market.storage.clock import LedgerClock, LiveClock
from market.storage.folder import Town
from market.storage.heartbeat import beating
from market.storage.ledger import clock_of, running_ledger
from network.gateway.server import YOUNG_OBJECTS
from wattloom.health import Part, State
from wattloom.monitoring import serving_metrics
from wattloom.supervision import Supervisor, Task, running

THREAD_TURN_S: Final = 0.0002
"""Python's thread switch interval in a service with MQTT, s.

The MQTT reader makes five system calls for a message, and may wait this long for a computing thread after
each. With the default of 5 ms, it could fall to 40 messages a second; 5,000 linked homes send 500.
"""

LOOK_S: Final = 60
"""Interval at which the service runs all checks, s, so that a fault is dated even if nobody asks."""

THREADS: Final = 32
"""Size of the pool for blocking calls. With asyncio's default of six on two cores, a tick could find none."""

WATCHING: Final = Task(
    Part.MARKET,
    "watching",
    "Operators: faults get their date only when somebody looks.",
    "Remove the cause that the check names.",
    does="makes all checks each minute",
    fails_as=State.WARNING,
    runs_in_pauses=True,
)


def collect_garbage_rarely() -> None:
    """Run the garbage collector less often, which saves a quarter of a slot's CPU time."""
    gc.set_threshold(YOUNG_OBJECTS)


async def serve_market(
    town: Town,
    houses: Houses,
    *,
    metrics_port: int | None,
    tell: Callable[[str], None],
    on_running: Callable[[], None] | None = None,
) -> None:
    """Run a market until cancelled; the caller holds the service lock.

    It starts only if records and ledger answer, so that a wrong setting is reported at once. From then on no
    fault of theirs ends it. `on_running` is called at that point.
    """
    if town.settings.mqtt is not None:
        sys.setswitchinterval(THREAD_TURN_S)
    collect_garbage_rarely()
    if town.settings.has_agenda:  # its solvers take 130 MB, and the extra `billing` lacks them
        from market.service.duties.savings import keep_estimating
        from market.service.run import AGENDA, run
        from market.service.solar_forecast import keep_forecasting
    asyncio.get_running_loop().set_default_executor(ThreadPoolExecutor(THREADS))
    guard = town.clock_guard()
    live = LiveClock(guard)
    tasks = Supervisor(is_paused=guard.has_leapt)
    registry = CollectorRegistry()
    ProcessCollector(registry=registry)
    async with AsyncExitStack() as stack:
        stack.enter_context(guard.watching())
        if leap := guard.failing_check():
            tell(f"the market stays paused: {leap.sentence}. {leap.remedy}")
        records = stack.enter_context(closing(town.records()))
        beat = stack.enter_context(beating(town, "service", tasks))
        endpoint = await stack.enter_async_context(running_ledger(town, live, tasks=tasks))
        if not leap:
            await renew_own_certificates(town, endpoint)
        clock = await clock_of(town, endpoint, live)
        beat.gateways, beat.clock = endpoint.addresses, clock.rule if isinstance(clock, LedgerClock) else None
        market = Market(town, records, endpoint, clock, houses, tasks)
        stack.push_async_callback(market.close)
        market.invoicing = Invoicing(town, endpoint.addresses)
        market.hosting.balance.use_meter(open_transformer(town.settings, town.path), town.path)
        await stack.enter_async_context(keeping_views(market))
        health = Health(town, records, Views(stack.enter_context(closing(ViewDatabase(town.views_url)))))
        organisation = town.settings.organisation
        stack.enter_context(serving_metrics(metrics_port, registry, health.checks, organisation=organisation))
        tell(f"the market of {organisation} runs; its ledger is at {endpoint.addresses[0]}")
        if on_running is not None:
            on_running()

        async def watch() -> None:
            await asyncio.sleep(LOOK_S)
            await tasks.repeat(WATCHING, lambda: asyncio.to_thread(health.checks), every_s=LOOK_S)

        async def declare() -> None:
            if town.settings.ledger.gateways:  # its own ledger is of its own release
                step = partial(asyncio.to_thread, declare_release, town, endpoint, "service", tasks)
                await tasks.repeat(DECLARING["service"], step, every_s=DECLARE_EVERY_S)

        if not town.settings.has_agenda:
            beside = [watch(), declare(), keep_mailing(market, tasks), keep_logging(market, tasks)]
            async with running(*beside, *([keep_billing(market)] if town.settings.day.on_demand else [])):
                await run_housekeeping(market)
            return
        market.executor.start(registry)
        _export_pace(market.hosting, registry)
        market.due_estimates = set()
        started_s = int(clock.seconds())  # else a first duty that a fault interrupts would be passed over
        async with running(
            market.hosting.keep_ticking(market.homes),
            watch(),
            declare(),
            keep_mailing(market, tasks),
            keep_logging(market, tasks),
            keep_estimating(market, market.due_estimates),
            keep_publishing(market),
            keep_hold_node(market, endpoint),
            keep_backbone(market),
            keep_trading(market),
            keep_forecasting(market),
            keep_looking_for_outages(market),
        ):
            await tasks.keep(AGENDA, lambda: run(market, from_s=started_s, takes_requests=True))


def _export_pace(hosting: Hosting, registry: CollectorRegistry) -> None:
    gauges: list[tuple[str, str, Callable[[], float]]] = [
        ("wattloom_tick_seconds", "Duration of the last tick.", lambda: hosting.ticks.last_s),
        ("wattloom_homes_steered", "Homes whose devices are steered.", lambda: hosting.steering.steered),
        ("wattloom_plans_waiting", "Homes that wait for a new plan.", lambda: hosting.planner.waiting),
        ("wattloom_plan_wait_seconds", "The longest of their waits.", lambda: hosting.planner.longest_wait_s),
    ]
    for name, meaning, read in gauges:
        Gauge(name, meaning, registry=registry).set_function(read)
