"""Two homes' folders, between which the tests carry the letters."""

import asyncio
from contextlib import asynccontextmanager, nullcontext
from itertools import count

import pytest
from msgspec.structs import replace

from chaincode.api.records import encode
from identity.errors import IdentityRejected
from market.agents.private import desk as desks
from market.agents.private import trade_messages
from market.agents.private.codes import code_of, key_of
from market.agents.private.desk import OfferExceeded, PrivateTradeStore
from market.agents.private.trade import TradeStage, terms_of
from market.agents.private.trade_messages import is_unconfirmed, letter_of, take_letter
from market.negotiation.errors import BadAddress, MessageRefused, TooManyNegotiations, Unreadable
from market.negotiation.sealing import NegotiationKey
from market.negotiation.terms import Side

NOW_S = 1_800_000_000
HOUR = range(NOW_S + 3_600, NOW_S + 7_200)
TERMS = {"energy_wh": 1_000, "price_nano_per_wh": 150_000, "delivery": HOUR, "at_s": NOW_S}


@pytest.fixture
def ann(tmp_path):
    return PrivateTradeStore(tmp_path / "ann")


@pytest.fixture
def bob(tmp_path):
    desk = PrivateTradeStore(tmp_path / "bob")
    desk.new_code()
    return desk


def written(desk, trade=None, confirms=None):
    trade = trade or desk.trades()[0]
    return letter_of(trade, desk.key(trade.key), confirms)


def deliver(letter, desk, name=None):
    name = name or next((each.key for each in desk.trades()), desk.code_key())
    return take_letter(desk, name, desk.key(name), letter, NOW_S)


def stages(*desks):
    return [each.trades()[0].stage(NOW_S) for each in desks]


def test_a_code_is_read_as_typed_or_from_a_link_and_each_typing_mistake_is_noticed():
    key = NegotiationKey.generate().public_key
    code = code_of(key)
    sloppy = code.lower().replace("-", " ").replace("0", "o")
    assert key_of(sloppy) == key_of(f"https://east.example/market/private/new?code={code}") == key
    swapped = [f"{code[:at]}{'B' if code[at] == 'A' else 'A'}{code[at + 1 :]}" for at in (0, 20, 62)]
    for wrong in ("", "ü", code[:-1], f"{code}0", *swapped):
        with pytest.raises(BadAddress):
            key_of(wrong)


def test_homes_agree_although_letters_come_twice_and_late(ann, bob):
    ann.offer(bob.code(), Side.BUYER, name="Ann", **TERMS)
    offer = written(ann)
    got = deliver(offer, bob)
    assert (got.side, got.their_name, got.delivery) == (Side.SELLER, "Ann", HOUR)
    assert is_unconfirmed(ann.trades()[0])
    assert not is_unconfirmed(deliver(written(bob, confirms=offer.word.digest), ann))
    bob.counter(got.trade_id, answers=got.answers, energy_wh=800, price_nano_per_wh=200_000, at_s=NOW_S)
    asked = deliver(counter := written(bob), ann)
    for _ in range(2):
        ann.accept(asked.trade_id, answers=asked.answers, at_s=NOW_S)
    for letter, desk in ((written(ann), bob), (offer, bob), (counter, ann)):
        deliver(letter, desk)
    assert stages(ann, bob) == [TradeStage.AGREED] * 2
    assert [each.terms.amount_nano for each in ann.trades() + bob.trades()] == [160_000_000] * 2
    assert ann.trades()[0].stage(HOUR.start) is TradeStage.EXPIRED


def test_nobody_accepts_terms_unseen_or_in_the_others_place(ann, bob):
    offered = ann.offer(bob.code(), Side.BUYER, **TERMS)
    got = deliver(written(ann), bob)
    bob.counter(got.trade_id, answers=got.answers, energy_wh=1_000, price_nano_per_wh=900_000, at_s=NOW_S)
    for _ in ("before the counter-offer has come", "and after"):
        with pytest.raises(MessageRefused):
            ann.accept(offered.trade_id, answers=offered.answers, at_s=NOW_S)
        deliver(written(bob), ann)
    assert stages(ann, bob) == [TradeStage.YOUR_TURN, TradeStage.THEIR_TURN]


