"""Synchronise the ledger with an OpenADR server, and report what homes promised and delivered.

A program's name says what its events are: `limits`, `limits-GROUP`, or the name of an open programme. The
server then controls that alone. All state is on the server and the ledger, so any round may be repeated.
"""

import asyncio
from collections.abc import Awaitable, Callable
from datetime import UTC, datetime
from typing import Any, Final

import msgspec

from chaincode.services.records import CALL_LEAD_S, PROOF_S, EventRef, GridEvent, Phase, Programme, Service
from chaincode.transactive.grid_records import ALL, Group, StateLimits, Window
from market.endpoint import LedgerClient
from market.grid import operator, parsing
from market.grid.openadr.events import LONGEST_S, Asked, Payload, read_event, windows_of
from market.grid.openadr.server import VtnClient
from market.grid.operator import GridError
from network.client import Refused
from wattloom import DAY_S

LIMITS: Final = "limits"
TEST_LEVEL, CALL_LEVEL = 2, 3
"""Levels of SIMPLE that call a reserve; level 1 makes it stand ready."""


class _Program(msgspec.Struct):
    id: str
    name: str = msgspec.field(name="programName")


class _Report(msgspec.Struct):
    event_id: str = msgspec.field(name="eventID")
    name: str | None = msgspec.field(default=None, name="reportName")


Events = list[tuple[str, Asked]]
"""Requested values, each with the ID of its event at the server."""


class Follower:
    """Follows one server for one organisation; `tell` gets a sentence for each change that it makes."""

    def __init__(
        self, server: VtnClient, client: LedgerClient, organisation: str, tell: Callable[[str], None]
    ) -> None:
        self._server, self._client, self._organisation, self._tell = server, client, organisation, tell
        self._stated: dict[str, tuple[int, list[Window]]] = {}
        self._reported: set[tuple[str, str | None]] | None = None
        self._problems: list[str] = []
        self._news: list[tuple[str, str, dict[str, object]]] = []

    async def follow(self, now_s: int) -> list[str]:
        """Do one round at the ledger's time; return a sentence for each thing that was not followed.

        Raises
        ------
        GridError, ClientError : the server or the ledger cannot be asked
        """
        programs = await asyncio.to_thread(self._server.all_of, "programs", _Program)
        documents = await asyncio.to_thread(self._server.all_of, "events", dict[str, Any])
        board = await operator.read_board(self._client, self._organisation)
        programmes, self._problems, self._news = (
            {each.programme_id: each for each in board.programmes},
            [],
            [],
        )
        for program in programs:
            own = [each for each in documents if each.get("programID") == program.id]
            if program.name in programmes:
                await self._follow_programme(programmes[program.name], own, now_s)
            elif program.name.partition("-")[0] == LIMITS:
                await self._follow_limits(program.name.partition("-")[2] or ALL, own, now_s)
            elif own:
                self._problems.append(
                    f"program {program.name[:70]!r}: is neither limits nor an open programme"
                )
        await asyncio.to_thread(self._report)
        return self._problems

    def _read(self, documents: list[dict[str, Any]], *allowed: Payload) -> tuple[Events, bool]:
        """Return the events' requests, and whether all could be read. If not, nothing may be withdrawn."""
        found: Events = []
        before = len(self._problems)
        for document in documents:
            event_id = str(document.get("id"))
            try:
                found += [(event_id, each) for each in read_event(document, allowed)]
            except GridError as error:
                self._refuse(event_id, str(error))
        return found, len(self._problems) == before

    async def _follow_limits(self, group: str, documents: list[dict[str, Any]], now_s: int) -> None:
        found, is_whole = self._read(documents, Payload.IMPORT_LIMIT, Payload.EXPORT_LIMIT)
        day_s = now_s - now_s % DAY_S  # so that the windows stay the same all day
        windows = windows_of([each for _, each in found], day_s, day_s + LONGEST_S)
        if not is_whole:
            windows = [each for each in windows if (each.import_w, each.export_w) != (None, None)]
        if self._stated.get(group) == (day_s, windows) or not any(each.end_s > now_s for each in windows):
            return

        async def state() -> None:
            request = StateLimits(organisation=self._organisation, group=group, windows=windows)
            await self._client.submit("transactive:state_limits", parsing.checked(request), Group)
            self._stated[group] = day_s, windows

        await self._try(found[0][0] if found else "", f"the limits of {group} are stated", state())

    async def _follow_programme(
        self, programme: Programme, documents: list[dict[str, Any]], now_s: int
    ) -> None:
        name, client = programme.programme_id, self._client
        found, is_whole = self._read(documents, Payload.SIMPLE, Payload.RELATIVE)
        found = [(event_id, each) for event_id, each in found if each.value and each.end_s > now_s - PROOF_S]
        calls = [(event_id, each) for event_id, each in found if _is_call(each, programme)]
        wanted = [each for each in found if each not in calls]
        listed = operator.list_events(client, self._organisation, from_s=now_s - PROOF_S - 2 * DAY_S)
        known = {(each.start_s, each.end_s): each async for each in listed if each.programme_id == name}
        for span in sorted(known.keys() - {(each.start_s, each.end_s) for _, each in wanted}):
            if is_whole and now_s < known[span].gate_s:
                await self._try(
                    "", f"{name} {_when(span[0])} is cancelled", operator.cancel(client, known[span].ref)
                )
            elif is_whole and now_s < span[1]:
                self._refuse("", f"{name} {_when(span[0])} is firm, and goes on without an event")
        for event_id, each in wanted:
            if (event := known.get((each.start_s, each.end_s))) is not None:
                self._news += [(event_id, *news) for news in _due_reports(event)]
            elif each.end_s > now_s:
                await self._try(
                    event_id, f"{name} {_when(each.start_s)} is announced", self._announce(name, each)
                )
        for event_id, each in calls:
            await self._call(event_id, each, list(known.values()), now_s)

    async def _announce(self, name: str, asked: Asked) -> None:
        ref = EventRef(organisation=self._organisation, programme_id=name, start_s=asked.start_s)
        duration_s, wanted_w = asked.end_s - asked.start_s, asked.value * (asked.payload is Payload.RELATIVE)
        await operator.announce(self._client, ref, duration_s, wanted_w=wanted_w)

    async def _call(self, event_id: str, asked: Asked, events: list[GridEvent], now_s: int) -> None:
        """Call the slots that begin within the time asked for, once promises are firm."""
        if asked.end_s <= now_s:
            return
        event = next((each for each in events if each.start_s <= asked.start_s < each.end_s), None)
        if event is None:
            self._refuse(event_id, "no reserve stands ready at that time; announce it by level 1")
            return
        is_test = asked.value == TEST_LEVEL
        is_made = any(
            each.is_test == is_test and asked.start_s <= each.start_s < asked.end_s for each in event.calls
        )
        if is_made or now_s < event.gate_s:
            return
        slots = range(event.start_s, event.end_s, event.slot_s)
        starts = [at_s for at_s in slots if max(asked.start_s, now_s + CALL_LEAD_S + 1) <= at_s < asked.end_s]
        if not starts:
            self._refuse(event_id, "no slot begins within the rest of this call")
            return
        made = operator.call(
            self._client, event.ref, start_s=starts[0], duration_s=len(starts) * event.slot_s, is_test=is_test
        )
        await self._try(event_id, f"{event.programme_id} is called {_when(starts[0])}", made)

    async def _try(self, event_id: str, done: str, work: Awaitable[object]) -> None:
        try:
            await work
        except Refused as refusal:
            self._refuse(event_id, operator.explain(refusal))
        except GridError as error:
            self._refuse(event_id, str(error))
        else:
            self._tell(done)

    def _refuse(self, event_id: str, sentence: str) -> None:
        self._problems.append(f"event {event_id[:70]!r}: {sentence}" if event_id else sentence)

    def _report(self) -> None:
        """Send each report once."""
        if self._reported is None:
            self._reported = {(each.event_id, each.name) for each in self._server.all_of("reports", _Report)}
        for event_id, name, content in self._news:
            if (event_id, name) not in self._reported:
                named = {"eventID": event_id, "clientName": self._organisation, "reportName": name}
                self._server.add("reports", {"objectType": "REPORT"} | named | content)
                self._reported.add((event_id, name))


