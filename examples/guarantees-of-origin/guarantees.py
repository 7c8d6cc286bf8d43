"""Guarantees of origin: a utility certifies a home's production, the home sells it, and a buyer retires it.

The ledger has only hashes of meter readings, so the producer's utility vouches for the energy.
"""

from typing import Annotated, Literal

from msgspec import Meta
from msgspec.structs import replace

from chaincode.accounts import payments
from chaincode.api import AlreadyExists, ChaincodeError, Context, Contract, Forbidden, Record, keys
from chaincode.api.records import PartyId, PositiveAmountNano

origin = Contract("origin", summary="Guarantees of origin that are issued, sold and retired.")


class Retired(ChaincodeError):
    """The guarantee has been used."""

    code = "RETIRED"


class NotOffered(ChaincodeError):
    """The guarantee is not for sale at this price."""

    code = "NOT_OFFERED"


class GuaranteeId(Record, frozen=True, kw_only=True):
    """A producer has one guarantee for each month, so no energy is certified twice."""

    producer: PartyId
    month: Annotated[str, Meta(pattern=r"\A20[0-9]{2}-(0[1-9]|1[0-2])\Z", examples=["2027-06"])]


class Production(GuaranteeId, frozen=True, kw_only=True):
    """What a producer has fed in during a month."""

    source: Literal["solar", "wind", "hydro"]
    energy_wh: Annotated[int, Meta(ge=1, le=10**12)]


class Offer(GuaranteeId, frozen=True, kw_only=True):
    """The price of a whole guarantee. No price withdraws the offer."""

    price_nano: PositiveAmountNano | None


class Purchase(GuaranteeId, frozen=True, kw_only=True):
    """The buyer names the price, so that the seller cannot raise it just before the purchase."""

    price_nano: PositiveAmountNano


class Guarantee(Record, frozen=True, kw_only=True):
    """A guarantee with its owner, and its price while it is for sale."""

    production: Production
    owner: PartyId
    price_nano: PositiveAmountNano | None = None
    is_retired: bool = False


@origin.transaction(roles=["utility"])
def issue(ctx: Context, production: Production) -> Guarantee:
    """Certify a month's production of one of the utility's own homes."""
    if not production.producer.startswith(f"{ctx.caller.organisation}."):
        raise Forbidden(needed="to be the producer's utility")
    if ctx.state.exists(_key(production)):
        raise AlreadyExists(key=_key(production))
    return _save(ctx, "issued", Guarantee(production=production, owner=production.producer))


@origin.transaction()
def offer(ctx: Context, request: Offer) -> Guarantee:
    """Offer one's own guarantee for sale, or withdraw the offer."""
    guarantee = _load_own(ctx, request)
    return _save(ctx, "offered", replace(guarantee, price_nano=request.price_nano))


@origin.transaction()
def buy(ctx: Context, request: Purchase) -> Guarantee:
    """Buy a guarantee. The money and the guarantee change hands together, or not at all."""
    guarantee = read(ctx, request)
    if guarantee.price_nano != request.price_nano:
        raise NotOffered(f"the guarantee is not for sale at {request.price_nano} nano")
    payments.pay(ctx, payee=guarantee.owner, amount_nano=request.price_nano)
    return _save(ctx, "sold", replace(guarantee, owner=ctx.caller.party_id, price_nano=None))


@origin.transaction()
def retire(ctx: Context, request: GuaranteeId) -> Guarantee:
    """Claim the energy for one's own consumption. The guarantee cannot be sold again."""
    guarantee = _load_own(ctx, request)
    return _save(ctx, "retired", replace(guarantee, price_nano=None, is_retired=True))


@origin.query()
def read(ctx: Context, request: GuaranteeId) -> Guarantee:
    """Show a guarantee."""
    return ctx.state.get(_key(request), Guarantee)


def _key(guarantee: GuaranteeId) -> str:
    return keys.join("guarantee", guarantee.producer, guarantee.month)


def _load_own(ctx: Context, request: GuaranteeId) -> Guarantee:
    guarantee = read(ctx, request)
    if guarantee.owner != ctx.caller.party_id:
        raise Forbidden(needed="to own the guarantee")
    if guarantee.is_retired:
        raise Retired("the guarantee is retired")
    return guarantee


def _save(ctx: Context, event: str, guarantee: Guarantee) -> Guarantee:
    ctx.state.put(_key(guarantee.production), guarantee)
    ctx.emit(event, guarantee)
    return guarantee
