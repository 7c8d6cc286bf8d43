"""Checks, notes of duties and the ledger's errors reach the console as whole German sentences."""

import ast
import re
from datetime import date

import msgspec
import pytest
from flask import Flask

from market.grid.refusals import explain, known_reasons
from market.portal.language import translated
from market.service.duties.orders import with_left_out
from market.service.health.moment import some_of
from market.storage.agenda import DutyResult, faults_in
from market.storage.heartbeat import Heartbeat
from network.client import NotAnswered, Refused
from network.client._failover import Effect, Failure
from tests.market.portal.message_sources import ROOT
from wattloom.health import Check, CheckDefinition, Part, check_certificates, reason_of
from wattloom.loaded_certificates import file_expiries
from wattloom.messages import Message

CONCERN = CheckDefinition(Part.MARKET, "certificates", "", "")


def in_german(text):
    with Flask(__name__).test_request_context(headers={"Accept-Language": "de"}):
        return translated(text)


def test_a_long_list_of_days_is_translated_to_its_end():
    days = some_of([date(2026, 6, day) for day in range(1, 5)], most=2)
    assert str(days) == "2026-06-01, 2026-06-02 and 2 more"
    assert in_german(days) == "01.06.2026, 02.06.2026 und 2 weitere"


def test_a_check_of_another_process_keeps_its_message():
    sent = check_certificates(CONCERN, file_expiries({"/etc/ca.pem": 86_400}), now_s=0)
    check = msgspec.json.decode(msgspec.json.encode(sent), type=Check)
    assert check.sentence == "the certificate in /etc/ca.pem ends on 1970-01-02"
    assert in_german(check.text) == "das Zertifikat in /etc/ca.pem endet am 02.01.1970"


def test_a_heartbeat_of_an_earlier_release_is_shown_as_stored():
    check = {"part": "market", "name": "agenda", "state": "failing", "sentence": "bill is tried again: why"}
    stored = {"format": 1, "checks": [check], "certificates": {"the certificate in /ca.pem": 7}}
    beat = msgspec.convert(stored, Heartbeat)
    assert in_german(beat.checks[0].text) == "bill is tried again: why"
    assert file_expiries(beat.certificates) == [("the certificate in /ca.pem", 7)]


def test_the_note_of_a_duty_is_translated_with_its_reason():
    result = with_left_out(DutyResult(), without_key=[], unreadable=["bob", "ann"])
    expected = "kein Auftrag (eine Datei mit privaten Geschäften lässt sich nicht lesen): ann, bob"
    assert in_german(result.note) == expected


def test_the_check_of_a_session_gets_only_the_faults_of_its_note():
    absent = Message("did not join")
    result = DutyResult.join([DutyResult(Message("no plan is found")), DutyResult.fault(absent)])
    assert str(result.note) == "no plan is found; did not join"
    assert faults_in(result.note) == [absent]


def test_only_terminals_get_the_words_of_grpc():
    failure = Failure(Effect.NOT_TAKEN, retryable=True, code="UNAVAILABLE", sentence="errno 111", details={})
    error = NotAnswered(failure.reason, detail=failure.sentence)
    assert str(error) == "errno 111"
    assert in_german(reason_of(error)) == "kein Gateway antwortet (UNAVAILABLE)"


def test_a_refusal_is_named_by_its_code_in_german():
    refusal = Refused("BOOK_FULL", {}, "the book is full")
    assert str(refusal) == "BOOK_FULL: the book is full"
    assert in_german(refusal) == "das Register lehnt ab (BOOK_FULL)"


@pytest.mark.parametrize(
    ("reason", "german"),
    [
        ("this call lasts at most 30 minutes", "dieser Abruf dauert höchstens 30 Minuten"),
        ("all windows are over", "alle Zeiträume sind vorbei; wählen Sie ein Ende in der Zukunft"),
        ("a reason of later rules", "a reason of later rules"),
    ],
)
def test_a_refusal_of_the_grid_operator_is_translated_by_its_fields(reason, german):
    assert in_german(explain(Refused("OUTSIDE_TERMS", {"reason": reason}, "other words"))) == german


def test_the_contracts_state_each_reason_that_the_grids_page_knows():
    files = [*ROOT.glob("chaincode/services/*.py"), ROOT / "chaincode/transactive/grid_limits.py"]
    nodes = [node for file in files for node in ast.walk(ast.parse(file.read_text("utf-8")))]
    stated = {node.value for node in nodes if isinstance(node, ast.Constant)}
    for node in nodes:
        if isinstance(node, ast.JoinedStr):
            stated.add("".join(each.value if isinstance(each, ast.Constant) else "N" for each in node.values))
    known = {re.sub(r"%\(\w+\)s", "N", each.sentence) for each in known_reasons("")}
    assert known - stated == set()
