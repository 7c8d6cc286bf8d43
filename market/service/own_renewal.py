"""Renew the market's own certificates when the service starts, so that nobody has to remember it.

This covers the CA and the officers of a market with its own ledger. Homes' certificates and their agents'
mandates belong to the families, so only `wattloom market renew-keys` extends those.
"""

from contextlib import aclosing
from typing import Final

from identity.certificates import Authority
from identity.parsing import parse
from market.endpoint import Endpoint
from market.service.renewal import PENDING, KeyRenewal, revive_authority
from market.storage.folder import METER_ADMIN, METER_RELAY, OFFICERS, Town
from market.storage.ledger import RENEW_WITHIN_S
from wattloom.errors import WattloomError
from wattloom.health import reason_of
from wattloom.logs import log

OWN_OFFICERS: Final = (*OFFICERS, METER_ADMIN, METER_RELAY)


async def renew_own_certificates(town: Town, endpoint: Endpoint) -> None:
    """Renew the CA and the officers in their last year or after it; call this before their keys are loaded.

    A network's CA is not the market's alone, and a separate hold node would lose the key that it has loaded.
    In these cases and after a failure, the check `certificates` warns in time.
    """
    if town.settings.ledger.gateways or town.settings.trading.hold_node:
        return
    try:
        due_s = int(endpoint.clock()) + RENEW_WITHIN_S
        if officers := _due_officers(town, due_s):
            await _renew(town, endpoint, officers, due_s)
    except (WattloomError, OSError) as error:
        log.error("the market's certificates are not renewed", reason=reason_of(error))


def _due_officers(town: Town, due_s: int) -> list[str]:
    names = [name for name in map(town.late_officer_name, OWN_OFFICERS) if (town.keys / name).is_dir()]
    return [name for name in names if parse(town.member(name).certificate).not_after_s < due_s]


async def _renew(town: Town, endpoint: Endpoint, officers: list[str], due_s: int) -> None:
    authority = await revive_authority(town, endpoint, Authority.load(town.keys / "ca"))
    async with aclosing(KeyRenewal(town, endpoint, authority)) as renewal:
        if not await renewal.follow_authority():  # the organisation has handed over to another CA
            return
        if parse(renewal.authority.certificate).not_after_s < due_s:
            await renewal.renew_authority()
        # A certificate that was revoked, or that somebody else has replaced, must not come back to life.
        names = [name for name in officers if _is_interrupted(town, name) or await renewal.is_accepted(name)]
        await renewal.renew_members(names, ())
    if names:
        log.warning("the market has renewed its certificates; give other programs the new ones", of=names)


def _is_interrupted(town: Town, name: str) -> bool:
    return any((town.keys / name).glob(f"{PENDING}*.pem"))