def _is_call(asked: Asked, programme: Programme) -> bool:
    is_reserve = programme.terms.service is Service.RESERVE
    return is_reserve and asked.payload is Payload.SIMPLE and asked.value in (TEST_LEVEL, CALL_LEVEL)


def _due_reports(event: GridEvent) -> list[tuple[str, dict[str, object]]]:
    """Return the reports that are due of an event, by their names; they hold sums, and name no home."""
    span, news = (event.start_s, event.end_s), []
    if event.phase in (Phase.FIRM, Phase.SETTLED):
        promised = _content("LOAD_SHED_DELTA_AVAILABLE", event.promised_w / 1_000, "KW", *span)
        news.append((f"promised {_when(event.start_s)}", promised))
    if event.phase is Phase.SETTLED:
        delivered = _content("DELTA_USAGE", event.relief_wh / 1_000, "KWH", *span)
        news.append((f"delivered {_when(event.start_s)}", delivered))
    return news


def _content(payload: str, value: float, unit: str, start_s: int, end_s: int) -> dict[str, object]:
    period = {"start": datetime.fromtimestamp(start_s, UTC), "duration": f"PT{end_s - start_s}S"}
    interval = {"id": 0, "intervalPeriod": period, "payloads": [{"type": payload, "values": [value]}]}
    descriptor = {"objectType": "REPORT_PAYLOAD_DESCRIPTOR", "payloadType": payload, "units": unit}
    return {
        "payloadDescriptors": [descriptor],
        "resources": [{"resourceName": "AGGREGATED_REPORT", "intervals": [interval]}],
    }


def _when(at_s: int) -> str:
    return f"from {parsing.time_text(at_s, None)}"
