"""Keep the ledger in step with the market's certified meters: manufacturers, installations and epochs."""

import math
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from datetime import date
from typing import Final

from chaincode.api import AlreadyExists, NotFound
from chaincode.api.records import decode
from chaincode.existence import keys as existence_keys
from chaincode.existence.errors import EpochNotReady
from chaincode.existence.records import EarlyStart, Epoch, EpochRef
from chaincode.governance.errors import NeedsVote
from chaincode.registry import keys
from chaincode.registry.records import ClientId, Installation, Manufacturer, MeterCertificate
from identity.digests import canonical_certificate
from market.office.documents.bill_proofs import read_lineage
from market.readings.meter_enrolment import homes_of_meters, late_officer
from market.storage.clock import Clock
from market.storage.folder import METER_ADMIN, Town
from market.storage.records import Records
from market.storage.records.certified_meters import CertifiedMeter
from network.client import AsyncClient, Refused, whole
from network.identity_publishing import is_voted_out, rules_needed
from wattloom.messages import Message, Text
from wattloom.supervision import Supervisor

AGAIN_S: Final = 3_600
"""Pause before a refused transaction is tried again, s; each attempt takes room in a block."""

LATE_TREES_S: Final = 120
"""How long after its start an early epoch without trees is given up for another, s."""


@dataclass(frozen=True, slots=True)
class MarketParts:
    """The attributes of a `Market` that the tasks for certified meters need."""

    town: Town
    records: Records
    clock: Clock
    tasks: Supervisor
    utility: AsyncClient
    member: Callable[[str], AsyncClient]
    is_on_ledger: Callable[[str], bool]

    def today(self) -> date:
        """Return the market's local day."""
        return self.town.settings.calendar.day(int(self.clock.seconds()))


