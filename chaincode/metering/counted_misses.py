"""How far a utility's missed trades count for other utilities, and what it owes them for that (rules 8).

1. An organisation has a firm **position**, which is its recorded net trade, and a private one. The ledger
   does not know the slots of private trades, so these count as far as others state the opposite.
2. Its missed energy counts only within its positions. Firm and private misses are settled apart, so that a
   false private trade cannot touch a firm one.
3. A miss falls first on energy that the other side has missed too. The organisations on that side share the
   rest in proportion to the energy that they have kept.
4. A sellers' utility owes its own price for its missed sales, as in `missed_debts`. It can waive a part
   only as far as the buyers' utilities have stated a miss too.

Each statement is stored, and all of this is computed from the newest ones, so their order does not matter.
"""

from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from typing import NamedTuple

from chaincode.api import Context, Int64Array, Record
from chaincode.api.records import per_slot
from chaincode.metering import firm_trades, keys, missed_debts, net_trades
from chaincode.metering.arithmetic import within
from chaincode.metering.prices import prices_of
from chaincode.metering.records import NOTHING, Period, StateSums

SIDES = (1, -1)


class Statement(NamedTuple):
    """What an organisation states for one slot or quarter hour. Purchases are positive, and sales negative.

    Attributes
    ----------
    private_wh : its net private trade with other organisations
    missed_wh, missed_by_partners_wh : the parts of its net trade that its homes, and their partners, missed
    owed_nano, waived_nano : the price of its missed sales, and the part of it that it does not charge
    """

    private_wh: int = 0
    missed_wh: int = 0
    missed_by_partners_wh: int = 0
    owed_nano: int = 0
    waived_nano: int = 0


class StatedDay(Record, frozen=True, kw_only=True):
    """A period's statements on one day (UTC): a row of quarter hours for each field, empty if it is zero."""

    organisation: str
    rows: list[Int64Array]


class _Position(NamedTuple):
    """An organisation's firm or private net trade in a quarter hour, and the part that counts as missed."""

    energy_wh: int
    missed_wh: int


Positions = Mapping[str, _Position]


class _Quarter(NamedTuple):
    """All organisations in one quarter hour."""

    statements: Mapping[str, Statement]
    firm: Positions
    private: Positions

    def share_wh(self, organisation: str, side: int) -> int:
        """Return an organisation's share of the purchases (`side` 1) or the sales that others have missed."""
        return sum(_shares_wh(kind, side).get(organisation, 0) for kind in (self.firm, self.private))

    def unclaimed_wh(self, side: int) -> int:
        """Return the missed private purchases or sales whose partners no organisation has stated."""
        uncounted_wh = (
            stated.missed_wh - self.firm[name].missed_wh - self.private[name].missed_wh
            for name, stated in self.statements.items()
        )
        return sum(max(side * wh, 0) for wh in uncounted_wh)


def _shares_wh(positions: Positions, side: int) -> dict[str, int]:
    """Divide the missed purchases (`side` 1) or sales among the organisations on the other side."""
    missed_wh = sum(max(side * position.missed_wh, 0) for position in positions.values())
    partners = {name: position for name, position in positions.items() if side * position.energy_wh < 0}
    also_missed_wh = {name: abs(position.missed_wh) for name, position in partners.items()}
    kept_wh = {name: abs(position.energy_wh - position.missed_wh) for name, position in partners.items()}
    return _divide_in_turn(missed_wh, also_missed_wh, kept_wh)


