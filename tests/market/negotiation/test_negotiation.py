"""One negotiation as both ends keep it: what fits, and what is refused and changes nothing."""

from contextlib import suppress
from dataclasses import dataclass, field

import msgspec
import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from chaincode.api.records import decode, encode
from market.negotiation.errors import (
    Ended,
    Forged,
    MessageRefused,
    OutOfTurn,
    Repeated,
    TermsRefused,
    TooLate,
    TooManyMessages,
)
from market.negotiation.negotiation import MAX_AHEAD_S, MAX_MESSAGES, Negotiation
from market.negotiation.sealing import NegotiationKey
from market.negotiation.terms import Message, MessageKind, Side, SignedMessage, Terms

NOW_S = 1_000_000
SELLER, BUYER, STRANGER = (NegotiationKey.generate() for _ in range(3))
KEYS = {Side.SELLER: SELLER.signing, Side.BUYER: BUYER.signing}
TERMS = Terms(energy_wh=1_000, price_nano_per_wh=200, starts_at_s=NOW_S + 600, expires_at_s=NOW_S + 4_200)


def priced(price):
    return msgspec.structs.replace(TERMS, price_nano_per_wh=price)


def changed(message, **changes):
    return msgspec.structs.replace(message, **changes)


def signed(message):
    return message.sign(KEYS[message.sender])


OFFER = Message(
    kind=MessageKind.OFFER,
    sender=Side.BUYER,
    seller=SELLER.public_key,
    buyer=BUYER.public_key,
    answers=None,
    terms=TERMS,
)
OFFERED = Negotiation(Side.SELLER).add(signed(OFFER), at_s=NOW_S)
COUNTER = OFFERED.draft(MessageKind.COUNTER, priced(240))
COUNTERED = OFFERED.add(signed(COUNTER), at_s=NOW_S)


def seen_by_buyer(negotiation):
    return Negotiation.restore(Side.BUYER, negotiation.messages)


def test_an_agreement_holds_the_terms_that_both_have_signed():
    acceptance = seen_by_buyer(COUNTERED).draft(MessageKind.ACCEPT)
    agreed = COUNTERED.add(signed(acceptance), at_s=NOW_S)
    assert agreed.ended
    assert agreed.agreement.terms == priced(240)
    assert (agreed.agreement.proposal.message, agreed.agreement.acceptance.message) == (COUNTER, acceptance)
    assert COUNTERED.agreement is None
    assert priced(240).amount_nano == 240_000


def test_a_declined_negotiation_has_ended_without_an_agreement():
    declined = OFFERED.add(signed(OFFERED.draft(MessageKind.DECLINE)), at_s=NOW_S)
    assert (declined.ended, declined.agreement) == (True, None)
    again = changed(seen_by_buyer(declined).draft(MessageKind.COUNTER), terms=priced(300))
    with pytest.raises(Ended):
        declined.add(signed(again), at_s=NOW_S)


def test_the_sides_take_turns():
    assert OFFERED.my_turn is True
    assert COUNTERED.my_turn is False
    assert seen_by_buyer(COUNTERED).my_turn is True
    with pytest.raises(OutOfTurn):
        COUNTERED.add(signed(COUNTERED.draft(MessageKind.ACCEPT)), at_s=NOW_S)  # its own proposal


BY_BUYER = seen_by_buyer(COUNTERED).draft(MessageKind.COUNTER, priced(220))


