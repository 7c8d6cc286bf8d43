"""What the log accepts."""

from structlog.testing import capture_logs

from wattloom.logs import log
from wattloom.messages import Message


def test_messages_are_logged_as_english_text():
    silent = Message("no answer from %(gateways)s", gateways="north")
    with capture_logs() as lines:
        log.warning(silent, reason=silent, count=2)
    [line] = lines
    assert line["event"] == "no answer from north"
    assert line["reason"] == "no answer from north"
    assert line["count"] == 2


def test_positional_arguments_fill_the_event():
    with capture_logs() as lines:
        log.warning("%s is missing", "market.toml")
    assert [line["event"] for line in lines] == ["market.toml is missing"]
