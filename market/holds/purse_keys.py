"""The keys and blinding factors of a home's purses, all derived from one secret and the orders.

So a wallet that was restored from an old backup, or from its secret alone, finds its purses by ordering them
again: the ledger knows the order, and shows the signatures that were made for it.
"""

from hashlib import shake_256
from typing import Final, NamedTuple

from chaincode.escrow.records import Opening, Series
from chaincode.escrow.statements import purse_id, purse_statement
from identity.digests import with_lengths
from identity.existence import blinding
from identity.existence.blinding import Blinded
from identity.existence.receipts import MODULUS_BYTES, PSS_SALT_BYTES, derive_scalar, modulus
from identity.existence.signers import OpenSslSigner

_LABEL: Final = b"wattloom/holds/purse/v1"
_SPARE_BYTES: Final = 16
"""Extra random bytes beyond the modulus, which keep the bias of a blinding factor below 2^-128."""


class PursePlace(NamedTuple):
    """A purse's index in its wallet.

    The fields are its term, its amount, the size and serial number of its order, and its position in that.
    """

    term: int
    amount_nano: int
    together: int
    batch: int
    place: int


class PurseKeys:
    """All keys of one wallet.

    Parameters
    ----------
    secret : 32 random bytes
    organisation : which signs the purses
    """

    def __init__(self, secret: bytes, *, chain_id: str, organisation: str) -> None:
        self._secret = secret
        self._chain_id = chain_id
        self._organisation = organisation

    def signer(self, place: PursePlace) -> OpenSslSigner:
        """Return a purse's key."""
        return OpenSslSigner(derive_scalar(self._secret, self._draw(place, b"key", 32), 0))

    def name(self, place: PursePlace) -> str:
        """Return a purse's name on the ledger."""
        return purse_id(self._organisation, self.signer(place).spki, term=place.term)

    def blind(self, place: PursePlace, series: Series) -> Blinded:
        """Return a purse's blinded message for the organisation to sign, with the factor that unblinds."""
        n = modulus(series.blind_key)
        salt = self._draw(place, b"salt", PSS_SALT_BYTES)
        r = int.from_bytes(self._draw(place, series.blind_key, MODULUS_BYTES + _SPARE_BYTES), "big") % n
        return blinding.blind(n, self._message(place), salt=salt, r=r)

    def open(self, place: PursePlace, series: Series, blind_signature: bytes) -> Opening:
        """Unblind the organisation's signature into the purse's `Opening`. May raise `IdentityRejected`."""
        inverse = self.blind(place, series).inverse
        signature = blinding.finalize(
            modulus(series.blind_key), self._message(place), blind_signature, inverse
        )
        return Opening(amount_nano=series.amount_nano, signature=signature)

    def _message(self, place: PursePlace) -> bytes:
        return purse_statement(self._chain_id, purse=self.name(place), amount_nano=place.amount_nano)

    def _draw(self, place: PursePlace, what: bytes, size: int) -> bytes:
        """Derive `size` pseudorandom bytes from the wallet's secret, for one purse and the use `what`."""
        names = (self._chain_id.encode(), self._organisation.encode())
        numbers = (number.to_bytes(8, "big") for number in place)
        return shake_256(with_lengths(self._secret, _LABEL, what, *names, *numbers)).digest(size)
