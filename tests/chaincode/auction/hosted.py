"""A neighbourhood whose homes' agents have delegated their orders to their utility."""

from chaincode.accounts.invariants import faults_of_state
from chaincode.api import Mandate
from chaincode.api.records import encode
from chaincode.auction.batch_records import BatchResult, PlaceBatch
from chaincode.registry import keys
from chaincode.registry.delegations import DelegateOrders
from chaincode.registry.records import AgentKey, Client, Organisation
from identity.credentials import SigningKey
from tests.chaincode.auction.neighbourhood import MARKET, SLOT_S, UTILITY, Neighbourhood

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
