"""The agent's part of private trades: it exchanges messages, has money held, settles, and declares.

    buyer                                   seller
    offer, counter, accept      <->         offer, counter, accept
                                <-          purses to be paid into
    orders a purse, has it held ->          verifies the payment
    asks the seller's hold node <-          announces the sale to it, after delivery
    meter's receipt, settles    ->          finds the payment on the ledger
    declares                                declares

Each step is safe to repeat, and its result is stored before the next one begins.
"""

import time
from collections.abc import Callable, Iterator, Sequence
from contextlib import AsyncExitStack, contextmanager
from typing import Any, Final, NamedTuple

from msgspec.structs import replace

from chaincode.api import ChaincodeError
from chaincode.escrow.errors import NotDelivered
from chaincode.escrow.records import Commitment
from chaincode.escrow.statements import commitment_id, purpose_of
from market.agents.private.desk import PrivateTradeStore
from market.agents.private.listing import advance_offer, wanted_wh
from market.agents.private.purses import AgentPurses, TradingHome, Waits, made_at_ns, open_wallets, sums_of
from market.agents.private.standing import ReadOutlook, StandingSeller
from market.agents.private.trade import Obstacle, StoredOffer, StoredTrade
from market.agents.private.trade_messages import Post, is_unconfirmed, word_of
from market.holds.errors import NodeRefused, NodeSilent, PaymentRefused
from market.holds.home import Payment
from market.holds.payee import SETTLE_S, check_payment
from market.negotiation.errors import Unreadable
from market.negotiation.routing import Backbone
from market.negotiation.terms import Side
from wattloom import DAY_S
from wattloom.errors import WattloomError

STEP_S: Final = 1.0
"""Interval at which a trader looks at its folder, s."""

LONGEST_PAUSE_S, TIDY_S = 60, 3_600
"""Longest pause before a failed step is retried, and the interval of purse maintenance, s."""

KEPT_S: Final = 100 * DAY_S
"""How long a trade is kept and its declaration retried, s. It covers the time for correcting its bill."""

TIDYING_AT_ONCE, REST_S = 3, 10
"""The number of simultaneous searches for purses that fit within a hold node's usual burst limit of 500
calls, and the seconds after which the node allows another 500 calls.
"""


class _Tried(NamedTuple):
    state: object
    pause_s: float
    machine_s: float
    market_s: float


class Retries:
    """Decides when to retry a task: at once if its state has changed, otherwise after doubling pauses."""

    def __init__(self, now_s: Callable[[], float]) -> None:
        self._now_s = now_s
        self._tried: dict[str, _Tried] = {}

    def is_due(self, name: str, state: object) -> bool:
        """Tell whether to try now, and count that as a try."""
        last = self._tried.get(name)
        pause_s = STEP_S / 2
        if last is not None and last.state == state:
            is_early = time.monotonic() < last.machine_s + last.pause_s
            if is_early and self._now_s() < last.market_s + LONGEST_PAUSE_S:  # a simulation runs faster
                return False
            pause_s = min(2 * last.pause_s, LONGEST_PAUSE_S)
        self._tried[name] = _Tried(state, pause_s, time.monotonic(), self._now_s())
        return True


class Turns:
    """Limits how many traders on one machine maintain their purses at the same time.

    The traders share a hold node's rate limit, and a search for purses that hits the limit must start again.
    If all traders searched at once, for example after a restore, no search would finish and trades could not
    make any calls.
    """

    def __init__(self, now_s: Callable[[], float]) -> None:
        self._now_s = now_s
        self._taken = 0
        self._rests_until_s = 0.0, 0.0  # by the machine's clock and the market's, as in `Retries`

    def is_free(self) -> bool:
        """Tell whether a trader may take a turn now."""
        machine_s, market_s = self._rests_until_s
        return self._taken < TIDYING_AT_ONCE and (time.monotonic() >= machine_s or self._now_s() >= market_s)

    @contextmanager
    def take(self) -> Iterator[None]:
        """Take a turn. If a hold node does not answer during the turn, all traders pause for `REST_S`."""
        self._taken += 1
        try:
            yield
        except NodeSilent:
            self._rests_until_s = time.monotonic() + REST_S, self._now_s() + REST_S
            raise
        finally:
            self._taken -= 1


