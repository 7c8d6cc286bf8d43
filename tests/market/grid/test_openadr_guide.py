"""Events in the shapes of the OpenADR 3.1 User Guide, whose sections the cases name, and targets."""

import json
import threading
from datetime import UTC, datetime
from http.server import BaseHTTPRequestHandler, HTTPServer
from urllib.parse import parse_qs, urlsplit

import pytest

from chaincode.services.messages import SetPromise
from chaincode.services.records import Call
from chaincode.transactive.grid_records import DayLimits, LimitsOfDay, StateLimits, Window
from market.grid.openadr.events import Payload, read_event
from market.grid.openadr.server import VtnClient
from market.grid.openadr.sync import Follower
from market.grid.operator import GridError, read_board
from market.simulation.replay.grid import GridScript
from tests.market.grid.openadr_events import START_S, Collections, event, read
from tests.market.service.duties import grid_week as week
from tests.market.service.duties.grid_week import EVENT_DAY, RESERVE_DAY, at
from tests.market.service.town import morning_after, opened

LIMIT = Payload.IMPORT_LIMIT.value
YEAR_ONE = ["0001-01-01", "0001-01-01T00:00:00", "0001-01-01T00:00:00Z", "0001-01-01T00:00:00+00:00"]
CANCELLED = {"start": "0001-01-01", "duration": "PT0S"}
TEN = "2027-01-15T18:00:00.000Z"
"""Ten hours after `START_S`, when the events are created."""


def interval(*values, payload=LIMIT, **period):
    own = {"intervalPeriod": period} if period else {}
    return {"id": 0, "payloads": [{"type": payload, "values": list(values)}]} | own


def shaped(*intervals, lasts=None, **period):
    own = ({"intervalPeriod": period} if period else {}) | ({"duration": lasts} if lasts else {})
    return {"payloadDescriptors": [{"payloadType": LIMIT, "units": "KW"}], "intervals": list(intervals)} | own


def hours(document):
    """Return start and end in hours after the creation, up to 100,000, and the power in kW."""
    return [
        ((each.start_s - START_S) / 3_600, min((each.end_s - START_S) / 3_600, 1e5), each.value / 1_000)
        for each in read(document)
    ]


@pytest.mark.parametrize("one", YEAR_ONE)
def test_the_year_one_is_now_or_the_events_start_or_the_end_of_the_interval_before(one):
    both = interval(2, start=one, duration="PT1H"), interval(5, start=one, duration="PT2H")
    assert hours(shaped(*both, start=TEN)) == [(10, 11, 2), (11, 13, 5)]
    assert hours(shaped(*both)) == hours(shaped(*both, start=one)) == [(0, 1, 2), (1, 3, 5)]


FOLLOWED = {
    "7.3 do it now": (shaped(interval(2), start="0001-01-01", duration="P9999Y"), [(0, 1e5, 2)]),
    "7.3 in full": (shaped(interval(2), start=TEN, duration="P9999Y0M0DT0H0M0S"), [(10, 1e5, 2)]),
    "7.3 years": (shaped(interval(2), start=TEN, duration="P2Y"), [(10, 10 + 731 * 24, 2)]),
    "7.3 not random": (shaped(interval(2), start=TEN, duration="PT1H", randomizeStart="P0S"), [(10, 11, 2)]),
    "7.3-1": (shaped(interval(2, 2, 7, start=TEN, duration="PT3H")), [(10, 12, 2), (12, 13, 7)]),
    "7.3 cut": (
        shaped(interval(2, 3, 4), start=TEN, duration="PT3H", lasts="PT90M"),
        [(10, 11, 2), (11, 11.5, 3)],
    ),
    "7.3 looped": (
        shaped(interval(2), interval(3), start=TEN, duration="PT1H", lasts="PT3H"),
        [(10, 11, 2), (11, 12, 3), (12, 13, 2)],
    ),
    "7.3 looped for ever": (shaped(interval(2), start=TEN, duration="PT1H", lasts="P9999Y"), [(10, 1e5, 2)]),
    "7.4-1": (
        shaped(interval(2), interval(3, duration="PT4H"), start=TEN, duration="PT1H"),
        [(10, 11, 2), (11, 15, 3)],
    ),
    "7.9": (shaped(interval(2), interval(3, duration="PT4H"), **CANCELLED), []),
    "7.9 at its start": (shaped(interval(2), start=TEN, duration="P0Y0M0DT0H0M0S"), []),
    "7.9 by the event's duration": (shaped(interval(2), start=TEN, duration="PT1H", lasts="PT0S"), []),
    "7.9 without intervals": (shaped(**CANCELLED), []),
    "8.10.2-4": (shaped(interval(9, payload="CAPACITY_RESERVATION", **CANCELLED), **CANCELLED), []),
    "8.10.2-5": (shaped(interval(2, start=TEN, duration="PT1H"), **CANCELLED), [(10, 11, 2)]),
    "8.12": (
        shaped(interval(2, start=TEN.replace("T", " "), duration="PT1H"), interval(3, duration="PT2H")),
        [(10, 11, 2), (11, 13, 3)],
    ),
}


