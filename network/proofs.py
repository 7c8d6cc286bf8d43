"""State proofs that anybody can verify while trusting only the genesis hash.

A proof leads from the genesis over each change of validators to one signed header, and from its state root to
each value. It holds no transaction and no other value, and it never expires.
"""

import json
from typing import Annotated

from msgspec import Meta
from msgspec.structs import replace

from chaincode.api import Record
from chaincode.api.execution import LEDGER
from chaincode.governance.seats import GOVERNANCE
from network.chain.encoding import sha256
from network.chain.errors import ProofRejected
from network.chain.genesis import Genesis
from network.chain.header import Header
from network.chain.validators import Commit, Validator, ValidatorSet
from network.chain.verify import verify_commit
from network.state.buckets import verify_state_proof

PUBLIC = (LEDGER, GOVERNANCE)
"""The state stores that every network starts with, and that reveal nothing about members."""


class SignedHeader(Record, frozen=True, kw_only=True):
    """A header and a commit for it, encoded in CometBFT's form."""

    header: bytes
    commit: bytes


class Signer(Record, frozen=True, kw_only=True):
    """A validator's Ed25519 public key, and its voting power."""

    public_key: bytes
    power: int


class Handover(Record, frozen=True, kw_only=True):
    """The last header that a set of validators has signed, and the set that it names as the next."""

    signed: SignedHeader
    validators: list[Signer]

    @property
    def height(self) -> int:
        """The last height that the outgoing validators signed."""
        return Header.decode(self.signed.header).height

    @property
    def validator_set(self) -> ValidatorSet:
        """The next validators."""
        return ValidatorSet.of(Validator(each.public_key, each.power) for each in self.validators)


class Lineage(Record, frozen=True, kw_only=True):
    """A ledger's `public_genesis`, and each change of its validators."""

    genesis: bytes
    handovers: list[Handover]

    @property
    def genesis_hash(self) -> bytes:
        """The hash that a verifier has to trust."""
        return sha256(self.genesis)


class ValueProof(Record, frozen=True, kw_only=True):
    """A value of the state as canonical JSON, and its Merkle path to the state root."""

    contract: Annotated[str, Meta(min_length=1)]
    key: Annotated[str, Meta(min_length=1)]
    value: str
    path: bytes


class StateProof(Record, frozen=True, kw_only=True):
    """Values of the state after one block; `signed` is the next block's header, which has the state root."""

    lineage: Lineage
    signed: SignedHeader
    values: list[ValueProof]


def public_genesis(genesis: Genesis) -> Genesis:
    """Return the genesis for use in proofs, without its state if that has members' accounts or records."""
    state = json.loads(genesis.app_state or b"{}")
    is_private = state.get("accounts") or any(
        each["contract"] not in PUBLIC for each in state.get("carried", ())
    )
    return replace(genesis, app_state=b"") if is_private else genesis


def verify_state(proof: StateProof, genesis_hash: bytes) -> Header:
    """Verify a state proof against a trusted genesis hash and return its header. May raise `ChainError`."""
    if proof.lineage.genesis_hash != genesis_hash:  # (1) it begins with the trusted genesis
        raise ProofRejected(
            f"it is of the ledger with the genesis hash {proof.lineage.genesis_hash.hex()}, not of this one"
        )
    chain_id, since, validators = verify_lineage(proof.lineage)  # (2) each set has named the next
    header = _verify_header(proof.signed, chain_id, validators, since=since)  # (3) the last set has signed
    for proven in proof.values:  # (4) the state root covers each value
        try:
            verify_state_proof(
                proven.path, header.app_hash, proven.contract, proven.key, proven.value.encode()
            )
        except ProofRejected as error:
            raise ProofRejected(f"the ledger does not have this value under {proven.key}") from error
    return header


def verify_lineage(lineage: Lineage) -> tuple[str, int, ValidatorSet]:
    """Verify the validator changes; return the chain ID, and the last set's first height and members.

    Raises `ChainError` if a change does not follow from the one before.
    """
    genesis = Genesis.decode(lineage.genesis)
    since, validators = genesis.initial_height, genesis.validator_set
    for handover in lineage.handovers:
        header = _verify_header(handover.signed, genesis.chain_id, validators, since=since)
        since, validators = header.height + 1, handover.validator_set
        if header.next_validators_hash != validators.hash:
            raise ProofRejected(f"block {header.height} names other validators as the next")
    return genesis.chain_id, since, validators


def _verify_header(signed: SignedHeader, chain_id: str, validators: ValidatorSet, *, since: int) -> Header:
    header = Header.decode(signed.header)
    commit = Commit.decode(signed.commit)
    if header.chain_id != chain_id:  # (1) of this chain
        raise ProofRejected(f"block {header.height} is of the chain {header.chain_id!r}, not {chain_id!r}")
    if header.height < since or header.validators_hash != validators.hash:  # (2) in these validators' time
        raise ProofRejected(f"block {header.height} has validators that do not follow from the genesis")
    if commit.block_id.hash != header.hash:  # (3) the votes are for this header
        raise ProofRejected(f"block {header.height}: the signatures are for another header")
    verify_commit(commit, commit.block_id, header.height, chain_id, validators)  # (4) of over two thirds
    return header
