"""A proof follows the validators from the genesis on, also where a node has pruned their changes."""

import pytest
from msgspec.structs import replace

from network.chain.encoding import Timestamp
from network.chain.errors import ChainError
from network.chain.genesis import Genesis, GenesisValidator
from network.chain.header import BlockID
from network.chain.validator_key import ValidatorKey
from network.chain.validators import ABSENT, Commit, Validator, ValidatorSet
from network.chain.verify import Tip, make_block
from network.client import Refused
from network.client._proofs import prove_state
from network.client._steps import ClientSteps
from network.proofs import SignedHeader, Signer, public_genesis, verify_state
from network.wire import gateway_pb2 as wire

KEYS = [ValidatorKey.of_seed(bytes([number]) * 32) for number in range(7)]
SEATS = {1: KEYS[:4], 700: KEYS[1:5], 701: KEYS[2:6], 40_000: KEYS[3:]}
"""Who signs from each height on; at the end a single one of the first is left."""

GENESIS = Genesis(
    chain_id="valley",
    genesis_time=Timestamp.of_ns(10**18),
    validators=tuple(GenesisValidator(key.public_key, 10) for key in SEATS[1]),
)


def seated(height):
    return SEATS[max(first for first in SEATS if first <= height)]


def set_of(keys):
    return ValidatorSet.of(Validator(key.public_key, 10) for key in keys)


def signed(height, keys=None, *, following=None, voters=4, chain_id="valley"):
    validators = set_of(keys := keys or seated(height))
    header = replace(
        make_block(Tip.of_genesis(GENESIS, app_hash=b""), (), bytes(20)).header,
        chain_id=chain_id,
        height=height,
        validators_hash=validators.hash,
        next_validators_hash=set_of(following or seated(height + 1)).hash,
    )
    block_id, by_key = BlockID(header.hash), {key.public_key: key for key in keys}
    votes = [
        by_key[each.public_key].precommit(chain_id, height, block_id, header.time)
        for each in validators.validators
    ]
    absent = [ABSENT] * (len(votes) - voters)
    commit = Commit(height, 0, block_id, (*votes[:voters], *absent))
    return SignedHeader(header=header.encode(), commit=commit.encode())


def prove(latest, *, oldest=1, known=None):
    """Drive the client's steps against a node that has the blocks from `oldest` to `latest`."""
    steps = prove_state(
        ClientSteps(None, chain_id="valley", patience_s=1, gateways=1, clock=float), (), known
    )
    call = next(steps)
    try:
        while True:
            if call.method == "Describe":
                call = steps.send(wire.DescribeResponse(height=latest))
            elif (height := call.request.height) == 0:
                call = steps.send(wire.SignersResponse(genesis=GENESIS.encode()))
            elif height < oldest:
                call = steps.throw(Refused("PROOF_UNAVAILABLE", {}, "pruned"))
            else:
                block, keys = (
                    signed(height),
                    [wire.Signer(public_key=key.public_key, power=10) for key in seated(height)],
                )
                call = steps.send(
                    wire.SignersResponse(header=block.header, commit=block.commit, validators=keys)
                )
    except StopIteration as end:
        return end.value


@pytest.fixture(scope="module")
def proof():
    return prove(10**6)


def test_each_change_of_validators_is_found_and_verifies(proof):
    assert [each.height for each in proof.lineage.handovers] == [699, 700, 39_999]
    assert verify_state(proof, GENESIS.hash).height == 10**6
    assert prove(699).lineage.handovers == []


def test_a_pruned_node_serves_with_the_changes_that_were_kept(proof):
    assert prove(10**6, oldest=30_000, known=prove(800).lineage) == proof
    assert prove(800, known=proof.lineage) == prove(800)
    with pytest.raises(Refused, match="ask an archive node"):
        prove(10**6, oldest=900_000, known=prove(800).lineage)
    with pytest.raises(Refused, match="ask an archive node"):
        prove(10**6, oldest=30_000)


def test_no_other_validators_are_taken(proof):
    first, second, third = proof.lineage.handovers
    strangers = [ValidatorKey.of_seed(bytes([number]) * 32) for number in range(10, 14)]
    named = [Signer(public_key=key.public_key, power=10) for key in strangers]
    their_block = signed(10**6, strangers)
    for handovers, last, words in (
        ([first, third], proof.signed, "do not follow"),
        ([first, second], proof.signed, "do not follow"),
        ([first, second, third], their_block, "do not follow"),
        ([first, second, third], signed(100, KEYS[3:]), "do not follow"),
        ([first, second, third], signed(10**6, voters=2), "two thirds"),
        ([first, second, third], signed(10**6, chain_id="other"), "of the chain"),
        ([replace(first, validators=named)], their_block, "names other validators"),
        (
            [replace(first, signed=signed(699, following=strangers, voters=2), validators=named)],
            their_block,
            "two thirds",
        ),
    ):
        forged = replace(proof, lineage=replace(proof.lineage, handovers=handovers), signed=last)
        with pytest.raises(ChainError, match=words):
            verify_state(forged, GENESIS.hash)


@pytest.mark.parametrize(
    ("state", "is_public"),
    [
        (b'{"accounts":[],"carried":[{"contract":"governance"}]}', True),
        (b'{"accounts":[{"party_id":"north.ann"}]}', False),
        (b'{"carried":[{"contract":"metering"}]}', False),
    ],
)
def test_a_genesis_is_handed_out_without_members_records(state, is_public):
    assert public_genesis(replace(GENESIS, app_state=state)).app_state == (state if is_public else b"")
