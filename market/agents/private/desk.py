"""A home's folder of private trades, which its page and its agent share; nothing here needs a network.

The page writes what the family decides, and the agent what follows from it. Each change replaces one file
under a short lock, so the two may be different processes, and either may be killed.
"""

import secrets
import shutil
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from pathlib import Path
from typing import Final, TypeVar

from msgspec.structs import replace

from chaincode.api import Record
from chaincode.api.records import MalformedRecord, decode, encode
from chaincode.escrow.records import Order
from identity import files
from market.agents.private.codes import code_of, key_of
from market.agents.private.trade import (
    STANDING,
    PayeePurse,
    SaleLimits,
    StoredOffer,
    StoredTrade,
    TradeStage,
    is_usual,
    terms_of,
)
from market.negotiation.errors import BadAddress, Ended, OutOfTurn, TermsRefused, TooManyNegotiations, damaged
from market.negotiation.negotiation import Negotiation
from market.negotiation.sealing import NegotiationKey
from market.negotiation.terms import Message, MessageKind, Side, Terms
from wattloom.file_locks import lock_file
from wattloom.formats import FORMAT_FILE, FolderFormat

DESK_FOLDER: Final = FolderFormat("private trades")

PRIVATE: Final = "private"
"""Name of the folder of private trades, both in a home's folder and in a market (one subfolder per home)."""

CODE, PURSES, ORDER, TAKE_OUT = "code.json", "purses.json", "order-{:.16}.json", "take-out.json"
SALE_LIMITS, STANDING_PAYEES = "sale-limits.json", "standing-payees.json"
WAITING_PURSES, HOLD_NODE_KEY = "waiting-purses.json", "hold-node.json"

MAX_OWN_OFFERS, MAX_SPARE_KEYS = 50, 10
"""The maximum numbers of a home's own offers and of its codes.

An offer counts until its hold would expire, and a code until `forget` deletes it. Each uses a key on the
backbone, where all hosted homes share one limit.
"""

MAX_PUBLIC_OFFERS: Final = 10
"""The maximum number of a home's public offers for the future, including those that it has withdrawn.

The agent's standing offers do not count.
"""

T = TypeVar("T")
Stored = Record | Sequence[Record] | dict[str, int] | str | bool


class OfferExceeded(TermsRefused):
    """A sale is larger than the rest of the public offer that it belongs to."""

    def __init__(self, free_wh: int) -> None:
        super().__init__(f"the offer has {free_wh} Wh left")
        self.free_wh = free_wh


class PurseSums(Record, frozen=True, kw_only=True):
    """The money in a home's purses, as its agent has seen it last.

    Fields
    ------
    held_nano : the part that is promised to sellers
    searched_ns : time of change of the wallet's key file when the ledger was searched for its purses
    """

    total_nano: int = 0
    held_nano: int = 0
    searched_ns: int = 0


class AskedOrder(Record, frozen=True, kw_only=True):
    """An order of purses that the family must confirm, because its agent may not take the home's money."""

    order: Order
    until_s: int


