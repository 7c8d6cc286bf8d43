"""State keys of `existence`."""

from chaincode.api import keys

REMOVALS = "removals"
"""How many removals of manufacturers have been applied to the rolls."""

NEWEST = "newest"


def epoch(number: int) -> str:
    """`epoch/<number>`."""
    return keys.join("epoch", keys.number(number))


def tally(number: int) -> str:
    """`tally/<epoch>`."""
    return keys.join("tally", keys.number(number))


def roll(organisation: str) -> str:
    """`roll/<organisation>`."""
    return keys.join("roll", organisation)


def place(organisation: str, number: int) -> str:
    """`place/<organisation>/<number>`: the meter at this position in the organisation's list of witnesses."""
    return keys.join("place", organisation, keys.number(number))


def witness(lfdi: str) -> str:
    """`witness/<lfdi>`."""
    return keys.join("witness", lfdi)


def enlisted(lfdi: str) -> str:
    """`enlisted/<lfdi>`: the version of a meter's latest enlistment as a witness."""
    return keys.join("enlisted", lfdi)


def revoked(organisation: str, lfdi: str) -> str:
    """`revoked/<organisation>/<lfdi>`: a revoked meter. A former owner cannot revoke it for the new one."""
    return keys.join("revoked", organisation, lfdi)


def tree_request(epoch: int, lfdi: str) -> str:
    """`tree_request/<epoch>/<lfdi>`."""
    return keys.join("tree_request", keys.number(epoch), lfdi)


def tree(epoch: int, root: str) -> str:
    """`tree/<epoch>/<root>`."""
    return keys.join("tree", keys.number(epoch), root)


def spent(epoch: int, key_hash: str) -> str:
    """`spent/<epoch>/<SHA-256 of the one-time key>`."""
    return keys.join("spent", keys.number(epoch), key_hash)
