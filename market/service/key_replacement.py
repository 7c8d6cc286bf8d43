"""Replace the stolen or damaged private key of an officer, a grid operator or a hosted agent.

The new key is first stored next to the old one, then registered on the ledger, and only then moved into the
old key's place. Every step can therefore be repeated if the process is killed.
"""

import shutil
from contextlib import aclosing, suppress
from pathlib import Path
from typing import NamedTuple

from chaincode.accounts.records import Account, Party
from chaincode.api import NotFound, Page
from chaincode.registry import keys
from chaincode.registry.homes import NO_CERTIFICATE
from chaincode.registry.records import AgentKey, Binding, Client, ClientId, PageOfAgents
from identity import digests, files
from identity.certificates import Authority
from identity.credentials import AgentIdentity, ClientIdentity, SigningKey, is_in_token, load_pem, to_pem
from identity.errors import IdentityError
from identity.parsing import parse
from market.endpoint import Endpoint
from market.households.household import Household
from market.office.changes.change_log import log_new_key
from market.service.market import submit_once
from market.service.renewal import (
    LAST_MOMENTS_S,
    PENDING,
    KeyRenewal,
    RenewalRefused,
    bring_agents,
    homes_with_keys,
)
from market.storage.folder import GRID_OPERATOR, METER_ADMIN, METER_RELAY, OFFICERS, PAIRING, Town
from market.storage.key_faults import NEXT, NEXT_OWN
from market.storage.records import Records
from market.storage.records.change_log import ChangeSubject
from network.client import AsyncClient, Refused


class ReplacedKey(NamedTuple):
    """The ledger's IDs of the old and the new key; `may_act` is False for an agent without a mandate."""

    old_id: str
    new_id: str
    may_act: bool = True


async def replace_key(town: Town, endpoint: Endpoint, name: str, *, take_back: bool = False) -> ReplacedKey:
    """Replace the key of an officer, or of a home's hosted agent, while the service is stopped.

    `take_back` also revokes the home's keys on computers and in browsers; the market then hosts its agent. If
    the home's own key cannot be read, that key is replaced too.

    Raises
    ------
    RenewalRefused : `name` is neither an officer nor a home, or the market cannot replace this key; nothing
        has changed
    ClientError : the ledger call failed; the old key may already be revoked, and calling again completes the
        replacement
    """
    known = (*OFFICERS, GRID_OPERATOR, *map(town.late_officer_name, (METER_ADMIN, METER_RELAY)))
    officers = [each for each in known if (town.keys / each).is_dir()]
    with town.records() as records:
        records.require_writable()  # the replacement must be recorded in the change log
        home = next((each for each in homes_with_keys(town, records) if each.home == name), None)
        if home is None and name not in officers:
            raise RenewalRefused(f"{name}: is no home, and none of the officers {', '.join(officers)}")
        if home is None and take_back:
            raise RenewalRefused(f"--take-back: is for homes, and {name} is an officer; leave it out")
        if home is not None and not (home.is_hosted or take_back):
            raise RenewalRefused(
                f"{name}: its agent runs at home, where its key is; the family revokes it in the portal "
                "under Keys, and pairs a new one; or end all of the home's keys with --take-back"
            )
        if (home is None or not _has_own_key(town, name)) and is_in_token(town.keys / name / "client.key"):
            raise RenewalRefused(
                f"{name}: its key is in a hardware token, and a new one would be a plain file"
            )
        if any((town.keys / name).glob(f"{PENDING}*.pem")):
            raise RenewalRefused(
                f"{name}: its renewal was interrupted; run `wattloom market renew-keys` first"
            )
        async with aclosing(KeyRenewal(town, endpoint, Authority.load(town.keys / "ca"))) as renewal:
            if not await renewal.follow_authority():
                raise RenewalRefused(
                    "the organisation has handed over to another authority; name its folder to "
                    "`wattloom market renew-keys --authority` first"
                )
            if home is None:
                replaced = await _of_officer(town, renewal, name)
                log_new_key(records, name, replaced.old_id, replaced.new_id)
            else:
                await _of_damaged_home(town, records, renewal, name, take_back=take_back)
                replaced = await _of_agent(town, renewal, home, take_back=take_back)
                if not home.is_hosted:
                    records.change_household(name, own_agent="")
                log_new_key(records, "agent", replaced.old_id, replaced.new_id, home=name)
    _discard(town.keys / name / NEXT)
    return replaced


async def _of_officer(town: Town, renewal: KeyRenewal, name: str) -> ReplacedKey:
    folder = town.keys / name
    if not (folder / NEXT).exists():
        draft = _draft(folder / NEXT)
        renewal.certify(town.member(name), SigningKey.generate()).save(draft)
        _keep(draft)
    new = ClientIdentity.load(folder / NEXT)
    old_id = digests.client_id(load_pem(folder / "client.pem")[0])
    await _bind(town, renewal, name, new, {old_id})
    _install(new, folder)
    return ReplacedKey(old_id, new.client_id)


