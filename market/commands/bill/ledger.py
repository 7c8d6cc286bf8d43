"""The commands of `wattloom bill` that prove and audit bills on a ledger, and record payments there."""

from pathlib import Path
from typing import Annotated

import typer

from chaincode.metering.records import Period
from market.billing.bank.collection import Collection, record_received
from market.billing.bills.proof import MAX_PERIODS, make_proof
from market.billing.bills.statement import Statement, audit
from market.commands.bill.check import read_record, show_checks
from market.commands.bill.proof_report import write_proof
from market.local_time import local_time
from market.tariffs.files import read_tariff
from market.tariffs.sealed import seal
from network.ledger_options import SETTINGS_FILE, LedgerOptions
from wattloom.terminal import fail

TariffName = Annotated[
    str,
    typer.Option(
        "--tariff",
        help="Tariff file or published tariff, such as tariff.yaml; see `wattloom tariff list`.",
    ),
]


def received(
    file: Annotated[
        Path,
        typer.Argument(
            help="List of what the homes owe, from the folder of bank files, without the homes that have not "
            "paid, such as owed-17-39.json."
        ),
    ],
    ledger: LedgerOptions,
) -> None:
    """Credit collected payments to the homes' accounts, each once (settlement agent)."""
    collected = read_record(file, Collection)
    new = ledger.run(lambda client: record_received(client, collected))
    typer.echo(f"{len(new)} of {len(collected.owed_nano)} payments are new and counted")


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
