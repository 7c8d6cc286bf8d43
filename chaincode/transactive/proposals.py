"""Proposals of trades in whole watt-hours, and what applies to homes that do not accept them.

The first proposal is the homes' last decisions, less an even share of their sum, in whole Wh. In later
proposals a home that refused keeps its own last decision, and one that withdrew trades nothing. The homes
that confirmed take the imbalance in equal whole steps, lowest index first, within their limits and
`repair_limit_wh` of the first proposal.

Where that cannot be, or there is no time to ask again, everybody is held to its own last decision. So a home
that claims what nobody can match shuts out itself, and not the others.
"""

from collections.abc import Sequence
from dataclasses import dataclass
from operator import sub

from msgspec.structs import replace

from chaincode.api import Int64Array
from chaincode.transactive import admm
from chaincode.transactive.messages import Confirm
from chaincode.transactive.records import Seat, Trade, TradeStatus
from chaincode.transactive.rounding import Room, spread, whole_wh
from chaincode.transactive.terms import MIN_HOMES, Form, Terms, whole_decision

CARRIED_WH = 1
"""A home need not answer if no slot of its trade moves by more than this."""

MAX_LEAVING = 10
"""Maximum number of homes that are left out in the attempt to balance the other homes' decisions."""


def first_proposal(seats: Sequence[Seat], terms: Terms, *, held: Sequence[bool]) -> list[Trade]:
    """Return the first proposal: balanced in every slot, within every limit, awaiting everybody.

    Parameters
    ----------
    held : for each home, whether its last decision stands if it does not answer
    """
    rows = [seat.trades.values for seat in seats]
    exchanged = terms.form is Form.EXCHANGE
    targets = admm.balance_exchange(rows) if exchanged else admm.balance_pairwise(rows, slots=terms.slots)
    limits_wh = [seat.limit_wh for seat in seats]
    by_slot = [whole_wh(column, limits_wh) for column in zip(*targets, strict=True)]
    proposed = map(Int64Array, zip(*by_slot, strict=True))
    return [
        Trade(
            party_id=seat.party_id, status=TradeStatus.AWAITED, first_wh=whole, trades_wh=whole, held=stands
        )
        for seat, whole, stands in zip(seats, proposed, held, strict=True)
    ]


def with_answer(trade: Trade, answer: Confirm) -> Trade:
    """Return the trade with its home's answer."""
    if answer.accept:
        return replace(
            trade,
            status=TradeStatus.CONFIRMED,
            confirmed_wh=trade.trades_wh,
            saving_nano=answer.saving_nano,
        )
    return replace(trade, status=TradeStatus.WITHDRAWN if answer.withdraw else TradeStatus.REFUSED)


def is_settled(trade: Trade) -> bool:
    """Tell whether a proposed trade is final, so that it needs no further answer or change."""
    if trade.status is TradeStatus.WITHDRAWN:
        return not any(trade.trades_wh)
    return trade.status in (TradeStatus.CONFIRMED, TradeStatus.FIXED)


@dataclass(frozen=True, slots=True)
class Stance:
    """A home's trades before the next proposal, and the range in which they may be moved, in Wh per slot.

    `asked` tells whether the home will be asked to confirm the result.
    """

    trades_wh: Sequence[int]
    low_wh: Sequence[int]
    high_wh: Sequence[int]
    asked: bool = False


def next_proposal(
    trades: Sequence[Trade], seats: Sequence[Seat], terms: Terms, *, asks: bool
) -> list[Trade] | None:
    """Return the proposal after one that not everybody confirmed; None if it cannot be balanced.

    While it cannot, that home is left out without which the others' own decisions balance best. Once a home
    has left, all who have answered are asked anew, from their own decisions.

    Parameters
    ----------
    asks : whether there is time for answers; else everybody is held to its own decision
    """
    following = list(trades)
    own = [_own_wh(trade, seat, terms) for trade, seat in zip(trades, seats, strict=True)]
    anew = any(trade.status is TradeStatus.WITHDRAWN and any(trade.trades_wh) for trade in trades)
    for _ in range(MAX_LEAVING):
        stances = [
            _stance(trade, seat, decided, terms, asks=asks, anew=anew)
            for trade, seat, decided in zip(following, seats, own, strict=True)
        ]
        columns = _balance(stances)
        if columns is not None:
            return list(map(_moved, following, stances, columns))
        home = _least_missed(own)
        if home is None:
            return None
        own[home], anew = [0] * terms.slots, True
        following[home] = replace(following[home], status=TradeStatus.FIXED, trades_wh=Int64Array(own[home]))
    return None


