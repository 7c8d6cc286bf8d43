"""Clients pass over the fields of a later release, unless a record is needed whole; contracts never do."""

import msgspec
import pytest

from chaincode.api import Page, Record
from chaincode.api.records import Int64Array, encode
from network.client import Refused, ReleaseTooOld, StreamingClient, UnexpectedAnswer, read_result, whole
from network.client.release import find_too_old
from tests.network.notes import Name, Note
from wattloom.messages import Message, message_of, prefixed

NOTE = Note(name="n", text="a field that `Name` lacks")


class Buy(Record, frozen=True, kw_only=True, tag="buy"):
    wh: Int64Array


class Sell(Record, frozen=True, kw_only=True, tag="sell"):
    nano: int = msgspec.field(name="price")


class Book(Record, frozen=True, kw_only=True):
    orders: list[Buy | Sell]
    by_home: dict[str, tuple[Name, int]]
    best: Name | None


BOOK = Book(
    orders=[Buy(wh=Int64Array([1])), Sell(nano=2**62)],
    by_home={"a": (Name(name="a"), 1)},
    best=Name(name="b"),
)
PLACES = [b'"best":', b'"name":"a"', b'"name":"b"', b'"price":', b'"wh":']


def reads_what_it_knows(client):
    receipt = client.submit("notes:write", NOTE, Name)
    assert (receipt.result, receipt.data) == (Name(name="n"), encode(NOTE))
    assert client.evaluate("notes:read", Name(name="n"), Name) == Name(name="n")
    [event] = client.events(receipt.height, to_height=receipt.height, name="written")
    assert event.read(Name) == Name(name="n")
    with pytest.raises(ReleaseTooOld):
        event.read(whole(Name))
    with pytest.raises(ReleaseTooOld, match=r"'Name\.text'.*install the newest release"):
        client.evaluate("notes:read", Name(name="n"), whole(Name))
    assert client.evaluate("notes:read", Name(name="n"), whole(Note)) == NOTE


def test_a_client_reads_what_it_knows_of_results_answers_and_events(client):
    reads_what_it_knows(client)
    with pytest.raises(Refused, match="INVALID_ARGUMENT"):
        client.submit("notes:write", {"name": "n", "colour": "red"})


def test_a_streaming_client_reads_what_it_knows_of_results_answers_and_events(gateway, ca_pem, community):
    with StreamingClient(
        [gateway.address], ca_certificate=ca_pem, identity=community.member("anna")
    ) as found:
        reads_what_it_knows(found)


@pytest.mark.parametrize("place", PLACES)
def test_a_field_is_passed_over_at_any_depth_unless_its_record_is_needed_whole(place):
    data = encode(Page(items=[BOOK], bookmark="")).replace(place, b'"new":{"a":[1]},' + place)
    assert read_result(data, Page[Book]).items == [BOOK]
    for kind in (whole(Page[Book]), Page[whole(Book)]):
        with pytest.raises(ReleaseTooOld) as raised:
            read_result(data, kind)
        assert [each.partition(".")[2] for each in raised.value.fields] == ["new"]


@pytest.mark.parametrize(
    "data",
    [b'{"new":1}', b'{"name":1,"new":1}', b"[]", b"{", b'{"name":"\xff"}', b'{"new":' + b"[" * 100_000],
    ids=["missing", "mistyped", "no record", "no JSON", "no UTF-8", "deep"],
)
def test_any_other_difference_is_still_an_unexpected_answer(data):
    with pytest.raises(UnexpectedAnswer) as raised:
        read_result(data, Name)
    assert (type(raised.value), raised.value.data) == (UnexpectedAnswer, data)
    assert find_too_old([message_of(raised.value)], has_newer_rules=False) is None
    assert "too old" in str(find_too_old([message_of(raised.value)], has_newer_rules=True))


def test_what_an_earlier_release_said_of_itself_does_not_count():
    said = message_of(ReleaseTooOld(["Period.new"], data=b""))
    assert find_too_old([prefixed("bill", said)], has_newer_rules=False) == said
    said.parts["release"] = Message("release %(version)s with rules %(rules)s", version="0.1.0", rules=1)
    assert find_too_old([said, str(said)], has_newer_rules=False) is None
