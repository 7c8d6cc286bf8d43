"""Whether a real service keeps its deadlines: `wattloom market serve` steers the mixed town over mosquitto.

    python -m benchmarks.live_town 2000 --minutes 20
    python -m benchmarks.live_town 10000 --minutes 35 --session-in 8 --bills-in 20 --keep logs
    python -m benchmarks.live_town 2000 --minutes 20 --source ../earlier-release

Half of the homes have devices, and publish every ten seconds. The market's time zone is chosen so that a run
begins between 18:00 and 19:00, when cars come home. The market has been open since yesterday, so its morning
has a day to bill and to estimate. Homes have eight days of readings, and today has had no session.

With `--kind peer-to-peer`, the run begins between 11:00 and 12:00, and all homes order in batches. It fails
unless every book whose orders were due has settled before its delivery.
"""

import asyncio
import getpass
import json
import os
import shutil
import subprocess
import tempfile
import time
from bisect import bisect_left
from collections.abc import Iterator, Sequence
from contextlib import ExitStack, closing, contextmanager
from datetime import UTC, datetime, timedelta
from pathlib import Path
from typing import Annotated, Any, Final, Literal

import typer
from msgspec.structs import replace

from benchmarks import mixed_town
from benchmarks.live_devices import Bridge, House
from benchmarks.live_probe import FIGURES, HEARD, STOP
from benchmarks.processes import HERE, call, calling, end_of, running, usage_of
from market.homes.community_solver import compile_solvers
from market.households.household import Household
from market.households.readings import Reading, Source
from market.meter_files.curves.quality import Quality
from market.service.duties.opening import prepare
from market.service.duties.spot_prices import set_prices
from market.service.hosting import SilentHouses
from market.simulation.replay.run import simulating
from market.storage.folder import SETTINGS, Town
from market.storage.settings import TEMPLATE
from market.units import to_wh
from wattloom import DAY_S
from wattloom.ports import LOOPBACK, free_address, free_ports
from wattloom.processes import cache_folder

START_HOURS: Final = {"sharing": 18, "peer-to-peer": 11}
PAST_DAYS: Final = 8

PROGRESS_EVERY_S: Final = 60
PROGRESS: Final = ("steered_homes", "longest_unsteered_s", "longest_plan_delay_s", "oldest_telemetry_s")

DRAIN_S: Final = 2
"""Telemetry counts as lost if the service has not read it this long after the last message, s."""

ANSWER_WITHIN_S: Final = 60


def run(
    homes: int,
    *,
    minutes: float,
    session_in: int | None = None,
    bills_in: int | None = None,
    source: Path = HERE.parent,
    settings: Path | None = None,
    keep: Path | None = None,
    kind: str = "sharing",
) -> dict[str, Any]:
    """Set up a town, run its service, and return the figures."""
    with ExitStack() as stack:
        scratch = stack.enter_context(tempfile.TemporaryDirectory(prefix="wattloom-bench-"))
        folder = (keep or Path(scratch)).resolve()
        path = folder / "town"
        if path.exists() or (folder / STOP).exists():
            raise typer.BadParameter(f"{folder} holds an earlier run; name another folder with --keep")
        folder.mkdir(parents=True, exist_ok=True)
        port = stack.enter_context(_running_broker(folder))
        _tell(f"setting up {homes} homes")
        call(
            source,
            "benchmarks.live_town.set_up",
            str(path),
            homes,
            free_address(),
            kind,
            log=folder / "set-up.log",
        )
        town = Town(path)
        midnight_s, _ = town.settings.calendar.place(int(time.time()))
        houses = [House(each, midnight_s) for each in _households(homes) if each.is_flexible]
        _configure(town, port, session_in=session_in, bills_in=bills_in, more=settings)
        bridge = stack.enter_context(closing(Bridge(houses, port)))
        _tell("the service starts")
        began_s = int(time.time())
        with calling(source, "benchmarks.live_probe.serve", str(path), log=folder / "service.log") as service:
            figures = _measure(service, bridge, folder, minutes)
            if kind == "peer-to-peer":
                from benchmarks.live_books import books_since

                figures["books"] = asyncio.run(books_since(town, began_s))
        if source == HERE.parent:
            from benchmarks.outcome import require_no_failed_timers

            require_no_failed_timers(town.ledger())
        with closing(town.records()) as records:
            billed = records.billed_homes(midnight_s - DAY_S)
    return {"homes": homes, "minutes": minutes, **figures, "billed_homes": len(billed)}


