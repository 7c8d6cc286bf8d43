"""The pages of sessions, blocks, contracts, the escrow and a meter's certificates."""

import re
import time
from contextlib import ExitStack, closing
from dataclasses import replace
from functools import partialmethod
from types import SimpleNamespace

import pytest
from msgspec.structs import fields

from chaincode import installed
from chaincode.accounts.records import Amount
from chaincode.api import Contract, Int64Array
from chaincode.api.context import MarketClock
from chaincode.escrow.records import Purse, PurseRef, PurseView
from chaincode.existence.records import Drawn, Epoch, Tally
from chaincode.governance.records import Rules
from chaincode.transactive.messages import Join, OpenSession, SubmitDecision
from chaincode.transactive.terms import Terms
from market.holds.rule import BookEntry
from market.portal.app import create_app
from market.portal.console import block_list, escrow
from market.portal.console.contracts import contract_row
from market.portal.console.ledger import read_ledger
from market.portal.console.words import field_label, is_binary, since
from market.portal.context import Portal
from market.portal.home.meter_certificates import state_of_request
from market.read_model import blocks
from market.read_model.views import Views
from market.readings.meter_enrolment import revoke_meter
from market.service.views import open_views
from market.simulation.replay.simulated_meters import certify_homes
from market.users.user_accounts import Accounts, Role
from network.client import Client, Refused
from tests.market.portal.conftest import copy_of, with_ledger
from tests.market.portal.consortium import client_of
from tests.market.portal.support import follow_ledger, signed_in

KWH = 10**9
GERMAN = {"Accept-Language": "de"}


