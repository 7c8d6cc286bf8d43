"""New members of an organisation on a running ledger: homes with money, and a market that takes orders."""

import random
import secrets
import threading
import time
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from itertools import count, cycle
from typing import Any, Final, NamedTuple, TypeVar, cast

from chaincode.accounts.records import Amount, Party
from chaincode.api import Int64Array
from chaincode.api.context import Mandate
from chaincode.api.records import split_party
from chaincode.auction.batch_records import MAX_ORDERS_OF_ROW, PlaceBatch
from chaincode.auction.matching import Pricing
from chaincode.auction.messages import OpenMarket, PlaceOrder, SetTariff, SlotRef
from chaincode.auction.records import OrderTerms, Side
from chaincode.governance.messages import Parameters
from chaincode.registry.delegations import DelegateOrders
from chaincode.registry.records import AgentKey, Home
from identity.certificates import BACKDATE_S, Authority
from identity.credentials import AgentIdentity, SigningKey
from loadtest.generator.arrivals import LoadError
from loadtest.generator.tally import Tally
from loadtest.generator.traffic import SLOT_S
from network.client import Client, StreamingClient
from network.client._steps import Call, Pause
from network.transactions import Signer
from wattloom import DAY_S

T = TypeVar("T")

TIMEOUT_S = 30.0
"""How long a request is tried before it counts as failed."""

MONEY_NANO = 10**11
LIMIT_WH = 4_000
GATE_CLOSURE_S = 600
GRID_NANO_PER_WH, FEED_IN_NANO_PER_WH = 500_000, 100_000

MANDATE: Final = Mandate(limit_wh=LIMIT_WH, highest_nano_per_wh=GRID_NANO_PER_WH, lowest_nano_per_wh=0)
MANDATE_DAYS = 30


