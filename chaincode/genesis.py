"""The first state of a ledger: its organisations, accounts, validators and parameters."""

from collections.abc import Sequence
from typing import Annotated

from msgspec import UNSET, Meta, UnsetType, field
from msgspec.structs import replace

from chaincode.accounts import keys as account_keys
from chaincode.accounts.issuing import load_issuer
from chaincode.accounts.records import Account, Issuer, Supply
from chaincode.api import AlreadyExists, InvalidArgument, NotFound, Record, State
from chaincode.api.context import MarketClock
from chaincode.api.execution import LEDGER
from chaincode.api.keys import MAX_KEY_BYTES
from chaincode.api.records import AmountNano, Name, PartyId, decode, encode, organisation_of
from chaincode.api.state import MAX_VALUE_BYTES, Overlay
from chaincode.governance import keys as governance_keys
from chaincode.governance import seats
from chaincode.governance.keys import CLOCK as CLOCK
from chaincode.governance.records import (
    ConsensusLimits,
    ContractName,
    MarketRules,
    NodeId,
    Plugins,
    PublicKey,
    Seat,
    address_of,
)
from chaincode.governance.rules import FIRST_RULES
from chaincode.registry import keys as registry_keys
from chaincode.registry.membership import check_authority
from chaincode.registry.records import Organisation

__all__ = [
    "GenesisAccount",
    "GenesisEntry",
    "GenesisParameters",
    "GenesisSeat",
    "GenesisState",
    "Organisation",
    "write_genesis",
]


class GenesisSeat(Record, frozen=True, kw_only=True):
    """An initial validator; `node_id` is its node's peer ID."""

    organisation: Name
    node: Name
    public_key: PublicKey
    node_id: NodeId | None = None


class GenesisParameters(Record, frozen=True, kw_only=True):
    """The ledger's initial parameters. Without `consensus`, the engine uses its own genesis document."""

    consensus: ConsensusLimits | None = None
    market: MarketRules = MarketRules()


def write_validators(state: State, validators: Sequence[GenesisSeat]) -> None:
    """Store the initial validators.

    Raises
    ------
    InvalidArgument : there are more than a ledger takes
    AlreadyExists : a node or a key is named twice
    """
    if len(validators) > seats.MAX_SEATS:
        raise InvalidArgument(reason=f"validators has {len(validators)} seats, at most {seats.MAX_SEATS}")
    for validator in validators:
        key = governance_keys.seat(validator.node)
        owner = governance_keys.owner(address_of(validator.public_key))
        for taken in (key, owner):
            if state.exists(taken):
                raise AlreadyExists(key=f"{seats.GOVERNANCE}:{taken}")
        seat = Seat(
            organisation=validator.organisation,
            node=validator.node,
            public_key=validator.public_key,
            node_id=validator.node_id,
        )
        seats.put_seat(state, seat)


def write_parameters(state: State, parameters: GenesisParameters) -> None:
    """Write the first parameters."""
    if parameters.consensus is not None:
        state.put(governance_keys.CONSENSUS, parameters.consensus)
    if parameters.market != MarketRules():
        state.put(governance_keys.MARKET, parameters.market)


class GenesisAccount(Record, frozen=True, kw_only=True):
    """An account that is open from the start."""

    party_id: PartyId
    free_nano: AmountNano = 0


class GenesisEntry(Record, frozen=True, kw_only=True):
    """One state entry carried over from another ledger. In JSON, the value is base64."""

    contract: ContractName
    key: Annotated[str, Meta(pattern=rf"\A[!-~]{{1,{MAX_KEY_BYTES}}}\Z")]
    value: Annotated[bytes, Meta(max_length=MAX_VALUE_BYTES)]


def clock_entries(clock: MarketClock | None) -> list[GenesisEntry]:
    """Return the genesis entries that give a test ledger its simulated clock; none for an ordinary ledger."""
    return [] if clock is None else [GenesisEntry(contract=LEDGER, key=CLOCK, value=encode(clock))]


ISSUING_LIMIT_NANO = 10**16
"""The most that a founding organisation may be liable for: ten million of the currency."""


