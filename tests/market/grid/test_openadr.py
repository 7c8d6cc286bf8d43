"""Limits, events and calls from an OpenADR server: the real openleadr-vtn, and its collections alone."""

import base64
import hmac
import os
import subprocess
import sys
import time
from pathlib import Path

import msgspec
import pytest
import requests

from chaincode.services.messages import SetPromise
from chaincode.services.records import Call
from chaincode.transactive.grid_records import DayLimits, LimitsOfDay
from market.grid.openadr.events import Asked, Payload
from market.grid.openadr.server import VtnClient
from market.grid.openadr.sync import Follower
from market.grid.operator import GridError, read_board
from market.simulation.replay.grid import GridScript
from market.storage.clock import LiveClock
from market.storage.ledger import running_ledger
from tests.identity.postgres import running_postgres
from tests.market.devices.rig import eventually
from tests.market.grid.openadr_events import START_S, Collections, event, read
from tests.market.grid.support import grid
from tests.market.service.duties import grid_week as week
from tests.market.service.duties.grid_week import EVENT_DAY, RESERVE_DAY, at
from tests.market.service.town import morning_after, opened

CACHE = Path(os.environ.get("XDG_CACHE_HOME", Path.home() / ".cache"))
VTN = CACHE / "wattloom/services/openleadr-vtn-0.2.8/bin/openleadr-vtn"
URL, KEY = "http://127.0.0.1:3000", b"k" * 32
NOW = {"start": "0001-01-01T00:00:00Z", "duration": "PT1H"}


def test_intervals_follow_each_other_and_equal_ones_join():
    assert read(event(Payload.IMPORT_LIMIT, START_S, [8.2, 8.2, 4], "P0Y0M0DT0H15M0S")) == [
        Asked(Payload.IMPORT_LIMIT, START_S, START_S + 1_800, 8_200),
        Asked(Payload.IMPORT_LIMIT, START_S + 1_800, START_S + 2_700, 4_000),
    ]


def test_now_is_when_the_event_was_created():
    assert read(event("SIMPLE", 0, [3], intervalPeriod=NOW))[0].start_s == START_S


@pytest.mark.parametrize(
    ("document", "sentence"),
    [
        *(
            (event(Payload.IMPORT_LIMIT, START_S, [bad]), "one number")
            for bad in ("much", -1, True, 1e300, None)
        ),
        (event("SIMPLE", START_S, [1.5]), "whole level"),
        (event("PRICE", START_S, [1]), "is not followed here"),
        (event(Payload.EXPORT_LIMIT, START_S, [1], payloadDescriptors=None), "as KW"),
        (event("SIMPLE", START_S, [1], "-PT1H"), "such as PT15M"),
        (event("SIMPLE", START_S, [1], "PT0.5S"), "whole seconds"),
        (event("SIMPLE", START_S, [1, 0]) | {"duration": "P1D"}, "repeated intervals"),
        (event(Payload.IMPORT_LIMIT, START_S, [1, 2], "PT1S") | {"duration": "P1D"}, "longer intervals"),
        (event("SIMPLE", START_S, [1], intervalPeriod=None), "lacks its start"),
        (event("SIMPLE", START_S, [1], intervalPeriod={"start": "2027-01-15T08:00:00"}), "timezone"),
        (event("SIMPLE", START_S, [1], intervalPeriod=NOW | {"randomizeStart": "PT5M"}), "randomizeStart"),
        (event("SIMPLE", 0, [1]), "implausible"),
    ],
)
def test_what_cannot_be_followed_exactly_is_refused(document, sentence):
    with pytest.raises(GridError, match=sentence):
        read(document)


@pytest.mark.parametrize(
    "url", ["http://vtn.example.org", "https://me:pw@vtn.example.org", "file:///x", "vtn"]
)
def test_a_secret_goes_to_no_unsafe_url(url):
    with pytest.raises(GridError, match="https://"):
        VtnClient(url, "ven", "secret")


class BusinessLogic:
    """The grid operator's own side of the real server."""

    def __init__(self):
        scope = "read_all write_programs write_events write_users"
        parts = [
            {"alg": "HS256", "typ": "JWT"},
            {"sub": "operator", "exp": int(time.time()) + 3_600, "scope": scope},
        ]
        signed = b".".join(base64.urlsafe_b64encode(msgspec.json.encode(each)).rstrip(b"=") for each in parts)
        signature = base64.urlsafe_b64encode(hmac.digest(KEY, signed, "sha256")).rstrip(b"=")
        self._headers = {"Authorization": f"Bearer {signed.decode()}.{signature.decode()}"}

    def ask(self, method, path, body=None):
        with requests.Session() as session:
            session.trust_env = False
            answer = session.request(method, f"{URL}/{path}", json=body, headers=self._headers, timeout=30)
        assert answer.ok, answer.text
        return answer.json() if answer.content else {}

    def add(self, collection, new):
        return self.ask("POST", collection, new).get("id")

    def delete(self, event_id):
        self.ask("DELETE", f"events/{event_id}")

    def all_of(self, collection):
        return self.ask("GET", collection)


