"""Every route against every role, and against every way in which access ends; `routes.py` is the table."""

import asyncio
import io
import re
import time
import zipfile
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, closing
from dataclasses import dataclass, replace
from functools import partial, wraps
from itertools import count
from unittest.mock import patch

import msgspec
import pytest
from flask import Flask
from pypdf import PdfWriter
from typer.testing import CliRunner

from chaincode.registry.records import ClientId, HomeId
from market.agents import pairing
from market.commands.market.main import app as commands
from market.portal.app import PAGES, create_app
from market.portal.context import Portal
from market.portal.home import mandates
from market.portal.people.throttle import Throttle
from market.read_model.views import Views
from market.service.views import open_views
from market.users.permissions import Permission
from market.users.user_accounts import OFFICE, Accounts, Role
from network.client import Client
from tests.market.billing.bank.office import CUSTOMERS, UTILITY, issue, sample_invoice
from tests.market.portal.conftest import PASSWORD, QUICK_HASH, copy_of, with_ledger
from tests.market.portal.key_forms import KNOWN, revoke
from tests.market.portal.paired_computer import Computer, code_of
from tests.market.portal.routes import AGENT, CODE, EVERYBODY, LINK, ROWS, STRANGER, TOKEN

HOME, WITH_AGENT, LEAVING = "home0001", "home0002", "home0003"
CUSTOMER = msgspec.structs.replace(
    CUSTOMERS["ann"], name="Zora Quill", address=("Hidden Lane 7",), email="zora@example.org"
)
SIGN_IN_NAME = "quill.family@example.org"
PERSONAL = (CUSTOMER.name, *CUSTOMER.address, CUSTOMER.email, CUSTOMER.iban, SIGN_IN_NAME)
NEW_PASSWORD = "four other plain words"

REFUSES_WITH = {"GET /welcome/<code>": 404, "POST /welcome/<code>": 400}
"""Views that refuse by another status than 401 and 403."""

FORMS = {"POST /office/invoices": {"write": "1"}}  # else a run starts, in a process of its own
RECORDS = {
    pairing.BILLS: pairing.KnownBills(),
    pairing.BASELINE: pairing.AskBaseline(digest="0" * 64),
    pairing.BALANCE: {"draw_w": 0},
}


@dataclass(frozen=True)
class Caller:
    """What somebody holds; all of it is offered to every route."""

    cookie: str = ""
    name: str = ""
    computer: Computer | None = None
    code: str = "none"
    token: str = "none"


