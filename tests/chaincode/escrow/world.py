"""A ledger with hold nodes, purses and a meter's tree, and all that payers, nodes and meters sign."""

from collections.abc import Callable, Sequence
from functools import cache
from hashlib import sha256

from msgspec.structs import replace

from chaincode.accounts.contract import accounts
from chaincode.accounts.records import Account, Amount, Party
from chaincode.api import NotFound
from chaincode.api.records import encode
from chaincode.escrow.contract import escrow
from chaincode.escrow.offers import Offer, Offered, PlaceOffer, PublishOffer, WithdrawOffer
from chaincode.escrow.records import (
    Agreed,
    Commitment,
    Deal,
    Exit,
    Held,
    HoldNode,
    Opening,
    OpenSeries,
    Order,
    Ordered,
    PurseRef,
    PurseView,
    Reclaim,
    Settle,
    SignedCommitment,
    SignOrder,
    Term,
    Vote,
)
from chaincode.escrow.statements import (
    commitment_id,
    commitment_statement,
    hold_statement,
    offer_statement,
    publication_statement,
    purpose_of,
    purse_id,
    purse_statement,
    reclaim_statement,
    sale_statement,
)
from chaincode.registry import keys as registry_keys
from chaincode.registry.records import Organisation
from chaincode.testing import caller
from identity.existence import blinding
from identity.existence.receipts import derive_scalar, modulus
from identity.existence.signers import OpenSslSigner
from tests.chaincode.existence import world as existence_world
from tests.chaincode.existence.world import spending
from tests.identity.existence import samples

CHAIN = samples.CHAIN
UNIT = 1_000_000_000
ORGANISATIONS = ("east", "north", "south", "west")
AGENT = caller("north.bank", "settlement-agent")
ANN = caller("north.ann", "home")
SALT = "5a" * 32


@cache
def key(name: str) -> OpenSslSigner:
    """Return the key of a purse or hold node, always the same one."""
    return OpenSslSigner(derive_scalar(name.encode(), b"", 0))


class World(existence_world.World):
    """Four organisations with a hold node each; north signs purses of UNIT, and Ann has ten of them."""

    def __init__(self) -> None:
        super().__init__(rules=existence_world.RULES)
        self.contracts |= {"accounts": accounts, "escrow": escrow}
        for name in ORGANISATIONS:
            member = Organisation(organisation=name, ca_certificate=b"ca")
            self.committed.apply({"registry": {registry_keys.organisation(name): encode(member)}})
            self.let_issue(name)
            node = HoldNode(organisation=name, public_key=key(f"node {name}").spki, address="localhost:7000")
            self.submit(caller(f"{name}.admin", "consortium-admin"), "escrow:register_hold_node", node)
        self.term = self.call(ANN, "escrow:open_term", None, Term)
        series = OpenSeries(amount_nano=UNIT, blind_key=samples.witness_key(0).blind_key)
        self.submit(AGENT, "escrow:open_series", series)
        self.submit(ANN, "accounts:open", Party(party_id="north.ann"))
        self.submit(AGENT, "accounts:mint", Amount(party_id="north.ann", amount_nano=10 * UNIT))

    def buy(self, name: str) -> Opening:
        """Let Ann order a purse, north sign it, and return its opening."""
        order, opened = ordering(name)
        ordered = self.call(ANN, "escrow:order_purses", order, Ordered)
        signed = self.call(AGENT, "escrow:sign_order", signing(ordered), Ordered)
        return opened(signed.signatures)

    def sign_unpaid(self, name: str) -> Opening:
        """Let north sign a purse that nobody has paid for."""
        order, opened = ordering(name)
        signatures = [samples.witness_key(0).blind_sign(blinded) for blinded in order.blinded]
        return opened(signatures)

    def view(self, name: str) -> PurseView:
        return self.evaluate(ANN, "escrow:read_purse", PurseRef(purse=purse(name), term=1), PurseView)

    def balance(self, party_id: str) -> int:
        account = self.evaluate(
            caller(party_id, "home"), "accounts:statement", Party(party_id=party_id), Account
        )
        return account.free_nano

    def waiting(self, party_id: str) -> int:
        """Return what an account without a holder has."""
        party = Party(party_id=party_id)
        auditor = caller("north.eye", "auditor")
        try:
            return self.evaluate(auditor, "accounts:statement", party, Account).locked_nano
        except NotFound:
            return 0

    def run_trees(self) -> None:
        """Have the tree of `samples` published in an epoch that runs."""
        self.running(samples.tree().root)


def purse(name: str, *, organisation: str = "north", term: int = 1) -> str:
    return purse_id(organisation, key(name).spki, term=term)


def ordering(name: str, *, chain_id: str = CHAIN) -> tuple[Order, Callable[[Sequence[bytes]], Opening]]:
    """Return an order of one purse, and what makes its opening out of the signature."""
    message = purse_statement(chain_id, purse=purse(name), amount_nano=UNIT)
    n = modulus(samples.witness_key(0).blind_key)
    blinded = blinding.blind(n, message)

    def opened(signatures: Sequence[bytes]) -> Opening:
        signature = blinding.finalize(n, message, signatures[0], blinded.inverse)
        return Opening(amount_nano=UNIT, signature=signature)

    return Order(organisation="north", term=1, amount_nano=UNIT, blinded=[blinded.message]), opened


