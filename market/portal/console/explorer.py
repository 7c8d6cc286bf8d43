"""The explorer: search transactions by id, home, height and day, and read blocks and transactions."""

import re
from datetime import date
from typing import Final

import msgspec
from flask import Blueprint, Response, request, url_for
from msgspec.structs import replace

from market.households.consent import Purpose
from market.portal.console import exports
from market.portal.console.blocks import BlockPage, TransactionPage, block_hash, block_page, transaction_page
from market.portal.console.ledger import read_ledger
from market.portal.console.words import ConsoleError, day_of_text, is_party
from market.portal.context import the_portal
from market.portal.home.visits import LEDGER, note_visit
from market.portal.language import gettext
from market.portal.responses import PageResponse, show
from market.read_model.search import (
    BLOCK_HEAD_DIGITS,
    END,
    HEAD_BYTES,
    PLACE_BITS,
    Indexed,
    IndexEntry,
    position_of,
)

bp = Blueprint("explorer", __name__)

PAGE: Final = 50
MAX_EXPORTED: Final = 100_000
BEHIND_S: Final = 300
"""The index counts as behind if its last block is older than this, s."""

HEIGHT: Final = re.compile(r"(?:block)?[\s:#]*([0-9]{1,10}|[0-9]{1,3}(?:[,.][0-9]{3}){1,2})")
"""A block's height as pages print it, such as 840, #840 or Block 1,840."""
ID: Final = re.compile(rf"[0-9a-f]{{{2 * HEAD_BYTES},64}}")
DAY: Final = re.compile(r"[0-9]{4}-[0-9]{2}-[0-9]{2}")
RECORD: Final = re.compile(r"\s*\w+:\S+/")
"""The beginning of a plug-in's name and a key, such as `assets:asset/pv-1`."""
LONGEST_QUERY: Final = 130


class Query(msgspec.Struct, frozen=True, kw_only=True):
    """A parsed search query; `text` is the original input, and `tx_id` may be a prefix of an ID."""

    text: str = ""
    party_id: str = ""
    tx_id: str = ""
    height: int = 0
    day: date | None = None
    refused: bool = False


class Found(msgspec.Struct, frozen=True, kw_only=True):
    """The results of a search, newest first.

    Fields
    ------
    older : the value of `before` for the next page; None on the last
    indexed : the blocks that were searched; None before the first
    problem : why nothing was searched
    """

    query: Query
    entries: list[IndexEntry] = []
    older: int | None = None
    indexed: Indexed | None = None
    is_behind: bool = False
    problem: str = ""


@bp.get("/console/explorer", endpoint="show")
@bp.get("/console/explorer.json", endpoint="as_json")
def search() -> PageResponse[Found]:
    """Search by `q`: an id, home, party, day, or block's height or hash. `day` and `refused` narrow it.

    The answer has up to 50 transactions, and with `refused=1` only refused ones. To get the next 50, pass
    the value of `older` as the parameter `before`.
    """
    text = request.args.get("q", "")
    if RECORD.match(text) and not request.path.endswith(".json"):
        return PageResponse(
            status=303, headers={"Location": url_for("console.key_history.show", record=text)}
        )
    portal = the_portal()
    indexed = portal.views.search.indexed()
    is_behind = indexed is None or indexed.time_s < portal.now_s() - BEHIND_S
    found = Found(query=_typed(), indexed=indexed, is_behind=is_behind)
    try:
        query = _understood(found.query)
        entries = _entries(query, most=PAGE + 1)
    except ConsoleError as error:
        answer = show("explorer.html", replace(found, problem=str(error)))
        answer.status_code = error.status
        return answer
    if not request.path.endswith(".json") and (only := _only_page(query, entries)):
        return PageResponse(status=303, headers={"Location": only})
    older = entries[PAGE - 1].position if len(entries) > PAGE else None
    return show("explorer.html", replace(found, query=query, entries=entries[:PAGE], older=older))


@bp.get("/console/explorer.csv")
def as_csv() -> Response:
    """Download all search results as CSV."""
    entries = _entries(_understood(_typed()), most=MAX_EXPORTED + 1)
    if len(entries) > MAX_EXPORTED:
        raise ConsoleError(
            gettext("An export holds at most %(most)s rows. Choose a day or a home.", most=MAX_EXPORTED), 422
        )
    rows = (
        (
            each.height,
            each.place,
            exports.iso(each.time_s),
            each.tx_id,
            each.function,
            each.caller,
            each.refusal,
        )
        for each in entries
    )
    return exports.table(
        "transactions", ("height", "place", "time", "tx_id", "function", "caller", "refusal"), rows
    )


