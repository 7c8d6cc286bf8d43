"""Statements: a home's off-ledger readings, with which its bill on the ledger can be checked.

The ledger has the hash of a home's readings, the community's sums and the home's amount. With its statement a
home recomputes its amount; with all statements an auditor recomputes the sums too. The statement alone proves
a wrong bill to anybody: the hash binds the utility to the readings in it.
"""

import asyncio
from collections.abc import Sequence
from dataclasses import dataclass
from typing import Annotated, Final

from msgspec import UNSET, Meta, UnsetType
from msgspec.structs import replace

from chaincode.api import Int64Array, NotFound, Record
from chaincode.api.errors import UnknownFunction
from chaincode.api.records import PartyId, TimeS, organisation_of, split_party
from chaincode.metering.billing import Billing, HomeEnergy, counted_as_missed, leave_out
from chaincode.metering.joint_records import JointMatch
from chaincode.metering.joint_sharing import joint_sums, rest_wh
from chaincode.metering.records import (
    Commitments,
    GainCap,
    HomeBill,
    HomePeriod,
    Missed,
    Period,
    PeriodRef,
    Sums,
    SumsRef,
    Trades,
)
from identity.existence.receipts import reading_digest
from market.billing.bills.array_bills import sum_up_homes
from market.endpoint import LedgerClient
from network.client import Refused, whole
from wattloom.messages import Message

Salt = Annotated[str, Meta(pattern=r"\A([0-9a-f]{2}){16,32}\Z", description="16 to 32 bytes, hexadecimal")]

LACKS_MATCH: Final = Message(
    "the bills lack the energy shared with other utilities' homes; settle the period again"
)


