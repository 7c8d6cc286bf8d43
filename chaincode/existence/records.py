"""Records of `existence`: epochs, witnesses, requests for trees, vouched trees and spent keys."""

from typing import Annotated

from msgspec import Meta, field

from chaincode.api import Record
from chaincode.api.keys import MAX_KEY_BYTES
from chaincode.api.records import EnergyWh, HexDigest, Name, TimeS
from chaincode.governance.records import Height
from chaincode.registry.records import Lfdi, PublicKey, Signature
from identity.existence.receipts import MAX_DEPTH, Receipt

EpochNumber = Annotated[int, Meta(ge=1, le=10**10 - 1, description="epochs count from 1")]
BlindKey = Annotated[
    bytes, Meta(min_length=256, max_length=256, description="modulus of a witness's RSA key, base64")
]


class Drawn(Record, frozen=True, kw_only=True):
    """A witness of one epoch, with the organisation and the key that it had when it was drawn."""

    lfdi: Lfdi
    organisation: Name
    blind_key: BlindKey


class Epoch(Record, frozen=True, kw_only=True):
    """A period with its own witnesses and key trees. It keeps the parameters with which it was opened.

    Fields
    ------
    requests_until_s : the first block past it draws the witnesses; its height, hash and how many places each
        organisation had are kept, so that anybody can draw again
    answers_until_s : the first block past it chooses the signers among the witnesses
    starts_at_s, ends_at_s, grace_s : receipts count from the start up to `grace_s` after the end
    to_draw, needed : the number of witnesses to draw, and the number of signers chosen among them
    signers : positions of the chosen witnesses, all of which must have signed every tree
    trees_per_meter, limit : maximum number of trees per meter, and per organisation
    """

    number: EpochNumber
    depth: int
    requests_until_s: TimeS
    answers_until_s: TimeS
    starts_at_s: TimeS
    ends_at_s: TimeS
    grace_s: int
    to_draw: int
    needed: int
    trees_per_meter: int
    limit: int
    drawn_height: Height = 0
    block_hash: str = ""
    places: dict[str, int] = field(default_factory=dict)
    witnesses: list[Drawn] = field(default_factory=list)
    signers: list[int] = field(default_factory=list)

    @property
    def drawn(self) -> bool:
        """Tell whether its witnesses have been drawn."""
        return self.drawn_height > 0

    def counts(self, at_s: int) -> bool:
        """Tell whether a receipt from one of this epoch's trees is valid at a time."""
        return self.starts_at_s <= at_s <= self.ends_at_s + self.grace_s


class Newest(Record, frozen=True, kw_only=True):
    """The number of the epoch that was opened last."""

    number: EpochNumber


class EarlyStart(Record, frozen=True, kw_only=True):
    """Whether the next epoch can be an early one.

    Fields
    ------
    is_allowed : the ledger has never had a tree, and has an attempt left
    witnesses, needed : how many meters are on the rolls with a key that has not served, and how many must be
    """

    is_allowed: bool
    witnesses: int
    needed: int


class Tally(Record, frozen=True, kw_only=True):
    """How many trees of an epoch each organisation's meters have asked for, and how many are published.

    `silent` says how many meters have reported each witness as silent, by position.
    """

    requested: dict[str, int] = field(default_factory=dict)
    published: int = 0
    silent: list[int] = field(default_factory=list)


class Roll(Record, frozen=True, kw_only=True):
    """How many witnesses an organisation has to draw from."""

    places: int = 0


class Witness(Record, frozen=True, kw_only=True):
    """A meter that can be drawn as a witness, and its position (from 0) in its organisation's list."""

    lfdi: Lfdi
    organisation: Name
    blind_key: BlindKey
    place: int


class Enlisted(Record, frozen=True, kw_only=True):
    """A meter's latest enlistment as a witness, which is kept even after the meter leaves the roll."""

    version: int
    blind_key: BlindKey


class Removals(Record, frozen=True, kw_only=True):
    """The number of manufacturers' removals that have been applied to the rolls."""

    count: int = 0


class Place(Record, frozen=True, kw_only=True):
    """The meter at one position in an organisation's list of witnesses."""

    lfdi: Lfdi


class TreeRequest(Record, frozen=True, kw_only=True):
    """The number of trees that witnesses sign for a meter in an epoch, without seeing them.

    `silent` are the witnesses that have not answered it, if it has reported any.
    """

    epoch: EpochNumber
    lfdi: Lfdi
    trees: int
    silent: list[int] | None = None


class VouchedTree(Record, frozen=True, kw_only=True):
    """A tree that all signers of its epoch have signed."""

    epoch: EpochNumber
    root: HexDigest


class SpentKey(Record, frozen=True, kw_only=True):
    """A used one-time key, and the subject of its receipt."""

    root: HexDigest
    subject: HexDigest


