"""`wattloom market replay`: run a market on measured days."""

import asyncio
import atexit
import gc
import math
import shlex
from collections.abc import Sequence
from datetime import timedelta
from pathlib import Path
from typing import TYPE_CHECKING, Annotated, Literal

import typer

from market.households.consent import Purpose
from market.local_time import local_time
from market.storage.agenda import Duty, Event
from market.storage.settings import MarketKind
from wattloom.processes import end_children_with_this_process
from wattloom.terminal import AsJson, fail, show_facts, show_progress, show_table, tell, warn

if TYPE_CHECKING:
    from market.households.household import Household
    from market.simulation.replay.result import TownResult

NAMED_HOMES = 20
"""Most homes of a meter file whose new names the command prints."""

SMALLEST_BATTERY_KWH = 0.1

WAYS = {
    "inverter": "alone, by the inverter's rule",
    "alone": "alone, each with its agent",
    "sharing": "the same, and sharing",
    "market": "in this market",
    "perfect": "one planner who knows the days",
}


def replay(
    data: Annotated[
        Path | None,
        typer.Option(
            help="Meter file, such as homes.csv, or a folder with a homes.csv. Its homes are renamed "
            "home0001 and so on. Default: synthetic homes."
        ),
    ] = None,
    days: Annotated[int, typer.Option(min=1, max=366, help="Number of days to trade.")] = 7,
    to: Annotated[
        Path, typer.Option(help="Folder of the simulated market. A replay that was stopped resumes there.")
    ] = Path("replay"),
    homes: Annotated[int, typer.Option(min=2, max=10_000, help="Maximum number of homes.")] = 10,
    tariff: Annotated[
        str | None,
        typer.Option(
            help="Tariff file or published tariff, such as de-leipzig-2026+feed-in=7.8, applied whatever its "
            "dates and time zone. Default: an example tariff."
        ),
    ] = None,
    speed: Annotated[
        float, typer.Option(min=0, help="Speed, as a multiple of real time; 0 is as fast as possible.")
    ] = 0,
    engine: Annotated[
        Literal["solo", "cometbft"],
        typer.Option(
            help="Ledger engine: inside the service (solo), or four validators on this machine (cometbft)."
        ),
    ] = "solo",
    as_json: AsJson = False,
    live_balance: Annotated[
        bool,
        typer.Option(
            "--live-balance",
            help="Let all homes of a new replay follow the community's live balance within each slot. "
            "Default: each keeps to its own plan.",
        ),
    ] = False,
    import_limit_kw: Annotated[
        float | None,
        typer.Option(
            min=0,
            max=10**6,
            help="Grid limit on the draw of all homes of a new replay, in kW, such as 12. Default: none.",
        ),
    ] = None,
    export_limit_kw: Annotated[
        float | None,
        typer.Option(min=0, max=10**6, help="Grid limit on their feed-in, in kW, such as 8. Default: none."),
    ] = None,
    signed_meters: Annotated[
        int,
        typer.Option(
            min=0,
            max=10_000,
            help="Number of homes of a new replay whose meters are certified, and sign their readings.",
        ),
    ] = 0,
    kind: Annotated[
        MarketKind,
        typer.Option(
            help="Kind of market of a new replay: neighbours share their surplus (sharing), or their agents "
            "trade in the order book (peer-to-peer)."
        ),
    ] = "sharing",
    battery_kwh: Annotated[
        float,
        typer.Option(
            min=0,
            max=200,
            help="Capacity of the battery that each solar home of a new replay gets, in kWh; 0 adds none.",
        ),
    ] = 5,
    meter_only: Annotated[
        bool,
        typer.Option(
            "--meter-only",
            help="Give the homes without a battery no live data in a new replay, so that their agents know "
            "only the meter readings of earlier days.",
        ),
    ] = False,
) -> None:
    """Simulate a market on past meter data, and show what each home paid.

    The comparison is with each home alone with the same forecasts and devices, with an inverter's
    self-consumption rule, with sharing alone, and with one planner who knows the days.
    """
    spare_collector()
    from market.homes.community_solver import compile_solvers
    from market.service.run import SKIPPED
    from market.simulation.replay.generated import generated_homes
    from market.simulation.replay.grid import standing_limit
    from market.simulation.replay.network import network_of, running_network
    from market.simulation.replay.run import replay as run_replay
    from market.simulation.replay.simulated_meters import admit_manufacturers
    from market.simulation.replay.town import EXAMPLE_TARIFF, open_town

    if any(kw is not None and math.isnan(kw) for kw in (import_limit_kw, export_limit_kw)):
        fail("a limit must be a number of kW, such as 12")
    require_battery_size(battery_kwh)
    network_speed = int(speed) if engine == "cometbft" else None
    file = generated_homes(to, homes=homes, days=days) if data is None else data
    with show_progress() as shown:
        shown.begin("the home solver is loaded")
        compile_solvers()  # before a network begins, whose time waits for nobody
        replayed = open_town(
            to,
            file,
            days=days,
            tariff=tariff or str(EXAMPLE_TARIFF),
            most_homes=homes,
            network_speed=network_speed,
            live_balance=live_balance,
            signed_meters=signed_meters,
            kind=kind,
            battery_kwh=battery_kwh,
            meter_only=meter_only,
            show=shown.begin,
        )
        zone = replayed.town.settings.zone

        late: list[Event] = []

        def on_duty(event: Event, note: str) -> None:
            if note == SKIPPED:
                late.append(event)
            day = local_time(event.subject_s, zone).date()
            if event.duty is not Duty.SLOT:
                shown.begin(f"{day}: {note}")
            else:
                shown.show(f"{local_time(event.at_s, zone):%Y-%m-%d %H:%M}")

        if network_of(to).exists():
            end_children_with_this_process()
        with replayed.town.acquire_service_lock(shown.begin), running_network(network_of(to), shown.begin):
            admit_manufacturers(network_of(to), replayed.town)
            was_finished = replayed.is_finished()
            grid = standing_limit(replayed, import_kw=import_limit_kw, export_kw=export_limit_kw)
            found = asyncio.run(run_replay(replayed, speed=speed, on_duty=on_duty, grid=grid))
    if was_finished:
        warn(
            f"{to} was finished before: this is its old result, by its own homes and tariff; "
            "for a new replay, name another folder with --to"
        )
    if grid is not None and not found.limits.slots:
        warn(f"{to} has lived without a limit; to replay one, name a new folder with --to")
    if late:
        tell(f"{len(late)} duties came too late and were skipped: replay with a lower --speed")
    if found.billed < days:
        fail(
            f"only {found.billed} of {days} days were billed; see the journal: wattloom market status {to}",
            exit_code=1,
        )
    last = replayed.first + timedelta(days=days - 1)
    with replayed.town.records() as records:
        households = records.households()
    if data is not None:
        tell(_changes(households))
        tell(_live_data(households))
    _show(found, f"{replayed.first} to {last}", as_json=as_json, kind=replayed.town.settings.trading.kind)
    if not as_json:
        if replayed.town.settings.trading.kind == "sharing" and any(home.is_flexible for home in households):
            tell(_how_to_compare(households, to))
        tell(f"to see it in a browser: wattloom market portal {shlex.quote(str(to))} --replayed")


