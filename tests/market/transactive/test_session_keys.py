"""The keys of a masked session, and the masks that a pair derives from them."""

import pytest

from market.transactive.session_keys import RosterRefused, SessionKey, pair_masks

ANN, BOB, EVE = (bytes(range(first, first + 32)) for first in (0, 32, 64))


def secret_of(own, other, session_id="day-1"):
    return SessionKey(session_id, own).agree(SessionKey(session_id, other).public_key)


def test_two_homes_agree_on_a_secret_that_no_other_pair_or_session_has():
    assert secret_of(ANN, BOB) == secret_of(BOB, ANN)
    assert secret_of(ANN, BOB) != secret_of(ANN, EVE)
    assert secret_of(ANN, BOB) != secret_of(ANN, BOB, "day-2")


def test_masks_are_those_of_the_last_release_so_that_they_cancel_during_an_upgrade():
    masks = pair_masks(secret_of(ANN, BOB), b"question", 2)
    assert masks.tolist() == [7518979590641735353, 9069075393449070604]


@pytest.mark.parametrize("bad", [bytes(32), b"short", b"\x01" + bytes(31)])
def test_a_public_key_that_makes_no_secret_is_refused(bad):
    with pytest.raises(RosterRefused, match="X25519"):
        SessionKey("day-1", ANN).agree(bad)