@pytest.mark.parametrize(
    ("message", "refusal"),
    [
        (COUNTER, Repeated),
        (OFFER, Repeated),
        (changed(OFFER, terms=priced(1)), OutOfTurn),
        (changed(BY_BUYER, answers=OFFER.message_id), OutOfTurn),
        (changed(BY_BUYER, answers=None), OutOfTurn),
        (changed(BY_BUYER, seller=STRANGER.public_key), OutOfTurn),
        (changed(BY_BUYER, kind=MessageKind.ACCEPT), TermsRefused),
        (changed(BY_BUYER, terms=changed(TERMS, expires_at_s=TERMS.starts_at_s)), TermsRefused),
        (changed(BY_BUYER, terms=changed(TERMS, expires_at_s=NOW_S + MAX_AHEAD_S + 1)), TermsRefused),
        (changed(BY_BUYER, terms=changed(TERMS, energy_wh=10**12, price_nano_per_wh=10**12)), TermsRefused),
        (changed(BY_BUYER, terms=changed(TERMS, starts_at_s=NOW_S)), TooLate),
    ],
)
def test_a_message_that_does_not_fit_is_refused(message, refusal):
    with pytest.raises(refusal):
        COUNTERED.add(signed(message), at_s=NOW_S)


def test_a_negotiation_begins_with_an_offer():
    for message in (
        COUNTER,
        changed(OFFER, answers=COUNTER.message_id),
        changed(OFFER, kind=MessageKind.ACCEPT),
    ):
        with pytest.raises(OutOfTurn):
            Negotiation(Side.SELLER).add(signed(message), at_s=NOW_S)


def test_nobody_else_s_signature_counts_nor_one_over_other_terms():
    for forged in (
        BY_BUYER.sign(STRANGER.signing),
        BY_BUYER.sign(SELLER.signing),
        SignedMessage(message=BY_BUYER, signature=signed(changed(BY_BUYER, terms=TERMS)).signature),
    ):
        with pytest.raises(Forged):
            COUNTERED.add(forged, at_s=NOW_S)


def test_after_many_messages_only_a_last_word_is_left():
    negotiation = OFFERED
    while len(negotiation.messages) < MAX_MESSAGES:
        side = Side.BUYER if negotiation.last.sender is Side.SELLER else Side.SELLER
        turned = Negotiation(side, negotiation.messages)
        counter = turned.draft(MessageKind.COUNTER, priced(len(negotiation.messages)))
        negotiation = turned.add(signed(counter), at_s=NOW_S)
    turned = Negotiation(Side.BUYER, negotiation.messages)
    with pytest.raises(TooManyMessages):
        turned.add(signed(turned.draft(MessageKind.COUNTER, priced(1))), at_s=NOW_S)
    assert turned.add(signed(turned.draft(MessageKind.ACCEPT)), at_s=NOW_S).agreement


def test_a_message_has_the_same_id_after_a_journey():
    copy = decode(encode(signed(OFFER)), SignedMessage)
    copy.verify()
    assert copy.message.message_id == OFFER.message_id


@dataclass
class End:
    """One home: its state, and every message that it ever sent."""

    side: Side
    state: Negotiation
    sent: list = field(default_factory=list)

    def say(self, kind, price):
        terms = priced(price) if kind is MessageKind.COUNTER else None
        message = signed(self.state.draft(kind, terms))
        self.state = self.state.add(message, at_s=NOW_S)
        self.sent.append(message)


@settings(max_examples=60, deadline=None)
@given(st.data())
def test_whatever_is_dropped_repeated_or_reordered_the_ends_never_disagree(data):
    """The network delivers any message that was ever sent, at any time, or none."""
    ends = [End(Side.SELLER, OFFERED), End(Side.BUYER, seen_by_buyer(OFFERED), [OFFERED.messages[0]])]
    for _ in range(data.draw(st.integers(0, 25))):
        which = data.draw(st.integers(0, 1))
        end, other = ends[which], ends[1 - which]
        if other.sent and data.draw(st.booleans()):
            with suppress(MessageRefused):
                end.state = end.state.add(data.draw(st.sampled_from(other.sent)), at_s=NOW_S)
        elif end.state.my_turn:
            kinds = st.sampled_from(
                [MessageKind.COUNTER, MessageKind.COUNTER, MessageKind.ACCEPT, MessageKind.DECLINE]
            )
            end.say(data.draw(kinds), data.draw(st.integers(0, 5)))
        shorter, longer = sorted((end.state.messages, other.state.messages), key=len)
        assert longer[: len(shorter)] == shorter
        assert len(longer) - len(shorter) <= 1
