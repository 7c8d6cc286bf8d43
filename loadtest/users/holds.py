"""Locust users that request payment certificates from hold nodes: one round trip, without a block.

The client in `market.holds` needs asyncio, which gRPC cannot combine with gevent. So this user takes the
real wallet and calls the nodes itself.
"""

import tempfile
import time
from itertools import islice
from pathlib import Path

import gevent
import grpc
from locust import events, task
from msgspec.structs import replace

from chaincode.api.records import encode
from chaincode.escrow.records import (
    MAX_NUMBER,
    Deal,
    Held,
    Ordered,
    OrderRef,
    Series,
    SeriesRef,
    Term,
    TermRef,
    Vote,
)
from chaincode.escrow.statements import purpose_of, verify_votes
from loadtest.generator.ledger_user import LedgerUser
from loadtest.testbed.community import TIMEOUT_S
from market.holds.holds_pb2 import HoldRequest
from market.holds.holds_pb2_grpc import HoldNodeStub
from market.holds.nodes import OPTIONS
from market.holds.tls import certificate_of
from market.holds.wallet import Wallet
from wattloom import DAY_S


class HoldPayer(LedgerUser):
    """Reserves money from a purse and collects a quorum of signatures. The holds expire unused."""

    def prepare(self) -> None:
        """Connect to the hold nodes, and buy a purse."""
        super().prepare()
        self.term = self.member.client.evaluate("escrow:read_term", TermRef(), Term)
        self.nodes = []
        for node in self.term.nodes:
            trust = grpc.ssl_channel_credentials(certificate_of(node.address, node.public_key))
            self.nodes.append(HoldNodeStub(grpc.secure_channel(node.address, trust, OPTIONS)))
        self.folder = tempfile.TemporaryDirectory(prefix="wattloom-wallet-")
        path = Path(self.folder.name)
        self.chain_id = self.community.ledger.chain_id
        Wallet.create(path)
        self.wallet = Wallet(path, chain_id=self.chain_id, organisation=self.community.organisation)
        self.payee = self.wallet.open_for_payments(self.term.number)
        self._buy_purse()

    @task
    def hold(self) -> None:
        """Get the purse's next certificate; buy another purse when this one is used up or stuck."""
        number = len(self.before) + 1
        try:
            with self.measure("holds", "hold certificate", self._certify) as held:
                verify_votes(self.chain_id, held, self.term)
                self.wallet.keep(held)
                self.before.append(encode(held))
        finally:
            if number == MAX_NUMBER or len(self.before) < number:
                self._buy_purse()

    def _certify(self) -> Held:
        now_s = int(time.time())
        deal = Deal(
            payee=self.payee,
            energy_wh=1,
            price_nano_per_wh=1,
            starts_at_s=now_s,
            ends_at_s=now_s + 900,
            salt="00" * 32,
        )
        wanted = self.wallet.commit(self.purse, deal, deal.price_nano, expires_at_s=now_s + DAY_S)
        asked = [
            gevent.spawn(self._vote, place, encode(wanted), [*self.before])
            for place in range(len(self.nodes))
        ]
        votes = islice(filter(None, (each.get() for each in gevent.iwait(asked))), self.term.quorum)
        return replace(wanted, votes=sorted(votes, key=lambda vote: vote.node))

    def _vote(self, place: int, wanted: bytes, before: list[bytes]) -> Vote | None:
        """Return a node's vote, after sending it the certificates that it lacks; None if it gives none."""
        hold = self.nodes[place].Hold
        try:
            answer = hold(HoldRequest(held=wanted, before=before[-1:]), timeout=TIMEOUT_S)
            if answer.lacks:
                answer = hold(HoldRequest(held=wanted, before=before[answer.lacks - 1 :]), timeout=TIMEOUT_S)
        except grpc.RpcError:
            return None
        return Vote(node=place, signature=answer.signature) if answer.signature else None

    def _buy_purse(self) -> None:
        client, organisation, term = self.member.client, self.community.organisation, self.term.number
        amount_nano = self.environment.parsed_options.purse_nano
        wanted = SeriesRef(organisation=organisation, term=term, amount_nano=amount_nano)
        series = client.evaluate("escrow:read_series", wanted, Series)
        order = self.wallet.order(series, 1)
        client.submit("escrow:order_purses", order)
        reference = OrderRef(term=term, organisation=organisation, order_id=purpose_of(order))
        with gevent.Timeout(TIMEOUT_S, TimeoutError(f"the hold node of {organisation} signs no purse")):
            while not (signatures := client.evaluate("escrow:read_order", reference, Ordered).signatures):
                gevent.sleep(0.1)
        self.wallet.fill(series, reference.order_id, signatures)
        self.purse = self.wallet.purses()[-1].name
        self.before: list[bytes] = []


events.init_command_line_parser.add_listener(
    lambda parser: parser.add_argument(
        "--purse-nano",
        type=int,
        default=10**9,
        help="Amount per purse that the hold node signs, in nano (1e-9 of the currency). Default: 10^9.",
    )
)
