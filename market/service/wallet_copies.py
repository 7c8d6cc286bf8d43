"""Copies of hosted wallets' secrets in the hold node's database, which outlives the market.

After a restore the node charges homes for their purses again. But the backup lacks the wallet of a home that
began to trade, joined, or got a new key after it. Only the market's salt key opens a copy.
"""

from sqlalchemy import insert, select

from identity import files
from identity.credentials import AgentIdentity
from market.agents.private.desk import TradeDesk
from market.agents.private.purses import add_wallet, wallet_secret
from market.holds.database import wallets
from market.service.duties.private_trades import hold_database
from market.town.folder import Town


def copy_wallet(town: Town, agent: AgentIdentity) -> None:
    """Store the sealed secret of an agent's wallet, once; raise `WattloomError`."""
    known = select(wallets.c.agent_id).where(wallets.c.agent_id == agent.client_id)
    with hold_database(town) as database, database.writing() as connection:
        if connection.execute(known).first() is None:
            sealed = _with_pad(town, agent.client_id, wallet_secret(agent))
            connection.execute(insert(wallets).values((agent.party_id, agent.client_id, sealed)))


def read_copies(town: Town) -> dict[str, dict[str, bytes]]:
    """Return the wallets' secrets by party ID and agent's ID; raise `WattloomError`."""
    found: dict[str, dict[str, bytes]] = {}
    with hold_database(town) as database, database.reading() as connection:
        for party_id, agent_id, sealed in connection.execute(select(wallets)):
            found.setdefault(party_id, {})[agent_id] = _with_pad(town, agent_id, sealed)
    return found


def restore_wallets(desk: TradeDesk, secrets: dict[str, bytes]) -> None:
    """Give a home those of its wallets that it lacks; its trader then searches for their purses."""
    with desk.locked():
        for agent_id, secret in secrets.items():
            add_wallet(desk.path, agent_id, secret)
        files.make_folder(desk.path / "keys")


def _with_pad(town: Town, agent_id: str, data: bytes) -> bytes:
    """Seal or open a secret with a one-time pad: an agent's key has only one wallet."""
    pad = bytes.fromhex("".join(town.secret_of(f"wallet {agent_id} {half}") for half in (1, 2)))
    return bytes(one ^ other for one, other in zip(data, pad, strict=True))
