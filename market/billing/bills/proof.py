"""The proof of a home's bills: one file that anybody checks offline with the ledger's genesis hash.

It has the home's statements, the tariffs, and the ledger's records with their proof: bills, periods, the
community's sums, the home's own trades and its payments for services. The billing transaction itself stays
out, because it lists other homes' amounts. The bill that it wrote names it. Of a period that the ledger has
dropped, the records come from the utility's copy, and lead to the root that the ledger keeps (`archive`).
"""

import time
from collections.abc import Callable, Container, Iterator, Sequence
from dataclasses import dataclass, field
from datetime import date
from typing import Annotated, Final, Literal, NamedTuple, TypeVar

from msgspec import UNSET, Meta, UnsetType
from msgspec.structs import replace

from chaincode.api import NotFound, Record
from chaincode.api.records import MalformedRecord, decode, encode
from chaincode.api.state import MAX_PAGE
from chaincode.api.versions import GRID_SERVICES_OFFERED, OLD_RECORDS_DROPPED
from chaincode.metering import keys
from chaincode.metering.archive_records import Archive, ArchivePhase
from chaincode.metering.errors import Archived
from chaincode.metering.firm_trades import days_of, in_days
from chaincode.metering.records import (
    Commitment,
    GainCap,
    HomeBill,
    PageOfPeriods,
    Period,
    PeriodRef,
    Quality,
    Sums,
    Traded,
)
from chaincode.services import keys as services_keys
from chaincode.services.messages import HomeEvent, PageOfEvents
from chaincode.services.records import GridEvent, Phase, Promise
from market.billing.bills.archive import COMMUNITY, Copies, ProvenRow, not_copied, prove_leaves
from market.billing.bills.billed import BilledPeriod
from market.billing.bills.services import ServicePayment, moves_money
from market.billing.bills.statement import Statement, compare
from market.billing.home_tariffs import own_tariff
from market.billing.invoicing.home_month import HomeMonth, bill_month
from market.local_time import Ints, local_time
from market.tariffs.charges import NamedTariff
from market.tariffs.errors import TariffError
from market.tariffs.history import followed_by
from market.tariffs.home_choices import TariffChoices, choices_between
from market.tariffs.invoice_lines import rounded_upwards, with_producer_vat
from market.tariffs.sealed import FixedPrices, digest_of, unseal
from market.tariffs.tariff import Tariff
from market.units import NANO
from network.chain import merkle
from network.chain.errors import ChainError, ProofRejected
from network.client import Client, NotAnswered, Refused, list_all, whole
from network.proofs import Lineage, StateProof, verify_state
from wattloom.messages import Message, TranslatedError, figure, message_of, prefixed

R = TypeVar("R", bound=Record)

METERING: Final = "metering"
SERVICES: Final = "services"

MAX_PERIODS: Final = 31

NEWEST_FORMAT: Final = 7

ATTEMPTS, NEXT_BLOCK_S = 10, 0.5

MAX_BYTES: Final = 32 << 20
"""Size limit of a proof file. A month of quarter-hour readings takes about 2 % of it."""

UNSEALED: Final = (
    "the ledger has the tariff's energy prices, but not its hash: VAT, fixed and peak charges are as the "
    "utility states them"
)
OFF_LEDGER: Final = "it has amounts that the ledger has not billed, so its total is as the utility states it"
ADDED_LATER: Final = "the home's tariff was entered afterwards, so its prices are as the utility states them"
RULES_1: Final = "billed under rules 1: the file cannot prove that the home had no further trades"


class ProofInvalid(TranslatedError):
    """A proof file is invalid: it was altered, is incomplete, or belongs to another ledger."""


class ProofTooNew(ProofInvalid):
    """A proof has a record of the ledger, or a tariff, that this release cannot read."""


class ProvenPeriod(Record, frozen=True, kw_only=True):
    """A period's off-ledger data in a proof: the home's statement, and the sealed tariff."""

    statement: Statement
    tariff: str


class Invoiced(Record, frozen=True, kw_only=True, omit_defaults=True):
    """An invoice's number, its days, and its total with VAT.

    Fields
    ------
    self_billed : whether the total has VAT that the home owes on its supplies
    off_ledger : whether it has days that the ledger has not billed, so that no proof can compute it
    """

    number: int
    first: date
    last: date
    total_cents: int
    self_billed: bool = False
    off_ledger: bool = False


