"""Staff accounts with only some permissions."""

import re
from html import unescape
from urllib.parse import urljoin, urlsplit

import pytest
from typer.testing import CliRunner

from market.commands.market.main import app as commands
from market.users.permissions import ALL_PERMISSIONS, NEEDED, Permission, need_of
from market.users.user_accounts import AccountError, Role
from tests.market.portal.changes.conftest import OLD, PAGE, logged
from tests.market.portal.conftest import PASSWORD
from tests.market.portal.support import signed_in

FORM = "/office/users/permissions"
ONLY_FOR = {
    Permission.CUSTOMERS: ("POST /office/homes/ann", "GET /office/homes.csv", "POST /office/homes/ann/move"),
    Permission.READINGS: ("POST /office/readings", "POST /office/meters/revoke"),
    Permission.BILLING: ("GET /office/invoices.json", "POST /office/homes/ann/invoices/charge"),
    Permission.PAYMENTS: (
        "POST /office/bank/statement",
        "GET /office/bank-files",
        "POST /office/accounts/ann",
    ),
    Permission.PRICES: ("GET /office/tariff", "GET /office/prices/correction.json"),
    Permission.GRID: (),  # this market has no grid operator
    Permission.ADMINISTRATION: ("GET /office/users", "GET /office/community", "GET /office/mail/settings"),
}


@pytest.fixture
def clerk(app, portal):
    return lambda name, *permissions: signed_in(app, portal, Role.STAFF, name=name, permissions=permissions)


def staff_rules(app):
    rules = app.url_map.iter_rules()
    own = (each for each in rules if each.endpoint.split(".")[0] in ("office", "console", "homes", "api"))
    return [each for each in own if each.endpoint != "api.description.openapi"]


def test_every_staff_route_names_its_permission_and_every_change_needs_one(app):
    rules = staff_rules(app)
    assert len(rules) > 150
    assert [each.endpoint for each in rules if need_of(each.endpoint) is None] == [], "add them to NEEDED"
    open_forms = [e.endpoint for e in rules if "GET" not in e.methods and need_of(e.endpoint).is_met_by(())]
    assert open_forms == ["homes.choose"]
    assert [name for name in NEEDED if not any(f"{e.endpoint}.".startswith(f"{name}.") for e in rules)] == []


def test_a_page_and_its_json_need_the_same(app):
    needs = {e.rule: need_of(e.endpoint) for e in staff_rules(app) if "GET" in e.methods}
    pages = [rule for rule in needs if f"{rule}.json" in needs]
    assert pages
    assert [rule for rule in pages if needs[rule] != needs[f"{rule}.json"]] == []


def test_each_permission_opens_its_own_work_and_no_other(clerk):
    for held in Permission:
        browser = clerk(f"only-{held}", held)
        for needed, routes in ONLY_FOR.items():
            for method, path in map(str.split, routes):
                is_refused = browser.open(path, method=method).status_code == 403
                assert is_refused == (needed is not held), (held, path)


def test_a_refusal_names_the_permission(clerk):
    answer = clerk("bea", Permission.BILLING).post("/office/bank/refund")
    assert "This needs the permission Payments." in answer.text


def test_only_those_who_work_with_customers_see_their_names(clerk):
    assert "Ann Huber" not in clerk("pia", Permission.PRICES).get("/homes.json").text
    page = clerk("bea", Permission.BILLING).get("/office/homes/ann")
    assert "Ann Huber" in page.text
    assert f'value="{OLD}"' not in page.text, "the form is hidden"