@pytest.mark.parametrize(("document", "expected"), FOLLOWED.values(), ids=FOLLOWED)
def test_the_guides_timings_are_followed(document, expected):
    assert hours(document) == expected


def test_the_program_gives_default_units():
    bare = event(LIMIT, START_S, [2], payloadDescriptors=None)
    [asked] = read_event(bare, list(Payload), descriptors=[{"payloadType": LIMIT, "units": "KW"}])
    assert asked.value == 2_000


def foreign(payload, *values, duration="P9999Y"):
    return shaped(
        interval(*values, payload=payload), start="2024-01-01T00:00:00Z", duration=duration
    ), payload


REPORTS = {"reportDescriptors": [{"payloadType": "USAGE", "repeat": -1}]}
REFUSED = {
    "7.2 to 7.7, 8.3": foreign("PRICE", 0.31, 0.29),
    "7.6-1": foreign("GHG", 410),
    "8.1-1": foreign("ALERT_GRID_EMERGENCY", "A line is down"),
    "8.4-2": foreign("CURVE", {"x": 0.95, "y": 0.3}, {"x": 1.05, "y": -0.3}),
    "8.5-1, 8.9.3-1": foreign("DISPATCH_SETPOINT", 4),
    "8.9.3-2, 8.9.3-3": foreign("CONTROL_SETPOINT", -2),
    "8.10.2-1": foreign("CAPACITY_SUBSCRIPTION", 35),
    "8.10.2-5": foreign("CAPACITY_AVAILABLE", 12),
    "8.12": foreign("DISPATCH_INSTRUCTION", "shed", "stand_by"),
    "8.6-1, 8.10.2-2": (REPORTS | {"intervalPeriod": CANCELLED}, "only asks for reports"),
    "8.7-1, 8.8-1": (
        REPORTS | {"intervalPeriod": {"start": TEN, "duration": "PT1H"}},
        "only asks for reports",
    ),
    "7.5": (REPORTS | shaped({"id": 0, "payloads": []}, start=TEN, duration="PT1H"), "only asks for reports"),
    "8.13": ({"targets": ["north"]}, "intervals: has none"),
}


class Operator:
    """A grid operator with three programs, whose follower keeps running."""

    def __init__(self, market):
        self.market, self.client, self.server = market, market.member("grid-operator"), Collections()
        names = ("limits", "evening", "reserve")
        self._ids = {name: self.server.add("programs", {"programName": name}) for name in names}
        self._follower = Follower(self.server, self.client, "town", lambda _: None)

    def post(self, name, document):
        return self.server.add("events", document | {"programID": self._ids[name]})

    def change(self, event_id, **fields):
        next(each for each in self.server.objects["events"] if each["id"] == event_id).update(fields)

    def post_both(self):
        """Post a limit of 2 kW and an event of demand response, both from 18:00 to 19:00."""
        asked = ("limits", LIMIT, 2), ("evening", "SIMPLE", 1)
        return [self.post(name, event(payload, at(EVENT_DAY, 18), [value])) for name, payload, value in asked]

    async def follow(self):
        return await self._follower.follow(int(self.market.clock.seconds()))

    async def limits_wh(self, start_s=at(EVENT_DAY, 17)):  # noqa: B008 - a number
        day = LimitsOfDay(organisation="town", slot_start_s=start_s, slot_s=3_600, slots=3)
        found = await self.client.evaluate("transactive:read_limits", day, DayLimits)
        return [wh for each in found.groups for wh in each.limits.import_wh if wh is not None]

    async def holds(self):
        """Return the limits of the evening, and the number of announced events."""
        return await self.limits_wh(), len((await read_board(self.client, "town")).events)


