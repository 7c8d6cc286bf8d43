"""Checks that enough validators remain to produce blocks after a change of the validator set.

A leaving validator may stop at once, and a joining one has not signed a block yet. So the other validators
must be enough on their own, judged by the votes in the newest block.
"""

from collections import Counter
from collections.abc import Sequence

from chaincode.api import Context
from chaincode.governance import keys, rules, seats
from chaincode.governance.errors import ShareTooLarge, TooFewSigning, TooFewValidators
from chaincode.governance.records import Seat, SeatStatus, Turnover, address_of

LEAST_ACTIVE = 4
"""Minimum number of active validators after a vote. Four tolerate one failure (3f + 1 with f = 1)."""


def require_dispensable(ctx: Context, leaving: Sequence[Seat]) -> None:
    """Check that the ledger can keep producing blocks without these validator seats.

    Raises
    ------
    TooFewValidators : too few active ones would stay
    TooFewSigning, ShareTooLarge : see `require_quorum` and `require_balance`
    """
    if not _active(leaving):
        return
    staying = [seat for seat in seats.all_seats(ctx.state) if seat not in leaving]
    if len(_active(staying)) < LEAST_ACTIVE:
        raise TooFewValidators(active=len(_active(staying)), least=LEAST_ACTIVE)
    require_quorum(ctx, staying)
    require_balance(ctx, staying)


def require_quorum(ctx: Context, after: Sequence[Seat]) -> None:
    """Raise `TooFewSigning` unless enough of the validators that a change leaves in place are signing.

    The next block still needs a majority of the validators that were active before this one. With only two or
    three validators all must sign, so when one is added, the proof of its key has to be enough.
    """
    signing = sum(seat in after for seat in _signing(ctx))
    last = ctx.state.find(keys.TURNOVER, Turnover)
    before = len(seats.active_seats(ctx.state))
    earlier = last.active if last is not None and last.height == ctx.block.height else 0
    most = max(earlier, before, len(_active(after)))
    needed = seats.majority(most)
    if len(_active(after)) > before:
        needed = min(needed, before)
    if signing < needed:
        raise TooFewSigning(signing=signing, needed=needed, validators=most)


def require_balance(ctx: Context, after: Sequence[Seat]) -> None:
    """Raise `ShareTooLarge` if an organisation's seats become a third of all: it could stop the ledger alone.

    One seat is always allowed. Fewer than four organisations cannot avoid it.
    """
    if len(Counter(seat.organisation for seat in after)) < LEAST_ACTIVE:
        return
    before = Counter(seat.organisation for seat in seats.active_seats(ctx.state))
    shares = Counter(seat.organisation for seat in _active(after))
    for organisation, count in sorted(shares.items()):
        grows = count * before.total() > before[organisation] * shares.total()
        if count > 1 and grows and 3 * count >= shares.total():
            raise ShareTooLarge(organisation=organisation, seats=count, validators=shares.total())


def _signing(ctx: Context) -> list[Seat]:
    """Return the active seats that signed the last block and have installed any rules about to begin."""
    signers = ctx.block.signers
    prepared = rules.prepared_for_change(ctx)
    return [
        seat
        for seat in seats.active_seats(ctx.state)
        if (signers is None or address_of(seat.public_key) in signers)
        and (prepared is None or seat.organisation in prepared)
    ]


def _active(found: Sequence[Seat]) -> list[Seat]:
    return [seat for seat in found if seat.status is SeatStatus.ACTIVE]