class GridPrices(NamedTuple):
    """What the grid charges and pays. The prices of orders lie between the two."""

    grid_nano_per_wh: int
    feed_in_nano_per_wh: int

    def within(self, cap_nano_per_wh: int) -> "GridPrices":
        """Return these prices, scaled down if they exceed a cap."""
        grid = min(self.grid_nano_per_wh, cap_nano_per_wh)
        return GridPrices(grid, self.feed_in_nano_per_wh * grid // self.grid_nano_per_wh)


USUAL_PRICES: Final = GridPrices(GRID_NANO_PER_WH, FEED_IN_NANO_PER_WH)


class CountingClient(Client):
    """A client that counts its retries."""

    def __init__(self, address: str, tally: Tally, **options: Any) -> None:  # noqa: ANN401 - those of `Client`
        super().__init__([address], patience_s=TIMEOUT_S, **options)
        self._tally = tally

    def _perform(self, step: Call | Pause) -> object:
        if isinstance(step, Pause):  # each retry begins with a pause, even if that takes no time
            self._tally.retries += 1
        return super()._perform(step)


class CountingStreamingClient(CountingClient, StreamingClient):
    """A `StreamingClient` that counts the retries of all its members."""


@dataclass(frozen=True)
class Member:
    """A party with the client by which it acts."""

    party_id: str
    identity: Signer
    client: Client


class Community:
    """A test community: a new utility, registrar and bank that register homes on the ledger.

    Names are drawn at random, so that many processes can load one ledger at a time.

    Parameters
    ----------
    addresses : host:port of gateways; members spread over them
    ca_pem : PEM of the root that vouches for their TLS certificates
    authority : the organisation's CA
    own_calls : members make a gRPC call for each transaction, however busy they are
    tally : counts the retries of all members

    Attributes
    ----------
    rules : the market rules that the ledger's members have voted for
    prices : the test's tariff, within the price cap of these rules
    slots : how many slots from `open_day_s` on take orders; a day's, unless the rules leave less room

    Raises
    ------
    ClientError : a gateway does not answer, or the ledger refuses the organisation
    """

    def __init__(
        self,
        addresses: Sequence[str],
        *,
        ca_pem: bytes,
        authority: Authority,
        own_calls: bool = False,
        tally: Tally | None = None,
    ) -> None:
        self._tally = tally or Tally()
        self.own_calls = own_calls
        self._addresses = cycle(addresses)
        self._ca_pem = ca_pem
        self._authority = authority
        self._label = f"load-{secrets.token_hex(4)}"
        self._numbers = count(1)
        self._clients: list[Client] = []
        self._shared: dict[object, Any] = {}
        self._turn = threading.Lock()
        self.organisation = authority.organisation
        self._registrar = self.add_member("registrar")
        self._bank = self.add_member("settlement-agent")
        self.utility = self.add_member("utility")
        self.utility.client.submit("accounts:open", Party(party_id=self.utility.party_id))
        self.ledger = self.utility.client.describe()
        self.rules = self.utility.client.evaluate("governance:read_parameters", None, Parameters).market
        self.prices = USUAL_PRICES.within(self.rules.highest_price_cap_nano_per_wh)
        self._gate_s = max(GATE_CLOSURE_S, self.rules.gate_closure_s)
        # Only the later half of the open slots is used, so that no gate closes during the test.
        self.slots = min(DAY_S, (self.rules.horizon_s - self._gate_s) // 2) // SLOT_S
        hosts = [
            CountingStreamingClient(each, self._tally, ca_certificate=ca_pem, chain_id=self.ledger.chain_id)
            for each in addresses
        ]
        self._clients += hosts
        self._hosts = cycle(hosts)

    def close(self) -> None:
        """Close the connections of all members."""
        for client in self._clients:
            client.close()

    def shared(self, make: Callable[["Community"], T]) -> T:
        """Return `make(self)`, computed on the first call and cached for all later callers."""
        with self._turn:
            if make not in self._shared:
                self._shared[make] = make(self)
            return cast("T", self._shared[make])

    def new_name(self) -> str:
        """Return a name that the ledger does not know."""
        return f"{self._label}-{next(self._numbers)}"

    def market_s(self, machine_s: float) -> int:
        """Return the contracts' time at a Unix time of the machines; they differ on a test ledger."""
        clock = self.ledger.market_clock
        return int(machine_s) if clock is None else clock.market_s(int(machine_s))

    def open_day_s(self) -> int:
        """Return the first of `slots` open slots; raise `LoadError` if the rules leave no room for one.

        It is a midnight (UTC) whose gate closes in a day or more, unless that lies beyond the horizon.
        """
        if not self.slots:
            raise LoadError(
                f"the ledger's horizon_s of {self.rules.horizon_s} and gate_closure_s of {self._gate_s} "
                f"leave no slot open for a test; vote for values at least {2 * SLOT_S} seconds apart"
            )
        now_s = self.utility.client.describe().block_time_s
        midnight_s = ((now_s + self._gate_s) // DAY_S + 2) * DAY_S
        last_slot_s = (now_s + self.rules.horizon_s) // SLOT_S * SLOT_S
        return min(midnight_s, last_slot_s - (self.slots - 1) * SLOT_S)

    def add_member(self, role: str) -> Member:
        """Return a new member with a connection of its own."""
        name = self.new_name()
        identity = self._authority.issue_client(name, role=role, not_before_s=int(time.time()) - BACKDATE_S)
        client = CountingClient(
            next(self._addresses),
            self._tally,
            ca_certificate=self._ca_pem,
            identity=identity,
            own_calls=self.own_calls,
        )
        self._clients.append(client)
        return Member(f"{self.organisation}.{name}", identity, client)

    def add_home(self, *, scale: int = 1) -> Member:
        """Create a home with a balance of `scale * MONEY_NANO` and a limit of `scale * LIMIT_WH`."""
        home = self.add_member("home")
        self._registrar.client.submit(
            "registry:register_home", Home(party_id=home.party_id, limit_wh=scale * LIMIT_WH)
        )
        home.client.submit("accounts:open", Party(party_id=home.party_id))
        self._bank.client.submit(
            "accounts:mint", Amount(party_id=home.party_id, amount_nano=scale * MONEY_NANO)
        )
        return home

    def add_agent(self) -> AgentIdentity:
        """Return the key of a new home's agent; the home keeps no connection."""
        home = self.add_home()
        key = SigningKey.generate()
        until_s = self.market_s(time.time() + MANDATE_DAYS * DAY_S)
        with home.client:
            home.client.submit(
                "registry:authorise_agent",
                AgentKey(public_key=key.public_key.spki, mandate=MANDATE, until_s=until_s),
            )
        return AgentIdentity(key, home.party_id)

    def add_hosted_home(self) -> Member:
        """Create a home like those that a utility hosts: it uses its agent's key and a shared stream."""
        agent = self.add_agent()
        return Member(agent.party_id, agent, next(self._hosts).acting_as(agent))

    def add_delegating_home(self) -> str:
        """Return the name of a new hosted home whose orders the utility may send in batches."""
        home = self.add_hosted_home()
        home.client.submit("registry:delegate_orders", DelegateOrders(utility=self.utility.party_id))
        return split_party(home.party_id)[1]

    def open_market(
        self, *, days: int = 1, closes_at_s: int | None = None, pricing: Pricing = Pricing.PAY_AS_OFFER
    ) -> SlotRef:
        """Open a market with 15-minute slots, and set its tariff for `days` days.

        Returns its first slot, which takes orders until `closes_at_s`, or as long as `open_day_s` says.
        """
        grid = self.utility.client
        market_id = self.new_name()
        first_s = self.open_day_s()
        gate_s = self._gate_s if closes_at_s is None else first_s - closes_at_s
        grid.submit(
            "auction:open_market",
            OpenMarket(market_id=market_id, slot_s=SLOT_S, gate_closure_s=gate_s, pricing=pricing),
        )
        for day_start_s in range(first_s, first_s + days * DAY_S, DAY_S):
            tariff = SetTariff(
                market_id=market_id,
                day_start_s=day_start_s,
                grid_nano_per_wh=Int64Array([self.prices.grid_nano_per_wh]),
                feed_in_nano_per_wh=Int64Array([self.prices.feed_in_nano_per_wh]),
            )
            grid.submit("auction:set_tariff", tariff)
        return SlotRef(market_id=market_id, slot_start_s=first_s)


def wait_for_time(client: Client, time_s: int) -> None:
    """Wait until the ledger's block time reaches `time_s`; an idle ledger makes no block just for that."""
    while client.describe().block_time_s < time_s:
        time.sleep(0.1)


def random_order(
    slot: SlotRef, side: Side, *, slots_later: int = 0, prices: GridPrices = USUAL_PRICES
) -> PlaceOrder:
    """Return an order of 50 Wh at a price between those of the grid."""
    price_nano_per_wh = random.randint(prices.feed_in_nano_per_wh, prices.grid_nano_per_wh)
    return PlaceOrder(
        market_id=slot.market_id,
        slot_start_s=slot.slot_start_s + slots_later * SLOT_S,
        terms=OrderTerms(side=side, energy_wh=50, price_nano_per_wh=price_nano_per_wh),
    )


def random_batch(
    slot: SlotRef,
    homes: Sequence[str],
    *,
    slots_later: int = 0,
    energy_wh: int = 50,
    prices: GridPrices = USUAL_PRICES,
) -> PlaceBatch:
    """Return three orders for each home, at prices between those of the grid. Every second home sells."""
    allowed = range(prices.feed_in_nano_per_wh, prices.grid_nano_per_wh + 1)
    rows = []
    for home, sign in zip(homes, cycle([1, -1])):
        chosen = random.choices(allowed, k=MAX_ORDERS_OF_ROW)
        rows.append((home, [(sign * energy_wh, price) for price in chosen]))
    return PlaceBatch(
        market_id=slot.market_id, slot_start_s=slot.slot_start_s + slots_later * SLOT_S, rows=rows
    )