class Site:
    """A portal with a ledger, a billed day and an invoice, whose views tell when they are entered."""

    def __init__(self, portal):
        self.portal, self.accounts, self.app = portal, portal.accounts, create_app(portal)
        self._client, self._numbers = self.app.test_client(use_cookies=False), count()
        self._nobodys_computer = Computer(self.app)
        self._new_key = Computer(self.app).key.public_key.spki.hex()
        for endpoint, view in self.app.view_functions.items():
            self.app.view_functions[endpoint] = self._watched(view)
        day = portal.local(portal.views.bills(portal.town.party(HOME), 0, 2**40)[0].slot_start_s).date()
        self._values = {"day": day, "month": f"{day:%Y-%m}", "period": day, "name": HOME, "table": "sums"}
        self._values |= {"number": 1, "height": 2, "place": 0, "filename": "icon.svg", "trade_id": "0"}
        self._values |= {"home": HOME, "charter_id": "0", "year": day.year, "offer_id": "0"}
        self._values |= {"organisation": "town", "action": "upgrade"}

    def _watched(self, view):
        @wraps(view)
        def watched(**values):
            self._is_entered = True
            return view(**values)

        return watched

    def link(self, role, home=HOME, **more):
        return self.accounts.invite(role, "" if role in OFFICE else home, now_s=int(time.time()), **more)

    def person(self, role, home=HOME, *, link=None):
        """Return a new account's browser, and what a copy of its cookie and its password give."""
        name, browser = f"{role}-{next(self._numbers)}", self.app.test_client()
        made = browser.post(f"/welcome/{link or self.link(role, home)}", data={"name": name} | KNOWN)
        assert made.status_code == 303
        if role in OFFICE:
            browser.post("/homes", data={"home": HOME})
        return browser, Caller(cookie=browser.get_cookie("session").value, name=name)

    def agent(self, home):
        family, computer = self.person(Role.HOME, home)[0], Computer(self.app, home)
        assert computer.join(family)
        return family, Caller(computer=computer)

    def command(self, verb, *arguments):
        done = CliRunner().invoke(commands, [verb, str(self.portal.town.path), *arguments])
        assert done.exit_code == 0, done.output

    def submit(self, member, function, argument):
        """Act on the ledger, past the portal, and let the time go by for which it trusts an answer."""
        ledger, signer = self.portal.ledger(), self.portal.town.member(member)
        with Client(
            ledger.addresses, ca_certificate=ledger.ca_certificate, identity=signer, clock=ledger.clock
        ) as client:
            client.submit(function, argument)
        self.portal.mandates._asked_s -= mandates.FRESH_S

    def path_of(self, rule, code="none"):
        values = self._values | {"code": code}
        return re.sub(r"<(?:[^>]*:)?(\w+)>", lambda found: str(values[found[1]]), rule)

    def ask(self, route, caller):
        """Return whether a route admits a caller, and its answer."""
        method, rule = route.split(" ", 1)
        path = self.path_of(rule, caller.code)
        computer, self._is_entered = caller.computer or self._nobodys_computer, False
        if path.startswith("/agent/"):
            record = RECORDS.get(path, {})
            if path == pairing.PAIR:
                record = {"code": caller.code, "public_key": self._new_key}
            computer.client.set_cookie("session", caller.cookie)
            answer = computer.call(path, record)
        else:
            name = "newcomer" if path.startswith("/welcome/") else caller.name
            form = {"name": name} | KNOWN | FORMS.get(route, {}) if method == "POST" else None
            headers = {"Cookie": f"session={caller.cookie}", "Authorization": f"Bearer {caller.token}"}
            answer = self._client.open(path, method=method, data=form, headers=headers, buffered=True)
        assert answer.status_code != 500, route
        if not self._is_entered:
            assert answer.status_code in (401, 403, 404) or answer.location.startswith("/sign-in"), route
        return self._is_entered and answer.status_code not in (401, 403, REFUSES_WITH.get(route)), answer

    def sweep(self, caller, role):
        """Ask all routes; return their answers if they admit the caller as the table admits the role."""
        routes = sorted(dict(ROWS), key=lambda route: route == "POST /sign-out")  # it ends the session
        found = {route: self.ask(route, caller) for route in routes}
        wrong = {
            route: found[route][1].status_code for route, who in ROWS if found[route][0] != (role in who)
        }
        assert not wrong, f"not as routes.py says for {role}"
        return {route: answer for route, (_, answer) in found.items()}


@pytest.fixture(scope="module")
def site(town, tmp_path_factory):
    folder = tmp_path_factory.mktemp("routes")
    town, unlimited = copy_of(town, folder), partial(Throttle, most=10**6, within_s=1)
    town.grid_operator()
    (town.path / "customers.yaml").write_text(UTILITY)
    with ThreadPoolExecutor(1) as thread:  # Playwright may have this thread's event loop
        sample = thread.submit(asyncio.run, sample_invoice(folder)).result()
    with patch.dict(CUSTOMERS, {HOME: CUSTOMER}):
        issue(town.invoices, sample, 1, HOME, 2_600, 0, organisation=town.settings.organisation)
    [pdf] = town.invoices.glob(
        f"*/{HOME}-1.pdf"
    )  # it is blank, and the search for personal data needs a name
    writer = PdfWriter(clone_from=pdf)
    writer.add_attachment("customer.txt", CUSTOMER.name.encode())
    writer.write(pdf)
    with ExitStack() as stack:
        stack.enter_context(patch("market.users.user_accounts.generate_password_hash", QUICK_HASH))
        stack.enter_context(patch("market.users.user_accounts._NOBODY", QUICK_HASH("nobody's")))
        stack.enter_context(patch("market.office.bank.bank_files.TIMEOUT_S", 30.0))
        databases = (town.records(), open_views(town), Accounts(town.accounts_url))
        records, views, accounts = (stack.enter_context(closing(each)) for each in databases)
        records.put_households((), customers={HOME: CUSTOMER})
        now_s, limits = records.last_entry().at_s, {"by_address": unlimited(), "guesses": unlimited()}
        portal = Portal(town, records, Views(views), accounts, lambda: now_s, None, **limits)
        made = Site(stack.enter_context(with_ledger(portal)))
        accounts.accept(made.link(Role.HOME), SIGN_IN_NAME, PASSWORD, now_s=int(time.time()))
        yield made


