"""A read that expires on its way is signed again: a replay's clock jumps, and a machine's may be set."""

import time

import pytest

from network.client import Refused
from network.client._steps import Pause

from ..notes import Name, Note, key

BEHIND_S = 900


class SetRightAfterSigning:
    """A member whose clock is behind until it has signed once."""

    def __init__(self, member):
        self.client_id, self.chain = member.client_id, member.chain
        self._member, self._behind_s = member, BEHIND_S

    def clock(self):
        return time.time() - self._behind_s

    def sign(self, message):
        self._behind_s = 0
        return self._member.sign(message)


@pytest.fixture(params=["query", "proof", "events", "blocks"])
def finds_the_note(request, client, folder):
    receipt = client.submit("notes:write", Note(name="n"))
    height = receipt.height
    validators = folder.genesis().validator_set
    next(client.blocks(height + 1))  # whose header has the root
    return {
        "query": lambda by: by.evaluate("notes:read", Name(name="n"), Note) == Note(name="n"),
        "proof": lambda by: (
            by.prove("notes", key("n"), validators=validators, height=height).value == receipt.data
        ),
        "events": lambda by: [each.height for each in by.events(height, to_height=height)] == [height] * 2,
        "blocks": lambda by: [each.height for each in by.blocks(height, to_height=height)] == [height],
    }[request.param]


def test_a_read_is_answered_if_the_clock_jumps_but_not_if_it_stays_behind(
    connect, gateway, community, finds_the_note
):
    member = SetRightAfterSigning(community.member("anna"))
    assert finds_the_note(connect(gateway.address, identity=member, clock=member.clock))
    with pytest.raises(Refused) as refusal:
        finds_the_note(connect(gateway.address, clock=lambda: time.time() - BEHIND_S))
    assert refusal.value.code == "TRANSACTION_EXPIRED"


def test_a_query_is_answered_if_the_clock_learns_of_its_jump_only_after_the_refusal(
    connect, gateway, client, monkeypatch
):
    client.submit("notes:write", Note(name="n"))
    behind_s = [BEHIND_S]

    def catch_up(seconds):
        behind_s[0] = 0
        return Pause(seconds / 100)

    monkeypatch.setattr("network.client._steps.Pause", catch_up)
    late = connect(gateway.address, clock=lambda: time.time() - behind_s[0])
    assert late.evaluate("notes:read", Name(name="n"), Note) == Note(name="n")
