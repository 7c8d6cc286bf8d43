"""A meter that signs receipts on a running ledger, after other meters have vouched for its keys."""

import time
from pathlib import Path

from chaincode.existence.records import Epoch, EpochRef
from chaincode.governance.messages import Action, AddManufacturer, CastVote, Proposal, Propose, SetParameters
from chaincode.governance.records import ExistenceRules
from chaincode.registry.records import EnrolledMeters, MeterEnrolment, MeterEnrolments
from identity.certificates import BACKDATE_S, Authority
from identity.credentials import MeterIdentity
from identity.digests import enrolment_statement
from identity.existence.witness_keys import WitnessKey
from loadtest.testbed.community import wait_for_time
from loadtest.testbed.servers import CHAIN_ID, Servers
from market.smart_meter.meter import Meter
from market.smart_meter.outbox import queue_tree
from market.smart_meter.relay import Relay
from network.client import Client

RULES = ExistenceRules(request_s=10, publish_s=2, witnesses=3, needed=3, trees_per_meter=1_000)
ELECTORS = ("north", "east", "south")
"""The organisations that vote in the test; three of the four are enough to pass a proposal."""

EPOCH = 1
REQUEST = "00" * 32
"""A placeholder for the enrolment request ID, which only an identity service checks."""


class ReceiptOffice:
    """Sets up a manufacturer, a meter and its witness meters, enrolled by the organisation north."""

    def __init__(self, servers: Servers) -> None:
        self._servers = servers
        self._start_s = int(time.time()) - BACKDATE_S
        root = Authority.create("Acme root", organisation="acme", not_before_s=self._start_s, path_length=1)
        line = root.issue_intermediate("Acme meters", not_before_s=self._start_s)
        self._decide(AddManufacturer(manufacturer="acme", root_certificate=root.certificate), 1)
        self._decide(SetParameters(existence=RULES), 2)
        made = [
            line.issue_meter(f"m-{number}", manufactured_at_s=self._start_s)
            for number in range(1 + RULES.witnesses)
        ]
        with self._member("office", "registrar") as office:
            enrolled = office.submit(
                "registry:enrol_meters",
                MeterEnrolments(meters=list(map(self._enrolment, made))),
                EnrolledMeters,
            )
        assert not enrolled.result.refused
        self.meter, *self._witnesses = map(self._open, made)
        self._keys = {witness.lfdi: WitnessKey.generate() for witness in self._witnesses}

    def close(self) -> None:
        """Close the meters' folders."""
        for meter in (self.meter, *self._witnesses):
            meter.close()

    def vouch(self, receipts: int, *, energy_wh: int) -> None:
        """Certify meter keys for `receipts` receipts of `energy_wh` in total; wait for the epoch."""
        trees = -(-receipts // (1 << RULES.depth))
        self.meter.read(slot_start_s=self._start_s, slot_s=1, net_wh=[energy_wh])
        with self._member("opener", "registrar") as office, self._member("relay", "relayer") as relay:
            for witness in self._witnesses:
                said = witness.enlist(self._keys[witness.lfdi].blind_key, version=1)
                relay.submit("existence:enlist", said)
            opened = office.submit("existence:open_epoch", None, Epoch)
            relay.submit("existence:request_trees", self.meter.ask(EPOCH, trees))
            next(relay.events(opened.height, contract="existence", name="signers_chosen"))
            epoch = relay.evaluate("existence:read_epoch", EpochRef(number=EPOCH), Epoch)
            for question in self.meter.questions(epoch, trees):
                self.meter.take_answer(question, self._keys[question.witness].blind_sign(question.blinded))
            outbox = self._servers.path / "outbox"
            outbox.mkdir()
            for tree in self.meter.signed_trees(epoch):
                queue_tree(outbox, EPOCH, tree)
                self.meter.mark_published(tree.root)
            published = Relay(outbox, relay).run()
            assert published.trees == trees, published
            wait_for_time(relay, epoch.starts_at_s)

    def _decide(self, action: Action, number: int) -> None:
        for name in ELECTORS:
            with self._servers.client(
                self._servers.member(name, f"voter-{number}", "consortium-admin")
            ) as voter:
                if name == ELECTORS[0]:
                    voter.submit("governance:propose", Propose(action=action), Proposal)
                voter.submit("governance:vote", CastVote(number=number, approve=True), Proposal)

    def _member(self, name: str, role: str) -> Client:
        return self._servers.client(self._servers.member("north", name, role))

    def _open(self, made: MeterIdentity) -> Meter:
        folder: Path = self._servers.path / made.lfdi
        made.save(folder)
        Meter.prepare(folder, chain_id=CHAIN_ID)
        return Meter(folder)

    def _enrolment(self, made: MeterIdentity) -> MeterEnrolment:
        statement = enrolment_statement(
            CHAIN_ID, organisation="north", lfdi=made.lfdi, replaces=None, request=REQUEST
        )
        return MeterEnrolment(
            chain=list(made.chain),
            manufactured_at_s=self._start_s,
            client_id=made.lfdi + "0" * 24,
            replaces=None,
            request=REQUEST,
            signature=made.sign(statement),
        )