async def replace_grid_operator(town: Town, endpoint: Endpoint, name: str, new: ClientIdentity) -> None:
    """Revoke the keys handed to a grid operator, and activate `new`. Raises as `replace_key` does."""
    with town.records() as records, records.change_log() as log:
        logged = [each.fields for each in log.entries(home="") if each.subject is ChangeSubject.GRID_OPERATOR]
    old_ids = {key.after for named, key in logged if named.after == name and len(key.after) == 64}
    async with aclosing(KeyRenewal(town, endpoint, Authority.load(town.keys / "ca"))) as renewal:
        bound = await renewal.bound_to(name, new)
        used = await renewal.read(keys.client(bound), Client) if bound else None
        client = renewal.registrar.acting_as(new)
        party = Party(party_id=town.party(name))
        if not (used.role == GRID_OPERATOR if used else old_ids or await _has_account(client, party)):
            raise RenewalRefused(
                f"{name}: is no grid operator with a key; check --name, or leave --replace out"
            )
        await _bind(town, renewal, name, new, old_ids)
        # The first transaction binds a party to its key. Send one now, because an old key that is missing
        # from the log could otherwise claim a party that has never acted.
        await submit_once(client, "accounts:open", party)
    with town.records() as records:
        log_new_key(records, name, bound or "", new.client_id)


async def _has_account(client: AsyncClient, party: Party) -> bool:
    try:
        await client.evaluate("accounts:statement", party, Account)
    except Refused as refusal:
        if refusal.code != NotFound.code:
            raise
        return False
    return True


async def _bind(town: Town, renewal: KeyRenewal, name: str, new: ClientIdentity, old_ids: set[str]) -> None:
    """Make `new` a party's active certificate on the ledger, and revoke its other certificates."""
    # Revoke first, so that an old key cannot claim a party that has never acted.
    for old_id in sorted(old_ids - {new.client_id}):
        await submit_once(renewal.registrar, "registry:revoke_client", ClientId(client_id=old_id))
    if (bound := await renewal.bound_to(name, new)) is not None:  # a thief's own certificate, perhaps
        await submit_once(renewal.registrar, "registry:revoke_client", ClientId(client_id=bound))
        binding = Binding(party_id=town.party(name), client_id=new.client_id)
        await submit_once(renewal.registrar, "registry:replace_client", binding)


async def _of_damaged_home(
    town: Town, records: Records, renewal: KeyRenewal, name: str, *, take_back: bool
) -> None:
    """Give a home a new key and certificate if its key is unreadable. Its agents keep their mandates."""
    staged = town.keys / name / NEXT_OWN
    if not staged.exists() and _has_own_key(town, name):
        return
    new = ClientIdentity.load(staged) if staged.exists() else renewal.certify_home(name)
    bound = await renewal.bound_to(name, new)
    old = _certificate_in(staged.parent)
    if bound == NO_CERTIFICATE:
        raise RenewalRefused(f"{name}: has left, so all its keys have ended already")
    if bound is not None and not take_back and not await _is_kept_here(renewal, staged.parent, bound):
        raise RenewalRefused(
            f"{name}: acts through a key that the market lacks, as in a browser; put its files back from a "
            "backup, or end that key with --take-back"
        )
    if not staged.exists():
        new.save(draft := _draft(staged))
        former = bound or (digests.client_id(old) if old else "")
        files.write_new(draft / "former", former.encode(), mode=files.PUBLIC)
        _keep(draft)
    former = (staged / "former").read_text()
    if bound is not None:
        binding = Binding(party_id=town.party(name), client_id=new.client_id)
        await submit_once(renewal.registrar, "registry:replace_client", binding)
    if former:  # otherwise a copy of the old key could claim a party that has never acted
        await submit_once(renewal.registrar, "registry:revoke_client", ClientId(client_id=former))
    if not take_back:
        await bring_agents(renewal.registrar.acting_as(new), former)
    _install(new, staged.parent)
    log_new_key(records, "certificate", former, new.client_id, home=name)
    _discard(staged)


async def _is_kept_here(renewal: KeyRenewal, folder: Path, bound: str) -> bool:
    """Tell whether a home's active key is the one in its folder, judging by the readable files."""
    old = _certificate_in(folder)
    found = await renewal.read(keys.client(bound), Client)
    if old and found is not None:
        return found.public_key == parse(old).spki
    return not (folder / f"{bound}.der").exists()


