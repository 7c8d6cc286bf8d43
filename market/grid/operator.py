"""A grid operator's actions on the ledger, as plain functions for commands, pages and other systems.

Each takes a client with the role `grid-operator`, unless it says otherwise; any member may read. Paying,
opening, announcing and calling may be repeated: the same request changes nothing. Refusals are the ledger's.
"""

from collections.abc import AsyncIterator

from chaincode.accounts.errors import InsufficientFunds
from chaincode.accounts.records import Account, Amount, Party
from chaincode.api import AlreadyExists, NotFound, Record
from chaincode.api.errors import UnknownFunction
from chaincode.services.messages import (
    Announce,
    CallReserve,
    OpenProgramme,
    OrganisationRef,
    PageOfEvents,
    PageOfPromises,
    ProgrammeId,
    ProgrammeRef,
)
from chaincode.services.records import Board, EventRef, GridEvent, Programme, ProgrammeRules, Promise, Terms
from market.endpoint import LedgerClient
from market.units import NANO
from network.client import Refused, list_all_async, whole
from wattloom.messages import TranslatedError, figure


class GridError(TranslatedError):
    """A grid operator's request cannot be carried out; the text says what to do."""


async def open_account(client: LedgerClient, party_id: str) -> bool:
    """Open a grid operator's account, as that operator or as the registrar; return whether it is new."""
    return await _once(client, "accounts:open", Party(party_id=party_id), Account)


async def pay_in(bank: LedgerClient, payment: Amount) -> bool:
    """As the settlement agent, credit a grid operator's payment; return whether its reference is new."""
    return await _once(bank, "accounts:mint", payment, Account)


async def pay_out(bank: LedgerClient, payment: Amount) -> bool:
    """Debit a refund from a grid operator's account, as the settlement agent; tell whether it was new.

    Raises `GridError` if less is free.
    """
    try:
        return await _once(bank, "accounts:burn", payment, Account)
    except Refused as refusal:
        if refusal.code != InsufficientFunds.code:
            raise
        free = int(refusal.details["free_nano"]) / NANO
        raise GridError(
            "only %(amount)s is free; refund less, or wait until events are settled",
            amount=figure(free, ".2f"),
        ) from refusal


async def read_funds(client: LedgerClient, party_id: str) -> Account | None:
    """Return a grid operator's account, or None. The caller must be that operator or an auditor."""
    try:
        return await client.evaluate("accounts:statement", Party(party_id=party_id), Account)
    except Refused as refusal:
        if refusal.code != NotFound.code:
            raise
        return None


async def open_programme(
    client: LedgerClient, organisation: str, programme_id: str, terms: Terms
) -> Programme:
    """Open a programme; raise `GridError` if its name is taken by one with other terms."""
    await _once(
        client, "services:open_programme", OpenProgramme(programme_id=programme_id, terms=terms), Programme
    )
    for event in (await read_board(client, organisation)).programmes:
        if (event.programme_id, event.terms) == (programme_id, terms):
            return event
    raise GridError(
        "%(programme)s: a programme with other terms has, or had, this name; choose another",
        programme=programme_id,
    )


async def close_programme(client: LedgerClient, programme_id: str) -> None:
    """Close a programme; its announced events go on."""
    await client.submit("services:close_programme", ProgrammeId(programme_id=programme_id), Record)


async def announce(client: LedgerClient, ref: EventRef, duration_s: int, *, wanted_w: int = 0) -> GridEvent:
    """Announce an event; raise `GridError` if the programme has one of another length with this start."""
    return (await announce_once(client, ref, duration_s, wanted_w=wanted_w))[0]


async def announce_once(
    client: LedgerClient, ref: EventRef, duration_s: int, *, wanted_w: int
) -> tuple[GridEvent, bool]:
    """Announce an event as `announce` does, and also return whether the event is new.

    If the event already exists, its requested power does not change.
    """
    request = Announce(
        programme_id=ref.programme_id, start_s=ref.start_s, duration_s=duration_s, wanted_w=wanted_w
    )
    is_new = await _once(client, "services:announce", request, GridEvent)
    event = await read_event(client, ref)
    if event.end_s - event.start_s != duration_s:
        raise GridError(
            "%(programme)s: has an event of another length with this start; cancel it first",
            programme=ref.programme_id,
        )
    return event, is_new


async def cancel(client: LedgerClient, ref: EventRef) -> None:
    """Cancel an event before its gate closure, while its promises are not yet firm."""
    await client.submit("services:cancel", ref, Record)


async def call(
    client: LedgerClient, ref: EventRef, *, start_s: int = 0, duration_s: int = 0, is_test: bool = False
) -> GridEvent:
    """Activate an event's reserve; by default from the next slot, for as long as the terms allow."""
    request = CallReserve(event=ref, start_s=start_s, duration_s=duration_s, is_test=is_test)
    await _once(client, "services:call", request, GridEvent)
    return await read_event(client, ref)


async def read_board(client: LedgerClient, organisation: str) -> Board:
    """Return open programmes and events that are not settled; under rules 1 there are none."""
    try:
        return await client.evaluate("services:read_board", OrganisationRef(organisation=organisation), Board)
    except Refused as refusal:
        if refusal.code != UnknownFunction.code:
            raise
        return Board()


async def read_event(client: LedgerClient, ref: EventRef) -> GridEvent:
    """Read a grid event from the ledger."""
    return await client.evaluate("services:read_event", ref, whole(GridEvent))


async def read_rules(client: LedgerClient, ref: EventRef) -> int:
    """Return the version of the rules under which an event's programme was opened."""
    asked = ProgrammeRef(organisation=ref.organisation, programme_id=ref.programme_id)
    try:
        return (await client.evaluate("services:read_rules", asked, ProgrammeRules)).rules_version
    except Refused as refusal:
        if refusal.code != UnknownFunction.code:
            raise
        return ProgrammeRules().rules_version


async def list_events(
    client: LedgerClient, organisation: str, *, from_s: int = 0
) -> AsyncIterator[GridEvent]:
    """Yield the events that begin at a time or later, in order; under rules 1 there are none."""
    asked = PageOfEvents(organisation=organisation, from_s=max(from_s, 0))
    try:
        async for item in list_all_async(client, "services:list_events", asked, whole(GridEvent)):
            yield item
    except Refused as refusal:
        if refusal.code != UnknownFunction.code:
            raise


async def list_promises(client: LedgerClient, ref: EventRef) -> list[Promise]:
    """Return an event's promises; as its organisation's grid operator or utility, or as an auditor."""
    listed = list_all_async(client, "services:list_promises", PageOfPromises(event=ref), whole(Promise))
    return [each async for each in listed]


async def _once(client: LedgerClient, function: str, argument: Record, result: type[Record]) -> bool:
    """Submit a transaction that may have been submitted before; return whether it was new."""
    try:
        await client.submit(function, argument, result)
    except Refused as refusal:
        if refusal.code != AlreadyExists.code:
            raise
        return False
    return True
