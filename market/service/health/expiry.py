"""Health checks of what runs out slowly: issuing limit, credit, members' keys, mandates and API tokens."""

from collections.abc import Iterator, Sequence
from datetime import timedelta
from functools import lru_cache, partial
from pathlib import Path
from typing import Final, Literal

import msgspec
from sqlalchemy import column, select, table

from chaincode.accounts.records import Issuer, PageOfOrganisations
from identity.credentials import load_pem
from identity.errors import IdentityError
from identity.parsing import load_certificate, to_seconds
from market.billing.bank.checks import has_lapsed
from market.billing.bank.order_lookup import last_debits
from market.billing.bank.pain import Collected, last_collections
from market.billing.bills.key import BillingError
from market.billing.customers import Mandate
from market.billing.index import stamp_of
from market.billing.invoicing.numbering import BANK
from market.households.household import Household
from market.office.customers.lookup import CUSTOMERS, customers_in_file, homes_customers
from market.office.issuing_limit import LOW_CREDIT, WARNING_SHARE, LowCredit, own_credit_nano
from market.read_model.views import Views
from market.service.health.moment import CheckMoment, some_of
from market.storage.folder import GRID_OPERATOR, MEMBER_KEYS, Town
from market.storage.heartbeat import file_of, read_note, write_note
from market.storage.records import Records
from market.tariffs.invoice_lines import to_cents
from market.units import NANO, money
from network.client import Client, list_all
from wattloom import DAY_S
from wattloom.databases import DatabaseUnusable, read_once
from wattloom.health import NOTICE_DAYS, RENEW_DAYS, Check, CheckDefinition, Part, State
from wattloom.messages import Message

READ_KEYS_AGAIN_S: Final = 3_600
"""How long the members' certificates are not read again, s; a large market has tens of thousands."""

ISSUING_LIMIT: Final = CheckDefinition(
    Part.MARKET,
    "issuing_limit",
    "All homes: at the limit, new homes get no credit, and payments and deposits wait.",
    "Settle the debts to other utilities, or propose a higher limit with `set_issuing_limit`.",
)
CREDIT: Final = CheckDefinition(
    Part.MARKET,
    "credit",
    "The homes named: without credit they cannot order, and their bills stay unpaid on the ledger.",
    "Invoice them and book their payments, or raise their credit with `accounts:set_credit_limit`.",
)
MEMBER_CERTIFICATES: Final = CheckDefinition(
    Part.MARKET,
    "member_certificates",
    "The members named: the ledger refuses their orders and pages once their certificates have expired.",
    "Stop the service and run `wattloom market renew-keys`. It names the keys that are in a browser.",
)
AGENT_MANDATES: Final = CheckDefinition(
    Part.MARKET,
    "agent_mandates",
    "The homes named: their agents can no longer plan or trade. Bills go on.",
    "Ask the families to confirm their agents' limits, or stop the service and run `wattloom market "
    "renew-keys`.",
)
SEPA_MANDATES: Final = CheckDefinition(
    Part.MARKET,
    "sepa_mandates",
    "The homes named: their invoices cannot be collected by direct debit once the mandate has lapsed.",
    "Ask the customers for new mandates.",
)
API_TOKENS: Final = CheckDefinition(
    Part.PORTAL,
    "api_tokens",
    "The programs that use these tokens: the API refuses them once they have expired.",
    "Make new tokens on the page API tokens, and revoke the old ones.",
)

_TOKENS: Final = table("api_tokens", column("label"), column("until_s"))


class _KeyEnds(msgspec.Struct, frozen=True, kw_only=True):
    """When the members' certificates were read, and the expiry of those that were ending; Unix seconds."""

    format: Literal[1] = 1
    read_s: int
    first_end_s: int
    ending: list[str]


def check_issuing_limit(town: Town, client: Client) -> Check:
    """Check the room below the organisation's issuing limit. May raise `ClientError`."""
    organisation = town.settings.organisation
    issuers = list_all(client, "accounts:list_issuers", PageOfOrganisations(), Issuer)
    own = next(
        (each for each in issuers if each.organisation == organisation), Issuer(organisation=organisation)
    )
    # A market whose limit is too low to start has used none of it.
    least_nano = own_credit_nano(town, 0) if town.mode.supplies_grid_energy else 0
    needed_nano = max(own.liable_nano, least_nano)
    state = State.of(
        is_failing=own.limit_nano - needed_nano < town.settings.credit * NANO,
        is_warning=needed_nano > WARNING_SHARE * own.limit_nano,
    )
    needed, limit = money(to_cents(needed_nano)), money(to_cents(own.limit_nano))
    return ISSUING_LIMIT.found(
        state, Message("the market needs %(needed)s of its limit of %(limit)s", needed=needed, limit=limit)
    )


