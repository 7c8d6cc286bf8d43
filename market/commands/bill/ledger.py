"""The commands of `wattloom bill` that settle a period on a ledger, collect money, and check bills there."""

from collections.abc import Callable, Mapping, Sequence
from pathlib import Path
from typing import Annotated, Final, TypeVar

import numpy as np
import typer
from msgspec.structs import replace

from chaincode.api.records import encode
from chaincode.api.versions import TARIFFS_SEALED
from chaincode.governance.messages import Parameters
from chaincode.metering.records import GainCap, Period, PeriodRef
from chaincode.registry.membership import claimed_organisation
from identity import files
from market.billing.bank.collection import Collection, make_collection, record_received
from market.billing.bills.inputs import (
    alone,
    paid_per_slot,
    per_slot,
    read_billable,
    read_split,
    read_trades,
    two_way_wh,
    warn_of_netting,
    with_billed_sellers,
)
from market.billing.bills.key import SharingKey, make_period, read_key
from market.billing.bills.proof import MAX_PERIODS, make_proof
from market.billing.bills.settlement import make_statements, settle
from market.billing.bills.signed_readings import read_signed, salts_of, vouch
from market.billing.bills.statement import Statement, audit
from market.commands.bill.check import check, read_record, show_checks
from market.commands.bill.guard import refuse_market_with_invoices
from market.commands.bill.proof_report import write_proof
from market.commands.meter_file_options import Connections, Layouts
from market.commands.tariff import days_of, warn_of_end
from market.data.curves.plausibility import parse_connections
from market.data.curves.recording import Answers
from market.holds.declarations import PrivateTrade
from market.local_time import local_time
from market.tariffs.files import read_tariff
from market.tariffs.sealed import digest_of, seal
from market.units import NANO, WH_PER_KWH
from network.client import AsyncClient
from network.ledger_options import SETTINGS_FILE, LedgerOptions
from wattloom.terminal import AsJson, fail, require_folder, show_table, warn

T = TypeVar("T")

Readings = Annotated[
    Path, typer.Argument(help="Meter file, such as homes.csv. Check it with `wattloom readings check`.")
]
TariffName = Annotated[
    str,
    typer.Option(
        "--tariff",
        help="Tariff file or published tariff, such as tariff.yaml; see `wattloom tariff list`.",
    ),
]
KeyFile = Annotated[
    Path | None,
    typer.Option(
        "--key",
        help="File with the community's sharing key (allocation rule), such as key.yaml. Default: share in "
        "proportion to consumption.",
    ),
]
PeriodName = Annotated[
    str,
    typer.Option("--period", help="Billing period: a month such as 2025-06, or a day such as 2025-06-01."),
]
Statements = Annotated[
    Path, typer.Argument(help="Folder with the statements of all homes for one period, such as statements.")
]
Signed = Annotated[
    Path,
    typer.Argument(
        help="Folder with the output of `wattloom meter reading` as HOME.json for each home, such as signed."
    ),
]


def open_period(
    tariff: TariffName,
    period: PeriodName,
    ledger: LedgerOptions,
    key: KeyFile = None,
    slot_minutes: Annotated[int, typer.Option(help="Length of a slot, in minutes: 1, 5, 15, 30 or 60.")] = 15,
    cap_gains: Annotated[
        bool,
        typer.Option(
            "--cap-gains",
            help="Let trades gain no more than the metered energy is worth, so that credit buys energy "
            "alone. Needs rules 3.",
        ),
    ] = False,
) -> None:
    """Put a period's prices and sharing key on the ledger, before the period begins (utility)."""
    terms = read_tariff(tariff)
    first, days = days_of(period)
    warn_of_end(tariff, first)
    request = make_period(
        terms,
        SharingKey() if key is None else read_key(key),
        first=first,
        days=days,
        slot_s=slot_minutes * 60,
        organisation=claimed_organisation(ledger.identity().certificate),
    )
    if cap_gains:
        request = replace(request, gain_cap=GainCap())

    async def submit(client: AsyncClient) -> Period:
        is_sealed = (await client.describe()).rules_version >= TARIFFS_SEALED
        whole = replace(request, tariff_digest=digest_of(seal(terms, first, days))) if is_sealed else request
        hold_s = (await client.evaluate("governance:read_parameters", None, Parameters)).market.hold_s
        whole = replace(whole, wait_s=min(whole.wait_s, hold_s))
        return (await client.submit("metering:open_period", whole, Period)).result

    opened = ledger.run(submit)
    typer.echo(f"{period} is open for the homes of {opened.organisation}: {opened.slots} slots")


