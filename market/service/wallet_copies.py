"""What hosted wallets need after a restore: copies of their secrets, and the payments since the backup.

After a restore, the hold node charges homes for their purses again. However, the backup lacks the wallet of
any home that began to trade, joined, or got a new key after the backup was made. The copies are in the
hold node's database, and only the market's salt key can decrypt them (AES key wrap, RFC 3394).
"""

from collections.abc import Sequence
from typing import Final

from cryptography.hazmat.primitives.keywrap import InvalidUnwrap, aes_key_unwrap, aes_key_wrap
from sqlalchemy import insert, select

from chaincode.api.records import MalformedRecord, decode, encode
from identity import files
from identity.credentials import AgentIdentity
from market.agents.private.desk import PRIVATE, PrivateTradeStore
from market.agents.private.purses import add_wallet, wallet_secret
from market.holds.database import wallets
from market.holds.home import Payment
from market.negotiation.errors import damaged
from market.office.homes.home_copies import hold_database
from market.storage.folder import Town
from wattloom.logs import log

LOST_PAYMENTS: Final = f"{PRIVATE}/lost-payments.json"


def copy_wallet(town: Town, agent: AgentIdentity) -> None:
    """Store the encrypted secret of an agent's wallet, unless it is stored already; raise `WattloomError`."""
    known = select(wallets.c.agent_id).where(wallets.c.agent_id == agent.client_id)
    with hold_database(town) as database, database.writing() as connection:
        if connection.execute(known).first() is None:
            sealed = aes_key_wrap(_wrapping_key(town, agent.client_id), wallet_secret(agent))
            connection.execute(insert(wallets).values((agent.party_id, agent.client_id, sealed)))


def read_copies(town: Town) -> dict[str, dict[str, bytes]]:
    """Return the wallets' secrets by party ID and agent's ID. May raise `WattloomError`."""
    found: dict[str, dict[str, bytes]] = {}
    with hold_database(town) as database, database.reading() as connection:
        for party_id, agent_id, sealed in connection.execute(select(wallets)):
            try:
                secret = aes_key_unwrap(_wrapping_key(town, agent_id), sealed)
            except InvalidUnwrap:
                log.warning("a wallet's copy is damaged, or another market's", party_id=party_id)
            else:
                found.setdefault(party_id, {})[agent_id] = secret
    return found


def restore_wallets(desk: PrivateTradeStore, secrets: dict[str, bytes]) -> None:
    """Recreate a home's missing wallets. Its trader then searches for their purses."""
    with desk.locked():
        for agent_id, secret in secrets.items():
            add_wallet(desk.path, agent_id, secret)
        files.make_folder(desk.path / "keys")


def read_lost_payments(town: Town) -> list[Payment]:
    """Return the payments that restores have found on the ledger. May raise `Unreadable`."""
    file = town.path / LOST_PAYMENTS
    try:
        return decode(file.read_bytes(), list[Payment])
    except FileNotFoundError:
        return []
    except MalformedRecord as error:
        raise damaged(file) from error


def add_lost_payments(town: Town, payments: Sequence[Payment]) -> None:
    """Store payments that a backup lacks, so that the hosted agents declare them."""
    if payments:
        files.make_folder(town.path / PRIVATE)
        data = encode([*read_lost_payments(town), *payments])
        files.replace(town.path / LOST_PAYMENTS, data, mode=files.PRIVATE)


def _wrapping_key(town: Town, agent_id: str) -> bytes:
    return bytes.fromhex(town.secret_of(f"wallet {agent_id}"))
