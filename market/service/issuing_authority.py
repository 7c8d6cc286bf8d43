"""Give a market on a network an issuing CA: in place of the root key, or after the root was replaced.

The root CA is needed while these functions run, and its key is not stored. An interrupted call is simply
repeated.
"""

import asyncio
import shutil
from collections.abc import Sequence
from contextlib import aclosing
from enum import StrEnum
from pathlib import Path
from typing import Final

from chaincode.api import Page
from chaincode.api.versions import MARKET_CAS_LIMITED
from chaincode.registry import keys
from chaincode.registry.homes import HOME, NO_CERTIFICATE
from chaincode.registry.origins import ADMIN_ROLE, MARKET_ROLES
from chaincode.registry.records import (
    AgentKey,
    Binding,
    Client,
    ClientId,
    ClientStatus,
    Home,
    PageOfAgents,
    Replacement,
)
from identity import digests, files
from identity.certificates import Authority
from identity.credentials import ClientIdentity, SigningKey, is_in_token, load_pem, to_pem
from identity.errors import IdentityError
from identity.parsing import describe, parse
from market.endpoint import Endpoint
from market.households.household import Household
from market.readings.meter_enrolment import SIMULATED_METERS
from market.service.market import submit_once
from market.service.renewal import (
    AT_ONCE,
    PENDING,
    KeyRenewal,
    RenewalRefused,
    RenewalResult,
    delegate_members,
    homes_with_keys,
    is_outdated,
    officers_of,
    require_root,
)
from market.storage.folder import KEY_DAYS, METER_ADMIN, PAIRING, Town
from market.storage.key_faults import NEXT, NEXT_OWN
from network.client import AsyncClient
from wattloom import DAY_S

OLD_FILES: Final = ("*.der", f"{PENDING}*.pem", PAIRING)
"""Files in a member's folder that belong to its old keys: browsers' certificates, and unfinished work."""

TAKEN_BACK_NOTE: Final = "taken-back"
"""A file in a home's folder while `recertify` takes its key back from a browser. It holds the old root."""

LOOKS, NEXT_BLOCK_S = 10, 0.5


class NewKeys(StrEnum):
    """The result of giving one member new keys."""

    DONE = "done"
    TAKEN_BACK = "taken_back"
    """The home acted through another key, as in a browser. The market holds its key again."""
    NO_MANDATE = "no_mandate"
    """The ledger had no mandate for the home's agent, so the new one has none either."""
    LEFT = "left"


async def remove_root_key(town: Town, endpoint: Endpoint, root: Authority) -> dict[str, RenewalResult]:
    """Move a stopped market's members to a new issuing CA, whose key takes the place of the root key.

    Members keep their keys. Certificates of browsers and meters stay, and are delegated to the issuing CA.

    Raises
    ------
    RenewalRefused, ClientError : finished steps remain valid, and the next call does the rest
    """
    async with aclosing(await _open_root(town, endpoint, root)) as renewal:
        if parse(_root_of(town)).spki != root.public_key.spki:
            raise RenewalRefused("--authority: is not this market's root CA; use `wattloom market recertify`")
        homes = _homes(town)
        root = await _hand_over(town, renewal, homes)
    key = Authority.load(town.keys / "ca").key if town.has_issuing_authority() else None
    async with aclosing(KeyRenewal(town, endpoint, root.issue_market_authority(key))) as renewal:
        renewal.save_authority()  # first, so that no member gets a certificate of a key that a crash loses
        return await renewal.renew_members([*officers_of(town, homes), *(each.home for each in homes)], homes)


