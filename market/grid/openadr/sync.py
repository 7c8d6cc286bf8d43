"""Synchronise the ledger with an OpenADR server, and report what homes promised and delivered.

A program's name says what its events are: `limits`, `limits-GROUP`, or the name of an open programme. The
server then controls that alone. All state is on the server and the ledger, so any round may be repeated.
"""

import asyncio
from collections.abc import Awaitable, Callable, Iterator
from datetime import UTC, datetime
from typing import Any, Final

import msgspec

from chaincode.services.records import CALL_LEAD_S, PROOF_S, EventRef, GridEvent, Phase, Programme, Service
from chaincode.transactive.grid_limits import per_slot_wh
from chaincode.transactive.grid_records import ALL, DayLimits, Group, LimitsOfDay, StateLimits, Window
from market.endpoint import LedgerClient
from market.grid import operator, parsing
from market.grid.openadr.events import (
    HORIZON_S,
    LIMIT_PAYLOADS,
    Asked,
    Payload,
    RefusedEvent,
    is_cancelled,
    read_event,
    windows_of,
)
from market.grid.openadr.server import VtnClient
from market.grid.openadr.timing import FOREVER_S, Span
from market.grid.operator import GridError
from market.grid.refusals import explain
from network.client import Refused
from wattloom import DAY_S

LIMITS: Final = "limits"
TEST_LEVEL, CALL_LEVEL = 2, 3
"""The SIMPLE levels for a test call and a real call of a reserve. Level 1 puts it on standby."""

WATCHED_DAYS: Final = 3
"""Number of UTC days, starting today, for which the limits on the ledger are checked. This covers every day
that a session may be planning.
"""


class _Program(msgspec.Struct):
    id: str
    name: str = msgspec.field(name="programName")
    descriptors: object = msgspec.field(default=None, name="payloadDescriptors")


class _Report(msgspec.Struct):
    event_id: str = msgspec.field(name="eventID")
    name: str | None = msgspec.field(default=None, name="reportName")


Events = list[tuple[str, Asked]]
"""Requested values, each with the ID of its event at the server."""