class Statement(Record, frozen=True, kw_only=True):
    """A home's energy in each slot of a period; only the home and auditors may see it.

    Fields
    ------
    salt : of the hashes on the ledger, hexadecimal
    metered_wh : import less export
    private_wh : net energy bought from neighbours in private; empty for none
    private_nano : what purses have paid for that; left out for none, and where it is unknown
    official_nano_kwh : what the grid operator says that the home got from neighbours, if that settles
    estimated : set if some of `metered_wh` is an estimate
    gain_cap : the period's, if it changes this bill
    two_way_wh : the smaller of import and export, if the tariff bills both registers and there is any. The
        invoice bills it; the ledger has only its hash
    netted_wh : the total of such energy if the tariff nets it. It changes no amount, and no hash covers it
    final_sums : the version of the sums by which the invoice is computed, if the bill names an older one
    outside : set if the home stays outside the market. The ledger then bills none of its energy, and the
        invoice bills all of it
    refund_nano : what the utility refunds of private purchases, on a day that a move has taken from the home
    """

    party_id: PartyId
    slot_start_s: TimeS
    salt: Salt
    metered_wh: Int64Array
    private_wh: Int64Array = Int64Array(())
    private_nano: Int64Array | UnsetType = UNSET
    official_nano_kwh: Int64Array | None = None
    estimated: bool | UnsetType = UNSET
    gain_cap: GainCap | UnsetType = UNSET
    two_way_wh: Int64Array | UnsetType = UNSET
    netted_wh: int | UnsetType = UNSET
    final_sums: int | UnsetType = UNSET
    outside: bool | UnsetType = UNSET
    refund_nano: Int64Array | UnsetType = UNSET

    def with_two_way(self, two_way_wh: Sequence[int], *, is_billed: bool) -> "Statement":
        """Add the energy that both registers counted in each slot, as billed or as netted."""
        if not any(two_way_wh):
            return self
        if is_billed:
            return replace(self, two_way_wh=Int64Array(two_way_wh))
        return replace(self, netted_wh=sum(two_way_wh))

    def portable(self) -> "Statement":
        """Return the statement for its home: without the fields that no hash covers."""
        return replace(self, netted_wh=UNSET, final_sums=UNSET)

    @property
    def wh_in_market(self) -> Sequence[int]:
        """The energy that the ledger's sums and bill count: `metered_wh`, or zeros for a home outside."""
        return [0] * len(self.metered_wh) if self.outside else self.metered_wh.values

    @property
    def billed_two_way_wh(self) -> Sequence[int]:
        """`two_way_wh`, with a zero for each slot if it is unset."""
        return self.two_way_wh.values if self.two_way_wh else [0] * len(self.metered_wh)

    @property
    def period(self) -> PeriodRef:
        """The statement's period."""
        return PeriodRef(organisation=organisation_of(self.party_id), slot_start_s=self.slot_start_s)

    @property
    def home_period(self) -> HomePeriod:
        """The statement's home and period."""
        return HomePeriod(party_id=self.party_id, slot_start_s=self.slot_start_s)

    @property
    def home(self) -> str:
        """The home's name in readings."""
        return split_party(self.party_id)[1]

    @property
    def digest(self) -> str:
        """The hash of the readings."""
        return reading_digest(self.metered_wh, self.salt)

    @property
    def official_digest(self) -> str | None:
        """The hash of the grid operator's shares."""
        shares = self.official_nano_kwh
        return None if shares is None else reading_digest(shares, self.salt)

    @property
    def private_digest(self) -> str:
        """The hash of readings, private trades, gain cap and two-way energy; it hides which of them exist."""
        private_wh = self.private_wh.values or [0] * len(self.metered_wh)
        numbers = [*self.metered_wh, *private_wh, *(self.private_nano or ())]
        if self.gain_cap:  # after a whole row of prices, so that it cannot pass for one
            zeros = [] if self.private_nano else [0] * len(self.metered_wh)
            numbers += [*zeros, self.gain_cap.margin_nano_per_wh]
        digest = reading_digest(numbers, self.salt)
        # Hashed in a second step, so that the row cannot pass for one of prices.
        digest = reading_digest(self.two_way_wh, digest) if self.two_way_wh else digest
        digest = reading_digest([-2, *self.refund_nano], digest) if self.refund_nano else digest
        return reading_digest([-1], digest) if self.outside else digest  # no register has negative energy

    def sums_to_invoice(self, bill: HomeBill) -> int:
        """Return the version of the sums that counts for the invoice; see `older_sums`."""
        return max(bill.sums, self.final_sums or 0)

    def fits(self, period: Period) -> bool:
        """Tell whether it has one number for each slot of its period."""
        rows = [self.metered_wh]
        rows += [
            row for row in (self.private_wh, self.private_nano, self.two_way_wh, self.refund_nano) if row
        ]
        if self.official_nano_kwh is not None:
            rows.append(self.official_nano_kwh)
        return {len(row) for row in rows} == {period.slots}

    def energy(self, trades: Trades) -> HomeEnergy:
        """Return the statement's energy with the home's firm trades: the input of its bill."""
        return HomeEnergy.of(self.party_id, self.wh_in_market, trades)._replace(
            private_wh=self.private_wh.values,
            private_nano=self.private_nano.values if self.private_nano else (),
            official_nano_kwh=None if self.official_nano_kwh is None else self.official_nano_kwh.values,
            gain_cap=self.gain_cap or None,
            refund_nano=self.refund_nano.values if self.refund_nano else (),
        )


async def read_energy(client: LedgerClient, statement: Statement) -> HomeEnergy:
    """Return a home's energy with the firm trades that the ledger has of it."""
    trades = await client.evaluate("metering:read_trades", statement.home_period, whole(Trades))
    return statement.energy(trades)


async def find_sums(client: LedgerClient, ref: PeriodRef, version: int) -> Sums | None:
    """Return a version of a period's sums; None if the ledger has no such version."""
    asked = SumsRef(organisation=ref.organisation, slot_start_s=ref.slot_start_s, version=version)
    try:
        return await client.evaluate("metering:read_sums", asked, whole(Sums))
    except Refused as refusal:
        if refusal.code != NotFound.code:
            raise
    return None