def require_battery_size(battery_kwh: float) -> None:
    """End the command if `--battery-kwh` is too small for a battery."""
    if not (battery_kwh == 0 or battery_kwh >= SMALLEST_BATTERY_KWH):
        fail(f"--battery-kwh must be 0, or at least {SMALLEST_BATTERY_KWH}")


def spare_collector() -> None:
    """Collect garbage as rarely as the service does, and not at exit; this saves 1.5 s of CPU."""
    from network.gateway.server import YOUNG_OBJECTS

    gc.set_threshold(YOUNG_OBJECTS)
    atexit.register(gc.freeze)


def _changes(homes: "Sequence[Household]") -> str:
    """Say how the replayed homes differ from those of the meter file."""
    names = ", ".join(
        f"{each.meter} is {each.home}"
        + (f" (with a simulated battery of {each.battery.capacity_kwh:g} kWh)" if each.battery else "")
        for each in homes[:NAMED_HOMES]
    )
    more = f", and {len(homes) - NAMED_HOMES} more in the file's order" if len(homes) > NAMED_HOMES else ""
    if not any(home.battery for home in homes):
        return f"homes are renamed: {names}{more}"
    remedy = "for a new replay without batteries, add --battery-kwh 0"
    return f"homes are renamed, and those with solar panels get a battery: {names}{more}; {remedy}"


def _live_data(homes: "Sequence[Household]") -> str:
    """Say how many homes have sent live data, which a meter file does not provide."""
    live_homes = [home for home in homes if home.allows(Purpose.DEVICES)]
    sentence = f"{len(live_homes)} of {len(homes)} homes sent live data to their agents"
    if all(home.battery for home in live_homes):
        return sentence
    return f"{sentence}; for a new replay with only meter readings, add --meter-only"


