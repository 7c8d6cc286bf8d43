"""A node judges by its peers' heights whether it keeps up, and tells a busy validator from a missing one."""

from types import SimpleNamespace

import pytest

from chaincode.governance.records import Seat, address_of
from network.cometbft.survey import BACKLOG, BUSY_FOR_S, Surveyor
from network.signing import describe_signing
from tests.network.cometbft.rpc_answers import consensus_dump

HEIGHT = 40
SEATS = [
    Seat(organisation=name, node=f"{name}-1", public_key=name.encode() * 32, node_id=name * 40)
    for name in "abcd"
]
OWN, *OTHERS = (seat.node_id for seat in SEATS)


def surveyed(peer_heights, *, waiting=0, overdue_s=0):
    """Survey a-1. All four have signed its last block, but only a-1 and b-1 have voted on the next one."""
    link = {"remote_ip": "127.0.0.1", "connection_status": {"RecvMonitor": {"Idle": "0"}}}
    votes = [f"Vote{{0:{address_of(seat.public_key)[:6].hex().upper()} 41/00/" for seat in SEATS[:2]]
    sync = {"latest_block_height": str(HEIGHT), "latest_block_time": "2020-01-01T00:00:00Z"}
    round_state = {"height/round/step": "41/0/4", "height_vote_set": [{"round": 0, "prevotes": votes}]}
    answers = {
        "status": {
            "node_info": {"id": OWN},
            "sync_info": sync | {"catching_up": False, "earliest_block_height": "1"},
        },
        "net_info": {"peers": [link | {"node_info": {"id": name}} for name in peer_heights]},
        "num_unconfirmed_txs": {"total": str(waiting)},
        "consensus_state": {"round_state": round_state},
    }
    surveyor = Surveyor(SimpleNamespace(call=answers.get, raw=lambda _: consensus_dump(HEIGHT, peer_heights)))
    surveyor._last_signed = {address_of(seat.public_key): (HEIGHT - 1, 0) for seat in SEATS}
    surveyor._searched_height = HEIGHT
    return surveyor.survey(SEATS, peers=(), overdue_s=overdue_s)


def test_a_node_far_behind_its_peers_catches_up_and_reports_no_old_signatures():
    survey = surveyed(dict.fromkeys(OTHERS, 1_650))
    assert survey.is_catching_up
    assert survey.heights.behind_blocks == 1_610
    assert survey.validators == ()


@pytest.mark.parametrize(
    "claims",
    [{OTHERS[0]: 10**6}, dict.fromkeys("vwxyz", 10**6), dict.fromkeys(OTHERS, HEIGHT + 4)],
    ids=["one validator", "strangers", "a few blocks"],
)
def test_false_or_small_leads_do_not_make_a_node_catch_up(claims):
    survey = surveyed(dict.fromkeys(OTHERS, HEIGHT) | claims)
    assert not survey.is_catching_up
    assert str(describe_signing(survey.validators)) == "all 4 sign"


def test_a_node_without_a_connection_does_not_say_that_all_sign():
    assert surveyed({}).validators == ()


@pytest.mark.parametrize(
    ("connected", "waiting", "overdue_s", "missing"),
    [
        (OTHERS, BACKLOG, 20, []),
        (OTHERS[:2], BACKLOG, 20, ["d-1"]),
        (OTHERS, 0, 20, ["c-1", "d-1"]),
        (OTHERS, BACKLOG, BUSY_FOR_S, ["c-1", "d-1"]),
    ],
    ids=["busy", "one is gone", "no overload", "too long"],
)
def test_a_late_vote_is_excused_only_for_a_while_and_by_an_overload(connected, waiting, overdue_s, missing):
    survey = surveyed(dict.fromkeys(connected, HEIGHT), waiting=waiting, overdue_s=overdue_s)
    assert [each.node for each in survey.validators if not each.signs] == missing
