"""The issuing limit that a market needs, and raising it on the market's own ledger.

On a network, and wherever somebody has voted on the limit, only another vote changes it.
"""

import secrets
from collections.abc import Collection
from typing import Final, Literal

import msgspec

from chaincode.accounts.records import Issuer, PageOfOrganisations
from chaincode.governance.messages import (
    CastVote,
    PageRequest,
    Proposal,
    Propose,
    SetIssuingLimit,
    Status,
    Validators,
)
from identity.certificates import BACKDATE_S, Authority
from identity.errors import IdentityError
from identity.parsing import parse
from market.billing.bills.key import BillingError
from market.billing.invoicing.invoice_terms import PERIOD_MONTHS, InvoiceTerms, read_terms
from market.endpoint import LedgerClient
from market.storage.folder import Town
from market.units import NANO
from network.client import AsyncClient, Refused, list_all_async
from wattloom.logs import log

HOMES_OWED: Final = 1_000
"""Smallest number of homes that the utility's own credit limit is sized for."""

OWN_PROPOSAL: Final = "The market has fitted the limit of its own ledger to its homes' credit."
"""The text by which the market recognises its own proposals. Do not change it."""

WARNING_SHARE: Final = 0.75
"""The used share of an issuing limit or a credit limit above which a check warns."""

LOW_CREDIT: Final = "low-credit"


class LowCredit(msgspec.Struct, frozen=True, kw_only=True):
    """The note `LOW_CREDIT` in `run/`: the members that had used most of their credit at the last look."""

    format: Literal[1] = 1
    names: list[str]


def own_credit_nano(town: Town, homes: int) -> int:
    """Return the utility's own credit limit, from which it pays the producers."""
    return max(HOMES_OWED, homes) * town.settings.credit * NANO


def needed_nano(town: Town, homes: Collection[str]) -> int:
    """Return the credit of these homes and of the utility, which the issuing limit must cover."""
    period = town.settings.day.invoice_period
    try:
        terms = read_terms(town.invoices, period)
    except BillingError:  # the invoice run reports the damaged file
        terms = InvoiceTerms(period)
    months = sum(PERIOD_MONTHS[terms.period_of(home)] for home in homes)
    return months * town.settings.credit * NANO + own_credit_nano(town, len(homes))


async def read_issuer(client: LedgerClient, organisation: str) -> Issuer:
    """Return an organisation's issuing limit and liability."""
    async for issuer in list_all_async(client, "accounts:list_issuers", PageOfOrganisations(), Issuer):
        if issuer.organisation == organisation:
            return issuer
    return Issuer(organisation=organisation)


async def fit_own_limit(town: Town, utility: AsyncClient, homes: Collection[str], *, now_s: int) -> None:
    """Raise the limit of the market's own ledger to twice the credit, once that is two thirds of the limit.

    The limit follows the credit and not the liability, so it still bounds what a wrong booking can create.
    """
    if town.settings.ledger.gateways:
        return
    organisation = town.settings.organisation
    credit_nano = needed_nano(town, homes)
    issuer = await read_issuer(utility, organisation)
    if 3 * credit_nano <= 2 * issuer.limit_nano or await _is_decided_by_vote(utility, organisation):
        return
    action = SetIssuingLimit(organisation=organisation, limit_nano=2 * credit_nano)
    try:
        await _pass_alone(town, utility, action, now_s=now_s)
    except (IdentityError, Refused) as error:  # the health check then warns
        log.warning("the issuing limit is not raised", reason=str(error))


async def _is_decided_by_vote(client: AsyncClient, organisation: str) -> bool:
    """Tell whether another organisation has a vote on this ledger, or a person has set the limit."""
    validators = await client.evaluate("governance:read_validators", None, Validators)
    if validators.electors != [organisation]:
        return True
    async for proposal in list_all_async(client, "governance:list_proposals", PageRequest(), Proposal):
        action = proposal.action
        sets_limit = isinstance(action, SetIssuingLimit) and action.organisation == organisation
        if sets_limit and proposal.status is Status.EXECUTED and proposal.text != OWN_PROPOSAL:
            return True
    return False


async def _pass_alone(town: Town, client: AsyncClient, action: SetIssuingLimit, *, now_s: int) -> None:
    """Propose an action and vote for it, as an administrator whose key lasts a day and is never stored."""
    authority = Authority.load(town.keys / "ca")
    since_s = max(now_s - BACKDATE_S, parse(authority.certificate).not_before_s)
    name = f"limit-{secrets.token_hex(6)}"
    admin = client.acting_as(
        authority.issue_client(name, role="consortium-admin", not_before_s=since_s, days=1)
    )
    proposed = Propose(action=action, text=OWN_PROPOSAL, open_for_s=3_600)
    opened = (await admin.submit("governance:propose", proposed, Proposal)).result
    await admin.submit("governance:vote", CastVote(number=opened.number, approve=True))