@bp.get("/console/blocks/<int:height>", endpoint="block")
@bp.get("/console/blocks/<int:height>.json", endpoint="block_as_json")
def block(height: int) -> PageResponse[BlockPage]:
    """Show a block, checked against its validators' signatures."""
    with read_ledger() as reader:
        figures = block_page(reader, height)
    return show("block.html", figures, first=max(0, request.args.get("from", 0, type=int)))


@bp.get("/console/blocks/<int:height>/<int:place>", endpoint="transaction")
@bp.get("/console/blocks/<int:height>/<int:place>.json", endpoint="transaction_as_json")
def transaction(height: int, place: int) -> PageResponse[TransactionPage]:
    """Show a transaction with its arguments, result and events; places count from 0."""
    with read_ledger() as reader:
        return show("transaction.html", transaction_page(reader, height, place))


def _typed() -> Query:
    refused = request.args.get("refused", "0") not in ("0", "false")
    return Query(text=request.args.get("q", "").strip()[:LONGEST_QUERY], refused=refused)


def _understood(typed: Query) -> Query:
    """Parse the search text as a home, party, day, height or ID; a home's name takes precedence."""
    portal = the_portal()
    text = typed.text.lower()
    query = replace(typed, day=day_of_text(request.args.get("day", "")))
    if not text:
        return query
    party_id = text if is_party(text) else portal.town.party(text)
    if is_party(party_id):
        is_home = require_consent(party_id)
        if is_home or party_id == text or portal.views.search.knows(party_id):
            return replace(query, party_id=party_id)
    if DAY.fullmatch(text):
        return replace(query, day=day_of_text(text))
    tx_id = text if ID.fullmatch(text) else ""
    printed = HEIGHT.fullmatch(text)
    height = int(re.sub("[,.]", "", printed[1])) if printed else 0
    if tx_id and not portal.views.search.by_id(tx_id) and (found := _block_with_hash(tx_id)):
        return replace(query, height=found)
    if tx_id or height:  # eight digits may be either
        return replace(query, tx_id=tx_id, height=height)
    raise ConsoleError(
        gettext(
            "This is no home, height or day, nor 8 or more digits of a transaction's id. Check the spelling."
        )
    )


def require_consent(party_id: str) -> bool:
    """Tell whether a party is one of our homes, and note the visit; raise `ConsoleError` if it objects."""
    portal = the_portal()
    home = party_id.removeprefix(portal.town.party(""))
    household = portal.records.household(home)
    if household is None:
        return False
    if not household.allows(Purpose.SUPPORT):
        raise ConsoleError(
            gettext("This home keeps its pages to itself. Its bills lead to their blocks."), 403
        )
    note_visit(home, LEDGER)
    return True


def _block_with_hash(beginning: str) -> int:
    """Return the height of the block whose hash begins so, or 0; the ledger confirms what is not indexed."""
    heights = the_portal().views.search.heights_by_hash(beginning)
    if heights and len(beginning) > BLOCK_HEAD_DIGITS:
        with read_ledger() as reader:
            heights = [each for each in heights if block_hash(reader, each).startswith(beginning)]
    return max(heights, default=0)


def _entries(query: Query, *, most: int) -> list[IndexEntry]:
    portal = the_portal()
    index = portal.views.search
    before = max(0, min(request.args.get("before", END, type=int), END))
    if query.tx_id and ((found := index.by_id(query.tx_id)) or not query.height):
        return found
    if query.height:
        first = position_of(query.height, None)
        end = min(before, (query.height + 1) << PLACE_BITS)
        return index.entries(most=most, refused=query.refused, since=first, before=end)
    during = None if query.day is None else portal.slots_of(query.day)
    return index.entries(
        most=most, party_id=query.party_id, refused=query.refused, during=during, before=before
    )


def _only_page(query: Query, entries: list[IndexEntry]) -> str:
    """Return the URL of the single block or transaction that was searched for; empty for a list."""
    if query.tx_id and len(entries) == 1 and entries[0].tx_id.startswith(query.tx_id):
        return url_for(".transaction", height=entries[0].height, place=entries[0].place)
    return url_for(".block", height=query.height) if query.height and not query.refused else ""