class Follower:
    """Applies one OpenADR server's events to an organisation's ledger; `tell` is told of each change."""

    def __init__(
        self, server: VtnClient, client: LedgerClient, organisation: str, tell: Callable[[str], None]
    ) -> None:
        self._server = server
        self._client = client
        self._organisation = organisation
        self._tell = tell
        self._stated: dict[str, tuple[list[Window], Group]] = {}
        self._last_read: dict[str, list[Span]] = {}
        self._reported: set[tuple[str, str | None]] | None = None
        self._problems: list[str] = []
        self._news: list[tuple[str, str, dict[str, object]]] = []

    async def follow(self, now_s: int) -> list[str]:
        """Synchronise once, at the ledger's time; return a message for each request that was not followed.

        Raises
        ------
        GridError, ClientError : the server or the ledger cannot be asked
        """
        programs = await asyncio.to_thread(self._server.all_of, "programs", _Program)
        documents = await asyncio.to_thread(self._server.all_of, "events", dict[str, Any])
        board = await operator.read_board(self._client, self._organisation)
        programmes = {each.programme_id: each for each in board.programmes}
        self._problems = []
        self._news = []
        present = {str(each.get("id")) for each in documents}
        self._last_read = {key: spans for key, spans in self._last_read.items() if key in present}
        await self._forget_changed(now_s)
        limits: dict[str, tuple[Events, list[Span]]] = {}
        last_of_group = {_group_of(each): each for each in programs if each.name not in programmes}
        for program in programs:
            own = [each for each in documents if each.get("programID") == program.id]
            if program.name in programmes:
                found, kept = self._read(program, own, (Payload.SIMPLE, Payload.RELATIVE), now_s)
                await self._follow_programme(programmes[program.name], found, kept, now_s)
            elif group := _group_of(program):
                found, kept = self._read(program, own, LIMIT_PAYLOADS, now_s)
                before = limits.get(group, ([], []))
                limits[group] = before[0] + found, before[1] + kept
                if program is last_of_group[group]:
                    await self._follow_limits(group, *limits[group], now_s)
            elif own:
                self._problems.append(
                    f"program {program.name[:70]!r}: is neither limits nor an open programme"
                )
        await asyncio.to_thread(self._report)
        return self._problems

    def _read(
        self, program: _Program, documents: list[dict[str, Any]], allowed: tuple[Payload, ...], now_s: int
    ) -> tuple[Events, list[Span]]:
        """Return the events' requests, and the times of refused events, which may have been followed once."""
        found: Events = []
        kept: list[Span] = []
        day_s = now_s - now_s % DAY_S
        for document in documents:
            event_id = str(document.get("id"))
            try:
                asked = read_event(document, allowed, from_s=day_s, descriptors=program.descriptors)
            except RefusedEvent as error:
                if error.end_s > now_s:
                    self._refuse(event_id, str(error))
                    kept += error.spans
            except GridError as error:  # its time is unknown
                self._refuse(event_id, str(error))
                kept += self._last_read.get(event_id, [])
            else:
                found += [(event_id, each) for each in asked]
                self._last_read[event_id] = [Span(each.start_s, each.end_s) for each in asked]
                if any(each.end_s > now_s for each in asked) and is_cancelled(document):
                    self._refuse(
                        event_id, "looks cancelled, but intervals with their own times go on; delete it"
                    )
        return found, [each for each in kept if each.end_s > now_s]

    async def _forget_changed(self, now_s: int) -> None:
        """Drop the cached limits that differ from the ledger, as after a restore or a manual change."""
        today_s = now_s - now_s % DAY_S
        for day_s in range(today_s, today_s + WATCHED_DAYS * DAY_S, DAY_S) if self._stated else ():
            slots = range(day_s, day_s + DAY_S, 900)
            asked = LimitsOfDay(
                organisation=self._organisation, slot_start_s=day_s, slot_s=900, slots=len(slots)
            )
            day = await self._client.evaluate("transactive:read_limits", asked, DayLimits)
            held = {each.limits.group: (each.limits.import_wh, each.limits.export_wh) for each in day.groups}
            self._stated = {
                name: (windows, group)
                for name, (windows, group) in self._stated.items()
                if held.get(name) == per_slot_wh(group.windows, slots)
            }

    async def _follow_limits(self, group: str, found: Events, kept: list[Span], now_s: int) -> None:
        windows, cut_s = windows_of([each for _, each in found], now_s)
        if cut_s < now_s + 2 * DAY_S:
            self._refuse("", f"the limits of {group} {_when(cut_s)} wait for room; use longer intervals")
        if kept:
            self._refuse("", f"no limit of {group} is lifted entirely in the time of a refused event")
            windows = [part for each in windows for part in _without_lifting(each, kept)]
        is_stated = group in self._stated and self._stated[group][0] == windows
        if is_stated or not any(each.end_s > now_s for each in windows):
            return

        async def state() -> None:
            request = StateLimits(organisation=self._organisation, group=group, windows=windows)
            receipt = await self._client.submit("transactive:state_limits", parsing.checked(request), Group)
            self._stated[group] = windows, receipt.result

        await self._try(found[0][0] if found else "", f"the limits of {group} are stated", state())

    async def _follow_programme(
        self, programme: Programme, found: Events, kept: list[Span], now_s: int
    ) -> None:
        name, client = programme.programme_id, self._client
        found = [(event_id, each) for event_id, each in found if each.value and each.end_s > now_s - PROOF_S]
        calls = [(event_id, each) for event_id, each in found if _is_call(each, programme)]
        wanted = [each for each in found if each not in calls]
        listed = operator.list_events(client, self._organisation, from_s=now_s - PROOF_S - 2 * DAY_S)
        known = {(each.start_s, each.end_s): each async for each in listed if each.programme_id == name}
        kept_starts = {each.start_s for each in kept} | {it.start_s for _, it in wanted if _is_endless(it)}
        for span in sorted(known.keys() - {(each.start_s, each.end_s) for _, each in wanted}):
            named = f"{name} {_when(span[0])}"
            if now_s < known[span].gate_s and span[0] in kept_starts:
                self._refuse("", f"{named} goes on while a refused event has its start; mend or delete that")
            elif now_s < known[span].gate_s:
                await self._try("", f"{named} is cancelled", operator.cancel(client, known[span].ref))
            elif now_s < span[1]:
                self._refuse("", f"{named} is firm, and goes on without an event")
        for event_id, each in wanted:
            if (event := known.get((each.start_s, each.end_s))) is not None:
                self._news += [(event_id, *news) for news in _due_reports(event)]
            elif _is_endless(each):
                self._refuse(event_id, f"duration: an event of {name} locks its cost, so it needs an end")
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
        """Call the reserve for the slots that begin in the requested period, once promises are firm."""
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
        if asked.end_s == FOREVER_S:  # until further notice is as long as the terms allow
            starts = starts[: 1 if is_test else event.terms.call_s // event.slot_s]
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
            self._refuse(event_id, str(explain(refusal)))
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
                try:
                    self._server.add("reports", {"objectType": "REPORT"} | named | content)
                except GridError as error:
                    self._refuse(event_id, f"its report is not sent: {error}")
                else:
                    self._reported.add((event_id, name))


def _group_of(program: _Program) -> str:
    """Return the group to which a program's limits apply, or an empty string if it has no limits."""
    kind, _, group = program.name.partition("-")
    return (group or ALL) if kind == LIMITS else ""


def _without_lifting(window: Window, kept: list[Span]) -> Iterator[Window]:
    """Yield a window unchanged, or if it lifts all limits, only its parts outside the `kept` times."""
    start_s = window.start_s
    for span in sorted(kept) if (window.import_w, window.export_w) == (None, None) else ():
        if start_s < span.start_s < window.end_s:
            yield Window(start_s=start_s, end_s=span.start_s)
        if span.start_s < window.end_s:
            start_s = max(start_s, span.end_s)
    if start_s < window.end_s:
        yield msgspec.structs.replace(window, start_s=start_s)


def _is_endless(asked: Asked) -> bool:
    return asked.end_s - asked.start_s > HORIZON_S


def _is_call(asked: Asked, programme: Programme) -> bool:
    is_reserve = programme.terms.service is Service.RESERVE
    return is_reserve and asked.payload is Payload.SIMPLE and asked.value in (TEST_LEVEL, CALL_LEVEL)


def _due_reports(event: GridEvent) -> list[tuple[str, dict[str, object]]]:
    """Return the named reports that are due for an event. They contain only sums, and name no home."""
    span, news = (event.start_s, event.end_s), []
    if event.phase in (Phase.FIRM, Phase.SETTLED):
        promised = _content("LOAD_SHED_DELTA_AVAILABLE", event.promised_w / 1_000, "KW", *span)
        news.append((f"promised {_when(event.start_s)}", promised))
    if event.phase is Phase.SETTLED:
        # The standard's delta is usage less baseline, so relief is negative.
        delivered = _content("DELTA_USAGE", -event.relief_wh / 1_000, "KWH", *span)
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