async def recertify(town: Town, endpoint: Endpoint, root: Authority) -> dict[str, NewKeys]:
    """Give a stopped market a new issuing CA and new keys, after a vote has replaced its root CA.

    Agents keep their mandates. An agent at home also keeps its key, which was never in the market's folder.

    Raises
    ------
    RenewalRefused, ClientError : finished steps remain valid, and the next call does the rest
    """
    async with aclosing(await _open_root(town, endpoint, root)) as renewal:
        replaced = await renewal.read(keys.replacement(town.settings.organisation), Replacement)
        if replaced is None:
            raise RenewalRefused(
                "the members have not replaced this market's root CA, so its old keys would stay valid; "
                "begin with `wattloom network replace-ca`"
            )
        if parse(_root_of(town)).spki == root.public_key.spki:
            raise RenewalRefused(
                "the market already has its keys from this root CA, so nothing is left to do; if these keys "
                "are stolen too, begin again with `wattloom network replace-ca`"
            )
        homes = _homes(town)
        root = await _hand_over(town, renewal, homes)
    async with aclosing(KeyRenewal(town, endpoint, root.issue_market_authority())) as renewal:
        by_name = {each.home: each for each in homes}
        turn = asyncio.Semaphore(AT_ONCE)

        async def renew(name: str) -> tuple[str, NewKeys]:
            async with turn:
                return name, await _give_new_keys(town, renewal, name, by_name.get(name))

        outcomes = dict(await asyncio.gather(*map(renew, [*_officers(town, homes), *by_name])))
        for pattern in ("client.key", "client.pem"):  # simulated meters then enrol again
            for file in town.path.glob(f"{SIMULATED_METERS}/*/{pattern}"):
                file.unlink()
        renewal.save_authority()  # last, because the old CA's files show that this is unfinished
    for note in town.keys.glob(f"*/{TAKEN_BACK_NOTE}"):
        note.unlink()
    return outcomes


async def _open_root(town: Town, endpoint: Endpoint, root: Authority) -> KeyRenewal:
    """Connect as the root CA; raise `RenewalRefused` unless the ledger has that CA and limits issuing CAs."""
    if not town.settings.ledger.gateways:
        raise RenewalRefused(f"{town.path}: has its own ledger, which only this market's CA can use")
    require_root(town, root)
    renewal = KeyRenewal(town, endpoint, root, stores_authority=False)
    try:
        if (rules := (await renewal.registrar.describe()).rules_version) < MARKET_CAS_LIMITED:
            raise RenewalRefused(f"the network runs rules {rules}; vote for rules {MARKET_CAS_LIMITED} first")
        for _ in range(LOOKS):
            if await renewal.follow_authority():
                break
            await asyncio.sleep(NEXT_BLOCK_S)  # a new CA can be proven only once another block has followed
        else:
            raise RenewalRefused("--authority: the organisation has handed over to another CA; name that one")
    except BaseException:
        await renewal.aclose()
        raise
    return renewal


def _root_of(town: Town) -> bytes:
    return load_pem(town.keys / "ca" / "ca.pem")[-1]


def _homes(town: Town) -> list[Household]:
    with town.records() as records:
        return homes_with_keys(town, records)


def _officers(town: Town, homes: Sequence[Household]) -> dict[str, str]:
    """Return each officer's role by its name. Their keys are not read, as a crash may have mixed them."""
    names = {file.parent.name for file in town.keys.glob("*/client.pem")} - {each.home for each in homes}
    names -= {file.parent.name for file in town.keys.glob("*/agent.key")}  # these are homes without a record
    stated = {name: describe(_certificate_of(town, name)).membership for name in sorted(names)}
    return {name: each.role for name, each in stated.items() if each is not None and each.role != HOME}


def _certificate_of(town: Town, name: str) -> bytes:
    return load_pem(town.keys / name / "client.pem")[0]


async def _hand_over(town: Town, root: KeyRenewal, homes: Sequence[Household]) -> Authority:
    """End the market's own administrator, delegate its members, and return a root that allows a CA below."""
    officers = _officers(town, homes)
    administrators = [
        name
        for name, role in officers.items()
        if role == ADMIN_ROLE and (name.startswith(METER_ADMIN) or town.is_simulated)
    ]
    for name, role in officers.items():
        common_name = parse(_certificate_of(town, name)).common_name
        if name not in administrators and (role not in MARKET_ROLES or common_name != name):
            raise RenewalRefused(
                f"{town.keys / name}: holds {common_name} in the role {role}, which is no officer of the "
                "market; move that folder elsewhere"
            )
    for name in administrators:
        ended = ClientId(client_id=digests.client_id(_certificate_of(town, name)))
        await submit_once(root.registrar, "registry:revoke_client", ended)
        shutil.rmtree(town.keys / name)
    await delegate_members(town, root.registrar)
    if not root.authority.allows_intermediate:
        await root.renew_authority(path_length=1)
    return root.authority


