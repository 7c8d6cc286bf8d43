"""`wattloom market serve`: run a market."""

import time
from contextlib import ExitStack, closing, suppress
from datetime import date, timedelta
from functools import partial
from typing import Annotated, Final

import typer

from market.commands.market import portal as portal_commands
from market.commands.options import Folder
from market.storage.early_session import EarlySession, read_early_session, write_early_session
from market.storage.folder import PRACTICE, Town
from market.tariffs.cautions import coarse_peak_caution, current_cautions
from market.tariffs.errors import TariffError
from wattloom import logs
from wattloom.processes import run_until_stopped
from wattloom.terminal import fail, show_progress, tell, warn

LOOK_S: Final = 0.5


def serve(
    folder: Folder,
    metrics_port: Annotated[
        int | None,
        typer.Option(
            min=1,
            max=65_535,
            help="Loopback port for Prometheus metrics and /healthz, such as 9480. Default: no metrics.",
        ),
    ] = None,
    portal: Annotated[
        bool, typer.Option("--portal", help="Also serve the web pages, for a browser on this machine.")
    ] = False,
    address: portal_commands.Address = portal_commands.ADDRESS,
) -> None:
    """Run the market until interrupted: trade, import readings, and bill, day after day.

    This process plans for all homes, so it holds their data and keys. It runs the servers for certified
    meters and private trades, and steers devices if market.toml names an MQTT broker. For the web pages add
    --portal, or on a server run `wattloom market portal` beside it.
    """
    from market.service.hosting import SilentHouses
    from market.service.serving import serve_market

    logs.configure("info")
    town = Town(folder)
    if (folder / PRACTICE).exists():  # its ledger would jump to today, for good
        fail(f"{folder}: is a practice market; run it with `wattloom market practice {folder}`")
    _caution_new_market(town)
    _caution_of_long_slots(town)
    run = partial(serve_market, town, metrics_port=metrics_port, tell=tell)
    try:
        with town.acquire_service_lock(tell), ExitStack() as stack:
            if portal:
                stack.enter_context(portal_commands.portal_beside(town, address, is_replayed=False))
                tell(f"open http://localhost:{address.rpartition(':')[2]}")
            if (broker := town.settings.mqtt) is None:
                run_until_stopped(run(SilentHouses()))
            else:
                from market.devices.hosted import MqttHouses

                with closing(MqttHouses(broker, town.path, town.settings.zone)) as houses:
                    run_until_stopped(run(houses))
    except KeyboardInterrupt:
        tell("stopped; the next start goes on from here")


def _caution_new_market(town: Town) -> None:
    """Before the first day opens, warn of what the tariff implies for sharing."""
    with suppress(TariffError):  # the service reports a tariff that it cannot use
        if not town.settings.is_official and not town.tariffs.first_days():
            for caution in current_cautions(town.stated_tariff()):
                warn(caution)


def _caution_of_long_slots(town: Town) -> None:
    """Warn if the market's slots are too long for the tariff's peak charge."""
    with suppress(TariffError):
        if coarse := coarse_peak_caution(town.stated_tariff(), town.settings.slot_s, date.max, date.max):
            warn(str(coarse))


def session(folder: Folder) -> None:
    """Let the running market plan tomorrow now, and wait for the result.

    A day is planned only once, so homes that join later that day are not in the plan.
    """
    from market.office.current_day import market_now_s

    town = Town(folder)
    if not town.settings.has_agenda or town.is_simulated:
        fail(f"{folder}: is a simulation or bills on demand, so it holds no session on request")
    stopped = f"{folder}: its service is not running; start it with `wattloom market serve {folder}`"
    if not town.is_served():
        fail(stopped, exit_code=1)
    with town.records() as records:
        day = town.settings.calendar.day(market_now_s(town, records)) + timedelta(days=1)
    write_early_session(town, EarlySession(day=day))
    with show_progress() as shown:
        shown.show(f"the homes plan {day}; agents at home have five minutes to join")
        while (answer := read_early_session(town)) is not None and answer.note is None:
            if not town.is_served():
                fail(stopped, exit_code=1)
            time.sleep(LOOK_S)
    if answer is None or answer.day != day:
        fail(f"{folder / 'run'}: cannot be written; run this as the owner of the folder", exit_code=1)
    if answer.has_failed:
        fail(f"{day} is not planned: {answer.note}", exit_code=1)
    typer.echo(f"{day}: {answer.note}")


def confirm_clock(folder: Folder) -> None:
    """Accept this machine's time after its clock has leapt, so that the market goes on.

    Check the time first, because blocks, invoices and bank files cannot be taken back.
    """
    typer.echo(Town(folder).clock_guard().confirm())
