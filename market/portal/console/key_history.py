"""The explorer's page for the history of a plug-in's record."""

from typing import Any, Final

import msgspec
from flask import Blueprint, request
from msgspec.structs import replace

from chaincode.api import Change, Forbidden, InvalidArgument
from chaincode.api.errors import HistoryUnavailable
from chaincode.api.history import prefix_of
from market.portal.console.explorer import PAGE, require_consent
from market.portal.console.ledger import read_ledger
from market.portal.console.words import ConsoleError, decoded, is_party
from market.portal.language import gettext
from market.portal.responses import PageResponse, show
from network.client import Client, Refused

bp = Blueprint("key_history", __name__)

LONGEST_RECORD: Final = 511


class HistoryPage(msgspec.Struct, frozen=True, kw_only=True):
    """Some changes of a record, newest first, with packed arrays decoded to lists.

    Fields
    ------
    record : `contract:key`, as it was typed
    prefixes : `contract:prefix` for all keys that have a history
    older : the value of `bookmark` for the next page; empty on the last
    problem : why no changes are shown
    """

    record: str
    prefixes: list[str]
    changes: list[Change[Any]] = []
    older: str = ""
    problem: str = ""


@bp.get("/console/history", endpoint="show")
@bp.get("/console/history.json", endpoint="as_json")
def history() -> PageResponse[HistoryPage]:
    """Show the changes of `record`, which is a plug-in's name and a key, from `bookmark` on."""
    with read_ledger() as reader:
        prefixes = [
            f"{contract['contract']}:{prefix}"
            for contract in reader.client.describe().contracts
            for prefix in contract.get("history", {}).get("prefixes", ())
        ]
        page = HistoryPage(record=request.args.get("record", "").strip(), prefixes=prefixes)
        try:
            return show("key_history.html", _with_changes(reader.client, page) if page.record else page)
        except ConsoleError as error:
            answer = show("key_history.html", replace(page, problem=str(error)))
            answer.status_code = error.status
            return answer


def _with_changes(client: Client, page: HistoryPage) -> HistoryPage:
    if prefix_of(page.record) not in page.prefixes or len(page.record) > LONGEST_RECORD:
        raise ConsoleError(gettext("No contract keeps a history of this record. Check the spelling."), 404)
    contract, _, key = page.record.partition(":")
    for party_id in filter(is_party, key.split("/")):
        require_consent(party_id)
    bookmark = request.args.get("bookmark", "")[:LONGEST_RECORD]
    try:
        found = client.history(contract, key, limit=PAGE, bookmark=bookmark)
    except Refused as refusal:
        problems = {
            Forbidden.code: (gettext("This contract does not show its histories to auditors."), 403),
            InvalidArgument.code: (gettext("This link belongs to another record. Search again."), 400),
            HistoryUnavailable.code: (
                gettext(
                    "No gateway has the whole history now. Try again later, or add an archive node to the "
                    "gateways in market.toml."
                ),
                503,
            ),
        }
        if refusal.code not in problems:
            raise
        raise ConsoleError(*problems[refusal.code]) from refusal
    changes = [replace(each, value=decoded(msgspec.json.encode(each.value))) for each in found.items]
    return replace(page, changes=changes, older=found.bookmark)