def _how_to_compare(homes: "Sequence[Household]", folder: Path) -> str:
    """Say how many homes have followed the live balance, and how to replay the other case."""
    following = sum(home.allows(Purpose.BALANCE) for home in homes)
    option, suffix = ("without", "no-balance") if following else ("with", "balance")
    other = shlex.quote(f"{folder.resolve() if folder.name in ('', '..') else folder}-{suffix}")
    return (
        f"{following} of {len(homes)} homes followed the live balance; "
        f"to compare, repeat this command {option} --live-balance, and with --to {other}"
    )


def _show(found: "TownResult", days: str, *, as_json: bool, kind: MarketKind = "sharing") -> None:
    ways = found.ways
    saved = float(found.saved.sum())
    by_sharing = ways["alone"].total - ways["sharing"].total
    by_coordination = ways["sharing"].total - ways["market"].total
    if found.perfect_in_groups:
        tell("in so large a town the one planner works in groups, which costs a little more than the least")
    if as_json:
        facts = {
            "days": days,
            "homes": len(found.homes),
            "kind": kind,
            "paid": round(ways["market"].paid, 2),
            **{name: round(cost.paid, 2) for name, cost in ways.items() if name != "market"},
            "wear": {name: round(cost.wear, 2) for name, cost in ways.items()},
            "invoiced": found.invoiced_cents / 100,
            "rebate": round(float(found.rebate.sum()), 2),
            "saved": round(saved, 2),
            "by_sharing": round(by_sharing, 2),
            "by_coordination": round(by_coordination, 2),
            "utility_loss": round(found.utility_loss, 2),
            "grid_loss": round(found.grid_loss, 2),
            "tax_loss": round(found.tax_loss, 2),
            "kept_percent": round(100 * found.kept, 1),
            "kept_is_valid": found.is_bounded,
            "losers": found.losers,
            "currency": found.currency,
        }
        limits = {"limits": found.limits._asdict()} if found.limits.slots else {}
        show_facts(facts | limits, as_json=True)
        return
    more_wear = found.alone - found.paid - found.saved
    rebate = {"after a rebate of": found.rebate} if kind == "sharing" else {}
    columns = {
        "alone": found.alone,
        "paid": found.paid,
        **rebate,
        "more wear": more_wear,
        "saved": found.saved,
    }
    rows = zip(found.homes, *columns.values(), strict=True)
    typer.echo(f"amounts in {found.currency}, without VAT and fixed charges")
    show_table(("home", *columns), [(name, *map(_money, amounts)) for name, *amounts in rows])
    typer.echo()
    _show_ways(found, kind)
    typer.echo(
        f"compared with homes alone, the utility's energy sales less feed-in change by "
        f"{-found.utility_loss:+z.2f}, grid fees and peak charges by {-found.grid_loss:+z.2f}, "
        f"and levies and duties by {-found.tax_loss:+z.2f} {found.currency}"
    )
    if found.limits.slots:
        typer.echo(found.limits.sentence)
    paid = _money(ways["market"].paid)
    invoiced = _money(found.invoiced_cents / 100)
    unit = found.currency
    typer.echo(f"{days}: {len(found.homes)} homes paid {paid} {unit}, and {_outcome(saved)} {unit}")
    typer.echo(f"with VAT and fixed charges, their invoices come to {invoiced} {unit}")
    if kind == "sharing":
        typer.echo(
            f"plain sharing has {_outcome(by_sharing)} {unit}, "
            f"and coordination has {_outcome(by_coordination)} {unit} on top of it"
        )


def _show_ways(found: "TownResult", kind: MarketKind) -> None:
    columns = ["all homes", f"pay, {found.currency}", f"battery wear, {found.currency}"]
    rows = {name: [WAYS[name], _money(cost.paid), _money(cost.wear)] for name, cost in found.ways.items()}
    if kind != "sharing":
        del rows["sharing"]
    if found.is_bounded:
        shares = ([*row, f"{round(100 * found.kept_by(name))} %"] for name, row in rows.items())
        show_table([*columns, "of the possible saving"], shares)
        return
    show_table(columns, rows.values())
    typer.echo(
        "no share of the possible saving is shown: at these prices the planner may miss the least cost"
    )


def _outcome(saved: float) -> str:
    return f"saved {_money(saved)}" if round(saved, 2) >= 0 else f"lost {_money(-saved)}"


def _money(amount: float) -> str:
    return f"{amount:z.2f}"
