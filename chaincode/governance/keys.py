"""State keys of `governance`."""

from chaincode.api import keys

OBSERVERS = "observers"
"""The key of the setting that says whether any node may observe the ledger, or only listed nodes."""

LAST = "last"
"""The number of the newest proposal."""

CONSENSUS = "parameters/consensus"
MARKET = "parameters/market"
EXISTENCE = "parameters/existence"
PLUGIN_BUDGET = "parameters/plugins"

CLOCK = "clock"
"""The key of a test ledger's simulated clock. It is stored in the ledger's own part of the state."""


def seat(node: str) -> str:
    """`seat/<node>`: a validator."""
    return keys.join("seat", node)


def offer(node: str) -> str:
    """`offer/<node>`: a seat that the node may take."""
    return keys.join("offer", node)


TURNOVER = "turnover"
"""The last change of active seats."""


def owner(address: bytes) -> str:
    """`owner/<address>`: the node that a validator key permanently belongs to."""
    return keys.join("owner", address.hex())


def rules(from_height: int) -> str:
    """`rules/<height>`: the rules version that applies from a block height on. Keys sort by height."""
    return keys.join("rules", keys.number(from_height))


PLANNED_DATE = "planned-date"
"""The time at which the planned upgrade begins, until that time has come."""


def proposed_date(number: int) -> str:
    """`proposed_date/<number>`: the time at which the upgrade of a proposal would begin."""
    return keys.join("proposed_date", keys.number(number))


ROLL_CALL = "roll-call"
"""Validators that have signed shortly before an upgrade."""


def software(organisation: str) -> str:
    """`software/<organisation>`: the rules versions and plug-ins installed on its validators."""
    return keys.join("software", organisation)


def packages(organisation: str) -> str:
    """`packages/<organisation>`: the digests of the plug-ins' packages on its validators."""
    return keys.join("packages", organisation)


def newcomer(organisation: str) -> str:
    """`newcomer/<organisation>`: on a ledger without validators, one that has not proposed or voted yet."""
    return keys.join("newcomer", organisation)


def observer(node_id: str) -> str:
    """`observer/<node id>`: a node on the list of permitted observers."""
    return keys.join("observer", node_id)


def observer_owners(organisation: str) -> str:
    """`observer_owners/<organisation>`: whose the nodes are, as far as this organisation knows."""
    return keys.join("observer_owners", organisation)


def reader(organisation: str, node: str) -> str:
    """`reader/<organisation>/<node>`: a node that holds its organisation's private data."""
    return keys.join("reader", organisation, node)


def misbehaviour(height: int, number: int) -> str:
    """`misbehaviour/<height>/<number>`: a validator's offence. Keys sort in the order of recording."""
    return keys.join("misbehaviour", keys.number(height), keys.number(number))


def proposal(number: int) -> str:
    """`proposal/<number>`: a proposal. They are numbered in the order in which they were opened."""
    return keys.join("proposal", keys.number(number))


def action(number: int) -> str:
    """`action/<number>`: the action of a proposal that holds only a placeholder."""
    return keys.join("action", keys.number(number))


def changes(number: int) -> str:
    """`changes/<number>`: the parameters that a proposal names, and their old values."""
    return keys.join("changes", keys.number(number))


def open_proposal(organisation: str, number: int) -> str:
    """`open/<organisation>/<number>`: the proposals of an organisation that are open."""
    return keys.join("open", organisation, keys.number(number))


def withdrawn(organisation: str, number: int) -> str:
    """`withdrawn/<organisation>/<number>`: a withdrawn proposal whose deadline has not passed yet."""
    return keys.join("withdrawn", organisation, keys.number(number))


def vote(number: int, organisation: str) -> str:
    """`vote/<number>/<organisation>`."""
    return keys.join("vote", keys.number(number), organisation)


def approval(organisation: str, approver: str) -> str:
    """`approval/<organisation>/<approver>`: a member's approval of the organisation's new CA."""
    return keys.join("approval", organisation, approver)
