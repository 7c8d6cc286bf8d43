"""Blocks with their header, transactions and evidence of misbehaviour, and the hash of their results."""

from collections.abc import Iterable, Sequence
from enum import StrEnum

import msgspec

from network.chain import merkle
from network.chain.encoding import Timestamp, parse, require_canonical, sha256
from network.chain.errors import MalformedRecord
from network.chain.header import BlockID, Header, PartSetHeader
from network.chain.validators import Commit
from network.wire import cometbft_pb2 as wire

PART_BYTES = 65_536
"""Size of the parts in which blocks travel. Source: CometBFT v0.39, `types.BlockPartSizeBytes`."""


class Offence(StrEnum):
    """What evidence shows a validator to have done."""

    DUPLICATE_VOTE = "duplicate_vote"
    LIGHT_CLIENT_ATTACK = "light_client_attack"


class Evidence(msgspec.Struct, frozen=True):
    """Evidence of misbehaviour, its content kept as the bytes that the evidence hash covers."""

    kind: Offence
    content: bytes


class Block(msgspec.Struct, frozen=True):
    """A header, the transactions it orders, evidence, and the commit of the block before."""

    header: Header
    txs: tuple[bytes, ...]
    evidence: tuple[Evidence, ...]
    last_commit: Commit

    def to_message(self) -> wire.Block:
        """Return the protobuf form."""
        found = [_evidence_message(each) for each in self.evidence]
        return wire.Block(
            header=self.header.to_message(),
            data=wire.Data(txs=self.txs),
            evidence=wire.EvidenceList(evidence=found),
            last_commit=self.last_commit.to_message(),
        )

    @classmethod
    def from_message(cls, message: wire.Block) -> "Block":
        """Read the protobuf form."""
        return cls(
            Header.from_message(message.header),
            tuple(message.data.txs),
            tuple(_evidence_record(each) for each in message.evidence.evidence),
            Commit.from_message(message.last_commit),
        )

    def encode(self) -> bytes:
        """Return the canonical bytes, those that the part-set header covers."""
        return self.to_message().SerializeToString()

    @classmethod
    def decode(cls, data: bytes) -> "Block":
        """Read canonical bytes, or raise `MalformedRecord`."""
        block = cls.from_message(parse(wire.Block, data))
        require_canonical(wire.Block, data, block.encode())
        return block


class SignedBlock(msgspec.Struct, frozen=True):
    """A block with its computed block ID and the commit that signs it."""

    block: Block
    block_id: BlockID
    commit: Commit


def block_id(header: Header, encoded_block: bytes) -> BlockID:
    """Return the id of a block from its header and its canonical bytes."""
    return BlockID(header.hash, part_set_header(encoded_block))


def part_set_header(encoded_block: bytes) -> PartSetHeader:
    """Cut an encoded block into parts and take the Merkle root over them."""
    parts = [encoded_block[start : start + PART_BYTES] for start in range(0, len(encoded_block), PART_BYTES)]
    return PartSetHeader(len(parts), merkle.root(parts))


def data_hash(txs: Sequence[bytes]) -> bytes:
    """Merkle root over the SHA-256 of each transaction."""
    return merkle.root([sha256(tx) for tx in txs])


def evidence_hash(evidence: Sequence[Evidence]) -> bytes:
    """Merkle root over the evidence."""
    return merkle.root([each.content for each in evidence])


def _evidence_message(evidence: Evidence) -> wire.Evidence:
    if evidence.kind is Offence.DUPLICATE_VOTE:
        return wire.Evidence(duplicate_vote=evidence.content)
    return wire.Evidence(light_client_attack=evidence.content)


def _evidence_record(message: wire.Evidence) -> Evidence:
    match message.WhichOneof("sum"):
        case "duplicate_vote":
            return Evidence(Offence.DUPLICATE_VOTE, message.duplicate_vote)
        case "light_client_attack":
            return Evidence(Offence.LIGHT_CLIENT_ATTACK, message.light_client_attack)
    raise MalformedRecord("Evidence", "is of no known kind")


class Misbehaviour(msgspec.Struct, frozen=True):
    """One validator's misbehaviour: its address and power, and the height and time of what it did.

    `total_power` is the set's at that height. In an attack on light clients the height is the last one that
    both versions of the chain have in common.
    """

    kind: Offence
    address: bytes
    power: int
    height: int
    time: Timestamp
    total_power: int


def misbehaviours(evidence: Evidence) -> list[Misbehaviour]:
    """Return the offences that a piece of evidence reports; raise `MalformedRecord` if it is invalid.

    Source: CometBFT v0.39, `types.Evidence.ABCI`.
    """
    if evidence.kind is Offence.DUPLICATE_VOTE:
        vote = parse(wire.DuplicateVoteEvidence, evidence.content)
        accused = wire.Validator(address=vote.vote_a.validator_address, voting_power=vote.validator_power)
        return [_offence(evidence, accused, vote.vote_a.height, vote)]
    attack = parse(wire.LightClientAttackEvidence, evidence.content)
    return [
        _offence(evidence, accused, attack.common_height, attack) for accused in attack.byzantine_validators
    ]


def _offence(
    evidence: Evidence,
    accused: wire.Validator,
    height: int,
    content: wire.DuplicateVoteEvidence | wire.LightClientAttackEvidence,
) -> Misbehaviour:
    return Misbehaviour(
        kind=evidence.kind,
        address=accused.address,
        power=accused.voting_power,
        height=height,
        time=Timestamp.from_message(content.timestamp),
        total_power=content.total_voting_power,
    )


class TxResult(msgspec.Struct, frozen=True):
    """The part of a transaction's result that the next header's `last_results_hash` covers.

    Attributes
    ----------
    code : 0 for success
    data : what the transaction returned
    gas_wanted, gas_used : units of the application's choice; from rules 9 on, they hold a salt
    """

    code: int = 0
    data: bytes = b""
    gas_wanted: int = 0
    gas_used: int = 0

    def encode(self) -> bytes:
        """Return the leaf of the results hash."""
        return wire.ExecTxResult(
            code=self.code, data=self.data, gas_wanted=self.gas_wanted, gas_used=self.gas_used
        ).SerializeToString()


def results_hash(results: Iterable[TxResult]) -> bytes:
    """Merkle root over the results of one block, in transaction order."""
    return merkle.root([each.encode() for each in results])
