"""`wattloom bill check`. Families run it too, so it imports only what the extra `home` installs."""

from collections.abc import Sequence
from pathlib import Path
from typing import Annotated, TypeVar

import typer

from chaincode.api.records import MalformedRecord, decode
from market.billing.bills.proof import MAX_BYTES, NEWEST_FORMAT, BillProof
from market.billing.bills.split_proof import SplitProof
from market.billing.bills.statement import BillCheck, Statement, check_bill
from market.commands.bill.proof_report import check_offline
from market.units import NANO
from network.ledger_options import LedgerOptions
from wattloom.formats import read_stated
from wattloom.terminal import AsJson, fail, show_table

T = TypeVar("T")


def check(
    statement: Annotated[
        Path,
        typer.Argument(
            help="A proof from the portal or from `wattloom bill prove`, such as proof-2026-05.json; or a "
            "statement, such as statements/ann.json."
        ),
    ],
    ledger: LedgerOptions,
    genesis: Annotated[
        str | None,
        typer.Option(
            metavar="HASH",
            help="Trusted genesis hash of the ledger in 64 hexadecimal digits, or its genesis file, such as "
            "genesis.json. A proof needs it. Default: none, for a statement.",
        ),
    ] = None,
    as_json: AsJson = False,
) -> None:
    """Check a bill: a proof offline (anybody), or a statement against the ledger (home).

    A proof needs --genesis and nothing else. A statement needs a member's key and access to a gateway. The
    exit code is 1 if the bill is wrong, or the proof is not valid.
    """
    if kind := _kind_of_proof(statement):
        check_offline(statement, read_record(statement, kind), genesis, as_json=as_json)
        return
    if genesis is not None or as_json:
        fail(
            f"{statement}: is not a proof, and --genesis and --json are for proofs; download one in the "
            "portal, or make one of a statement with `wattloom bill prove`"
        )
    home_statement = read_record(statement, Statement)
    found = ledger.run(lambda client: check_bill(client, home_statement))
    show_checks([found])


def _kind_of_proof(file: Path) -> type[BillProof | SplitProof] | None:
    try:
        if file.stat().st_size > MAX_BYTES:
            fail(f"{file}: has more than {MAX_BYTES >> 20} MiB, so it is neither a proof nor a statement")
        text = file.read_bytes()
        if b'"bill-proof"' in text:
            return BillProof
        return SplitProof if b'"split-proof"' in text else None
    except OSError as error:
        fail(f"{file}: cannot be read: {error.strerror}")


def read_record(file: Path, kind: type[T]) -> T:
    """Read a record from a file; exit with an error if that fails."""
    try:
        data = file.read_bytes()
        read_stated(data, file, known=NEWEST_FORMAT if kind is BillProof else 1)
        return decode(data, kind)
    except OSError as error:
        fail(f"{file}: cannot be read: {error.strerror}")
    except MalformedRecord as error:
        fail(f"{file}: is not a valid {kind.__name__.lower()}: {error}")


def show_checks(checks: Sequence[BillCheck]) -> None:
    """Print the result of each check; end the command with 1 if any bill is wrong."""
    amounts = ["-" if each.bill is None else f"{each.bill.amount_nano / NANO:.2f}" for each in checks]
    found = ["; ".join(each.wrong) or "right" for each in checks]
    show_table(
        ("home", "pays", "found"), zip((each.party_id for each in checks), amounts, found, strict=True)
    )
    if any(each.wrong for each in checks):
        raise typer.Exit(1)
