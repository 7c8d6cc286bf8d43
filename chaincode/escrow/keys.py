"""State keys of `escrow`."""

from chaincode.api import keys

NEWEST = "newest"


def hold_node(organisation: str) -> str:
    """`hold_node/<organisation>`: the organisation's hold node for the next term."""
    return keys.join("hold_node", organisation)


def market_node(organisation: str) -> str:
    """`market_node/<organisation>`: the hold node that the organisation's market has registered last."""
    return keys.join("market_node", organisation)


def hold_root(organisation: str) -> str:
    """`hold_root/<organisation>`: the root that its hold node recorded last."""
    return keys.join("hold_root", organisation)


def term(number: int) -> str:
    """`term/<number>`."""
    return keys.join("term", keys.number(number))


def series(term: int, organisation: str, amount_nano: int) -> str:
    """`series/<term>/<organisation>/<amount>`."""
    return keys.join("series", keys.number(term), organisation, str(amount_nano))


def blind_key(digest: str) -> str:
    """`blind_key/<SHA-256>`: marks a blind-signing key as used, so that no second series can have it."""
    return keys.join("blind_key", digest)


def purse(term: int, purse: str) -> str:
    """`purse/<term>/<purse>`."""
    return keys.join("purse", keys.number(term), purse)


def offer(starts_at_s: int, offer_id: str) -> str:
    """`offer/<time of delivery>/<id>`, so that offers are found by time."""
    return keys.join("offer", keys.number(starts_at_s), offer_id)


def offer_key(offer_id: str) -> str:
    """`offer_key/<id>`: the key under which buyers negotiate about an offer."""
    return keys.join("offer_key", offer_id)


def agreement(agreement_id: str) -> str:
    """`agreement/<id>`."""
    return keys.join("agreement", agreement_id)


def expiring(party_id: str, expires_at_s: int, agreement_id: str) -> str:
    """`expiring/<party>/<time>/<id>`: an agreement that a party has deployed or paid."""
    return keys.join("expiring", party_id, keys.number(expires_at_s), agreement_id)


def paid(term: int, commitment_id: str) -> str:
    """`paid/<term>/<commitment>`: what a commitment has paid."""
    return keys.join("paid", keys.number(term), commitment_id)


def energy_owed(term: int, seller: str, buyer: str) -> str:
    """`energy_owed/<term>/<seller's organisation>/<buyer's>`."""
    return keys.join("energy_owed", keys.number(term), seller, buyer)


def order(term: int, organisation: str, order_id: str) -> str:
    """`order/<term>/<organisation>/<id>`."""
    return keys.join("order", keys.number(term), organisation, order_id)
