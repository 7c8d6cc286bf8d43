"""Meters that vouch for each other's trees, and epochs that are short because no test waits for more."""

from itertools import count

from chaincode.existence.records import (
    Enlist,
    Epoch,
    Publish,
    ReportSilence,
    RequestTrees,
    SignedTree,
    Spend,
    Witness,
)
from chaincode.governance.messages import AddManufacturer, SetParameters
from chaincode.governance.records import ExistenceRules
from chaincode.registry.records import MeterEnrolments
from identity.certificates import Authority
from identity.existence import blinding, receipts
from identity.existence.receipts import Tree, modulus
from identity.existence.signers import OpenSslSigner
from tests.chaincode.existence.world import key_of
from tests.chaincode.registry.world import enrolment
from tests.conformance.assembly import Assembly
from tests.conformance.ledgers import START_S
from tests.conformance.town import Member, Town
from tests.identity.existence import samples

VERSIONS, KEYS = count(1), count()
BRIEF = ExistenceRules(epoch_s=1, request_s=1, publish_s=1, grace_s=0, witnesses=1, needed=1)
USUAL = ExistenceRules(
    epoch_s=600, request_s=10, publish_s=1, witnesses=2, needed=1, trees_per_meter=2, trees=3
)
SLOW = ExistenceRules(epoch_s=600, request_s=8, publish_s=600, witnesses=2, needed=1)


def open_epoch(town: Town, assembly: Assembly, rules: ExistenceRules) -> Epoch:
    """Have rules voted for, and open an epoch under them by a new registrar of north."""
    assembly.carry(SetParameters(existence=rules))
    return town.member("opener", "registrar").submit("existence:open_epoch", None, Epoch).result


class Fleet:
    """Genuine meters of a new manufacturer, which north's registrar has registered."""

    def __init__(self, town: Town, assembly: Assembly, number: int) -> None:
        name = town.name("maker")
        root = Authority.create(f"{name} root", organisation=name, not_before_s=START_S, path_length=1)
        assembly.carry(AddManufacturer(manufacturer=name, root_certificate=root.certificate))
        line = root.issue_intermediate(f"{name} line", not_before_s=START_S)
        self.chain_id = town.ledger.chain_id
        self.registrar, self.relayer = town.member("office", "registrar"), town.member("relay", "relayer")
        self.meters = [line.issue_meter(f"m-{n}", manufactured_at_s=START_S) for n in range(number)]
        options = {"chain_id": self.chain_id, "manufactured_at_s": START_S}
        enrolled = MeterEnrolments(meters=[enrolment(meter, **options) for meter in self.meters])
        self.registrar.submit("registry:enrol_meters", enrolled)

    def enlistment(self, number: int) -> Enlist:
        meter = self.meters[number]
        said = {
            "lfdi": meter.lfdi,
            "version": next(VERSIONS),
            "blind_key": samples.witness_key(next(KEYS)).blind_key,
        }
        return Enlist(**said, signature=meter.sign(receipts.enlistment_statement(self.chain_id, **said)))

    def enlist(self, number: int, by: Member) -> Witness:
        return by.submit("existence:enlist", self.enlistment(number), Witness).result

    def asking(self, number: int, epoch: int, trees: int = 1) -> RequestTrees:
        meter = self.meters[number]
        signed = receipts.request_statement(self.chain_id, epoch=epoch, lfdi=meter.lfdi, trees=trees)
        return RequestTrees(epoch=epoch, lfdi=meter.lfdi, trees=trees, signature=meter.sign(signed))

    def silence(self, number: int, epoch: int, silent: list[int]) -> ReportSilence:
        meter = self.meters[number]
        said = {"epoch": epoch, "lfdi": meter.lfdi, "silent": silent}
        signature = meter.sign(receipts.silence_statement(self.chain_id, **said))
        return ReportSilence(**said, signature=signature)


class OneTimeTree:
    """A meter's tree, and what is said with its keys."""

    def __init__(self, chain_id: str, seed: int) -> None:
        self._chain_id = chain_id
        self._keys = [OpenSslSigner(seed * 1_000 + place + 1) for place in range(16)]
        self._tree = Tree([key.spki for key in self._keys])

    @property
    def root(self) -> str:
        return self._tree.root.hex()

    def signed(self, epoch: Epoch) -> SignedTree:
        """Return the tree with the blind signatures of the epoch's signers."""
        message = receipts.tree_statement(
            self._chain_id, epoch=epoch.number, depth=epoch.depth, root=self._tree.root
        )
        signatures = []
        for position in epoch.signers:
            drawn = epoch.witnesses[position]
            blinded = blinding.blind(modulus(drawn.blind_key), message)
            answer = key_of(epoch, drawn.lfdi).blind_sign(blinded.message)
            signatures.append(blinding.finalize(modulus(drawn.blind_key), message, answer, blinded.inverse))
        return SignedTree(root=self.root, signatures=signatures)

    def published(self, epoch: Epoch) -> Publish:
        return Publish(epoch=epoch.number, trees=[self.signed(epoch)])

    def receipt(
        self,
        epoch: Epoch,
        place: int,
        *,
        energy_wh: int = 500,
        subject: bytes = samples.SUBJECT,
        contract: str = "existence",
    ) -> Spend:
        signed = receipts.receipt_statement(
            self._chain_id,
            contract=contract,
            root=self._tree.root,
            subject=subject,
            energy_wh=energy_wh,
        )
        return Spend(
            epoch=epoch.number,
            root=self.root,
            index=place,
            path=list(self._tree.path(place)),
            public_key=self._keys[place].spki,
            subject=subject.hex(),
            energy_wh=energy_wh,
            signature=self._keys[place].sign(signed),
        )
