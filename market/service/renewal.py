"""Renew a market's certificates before they expire: the CA's, the members', and the ledger's for TLS.

Keys stay, so each renewal replaces one file, and an earlier backup can still prove who it is. The ledger
binds a party to one certificate, and an agent to the certificate that has authorised it: both move to the new
one. Every step can be done again after a kill.
"""

import asyncio
import secrets
import time
from collections.abc import Collection, Iterable, Mapping
from contextlib import aclosing
from enum import StrEnum
from pathlib import Path
from typing import Final, TypeVar

from chaincode.api import Page, Record
from chaincode.api.records import decode
from chaincode.api.versions import EXPIRED_CAS_RENEWABLE
from chaincode.registry import keys
from chaincode.registry.errors import CertificateRefused, PartyBound
from chaincode.registry.homes import HOME, NO_CERTIFICATE
from chaincode.registry.origins import ADMIN_ROLE
from chaincode.registry.records import (
    MAX_DELEGATED,
    AgentKey,
    Binding,
    CertificateStanding,
    Client,
    ClientId,
    FormerHome,
    Organisation,
    Origin,
    PageOfAgents,
    Parties,
    Replacement,
    Succession,
)
from identity import files
from identity.certificates import BACKDATE_S, Authority
from identity.credentials import ClientIdentity, SigningKey, load_pem, to_pem
from identity.digests import succession_statement
from identity.errors import IdentityError
from identity.parsing import describe, parse
from identity.tls import renew_tls_authority
from market.endpoint import Endpoint
from market.households.household import Household
from market.office.documents.bill_proofs import read_lineage
from market.readings.meter_enrolment import MarketIdentityFolder, has_identity_service
from market.service.market import submit_once
from market.storage.folder import KEY_DAYS, MEMBER_KEYS, PAIRING, Town
from market.storage.heartbeat import file_of
from market.storage.key_faults import key_fault
from market.storage.records import Records
from network.client import AsyncClient, Refused
from wattloom import DAY_S
from wattloom.errors import WattloomError

R = TypeVar("R", bound=Record)

PENDING: Final = "renewing-"
"""File prefix of a new certificate until the ledger has fully switched; the old certificate's ID follows."""

SUCCESSOR: Final = "successor.pem"
"""The file in `keys/ca` with the certificate that has followed an expired root CA."""

AT_ONCE: Final = 50
"""Number of members renewed concurrently; a network makes only a few blocks a second."""

LAST_MOMENTS_S: Final = 600
"""Least remaining validity of an agent key that is authorised again, s; the ledger refuses expired ones."""


class RenewalRefused(WattloomError):
    """The certificates cannot be renewed; the message says why."""


class RenewalResult(StrEnum):
    """The result of renewing one member's certificate."""

    RENEWED = "renewed"
    IN_BROWSER = "in_browser"
    """The home keeps its key in a browser, which alone can authorise its agents anew."""
    UNKNOWN_KEY = "unknown_key"
    """The home acts through a key that the market folder lacks, as after a restore."""
    DAMAGED_KEY = "damaged_key"
    """One of the home's key files cannot be read, so its certificate is not renewed."""
    LEFT = "left"


