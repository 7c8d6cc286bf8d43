"""How pages show a message with its values and its remedy."""

import ast
from datetime import date

import pytest

from market.portal.language import catalogue
from market.storage.agenda import DONE, Duty, DutyResult, Event
from market.tariffs.tariff import PRICES_PAGE
from market.units import money_figure
from market.users.user_accounts import Role
from tests.market.portal.message_sources import modules_with_messages
from wattloom.errors import WattloomError
from wattloom.messages import Message, Remedy, figure, join_messages, joined, with_detail

SENTENCE = "%(home)s draws too much on %(day)s"
COMMAND = ["wattloom", "market", "homes", "town"]


def too_high(page):
    remedy = Remedy("look at the homes", command=COMMAND, page=page)
    return Message(SENTENCE, home="<ann>", day=date(2026, 5, 4), remedy=remedy)


@pytest.fixture
def refusal_page(app, sign_in, monkeypatch):
    monkeypatch.setitem(catalogue("de"), SENTENCE, "%(home)s bezieht am %(day)s zu viel")
    monkeypatch.setitem(catalogue("de"), "look at the homes", "sehen Sie die Haushalte an")

    def page_of(message):
        def refuse(**_):
            raise WattloomError(message)

        monkeypatch.setitem(app.view_functions, "office.invoices.show", refuse)
        url = app.url_map.bind("").build("office.invoices.show")
        return sign_in("", Role.STAFF).get(url, headers={"Accept-Language": "de"}).text

    return page_of


def test_a_page_translates_the_sentence_and_the_day_and_links_to_the_remedy(refusal_page):
    page = refusal_page(too_high("homes.show"))
    assert "&lt;ann&gt; bezieht am 04.05.2026 zu viel · <a " in page
    assert ">Sehen Sie die Haushalte an</a>" in page
    assert "wattloom market homes" not in page


def test_a_page_names_the_command_of_a_remedy_that_has_no_page(refusal_page):
    assert "zu viel; sehen Sie die Haushalte an: wattloom market homes town" in refusal_page(too_high(""))


def test_a_page_leaves_out_a_librarys_words(refusal_page):
    page = refusal_page(with_detail(too_high("homes.show"), OSError("[Errno 111] refused")))
    assert "zu viel · <a " in page
    assert "Errno" not in page


def test_a_german_page_has_german_separators_in_a_messages_numbers(refusal_page):
    page = refusal_page(joined([figure(1234.5, ",.2f"), money_figure(-5)], " | "))
    assert "1.234,50 | -0,05" in page


def test_a_note_that_is_too_long_for_its_column_keeps_its_message(portal):
    note = join_messages([too_high("")] * 20)
    event = Event(2**40, Duty.BILL, 2**40, 2**40)
    portal.records.note(event, DONE, note)
    entry = portal.records.entry_of(event)
    assert len(entry.note) == 1_000
    assert entry.message == note


@pytest.mark.parametrize(("characters", "is_kept"), [(5_000, True), (5_001, False)])
def test_a_note_keeps_its_message_up_to_5000_characters(portal, characters, is_kept):
    note = joined(["x" * 100] * 50 + ["x" * (characters - 5_000)], "")
    event = Event(2**40, Duty.BILL, 2**40, 2**40)
    portal.records.note(event, DONE, note)
    entry = portal.records.entry_of(event)
    assert entry.note == "x" * 1_000
    assert entry.message == (note if is_kept else None)


def test_the_journal_keeps_the_messages_of_joined_notes(portal):
    result = DutyResult.join([DutyResult("all is billed"), DutyResult(too_high(""))])
    event = Event(2**40, Duty.BILL, 2**40, 2**40)
    portal.records.note(event, DONE, result.note)
    entry = portal.records.entry_of(event)
    assert entry.note.startswith("all is billed; <ann> draws too much on 2026-05-04; look at the homes: ")
    assert entry.message.parts["1"] == too_high("")


def test_every_remedy_names_a_page_of_the_portal(app):
    pages = {
        word.value.value
        for file in modules_with_messages()
        for call in ast.walk(ast.parse(file.read_text("utf-8")))
        if isinstance(call, ast.Call) and getattr(call.func, "id", "") == "Remedy"
        for word in call.keywords
        if word.arg == "page" and isinstance(word.value, ast.Constant)
    }
    pages.add(PRICES_PAGE)
    assert "office.held_readings.show" in pages
    assert pages <= app.view_functions.keys()