class GenesisState(Record, frozen=True, kw_only=True):
    """The first state of a ledger, before its first block; a solo ledger names no validators.

    `carried` is the state of a ledger that this one goes on from; what other fields say comes on top of it.
    `plugins` are the members' own contracts that the ledger begins with. Each of `organisations` may issue
    money up to `issuing_limit_nano` until the members vote for another limit. Without `rules_version` the
    ledger begins under rules 1, or under those that `carried` names.
    """

    organisations: list[Organisation]
    issuing_limit_nano: AmountNano = ISSUING_LIMIT_NANO
    accounts: list[GenesisAccount] = field(default_factory=list)
    carried: list[GenesisEntry] = field(default_factory=list)
    validators: list[GenesisSeat] = field(default_factory=list)
    parameters: GenesisParameters = GenesisParameters()
    plugins: Plugins = field(default_factory=dict)
    rules_version: Annotated[int, Meta(ge=1)] | UnsetType = UNSET


def stated_clock(state: GenesisState) -> MarketClock | None:
    """Return the clock of a test ledger; None for an ordinary one."""
    stated = (each.value for each in state.carried if (each.contract, each.key) == (LEDGER, CLOCK))
    return next((decode(value, MarketClock) for value in stated), None)


def write_genesis(overlay: Overlay, state: GenesisState) -> None:
    """Write what is carried over, then organisations, accounts and supply, validators and parameters.

    Raises
    ------
    InvalidArgument : there is no organisation, or there are too many validators
    AlreadyExists : an organisation, account, node, validator key or carried key is named twice
    NotFound : a validator's organisation is not named
    CertificateRefused : a CA is not its organisation's
    SupplyTooLarge : all money would exceed 2^62 nano
    """
    _write_carried(overlay, state.carried)
    if not state.organisations and not state.carried:
        raise InvalidArgument(reason="organisations is empty: name at least one, whose CA admits members")
    _write_organisations(State(overlay, "registry", read_only=False), state.organisations)
    accounts = State(overlay, "accounts", read_only=False)
    for organisation in state.organisations:
        issuer = Issuer(organisation=organisation.organisation, limit_nano=state.issuing_limit_nano)
        accounts.put(account_keys.issuer(issuer.organisation), issuer)
    _write_accounts(accounts, state.accounts)
    _write_governance(overlay, state)


def _write_carried(overlay: Overlay, carried: list[GenesisEntry]) -> None:
    for entry in carried:
        if overlay.get(entry.contract, entry.key) is not None:
            raise AlreadyExists(key=f"{entry.contract}:{entry.key}")
        overlay.put(entry.contract, entry.key, entry.value)


def _write_organisations(state: State, organisations: list[Organisation]) -> None:
    for organisation in organisations:
        key = registry_keys.organisation(organisation.organisation)
        if state.exists(key):
            raise AlreadyExists(key=f"registry:{key}")
        check_authority(organisation.ca_certificate, organisation=organisation.organisation)
        state.put(key, organisation)


def _write_governance(overlay: Overlay, state: GenesisState) -> None:
    registry = State(overlay, "registry", read_only=True)
    for seat in state.validators:
        key = registry_keys.organisation(seat.organisation)
        if not registry.exists(key):
            raise NotFound(key=f"registry:{key}")
    governance = State(overlay, "governance", read_only=False)
    write_validators(governance, state.validators)
    write_parameters(governance, state.parameters)
    first = replace(FIRST_RULES, version=state.rules_version or FIRST_RULES.version, plugins=state.plugins)
    if first != FIRST_RULES:
        key = governance_keys.rules(0)
        if governance.exists(key):
            raise AlreadyExists(key=f"governance:{key}")
        governance.put(key, first)


def _write_accounts(state: State, accounts: list[GenesisAccount]) -> None:
    supply = state.find(account_keys.SUPPLY, Supply) or Supply()
    for account in accounts:
        key = account_keys.account(account.party_id)
        if state.exists(key):
            raise AlreadyExists(key=f"accounts:{key}")
        supply = supply.grown(account.free_nano)
        state.put(key, Account(party_id=account.party_id, free_nano=account.free_nano))
        issuer = load_issuer(state, organisation_of(account.party_id)).liable_for(account.free_nano)
        state.put(account_keys.issuer(issuer.organisation), issuer)
    state.put(account_keys.SUPPLY, supply)