async def read_gain_cap(client: LedgerClient, ref: PeriodRef) -> GainCap | None:
    """Return a period's cap on gains; None if it has none, as under rules 1 and 2."""
    try:
        return await client.evaluate("metering:read_gain_cap", ref, whole(GainCap))
    except Refused as refusal:
        if refusal.code not in (NotFound.code, UnknownFunction.code):
            raise
    return None


async def read_match(client: LedgerClient, ref: PeriodRef) -> JointMatch | None:
    """Return what a joint community has made of a period's rest; None if the utility has offered none."""
    try:
        return await client.evaluate("metering:read_match", ref, whole(JointMatch))
    except Refused as refusal:
        if refusal.code not in (NotFound.code, UnknownFunction.code):
            raise
    return None


@dataclass(frozen=True, slots=True)
class BillCheck:
    """The result of comparing a home's bill with its statement.

    Attributes
    ----------
    bill : as the ledger has it; None if the home is not billed
    costs_nano : what the home pays in each slot, recomputed
    faults : each about something that does not hold; empty if all is right
    """

    party_id: str
    bill: HomeBill | None
    costs_nano: Sequence[int]
    faults: list[Message]

    @property
    def wrong(self) -> list[str]:
        """The `faults` in English."""
        return list(map(str, self.faults))


async def check_bill(client: LedgerClient, statement: Statement) -> BillCheck:
    """Recompute a home's bill from its statement and the ledger's public records.

    Raises
    ------
    Refused : there is no such period, or the caller may not see the bill
    """
    try:
        bill = await client.evaluate("metering:read_bill", statement.home_period, whole(HomeBill))
    except Refused as refusal:
        if refusal.code != "NOT_FOUND":
            raise
        return BillCheck(
            statement.party_id, None, (), [Message("the ledger has no bill of this home and period")]
        )
    period = await client.evaluate("metering:read_period", statement.period, whole(Period))
    version = SumsRef(organisation=period.organisation, slot_start_s=period.slot_start_s, version=bill.sums)
    sums = await client.evaluate("metering:read_sums", version, whole(Sums))
    vouched = await client.evaluate("metering:read_commitments", statement.home_period, whole(Commitments))
    trades = await client.evaluate("metering:read_trades", statement.home_period, whole(Trades))
    cap = await read_gain_cap(client, statement.period)
    return compare(statement, bill, period, sums, trades, signed=vouched.signed, cap=cap)


def compare(
    statement: Statement,
    bill: HomeBill,
    period: Period,
    sums: Sums,
    trades: Trades,
    *,
    signed: str | None,
    cap: GainCap | None = None,
) -> BillCheck:
    """Recompute a bill from its statement and the ledger's records; `signed` is the meter's own hash.

    The period's `cap` counts, whichever the statement names.
    """
    if not statement.fits(period):
        sentence = Message(
            "the statement has not one number for each of the period's %(count)s slots", count=period.slots
        )
        return BillCheck(statement.party_id, bill, (), [sentence])
    home = statement.energy(trades)
    if leave_out(sums, home, period):
        sentence = Message("the community's sums leave out what this home had to spare")
        return BillCheck(statement.party_id, bill, (), [sentence])
    billing = Billing(period, sums)
    costs = billing.costs_nano(home._replace(gain_cap=cap))
    wrong = [
        Message("in slot %(slot)s the home gains less than its floor", slot=slot)
        for slot in billing.slots_below_floor(home)
    ]
    if (bill.digest, bill.official_digest) != (statement.digest, statement.official_digest):
        wrong.append(Message("the bill is for other readings than the statement's"))
    elif bill.private_digest != statement.private_digest and statement.two_way_wh:
        wrong.append(Message("the bill is for other registers or private trades than the statement's"))
    elif bill.private_digest != statement.private_digest:
        wrong.append(Message("the bill is for other private trades than the statement's"))
    if min(statement.billed_two_way_wh) < 0:
        wrong.append(Message("the statement has a register with negative energy"))
    if signed is not None and signed != bill.digest:
        wrong.append(Message("the home's meter has signed another reading than the one that is billed"))
    if bill.amount_nano != sum(costs):
        wrong.append(
            Message(
                "the bill is %(billed)s nano, the readings make %(computed)s",
                billed=bill.amount_nano,
                computed=sum(costs),
            )
        )
    return BillCheck(statement.party_id, bill, costs, wrong)


