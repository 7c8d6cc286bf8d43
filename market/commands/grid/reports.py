"""`wattloom grid status`, `event` and `audit`: homes' offers and deliveries, and their verification."""

from typing import Annotated

import msgspec
import typer

from chaincode.services.delivery import asked_wh, calls_of
from chaincode.services.records import GridEvent, Phase, Promise, Service
from identity.parsing import parse
from market.billing.bills.archive import WithArchive
from market.commands.grid.ledger_access import GridLedgerAccess, ProgrammeName, Start, print_record
from market.grid import operator
from market.grid.overview import SHOWN_DAYS, GridOverview, ProgrammeOffer, read_overview
from market.service.duties.grid_services import audit_event
from market.storage.folder import Town
from market.units import NANO, WH_PER_KWH
from network.client import AsyncClient
from network.ledger_options import LedgerOptions
from wattloom.terminal import AsJson, show_table

Days = Annotated[int, typer.Option(min=1, max=36_600, help="Number of past days whose events are included.")]


class EventReport(msgspec.Struct, frozen=True, kw_only=True):
    """An event with each home's part in it."""

    event: GridEvent
    promises: list[Promise]


def status(ledger: LedgerOptions, days: Days = SHOWN_DAYS, as_json: AsJson = False) -> None:
    """Show what the community offers in each programme, and what each event has delivered."""
    desk = GridLedgerAccess.of(ledger)
    found = _overview(desk, days)
    if as_json:
        print_record(found, "", as_json=True)
        return
    if not found.offers and not found.events:
        typer.echo(f"{desk.organisation} has no programme; open one with wattloom grid open")
        return
    columns = ("programme", "service", "per kWh", "per kW and h", "homes", "offered kW", "delivered")
    show_table(columns, map(_offer_row, found.offers))
    own = f"{desk.organisation}.{parse(desk.ledger.identity().certificate).common_name}"
    if (funds := desk.run(lambda client: operator.read_funds(client, own))) is not None:
        typer.echo(f"{own} has {funds.free_nano / NANO:.2f} free and {funds.locked_nano / NANO:.2f} locked")
    if found.baselines_s is None:
        typer.echo("no baselines yet: the market's service fixes them at the end of this slot")
    if found.events:
        names = ("programme", "start", "min", "phase", "homes", "kW", "asked kWh", "relief kWh", "paid")
        show_table(names, [_event_row(desk, each) for each in found.events])


def _overview(desk: GridLedgerAccess, days: int) -> GridOverview:
    async def read(client: AsyncClient) -> GridOverview:
        at_s = (await client.describe()).block_time_s
        return await read_overview(client, desk.organisation, at_s=at_s, days=days)

    return desk.run(read)


def _offer_row(offer: ProgrammeOffer) -> tuple[object, ...]:
    programme, terms = offer.programme, offer.programme.terms
    prices = (f"{each * WH_PER_KWH / NANO:g}" for each in (terms.price_nano_per_wh, terms.ready_nano_per_wh))
    share = f"{100 * offer.relief_wh // offer.asked_wh} %" if offer.asked_wh else ""
    return programme.programme_id, terms.service, *prices, programme.homes, _k(programme.power_w), share


def _event_row(desk: GridLedgerAccess, each: GridEvent) -> tuple[object, ...]:
    is_settled, minutes = each.phase is Phase.SETTLED, (each.end_s - each.start_s) // 60
    done = (
        (_k(each.asked_wh), _k(each.relief_wh), f"{each.paid_nano / NANO:.2f}") if is_settled else ("",) * 3
    )
    return (
        each.programme_id,
        desk.time(each.start_s),
        minutes,
        each.phase,
        each.homes,
        _k(each.promised_w) + (f" of {_k(each.offered_w)}" if each.phase is Phase.ANNOUNCED else ""),
        *done,
    )


def _k(units: int) -> str:
    return f"{units / WH_PER_KWH:.2f}"


def event(name: ProgrammeName, start: Start, ledger: LedgerOptions, as_json: AsJson = False) -> None:
    """Show an event's calls, and what each home has promised, delivered and earned."""
    desk = GridLedgerAccess.of(ledger)
    ref = desk.event(name, start)

    async def read(client: AsyncClient) -> EventReport:
        found = await operator.read_event(client, ref)
        if not (ledger.town / "keys" / "utility").is_dir():  # only the utility has copies of old days
            return EventReport(event=found, promises=await operator.list_promises(client, ref))
        with Town(ledger.town).records() as records:
            promises = await operator.list_promises(WithArchive(client, records), ref)
        return EventReport(event=found, promises=promises)

    report = desk.run(read)
    shown = report.event
    print_record(report, f"{name} from {desk.time(shown.start_s)} is {shown.phase}", as_json=as_json)
    if as_json:
        return
    for call in calls_of(shown) if shown.terms.service is Service.RESERVE else ():
        test = "test" if shown.calls else "test, unless it is called before,"
        kind = test if call.is_test else "call"
        typer.echo(f"{kind} from {desk.time(call.start_s)} to {desk.time(call.end_s)}")
    columns = ("home", "kW", "asked kWh", "delivered kWh", "earned", "penalty", "note")
    show_table(columns, [_promise_row(shown, each) for each in report.promises])
    if shown.relief_wh < shown.delivered_wh:
        typer.echo(
            f"meters show {_k(shown.relief_wh)} of the {_k(shown.delivered_wh)} kWh together, because other "
            "homes drew more than usual; earnings are scaled by that"
        )


def _promise_row(shown: GridEvent, each: Promise) -> tuple[object, ...]:
    promised = (each.party_id, _k(each.power_w), _k(sum(asked_wh(shown, each.power_w))))
    if each.is_skipped or not each.power_w or shown.phase is not Phase.SETTLED:
        return *promised, "", "", "", "skipped" if each.is_skipped else ""
    note = "" if each.reading else "no measured reading"
    if not each.delivered_wh:
        note = "no baseline, or an outage"
    money = (f"{nano / NANO:.2f}" for nano in (each.earned_nano, each.penalty_nano))
    return *promised, _k(sum(each.delivered_wh)), *money, note


def audit(ledger: LedgerOptions, days: Days = SHOWN_DAYS) -> None:
    """Recompute settled events from the market's baselines and readings (auditor).

    The exit code is 1 if the ledger has other deliveries.
    """
    desk = GridLedgerAccess.of(ledger, "auditor")
    town = Town(ledger.town)
    settled = [each for each in reversed(_overview(desk, days).events) if each.phase is Phase.SETTLED]

    async def check(client: AsyncClient) -> list[list[str]]:
        with town.records() as records:
            return [await audit_event(client, records, town.settings, each) for each in settled]

    findings = desk.run(check)
    for each, wrong in zip(settled, findings, strict=True):
        typer.echo(f"{each.programme_id} from {desk.time(each.start_s)}: {'; '.join(wrong) or 'agrees'}")
    typer.echo(f"{sum(not wrong for wrong in findings)} of {len(settled)} settled events agree")
    if any(findings):
        raise typer.Exit(1)