@pytest.fixture
async def operator(tmp_path):
    town = week.small_town(tmp_path / "town")
    async with opened(town) as market:
        GridScript(100 * 10**9, week.STEPS[:6]).attach(market, done_s=0)
        for day in week.DAYS[:3]:
            week.write_day(town, day)
            await morning_after(market, day)
        await week.end_slot(market, at(EVENT_DAY, 9))
        yield Operator(market)


@pytest.mark.long
async def test_a_cancelled_event_is_taken_back_whatever_else_the_server_holds(operator):
    refused = {}
    for name, payload in (("limits", LIMIT), ("evening", "SIMPLE")):
        refused |= {operator.post(name, document): words for document, words in REFUSED.values()}
        refused[operator.post(name, event(payload, at(EVENT_DAY, 19), ["much"]))] = "one number"
        refused[operator.post(name, event(payload, at(EVENT_DAY, 18), [1], "an hour"))] = "such as PT15M"
        operator.post(name, event(payload, at(EVENT_DAY, -400 * 24), ["over, so without a warning"]))
    for take_back in (lambda each: operator.change(each, intervalPeriod=CANCELLED), operator.server.delete):
        posted = operator.post_both()
        await operator.follow()
        assert await operator.holds() == ([2_000], 1)
        for each in posted:
            take_back(each)
        problems = [each for each in await operator.follow() if each.startswith("event ")]
        assert await operator.holds() == ([], 0)
        assert len(problems) == len(refused)
        for (event_id, words), problem in zip(sorted(refused.items()), sorted(problems), strict=True):
            assert problem.startswith(f"event '{event_id}'")
            assert words in problem


@pytest.mark.long
async def test_a_bad_change_or_half_a_cancellation_takes_nothing_back_and_says_so(operator):
    posted = operator.post_both()
    assert await operator.follow() == []
    start = datetime.fromtimestamp(at(EVENT_DAY, 18), UTC).isoformat()
    for period in ({"duration": "an hour"}, {"duration": "PT1H", "randomizeStart": "PT5M"}):
        for each in posted:
            operator.change(each, intervalPeriod={"start": start} | period)
        assert "goes on while a refused event has its start" in (await operator.follow())[-1]
        assert await operator.holds() == ([2_000], 1)
    for each, payload, value in zip(posted, (LIMIT, "SIMPLE"), (2, 1), strict=True):
        own = interval(value, payload=payload, start=start, duration="PT1H")
        operator.change(each, intervalPeriod=CANCELLED, intervals=[own])
    assert ["looks cancelled" in each for each in await operator.follow()] == [True, True]
    assert await operator.holds() == ([2_000], 1)


@pytest.mark.long
async def test_limits_and_calls_hold_until_further_notice(operator):
    endless = {"start": "0001-01-01", "duration": "P9999Y"}
    emergency = operator.post("limits", event(LIMIT, 0, [2], intervalPeriod=endless))
    assert await operator.follow() == []
    assert await operator.limits_wh() == await operator.limits_wh(at(EVENT_DAY, 300 * 24)) == [2_000] * 3
    operator.server.delete(emergency)

    # Five-minute steps of eight days are more windows than the ledger takes.
    steps = event(LIMIT, at(EVENT_DAY, -99 * 24), [3, 5], "PT5M") | {"duration": "P9999Y"}
    operator.post("limits", steps)
    assert await operator.follow() == []
    assert len(await operator.limits_wh(at(RESERVE_DAY, 17))) == 3
    assert await operator.limits_wh(at(EVENT_DAY, 300 * 24)) == []

    unpayable = operator.post("evening", event("SIMPLE", at(EVENT_DAY, 18), [1], "P9999Y"))
    operator.post("reserve", event("SIMPLE", at(EVENT_DAY, 16), [1], "PT4H"))
    [problem] = await operator.follow()
    assert "needs an end" in problem
    operator.server.delete(unpayable)
    [reserve] = (await read_board(operator.client, "town")).events
    await operator.market.member("ann").submit(
        "services:promise", SetPromise(event=reserve.ref, power_w=1_000)
    )
    await week.end_slot(operator.market, at(EVENT_DAY, 16))
    operator.post("reserve", event("SIMPLE", at(EVENT_DAY, 16) + 600, [3], "P9999Y"))
    assert await operator.follow() == await operator.follow() == []
    [reserve] = (await read_board(operator.client, "town")).events
    assert reserve.calls == [Call(start_s=at(EVENT_DAY, 17), end_s=at(EVENT_DAY, 17) + reserve.terms.call_s)]


