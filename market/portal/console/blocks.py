"""The figures of a block and of a transaction, read from the ledger when they are asked for."""

import inspect
from collections.abc import Callable, Iterator, Mapping, Sequence
from functools import cache
from typing import Any

import msgspec

from chaincode import installed
from chaincode.api import ChaincodeError
from chaincode.governance.messages import Validators
from chaincode.governance.records import address_of
from market.office.documents.bill_proofs import read_lineage
from market.portal.console.words import ConsoleError, decoded
from market.portal.context import the_portal
from market.portal.language import gettext, translated
from market.read_model.blocks import NOT_KEPT, ReadBlock, Reader
from market.read_model.indexer import entry_of, introduced_in
from market.read_model.search import IndexEntry
from network.chain.errors import ChainError
from network.chain.validators import Commit, Flag
from network.chain.verify import check_block_id, check_content, verify_commit
from network.client import Client, Description, Event, ProofRefused, Refused
from network.proofs import Lineage, verify_lineage


class DecodedEvent(msgspec.Struct, frozen=True, kw_only=True):
    """An event as `contract:name`, and its payload with packed arrays as lists."""

    name: str
    payload: Any


class BlockPage(msgspec.Struct, frozen=True, kw_only=True):
    """A block.

    Fields
    ------
    state_root : after the block before
    proposer, signers : validators by name; by address, if they have no seat now
    is_verified : whether its transactions are those of its header, and validators that follow from
        `genesis_hash` have signed that; None if it could not be checked. `problem` says why not
    timers : the events of the timers that ran at its start
    is_solo : whether the ledger has no validators, and signs its blocks with its own key
    """

    height: int
    latest_height: int
    time_s: int
    hash: str
    state_root: str
    proposer: str
    signers: list[str]
    genesis_hash: str
    is_verified: bool | None
    problem: str
    timers: list[DecodedEvent]
    transactions: list[IndexEntry]
    is_solo: bool = False


class TransactionPage(msgspec.Struct, frozen=True, kw_only=True):
    """A transaction as the explorer shows it, with packed arrays decoded to lists.

    Fields
    ------
    summary : what its function does
    client_id : the key that has signed
    result : of a refused one, the refusal's details
    meaning : what its refusal means
    """

    entry: IndexEntry
    summary: str
    client_id: str
    arguments: Any
    result: Any
    meaning: str
    events: list[DecodedEvent]


def block_page(reader: Reader, height: int) -> BlockPage:
    """Read and check a block."""
    ledger = reader.client.describe()
    found = _block(reader, ledger, height)
    header = found.block.header
    commit = Commit.decode(found.commit)
    name_of = validator_names(reader.client, ledger)
    signers = [each.validator_address for each in commit.signatures if each.flag is Flag.COMMIT]
    is_verified, problem = verdict_on(found, reader.client)
    parties = _signers(found)
    return BlockPage(
        height=height,
        latest_height=ledger.height,
        time_s=found.time_s,
        hash=header.hash.hex(),
        state_root=header.app_hash.hex(),
        proposer=name_of(header.proposer_address),
        signers=sorted(map(name_of, signers)),
        genesis_hash=ledger.genesis_hash.hex(),
        is_verified=is_verified,
        problem=problem,
        timers=_decoded(found.timers),
        transactions=[entry_of(found, call, parties) for call in found.calls],
        is_solo=ledger.engine == "solo",
    )


def block_hash(reader: Reader, height: int) -> str:
    """Return a block's hash in hexadecimal."""
    return _block(reader, reader.client.describe(), height).block.header.hash.hex()


def transaction_page(reader: Reader, height: int, place: int) -> TransactionPage:
    """Read the transaction at a place of a block."""
    ledger = reader.client.describe()
    found = _block(reader, ledger, height)
    if place >= len(found.calls):
        raise ConsoleError(gettext("Block %(height)s has no such transaction.", height=height), 404)
    call = found.calls[place]
    entry = entry_of(found, call, _signers(found))
    result = decoded(call.result.data)
    functions = (each for contract in ledger.contracts for each in contract["functions"])
    return TransactionPage(
        entry=entry,
        summary=next((each["summary"] for each in functions if each["name"] == entry.function), ""),
        client_id=call.client_id,
        arguments=decoded(call.signed.arguments) if call.signed else None,
        result=result.get("details") if entry.refusal and isinstance(result, dict) else result,
        meaning=_meanings().get(entry.refusal, ""),
        events=_decoded(call.events),
    )


def validator_names(client: Client, ledger: Description) -> Callable[[bytes], str]:
    """Return a function that maps a validator's address to its node's name, or else to hexadecimal."""
    if ledger.engine == "solo":
        return lambda _: ledger.chain_id
    seats = client.evaluate("governance:read_validators", None, Validators).seats
    names = {address_of(each.public_key): each.node for each in seats}
    return lambda address: names.get(address, address.hex())


def verdict_on(found: ReadBlock, client: Client) -> tuple[bool | None, str]:
    """Return whether a block verifies against the genesis, and the reason if not."""
    try:
        lineage = client.prove_state((), read_lineage(the_portal().town)).lineage
        before = [each for each in lineage.handovers if each.height < found.height]
        chain_id, _, validators = verify_lineage(Lineage(genesis=lineage.genesis, handovers=before))
        commit = Commit.decode(found.commit)
        check_content(found.block)  # (1) the header covers the transactions
        check_block_id(found.block, commit.block_id)  # (2) the votes are for this block
        verify_commit(commit, commit.block_id, found.height, chain_id, validators)  # (3) by its validators
    except (ChainError, ProofRefused) as error:
        return False, translated(error)
    except Refused as refusal:
        return None, translated(refusal)
    return True, ""


def _block(reader: Reader, ledger: Description, height: int) -> ReadBlock:
    if not 1 <= height <= ledger.height:
        raise ConsoleError(
            gettext("There is no such block. The newest is %(height)s.", height=ledger.height), 404
        )
    try:
        return reader.blocks(ledger, height, height)[0]
    except Refused as refusal:
        if refusal.code != NOT_KEPT:
            raise
        raise ConsoleError(
            gettext(
                "All gateways have pruned this block. Add an archive node to the gateways in market.toml."
            ),
            410,
        ) from refusal


def _signers(block: ReadBlock) -> Mapping[str, str]:
    known = the_portal().views.search.signers({call.client_id for call in block.calls})
    return dict(introduced_in(block)) | known


def _decoded(events: Sequence[Event]) -> list[DecodedEvent]:
    return [
        DecodedEvent(name=f"{each.contract}:{each.name}", payload=decoded(each.payload)) for each in events
    ]


@cache
def _meanings() -> dict[str, str]:
    """Map each of Wattloom's refusal codes to the first line of its error class's docstring."""
    ours = (installed.__name__.partition(".")[0], "network")
    found = (each for each in _kinds(ChaincodeError) if each.__module__.startswith(ours))
    return {
        each.code: (inspect.getdoc(each) or "").partition("\n")[0] for each in found if "code" in vars(each)
    }


def _kinds(kind: type[ChaincodeError]) -> Iterator[type[ChaincodeError]]:
    for subclass in kind.__subclasses__():
        yield subclass
        yield from _kinds(subclass)
