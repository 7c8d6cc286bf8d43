"""Custody of a home's key: the utility holds it until the home creates its own key in a browser.

The ledger binds a home to one certificate, and refuses all others with the agents that they have authorised.
So the ledger alone says who has custody. The town's folder only holds the certificates of browsers.
"""

from collections.abc import Sequence
from contextlib import suppress
from pathlib import Path
from typing import Final, NamedTuple

from chaincode.api import AlreadyExists, Page
from chaincode.api.context import Mandate
from chaincode.registry.errors import CertificateExpired, ClientRevoked, PartyBound
from chaincode.registry.records import AgentIds, AgentKey, Binding, Client, ClientId, Mandates, PageOfAgents
from identity import files
from identity.certificates import BACKDATE_S, Authority
from identity.digests import agent_id
from identity.parsing import parse
from identity.signatures import VerifyingKey
from market.holds.declarations import IN_BROWSER
from market.households.household import Household
from market.portal.context import Portal
from market.portal.signing import BrowserKey, ContractCall, client_of, submit
from market.storage.folder import KEY_DAYS
from network.client import Refused
from network.transactions import Signer
from wattloom import DAY_S

LIST_AGENTS: Final = ContractCall("registry:list_agents", PageOfAgents())

KEPT_CERTIFICATES: Final = 5
"""Number of certificates kept for browsers that have begun to take over a home's key."""


class Custody(NamedTuple):
    """The keys that act for a home.

    Attributes
    ----------
    client_id : of the home's own key
    browser : that key, if a browser keeps it
    agents : the keys that it has authorised
    hosted : the one of them with which the utility's agent and the portal trade; None if it is revoked
    agent : the one with which its agent trades, wherever that runs; None if it is revoked
    """

    client_id: str
    browser: BrowserKey | None
    agents: list[Client]
    hosted: Client | None
    agent: Client | None = None


def custody_of(portal: Portal, home: str) -> Custody:
    """Ask the ledger which keys act for a home.

    Raises
    ------
    Refused : the home's key is none that the portal knows, as after the home has left
    ClientError : the ledger does not answer
    """
    member = portal.town.member(home)
    agent = portal.town.agent(home)
    browser = None
    household = _household(portal, home)
    try:
        listed = _agents(member)
    except Refused as refusal:
        if refusal.code == PartyBound.code:
            browser = browser_key(portal, home, str(refusal.details["client_id"]))
        if browser is None:
            raise
        listed = _agents_unless_ended(agent) or _agents_as_seen(portal, household, browser)
    client_id = (browser or member).client_id
    agents = [each for each in listed if each.authorised_by == client_id]
    by_id = {each.client_id: each for each in agents}
    own_id = agent_client_id(portal, household)
    return Custody(client_id, browser, agents, by_id.get(agent.client_id), by_id.get(own_id))


def agent_key(portal: Portal, household: Household) -> bytes:
    """Return the public key of a home's agent, wherever that runs."""
    return bytes.fromhex(household.own_agent) or portal.town.agent(household.home).key.public_key.spki


def agent_client_id(portal: Portal, household: Household) -> str:
    """Return the ledger's ID of the key of a home's agent."""
    return agent_id(portal.town.party(household.home), agent_key(portal, household))


def has_mandate(portal: Portal, household: Household) -> bool:
    """Tell whether the ledger accepts the key of a home's agent: not revoked, expired or moved out."""
    client_id = agent_client_id(portal, household)

    def ask(client_ids: Sequence[str]) -> list[bool]:
        with client_of(portal.town.member("utility")) as client:
            found = client.evaluate("registry:read_mandates", AgentIds(client_ids=list(client_ids)), Mandates)
        return [each is not None for each in found.mandates]

    def is_in_read_model() -> bool:
        party_id = portal.town.party(household.home)
        home = portal.views.home(party_id)
        agents = portal.views.agents(party_id)
        is_known = any(each.client_id == client_id and portal.now_s() <= each.until_s for each in agents)
        return is_known and home is not None and home.closed is None

    return portal.mandates.holds(client_id, ask, is_in_read_model)