class KeyRenewal:
    """Renews certificates with the market's CA, and registers them on the ledger.

    It acts under names and keys of its own, which last a day and are never stored. So it needs no officer's
    certificate to be the one that the ledger knows. Pass `stores_authority=False` for a root CA whose key
    must not be written into the market's folder.
    """

    def __init__(
        self, town: Town, endpoint: Endpoint, authority: Authority, *, stores_authority: bool = True
    ) -> None:
        self._stores_authority = stores_authority
        self._town = town
        self._clock = endpoint.clock
        self.authority = authority
        self.registrar: Final = endpoint.client(self._clerk("registrar"))

    async def aclose(self) -> None:
        """Close the connection."""
        await self.registrar.close()

    async def read(self, key: str, kind: type[R]) -> R | None:
        """Return a record of the registry, if there is one."""
        return await _read(self._town, self.registrar, key, kind)

    async def follow_authority(self) -> bool:
        """Adopt the ledger's certificate of our CA key if newer; return whether that key is still the CA."""
        try:
            found = await self.read(keys.organisation(self._town.settings.organisation), Organisation)
        except Refused as refusal:
            raise RenewalRefused(
                f"the ledger refuses certificates of this authority ({refusal}); if the organisation has "
                "another one by now, name its folder with --authority, or use `wattloom market recertify` "
                "if the members have replaced it"
            ) from refusal
        own = parse(self.authority.chain[-1])
        present = own if found is None else parse(found.ca_certificate)
        if present.spki == own.spki and present.not_after_s > own.not_after_s:
            self.authority = Authority(self.authority.key, (*self.authority.chain[:-1], present.der))
        if present.spki == own.spki:
            self.save_authority()
        return present.spki == own.spki

    async def renew_authority(self, *, path_length: int = 0) -> None:
        """Issue a new certificate for the organisation's CA, and switch to it on the ledger.

        It allows as many CAs below it as the old one, and at least `path_length`.
        """
        own = parse(self.authority.certificate)
        renewed = _certified_again(self.authority, self._since_s(), path_length)
        if parse(renewed.certificate).not_after_s <= own.not_after_s and not path_length:
            return
        succession = Succession(
            ca_certificate=renewed.certificate,
            signature=self.authority.sign(succession_statement(renewed.certificate)),
            accept_until_s=await self._far_s(),  # other copies of the old one serve until it ends
        )
        await self.registrar.acting_as(self._clerk(ADMIN_ROLE)).submit(
            "registry:rotate_authority", succession
        )
        self.authority = renewed
        self.save_authority()

    async def renew_members(
        self, names: Iterable[str], homes: Iterable[Household], *, take_back: Collection[str] = ()
    ) -> dict[str, RenewalResult]:
        """Renew officers' and homes' certificates; those in `take_back` even if they use another key."""
        by_name = {each.home: each for each in homes}
        turn = asyncio.Semaphore(AT_ONCE)

        async def renew(name: str) -> tuple[str, RenewalResult]:
            async with turn:
                try:
                    return name, await self._renew(name, by_name.get(name), take_back=name in take_back)
                except IdentityError:
                    if name not in by_name or not key_fault(self._town, name):
                        raise
                has_left = await self.bound_to(name, self._clerk(HOME, name)) == NO_CERTIFICATE
                return name, RenewalResult.LEFT if has_left else RenewalResult.DAMAGED_KEY

        return dict(await asyncio.gather(*map(renew, names)))

    async def is_accepted(self, name: str) -> bool:
        """Tell whether a member may act through the certificate in its folder."""
        own = Binding(party_id=self._town.party(name), client_id=self._town.member(name).client_id)
        return await _is_accepted(self.registrar, own)

    async def _renew(self, name: str, home: Household | None, *, take_back: bool) -> RenewalResult:
        folder = self._town.keys / name
        old = self._town.member(name)
        if take_back:
            (folder / PAIRING).unlink(missing_ok=True)  # or its key could still fetch a mandate
        for pending in folder.glob(f"{PENDING}*.pem"):
            await self._move(name, home, pending, keeps_others=True)
            old = self._town.member(name)
        new = self.certify(old, old.key)
        bound = await self.bound_to(name, new)
        outcome = (
            RenewalResult.RENEWED
            if take_back and bound != NO_CERTIFICATE
            else await self._custody(old, bound)
        )
        if bound is None:  # else a copy of the old one could still take the party
            await submit_once(self.registrar, "registry:revoke_client", ClientId(client_id=old.client_id))
        if (
            bound is None or outcome is not RenewalResult.RENEWED
        ):  # the new certificate is used once the home gives its key back
            files.replace(folder / "client.pem", to_pem(new.chain), mode=files.PUBLIC)
            return outcome
        if home is not None:
            # Fail on a damaged key now, before the ledger revokes the home's agents.
            _agent_of(self._town, home)
        # Otherwise the browser's certificate could still declare private trades.
        if take_back and bound != old.client_id:
            await submit_once(self.registrar, "registry:revoke_client", ClientId(client_id=bound))
        pending = folder / f"{PENDING}{bound}.pem"
        files.replace(pending, to_pem(new.chain), mode=files.PUBLIC)
        files.sync_folder(folder)
        await self._move(name, home, pending, keeps_others=not take_back)
        return outcome

    async def _move(self, name: str, home: Household | None, pending: Path, *, keeps_others: bool) -> None:
        """Bind a party to its pending certificate, authorise its agents again, and install the file."""
        new = ClientIdentity(self._town.member(name).key, load_pem(pending))
        binding = Binding(party_id=self._town.party(name), client_id=new.client_id)
        await submit_once(self.registrar, "registry:replace_client", binding)
        if home is not None:
            former = pending.stem.removeprefix(PENDING)
            client = self.registrar.acting_as(new)
            own = _agent_of(self._town, home)
            await bring_agents(client, former, own=own, keeps_others=keeps_others)
        pending.replace(pending.with_name("client.pem"))  # noqa: ASYNC240 - one local rename
        files.sync_folder(pending.parent)
        if not keeps_others:
            for file in pending.parent.glob("*.der"):
                file.unlink()  # so that a lost browser cannot take over again

    async def bound_to(self, name: str, new: ClientIdentity) -> str | None:
        """Return the ID of the certificate that the ledger binds a party to; None if it has never acted."""
        asked = Binding(party_id=self._town.party(name), client_id=new.client_id)
        try:
            await self.registrar.acting_as(new).evaluate("registry:read_standing", asked, CertificateStanding)
        except Refused as refusal:
            if refusal.code != PartyBound.code:
                raise
            return str(refusal.details["client_id"])
        return None

    async def _custody(self, old: ClientIdentity, bound: str | None) -> RenewalResult:
        """Decide whether a member can be renewed, given the certificate that the ledger binds it to."""
        stated = describe(old.certificate).membership
        if bound in (None, old.client_id) or stated is None or stated.role != HOME:
            return RenewalResult.RENEWED
        if bound == NO_CERTIFICATE:
            return RenewalResult.LEFT
        if (self._town.keys / parse(old.certificate).common_name / f"{bound}.der").exists():
            return RenewalResult.IN_BROWSER
        found = await self.read(keys.client(str(bound)), Client)
        is_ours = found is not None and found.public_key == old.public_key.spki  # renewed after a backup
        return RenewalResult.RENEWED if is_ours else RenewalResult.UNKNOWN_KEY

    def certify(self, old: ClientIdentity, key: SigningKey) -> ClientIdentity:
        """Certify `key` for a member, with the name, role and attributes of its old certificate."""
        stated = describe(old.certificate).membership
        assert stated is not None, "a member's certificate has a role"  # noqa: S101 - for the type checker
        return self.certify_as(parse(old.certificate).common_name, key, stated.role, stated.attributes)

    def certify_as(
        self, name: str, key: SigningKey, role: str, attributes: Mapping[str, str]
    ) -> ClientIdentity:
        """Certify `key` for a member with this name, role and attributes."""
        chain = self.authority.certify_client(
            key.public_key,
            name,
            role=role,
            attributes=attributes,
            not_before_s=self._since_s(),
            days=KEY_DAYS,
        )
        return ClientIdentity(key, chain)

    def certify_home(self, name: str) -> ClientIdentity:
        """Create a new key and certificate for a home."""
        return self.authority.issue_client(name, role=HOME, not_before_s=self._since_s(), days=KEY_DAYS)

    def _clerk(self, role: str, name: str = "") -> ClientIdentity:
        own = parse(self.authority.certificate)
        if own.not_after_s < self._clock():
            raise RenewalRefused(
                f"the market's authority ended on {describe(own.der).not_after[:10]}; run `wattloom market "
                "renew-keys`, with --authority and the root CA's folder if the market has an issuing CA"
            )
        name = name or f"renewal-{secrets.token_hex(6)}"
        return self.authority.issue_client(name, role=role, not_before_s=self._since_s(), days=1)

    def _since_s(self) -> int:
        return max(int(self._clock()) - BACKDATE_S, parse(self.authority.certificate).not_before_s)

    async def _far_s(self) -> int:
        return (await self.registrar.describe()).block_time_s + KEY_DAYS * DAY_S

    def save_authority(self) -> None:
        """Store the CA in the market's folder, unless its key must stay out of it."""
        folder = self._town.keys / "ca"
        if self._stores_authority and load_pem(folder / "ca.pem") != self.authority.chain:
            if parse(load_pem(folder / "ca.pem")[0]).spki != self.authority.public_key.spki:
                (folder / "ca.key.new").unlink(missing_ok=True)
                self.authority.key.save(folder / "ca.key.new")
                (folder / "ca.key.new").replace(folder / "ca.key")
            files.replace(folder / "ca.pem", to_pem(self.authority.chain), mode=files.PUBLIC)
            files.sync_folder(folder)


