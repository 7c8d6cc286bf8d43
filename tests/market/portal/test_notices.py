"""Notices reach a real SMTP server, which asks for TLS and a password."""

import time
from concurrent.futures import ThreadPoolExecutor
from dataclasses import replace
from datetime import date

import pytest
from msgspec import structs

from market.households.household import Household
from market.households.readings import Reading, Source
from market.office.mail import NoMailServer, connected
from market.portal.notices.sending import send_due
from market.storage.settings import SettingsError, parse_settings
from market.users.user_accounts import Role
from tests.market.portal.conftest import PASSWORD
from tests.market.portal.mail_server import mail_server
from tests.market.portal.support import exported, files_with
from tests.market.service.duties.invoiced_month import CUSTOMERS, invoices_of
from tests.market.service.town import FIRST, HOMES, make_town, morning_after, opened, write_readings
from wattloom import DAY_S

PAGE = "/account/notices"
KNOWN = {"password": PASSWORD}


@pytest.fixture
def inbox(portal, tmp_path):
    with mail_server(portal.town, tmp_path) as inbox:
        yield inbox


@pytest.fixture
def send(app, portal):
    return lambda: send_due(app, portal, portal.town.settings.mail, "https://energy.example.org")


@pytest.fixture
def subscribe(app, portal, sign_in, inbox):
    """Return a function by which somebody has chosen topics some days ago, and confirmed the address."""

    def subscribe(*topics, home="home0001", role=Role.HOME, language="en", days_ago=1):
        browser, form = sign_in(home, role), KNOWN | {"address": "ann@example.org", "topic": list(topics)}
        replace(portal, now_s=lambda: portal.now_s() - days_ago * DAY_S).attach(app)
        browser.post(PAGE, data=form, headers={"Accept-Language": language})
        assert browser.post(f"{PAGE}/confirm", data={"code": inbox.link().split("=")[1]}).status_code == 303
        portal.attach(app)
        return browser

    return subscribe


def test_a_bill_is_reported_once_in_the_readers_language_however_many_send(subscribe, send, inbox):
    subscribe("bill", language="de")
    with ThreadPoolExecutor(4) as threads:
        list(threads.map(lambda _: send(), range(8)))
    [message] = inbox
    assert (message["To"], message["Subject"]) == (
        "ann@example.org",
        "Ihre Abrechnung für Sonntag, 9. Juni ist da",
    )
    assert inbox.link() == "https://energy.example.org/money/day/2024-06-09"


def test_silent_devices_are_reported_once_and_not_to_who_came_later(subscribe, send, inbox):
    subscribe("silence", days_ago=0, home="home0002")
    subscribe("silence")
    send()
    send()
    [message] = inbox
    assert "since Monday, 10 June, 00:00" in message.get_content()


@pytest.mark.parametrize(
    ("wh", "hours", "notices"), [(1_100, 24, 1), (200, 24, 1), (800, 24, 0), (500, 5, 0)]
)
def test_a_whole_day_far_from_the_usual_is_reported(subscribe, send, inbox, portal, wh, hours, notices):
    portal.records.put_households([Household(home="odd", meter="odd")])
    midnight = portal.slots_of(portal.local(portal.now_s()).date()).start
    for back, row in enumerate([[wh] * hours, *[[500] * 24] * 6], start=1):
        portal.records.put_readings(
            midnight - back * DAY_S, {"odd": Reading(net_wh=row)}, source=Source.METER
        )
    subscribe("unusual", home="odd")
    send()
    assert [each["Subject"] for each in inbox] == ["Sunday, 9 June was an unusual day"] * notices


@pytest.mark.parametrize(
    ("answer", "arrive"), [("451 later", 1), (None, 1), ("554 paused", 1), ("554 5.6.0 bad content", 0)]
)
def test_a_notice_is_tried_again_only_if_the_server_may_yet_take_it(subscribe, send, inbox, answer, arrive):
    subscribe("bill")
    for inbox.answer in (answer, "250 OK", "250 OK"):
        send()
    assert len(inbox) == arrive


@pytest.mark.parametrize(
    ("answer", "arrive"),
    [("554 5.7.1 Relay access denied", 1), ("550 relay not permitted", 1), ("550 5.1.1 User unknown", 0)],
)
def test_a_refused_recipient_is_tried_again_unless_there_is_no_such_mailbox(
    subscribe, send, inbox, answer, arrive
):
    subscribe("bill")
    for inbox.recipient_answer in (answer, "250 OK", "250 OK"):
        send()
    assert len(inbox) == arrive