def signing(ordered: Ordered) -> SignOrder:
    """Return north's blind signatures for an order."""
    signatures = [samples.witness_key(0).blind_sign(blinded) for blinded in ordered.order.blinded]
    return SignOrder(term=ordered.order.term, order_id=ordered.order_id, signatures=signatures)


def deal(payee: str, *, at_s: int, energy_wh: int = 1_000, price: int = 200_000) -> Deal:
    """Return a deal whose delivery ends at a time."""
    return Deal(
        payee=payee,
        energy_wh=energy_wh,
        price_nano_per_wh=price,
        starts_at_s=at_s - 60,
        ends_at_s=at_s,
        salt=SALT,
    )


def committed(
    name: str, purpose: Deal | Exit, amount_nano: int, *, number: int = 1, until_s: int
) -> Commitment:
    return Commitment(
        purse=purse(name),
        term=1,
        number=number,
        amount_nano=amount_nano,
        expires_at_s=until_s,
        purpose=purpose_of(purpose),
    )


def signed(name: str, commitment: Commitment, *, chain_id: str = CHAIN) -> SignedCommitment:
    statement = commitment_statement(chain_id, commitment)
    return SignedCommitment(commitment=commitment, signature=key(name).sign(statement))


def votes(commitment: Commitment, nodes: Sequence[int] = (0, 1, 2), *, chain_id: str = CHAIN) -> list[Vote]:
    """Let hold nodes sign, by place: they stand in the order of their organisations."""
    statement = hold_statement(commitment_id(chain_id, commitment))
    return [Vote(node=node, signature=key(f"node {ORGANISATIONS[node]}").sign(statement)) for node in nodes]


def held(
    name: str,
    commitment: Commitment,
    *,
    opening: Opening | None = None,
    nodes: Sequence[int] = (0, 1, 2),
    chain_id: str = CHAIN,
) -> Held:
    return Held(
        commitment=commitment,
        public_key=key(name).spki,
        signature=signed(name, commitment, chain_id=chain_id).signature,
        votes=votes(commitment, nodes, chain_id=chain_id),
        opening=opening,
    )


def settlement(having: Held, agreed: Deal, *, received_wh: int | None = None, index: int = 0) -> Settle:
    """Return a settlement with the meter's receipt for all the energy, or for so much."""
    subject = bytes.fromhex(commitment_id(CHAIN, having.commitment))
    energy_wh = agreed.energy_wh if received_wh is None else received_wh
    receipt = samples.receipt(index, subject=subject, energy_wh=energy_wh, contract="escrow")
    return Settle(held=having, deal=agreed, receipt=spending(receipt))


def agreeing(name: str, request: Settle, *, chain_id: str = CHAIN) -> Settle:
    """Return a settlement with the word of the payee's purse that the deal is for its offer."""
    statement = sale_statement(commitment_id(chain_id, request.held.commitment))
    return replace(request, agreed=Agreed(public_key=key(name).spki, signature=key(name).sign(statement)))


def placing(name: str, offer: Offer, *, opening: Opening | None = None, chain_id: str = CHAIN) -> PlaceOffer:
    """Return an offer, signed."""
    statement = offer_statement(chain_id, offer_id=purpose_of(offer), unsold_wh=offer.energy_wh)
    return PlaceOffer(
        offer=offer, public_key=key(name).spki, signature=key(name).sign(statement), opening=opening
    )


def publishing(name: str, offer: Offer, *, opening: Opening, chain_id: str = CHAIN) -> PublishOffer:
    """Return an offer with the negotiation key "talks", signed by both keys."""
    statement = publication_statement(chain_id, offer_id=purpose_of(offer), negotiation_key=key("talks").spki)
    return PublishOffer(
        offer=offer,
        public_key=key(name).spki,
        signature=key(name).sign(statement),
        opening=opening,
        negotiation_key=key("talks").spki,
        key_signature=key("talks").sign(statement),
    )


def withdrawing(name: str, offered: Offered, *, unsold_wh: int = 0, chain_id: str = CHAIN) -> WithdrawOffer:
    """Return the word that only so much of an offer is for sale."""
    statement = offer_statement(chain_id, offer_id=offered.offer_id, unsold_wh=unsold_wh)
    return WithdrawOffer(
        starts_at_s=offered.offer.starts_at_s,
        offer_id=offered.offer_id,
        unsold_wh=unsold_wh,
        public_key=key(name).spki,
        signature=key(name).sign(statement),
    )


def digest(text: str) -> str:
    return sha256(text.encode()).hexdigest()


HOME = Exit(party_id="north.ann")


def reclaiming(name, until_s, way=HOME, **options):
    statement = reclaim_statement(CHAIN, purse=purse(name), purpose=purpose_of(way), until_s=until_s)
    signature = key(name).sign(statement)
    own = {"purse": purse(name), "term": 1, "public_key": key(name).spki}
    return Reclaim(**own, signature=signature, exit=way, until_s=until_s, **options)
