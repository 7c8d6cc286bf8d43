"""Two utilities agree on a delivery of energy, at a price that no other member can read.

The delivery is public. If the two later disagree about the price, the history shows each offer, and which one
the buyer has accepted. Once both have closed the delivery, their nodes erase all its prices.
"""

from typing import Annotated

from msgspec import Meta
from msgspec.structs import replace

from chaincode.api import ChaincodeError, Context, Contract, Forbidden, InvalidArgument, Private, Record, keys
from chaincode.api.errors import PrivateDataErased, PrivateDataMalformed, PrivateDataUnavailable
from chaincode.api.records import EnergyWh, HexDigest, Name, PriceNanoPerWh

deliveries = Contract("deliveries", summary="Deliveries at a private price.", history=["delivery"])

MAX_OFFERS = 20
RETENTION_S = 400 * 86_400
"""A price is erased after this time, even if its delivery is never closed."""


class NotOpen(ChaincodeError):
    """The delivery takes no further offer, or its newest offer is another one."""

    code = "NOT_OPEN"


class Price(Record, frozen=True, kw_only=True):
    """The private part of an offer."""

    price_nano_per_wh: PriceNanoPerWh


class DeliveryId(Record, frozen=True, kw_only=True):
    """Each selling organisation names its own deliveries."""

    seller: Name
    name: Name


class Offer(DeliveryId, frozen=True, kw_only=True):
    """An offer, which replaces the earlier one of the same delivery."""

    buyer: Name
    energy_wh: EnergyWh
    price: Private[Price]


class Acceptance(DeliveryId, frozen=True, kw_only=True):
    """The buyer names the price's hash, so that the seller cannot swap the price at the last moment."""

    price_hash: HexDigest


class Delivery(Record, frozen=True, kw_only=True):
    """A delivery with its newest offer. It keeps all prices, so that it can erase them."""

    offer: Offer
    prices: Annotated[list[Private[Price]], Meta(max_length=MAX_OFFERS)]
    is_accepted: bool = False
    closed_by: tuple[Name, ...] = ()


class Step(Record, frozen=True, kw_only=True):
    """Who has done what, and the price that stood in the delivery afterwards, or why it cannot be read."""

    time_s: int
    caller: str
    function: str
    price: Price | None = None
    problem: str = ""


class Story(Record, frozen=True, kw_only=True):
    """All steps of a delivery, oldest first."""

    steps: list[Step]


@deliveries.transaction(roles=["utility"])
def offer(ctx: Context, request: Offer) -> None:
    """Offer a delivery, or change an offer that the buyer has not accepted yet."""
    before = ctx.state.find(_key(request), Delivery)
    prices = before.prices if before else []
    if request.seller != ctx.caller.organisation:
        raise Forbidden(needed="to be the seller")
    if request.price.readers != sorted([request.seller, request.buyer]):
        raise InvalidArgument(reason="the price's readers must be the seller and the buyer")
    if before and (before.is_accepted or before.closed_by or len(prices) == MAX_OFFERS):
        raise NotOpen("the delivery takes no further offer")
    if before and before.offer.buyer != request.buyer:
        raise NotOpen("the delivery is offered to another buyer")
    request.price.erase(ctx, at_s=ctx.block_time_s + RETENTION_S)
    ctx.state.put(_key(request), Delivery(offer=request, prices=[*prices, request.price]))


@deliveries.transaction(roles=["utility"])
def accept(ctx: Context, request: Acceptance) -> None:
    """Accept the newest offer, after you have read its price."""
    delivery = read(ctx, request)
    price = delivery.offer.price
    if delivery.offer.buyer != ctx.caller.organisation:
        raise Forbidden(needed="to be the buyer")
    if delivery.is_accepted or delivery.closed_by or price.is_erased(ctx) or price.hash != request.price_hash:
        raise NotOpen("this price is not on offer")
    ctx.state.put(_key(request), replace(delivery, is_accepted=True))


@deliveries.transaction(roles=["utility"])
def close(ctx: Context, request: DeliveryId) -> None:
    """Declare that nothing is in dispute. The second party's declaration erases the prices."""
    delivery = read(ctx, request)
    parties = delivery.offer.price.readers
    if ctx.caller.organisation not in parties or ctx.caller.organisation in delivery.closed_by:
        raise Forbidden(needed="to be a party that has not closed the delivery yet")
    closed_by = sorted([*delivery.closed_by, ctx.caller.organisation])
    if closed_by == parties:
        for price in delivery.prices:
            price.erase(ctx)
    ctx.state.put(_key(request), replace(delivery, closed_by=tuple(closed_by)))


@deliveries.query()
def read(ctx: Context, request: DeliveryId) -> Delivery:
    """Show what every member can see: the delivery, with the hashes of its prices."""
    return ctx.state.get(_key(request), Delivery)


@deliveries.query(roles=["utility"])
def read_price(ctx: Context, request: DeliveryId) -> Price:
    """Show the newest price to the two utilities. The role keeps their homes out."""
    return read(ctx, request).offer.price.read(ctx, Price)


@deliveries.query(roles=["utility"])
def read_story(ctx: Context, request: DeliveryId) -> Story:
    """Show the two utilities how a delivery came to be. Its few changes fit on one page."""
    steps = []
    for change in reversed(ctx.state.history(_key(request), Delivery).items):
        if change.value is not None:
            step = Step(time_s=change.time_s, caller=change.caller, function=change.function)
            try:
                steps.append(replace(step, price=change.value.offer.price.read(ctx, Price)))
            except (PrivateDataErased, PrivateDataMalformed, PrivateDataUnavailable) as refusal:
                # A seller can garble or withhold a price. That must not hide the other steps.
                steps.append(replace(step, problem=refusal.code))
    if steps and not any(step.price for step in steps):
        read_price(ctx, request)  # its refusal gives the reason, and can lead the client to another gateway
    return Story(steps=steps)


def _key(delivery: DeliveryId) -> str:
    return keys.join("delivery", delivery.seller, delivery.name)
