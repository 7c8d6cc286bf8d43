import re
from pathlib import Path

from babel.messages.extract import extract_from_dir, extract_from_file

import market.at_home.page
import market.office
import market.portal
from market.at_home.balance_link import BalanceStatus
from market.billing.bank import account
from market.billing.bank.journal import Doubt
from market.billing.bank.reasons import REASONS, UNKNOWN
from market.billing.letters.outbox import MailState
from market.billing.letters.reminders import Hindrance
from market.office.partners.utilities import LINES
from market.portal.community_words import MEMBERS, SENTENCES, member_sentences
from market.portal.language import LOCALES, catalogue
from market.portal.peer_to_peer_words import WITHOUT_SHARING
from market.town.refusals import RefusalReason
from market.transactive.participant import Standing
from tests.market.portal.message_sources import modules_with_messages

WORDS = dict.fromkeys(("gettext", "_", "AccountError", "CellProblem", "NoHomeTable", "DocumentRefused"))
WORDS |= {"ApprovalRefused": None}
VALUE = r"%\(\w+\)s"
READERS = [("**.py", "python"), ("**.html", "jinja2")]


def sentences_of_messages():
    keywords = dict.fromkeys(("Message", "Remedy"))
    found = (each for file in modules_with_messages() for each in extract_from_file("python", file, keywords))
    return {each[1] for each in found if has_words(each[1]) or each[1] in catalogue("de")}


def has_words(sentence):
    """Tell a sentence from a frame such as `%(subject)s: %(text)s`, which needs no translation."""
    return re.search("[A-Za-z]", re.sub(VALUE, "", sentence)) is not None


def test_every_sentence_has_a_translation_and_no_translation_is_left_over():
    folders = [Path(each.__file__).parent for each in (market.portal, market.at_home.page, market.office)]
    sentences = {found[2] for each in folders for found in extract_from_dir(each, READERS, keywords=WORDS)}
    sentences |= sentences_of_messages()
    sentences |= {each.sentence for each in (*Standing, *BalanceStatus)}
    sentences |= {*REASONS.values(), UNKNOWN, *(each.sentence for each in (*Doubt, *Hindrance, *MailState))}
    sentences |= {each.value for each in RefusalReason}
    sentences |= set(account.WORDS.values())
    sentences |= {name for names in LINES.values() for name in names}
    assert SENTENCES.keys() | MEMBERS.keys() | WITHOUT_SHARING.keys() <= sentences, (
        "a sentence has changed; change it in community_words.py or peer_to_peer_words.py too"
    )
    sentences |= {new for old, new in member_sentences(catalogue("de")).items() if old in sentences}
    sentences |= {*SENTENCES.values(), *WITHOUT_SHARING.values()}
    assert len(sentences) > 50
    for language in LOCALES.keys() - {"en"}:
        assert sorted(sentences - catalogue(language).keys()) == []
        assert sorted(catalogue(language).keys() - sentences) == []


def test_translations_keep_their_values():
    for english, german in catalogue("de").items():
        assert set(re.findall(VALUE, german)) == set(re.findall(VALUE, english))


def test_german_has_one_word_for_battery():
    for english, german in catalogue("de").items():
        if "batter" in english.lower():
            assert not re.search("Akku|[a-z ]Speicher|speicher\\b", german), german