def test_the_table_has_every_route_once():
    app = Flask(__name__)
    for blueprint in PAGES:
        app.register_blueprint(blueprint)
    assert sorted(route for route, _ in ROWS) == routes_of(app), "say in routes.py who may use a new route"


def routes_of(app):
    rules = app.url_map.iter_rules()
    return sorted(f"{method} {rule.rule}" for rule in rules for method in rule.methods - {"HEAD", "OPTIONS"})


def caller_as(site, role):
    if role == AGENT:
        return site.agent(WITH_AGENT)[1]
    if role == CODE:
        return Caller(code=code_of(site.person(Role.HOME)[0]))
    if role == TOKEN:
        owner = site.person(Role.STAFF)[1].name
        return Caller(token=site.accounts.tokens.issue(owner, "all", Permission, until_s=2**33))
    if role == LINK:
        return Caller(code=site.link(Role.GUEST))
    return Caller() if role == STRANGER else site.person(Role(role))[1]


def unpacked(answer):
    if answer.mimetype != "application/zip":
        return answer.data
    with zipfile.ZipFile(io.BytesIO(answer.data)) as archive:
        return b"".join(map(archive.read, archive.namelist()))


@pytest.mark.long
@pytest.mark.parametrize("role", EVERYBODY)
def test_each_route_admits_whom_the_table_names_and_auditors_get_no_personal_data(site, role):
    assert routes_of(site.app) == sorted(dict(ROWS))
    before = site.portal.records.household(HOME)
    try:
        answers = site.sweep(caller_as(site, role), role)
    finally:
        site.portal.records.put_households([before])  # a resident's empty form has withdrawn all consent
    personal = {
        route for route, answer in answers.items() if any(e.encode() in unpacked(answer) for e in PERSONAL)
    }
    if role in (Role.HOME, Role.STAFF):  # so the search finds what is there
        assert personal >= {
            "GET /money/invoice/<int:number>.pdf",
            "GET /money/account",
            "POST /home/data.zip",
        }
    elif role not in (Role.GUEST, TOKEN):
        assert not personal
    if role == Role.AUDITOR:
        assert "/money/invoice/" not in answers["GET /money"].text
        assert answers["GET /money/account.json"].json["balance_cents"] == 2_600


@pytest.mark.long
@pytest.mark.parametrize("role", [Role.HOME, Role.STAFF])
def test_no_form_of_a_browser_is_answered_with_a_page_and_each_result_can_be_reloaded(site, role):
    browser, _ = site.person(role)
    browser.environ_base["HTTP_ACCEPT"] = "text/html"
    routes = [route for route, who in ROWS if route.startswith("POST ") and role in who]
    before = site.portal.records.household(HOME)
    try:
        for route in sorted(routes, key=lambda route: route == "POST /sign-out"):
            path = site.path_of(route.removeprefix("POST "))
            answer = browser.post(path, data=KNOWN | FORMS.get(route, {}), buffered=True)
            if answer.mimetype != "text/html":  # a download, or a script's data
                continue
            assert answer.status_code == 303, route
            for _ in ("result", "reload"):
                page = browser.get(answer.location, follow_redirects=True)
                assert page.status_code not in (405, 500), route
                assert "<h1" in page.text, route
    finally:
        site.portal.records.put_households([before])


# Ways in which an account ends, or its sessions do. Each gets the account's browser and name.


def removed_by_command(site, _, name):
    site.command("remove-user", name)


def removed_in_the_console(site, _, name):
    clerk, _ = [site.person(Role.STAFF)[0] for _ in range(2)]
    assert clerk.post("/office/users/remove", data={"user": name, "confirmed": 1} | KNOWN).status_code == 303


