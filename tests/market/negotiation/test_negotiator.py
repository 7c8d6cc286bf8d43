"""Two homes and real servers: what they agree on, when servers fail and when relays are dishonest."""

import asyncio
import random
from contextlib import AsyncExitStack

import pytest

from identity.errors import KeyFileError
from market.negotiation import backbone_pb2 as wire
from market.negotiation import negotiator
from market.negotiation.errors import (
    BackboneError,
    BadAddress,
    Refused,
    RegistrationRefused,
    TermsRefused,
    TooManyNegotiations,
    Unreadable,
)
from market.negotiation.inboxes import Limits
from market.negotiation.negotiator import Negotiator
from market.negotiation.sealing import SEALED_BYTES, NegotiationKey
from market.negotiation.server import BackboneServer, registration_to_wire
from market.negotiation.terms import MessageKind, Side
from tests.market.negotiation.town import SERVER_TLS, key_near, kill, next_message, running, terms, two_homes


@pytest.fixture
def hurried(monkeypatch):
    """Have homes send again soon what was not answered."""
    monkeypatch.setattr(negotiator, "RESEND_S", 0.05)


async def agree(seller, shop, buyer):
    """Bargain in four messages; return what each side has signed."""
    await buyer.offer(shop, Side.BUYER, terms(200))
    peer = await next_message(seller)
    await seller.counter(peer, terms(240))
    assert await next_message(buyer) == shop
    await buyer.counter(shop, terms(220))
    assert await next_message(seller) == peer
    agreement = await seller.accept(peer)
    listening = asyncio.create_task(seller.next_message())  # and says its last word again if need be
    assert await next_message(buyer) == shop
    listening.cancel()
    assert buyer.negotiations[shop].agreement == agreement
    assert agreement.terms.price_nano_per_wh == 220
    return agreement


async def test_two_homes_agree_over_different_servers():
    async with running(3) as (backbone, _):
        seller, buyer = key_near(backbone, "s00"), key_near(backbone, "s02")
        homes = two_homes(backbone, seller=seller, buyer=buyer, seller_via="s00", buyer_via="s02")
        async with homes as (one, shop, other, _):
            agreement = await agree(one, shop, other)
            agreement.proposal.verify()
            agreement.acceptance.verify()


async def test_the_next_nearest_server_takes_over_when_the_responsible_one_is_killed():
    async with running(4) as (backbone, servers):
        key = key_near(backbone, "s01")
        async with two_homes(backbone, seller=key, buyer=key_near(backbone, "s03")) as homes:
            seller, shop, buyer, _ = homes
            await buyer.offer(shop, Side.BUYER, terms(200))
            peer = await next_message(seller)
            await kill(servers["s01"])
            await seller.counter(peer, terms(240))
            assert await next_message(buyer) == shop
            await buyer.accept(shop)
            assert await next_message(seller) == peer
            assert seller.negotiations[peer].agreement


async def test_a_home_comes_back_to_a_server_that_comes_back():
    async with running(1) as (backbone, servers), two_homes(backbone) as (seller, shop, buyer, _):
        await kill(servers["s00"])
        with pytest.raises(BackboneError):
            await buyer.offer(shop, Side.BUYER, terms(200))
        again = BackboneServer(backbone, "s00", tls=SERVER_TLS)
        await again.start()
        async with AsyncExitStack() as stack:
            stack.push_async_callback(again.stop)
            while not buyer.negotiations.by_peer:
                try:
                    await buyer.offer(shop, Side.BUYER, terms(200))
                except BackboneError:
                    await asyncio.sleep(0.05)  # the seller has not registered again
            assert await next_message(seller)


async def test_each_message_waits_until_it_is_asked_for(tmp_path):
    """A home that comes for a moment takes no message that it does not hand out."""
    async with running(2) as (backbone, _):
        key, others = NegotiationKey.generate(), [NegotiationKey.generate() for _ in range(2)]
        async with Negotiator(backbone, key, folder=tmp_path):
            pass
        for other in others:
            async with Negotiator(backbone, other) as buyer:
                await buyer.offer(key.place.hex(), Side.BUYER, terms(200))
        heard = []
        for _ in others:
            async with Negotiator(backbone, key, folder=tmp_path) as seller:
                heard.append(await next_message(seller))
        assert heard == [other.place.hex() for other in others]


