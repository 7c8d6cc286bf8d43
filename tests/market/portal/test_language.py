import ast
import re
from collections import Counter
from pathlib import Path

from babel.messages.extract import extract_from_dir

import market.corrections
import market.home_app.page
import market.office
import market.portal
from market.billing.bank import account
from market.billing.bank.journal import Doubt
from market.billing.letters.outbox import MailState
from market.billing.letters.reminders import Hindrance
from market.corrections.amounts.deadline import CORRECTION_DAYS
from market.home_app.balance_link import BalanceStatus
from market.office.partners.utilities import LINES
from market.portal.community_words import CHECKS, MEMBERS, ON_DEMAND, SENTENCES, member_sentences
from market.portal.language import LOCALES, catalogue
from market.portal.peer_to_peer_words import WITHOUT_SHARING
from market.portal.words_without_vat import WITHOUT_VAT
from market.service.health.work import BILLS
from market.storage.refusals import RefusalReason
from market.transactive.participant import Standing
from market.translation import read_entries
from tests.market.portal.message_sources import (
    check_definitions,
    descriptions_of_fields,
    literal_sentences,
    names_of_checks,
    texts_of_checks,
    texts_of_ledger,
)

WORDS = dict.fromkeys(("gettext", "_", "CellProblem", "NoHomeTable"))
VALUE = r"%\(\w+\)s"
ENGLISH = "%(english)s"
"""The value that holds the ledger's own sentence, which translations leave out."""

READERS = [("**.py", "python"), ("**.html", "jinja2")]


def sentences_of_messages():
    return {each for each in literal_sentences() if needs_translation(each)}


def needs_translation(sentence):
    """Tell a sentence from a frame such as `%(subject)s: %(text)s`, which may have no translation."""
    return re.search("[A-Za-z]", re.sub(VALUE, "", sentence)) is not None or sentence in catalogue("de")


def test_every_sentence_has_a_translation_and_no_translation_is_left_over():
    packages = (market.portal, market.home_app.page, market.office, market.corrections)
    folders = [Path(each.__file__).parent for each in packages]
    sentences = {found[2] for each in folders for found in extract_from_dir(each, READERS, keywords=WORDS)}
    sentences = {each for each in sentences if needs_translation(each)}
    sentences |= sentences_of_messages() | descriptions_of_fields()
    sentences |= names_of_checks() | texts_of_checks() | texts_of_ledger() | set(CHECKS.values())
    sentences |= {each.sentence for each in (*Standing, *BalanceStatus)}
    sentences |= {each.sentence for each in (*Doubt, *Hindrance, *MailState)}
    sentences |= {each.value for each in RefusalReason}
    sentences |= set(account.WORDS.values())
    sentences |= {name for names in LINES.values() for name in names}
    assert SENTENCES.keys() | ON_DEMAND.keys() | MEMBERS.keys() | WITHOUT_SHARING.keys() <= sentences, (
        "a sentence has changed; change it in community_words.py or peer_to_peer_words.py too"
    )
    assert WITHOUT_VAT.keys() <= sentences, "a sentence has changed; change it in words_without_vat.py too"
    sentences |= {new for old, new in member_sentences(catalogue("de")).items() if old in sentences}
    sentences |= {*SENTENCES.values(), *ON_DEMAND.values(), *WITHOUT_SHARING.values(), *WITHOUT_VAT.values()}
    assert len(sentences) > 50
    for language in LOCALES.keys() - {"en"}:
        assert sorted(sentences - catalogue(language).keys()) == []
        assert sorted(catalogue(language).keys() - sentences) == []


def test_translations_keep_their_values():
    for english, german in catalogue("de").items():
        assert set(re.findall(VALUE, german)) == set(re.findall(VALUE, english)) - {ENGLISH}, english


def test_the_fixed_texts_of_checks_are_literals_so_that_babel_finds_them():
    composed = [
        f"{file}:{text.lineno}"
        for file, call in check_definitions()
        for text in (*call.args[2:], *(each.value for each in call.keywords if each.arg == "does"))
        if not isinstance(text, ast.Constant | ast.Name)
    ]
    assert len(check_definitions()) > 90
    assert composed == []


def test_the_check_of_bills_names_the_ledgers_deadline():
    assert f"After {CORRECTION_DAYS} days" in BILLS.affects


def test_german_has_one_word_for_battery():
    for english, german in catalogue("de").items():
        if "batter" in english.lower():
            assert not re.search("Akku|[a-z ]Speicher|speicher\\b", german), german


def test_each_sentence_stands_once_and_each_folder_has_one_catalogue():
    files = list(Path(market.portal.__file__).parent.rglob("*.po"))
    counts = Counter(sentence for file in files for sentence in read_entries(file))
    assert [sentence for sentence, count in counts.items() if count > 1] == []
    assert {file.name for file in files} == {"sentences.de.po"}
