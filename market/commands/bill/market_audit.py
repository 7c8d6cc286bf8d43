"""`wattloom bill audit --period`: audit a market's daily bills by the statements in its records."""

from contextlib import closing
from dataclasses import replace
from datetime import timedelta
from functools import partial
from pathlib import Path

import typer

from market.billing.bills.statement import audit
from market.billing.invoicing.months import name_days
from market.commands.tariff import days_of
from market.town.folder import Town
from network.ledger_options import LedgerOptions
from wattloom.terminal import fail, warn


def audit_market(folder: Path, period: str, ledger: LedgerOptions) -> None:
    """Print the findings for each billed day of a month or a day; exit with 1 if anything is wrong."""
    town = Town(folder)
    first, count = days_of(period)
    ledger = replace(ledger, town=folder, member=ledger.member or "auditor")
    unbilled, is_wrong = [], False
    with closing(town.records()) as records:
        for day in (first + timedelta(days=more) for more in range(count)):
            start_s = town.settings.slots_of(day).start
            if not (statements := records.statements(start_s, start_s + 1)):
                unbilled.append(day)
                continue
            wrong = [each for each in ledger.run(partial(audit, statements=statements)) if each.wrong]
            typer.echo(f"{day}: {len(statements) - len(wrong)} of {len(statements)} bills are right")
            for each in wrong:
                typer.echo(f"  {each.party_id}: {'; '.join(each.wrong)}")
            is_wrong |= bool(wrong)
    if len(unbilled) == count:
        fail(f"{folder}: has no daily bills in {period}; see wattloom market bills {folder}")
    if unbilled:
        warn(f"not audited, because the market has no statements: {', '.join(name_days(unbilled))}")
    if is_wrong:
        raise typer.Exit(1)