class MeterRegistry:
    """Registers manufacturers and meters on the ledger; its methods return a message for each refusal."""

    def __init__(self, market: MarketParts) -> None:
        self._market = market
        self._trusted: set[bytes] = set()
        self._needs_vote: set[bytes] = set()
        self._ended: set[str] = set()
        self._refused: dict[tuple[str, str], tuple[float, Text]] = {}

    async def voted_out(self, roots: Mapping[str, bytes]) -> list[str]:
        """Return those of the market's manufacturers that the ledger's members have voted out."""
        return [name for name in roots if await is_voted_out(self._market.utility, name)]

    async def add_manufacturers(self, roots: Mapping[str, bytes]) -> list[Text]:
        """Add trusted manufacturers to the ledger, if the utility may decide that without a vote."""
        faults = []
        for name, root in roots.items():
            if root not in self._trusted and (fault := await self._add(name, root)):
                faults.append(fault)
        return faults

    async def _add(self, name: str, root: bytes) -> Text:
        market = self._market
        found = await self._values([("registry", keys.manufacturer(name))])
        known = [decode(value.encode(), Manufacturer).root_certificate for value in found.values()]
        if known and canonical_certificate(known[0]) != canonical_certificate(root):
            return Message("the ledger has another root certificate of the manufacturer %(name)s", name=name)
        needed = rules_needed([root])
        if needed > 1 and (await market.utility.describe()).rules_version < needed:
            return Message(
                "the certificates of the manufacturer %(name)s need rules %(rules)s", name=name, rules=needed
            )
        if market.town.has_issuing_authority():  # which cannot certify an administrator
            self._needs_vote.add(root)
        if not found and root not in self._needs_vote:
            admin = market.utility.acting_as(late_officer(market.town, METER_ADMIN, "consortium-admin"))
            try:
                await admin.submit(
                    "governance:add_manufacturer", Manufacturer(manufacturer=name, root_certificate=root)
                )
            except Refused as refusal:
                if refusal.code not in (NeedsVote.code, AlreadyExists.code):
                    raise
                if refusal.code == NeedsVote.code:
                    self._needs_vote.add(root)
        if not found and root in self._needs_vote:
            return Message("the ledger's members have not voted for the manufacturer %(name)s", name=name)
        self._trusted.add(root)
        return ""

    def installations(self, meters: Sequence[CertifiedMeter]) -> list[tuple[CertifiedMeter, str]]:
        """Return the meters not yet registered on the ledger at their current home, each with that home."""
        market = self._market
        homes = homes_of_meters(market.records.households(), market.today())
        pairs = ((each, homes[each.meter].home) for each in meters if each.meter in homes)
        return [
            (meter, home)
            for meter, home in pairs
            if meter.installed_for != home and market.is_on_ledger(home)
        ]

    async def install(self, meter: CertifiedMeter, home: str) -> Text:
        """Tell the ledger that a meter measures a home from now on."""
        market = self._market
        now_s = self._market.clock.seconds()
        refused_s, fault = self._refused.get((meter.lfdi, home), (0.0, ""))
        if now_s < refused_s + AGAIN_S:
            return fault
        request = Installation(party_id=market.town.party(home), lfdi=meter.lfdi)
        try:
            since_s = (
                await market.member("registrar").submit("registry:install_meter", request)
            ).block_time_s
        except Refused as refusal:
            if refusal.code != AlreadyExists.code:
                fault = Message(
                    "the meter %(meter)s is not installed for %(home)s: %(reason)s",
                    meter=meter.meter,
                    home=home,
                    reason=refusal,
                )
                self._refused[meter.lfdi, home] = now_s, fault
                return fault
            since_s = 0
        market.records.change_meter(meter.lfdi, installed_for=home, installed_s=since_s)
        return ""

    async def revoked(self, certificates: Mapping[str, bytes]) -> set[str]:
        """Return the LFDIs of the meters revoked on the ledger, given their certificate IDs by LFDI."""
        organisation, asked = self._market.town.settings.organisation, {}
        for lfdi, certificate_id in certificates.items():
            asked["registry", keys.revocation(organisation, certificate_id.hex())] = lfdi
            asked["existence", existence_keys.revoked(organisation, lfdi)] = lfdi
        return {asked[key] for key in await self._values(list(asked))}

    async def end_certificates(self, meters: Sequence[CertifiedMeter]) -> None:
        """Revoke revoked meters' certificates on the ledger, even those missing from an older register."""
        organisation = self._market.town.settings.organisation
        if not (due := {each.lfdi for each in meters if each.revoked_s is not None} - self._ended):
            return
        found = await self._values([("registry", keys.meter_certificate(organisation, each)) for each in due])
        ids = [decode(each.encode(), MeterCertificate).client_id for each in found.values()]
        asked = {("registry", keys.revocation(organisation, each)): each for each in ids}
        for key in sorted(asked.keys() - (await self._values(list(asked))).keys()):
            try:
                await self._market.member("registrar").submit(
                    "registry:revoke_client", ClientId(client_id=asked[key])
                )
            except Refused as refusal:
                if refusal.code != AlreadyExists.code:
                    raise
        self._ended |= due

    async def _values(self, asked: Sequence[tuple[str, str]]) -> dict[tuple[str, str], str]:
        market = self._market
        proof = await market.member("registrar").prove_state(asked, read_lineage(market.town))
        return {(each.contract, each.key): each.value for each in proof.values}

    async def open_epoch(self, *, may_be_early: bool) -> None:
        """Open the next epoch once the newest one has begun, unless another utility has opened it.

        With `may_be_early`, a ledger that has never had keys waits for enough witnesses, and then gets an
        early epoch. An epoch without them would only delay the first keys by its whole length.
        """
        market = self._market
        newest = await self._newest()
        begun_for_s = math.inf if newest is None else market.clock.seconds() - newest.starts_at_s
        if begun_for_s < 0:
            return
        function = "existence:open_epoch"
        if may_be_early:
            start = await market.utility.evaluate("existence:read_early_start", None, EarlyStart)
            if start.is_allowed:
                if start.witnesses < start.needed or begun_for_s < LATE_TREES_S:
                    return
                function = "existence:open_early_epoch"
        try:
            await market.member("registrar").submit(function)
        except Refused as refusal:
            if refusal.code != EpochNotReady.code:
                raise

    async def open_epochs(self) -> list[Epoch]:
        """Return the running epoch and the coming one, if they exist."""
        newest = await self._newest()
        now_s = self._market.clock.seconds()
        found = [] if newest is None else [newest]
        if newest is not None and newest.number > 1 and now_s < newest.starts_at_s:
            before = EpochRef(number=newest.number - 1)
            found.insert(0, await self._market.utility.evaluate("existence:read_epoch", before, whole(Epoch)))
        return [each for each in found if now_s <= each.ends_at_s]

    async def _newest(self) -> Epoch | None:
        try:
            return await self._market.utility.evaluate("existence:newest_epoch", None, whole(Epoch))
        except Refused as refusal:
            if refusal.code != NotFound.code:
                raise
            return None
