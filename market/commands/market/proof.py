"""`wattloom market proof`: the proof of a home's day or month, as the portal hands it out."""

from datetime import timedelta
from pathlib import Path
from typing import Annotated

import typer

from market.commands.options import Folder
from market.storage.folder import Town
from wattloom.terminal import fail


def proof(
    folder: Folder,
    home: Annotated[str, typer.Option(help="Name of the home, such as home0001.")],
    period: Annotated[str, typer.Option(help="A month such as 2026-03, or a day such as 2026-03-01.")],
    to: Annotated[Path, typer.Option(help="New file for the proof, such as proof.json.")],
) -> None:
    """Write the proof of a home's bills, which anybody can check offline with `wattloom bill check`.

    A month's proof covers its invoice too. The market's ledger must run.
    """
    from msgspec.structs import replace

    from market.commands.bill.proof_report import write_proof  # loads the tariffs and the client
    from market.commands.tariff import days_of
    from market.office.customers.lookup import tariff_choices
    from market.office.documents.bill_proofs import latest_invoice, prove_bills, prove_split
    from market.storage.ledger import endpoint_of
    from network.client import NotAnswered

    town = Town(folder)
    first, days = days_of(period)
    if not town.mode.has_daily_bills:
        try:
            by_split = prove_split(town, endpoint_of(town), home, first.replace(day=1))
        except NotAnswered as error:
            fail(
                f"the ledger gives no proof; is `wattloom market serve {folder}` running? {error}",
                exit_code=1,
            )
        write_proof(
            by_split or fail(f"{home} has no bill in {period}; see wattloom market invoices {folder}"), to
        )
        return
    start_s, end_s = (town.settings.slots_of(first + timedelta(days=more)).start for more in (0, days))
    with town.records() as records:
        statements = records.statements(start_s, end_s, home=home)
        choices = tariff_choices(town, records, home).get(home, ())
    if not statements:
        fail(f"{home} has no bill in {period}; see wattloom market bills {folder}")
    try:
        found = prove_bills(town, endpoint_of(town), statements, choices=choices)
    except NotAnswered as error:
        fail(f"the ledger gives no proof; is `wattloom market serve {folder}` running? {error}", exit_code=1)
    write_proof(replace(found, invoice=latest_invoice(town, home, first) if days > 1 else None), to)