def check_expiry(
    moment: CheckMoment, records: Records, views: Views | None, homes: Sequence[Household]
) -> Iterator[Check]:
    """Yield a warning for each kind of thing that is running out; a simulation has none."""
    town = moment.town
    if town.is_simulated:
        return
    today, cache = moment.today, moment.cache
    present = cache.of_homes("present", today, lambda: [e.home for e in homes if (e.until or today) >= today])
    if (low := read_note(file_of(town, LOW_CREDIT), LowCredit)) and low.names:
        yield CREDIT.warning(
            Message("more than three quarters of the credit are used: %(homes)s", homes=some_of(low.names))
        )
    if (keys := _key_ends(moment, present)).ending:
        first = moment.day(keys.first_end_s)
        yield MEMBER_CERTIFICATES.warning(
            Message("certificates end from %(day)s on: %(names)s", day=first, names=some_of(keys.ending))
        )
    if views is not None and town.settings.has_agenda:
        # Mandates are announced months before they end, so the cache's own expiry is soon enough.
        yield from cache.of_homes("agents", today, lambda: list(_agent_mandates(moment, views, present)))
    inputs = today, stamp_of(town.path / CUSTOMERS)
    old = cache.of_homes("old mandates", inputs, lambda: _old_mandates(moment, records, present))
    bank = stamp_of(town.invoices / BANK)
    yield from cache.get("mandates", (today, old, bank), lambda: list(_sepa_mandates(moment, old)))
    yield from _api_tokens(moment)


def _key_ends(moment: CheckMoment, homes: Sequence[str]) -> _KeyEnds:
    """Return the ending certificates. A newer one never ends first, so they are read only near that end."""
    file = file_of(moment.town, MEMBER_KEYS)
    soon_s = moment.now_s + NOTICE_DAYS * DAY_S
    known = read_note(file, _KeyEnds)
    if known and not known.ending and known.first_end_s >= soon_s:
        return known
    if known and known.ending and 0 <= moment.now_s - known.read_s < READ_KEYS_AGAIN_S:
        return known
    ends_s = {name: end_s for name in (*homes, GRID_OPERATOR) if (end_s := _end_s(moment.town.keys / name))}
    ending = sorted(name for name, end_s in ends_s.items() if end_s < soon_s)
    found = _KeyEnds(read_s=moment.now_s, first_end_s=min(ends_s.values(), default=0), ending=ending)
    write_note(file, found)
    return found


def _end_s(folder: Path) -> int:
    """Return when a member's certificate expires, or that of its browser; 0 if it cannot be read."""
    try:
        certificates = [file.read_bytes() for file in folder.glob("*.der")] or load_pem(
            folder / "client.pem"
        )[:1]
        return max(to_seconds(load_certificate(each).not_valid_after_utc) for each in certificates)
    except (IdentityError, OSError):  # the check `home_keys` reports damaged files
        return 0


def _agent_mandates(moment: CheckMoment, views: Views, homes: Sequence[str]) -> Iterator[Check]:
    ends_s = views.mandates_ending(moment.now_s + NOTICE_DAYS * DAY_S)
    if ending := {home: ends_s[party] for home in homes if (party := moment.town.party(home)) in ends_s}:
        first = moment.day(min(ending.values()))
        yield AGENT_MANDATES.warning(
            Message("mandates end from %(day)s on: %(homes)s", day=first, homes=some_of(sorted(ending)))
        )


def _old_mandates(moment: CheckMoment, records: Records, homes: Sequence[str]) -> dict[str, Mandate]:
    """Return the SEPA mandates that will soon have lapsed unless the market has used them, by home."""
    soon = moment.today + timedelta(days=NOTICE_DAYS)
    try:
        customers = homes_customers(moment.town, records) if customers_in_file(moment.town) else {}
    except BillingError:  # the check `customers` reports this
        return {}
    mandates = {home: mandate for home in homes if home in customers and (mandate := customers[home].mandate)}
    return {home: each for home, each in mandates.items() if has_lapsed(each, soon, last_used_on=None)}


def _sepa_mandates(moment: CheckMoment, old: dict[str, Mandate]) -> Iterator[Check]:
    """Warn of mandates that will lapse. After that, the check `bank_files` names a debit that waits."""
    soon = moment.today + timedelta(days=NOTICE_DAYS)
    folder = moment.town.invoices
    try:
        is_banked = old and (folder / BANK).is_dir()
        collected = _last_collections(folder, (folder / BANK).stat().st_mtime_ns) if is_banked else {}
    except BillingError:  # the check `bank_statements` reports this
        return
    lapsing = []
    for home, mandate in old.items():
        last = collected.get(mandate.reference.upper())
        lapses_by = partial(has_lapsed, mandate, last_used_on=last.day if last else None)
        if lapses_by(soon) and not lapses_by(moment.today):
            lapsing.append(home)
    if lapsing:
        yield SEPA_MANDATES.warning(
            Message("unused mandates lapse before %(day)s: %(homes)s", day=soon, homes=some_of(lapsing))
        )


@lru_cache(maxsize=1)
def _last_collections(folder: Path, _changed_ns: int) -> dict[str, Collected]:
    return last_collections(last_debits(folder))


def _api_tokens(moment: CheckMoment) -> Iterator[Check]:
    is_ending = _TOKENS.c.until_s.between(moment.now_s, moment.now_s + RENEW_DAYS * DAY_S)
    try:
        ending = read_once(
            moment.town.accounts_url, select(_TOKENS).where(is_ending).order_by(_TOKENS.c.until_s)
        )
    except DatabaseUnusable:  # the check `accounts` reports this
        return
    if ending:
        labels = some_of([each.label for each in ending])
        yield API_TOKENS.warning(
            Message(
                "tokens end from %(day)s on: %(labels)s", day=moment.day(ending[0].until_s), labels=labels
            )
        )
