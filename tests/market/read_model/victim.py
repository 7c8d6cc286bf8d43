"""A keeper that kills itself while it writes: DATABASE GATEWAY WRITES FOLDER."""

import asyncio
import os
import signal
import sys
from pathlib import Path

from identity.credentials import ClientIdentity
from market.read_model import keeper as keepers
from market.read_model.database import ViewDatabase
from market.read_model.keeper import Keeper
from market.read_model.writing import Writer
from network.client import AsyncClient


class Victim(Writer):
    """Ends the process after so many writes, within the transaction of the last."""

    left = int(sys.argv[3]) if __name__ == "__main__" else 0

    def apply(self, told):
        super().apply(told)
        Victim.left -= 1
        if Victim.left < 0:
            os.kill(os.getpid(), signal.SIGKILL)


async def main(url, address, folder):
    keepers.MAX_EVENTS, keepers.Writer = 1, Victim
    ca_certificate, identity = (folder / "ca.pem").read_bytes(), ClientIdentity.load(folder / "grid")
    async with AsyncClient([address], ca_certificate=ca_certificate, identity=identity) as client:
        await Keeper(client, ViewDatabase(url), organisation="community").run()


if __name__ == "__main__":
    asyncio.run(main(sys.argv[1], sys.argv[2], Path(sys.argv[4])))