class PrivateTradeStore:
    """A home's folder of private trades, created on first use. A damaged file raises `Unreadable`."""

    def __init__(self, path: Path) -> None:
        self.path: Final = path
        if self.is_used:
            DESK_FOLDER.require(path)

    @property
    def is_used(self) -> bool:
        """Whether the home has ever used private trading, so that its folder exists."""
        return (self.path / FORMAT_FILE).exists()

    def code_key(self) -> str | None:
        """Return the name of the key behind the home's current code, to which neighbours send offers."""
        return self._read(CODE, str)

    def code(self) -> str | None:
        """Return the code by which neighbours reach the home."""
        name = self.code_key()
        return None if name is None else code_of(self.key(name).public_key)

    def new_code(self) -> str:
        """Create a new code for receiving offers, replacing the old one. Trades in progress continue.

        Raises
        ------
        TooManyNegotiations : the home has made too many codes lately
        """
        with self.locked():
            if len(self._spare_keys()) >= MAX_SPARE_KEYS:
                raise TooManyNegotiations(f"the home has {MAX_SPARE_KEYS} unused codes")
            name = self._new_key()
            self._write(CODE, name)
        return code_of(self.key(name).public_key)

    def end_code(self) -> None:
        """Withdraw the home's code, so that it receives no new offers."""
        self._set(CODE, None)

    def key(self, name: str) -> NegotiationKey:
        """Return a key by its name. May raise `KeyFileError`."""
        return NegotiationKey.load(self.path / "keys" / name)

    def trades(self) -> list[StoredTrade]:
        """Return all trades, the latest delivery first."""
        found = filter(None, (self.trade(file.stem) for file in self.path.glob("trades/*.json")))
        return sorted(found, key=lambda each: (-each.delivery.start, each.trade_id))

    def trade(self, trade_id: str) -> StoredTrade | None:
        """Return a trade; None if there is no such trade."""
        is_name = trade_id.isascii() and trade_id.isalnum() and len(trade_id) <= 64
        return self._read(f"trades/{trade_id}.json", StoredTrade) if is_name else None

    def offer(
        self,
        code: str,
        side: Side,
        *,
        energy_wh: int,
        price_nano_per_wh: int,
        delivery: range,
        at_s: int,
        name: str = "",
        their_name: str = "",
        trade_id: str = "",
    ) -> StoredTrade:
        """Start a trade with an offer under a new key. If `trade_id` exists already, return that trade.

        Raises
        ------
        BadAddress : the code is invalid, or is the home's own or that of its public offer
        MessageRefused : the terms are beyond the limits, or delivery has begun
        TooManyNegotiations : the home has made too many offers lately
        """
        theirs = key_of(code)
        trade_id = trade_id or secrets.token_hex(8)
        if any(self.key(name).public_key == theirs for name in self.open_keys(at_s)):
            raise BadAddress("this is the home's own code")
        terms = terms_of(energy_wh, price_nano_per_wh, delivery)
        with self.locked():
            if (known := self.trade(trade_id)) is not None:
                return known
            own = (each for each in self.trades() if each.messages[0].message.sender is each.side)
            if sum(at_s < each.terms.expires_at_s for each in own) >= MAX_OWN_OFFERS:
                raise TooManyNegotiations(f"the home has made {MAX_OWN_OFFERS} offers")
            key = NegotiationKey.generate()
            seller, buyer = (key.public_key, theirs)[:: 1 if side is Side.SELLER else -1]
            first = Message(
                kind=MessageKind.OFFER, sender=side, seller=seller, buyer=buyer, answers=None, terms=terms
            )
            said = _said(Negotiation(side), first, key, at_s)
            trade = StoredTrade(
                trade_id=trade_id,
                key=self._new_key(key),
                side=side,
                messages=list(said.messages),
                salt=secrets.token_hex(32),
                own_name=name,
                their_name=their_name,
            )
            self.put(trade)
        return trade

    def public_offers(self) -> list[StoredOffer]:
        """Return the home's public offers, the earliest delivery first."""
        found = (self._read(f"offers/{file.name}", StoredOffer) for file in self.path.glob("offers/*.json"))
        return sorted(filter(None, found), key=lambda each: (each.delivery.start, each.offer_id))

    def public_offer(self, offer_id: str) -> StoredOffer | None:
        """Return one of the home's public offers; None if there is no such offer."""
        return next((each for each in self.public_offers() if each.offer_id == offer_id), None)

    def offer_with_key(self, name: str) -> StoredOffer | None:
        """Return the public offer to which a key belongs, if any."""
        return next((each for each in self.public_offers() if each.key == name), None)

    def open_keys(self, at_s: int) -> set[str]:
        """Return the names of the keys at which a neighbour may start a trade: code and open offers."""
        offered = (each.key for each in self.public_offers() if each.is_open(at_s))
        return set(filter(None, (self.code_key(), *offered)))

    def publish(self, terms: Terms, *, at_s: int, offer_id: str = "") -> StoredOffer:
        """Have the agent publish an offer under a new key. If `offer_id` exists already, return that offer.

        Raises
        ------
        TermsRefused : the terms are beyond the limits, or delivery has begun
        TooManyNegotiations : the home has too many public offers
        """
        if not is_usual(terms) or at_s >= terms.starts_at_s:
            raise TermsRefused("energy, price or time are beyond the limits of a private trade")
        with self.locked():
            if (known := self.public_offer(offer_id)) is not None:
                return known
            counted = sum(at_s < each.delivery.start for each in self.public_offers() if not each.is_standing)
            if counted >= MAX_PUBLIC_OFFERS and not offer_id.startswith(STANDING):
                raise TooManyNegotiations(f"the home has made {MAX_PUBLIC_OFFERS} public offers")
            offer = StoredOffer(offer_id=offer_id or secrets.token_hex(8), key=self._new_key(), terms=terms)
            files.make_folder(self.path / "offers")
            self._write(f"offers/{offer.offer_id}.json", offer)
        return offer

    def withdraw(self, offer: StoredOffer, *, at_s: int) -> None:
        """Withdraw a public offer, close its key, and decline its negotiations. Agreed sales continue."""
        with self.locked():
            for trade in self.trades():
                if trade.key == offer.key and not trade.is_agreed and trade.may_leave(at_s):
                    self.put(replace(trade, left=trade.side))
            self._change_offer(offer, is_withdrawn=True)

    def sale_limits(self) -> SaleLimits | None:
        """Return the limits of the agent's own sales, which may have ended; None if none were ever set."""
        return self._read(SALE_LIMITS, SaleLimits)

    def set_sale_limits(self, limits: SaleLimits) -> None:
        """Let the agent publish offers and confirm sales by itself, within these limits."""
        self._set(SALE_LIMITS, limits)
        files.make_folder(self.path / "keys")  # a trader runs only for a folder that has this one

    def stop_selling(self, *, at_s: int) -> None:
        """End the agent's own sales now, and withdraw its standing offer. Agreed sales continue."""
        if (limits := self.sale_limits()) is not None and at_s < limits.until_s:
            self._set(SALE_LIMITS, replace(limits, until_s=at_s))
        for offer in self.public_offers():
            if offer.is_standing and offer.is_open(at_s):
                self.withdraw(offer, at_s=at_s)

    def standing_payees(self) -> list[PayeePurse]:
        """Return the purses into which the last sale from a standing offer was to be paid."""
        return self._read(STANDING_PAYEES, list[PayeePurse]) or []

    def note_standing_payees(self, payees: list[PayeePurse]) -> None:
        """Store the purses that the next sales from standing offers use again."""
        self._set(STANDING_PAYEES, payees)

    def note_offer(self, offer: StoredOffer, **changes: object) -> StoredOffer:
        """Store the agent's progress with a public offer, and return the offer as it now stands."""
        with self.locked():
            return self._change_offer(offer, **changes)

    def _change_offer(self, offer: StoredOffer, **changes: object) -> StoredOffer:
        before = self.public_offer(offer.offer_id) or offer
        if (after := replace(before, **changes)) != before:
            self._write(f"offers/{offer.offer_id}.json", after)
        return after

    def accept(
        self, trade_id: str, *, answers: str, at_s: int, check: Callable[[StoredTrade], None] | None = None
    ) -> StoredTrade:
        """Accept the terms of the message that `answers` names. May raise `MessageRefused`.

        `check` is called with the trade under the folder's lock, and may raise an error to prevent this.
        """
        return self._answer(trade_id, answers, MessageKind.ACCEPT, at_s, check)

    def decline(self, trade_id: str, *, answers: str, at_s: int) -> StoredTrade:
        """Decline the terms of the message that `answers` names, unless they are already answered."""

        def decline(trade: StoredTrade) -> StoredTrade:
            is_unanswered = trade.answers == answers and trade.stage(at_s) is TradeStage.YOUR_TURN
            return replace(trade, left=trade.side) if is_unanswered else trade

        return self.change(trade_id, decline)

    def counter(
        self, trade_id: str, *, answers: str, energy_wh: int, price_nano_per_wh: int, at_s: int
    ) -> StoredTrade:
        """Answer with another energy or price for the same time. May raise `MessageRefused`."""
        changes = {"energy_wh": energy_wh, "price_nano_per_wh": price_nano_per_wh}
        return self._answer(trade_id, answers, MessageKind.COUNTER, at_s, None, **changes)

    def leave(self, trade_id: str, *, at_s: int) -> StoredTrade:
        """Decline or withdraw from a trade; raise `Ended` if the money is held or delivery has begun."""

        def leave(trade: StoredTrade) -> StoredTrade:
            if trade.left is None and not trade.may_leave(at_s):
                raise Ended("the money is held, or delivery has begun")
            return replace(trade, left=trade.left or trade.side)

        return self.change(trade_id, leave)

    def change(self, trade_id: str, how: Callable[[StoredTrade], StoredTrade]) -> StoredTrade:
        """Apply `how` to the stored trade under the lock, and return it; raise `BadAddress` if unknown."""
        with self.locked():
            before = self.trade(trade_id)
            if before is None:
                raise BadAddress(f"there is no trade {trade_id[:64]!a}")
            if (after := how(before)) != before:
                self.put(after)
        return after

    def put(self, trade: StoredTrade) -> None:
        """Store a trade. The caller must hold the lock."""
        self._write(f"trades/{trade.trade_id}.json", trade)

    def drop(self, trade: StoredTrade) -> None:
        """Delete a trade. The caller must hold the lock."""
        (self.path / "trades" / f"{trade.trade_id}.json").unlink()

    def forget(self, before_s: int, *, offers_before_s: int = 0) -> None:
        """Delete the closed trades and offers that were to begin before these times, and unneeded keys."""
        with self.locked():
            for offer in self.public_offers():
                if offer.is_closed and offer.delivery.start < offers_before_s:
                    (self.path / "offers" / f"{offer.offer_id}.json").unlink()
            for trade in self.trades():
                if trade.is_closed and trade.delivery.start < before_s:
                    self.drop(trade)
            for folder in self._spare_keys():
                shutil.rmtree(folder)

    def purses(self) -> PurseSums:
        """Return the money in the home's purses."""
        return self._read(PURSES, PurseSums) or PurseSums()

    def note_purses(self, sums: PurseSums) -> None:
        """Store the money in the home's purses."""
        self._set(PURSES, None if sums == PurseSums() else sums)

    def asked_order(self, agent_id: str, at_s: int) -> AskedOrder | None:
        """Return an agent's order of purses that awaits the family's approval, or None if there is none.

        Orders are stored per agent key, because only that key receives the purses.
        """
        found = self._read(ORDER.format(agent_id), AskedOrder)
        return found if found is not None and at_s < found.until_s else None

    def ask_to_order(self, agent_id: str, asked: AskedOrder | None) -> None:
        """Store an agent's order of purses that awaits the family's approval. Pass None once it is placed."""
        self._set(ORDER.format(agent_id), asked)

    def takes_out(self) -> bool:
        """Tell whether the family has asked to move its purses' money into its account."""
        return bool(self._read(TAKE_OUT, bool))

    def take_out(self, *, is_wanted: bool = True) -> None:
        """Have the agent move all free money from the purses into the home's account."""
        self._set(TAKE_OUT, is_wanted or None)

    def waiting_purses(self) -> dict[str, int]:
        """Return the purses that are to be emptied but get no votes, each with the end of its term."""
        return self._read(WAITING_PURSES, dict[str, int]) or {}

    def note_waiting_purses(self, ends_at_s: dict[str, int]) -> None:
        """Store the purses that the agent empties as soon as it can, at the latest after their term."""
        self._set(WAITING_PURSES, ends_at_s or None)

    def hold_node_key(self) -> str | None:
        """Return the public key that the utility's hold node had when the agent last looked, in hex."""
        return self._read(HOLD_NODE_KEY, str)

    def note_hold_node_key(self, key: str) -> None:
        """Store the public key of the utility's hold node."""
        self._set(HOLD_NODE_KEY, key)

    def is_settled(self) -> bool:
        """Tell whether all purses are empty, and all trades and offers closed, so that the folder may go."""
        is_closed = [each.is_closed for each in self.trades()] + [
            each.is_closed for each in self.public_offers()
        ]
        return not self.purses().total_nano and all(is_closed)

    @contextmanager
    def locked(self) -> Iterator[None]:
        """Create the folder if needed, and hold its lock. The caller must not wait for anything meanwhile."""
        files.make_folder(self.path / "trades")
        with lock_file(self.path / "desk.lock", wait=True):
            if not self.is_used:
                DESK_FOLDER.write(self.path)
            yield

    def _answer(
        self,
        trade_id: str,
        answers: str,
        kind: MessageKind,
        at_s: int,
        check: Callable[[StoredTrade], None] | None,
        **changes: int,
    ) -> StoredTrade:
        def answer(trade: StoredTrade) -> StoredTrade:
            last = trade.negotiation.last
            terms = replace(trade.terms, **changes)
            if (last.answers, last.sender, last.kind, last.terms) == (answers, trade.side, kind, terms):
                return trade  # the form was sent twice
            if trade.answers != answers or trade.stage(at_s) is not TradeStage.YOUR_TURN:
                raise OutOfTurn("the trade has changed meanwhile")
            offer = self.offer_with_key(trade.key)
            if offer is not None and terms.energy_wh > (free_wh := offer.free_wh(self.trades())):
                raise OfferExceeded(free_wh)
            if check is not None:
                check(trade)
            said = _said(trade.negotiation, trade.negotiation.draft(kind, terms), self.key(trade.key), at_s)
            return replace(trade, messages=list(said.messages))

        return self.change(trade_id, answer)

    def _spare_keys(self) -> list[Path]:
        needed = {self.code_key(), *(each.key for each in self.trades())}
        needed |= {each.key for each in self.public_offers() if not each.is_closed}
        return [each for each in self.path.glob("keys/*") if each.name not in needed]

    def _new_key(self, key: NegotiationKey | None = None) -> str:
        """Store a key under a new name. After a crash, `forget` deletes the unreferenced partial file."""
        name = secrets.token_hex(8)
        (key or NegotiationKey.generate()).save(self.path / "keys" / name)
        return name

    def _read(self, name: str, kind: type[T]) -> T | None:
        try:
            return decode((self.path / name).read_bytes(), kind)
        except FileNotFoundError:
            return None
        except MalformedRecord as error:
            raise damaged(self.path / name) from error

    def _set(self, name: str, value: Stored | None) -> None:
        with self.locked():
            file = self.path / name
            if value is None:
                file.unlink(missing_ok=True)
            elif not file.exists() or file.read_bytes() != encode(value):
                self._write(name, value)

    def _write(self, name: str, value: Stored) -> None:
        files.replace(self.path / name, encode(value), mode=files.PRIVATE)


def _said(negotiation: Negotiation, message: Message, key: NegotiationKey, at_s: int) -> Negotiation:
    if not is_usual(message.terms) or message.terms.energy_wh < 1:
        raise TermsRefused("energy, price or time are beyond the limits of a private trade")
    return negotiation.add(message.sign(key.signing), at_s=at_s)