async def follow_two_days(town, theirs, server):
    names = ("limits", "evening", "reserve")
    ids = {name: theirs.add("programs", {"objectType": "PROGRAM", "programName": name}) for name in names}

    def post(name, *asked):
        return theirs.add("events", event(*asked, programID=ids[name]))

    async def follow():
        follower = Follower(server, client, "town", told.append)  # as after a restart
        return await follower.follow(int(market.clock.seconds()))

    async def limits_wh():
        day = LimitsOfDay(organisation="town", slot_start_s=at(EVENT_DAY, 16), slot_s=3_600, slots=4)
        found = await client.evaluate("transactive:read_limits", day, DayLimits)
        return [each.limits.import_wh for each in found.groups]

    async with opened(town) as market:
        GridScript(100 * 10**9, week.STEPS[:6]).attach(market, done_s=0)
        for day in week.DAYS[:3]:
            week.write_day(town, day)
            await morning_after(market, day)
        await week.end_slot(market, at(EVENT_DAY, 9))
        client, told = market.member("grid-operator"), []
        for hour in range(60):  # more than a page
            post("limits", Payload.EXPORT_LIMIT, at(EVENT_DAY, -hour), [9])
        post("limits", Payload.IMPORT_LIMIT, at(EVENT_DAY, 17), [8, 8])
        lower = post("limits", Payload.IMPORT_LIMIT, at(EVENT_DAY, 18), [2.5, 3])
        post("evening", "SIMPLE", at(EVENT_DAY, 18), [1, 1, 0])
        post("reserve", Payload.RELATIVE, at(RESERVE_DAY, 16), [3], "PT4H")
        mistaken = post("evening", "SIMPLE", at(RESERVE_DAY, 6), [1])
        late = post("evening", "SIMPLE", at(EVENT_DAY, 10), [1])
        [problem] = await follow()
        assert late in problem
        assert await limits_wh() == [[None, 8_000, 2_500, 3_000]]
        assert [each.offered_w for each in (await read_board(client, "town")).events] == [
            4_000,
            4_000,
            3_000,
        ]

        for each in (lower, mistaken, late):
            theirs.delete(each)
        unreadable = post("limits", Payload.IMPORT_LIMIT, at(EVENT_DAY, 19), [-3])
        refusal, consequence = await follow()
        assert unreadable in refusal
        assert "no limit of all is lifted" in consequence
        assert await limits_wh() == [[None, 8_000, 8_000, 3_000]]
        theirs.delete(unreadable)
        assert await follow() == []
        assert await limits_wh() == [[None, 8_000, 8_000, None]]
        assert len((await read_board(client, "town")).events) == 2

        for each in (await read_board(client, "town")).events:
            for home in ("ann", "bob"):
                half = SetPromise(event=each.ref, power_w=each.offered_w // 2)
                await market.member(home).submit("services:promise", half)
        week.write_day(town, EVENT_DAY, AT1=week.KEPT, AT2=week.KEPT)
        await morning_after(market, EVENT_DAY)
        await week.end_slot(market, at(RESERVE_DAY, 16))
        post("reserve", "SIMPLE", at(RESERVE_DAY, 16) + 600, [3])
        assert await follow() == await follow() == []
        [reserve] = (await read_board(client, "town")).events
        assert reserve.calls == [Call(start_s=at(RESERVE_DAY, 17), end_s=at(RESERVE_DAY, 18))]
    reported = [each["resources"][0]["intervals"][0]["payloads"][0] for each in theirs.all_of("reports")]
    assert sorted((each["type"], *each["values"]) for each in reported) == [
        ("DELTA_USAGE", -8),
        ("LOAD_SHED_DELTA_AVAILABLE", 3),
        ("LOAD_SHED_DELTA_AVAILABLE", 4),
    ]


@pytest.mark.long
async def test_the_ledger_follows_the_server_and_reports_go_back_once(tmp_path):
    theirs = Collections()
    await follow_two_days(week.small_town(tmp_path / "town"), theirs, theirs)


@pytest.mark.long
@pytest.mark.skipif(not VTN.exists(), reason="needs tools/install_openadr_server.sh, which CI does not run")
async def test_the_same_with_the_real_server(tmp_path, request):
    if "IN_NAMESPACE" not in os.environ:  # the server listens on every interface
        again = [sys.executable, "-m", "pytest", request.node.nodeid]
        script = 'ip link set lo up && IN_NAMESPACE=1 PATH="$0:$PATH" exec "$@"'
        user = ["--map-user=1000", "--map-group=1000", "--keep-caps"]  # PostgreSQL refuses to be root's
        inside = ["unshare", "--net", *user, "sh", "-c", script, VTN.parents[1] / "postgres" / "bin"]
        assert subprocess.call([*inside, *again]) == 0
        return
    town, theirs = week.small_town(tmp_path / "town"), BusinessLogic()
    with running_postgres() as postgres:
        settings = {
            "DATABASE_URL": postgres.new_database(),
            "OAUTH_TOKEN_URL": f"{URL}/auth/token",
            "OAUTH_BASE64_SECRET": base64.b64encode(KEY).decode(),
            "PORT": "3000",
        }
        with subprocess.Popen([VTN], env=settings) as process:
            try:
                eventually(lambda: theirs.all_of("programs") == [])
                scope = ["read_targets", "read_ven_objects", "write_reports_ven"]
                user = theirs.add("users", {"reference": "town", "scope": scope})
                theirs.add(f"users/{user}", {"client_id": "town", "client_secret": "a secret"})
                await follow_two_days(town, theirs, VtnClient(URL, "town", "a secret"))
                async with running_ledger(town, LiveClock()) as endpoint:
                    words = f"openadr {URL} --once --client-id town --ledger {endpoint.addresses[0]}"
                    for secret, code, sentence in (
                        ("a secret\n", 0, "are stated"),
                        ("no", 1, "check client ID"),
                    ):
                        (tmp_path / "secret").write_text(secret)
                        done = await grid(words, "--town", town.path, "--secret-file", tmp_path / "secret")
                        assert done[0] == code, done
                        assert sentence in done[1], done
            finally:
                process.kill()
