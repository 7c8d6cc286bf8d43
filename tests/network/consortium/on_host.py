"""The programs that `test_separate_hosts.py` runs on its hosts: a payer, a checker and a market's morning."""

# ruff: noqa: T201 - the test reads what they print
import asyncio
import itertools
import json
import sys
import time
from collections import Counter
from contextlib import closing
from datetime import date
from pathlib import Path

from chaincode.accounts.records import Account, Party, Transfer, Transferred
from identity.credentials import ClientIdentity
from market.service.duties.opening import prepare
from market.service.market import Market
from market.simulation.replay.network import JumpingClock
from market.storage.folder import Town
from market.storage.ledger import endpoint_of
from network.client import Client, CommitUnknown, NotSubmitted, Refused
from network.consortium.gateways import gateway_addresses, gateway_roots
from network.consortium.governance import administrator
from network.consortium.layout import NetworkFolder
from tests.market.service.town import SilentHouses, bill_of, morning_after, write_readings

PAYMENTS, STOP = Path("payments.jsonl"), Path("stop-paying")


def client_of(member, gateways):
    roots = gateway_roots(NetworkFolder(Path("south")))
    return Client(gateways, ca_certificate=roots, identity=ClientIdentity.load(Path(member)))


def gateways():
    return gateway_addresses(NetworkFolder(Path("south")), "south")


def pay():
    """Pay about three times a second, through each gateway in turn. The amount identifies a payment."""
    known = gateways()
    clients = [client_of("ann", known[first:] + known[:first]) for first in range(len(known))]
    with PAYMENTS.open("a", buffering=1) as log:
        for amount_nano in itertools.takewhile(lambda _: not STOP.exists(), itertools.count(1)):
            try:
                payment = Transfer(payee="east.ben", amount_nano=amount_nano)
                clients[amount_nano % len(clients)].submit("accounts:transfer", payment)
                outcome = "acknowledged"
            except CommitUnknown:
                outcome = "unknown"
            except (NotSubmitted, Refused):
                outcome = "refused"
            log.write(json.dumps([amount_nano, outcome]) + "\n")
            time.sleep(0.25)
    for client in clients:
        client.close()


def check():
    """Print how often the ledger has paid each amount, and the payee's balance at each gateway."""
    with client_of("ann", gateways()[:1]) as ann:
        events = ann.events(1, to_height=ann.describe().height, contract="accounts", name="transferred")
        transfers = [event.read(Transferred) for event in events]
    balances = []
    for gateway in gateways():
        with client_of("ben", [gateway]) as ben:
            balances.append(ben.evaluate("accounts:statement", Party(party_id="east.ben"), Account).free_nano)
    paid = Counter(each.amount_nano for each in transfers if each.payee == "east.ben")
    print(json.dumps({"paid": list(paid.items()), "balances": balances}))


def bill(day_text):
    """Move the test ledger's clock to the morning after a day, bill that day, and print a home's bill."""
    town, day = Town(Path("town")), date.fromisoformat(day_text)

    async def morning():
        endpoint = endpoint_of(town)
        async with endpoint.client(administrator(NetworkFolder(Path("north")), "north")) as north:
            clock = JumpingClock((await north.describe()).market_clock, north, slot_s=3_600)
            with closing(town.records()) as records:
                market = Market(town, records, endpoint, clock, SilentHouses())
                try:
                    async with clock.working():
                        await prepare(market)
                        write_readings(town.inbox / f"{day}.csv", day)
                        note = await morning_after(market, day)
                        assert note.startswith("2 homes billed"), note
                        return (await bill_of(market, "ann", day)).amount_nano
                finally:
                    await market.close()

    print(asyncio.run(morning()))


if __name__ == "__main__":
    {"pay": pay, "check": check, "bill": bill}[sys.argv[1]](*sys.argv[2:])
