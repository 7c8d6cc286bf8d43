"""Refusals of `governance`.

ChaincodeError
|-- NeedsVote           other organisations have a vote on this
|-- NotAnElector        the caller's organisation has no vote
|-- TooManyProposals    the caller's organisation has too many proposals open
|-- ProposalClosed      the proposal has been decided, withdrawn or has expired
|-- AlreadyVoted        the caller's organisation has voted
|-- LastOrganisation    the last organisation with a vote cannot be removed
|-- NoValidators        the ledger records no validators: a solo one
|-- TooFewValidators    too few active validators would stay
|-- TooFewSigning       too few of the other validators are known to sign now: a later try may succeed
|-- TooManyValidators   the ledger has as many seats as it takes
|-- ShareTooLarge       an organisation could stop the ledger alone
|-- KeyNotProven        the node has not signed the offer of its seat with its validator key
|-- AuthorityNotSigned  no active validator of the organisation has signed its new CA
|-- NotSuspended        the seat is active
|-- NodeIdMissing       observers are listed, and a validator has no node id
|-- TooManyObservers    the list is full
|-- UpgradePlanned      an upgrade is planned already
|-- UpgradeTooSoon      nodes would have no time to prepare
|-- NothingPlanned      no upgrade is planned
+-- TooFarAhead         the time lies beyond the market's horizon
"""

from chaincode.api.errors import ChaincodeError


class NeedsVote(ChaincodeError):
    """The action needs a proposal and a vote, because other organisations have voting rights too."""

    code = "NEEDS_VOTE"

    def __init__(self, *, electors: int) -> None:
        super().__init__(
            f"the organisations that vote ({electors}) decide this: open a proposal with governance:propose",
            electors=electors,
        )


class NotAnElector(ChaincodeError):
    """The caller's organisation has no vote: it has no active validator."""

    code = "NOT_AN_ELECTOR"

    def __init__(self, *, organisation: str) -> None:
        super().__init__(
            f"{organisation} has no vote: organisations with an active validator have one",
            organisation=organisation,
        )


class TooManyProposals(ChaincodeError):
    """The caller's organisation has too many open proposals, or has recently withdrawn too many."""

    code = "TOO_MANY_PROPOSALS"

    def __init__(self, *, kind: str, limit: int) -> None:
        remedy = "withdraw one of them" if kind == "open" else "wait until the time of one ends"
        super().__init__(f"an organisation has at most {limit} {kind} proposals: {remedy}", limit=limit)


class ProposalClosed(ChaincodeError):
    """The proposal has been decided or withdrawn, or it has expired."""

    code = "PROPOSAL_CLOSED"

    def __init__(self, *, number: int, status: str) -> None:
        super().__init__(f"proposal {number} is {status}", number=number, status=status)


class AlreadyVoted(ChaincodeError):
    """The caller's organisation has voted; a vote is final."""

    code = "ALREADY_VOTED"

    def __init__(self, *, number: int, organisation: str) -> None:
        super().__init__(
            f"{organisation} has voted on proposal {number}, and a vote is final",
            number=number,
            organisation=organisation,
        )


class LastOrganisation(ChaincodeError):
    """The organisation cannot be removed, because it is the only one with a vote."""

    code = "LAST_ORGANISATION"

    def __init__(self, *, organisation: str) -> None:
        super().__init__(
            f"{organisation} is the last organisation with a vote and cannot be removed",
            organisation=organisation,
        )


class NoValidators(ChaincodeError):
    """The action needs validators, but this is a solo ledger, which runs on one machine and records none."""

    code = "NO_VALIDATORS"

    def __init__(self) -> None:
        super().__init__("this ledger records no validators: make a network of it first")


class TooFewValidators(ChaincodeError):
    """The number of active validators would fall below the minimum, or is below it already."""

    code = "TOO_FEW_VALIDATORS"

    def __init__(self, *, active: int, least: int) -> None:
        super().__init__(
            f"{active} active validators would stay, the least is {least}: add others first",
            active=active,
            least=least,
        )


