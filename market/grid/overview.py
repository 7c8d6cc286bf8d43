"""The grid operator's overview: the community's offers, and the delivery of each event."""

from typing import Final

import msgspec

from chaincode.services.records import CALL_LEAD_S, Board, GridEvent, Phase, Programme, Service
from market.endpoint import LedgerClient
from market.grid.operator import GridError, list_events, read_board
from wattloom import DAY_S

SHOWN_DAYS: Final = 60


class ProgrammeOffer(msgspec.Struct, frozen=True, kw_only=True):
    """An open programme with its opt-ins, and the sums of its settled events that are shown.

    Fields
    ------
    asked_wh, relief_wh : what homes promised for them, and how much of it their meters show
    """

    programme: Programme
    asked_wh: int
    relief_wh: int
    paid_nano: int


class GridOverview(msgspec.Struct, frozen=True, kw_only=True):
    """An organisation's programmes, and its events of some days and of the future, the latest first.

    Fields
    ------
    at_s : the ledger's time
    baselines_s : when the utility last fixed baselines; None if it never has
    """

    organisation: str
    at_s: int
    baselines_s: int | None
    offers: list[ProgrammeOffer]
    events: list[GridEvent]


async def read_overview(
    client: LedgerClient, organisation: str, *, at_s: int, days: int = SHOWN_DAYS
) -> GridOverview:
    """Read the open programmes, and the events from `days` before `at_s` on; as any member."""
    board = await read_board(client, organisation)
    events = [each async for each in list_events(client, organisation, from_s=at_s - days * DAY_S)]
    return GridOverview(
        organisation=organisation,
        at_s=at_s,
        baselines_s=None if board.baselines is None else board.baselines.fixed_s,
        offers=[_offer(each, events) for each in board.programmes],
        events=events[::-1],
    )


def _offer(programme: Programme, events: list[GridEvent]) -> ProgrammeOffer:
    own = [each for each in events if each.programme_id == programme.programme_id]
    return ProgrammeOffer(
        programme=programme,
        asked_wh=sum(each.asked_wh for each in own),
        relief_wh=sum(each.relief_wh for each in own),
        paid_nano=sum(each.paid_nano for each in own),
    )


def can_be_called(event: GridEvent, at_s: int) -> bool:
    """Tell whether a reserve can be called now: it is firm, promised, not ending, and at most tested."""
    is_ready = event.terms.service is Service.RESERVE and event.phase in (Phase.ANNOUNCED, Phase.FIRM)
    is_time = event.gate_s <= at_s < event.end_s - event.slot_s - CALL_LEAD_S
    return is_ready and is_time and event.promised_w > 0 and all(each.is_test for each in event.calls)


def reserve_at(board: Board, programme_id: str, at_s: int) -> GridEvent:
    """Return a programme's earliest event that still has a slot left at `at_s`. May raise `GridError`."""
    for event in board.events:
        if event.programme_id == programme_id and at_s < event.end_s - event.slot_s:
            return event
    raise GridError(
        "%(programme)s: has no event with a slot left; announce one with wattloom grid announce",
        programme=programme_id,
    )
