"""The greedy town's services: grid operators and homes do whatever may pay, and utilities prove events."""

from collections.abc import Mapping, Sequence

from msgspec.structs import replace

from chaincode.accounts.records import Amount, Party
from chaincode.api import Caller, Page
from chaincode.metering.records import CommitReadings, Vouched
from chaincode.services.messages import (
    Announce,
    CallReserve,
    FixBaselines,
    OpenProgramme,
    OptIn,
    OrganisationRef,
    PageOfPromises,
    ProgrammeId,
    Prove,
    SetPromise,
)
from chaincode.services.records import HOUR_S, Board, GridEvent, Promise
from market.grid.baselines import Baseline, DayProfile
from market.grid.delivery_proofs import make_proof
from tests.chaincode import settling
from tests.chaincode.services.world import EVENING, FUNDS_NANO, RESERVE, ZONE

PROGRAMMES = {"evening": EVENING, "reserve": RESERVE}
USUAL = DayProfile(usual_wh=[1_000] * 24, import_wh=24_000)
BASELINE = Baseline(salt=settling.SALT, workday=USUAL, weekend=USUAL)
"""Every home's: one that draws nothing keeps a promise of 1 kW, and fails a larger one."""


class GreedyGrid:
    """A grid operator in each organisation of a `GreedyTown`, with both kinds of programme."""

    def __init__(self, town, organisations: Sequence[str]) -> None:
        self.town = town
        self.buyers = [town.officer(name, "grid-operator") for name in organisations]
        for buyer in self.buyers:
            town.submit(buyer, "accounts:open", Party(party_id=buyer.party_id))
            funds = Amount(party_id=buyer.party_id, amount_nano=FUNDS_NANO)
            town.submit(town.officer(buyer.organisation, "settlement-agent"), "accounts:mint", funds)
            for name, terms in PROGRAMMES.items():
                opening = OpenProgramme(programme_id=name, terms=replace(terms, notice_s=2 * HOUR_S))
                town.submit(buyer, "services:open_programme", opening)
            self._fix(buyer.organisation)

    def _fix(self, organisation: str) -> None:
        utility = self.town.officer(organisation, "utility")
        self.town.submit(utility, "services:fix_baselines", FixBaselines(digest="0" * 64))

    def _events(self, organisation: str) -> list[GridEvent]:
        ref = OrganisationRef(organisation=organisation)
        return self.town.evaluate(self.buyers[0], "services:read_board", ref, Board).events

    def buy(self, who: Caller) -> None:
        """Let a grid operator announce, call or cancel, now and then in the other organisation."""
        town, draw = self.town, self.town.random
        buyer, events = draw.choice(self.buyers), self._events(who.organisation)
        request = Announce(
            programme_id=draw.choice(list(PROGRAMMES)),
            start_s=town.soon_s(),
            duration_s=draw.randint(1, 5) * HOUR_S,
            wanted_w=draw.choice((0, 0, 1, 3_000)),
        )
        town.tried(buyer, "services:announce", request)
        for event in self._events(who.organisation):
            if town.time_s < event.gate_s:
                town.tried(who, "services:promise", SetPromise(event=event.ref, power_w=1_000))
        for event in events:
            if event.gate_s <= town.time_s < event.end_s:
                town.tried(buyer, "services:call", CallReserve(event=event.ref, is_test=draw.random() < 0.5))
        if events and draw.random() < 0.2:
            town.tried(buyer, "services:cancel", draw.choice(events).ref)

    def serve(self, who: Caller) -> None:
        """Opt in or out, promise, skip, or prove one's own delivery."""
        town, draw = self.town, self.town.random
        name, power_w = draw.choice(list(PROGRAMMES)), draw.choice((0, 500, 1_000, 1_000, 5_000, 10**6))
        deeds = [("opt_in", OptIn(programme_id=name, power_w=power_w))] * 4
        deeds.append(("opt_out", ProgrammeId(programme_id=name)))
        if events := self._events(draw.choice(self.buyers).organisation):
            ref = draw.choice(events).ref
            deeds += [("skip", ref), ("promise", SetPromise(event=ref, power_w=power_w))]
            deeds.append(("prove", Prove(event=ref, deliveries=[], relief_wh=0)))
        function, argument = draw.choice(deeds)
        town.tried(who, f"services:{function}", argument)

    def measure(self, organisation: str, day_start_s: int, rows: Mapping[str, Sequence[int]]) -> None:
        """Vouch for a day's readings."""
        vouched = [Vouched(party_id=home, digest=settling.digest_of(row)) for home, row in rows.items()]
        request = CommitReadings(slot_start_s=day_start_s, readings=vouched)
        self.town.submit(self.town.officer(organisation, "meter-agent"), "metering:commit_readings", request)

    def prove(self, organisation: str, day_start_s: int, rows: Mapping[str, Sequence[int]]) -> None:
        """Prove most events of a day that is billed; the others become void."""
        town, utility = self.town, self.town.officer(organisation, "utility")
        metered = {home.partition(".")[2]: row for home, row in rows.items()}
        for event in self._events(organisation):
            if event.period_start_s == day_start_s and town.random.random() < 0.9:
                page = PageOfPromises(event=event.ref)
                promises = town.evaluate(utility, "services:list_promises", page, Page[Promise]).items
                proof = make_proof(event, promises, dict.fromkeys(metered, BASELINE), metered, ZONE)
                town.submit(utility, "services:prove", proof)
        self._fix(organisation)