class OwnPrices(Record, frozen=True, kw_only=True, omit_defaults=True):
    """What a proof adds in a market whose homes have different prices.

    Fields
    ------
    choices : the home's tariffs on the proof's days; none for the main tariff
    added : those of its named tariffs that were entered after some of the days had been opened
    """

    choices: TariffChoices = ()
    added: Annotated[tuple[NamedTariff, ...], Meta(max_length=100)] = ()


FORMAT: Final = 6
"""The format of a new proof without `OwnPrices`. A proof has the lowest format that holds its content."""


class BillProof(Record, frozen=True, kw_only=True):
    """The content of a proof file; `total_nano` and `invoice` are the amounts shown to the home, if any.

    Each format has only added to the one before, so all of them are read in the same way.
    """

    kind: Literal["bill-proof"] = "bill-proof"
    format: Literal[1, 2, 3, 4, 5, 6, 7] = 1
    total_nano: int | None = None
    invoice: Invoiced | None = None
    periods: Annotated[list[ProvenPeriod], Meta(min_length=1, max_length=MAX_PERIODS)]
    state: StateProof
    archived: list[ProvenRow] | UnsetType = UNSET
    own_prices: OwnPrices | UnsetType = UNSET


class ProvenBill(Record, frozen=True, kw_only=True):
    """A proven bill of the period that begins on `day`; `tx_id` is None under rules version 1.

    `is_joint` is set if the bill includes a joint community's match, for which each day is billed again.
    """

    day: date
    version: int
    quality: Quality
    tx_id: str | None
    is_joint: bool | UnsetType = UNSET


class ProofResult(Record, frozen=True, kw_only=True):
    """The result of checking a valid proof.

    Fields
    ------
    height, signed_s : the block after which the bills stood so, and when validators signed that
    total_nano, rebate_nano : what the energy cost with all trades, without VAT, and the rebate in that
    invoice_cents : the total with VAT, fixed and peak charges: of `invoice`'s days, else of all
    wrong : sentences, each about something that does not hold; figures are None if they prevent them
    unproven : sentences about what the file cannot show
    tariffs : the home's tariffs as its utility states them, if homes have different prices
    outside : the days on which it stayed outside the market, if any
    """

    party_id: str
    chain_id: str
    genesis_hash: str
    height: int
    signed_s: int
    currency: str
    bills: list[ProvenBill]
    total_nano: int | None
    rebate_nano: int | None
    invoice: Invoiced | None
    invoice_cents: int | None
    wrong: list[str]
    unproven: list[str]
    tariffs: TariffChoices | UnsetType = UNSET
    outside: list[date] | UnsetType = UNSET


class Examined(NamedTuple):
    """The result of checking a proof, with each period's verified records and the home's own tariff.

    `faults` are the result's `wrong` as messages.
    """

    result: ProofResult
    billed: list[BilledPeriod]
    tariffs: list[Tariff]
    faults: list[Message]


def make_proof(
    client: Client,
    statements: Sequence[Statement],
    tariff_of: Callable[[Period], str],
    *,
    known: Lineage | None = None,
    copies: Copies | None = None,
) -> BillProof:
    """Build the proof of a home's bills from its ordered statements; `tariff_of` gives each sealed tariff.

    Periods that the ledger has dropped need the utility's `copies`.

    Raises
    ------
    ClientError : the ledger is away, has not billed a period, has dropped it, or gives no proof
    """
    for _ in range(ATTEMPTS):
        wanted = _Wanted(_dropped_periods(client, statements))
        periods = [
            ProvenPeriod(statement=each.portable(), tariff=tariff_of(wanted.add(client, each, copies)))
            for each in statements
        ]
        served = [(SERVICES, key) for key in _served(client, wanted.kept)]
        state = client.prove_state([*wanted.keys, *served], known)
        if wanted.is_in(state):
            archived = wanted.archived
            return BillProof(
                format=FORMAT,
                periods=periods,
                state=state,
                archived=archived or UNSET,
            )
        time.sleep(NEXT_BLOCK_S)  # a new bill can be proven once another block has followed
    raise NotAnswered(Message("the bill is being corrected, or the ledger makes no blocks; try again"))


