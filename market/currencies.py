"""Ask the ledger in which currencies the utilities bill."""

from chaincode.accounts.currencies import Currencies
from chaincode.api.errors import UnknownFunction
from network.client import AsyncClient, Refused


async def ask_currencies(client: AsyncClient) -> Currencies | None:
    """Return the stated currencies; None if the ledger's rules know none. May raise `ClientError`."""
    try:
        return await client.evaluate("accounts:read_currencies", None, Currencies)
    except Refused as refusal:
        if refusal.code != UnknownFunction.code:
            raise
        return None
