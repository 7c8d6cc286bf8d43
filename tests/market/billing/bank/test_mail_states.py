"""The stored state of an e-mail keeps its reason as a message, also from earlier releases."""

import json

import msgspec
import pytest

from market.billing.letters.outbox import MAIL, RECORD_DAMAGED, Mailing, MailState, read_mailings, record
from wattloom.formats import FormatRefused
from wattloom.messages import Message

FULL = Message("the mail server answers %(code)s", code=552)
EARLIER = {"format": 1, "document": "invoice-1", "state": "refused", "reason": "the mail server answers 552"}


@pytest.fixture
def mail(tmp_path):
    (tmp_path / MAIL).mkdir()
    return tmp_path / MAIL


def stored(mail):
    return read_mailings(mail.parent, None)["invoice-1"]


def test_a_reason_is_stored_once_and_is_english_in_printed_json(mail):
    record(mail.parent, Mailing(document="invoice-1", state=MailState.REFUSED, reason=FULL))
    assert [file.name for file in mail.iterdir()] == ["invoice-1.json"]
    assert stored(mail).reason == FULL
    printed = msgspec.to_builtins(stored(mail).in_english())
    assert printed == EARLIER | {"format": 2, "address": "", "first_s": 0, "last_s": 0}


@pytest.mark.parametrize(
    ("beside", "reason"), [(None, str(FULL)), (FULL, FULL), (Message("timed out"), str(FULL))]
)
def test_an_earlier_state_gets_the_message_beside_it_only_if_that_is_its_reason(mail, beside, reason):
    (mail / "invoice-1.json").write_text(json.dumps(EARLIER))
    if beside:
        (mail / "invoice-1.reason").write_bytes(msgspec.json.encode(beside))
    assert stored(mail).reason == reason


@pytest.mark.parametrize("content", [b"{", b"[]", b'{"document": "invoice-1", "reason": "\xff"}'])
def test_a_damaged_state_counts_as_an_e_mail_that_may_have_left(mail, content):
    (mail / "invoice-1.json").write_bytes(content)
    assert stored(mail) == Mailing(document="invoice-1", state=MailState.UNSURE, reason=RECORD_DAMAGED)


def test_a_state_of_a_later_release_is_refused(mail):
    (mail / "invoice-1.json").write_text(json.dumps(EARLIER | {"format": 3}))
    with pytest.raises(FormatRefused):
        stored(mail)
