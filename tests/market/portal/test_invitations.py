# ruff: noqa: F811 - fixtures of other files
"""Invitations by e-mail: what is logged has left, and a link holds only for the customer's address."""

import asyncio
import csv
import os
import re
import threading
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, suppress
from http.client import HTTPConnection

import pytest

from market.portal import server
from market.portal.office import invitations
from market.portal.people import inviting
from tests.market.portal.browsers import PHONE, running_chromium, running_portal
from tests.market.portal.changes.conftest import change, edit, logged, portal, staff, town  # noqa: F401 - fixtures
from tests.market.portal.conftest import PASSWORD
from tests.market.portal.mail_server import mail_server
from wattloom.processes import check_stop

PAGE = "/office/invitations"
MAIL = {"way": "mail"}


@pytest.fixture
def inbox(town, tmp_path):
    with mail_server(town, tmp_path) as inbox:
        yield inbox


@pytest.fixture
def carl(staff):
    return staff("carl")


def to_mail(clerk):
    return clerk.get(f"{PAGE}.json").json["ways"]["mail"]


def invited(clerk):
    return [each[3:] for each in logged(clerk.get("/office/changes.json").json) if each[2] == "invitation"]


def test_a_refused_invitation_leaves_no_link_and_no_entry_but_one_that_may_have_left_does(carl, inbox):
    for inbox.recipient_answer, inbox.answer, code in (
        ("550 5.1.1 no such mailbox", "250 OK", 550),
        ("450 later", "250 OK", 450),
        ("250 OK", "554 spam", 554),
    ):
        page = carl.post(PAGE, data=MAIL).text
        assert to_mail(carl) == ["ann"]
        assert invited(carl) == []
        assert carl.get("/office/users.json").json["links"] == []
        assert f"ann</a>: the mail server answers {code}" in page.partition("were not sent")[2]
    inbox.answer = None
    page = carl.post(PAGE, data=MAIL).text
    assert "were not sent" not in page
    assert "may have been sent" in page
    assert to_mail(carl) == []
    assert invited(carl) == [("ann", [("way", "", "mail"), ("email", "", "ann@example.org")])]


def test_a_server_that_keeps_hanging_up_leaves_the_other_homes_on_the_list(carl, inbox, monkeypatch):
    monkeypatch.setattr(inviting, "MAX_UNANSWERED", 1)
    change(carl, "bob", email="bob@example.org")
    inbox.answer = None
    assert carl.post(PAGE, data=MAIL).status_code == 503
    assert to_mail(carl) == ["bob"]


@pytest.mark.parametrize("hangs", [False, True])
def test_a_portal_that_stops_ends_after_the_message_in_hand_or_by_force(
    carl, inbox, portal, monkeypatch, hangs
):
    begun, killed, send = threading.Event(), threading.Event(), inviting.send

    def slowly(*args, **message):
        begun.set()
        with suppress(asyncio.CancelledError):
            while not killed.wait(0.01):
                if not hangs:
                    check_stop()
        send(*args, **message)

    monkeypatch.setattr(inviting, "send", slowly)
    monkeypatch.setattr(os, "_exit", lambda _: killed.set())
    monkeypatch.setattr(server, "CLOSING_S", 0)
    monkeypatch.setattr(server, "STOP_S", 0 if hangs else 3_600)
    change(carl, "bob", email="bob@example.org")
    headers = {
        "Cookie": f"session={carl.get_cookie('session').value}",
        "Content-Type": "application/x-www-form-urlencoded",
    }
    try:
        with running_portal(portal, lambda: 0) as address:
            (browser := HTTPConnection(address.removeprefix("http://"))).request(
                "POST", PAGE, "way=mail", headers
            )
            assert begun.wait(60)
        with closing(browser):
            assert killed.is_set() if hangs else (len(inbox), len(to_mail(carl))) == (1, 1)
    finally:
        killed.set()


def test_refused_addresses_do_not_keep_the_others_from_their_turn(carl, inbox, monkeypatch):
    monkeypatch.setattr(invitations, "MAX_MAILS", 1)
    change(carl, "bob", email="bob@example.org")
    inbox.recipient_answer = "550 5.1.1 no such mailbox"
    assert any("bob</a>: " in carl.post(PAGE, data=MAIL).text for _ in range(40))


@pytest.mark.parametrize("first_look", ["link", "invitations", "users"])
def test_a_link_ends_when_its_address_is_corrected_in_the_file(carl, inbox, town, browser, first_look):
    carl.post(PAGE, data=MAIL)
    edit(town, "customers.yaml", "ann@example.org", "huber@example.org")
    if first_look == "link":
        assert browser.get(inbox.link()).status_code == 404
    elif first_look == "users":
        assert carl.get("/office/users.json").json["links"] == []
    assert to_mail(carl) == ["ann"]


def test_a_link_holds_if_the_file_was_corrected_before_it_was_sent(carl, inbox, town, browser):
    edit(town, "customers.yaml", "ann@example.org", "huber@example.org")
    carl.post(PAGE, data=MAIL)
    assert len(invited(carl)) == 1
    assert browser.get(inbox.link()).status_code == 200


def test_a_link_ends_if_its_address_is_corrected_while_mail_goes_out(
    carl, staff, inbox, browser, monkeypatch
):
    dora, connected = staff("dora"), inviting.connected

    def correct_and_connect(*arguments):
        with ThreadPoolExecutor(1) as thread:
            thread.submit(change, dora, "ann", email="huber@example.org").result()
        return connected(*arguments)

    monkeypatch.setattr(inviting, "connected", correct_and_connect)
    carl.post(PAGE, data=MAIL)
    assert inbox[0]["To"] == "ann@example.org"
    assert browser.get(inbox.link()).status_code == 404


def test_what_is_no_address_in_the_file_gets_a_letter(carl, inbox, town):
    edit(town, "customers.yaml", "ann@example.org", "ask her son")
    assert to_mail(carl) == []


def test_a_clerk_who_corrects_an_address_is_told_of_the_letter_that_went_there(carl, browser):
    def is_warned(**cells):
        return "invitation letter" in carl.post("/office/homes/bob", data=cells).text

    assert not is_warned(address="Weg 9")
    letters = carl.post(PAGE, data={"way": "letter"}).text
    assert (is_warned(address="Weg 9"), is_warned(name="Bo Mai"), is_warned(language="de")) == (
        True,
        True,
        False,
    )
    link = next(row["link"] for row in csv.DictReader(letters.splitlines()) if row["name"] == "Bob Maier")
    assert browser.post(link, data={"name": "bob", "password": PASSWORD}).status_code == 303
    assert is_warned(address="Weg 9")


@pytest.mark.long
def test_the_count_falls_when_a_browser_has_downloaded_the_letters(carl, portal):
    with running_portal(portal, lambda: 0) as address, running_chromium() as chromium:
        page = chromium.new_context(**PHONE).new_page()
        page.request.post(f"{address}/sign-in", form={"name": "carl", "password": PASSWORD})
        page.goto(f"{address}{PAGE}")
        with page.expect_download() as started:
            page.get_by_text("Download letters").click()
        assert started.value.suggested_filename == "letters.csv"
        assert started.value.path().read_text().count("/welcome/") == 2
        page.get_by_text("Nobody is waiting for an invitation.").wait_for()
        assert page.locator("#counts dd").all_inner_texts() == ["0", "0", "2", "0"]


def test_a_german_invitation_writes_its_last_day_in_german(carl, inbox):
    carl.post(PAGE, data=MAIL)
    assert re.search(r"gilt einmal, bis \d+\. \w+ \d{4}\.", inbox.pop().get_content())
