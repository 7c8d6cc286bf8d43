"""Homes, a utility and a grid operator that live through whole days of 24 slots, spoken to in short."""

from collections.abc import Mapping, Sequence
from datetime import UTC, datetime
from zoneinfo import ZoneInfo

from msgspec.structs import asdict, replace

from chaincode.accounts.records import Amount, Party
from chaincode.api import Caller, Page
from chaincode.installed import CONTRACTS, RULES
from chaincode.metering.records import CommitReadings, Vouched
from chaincode.services.delivery import calls_of
from chaincode.services.messages import (
    Announce,
    CallReserve,
    FixBaselines,
    HomeEvent,
    OpenProgramme,
    OptIn,
    PageOfEvents,
    PageOfPromises,
    ProgrammeRef,
    Prove,
    SetPromise,
)
from chaincode.services.records import GridEvent, ProgrammeRules, Promise, Service, Terms
from chaincode.testing import caller
from market.grid.baselines import digest_of, make_baseline
from market.grid.delivery_proofs import make_proof
from tests.chaincode import settling
from tests.chaincode.metering.world import AGENT, DAY_S, DELIVERY_S, HOUR_S, UTILITY, World
from tests.chaincode.transactive.community import BANK

GRID = caller("north.grid", "grid-operator")
FUNDS_NANO = 10**12
ZONE = ZoneInfo("UTC")

PRICE, READY, PENALTY = 500_000, 20_000, 400_000
"""Nano per Wh: 0.50 for a kWh, 0.02 for a kW and hour, 0.40 for a missing kWh."""

EVENING = Terms(service=Service.DEMAND_RESPONSE, price_nano_per_wh=PRICE, penalty_nano_per_wh=PENALTY)
RESERVE = replace(EVENING, service=Service.RESERVE, ready_nano_per_wh=READY)

FLAT = [1_000] * 24
"""What a home's meter shows on a day of which a test says nothing else."""


def day_with(hours: Mapping[int, int], usual: Sequence[int] = FLAT) -> list[int]:
    return [hours.get(hour, wh) for hour, wh in enumerate(usual)]


class Home(Caller, frozen=True):
    """A caller by which readings can be keyed."""

    def __hash__(self) -> int:
        return hash(self.party_id)


