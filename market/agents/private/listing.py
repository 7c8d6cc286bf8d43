"""The agent's part of a public offer: it lists the offer on the ledger, lowers it, and recovers its money.

An offer is signed by a purse that nobody has seen before, and reaches the ledger through a hold node, so the
ledger does not name the home. Buyers pay into other purses, as in any private trade. The offer's purse thus
keeps its standard amount, which can move into a new purse in full once the offer has ended.
"""

from collections.abc import Iterable

from chaincode.api import NotFound
from chaincode.escrow.offers import Offer, Offered, OfferRef, PublishOffer, WithdrawOffer
from chaincode.escrow.statements import offer_statement, publication_statement, purpose_of
from market.agents.private.desk import PrivateTradeStore
from market.agents.private.purses import AgentPurses, Waits
from market.agents.private.trade import Obstacle, StoredOffer, StoredTrade
from market.holds.errors import NodeRefused
from market.holds.wallet import KeptPurse
from wattloom.errors import WattloomError


def wanted_wh(offer: StoredOffer, trades: Iterable[StoredTrade], at_s: int) -> int:
    """Return the energy that the ledger should list. It can never rise, so only held sales lower it."""
    return offer.terms.energy_wh - offer.sold_wh(trades) if offer.is_open(at_s) else 0


async def advance_offer(desk: PrivateTradeStore, offer: StoredOffer, wallets: list[AgentPurses]) -> None:
    """Take all steps of an offer that are possible now, and store what it is waiting for.

    `wallets` begins with the wallet of the agent's current key. Each step is safe to repeat.
    """
    try:
        while not offer.is_closed and (changes := await _next(desk, offer, wallets)):
            offer = desk.note_offer(offer, obstacle=None, **changes)
        desk.note_offer(offer, obstacle=None)
    except Waits as waits:
        desk.note_offer(offer, obstacle=waits.obstacle)
    except WattloomError:
        desk.note_offer(offer, obstacle=Obstacle.SERVERS)
        raise


async def _next(desk: PrivateTradeStore, offer: StoredOffer, wallets: list[AgentPurses]) -> dict[str, object]:
    """Do an offer's next step, and return the fields that it changes; none if nothing is to be done."""
    now_s = int(wallets[0].now_s())
    purses = next((each for each in wallets if each.wallet.owns(offer.purse or "")), None)
    if offer.purse is None and offer.is_open(now_s):
        purse = await wallets[0].unused_purse(offer.delivery)
        wallets[0].reserved.add(purse.name)
        return {"purse": purse.name, "purse_nano": purse.place.amount_nano}
    if offer.purse is None:
        if await wallets[0].awaits_purse():  # its money would be neither in the account nor in a purse
            raise Waits(Obstacle.PURSE)
        return {"is_closed": True}
    if (
        purses is None
    ):  # a restored wallet has yet to find the purse, and then renews it even without the offer
        if now_s < offer.delivery.start:
            raise Waits(Obstacle.PURSE)
        return {"listed_wh": 0, "is_closed": True}
    if (unsold_wh := wanted_wh(offer, desk.trades(), now_s)) != offer.listed_wh:
        return {"listed_wh": await _list(desk, offer, purses, purses.wallet.purse(offer.purse), unsold_wh)}
    if unsold_wh:
        return {}
    # The wallet of a former key gets no new purse, because the agent empties it into the account.
    if purses is wallets[0] and not await purses.renew(offer.purse):
        raise Waits(Obstacle.PURSE)
    purses.reserved.discard(offer.purse)
    return {"is_closed": True}


async def _list(
    desk: PrivateTradeStore, offer: StoredOffer, purses: AgentPurses, purse: KeptPurse, unsold_wh: int
) -> int:
    """Take one step towards listing `unsold_wh` on the ledger, and return the energy to store as listed."""
    if purses.now_s() >= offer.delivery.start:
        return 0  # the list has only offers for the future
    public = Offer(
        purse=purse.name,
        term=purse.place.term,
        energy_wh=offer.terms.energy_wh,
        price_nano_per_wh=offer.terms.price_nano_per_wh,
        negotiable=True,
        starts_at_s=offer.delivery.start,
        ends_at_s=offer.delivery.stop,
    )
    offer_id = purpose_of(public)
    signer = purses.wallet.signer(purse)
    try:
        found = await purses.relay(
            "read_offer", OfferRef(starts_at_s=public.starts_at_s, offer_id=offer_id), Offered
        )
    except NodeRefused as refusal:
        if refusal.code != NotFound.code:
            raise
        if not unsold_wh:
            return 0
        key = desk.key(offer.key)
        statement = publication_statement(purses.chain_id, offer_id=offer_id, negotiation_key=key.public_key)
        publication = PublishOffer(
            offer=public,
            public_key=signer.spki,
            signature=signer.sign(statement),
            opening=purse.opening,
            negotiation_key=key.public_key,
            key_signature=key.signing.sign(statement),
        )
        return (await purses.relay("publish_offer", publication, Offered)).unsold_wh
    if unsold_wh < found.unsold_wh:
        withdrawal = WithdrawOffer(
            starts_at_s=public.starts_at_s,
            offer_id=offer_id,
            unsold_wh=unsold_wh,
            public_key=signer.spki,
            signature=signer.sign(offer_statement(purses.chain_id, offer_id=offer_id, unsold_wh=unsold_wh)),
        )
        await purses.relay("withdraw_offer", withdrawal, Offered)
    elif unsold_wh > found.unsold_wh:  # a restored folder lacks some sales, and must not sell them again
        desk.withdraw(offer, at_s=int(purses.now_s()))
    return unsold_wh
