"""`wattloom bill audit --period`: audit a market's daily bills by the statements in its records."""

from dataclasses import replace
from datetime import date, timedelta
from functools import partial
from pathlib import Path

import typer

from chaincode.metering.matching import OFFER_WITHIN_S
from market.billing.bills.statement import LACKS_MATCH, audit
from market.commands.tariff import days_of
from market.local_time import name_days
from market.storage.folder import Town
from network.ledger_options import LedgerOptions
from wattloom import DAY_S
from wattloom.terminal import fail, warn


def audit_market(folder: Path, period: str, ledger: LedgerOptions) -> None:
    """Print the findings for each billed day of a month or a day; exit with 1 if anything is wrong."""
    town = Town(folder)
    first, count = days_of(period)
    ledger = replace(ledger, town=folder, member=ledger.member or "auditor")
    unbilled, is_wrong = [], False
    with town.records() as records:
        for day in (first + timedelta(days=more) for more in range(count)):
            start_s = town.settings.slots_of(day).start
            if not (statements := records.statements(start_s, start_s + 1)):
                unbilled.append(day)
                continue
            checks = ledger.run(partial(audit, statements=statements))
            is_pending = any(LACKS_MATCH in check.faults for check in checks) and not _is_overdue(
                town, day, ledger
            )
            wrong = [check for check in checks if check.wrong]
            if is_pending:
                wrong = [check for check in wrong if check.faults != [LACKS_MATCH]]
            typer.echo(f"{day}: {len(statements) - len(wrong)} of {len(statements)} bills are right")
            if is_pending:
                typer.echo(
                    "  the further rebate of the joint community is pending; the next morning bills it"
                )
            for check in wrong:
                typer.echo(f"  {check.party_id}: {'; '.join(check.wrong)}")
            is_wrong |= bool(wrong)
    if len(unbilled) == count:
        fail(f"{folder}: has no daily bills in {period}; see wattloom market bills {folder}")
    if unbilled:
        warn(f"not audited, because the market has no statements: {', '.join(name_days(unbilled))}")
    if is_wrong:
        raise typer.Exit(1)


def _is_overdue(town: Town, day: date, ledger: LedgerOptions) -> bool:
    """Tell whether a morning has passed since the latest time at which a day can have been matched."""
    now_s = ledger.run(lambda client: client.describe()).block_time_s
    return now_s > town.settings.slots_of(day).stop + OFFER_WITHIN_S + DAY_S
