"""A utility's own program, written against release 4b3a78b; it runs with that release's library.

`order SLOT_START_S` places a bid in the market `west`. `read DAY_START_S SLOT_START_S` prints what it finds.
"""

import sys
import time
from pathlib import Path

import msgspec

from chaincode.api import Page
from chaincode.auction.messages import Connect, PageOfSlot, PlaceOrder
from chaincode.auction.records import Order, OrderTerms, Side
from chaincode.governance.messages import UpgradeView
from chaincode.metering.records import HomeBill, HomePeriod, PageOfPeriod, Period, PeriodRef
from identity.credentials import ClientIdentity
from network.client import Client

ADDRESS, OFFSET_S = Path("address").read_text(), int(Path("clock-offset").read_text())


def client_of(market, member):
    return Client(
        [ADDRESS],
        ca_certificate=Path(market, "tls-ca.pem").read_bytes(),
        identity=ClientIdentity.load(Path(market, "keys", member)),
        clock=lambda: time.time() + OFFSET_S,
    )


def order(slot_start_s):
    terms = OrderTerms(side=Side.BUY, energy_wh=400, price_nano_per_wh=150_000)
    with client_of("west", "utility") as utility, client_of("west", "h1") as home:
        utility.submit("auction:connect", Connect(market_id="west", party_id="west.h1"))
        asked = PlaceOrder(market_id="west", slot_start_s=slot_start_s, terms=terms)
        return home.submit("auction:place_order", asked, Order).result


def read(day_start_s, slot_start_s):
    found = {}
    for market in ("town", "west"):
        day = {"organisation": market, "slot_start_s": day_start_s}
        with client_of(market, "utility") as client:
            bill = HomePeriod(party_id=f"{market}.h0", slot_start_s=day_start_s)
            found[market] = {
                "period": client.evaluate("metering:read_period", PeriodRef(**day), Period),
                "bills": client.evaluate("metering:list_bills", PageOfPeriod(**day), Page[HomeBill]).items,
                "bill": client.evaluate("metering:read_bill", bill, HomeBill),
            }
            found[market]["plan"] = list(found[market]["period"].plan_nano_per_wh)
    with client_of("west", "utility") as client:
        slot = PageOfSlot(market_id="west", slot_start_s=slot_start_s)
        found["orders"] = client.evaluate("auction:list_orders", slot, Page[Order]).items
        found["rules"] = client.evaluate("governance:read_upgrade", None, UpgradeView).next_block.version
    return found


if __name__ == "__main__":
    answer = {"order": order, "read": read}[sys.argv[1]](*map(int, sys.argv[2:]))
    sys.stdout.buffer.write(msgspec.json.encode(answer, enc_hook=list))
