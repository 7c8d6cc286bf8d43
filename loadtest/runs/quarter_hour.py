"""A real quarter hour of trading: each home places one order, the gate closes, and the book is cleared."""

import math
import time
from concurrent.futures import ThreadPoolExecutor
from itertools import cycle

from chaincode.auction.records import Side
from loadtest.generator.arrivals import Arrivals
from loadtest.report.records import QuarterHour
from loadtest.testbed.community import Member, random_order
from loadtest.testbed.servers import Servers
from loadtest.testbed.usage import UsageMeter

AT_ONCE = 200
SPARE_S = 15
"""The minimum time between the last order's due time and gate closure, s."""


def trade_quarter_hour(servers: Servers, homes: int, *, per_s: float) -> QuarterHour:
    """Trade one quarter hour, with `per_s` orders a second; return the usage, or raise `ClientError`."""
    community = servers.community()
    due_s = Arrivals().within(homes / per_s, homes)
    with ThreadPoolExecutor(AT_ONCE) as threads:
        began_s = time.time()
        members = list(threads.map(lambda _: community.add_hosted_home(), range(homes)))
        spare_s = SPARE_S + (time.time() - began_s) / 4  # a home takes four transactions, an order one
        closes_at_s = math.ceil(time.time() + due_s[-1] + spare_s)
        slot = community.open_market(closes_at_s=closes_at_s)
        meter = UsageMeter(servers)
        start_s = time.time()

        def order(home: Member, side: Side, at_s: float) -> int:
            _sleep_until(start_s + at_s)
            return home.client.submit("auction:place_order", random_order(slot, side)).height

        height = max(threads.map(order, members, cycle(Side), due_s))
    ordering = meter.read()
    _sleep_until(closes_at_s - 1)
    meter = UsageMeter(servers)
    for gateway in servers.gateways:
        next(gateway.events(height, contract="auction", name="book_settled"))
    return QuarterHour(homes=homes, ordering=ordering, clearing=meter.read())


def _sleep_until(time_s: float) -> None:
    time.sleep(max(0.0, time_s - time.time()))
