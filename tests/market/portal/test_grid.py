"""The console's page for the grid operator, on a ledger that has settled an event and a reserve."""

import asyncio
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, closing
from datetime import date
from types import SimpleNamespace

import pytest

from chaincode.services.messages import SetPromise
from chaincode.services.records import EventRef
from market.grid import operator
from market.portal.app import create_app
from market.portal.context import Portal
from market.read_model.views import Views
from market.service.views import open_views
from market.users.user_accounts import Accounts, Role
from network.client import CommitUnknown
from tests.market.portal.conftest import PASSWORD, with_ledger
from tests.market.service.duties.grid_week import HOUR_S, at, serve, small_town
from tests.market.service.town import opened

pytestmark = pytest.mark.long

TODAY = date(2024, 6, 7)


async def served(town):
    """Settle two events, and go on to an hour in which reserve stands ready."""
    async with opened(town) as market:
        await serve(market)
        ref = EventRef(organisation="town", programme_id="reserve", start_s=at(TODAY, 16))
        await operator.announce(market.utility.acting_as(town.grid_operator()), ref, 4 * HOUR_S)
        await market.member("ann").submit("services:promise", SetPromise(event=ref, power_w=2_000))
        await market.clock.wait_until(at(TODAY, 16) + 600)


def open_console(stack, folder):
    town = small_town(folder / "town")
    with ThreadPoolExecutor(1) as thread:  # Playwright may have this thread's event loop
        thread.submit(asyncio.run, served(town)).result()
    databases = (town.records(), open_views(town), Accounts(town.accounts_url))
    records, views, accounts = (stack.enter_context(closing(each)) for each in databases)
    portal = Portal(town, records, Views(views), accounts, lambda: at(TODAY, 16) + 600, None)
    app, browsers = create_app(stack.enter_context(with_ledger(portal))), {}
    for role, home in ((Role.STAFF, ""), (Role.AUDITOR, ""), (Role.HOME, "ann")):
        accounts.accept(accounts.invite(role, home, now_s=0), role.value, PASSWORD, now_s=0)
        browsers[role.value] = app.test_client()
        browsers[role.value].post("/sign-in", data={"name": role.value, "password": PASSWORD})
    return SimpleNamespace(town=town, app=app, **browsers)


@pytest.fixture(scope="module")
def console(tmp_path_factory):
    with ExitStack() as stack:
        yield open_console(stack, tmp_path_factory.mktemp("grid"))


def events_of(console):
    return console.auditor.get("/console/grid.json").json["overview"]["events"]


def test_the_page_shows_what_homes_offer_and_what_each_event_delivered(console):
    offers = console.auditor.get("/console/grid.json").json["overview"]["offers"]
    assert [(each["programme"]["power_w"], each["relief_wh"], each["asked_wh"]) for each in offers] == [
        (4_000, 8_000, 8_000),
        (4_000, 3_000, 4_000),
    ]
    page = console.auditor.get("/console/grid").text.replace("\xa0", " ")
    assert "3.0 kWh of 4.0 kWh" in page
    assert 'action="/console/grid' not in page


def test_staff_announce_once_and_cancel(console):
    form = {"programme": "evening", "start": "2024-06-08T18:00", "minutes": "120", "kw": "3"}
    before = events_of(console)
    for _ in range(2):
        assert console.staff.post("/console/grid/announce", data=form).status_code == 303
    again = console.staff.post("/console/grid/announce", data=form | {"kw": "4"}, follow_redirects=True)
    assert "nothing was changed" in again.text
    logged = console.staff.get("/office/changes.json").json["changes"][0]["fields"]
    assert [each["after"] for each in logged] == ["repeated", "evening", form["start"], "120"]
    new, *others = events_of(console)
    assert new["start_s"] == at(TODAY, 24 + 18)
    assert new["offered_w"] == 3_000
    assert others == before
    assert console.staff.post("/console/grid/cancel", data=form).status_code == 303
    assert events_of(console) == before
    last = console.staff.get("/office/changes.json").json["changes"][0]
    assert last["by"]["name"] == "staff"
    assert [each["after"] for each in last["fields"]] == ["cancelled", *form.values()]