class Feeder(World):
    """`today_s` is the day that begins next; `live` bills it, and fixes baselines as a utility does."""

    def __init__(self, homes: int = 2, **options: int) -> None:
        super().__init__(homes, **options)
        self.follow(self.rules_version)
        self.homes = [Home(**asdict(each)) for each in self.homes]
        self.submit(GRID, "accounts:open", Party(party_id=GRID.party_id))
        self.submit(BANK, "accounts:mint", Amount(party_id=GRID.party_id, amount_nano=FUNDS_NANO))
        self.today_s = DELIVERY_S
        self.measured: dict[int, dict[str, Sequence[int]]] = {}
        self.baselines, self.newest = {}, {}
        for start_s in (self.today_s, self.today_s + DAY_S):
            self._open(start_s)
        self.advance_to(self.today_s)
        self.fix()

    def follow(self, rules_version: int) -> None:
        self.rules_version = rules_version
        self.contracts.update(RULES[rules_version])
        self._installed.update(CONTRACTS)

    def _open(self, start_s: int) -> None:
        self.open_period(slot_start_s=start_s, slots=24, correct_s=30 * DAY_S)

    def programme(self, name: str = "evening", terms: Terms = EVENING, **changes: object) -> None:
        request = OpenProgramme(programme_id=name, terms=replace(terms, **changes))
        self.submit(GRID, "services:open_programme", request)

    def opt_in(self, home: Caller, power_w: int, name: str = "evening") -> None:
        self.submit(home, "services:opt_in", OptIn(programme_id=name, power_w=power_w))

    def invite(self, name: str = "evening", hour: int = 18, hours: int = 2, **changes: int) -> GridEvent:
        request = Announce(programme_id=name, start_s=self.at(hour), duration_s=hours * HOUR_S)
        return self.call(GRID, "services:announce", replace(request, **changes), GridEvent)

    def announce(self, name: str = "evening", hour: int = 18, hours: int = 2, **changes: int) -> GridEvent:
        """Announce an event, for which each home promises all that it may."""
        event, homes = self.invite(name, hour, hours, **changes), {each.party_id: each for each in self.homes}
        for each in self.promises(event):
            request = SetPromise(event=event.ref, power_w=each.most_w)
            self.submit(homes[each.party_id], "services:promise", request)
        return self.event(event)

    def promises(self, event: GridEvent) -> list[Promise]:
        page = PageOfPromises(event=event.ref)
        return self.evaluate(UTILITY, "services:list_promises", page, Page[Promise]).items

    def call_reserve(self, event: GridEvent, **fields: int) -> GridEvent:
        return self.call(GRID, "services:call", CallReserve(event=event.ref, **fields), GridEvent)

    def at(self, hour: float) -> int:
        return self.today_s + int(hour * HOUR_S)

    def live(self, rows: Mapping[Caller, Sequence[int]] | None = None, *, unmeasured: Sequence[Caller] = ()):
        """Let the day pass; all homes are billed, the `unmeasured` by an estimate."""
        start_s, self.today_s = self.today_s, self.today_s + DAY_S
        self._open(self.today_s + DAY_S)
        self.advance_to(self.today_s)
        given = {home.party_id: row for home, row in (rows or {}).items()}
        shown = {home.party_id: given.get(home.party_id, FLAT) for home in self.homes}
        left_out = {home.party_id for home in unmeasured}
        self.measure(start_s, {home: row for home, row in shown.items() if home not in left_out})
        self.settle(shown, slot_start_s=start_s)
        self.fix()

    def measure(self, start_s: int, rows: Mapping[str, Sequence[int]]) -> None:
        self.measured.setdefault(start_s, {}).update({home.split(".")[1]: row for home, row in rows.items()})
        vouched = [Vouched(party_id=home, digest=settling.digest_of(row)) for home, row in rows.items()]
        for first in range(0, len(vouched), 200):
            request = CommitReadings(slot_start_s=start_s, readings=vouched[first : first + 200])
            self.submit(AGENT, "metering:commit_readings", request)

    def usual_days(self, days: int = 3, rows: Mapping[Caller, Sequence[int]] | None = None) -> None:
        for _ in range(days):
            self.live(rows)

    def fix(self) -> None:
        page = PageOfEvents(organisation="north")
        events = self.evaluate(UTILITY, "services:list_events", page, Page[GridEvent]).items
        called = {at for each in events for c in calls_of(each) for at in range(c.start_s, c.end_s, HOUR_S)}
        made, before = {}, self.newest
        for home in (each.party_id.split(".")[1] for each in self.homes):
            days = {
                datetime.fromtimestamp(start_s, UTC).date(): rows[home]
                for start_s, rows in self.measured.items()
                if home in rows
            }
            if baseline := make_baseline(
                days, called=called, zone=ZONE, slot_s=HOUR_S, salt=settling.SALT, before=before.get(home)
            ):
                made[home] = baseline
        self.baselines[digest_of(made)] = self.newest = made
        self.submit(UTILITY, "services:fix_baselines", FixBaselines(digest=digest_of(made)))

    def event(self, event: GridEvent) -> GridEvent:
        return self.evaluate(GRID, "services:read_event", event.ref, GridEvent)

    def proof(self, event: GridEvent) -> Prove:
        baselines, metered = (
            self.baselines[event.baselines.digest],
            self.measured.get(event.period_start_s, {}),
        )
        rules, ref = ProgrammeRules(), ProgrammeRef(organisation="north", programme_id=event.programme_id)
        if self.rules_version >= 3:
            rules = self.evaluate(UTILITY, "services:read_rules", ref, ProgrammeRules)
        return make_proof(
            self.event(event),
            self.promises(event),
            baselines,
            metered,
            ZONE,
            rules_version=rules.rules_version,
        )

    def prove(self, event: GridEvent) -> list[int]:
        """Prove an event, and return what each home's account has gained by that."""
        self.advance_to(self.time_s + HOUR_S)  # bills are paid
        before = [self.free(home) for home in self.homes]
        self.submit(UTILITY, "services:prove", self.proof(event))
        return [self.free(home) - nano for home, nano in zip(self.homes, before, strict=True)]

    def promise_of(self, home: Caller, event: GridEvent) -> Promise:
        return self.evaluate(
            home, "services:read_promise", HomeEvent(party_id=home.party_id, event=event.ref), Promise
        )


def ready(homes: int = 2, terms: Terms = EVENING, power_w: int = 2_000, **changes: object) -> Feeder:
    """Return a feeder whose homes have baselines of 1 kW, and are all in the programme `evening`."""
    feeder = Feeder(homes)
    feeder.usual_days()
    feeder.programme(terms=terms, **changes)
    for home in feeder.homes:
        feeder.opt_in(home, power_w)
    return feeder


CENT = 10**7
KEPT = day_with({18: -1_000, 19: -1_000})
"""2 kW below a baseline of 1 kW, for two hours."""