@pytest.mark.parametrize("held", Permission)
def test_pages_show_no_link_or_form_that_the_account_may_not_use(app, clerk, held, monkeypatch):
    monkeypatch.setattr("market.office.bank.bank_files.TIMEOUT_S", 0.05)
    browser, routes = clerk("clerk", held), app.url_map.bind("localhost")
    waiting, seen = ["/homes"], set()
    while waiting:
        path = waiting.pop()
        page = browser.get(path, buffered=True)
        text = page.text if page.mimetype == "text/html" else ""
        targets = [("GET", each) for each in re.findall(r'<a [^>]*href="([^"]+)"', text)]
        forms = re.findall(r'<form [^>]*method="post"[^>]*>', text)
        targets += [("POST", next(iter(re.findall(r'action="([^"]+)"', each)), path)) for each in forms]
        for method, target in targets:
            url = urlsplit(urljoin(path, unescape(target)))
            if url.path.startswith("/office/"):
                endpoint, _ = routes.match(url.path, method)
                assert need_of(endpoint).is_met_by([held]), f"{path} offers {method} {target}"
                if method == "GET" and endpoint not in seen and not url.path.endswith(".json"):
                    seen.add(endpoint)
                    waiting.append(f"{url.path}?{url.query}")
    assert seen


def test_an_administrator_changes_permissions_at_once_and_that_is_logged(staff, clerk):
    boss, bea = staff("boss"), clerk("bea", Permission.BILLING)
    assert f"{FORM}?user=bea" in boss.get("/office/users").text
    assert 'value="billing" checked' in boss.get(f"{FORM}?user=bea").text
    form = {"user": "bea", "permission": ["prices"]}
    assert boss.post(FORM, data=form | {"password": "wrong"}).status_code == 403
    assert boss.post(FORM, data=form | {"password": PASSWORD, "permission": "root"}).status_code == 400
    assert bea.get("/office/tariff").status_code == 403
    assert boss.post(FORM, data=form | {"password": PASSWORD}).status_code == 303
    assert (bea.get("/office/tariff").status_code, bea.get("/office/invoices").status_code) == (200, 403)
    fields = [("permissions", "billing", "prices"), ("user", "", "bea (staff)")]
    assert logged(boss.get(f"{PAGE}.json").json)[-1] == ("portal", "boss", "permissions", "", fields)
    assert "Permissions changed" in boss.get(PAGE).text


def test_a_treasurer_who_works_alone_meets_permissions_only_in_the_invitation(staff):
    page, _, invitation = staff("treasurer").get("/office/users").text.partition('id="invite"')
    assert "permission" not in page
    assert "permission" in invitation


def test_the_last_administrator_can_neither_resign_nor_be_removed(portal, staff, clerk):
    boss = staff("boss")
    clerk("bea", Permission.BILLING), clerk("pia", Permission.PRICES)
    for path, form in ((FORM, {"permission": "billing"}), ("/office/users/remove", {"confirmed": "1"})):
        answer = boss.post(path, data=form | {"user": "boss", "password": PASSWORD})
        assert answer.status_code == 409
        assert "the last administrator" in answer.text
    refused = CliRunner().invoke(commands, ["remove-user", str(portal.town.path), "boss"])
    assert refused.exit_code == 2
    assert "the last administrator" in refused.output
    portal.accounts.set_permissions("bea", [Permission.ADMINISTRATION])
    portal.accounts.remove("boss", now_s=0)
    with pytest.raises(AccountError):
        portal.accounts.set_permissions("bea", [])


def test_an_invitation_gives_the_named_permissions_or_all_and_recovery_keeps_them(portal):
    def accept(name, *options):
        invited = CliRunner().invoke(commands, ["invite", str(portal.town.path), *options])
        return portal.accounts.accept(invited.stdout.strip().rpartition("/")[2], name, PASSWORD, now_s=0)

    assert accept("boss", "--role", "staff").permissions == ALL_PERMISSIONS
    assert accept("eve", "--role", "auditor").permissions == ()
    some = (Permission.BILLING, Permission.PRICES)
    assert accept("bea", "--role=staff", "--permission=prices", "--permission=billing").permissions == some
    assert accept("", "--lost", "bea").permissions == some
    assert "staff (billing, prices)" in CliRunner().invoke(commands, ["users", str(portal.town.path)]).output


def test_an_administrator_without_other_permissions_is_told_why_no_token_can_be_made(staff, clerk):
    hint = "A token can only have permissions that your own account has."
    assert hint in clerk("ida", Permission.ADMINISTRATION).get("/office/tokens").text
    assert hint not in staff("boss").get("/office/tokens").text
