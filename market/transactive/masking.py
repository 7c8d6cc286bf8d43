"""The masks that hide one participant's numbers in a session on the ledger; arithmetic is modulo 2^64."""

from collections.abc import Sequence

import numpy as np
from msgspec.structs import replace

from chaincode.api import Int64Array
from chaincode.api.records import encode
from chaincode.transactive.congestion import hidden
from chaincode.transactive.masked_records import MIN_AGENTS, MaskedView
from market.transactive.session_keys import RosterRefused, SessionKey, digest, pair_masks


class Masks:
    """Masks one participant's answers, using the list of participants from the session's first round.

    In a circle these are its members, and the session's number of homes may fall from round to round.

    Attributes
    ----------
    roster : hash of the terms, the participants and their keys

    Raises
    ------
    RosterRefused : a home would be among fewer than three agents of the same groups, or a key is unusable
    """

    def __init__(
        self, party_id: str, private_key: bytes, view: MaskedView, *, in_circle: bool = False
    ) -> None:
        public_keys, host = view.masking.public_keys, view.session.coordinator
        hiding = hidden(public_keys.keys() - {host}, view.masking.groups)
        if party_id != host and party_id not in hiding:  # do not trust the gateway on this
            raise RosterRefused(f"fewer than {MIN_AGENTS} agents cannot hide each other")
        key = SessionKey(view.session.session_id, private_key)
        self._in_circle = in_circle
        self._seen = _fixed(view, in_circle)
        self.roster = digest(b"wattloom ledger roster v1", encode(self._seen))
        self._pairs = [
            (
                key.agree(public),
                digest(b"wattloom ledger pair v1", *sorted((party_id.encode(), each.encode()))),
            )
            for each, public in public_keys.items()
            if each != party_id
        ]
        self._adds = np.array([party_id < each for each in public_keys if each != party_id], dtype=np.bool_)

    def require_same(self, view: MaskedView) -> None:
        """Raise `RosterRefused` if terms or participants are not those of the first round."""
        if _fixed(view, self._in_circle) != self._seen:
            raise RosterRefused("the session's participants have changed")

    def cover(self, numbers: Sequence[int], view: MaskedView) -> Int64Array:
        """Add the open round's pairwise masks to `numbers`, modulo 2^64.

        Masks depend on the round and its prices, so they cancel only among those who were asked the same.
        They depend on the pair's names too: else a copy of a neighbour's key would make two masks cancel.
        """
        prices = [view.mu_pico_per_kwh, view.pooled_nano_kwh, *([view.congestion] if view.congestion else [])]
        homes = [view.progress.participants] if self._in_circle else []
        asked = encode([view.round, view.progress.iteration, *prices, *homes])
        question = digest(b"wattloom ledger round v2", self.roster, asked)
        count = len(numbers)
        masks = np.empty((len(self._pairs), count), dtype=np.uint64)
        for row, (secret, names) in enumerate(self._pairs):
            masks[row] = pair_masks(secret, question + names, count)
        words = np.array(numbers, dtype=np.int64).view(np.uint64)
        words = words + masks[self._adds].sum(axis=0) - masks[~self._adds].sum(axis=0)
        return Int64Array(words.view(np.int64).tolist())


def _fixed(view: MaskedView, in_circle: bool) -> list[object]:
    """Return the session data that must not change after the first round; in a circle, without `agents`."""
    if in_circle:
        return [view.session, replace(view.masking, agents=[])]
    return [view.session, view.masking, view.progress.participants]
