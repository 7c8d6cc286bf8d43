"""The proof of a member's monthly bill under the official split, checkable offline with the genesis hash.

It has the member's statement, with each metering point's price, and the ledger's bill and sums.
"""

from typing import Literal

import msgspec
from msgspec.structs import asdict

from chaincode.api import Record
from chaincode.api.records import MalformedRecord, decode, organisation_of
from chaincode.metering import keys
from chaincode.metering.split_records import OfficialSplit, SplitBill
from market.billing.bills.proof import METERING, ProofInvalid
from market.billing.bills.split_statement import SplitStatement
from market.data.splits.points import PointDirection
from network.chain.errors import ChainError
from network.proofs import StateProof, verify_state


class SplitProof(Record, frozen=True, kw_only=True):
    """The content of a proof file."""

    kind: Literal["split-proof"] = "split-proof"
    format: Literal[1] = 1
    statement: SplitStatement
    state: StateProof


class ProvenPoint(msgspec.Struct, frozen=True, kw_only=True):
    """A metering point's proven energy at one price, and its amount; negative if the member is paid."""

    point: str
    direction: PointDirection
    milli_wh: int
    nano_per_wh: int
    amount_nano: int


class SplitVerdict(msgspec.Struct, frozen=True, kw_only=True):
    """The result of checking a valid proof of a bill under the official split.

    Fields
    ------
    received_milli_wh, given_milli_wh : of the whole community, by the sums of its slots
    billed_received_milli_wh, billed_given_milli_wh : the same by the bills of all members
    wrong : sentences, each about something that does not hold
    """

    chain_id: str
    height: int
    bill: SplitBill
    points: list[ProvenPoint]
    received_milli_wh: int
    given_milli_wh: int
    billed_received_milli_wh: int
    billed_given_milli_wh: int
    wrong: list[str]


def split_keys(party_id: str, slot_start_s: int) -> list[tuple[str, str]]:
    """Return contract and key of a member's bill, and of its period."""
    period = keys.split(organisation_of(party_id), slot_start_s)
    return [(METERING, keys.split_bill(party_id, slot_start_s)), (METERING, period)]


def check_split_proof(proof: SplitProof, genesis_hash: bytes) -> SplitVerdict:
    """Recompute the bill of a proof; raise `ProofInvalid` if it proves nothing."""
    statement = proof.statement
    stated = proof.statement.bill()
    try:
        header = verify_state(proof.state, genesis_hash)  # (1) the validators have signed the records
        state = {(each.contract, each.key): each.value.encode() for each in proof.state.values}
        own, period = (state[each] for each in split_keys(statement.party_id, statement.slot_start_s))
        bill = decode(own, SplitBill)
        split = decode(period, OfficialSplit)
    except (ChainError, MalformedRecord) as error:
        raise ProofInvalid(str(error)) from error
    except KeyError as error:
        raise ProofInvalid("it lacks the ledger's bill of its statement") from error
    if bill.digest != stated.digest:  # (2) the statement is the one that was billed
        raise ProofInvalid("its statement is not the one that the ledger's bill names")
    wrong = [  # (3) and makes the bill
        f"the ledger's bill has {name} {getattr(bill, name)}, and the statement makes {value}"
        for name, value in asdict(stated).items()
        if name != "corrects" and getattr(bill, name) != value
    ]
    for each in statement.points:  # (4) the community's sums have the member's energy
        row = split.received_milli_wh if each.sign > 0 else split.given_milli_wh
        sums = dict(zip(range(split.slot_start_s, split.end_s, split.slot_s), row, strict=True))
        if any(
            wh > sums.get(start_s, -1) for start_s, wh in zip(each.slots, each.shared_milli_wh, strict=True)
        ):
            wrong.append(f"{each.point} has more energy in some quarter hour than the whole community")
    return SplitVerdict(
        chain_id=header.chain_id,
        height=header.height - 1,
        bill=bill,
        points=[
            ProvenPoint(point=point.point, direction=point.direction, **each._asdict())
            for point in statement.points
            for each in point.by_price()
        ],
        received_milli_wh=sum(split.received_milli_wh),
        given_milli_wh=sum(split.given_milli_wh),
        billed_received_milli_wh=split.billed_received_milli_wh,
        billed_given_milli_wh=split.billed_given_milli_wh,
        wrong=wrong,
    )
