"""A home's purses as its agent handles them: it orders one when a purchase needs it, and takes money out."""

import hmac
import shutil
from collections.abc import Callable, Container, Iterable, Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import Final, Protocol

from msgspec.structs import replace

from chaincode.accounts.errors import InsufficientFunds
from chaincode.api import NotFound, Record
from chaincode.api.records import organisation_of
from chaincode.escrow.records import Exit, Order, OrderRef, Paid, PaidRef, PurseRef, PurseView, Series, Term
from chaincode.escrow.statements import commitment_id, purpose_of, verify_opening
from chaincode.existence.errors import ProofRefused
from chaincode.existence.records import Spend
from identity import files
from identity.credentials import AgentIdentity
from market.agents.private.desk import AskedOrder, PurseSums
from market.agents.private.trade import MAX_PAYEES, Obstacle, PayeePurse, StoredTrade
from market.holds.declarations import Countersignature, TradeSide
from market.holds.errors import NodeRefused, NoPurse, NotHeld, PurseSpoiled
from market.holds.home import Payment, PurseOwner
from market.holds.ordering import fill_purses, find_order, renew_purse
from market.holds.wallet import SECRET_FILE, KeptPurse, Wallet
from network.client import AsyncClient, Refused
from wattloom import DAY_S
from wattloom.errors import WattloomError

WALLET: Final = "wallet"
"""Folder name of a home's first wallet. The wallets of later keys append the key's ID to this name."""

LOOK_AHEAD: Final = 20
"""A restored wallet stops searching for earnings after this many consecutive purses without any."""

SEARCHED_TERMS, SEARCHED_S = 6, 60 * DAY_S
"""A restored wallet looks for its purses in so many terms, and in all that have ended within this time, s."""


class HomeServices(Protocol):
    """The operations that an agent cannot do with its own key, because they need the home's key or meter."""

    async def own_nano(self) -> int:
        """Return the home's own money in its account, not counting credit, in nano."""
        ...

    async def order(self, asked: AskedOrder) -> bool:
        """Pay for an order out of the home's account; False if the family has to confirm it first."""
        ...

    async def countersign(self, side: TradeSide, payment: Payment) -> Countersignature:
        """Return the home's signature for its declaration of a trade."""
        ...

    async def has_meter(self) -> bool:
        """Tell whether a certified meter can sign a receipt for the home."""
        ...

    async def receipt(self, subject: str, most_wh: int, delivery: range) -> Spend | None:
        """Return the meter's receipt for the energy drawn, the same on each call; None if not yet signed."""
        ...


@dataclass(frozen=True, slots=True)
class TradingHome:
    """The key, client and services that a `PrivateTrader` uses; `amounts_nano` are the purse sizes."""

    agent: AgentIdentity
    client: AsyncClient
    chain_id: str
    amounts_nano: Sequence[int]
    now_s: Callable[[], float]
    services: HomeServices


class Waits(Exception):
    """Raised when a trade cannot continue yet; `obstacle` says what it is waiting for."""

    def __init__(self, obstacle: Obstacle) -> None:
        super().__init__(obstacle.value)
        self.obstacle = obstacle


def open_wallets(desk: Path, home: TradingHome) -> Iterator[Wallet]:
    """Open a home's wallets: first the wallet of the agent's current key, then those of its former keys.

    The current key's wallet is created if it is missing. A wallet's secret is derived from the key, so the
    purses can be found even from a backup that is older than the first trade. Anyone who has a former key can
    also find that key's purses, so its wallet must not receive more money.
    """
    secret = wallet_secret(home.agent)
    first = desk / WALLET
    own = _folder_of(desk, home.agent.client_id)
    is_first = not first.exists() or files.read_private(first / SECRET_FILE).strip() == secret.hex().encode()
    if is_first and not own.exists():
        own = first
    if not own.exists():
        _create_wallet(own, secret)
    for folder in sorted(_wallet_folders(desk), key=lambda each: each != own):
        yield Wallet(folder, chain_id=home.chain_id, organisation=organisation_of(home.agent.party_id))