def removed_by_the_family(site, _, name):
    site.person(Role.HOME)[0].post("/account/guests/remove", data={"name": name})


def name_given_to_another(site, _, name):
    site.command("remove-user", name)
    site.accounts.accept(site.link(Role.STAFF), name, NEW_PASSWORD, now_s=0)


def signed_out_everywhere(_, browser, __):
    browser.post("/sign-out", data={"everywhere": 1})


def password_changed(_, browser, __):
    assert browser.post("/account/password", data={"old": PASSWORD, "new": NEW_PASSWORD}).status_code == 200


def recovered(site, _, name):
    account = site.accounts.account(name)
    link = site.link(account.role, account.home, account=name)
    assert site.app.test_client().post(f"/welcome/{link}", data={"password": NEW_PASSWORD}).status_code == 303


def home_erased(site, browser, name):
    assert (
        browser.post("/home/erasure", data={"home": site.accounts.account(name).home} | KNOWN).status_code
        == 200
    )


def holdings(site, browser, own):
    """Return all that hangs on an account, each with a route that it opens."""
    account = site.accounts.account(own.name)
    held = [(replace(own, name=""), "GET /account.json")]
    held += [(Caller(code=site.link(account.role, account.home, account=own.name)), "GET /welcome/<code>")]
    if account.role is Role.HOME:
        page = browser.post("/account/guests", data=KNOWN, follow_redirects=True)
        link = re.search("/welcome/([^<]+)<", page.text)[1]
        held += [
            (Caller(code=link), "GET /welcome/<code>"),
            (Caller(code=code_of(browser)), "POST /agent/pair"),
        ]
    return held


ENDINGS = {
    removed_by_command: (Role.STAFF, Role.HOME, Role.AUDITOR, Role.GUEST),
    removed_in_the_console: (Role.AUDITOR, Role.HOME, Role.STAFF, Role.GUEST),
    removed_by_the_family: (Role.GUEST,),
    name_given_to_another: (Role.HOME, Role.STAFF),
    signed_out_everywhere: tuple(Role),
    password_changed: tuple(Role),
    recovered: tuple(Role),
    home_erased: (Role.HOME,),
}


@pytest.mark.long
@pytest.mark.parametrize("end", ENDINGS, ids=lambda each: each.__name__)
def test_whose_access_has_ended_is_a_stranger_with_cookie_password_links_and_codes(site, end):
    home = LEAVING if end is home_erased else HOME
    for role in ENDINGS[end]:
        browser, own = site.person(role, home)
        held = holdings(site, browser, own)
        assert all(site.ask(route, caller)[0] for caller, route in held)
        end(site, browser, own.name)
        assert [route for caller, route in held if site.ask(route, caller)[0]] == []
        assert site.ask("POST /sign-in", own)[0] is (end is signed_out_everywhere)
        if role is ENDINGS[end][0]:  # an ended session has no role, so one for each way asks all routes
            site.sweep(held[0][0], STRANGER)


# Ways in which the key of an agent at home ends.


def revoked_in_the_portal(_, family, __):
    assert revoke(family, **KNOWN).status_code == 303


def revoked_on_the_ledger(site, family, home):
    site.submit(
        home, "registry:revoke_agent", ClientId(client_id=family.get("/home/agent.json").json["client_id"])
    )


def moved_back(_, family, __):
    assert family.post("/home/agent-back", data=KNOWN).status_code == 303


def replaced_by_another_computer(site, family, home):
    assert Computer(site.app, home).join(family)


def home_moved_out(site, _, home):
    site.submit("registrar", "registry:move_out", HomeId(party_id=site.portal.town.party(home)))


@pytest.mark.long
@pytest.mark.parametrize(
    "end",
    [revoked_in_the_portal, revoked_on_the_ledger, moved_back, replaced_by_another_computer, home_moved_out],
)
def test_an_agent_whose_key_has_ended_is_a_stranger(site, end):
    family, agent = site.agent(home := LEAVING if end is home_moved_out else WITH_AGENT)
    assert site.ask(f"POST {pairing.BILLS}", agent)[1].json["days"]
    end(site, family, home)
    site.sweep(agent, STRANGER)
