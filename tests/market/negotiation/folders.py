"""Folders of negotiations, as an agent in Python keeps them and `wattloom negotiate list` reads them."""

from pathlib import Path

from market.negotiation.negotiator import Negotiator
from market.negotiation.routing import Backbone
from market.negotiation.sealing import NegotiationKey
from market.negotiation.terms import Side
from tests.market.negotiation.town import terms


def negotiator_in(folder, **options):
    """Return a new home's address, and its client of the backbone that is in the current folder."""
    key = NegotiationKey.generate()
    key.save(Path(folder))
    backbone = Backbone.load(Path("backbone/backbone.yaml"))
    return key.place.hex(), Negotiator(backbone, key, folder=Path(folder, "negotiations"), **options)


async def make_offer(buyer_folder, seller_folder, *, price_nano_per_wh):
    """Let one new home offer to buy a kWh from another."""
    _, buyer = negotiator_in(buyer_folder)
    seller_address, seller = negotiator_in(seller_folder)
    async with buyer, seller:
        await buyer.offer(seller_address, Side.BUYER, terms(price_nano_per_wh))
