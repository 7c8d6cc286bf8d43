"""The portal behind a proxy: in this process, and as the real command behind the real nginx."""

import http.client
import re
import ssl
from contextlib import closing, contextmanager
from types import SimpleNamespace
from urllib.parse import urlencode

import pytest
from typer.testing import CliRunner

from identity.credentials import SigningKey
from market.agents import pairing
from market.commands.market.main import app as commands
from market.home_app.utility import NotAdmitted, PortalClient
from market.portal.app import create_app
from market.portal.proxies import origin_of, pin_origin
from market.storage.agenda import Event
from market.users.user_accounts import Accounts, Role
from tests.deploy.nginx import PROXY, is_listening, running_nginx
from tests.market.home_app.harness import Program
from tests.market.portal.browsers import running_chromium
from tests.market.portal.conftest import PASSWORD, copy_of
from wattloom.ports import LOOPBACK, free_ports

ORIGIN = "https://energy.example.org:8443"
ATTEMPTS = 30
"""What one network may try in five minutes."""


@pytest.mark.parametrize(
    ("url", "origin"),
    [
        ("HTTPS://Energy.Example.org:443/", "https://energy.example.org"),
        ("http://localhost:8470", "http://localhost:8470"),
        ("https://strom.müller.example", "https://strom.xn--mller-kva.example"),
    ],
)
def test_the_origin_is_written_as_browsers_write_it(url, origin):
    assert origin_of(url) == origin


@pytest.mark.parametrize(
    ("option", "value", "sentence"),
    [
        ("--url", "energy.example.org", "write the scheme"),
        ("--url", "https://energy.example.org:port", "write the scheme"),
        ("--url", "https://ann@energy.example.org", "write the scheme"),
        ("--url", "https://energy example.org", "write the scheme"),
        ("--url", "https://[2001:db8::1]", "a host name"),
        ("--url", "https://example.org/energy", "below a path"),
        ("--trusted-proxy", "proxy.example.org", "write an IP address or a network"),
        ("--trusted-proxy", "*", "write an IP address or a network"),
        ("--trusted-proxy", "192.0.2.10/24", "write an IP address or a network"),
        ("--trusted-proxy", "0.0.0.0/0", "every visitor could"),
        ("--trusted-proxy", "::/0", "every visitor could"),
    ],
)
def test_a_wrong_url_or_proxy_is_named(tmp_path, option, value, sentence):
    refused = CliRunner().invoke(commands, ["portal", str(tmp_path), option, value])
    assert refused.exit_code == 2
    assert f"{option} {value}: " in refused.output
    assert sentence in refused.output


@pytest.fixture
def app(portal):
    app = create_app(portal, url=ORIGIN)
    pin_origin(app, ORIGIN)
    return app


@pytest.mark.parametrize("host", ["energy.example.org", "energy.example.org:1", "192.0.2.7:8470", "[::1]:80"])
def test_links_lead_to_the_public_url_whatever_a_proxy_calls_the_portal(sign_in, host):
    owner = sign_in("home0001")
    cookie = owner.get_cookie("__Host-session", domain="localhost").value
    headers = {"Host": host, "Origin": ORIGIN, "X-Forwarded-Host": "other.example"}
    headers["Cookie"] = f"__Host-session={cookie}"
    behind = owner.application.test_client(use_cookies=False)
    made = behind.post("/account/guests", data={"password": PASSWORD}, headers=headers)
    headers["Cookie"] = made.headers["Set-Cookie"].partition(";")[0]
    assert f"{ORIGIN}/welcome/" in behind.get("/account", headers=headers).text


def test_another_name_and_another_origin_are_refused(browser):
    assert browser.get("/sign-in", headers={"Host": "other.example"}).status_code == 400
    assert browser.post("/sign-in", headers={"Origin": "https://energy.example.org"}).status_code == 403


@pytest.fixture(scope="module")
def site(town, tmp_path_factory):
    """The portal's command, with nginx at another address and on another port than 443."""
    folder = tmp_path_factory.mktemp("site")
    town, (http_port, https_port, port) = copy_of(town, folder), free_ports(3)
    with closing(Accounts(town.accounts_url)) as accounts:
        accounts.accept(accounts.invite(Role.HOME, "home0001", now_s=0), "ann", PASSWORD, now_s=0)
    url = f"https://localhost:{https_port}"
    portal = Program(folder / "portal.log", "market", "portal", town.path, "--replayed", "--url", url)
    portal.start("--address", f"{LOOPBACK}:{port}", "--trusted-proxy", PROXY)
    try:
        portal.until(lambda: is_listening(port))
        with running_nginx(
            folder / "nginx", http_port=http_port, https_port=https_port, portal_port=port
        ) as root:
            yield SimpleNamespace(
                town=town, url=url, root=root, port=port, http_port=http_port, https_port=https_port
            )
        portal.stop()
    finally:
        portal.kill()