async def _of_agent(town: Town, renewal: KeyRenewal, household: Household, *, take_back: bool) -> ReplacedKey:
    """Replace a hosted agent's key, keeping its mandate and expiry. A revoked agent gets no mandate."""
    name = household.home
    if take_back:
        await end_browser_key(town, renewal, name)
    if not await renewal.is_accepted(name):
        raise RenewalRefused(
            f"{name}: has left, or keeps its own key in a browser, which alone can authorise an agent; let "
            "it give that key back, or end it with --take-back"
        )
    folder = town.keys / name
    home = town.member(name)
    if not (folder / NEXT).exists():
        draft = _draft(folder / NEXT)
        SigningKey.generate().save(draft / "agent.key")
        _keep(draft)
    new = AgentIdentity(SigningKey.load(folder / NEXT / "agent.key"), town.party(name))
    client = renewal.registrar.acting_as(home)
    listed = await client.evaluate("registry:list_agents", PageOfAgents(), Page[Client])
    live = {
        each.client_id: each for each in listed.items if take_back or each.authorised_by == home.client_id
    }
    old_id = _old_agent_id(town, household, live.keys() - {new.client_id})
    if take_back:  # first, for a home may have as many agents as the ledger allows
        for other_id in sorted(live.keys() - {old_id, new.client_id}):
            await submit_once(client, "registry:revoke_agent", ClientId(client_id=other_id))
    may_act = new.client_id in live
    if old_id != new.client_id:
        if (known := live.get(old_id)) is not None and known.mandate is not None:
            ledger = await client.describe()
            until_s = known.not_after_s
            until_s = until_s if ledger.market_clock is None else ledger.market_clock.market_s(until_s)
            if may_act := until_s > ledger.block_time_s + LAST_MOMENTS_S:
                again = AgentKey(public_key=new.key.public_key.spki, mandate=known.mandate, until_s=until_s)
                await client.submit("registry:authorise_agent", again)
        if any(each.client_id == old_id for each in listed.items):
            await submit_once(client, "registry:revoke_agent", ClientId(client_id=old_id))
    files.replace(folder / "agent.key", new.key.to_pem(), mode=files.PRIVATE)
    files.sync_folder(folder)
    return ReplacedKey(old_id, new.client_id, may_act)


def _old_agent_id(town: Town, household: Household, authorised: set[str]) -> str:
    """Return the client ID of a home's current agent.

    If the agent's key file is damaged, return the only authorised agent, or "" unless there is exactly one.
    """
    if household.own_agent:
        return digests.agent_id(town.party(household.home), bytes.fromhex(household.own_agent))
    with suppress(IdentityError):
        return town.agent(household.home).client_id
    return min(authorised) if len(authorised) == 1 else ""


async def end_browser_key(town: Town, renewal: KeyRenewal, name: str) -> None:
    """Make the key in the market folder a home's only active key again, and cancel its pairing."""
    own = town.member(name)
    bound = await renewal.bound_to(name, own)
    if bound == NO_CERTIFICATE:
        raise RenewalRefused(f"{name}: has left, so all its keys have ended already")
    if bound is not None:
        await submit_once(renewal.registrar, "registry:revoke_client", ClientId(client_id=bound))
        binding = Binding(party_id=town.party(name), client_id=own.client_id)
        await submit_once(renewal.registrar, "registry:replace_client", binding)
    for file in (town.keys / name).glob("*.der"):
        file.unlink()  # so that the browser cannot take over again
    (town.keys / name / PAIRING).unlink(missing_ok=True)  # or its key could still fetch a mandate


def _has_own_key(town: Town, home: str) -> bool:
    try:
        town.member(home)
    except IdentityError:
        return False
    return True


def _certificate_in(folder: Path) -> bytes:
    """Return a member's certificate, DER; empty if it cannot be read."""
    with suppress(IdentityError):
        return parse(load_pem(folder / "client.pem")[0]).der
    return b""


def _install(new: ClientIdentity, folder: Path) -> None:
    files.replace(folder / "client.key", new.key.to_pem(), mode=files.PRIVATE)
    files.replace(folder / "client.pem", to_pem(new.chain), mode=files.PUBLIC)
    files.sync_folder(folder)


def _draft(staged: Path) -> Path:
    draft = staged.with_suffix(".new")
    shutil.rmtree(draft, ignore_errors=True)
    files.make_folder(draft)
    return draft


def _discard(staged: Path) -> None:
    """Delete a new key's folder. It is renamed first, so that a crash cannot leave half of it in use."""
    shutil.rmtree(staged.rename(_draft(staged)))


def _keep(draft: Path) -> None:
    """Atomically and durably move a new key's folder into place, before the key is sent to the ledger."""
    files.sync_folder(draft)
    draft.rename(draft.with_suffix(""))
    files.sync_folder(draft.parent)
