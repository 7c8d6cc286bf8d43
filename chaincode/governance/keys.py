"""State keys of `governance`."""

from chaincode.api import keys

OBSERVERS = "observers"
"""Whether anybody's node may observe, or listed ones alone."""

LAST = "last"
"""The number of the newest proposal."""

CONSENSUS = "parameters/consensus"
MARKET = "parameters/market"
EXISTENCE = "parameters/existence"

CLOCK = "clock"
"""Where a test ledger keeps the clock that its contracts go by: among the ledger's own facts."""


def seat(node: str) -> str:
    """`seat/<node>`: a validator."""
    return keys.join("seat", node)


def offer(node: str) -> str:
    """`offer/<node>`: a seat that the node may take."""
    return keys.join("offer", node)


TURNOVER = "turnover"
"""The last change of active seats."""


def owner(address: bytes) -> str:
    """`owner/<address>`: the node that a validator key belongs to, for ever."""
    return keys.join("owner", address.hex())


def rules(from_height: int) -> str:
    """`rules/<height>`: the version of the rules from a height on; key order is height order."""
    return keys.join("rules", keys.number(from_height))


ROLL_CALL = "roll-call"
"""Validators that have signed shortly before an upgrade."""


def software(organisation: str) -> str:
    """`software/<organisation>`: what its validators have installed."""
    return keys.join("software", organisation)


def newcomer(organisation: str) -> str:
    """`newcomer/<organisation>`: has a vote from its first proposal or vote on; without validators alone."""
    return keys.join("newcomer", organisation)


def observer(node_id: str) -> str:
    """`observer/<node id>`: a node that is listed."""
    return keys.join("observer", node_id)


def misbehaviour(height: int, number: int) -> str:
    """`misbehaviour/<height>/<number>`: in the order in which blocks have brought it."""
    return keys.join("misbehaviour", keys.number(height), keys.number(number))


def proposal(number: int) -> str:
    """`proposal/<number>`: in the order in which they were opened."""
    return keys.join("proposal", keys.number(number))


def open_proposal(organisation: str, number: int) -> str:
    """`open/<organisation>/<number>`: the proposals of an organisation that are open."""
    return keys.join("open", organisation, keys.number(number))


def withdrawn(organisation: str, number: int) -> str:
    """`withdrawn/<organisation>/<number>`: withdrawn proposals whose time has not ended yet."""
    return keys.join("withdrawn", organisation, keys.number(number))


def vote(number: int, organisation: str) -> str:
    """`vote/<number>/<organisation>`."""
    return keys.join("vote", keys.number(number), organisation)