def settle_period(
    readings: Readings,
    period: PeriodName,
    tariff: TariffName,
    to: Annotated[Path, typer.Option(help="New folder for the homes' statements, such as statements.")],
    ledger: LedgerOptions,
    private: Annotated[
        Path | None,
        typer.Option(
            help="File with the output of `wattloom hold trades`, such as trades.json: bills leave these "
            "private trades out. Default: none."
        ),
    ] = None,
    signed: Annotated[
        Path | None,
        typer.Option(
            help="Folder of the signed readings that were given to `wattloom bill vouch`, such as signed. "
            "Default: no reading is signed."
        ),
    ] = None,
    official: Annotated[
        Path | None,
        typer.Option(
            help="The grid operator's official allocation as a meter file, such as split.csv: load is "
            "energy from neighbours, pv is energy to them. Default: the period's sharing key decides."
        ),
    ] = None,
    connection_kw: Connections = None,
    layout: Layouts = None,
) -> None:
    """Bill a period's homes on the ledger, or correct their bills (utility).

    Give each home its statement, and keep the folder for auditors. Homes with faulty or missing readings are
    left out and named: settle again when their readings arrive.
    """
    require_folder("--to", to, new=True)
    first, days = days_of(period)
    terms = read_tariff(tariff)
    answers = Answers(layouts=tuple(layout or ()))
    connections_kw = parse_connections(connection_kw or ())
    measured = read_billable(
        readings, answers, first, days, terms.zone, connections_kw=connections_kw, leave_out_gaps=True
    )
    if not measured.homes:
        fail(f"{readings}: no home has complete readings for {period}")
    organisation = claimed_organisation(ledger.identity().certificate)
    homes = [f"{organisation}.{each.home_id}" for each in measured.homes]
    metered_wh = np.array([alone(measured, each).metered_wh for each in measured.homes])
    trades = [] if private is None else _counted_trades(private, homes, measured.starts())
    statements = make_statements(
        PeriodRef(organisation=organisation, slot_start_s=measured.slot_start_s),
        homes,
        metered_wh,
        salts=None if signed is None else salts_of(read_signed(signed, organisation), homes, metered_wh),
        private_wh=None if private is None else per_slot(trades, homes, measured.starts()),
        private_nano=paid_per_slot(trades, measured.starts()),
        official_nano_kwh=None
        if official is None
        else read_split(official, measured, connections_kw=connections_kw),
    )
    warn_of_netting(terms, measured.homes)
    if terms.bill_both_registers:
        statements = [
            statement.with_two_way(two_way_wh(meter).tolist(), is_billed=True)
            for statement, meter in zip(statements, measured.homes, strict=True)
        ]
    for statement in statements:
        files.write_new(to / f"{statement.home}.json", encode(statement), mode=0o600)

    def keep(changed: list[Statement]) -> None:
        for statement in changed:
            files.replace(to / f"{statement.home}.json", encode(statement), mode=0o600)

    rules_version = ledger.run(lambda client: client.describe()).rules_version
    amounts = ledger.run(lambda client: settle(client, statements, keep=keep, rules_version=rules_version))
    typer.echo(f"{readings}: {measured.understood}")
    show_table(("home", "pays"), [(home, _amount(nano)) for home, nano in amounts.items()])
    _warn_of_two_way_energy(statements)


def _warn_of_two_way_energy(statements: Sequence[Statement]) -> None:
    """Warn that the ledger's amounts are for net energy, although both registers are to be billed."""
    energy_wh = sum(sum(statement.billed_two_way_wh) for statement in statements)
    if energy_wh:
        warn(
            f"the ledger's amounts leave out {energy_wh / WH_PER_KWH:.3f} kWh of import and export in the "
            "same slots; to bill them, use `wattloom bill invoices` instead of `wattloom bill collect`"
        )


def _counted_trades(file: Path, homes: Sequence[str], slots: range) -> list[PrivateTrade]:
    """Read a period's private trades. Leave out the trades whose seller is not billed, with a warning."""
    found = [
        each for each in read_trades(file) if each.starts_at_s < slots.stop and each.ends_at_s > slots.start
    ]
    counted = with_billed_sellers(found, set(homes))
    for seller in sorted({each.party_id for each in found if each.energy_wh < 0}.difference(homes)):
        warn(
            f"{file}: {seller or 'an erased home'} gets no bill, so its private buyers pay their tariff; "
            "settle again with its readings, or credit the buyers and charge the seller"
        )
    return counted


