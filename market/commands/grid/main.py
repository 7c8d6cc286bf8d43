"""`wattloom grid`: a grid operator opens programmes, announces events and calls reserve."""

from typing import Annotated, Final

import typer

from chaincode.services.messages import Announce, OpenProgramme, OptIn, ProgrammeId
from chaincode.services.records import GridEvent, Netting, Service, Terms
from market.commands.grid import limits as grid_limits
from market.commands.grid import openadr as grid_openadr
from market.commands.grid import reports as grid_reports
from market.commands.grid import setup as grid_setup
from market.commands.grid.ledger_access import GridLedgerAccess, ProgrammeName, Start, print_record
from market.grid import operator, parsing
from market.grid.overview import reserve_at
from market.units import NANO, WH_PER_KWH
from network.client import AsyncClient
from network.ledger_options import LedgerOptions, with_ledger
from wattloom.terminal import AsJson, Commands, fail, warn

USUAL: Final = Terms(service=Service.RESERVE, price_nano_per_wh=0, penalty_nano_per_wh=0)
MAX_MINUTES: Final = 25 * 60
WEEK_MINUTES: Final = 7 * 24 * 60
HIGH_PER_KWH, HIGH_PER_KW_H = 5, 1
"""Prices at or above these were probably meant in cents."""

MAX_HOME_KW: Final = 499
"""A larger value was probably meant in watts: the smallest usual promise is 500 W."""


def open_programme(
    name: ProgrammeName,
    service: Annotated[
        Service, typer.Option(metavar="NAME", help="Service to buy: demand-response or reserve.")
    ],
    price_per_kwh: Annotated[
        str,
        typer.Option("--price", metavar="NUMBER", help="Price of delivered energy, per kWh, such as 0.50."),
    ],
    ledger: LedgerOptions,
    ready_price: Annotated[
        str,
        typer.Option(
            metavar="NUMBER", help="Price of readiness in a reserve, per kW and hour, such as 0.02."
        ),
    ] = "0",
    penalty: Annotated[
        str | None,
        typer.Option(
            metavar="NUMBER",
            help="Penalty for the missing energy of a promise that is not kept, per kWh, such as 0.25. "
            "Default: the price.",
        ),
    ] = None,
    kept_percent: Annotated[
        int, typer.Option(min=1, max=100, help="Share of a promise that must be delivered, in percent.")
    ] = USUAL.kept_percent,
    notice_minutes: Annotated[
        int, typer.Option(min=1, max=WEEK_MINUTES, help="Shortest notice of an event, in minutes.")
    ] = USUAL.notice_s // 60,
    gate_minutes: Annotated[
        int,
        typer.Option(
            min=0, max=WEEK_MINUTES, help="Time before an event when promises become firm, in minutes."
        ),
    ] = USUAL.gate_s // 60,
    longest_minutes: Annotated[
        int, typer.Option(min=1, max=MAX_MINUTES, help="Length of the longest event, in minutes.")
    ] = USUAL.longest_s // 60,
    call_minutes: Annotated[
        int, typer.Option(min=1, max=MAX_MINUTES, help="Length of the longest call of reserve, in minutes.")
    ] = USUAL.call_s // 60,
    least_kw: Annotated[
        str, typer.Option(metavar="NUMBER", help="Smallest promise of a home, in kW.")
    ] = "0.5",
    cap_percent: Annotated[
        int,
        typer.Option(
            min=0,
            max=10_000,
            help="Cap of a baseline, in percent of the home's mean import. A higher cap pays more for "
            "moving a usual peak, and lets cheating gain more.",
        ),
    ] = USUAL.cap_percent,
    netting: Annotated[
        Netting,
        typer.Option(
            metavar="NAME", help="Homes whose meters must show the relief together: the programme's, or all."
        ),
    ] = USUAL.netting,
    as_json: AsJson = False,
) -> None:
    """Open a programme of demand response or reserve; its terms never change."""
    if gate_minutes >= notice_minutes:
        fail(f"--gate-minutes {gate_minutes}: must be less than --notice-minutes, so that homes can skip")
    terms = Terms(
        service=service,
        price_nano_per_wh=parsing.price_nano_per_wh("--price", price_per_kwh),
        ready_nano_per_wh=parsing.price_nano_per_wh("--ready-price", ready_price),
        penalty_nano_per_wh=parsing.price_nano_per_wh(
            "--penalty", price_per_kwh if penalty is None else penalty
        ),
        kept_percent=kept_percent,
        notice_s=60 * notice_minutes,
        gate_s=60 * gate_minutes,
        longest_s=60 * longest_minutes,
        call_s=60 * call_minutes,
        least_w=parsing.power_w("--least-kw", least_kw),
        cap_percent=cap_percent,
        netting=netting,
    )
    if terms.ready_nano_per_wh and service is not Service.RESERVE:
        fail("--ready-price: belongs to --service reserve")
    parsing.checked(OpenProgramme(programme_id=name, terms=terms))
    desk = GridLedgerAccess.of(ledger)
    opened = desk.run(lambda client: operator.open_programme(client, desk.organisation, name, terms))
    print_record(opened, f"{name} is open: homes of {desk.organisation} can opt in", as_json=as_json)
    for option, nano_per_wh, high in (
        ("--price", terms.price_nano_per_wh, HIGH_PER_KWH),
        ("--ready-price", terms.ready_nano_per_wh, HIGH_PER_KW_H),
    ):
        if (price := nano_per_wh * WH_PER_KWH / NANO) >= high:
            warn(
                f"{option} {price:g} is in whole units of the currency, not in cents; if you meant "
                f"{price / 100:.2f}, run wattloom grid close {name} and open a programme with a new name"
            )