@pytest.mark.parametrize(("leaver", "stage"), [(0, TradeStage.WITHDRAWN), (1, TradeStage.DECLINED)])
def test_both_see_that_one_has_left(ann, bob, leaver, stage):
    ann.offer(bob.code(), Side.SELLER, **TERMS)
    deliver(written(ann), bob)
    one, other = (ann, bob) if leaver == 0 else (bob, ann)
    one.leave(one.trades()[0].trade_id, at_s=NOW_S)
    deliver(written(one), other)
    assert stages(ann, bob) == [stage] * 2


def test_an_altered_letter_an_old_code_and_a_flood_begin_no_trade(ann, bob, monkeypatch):
    monkeypatch.setattr(trade_messages, "MAX_UNANSWERED", 2)
    offers = [written(ann, ann.offer(bob.code(), Side.BUYER, **TERMS)) for _ in range(4)]
    with pytest.raises(IdentityRejected):
        deliver(replace(offers[0], word=replace(offers[0].word, name="Eve")), bob)
    assert [deliver(each, bob) is not None for each in offers[:3]] == [True, True, False]
    bob.leave(bob.trades()[0].trade_id, at_s=NOW_S)
    bob.new_code()
    assert deliver(offers[3], bob) is None
    assert len(bob.trades()) == 2


def test_offers_that_are_withdrawn_at_once_neither_pile_up_nor_outlast_the_code(ann, bob, monkeypatch):
    monkeypatch.setattr(trade_messages, "MAX_UNANSWERED", 2)
    monkeypatch.setattr(trade_messages, "MAX_LAPSED", 1)

    def offered(at_s):
        terms = TERMS | {"at_s": at_s, "delivery": range(at_s + 900, at_s + 1_800)}
        trade = ann.leave(ann.offer(bob.code(), Side.BUYER, **terms).trade_id, at_s=at_s)
        return (
            take_letter(bob, bob.code_key(), bob.key(bob.code_key()), written(ann, trade), at_s) is not None
        )

    assert [offered(NOW_S) for _ in range(3)] == [True, True, False]
    bob.new_code()
    assert offered(NOW_S)
    assert offered(NOW_S + 900)
    assert len(bob.trades()) == 1 + 1


def test_one_home_takes_few_of_the_keys_that_hosted_homes_share_on_the_backbone(ann, bob, monkeypatch):
    monkeypatch.setattr(desks, "MAX_OWN_OFFERS", 2)
    monkeypatch.setattr(desks, "MAX_SPARE_KEYS", 1)
    for _ in range(2):
        last = ann.leave(ann.offer(bob.code(), Side.BUYER, **TERMS).trade_id, at_s=NOW_S)
    with pytest.raises(TooManyNegotiations):
        ann.offer(bob.code(), Side.BUYER, **TERMS)
    later_s = last.terms.expires_at_s
    ann.offer(
        bob.code(), Side.BUYER, **TERMS | {"at_s": later_s, "delivery": range(later_s + 900, later_s + 1_800)}
    )
    code = bob.new_code()
    with pytest.raises(TooManyNegotiations):
        bob.new_code()
    assert bob.code() == code
    bob.forget(0)
    assert bob.new_code() != code


@pytest.mark.parametrize(
    "wrong",
    [
        {"energy_wh": 0},
        {"price_nano_per_wh": 0},
        {"delivery": range(NOW_S, NOW_S + 900)},
        {"delivery": range(NOW_S + 901, NOW_S + 1_800)},
        {"delivery": range(NOW_S + 900, NOW_S + 90_000)},
    ],
)
def test_an_offer_beyond_the_limits_stores_nothing(ann, bob, wrong):
    with pytest.raises(MessageRefused):
        ann.offer(bob.code(), Side.BUYER, **TERMS | wrong)
    assert not ann.trades()
    assert not (ann.path / "keys").exists()


def test_a_damaged_file_is_named_and_old_trades_go_with_their_keys(ann, bob):
    old, running = (ann.offer(bob.code(), Side.BUYER, **TERMS) for _ in range(2))
    ann.change(old.trade_id, lambda trade: replace(trade, is_closed=True))
    ann.forget(HOUR.stop)
    assert ann.trades() == [running]
    assert [each.name for each in ann.path.glob("keys/*")] == [running.key]
    (ann.path / "trades" / f"{running.trade_id}.json").write_text("{")
    with pytest.raises(Unreadable, match=f"{running.trade_id}.json: is damaged"):
        ann.trades()