async def _give_new_keys(town: Town, renewal: KeyRenewal, name: str, home: Household | None) -> NewKeys:
    folder = town.keys / name
    key = town.member(name).key if is_in_token(folder / "client.key") else SigningKey.generate()
    stated = None if home else describe(_certificate_of(town, name)).membership
    new = renewal.certify_as(name, key, stated.role if stated else HOME, stated.attributes if stated else {})
    bound = await renewal.bound_to(name, new)
    was_in_browser = _note_browser_key(town, folder, bound)
    # A thief may have bound a registered home to no certificate, too.
    has_left = (
        home is not None
        and bound == NO_CERTIFICATE
        and not await renewal.read(keys.home(town.party(name)), Home)
    )
    if bound is not None and not has_left:
        binding = Binding(party_id=town.party(name), client_id=new.client_id)
        await renewal.registrar.submit("registry:replace_client", binding)
    _install(new, folder)
    if home is None:
        return NewKeys.DONE
    hosted = SigningKey.generate()
    if has_left or bound is None:  # the service authorises its agent when it registers the home
        _install_agent(hosted, folder)
        return NewKeys.LEFT if has_left else NewKeys.DONE
    if not await _give_new_agent(town, renewal, renewal.registrar.acting_as(new), home, hosted):
        return NewKeys.NO_MANDATE
    return NewKeys.TAKEN_BACK if was_in_browser else NewKeys.DONE


def _note_browser_key(town: Town, folder: Path, bound: str | None) -> bool:
    """Tell whether a member's key was in a browser, and store that fact for a repeated call."""
    note = folder / TAKEN_BACK_NOTE
    if (folder / f"{bound}.der").exists():
        files.replace(note, _root_of(town), mode=files.PUBLIC)
        files.sync_folder(folder)
    return note.exists() and note.read_bytes() == _root_of(town)


async def _give_new_agent(
    town: Town, renewal: KeyRenewal, client: AsyncClient, home: Household, hosted: SigningKey
) -> bool:
    """Pass the mandate of a home's agent on, and revoke all other agents; tell whether it had a mandate."""
    try:
        old_hosted = town.agent(home.home).key.public_key.spki
    except IdentityError:
        old_hosted = b""
    old_key = bytes.fromhex(home.own_agent) or old_hosted
    new_key = bytes.fromhex(home.own_agent) or hosted.public_key.spki
    listed = (await client.evaluate("registry:list_agents", PageOfAgents(), Page[Client])).items
    old = next(
        (each for each in listed if (each.public_key, each.status) == (old_key, ClientStatus.ACTIVE)), None
    )
    if old is None and home.is_hosted:
        # An interrupted restore has passed the mandate to a key that is lost. No thief has the new CA.
        active = (each for each in listed if each.status is ClientStatus.ACTIVE)
        passed_on = [
            each for each in active if not await is_outdated(town, renewal.registrar, each.authorised_by)
        ]
        old = passed_on[0] if len(passed_on) == 1 else None
    for other in (each for each in listed if each is not old):  # first, as a thief may have filled the list
        await client.submit("registry:revoke_agent", ClientId(client_id=other.client_id))
    if old is not None and old.mandate is not None:
        until_s = (await client.describe()).block_time_s + KEY_DAYS * DAY_S
        again = AgentKey(public_key=new_key, mandate=old.mandate, until_s=until_s)
        await client.submit("registry:authorise_agent", again)
    _install_agent(hosted, town.keys / home.home)
    if old is not None and old_key != new_key:  # last, so that a repeated call still finds the mandate
        await client.submit("registry:revoke_agent", ClientId(client_id=old.client_id))
    return old is not None


def _install(new: ClientIdentity, folder: Path) -> None:
    if not is_in_token(folder / "client.key"):
        files.replace(folder / "client.key", new.key.to_pem(), mode=files.PRIVATE)
    files.replace(folder / "client.pem", to_pem(new.chain), mode=files.PUBLIC)
    for file in [file for pattern in OLD_FILES for file in folder.glob(pattern)]:
        file.unlink()
    for staged in (NEXT, NEXT_OWN):
        shutil.rmtree(folder / staged, ignore_errors=True)
    files.sync_folder(folder)


def _install_agent(key: SigningKey, folder: Path) -> None:
    files.replace(folder / "agent.key", key.to_pem(), mode=files.PRIVATE)
    files.sync_folder(folder)
