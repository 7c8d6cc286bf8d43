"""Steps that gather a `StateProof` from a gateway; no proof is returned that does not verify."""

from collections.abc import Callable, Iterable
from contextlib import suppress
from functools import partial

from network.chain.errors import ChainError
from network.chain.header import Header
from network.chain.validators import Commit, ValidatorSet
from network.client._failover import Effect, Failure, RetryBudget
from network.client._steps import ARCHIVE_ATTEMPT_S, ClientSteps, Pause, Steps, ask_until_answered
from network.client.errors import NotAnswered, ProofRefused, Refused
from network.proofs import (
    Handover,
    Lineage,
    SignedHeader,
    Signer,
    StateProof,
    ValueProof,
    verify_lineage,
    verify_state,
)
from network.wire import gateway_pb2 as wire

UNAVAILABLE = "PROOF_UNAVAILABLE"
TOO_EARLY = Failure(Effect.NOT_TAKEN, retryable=True, code=UNAVAILABLE, sentence="no block yet", details={})


def prove_state(
    steps: ClientSteps, keys: Iterable[tuple[str, str]], known: Lineage | None
) -> Steps[StateProof]:
    """Prove the values of those `keys` that exist, all at the newest height that can be proven."""
    height = yield from _provable_height(steps)
    values = []
    for contract, key in dict.fromkeys(keys):
        try:
            found = yield from steps.prove(contract, key, height)
        except Refused as refusal:
            if refusal.code != UNAVAILABLE:
                raise
        else:
            values.append(
                ValueProof(contract=contract, key=key, value=found.value.decode(), path=found.proof)
            )
    last = yield from _signers(steps, height + 1)
    try:
        lineage = yield from _lineage(steps, Header.decode(last.header), known)
        proof = StateProof(lineage=lineage, signed=_signed(last), values=values)
        verify_state(proof, lineage.genesis_hash)
    except ChainError as error:
        raise ProofRefused(str(error)) from error
    return proof


def read_commit(steps: ClientSteps, height: int) -> Steps[Commit]:
    """Fetch the commit of the block at `height`, without verifying it."""
    return Commit.decode((yield from _signers(steps, height)).commit)


def read_snapshot_headers(steps: ClientSteps) -> Steps[tuple[StateProof, bytes] | None]:
    """Fetch a proof of the header of the gateway's newest snapshot, and its node's answers for state sync."""
    request = partial(wire.SignersRequest, of_snapshot=True)
    found = yield from steps.read("Signers", request, wire.SignersResponse)
    if not found.header:
        return None
    try:
        lineage = yield from _lineage(steps, Header.decode(found.header), None)
    except ChainError as error:
        raise ProofRefused(str(error)) from error
    return StateProof(lineage=lineage, signed=_signed(found), values=[]), found.snapshot_headers


def _provable_height(steps: ClientSteps) -> Steps[int]:
    """Return the height before the last block; on a new ledger, wait for the second block.

    The genesis state cannot be requested by its height, because a gateway reads height 0 as "the newest".
    """
    if (height := (yield from steps.next_height()) - 2) > 0:
        return height
    budget = steps.budget()
    while True:
        try:
            yield from _signers(steps, 2)  # wakes an idle ledger
        except Refused as refusal:
            if refusal.code != UNAVAILABLE or (pause_s := budget.pause_s(TOO_EARLY)) is None:
                raise
            yield Pause(pause_s)
        else:
            return 1


def _lineage(steps: ClientSteps, last: Header, known: Lineage | None) -> Steps[Lineage]:
    """Return the validator set changes up to a header; those in `known` are not fetched again."""
    genesis = (yield from _signers(steps, 0)).genesis
    kept = known.handovers if known is not None and known.genesis == genesis else []
    handovers = [each for each in kept if each.height < last.height]
    _, since, validators = verify_lineage(Lineage(genesis=genesis, handovers=handovers))
    while validators.hash != last.validators_hash:
        found = yield from _handover(steps, validators, since, last.height)
        handovers.append(found)
        since, validators = found.height + 1, found.validator_set
    return Lineage(genesis=genesis, handovers=handovers)


def _handover(steps: ClientSteps, validators: ValidatorSet, low: int, high: int) -> Steps[Handover]:
    """Find the next change of validators; ask the other gateways if it is older than this node's blocks."""
    try:
        return (yield from _bisect(partial(_signers, steps), validators, low, high))
    except Refused as refusal:
        if refusal.code != UNAVAILABLE:
            raise
        for further in range(1, steps.budget().gateways):
            with suppress(Refused, NotAnswered):
                return (yield from _bisect(partial(_archived_signers, steps, further), validators, low, high))
        raise


def _bisect(
    signers: Callable[[int], Steps[wire.SignersResponse]], validators: ValidatorSet, low: int, high: int
) -> Steps[Handover]:
    """Find by bisection the block where `validators` were replaced; they sign `low` but not `high`."""
    while high - low > 1:
        middle = (low + high) // 2
        try:
            found = yield from signers(middle)
        except Refused as refusal:
            if refusal.code != UNAVAILABLE:
                raise
            low = middle  # pruned, and so are all before it
        else:
            is_theirs = Header.decode(found.header).validators_hash == validators.hash
            low, high = (middle, high) if is_theirs else (low, middle)
    try:
        before = yield from signers(low)
        after = yield from signers(low + 1)
    except Refused as refusal:
        if refusal.code != UNAVAILABLE:
            raise
        sentence = (
            f"validators changed before block {high}, where this node's blocks begin; ask an archive node"
        )
        raise Refused(UNAVAILABLE, refusal.details, sentence) from refusal
    following = [Signer(public_key=each.public_key, power=each.power) for each in after.validators]
    return Handover(signed=_signed(before), validators=following)


def _signers(steps: ClientSteps, height: int) -> Steps[wire.SignersResponse]:
    return (
        yield from steps.read("Signers", partial(wire.SignersRequest, height=height), wire.SignersResponse)
    )


def _archived_signers(steps: ClientSteps, further: int, height: int) -> Steps[wire.SignersResponse]:
    request = wire.SignersRequest(height=height, reader=(yield from steps.reader()))
    budget = RetryBudget(ARCHIVE_ATTEMPT_S, gateways=1)
    return (yield from ask_until_answered("Signers", request, wire.SignersResponse, budget, further=further))


def _signed(answer: wire.SignersResponse) -> SignedHeader:
    return SignedHeader(header=answer.header, commit=answer.commit)