def run_two_iterations(portal):
    """Open a session of two homes and two slots, and leave it running; return the blocks of its updates."""
    town, homes = portal.town, ("home0001", "home0002")
    terms = Terms(
        slot_start_s=(int(portal.now_s()) // 86_400 + 3) * 86_400,
        slots=2,
        rho_nano=10**8,  # 0.10 per kWh squared
        relaxation_fifths=5,
        primal_tolerance_nano_kwh=1,
        dual_tolerance_nano_per_kwh=1,
        max_iterations=50,
        start_price_pico_per_kwh=Int64Array([200 * 10**9]),  # 0.20 per kWh
        price_cap_nano_per_wh=10**6,
        repair_limit_wh=10,
        **dict.fromkeys(("join_s", "round_s", "confirm_s"), 3_600),
    )

    def submit(member, function, arguments):
        with client_of(portal, town.member(member)) as client:
            return client.submit(function, arguments).height

    opening = OpenSession(session_id="running", homes=list(map(town.party, homes)), terms=terms)
    submit("coordinator", "transactive:open_session", opening)
    for home in homes:
        submit("bank", "accounts:mint", Amount(party_id=town.party(home), amount_nano=10**11))
        submit(home, "transactive:join", Join(session_id="running"))
    heights = []
    for iteration, answers in enumerate(([(2, 0), (-1, -1)], [(1, 1), (-1, 1)]), start=1):
        for home, kwh in zip(homes, answers, strict=True):
            trades = Int64Array(each * KWH for each in kwh)
            decision = SubmitDecision(session_id="running", iteration=iteration, trades_nano_kwh=trades)
            height = submit(home, "transactive:submit_decision", decision)
        heights.append(height)
    return heights


@pytest.fixture(scope="module")
def site(town, tmp_path_factory):
    """A billed town on its ledger, with a session that is running."""
    town = copy_of(town, tmp_path_factory.mktemp("ledger-pages"))
    with ExitStack() as stack:
        opened = (town.records(), open_views(town), Accounts(town.accounts_url))
        records, views, accounts = (stack.enter_context(closing(each)) for each in opened)
        now_s = records.last_entry().at_s
        portal = stack.enter_context(
            with_ledger(Portal(town, records, Views(views), accounts, lambda: now_s, None))
        )
        heights = run_two_iterations(portal)
        follow_ledger(portal)
        app = create_app(portal)
        yield SimpleNamespace(portal=portal, heights=heights, get=signed_in(app, portal, Role.AUDITOR).get)


def prune_before(monkeypatch, height):
    """Refuse earlier blocks and events with the code of a gateway that has pruned them."""

    def read(client, real, first, **more):
        if first < height:
            raise Refused(blocks.NOT_KEPT, {}, "pruned")
        return real(client, first, **more)

    for name in ("blocks", "events"):
        monkeypatch.setattr(Client, name, partialmethod(read, getattr(Client, name)))


def test_a_running_session_shows_each_iteration_with_its_prices_and_block(site):
    figures = site.get("/console/session.json").json
    assert (figures["is_running"], figures["terms"]["is_off_ledger"]) == (True, False)
    # Each price moves by 0.10 times the mean of the answers: by (0.05, -0.05), and then by (0, 0.10).
    assert [each["prices_nano_per_wh"] for each in figures["iterations"]] == [
        [250_000, 150_000],
        [250_000, 250_000],
    ]
    assert [each["primal_nano_kwh"] / KWH for each in figures["iterations"]] == pytest.approx([2**0.5, 2])
    assert [each["height"] for each in figures["iterations"]] == site.heights
    page = site.get("/console/session").text
    for text in ('data-poll-s="2"', 'http-equiv="refresh"', "1.41 kWh", "Prices after iteration 2", "ADMM"):
        assert text in page
    assert all(f'href="/console/blocks/{height}"' in page for height in site.heights)
    assert "solved off the ledger" not in page
    assert 'type="range" name="iteration" min="1" max="2" value="2"' in page
    first = site.get("/console/session?iteration=1", headers=GERMAN).text
    assert "Preise nach Iteration 1" in first
    # Each iteration has a heading, a curve of prices and a mark among the residuals.
    assert re.findall(r'data-frame="(\d)" hidden', page) == ["1"] * 3
    assert re.findall(r'data-frame="(\d)" hidden', first) == ["2"] * 3


def test_a_session_that_was_solved_off_the_ledger_says_so(site):
    name = site.get("/console/session.json").json["newest"][1]["session_id"]
    page = site.get(f"/console/session?id={name}").text
    assert "This session was solved off the ledger" in page
    assert "refresh" not in page
    prices = site.get(f"/console/session.json?id={name}").json["session"]["prices_nano_per_wh"]
    shown = re.search(r'id="session-price".*?<dd>([\d.]+) . ([\d.]+) ct', page).groups()
    assert list(map(float, shown)) == pytest.approx([min(prices) / 10_000, max(prices) / 10_000], abs=0.05)
    assert "nobody pays this price" in page


def test_a_pruned_session_keeps_its_residuals(site, monkeypatch):
    whole = site.get("/console/session.json").json["iterations"]
    prune_before(monkeypatch, site.heights[0])
    pruned = site.get("/console/session.json").json["iterations"]
    assert pruned == [each | {"height": None, "prices_nano_per_wh": []} for each in whole]
    assert "have pruned this session" in site.get("/console/session").text


@pytest.mark.parametrize("oldest", [1, 8])
def test_pages_of_blocks_follow_each_other_down_to_the_oldest_that_is_kept(site, monkeypatch, oldest):
    with client_of(site.portal, site.portal.town.member("auditor")) as client:
        counts = [(each.height, len(each.results)) for each in client.blocks(oldest, to_height=20)]
    prune_before(monkeypatch, oldest)
    monkeypatch.setattr(block_list, "PAGE", 6)
    monkeypatch.setattr(blocks, "MAX_BYTES", 1_000)  # so that a page takes several reads
    listed, found = [], {"older": 21}
    while found["older"]:
        found = site.get(f"/console/blocks.json?before={found['older']}").json
        listed += [(each["height"], each["transactions"]) for each in found["blocks"]]
    assert listed == counts[::-1]
    assert ("pruned the blocks before 8" in site.get("/console/blocks?before=3").text) == (oldest == 8)


def test_a_block_from_before_a_move_of_the_clock_is_dated_only_by_its_events(site):
    with read_ledger(site.portal) as reader:
        [block] = reader.blocks(reader.client.describe(), site.heights[0], site.heights[0])
    empty = block._replace(calls=(), timers=())
    earlier, later = (MarketClock(start_s=0, since_s=block.time_s + each) for each in (-1, 1))
    cases = ((block, later), (empty, later), (empty, earlier))
    times_s = [block_list._row(each, bytes.hex, clock).time_s for each, clock in cases]
    assert times_s == [block.time_s, None, block.time_s]


def test_throughput_counts_this_runs_transactions_in_real_time(site):
    measured = site.get("/console/blocks.json").json["activity"]
    assert measured["timed"] == 9
    assert measured["transactions"] == 9 or measured["window_s"] == 300  # on a very slow machine
    assert 0 < measured["median_us"] <= measured["p95_us"]
    assert "in real seconds" in site.get("/console/blocks").text


def test_all_contracts_are_listed_with_their_functions(site):
    listed = {each["name"]: each for each in site.get("/console/contracts.json").json["contracts"]}
    assert {name: len(each["functions"]) for name, each in listed.items()} == {
        name: len(each.functions) for name, each in installed.CONTRACTS.items()
    }
    [settle] = [each for each in listed["escrow"]["functions"] if each["name"] == "escrow:settle"]
    assert (settle["arguments"], settle["since_rules"]) == (["held", "deal", "receipt", "agreed"], 1)
    page = site.get("/console/contracts").text
    assert all(name in page for name in ("ADMM", "CE-SDT", "SPB", "Merkle", "since version 3"))


def test_a_plugin_has_its_own_version():
    rules = Rules(version=3, from_height=9, plugins={"board": 7})
    row = contract_row(Contract("board", summary="Notes.").metadata(), rules)
    assert (row.version, row.is_plugin) == (7, True)


def test_a_hold_counts_until_its_last_second_and_purses_beyond_the_limit_are_named(monkeypatch):
    first, second = (PurseRef(purse=f"town.{digit * 64}", term=1) for digit in "ab")
    view = PurseView(purse=Purse(purse=first.purse, term=1, used=[1, 2]), balance_nano=0, block_time_s=100)
    expiries_s = {1: 50, 2: 50, 3: 99, 4: 100}
    entries = [
        BookEntry(number, 10**number, at_s, f"id{number}", True) for number, at_s in expiries_s.items()
    ]
    monkeypatch.setattr(escrow, "MAX_PURSES", 1)
    book = {first: entries, second: [BookEntry(1, 7, 200, "other", False)]}
    holds = escrow._holds(SimpleNamespace(evaluate=lambda *_: view), book, {"id1"}, 100)
    totals = (holds.withdrawn, holds.expired, holds.held, holds.unchecked)
    assert [each.amount_nano for each in totals] == [100, 1_000, 10_000, 7]


@pytest.mark.parametrize(
    ("path", "status", "told"),
    [
        ("/console/session?id=%3Cb%3E", 404, "no such session"),
        ("/console/session.json?iteration=3", 404, "no such iteration"),
        ("/console/blocks?before=x", 400, "height of a block"),
        ("/console/blocks?before=1", 200, "Nothing was found"),
        ("/console/blocks?before=" + "9" * 40, 200, "transactive:submit_decision"),
        ("/console/escrow", 200, "no private trades on this ledger"),
    ],
)
def test_what_cannot_be_shown_is_said_in_words(site, path, status, told):
    answer = site.get(path)
    assert answer.status_code == status
    assert told in answer.text


def test_pages_say_so_while_the_ledger_is_away(sign_in):
    staff = sign_in("", Role.STAFF)
    answers = [staff.get(f"/console/{page}") for page in ("session", "blocks", "contracts", "escrow")]
    assert [each.status_code for each in answers] == [200] * 4
    assert all("No gateway answers" in each.text for each in answers)
    assert "Latest sessions" in answers[0].text
    assert staff.get("/console/escrow.json").json["paid"] is None, "an unknown total is not zero"


def test_a_label_drops_the_ledgers_unit_and_only_binary_values_are_folded():
    names = ("amount_nano", "price_nano_per_wh", "expires_at_s", "most_w", "rho_nano", "_wh")
    assert list(map(field_label, names)) == ["amount", "price", "expires at", "most", "rho nano", " wh"]
    assert all(map(is_binary, ("a" * 64, f"town.{'a' * 64}", ["A" * 43 + "="])))
    assert not any(map(is_binary, ("town.home0001", "a member's text " * 9, [], 7)))


def test_a_simulation_dates_a_warning_by_its_age(app):
    with app.test_request_context():
        assert re.fullmatch(r"began \d+ days ago, in real time", since(int(time.time()) - 3 * 86_400))


def test_a_family_sees_its_meters_chain_without_the_ledger_and_learns_of_a_revocation(
    portal, app, sign_in, tmp_path
):
    town, now_s = copy_of(portal.town, tmp_path), int(portal.now_s())
    certify_homes(town, ["home0001"], now_s=now_s)
    with closing(town.records()) as records:
        replace(portal, town=town, records=records).attach(app)
        family = sign_in("home0001")
        page = family.get("/home/meter").text
        assert "example-meters root" in page
        assert "the signatures lead to a manufacturer" in page
        assert sign_in("home0002").get("/home/meter.json").json["chain"] is None

        revoke_meter(town, records, records.certified_meters()[0], now_s=now_s)
        next((town.path / "identity" / "manufacturers").iterdir()).unlink()
        page = family.get("/home/meter").text
        assert "has revoked its certificate" in page
        assert "do not lead to a manufacturer" in page


@pytest.mark.parametrize(
    ("drawn_height", "witnesses", "published", "state"),
    [
        (0, 0, 0, "requested"),
        (9, 1, 0, "too-few-witnesses"),
        (9, 2, 0, "signing"),
        (9, 2, 4, "partly-published"),
        (9, 2, 5, "published"),
    ],
)
def test_a_meter_counts_as_certified_only_when_all_are(drawn_height, witnesses, published, state):
    numbers = [each.name for each in fields(Epoch) if each.required]
    drawn = [Drawn(lfdi="a" * 40, organisation="town", blind_key=bytes(256))] * witnesses
    epoch = Epoch(**dict.fromkeys(numbers, 2), drawn_height=drawn_height, witnesses=drawn)
    assert state_of_request(epoch, Tally(requested={"town": 3, "east": 2}, published=published)) == state
