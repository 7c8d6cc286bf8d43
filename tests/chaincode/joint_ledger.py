"""An in-memory ledger on which several utilities have founded a joint community."""

from collections.abc import Mapping, Sequence
from functools import cache
from typing import Any, cast

from chaincode.accounts.contract import accounts
from chaincode.accounts.records import Party
from chaincode.api import Caller
from chaincode.api.state import Overlay
from chaincode.metering.contract import metering
from chaincode.metering.joint_records import Charter, CharterMember, JointPlanning
from chaincode.registry.contract import registry
from chaincode.registry.organisations import admit_organisation
from chaincode.registry.records import Home, Organisation
from chaincode.testing import MemoryLedger, caller
from chaincode.transactive.contract import transactive
from identity.certificates import Authority
from market.transactive.participant import Participant
from network.client import AsyncClient
from tests.chaincode.street_ledger import Kept, MemoryClient, flat_period
from wattloom import DAY_S


def charter_of(names: Sequence[str], *, start_s: int, slot_s: int, time_zone: str = "UTC") -> Charter:
    """Return a charter of these utilities, whose session is at noon."""
    return Charter(
        name="valley",
        members=[CharterMember(organisation=name, most_wh=10**7) for name in sorted(names)],
        start_s=start_s,
        slot_s=cast("Any", slot_s),
        time_zone=time_zone,
        currency="EUR",
        energy_nano_per_wh=60_000,
        planning=JointPlanning(lead_s=DAY_S // 2),
    )


def officer(organisation: str, role: str = "coordinator") -> Caller:
    """Return a utility's client with the given role."""
    return caller(f"{organisation}.{role}", role)


@cache
def _authority(name: str, at_s: int) -> Authority:
    return Authority.create(f"{name} CA", organisation=name, not_before_s=at_s)


class JointLedger(MemoryLedger):
    """A ledger with each utility's homes, named by `homes`. It begins a day before the charter does."""

    def __init__(self, homes: Mapping[str, Sequence[str]], charter: Charter) -> None:
        super().__init__([accounts, registry, metering, transactive], time_s=charter.start_s - DAY_S)
        overlay = Overlay(self.committed)
        for name in homes:
            member = Organisation(organisation=name, ca_certificate=_authority(name, self.time_s).certificate)
            admit_organisation(self._context(Caller.LEDGER, overlay), member)
        self.committed.apply(overlay.changes)
        for name, own in homes.items():
            self.submit(officer(name, "utility"), "accounts:open", Party(party_id=f"{name}.utility"))
            for home in own:
                registered = Home(party_id=f"{name}.{home}", limit_wh=14_000)
                self.submit(officer(name, "registrar"), "registry:register_home", registered)
        for name in charter.organisations:
            self.submit(officer(name, "utility"), "metering:sign_charter", charter)

    def open_day(self, organisation: str, slots: range) -> None:
        """Open a utility's period."""
        self.submit(officer(organisation, "utility"), "metering:open_period", flat_period(slots))

    def participant(self, who: Caller) -> Participant:
        """Return a participant that acts on this ledger."""
        return Participant(cast("AsyncClient", MemoryClient(self, who)), who.party_id, Kept())