@contextmanager
def answer_to(site, method, path, body=None, *, visitor=LOOPBACK, headers=(), is_direct=False):
    """Ask from an address of loopback, through nginx or past it."""
    options = {"source_address": (visitor, 0), "timeout": 300}
    if is_direct:
        connection = http.client.HTTPConnection(LOOPBACK, site.port, **options)
    else:
        context = ssl.create_default_context(cafile=site.root)
        connection = http.client.HTTPSConnection(LOOPBACK, site.https_port, context=context, **options)
    with closing(connection):
        connection.request(method, path, body, {"Host": "localhost", **dict(headers)})
        with connection.getresponse() as answer:
            yield answer


def refusals(site, visitor, claims, **how):
    """Try to pair once under each claimed address; return which attempts the rate limit refused."""
    found = []
    for claim in claims:
        headers = {"X-Forwarded-For": claim, "Forwarded": f"for={claim}", "X-Real-IP": claim}
        with answer_to(site, "POST", pairing.PAIR, "{}", visitor=visitor, headers=headers, **how) as answer:
            found.append(answer.status == 429)
    return found


@pytest.mark.long
@pytest.mark.parametrize(
    ("visitor", "other", "is_direct"),
    [("127.0.0.3", "127.0.0.4", False), ("127.0.0.5", "127.0.0.6", True)],
    ids=["through nginx", "past nginx"],
)
def test_each_visitor_has_a_rate_limit_that_no_header_changes(site, visitor, other, is_direct):
    claims = [other] * ATTEMPTS + ["192.0.2.1", f"192.0.2.2, {PROXY}"]
    assert refusals(site, visitor, claims, is_direct=is_direct) == [False] * ATTEMPTS + [True] * 2
    assert refusals(site, other, [visitor]) == [False]


@pytest.mark.long
def test_loopback_is_not_trusted_once_a_proxy_is_named(site):
    assert not any(refusals(site, LOOPBACK, ["127.0.0.7"], is_direct=True))
    assert refusals(site, "127.0.0.7", ["192.0.2.1"] * ATTEMPTS) == [False] * ATTEMPTS


@pytest.mark.long
def test_news_pass_nginx_at_once(site):
    form = urlencode({"name": "ann", "password": PASSWORD})
    kind = {"Content-Type": "application/x-www-form-urlencoded"}
    with answer_to(site, "POST", "/sign-in", form, headers=kind) as answer:
        assert answer.getheader("Strict-Transport-Security")
        cookie = re.search("__Host-session=[^;]+", answer.getheader("Set-Cookie"))[0]
    records = site.town.records()
    with closing(records), answer_to(site, "GET", "/live", headers={"Cookie": cookie}) as stream:
        assert stream.status == 200
        assert stream.readline() + stream.readline() == b":\n\n"
        for _ in range(3):  # the first may come before the portal has looked; a buffer would hold them all
            last = records.last_entry()
            records.note(Event(last.at_s + 1, last.duty, last.subject_s, last.at_s + 1), "done")
            if (line := stream.readline()).startswith(b"event"):
                break
            stream.readline()
    assert line == b"event: news\n"


@pytest.mark.long
def test_an_agents_signature_holds_through_nginx(site):
    key = site.town.agent("home0002").key  # it has a mandate
    with closing(site.town.records()) as records:
        records.change_household("home0002", own_agent=key.public_key.spki.hex())
    agent = PortalClient(site.url, key, home="home0002", ca=site.root)
    assert agent.call(pairing.BILLS, pairing.KnownBills(marks={}), pairing.NewBills).days
    stranger = PortalClient(site.url, SigningKey.generate(), home="home0002", ca=site.root)
    with pytest.raises(NotAdmitted):
        stranger.call(pairing.MARKET, pairing.Nothing(), pairing.MarketFacts)


@pytest.mark.long
def test_plain_http_leads_to_tls(site):
    with closing(http.client.HTTPConnection(LOOPBACK, site.http_port)) as connection:
        connection.request("GET", "/today")
        assert connection.getresponse().getheader("Location") == "https://localhost/today"


@pytest.mark.long
def test_a_passkey_signs_in_through_nginx(site):
    with running_chromium() as chromium:
        page = chromium.new_page(ignore_https_errors=True, locale="en-GB")
        page.set_default_timeout(120_000)
        device = page.context.new_cdp_session(page)
        device.send("WebAuthn.enable")
        finger = dict.fromkeys(("hasResidentKey", "hasUserVerification", "isUserVerified"), True)
        options = {"protocol": "ctap2", "transport": "internal", **finger}
        device.send("WebAuthn.addVirtualAuthenticator", {"options": options})
        page.goto(f"{site.url}/account")
        page.get_by_label("Name").fill("ann")
        page.get_by_label("Password").fill(PASSWORD)
        with page.expect_navigation():  # which waits for the next page's scripts
            page.get_by_role("button", name="Sign in", exact=True).click()
        page.get_by_label("Your password").first.fill(PASSWORD)
        page.get_by_role("button", name="Add this device").click()
        page.locator("summary").wait_for()
        page.wait_for_load_state()
        with page.expect_navigation():
            page.get_by_role("button", name="On this device").click()
        page.get_by_role("button", name="Sign in with a passkey").click()
        page.get_by_text("See the bill").wait_for()