async def compute_sums(client: LedgerClient, period: Period, homes: Sequence[HomeEnergy]) -> Sums:
    """Compute the community's sums, with other organisations' missed trades and their shared energy."""
    sums = await asyncio.to_thread(sum_up_homes, period, homes)
    ref = PeriodRef(organisation=period.organisation, slot_start_s=period.slot_start_s)
    if sums.across:
        others = await client.evaluate("metering:read_missed", ref, whole(Missed))
        sums = await asyncio.to_thread(sum_up_homes, period, homes, others)
    match = await read_match(client, ref)
    return sums if match is None else replace(sums, joint=joint_sums(match.flows, period.organisation, sums))


async def audit(client: LedgerClient, statements: Sequence[Statement]) -> list[BillCheck]:
    """Check every bill of a period, and the sums behind them, with the statements of all its homes.

    Sums are checked if all statements fit the period. What is wrong with them stands in the check of every
    home that was billed by them. The rest that a utility offers to a joint community follows from its sums,
    so an invented or hidden rest is found too.
    """
    checks = [await check_bill(client, each) for each in statements]
    period = await client.evaluate("metering:read_period", statements[0].period, whole(Period))
    if not all(each.fits(period) for each in statements):
        return checks  # no sums follow from these
    energy = [await read_energy(client, each) for each in statements]
    stated_sums: dict[int, Sums] = {}
    pairs = zip(statements, checks, strict=True)
    versions = {each.party_id: each.sums_to_invoice(check.bill) for each, check in pairs if check.bill}
    for version in sorted(set(versions.values())):
        ref = SumsRef(organisation=period.organisation, slot_start_s=period.slot_start_s, version=version)
        stated_sums[version] = await client.evaluate("metering:read_sums", ref, whole(Sums))
    # Another organisation's auditor learns the rule from the sums, which the ledger has checked against it.
    if pools := next((sums.stand_ins for sums in stated_sums.values() if sums.stand_ins), None):
        at_usual_price = bool(pools.usual_margin_nano_per_kwh)
        period = replace(period, stand_ins=True, at_usual_price=at_usual_price or UNSET)
    recomputed = await compute_sums(client, period, energy)
    for version, stated in stated_sums.items():
        if stated != recomputed:
            reason = _why_sums_differ(period, energy, stated, recomputed)
            for check in checks:
                if versions.get(check.party_id) == version:
                    check.faults.append(reason)
    return checks


def _why_sums_differ(period: Period, homes: Sequence[HomeEnergy], stated: Sums, recomputed: Sums) -> Message:
    own = replace(stated, joint=UNSET)
    if own == replace(recomputed, joint=UNSET):
        return LACKS_MATCH
    if stated.across and own == sum_up_homes(period, homes, counted_as_missed(stated)):
        return Message("the sums do not count what other organisations have missed; settle the period again")
    reason = Message("the community's sums do not follow from its readings")
    if (stated.joint or recomputed.joint) and rest_wh(stated) != rest_wh(recomputed):
        wrong_wh = sum(
            abs(one - other) for one, other in zip(rest_wh(stated), rest_wh(recomputed), strict=True)
        )
        return Message(
            "%(reason)s, and the rest that other utilities' homes share is wrong by %(energy_wh)s Wh",
            reason=reason,
            energy_wh=wrong_wh,
        )
    return reason