def certify(portal: Portal, home: str, public_key: VerifyingKey) -> BrowserKey:
    """Issue a certificate for a browser's key; the ledger refuses the key until `bind` is called."""
    since_s = int(portal.ledger().clock()) - BACKDATE_S
    authority = Authority.load(portal.town.keys / "ca")
    key = BrowserKey(
        authority.certify_client(
            public_key, home, role="home", attributes=IN_BROWSER, not_before_s=since_s, days=KEY_DAYS
        )
    )
    with suppress(FileNotFoundError):  # another request for this home may be deleting the same files
        newest_first = sorted(_certificates(portal, home), key=lambda file: -file.stat().st_mtime)
        for old in newest_first[KEPT_CERTIFICATES:]:
            old.unlink()
    files.write_new(portal.town.keys / home / f"{key.client_id}.der", key.chain[0], mode=files.PUBLIC)
    return key


def browser_key(portal: Portal, home: str, client_id: str) -> BrowserKey | None:
    """Return a key that was certified for a home; None if there is no such key."""
    for file in _certificates(portal, home):
        if file.stem == client_id:
            certificate = file.read_bytes()
            issuers = portal.town.member(home).chain[1:]
            # The root has issued it if the market got its issuing CA later.
            is_of_root = parse(certificate).issuer == parse(issuers[-1]).subject
            return BrowserKey((certificate, *(issuers[-1:] if is_of_root else issuers)))
    return None


def bind(portal: Portal, home: str, key: Signer) -> None:
    """Make `key` the only key with which the home acts on the ledger. May raise `ClientError`."""
    binding = Binding(party_id=portal.town.party(home), client_id=key.client_id)
    submit(ContractCall("registry:replace_client", binding), portal.town.member("registrar"))


def hand_back(portal: Portal, home: str, custody: Custody) -> None:
    """Return custody of a home's key to the utility, and authorise its agent again; raise `ClientError`."""
    member = portal.town.member(home)
    # Revoke first, because the ledger may execute the next step even after the portal has timed out.
    if custody.browser is not None:
        _revoke(portal, custody.browser)
    bind(portal, home, member)
    for file in _certificates(portal, home):
        # So that a browser cannot finish a takeover of the key that it has already begun.
        file.unlink(missing_ok=True)
    if custody.agent is not None and custody.agent.mandate is not None:
        submit(authorisation(portal, home, custody.agent.mandate), member)


def authorisation(portal: Portal, home: str, mandate: Mandate, *, public_key: bytes = b"") -> ContractCall:
    """Build the call that authorises a key, by default the agent's, to trade for a home.

    The call is the same throughout a UTC day, so it can be rebuilt after a browser has signed it.
    """
    until_s = (int(portal.now_s()) // DAY_S + KEY_DAYS) * DAY_S
    public_key = public_key or agent_key(portal, _household(portal, home))
    return ContractCall(
        "registry:authorise_agent", AgentKey(public_key=public_key, mandate=mandate, until_s=until_s)
    )


def _revoke(portal: Portal, key: BrowserKey) -> None:
    call = ContractCall("registry:revoke_client", ClientId(client_id=key.client_id))
    try:
        submit(call, portal.town.member("registrar"))
    except Refused as refusal:
        if refusal.code != AlreadyExists.code:
            raise


def _household(portal: Portal, home: str) -> Household:
    return portal.records.household(home) or Household(home=home, meter="")


def _certificates(portal: Portal, home: str) -> list[Path]:
    return list((portal.town.keys / home).glob("*.der"))


def _agents(signer: Signer) -> list[Client]:
    with client_of(signer) as client:
        return list(client.evaluate(*LIST_AGENTS, Page[Client]).items)


def _agents_unless_ended(agent: Signer) -> list[Client]:
    """Return the home's agents, queried with an agent's key; none if that key has ended."""
    try:
        return _agents(agent)
    except Refused as refusal:
        if refusal.code not in {ClientRevoked.code, CertificateExpired.code}:
            raise
        return []


def _agents_as_seen(portal: Portal, household: Household, browser: BrowserKey) -> list[Client]:
    """Return the agent keys from the read model, when the portal has no key that may query the ledger."""
    party_id = portal.town.party(household.home)
    return [
        Client(
            client_id=each.client_id,
            party_id=party_id,
            organisation=portal.town.settings.organisation,
            role="home",
            attributes={},
            not_before_s=0,
            not_after_s=each.until_s,
            public_key=b"",
            mandate=Mandate(
                limit_wh=each.limit_wh,
                highest_nano_per_wh=each.highest_nano_per_wh,
                lowest_nano_per_wh=each.lowest_nano_per_wh,
            ),
            authorised_by=browser.client_id,
        )
        for each in portal.views.agents(party_id)
        if each.client_id != portal.town.agent(household.home).client_id
    ]
