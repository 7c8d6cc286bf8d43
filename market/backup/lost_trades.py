"""Find on a network's ledger the private trades and purses that a restored market's backup lacks.

The ledger does not say whose they are. So the restore stores the payments, and each hosted agent declares
those of its own wallet. Otherwise a buyer would also be billed for the energy, and a seller paid twice.
"""

from collections.abc import Iterable
from contextlib import suppress

from chaincode.api.records import decode, is_bearer, organisation_of
from chaincode.escrow.records import Ordered, Paid, Settle
from identity.errors import IdentityError
from market.agents.private.purses import LOOK_AHEAD, wallet_secret
from market.holds.home import Payment
from market.holds.purse_keys import PurseKeys, PursePlace
from market.read_model.blocks import read_block
from market.service.private_trading import desk_of
from market.service.wallet_copies import add_lost_payments, restore_wallets
from market.storage.folder import Town
from network.client import AsyncClient, Event, Refused


async def recover_trades(town: Town, client: AsyncClient, hosted: Iterable[str], heights: range) -> bool:
    """Store the payments of some blocks, and give a wallet to each `hosted` home that has traded in them.

    Returns False if the gateways have pruned some of the blocks. May raise `ClientError`.
    """
    own = town.settings.organisation
    payments: list[Payment] = []
    payers = set[str]()
    is_complete = False
    with suppress(Refused):
        async for event in client.events(max(heights.start, 1), to_height=heights.stop, contract="escrow"):
            if event.name == "purses_ordered" and not is_bearer(payer := event.read(Ordered).payer):
                payers.add(payer)
            elif event.name == "settled":
                paid = event.read(Paid)
                if own in (organisation_of(paid.purse), organisation_of(paid.payee)):
                    payments += await _payment_of(client, event)
        is_complete = True
    add_lost_payments(town, payments)
    payees = {each.deal.payee: each.held.commitment.term for each in payments}
    payees = {purse: term for purse, term in payees.items() if organisation_of(purse) == own}
    for home in hosted:
        desk = desk_of(town, home)
        if not (desk.path / "keys").exists() and (
            town.party(home) in payers or _was_paid(town, home, payees)
        ):
            restore_wallets(desk, {})  # its agent derives the wallet from its key, and searches for purses
    return is_complete


async def _payment_of(client: AsyncClient, settled: Event) -> list[Payment]:
    """Read a payment's deal from its transaction. A plug-in's call has none that could be read."""
    [stored] = [each async for each in client.blocks(settled.height, to_height=settled.height)]
    calls = read_block(stored, [settled], settled.block_time_s).calls
    signed = (each.signed for each in calls if each.events and each.signed)
    requests = [decode(each.arguments, Settle) for each in signed if each.function == "escrow:settle"]
    return [Payment(held=each.held, deal=each.deal) for each in requests]


def _was_paid(town: Town, home: str, payees: dict[str, int]) -> bool:
    """Tell whether one of the first purses that a home's agent opens in a term is among the `payees`."""
    if not payees:
        return False
    try:
        secret = wallet_secret(town.agent(home))
    except IdentityError:  # the restore reports the damaged key
        return False
    keys = PurseKeys(secret, chain_id=town.settings.chain_id, organisation=town.settings.organisation)
    places = (
        PursePlace(term, 0, 1, batch, 0) for term in set(payees.values()) for batch in range(LOOK_AHEAD)
    )
    return any(keys.name(place) in payees for place in places)