class RevokedMeter(Record, frozen=True, kw_only=True):
    """A revoked meter, which can no longer be a witness or request trees in that organisation."""

    lfdi: Lfdi
    organisation: Name
    revoked_at_s: TimeS


MAX_TREES_AT_ONCE = 100
MAX_KEYS_AT_ONCE = 1 << MAX_DEPTH

Hash = Annotated[bytes, Meta(min_length=32, max_length=32, description="SHA-256, base64")]


class EpochRef(Record, frozen=True, kw_only=True):
    """Reference to an epoch."""

    number: EpochNumber


class MeterRef(Record, frozen=True, kw_only=True):
    """Reference to a meter."""

    lfdi: Lfdi


class Enlist(Record, frozen=True, kw_only=True):
    """A meter's offer to be a witness; signed by its manufacturer key, so any member may submit it.

    `version` grows with each enlistment of a meter, so that nobody can replay an old one.
    """

    lfdi: Lfdi
    version: Annotated[int, Meta(ge=1, le=10**15)]
    blind_key: BlindKey
    signature: Signature


class RequestTrees(Record, frozen=True, kw_only=True):
    """A meter's request for trees in an epoch; signed by its manufacturer key, so anybody may submit it."""

    epoch: EpochNumber
    lfdi: Lfdi
    trees: Annotated[int, Meta(ge=1, le=1_000)]
    signature: Signature


MAX_WITNESSES = 100

Position = Annotated[
    int, Meta(ge=0, lt=MAX_WITNESSES, description="of a witness in its epoch's draw, from 0")
]


class ReportSilence(Record, frozen=True, kw_only=True):
    """A meter's report of the witnesses that have not answered it; signed by its manufacturer key.

    `silent` is in order. A later report names fewer, so nobody can replay an old one.
    """

    epoch: EpochNumber
    lfdi: Lfdi
    silent: Annotated[list[Position], Meta(max_length=MAX_WITNESSES)]
    signature: Signature


class TreeRequestRef(Record, frozen=True, kw_only=True):
    """Reference to a meter's request for trees."""

    epoch: EpochNumber
    lfdi: Lfdi


class TreeRequestView(Record, frozen=True, kw_only=True):
    """A meter's request for trees, with its public key (SubjectPublicKeyInfo), for witnesses to check."""

    epoch: EpochNumber
    lfdi: Lfdi
    trees: int
    silent: list[int] | None
    public_key: bytes


BlindSignature = Annotated[
    bytes, Meta(min_length=256, max_length=256, description="a witness's RSASSA-PSS, base64")
]


class SignedTree(Record, frozen=True, kw_only=True):
    """The root of a tree, and the signatures of the epoch's signers over it, in their order."""

    root: HexDigest
    signatures: Annotated[list[BlindSignature], Meta(max_length=MAX_WITNESSES)]


class Publish(Record, frozen=True, kw_only=True):
    """Trees of one epoch, sorted by root so that their order reveals nothing."""

    epoch: EpochNumber
    trees: Annotated[list[SignedTree], Meta(min_length=1, max_length=MAX_TREES_AT_ONCE)]


class Spend(Record, frozen=True, kw_only=True):
    """A meter's receipt for energy, signed for one contract with a one-time key from a published tree.

    Fields
    ------
    root, index, path : the tree, the key's place in it, and the hashes from its leaf up
    public_key : DER SubjectPublicKeyInfo
    subject : SHA-256 of what the energy was received under
    """

    epoch: EpochNumber
    root: HexDigest
    index: Annotated[int, Meta(ge=0, le=MAX_KEYS_AT_ONCE - 1)]
    path: Annotated[list[Hash], Meta(max_length=MAX_DEPTH)]
    public_key: PublicKey
    subject: HexDigest
    energy_wh: EnergyWh
    signature: Signature

    def receipt(self) -> Receipt:
        """Return the receipt in the form that the verifier takes."""
        return Receipt(
            root=bytes.fromhex(self.root),
            index=self.index,
            path=tuple(self.path),
            public_key=self.public_key,
            subject=bytes.fromhex(self.subject),
            energy_wh=self.energy_wh,
            signature=self.signature,
        )


class Received(Record, frozen=True, kw_only=True):
    """Event: a genuine but anonymous meter has received energy."""

    epoch: EpochNumber
    root: HexDigest
    subject: HexDigest
    energy_wh: EnergyWh


class TreeRef(Record, frozen=True, kw_only=True):
    """Reference to a tree."""

    epoch: EpochNumber
    root: HexDigest


class PageOfRoll(Record, frozen=True, kw_only=True):
    """Request for a page of an organisation's roll of witnesses, starting after `bookmark`."""

    organisation: Name
    limit: int = 100
    bookmark: Annotated[str, Meta(max_length=MAX_KEY_BYTES)] = ""