@dataclass(slots=True)
class _Wanted:
    """The contents needed for a proof: state `keys`, the `versions` of bills, and `archived` rows.

    `kept` are the statements of periods that the ledger has not dropped; `dropped` are the others.
    """

    dropped: Container[PeriodRef]
    keys: list[tuple[str, str]] = field(default_factory=list)
    versions: dict[str, int] = field(default_factory=dict)
    kept: list[Statement] = field(default_factory=list)
    archived: list[ProvenRow] = field(default_factory=list)

    def add(self, client: Client, statement: Statement, copies: Copies | None) -> Period:
        """Add the records that prove a statement's bill, and return its period."""
        try:
            # An archive node would answer, but the state cannot prove it.
            if statement.period in self.dropped:
                gone = Archived(
                    organisation=statement.period.organisation, slot_start_s=statement.slot_start_s
                )
                raise Refused(gone.code, gone.details, str(gone))
            period = client.evaluate("metering:read_period", statement.period, whole(Period))
            bill = client.evaluate("metering:read_bill", statement.home_period, whole(HomeBill))
        except Refused as refusal:
            if refusal.code != Archived.code or copies is None:
                raise
            return self._add_dropped(statement, copies, refusal)
        self.kept.append(statement)
        self.versions[keys.bill(statement.party_id, statement.slot_start_s)] = bill.version
        self.keys += [(METERING, key) for key in _keys_of(period, bill)]
        return period

    def _add_dropped(self, statement: Statement, copies: Copies, refusal: Refused) -> Period:
        organisation, start_s = statement.period.organisation, statement.slot_start_s
        copy = copies.archived(start_s, [COMMUNITY, statement.home])
        leaves = {each.row.key: each for own in copy.leaves.values() for each in own} if copy else {}
        if copy is None or keys.period(organisation, start_s) not in leaves:
            raise not_copied(refusal) from refusal
        if (key := keys.bill(statement.party_id, start_s)) not in leaves:
            raise Refused(NotFound.code, {"key": f"{METERING}:{key}"}, f"the period's archive has no {key}")
        period = decode(leaves[keys.period(organisation, start_s)].row.value.encode(), Period)
        needed = _keys_of(period, decode(leaves[key].row.value.encode(), HomeBill))
        for row in (each.row for each in leaves.values() if each.row.contract == SERVICES):
            if moves_money(own := decode(row.value.encode(), Promise)):
                needed.append(row.key)
                event = own.event
                self.keys.append(
                    (SERVICES, services_keys.event(organisation, event.start_s, event.programme_id))
                )
        self.keys.append((METERING, keys.archive(organisation, start_s)))
        self.archived += prove_leaves(start_s, copy.hashes, [leaves[key] for key in needed if key in leaves])
        return period

    def is_in(self, state: StateProof) -> bool:
        """Tell whether `state` has each bill in the expected version, and each period not yet archived."""
        proven = {each.key: each.value for each in state.values}
        return all(
            key in proven and decode(proven[key].encode(), HomeBill).version == version
            for key, version in self.versions.items()
        ) and all(keys.period(each.period.organisation, each.slot_start_s) in proven for each in self.kept)


def _dropped_periods(client: Client, statements: Sequence[Statement]) -> set[PeriodRef]:
    """Return the organisation's periods that have been archived and removed from the ledger's state."""
    if not statements or client.describe().rules_version < OLD_RECORDS_DROPPED:
        return set()
    asked = PageOfPeriods(organisation=statements[0].period.organisation, limit=MAX_PAGE)
    archives = list_all(client, "metering:list_archives", asked, Archive)
    return {each.period for each in archives if each.phase is ArchivePhase.DROPPED}


def _keys_of(period: Period, bill: HomeBill) -> list[str]:
    """Return the state keys of a bill and of its inputs; some of these keys may not exist."""
    return [
        keys.bill(bill.party_id, bill.slot_start_s),
        keys.period(period.organisation, bill.slot_start_s),
        keys.gain_cap(period.organisation, bill.slot_start_s),
        keys.sums(period.organisation, bill.slot_start_s, bill.sums),
        keys.commitment(bill.party_id, bill.slot_start_s, Quality.SIGNED),
        *(keys.traded(bill.party_id, day) for day in days_of(period.starts())),
    ]