class PrivateTrader:
    """Advances the private trades in one home's folder. Call `step` repeatedly, and `close` at the end.

    With `outlook`, it also sells by itself within the family's limits. `lost_payments` are those that the
    ledger has made since the backup from which the market was restored; the trader declares its own.
    """

    def __init__(
        self,
        desk: PrivateTradeStore,
        backbone: Backbone,
        home: TradingHome,
        turns: Turns | None = None,
        *,
        outlook: ReadOutlook | None = None,
        lost_payments: Sequence[Payment] = (),
    ) -> None:
        self.desk: Final = desk
        self.home = home
        self._turns = turns or Turns(home.now_s)
        self._post = Post(desk, backbone, home.now_s)
        self._seller = None if outlook is None else StandingSeller(desk, outlook, home.now_s)
        self._lost_payments = lost_payments
        self._declared_lost: set[Commitment] = set()
        self._held: set[str] = set()
        self._retries = Retries(home.now_s)
        self._stack = AsyncExitStack()
        self._opened: list[AgentPurses] = []
        self._trades: tuple[int, list[StoredTrade]] = 0, []
        self._tidied_s = 0.0
        self._faults: dict[str, WattloomError] = {}

    async def close(self) -> None:
        """Close the connections to the backbone."""
        await self._post.close()

    def held_trades_changed(self) -> bool:
        """Tell whether a trade was held, or a held one has ended, since the last call."""
        before = self._held
        self._held = {each.trade_id for each in self._trades[1] if each.is_held}
        return self._held != before

    async def step(self) -> None:
        """Do all work that is possible now. Then raise a `WattloomError` if any task is still failing."""
        await self._sell()
        now_s = int(self.home.now_s())
        trades = self._open_trades()
        talking = [each for each in trades if _talks(each, now_s)]
        keys = self.desk.open_keys(now_s) | {each.key for each in talking}
        offers = {f"offer {each.offer_id}": each for each in self.desk.public_offers() if not each.is_closed}
        try:
            await self._attempt("post", keys, self._post.listen, keys, always=True)
            for trade in trades:
                if not trade.is_closed:
                    state = replace(trade, obstacle=None, confirmed=""), now_s > trade.delivery.stop
                    await self._attempt(trade.trade_id, state, self._advance, trade)
            for name, offer in offers.items():
                unsold_wh = wanted_wh(offer, trades, now_s)
                if not unsold_wh or unsold_wh != offer.listed_wh or offer.obstacle is not None:
                    await self._attempt(name, (replace(offer, obstacle=None), unsold_wh), self._list, offer)
            takes_out = self.desk.takes_out()
            if takes_out or (now_s > self._tidied_s + TIDY_S and self._turns.is_free()):
                await self._attempt("tidy", (takes_out, self._tidied_s), self._tidy_in_turn, takes_out)
        finally:
            await self._close_wallets()
        for trade in self._open_trades():
            is_due = _talks(trade, now_s) and is_unconfirmed(trade)
            if is_due and self._retries.is_due(f"{trade.trade_id} word", word_of(trade)):
                await self._post.send(trade)
        running = {
            "post",
            "sales",
            "tidy",
            *offers,
            *(each.trade_id for each in trades if not each.is_closed),
        }
        for name in self._faults.keys() & running:
            raise self._faults[name]

    async def _sell(self) -> None:
        if self._seller is None:
            return
        try:
            state = self._seller.pending(self._open_trades())
        except Unreadable as error:  # damaged limits must not hold up the trades that are under way
            self._faults["sales"] = error
            return
        if state is None:
            self._faults.pop("sales", None)
        else:
            await self._attempt("sales", state, self._seller.sell, state)

    async def _attempt(
        self, name: str, state: object, work: Callable[[Any], Any], argument: object, *, always: bool = False
    ) -> None:
        if (always and name not in self._faults) or self._retries.is_due(name, state):
            try:
                await work(argument)
            except WattloomError as error:
                self._faults[name] = error
            else:
                self._faults.pop(name, None)

    def _open_trades(self) -> list[StoredTrade]:
        """Return the trades that need the agent, the earliest first; read them only after a change."""
        changed_ns = (self.desk.path / "trades").stat().st_mtime_ns
        if changed_ns != self._trades[0]:
            is_settled = time.time_ns() - changed_ns > 2 * 10**9  # else two changes may share an mtime
            found = [each for each in self.desk.trades() if not each.is_closed or is_unconfirmed(each)]
            self._trades = changed_ns if is_settled else 0, found[::-1]
        return self._trades[1]

    async def _advance(self, trade: StoredTrade) -> None:
        """Take all steps of a trade that are possible now, and store what the trade is waiting for."""
        try:
            while changes := await self._next(trade):
                trade = self._store(trade, **changes)
            if trade.obstacle is not None and not trade.is_closed:
                self._store(trade)
        except Waits as waits:
            self._store(trade, obstacle=waits.obstacle)
        except WattloomError:
            announces = trade.side is Side.SELLER and trade.is_checked and not trade.is_announced
            self._store(trade, obstacle=Obstacle.DECLARATION if trade.paid or announces else Obstacle.SERVERS)
            raise

    async def _list(self, offer: StoredOffer) -> None:
        await advance_offer(self.desk, offer, await self._wallets())

    def _store(self, trade: StoredTrade, **changes: object) -> StoredTrade:
        def change(now: StoredTrade) -> StoredTrade:
            if now.left is not None:  # the family was quicker; a hold that is never sent expires
                return replace(now, is_closed=True)
            kept = now.obstacle if "is_closed" in changes else None
            return replace(now, **{"obstacle": kept} | changes)

        return self.desk.change(trade.trade_id, change)

    async def _next(self, trade: StoredTrade) -> dict[str, object]:
        """Do a trade's next step, and return the fields that it adds; none if it is not the agent's turn."""
        now_s = self.home.now_s()
        payment = trade.payment
        if trade.is_closed:
            return {}
        if trade.is_declared or not _may_go_on(trade, now_s):
            return {"is_closed": True}
        if not trade.is_agreed:
            return {}
        if payment is None:
            return await (self._offer_purses(trade) if trade.side is Side.SELLER else self._hold(trade))
        if not trade.is_checked:
            if trade.side is Side.BUYER:
                raise Waits(Obstacle.NEIGHBOUR)
            return await self._check(trade, payment)
        if trade.paid is None:
            return await self._settle(trade, payment) if now_s > trade.delivery.stop else {}
        return await self._declare(trade, payment)

    async def _declare(self, trade: StoredTrade, payment: Payment) -> dict[str, object]:
        purses = await self._purses(trade)
        await purses.look(payment.held.commitment.purse if trade.side is Side.BUYER else payment.deal.payee)
        if await purses.find_paid(payment) is None:  # a restored ledger has lost the payment
            return {"paid": None, "is_announced": False}
        await purses.declare(payment)
        return {"is_declared": True}

    async def _offer_purses(self, trade: StoredTrade) -> dict[str, object]:
        if trade.payees:
            raise Waits(Obstacle.NEIGHBOUR)
        offer = self.desk.offer_with_key(trade.key)
        is_standing = offer is not None and offer.is_standing
        # A new purse for each automatic sale would leave hundreds of purses with a few cents each.
        reused = self.desk.standing_payees() if is_standing else []
        if not (payees := await (await self._purses(trade)).open_payees(trade, reused)):
            raise Waits(Obstacle.SERVERS)  # no running term has enough hold nodes
        if is_standing:
            self.desk.note_standing_payees(payees)
        return {"payees": payees}

    async def _hold(self, trade: StoredTrade) -> dict[str, object]:
        if not await self.home.services.has_meter():
            raise Waits(Obstacle.METER)
        if not trade.payees:
            raise Waits(Obstacle.NEIGHBOUR)
        return {"payment": await (await self._purses(trade)).hold(trade)}

    async def _check(self, trade: StoredTrade, payment: Payment) -> dict[str, object]:
        """Verify that the agreed price is held for the agreed time, and that the payment can be declared."""
        purses = await self._purses(trade)
        commitment = payment.held.commitment
        payee = next((each.purse for each in trade.payees if each.term == commitment.term), "")
        try:
            if replace(trade.deal(payee), salt=payment.deal.salt) != payment.deal:
                raise PaymentRefused("the deal is not the agreed one")
            if (commitment.purpose, commitment.expires_at_s) != (
                purpose_of(payment.deal),
                trade.terms.expires_at_s,
            ):
                raise PaymentRefused("the hold is for another deal or time")
            # A seller that was restored from a backup may learn of a payment long after it was made.
            if self.home.now_s() <= trade.delivery.stop or await purses.find_paid(payment) is None:
                await check_payment(purses, payment)
        except (PaymentRefused, ChaincodeError):
            return {"left": trade.side, "obstacle": Obstacle.VALID_PAYMENT}
        return {"is_checked": True}

    async def _settle(self, trade: StoredTrade, payment: Payment) -> dict[str, object]:
        now_s = self.home.now_s()
        commitment = payment.held.commitment
        is_in_time = now_s <= commitment.expires_at_s
        if not trade.is_announced and is_in_time and await self._announce_or_wait(trade, payment):
            return {"is_announced": True}
        if trade.side is Side.BUYER and trade.receipt is None and is_in_time:
            subject = commitment_id(self.home.chain_id, commitment)
            receipt = await self.home.services.receipt(subject, trade.terms.energy_wh, trade.delivery)
            if receipt is None:
                raise Waits(Obstacle.RECEIPT)
            return {"receipt": receipt, "received_wh": receipt.energy_wh}
        purses = await self._purses(trade)
        paid = await purses.find_paid(payment)
        if paid is None and trade.receipt is not None and is_in_time:
            if not await purses.is_announced(payment):  # the seller's utility was restored meanwhile
                return {"is_announced": False}
            try:
                paid = await purses.settle(payment, trade.receipt)
            except NodeRefused as refusal:
                if refusal.code != NotDelivered.code:
                    raise
                return {}  # the ledger's time lags by a block
        if paid is not None:
            return {"paid": paid, "received_wh": paid.energy_wh}
        if now_s > commitment.expires_at_s + SETTLE_S:  # by then the ledger's time has passed it too
            return {"is_closed": True}
        raise Waits(Obstacle.RECEIPT if trade.is_announced else Obstacle.ANNOUNCEMENT)

    async def _announce_or_wait(self, trade: StoredTrade, payment: Payment) -> bool:
        """As the seller, announce the sale. As the buyer, raise `Waits` until the sale is announced.

        Returns False if the trade is already paid, which can happen after a restore.
        """
        purses = await self._purses(trade)
        if await purses.find_paid(payment) is not None:
            return False
        if trade.side is Side.SELLER:
            await purses.announce(payment)
        elif not await purses.is_announced(payment):
            raise Waits(Obstacle.ANNOUNCEMENT)
        return True

    async def _tidy_in_turn(self, takes_out: bool) -> None:
        with self._turns.take():
            await self._tidy(takes_out)

    async def _tidy(self, takes_out: bool) -> None:
        """Maintain the wallets: recover purses after a restore, take money out, and delete old trades.

        If a purse fails, the others are still maintained, and its error is raised at the end.
        """
        wallets = await self._wallets()
        await self._recover(wallets)
        waiting = self.desk.waiting_purses()
        later: dict[str, int] = {}
        for purses in wallets:
            await purses.find_restored()
            purses.compared.clear()  # a purse that was found may have traded
            if purses is not wallets[0]:
                self._end_offers_of(purses)
            else:
                await purses.renew_leftovers(unless=waiting)
            later |= await purses.take_out(all_of_it=takes_out or purses is not wallets[0], waiting=waiting)
        self._note_sums(wallets, self.desk.purses().searched_ns)
        refusals = [refusal for purses in wallets for refusal in purses.refusals]
        self.desk.note_waiting_purses(waiting | later if refusals else later)
        if refusals:
            raise refusals[0]
        if takes_out:
            self.desk.take_out(is_wanted=False)
        self._tidied_s = self.home.now_s()
        self.desk.forget(int(self._tidied_s) - KEPT_S, offers_before_s=int(self._tidied_s) - DAY_S)

    def _end_offers_of(self, purses: AgentPurses) -> None:
        """End the offers of a former key's wallet, which is emptied because the key may have been stolen."""
        now_s = int(self.home.now_s())
        for offer in self.desk.public_offers():
            if offer.is_open(now_s) and purses.wallet.owns(offer.purse or ""):
                self.desk.withdraw(offer, at_s=now_s)
        purses.reserved.clear()

    async def _recover(self, wallets: list[AgentPurses]) -> None:
        """Catch up after a restore of the home's folder, or after its utility's hold node got a new key."""
        own = wallets[0]
        node_key = (await own.directory.present()).key_of(own.organisation) or b""
        known_key = self.desk.hold_node_key()
        made_ns = made_at_ns(self.desk.path)
        if self.desk.purses().searched_ns != made_ns or known_key not in (None, node_key.hex()):
            for purses in wallets:
                await purses.search()
            self._note_sums(wallets, made_ns)
        if node_key and known_key != node_key.hex():
            await self._declare_again(own, node_key)
            self.desk.note_hold_node_key(node_key.hex())
        for purses in wallets:
            await self._declare_lost(purses)

    async def _declare_again(self, purses: AgentPurses, node_key: bytes) -> None:
        """Reopen the trades that were declared to a former hold node, whose database may be lost."""
        for trade in self.desk.trades():
            if trade.payment is None or not trade.is_checked or not _may_go_on(trade, self.home.now_s()):
                continue
            if trade.is_closed and not trade.is_declared:
                continue
            if not await purses.has_seat(node_key, trade.payment.held.commitment.term):
                self.desk.change(trade.trade_id, _undeclared)

    async def _declare_lost(self, purses: AgentPurses) -> None:
        """Declare the wallet's trades that a restore has found on the ledger, and that its backup lacks."""
        names = {each.name for each in purses.wallet.purses()} if self._lost_payments else set()
        for payment in self._lost_payments:
            is_own = not names.isdisjoint((payment.held.commitment.purse, payment.deal.payee))
            is_recent = self.home.now_s() < payment.deal.starts_at_s + KEPT_S
            if is_own and is_recent and payment.held.commitment not in self._declared_lost:
                with purses.noting_refusal():
                    await purses.declare(payment)
                    self._declared_lost.add(payment.held.commitment)

    async def _purses(self, trade: StoredTrade) -> AgentPurses:
        """Return the wallet that owns one of the trade's purses, or else that of the current key."""
        wallets = await self._wallets()
        names = [each.purse for each in trade.payees]
        names += [trade.payment.held.commitment.purse] if trade.payment else []
        return next((each for each in wallets if any(map(each.wallet.owns, names))), wallets[0])

    async def _wallets(self) -> list[AgentPurses]:
        """Open the wallets for the current step only.

        If they stayed open, a thousand idle homes would hold too many files and connections.
        """
        if not self._opened:
            async with AsyncExitStack() as stack:
                wallets = map(stack.enter_context, open_wallets(self.desk.path, self.home))
                reserved = [it.purse for it in self.desk.public_offers() if it.purse and not it.is_closed]
                made = (AgentPurses(each, self.home, reserved) for each in wallets)
                self._opened = [await stack.enter_async_context(each) for each in made]
                self._stack = stack.pop_all()
        return self._opened

    async def _close_wallets(self) -> None:
        opened, self._opened = self._opened, []
        async with self._stack:
            if opened:
                self._note_sums(opened, self.desk.purses().searched_ns)

    def _note_sums(self, wallets: list[AgentPurses], searched_ns: int) -> None:
        self.desk.note_purses(sums_of((each.wallet for each in wallets), int(self.home.now_s()), searched_ns))


def _may_go_on(trade: StoredTrade, now_s: float) -> bool:
    """Tell whether a trade can still be paid or declared."""
    if trade.left is not None:
        return False
    if trade.is_checked:
        return now_s < trade.delivery.start + KEPT_S or trade.paid is None
    if trade.payment is not None or (trade.side is Side.SELLER and trade.payees):
        return now_s < trade.terms.expires_at_s  # money that was held in time may reach the seller late
    return now_s < trade.delivery.start


def _undeclared(trade: StoredTrade) -> StoredTrade:
    return replace(trade, is_announced=False, is_declared=False, is_closed=False)


def _talks(trade: StoredTrade, now_s: int) -> bool:
    """Tell whether messages about a trade may still need to be exchanged with the neighbour."""
    until_s = trade.terms.expires_at_s if trade.is_agreed else trade.delivery.start
    return now_s < until_s and (not trade.is_closed or is_unconfirmed(trade))
