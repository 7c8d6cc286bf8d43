import pickle
from datetime import date

import msgspec
import pytest
import typer

from wattloom.errors import WattloomError
from wattloom.health import Check, CheckDefinition, Part, State
from wattloom.messages import Message, Remedy, TranslatedError, join_messages, message_of, prefixed
from wattloom.terminal import print_errors

RAISE_LIMIT = Remedy("raise the limit", command=["wattloom", "market", "change-home", "my town", "ann"])
TOO_HIGH = Message("%(home)s draws too much on %(day)s", home="ann", day=date(2026, 5, 4), remedy=RAISE_LIMIT)
IN_ENGLISH = "ann draws too much on 2026-05-04; raise the limit: wattloom market change-home 'my town' ann"


def test_a_terminal_prints_the_remedy_as_a_quoted_command(capsys):
    with pytest.raises(typer.Exit), print_errors():
        raise WattloomError(TOO_HIGH)
    assert capsys.readouterr().err == f"error: {IN_ENGLISH}\n"


def test_a_percent_sign_in_a_value_or_a_finished_text_stays_text():
    assert str(Message("%(name)s is unknown", name="%(name)s 5%")) == "%(name)s 5% is unknown"
    assert str(prefixed("a.csv", message_of(ValueError("100% wrong")))) == "a.csv: 100% wrong"


def test_a_damaged_message_from_a_file_is_shown_as_far_as_it_can_be():
    stored = msgspec.json.encode(Message("%(a)s is 5%% of %(b)s, or %(a)999999999s or 5%", a="it"))
    assert str(msgspec.json.decode(stored, type=Message)) == "it is 5% of %(b)s, or %(a)999999999s or 5%"


def test_an_error_of_the_system_is_named_without_its_number(tmp_path):
    with pytest.raises(FileNotFoundError) as missing:
        (tmp_path / "a.csv").read_text()
    assert str(message_of(missing.value)) == f"{tmp_path}/a.csv: No such file or directory"
    assert str(message_of(ConnectionRefusedError(111, "Connect call failed"))) == "Connection refused"


def test_an_error_as_a_value_keeps_its_sentence_and_its_remedy():
    outer = Message("nothing was imported: %(reason)s", reason=WattloomError(TOO_HIGH))
    assert outer.parts == {"reason": TOO_HIGH}
    assert outer.remedies() == [RAISE_LIMIT]


def test_joined_messages_leave_out_empty_ones():
    assert str(join_messages(["", TOO_HIGH, "5% are late"])) == f"{IN_ENGLISH}; 5% are late"
    assert join_messages(["one", "", "two"]) == "one; two"


def test_an_error_from_a_worker_process_keeps_its_message():
    sent = pickle.dumps(WattloomError(TOO_HIGH))
    assert message_of(pickle.loads(sent)) == TOO_HIGH


def test_a_check_from_another_process_keeps_the_message_of_its_probes_error():
    def probe():
        raise WattloomError(prefixed("a.csv", TOO_HIGH))

    check = CheckDefinition(Part.MARKET, "readings", "Everybody.", "Look.").run(probe)
    received = msgspec.json.decode(msgspec.json.encode(check), type=Check)
    assert (received.state, received.sentence) == (State.FAILING, f"a.csv: {IN_ENGLISH}")
    assert received.message.parts == {"text": TOO_HIGH}


def test_an_error_takes_a_sentence_with_its_values_and_keeps_them_in_another_process():
    error = TranslatedError(TOO_HIGH.sentence, home="ann", day=date(2026, 5, 4), remedy=RAISE_LIMIT)
    assert str(error) == IN_ENGLISH
    assert message_of(pickle.loads(pickle.dumps(error))) == TOO_HIGH


def test_an_error_refuses_values_that_a_finished_message_would_lose():
    with pytest.raises(TypeError, match="only a sentence takes values"):
        TranslatedError(TOO_HIGH, home="bob")


@pytest.mark.parametrize("arguments", [(), ("100% wrong",), (OSError("no answer"),), ("inverter", 7)])
def test_an_error_takes_the_arguments_of_any_exception_as_device_adapters_give_them(arguments):
    assert str(TranslatedError(*arguments)) == str(Exception(*arguments))
