"""Bring a restored market up to date with its network's ledger, and revoke the old machine's access.

The service catches up on duties itself, and the read model follows the blocks. This module handles the rest:
keys, homes, prices and bills that are newer on the ledger than in the backup.
"""

import re
from collections.abc import Mapping
from contextlib import aclosing, suppress
from dataclasses import dataclass, field
from datetime import date, timedelta
from itertools import count
from typing import Final

import msgspec
import numpy as np

from chaincode.accounts.records import Amount
from chaincode.api import Page
from chaincode.metering.records import HomeBill, PageOfPeriod, PageOfPeriods, Period, Quality
from chaincode.registry import keys
from chaincode.registry.records import (
    Client,
    ClientStatus,
    FormerHome,
    Home,
    HomeId,
    PageOfAgents,
    PageOfHomes,
)
from identity import files
from identity.certificates import Authority
from identity.digests import agent_id
from identity.errors import IdentityError
from identity.existence.receipts import reading_digest
from market.backup.lost_admissions import possible_admissions
from market.backup.lost_invoices import require_at_least
from market.backup.lost_trades import recover_trades
from market.backup.tar_file import BackupError, MarketDescription
from market.billing.bills.key import BillingError, SharingKey, make_period
from market.endpoint import Endpoint
from market.local_time import local_time
from market.office.homes.moves import Move, move
from market.service.duties.archive import copy_again
from market.service.issuing_authority import NewKeys, recertify
from market.service.key_replacement import replace_key
from market.service.renewal import KeyRenewal, RenewalRefused, RenewalResult, homes_with_keys, officers_of
from market.storage.folder import Town
from market.storage.own_servers import hold_node_path
from market.storage.records import Records
from market.storage.refusals import ChangeRefused
from market.tariffs.sealed import as_admitted, digest_of, seal
from market.tariffs.spot import quarters_of
from market.tariffs.stored_prices import DayPrices, Origin, Stage
from market.tariffs.tariff import Tariff, TariffError
from network.client import AsyncClient, Description, Refused, list_all_async, whole

REFERENCE: Final = re.compile(r"invoices?(?:-\d+)?-(\d+)")
"""Matches a payment's reference on the ledger, which ends in its highest invoice number."""


@dataclass(slots=True)
class Missed:
    """The changes on a network since a backup was taken.

    Attributes
    ----------
    now_s : the ledger's time
    seen_number : the highest invoice number that payments name
    new_homes, left, other_keys : homes that were added, have moved out, or act through an unknown key
    stayed : homes that were billed for energy after the last day that the backup has
    replaced_officers : officers whose keys may have been replaced after a theft, and who have got new ones
    other_agents : hosted homes whose agent has no mandate, while a key that the backup lacks has one
    ended_agents : homes whose agent at home has a revoked key; the market hosts their agent again
    damaged_keys : homes that could not be compared or renewed, because a key file cannot be read
    has_new_keys, no_mandate : whether all keys are new; the homes whose new agent then has no mandate
    billed_days : days that were billed with readings that the backup lacks
    dropped_days : days that the ledger has dropped, and of which the backup has no copy
    lacks_trades : whether the gateways have pruned blocks in which private trades may have been paid
    other_tariff : the first day that was opened under a tariff that the backup lacks
    """

    now_s: int
    seen_number: int = 0
    new_homes: list[str] = field(default_factory=list)
    left: list[str] = field(default_factory=list)
    other_keys: list[str] = field(default_factory=list)
    billed_days: list[date] = field(default_factory=list)
    other_tariff: date | None = None
    dropped_days: list[date] = field(default_factory=list)
    damaged_keys: list[str] = field(default_factory=list)
    replaced_officers: list[str] = field(default_factory=list)
    other_agents: list[str] = field(default_factory=list)
    ended_agents: list[str] = field(default_factory=list)
    stayed: list[str] = field(default_factory=list)
    has_new_keys: bool = False
    lacks_trades: bool = False
    no_mandate: list[str] = field(default_factory=list)


@dataclass(slots=True)
class _Leaver:
    """A home that is leaving or has left, with the evidence about its last day from backup and ledger.

    Attributes
    ----------
    until : its last day in the backup
    latest : the latest possible last day, if the ledger has closed the home
    present : the newest day that is billed for energy
    absent : the days that were billed without any energy, like the days after a move
    """

    until: date | None
    latest: date | None = None
    present: date = date.min
    absent: list[date] = field(default_factory=list)
    has_stayed: bool = False

    def last_day(self) -> date | None:
        """Infer the home's last day from the ledger; None if the ledger has not closed the home."""
        if self.latest is None:
            return None
        return min([self.latest, *(day - timedelta(days=1) for day in self.absent if day > self.present)])


