"""Masked sums: homes add masks to their answers that cancel in the sum over the roster.

Every pair of homes shares a secret; of the two, one adds and the other subtracts a key stream made from it.
Source: Bonawitz et al. 2017, "Practical Secure Aggregation for Privacy-Preserving Machine Learning", section
4.0.1. Their recovery of a lost home's masks is not needed: a sum that lacks a home is discarded, and the
coordinator asks again under a roster without it.

Numbers are masked as multiples of 2^-60 modulo 2^128, and votes modulo 2^64, so sums of them are exact. A
vector of n numbers is an array (n, 2) of uint64: low half, high half, two's complement. Its bytes are n
little-endian integers of 128 bits.
"""

import secrets
from collections.abc import Collection, Mapping
from dataclasses import dataclass
from typing import Final

import numpy as np
from cryptography.hazmat.primitives.ciphers import Cipher
from cryptography.hazmat.primitives.ciphers.algorithms import ChaCha20
from cryptography.hazmat.primitives.hashes import SHA256
from cryptography.hazmat.primitives.kdf.hkdf import HKDFExpand
from numpy.typing import NDArray

from market.coordination.errors import (
    MasksDoNotCancel,
    MissingAnswers,
    NoOpenQuestion,
    NotRepresentable,
    RepeatedQuestion,
    RosterRefused,
    WrongSize,
)
from market.coordination.roster import KEY_BYTES, MaskingRoster, SessionKey, SessionName, digest

Floats = NDArray[np.float64]
Words = NDArray[np.uint64]
Flags = NDArray[np.bool_]

FRACTION_BITS: Final = 60
LIMIT: Final = 2.0**51
"""Bound on a number's magnitude, so that `MAX_HOMES` of them sum to less than 2^67 = 2^(127 - 60)."""

NUMBER_BYTES: Final = 16
VETO_BYTES: Final = 8
_HALF: Final = 2.0**64


def to_words(values: Floats) -> Words:
    """Round numbers (n,) to the nearest multiple of 2^-60.

    Raises
    ------
    NotRepresentable : a number is not finite, or not below `LIMIT` in size
    """
    size = np.abs(values)
    if not np.all(size < LIMIT):
        entry = int(np.argmin(size < LIMIT))
        raise NotRepresentable(entry=entry, value=float(values[entry]), limit=LIMIT)
    units = np.rint(np.ldexp(size, FRACTION_BITS))
    high = np.floor(units / _HALF)
    words = np.stack([(units - high * _HALF).astype(np.uint64), high.astype(np.uint64)], axis=-1)
    return np.where((values < 0)[:, None], negated(words), words)


def to_floats(words: Words) -> Floats:
    """Return the numbers (n,) that words (n, 2) stand for, rounded to float64."""
    negative = words[:, 1] >> np.uint64(63) == 1
    size = np.where(negative[:, None], negated(words), words).astype(np.float64)
    units = np.ldexp(size[:, 1], 64 - FRACTION_BITS) + np.ldexp(size[:, 0], -FRACTION_BITS)
    return np.where(negative, -units, units)


def added(left: Words, right: Words) -> Words:
    """Return the sums modulo 2^128, entry by entry."""
    low = left[:, 0] + right[:, 0]
    carry = (low < left[:, 0]).astype(np.uint64)
    return np.stack([low, left[:, 1] + right[:, 1] + carry], axis=-1)


def negated(words: Words) -> Words:
    """Return minus the numbers modulo 2^128."""
    low = ~words[:, 0] + np.uint64(1)
    return np.stack([low, ~words[:, 1] + (low == 0).astype(np.uint64)], axis=-1)


def to_votes(vetoes: Flags) -> Words:
    """Encode vetoes as votes, (v,): zero for no veto, and a random non-zero number for a veto.

    The sum over homes modulo 2^64 is zero where nobody vetoes. Where somebody does it is all but uniform,
    whoever and how many they are; several vetoes cancel to zero with probability 2^-64.
    """
    return np.array([1 + secrets.randbelow(2**64 - 1) if veto else 0 for veto in vetoes], dtype=np.uint64)


ONE_HOME: Final = np.array([[1, 0]], dtype=np.uint64)
"""Appended to every answer (2^-60). If the masks cancel, the sum of these counts the homes."""


@dataclass(frozen=True, slots=True)
class MaskedAnswer:
    """One home's masked answer: n + 1 numbers of 16 bytes, and v votes of 8."""

    numbers: bytes
    votes: bytes


def pair_masks(secret: bytes, question: bytes, count: int) -> Words:
    """Return a pair's masks for one question, (count,).

    They are ChaCha20 (RFC 8439) under a key for this question alone, so the nonce is zero.
    """
    key = HKDFExpand(algorithm=SHA256(), length=KEY_BYTES, info=question).derive(secret)
    stream = Cipher(ChaCha20(key, bytes(16)), mode=None).encryptor().update(bytes(8 * count))
    return np.frombuffer(stream, dtype="<u8").astype(np.uint64)