def close_programme(name: ProgrammeName, ledger: LedgerOptions) -> None:
    """Close a programme; events that are announced go on, and are paid."""
    parsing.checked(ProgrammeId(programme_id=name))
    GridLedgerAccess.of(ledger).run(lambda client: operator.close_programme(client, name))
    typer.echo(f"{name} is closed")


def announce(
    name: ProgrammeName,
    start: Start,
    minutes: Annotated[
        int, typer.Option(min=1, max=MAX_MINUTES, help="Length of the event, in minutes, such as 120.")
    ],
    ledger: LedgerOptions,
    kw: Annotated[
        str | None,
        typer.Option(
            metavar="NUMBER", help="Power that is wanted, in kW, such as 20. Default: all that homes offer."
        ),
    ] = None,
    as_json: AsJson = False,
) -> None:
    """Announce hours of demand response, or hours in which reserve stands ready, and lock their cost."""
    desk = GridLedgerAccess.of(ledger)
    ref = desk.event(name, start)
    wanted_w = 0 if kw is None else parsing.power_w("--kw", kw)
    if kw is not None and not wanted_w:
        fail("--kw 0: wants nothing; leave it out to take all that homes offer")
    parsing.checked(Announce(programme_id=name, start_s=ref.start_s, duration_s=60 * minutes))
    event, is_new = desk.run(
        lambda client: operator.announce_once(client, ref, 60 * minutes, wanted_w=wanted_w)
    )
    sentence = (
        f"{name} from {desk.time(event.start_s)}: up to {_power(event.offered_w, event.invited)}, "
        f"firm from {desk.time(event.gate_s)}; {event.locked_nano / NANO:.2f} is locked"
    )
    print_record(event, sentence, as_json=as_json)
    if not is_new:
        warn("it was announced before, and stays as it is; to change it, cancel it first")
    elif not event.invited:
        warn("no home takes part: only opt-ins from before the announcement count; cancel it to start again")
    elif event.offered_w < wanted_w:
        warn(f"homes offer only {event.offered_w / WH_PER_KWH:g} of the {kw} kW that are wanted")


def cancel(name: ProgrammeName, start: Start, ledger: LedgerOptions) -> None:
    """Cancel an event whose promises are not firm yet."""
    desk = GridLedgerAccess.of(ledger)
    ref = desk.event(name, start)
    desk.run(lambda client: operator.cancel(client, ref))
    typer.echo(f"{name} from {desk.time(ref.start_s)} is cancelled")


