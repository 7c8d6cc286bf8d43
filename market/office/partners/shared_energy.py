"""The energy that a utility's homes shared with a partner's in a month, by delivery day.

Invoices go by the day of delivery, and the statement between utilities by the day on which the ledger
recorded a debt. This list has both, and so reconciles them. Rules 5 record its entries. For earlier days they
are derived from the stored matches, which do not say when they were made or corrected.
"""

from collections.abc import Iterator, Sequence
from datetime import date, timedelta
from typing import Final

import msgspec
from msgspec.structs import replace

from chaincode.accounts.records import COMPENSATION, CORRECTED, CORRECTED_ENERGY, ENERGY, SHARED, DebtLine
from chaincode.api import NotFound
from chaincode.api.versions import JOINT_COMMUNITIES, SHARED_ENERGY_ITEMISED
from chaincode.metering.errors import Archived
from chaincode.metering.joint_debts import JointEntries, JointEntry, JointMonth
from chaincode.metering.joint_records import FlowTotals, JointFlow, JointMatch, PageOfCharters, SignedCharter
from chaincode.metering.joint_sharing import totals_of
from chaincode.metering.records import PeriodRef
from market.storage.settings import MarketSettings
from network.client import Client, Refused, list_all, whole

EPOCH: Final = date(1970, 1, 1)

JOINT_KINDS: Final = (SHARED, ENERGY, CORRECTED, CORRECTED_ENERGY, COMPENSATION)
"""The kinds of statement lines that the contract `metering` records for a joint community."""


class SharedEntry(msgspec.Struct, frozen=True, kw_only=True):
    """A day's match in one direction, or what a correction has changed. Positive amounts are owed to us.

    Fields
    ------
    recorded_on : the day (UTC) that decides which statement has the entry; None before rules 5
    corrected_by : empty for a match; before rules 5, one entry has all corrections of both utilities
    given_wh, taken_wh, shared_wh : what the seller's sums show, what the buyer's show, and what both show
    sale_nano, procurement_nano : `shared_wh` at the producers' price, and at the charter's price
    compensation_nano : the rebates that one utility has granted on energy that the other has withdrawn
    amount_nano : the sum of those three amounts
    """

    delivery_day: date
    recorded_on: date | None
    seller: str
    buyer: str
    corrected_by: list[str]
    given_wh: int
    taken_wh: int
    shared_wh: int
    sale_nano: int
    procurement_nano: int
    compensation_nano: int
    amount_nano: int


class SharedEnergy(msgspec.Struct, frozen=True, kw_only=True):
    """The entries with a partner that were delivered or recorded in a month.

    Fields
    ------
    given_wh, taken_wh : what our homes gave and took on the month's days, after corrections
    delivered_nano : the amount for the month's days
    earlier_nano : what this statement has for days of earlier months
    later_nano : the amount for the month's days that later statements have, with the opposite sign
    undated_nano : the remaining difference, which is due to entries from before rules 5
    statement_nano : the sum of those four amounts, and of the statement's lines for shared energy
    archived_days : days whose entries may be missing, because only an archive node has their matches
    """

    entries: list[SharedEntry]
    given_wh: int
    taken_wh: int
    delivered_nano: int
    earlier_nano: int
    later_nano: int
    undated_nano: int
    statement_nano: int
    archived_days: list[date]