GRANTS = {"/vens": ["north"], "/resources": ["feeder 7&8"]}
EVENTS = {"plain": [], "one": ["north"], "two": ["north", "feeder 7&8"], "own": ["feeder 7&8"], "no": ["x"]}


class Targeting(BaseHTTPRequestHandler):
    """Shows targeted events as the Definitions say ("Object Privacy"), or unasked, as in the guide's 8.13."""

    def do_POST(self):
        self.rfile.read(int(self.headers["Content-Length"]))
        self.answer(200, {"access_token": "token"})

    def do_GET(self):
        url = urlsplit(self.path)
        if url.path in GRANTS:
            self.answer(self.server.grants_status, [{"clientID": "ven", "targets": GRANTS[url.path]}])
            return
        granted = {target for each in GRANTS.values() for target in each}
        asked = set(parse_qs(url.query).get("targets", ()))
        shown = granted & asked if asked or self.server.is_strict else granted
        found = [key for key, targets in EVENTS.items() if shown & set(targets) or not (targets or asked)]
        self.answer(200, [{"id": key} for key in found])

    def answer(self, status, content):
        self.send_response(status)
        self.end_headers()
        self.wfile.write(json.dumps(content).encode())

    def log_message(self, *_):
        pass


@pytest.fixture
def vtn():
    with HTTPServer(("127.0.0.1", 0), Targeting) as server:
        thread = threading.Thread(target=server.serve_forever, args=[0.01])
        thread.start()
        yield server
        server.shutdown()
        thread.join()


def event_ids(vtn):
    client = VtnClient(f"http://127.0.0.1:{vtn.server_port}", "ven", "secret")
    return sorted(each["id"] for each in client.all_of("events", dict))


@pytest.mark.parametrize(
    ("is_strict", "grants_status"), [(True, 200), (False, 200), (False, 403), (False, 404)]
)
def test_each_event_that_is_targeted_at_the_client_is_read_once(vtn, is_strict, grants_status):
    vtn.is_strict, vtn.grants_status = is_strict, grants_status
    assert event_ids(vtn) == ["one", "own", "plain", "two"]


def test_a_server_that_fails_to_name_the_targets_does_not_seem_to_have_no_events(vtn):
    vtn.is_strict, vtn.grants_status = True, 500
    with pytest.raises(GridError, match="vens: answers with HTTP status 500"):
        event_ids(vtn)


@pytest.mark.parametrize("status", [401, 403, 404])
def test_targeted_events_do_not_seem_deleted_while_the_targets_are_withheld(vtn, status):
    vtn.is_strict, vtn.grants_status = True, 200
    client = VtnClient(f"http://127.0.0.1:{vtn.server_port}", "ven", "secret")
    before = client.all_of("events", dict)
    vtn.grants_status = status  # as from a proxy whose server has just stopped
    assert client.all_of("events", dict) == before


def test_an_event_does_not_seem_deleted_because_older_ones_go_between_two_pages(monkeypatch):
    client, events = VtnClient("https://vtn.example.org", "ven", "secret"), [{"id": n} for n in range(60)]

    def answer(url, _kind):
        [skip] = parse_qs(urlsplit(url).query)["skip"]
        page = events[int(skip) :][:50] if "/events" in url else []
        events[:] = events[-30:]
        return page

    monkeypatch.setattr(client, "_call", answer)
    with pytest.raises(GridError, match="changed while they were read"):
        client.all_of("events", dict)


@pytest.mark.long
async def test_a_limit_that_the_ledger_has_lost_is_stated_again_and_two_programs_of_a_group_add_up(operator):
    messages = []
    follower = Follower(operator.server, operator.client, "town", messages.append)
    operator.post("limits", event(LIMIT, at(EVENT_DAY, 18), [2]))
    for _ in range(2):
        await follower.follow(int(operator.market.clock.seconds()))
    assert len(messages) == 1
    lifted = [Window(start_s=at(EVENT_DAY, 18), end_s=at(EVENT_DAY, 19))]
    request = StateLimits(organisation="town", group="all", windows=lifted)
    await operator.client.submit("transactive:state_limits", request)
    await follower.follow(int(operator.market.clock.seconds()))
    assert await operator.limits_wh() == [2_000]

    other = operator.server.add("programs", {"programName": "limits-all"})
    operator.server.add("events", event(LIMIT, at(EVENT_DAY, 19), [3], programID=other))
    await follower.follow(int(operator.market.clock.seconds()))
    assert await operator.limits_wh() == [2_000, 3_000]
