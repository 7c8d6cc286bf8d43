"""Client certificates: revoking them, and binding a party to a new one."""

from msgspec.structs import replace

from chaincode.api import AlreadyExists, Context, Forbidden, InvalidArgument
from chaincode.api.records import organisation_of
from chaincode.registry import keys, origins, removals
from chaincode.registry.errors import ClientRevoked
from chaincode.registry.records import (
    Binding,
    CertificateStanding,
    Client,
    ClientId,
    ClientStatus,
    Parties,
    Revocation,
)


def require_own(ctx: Context, organisation: str) -> None:
    """Raise `Forbidden` unless the caller is of the organisation."""
    if ctx.caller.organisation != organisation:
        raise Forbidden(needed=f"a caller of {organisation}")


def require_overseer(ctx: Context, organisation: str, *officers: str) -> None:
    """Raise `Forbidden` unless the caller is an auditor, or the organisation's registrar or `officers`."""
    ctx.require_role("registrar", *officers, "auditor")
    if ctx.caller.role != "auditor":
        require_own(ctx, organisation)


def acting_client(ctx: Context, party_id: str) -> Client | None:
    """Return the client that a party is bound to, or None where the ledger has not seen it yet.

    Also returns None if the party was bound to a certificate that turned out to belong to another party.
    """
    binding = ctx.state.find(keys.party(party_id), Binding)
    client = None if binding is None else ctx.state.find(keys.client(binding.client_id), Client)
    return client if client is not None and client.party_id == party_id else None


def replace_client(ctx: Context, request: Binding) -> None:
    """Bind a party to another certificate, new or used before. Its previous certificate is then refused.

    Raises
    ------
    NotFound : the party has never acted
    AlreadyExists : it acts through this certificate already
    ClientRevoked : the certificate is revoked
    InvalidArgument : the certificate is another party's
    Forbidden : a market's issuing CA has certified the caller, and the party is not delegated to it
    """
    # READ
    key = keys.party(request.party_id)
    before = ctx.state.get(key, Binding)
    # CHECK
    require_own(ctx, organisation_of(request.party_id))
    if before == request:
        raise AlreadyExists(key=f"registry:{key}")
    check_bindable(ctx, request)
    # WRITE
    bind(ctx, request)
    ctx.emit("client_replaced", request)


def check_bindable(ctx: Context, request: Binding) -> None:
    """Raise `ClientRevoked`, `InvalidArgument` or `Forbidden` unless the caller may make this binding."""
    origins.require_manageable(ctx, request.party_id)
    if ctx.state.exists(keys.revocation(organisation_of(request.party_id), request.client_id)):
        raise ClientRevoked(client_id=request.client_id)
    new = ctx.state.find(keys.client(request.client_id), Client)
    if new is not None and new.party_id != request.party_id:
        raise InvalidArgument(reason=f"client_id is a certificate of {new.party_id}")


def bind(ctx: Context, request: Binding) -> None:
    """Let the party act through this certificate from now on, and through no other."""
    unbind(ctx, request.party_id)
    new = ctx.state.find(keys.client(request.client_id), Client)
    if new is not None:
        ctx.state.put(keys.client(new.client_id), replace(new, status=ClientStatus.ACTIVE))
    ctx.state.put(keys.party(request.party_id), request)
    if organisation_of(request.party_id) == ctx.caller.organisation:
        origins.set_delegated(ctx.state, request.party_id, is_delegated=origins.is_limited(ctx))


def delegate_parties(ctx: Context, request: Parties) -> None:
    """Let the clients of a market's issuing CA revoke and rebind the certificates of these parties.

    A party that first acts through a certificate of that CA is delegated without this call. A delegation
    ends when a registrar of the root CA binds the party to another certificate.

    Raises
    ------
    Forbidden : a market's issuing CA has certified the caller, or a party is of another organisation
    InvalidArgument : a party has the name or the role of an administrator, or a voting key
    """
    # CHECK
    if origins.is_limited(ctx):
        raise Forbidden(needed="a registrar of the root CA")
    for party_id in request.party_ids:
        require_own(ctx, organisation_of(party_id))
        client = acting_client(ctx, party_id)
        is_administrator = client and client.role == origins.ADMIN_ROLE and not _is_outdated(ctx, client)
        is_voter = ctx.state.exists(keys.voter(ctx.caller.organisation, party_id))
        if is_administrator or is_voter or origins.is_administrators_name(party_id):
            raise InvalidArgument(reason=f"{party_id} is an administrator, which no market may manage")
    # WRITE
    for party_id in request.party_ids:
        origins.set_delegated(ctx.state, party_id, is_delegated=True)
    ctx.emit("parties_delegated", request)


def _is_outdated(ctx: Context, client: Client) -> bool:
    return origins.is_outdated(ctx.state, client.organisation, client.authorised_by or client.client_id)


def read_standing(ctx: Context, request: Binding) -> CertificateStanding:
    """Show whether a party may use a certificate: it is not revoked, and the party is bound to no other.

    Services use it after they have verified the certificate itself.
    """
    if removals.is_distrusted_party(ctx.state, request.party_id):
        return CertificateStanding(accepted=False)
    revocation = keys.revocation(organisation_of(request.party_id), request.client_id)
    bound = ctx.state.find(keys.party(request.party_id), Binding)
    known = ctx.state.find(keys.client(request.client_id), Client)
    has_ended = ctx.state.exists(revocation) or (known is not None and _is_outdated(ctx, known))
    return CertificateStanding(accepted=not has_ended and bound in (None, request))


def unbind(ctx: Context, party_id: str) -> None:
    """Mark a party's current certificate as replaced, so that it is refused until it is bound again."""
    old = acting_client(ctx, party_id)
    if old is not None and old.status is ClientStatus.ACTIVE:
        ctx.state.put(keys.client(old.client_id), replace(old, status=ClientStatus.REPLACED))


def revoke_client(ctx: Context, request: ClientId) -> None:
    """Revoke a certificate of the caller's organisation permanently, even before its first use.

    Raises
    ------
    AlreadyExists : it is revoked already
    Forbidden : a market's issuing CA has certified the caller, and the certificate is not delegated to it
    """
    # READ
    organisation = ctx.caller.organisation
    key = keys.revocation(organisation, request.client_id)
    limited_key = keys.limited_revocation(organisation, request.client_id)
    is_limited = origins.is_limited(ctx)
    client = ctx.state.find(keys.client(request.client_id), Client)
    # CHECK
    if client is not None:
        require_own(ctx, client.organisation)
        if is_limited and not origins.is_of_market(
            ctx.state, organisation, client.party_id, client.client_id
        ):
            raise Forbidden(needed="a registrar of the root CA, which has issued this certificate")
    confirms_market = not is_limited and ctx.state.exists(limited_key)
    if ctx.state.exists(key) and not confirms_market:
        raise AlreadyExists(key=f"registry:{key}")
    # WRITE
    if confirms_market:
        ctx.state.delete(limited_key)
    elif is_limited and client is None:  # its issuer shows only at its first use
        ctx.state.put(limited_key, request)
    revocation = Revocation(
        client_id=request.client_id, organisation=organisation, revoked_at_s=ctx.block_time_s
    )
    if client is not None:
        ctx.state.put(keys.client(client.client_id), replace(client, status=ClientStatus.REVOKED))
    ctx.state.put(key, revocation)
    ctx.emit("client_revoked", revocation)