async def test_a_home_may_be_away_while_messages_come(tmp_path):
    key = NegotiationKey.generate()
    async with running(2) as (backbone, _):
        async with Negotiator(backbone, key, folder=tmp_path):
            pass
        async with Negotiator(backbone, NegotiationKey.generate()) as buyer:
            await buyer.offer(key.place.hex(), Side.BUYER, terms(200))
        async with Negotiator(backbone, key, folder=tmp_path) as seller:
            peer = await next_message(seller)
        restored = Negotiator(backbone, key, folder=tmp_path).negotiations[peer]
        assert (restored.my_turn, restored.terms.price_nano_per_wh) == (True, 200)


class Meddler(BackboneServer):
    """A server that does to messages what `meddle` says: it returns those to deliver instead of one."""

    def __init__(self, *arguments, meddle, **options):
        super().__init__(*arguments, **options)
        self.meddle, self.seen, self.chance = meddle, [], random.Random(7)

    async def Deliver(self, request):  # noqa: N802
        self.seen.append((request.place, request.sealed))
        for place, sealed in self.meddle(self.seen, self.chance):
            await super().Deliver(wire.DeliverRequest(place=place, sealed=sealed))
        return wire.DeliverResponse()


def drop(seen, chance):
    return seen[-1:] if chance.random() < 0.5 else []


def replay(seen, _):
    """Deliver the last messages again and again, newest first."""
    return seen[:-5:-1]


def reorder(seen, _):
    """Hold each message back until the next one has been delivered."""
    return seen[:-3:-1] if len(seen) % 2 == 0 else []


def alter(seen, chance):
    """Change a bit of every second message."""
    place, sealed = seen[-1]
    changed = bytearray(sealed)
    changed[chance.randrange(SEALED_BYTES)] ^= chance.randrange(2)
    return [(place, bytes(changed))]


def silence(_seen, _chance):
    return []


def meddling(meddle):
    return running(1, kind=Meddler, meddle=meddle, limits=Limits(per_second=1e6, messages_per_second=1e6))


@pytest.mark.parametrize("meddle", [drop, replay, reorder, alter])
async def test_homes_agree_on_what_they_signed_whatever_a_relay_does(hurried, meddle):
    async with meddling(meddle) as (backbone, _), two_homes(backbone) as (seller, shop, buyer, home):
        await agree(seller, shop, buyer)
        kinds = [signed.message.kind for signed in seller.negotiations[home].messages]
        assert kinds == [MessageKind.OFFER, MessageKind.COUNTER, MessageKind.COUNTER, MessageKind.ACCEPT]


async def test_a_relay_that_delivers_nothing_makes_no_agreement():
    async with meddling(silence) as (backbone, _), two_homes(backbone) as (seller, shop, buyer, _):
        await buyer.offer(shop, Side.BUYER, terms(200))
        assert not seller.negotiations.by_peer
        assert not buyer.negotiations[shop].ended


class Liar(BackboneServer):
    """A server that hands out `registration` whomever one asks for."""

    registration = None

    async def Find(self, _request):  # noqa: N802
        return wire.FindResponse(registration=registration_to_wire(self.registration))


async def test_a_relay_cannot_put_its_own_key_in_the_place_of_the_recipient_s():
    relay = NegotiationKey.generate().register(10**10 - 1)
    async with running(1, kind=Liar) as (backbone, servers), two_homes(backbone) as (_, shop, buyer, _):
        mixed = NegotiationKey.generate().register(10**10 - 1)
        for lie in (relay, type(relay)(mixed.public_key, relay.sealing_key, 10**10 - 1, mixed.signature)):
            servers["s00"].registration = lie
            with pytest.raises(RegistrationRefused):
                await buyer.offer(shop, Side.BUYER, terms(200))


