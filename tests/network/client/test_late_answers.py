"""An answer that comes after an attempt's timeout still ends the call, and a slow gateway gets no copies."""

import math
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from functools import partial
from types import SimpleNamespace

import pytest

from network.client import Client, StreamingClient, _failover
from network.client._attempts import Attempts
from network.gateway import GatewayThread, Limits
from network.gateway.submissions import Submissions
from tests.network.held_engine import HeldEngine
from tests.network.waiting import TIMEOUT_S, wait_for

from ..community import CHAIN_ID
from ..notes import Note
from .blocking import Blocking

ATTEMPT_S = 0.05
KINDS = {"calls": partial(Client, own_calls=True), "stream": StreamingClient, "aio": Blocking}


@pytest.fixture(params=KINDS.values(), ids=KINDS)
def begin_write(request, ca_pem, community, monkeypatch):
    """Return a function that begins a transaction, through a client whose attempts time out at once."""
    monkeypatch.setattr(_failover, "ATTEMPT_S", ATTEMPT_S)
    options = {"ca_certificate": ca_pem, "identity": community.member("anna"), "chain_id": CHAIN_ID}
    with ThreadPoolExecutor(1) as pool, ExitStack() as clients:

        def begin(*gateways, patience_s=TIMEOUT_S):
            addresses = [gateway.address for gateway in gateways]
            client = clients.enter_context(request.param(addresses, patience_s=patience_s, **options))
            return pool.submit(client.submit, "notes:write", Note(name="late"), Note)

        yield begin


@pytest.fixture
def copies(monkeypatch):
    """Return the list of all copies that gateways receive."""
    received = []
    submit = Submissions.submit
    monkeypatch.setattr(Submissions, "submit", lambda self, raw: received.append(raw) or submit(self, raw))
    return received


def test_a_slow_gateway_gets_one_copy_and_its_answer_counts(begin_write, gateway, engine, copies):
    engine.holds = True
    writing = begin_write(gateway)
    engine.wait_held(1)
    time.sleep(6 * ATTEMPT_S)
    engine.release()
    assert writing.result().result == Note(name="late")
    assert len(copies) == 1


@pytest.mark.parametrize("gateways", [1, 2])
def test_a_client_with_endless_patience_gets_its_answer(begin_write, gateway, gateways):
    writing = begin_write(*[gateway] * gateways, patience_s=math.inf)
    assert writing.result(timeout=TIMEOUT_S).result == Note(name="late")


def test_the_first_gateways_answer_ends_the_call_while_the_second_is_silent(
    begin_write, gateway, engine, tls, copies
):
    silent = HeldEngine(engine)
    silent.holds = engine.holds = True
    silent.follow = lambda *_: lambda: None  # its gateway hears of no block
    with GatewayThread(silent, tls=tls, limits=Limits(grace_s=0.05)) as second:
        writing = begin_write(gateway, second)
        wait_for(lambda: engine.held and silent.held, "both gateways have the transaction")
        time.sleep(6 * ATTEMPT_S)
        engine.release()
        assert writing.result().result == Note(name="late")
    assert len(copies) == 2


@pytest.mark.parametrize(
    ("committed_number", "stays"), [(3, False), (6, True), (8, False)], ids=["silent", "busy", "overtaken"]
)
def test_a_call_stays_with_a_gateway_that_works_through_earlier_transactions(committed_number, stays):
    stream = SimpleNamespace(committed_number=3)
    attempts = Attempts(ends_s=time.monotonic() + TIMEOUT_S, gateways=2)
    attempts.begin(0).enter_stream(stream, 7)
    stream.committed_number = committed_number
    assert attempts.is_worth_waiting(0) == stays