def _certified_again(root: Authority, since_s: int, path_length: int = 0) -> Authority:
    own = parse(root.certificate)
    return Authority.create(
        own.common_name,
        organisation=own.organisation,
        not_before_s=since_s,
        path_length=max(own.extensions.path_length or 0, path_length),
        key=root.key,
    )


async def revive_authority(town: Town, endpoint: Endpoint, root: Authority) -> Authority:
    """Register a new certificate for the key of an expired root CA; return any other CA as it is.

    Raises
    ------
    RenewalRefused, ClientError : the ledger's rules are too old, or it does not answer
    """
    now_s = int(endpoint.clock())
    if len(root.chain) > 1 or parse(root.certificate).not_after_s >= now_s:
        return root
    renewed = _successor_of(town, root, now_s)
    since_s = max(now_s - BACKDATE_S, parse(renewed.certificate).not_before_s)
    name = f"renewal-{secrets.token_hex(6)}"
    async with endpoint.client(
        renewed.issue_client(name, role=ADMIN_ROLE, not_before_s=since_s, days=1)
    ) as admin:
        ledger = await admin.describe()
        if ledger.rules_version < EXPIRED_CAS_RENEWABLE:
            raise RenewalRefused(
                f"the organisation's CA has expired, and rules {ledger.rules_version} cannot renew it; ask "
                f"the members to vote for rules {EXPIRED_CAS_RENEWABLE}, or begin with "
                "`wattloom network replace-ca`"
            )
        succession = Succession(
            ca_certificate=renewed.certificate,
            signature=root.sign(succession_statement(renewed.certificate)),
            accept_until_s=max(ledger.block_time_s, now_s) + DAY_S,
        )
        try:
            await admin.submit("registry:rotate_authority", succession)
        except Refused as refusal:
            # Either an interrupted attempt has done this, or `follow_authority` will name the other CA.
            if refusal.code != CertificateRefused.code:
                raise
    return renewed


