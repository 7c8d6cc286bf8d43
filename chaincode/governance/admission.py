"""Votes that admit or remove organisations and meter manufacturers, and set issuing limits."""

from chaincode.accounts import former_members, issuing
from chaincode.api import Context
from chaincode.api.versions import MEMBERS_LEAVE_IN_ORDER
from chaincode.governance import keys, observers, quorum, seats, validators
from chaincode.governance.errors import LastOrganisation
from chaincode.governance.messages import (
    AddManufacturer,
    AddOrganisation,
    RemoveManufacturer,
    RemoveOrganisation,
    SetIssuingLimit,
)
from chaincode.governance.records import Newcomer
from chaincode.registry import organisations, removals
from chaincode.registry.records import Manufacturer, Organisation


def add_organisation(ctx: Context, action: AddOrganisation) -> None:
    """Admit an organisation; see `organisations.admit_organisation` for refusals."""
    admit(ctx, Organisation(organisation=action.organisation, ca_certificate=action.ca_certificate))


def admit(ctx: Context, request: Organisation) -> None:
    """Admit an organisation. On a ledger without validators, it counts as a voter once it first acts."""
    organisations.admit_organisation(ctx, request)
    former_members.delete_final_statement(ctx, request.organisation)
    ctx.state.put(keys.newcomer(request.organisation), Newcomer(organisation=request.organisation))


def remove_organisation(ctx: Context, action: RemoveOrganisation) -> None:
    """Remove an organisation from the ledger, together with its validator seats.

    From rules 10 on, its observers end too, and a final statement records its debts and claims.

    Raises
    ------
    NotFound : it is not a member
    LastOrganisation : no other has a vote
    TooFewValidators, TooFewSigning, ShareTooLarge : see `quorum.require_dispensable`
    """
    # READ
    name = action.organisation
    leaving = [seat for seat in seats.all_seats(ctx.state) if seat.organisation == name]
    offers = [offer for offer in seats.all_offers(ctx.state) if offer.seat.organisation == name]
    # CHECK
    organisations.require_member(ctx, name)
    if not seats.electorate(ctx.overlay).keys() - {name}:
        raise LastOrganisation(organisation=name)
    quorum.require_dispensable(ctx, leaving)
    # WRITE
    validators.take_back(ctx, leaving, offers)
    for key in (keys.newcomer(name), keys.software(name)):
        if ctx.state.exists(key):
            ctx.state.delete(key)
    if ctx.rules_version >= MEMBERS_LEAVE_IN_ORDER:
        observers.remove_observers_of(ctx, name)
        former_members.write_final_statement(ctx, name)
    organisations.dismiss_organisation(ctx, name)


def add_manufacturer(ctx: Context, action: AddManufacturer) -> None:
    """Trust a manufacturer; see `organisations.trust_manufacturer` for refusals."""
    request = Manufacturer(manufacturer=action.manufacturer, root_certificate=action.root_certificate)
    organisations.trust_manufacturer(ctx, request)


def remove_manufacturer(ctx: Context, action: RemoveManufacturer) -> None:
    """End the trust in a manufacturer; see `removals.remove_manufacturer` for refusals."""
    removals.remove_manufacturer(ctx, action.manufacturer)


def set_issuing_limit(ctx: Context, action: SetIssuingLimit) -> None:
    """Let an organisation be liable for money up to a limit; see `issuing` for refusals."""
    organisations.require_member(ctx, action.organisation)
    issuing.set_issuing_limit(ctx, action.organisation, action.limit_nano)