def _divide_in_turn(energy_wh: int, *groups: Mapping[str, int]) -> dict[str, int]:
    """Divide energy in proportion to claims, and never beyond them. Each group gets what is still left."""
    shares_wh = Counter[str]()
    for claims_wh in groups:
        all_wh = sum(claims_wh.values())
        given_wh = min(energy_wh, all_wh)
        shares_wh.update(
            {name: claim_wh * given_wh // all_wh for name, claim_wh in claims_wh.items() if claim_wh}
        )
        energy_wh -= given_wh
    return shares_wh


def record(ctx: Context, period: Period, request: StateSums, *, first_slot: int) -> None:
    """Store what a period's sums state from `first_slot` on, and adjust the debts between organisations."""
    slots = period.starts()[first_slot:]
    statements = list(_statements(ctx, period, request))[first_slot:]
    rows = [firm_trades.by_day(slots, row) for row in zip(*statements, strict=True)]
    for day in firm_trades.days_of(slots):
        key = keys.stated(day, period.organisation, period.slot_start_s)
        quarters = [firm_trades.add_shares(NOTHING, row[day]) for row in rows]
        stated = StatedDay(organisation=period.organisation, rows=quarters) if any(quarters) else None
        if stated == ctx.state.find(key, StatedDay):
            continue
        before = _debts(ctx, day)
        if stated is None:
            ctx.state.delete(key)
        else:
            ctx.state.put(key, stated)
        missed_debts.change_debts(ctx, before, _debts(ctx, day))


def _statements(ctx: Context, period: Period, request: StateSums) -> Iterator[Statement]:
    across = request.sums.across
    if not across:
        yield from [Statement()] * period.slots
        return
    firm_wh = net_trades.in_slots(ctx, period.organisation, period.starts())
    claimed_wh = per_slot(request.private_wh, period.slots) if request.private_wh else None
    pools = request.sums.stand_ins
    rates = missed_debts.rates_nano_per_wh(ctx, period)
    for slot, price in enumerate(prices_of(period)):
        private_wh = across.agreed_wh[slot] - firm_wh[slot]
        if claimed_wh is not None:
            private_wh = within(private_wh, claimed_wh[slot])
        # While a reading is missing, trades within the utility look like trades with others. So the kept
        # energy serves the position first, and only what is then lacking counts as missed.
        position_wh = firm_wh[slot] + private_wh
        kept_wh = within(across.agreed_wh[slot] - across.missed_wh[slot], position_wh)
        missed_wh = within(across.missed_wh[slot], position_wh - kept_wh)
        by_partners_wh = across.let_down_wh[slot]
        owed_nano = min(max(-missed_wh, 0) * rates[slot], missed_debts.MAX_NANO)
        void_wh = max(-within(missed_wh, by_partners_wh), 0)
        waived_nano = min(pools.waived_nano[slot], void_wh * price.spread, owed_nano) if pools else 0
        yield Statement(private_wh, missed_wh, by_partners_wh, owed_nano, waived_nano)


def missed_by_others(ctx: Context, period: Period, *, has_sums: bool) -> tuple[list[int], list[int]]:
    """Return a period's share of the purchases, and of the sales, that other organisations have missed.

    Before its first sums, the ledger does not know an organisation's private trades. So where it has no firm
    ones, it is told of all missed private trades that lack a partner.
    """
    slots = period.starts()
    days = firm_trades.days_of(slots)
    quarters_by_day = [_quarters(ctx, day) for day in days]

    def share_wh(quarter: _Quarter, side: int) -> int:
        own = quarter.firm.get(period.organisation)
        if has_sums or (own is not None and own.energy_wh):
            return quarter.share_wh(period.organisation, side)
        return quarter.unclaimed_wh(side)

    def row_of(side: int) -> list[int]:
        found = [Int64Array(share_wh(quarter, side) for quarter in day) for day in quarters_by_day]
        return firm_trades.flows(found, days, slots)

    return row_of(1), row_of(-1)


def _quarters(ctx: Context, day: int) -> list[_Quarter]:
    """Return the organisations in each quarter hour of a day; nothing if none has made a statement."""
    stated: dict[str, list[list[Int64Array]]] = {}
    for _, found in ctx.state.range(StatedDay, *keys.stated_on(day)):
        stated.setdefault(found.organisation, []).append(found.rows)
    if not stated:
        return []
    firm = net_trades.on_day(ctx, day)
    names = sorted({*stated, *firm})
    firm_wh = {name: firm.get(name, NOTHING).values or firm_trades.ZEROS for name in names}
    statements = {name: _added(stated.get(name, [])) for name in names}
    return [
        _count({name: (firm_wh[name][at], statements[name][at]) for name in names})
        for at in range(firm_trades.QUARTERS)
    ]


def _added(periods: Sequence[Sequence[Int64Array]]) -> list[Statement]:
    """Add up the statements of an organisation's periods that touch one day."""
    rows = [missed_debts.added([rows[field] for rows in periods]) for field in range(len(Statement._fields))]
    return list(map(Statement._make, zip(*rows, strict=True)))


def _count(trades: Mapping[str, tuple[int, Statement]]) -> _Quarter:
    """Find each organisation's positions and counted misses, from its firm trade and its statement."""
    statements = {name: stated for name, (_, stated) in trades.items()}
    matched_wh = _matched_private_wh(statements)
    firm, private = {}, {}
    for name, (recorded_wh, stated) in trades.items():
        net_wh = recorded_wh + matched_wh[name]
        kept_wh = within(recorded_wh + stated.private_wh - stated.missed_wh, net_wh)
        missed_wh = within(stated.missed_wh, net_wh - kept_wh)
        private_wh = within(matched_wh[name], net_wh)
        private[name] = _Position(private_wh, within(missed_wh, private_wh))
        firm[name] = _Position(net_wh - private_wh, missed_wh - private[name].missed_wh)
    return _Quarter(statements, firm, private)


def _matched_private_wh(statements: Mapping[str, Statement]) -> dict[str, int]:
    """Return each organisation's stated private trade, as far as others state the opposite.

    Kept trades are matched first, so that a statement without a partner cannot create a miss.
    """
    matched_wh = dict.fromkeys(statements, 0)
    for side in SIDES:
        opposite_wh = sum(max(-side * stated.private_wh, 0) for stated in statements.values())
        on_side = {name: stated for name, stated in statements.items() if side * stated.private_wh > 0}
        missed_wh = {
            name: abs(within(stated.missed_wh, stated.private_wh)) for name, stated in on_side.items()
        }
        kept_wh = {name: abs(stated.private_wh) - missed_wh[name] for name, stated in on_side.items()}
        for name, energy_wh in _divide_in_turn(opposite_wh, kept_wh, missed_wh).items():
            matched_wh[name] = side * energy_wh
    return matched_wh


def _debts(ctx: Context, day: int) -> missed_debts.Debts:
    """Return the energy and the money that each sellers' organisation owes each buyers' for a day."""
    energy_wh, money_nano = Counter[tuple[str, str]](), Counter[tuple[str, str]]()
    for quarter in _quarters(ctx, day):
        for positions in (quarter.firm, quarter.private):
            for pair, wh, nano in _owed(positions, quarter.statements):
                energy_wh[pair] += wh
                money_nano[pair] += nano
    return {pair: (wh, money_nano[pair]) for pair, wh in energy_wh.items() if wh or money_nano[pair]}


def _owed(
    positions: Positions, statements: Mapping[str, Statement]
) -> Iterator[tuple[tuple[str, str], int, int]]:
    """Yield each seller and buyer with the energy and the money that the one owes the other."""
    missed_sales_wh = {name: -own.missed_wh for name, own in positions.items() if own.missed_wh < 0}
    all_missed_wh = sum(missed_sales_wh.values())
    shares_wh = _shares_wh(positions, -1)
    missed_by_buyers_wh = _shares_wh(positions, 1)
    for seller, missed_wh in missed_sales_wh.items():
        stated = statements[seller]
        price_nano = stated.owed_nano * missed_wh // -stated.missed_wh
        stated_void_wh = max(-within(stated.missed_wh, stated.missed_by_partners_wh), 1)
        void_wh = min(missed_by_buyers_wh.get(seller, 0), missed_wh, stated_void_wh)
        waived_nano = stated.waived_nano * void_wh // stated_void_wh
        owed_nano = max(price_nano - waived_nano, 0)
        for buyer, share_wh in shares_wh.items():
            claim_wh = within(statements[buyer].missed_by_partners_wh, share_wh)
            yield (
                (seller, buyer),
                missed_wh * claim_wh // all_missed_wh,
                owed_nano * claim_wh // all_missed_wh,
            )