def _successor_of(town: Town, root: Authority, now_s: int) -> Authority:
    """Return an expired root's new certificate. It is stored, since the ledger will accept no second one."""
    file = town.keys / "ca" / SUCCESSOR
    if file.exists():
        stored = parse(load_pem(file)[0])
        if stored.spki == root.public_key.spki and stored.not_after_s > now_s:
            return Authority(root.key, (stored.der,))
    renewed = _certified_again(root, now_s - BACKDATE_S)
    files.replace(file, to_pem(renewed.chain), mode=files.PUBLIC)
    files.sync_folder(file.parent)
    return renewed


async def bring_agents(
    client: AsyncClient, former: str, *, own: bytes = b"", keeps_others: bool = True
) -> None:
    """Authorise the agents of the `former` certificate again, under the client's certificate.

    The agent with the public key `own` gets a new validity period. The other agents keep their expiry times.
    """
    listed = await client.evaluate("registry:list_agents", PageOfAgents(), Page[Client])
    live = {each.public_key: each for each in listed.items if each.authorised_by == former}
    if live and not keeps_others:
        live = {own: live.get(own) or next(iter(live.values()))}
    ledger = await client.describe()
    for public_key, each in live.items():
        until_s = ledger.block_time_s + KEY_DAYS * DAY_S
        if public_key != own:
            until_s = each.not_after_s
            until_s = until_s if ledger.market_clock is None else ledger.market_clock.market_s(until_s)
        if each.mandate is not None and until_s > ledger.block_time_s + LAST_MOMENTS_S:
            again = AgentKey(public_key=public_key, mandate=each.mandate, until_s=until_s)
            await client.submit("registry:authorise_agent", again)