def _served(client: Client, statements: Sequence[Statement]) -> Iterator[str]:
    """Yield the state keys of the grid events, and the home's promises, that paid or charged the home."""
    if not statements or client.describe().rules_version < GRID_SERVICES_OFFERED:
        return
    home = statements[0].party_id
    starts = {each.slot_start_s for each in statements}
    asked = PageOfEvents(organisation=statements[0].period.organisation, from_s=min(starts))
    for event in list_all(client, "services:list_events", asked, whole(GridEvent)):
        if event.period_start_s > max(starts):
            return
        if event.period_start_s in starts and event.phase is Phase.SETTLED:
            try:
                own = client.evaluate(
                    "services:read_promise", HomeEvent(party_id=home, event=event.ref), whole(Promise)
                )
            except Refused as refusal:
                if refusal.code != NotFound.code:
                    raise
                continue
            if moves_money(own):
                yield services_keys.event(event.organisation, event.start_s, event.programme_id)
                yield services_keys.promise(home, event.start_s, event.programme_id)


def check_proof(proof: BillProof, genesis_hash: bytes, say: Callable[[Message], str] = str) -> ProofResult:
    """Recompute the bills of a proof; raise `ProofInvalid` if it proves nothing. `say` words the faults."""
    examined = examine_proof(proof, genesis_hash)
    return replace(examined.result, wrong=list(map(say, examined.faults)))


def examine_proof(proof: BillProof, genesis_hash: bytes) -> Examined:
    """Check a proof as `check_proof` does, and also return the records that it proves."""
    try:
        header = verify_state(proof.state, genesis_hash)  # (1) the validators have signed the records
        state = {each.key: each.value for each in proof.state.values if each.contract in (METERING, SERVICES)}
        found = _Findings(state, proof.own_prices or None)
        found.take_archived(proof)  # or the roots of their archives
        _require_order([each.statement for each in proof.periods])  # (2) one home, and no period twice
        for period in proof.periods:
            found.add(period)  # (3) statement and tariff have the ledger's hashes, and make its amount
        month = None if found.wrong else found.month(date.min, date.max)  # (4) at the tariff's prices
        invoice = proof.invoice
        invoice_cents = None if month is None else found.total_cents(invoice, month)
        pairs = zip(found.tariffs, found.bills, strict=True)
        own = [found.own_tariff(tariff, bill.day, bill.day) or tariff for tariff, bill in pairs]
    except (ChainError, TariffError) as error:
        raise ProofInvalid(message_of(error)) from error
    total_nano = ledger_nano = None
    if month is not None:
        ledger_nano = month.reconciliation.trades_nano + month.reconciliation.bills_nano
        total_nano = ledger_nano + month.reconciliation.own_tariff_nano
    wrong = found.wrong + ([] if month is None else list(month.wrong))
    # (5) and come to what the home was shown, which is the ledger's amount or that by its own tariff
    wrong += _false_claims(
        proof, ledger_nano if proof.total_nano == ledger_nano else total_nano, invoice_cents
    )
    unproven = [f"{_named(days)}: {sentence}" for sentence, days in found.unproven.items()]
    if invoice is not None and invoice.off_ledger:
        unproven.append(f"invoice {invoice.number}: {OFF_LEDGER}")
    if proof.own_prices and proof.own_prices.added:
        unproven.append(ADDED_LATER)
    days = [bill.day for bill in found.bills]
    result = ProofResult(
        party_id=proof.periods[0].statement.party_id,
        chain_id=header.chain_id,
        genesis_hash=genesis_hash.hex(),
        height=header.height - 1,
        signed_s=header.time.seconds,
        currency=found.tariffs[-1].currency,
        bills=found.bills,
        total_nano=total_nano,
        rebate_nano=None if month is None else month.rebate_nano,
        invoice=invoice,
        invoice_cents=invoice_cents,
        wrong=list(map(str, wrong)),
        unproven=unproven,
        tariffs=choices_between(proof.own_prices.choices, days[0], days[-1]) if proof.own_prices else UNSET,
        outside=[day for day, it in zip(days, found.billed, strict=True) if it.statement.outside] or UNSET,
    )
    spot = FixedPrices(found.spot)
    return Examined(result, found.billed, [tariff.with_spot(spot) for tariff in own], wrong)


