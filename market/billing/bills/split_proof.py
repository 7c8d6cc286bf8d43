"""The proof of a member's monthly bill under the official split, checkable offline with the genesis hash.

It has the member's statement, with each metering point's price, and the ledger's bill. It lacks the
community's sums, because two versions of them would show what another member's late values have changed.
"""

from collections.abc import Callable
from typing import Literal

import msgspec
from msgspec.structs import asdict, replace

from chaincode.api import Record
from chaincode.api.records import MalformedRecord, decode, organisation_of
from chaincode.metering import keys
from chaincode.metering.split_records import OfficialSplit, SplitBill
from market.billing.bills.proof import METERING, ProofInvalid
from market.billing.bills.split_statement import SplitStatement
from market.meter_files.splits.points import PointDirection
from network.chain.errors import ChainError
from network.proofs import StateProof, verify_state
from wattloom.messages import Message, message_of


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
    received_milli_wh, given_milli_wh : of the whole community, by the sums of its slots. Only proofs that
        were made up to release 0.10.0 have these sums
    billed_received_milli_wh, billed_given_milli_wh : the same by the bills of all members
    wrong : sentences, each about something that does not hold
    """

    chain_id: str
    height: int
    bill: SplitBill
    points: list[ProvenPoint]
    received_milli_wh: int | None = None
    given_milli_wh: int | None = None
    billed_received_milli_wh: int | None = None
    billed_given_milli_wh: int | None = None
    wrong: list[str]


def split_bill_key(party_id: str, slot_start_s: int) -> tuple[str, str]:
    """Return contract and key of a member's bill."""
    return METERING, keys.split_bill(party_id, slot_start_s)


def check_split_proof(
    proof: SplitProof, genesis_hash: bytes, say: Callable[[Message], str] = str
) -> SplitVerdict:
    """Recompute the bill of a proof; raise `ProofInvalid` if it proves nothing. `say` words the faults."""
    statement = proof.statement
    stated = proof.statement.bill()
    try:
        header = verify_state(proof.state, genesis_hash)  # (1) the validators have signed the records
        state = {(each.contract, each.key): each.value.encode() for each in proof.state.values}
        bill = decode(state[split_bill_key(statement.party_id, statement.slot_start_s)], SplitBill)
        sums = state.get((METERING, keys.split(organisation_of(statement.party_id), statement.slot_start_s)))
        split = None if sums is None else decode(sums, OfficialSplit)
    except ChainError as error:
        raise ProofInvalid(message_of(error)) from error
    except MalformedRecord as error:
        raise ProofInvalid("a record of the ledger in it cannot be read") from error
    except KeyError as error:
        raise ProofInvalid("it lacks the ledger's bill of its statement") from error
    if bill.digest != stated.digest:  # (2) the statement is the one that was billed
        raise ProofInvalid("its statement is not the one that the ledger's bill names")
    wrong = [  # (3) and makes the bill
        Message(
            "the ledger's bill has %(field)s %(billed)s, and the statement makes %(computed)s",
            field=name,
            billed=getattr(bill, name),
            computed=value,
        )
        for name, value in asdict(stated).items()
        if name != "corrects" and getattr(bill, name) != value
    ]
    verdict = SplitVerdict(
        chain_id=header.chain_id,
        height=header.height - 1,
        bill=bill,
        points=[
            ProvenPoint(point=point.point, direction=point.direction, **each._asdict())
            for point in statement.points
            for each in point.by_price()
        ],
        wrong=list(map(say, wrong)),
    )
    return verdict if split is None else _with_sums(verdict, statement, split, say)


def _with_sums(
    verdict: SplitVerdict, statement: SplitStatement, split: OfficialSplit, say: Callable[[Message], str]
) -> SplitVerdict:
    """Add the community's totals, and check that its sums have the member's energy."""
    wrong = list(verdict.wrong)
    for each in statement.points:
        row = split.received_milli_wh if each.sign > 0 else split.given_milli_wh
        sums = dict(zip(range(split.slot_start_s, split.end_s, split.slot_s), row, strict=True))
        if any(
            wh > sums.get(start_s, -1) for start_s, wh in zip(each.slots, each.shared_milli_wh, strict=True)
        ):
            wrong.append(
                say(
                    Message(
                        "%(point)s has more energy in some quarter hour than the whole community",
                        point=each.point,
                    )
                )
            )
    return replace(
        verdict,
        received_milli_wh=sum(split.received_milli_wh),
        given_milli_wh=sum(split.given_milli_wh),
        billed_received_milli_wh=split.billed_received_milli_wh,
        billed_given_milli_wh=split.billed_given_milli_wh,
        wrong=wrong,
    )
