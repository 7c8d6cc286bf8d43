"""The addresses at which homes and meters reach each member's backbone server and identity service."""

from typing import Annotated

from msgspec import Meta
from msgspec.structs import replace

from chaincode.api import Context, Page, Record
from chaincode.api.keys import MAX_KEY_BYTES
from chaincode.api.records import Name
from chaincode.registry import keys
from chaincode.registry.clients import require_own


class ServerContact(Record, frozen=True, kw_only=True):
    """How clients reach and recognise a server.

    Fields
    ------
    address : its host and port
    tls_root : the CA certificate of its TLS certificate, DER
    """

    address: Annotated[str, Meta(pattern=r"\A[A-Za-z0-9][A-Za-z0-9.-]{0,252}:[0-9]{1,5}\Z")]
    tls_root: Annotated[bytes, Meta(min_length=1, max_length=4_096)]


class MemberServers(Record, frozen=True, kw_only=True):
    """The servers that one member runs.

    Fields
    ------
    backbone : its server for negotiations, if it has one
    identity : its identity service, if it has one
    """

    organisation: Name
    backbone: ServerContact | None = None
    identity: ServerContact | None = None


class PageOfServers(Record, frozen=True, kw_only=True):
    """Request for a page of the members' servers, starting after `bookmark`."""

    limit: Annotated[int, Meta(ge=1, le=50)] = 50
    bookmark: Annotated[str, Meta(max_length=MAX_KEY_BYTES)] = ""


def publish_servers(ctx: Context, request: MemberServers) -> None:
    """Publish the servers of the caller's organisation, in place of those that it has published before.

    Raises
    ------
    Forbidden : they are another organisation's
    """
    require_own(ctx, request.organisation)
    ctx.state.put(keys.servers(request.organisation), request)


def list_servers(ctx: Context, request: PageOfServers) -> Page[MemberServers]:
    """Show the servers that the present members have published, page by page."""
    page = ctx.state.page(MemberServers, "servers", limit=request.limit, bookmark=request.bookmark)
    present = [each for each in page.items if ctx.state.exists(keys.organisation(each.organisation))]
    return replace(page, items=present)