class SharedMonth:
    """Reads a utility's shared energy from the day `first` up to, but excluding, the day `until`."""

    def __init__(self, client: Client, settings: MarketSettings, first: date, until: date) -> None:
        self._client = client
        self._settings = settings
        self._first = first
        self._until = until
        self._ledger = client.describe()
        self._flows: list[tuple[int, JointFlow]] = []
        self._archived_days: list[date] = []
        if self._ledger.rules_version >= JOINT_COMMUNITIES:
            self._read_matches()

    def with_partner(self, partner: str, lines: Sequence[DebtLine]) -> SharedEnergy | None:
        """Return the entries that explain a statement's lines; None if no energy was shared."""
        own = self._settings.organisation
        entries = sorted(self._entries(partner), key=lambda entry: (entry.delivery_day, entry.seller))
        lines = [line for line in lines if line.contract == "metering" and line.kind in JOINT_KINDS]
        if not entries and not lines:
            return None
        delivered = [entry for entry in entries if entry.delivery_day >= self._first]
        later = [entry for entry in delivered if entry.recorded_on and entry.recorded_on >= self._until]
        delivered_nano = sum(entry.amount_nano for entry in delivered)
        earlier_nano = sum(entry.amount_nano for entry in entries) - delivered_nano
        later_nano = -sum(entry.amount_nano for entry in later)
        statement_nano = sum(line.amount_nano for line in lines)
        matched_days = {entry.delivery_day for entry in entries if not entry.corrected_by}
        return SharedEnergy(
            entries=entries,
            given_wh=sum(entry.given_wh for entry in delivered if entry.seller == own),
            taken_wh=sum(entry.taken_wh for entry in delivered if entry.buyer == own),
            delivered_nano=delivered_nano,
            earlier_nano=earlier_nano,
            later_nano=later_nano,
            undated_nano=statement_nano - delivered_nano - earlier_nano - later_nano,
            statement_nano=statement_nano,
            archived_days=[day for day in self._archived_days if day not in matched_days],
        )

    def _read_matches(self) -> None:
        own = self._settings.organisation
        charters = list_all(self._client, "metering:list_charters", PageOfCharters(), SignedCharter)
        starts_s = [
            signed.charter.start_s for signed in charters if signed.is_founded and own in signed.signed
        ]
        for number in range((self._until - self._first).days):
            day = self._first + timedelta(days=number)
            start_s = self._settings.slots_of(day).start
            if not starts_s or not min(starts_s) <= start_s < self._ledger.block_time_s:
                continue
            asked = PeriodRef(organisation=own, slot_start_s=start_s)
            try:
                match: JointMatch = self._client.evaluate("metering:read_match", asked, whole(JointMatch))
            except Refused as refusal:
                if refusal.code == Archived.code:
                    self._archived_days.append(day)
                elif refusal.code != NotFound.code:
                    raise
            else:
                self._flows += [(start_s, flow) for flow in match.flows]

    def _read_recorded(self, partner: str) -> list[JointEntry]:
        if self._ledger.rules_version < SHARED_ENERGY_ITEMISED:
            return []
        asked = JointMonth(
            organisation=self._settings.organisation,
            partner=partner,
            from_day=(self._first - EPOCH).days,
            until_day=(self._until - EPOCH).days,
            from_s=self._settings.slots_of(self._first).start,
            until_s=self._settings.slots_of(self._until).start,
        )
        found: JointEntries = self._client.evaluate("metering:read_joint_entries", asked, whole(JointEntries))
        return found.entries

    def _entries(self, partner: str) -> Iterator[SharedEntry]:
        recorded = self._read_recorded(partner)
        for start_s, flow in self._flows:
            known = [
                entry for entry in recorded if entry.slot_start_s == start_s and entry.seller == flow.seller
            ]
            is_match_recorded = any(entry.corrected_by is None for entry in known)
            if partner in (flow.seller, flow.buyer) and not is_match_recorded:
                yield from self._derive(start_s, flow, known)
        for entry in recorded:
            corrected_by = [entry.corrected_by] if entry.corrected_by else []
            shown = self._entry(entry.slot_start_s, entry, entry.change, corrected_by)
            yield replace(shown, recorded_on=EPOCH + timedelta(days=entry.recorded_day))

    def _derive(self, start_s: int, flow: JointFlow, recorded: Sequence[JointEntry]) -> Iterator[SharedEntry]:
        """Yield a match of rules 4, and the sum of those corrections that rules 5 have not recorded."""
        matched = totals_of(replace(flow, given_wh=flow.matched_wh, taken_wh=flow.matched_wh))
        yield self._entry(start_s, flow, matched, [])
        change = totals_of(flow) - sum((entry.change for entry in recorded), start=matched)
        changes_wh = {flow.seller: change.given_wh, flow.buyer: change.taken_wh}
        if corrected_by := [name for name, energy_wh in changes_wh.items() if energy_wh]:
            yield self._entry(start_s, flow, change, corrected_by)

    def _entry(
        self, start_s: int, pair: JointFlow | JointEntry, change: FlowTotals, corrected_by: list[str]
    ) -> SharedEntry:
        sign = 1 if pair.seller == self._settings.organisation else -1
        return SharedEntry(
            delivery_day=self._settings.calendar.day(start_s),
            recorded_on=None,
            seller=pair.seller,
            buyer=pair.buyer,
            corrected_by=corrected_by,
            given_wh=change.given_wh,
            taken_wh=change.taken_wh,
            shared_wh=change.shared_wh,
            sale_nano=sign * change.sale_nano,
            procurement_nano=-sign * change.procurement_nano,
            compensation_nano=sign * change.compensation_nano,
            amount_nano=sign * change.owed_nano,
        )
