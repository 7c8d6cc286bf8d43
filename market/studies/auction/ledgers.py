"""The ledger that a simulation trades on: the contract in memory, or a solo ledger."""

from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from pathlib import Path
from typing import NamedTuple, Protocol, TypeVar

from chaincode.accounts.contract import accounts
from chaincode.accounts.records import Account, Amount, Party
from chaincode.api import Caller, Int64Array, keys
from chaincode.api.execution import Status
from chaincode.api.records import Record, decode, encode, organisation_of
from chaincode.auction.contract import auction
from chaincode.auction.keys import exposure
from chaincode.auction.messages import ExposureRef, Interval, OpenMarket, SetTariff, Suggestion
from chaincode.auction.records import Exposure
from chaincode.metering.contract import metering
from chaincode.registry.contract import registry
from chaincode.registry.records import Home
from chaincode.testing import Call as ContractCall
from chaincode.testing import MemoryLedger, caller
from identity.certificates import Authority
from identity.credentials import ClientIdentity
from market.studies.auction.community import START_S, Setup
from market.studies.auction.inputs import HOUR_S, HOURS, GridPrices
from network.solo.sequencer import NS, SteppedEngine
from network.solo.start import create_ledger
from network.transactions import SignedTransaction, sign
from wattloom import DAY_S

R = TypeVar("R", bound=Record)

ORGANISATION, MARKET = "study", "street"
UTILITY, REGISTRAR, BANK, AUDITOR = "grid", "office", "bank", "audit"
OFFICERS = {UTILITY: "utility", REGISTRAR: "registrar", BANK: "settlement-agent", AUDITOR: "auditor"}
"""Names and roles; homes are `user(number)`."""

GATE_S = 60
"""How long before delivery a book is cleared."""

LIMIT_WH = 20_000
"""A home's limit for buying, and for selling, in an hour; more than any user of the study trades."""

MONEY_NANO = 10**13
"""Each party's starting balance: far more than a month costs."""


class LedgerCall(NamedTuple):
    """A transaction: its caller, function and argument."""

    who: str
    function: str
    argument: Record


class CallRefused(Exception):
    """The contract refused a call. That is a bug: the study and the contract disagree."""

    def __init__(self, call: LedgerCall, reason: str) -> None:
        super().__init__(f"{call.function} of {call.who} was refused: {reason}")
        self.call = call
        self.reason = reason


class TimerFailed(Exception):
    """A timer of the contract failed: a bug."""


class StudyLedger(Protocol):
    """The interface of a ledger whose clock the study controls."""

    def block(self, calls: Sequence[LedgerCall], *, time_s: int) -> list[bytes]:
        """Run due timers, then the calls in order, in as many blocks as it takes. May raise `CallRefused`."""
        ...

    def ask(self, who: str, function: str, argument: Record, result: type[R]) -> R:
        """Evaluate a query on the committed state, as the member `who`."""
        ...

    def exposures(self, slot_start_s: int, homes: Sequence[str]) -> list[Exposure]:
        """Return what each of the homes has promised and traded in a slot."""
        ...

    def tidy(self) -> None:
        """Delete settled records, if this kind of ledger allows it."""
        ...


def user(number: int) -> str:
    """Return the name of a home."""
    return f"u{number:04d}"


def number_of(party_id: str) -> int:
    """Return the number of a home."""
    return int(party_id.rpartition(".u")[2])


def party(name: str) -> str:
    """Return a party id."""
    return f"{ORGANISATION}.{name}"