async def finish_return(town: Town, registrar: AsyncClient, home: Household) -> None:
    """Switch a home that has moved back in to the certificate that was issued while it was away.

    The ledger takes a home back with its former certificate. If that certificate is revoked or belongs to a
    key in a browser, nothing is changed. This is safe to repeat.
    """
    party_id = town.party(home.home)
    new = town.member(home.home)
    agent = _agent_of(town, home)
    former = await _read(town, registrar, keys.former_home(party_id), FormerHome)
    if former is None or not former.client_id or former.client_id == new.client_id:
        return
    old = await _read(town, registrar, keys.client(former.client_id), Client)
    binding = Binding(party_id=party_id, client_id=new.client_id)
    if await is_outdated(town, registrar, former.client_id):  # the CA was replaced while the home was away
        await submit_once(registrar, "registry:replace_client", binding)
        await bring_agents(registrar.acting_as(new), former.client_id, own=agent, keeps_others=False)
        return
    if old is None or old.public_key != new.public_key.spki:
        return
    if await _is_accepted(registrar, Binding(party_id=party_id, client_id=old.client_id)):
        await submit_once(registrar, "registry:replace_client", binding)
    if await _is_accepted(registrar, binding):
        await bring_agents(registrar.acting_as(new), old.client_id, own=agent)


async def is_outdated(town: Town, registrar: AsyncClient, client_id: str) -> bool:
    """Tell whether a home's former certificate dates from before a vote replaced the organisation's CA."""
    name = town.settings.organisation
    replaced = await _read(town, registrar, keys.replacement(name), Replacement)
    if replaced is None or client_id == NO_CERTIFICATE:
        return False
    origin = await _read(town, registrar, keys.origin(name, client_id), Origin) or Origin()
    return origin.generation != replaced.generation


def _agent_of(town: Town, home: Household) -> bytes:
    """Return the public key of a home's own agent, at home or hosted. May raise `KeyFileError`."""
    return bytes.fromhex(home.own_agent) or town.agent(home.home).key.public_key.spki


async def _read(town: Town, registrar: AsyncClient, key: str, kind: type[R]) -> R | None:
    proof = await registrar.prove_state([("registry", key)], read_lineage(town))
    return next((decode(each.value.encode(), kind) for each in proof.values), None)


async def _is_accepted(registrar: AsyncClient, binding: Binding) -> bool:
    return (await registrar.evaluate("registry:read_standing", binding, CertificateStanding)).accepted


def homes_with_keys(town: Town, records: Records) -> list[Household]:
    """Return all homes except those whose keys an erasure has deleted."""
    return [
        each
        for each in records.households()
        if not each.wants_erasure or any((town.keys / each.home).glob("*.key"))
    ]


def officers_of(town: Town, homes: Iterable[Household]) -> list[str]:
    """Return the names of the members with a key in the market folder that are not homes."""
    names = {file.parent.name for file in town.keys.glob("*/client.pem")} - {each.home for each in homes}
    names -= {file.parent.name for file in town.keys.glob("*/agent.key")}  # these are homes without a record
    roles = {name: describe(town.member(name).certificate).membership for name in sorted(names)}
    return [name for name, stated in roles.items() if stated is not None and stated.role != HOME]


def require_root(town: Town, root: Authority) -> None:
    """Raise `RenewalRefused` unless this is a root CA of the market's organisation."""
    if root.organisation != town.settings.organisation:
        raise RenewalRefused(f"--authority: is of {root.organisation}, not {town.settings.organisation}")
    if len(root.chain) > 1:
        raise RenewalRefused("--authority: is an issuing CA; name the folder of the organisation's root CA")


async def delegate_members(town: Town, root_registrar: AsyncClient) -> None:
    """Let the market's issuing CA manage all of its members, also those with keys elsewhere."""
    names = {file.parent.name for file in town.keys.glob("*/client.pem")}
    names |= {note.stem for pattern in ("*.handed", "*.lost") for note in town.keys.glob(pattern)}
    with town.records() as records:
        names |= {each.home for each in records.households()}
        names |= {f"meter-{each.lfdi}" for each in records.certified_meters()}
    parties = [town.party(name) for name in sorted(names) if town.is_ledger_name(name)]
    for first in range(0, len(parties), MAX_DELEGATED):
        await root_registrar.submit(
            "registry:delegate_parties", Parties(party_ids=parties[first : first + MAX_DELEGATED])
        )