async def test_a_relay_sees_places_and_times_and_nothing_of_the_trade():
    """Every byte that servers receive, from homes and from each other, is kept and searched."""
    captured = []

    class Tapped(BackboneServer):
        async def Deliver(self, request):  # noqa: N802
            captured.append(request.SerializeToString())
            return await super().Deliver(request)

    async with running(2, kind=Tapped) as (backbone, _), two_homes(backbone) as homes:
        seller, shop, buyer, home = homes
        agreement = await agree(seller, shop, buyer)
    deliveries = [wire.DeliverRequest.FromString(data) for data in captured]
    assert {message.place.hex() for message in deliveries} == {shop, home}
    assert {len(message.sealed) for message in deliveries} == {SEALED_BYTES}
    assert (
        len({message.sealed for message in deliveries}) == 4
    )  # no two alike, though each may pass two servers
    message = agreement.proposal.message
    told = b"".join(captured)
    secrets = [message.seller, message.buyer, agreement.proposal.signature, b"price", b"offer", b"accept"]
    assert not [secret for secret in secrets if secret in told]


async def test_offers_that_cross_become_one_negotiation(hurried):
    async with running(1) as (backbone, _), two_homes(backbone) as (seller, shop, buyer, home):
        await asyncio.gather(
            buyer.offer(shop, Side.BUYER, terms(200)), seller.offer(home, Side.SELLER, terms(240))
        )
        first = asyncio.create_task(next_message(seller)), asyncio.create_task(next_message(buyer))
        heard, waiting = await asyncio.wait(first, return_when=asyncio.FIRST_COMPLETED)
        peer = heard.pop().result()
        answering, other = (seller, buyer) if peer == home else (buyer, seller)
        await answering.accept(peer)
        await waiting.pop()
        agreements = [each.negotiations[name].agreement for each, name in ((seller, home), (buyer, shop))]
        assert agreements[0] == agreements[1] is not None
        assert other is not answering


async def test_what_cannot_be_sent_is_refused_before_it_leaves():
    async with running(1) as (backbone, _), two_homes(backbone) as (_, shop, buyer, _):
        with pytest.raises(BadAddress):
            await buyer.offer("nowhere", Side.BUYER, terms(200))
        with pytest.raises(BadAddress):
            await buyer.accept(shop)
        with pytest.raises(Refused) as refusal:
            await buyer.offer("00" * 32, Side.BUYER, terms(200))
        assert refusal.value.code == "NOT_REGISTERED"
        with pytest.raises(TermsRefused):
            await buyer.offer(shop, Side.BUYER, terms(200, expires_at_s=1))
        assert not buyer.negotiations.by_peer


async def test_strangers_push_out_each_other_s_offers_and_no_negotiation_under_way(monkeypatch):
    monkeypatch.setattr(negotiator, "MAX_OPEN", 2)
    async with running(1) as (backbone, _), AsyncExitStack() as stack:
        homes = [
            await stack.enter_async_context(Negotiator(backbone, NegotiationKey.generate())) for _ in range(5)
        ]
        seller, *buyers = homes
        shop = seller._key.place.hex()
        peers = []
        for buyer in buyers[:3]:
            await buyer.offer(shop, Side.BUYER, terms(200))
            peers.append(await next_message(seller))
            if len(peers) == 1:
                await seller.counter(peers[0], terms(240))
        assert list(seller.negotiations.by_peer) == [peers[0], peers[2]]
        await seller.counter(peers[2], terms(240))
        with pytest.raises(TooManyNegotiations):
            await seller.offer(buyers[3]._key.place.hex(), Side.SELLER, terms(240))


async def test_a_home_that_cannot_keep_messages_says_so_and_loses_none(tmp_path):
    folder = tmp_path / "negotiations"
    async with running(1) as (backbone, _):
        key = NegotiationKey.generate()
        async with Negotiator(backbone, key, folder=folder) as seller:
            folder.write_text("in the way")
            async with Negotiator(backbone, NegotiationKey.generate()) as buyer:
                await buyer.offer(key.place.hex(), Side.BUYER, terms(200))
            with pytest.raises(KeyFileError, match="negotiations: cannot be made"):
                await next_message(seller)
        folder.unlink()
        async with Negotiator(backbone, key, folder=folder) as seller:
            assert await next_message(seller)


def test_a_damaged_file_is_named(tmp_path):
    (tmp_path / "ab.json").write_text("[]")
    with pytest.raises(Unreadable, match=r"ab\.json"):
        negotiator.Negotiations(NegotiationKey.generate(), tmp_path)
