"""Clients that share a connection reuse answers, but never an outdated one or another member's."""

from functools import partial
from time import time

import pytest

from chaincode.accounts.records import Account, Party
from network.client import Client, NotAnswered, Refused
from network.client.shared import SharedQueries
from network.gateway.service import GatewayService

from ..community import running
from ..held_engine import HeldEngine
from ..notes import WITH_NOTES, Name, Note


@pytest.fixture
def engine(folder):
    with running(folder, rules=WITH_NOTES, heartbeat_s=3_600) as engine:
        yield HeldEngine(engine)


@pytest.fixture
def evaluated(monkeypatch):
    """The queries that reach a gateway that starts later."""
    requests, evaluate = [], GatewayService.Evaluate

    async def counting(service, request):
        requests.append(request)
        return await evaluate(service, request)

    monkeypatch.setattr(GatewayService, "Evaluate", counting)
    return requests


@pytest.fixture
def gateway(evaluated, start):
    return start()


@pytest.fixture
def anna(gateway, ca_pem, community):
    with Client([gateway.address], ca_certificate=ca_pem, identity=community.member("anna")) as client:
        yield client


@pytest.fixture
def borrow(gateway, ca_pem, community):
    options = {"ca_certificate": ca_pem, "identity": community.member("anna"), "patience_s": 30.0}
    return partial(SharedQueries().client, [gateway.address], clock=time, **options)


def read_note(borrow):
    with borrow() as client:
        return client.evaluate("notes:read", Name(name="n"), Note)


def test_a_query_reaches_the_gateway_once_for_each_block(anna, borrow, evaluated):
    height = anna.submit("notes:write", Note(name="n", text="old")).height
    next(
        anna.blocks(height + 1, lets_rest=True)
    )  # the block that proves the change; the ledger rests after it
    read_note(borrow)
    asked = len(evaluated)
    assert read_note(borrow).text == "old"
    assert len(evaluated) == asked
    anna.submit("notes:write", Note(name="n", text="new"))
    assert read_note(borrow).text == "new"


def test_a_member_does_not_get_the_answer_to_another(borrow, community):
    own = Party(party_id=community.party("anna"))
    with borrow() as client:
        client.evaluate("accounts:statement", own, Account)
    with borrow(identity=community.member("ben")) as client, pytest.raises(Refused) as refusal:
        client.evaluate("accounts:statement", own, Account)
    assert refusal.value.code == "FORBIDDEN"


def test_only_the_first_client_has_to_learn_that_the_ledger_needs_its_certificate(borrow, evaluated):
    def refused_queries():
        evaluated.clear()
        with borrow() as client, pytest.raises(Refused, match="NOT_FOUND"):
            client.evaluate("notes:read", Name(name="none"), Note)
        return len(evaluated)

    assert refused_queries() == 2
    assert refused_queries() == 1


def test_no_answer_is_given_while_the_gateway_is_away_and_it_is_found_again(anna, borrow, gateway, start):
    anna.submit("notes:write", Note(name="n"))
    read_note(borrow)
    gateway.stop()
    with pytest.raises(NotAnswered):
        read_note(partial(borrow, patience_s=0.2))
    start(address=gateway.address)
    assert read_note(borrow) == Note(name="n")


def test_a_borrowed_client_cannot_submit(borrow):
    with borrow() as client, pytest.raises(TypeError, match="only for queries"):
        client.submit("notes:write", Note(name="n"))


@pytest.mark.parametrize("trouble", ["timeout", "new root"])
def test_a_replaced_connection_stays_open_until_its_last_borrower_returns_it(anna, borrow, ca_pem, trouble):
    anna.submit("notes:write", Note(name="n"))
    with borrow() as client:
        if trouble == "timeout":
            with pytest.MonkeyPatch.context() as patch:
                patch.setattr("network.client._failover.RetryBudget.attempt_s", lambda _: -1)
                with pytest.raises(NotAnswered):
                    read_note(partial(borrow, patience_s=0.01))
        else:
            read_note(partial(borrow, ca_certificate=ca_pem + b"\n"))
        assert client.evaluate("notes:read", Name(name="n"), Note) == Note(name="n")
    with pytest.raises(NotAnswered, match="closed"):
        client.describe()
    assert read_note(borrow) == Note(name="n")
