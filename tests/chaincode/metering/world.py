"""A community with firm trades, a utility, a metering agent, and periods, spoken to in short."""

from collections.abc import Iterable, Mapping, Sequence

from msgspec.structs import replace

from chaincode.accounts.records import Amount, Party
from chaincode.api import Caller, Context, Int64Array
from chaincode.api.records import encode
from chaincode.api.state import Overlay
from chaincode.api.versions import NEWEST_RULES
from chaincode.metering.firm_trades import Trade
from chaincode.metering.records import (
    CommitReadings,
    HomeBill,
    HomePeriod,
    OpenPeriod,
    Part,
    Period,
    Rule,
    Sharing,
    Vouched,
)
from chaincode.registry import keys as registry_keys
from chaincode.registry.records import Installation, Meter
from chaincode.testing import caller
from chaincode.transactive.records import Phase
from identity.credentials import MeterIdentity
from identity.existence.receipts import reading_statement
from tests.chaincode import settling
from tests.chaincode.registry.support import MADE_S, PLANT
from tests.chaincode.settling import digest_of
from tests.chaincode.transactive.community import BANK, REGISTRAR, START_S, Community, terms

UTILITY = caller("north.utility", "utility")
AGENT = caller("north.meters", "meter-agent")
DAY_S = 86_400
DELIVERY_S = START_S // DAY_S * DAY_S + 2 * DAY_S
HOUR_S, WAIT_S, CORRECT_S = 3_600, 600, 7_200
SHORTFALL, SURPLUS = 300_000, 60_000
"""Nano per Wh: $0.30 and $0.06 per kWh."""


class World(Community):
    """Homes `north.h00`, ... that may have traded in the slots of one period."""

    def __init__(
        self,
        homes: int = 2,
        *,
        money_nano: int = 10**15,
        utility_nano: int = 10**15,
        rules_version: int = NEWEST_RULES,
    ) -> None:
        super().__init__(homes, money_nano=money_nano, rules_version=rules_version)
        self.submit(UTILITY, "accounts:open", Party(party_id=UTILITY.party_id))
        if utility_nano:
            self.submit(BANK, "accounts:mint", Amount(party_id=UTILITY.party_id, amount_nano=utility_nano))

    def open_period(self, who: Caller = UTILITY, **changes: object) -> Period:
        usual = OpenPeriod(
            slot_start_s=DELIVERY_S,
            slots=1,
            shortfall_nano_per_wh=Int64Array([SHORTFALL]),
            surplus_nano_per_wh=Int64Array([SURPLUS]),
            wait_s=WAIT_S,
            correct_s=CORRECT_S,
        )
        return self.call(who, "metering:open_period", replace(usual, **changes), Period)

    def trade(self, *trades_wh: Sequence[int]) -> None:
        """Let all homes trade firmly, a row of slots each, from the beginning of the period."""
        agreed = terms(slot_start_s=DELIVERY_S, slots=len(trades_wh[0]), max_iterations=1)
        self.begin(agreed)
        for home, row in zip(self.homes, trades_wh, strict=True):
            self.decide(home, [wh * 10**6 for wh in row])
        self.confirm_all()
        assert self.phase() is Phase.SETTLED

    def deliver(self, period: Period) -> None:
        """Move time to the period's end, when readings are taken and money does not move yet."""
        self.advance_to(period.end_s)

    def end_waiting(self, period: Period) -> None:
        self.advance_to(period.end_s + period.wait_s + 1)

    def next_block(self) -> None:
        """Let a second pass, so that what is due by now is done."""
        self.advance_to(self.time_s + 1)

    def install(self, home: Caller) -> MeterIdentity:
        """Let a new genuine meter of north measure a home from now on."""
        made = PLANT.issue_meter(f"m-{self.height}", manufactured_at_s=MADE_S)
        meter = Meter(
            lfdi=made.lfdi,
            manufacturer="acme",
            serial="m",
            organisation="north",
            registration="0" * 64,
            manufactured_at_s=MADE_S,
            public_key=made.public_key.spki,
        )
        self.committed.apply({"registry": {registry_keys.meter(made.lfdi): encode(meter)}})
        installed = Installation(party_id=home.party_id, lfdi=made.lfdi)
        self.submit(REGISTRAR, "registry:install_meter", installed)
        return made

    def vouch(
        self, home: Caller, net_wh: Iterable[int], *, by: Caller = AGENT, meter: MeterIdentity | None = None
    ) -> str:
        """Put the hash of a reading on the ledger, signed by a meter if there is one; return the hash."""
        digest = digest_of(net_wh)
        signature = None
        if meter is not None:
            signed = reading_statement(
                "test", lfdi=meter.lfdi, slot_start_s=DELIVERY_S, slot_s=HOUR_S, digest=digest
            )
            signature = meter.key.sign(signed)
        vouched = Vouched(party_id=home.party_id, digest=digest, signature=signature)
        self.submit(
            by, "metering:commit_readings", CommitReadings(slot_start_s=DELIVERY_S, readings=[vouched])
        )
        return digest

    def settle(self, rows: Mapping[str, Sequence[int]], *, slot_start_s: int = DELIVERY_S) -> list[HomeBill]:
        """Let the utility bill homes (by party id) for what their meters show."""
        return settling.settle(self, UTILITY, slot_start_s, rows)

    def bill_for(self, home: Caller, net_wh: Sequence[int], *, slot_start_s: int = DELIVERY_S) -> HomeBill:
        """Bill one home alone."""
        [bill] = self.settle({home.party_id: net_wh}, slot_start_s=slot_start_s)
        return bill

    def bill_by(
        self, sums: int, amounts: Mapping[str, tuple[Sequence[int], int]], *, by: Caller = UTILITY
    ) -> None:
        """State amounts as they come, each with the reading that is said to be behind it."""
        settling.bill(self, by, DELIVERY_S, sums, amounts)

    def context(self, who: Caller = UTILITY) -> Context:
        """Return the context of a call of metering, whose changes are not stored."""
        return self._context(who, Overlay(self.committed)).within("metering")

    def trades(self, party_id: str) -> list[Trade]:
        return settling.trades_of(self, UTILITY, party_id, DELIVERY_S)

    def pay(self, home: Caller, *, by: Caller | None = None) -> HomeBill:
        return self.call(by or home, "metering:pay", of(home), HomeBill)

    def owed(self, home: Caller, *, by: Caller | None = None) -> HomeBill:
        return self.evaluate(by or home, "metering:read_bill", of(home), HomeBill)

    def free(self, who: Caller) -> int:
        return self.account(who).free_nano

    def all_money_nano(self) -> int:
        return self.total_nano() + self.account(UTILITY).total_nano


def of(home: Caller) -> HomePeriod:
    return HomePeriod(party_id=home.party_id, slot_start_s=DELIVERY_S)


def key(
    *, inside: int, fee: int = 0, rounds: Iterable[Rule] = (Rule.USE,), parts: Iterable[Part] = ()
) -> Sharing:
    """Return how neighbours share, at one price for all slots."""
    return Sharing(
        inside_nano_per_wh=Int64Array([inside]),
        fee_nano_per_wh=Int64Array([fee]),
        rounds=list(rounds),
        parts=list(parts),
    )
