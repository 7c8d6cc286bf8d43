"""Paged storage of a masked session's invited homes, and of the groups that its hosted homes are in.

The record that all participants read, and every answer loads, lists only agents and just counts hosted homes.
"""

from collections.abc import Collection, Iterable, Sequence
from itertools import pairwise

from msgspec.structs import replace

from chaincode.api import Context, InvalidArgument, Page
from chaincode.api.records import organisation_of
from chaincode.registry.homes import load_home
from chaincode.transactive import dropping, keys
from chaincode.transactive.grid_records import Limited
from chaincode.transactive.masked_records import HostedHomes, Invitation, InviteMasked
from chaincode.transactive.messages import PageOfRecords
from chaincode.transactive.terms import MAX_HOMES, MIN_HOMES


def invite_masked(ctx: Context, request: InviteMasked) -> None:
    """Store or replace one page of the homes that the caller's next `open_masked` or `enter_joint` names.

    Raises
    ------
    InvalidArgument : a home is of another organisation
    NotFound : a home is not registered
    """
    invitation = _invitation(ctx, request.session_id, request.homes)
    ctx.state.put(keys.invitation(ctx.caller.party_id, request.page), invitation)


def take_invited(
    ctx: Context, session_id: str, last: list[str], *, pages: int, fewest: int = MIN_HOMES
) -> Invitation:
    """Merge the `last` homes with the caller's stored pages of homes, and delete those pages.

    Raises
    ------
    InvalidArgument : a page is missing, or the homes are unsorted, too few or of another organisation
    NotFound : a home is not registered
    """
    # READ
    stored = dict(ctx.state.range(Invitation, "invitation", ctx.caller.party_id))
    found = []
    # CHECK
    for number in range(pages):
        page = stored.get(keys.invitation(ctx.caller.party_id, number))
        if page is None or page.session_id != session_id:
            raise InvalidArgument(reason=f"page {number} of the homes is missing: call invite_masked first")
        found.append(page)
    found.append(_invitation(ctx, session_id, last))
    homes = [home for page in found for home in page.homes]
    if len(homes) < fewest or any(former >= latter for former, latter in pairwise(homes)):
        raise InvalidArgument(reason=f"homes must be {fewest} or more, sorted, without duplicates")
    # WRITE
    for key in stored:
        ctx.state.delete(key)
    return replace(found[-1], homes=homes, limit_wh=sum(page.limit_wh for page in found))


def list_hosted(ctx: Context, request: PageOfRecords) -> Page[HostedHomes]:
    """Show in which groups of a masked session its hosted homes are, page by page."""
    dropping.require_kept(ctx, request.session_id)
    return ctx.state.page(
        HostedHomes, "hosted", request.session_id, limit=request.limit, bookmark=request.bookmark
    )


def store(ctx: Context, session_id: str, groups: Sequence[Limited], agents: Collection[str]) -> list[Limited]:
    """Store which groups the hosted homes are in; return the groups with those homes replaced by a count."""
    named = set(agents)
    counted = []
    bits: dict[str, int] = {}
    for number, group in enumerate(groups):
        hosted = [home for home in group.homes if home not in named]
        for home in hosted:
            bits[home] = bits.get(home, 0) | 1 << number
        counted.append(
            replace(group, homes=[home for home in group.homes if home in named], hosted=len(hosted))
        )
    before = dict(ctx.state.range(HostedHomes, "hosted", session_id))
    homes = sorted(bits)
    for first in range(0, len(homes), MAX_HOMES):
        key = keys.hosted(session_id, first // MAX_HOMES)
        page = HostedHomes(groups={home: bits[home] for home in homes[first : first + MAX_HOMES]})
        if before.pop(key, None) != page:
            ctx.state.put(key, page)
    for key in before:
        ctx.state.delete(key)
    return counted


def load(ctx: Context, session_id: str, groups: Sequence[Limited]) -> list[Limited]:
    """Return a session's groups with their hosted homes listed by name instead of counted."""
    return named_in(groups, (page for _, page in ctx.state.range(HostedHomes, "hosted", session_id)))


def named_in(groups: Sequence[Limited], pages: Iterable[HostedHomes]) -> list[Limited]:
    """Return groups with the names of their hosted homes in the place of their count."""
    bits = [each for page in pages for each in page.groups.items()]
    return [
        replace(group, homes=sorted([*group.homes, *(home for home, of in bits if of >> at & 1)]), hosted=0)
        for at, group in enumerate(groups)
    ]


def _invitation(ctx: Context, session_id: str, homes: list[str]) -> Invitation:
    limit_wh = sum(load_home(ctx, home).limit_wh for home in homes)
    if any(organisation_of(home) != ctx.caller.organisation for home in homes):
        raise InvalidArgument(reason=f"a metered session is for homes of {ctx.caller.organisation}")
    return Invitation(session_id=session_id, homes=homes, limit_wh=limit_wh)