async def catch_up(
    town: Town,
    endpoint: Endpoint,
    facts: MarketDescription,
    *,
    last_invoice: int | None,
    root: Authority | None = None,
) -> Missed:
    """Replace the old machine's officer keys, and update a restored market from its network's ledger.

    `root` is the organisation's new CA, if a vote has replaced the backup's. All members then get new keys.

    Raises
    ------
    BackupError, RenewalRefused : the ledger is not the backup's, or says otherwise; it was not changed
    ClientError : it does not answer; this can be done again
    """
    new_keys: dict[str, NewKeys] = {}
    if root is not None:
        async with aclosing(KeyRenewal(town, endpoint, root, stores_authority=False)) as renewal:
            await _compare(town, endpoint, renewal.registrar, facts, last_invoice)
        new_keys = await recertify(town, endpoint, root)
    async with aclosing(KeyRenewal(town, endpoint, Authority.load(town.keys / "ca"))) as renewal:
        ledger, missed = await _compare(town, endpoint, renewal.registrar, facts, last_invoice)
        missed.no_mandate = [name for name, each in new_keys.items() if each is NewKeys.NO_MANDATE]
        missed.has_new_keys = root is not None
        await renewal.follow_authority()
        with town.records() as records:
            officers = officers_of(town, records.households())
            for name in officers:
                if await _has_new_key(town, renewal, name):
                    with suppress(RenewalRefused):  # its key is in a hardware token, so nobody has copied it
                        await replace_key(town, endpoint, name)
                        missed.replaced_officers.append(name)
            await renewal.renew_members(set(officers).difference(missed.replaced_officers), ())
            leavers = await _match_homes(town, records, renewal, missed)
            await _add_closed_homes(town, records, renewal, missed, range(facts.height, ledger.height))
            for name in missed.new_homes:
                files.replace(town.lost_note(name), b"", mode=files.PUBLIC)
            missed.ended_agents = await _forget_revoked_agents(town, records, renewal)
            hosted = [each.home for each in homes_with_keys(town, records) if each.is_hosted]
            missed.other_agents = [name for name in hosted if await _has_other_agent(town, renewal, name)]
            utility = renewal.registrar.acting_as(town.member("utility"))
            if hold_node_path(town) is not None:
                heights = range(facts.height, ledger.height)
                missed.lacks_trades = not await recover_trades(town, utility, hosted, heights)
            asked = PageOfPeriods(organisation=town.settings.organisation, limit=20)
            async for period in list_all_async(utility, "metering:list_periods", asked, whole(Period)):
                if period.closes_s > missed.now_s:
                    await _match_day(town, records, utility, period, missed, leavers)
            _match_moves(town, records, leavers, missed)
            missed.dropped_days = await copy_again(town, records, utility)
    return missed


async def _compare(
    town: Town, endpoint: Endpoint, registrar: AsyncClient, facts: MarketDescription, last_invoice: int | None
) -> tuple[Description, Missed]:
    """Check that the ledger fits the backup, before anything is changed; raise `BackupError` if not."""
    ledger = await registrar.describe()
    if facts.genesis_hash not in ("", ledger.genesis_hash.hex()):
        raise BackupError(f"{endpoint.addresses[0]}: is of another network than the backup; see --gateway")
    if ledger.height < facts.height:
        raise BackupError(
            f"the gateway is at block {ledger.height}, and the backup at {facts.height}; wait until its "
            "node has caught up, or name another with --gateway"
        )
    missed = Missed(ledger.block_time_s)
    missed.seen_number = await _seen_number(town, registrar, facts.height, ledger.height)
    if last_invoice is not None:
        require_at_least(last_invoice, missed.seen_number, "the ledger has a payment of")
    return ledger, missed


async def _seen_number(town: Town, client: AsyncClient, since: int, until: int) -> int:
    """Return the highest invoice number in payments between two heights; 0 if nodes have pruned them."""
    seen = 0
    with suppress(Refused):
        for name in ("minted", "burned"):
            async for event in client.events(max(since, 1), to_height=until, contract="accounts", name=name):
                paid = event.read(whole(Amount))
                if paid.party_id.startswith(town.party("")) and (
                    found := REFERENCE.fullmatch(paid.reference)
                ):
                    seen = max(seen, int(found[1]))
    return seen


