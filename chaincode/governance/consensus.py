"""The interface between governance and consensus: validators, limits, rules and misbehaviour evidence.

The application calls these functions. Each offence is recorded, and suspends the validator.
"""

from collections.abc import Iterable, Sequence

from msgspec.structs import replace

from chaincode.api import Block, Caller, Context, InvalidArgument, Position, State
from chaincode.api.context import Event
from chaincode.api.execution import TIMERS_PER_BLOCK
from chaincode.api.state import Overlay, Reader
from chaincode.api.versions import VOTING_POWER_DOUBLED
from chaincode.governance import keys, observers, quorum, rules, seats, upgrade_dates
from chaincode.governance.errors import UpgradePlanned
from chaincode.governance.messages import ValidatorsBelowMinimum
from chaincode.governance.records import (
    Admission,
    ConsensusLimits,
    Incident,
    KeyOwner,
    Misbehaviour,
    Observers,
    Offence,
    Rules,
    Seat,
    SeatStatus,
    address_of,
)

__all__ = [
    "ConsensusLimits",
    "Misbehaviour",
    "Offence",
    "Seat",
    "active_validators",
    "anybody_may_follow",
    "begin_block",
    "consensus_params",
    "observer_admitted",
    "rules_at",
]


def record_misbehaviour(ctx: Context, misbehaviour: Sequence[Misbehaviour]) -> None:
    """Record a block's evidence, suspend offenders, and emit an event if too few validators stay active.

    Of each validator the latest offence counts, because one key can sign thousands for one block.
    """
    latest: dict[bytes, Misbehaviour] = {}
    for evidence in misbehaviour:
        known = latest.setdefault(evidence.address, evidence)
        if evidence.height > known.height:
            latest[evidence.address] = evidence
    suspended = 0
    for number, evidence in enumerate(latest.values()):
        suspended += _record_offence(ctx, evidence, number)
    active = len(seats.active_seats(ctx.state))
    least = quorum.LEAST_ACTIVE
    if suspended and active < least:
        ctx.emit("validators_below_minimum", ValidatorsBelowMinimum(active=active, least=least))


def _record_offence(ctx: Context, evidence: Misbehaviour, number: int) -> bool:
    owner = ctx.state.find(keys.owner(evidence.address), KeyOwner)
    seat = None if owner is None else _seat_to_suspend(ctx, owner, evidence)
    incident = Incident(
        evidence=evidence,
        organisation="" if owner is None else owner.organisation,
        node="" if owner is None else owner.node,
        suspended=seat is not None,
        recorded_height=ctx.block.height,
        recorded_at_s=ctx.block_time_s,
    )
    ctx.state.put(keys.misbehaviour(ctx.block.height, number), incident)
    ctx.emit("validator_misbehaved", incident)
    if seat is not None:
        _suspend(ctx, replace(seat, status=SeatStatus.SUSPENDED))
    return seat is not None


def _seat_to_suspend(ctx: Context, owner: KeyOwner, evidence: Misbehaviour) -> Seat | None:
    """Return the offender's seat if it is active, had this key at the offence, and is not the last one."""
    seat = ctx.state.find(keys.seat(owner.node), Seat)
    if seat is None or seat.status is not SeatStatus.ACTIVE:
        return None
    if address_of(seat.public_key) != evidence.address or evidence.height < seat.since_height:
        return None
    return seat if len(seats.active_seats(ctx.state)) > 1 else None


def _suspend(ctx: Context, suspended: Seat) -> None:
    seats.save_seat(ctx, suspended)
    ctx.emit("validator_suspended", suspended)


def active_validators(reader: Reader) -> dict[bytes, int]:
    """Return the votes of each active validator by public key; empty on a solo ledger."""
    return {seat.public_key: seat.power for seat in seats.active_seats(seats.governance_of(reader))}


def voting_power(rules_version: int) -> int:
    """Return the power that every active validator has in the engine.

    CometBFT 0.39 rounds half of the signers' power down when it takes the median of their times. With a
    power of 1, it therefore takes the earliest of three votes. An even power leaves nothing to round.
    """
    return 2 if rules_version >= VOTING_POWER_DOUBLED else 1


def voting_powers(reader: Reader, height: int) -> dict[bytes, int]:
    """Return the engine's power of each active validator, by public key, under the rules of a height."""
    validators = active_validators(reader)
    if not validators:
        return {}
    return dict.fromkeys(validators, voting_power(rules_at(reader, height).version))


def consensus_params(reader: Reader) -> ConsensusLimits | None:
    """Return the engine's limits, or None if neither genesis nor a vote has set them."""
    return seats.governance_of(reader).find(keys.CONSENSUS, ConsensusLimits)


def rules_at(reader: Reader, height: int) -> Rules:
    """Return the rules that apply to the block at a height, as far as is known now."""
    return rules.rules_in_force(seats.governance_of(reader), height)


def awaits_rules(reader: Reader, height: int) -> bool:
    """Tell whether other rules are planned for a height after this one."""
    return rules.planned_rules(seats.governance_of(reader), height) is not None


def take_up_rules(overlay: Overlay, version: int, *, height: int) -> None:
    """Switch to a later rules version from a block height on, without a vote. Used by solo ledgers.

    Raises
    ------
    UpgradePlanned : the members have voted for other rules, which have not begun
    InvalidArgument : they are no later than the rules in force
    """
    state = State(overlay, seats.GOVERNANCE, read_only=False)
    before = rules.rules_in_force(state, height)
    plan = rules.planned_rules(state, height - 1)
    if plan is not None:
        raise UpgradePlanned(version=plan.version, from_height=plan.from_height)
    if version <= before.version:
        raise InvalidArgument(reason=f"rules {before.version} are in force, version must be a later one")
    state.put(keys.rules(height), replace(before, version=version, from_height=height))


def observer_admitted(reader: Reader, node_id: str) -> bool:
    """Tell whether a node may connect as a peer: admission is open, or it is a validator or listed."""
    return observers.may_observe(seats.governance_of(reader), node_id)


def refused_observers(reader: Reader, node_ids: Iterable[str]) -> set[str]:
    """Return those of some nodes that may not connect as peers. This reads the seats only once."""
    state = seats.governance_of(reader)
    seated = {seat.node_id for seat in seats.seats_and_offered(state)}
    return {each for each in node_ids if each not in seated and not observers.may_observe(state, each)}


def anybody_may_follow(reader: Reader) -> bool:
    """Tell whether the members let everybody observe the ledger, and read it at gateways."""
    observers = seats.governance_of(reader).find(keys.OBSERVERS, Observers)
    return observers is not None and observers.admission is Admission.OPEN


def begin_block(overlay: Overlay, block: Block, misbehaviour: Sequence[Misbehaviour]) -> list[Event]:
    """Start a block, before its timers: record offences, suspend offenders, and activate new rules."""
    ctx = Context(
        contract=seats.GOVERNANCE,
        block=block,
        position=Position(height=block.height, index=-TIMERS_PER_BLOCK - 1),
        caller=Caller.LEDGER,
        tx_id="",
        overlay=overlay,
    )
    record_misbehaviour(ctx, misbehaviour)
    rules.announce_rules(ctx)
    upgrade_dates.follow_date(ctx)
    rules.settle_upgrade(ctx)
    return ctx.events
