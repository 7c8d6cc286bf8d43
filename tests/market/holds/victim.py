"""A payer that commits to trade after trade until it is killed: WALLET PURSE. It says each number held."""

import sys
from itertools import count
from pathlib import Path

from market.commands.purse import _run
from tests.market.holds.town import deal, soon

PAYEE = "south." + "ab" * 32


async def pay(home):
    for _ in count():
        payment = await home.pay(deal(PAYEE, energy_wh=1, price=1), expires_at_s=soon(), purse=sys.argv[2])
        sys.stdout.write(f"{payment.held.commitment.number}\n")
        sys.stdout.flush()


if __name__ == "__main__":
    _run(Path(sys.argv[1]), None, pay)