def set_up(path: str, homes: int, address: str, kind: Literal["sharing", "peer-to-peer"] = "sharing") -> None:
    """Create a market that opened two days ago. This runs in the release that is measured."""
    compile_solvers()  # a machine does that once, so it is not the service's cost
    now = datetime.now(UTC)
    offset_h = (START_HOURS[kind] - now.hour + 11) % 24 - 11
    zone = f"{offset_h:+03d}:00"
    opened_s = int(now.timestamp()) - 2 * DAY_S
    settings = TEMPLATE.substitute(
        organisation="town",
        chain_id="town",
        time_zone=zone,
        tariff="tariff.yaml",
        slot_minutes=15,
        address=address,
        kind=kind,
    )
    households = _households(homes)
    if kind == "peer-to-peer":
        households = [replace(home, agent_orders=True) for home in households]
    town = Town.create(Path(path), settings, now_s=opened_s)
    mixed_town.write_tariff(town.path, days=8, first=now.date() - timedelta(days=4), zone=zone)
    town.add_homes(households, now_s=opened_s)
    asyncio.run(_open_days(town, opened_s))
    _store_history(town, households)


def find_mosquitto() -> str | None:
    """Return the path of mosquitto, from `make services` or from the system."""
    installed = (cache_folder() / "services").glob("mosquitto-*/*bin")
    folders = [*map(str, installed), *os.get_exec_path(), "/usr/sbin"]
    return shutil.which("mosquitto", path=os.pathsep.join(folders))


def _households(homes: int) -> list[Household]:
    return [
        Household(home=f"home{number:05d}", meter=f"m{number:05d}", **mixed_town.devices_of(number))
        for number in range(homes)
    ]


async def _open_days(town: Town, opened_s: int) -> None:
    """Register the homes and publish the prices of yesterday and today, on a simulated clock."""
    async with simulating(town, SilentHouses(), start_s=opened_s) as simulation:
        market = simulation.market
        await prepare(market)
        for at_s in (opened_s, opened_s + DAY_S):
            await market.clock.wait_until(at_s)
            await set_prices(market)
        await market.clock.wait_until(int(time.time()))
        await simulation.run_until(opened_s, lambda *_: None)  # does no duty, but fills the read model


def _store_history(town: Town, homes: Sequence[Household]) -> None:
    """Store all meters' readings up to yesterday, and the telemetry of the homes with devices up to now."""
    load_wh, sun_wh = map(to_wh, mixed_town.load_and_sun_kwh(len(homes), days=PAST_DAYS + 1))
    outdoor_c = mixed_town.outdoor_c(days=PAST_DAYS + 1)
    midnight_s, slots_today = town.settings.calendar.place(int(time.time()))
    per_day = DAY_S // town.settings.slot_s
    with closing(town.records()) as records:
        for day, slots in enumerate([per_day] * PAST_DAYS + [slots_today]):
            span = slice(day * per_day, day * per_day + slots)
            metered = {}
            lived = {}
            for home, load, sun in zip(homes, load_wh[:, span], sun_wh[:, span], strict=True):
                net_wh = (load - sun).tolist()
                metered[home.home] = Reading(net_wh=net_wh, quality=[int(Quality.MEASURED)] * slots)
                if home.is_flexible:
                    lived[home.home] = Reading(
                        net_wh=net_wh,
                        load_wh=load.tolist(),
                        sun_wh=sun.tolist(),
                        stored_wh=[0] * slots,
                        indoor_c=[20.8] * slots if home.heat_pump else [],
                        outdoor_c=outdoor_c[span].tolist() if home.heat_pump else [],
                    )
            start_s = midnight_s - (PAST_DAYS - day) * DAY_S
            records.put_readings(start_s, lived, source=Source.LIVE)
            if day < PAST_DAYS:
                records.put_readings(start_s, metered, source=Source.METER)


def _configure(
    town: Town, port: int, *, session_in: int | None, bills_in: int | None, more: Path | None
) -> None:
    """Name the broker, and move the duties that are asked for into the run. Their usual times have passed."""
    file = town.path / SETTINGS
    text = file.read_text(encoding="utf-8")
    now = datetime.now(town.settings.zone)
    day = town.settings.day
    for name, usual, minutes in (("session", day.session, session_in), ("bills", day.bills, bills_in)):
        if minutes is not None:
            due = now + timedelta(minutes=minutes + 1)  # rounds up: a duty before the start would be left out
            text = text.replace(f'{name} = "{usual}"', f'{name} = "{due:%H:%M}"')
    # Invoices would add to the work on one day of the month only.
    text = text.replace(f"invoices_on = {now.day} ", f"invoices_on = {now.day + 1} ")
    text += f'\n[mqtt]\nhost = "{LOOPBACK}"\nport = {port}\nsecurity = "none"\n\n'
    if more is not None:
        text += more.read_text(encoding="utf-8")
    file.write_text(text, encoding="utf-8")