def test_a_form_whose_answer_is_lost_is_in_the_log(console, monkeypatch):
    form = {"programme": "evening", "start": "2024-06-10T18:00", "minutes": "60", "kw": "3"}
    announce_once = operator.announce_once

    async def answer_late(*arguments, **keywords):
        await announce_once(*arguments, **keywords)
        raise CommitUnknown("no answer in time", tx_id="00", raw=b"", valid_until_s=0)

    monkeypatch.setattr(operator, "announce_once", answer_late)
    assert console.staff.post("/console/grid/announce", data=form).status_code == 503
    last = console.staff.get("/office/changes.json").json["changes"][0]
    assert [each["after"] for each in last["fields"]] == ["announced, unanswered", *form.values()]
    assert "Event announced, the ledger has not answered" in console.staff.get("/office/changes").text
    assert console.staff.post("/console/grid/cancel", data=form).status_code == 303


def test_padding_hides_no_value_of_a_form_from_the_log(console):
    form = {"programme": "evening", "start": "2024-06-09T18:00", "minutes": "0" * 64 + "60", "kw": "3"}
    for action in ("announce", "cancel"):
        padded = form | {"start": " " * 64 + form["start"]}
        assert console.staff.post(f"/console/grid/{action}", data=padded).status_code == 303
    last = console.staff.get("/office/changes.json").json["changes"][0]
    assert [each["after"] for each in last["fields"]] == ["cancelled", *form.values()]


def test_staff_test_the_reserve_from_the_next_slot(console):
    assert "Test now" in console.staff.get("/console/grid").text
    form = {"programme": "reserve", "start": "2024-06-07T16:00+01:00", "test": ""}
    assert console.staff.post("/console/grid/call", data=form).status_code == 303
    assert console.staff.get("/office/changes.json").json["changes"][0]["fields"][-1]["column"] == "test"
    assert events_of(console)[0]["calls"] == [
        {"start_s": at(TODAY, 17), "end_s": at(TODAY, 18), "is_test": True}
    ]


@pytest.mark.parametrize(
    ("changes", "status", "words"),
    [
        ({"start": "<b>soon"}, 422, "&lt;b&gt;soon&#39; is no time"),
        ({"minutes": "0"}, 422, "does not accept one of these values"),
        ({"programme": "../x"}, 422, "does not accept one of these values"),
        ({"start": "2024-06-07T17:00"}, 409, "240 minutes of notice"),
    ],
)
def test_a_refused_form_says_why_and_changes_nothing(console, changes, status, words):
    form = {"programme": "evening", "start": "2024-06-08T18:00", "minutes": "120"} | changes
    before, answer = events_of(console), console.staff.post("/console/grid/announce", data=form)
    assert answer.status_code == status
    assert words in answer.text
    assert events_of(console) == before


def test_only_staff_announce_and_only_with_the_key_that_the_market_keeps(console):
    form = {"programme": "evening", "start": "2024-06-09T18:00", "minutes": "60"}
    assert console.auditor.post("/console/grid/announce", data=form).status_code == 403
    assert console.home.post("/console/grid/announce", data=form).status_code == 404
    key = console.town.keys / "grid-operator"
    away = key.rename(key.with_name("away"))
    assert console.staff.post("/console/grid/announce", data=form).status_code == 403
    away.rename(key)


def test_staff_state_a_limit_and_the_page_shows_it(console):
    form = {"group": "all", "start": "2024-06-08T17:00", "end": "2024-06-08T19:00", "import_kw": "7.5"}
    assert console.auditor.post("/console/grid/limit", data=form).status_code == 403
    assert console.staff.post("/console/grid/limit", data=form | {"import_kw": "much"}).status_code == 422
    assert "no such group" in console.staff.post("/console/grid/limit", data=form | {"group": "x"}).text
    assert console.staff.post("/console/grid/limit", data=form).status_code == 303
    tomorrow = console.auditor.get("/console/grid.json").json["limits"][-1]
    assert [each["import_kw"] for each in tomorrow["slots"][16:20]] == [None, 7.5, 7.5, None]
    assert "7.5 kW" in console.auditor.get("/console/grid").text.replace("\xa0", " ")


@pytest.mark.parametrize(
    ("changes", "words"),
    [
        (
            {"start": "<b>soon"},
            "&lt;b&gt;soon&#39; ist keine Zeitangabe; schreiben Sie etwa 2026-01-15T18:00",
        ),
        (
            {"start": "2024-06-07T17:00"},
            "zu spät: das Programm gibt den Haushalten 240 Minuten Vorlauf; wählen",
        ),
    ],
)
def test_a_german_page_refuses_in_german(console, changes, words):
    form = {"programme": "evening", "start": "2024-06-08T18:00", "minutes": "120"} | changes
    assert (
        words
        in console.staff.post("/console/grid/announce", data=form, headers={"Accept-Language": "de"}).text
    )