async def _renewed_issuing_authority(town: Town, endpoint: Endpoint, root: Authority) -> Authority:
    """Certify the issuing CA's key again; the root is renewed first if it has less than five years left."""
    require_root(town, root)
    async with aclosing(KeyRenewal(town, endpoint, root, stores_authority=False)) as renewal:
        if not await renewal.follow_authority():
            raise RenewalRefused("--authority: the organisation has handed over to another CA; name that one")
        ends_s = parse(renewal.authority.certificate).not_after_s
        if ends_s - endpoint.clock() < KEY_DAYS * DAY_S / 2 or not renewal.authority.allows_intermediate:
            await renewal.renew_authority(path_length=1)
        await delegate_members(town, renewal.registrar)
    return renewal.authority.issue_market_authority(Authority.load(town.keys / "ca").key)


async def _require_unreplaced(town: Town, endpoint: Endpoint, authority: Authority) -> None:
    """Refuse to certify the market's keys again if they are from before a replacement, and may be stolen."""
    if parse(load_pem(town.keys / "ca" / "ca.pem")[-1]).spki == parse(authority.chain[-1]).spki:
        return
    async with aclosing(KeyRenewal(town, endpoint, authority, stores_authority=False)) as renewal:
        await renewal.follow_authority()
        await _wait_until_provable(renewal.registrar)
        if await is_outdated(town, renewal.registrar, town.member("utility").client_id):
            raise RenewalRefused(
                "the members have replaced the organisation's CA, and renewing would make the old keys valid "
                "again; use `wattloom market recertify`"
            )


async def _wait_until_provable(client: AsyncClient) -> None:
    """Wait for the next block, because a proof does not show what the newest block has changed."""
    height = (await client.describe()).height + 1
    async for _ in client.blocks(height, to_height=height):
        pass


async def renew_keys(
    town: Town, endpoint: Endpoint, *, authority: Authority | None = None, take_back: Collection[str] = ()
) -> dict[str, RenewalResult]:
    """Renew all certificates of a market whose service is stopped; return the result for each member.

    Parameters
    ----------
    authority : the organisation's CA, if its key differs from the one in the market folder; a market with an
        issuing CA renews that CA with it, and does not store its key
    take_back : homes that shall act through their key in the market folder again

    Raises
    ------
    RenewalRefused, ClientError : finished steps remain valid, and the next call does the rest
    """
    with town.records() as records:
        homes = homes_with_keys(town, records)
    if unknown := set(take_back) - {each.home for each in homes}:
        raise RenewalRefused(
            f"--take-back {min(unknown)}: is not a home; see wattloom market homes {town.path}"
        )
    if authority is not None and authority.organisation != town.settings.organisation:
        raise RenewalRefused(f"--authority: is of {authority.organisation}, not {town.settings.organisation}")
    issuer = await revive_authority(town, endpoint, authority or Authority.load(town.keys / "ca"))
    if authority is not None:
        await _require_unreplaced(town, endpoint, issuer)
        if town.has_issuing_authority():
            issuer = await _renewed_issuing_authority(town, endpoint, issuer)
    async with aclosing(KeyRenewal(town, endpoint, issuer)) as renewal:
        if not await renewal.follow_authority():
            raise RenewalRefused(
                "the organisation has handed over to another authority; name its folder with --authority"
            )
        if len(renewal.authority.chain) == 1:  # only its root renews an intermediate
            await renewal.renew_authority()
        names = [*officers_of(town, homes), *(each.home for each in homes)]
        outcomes = await renewal.renew_members(names, homes, take_back=take_back)
    if not town.settings.ledger.gateways:
        renew_tls_authority(town.ledger().tls_path, now_s=int(time.time()))
    if has_identity_service(town):
        renew_tls_authority(MarketIdentityFolder(town).tls_path, now_s=int(time.time()))
    file_of(town, MEMBER_KEYS).unlink(missing_ok=True)
    return outcomes
