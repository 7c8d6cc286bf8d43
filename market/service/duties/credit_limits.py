"""Scale each home's credit limit to its invoice period and its tariff.

A home's debt grows until it is invoiced, and the ledger counts it at the narrowest prices of all tariffs.
"""

from pathlib import Path
from typing import Final

import msgspec

from chaincode.accounts.records import CreditLimit
from identity import files
from market.billing.bank.collection import read_accounts
from market.billing.bills.key import BillingError
from market.billing.invoicing.invoice_terms import PERIOD_MONTHS, read_terms
from market.billing.invoicing.numbering import state_format
from market.office.customers.own_prices import HomePrices
from market.office.issuing_limit import fit_own_limit
from market.service.market import Market
from market.storage.agenda import AHEAD, DutyResult
from market.units import NANO
from network.client import Refused
from wattloom import DAY_S
from wattloom.messages import Message, prefixed

RAISED: Final = "raised-credit.json"
"""The file that lists the homes whose credit limit this duty has scaled, or still has to grant. The limits of
other homes are never lowered.
"""


async def follow_invoice_periods(market: Market) -> list[DutyResult]:
    """Set managed credit limits to `credit` times the months per invoice; return a note on failure."""
    folder, settings = market.town.invoices, market.settings
    try:
        terms = read_terms(folder, settings.day.invoice_period)
        raised = _read_raised(folder / RAISED)
    except BillingError as error:  # this must not block the bills
        return [DutyResult(Message("credit limits stay as they are: %(reason)s", reason=error))]
    await fit_own_limit(market.town, market.utility, market.on_ledger, now_s=int(market.clock.seconds()))
    months = {home: PERIOD_MONTHS[terms.period_of(home)] for home in market.on_ledger}
    percent = _percent_on_ledger(market)
    scaled = {home for home, count in months.items() if count > 1 or percent[home] < 100}
    if scaled - raised:  # first, so that a crash leaves no limit that is never set back
        _write_raised(folder, raised := raised | scaled)
    lowered = set[str]()
    refused = list[Message]()
    for home in sorted(raised & months.keys()):
        party_id = market.town.party(home)
        usual_nano = settings.credit * months[home] * NANO
        wanted_nano = usual_nano * percent[home] // 100
        try:
            account = (await read_accounts(market.member("bank"), [party_id]))[party_id]
            if account.free_nano < account.credit_limit_nano - wanted_nano:
                continue  # it owes more than the lower limit, and could not trade until it has paid
            if wanted_nano < usual_nano < account.credit_limit_nano and months[home] == 1:
                continue  # the operator has raised it
            if account.credit_limit_nano != wanted_nano:
                limit = CreditLimit(party_id=party_id, limit_nano=wanted_nano)
                await market.utility.submit("accounts:set_credit_limit", limit)
            if home not in scaled:
                lowered.add(home)
        except Refused as refusal:
            refused.append(prefixed(home, refusal))
    if lowered:
        _write_raised(folder, raised - lowered)
    if not refused:
        return []
    return [
        DutyResult(
            Message(
                "%(count)s credit limits are not changed; %(first)s", count=len(refused), first=refused[0]
            )
        )
    ]


def _percent_on_ledger(market: Market) -> dict[str, int]:
    """Return for each home which part of its own supply price the ledger counts, over the coming week."""
    now_s = int(market.clock.seconds())
    by_prices: dict[HomePrices, int] = {}
    for own in map(market.own_prices, market.on_ledger):
        if own not in by_prices:
            by_prices[own] = own.percent_on_ledger(range(now_s, now_s + AHEAD * DAY_S, 3_600))
    return {home: by_prices[market.own_prices(home)] for home in market.on_ledger}


def grant_later(market: Market, home: str) -> None:
    """Record a new home whose credit limit the ledger has refused, so that it is retried each morning."""
    folder = market.town.invoices
    _write_raised(folder, _read_raised(folder / RAISED) | {home})


def _read_raised(file: Path) -> set[str]:
    try:
        return msgspec.json.decode(file.read_bytes(), type=set[str])
    except FileNotFoundError:
        return set()
    except msgspec.DecodeError as error:
        raise BillingError(
            "%(file)s: is damaged; restore it from a backup, or delete it", file=file
        ) from error


def _write_raised(folder: Path, homes: set[str]) -> None:
    state_format(folder)
    files.replace(folder / RAISED, msgspec.json.encode(sorted(homes)), mode=files.PRIVATE)