def _own_wh(trade: Trade, seat: Seat, terms: Terms) -> list[int]:
    """Return the trades that apply to a home if it accepts no proposal."""
    if trade.status is TradeStatus.FIXED:
        return list(trade.trades_wh)
    if trade.status is TradeStatus.WITHDRAWN or not trade.held:
        return [0] * terms.slots
    return whole_decision(seat.trades.values, terms)


def _stance(trade: Trade, seat: Seat, own_wh: list[int], terms: Terms, *, asks: bool, anew: bool) -> Stance:
    """Return a home's current trades, and the range in which the next proposal may move them."""
    confirmed = trade.status is TradeStatus.CONFIRMED
    if not asks:
        moves_wh = CARRIED_WH if any(own_wh) else 0
        return Stance(own_wh, *_range(own_wh, moves_wh, seat.limit_wh))
    if anew and (confirmed or trade.status is TradeStatus.REFUSED):
        return Stance(own_wh, *_range(own_wh, terms.repair_limit_wh, seat.limit_wh), asked=True)
    if confirmed:
        first = _range(trade.first_wh.values, terms.repair_limit_wh, seat.limit_wh)
        return Stance(trade.trades_wh.values, *first, asked=True)
    return Stance(own_wh, own_wh, own_wh)


def _range(trades_wh: Sequence[int], moves_wh: int, limit_wh: int) -> tuple[list[int], list[int]]:
    """Return the lowest and highest trades within `moves_wh` of the given ones and within the limit."""
    lows = [max(-limit_wh, trade - moves_wh) for trade in trades_wh]
    return lows, [min(limit_wh, trade + moves_wh) for trade in trades_wh]


def _balance(stances: Sequence[Stance]) -> list[Int64Array] | None:
    """Move homes within their ranges until every slot sums to zero; None if one cannot."""
    by_slot: list[Sequence[int]] = []
    slots = zip(
        zip(*(stance.trades_wh for stance in stances), strict=True),
        zip(*(stance.low_wh for stance in stances), strict=True),
        zip(*(stance.high_wh for stance in stances), strict=True),
        strict=True,
    )
    for trades_wh, lows, highs in slots:
        balanced = spread(trades_wh, list(map(Room, lows, highs)), range(len(stances)))
        if balanced is None:
            return None
        by_slot.append(balanced)
    return [Int64Array(row) for row in zip(*by_slot, strict=True)]


def _least_missed(own_wh: Sequence[Sequence[int]]) -> int | None:
    """Return the home without which the decisions of the others balance best; None if that does not help."""
    trading = [home for home, row in enumerate(own_wh) if any(row)]
    if len(trading) <= MIN_HOMES:
        return None
    left = [sum(slot) for slot in zip(*own_wh, strict=True)]
    missing = {home: sum(map(abs, map(sub, left, own_wh[home]))) for home in trading}
    home = min(trading, key=missing.__getitem__)
    return home if missing[home] < sum(map(abs, left)) else None


def _moved(trade: Trade, stance: Stance, whole: Int64Array) -> Trade:
    """Return a home's trade under the next proposal. Its declared saving is reset unless still confirmed."""
    moved = replace(trade, trades_wh=whole)
    if trade.status is TradeStatus.CONFIRMED and stance.asked:
        steps = (abs(new - old) for new, old in zip(whole, trade.confirmed_wh, strict=True))
        if max(steps) <= CARRIED_WH:
            return moved
    if trade.status is not TradeStatus.WITHDRAWN:
        moved = replace(moved, status=TradeStatus.AWAITED if stance.asked else TradeStatus.FIXED)
    return replace(moved, saving_nano=0)


MOST_LEAVING = MAX_LEAVING  # installed plug-ins may import this name