@dataclass(slots=True)
class _Findings:
    """Checks the periods of a proof and collects the results; `state` has the proven values by key."""

    state: dict[str, str]
    own_prices: OwnPrices | None
    billed: list[BilledPeriod] = field(default_factory=list)
    bills: list[ProvenBill] = field(default_factory=list)
    tariffs: list[Tariff] = field(default_factory=list)
    spot: dict[date, Ints] = field(default_factory=dict)
    wrong: list[Message] = field(default_factory=list)
    unproven: dict[str, list[date]] = field(default_factory=dict)

    def take_archived(self, proof: BillProof) -> None:
        """Accept the rows of dropped periods, if each has a Merkle path to a verified root."""
        organisation = proof.periods[0].statement.period.organisation
        for archived_period in proof.archived or ():
            archive = self._get(keys.archive(organisation, archived_period.slot_start_s), Archive)
            if archive.phase is ArchivePhase.STATED:
                raise ProofInvalid(
                    "the ledger has not checked the archive of %(key)s", key=archived_period.row.key
                )
            try:
                merkle.verify(
                    merkle.Proof.decode(archived_period.path),
                    bytes.fromhex(archive.root),
                    encode(archived_period.row),
                )
            except ProofRejected as error:
                raise ProofInvalid(
                    "the ledger has not archived this value under %(key)s", key=archived_period.row.key
                ) from error
            self.state[archived_period.row.key] = archived_period.row.value

    def add(self, proven: ProvenPeriod) -> None:
        """Check a period's statement and tariff against its proven bill, and record the findings."""
        billed = self._billed(proven.statement)
        statement = proven.statement
        period, bill = billed.period, billed.bill
        if period.tariff_digest and period.tariff_digest != digest_of(proven.tariff):
            raise ProofInvalid("a tariff is not the one whose hash the ledger has")
        if self.billed and period.slot_s != self.billed[0].period.slot_s:
            raise ProofInvalid("its periods have slots of different lengths")
        try:
            tariff, spot = unseal(proven.tariff, period.slot_start_s, period.end_s)
        except TariffError as error:
            raise ProofTooNew(message_of(error)) from error
        day = local_time(period.slot_start_s, tariff.zone).date()
        signed = self._find(keys.commitment(bill.party_id, bill.slot_start_s, Quality.SIGNED), Commitment)
        # No proof shows that a key is absent; the bill's hash of the statement shows that it was capped.
        read_cap = self._get if statement.gain_cap else self._find
        cap = read_cap(keys.gain_cap(period.organisation, period.slot_start_s), GainCap)
        check = compare(
            statement,
            bill,
            period,
            billed.sums,
            billed.trades,
            signed=signed.digest if signed else None,
            cap=cap,
        )
        self.wrong += [prefixed(day, fault) for fault in check.faults]
        if statement.two_way_wh and not tariff.bill_both_registers:
            self.wrong.append(
                prefixed(day, Message("both registers are billed, although the tariff nets them"))
            )
        if statement.outside and self.own_prices is None:
            self.wrong.append(
                prefixed(day, Message("the home is left outside the market, but the proof names no tariff"))
            )
        for sentence, holds in ((UNSEALED, not period.tariff_digest), (RULES_1, not bill.tx_id)):
            if holds:
                self.unproven.setdefault(sentence, []).append(day)
        self.billed.append(billed)
        self.tariffs.append(tariff)
        self.spot |= spot
        self.bills.append(
            ProvenBill(
                day=day,
                version=bill.version,
                quality=bill.quality,
                tx_id=bill.tx_id or None,
                is_joint=True if billed.sums.joint else UNSET,
            )
        )

    def month(self, first: date, last: date) -> HomeMonth:
        """Recompute the figures and invoice of the periods that begin from `first` to `last`."""
        chosen = [at for at, bill in enumerate(self.bills) if first <= bill.day <= last]
        if not chosen:
            raise ProofInvalid("it has no bill for the days of its invoice")
        tariff = self.tariffs[chosen[0]]
        for at in chosen[1:]:
            if self.tariffs[at] != self.tariffs[at - 1]:
                tariff = followed_by(tariff, self.tariffs[at], self.bills[at].day)
        tariff = tariff.with_spot(FixedPrices(self.spot))
        own = self.own_tariff(tariff, self.bills[chosen[0]].day, self.bills[chosen[-1]].day)
        return bill_month(tariff, [self.billed[at] for at in chosen], own)

    def own_tariff(self, tariff: Tariff, first: date, last: date) -> Tariff | None:
        """Return the home's tariff on some days; None if there is only one. May raise `NoPrice`."""
        if self.own_prices is None and not tariff.tariffs:
            return None
        own = self.own_prices or OwnPrices()
        added = [named for named in own.added if tariff.find(named.name) is None]
        whole = replace(tariff, tariffs=(*(tariff.tariffs or ()), *added)).with_sources_of(tariff)
        return own_tariff(whole, own.choices, first, last)

    def total_cents(self, invoice: Invoiced | None, whole: HomeMonth) -> int | None:
        """Return the expected total of an invoice, or of `whole` without one; None if it cannot be proven."""
        if invoice is None:
            return whole.invoice.total_cents
        if invoice.off_ledger:
            return None
        made = self.month(invoice.first, invoice.last).invoice
        today_cents, earlier_cents = (
            (with_producer_vat(each) if invoice.self_billed else each).total_cents
            for each in (made, rounded_upwards(made))
        )
        # A proof does not say which release wrote the invoice. The totals differ only at half a cent.
        return earlier_cents if invoice.total_cents == earlier_cents else today_cents

    def _billed(self, statement: Statement) -> BilledPeriod:
        home, organisation, start_s = (
            statement.party_id,
            statement.period.organisation,
            statement.slot_start_s,
        )
        bill = self._get(keys.bill(home, start_s), HomeBill)
        period = self._get(keys.period(organisation, start_s), Period)
        sums = self._get(keys.sums(organisation, start_s, bill.sums), Sums)
        for day in bill.traded_days or ():  # no proof shows that a key is absent
            self._get(keys.traded(home, day), Traded)
        traded = [self._find(keys.traded(home, day), Traded) or Traded() for day in days_of(period.starts())]
        return BilledPeriod(
            statement, period, sums, in_days(traded, period.starts()), bill, self._served(home, period)
        )

    def _served(self, home: str, period: Period) -> list[ServicePayment]:
        """Return the home's proven payments for the events of a period."""
        found = []
        for key in sorted(key for key in self.state if key.startswith("promise/")):
            own = self._get(key, Promise)
            if own.party_id == home and period.slot_start_s <= own.event.start_s < period.end_s:
                event_key = services_keys.event(
                    period.organisation, own.event.start_s, own.event.programme_id
                )
                found.append(ServicePayment(self._get(event_key, GridEvent), own))
        return found

    def _get(self, key: str, kind: type[R]) -> R:
        if (found := self._find(key, kind)) is None:
            raise ProofInvalid("it lacks the ledger's record %(key)s", key=key)
        return found

    def _find(self, key: str, kind: type[R]) -> R | None:
        try:
            return decode(self.state[key].encode(), kind) if key in self.state else None
        except MalformedRecord as error:
            raise ProofTooNew("%(key)s needs a later release of Wattloom", key=key) from error


def _require_order(statements: Sequence[Statement]) -> None:
    starts = [each.slot_start_s for each in statements]
    if len({each.party_id for each in statements}) > 1 or starts != sorted(set(starts)):
        raise ProofInvalid("its statements are not those of one home, one period after the other")


def _false_claims(proof: BillProof, total_nano: int | None, invoice_cents: int | None) -> Iterator[Message]:
    shown, invoice = proof.total_nano, proof.invoice
    if shown is not None and total_nano not in (None, shown):
        yield Message(
            "the page shows %(shown)s nano (%(amount)s), the bills make %(computed)s",
            shown=shown,
            amount=figure(shown / NANO, ".2f"),
            computed=total_nano,
        )
    if invoice is not None and invoice_cents is not None and invoice_cents != invoice.total_cents:
        yield Message(
            "invoice %(number)s asks for %(asked)s, the bills make %(computed)s; if a bill was corrected "
            "since, the difference is yet to be invoiced",
            number=invoice.number,
            asked=figure(invoice.total_cents / 100, ".2f"),
            computed=figure(invoice_cents / 100, ".2f"),
        )


def _named(days: Sequence[date]) -> str:
    return str(days[0]) if len(days) == 1 else f"{len(days)} bills from {days[0]} to {days[-1]}"
