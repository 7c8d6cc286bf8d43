import csv
import html
import io
import re
import shlex
import sqlite3
import time
from contextlib import ExitStack, closing
from dataclasses import replace
from datetime import timedelta
from itertools import pairwise
from types import SimpleNamespace
from typing import get_args

import msgspec
import pytest
from jsonschema import Draft202012Validator

from chaincode.auction.batch_records import PlaceBatch
from chaincode.auction.records import SlotStatus
from chaincode.escrow.records import HoldNode, Term
from chaincode.governance.messages import AnyAction
from chaincode.transactive.circle_records import Fate
from market.households.household import Household
from market.households.readings import Source
from market.portal.app import create_app
from market.portal.console import block_list, explorer, market_day
from market.portal.console.blocks import verdict_on
from market.portal.console.ledger import index_blocks, read_ledger
from market.portal.console.words import decoded, field_text
from market.portal.context import Portal
from market.read_model.database import ViewDatabase
from market.read_model.views import Views
from market.service.views import open_views
from market.users.user_accounts import Accounts, Role
from market.users.visits import KEPT_S, Visit
from network.consortium.effects import describe_effect
from tests.market.portal.conftest import PASSWORD, copy_of, with_ledger
from tests.market.portal.consortium import HOSTILE, OWED_NANO, client_of, make_consortium
from tests.market.portal.support import signed_in
from tests.market.portal.walks import text_of
from tests.market.service.duties.invoiced_month import CUSTOMERS


@pytest.fixture(scope="module")
def console(town, tmp_path_factory):
    """A billed town in a consortium of two, whose ledger runs and is indexed."""
    town = copy_of(town, tmp_path_factory.mktemp("console"))
    with ExitStack() as stack:
        opened = (town.records(), open_views(town), Accounts(town.accounts_url))
        records, views, accounts = (stack.enter_context(closing(each)) for each in opened)
        now_s = records.last_entry().at_s
        portal = stack.enter_context(
            with_ledger(Portal(town, records, Views(views), accounts, lambda: now_s, None))
        )
        paid, refused = make_consortium(portal)
        index_blocks(portal)
        app, [bill] = create_app(portal), portal.views.bills(town.party("home0001"), 0, 2**40)
        yield SimpleNamespace(
            portal=portal,
            app=app,
            paid=paid,
            refused=refused,
            bill=bill,
            day=portal.local(bill.slot_start_s).date(),
            auditor=signed_in(app, portal, Role.AUDITOR),
            home=signed_in(app, portal, Role.HOME, "home0001"),
        )


def rows_of(answer):
    return list(csv.DictReader(io.StringIO(answer.text)))


def addresses(console, method):
    """Yield an address of every route that has a method."""
    values = {"day": console.day, "month": f"{console.day:%Y-%m}", "period": console.day, "number": 1}
    values |= {"height": console.paid.height, "place": console.paid.index}
    for rule in console.app.url_map.iter_rules():
        if method in rule.methods:
            yield re.sub(r"<(?:\w+:)?(\w+)>", lambda found: str(values.get(found[1], "x")), rule.rule)