@contextmanager
def _running_broker(folder: Path) -> Iterator[int]:
    program = find_mosquitto()
    if program is None:
        raise typer.BadParameter("mosquitto is missing; `make services` installs it")
    [port] = free_ports(1)
    file = folder / "mosquitto.conf"
    lines = [f"listener {port} {LOOPBACK}", f"user {getpass.getuser()}", "allow_anonymous true", ""]
    file.write_text("\n".join(lines), encoding="utf-8")
    with running([program, "-c", str(file)], folder / "mosquitto.log"):
        yield port


def _measure(
    service: subprocess.Popen[bytes], bridge: Bridge, folder: Path, minutes: float
) -> dict[str, Any]:
    """Run the devices beside the service, and return the figures of both."""
    began_cpu_s = time.process_time()
    until_s = time.monotonic() + 60 * minutes
    progress_s = time.monotonic() + PROGRESS_EVERY_S
    usage = usage_of(service.pid)
    peak_mb = 0
    while time.monotonic() < until_s:
        bridge.run_for(1)
        if service.poll() is not None:
            raise ChildProcessError(end_of(folder / "service.log"))
        usage = usage_of(service.pid)
        peak_mb = max(peak_mb, usage.memory_mb)
        if time.monotonic() > progress_s:
            progress_s += PROGRESS_EVERY_S
            figures = _read(folder / FIGURES)
            shown = ", ".join(f"{name} {figures[name]}" for name in PROGRESS)
            _tell(f"expired {bridge.expired}, {shown}, {usage.cpu_s:.0f} CPU s, {usage.memory_mb} MB")
    time.sleep(DRAIN_S)
    (folder / STOP).touch()
    heard = _read(folder / HEARD)
    return {
        "expired_set_points": bridge.expired,
        "set_point_messages": bridge.received,
        "telemetry_messages": bridge.sent,
        "lost_telemetry": _sent_since(bridge.houses, heard["first_s"]) - heard["messages"],
        **_read(folder / FIGURES),
        "peak_mb": peak_mb,
        "cpu_s": round(usage.cpu_s, 1),
        "service_cpu_s": round(usage.own_cpu_s, 1),
        "benchmark_cpu_s": round(time.process_time() - began_cpu_s, 1),
        "benchmark_lag_s": round(bridge.longest_lag_s, 2),
    }


def _sent_since(houses: Sequence[House], first_heard_s: dict[str, float]) -> int:
    """Count each home's messages from the first that was heard; the service had not subscribed before."""
    early = sum(bisect_left(each.sent_s, first_heard_s.get(each.home.home, 0.0)) for each in houses)
    return sum(len(each.sent_s) for each in houses) - early


def _read(file: Path) -> dict[str, Any]:
    """Wait for a file of the probe, and read it."""
    until_s = time.monotonic() + ANSWER_WITHIN_S
    while not file.exists() and time.monotonic() < until_s:
        time.sleep(0.1)
    return dict(json.loads(file.read_bytes()))


def _tell(progress: str) -> None:
    typer.echo(f"{time.strftime('%X')} {progress}", err=True)


def main(
    homes: Annotated[int, typer.Argument(min=2, help="Number of homes, such as 2000.")],
    *,
    minutes: Annotated[float, typer.Option(min=0.1, max=240, help="Length of the run.")] = 35,
    session_in: Annotated[
        int | None, typer.Option(min=1, max=240, help="Minutes until the session. Default: no session.")
    ] = None,
    bills_in: Annotated[
        int | None,
        typer.Option(min=1, max=240, help="Minutes until yesterday's bills and estimate. Default: none."),
    ] = None,
    source: Annotated[
        Path, typer.Option(exists=True, file_okay=False, resolve_path=True, help="Checkout to measure.")
    ] = HERE.parent,
    settings: Annotated[
        Path | None, typer.Option(exists=True, dir_okay=False, help="TOML file to append to market.toml.")
    ] = None,
    keep: Annotated[Path | None, typer.Option(help="Folder in which to keep the town and the logs.")] = None,
    kind: Annotated[Literal["sharing", "peer-to-peer"], typer.Option(help="Kind of market.")] = "sharing",
) -> None:
    """Run a town in real time, and print its figures as JSON."""
    figures = run(
        homes,
        minutes=minutes,
        session_in=session_in,
        bills_in=bills_in,
        source=source,
        settings=settings,
        keep=keep,
        kind=kind,
    )
    print(json.dumps(figures, indent=2))
    if not all(book["settled_before_delivery_s"] > 0 for book in figures.get("books", ())):
        _tell("a book had no orders, or did not settle before its delivery")
        raise typer.Exit(1)


if __name__ == "__main__":
    typer.run(main)