class TooFewSigning(ChaincodeError):
    """Too few of the remaining validators signed the newest block. Late signatures are not counted."""

    code = "TOO_FEW_SIGNING"

    def __init__(self, *, signing: int, needed: int, validators: int) -> None:
        super().__init__(
            f"without those who join or leave, {signing} of {validators} validators are known to sign, and "
            f"{needed} must: try again, and start or vote out those that are down",
            signing=signing,
            needed=needed,
            validators=validators,
        )


class ShareTooLarge(ChaincodeError):
    """An organisation would have a third or more of the validators, and so could stop the ledger alone."""

    code = "SHARE_TOO_LARGE"

    def __init__(self, *, organisation: str, seats: int, validators: int) -> None:
        super().__init__(
            f"{organisation} would have {seats} of {validators} validators, and must have less than a third: "
            "let the node observe until more organisations have validators",
            organisation=organisation,
            seats=seats,
            validators=validators,
        )


class KeyNotProven(ChaincodeError):
    """The signature does not prove possession of the offered key for this ledger's offer."""

    code = "KEY_NOT_PROVEN"

    def __init__(self, *, node: str) -> None:
        super().__init__(
            f"{node} has not signed the offer with the key that the members voted for: run "
            "`wattloom network take-seat` where its folder is",
            node=node,
        )


class AuthorityNotSigned(ChaincodeError):
    """The request for a new CA lacks the signature of an active validator of that organisation."""

    code = "AUTHORITY_NOT_SIGNED"

    def __init__(self, *, organisation: str, node: str) -> None:
        super().__init__(
            f"{node} is not an active validator of {organisation}, or has not signed this request: "
            f"{organisation} must run `wattloom network replace-ca` where its validator's folder is",
            organisation=organisation,
            node=node,
        )


class TooManyValidators(ChaincodeError):
    """The ledger has reached its limit of seats, including suspended ones."""

    code = "TOO_MANY_VALIDATORS"

    def __init__(self, *, limit: int) -> None:
        super().__init__(f"a ledger has at most {limit} validators", limit=limit)


class NotSuspended(ChaincodeError):
    """The seat is active, there is nothing to reinstate."""

    code = "NOT_SUSPENDED"

    def __init__(self, *, node: str) -> None:
        super().__init__(f"the validator {node} is active", node=node)


class NodeIdMissing(ChaincodeError):
    """The validator has no node ID, which it needs because only listed nodes may connect as peers."""

    code = "NODE_ID_MISSING"

    def __init__(self, *, node: str) -> None:
        super().__init__(
            f"the seat of {node} has no node_id, which it needs where observers are listed",
            node=node,
        )


class TooManyObservers(ChaincodeError):
    """The list of observers is full."""

    code = "TOO_MANY_OBSERVERS"

    def __init__(self, *, listed: int, limit: int) -> None:
        super().__init__(
            f"the list would have {listed} nodes, the limit is {limit}", listed=listed, limit=limit
        )


class UpgradePlanned(ChaincodeError):
    """An upgrade is planned already."""

    code = "UPGRADE_PLANNED"

    def __init__(self, *, version: int, from_height: int) -> None:
        super().__init__(
            f"rules {version} are planned from height {from_height}: have that cancelled first",
            version=version,
            from_height=from_height,
        )


class UpgradeTooSoon(ChaincodeError):
    """The upgrade's block height is too near for nodes to prepare."""

    code = "UPGRADE_TOO_SOON"

    def __init__(self, *, from_height: int, earliest: int) -> None:
        super().__init__(
            f"rules cannot begin at height {from_height}, {earliest} is the earliest",
            from_height=from_height,
            earliest=earliest,
        )


class NothingPlanned(ChaincodeError):
    """No upgrade is planned."""

    code = "NOTHING_PLANNED"

    def __init__(self) -> None:
        super().__init__("no upgrade is planned")


class TooFarAhead(ChaincodeError):
    """The time is beyond the market's horizon, perhaps because of a typing error."""

    code = "TOO_FAR_AHEAD"

    def __init__(self, *, time_s: int, latest_s: int) -> None:
        super().__init__(
            f"{time_s} lies too far ahead, the latest time is {latest_s} now: check the date",
            time_s=time_s,
            latest_s=latest_s,
        )
