"""Move an agent to the home or back: pairing codes, the new key's mandate, and revoking the old key.

A move has three steps, and each may be done again: the new key gets the mandate, the old one is revoked, and
the household's record says where its agent runs. A browser that keeps the home's key signs the first two.
"""

import hmac
import time
from datetime import timedelta
from hashlib import sha256
from pathlib import Path
from typing import Annotated, Final

import msgspec
from msgspec import UNSET, Meta
from msgspec.structs import asdict, replace

from chaincode.registry.records import ClientId
from identity import files
from identity.digests import agent_id
from market.agents.pairing import HomeEquipment, new_code, plain_code
from market.households.household import Household
from market.portal import signing
from market.portal.context import Portal
from market.portal.home import custody
from market.portal.signing import ContractCall
from market.service.duties.registration import usual_mandate
from market.storage.folder import PAIRING
from market.users.user_accounts import Account
from wattloom.file_locks import lock_file

CODE_S: Final = 600
"""Lifetime of a pairing code, s."""

SETTING_UP_S: Final = 3_600
"""Time that a key has, after using a code, to pick its devices and start, s."""


class Pairing(msgspec.Struct, frozen=True, kw_only=True):
    """A home's pending pairing, stored in its key folder; `until_s` is in real time.

    Fields
    ------
    public_key : hexadecimal, once a key has used the code
    is_ready : that key has asked for its mandate
    account, sessions : who has asked for the code; it ends with that account's sessions
    """

    code_sha256: Annotated[str, Meta(pattern=r"\A[0-9a-f]{64}\Z")]
    until_s: int
    public_key: Annotated[str, Meta(pattern=r"\A([0-9a-f]{2})*\Z")] = ""
    is_ready: bool = False
    account: str = ""
    sessions: int = 0


def has_left(portal: Portal, household: Household) -> bool:
    """Tell whether a home's keys have been revoked, which happens two days after its last day."""
    return household.until is not None and household.until < portal.today() - timedelta(days=1)


def begin(portal: Portal, home: str, by: Account) -> str:
    """Return a new pairing code, which invalidates the home's earlier one."""
    code = new_code()
    until_s = int(time.time()) + CODE_S
    keep(
        portal,
        home,
        Pairing(code_sha256=_digest(code), until_s=until_s, account=by.name, sessions=by.sessions),
    )
    return code


def claim(portal: Portal, code: str, public_key: str) -> str | None:
    """Redeem a code for a key (the same key may repeat this); return its home, or None if invalid."""
    with lock_file(portal.town.path / "pairing.lock", wait=True):
        for file in portal.town.keys.glob(f"*/{PAIRING}"):
            home = file.parent.name
            found = pairing_of(portal, home)
            if found is None or not hmac.compare_digest(found.code_sha256, _digest(code)):
                continue
            if not found.public_key:
                until_s = int(time.time()) + SETTING_UP_S
                keep(portal, home, replace(found, public_key=public_key, until_s=until_s))
            return home if found.public_key in {"", public_key} else None
    return None


def pairing_of(portal: Portal, home: str) -> Pairing | None:
    """Return a home's pairing, or None if it has expired, is no longer valid, or its file is damaged."""
    try:
        found = msgspec.json.decode(_file(portal, home).read_bytes(), type=Pairing)
    except (OSError, msgspec.DecodeError):
        return None
    if time.time() >= found.until_s:
        return None
    by = portal.accounts.account(found.account)
    return found if not found.account or (by is not None and by.sessions == found.sessions) else None


def keep(portal: Portal, home: str, pairing: Pairing) -> None:
    """Store a home's pairing."""
    files.replace(_file(portal, home), msgspec.json.encode(pairing), mode=files.PRIVATE)


def end(portal: Portal, home: str) -> None:
    """End a home's pairing, if it has one."""
    _file(portal, home).unlink(missing_ok=True)


def mandate_for(portal: Portal, household: Household, found: custody.Custody, own_agent: str) -> ContractCall:
    """Build the call that gives the agent's mandate to the key `own_agent`; if empty, to the hosted key."""
    public_key = custody.agent_key(portal, replace(household, own_agent=own_agent))
    new_id = agent_id(portal.town.party(household.home), public_key)
    # If an earlier move was interrupted, the old key is already revoked, and the new key holds the mandate.
    holder = found.agent or next((each for each in found.agents if each.client_id == new_id), None)
    mandate = (holder and holder.mandate) or usual_mandate(
        household, portal.own_prices(household.home).tariff, now_s=int(portal.now_s())
    )
    return custody.authorisation(portal, household.home, mandate, public_key=public_key)


def record_move(portal: Portal, home: str, own_agent: str, model: HomeEquipment) -> Household:
    """Record where a home's agent runs, and replace its device model with `model`."""
    household = portal.records.change_household(
        home, own_agent=own_agent, car_wish=None, learns_house=UNSET, has_sun=UNSET, **asdict(model)
    )
    if own_agent:
        household = portal.records.change_household(home, appliances=UNSET)
        portal.records.forget_plan(home)
        portal.mandates.note(custody.agent_client_id(portal, household), holds=True)
    return household


def keys_to_end(portal: Portal, before: Household, after: Household, found: custody.Custody) -> list[str]:
    """Return the client ids of the agent keys that must be revoked after the agent has moved."""
    party_id = portal.town.party(before.home)
    hosted = replace(before, own_agent="")
    old, own, new = (agent_id(party_id, custody.agent_key(portal, each)) for each in (before, hosted, after))
    return [each.client_id for each in found.agents if each.client_id in {old, own} - {new}]


def move(
    portal: Portal, household: Household, found: custody.Custody, own_agent: str, model: HomeEquipment
) -> None:
    """Move an agent: authorise its new key, revoke the old one, record the move. May raise `ClientError`.

    The utility must hold the home's key. An empty `own_agent` moves the agent back to the utility.
    """
    member = portal.town.member(household.home)
    after = replace(household, own_agent=own_agent)
    signing.submit(mandate_for(portal, household, found, own_agent), member)
    for client_id in keys_to_end(portal, household, after, found):
        signing.submit(ContractCall("registry:revoke_agent", ClientId(client_id=client_id)), member)
    record_move(portal, household.home, own_agent, model)
    end(portal, household.home)


def _digest(code: str) -> str:
    return sha256(plain_code(code).encode(errors="replace")).hexdigest()


def _file(portal: Portal, home: str) -> Path:
    return portal.town.keys / home / PAIRING
