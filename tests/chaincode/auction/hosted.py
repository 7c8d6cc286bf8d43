"""A neighbourhood whose homes' agents have delegated their orders to their utility."""

from msgspec.structs import replace

from chaincode.accounts.invariants import faults_of_state
from chaincode.accounts.records import Party
from chaincode.api import Int64Array, Mandate, Page
from chaincode.api.records import encode
from chaincode.auction.batch_records import BatchResult, PlaceBatch
from chaincode.auction.messages import PageOfSlot
from chaincode.auction.records import Exposure, Order
from chaincode.metering.records import OpenPeriod, Rule, Sharing
from chaincode.registry import keys
from chaincode.registry.delegations import DelegateOrders
from chaincode.registry.records import AgentKey, Client, Organisation
from chaincode.testing import caller
from identity.credentials import SigningKey
from tests.chaincode.auction.neighbourhood import AUDITOR, MARKET, SLOT_S, UTILITY, Neighbourhood

EAST = caller("east.grid", "utility")
MANDATE = Mandate(limit_wh=5_000, highest_nano_per_wh=280, lowest_nano_per_wh=110)
PUBLIC_KEY = SigningKey.generate().public_key.spki


class HostedStreet(Neighbourhood):
    """After the set-up, it checks the money supply and each organisation's liability after every block."""

    is_audited = False

    def __init__(self, homes=4, *, mandate=MANDATE, **options):
        super().__init__(homes, **options)
        self.agents = [self.host(home, mandate=mandate) for home in self.homes]
        self.is_audited = True

    def _commit(self, overlay):
        super()._commit(overlay)
        if self.is_audited:
            assert faults_of_state(self.committed) == []

    def host(self, home, *, utility=UTILITY, **terms):
        """Store the home's certificate as a node would at its first use, and give the home an agent."""
        client = Client(
            client_id=home.client_id,
            party_id=home.party_id,
            organisation=home.organisation,
            role="home",
            attributes={},
            not_before_s=0,
            not_after_s=2**33,
            public_key=b"",
        )
        organisation = Organisation(organisation=home.organisation, ca_certificate=b"ca")
        records = {keys.client(home.client_id): client, keys.organisation(home.organisation): organisation}
        self.committed.apply({"registry": {key: encode(record) for key, record in records.items()}})
        agent = self.authorise(home, **terms)
        self.submit(agent, "registry:delegate_orders", DelegateOrders(utility=utility.party_id))
        return agent

    def authorise(self, home, *, public_key=PUBLIC_KEY, mandate=MANDATE, until_s=SLOT_S):
        key = AgentKey(public_key=public_key, mandate=mandate, until_s=until_s)
        return self.call(home, "registry:authorise_agent", key, Client).caller()

    def batch(self, rows, *, who=UTILITY):
        rows = list(rows.items()) if isinstance(rows, dict) else rows
        request = PlaceBatch(market_id=MARKET, slot_start_s=SLOT_S, rows=rows)
        return self.call(who, "auction:place_batch", request, BatchResult)

    def codes(self, rows, **options):
        return [refusal.code for refusal in self.batch(rows, **options).refusals]


def add_guests(street, count):
    street.let_issue("east")
    street.submit(EAST, "accounts:open", Party(party_id=EAST.party_id))
    period = OpenPeriod(
        slot_start_s=SLOT_S,
        slots=2,
        shortfall_nano_per_wh=Int64Array([270]),
        surplus_nano_per_wh=Int64Array([-50]),
        sharing=Sharing(
            inside_nano_per_wh=Int64Array([150]), fee_nano_per_wh=Int64Array([9]), rounds=[Rule.FIXED]
        ),
        wait_s=3_600,
        correct_s=86_400,
    )
    street.submit(EAST, "metering:open_period", period)
    for number in range(count):
        home = caller(f"east.h{number:02d}", "home")
        street.register(
            home, registrar=caller("east.office", "registrar"), bank=caller("east.bank", "settlement-agent")
        )
        street.homes.append(home)
        street.agents.append(
            street.host(home, utility=EAST, mandate=replace(MANDATE, lowest_nano_per_wh=-50))
        )


def listed(street, name, kind, limit=3):
    request = PageOfSlot(market_id=MARKET, slot_start_s=SLOT_S, limit=limit)
    items = []
    while True:
        page = street.evaluate(AUDITOR, f"auction:list_{name}", request, Page[kind])
        items += page.items
        if not page.bookmark:
            return items
        request = replace(request, bookmark=page.bookmark)


def seen(street):
    """Return the money, the trades and the queries' answers, without the IDs of orders."""
    orders = listed(street, "orders", Order)
    fills = [street.order(order).fill for order in orders]
    exposures = listed(street, "exposures", Exposure)
    assert exposures == [street.exposure(exposure) for exposure in exposures]
    state = street.state()
    return {
        "accounts": state["accounts"],
        "metering": state["metering"],
        "slot": street.slot(),
        "suggestion": street.suggestion(duration_s=900),
        "orders": [replace(order, order_id="", position="") for order in orders],
        "fills": [fill and replace(fill, order_id="") for fill in fills],
        "exposures": [(home.buying_wh, home.selling_wh, home.side, len(home.orders)) for home in exposures],
        "results": [event.payload for event in street.events if event.name.startswith("book_")],
    }
