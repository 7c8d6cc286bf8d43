"""The list of blocks, with the throughput and the confirmation time that a gateway has measured."""

from collections import Counter
from collections.abc import Callable
from contextlib import suppress
from typing import Final

import msgspec
from flask import Blueprint, request
from sqlalchemy.exc import SQLAlchemyError

from chaincode.api.context import MarketClock
from market.portal.console.blocks import validator_names
from market.portal.console.ledger import read_ledger, unanswered
from market.portal.console.words import ConsoleError
from market.portal.context import the_portal
from market.portal.language import gettext
from market.portal.responses import PageResponse, show
from market.read_model.blocks import NOT_KEPT, ReadBlock, Reader
from market.read_model.indexer import entry_of
from market.read_model.search import QUARTER_S
from network.client import Activity, ClientError, Description, Refused
from wattloom import DAY_S

bp = Blueprint("block_list", __name__)

PAGE: Final = 25
SEARCHED: Final = 20_000
"""How many blocks one page searches for a contract's calls; the index has to scan their transactions."""


class BlockRow(msgspec.Struct, frozen=True, kw_only=True):
    """A block in the list.

    Fields
    ------
    time_s : by the contracts' clock; None if a test ledger's clock was moved since, and no event tells it
    refused : how many of its transactions the contracts refused
    functions : how often each function was called, the most frequent first
    timer_events : how many events the ledger's timers emitted
    """

    height: int
    time_s: int | None
    hash: str
    proposer: str
    transactions: int
    refused: int
    functions: dict[str, int]
    timer_events: int


class Throughput(msgspec.Struct, frozen=True, kw_only=True):
    """The transactions in each quarter hour of the last day that the explorer has indexed."""

    start_s: int
    slot_s: int
    slots: int
    transactions: list[int]


class BlockList(msgspec.Struct, frozen=True, kw_only=True):
    """Blocks, newest first; without an answer of the ledger, only `problem` is set.

    Fields
    ------
    height : of the newest block
    is_simulated : whether the blocks' times are those of a simulated clock; `activity` is in real time
    node, activity : the gateway that has answered, and its measurements; None if it gives none
    older : the value of `before` for the next page; None on the last
    oldest_kept : set on the last page if all gateways have pruned the blocks before this one
    contract, contracts : the contract whose blocks are listed, if one is chosen; and all that may be chosen
    throughput : of that contract, or of all; None without an index, and on older pages
    """

    engine: str = ""
    height: int | None = None
    is_simulated: bool = False
    node: str = ""
    activity: Activity | None = None
    blocks: list[BlockRow] = []
    older: int | None = None
    oldest_kept: int | None = None
    problem: str = ""
    contract: str = ""
    contracts: list[str] = []
    throughput: Throughput | None = None


@bp.get("/console/blocks", endpoint="show")
@bp.get("/console/blocks.json", endpoint="as_json")
def block_list() -> PageResponse[BlockList]:
    """List the newest blocks, or those below the height `before`; with `contract`, those that call it."""
    before = request.args.get("before", type=int)
    if "before" in request.args and (before is None or before < 1):
        raise ConsoleError(gettext("Give “before” as the height of a block, such as 4711."))
    try:
        with read_ledger() as reader:
            figures = _read_page(reader, before, request.args.get("contract", ""))
    except ClientError as error:
        figures = BlockList(problem=unanswered(error))
    return show("block_list.html", figures)


def _read_page(reader: Reader, before: int | None, contract: str) -> BlockList:
    ledger = reader.client.describe()
    node = reader.client.describe_node()
    last = ledger.height if before is None else min(before - 1, ledger.height)
    contracts = sorted(each["contract"] for each in ledger.contracts)
    if contract and contract not in contracts:
        raise ConsoleError(gettext("Choose one of these contracts: %(names)s.", names=", ".join(contracts)))
    first, spans = _spans(last, contract)
    names = validator_names(reader.client, ledger)
    oldest_kept = None
    try:
        rows = block_rows(reader, ledger, spans, names)
    except Refused as refusal:
        if refusal.code != NOT_KEPT:
            raise
        oldest_kept = reader.oldest_kept(ledger, pruned=first)
        rows = block_rows(
            reader, ledger, [range(max(each.start, oldest_kept), each.stop) for each in spans], names
        )
    return BlockList(
        engine=ledger.engine,
        height=ledger.height,
        is_simulated=the_portal().town.is_simulated or ledger.market_clock is not None,
        node=node.name if node else "",
        activity=node.activity if node else None,
        blocks=rows[::-1],
        older=first if first > 1 and oldest_kept is None else None,
        oldest_kept=oldest_kept,
        contract=contract,
        contracts=contracts,
        throughput=_throughput(contract) if before is None else None,
    )


def _spans(last: int, contract: str) -> tuple[int, list[range]]:
    """Return the lowest height that a page covers, and the heights that it lists, in ascending order."""
    first = max(1, last - (SEARCHED if contract else PAGE) + 1)
    if not contract:
        return first, [range(first, last + 1)]
    heights = the_portal().views.search.heights_with(contract, first=first, last=last, most=PAGE)
    return heights[-1] if len(heights) == PAGE else first, [range(each, each + 1) for each in heights[::-1]]


def block_rows(
    reader: Reader, ledger: Description, spans: list[range], names: Callable[[bytes], str]
) -> list[BlockRow]:
    """Read the blocks at some heights; `names` gives a validator's name by its address."""
    rows = list[BlockRow]()
    for span in spans:
        height = span.start
        while height in span:  # a read ends early when the blocks are large
            rows += [
                _row(each, names, ledger.market_clock) for each in reader.blocks(ledger, height, span[-1])
            ]
            height = rows[-1].height + 1
    return rows


def _throughput(contract: str) -> Throughput | None:
    search = the_portal().views.search
    with suppress(SQLAlchemyError):  # the list of all blocks needs only the ledger
        if indexed := search.indexed():
            end_s = indexed.time_s - indexed.time_s % QUARTER_S + QUARTER_S
            starts_s = range(end_s - DAY_S, end_s, QUARTER_S)
            counts = search.transactions_by_quarter(starts_s, contract)
            return Throughput(
                start_s=starts_s.start, slot_s=QUARTER_S, slots=len(counts), transactions=counts
            )
    return None


def _row(block: ReadBlock, names: Callable[[bytes], str], clock: MarketClock | None) -> BlockRow:
    has_events = bool(block.timers) or any(call.events for call in block.calls)
    is_dated = clock is None or has_events or block.block.header.time.seconds > clock.since_s
    functions = Counter(entry_of(block, call, {}).function for call in block.calls)
    return BlockRow(
        height=block.height,
        time_s=block.time_s if is_dated else None,
        hash=block.block.header.hash.hex(),
        proposer=names(block.block.header.proposer_address),
        transactions=len(block.calls),
        refused=sum(bool(call.refusal) for call in block.calls),
        functions=dict(functions.most_common()),
        timer_events=len(block.timers),
    )
