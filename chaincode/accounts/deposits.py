"""Deposits: money that a plug-in holds for a party, until it pays it out or the ledger returns it."""

from msgspec.structs import replace

from chaincode.accounts import keys, transfers
from chaincode.api import Context, Record
from chaincode.api.execution import has_timer_until
from chaincode.api.records import AmountNano, PartyId, TimeS
from wattloom import DAY_S

RECHECK_S = 60
MAX_WAIT_S = 14 * DAY_S
"""How long a refund waits for a suspended timer, so that the members can vote for a correction."""


class Deposit(Record, frozen=True, kw_only=True):
    """Money that is locked in its payer's account until `until_s` at the latest."""

    payer: PartyId
    amount_nano: AmountNano
    until_s: TimeS


class DepositDue(Record, frozen=True, kw_only=True):
    """A deposit's deadline. `waits_since_s` is set while its refund waits for the plug-in's own timers."""

    contract: str
    deposit_id: str
    until_s: TimeS
    waits_since_s: TimeS | None = None


def expire_deposit(ctx: Context, due: DepositDue) -> None:
    """Return what is left of a plug-in's deposit to its payer.

    Timers that the plug-in has set for the deadline or earlier run first, for up to 14 days.
    """
    key = keys.deposit(due.contract, due.deposit_id)
    deposit = ctx.state.find(key, Deposit)
    if deposit is None or deposit.until_s != due.until_s:
        return
    since_s = due.waits_since_s or ctx.block_time_s
    waited_s = ctx.block_time_s - since_s
    if waited_s < MAX_WAIT_S and has_timer_until(ctx.overlay, due.contract, due.until_s):
        pause_s = min(RECHECK_S + waited_s, DAY_S, MAX_WAIT_S - waited_s)
        ctx.schedule(ctx.block_time_s + pause_s, "expire_deposit", replace(due, waits_since_s=since_s))
        return
    transfers.unlock(ctx, deposit.payer, deposit.amount_nano)
    ctx.state.delete(key)
    ctx.emit("deposit_expired", deposit)