def test_neither_declining_nor_new_codes_let_a_home_pile_up_offers(ann, bob, monkeypatch):
    monkeypatch.setattr(trade_messages, "MAX_RECEIVED", 2)

    def offered(at_s):
        terms = TERMS | {"at_s": at_s, "delivery": range(at_s + 900, at_s + 1_800)}
        letter = written(ann, ann.offer(bob.new_code(), Side.BUYER, **terms))
        return take_letter(bob, bob.code_key(), bob.key(bob.code_key()), letter, at_s)

    declined, accepted = offered(NOW_S), offered(NOW_S)
    bob.leave(declined.trade_id, at_s=NOW_S)
    bob.accept(accepted.trade_id, answers=accepted.answers, at_s=NOW_S)
    assert offered(NOW_S) is None
    assert [offered(NOW_S + 900) is not None for _ in range(2)] == [True, False]


async def test_a_flood_of_letters_to_many_keys_takes_a_small_share_of_the_loop(ann, bob, monkeypatch):
    content, events = encode(written(ann, ann.offer(bob.code(), Side.BUYER, **TERMS))), []
    is_enough, turn = asyncio.Event(), asyncio.sleep

    class Flooded(nullcontext):
        def __init__(self, *_):
            super().__init__(self)

        @asynccontextmanager
        async def next_content(self):
            await turn(0)
            if len(events) >= 6:
                is_enough.set()
            yield content

    async def rest(pause_s):
        events.append("rest")
        await turn(0)
        events.append(pause_s)

    monkeypatch.setattr(trade_messages, "Mailbox", Flooded)
    monkeypatch.setattr(trade_messages, "take_letter", lambda *_: events.append("letter"))
    monkeypatch.setattr(trade_messages.time, "thread_time", count().__next__)  # each letter takes a second
    monkeypatch.setattr(asyncio, "sleep", rest)
    bob.new_code()
    post = trade_messages.Post(bob, None, lambda: NOW_S)
    await post.listen({each.name for each in bob.path.glob("keys/*")})
    await is_enough.wait()
    await post.close()
    assert events[:6] == ["letter", "rest", 20] * 2


def test_a_public_offer_takes_only_buyers_for_its_time_and_sells_its_energy_once(ann, bob):
    offer = bob.publish(terms_of(1_000, 150_000, HOUR), at_s=NOW_S)
    code = code_of(bob.key(offer.key).public_key)

    def bid(side=Side.BUYER, **terms):
        return deliver(written(ann, ann.offer(code, side, **TERMS | terms)), bob, offer.key)

    assert bid(Side.SELLER) is None
    assert bid(delivery=range(HOUR.start, HOUR.stop + 900)) is None
    with pytest.raises(BadAddress):
        bob.offer(code, Side.BUYER, **TERMS)
    first, second = bid(energy_wh=600), bid(energy_wh=600)
    assert first.stage(NOW_S) is TradeStage.YOUR_TURN, "the family confirms even the offer's own price"
    bob.accept(first.trade_id, answers=first.answers, at_s=NOW_S)
    with pytest.raises(OfferExceeded, match="400 Wh"):
        bob.accept(second.trade_id, answers=second.answers, at_s=NOW_S)
    bob.withdraw(offer, at_s=NOW_S)
    assert [bob.trade(each.trade_id).stage(NOW_S) for each in (first, second)] == ["agreed", "declined"]
    assert bid(energy_wh=100) is None
    assert bob.open_keys(NOW_S) == {bob.code_key()}


def test_public_offers_are_limited_and_keep_the_folder_until_they_are_closed(bob):
    terms = terms_of(1_000, 150_000, HOUR)
    offers = [bob.publish(terms, at_s=NOW_S, offer_id=f"{number:016x}") for number in range(10)]
    assert bob.publish(terms, at_s=NOW_S, offer_id=offers[0].offer_id) == offers[0]
    with pytest.raises(TooManyNegotiations):
        bob.publish(terms, at_s=NOW_S)
    for each in offers[1:]:
        bob.note_offer(each, is_closed=True)
    bob.forget(HOUR.stop, offers_before_s=HOUR.stop)
    assert (bob.public_offers(), bob.is_settled()) == (offers[:1], False)
    assert {each.name for each in bob.path.glob("keys/*")} == {offers[0].key, bob.code_key()}