def test_the_days_energy_and_peak_are_the_sums_of_its_meters(console):
    slots = console.portal.slots_of(console.day)
    homes = console.portal.records.readings(slots.start, slots.stop, source=Source.METER)[
        slots.start
    ].values()
    net = [sum(slot) for slot in zip(*(each.net_wh for each in homes), strict=True)]
    market = console.auditor.get(f"/console.json?day={console.day}").json["market"]
    used = market["energy"]
    assert used["from_grid_wh"] == sum(each for each in net if each > 0) > 0
    assert used["to_grid_wh"] == -sum(each for each in net if each < 0)
    assert (
        used["shared_wh"]
        == sum(max(0, wh) for each in homes for wh in each.net_wh) - used["from_grid_wh"]
        > 0
    )
    assert (used["peak_w"], used["peak_s"]) == (max(net) * 3600 // slots.step, slots[net.index(max(net))])
    session = market["sessions"][0]
    assert len(session["convergence"]["primal_nano_kwh"]) == session["session"]["iterations"] > 0
    exported = rows_of(console.auditor.get(f"/console/day.csv?day={console.day}"))
    assert [int(row["drawn_wh"]) - int(row["fed_in_wh"]) for row in exported] == net


def test_the_overview_opens_on_the_last_billed_day(console):
    billed = console.auditor.get("/console.json").json["last_billed"]
    same_day = console.auditor.get(f"/console.json?day={console.day}").json["market"]
    assert billed["day"] == str(console.day)
    assert billed["energy"] == same_day["energy"]
    assert billed["totals"]["billed_homes"] == billed["energy"]["homes"]
    assert billed["energy"]["missing_meters"] == 0
    assert "Last billed day" in console.auditor.get("/console").text


def test_a_market_of_ordinary_meters_shows_missing_meters_and_no_sessions_or_books(console, monkeypatch):
    records = console.portal.records
    homes = [Household(home=home.home, meter=home.meter) for home in records.households()]
    monkeypatch.setattr(records, "households", lambda: [*homes, Household(home="silent", meter="AT0")])
    monkeypatch.setattr(console.portal.views, "sessions", lambda *_: [])
    monkeypatch.setattr(console.portal.views, "books", lambda *_: [])
    page = text_of(console.auditor.get("/console"))
    assert "Meters missing 1 " in page
    assert "Session for" not in page
    assert "order books" not in page


def test_a_book_that_the_ledger_has_cleared_is_not_listed_as_open(console):
    portal, client = console.portal, SimpleNamespace()
    figures = market_day.market_day(portal, portal.today())
    statuses = iter([SlotStatus.SETTLED, *[SlotStatus.OPEN] * 9])  # the ledger's time is ahead
    client.evaluate = lambda _, asked, kind: kind(slot_start_s=asked.slot_start_s, status=next(statuses))
    shown = market_day.with_ledger(msgspec.structs.replace(figures, sessions=[]), portal, client)
    assert [each.status for each in shown.open_books] == [SlotStatus.OPEN] * 4


def test_a_sessions_card_says_who_is_not_counted_and_why(console, monkeypatch):
    until_s, fates = (
        console.bill.slot_start_s + 7 * 86_400,
        [each for each in Fate if each is not Fate.COUNTED],
    )
    agents = [
        market_day.UncountedAgent(
            party_id=f"town.h{at}",
            fate=fate,
            circle=1,
            round=2,
            kept_out_until_s=until_s * (fate is Fate.SILENT),
        )
        for at, fate in enumerate(fates)
    ]
    monkeypatch.setattr(market_day, "_uncounted", lambda *_: agents)
    page = console.auditor.get(f"/console?day={console.day}").text
    assert len(set(re.findall(r"<b>town\.h\d</b>: (\w[^<]+)", page))) == len(fates)
    assert f"out until {console.day + timedelta(days=7)}" in page
    [session, _] = console.auditor.get(f"/console.json?day={console.day}").json["market"]["sessions"]
    assert [each["fate"] for each in session["uncounted"]] == fates


def test_the_overview_begins_with_the_checks_that_fail(console):
    refused = console.portal.town.inbox / "refused"
    refused.mkdir(exist_ok=True)
    for name in ("<b>meters.csv", "<b>meters.csv.txt"):
        (refused / name).write_text("is no meter file")
    app = create_app(replace(console.portal))  # with no remembered checks
    browser = signed_in(app, console.portal, Role.STAFF, name="clerk")
    page, figures = browser.get("/console").text, browser.get("/console.json").json
    [check] = [each for each in figures["checks"] if each["name"] == "meter_files"]
    assert check["state"] != "ok" != figures["state"]
    order = [
        page.index(each)
        for each in (
            "Needs attention",
            "&lt;b&gt;meters",
            check["affects"],
            "Proposal 2 waits",
            'id="market"',
        )
    ]
    assert order == sorted(order)


def test_a_bills_block_number_leads_staff_to_a_checked_block_and_no_home(console):
    console.auditor.post("/homes", data={"home": "home0001"})
    link = f"/console/blocks/{console.bill.billed.height}"
    assert f'href="{link}"' in console.auditor.get(f"/money/day/{console.day}").text
    assert "/console" not in console.home.get(f"/money/day/{console.day}").text
    block = console.auditor.get(f"{link}.json").json
    assert block["is_verified"] is True
    assert console.bill.billed.tx_id in [each["tx_id"] for each in block["transactions"]]
    found = console.auditor.get(f"/console/explorer?q={console.bill.billed.tx_id[:9].upper()}").location
    events = console.auditor.get(f"{found}.json").json["events"]
    billed = {each["payload"]["party_id"]: each["payload"]["amount_nano"] for each in events}
    assert billed["town.home0001"] == console.bill.amount_nano
    for before in ("", "#", "Block ", "block #"):  # as other pages print it
        typed = {"q": f"{before}{block['height']}"}
        assert console.auditor.get("/console/explorer", query_string=typed).location == link


def test_a_block_with_other_transactions_or_signatures_does_not_verify(console):
    with console.app.test_request_context(), read_ledger() as reader:
        before, block = reader.blocks(reader.client.describe(), console.paid.height - 1, console.paid.height)
        emptied = block._replace(block=msgspec.structs.replace(block.block, txs=()))
        verdicts = [
            verdict_on(each, reader.client)[0]
            for each in (block, emptied, block._replace(commit=before.commit))
        ]
    assert verdicts == [True, False, False]


def test_a_refusal_is_found_and_explained(console):
    [entry] = console.auditor.get("/console/explorer.json?q=home0002&refused=1").json["entries"]
    assert (entry["tx_id"], entry["refusal"], entry["caller"]) == (
        console.refused.tx_id,
        "INSUFFICIENT_FUNDS",
        "town.home0002",
    )
    path = f"/console/blocks/{entry['height']}/{entry['place']}"
    figures = console.auditor.get(f"{path}.json").json
    assert figures["result"] == console.refused.details
    assert figures["meaning"]
    assert "1,000,000.00 EUR" in console.auditor.get(path).text
    assert console.auditor.get("/console/explorer.json?q=home0001&refused=1").json["entries"] == []


def test_a_block_is_found_by_its_hash_and_by_the_digits_that_the_list_shows(console):
    page = f"/console/blocks/{console.paid.height}"
    whole = console.auditor.get(f"{page}.json").json["hash"]
    for typed in (whole, whole.upper(), whole[:10]):
        assert console.auditor.get(f"/console/explorer?q={typed}").location == page
    other = whole[:-1] + ("0" if whole[-1] != "0" else "1")
    assert "Nothing was found" in console.auditor.get(f"/console/explorer?q={other}").text
    assert "this solo ledger has signed" in console.auditor.get(page).text


def test_blocks_are_filtered_by_contract_page_by_page(console, monkeypatch):
    entries = console.portal.views.search.entries(most=100_000)
    heights = sorted({each.height for each in entries if each.function.startswith("governance:")})
    monkeypatch.setattr(block_list, "PAGE", 2)
    monkeypatch.setattr(block_list, "SEARCHED", 40)
    listed, found = [], {"older": entries[0].height + 1}
    while found["older"]:
        found = console.auditor.get(f"/console/blocks.json?contract=governance&before={found['older']}").json
        listed += [each["height"] for each in found["blocks"]]
    assert listed == heights[::-1]
    assert len(listed) > 2
    refused = console.auditor.get("/console/blocks?contract=%25")
    assert refused.status_code == 400
    assert "accounts, auction" in refused.text


@pytest.mark.parametrize("contract", ["", "governance"])
def test_the_chart_of_throughput_counts_the_transactions_of_each_quarter_hour(console, contract):
    load = console.auditor.get(f"/console/blocks.json?contract={contract}").json["throughput"]
    entries = console.portal.views.search.entries(most=100_000)
    calls = [each for each in entries if each.tx_id and each.function.startswith(contract)]
    starts_s = range(load["start_s"], load["start_s"] + 86_400, 900)
    assert load["transactions"] == [sum(0 <= each.time_s - at_s < 900 for each in calls) for at_s in starts_s]
    assert load["transactions"][-1] > 0


def test_empty_blocks_are_folded_away(console, monkeypatch):
    row = block_list._row
    without = {"transactions": 0, "timer_events": 0}
    monkeypatch.setattr(
        block_list,
        "_row",
        lambda *a: msgspec.structs.replace(row(*a), **(without if a[0].height % 2 else {"transactions": 1})),
    )
    page = console.auditor.get("/console/blocks?before=7").text.partition('id="blocks"')[2]
    shown, folded = (re.findall(r'href="/console/blocks/(\d+)"', each) for each in page.split('id="empty"'))
    assert shown == ["6", "4", "2"]
    assert folded == ["5", "3", "1"]


def test_a_tls_certificate_counts_real_days_in_a_simulation(console):
    certificates = console.auditor.get("/console/network.json").json["certificates"]
    tls = [each for each in certificates if "TLS" in each["name"]]
    assert len(tls) == 2
    for each in tls:
        assert each["days_left"] == pytest.approx((each["ends_s"] - time.time()) / 86_400, abs=2)


def test_the_console_says_its_checks_certificates_and_contracts_in_german(console):
    def text(path):
        return html.unescape(console.auditor.get(path, headers={"Accept-Language": "de"}).text)

    overview = text("/console")
    for check in console.auditor.get("/console.json").json["checks"]:
        assert f"{check['part'].capitalize()}: {check['name'].replace('_', ' ')}" not in overview
        assert check["name"] not in ("invoices", "tariff") or check["sentence"] not in overview
    assert "Markt: Aufzeichnungen" in overview
    assert "die Datenbank antwortet" in overview
    network = text("/console/network")
    assert "das TLS-Zertifikat von" in network
    assert not re.search("the (TLS|certificate|authority)", network)
    transaction = text(f"/console/blocks/{console.bill.billed.height}/0")
    assert "Der Vertrag beschreibt diese Funktion auf Englisch" in transaction
    contracts = text("/console/contracts")
    for contract in console.auditor.get("/console/contracts.json").json["contracts"]:
        assert contract["summary"] not in contracts


@pytest.mark.parametrize("page", ["", "/session", "/contracts", "/blocks", "/network"])
def test_no_heading_skips_a_level(console, page):
    levels = [int(each) for each in re.findall(r"<h(\d)", console.auditor.get(f"/console{page}").text)]
    assert all(after <= before + 1 for before, after in pairwise([0, *levels]))


def test_pages_of_a_search_follow_each_other_and_the_export_has_all(console, monkeypatch):
    monkeypatch.setattr(explorer, "PAGE", 2)
    query, listed = {"q": "home0003", "day": console.day - timedelta(days=1)}, []
    exported = rows_of(console.auditor.get("/console/explorer.csv", query_string=query))
    while query.get("before", 1):
        found = console.auditor.get("/console/explorer.json", query_string=query).json
        listed, query["before"] = listed + found["entries"], found["older"]
    assert [each["tx_id"] for each in listed] == [row["tx_id"] for row in exported]
    assert len(listed) > 4
    assert {row["time"][:10] for row in exported} == {str(query["day"])}
    monkeypatch.setattr(explorer, "MAX_EXPORTED", 3)
    assert console.auditor.get("/console/explorer.csv").status_code == 422


@pytest.mark.parametrize(
    ("path", "status", "told"),
    [
        ("/console/explorer?q=home9999", 400, "Check the spelling"),
        ("/console/explorer?q=%22%3E%3Cscript%3E%00'--", 400, "&#34;&gt;&lt;script&gt;"),
        ("/console/explorer?q=2024-02-30", 400, "Write a day as"),
        ("/console/explorer?day=9999-12-31", 400, "Write a day as"),
        ("/console/explorer?q=east.nobody&before=" + "9" * 40, 200, "Nothing was found"),
        ("/console/explorer?q=" + "f" * 64, 200, "Nothing was found"),
        ("/console?day=tomorrow", 400, "Write a day as"),
        ("/console?day=1999-01-01", 200, "There was no session"),
        ("/console/blocks/0", 404, "The newest is"),
        ("/console/blocks/" + "9" * 30, 404, "The newest is"),
        ("/console/blocks/1/99.json", 404, "no such transaction"),
    ],
)
def test_what_cannot_be_found_is_said_in_words(console, path, status, told):
    answer = console.auditor.get(path)
    assert answer.status_code == status
    assert told in answer.text


def test_arrays_are_unpacked_and_other_bytes_stay_text():
    assert decoded(b'{"net_wh":"AQAAAAAAAAD+/////////w==","key":"AQAAAAAAAAA="}') == {
        "net_wh": [1, -2],
        "key": "AQAAAAAAAAA=",
    }
    assert decoded(b"\xff<b>") == "\ufffd<b>"
    assert decoded(b"[" * 5_000 + b"]" * 5_000).startswith("[[")


def test_a_number_that_no_record_can_hold_is_shown_as_it_is():
    assert field_text("amount_nano", decoded(b"-1" + b"0" * 40)) == "-1" + "0" * 40


def test_members_and_their_debts_are_listed(console):
    figures = console.auditor.get("/console/members.json").json
    assert [(each["organisation"], each["votes"]) for each in figures["members"]] == [
        ("east", 1),
        ("town", 1),
    ]
    assert figures["members"][0]["limit_nano"] == 500 * 10**9
    assert figures["debts"] == [{"debtor": "town", "creditor": "east", "amount_nano": OWED_NANO}]
    assert "12.34 EUR" in console.auditor.get("/console/members").text


def test_a_members_checklist_shows_what_its_leaving_would_leave_open(console):
    assert "/console/members/east" in console.auditor.get("/console/members").text
    page = console.auditor.get("/console/members/east").text
    assert "town owes east 12.34; after a removal, only a vote can book the payment" in page
    assert "it has 1 of 2 votes, so it can be removed only if it agrees" in page
    found = console.auditor.get("/console/members/east.json").json["checklist"]
    assert found["departure"]["debts"] == [{"debtor": "town", "creditor": "east", "amount_nano": OWED_NANO}]
    assert "No Such has never been a member" in console.auditor.get("/console/members/No Such").text


def test_a_proposal_shows_its_effect_its_votes_and_the_command_to_vote(console):
    figures = console.auditor.get("/console/proposals.json").json
    [proposal], [closed] = figures["open"], figures["closed"]
    assert proposal["changes"] == [
        {"name": "market.exchange_nano_per_wh", "before": 60_000, "after": 750_000}
    ]
    assert "use up their issuing limits" in console.auditor.get("/console/proposals").text
    assert (proposal["yes"], proposal["needed"], proposal["awaited"]) == (1, 2, ["town"])
    assert shlex.split(proposal["commands"][1])[-1] == '{"number": 2, "approve": false}'
    assert (closed["effect"], closed["commands"]) == ("east may be liable for up to 500.00 EUR.", [])


def test_a_solo_ledger_offers_no_voting_key_because_no_command_could_certify_it(console):
    staff = signed_in(console.app, console.portal, Role.STAFF, name="operator")
    assert "Make a key" not in staff.get("/console/proposals").text


def test_the_network_page_says_how_many_hold_nodes_can_fail(console, monkeypatch):
    nodes = [HoldNode(organisation=name, public_key=b"", address=f"{name}.example:7490") for name in "abcd"]
    term = Term(number=3, starts_at_s=1_780_000_000, ends_at_s=1_782_000_000, nodes=nodes)
    monkeypatch.setattr("market.portal.console.network._newest_term", lambda _: term)
    page = console.auditor.get("/console/network").text
    assert "A hold needs 3 of its 4 nodes, so 1 can fail." in page
    assert "d.example:7490" in page


def test_every_kind_of_action_has_its_form_and_its_effect_in_words(console):
    staff = signed_in(console.app, console.portal, Role.STAFF, name="administrator")
    for kind in get_args(AnyAction):
        needed = [each for each in msgspec.structs.fields(kind) if each.required]
        action = kind(**{each.name: b"7" if "certificate" in each.name else 7 for each in needed})
        assert str(describe_effect(action)[0]).endswith("."), kind
        assert "Show the effect" in staff.get(f"/console/proposals/new/{kind.__struct_config__.tag}").text


def test_a_members_text_stays_text_in_pages_and_exports(console):
    [entry] = [
        each
        for each in console.auditor.get("/console/explorer.json?q=east.admin").json["entries"]
        if each["function"] == "governance:propose"
    ]
    for path in ("/console/proposals", f"/console/blocks/{entry['height']}/{entry['place']}"):
        page = console.auditor.get(path).text
        assert "<script>alert" not in page
        assert HOSTILE.replace("\u202e", "\ufffd") in html.unescape(page)
    assert console.auditor.get("/console/proposals.json").json["open"][0]["text"] == HOSTILE
    text = rows_of(console.auditor.get("/console/proposals.csv"))[0]["text"]
    assert text.startswith("'=HYPERLINK(\"x\");'@SUM(1) <script>")


@pytest.mark.parametrize(("role", "home"), [(Role.STAFF, ""), (Role.HOME, "ann")])
def test_an_invitation_speaks_of_a_home_to_homes_alone(app, portal, role, home):
    token = portal.accounts.invite(role, home, now_s=int(time.time()))
    page = app.test_client().get(f"/welcome/{token}").text
    assert 'name="password"' in page
    assert ("Choose how you sign in" in page) == bool(home)


def test_the_console_is_closed_to_homes_and_strangers(console):
    paths = [each for each in addresses(console, "GET") if each.startswith(("/console", "/homes"))]
    assert len(paths) > 15
    assert {console.home.get(path).status_code for path in paths} == {404}
    assert {console.app.test_client().get(path).status_code for path in paths} == {303, 401}


def test_figures_of_the_console_are_as_described(console):
    description = console.auditor.get("/openapi.json").json
    for path, operations in description["paths"].items():
        if path.startswith("/console/"):
            [content] = operations["get"]["responses"]["200"]["content"].values()
            address = path.format(height=console.paid.height, place=console.paid.index, organisation="east")
            answer = console.auditor.get(address)
            assert not answer.json.get("problem"), path
            Draft202012Validator({**content["schema"], "components": description["components"]}).validate(
                answer.json
            )


def stored(portal):
    """Return all rows of the town's databases but the log of visits, its files, and its transactions."""
    index_blocks(portal)
    found = {}
    for file in portal.town.path.glob("*.db"):
        with closing(sqlite3.connect(file)) as database:
            found[file] = [
                row for row in database.iterdump() if not re.search('INTO "(visits|explorer_state)"', row)
            ]
    folders = ("keys", "readings", "tariffs", "invoices")
    files = (file for name in folders for file in (portal.town.path / name).rglob("*") if file.is_file())
    return found | {file: file.read_bytes() for file in files}


def test_an_auditor_checks_and_exports_and_no_route_lets_it_change_anything(console):
    auditor = console.auditor
    auditor.post("/homes", data={"home": "home0001"})
    before = stored(console.portal)
    statuses = {path: auditor.get(path).status_code for path in addresses(console, "GET")}
    own = {path: status for path, status in statuses.items() if path.startswith(("/console", "/homes"))}
    refused = {path: status for path, status in own.items() if status != 200}
    assert refused == {"/console/proposals/new/x": 403}  # the form that makes a proposal
    assert statuses[f"/money/proof/{console.day}"] == 200
    assert auditor.get(f"/money/day/{console.day}/check.json").json["verdict"]
    form = {"password": PASSWORD, "home": "home0001", "purpose": "trading"}
    allowed = set()
    for method in ("POST", "PUT", "PATCH", "DELETE"):
        for path in addresses(console, method):
            if path in OWN_ACCOUNT:
                allowed.add(path)
            else:
                answer = auditor.open(path, method=method, data=form)
                # Agents sign their requests and programs send a token, so a session counts for nothing there.
                is_for_programs = path.startswith(("/agent/", "/api/v1/")) and answer.status_code in (
                    400,
                    401,
                )
                assert answer.status_code == 403 or is_for_programs, path
    assert allowed == OWN_ACCOUNT
    assert stored(console.portal) == before


OWN_ACCOUNT = {
    *(
        f"/account/{each}"
        for each in ("password", "codes", "codes/stop", "passkeys", "passkeys/begin", "passkeys/remove")
    ),
    *(f"/account/{each}" for each in ("notices", "notices/confirm", "notices/stop")),
    *("/sign-in", "/sign-in/code", "/sign-in/passkey", "/sign-in/passkey/begin", "/sign-out", "/welcome/x"),
    *("/homes", "/home/data.zip"),
}
"""Forms that concern nobody but who sends them, and the download of a home's data."""


def test_a_home_sees_when_its_pages_were_opened_and_the_utility_by_whom(console):
    portal, staff = console.portal, signed_in(console.app, console.portal, Role.STAFF)
    staff.post("/homes", data={"home": "home0003"})
    for path in ("/console/members", "/homes", "/account", "/nothing"):
        staff.get(path)
    assert [each for each in portal.accounts.visits.newest() if each.visitor == "staff"] == []
    staff.post("/homes", data={"home": "home0001"})
    for path in ("/today", "/today.json", "/today", "/money", "/console/explorer?q=town.home0001"):
        assert staff.get(path).status_code == 200
    console.home.get("/market")
    seen = [
        each for each in console.home.get("/home/visits.json").json["visits"] if each["role"] != "auditor"
    ]
    assert seen == [
        {"at_s": portal.now_s(), "role": "staff", "part": part} for part in ("ledger", "money", "today")
    ]
    assert "were last opened on" in console.home.get("/account").text
    assert "visitor" not in portal.accounts.export("home0001")["visits"][0]
    assert [
        row["home"] for row in rows_of(console.auditor.get("/homes/visits.csv")) if row["visitor"] == "staff"
    ] == ["home0001"] * 3


def test_visits_are_forgotten_after_a_year(portal):
    visit = Visit(home="home0001", at_s=0, visitor="staff", role="staff", part="today")
    for at_s in (0, 899, 900, KEPT_S + 1):
        portal.accounts.visits.note(msgspec.structs.replace(visit, at_s=at_s))
    assert [each.at_s for each in portal.accounts.visits.newest(home="home0001")] == [KEPT_S + 1, 900]


def test_without_consent_a_home_is_not_searched_and_its_bills_can_be_checked(console):
    console.home.post("/home/consent", data={"purpose": ["devices", "trading", "balance"]})
    try:
        assert console.auditor.post("/homes", data={"home": "home0001"}).location == "/money"
        for path in ("explorer?q=home0001", "explorer.json?q=TOWN.home0001", "explorer.csv?q=home0001"):
            assert console.auditor.get(f"/console/{path}").status_code == 403
        assert console.auditor.get(f"/money/day/{console.day}/check.json").json["verdict"]
    finally:
        console.home.post("/home/consent", data={"purpose": ["devices", "trading", "balance", "support"]})


def test_a_batch_is_found_under_its_homes_and_shows_their_orders_with_units(console):
    portal = console.portal
    batch = PlaceBatch(
        market_id=portal.town.settings.market_id,
        slot_start_s=portal.slots_of(portal.today()).stop,
        rows=[("home0002", [(-1_345, 82_500)]), (HOSTILE, [])],
    )
    with client_of(portal, portal.town.member("utility")) as client:
        sent = client.submit("auction:place_batch", batch)
    index_blocks(portal)
    assert sent.tx_id in console.auditor.get("/console/explorer.json?q=home0002").text
    assert sent.tx_id not in console.auditor.get("/console/explorer.json?q=home0001").text
    path = f"/console/blocks/{sent.height}/{sent.index}"
    page = console.auditor.get(path).text
    assert re.search(r"town\.home0002.*sell.*>1\.345 kWh.*>8\.25 ct/kWh", page, re.DOTALL)
    assert "<script>alert" not in page
    assert console.auditor.get(f"{path}.json").json["arguments"]["rows"][0][1] == [[-1_345, 82_500]]


def test_pages_say_so_while_the_ledger_or_a_database_is_away(sign_in, portal, tmp_path):
    staff = sign_in("", Role.STAFF)
    assert "No gateway answers" in staff.get("/console/members").text
    assert "No gateway answers" in staff.get("/console/network").text
    assert "No block is indexed yet" in staff.get("/console/explorer").text
    assert staff.get("/console/blocks/1").status_code == 503
    with closing(ViewDatabase(f"sqlite:///{tmp_path / 'gone' / 'views.db'}")) as away:
        browser = create_app(replace(portal, views=Views(away))).test_client()
        browser.set_cookie("session", staff.get_cookie("session").value)
        page = browser.get("/console")
    assert page.status_code == 200
    assert 'id="market.views"' in page.text
    assert "The market cannot be shown" in page.text


def test_no_check_quotes_a_customer_to_an_auditor(sign_in, portal, request):
    customers = CUSTOMERS.replace("name: Ann Miller,", "name: Ann Miller, address: Mill Lane 1,")
    with (file := portal.town.path / "customers.yaml").open("x") as written:
        written.write(customers)
    request.addfinalizer(file.unlink)  # other tests share the town
    staff, auditor = sign_in("", Role.STAFF), sign_in("", Role.AUDITOR)
    for path in ("/console", "/console.json"):
        assert "Mill Lane" in staff.get(path).text
        assert "Mill Lane" not in auditor.get(path).text
    assert 'id="market.customers"' in auditor.get("/console").text
    assert "which your account may not see" in auditor.get("/console").text
