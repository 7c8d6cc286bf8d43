import tracemalloc

import pytest
from hypothesis import example, given
from hypothesis import strategies as st

from network.abci import AbciApplication, PeerRefused
from network.abci import abci_pb2 as wire
from network.abci.connection import CALLS, Caller, CallFailed, Frames, delimited

from .applications import Failing
from .peer import VERSIONS, echo

REQUESTS = [field.name for field in wire.Request.DESCRIPTOR.fields]


def call(request, application=None):
    return Caller(application or AbciApplication()).call(request.SerializeToString())


@pytest.mark.parametrize("name", REQUESTS)
def test_every_call_of_the_protocol_is_answered_by_its_own_message(name):
    request = wire.Request()
    getattr(request, name).SetInParent()
    if name == "info":
        request.info.MergeFrom(wire.RequestInfo(**VERSIONS))
    assert call(request).WhichOneof("value") == name


def test_an_application_has_a_method_for_every_call_but_echo_and_flush():
    assert {name for name in vars(AbciApplication) if not name.startswith("_")} == set(CALLS)
    assert set(CALLS) == set(REQUESTS) - {"echo", "flush"}


def test_an_echo_comes_back():
    assert call(echo("hello")).echo.message == "hello"


def test_an_application_that_overrides_nothing_proposes_what_fits():
    ask = wire.RequestPrepareProposal(txs=[b"one", b"two", b"three"], max_tx_bytes=7)
    answer = call(wire.Request(prepare_proposal=ask)).prepare_proposal
    assert list(answer.txs) == [b"one", b"two"]


@given(st.binary(max_size=300))
def test_any_bytes_are_answered_or_refused(raw):
    try:
        answer = Caller(AbciApplication()).call(raw)
    except PeerRefused:
        return
    assert answer.WhichOneof("value") in REQUESTS


@pytest.mark.parametrize("raw", [b"", b"\x4a\x00", b"\xff", b"\x1a\x05ab"])
def test_no_call_an_unknown_call_and_garbage_are_refused(raw):
    with pytest.raises(PeerRefused):
        Caller(AbciApplication()).call(raw)


@pytest.mark.parametrize("abci_version", ["2.0.0", "2.3.1"])
def test_any_node_of_abci_2_is_welcome(abci_version):
    info = wire.RequestInfo(**{**VERSIONS, "abci_version": abci_version})
    assert call(wire.Request(info=info)).HasField("info")


@pytest.mark.parametrize(
    "other",
    [{"abci_version": "1.0.0"}, {"abci_version": "20.0"}, {"abci_version": ""}, {"block_version": 12}],
)
def test_a_node_of_another_version_is_reported_which_one_to_use(other):
    info = wire.RequestInfo(**{**VERSIONS, **other})
    with pytest.raises(PeerRefused, match=r"use CometBFT v0\.38 or v0\.39"):
        call(wire.Request(info=info))


def test_what_an_application_raises_is_kept_with_the_name_of_the_call():
    with pytest.raises(CallFailed, match="check_tx: OSError: the disk is full") as failure:
        call(wire.Request(check_tx=wire.RequestCheckTx(tx=b"bad")), Failing())
    assert isinstance(failure.value.cause, OSError)


@pytest.mark.parametrize("answer", [None, wire.ResponseQuery()])
def test_an_answer_that_is_not_the_calls_is_a_failure_of_the_application(answer):
    class Wrong(AbciApplication):
        def check_tx(self, request):
            return answer

    with pytest.raises(CallFailed, match="in place of ResponseCheckTx"):
        call(wire.Request(check_tx=wire.RequestCheckTx()), Wrong())


LIMIT = 1000


def frames():
    return Frames(message_bytes_limit=LIMIT)


def test_a_message_follows_its_length_as_a_varint():
    message = wire.RequestEcho(message="x" * 297)
    assert delimited(message) == b"\xac\x02" + message.SerializeToString()  # 300 bytes


@given(st.lists(st.text(max_size=300), max_size=20), st.data())
def test_however_a_stream_is_split_the_same_messages_come_in_order(texts, data):
    stream = b"".join(delimited(echo(text)) for text in texts)
    cuts = sorted(data.draw(st.lists(st.integers(0, len(stream)), max_size=30)))
    pieces = [stream[a:b] for a, b in zip([0, *cuts], [*cuts, len(stream)], strict=True)]
    cutter = frames()
    found = [wire.Request.FromString(raw).echo.message for piece in pieces for raw in cutter.feed(piece)]
    assert found == texts


@given(st.binary(max_size=200), st.integers(1, 50))
@example(b"\x80" * 10, 1)
@example(b"\x00" * 3, 1)
def test_any_bytes_are_cut_alike_or_refused_alike_in_one_piece_and_in_many(stream, size):
    def cut(pieces):
        cutter, found = frames(), []
        try:
            for piece in pieces:
                found += cutter.feed(piece)
        except PeerRefused as refusal:
            found.append(str(refusal))
        return found

    assert cut(stream[at : at + size] for at in range(0, len(stream), size)) == cut([stream])


@pytest.mark.parametrize("length", [LIMIT + 1, 2**31, 2**34])
def test_a_length_beyond_the_limit_is_refused_after_the_messages_before_it(length):
    head = bytearray()
    while length:
        head.append(length & 0x7F | (0x80 if length > 0x7F else 0))
        length >>= 7
    found = frames().feed(delimited(echo("before")) + head)
    assert wire.Request.FromString(next(found)).echo.message == "before"
    with pytest.raises(PeerRefused, match="at most 1000"):
        next(found)


def test_a_message_of_exactly_the_limit_is_taken():
    assert list(frames().feed(b"\xe8\x07" + bytes(LIMIT))) == [bytes(LIMIT)]


def test_a_length_without_an_end_is_refused():
    with pytest.raises(PeerRefused, match="more than 5 bytes"):
        list(frames().feed(b"\xff" * 5))


def test_an_announced_message_takes_no_memory_before_it_arrives():
    cutter = Frames(message_bytes_limit=1 << 30)
    tracemalloc.start()
    try:
        assert list(cutter.feed(b"\x80\x80\x80\x80\x04" + bytes(100))) == []  # announces 1 GiB
        assert tracemalloc.get_traced_memory()[1] < 100_000
    finally:
        tracemalloc.stop()