def open_market(ledger: StudyLedger, setup: Setup, prices: GridPrices) -> None:
    """Open accounts, register and fund all homes, and open the market with the tariffs of all days."""
    time_s = START_S - DAY_S
    homes = [user(number) for number in range(setup.users)]
    accounts = [
        LedgerCall(REGISTRAR, "accounts:open", Party(party_id=party(name))) for name in (UTILITY, *homes)
    ]
    limits = [
        LedgerCall(REGISTRAR, "registry:register_home", Home(party_id=party(name), limit_wh=LIMIT_WH))
        for name in homes
    ]
    money = [
        LedgerCall(BANK, "accounts:mint", Amount(party_id=party(name), amount_nano=MONEY_NANO))
        for name in homes
    ]
    ledger.block([*accounts, *limits, *money], time_s=time_s)
    market = OpenMarket(market_id=MARKET, gate_closure_s=GATE_S, pricing=setup.pricing)
    days = range((START_S - DAY_S) // DAY_S, setup.end_s // DAY_S + 2)
    tariffs = [LedgerCall(UTILITY, "auction:set_tariff", _tariff(day * DAY_S, prices)) for day in days]
    ledger.block([LedgerCall(UTILITY, "auction:open_market", market), *tariffs], time_s=time_s)


def suggestion(ledger: StudyLedger, *, start_s: int, duration_s: int = HOUR_S) -> Suggestion:
    """Return the contract's suggested price for an interval, with the grid's two prices."""
    interval = Interval(market_id=MARKET, start_s=start_s, duration_s=duration_s)
    return ledger.ask(AUDITOR, "auction:suggest_price", interval, Suggestion)


def balance_nano(ledger: StudyLedger, name: str) -> int:
    """Return all money of a party, locked or free."""
    account = ledger.ask(AUDITOR, "accounts:statement", Party(party_id=party(name)), Account)
    return account.total_nano


def _tariff(day_start_s: int, prices: GridPrices) -> SetTariff:
    grid = [prices.at(day_start_s + hour * HOUR_S) for hour in range(HOURS)]
    return SetTariff(
        market_id=MARKET,
        day_start_s=day_start_s,
        grid_nano_per_wh=Int64Array(grid),
        feed_in_nano_per_wh=Int64Array([prices.feed_in]),
    )


BLOCK_CALLS = 1_000
SETTLED = ("order", "exposure", "request", "offer", "slot")
"""Kinds of records that may be deleted once their slot is settled."""


class InMemoryLedger:
    """Runs the contract in memory, without signatures or storage. `block_calls` changes no result."""

    def __init__(self, *, block_calls: int = BLOCK_CALLS) -> None:
        contracts = [accounts, registry, metering, auction]
        self._ledger = MemoryLedger(contracts, time_s=START_S - DAY_S)
        self._ledger.let_issue(organisation_of(party(BANK)))
        self._block_calls = block_calls
        self._callers = {name: caller(party(name), role) for name, role in OFFICERS.items()}

    def block(self, calls: Sequence[LedgerCall], *, time_s: int) -> list[bytes]:
        """Run due timers and the calls. May raise `CallRefused`."""
        results: list[bytes] = []
        for first in range(0, len(calls) or 1, self._block_calls):
            results += self._block(calls[first : first + self._block_calls], time_s)
        return results

    def ask(self, who: str, function: str, argument: Record, result: type[R]) -> R:
        """Evaluate a query."""
        return self._ledger.evaluate(self._caller(who), function, argument, result)

    def exposures(self, slot_start_s: int, homes: Sequence[str]) -> list[Exposure]:
        """Read the homes' records as the contract keeps them: a query for each takes ten times as long."""
        values = self._ledger.committed.values["auction"]
        parties = [party(home) for home in homes]
        found = [values.get(exposure(MARKET, slot_start_s, party_id)) for party_id in parties]
        return [
            Exposure(party_id=party_id) if value is None else decode(value, Exposure)
            for party_id, value in zip(parties, found, strict=True)
        ]

    def tidy(self) -> None:
        """Forget all slots that are over, so that neither memory nor time grow with the days."""
        committed = self._ledger.committed
        over_s = keys.number(self._ledger.time_s - HOUR_S)
        for kind in SETTLED:
            start, _ = keys.prefix_range(kind, MARKET)
            doomed = [key for key, _ in committed.scan("auction", start, keys.join(kind, MARKET, over_s))]
            committed.apply({"auction": dict.fromkeys(doomed)})

    def _block(self, calls: Sequence[LedgerCall], time_s: int) -> list[bytes]:
        wanted = [ContractCall(self._caller(call.who), call.function, call.argument) for call in calls]
        outcomes = self._ledger.run_block(wanted, time_s=time_s)
        for call, outcome in zip(calls, outcomes, strict=True):
            if outcome.status is not Status.OK:
                raise CallRefused(call, outcome.log)
        for timer in self._ledger.timer_outcomes:
            if timer.status is not Status.OK:
                raise TimerFailed(timer.log)
        self._ledger.events.clear()
        self._ledger.timer_outcomes.clear()
        return [outcome.data for outcome in outcomes]

    def _caller(self, name: str) -> Caller:
        if name not in self._callers:
            self._callers[name] = caller(party(name), "home")
        return self._callers[name]


CHAIN_ID = "auction-study"
BEGINS_S = START_S - DAY_S
VALID_S = 300


class SteppedLedger:
    """Runs the contract on a real solo ledger; members get their keys when they first call."""

    def __init__(self, engine: SteppedEngine, authority: Authority) -> None:
        self._engine = engine
        self._authority = authority
        self._identities: dict[str, ClientIdentity] = {}
        self._known: set[str] = set()
        self._now_s = BEGINS_S

    def block(self, calls: Sequence[LedgerCall], *, time_s: int) -> list[bytes]:
        """Run due timers and the calls. May raise `CallRefused`."""
        self._now_s = time_s
        records = self._engine.make_blocks([self._signed(*call) for call in calls], time_s=time_s)
        self._known.update(call.who for call in calls)
        results = [result for record in records for result in record.results]
        if len(results) < len(calls):
            raise CallRefused(calls[len(results)], "no block took it")
        for call, result in zip(calls, results, strict=True):
            if result.status != Status.OK:
                raise CallRefused(call, result.data.decode())
        return [result.data for result in results]

    def ask(self, who: str, function: str, argument: Record, result: type[R]) -> R:
        """Evaluate a signed query."""
        signed = self._signed(who, function, argument)
        return decode(self._engine.admit_query(signed.raw).run()[0], result)

    def exposures(self, slot_start_s: int, homes: Sequence[str]) -> list[Exposure]:
        """Ask for what each of the homes has promised and traded in a slot."""
        return [
            self.ask(
                AUDITOR,
                "auction:read_exposure",
                ExposureRef(market_id=MARKET, slot_start_s=slot_start_s, party_id=party(home)),
                Exposure,
            )
            for home in homes
        ]

    def tidy(self) -> None:
        """Do nothing: a real ledger keeps its records."""

    def _signed(self, who: str, function: str, argument: Record) -> SignedTransaction:
        return sign(
            self._identity(who),
            chain_id=CHAIN_ID,
            function=function,
            arguments=encode(argument),
            valid_until_s=self._now_s + VALID_S,
            introduce=who not in self._known,
        )

    def _identity(self, who: str) -> ClientIdentity:
        if who not in self._identities:
            self._identities[who] = self._authority.issue_client(
                who, role=OFFICERS.get(who, "home"), not_before_s=BEGINS_S
            )
        return self._identities[who]


@contextmanager
def open_solo_ledger(path: Path) -> Iterator[SteppedLedger]:
    """Create and open a solo ledger in a new folder. Its clock starts on the day before the study.

    Raises
    ------
    LedgerFolderError : the folder is not empty
    """
    authority = Authority.create(f"{ORGANISATION} CA", organisation=ORGANISATION, not_before_s=BEGINS_S)
    folder = create_ledger(path, chain_id=CHAIN_ID, organisations=[authority], now_ns=BEGINS_S * NS)
    engine = SteppedEngine(folder)
    try:
        yield SteppedLedger(engine, authority)
    finally:
        engine.stop()
