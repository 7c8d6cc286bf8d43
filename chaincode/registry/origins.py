"""What follows from the CA that issued a certificate: whether it still counts, and who may manage it.

Each replacement of an organisation's CA begins a new generation, and only certificates of the newest one are
accepted. A market's issuing CA is limited: its clients manage only the parties that are delegated to it.
Neither leaves any record before rules 4, so earlier blocks are not affected.
"""

from typing import Final

from chaincode.api import Context, Forbidden, State
from chaincode.registry import keys
from chaincode.registry.records import Delegation, Origin, Replacement

ADMIN_NAME, ADMIN_ROLE = "admin", "consortium-admin"

MARKET_ROLES: Final = (
    "auditor",
    "coordinator",
    "grid-operator",
    "home",
    "meter",
    "meter-agent",
    "registrar",
    "relayer",
    "settlement-agent",
    "utility",
)
"""The roles that a market's issuing CA may certify."""


def generation_of(state: State, organisation: str) -> int:
    """Return how often an organisation's CA has been replaced by vote."""
    found = state.find(keys.replacement(organisation), Replacement)
    return 0 if found is None else found.generation


def is_outdated(state: State, organisation: str, certificate_id: str) -> bool:
    """Tell whether a certificate that the ledger knows dates from before its CA was replaced."""
    generation = generation_of(state, organisation)
    return generation > 0 and _origin_of(state, organisation, certificate_id).generation != generation


def note_origin(state: State, organisation: str, certificate_id: str, *, is_limited: bool = False) -> None:
    """Record a certificate's origin, unless it is the usual one: unlimited, and of the first generation."""
    origin = Origin(generation=generation_of(state, organisation), is_limited=is_limited)
    if origin != Origin():
        state.put(keys.origin(organisation, certificate_id), origin)


def is_of_market(state: State, organisation: str, party_id: str, client_id: str) -> bool:
    """Tell whether a market's issuing CA has issued a client's certificate, or manages its party."""
    return state.exists(keys.delegation(party_id)) or _origin_of(state, organisation, client_id).is_limited


def is_limited(ctx: Context) -> bool:
    """Tell whether the caller is a client of a market's issuing CA."""
    return is_of_market(ctx.state, ctx.caller.organisation, ctx.caller.party_id, ctx.caller.client_id)


def is_administrators_name(party_id: str) -> bool:
    """Tell whether a party has the name that the commands give an organisation's administrator."""
    return party_id.partition(".")[2] == ADMIN_NAME


def require_manageable(ctx: Context, party_id: str) -> None:
    """Raise `Forbidden` if a market's client wants to rebind a party that belongs to the root CA."""
    if not is_limited(ctx) or ctx.state.exists(keys.delegation(party_id)):
        return
    if is_administrators_name(party_id) or ctx.state.exists(keys.party(party_id)):
        raise Forbidden(needed=f"a registrar of the root CA, which has not delegated {party_id} to a market")


def set_delegated(state: State, party_id: str, *, is_delegated: bool) -> None:
    """Record whether a market's clients may revoke and rebind a party's certificates."""
    if is_delegated:
        state.put(keys.delegation(party_id), Delegation(party_id=party_id))
    elif state.exists(keys.delegation(party_id)):
        state.delete(keys.delegation(party_id))


def _origin_of(state: State, organisation: str, certificate_id: str) -> Origin:
    return state.find(keys.origin(organisation, certificate_id), Origin) or Origin()