async def _match_homes(
    town: Town, records: Records, renewal: KeyRenewal, missed: Missed
) -> dict[str, _Leaver]:
    """Record the homes that are new or have another key; return the homes that are leaving or have left."""
    asked = PageOfHomes(organisation=town.settings.organisation, limit=1_000)
    listed = list_all_async(renewal.registrar, "registry:list_homes", asked, whole(Home))
    homes = {each.home: each for each in homes_with_keys(town, records)}
    missed.new_homes = sorted({each.party_id.partition(".")[2] async for each in listed} - homes.keys())
    leavers = {name: _Leaver(each.until) for name, each in homes.items() if each.until}
    refused = [name for name in homes if not await _may_act(renewal, name)]
    for name, outcome in (await renewal.renew_members(refused, homes.values())).items():
        if outcome is RenewalResult.UNKNOWN_KEY:
            missed.other_keys.append(name)
        elif outcome is RenewalResult.DAMAGED_KEY:
            missed.damaged_keys.append(name)
        elif outcome is RenewalResult.LEFT:
            former = await renewal.read(keys.former_home(town.party(name)), FormerHome)
            closed_on = local_time(former.until_s if former else missed.now_s, town.settings.zone).date()
            latest = closed_on - timedelta(days=2)  # a home stays on the ledger until its last day is billed
            leavers[name] = _Leaver(homes[name].until, latest)
    return leavers


async def _add_closed_homes(
    town: Town, records: Records, renewal: KeyRenewal, missed: Missed, heights: range
) -> None:
    """Add to `new_homes` the homes that joined and left after the backup, because their accounts remain."""
    known = {each.home for each in records.households()}
    closed = set[str]()
    with suppress(Refused):
        async for event in renewal.registrar.events(
            max(heights.start, 1), to_height=heights.stop, contract="registry", name="home_closed"
        ):
            if (party_id := event.read(HomeId).party_id).startswith(town.party("")):
                closed.add(party_id.partition(".")[2])
    # Nodes may have pruned those blocks, so also look at the names that an import would hand out next.
    for name in (f"home{number:04d}" for number in count(1)):
        if name not in known and name not in missed.new_homes and town.is_free_name(name):
            if await renewal.read(keys.former_home(town.party(name)), FormerHome) is None:
                break
            closed.add(name)
    missed.new_homes = sorted({*missed.new_homes, *filter(town.is_free_name, closed - known)})


def _match_moves(town: Town, records: Records, leavers: Mapping[str, _Leaver], missed: Missed) -> None:
    """Store the last day of each home that has left, and report homes that stayed beyond their last day."""
    today = local_time(missed.now_s, town.settings.zone).date()
    for name, each in leavers.items():
        if (last := each.last_day()) is not None and last < (each.until or date.max):
            try:
                move(town, records, Move(home=name, last_day=last), today=today)
            # Even if the move is refused, later days must not be assigned to this home.
            except (ChangeRefused, BillingError):
                records.change_household(name, until=last)
            missed.left.append(name)
        elif each.has_stayed:
            missed.stayed.append(name)


async def _has_new_key(town: Town, renewal: KeyRenewal, officer: str) -> bool:
    """Tell whether the ledger may bind an officer to another key than the backup's."""
    own = town.member(officer)
    bound = await renewal.bound_to(officer, renewal.certify(own, own.key))
    if bound is None or bound == own.client_id:
        return False
    # The ledger knows a key only after its first transaction.
    found = await renewal.read(keys.client(bound), Client)
    return found is None or found.public_key != own.public_key.spki


async def _forget_revoked_agents(town: Town, records: Records, renewal: KeyRenewal) -> list[str]:
    """Forget the revoked keys of agents at home, so that the portal cannot renew them; return their homes."""
    ended = []
    for home in (each for each in records.households() if each.own_agent):
        client_id = agent_id(town.party(home.home), bytes.fromhex(home.own_agent))
        found = await renewal.read(keys.client(client_id), Client)
        if found is not None and found.status is ClientStatus.REVOKED:
            records.change_household(home.home, own_agent="")
            ended.append(home.home)
    return ended


