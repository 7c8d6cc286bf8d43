"""Certify, revoke and list the keys with which administrators propose and vote in a browser."""

import time
from datetime import UTC, date, datetime
from hashlib import sha256
from typing import Final

import msgspec

from chaincode.api.context import VOTER_ROLE
from chaincode.api.records import split_party
from chaincode.api.versions import VOTING_KEYS
from chaincode.registry.errors import ClientRevoked
from chaincode.registry.records import ClientId, OrganisationId
from chaincode.registry.voting_keys import VotingCertificate, VotingKeys
from identity.certificates import BACKDATE_S, Authority
from identity.errors import IdentityRejected
from identity.parsing import parse
from identity.signatures import VerifyingKey
from network.client import Client, Refused
from network.consortium.errors import ConsortiumError
from network.consortium.layout import NetworkFolder
from network.consortium.renewal import registrar_client

PREFIX: Final = "voter-"
"""What precedes a holder's name in the name of a voting key's party."""


class VotingKey(msgspec.Struct, frozen=True, kw_only=True):
    """A certified voting key; `public_key` is its DER SubjectPublicKeyInfo, hexadecimal."""

    holder: str
    client_id: str
    public_key: str
    fingerprint: str
    last_day: date


def list_keys(client: Client, organisation: str) -> list[VotingKey] | None:
    """Return an organisation's valid voting keys; None under rules that have none."""
    if client.describe().rules_version < VOTING_KEYS:
        return None
    found = client.evaluate(
        "registry:list_voting_keys", OrganisationId(organisation=organisation), VotingKeys
    )
    return [
        VotingKey(
            holder=split_party(key.party_id)[1].removeprefix(PREFIX),
            client_id=key.client_id,
            public_key=key.public_key.hex(),
            fingerprint=sha256(key.public_key).digest()[:8].hex("-", 2),
            last_day=datetime.fromtimestamp(key.not_after_s, UTC).date(),
        )
        for key in found.keys
        if key.not_after_s >= time.time()
    ]


def certify(network: NetworkFolder, root: Authority, holder: str, public_key: str) -> None:
    """Certify a browser's key, in place of the holder's earlier one. May raise `ClientError`."""
    try:
        key = VerifyingKey(bytes.fromhex(public_key))
    except (ValueError, IdentityRejected):
        raise ConsortiumError(
            "--certify: is no public key; copy the whole command from the console"
        ) from None
    name = PREFIX + holder
    start_s = max(int(time.time()) - BACKDATE_S, parse(root.certificate).not_before_s)
    chain = root.certify_client(key, name, role=VOTER_ROLE, not_before_s=start_s)
    request = VotingCertificate(party_id=f"{root.organisation}.{name}", chain=list(chain))
    with registrar_client(network, root) as client:
        try:
            client.submit("registry:enrol_voting_key", request)
        except Refused as refusal:
            if refusal.code != ClientRevoked.code:
                raise
            raise ConsortiumError(
                "--certify: this key was revoked, replaced or given to another holder; make a new key in the "
                "browser"
            ) from None


def revoke(network: NetworkFolder, root: Authority, key: VotingKey) -> None:
    """Revoke a voting key for good. May raise `ClientError`."""
    with registrar_client(network, root) as client:
        client.submit("registry:revoke_client", ClientId(client_id=key.client_id))
