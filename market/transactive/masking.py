"""One participant's masks in a session on the ledger: those of `market.coordination`, modulo 2^64."""

from collections.abc import Sequence

import numpy as np

from chaincode.api import Int64Array
from chaincode.api.records import encode
from chaincode.transactive.congestion import hidden
from chaincode.transactive.masked_records import MIN_AGENTS, MaskedView
from market.coordination.errors import RosterRefused
from market.coordination.masked_sums import pair_masks
from market.coordination.roster import SessionKey, SessionName, digest


def session_key(session_id: str, private_key: bytes) -> SessionKey:
    """Return a participant's key; it is new in each session, so the session needs no nonce."""
    return SessionKey(SessionName(session_id, b""), private_key)


class Masks:
    """Masks a participant's answers for the participants that it has seen in the first round.

    Attributes
    ----------
    roster : hash of the terms, the participants and their keys

    Raises
    ------
    RosterRefused : a home would be among fewer than three agents of the same groups, or a key is unusable
    """

    def __init__(self, party_id: str, private_key: bytes, view: MaskedView) -> None:
        public_keys, host = view.masking.public_keys, view.session.coordinator
        hiding = hidden(public_keys.keys() - {host}, view.masking.groups)
        if party_id != host and party_id not in hiding:  # whatever a gateway says
            raise RosterRefused(f"fewer than {MIN_AGENTS} agents cannot hide each other")
        key = session_key(view.session.session_id, private_key)
        self._party_id = party_id
        self._secrets = {each: key.agree(public) for each, public in public_keys.items() if each != party_id}
        self.roster = roster_hash(view)

    def cover(self, numbers: Sequence[int], view: MaskedView) -> Int64Array:
        """Return numbers under the masks of the open round.

        Masks depend on the round and its prices, so they cancel only among those who were asked the same.
        They depend on the pair's names too: else a copy of a neighbour's key would make two masks cancel.
        """
        prices = [view.mu_pico_per_kwh, view.pooled_nano_kwh, *([view.congestion] if view.congestion else [])]
        asked = encode([view.round, view.progress.iteration, *prices])
        words = np.array(numbers, dtype=np.int64).view(np.uint64)
        for other, secret in self._secrets.items():
            pair = (each.encode() for each in sorted((self._party_id, other)))
            question = digest(b"wattloom ledger round v1", self.roster, asked, *pair)
            masks = pair_masks(secret, question, words.size)
            words = words + masks if self._party_id < other else words - masks
        return Int64Array(words.view(np.int64).tolist())


def roster_hash(view: MaskedView) -> bytes:
    """Return the hash of all that must not change from the first round on."""
    fixed = [view.session, view.masking, view.progress.participants]
    return digest(b"wattloom ledger roster v1", encode(fixed))