class Masker:
    """Masks one home's answers in one session.

    Masks depend on everything that the home has received so far, in order: session, rosters, questions. So
    they cancel only among homes that received the same, and no two questions share a mask.

    A home never answers for fewer homes what it has answered for more: the difference of the two sums would
    be the answers of the homes that left.
    """

    def __init__(self, party_id: str, key: SessionKey, session: SessionName) -> None:
        self._party_id = party_id
        self._key = key
        self._transcript = session.hash
        self._roster: MaskingRoster | None = None
        self._secrets: dict[str, bytes] = {}
        self._question: bytes | None = None
        self._answered: set[bytes] = set()
        self._answered_before: set[bytes] = set()

    def admit(self, roster: MaskingRoster) -> None:
        """Accept the session's roster; raise `RosterRefused` on a second one or without this home's key."""
        own = roster.keys.get(self._party_id)
        if own is None or own.public_key != self._key.public_key:
            raise RosterRefused(f"{self._party_id} is not on the roster with its own key")
        if self._roster is not None:
            raise RosterRefused("a session has one roster, which can only lose homes")
        others = roster.parties - {self._party_id}
        self._secrets = {each: self._key.agree(roster.keys[each].public_key) for each in others}
        self._take(roster)

    def drop_out(self, dropped: Collection[str]) -> None:
        """Continue without some homes; raise `RosterRefused` if they are unknown, or too few are left."""
        if self._roster is None or self._party_id in dropped:
            raise RosterRefused(f"{self._party_id} has not dropped out, or has no roster yet")
        left = self._roster.without(dropped)
        self._secrets = {each: self._secrets[each] for each in left.parties - {self._party_id}}
        self._answered_before |= self._answered
        self._take(left)

    def _take(self, roster: MaskingRoster) -> None:
        self._roster = roster
        self._question = None
        self._answered = set()
        self._extend(b"roster", roster.hash)

    def bind(self, question: bytes) -> None:
        """Bind the next answer to a question; raise `RepeatedQuestion` if a larger roster has answered it."""
        if question in self._answered_before:
            raise RepeatedQuestion
        self._extend(b"question", question)
        self._question = question

    def mask(self, addends: Floats, vetoes: Flags) -> MaskedAnswer:
        """Return the masked answer to the last question.

        Raises
        ------
        NoOpenQuestion : there is no roster, or no new question since the last answer
        NotRepresentable : an addend is not finite, or too large
        """
        if self._roster is None or self._question is None:
            raise NoOpenQuestion
        numbers = np.concatenate([to_words(addends), ONE_HOME])
        votes = to_votes(vetoes)
        for party_id, secret in self._secrets.items():
            number_mask, vote_mask = self._stream(secret, len(numbers), len(votes))
            if party_id > self._party_id:
                number_mask = negated(number_mask)
                vote_mask = ~vote_mask + np.uint64(1)
            numbers = added(numbers, number_mask)
            votes = votes + vote_mask
        self._answered.add(self._question)
        self._question = None
        return MaskedAnswer(numbers=numbers.astype("<u8").tobytes(), votes=votes.astype("<u8").tobytes())

    def _stream(self, secret: bytes, numbers: int, votes: int) -> tuple[Words, Words]:
        """Return a pair's masks of numbers and of votes."""
        words = pair_masks(secret, self._transcript, 2 * numbers + votes)
        return words[: 2 * numbers].reshape(-1, 2), words[2 * numbers :]

    def _extend(self, kind: bytes, *fields: bytes) -> None:
        self._transcript = digest(b"wattloom masking transcript v1", self._transcript, kind, *fields)


@dataclass(frozen=True, slots=True)
class UnmaskedSums:
    """The unmasked result: the sums (n,), and which entries any home vetoes (v,)."""

    homes: int
    sums: Floats
    vetoed: Flags


def check_size(party_id: str, answer: MaskedAnswer, *, addends: int, vetoes: int) -> None:
    """Raise `WrongSize` unless the answer has exactly these numbers of addends and vetoes."""
    wanted = {"numbers": NUMBER_BYTES * (addends + 1), "votes": VETO_BYTES * vetoes}
    for field, expected in wanted.items():
        got = len(getattr(answer, field))
        if got != expected:
            raise WrongSize(party_id=party_id, field=field, got=got, expected=expected)


def unmask(
    answers: Mapping[str, MaskedAnswer], roster: frozenset[str], *, addends: int, vetoes: int
) -> UnmaskedSums:
    """Sum the masked answers of all homes on the roster, so that their masks cancel.

    Raises
    ------
    MissingAnswers : a home of the roster has not answered
    WrongSize : an answer is not as long as asked
    MasksDoNotCancel : the homes' masks do not cancel
    """
    if missing := roster - answers.keys():
        raise MissingAnswers(missing)
    numbers: Words = np.zeros((addends + 1, 2), dtype=np.uint64)
    votes: Words = np.zeros(vetoes, dtype=np.uint64)
    for party_id in roster:
        answer = answers[party_id]
        check_size(party_id, answer, addends=addends, vetoes=vetoes)
        numbers = added(numbers, np.frombuffer(answer.numbers, dtype="<u8").reshape(-1, 2))
        votes = votes + np.frombuffer(answer.votes, dtype="<u8")
    if not np.array_equal(numbers[-1:], ONE_HOME * np.uint64(len(roster))):
        raise MasksDoNotCancel(homes=len(roster))
    return UnmaskedSums(homes=len(roster), sums=to_floats(numbers[:-1]), vetoed=votes != 0)