def call(
    name: ProgrammeName,
    ledger: LedgerOptions,
    test: Annotated[bool, typer.Option("--test", help="Make a test call, which lasts one slot.")] = False,
    minutes: Annotated[
        int | None,
        typer.Option(
            min=1,
            max=MAX_MINUTES,
            help="Length of the call, in minutes, such as 30. Default: the longest that is allowed.",
        ),
    ] = None,
    as_json: AsJson = False,
) -> None:
    """Call the reserve that stands ready, from the next slot on."""
    desk = GridLedgerAccess.of(ledger)

    async def act(client: AsyncClient) -> GridEvent:
        board = await operator.read_board(client, desk.organisation)
        at_s = (await client.describe()).block_time_s
        found = reserve_at(board, name, at_s)
        if found.terms.service is Service.RESERVE and at_s < found.gate_s:
            raise operator.GridError(
                f"{name}: its promises are not firm; call from {desk.time(found.gate_s)} on"
            )
        return await operator.call(client, found.ref, duration_s=60 * (minutes or 0), is_test=test)

    event = desk.run(act)
    made = event.calls[-1]
    promised = _power(event.promised_w, event.homes)
    sentence = f"{name} is called from {desk.time(made.start_s)} to {desk.time(made.end_s)}: {promised}"
    print_record(event, sentence, as_json=as_json)


def _power(power_w: int, homes: int) -> str:
    return f"{power_w / WH_PER_KWH:g} kW from {homes} home{'' if homes == 1 else 's'}"


def opt_in(
    name: ProgrammeName,
    kw: Annotated[
        str, typer.Option(metavar="NUMBER", help="Most power to promise for an event, in kW, such as 2.5.")
    ],
    ledger: LedgerOptions,
) -> None:
    """Opt a home in to a programme, for events that are announced from now on (home)."""
    power_w = parsing.power_w("--kw", kw)
    if power_w > MAX_HOME_KW * WH_PER_KWH:
        fail(f"--kw {kw}: is too much for a home; if that is watts, write {power_w / WH_PER_KWH**2:g}")
    request = parsing.checked(OptIn(programme_id=name, power_w=power_w))
    GridLedgerAccess(ledger).run(lambda client: client.submit("services:opt_in", request))
    typer.echo(f"the home's agent may promise up to {request.power_w / WH_PER_KWH:g} kW in {name}")


def opt_out(name: ProgrammeName, ledger: LedgerOptions) -> None:
    """Take a home out of a programme; it must skip events that are announced by itself (home)."""
    request = parsing.checked(ProgrammeId(programme_id=name))
    GridLedgerAccess(ledger).run(lambda client: client.submit("services:opt_out", request))
    typer.echo(f"the home has left {name}")


def skip(name: ProgrammeName, start: Start, ledger: LedgerOptions) -> None:
    """Let a home skip an event at no cost, before its promises are firm (home)."""
    desk = GridLedgerAccess(ledger)
    ref = desk.event(name, start)
    desk.run(lambda client: client.submit("services:skip", ref))
    typer.echo(f"the home skips {name} from {desk.time(ref.start_s)}")


app = Commands(
    "grid",
    help="Buy demand response and reserve from homes, and state limits, as a grid operator.",
    panels={
        "Limits": ("group", "limit", "limits"),
        "Demand response and reserve": ("open", "announce", "call", "cancel", "close", "status", "event"),
        "OpenADR": ("openadr",),
        "For the utility": ("enrol", "fund", "refund", "audit"),
        "For a home": ("opt-in", "opt-out", "skip"),
    },
)
app.command("open")(with_ledger(open_programme))
app.command()(with_ledger(announce))
app.command()(with_ledger(call))
app.command()(with_ledger(cancel))
app.command("close")(with_ledger(close_programme))
app.command()(with_ledger(grid_reports.status))
app.command()(with_ledger(grid_reports.event))
app.command()(with_ledger(grid_openadr.openadr))
app.command()(with_ledger(grid_limits.group))
app.command()(with_ledger(grid_limits.limit))
app.command("limits")(with_ledger(grid_limits.show_limits))
app.command()(grid_setup.enrol)
app.command()(with_ledger(grid_setup.fund))
app.command()(with_ledger(grid_setup.refund))
app.command()(with_ledger(grid_reports.audit))
app.command()(with_ledger(opt_in))
app.command()(with_ledger(opt_out))
app.command()(with_ledger(skip))
