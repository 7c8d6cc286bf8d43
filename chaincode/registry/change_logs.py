"""The heads of organisations' change logs. The hash of a head covers all earlier entries."""

from typing import Annotated, Final

from msgspec import Meta

from chaincode.api import AlreadyExists, Context, Page, Record
from chaincode.api.keys import MAX_KEY_BYTES
from chaincode.api.records import MAX_INT, HexDigest, Name, TimeS
from chaincode.registry import keys
from chaincode.registry.clients import require_overseer

HOUR_S: Final = 3_600


class LogHead(Record, frozen=True, kw_only=True):
    """The newest entry of a change log.

    Fields
    ------
    number : the entry's number in the log
    digest : the hash of the entry and of all before it
    entry_s : when the entry was made, by the organisation's clock
    """

    number: Annotated[int, Meta(ge=1, le=MAX_INT)]
    digest: HexDigest
    entry_s: TimeS


class RecordedLogHead(Record, frozen=True, kw_only=True):
    """A head, and the block time at which the ledger recorded it."""

    head: LogHead
    recorded_s: TimeS


class PageOfLogHeads(Record, frozen=True, kw_only=True):
    """Request for a page of an organisation's log heads, starting after `bookmark`."""

    organisation: Name
    limit: int = 100
    bookmark: Annotated[str, Meta(max_length=MAX_KEY_BYTES)] = ""


def record_log_head(ctx: Context, request: LogHead) -> RecordedLogHead:
    """Record the head of the caller's change log. Nobody can change or remove it afterwards.

    Raises
    ------
    AlreadyExists : the organisation has already recorded a head in this hour
    """
    # READ
    key = keys.log_head(ctx.caller.organisation, ctx.block_time_s // HOUR_S)
    # CHECK
    if ctx.state.exists(key):
        raise AlreadyExists(key=key)
    # WRITE
    recorded = RecordedLogHead(head=request, recorded_s=ctx.block_time_s)
    ctx.state.put(key, recorded)
    return recorded


def list_log_heads(ctx: Context, request: PageOfLogHeads) -> Page[RecordedLogHead]:
    """Show an organisation's log heads, the oldest first, to its registrar or to an auditor."""
    require_overseer(ctx, request.organisation)
    return ctx.state.page(
        RecordedLogHead, "log_head", request.organisation, limit=request.limit, bookmark=request.bookmark
    )