def test_a_new_address_gets_nothing_until_its_own_account_confirms_in_time(
    subscribe, sign_in, send, inbox, portal
):
    browser = subscribe("bill")
    browser.post(PAGE, data=KNOWN | {"address": "other@example.org", "topic": "bill"})
    code = inbox.link().split("=")[1]
    assert sign_in("home0002").post(f"{PAGE}/confirm", data={"code": code}).status_code == 422
    assert browser.post(f"{PAGE}/confirm", data={"code": ""}).status_code == 422
    assert not portal.accounts.notices.confirm("home@home0001", code, now_s=int(time.time()) + DAY_S)
    send()
    assert inbox == []
    browser.post(f"{PAGE}/confirm", data={"code": code})
    send()
    assert [each["To"] for each in inbox] == ["other@example.org"]


def test_who_stops_or_is_removed_gets_nothing(subscribe, send, inbox, portal):
    subscribe("bill").post(f"{PAGE}/stop")
    subscribe("bill", role=Role.GUEST)
    portal.accounts.remove_guest("home0001", "guest@home0001")
    send()
    assert inbox == []


def test_address_and_sent_notices_are_exported_and_erased(subscribe, send, portal, tmp_path):
    browser = subscribe("bill")
    send()
    kept, words = exported(browser)["accounts.json"], ("ann@example.org", "bill/2024-06-09")
    assert all(word in kept and files_with(tmp_path, word) for word in words)
    portal.accounts.erase("home0001")
    assert not any(files_with(tmp_path, word) for word in words)


async def test_an_invoice_of_the_service_is_reported(subscribe, inbox, app, portal, tmp_path):
    subscribe("invoice", home="ann")
    town = make_town(tmp_path / "other", [structs.replace(each, since=FIRST, until=FIRST) for each in HOMES])
    (town.path / "customers.yaml").write_text(CUSTOMERS)
    async with opened(town) as market:
        write_readings(town.inbox / "day.csv")
        await morning_after(market, FIRST)
        await invoices_of(market, date(2024, 7, 5))
    later = replace(portal, town=town, now_s=market.clock.seconds)
    send_due(app, later, portal.town.settings.mail, "https://energy.example.org")
    assert [each["Subject"] for each in inbox] == ["Your invoice for June 2024 is ready"]


def test_a_copied_cookie_cannot_have_notices_sent_to_its_thief(sign_in, inbox):
    answer = sign_in("home0001").post(PAGE, data={"address": "thief@example.org", "topic": "unusual"})
    assert answer.status_code == 403
    assert inbox == []


def test_nobody_floods_others_by_the_form(sign_in, inbox):
    browser = sign_in("home0001")
    for address in ("", "ann", "a@example.org, b@example.org", "a@example.org\nBcc: b@example.org"):
        assert browser.post(PAGE, data=KNOWN | {"address": address}).status_code == 422
    answers = [browser.post(PAGE, data=KNOWN | {"address": "a@example.org"}).status_code for _ in range(6)]
    assert answers[-1] == 429
    assert len(inbox) == 5


@pytest.mark.parametrize(
    ("server", "status"),
    [
        ({"ca": ""}, 503),
        ({"speaks": "none", "user": ""}, 503),
        ({"speaks": "tls", "security": "tls", "user": ""}, 303),
    ],
)
def test_mail_leaves_only_over_tls_that_is_trusted(sign_in, portal, tmp_path, server, status):
    with mail_server(portal.town, tmp_path, **server) as inbox:
        assert sign_in("home0001").post(PAGE, data=KNOWN | {"address": "a@example.org"}).status_code == status
    assert len(inbox) == (status == 303)


def test_a_password_that_smtp_cannot_carry_is_named(portal, tmp_path):
    with mail_server(portal.town, tmp_path):
        (tmp_path / "word").write_text("Größe")
        with (
            pytest.raises(NoMailServer, match="must be ASCII"),
            connected(portal.town.settings.mail, tmp_path),
        ):
            pass


def test_settings_refuse_plain_mail_to_another_machine(town):
    file = town.path / "market.toml"
    text = file.read_bytes() + b'[mail]\nhost = "smtp.example.org"\nsender = "a@example.org"\n'
    assert parse_settings(text, file).mail.security == "starttls"
    with pytest.raises(SettingsError, match="for a server on this machine"):
        parse_settings(text + b'security = "none"', file)