def collect(folder: Statements, ledger: LedgerOptions, as_json: AsJson = False) -> None:
    """Show what each home owes (settlement agent).

    `wattloom bill received` takes the output of --json.
    """
    refuse_market_with_invoices(ledger, folder)
    statements = _read_statements(folder)
    _warn_of_two_way_energy(statements)
    homes = sorted({statement.party_id for statement in statements})
    found = ledger.run(lambda client: make_collection(client, homes))
    if as_json:
        typer.echo(encode(found))
    else:
        show_table(("home", "owes"), [(home, _amount(nano)) for home, nano in found.owed_nano.items()])


def received(
    file: Annotated[
        Path,
        typer.Argument(
            help="Output of `wattloom bill collect --json` with failed debits removed, such as "
            "collected.json."
        ),
    ],
    ledger: LedgerOptions,
) -> None:
    """Credit collected payments to the homes' accounts, each once (settlement agent)."""
    collected = read_record(file, Collection)
    new = ledger.run(lambda client: record_received(client, collected))
    typer.echo(f"{len(new)} of {len(collected.owed_nano)} payments are new and counted")


def vouch_readings(folder: Signed, ledger: LedgerOptions) -> None:
    """Put the hashes of signed meter readings on the ledger (metering agent)."""
    organisation = claimed_organisation(ledger.identity().certificate)
    readings = read_signed(folder, organisation)
    ledger.run(lambda client: vouch(client, readings))
    typer.echo(f"{len(readings)} signed readings are on the ledger, as hashes")


def prove(
    statements: Annotated[
        list[Path],
        typer.Argument(help="Statements of one home, up to 31 periods, such as statements/ann.json."),
    ],
    tariff: TariffName,
    to: Annotated[Path, typer.Option(help="New file for the proof, such as proof.json.")],
    ledger: LedgerOptions,
) -> None:
    """Write a proof of a home's bills, which anybody can check offline (utility or home).

    Name the tariff with which the periods were opened.
    """
    terms = read_tariff(tariff)
    ordered = sorted(
        (read_record(each, Statement) for each in statements), key=lambda each: each.slot_start_s
    )
    if len(ordered) > MAX_PERIODS:
        fail(f"{len(ordered)} statements are too many for one proof: name at most {MAX_PERIODS}")

    def tariff_of(period: Period) -> str:
        first, end = (local_time(at_s, terms.zone).date() for at_s in (period.slot_start_s, period.end_s))
        return seal(terms, first, (end - first).days)

    with ledger.client() as client:
        proof = make_proof(client, ordered, tariff_of)
    write_proof(proof, to)


def audit_period(
    folder: Annotated[
        Path,
        typer.Argument(
            help="Folder with the statements of all homes for one period, such as statements; "
            "or with --period the folder of a market, such as town."
        ),
    ],
    ledger: LedgerOptions,
    period: Annotated[
        str | None,
        typer.Option(
            help="Month or day of a market's daily bills, such as 2026-03 or 2026-03-01. The market's "
            "folder then takes the place of --town, and its auditor signs unless you give --as. Default: "
            "the period of the statements in the folder."
        ),
    ] = None,
) -> None:
    """Recompute a period's sums and all its bills (auditor).

    The exit code is 1 if anything is wrong.
    """
    if period is not None:
        from market.commands.bill.market_audit import audit_market  # loads the market's databases

        audit_market(folder, period, ledger)
        return
    if (folder / SETTINGS_FILE).is_file() and (folder / "tariffs").is_dir():
        fail(f"{folder}: is a market, so name a month or a day, such as --period 2026-03")
    statements = _read_statements(folder)
    show_checks(ledger.run(lambda client: audit(client, statements)))


def _read_statements(folder: Path) -> list[Statement]:
    statements = [read_record(file, Statement) for file in sorted(folder.glob("*.json"))]
    if not statements or len({each.period for each in statements}) > 1:
        fail(f"{folder}: must hold the statements of one period, each a .json file")
    return statements


def _amount(nano: int) -> str:
    return f"{nano / NANO:.2f}"


LEDGER_COMMANDS: Final[Mapping[str, Callable[..., None]]] = {
    "open": open_period,
    "vouch": vouch_readings,
    "settle": settle_period,
    "collect": collect,
    "received": received,
    "prove": prove,
    "check": check,
    "audit": audit_period,
}
