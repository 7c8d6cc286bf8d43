"""`wattloom market late-corrections`: the changes that came after the ledger's deadline."""

import asyncio
from collections.abc import Sequence
from datetime import datetime
from typing import Annotated

import typer

from market.billing.invoicing.months import days_of
from market.commands.options import Folder, HomeNames, month_option, open_market, require_homes
from market.corrections.amounts.late_amounts import LateCorrection
from market.local_time import name_days
from market.office.current_day import market_today
from market.storage.ledger import endpoint_of
from market.units import money
from network.client import ClientError
from wattloom.terminal import AsJson, fail, show_json, show_table, tell


def late_corrections(
    folder: Folder,
    homes: HomeNames = None,
    month: Annotated[
        datetime | None,
        month_option(
            "Only this month, such as 2026-03. Its closed days are also searched for readings that an "
            "earlier release has not billed. Default: all months, without a search."
        ),
    ] = None,
    confirm: Annotated[
        bool, typer.Option("--confirm", help="Let the next invoice run bill the amounts.")
    ] = False,
    settled: Annotated[
        bool, typer.Option("--settled", help="Close them, because they are charged or credited already.")
    ] = False,
    as_json: AsJson = False,
) -> None:
    """List, confirm or settle the corrections of days that the ledger has closed."""
    from market.corrections.decisions import late_invoicing as late
    from market.office.approvals.service import GuardedDocumentDesk  # loads slowly
    from market.office.invoice_runs.run import list_late_corrections

    if confirm and settled:
        fail("give either --confirm or --settled")
    with open_market(folder) as (town, records):
        require_homes(town, records, homes or ())
        today = market_today(town, records)
        for day in days_of(month.date()) if month else ():
            if day < town.earliest_day(today):
                late.mark_outdated(town, records, day)
        try:
            found = asyncio.run(list_late_corrections(town, records, lambda: endpoint_of(town)))
        except ClientError as error:
            fail(f"the ledger fails: {error}; see that the market runs", exit_code=1)
        found = late.matching(found, homes or (), f"{month:%Y-%m}" if month else "")
        if as_json:
            show_json(found)
        else:
            _list(found)
        if confirm or settled:
            if not (chosen := late.choose(found, is_settled=settled)):
                fail("none of these corrections waits for this decision", exit_code=1)
            desk = GuardedDocumentDesk(town, records, today)
            desk.decide_late(late.decision_on(chosen, is_settled=settled), late.preview_of(chosen).digest)
            tell(
                f"{len(chosen)} marked as settled"
                if settled
                else f"{len(chosen)} confirmed for the next invoice run"
            )
        elif found:
            tell("nothing is decided without --confirm or --settled")


def _list(corrections: Sequence[LateCorrection]) -> None:
    rows = [
        (
            each.home,
            ", ".join(name_days(each.days)),
            money(each.amounts.total_cents) if each.amounts else "",
            each.problem or each.state,
        )
        for each in corrections
    ]
    if rows:
        show_table(("home", "days", "amount with VAT", "state"), rows)
    else:
        typer.echo("no late correction is open")