def wallet_secret(agent: AgentIdentity) -> bytes:
    """Return the secret of the wallet that belongs to an agent's key."""
    return hmac.digest(agent.key.to_pem(), b"wattloom/wallet/v1", "sha256")


def add_wallet(desk: Path, agent_id: str, secret: bytes) -> None:
    """Recreate the wallet of an agent's key from its secret, unless the desk already has that wallet."""
    known = (files.read_private(each / SECRET_FILE).strip() for each in _wallet_folders(desk))
    if secret.hex().encode() not in known and not (folder := _folder_of(desk, agent_id)).exists():
        _create_wallet(folder, secret)


def _create_wallet(folder: Path, secret: bytes) -> None:
    draft = folder.with_name(f"{WALLET}.new")
    shutil.rmtree(draft, ignore_errors=True)
    Wallet.create(draft, secret=secret)
    draft.rename(folder)
    files.sync_folder(folder.parent)


def _folder_of(desk: Path, agent_id: str) -> Path:
    return desk / f"{WALLET}-{agent_id[:16]}"


def _wallet_folders(desk: Path) -> list[Path]:
    return [*desk.glob(WALLET), *desk.glob(f"{WALLET}-*")]


class AgentPurses(PurseOwner):
    """A home's purses, managed by its agent. Each method is safe to interrupt and call again.

    `reserved` has the names of the purses that the home's public offers still need.
    """

    def __init__(self, wallet: Wallet, home: TradingHome, reserved: Iterable[str] = ()) -> None:
        super().__init__(wallet, home.client, chain_id=home.chain_id, identity=home.agent, now_s=home.now_s)
        self._home = home
        self.reserved = set(reserved)
        self._wanted: dict[str, int] = {}  # until when a trade needs each order
        self._is_asked = False
        self.refusals: list[WattloomError] = []

    @contextmanager
    def noting_refusal(self) -> Iterator[None]:
        """Add a failure that concerns only one purse to `refusals`, so that the other purses go on."""
        try:
            yield
        except (NodeRefused, NoPurse, NotHeld, PurseSpoiled, Refused) as refusal:
            self.refusals.append(refusal)

    async def submit_order(self, order: Order) -> None:
        """Pay for an order of purses if a trade still needs it.

        Other orders are remembered until their term ends, because the family may still confirm them.
        """
        if (until_s := self._wanted.get(purpose_of(order))) is not None:
            self._is_asked = not await self._home.services.order(AskedOrder(order=order, until_s=until_s))
        elif self.now_s() > (await self._term(order.term)).ends_at_s:
            self.wallet.forget(purpose_of(order))

    async def cancel_order(self, order: OrderRef) -> None:
        """Cancel an order of purses through a hold node, because an agent's key may only trade."""
        await self.relay("cancel_order", order, Record)

    async def countersign(self, side: TradeSide, payment: Payment) -> Countersignature:
        """Get the home's signature for a declaration."""
        return await self._home.services.countersign(side, payment)

    def is_set_aside(self, purse: KeptPurse) -> bool:
        """Tell whether a purse is for a public offer, to which a purchase from it would be linked."""
        return purse.name in self.reserved or bool(purse.view.purse.offers)

    async def open_payees(self, trade: StoredTrade, reused: Sequence[PayeePurse] = ()) -> list[PayeePurse]:
        """Return a purse to receive the payment for each term from which the buyer may pay.

        It is a new one, or one of `reused` from which the home has not paid or withdrawn anything.
        """
        own = (each for each in reused if self.wallet.owns(each.purse))
        unspent = {each.term: each.purse for each in own if not self.wallet.promises(each.purse)}
        terms = await self.directory.holding_terms(trade.terms.expires_at_s)
        return [
            PayeePurse(
                term=each.number, purse=unspent.get(each.number) or self.wallet.open_for_payments(each.number)
            )
            for each in terms[-MAX_PAYEES:]
        ]

    async def hold(self, trade: StoredTrade) -> Payment:
        """Have the hold nodes hold a purchase's price, only once; raise `Waits` until a purse covers it."""
        holding = [each.number for each in await self.directory.holding_terms(trade.terms.expires_at_s)]
        deals = {each.term: trade.deal(each.purse) for each in trade.payees if each.term in holding}
        if not deals:  # the seller's purses are of no use
            raise Waits(Obstacle.NEIGHBOUR if holding else Obstacle.SERVERS)
        for purse in self.wallet.purses(from_term=min(deals)):
            for at, (_, purpose) in enumerate(self.wallet.promises(purse.name)):
                if (deal := deals.get(purse.place.term)) is not None and purpose == deal:
                    await self.complete(purse.name)
                    return Payment(held=self.wallet.promises(purse.name)[at].held, deal=deal)
        await fill_purses(self)
        self.compared.clear()  # after a restore, a purse that was just filled may have traded before
        for purse in self.wallet.purses(from_term=min(deals)):
            if purse.view.balance_nano:  # or the hold node may have repeated its withdrawal
                await self.look(purse.name)
        try:
            purse = await self.choose(trade.terms.amount_nano, trade.terms.expires_at_s, deals)
        except NoPurse:
            raise Waits(await self._fund(trade, max(deals))) from None
        deal = deals[purse.place.term]
        return await self.pay(deal, expires_at_s=trade.terms.expires_at_s, purse=purse.name)

    async def _fund(self, trade: StoredTrade, term: int) -> Obstacle:
        """Order the smallest purse that covers a purchase; return what the trade waits for then."""
        amount_nano = purse_for(trade.terms.amount_nano, self._home.amounts_nano)
        if amount_nano is None:
            return Obstacle.LARGER_PURSE
        return await self._order_purse(term, amount_nano, until_s=trade.delivery.start)

    async def _order_purse(self, term: int, amount_nano: int, *, until_s: int) -> Obstacle:
        """Order a purse that is needed by a time, unless one is on order; return what it waits for."""
        orders = self.wallet.unsigned().items()
        order_id = next((name for name, (it, *_) in orders if it.place[:2] == (term, amount_nano)), None)
        if order_id is not None and await find_order(self, term, order_id) is not None:
            return Obstacle.PURSE
        if await self._home.services.own_nano() < amount_nano:
            return Obstacle.MONEY
        order_id = order_id or purpose_of(self.wallet.order(await self.series(term, amount_nano), 1))
        self._wanted, self._is_asked = {order_id: until_s}, False
        try:
            await fill_purses(self)
        except Refused as refusal:
            if refusal.code != InsufficientFunds.code:
                raise
            return Obstacle.MONEY
        finally:
            self._wanted = {}
        return Obstacle.CONFIRMATION if self._is_asked else Obstacle.PURSE

    async def unused_purse(self, delivery: range) -> KeptPurse:
        """Return a purse of the smallest size that nobody has seen yet; raise `Waits` until there is one."""
        holding = [each.number for each in await self.directory.holding_terms(delivery.stop)]
        if not self._home.amounts_nano or not holding:
            raise Waits(Obstacle.SERVERS)
        amount_nano = min(self._home.amounts_nano)
        await fill_purses(self)
        self.compared.clear()  # after a restore, a purse that was just filled may have traded before
        for known in self.wallet.purses(from_term=holding[0]):
            if known.opening is None or known.place.amount_nano != amount_nano or self.is_set_aside(known):
                continue
            if not known.view.purse.filled and known.place.term in holding:
                await self._compare(known)
                purse = await self.look(known.name)
                if not purse.view.purse.filled and not self.wallet.promises(purse.name):
                    return purse
        raise Waits(await self._order_purse(holding[-1], amount_nano, until_s=delivery.start))

    async def awaits_purse(self) -> bool:
        """Tell whether the home has paid for a purse that its utility has not signed yet."""
        await fill_purses(self)
        orders = self.wallet.unsigned().items()
        return any([await find_order(self, first.place.term, name) for name, (first, *_) in orders])

    async def renew(self, name: str) -> bool:
        """Move the money of an offer's purse into a new purse; return False while that is under way.

        Moving it into the account would show the ledger's readers whose offer it was. If the utility no
        longer signs a purse of that size, or if hold nodes are lost, the money stays until the family takes
        it out, or until `renew_leftovers` can move it.
        """
        await fill_purses(self)  # which also completes, or cancels, an earlier attempt
        if any(first.paid_by == name for first, *_ in self.wallet.unsigned().values()):
            return False
        newest = (await self.nodes()).term.number
        known = self.wallet.purse(name)
        is_over = await self.is_over(known)
        can_leave = is_over or await self.directory.can_hold(known.place.term)
        if not can_leave or not await self.directory.can_hold(newest):
            return True
        if not is_over:
            await self._compare(known)
        purse = await self.look(name)
        amount_nano = purse.place.amount_nano
        if not purse.view.purse.offers or not self._is_renewable(purse):
            return True
        if self.wallet.free_nano(purse) < amount_nano:
            return False  # the commitment of an earlier attempt has yet to expire
        # A restored wallet stops its search at the first order that was never placed, so leave no such gap.
        for order_id, (first, *_) in self.wallet.unsigned().items():
            if first.place[:2] == (newest, amount_nano) and await find_order(self, newest, order_id) is None:
                self.wallet.forget(order_id)
        await renew_purse(self, name, amount_nano)
        await self.look(name)
        return False

    def _is_renewable(self, purse: KeptPurse) -> bool:
        amount_nano, view = purse.place.amount_nano, purse.view
        return (
            amount_nano in self._home.amounts_nano
            and view.balance_nano >= amount_nano
            and not view.purse.frozen
        )

    async def renew_leftovers(self, *, unless: Container[str] = ()) -> None:
        """Renew the purses of offers that have ended without that, or that a restore has lost."""
        for purse in self.wallet.purses():
            is_free = purse.name not in self.reserved and purse.name not in unless
            if purse.view.purse.offers and is_free and self._is_renewable(purse):
                with self.noting_refusal():
                    await self.renew(purse.name)

    async def has_seat(self, node_key: bytes, term: int) -> bool:
        """Tell whether a term lists a hold node's key. A restored ledger may not have opened the term yet."""
        if term > (await self.nodes()).term.number:
            return False
        return any(node.public_key == node_key for node in (await self._term(term)).nodes)

    async def find_paid(self, payment: Payment) -> Paid | None:
        """Return what the ledger has paid for a commitment, if it has."""
        commitment = payment.held.commitment
        asked = PaidRef(term=commitment.term, commitment_id=commitment_id(self.chain_id, commitment))
        try:
            return await self.relay("read_paid", asked, Paid)
        except NodeRefused as refusal:
            if refusal.code != NotFound.code:
                raise
        return None

    async def take_out(self, *, all_of_it: bool, waiting: Container[str] = ()) -> dict[str, int]:
        """Move free money from the purses into the home's account.

        Without `all_of_it`, only the `waiting` purses are emptied, and unused purses whose term is over.
        Those have made no trade that could then be linked to the home's name. Reserved purses stay as they
        are.

        Returns the purses that must wait because they get no votes, each with the end of its term.
        """
        later = {}
        for known in self.wallet.purses():
            if not known.view.balance_nano or known.name in self.reserved:
                continue
            with self.noting_refusal():
                is_unused = known.opening is not None and not self.wallet.promises(known.name)
                is_unused = is_unused and not known.view.purse.offers
                is_wanted = all_of_it or known.name in waiting or (is_unused and await self.is_over(known))
                if is_wanted and not await self._empty(known.name):
                    later[known.name] = (await self._term(known.place.term)).ends_at_s
        return later

    async def _empty(self, name: str) -> bool:
        """Move a purse's free money into the account; return False if that must wait for its term's end."""
        purse = await self.look(name)
        if not purse.view.balance_nano:
            return True
        if await self.is_over(purse):
            await self.reclaim(name)
        elif purse.view.purse.frozen or not await self.directory.can_hold(purse.place.term):
            return False
        else:
            try:
                await self._withdraw_free(purse)
            except (NotHeld, PurseSpoiled):
                return False
        await self.look(name)
        return True

    async def _withdraw_free(self, purse: KeptPurse) -> None:
        await self.complete(purse.name)
        for held, way in self.wallet.promises(purse.name):
            is_open = held.commitment.number not in purse.view.purse.used
            if isinstance(way, Exit) and is_open and self.now_s() < held.commitment.expires_at_s:
                await self.exit(held, way)
        await self._compare(purse)
        if (free_nano := self.wallet.free_nano(await self.look(purse.name))) > 0:
            await self.withdraw(purse.name, free_nano)

    async def search(self) -> None:
        """After a restore, add the purses that this wallet has ordered or was paid into since its backup."""
        terms = await self.directory.terms_since(self.now_s() - SEARCHED_S, at_least=SEARCHED_TERMS)
        for term in terms:
            await self._search_orders(term.number)
            await self._search_earnings(term.number)
        with self.noting_refusal():
            await fill_purses(self)
        for purse in self.wallet.purses(from_term=terms[0].number):
            await self.look(purse.name)

    async def find_restored(self) -> None:
        """Update the wallet with the orders and withdrawals that a hold node has repeated after a restore.

        Only the running terms are searched, and at least the last two.
        """
        terms = await self.directory.terms_since(self.now_s(), at_least=2)
        for term in terms:
            await self._search_orders(term.number)
        with self.noting_refusal():
            await fill_purses(self)
        for purse in self.wallet.purses(from_term=terms[0].number):
            if purse.opening is not None or purse.view.balance_nano:
                await self._void_if_lost(await self.look(purse.name))

    async def _void_if_lost(self, purse: KeptPurse) -> None:
        """Write off a purse whose series a restored ledger has replaced. That ledger never charged for it."""
        if purse.opening is None or purse.view.purse.filled:
            return
        if (series := await self._series_of(purse.place.term, purse.place.amount_nano)) is None:
            return
        try:
            verify_opening(self.chain_id, purse.name, purse.opening, series)
        except ProofRefused:
            self.wallet.void(purse.name)

    async def _series_of(self, term: int, amount_nano: int) -> Series | None:
        try:
            return await self.series(term, amount_nano)
        except Refused as refusal:
            if refusal.code != NotFound.code:
                raise
        return None

    async def _search_orders(self, term: int) -> None:
        for amount_nano in self._home.amounts_nano:
            if (series := await self._series_of(term, amount_nano)) is not None:
                while await find_order(self, term, order_id := purpose_of(self.wallet.order(series, 1))):
                    pass
                self.wallet.forget(order_id)

    async def _search_earnings(self, term: int) -> None:
        is_found = True
        while is_found:
            is_found = False
            for name in self.wallet.next_for_payments(term, LOOK_AHEAD):
                view = await self.relay("read_purse", PurseRef(purse=name, term=term), PurseView)
                while (view.balance_nano or view.purse.used) and not self.wallet.owns(name):
                    is_found = bool(self.wallet.open_for_payments(term))

    async def _term(self, number: int) -> Term:
        return (await self.nodes(number)).term


def purse_for(price_nano: int, amounts_nano: Sequence[int]) -> int | None:
    """Return the smallest standard purse amount that covers a price, or None. One purse pays a trade."""
    return min((each for each in amounts_nano if each >= price_nano), default=None)


def sums_of(wallets: Iterable[Wallet], now_s: int, searched_ns: int) -> PurseSums:
    """Return the total and the held money in all purses, according to the wallets' local records."""
    total_nano = free_nano = 0
    for wallet in wallets:
        for purse in wallet.purses():
            total_nano += purse.view.balance_nano
            if purse.opening is None and purse.paid_by and not wallet.purse(purse.paid_by).view.balance_nano:
                total_nano += purse.place.amount_nano  # it is on its way from an offer's purse
                free_nano += purse.place.amount_nano
            free_nano += max(
                wallet.free_nano(purse._replace(view=replace(purse.view, block_time_s=now_s))), 0
            )
    return PurseSums(total_nano=total_nano, held_nano=total_nano - free_nano, searched_ns=searched_ns)


def made_at_ns(desk: Path) -> int:
    """Return when the newest wallet's key file was created on this disk. A restore changes this time."""
    return max((each / SECRET_FILE).stat().st_ctime_ns for each in _wallet_folders(desk))