async def _has_other_agent(town: Town, renewal: KeyRenewal, home: str) -> bool:
    """Tell whether a home has authorised agents, none of which is the agent that the utility hosts."""
    try:
        client = renewal.registrar.acting_as(own := town.member(home))
        hosted = town.agent(home)
        agents = await client.evaluate("registry:list_agents", PageOfAgents(), Page[Client])
    except (IdentityError, Refused):  # these homes are already reported because of their own keys
        return False
    live = {each.client_id for each in agents.items if each.authorised_by == own.client_id}
    return bool(live) and hosted.client_id not in live


async def _may_act(renewal: KeyRenewal, home: str) -> bool:
    """Tell whether a home's key can be read, and the ledger accepts it."""
    try:
        return await renewal.is_accepted(home)
    except IdentityError:
        return False


async def _match_day(
    town: Town,
    records: Records,
    utility: AsyncClient,
    period: Period,
    missed: Missed,
    leavers: Mapping[str, _Leaver],
) -> None:
    day = local_time(period.slot_start_s, town.settings.zone).date()
    if missed.other_tariff is None and not _keep_prices(town, records, day, period):
        missed.other_tariff = day
    if period.end_s <= missed.now_s:
        asked = PageOfPeriod(organisation=period.organisation, slot_start_s=period.slot_start_s, limit=1_000)
        bills = [
            each async for each in list_all_async(utility, "metering:list_bills", asked, whole(HomeBill))
        ]
        known = {each.digest for each in records.statements(period.slot_start_s, period.slot_start_s + 1)}
        if any(each.digest not in known for each in bills):
            missed.billed_days.append(day)
        for bill in bills:
            if (leaver := leavers.get(bill.party_id.partition(".")[2])) is None:
                continue
            no_energy = reading_digest(
                [0] * period.slots, town.secret_of(f"{bill.party_id}/{period.slot_start_s}")
            )
            if bill.digest == no_energy and bill.quality is Quality.STATED:
                leaver.absent.append(day)
            else:
                leaver.present = max(leaver.present, day)
                leaver.has_stayed |= day > (leaver.until or date.max) and bill.digest not in known


def _keep_prices(town: Town, records: Records, day: date, period: Period) -> bool:
    """Store the tariff and prices of a day that the old machine opened; tell whether the tariff is known.

    Spot prices become provisional again, so the service asks their source once more.
    """
    kept = town.tariffs.of_day(day)
    stated = None
    with suppress(TariffError):
        stated = town.stated_tariff()
    is_newest = day > max(town.tariffs.first_days(), default=date.min)
    candidates = [kept]
    if is_newest and kept is not None:
        candidates.append(kept.with_registers_stated())
    if is_newest and stated is not None and stated.valid_from <= day:
        # Up to release 0.10.0, a day was opened without the default of this field.
        candidates += [stated, msgspec.structs.replace(stated, bill_both_registers=msgspec.UNSET)]
    terms = ((it, each) for it in candidates if it for each in possible_admissions(town, records, it, day))
    for tariff, admission in terms:
        if _may_be_of(as_admitted(tariff, admission), day, period):
            if tariff != kept:
                town.tariffs.add(tariff, day)
            if admission:
                town.tariffs.admit(admission, day)
            if tariff.spot is not None and tariff.follows_spot(day) and town.spot_prices.of_day(day) is None:
                fallback = np.full(
                    len(quarters_of(day, town.settings.zone)), tariff.spot.fallback_nano_per_wh
                )
                town.spot_prices.write(day, Stage.PROVISIONAL, DayPrices(fallback, Origin.FALLBACK))
            return True
    return False


def _may_be_of(tariff: Tariff, day: date, period: Period) -> bool:
    """Tell whether a day can have been opened under a tariff; final spot prices cannot be compared."""
    try:
        if tariff.follows_spot(day) and not period.provisional:
            return True
        if period.tariff_digest:
            return digest_of(seal(tariff.with_spot(None), day)) == period.tariff_digest
        terms = make_period(  # rules 1 have no digest
            tariff, SharingKey(), first=day, days=1, slot_s=period.slot_s, organisation=period.organisation
        )
    except (TariffError, BillingError):
        return False
    prices = terms.shortfall_nano_per_wh, terms.surplus_nano_per_wh
    return prices == (period.shortfall_nano_per_wh, period.surplus_nano_per_wh)
