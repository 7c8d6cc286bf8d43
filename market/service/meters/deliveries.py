"""Receive meters' signed days, receipts and key trees through the market's identity service."""

import asyncio
from collections.abc import Callable
from typing import Final

from chaincode.api import NotFound
from chaincode.api.records import MalformedRecord, decode
from chaincode.existence.records import Epoch, EpochRef
from chaincode.registry.records import Binding, CertificateStanding, Meter, MeterId
from identity.errors import IdentityRejected
from identity.existence.receipts import tree_statement
from identity.service import errors
from identity.service.lookups import PresentCertificate
from identity.verify import verify_voucher
from identity.wire import identity_pb2 as wire
from market.billing.bills.signed_readings import SignedReading
from market.readings.meter_enrolment import IDENTITY, MeterRefused
from market.readings.signed import MeterUnknown, take_signed
from market.service.meters.receipts import ReceiptRequests
from market.smart_meter.outbox import QueuedTree, queue_tree
from market.storage.folder import Town
from market.storage.records import Records
from network.client import AsyncClient, ClientError, Refused, whole


class Deliveries:
    """Admits meters and accepts their deliveries, as the `Host` of the market's identity service.

    Attributes
    ----------
    manufacturers : the DER roots that are trusted, by name
    voted_out : the names of those that the ledger's members have removed
    in_service : the LFDIs of the market's meters that are on the ledger and may sign receipts
    outbox : the folder in which trees wait for the relay
    """

    def __init__(
        self,
        town: Town,
        records: Records,
        registrar: AsyncClient,
        seconds: Callable[[], float],
        receipts: ReceiptRequests,
    ) -> None:
        self._town = town
        self._records = records
        self._registrar = registrar
        self._seconds = seconds
        self.manufacturers: dict[str, bytes] = {}
        self.voted_out: list[str] = []
        self.in_service: set[str] = set()
        self.receipts: Final = receipts
        self.outbox: Final = town.path / IDENTITY / "outbox"
        self._keys: dict[bytes, bytes] = {}
        self._epochs: dict[int, tuple[Epoch, set[str]]] = {}

    async def admit(self, lfdi: str, present: PresentCertificate | None) -> None:
        """Refuse a certificate to a meter that is not enrolled or has been revoked.

        A certificate would make an unknown meter a member of the ledger. For a revoked meter, a newer
        certificate would hide a revocation that the market has not seen yet.
        """
        if (found := await asyncio.to_thread(self._records.meter_with_chain, lfdi)) is None:
            raise errors.NotFound(what=f"enrolled meter {lfdi}; a clerk must enrol it first")
        if found[0].revoked_s is not None or (present is not None and await self._is_revoked(present)):
            raise errors.NotAllowed(needed="a meter that is not revoked; fit another one")

    async def _is_revoked(self, certificate: PresentCertificate) -> bool:
        if certificate.is_revoked:
            return True
        # For a party that is not bound to a certificate, the standing shows only whether the certificate is
        # revoked.
        client_id = certificate.certificate_id.hex()
        asked = Binding(party_id=self._town.party(client_id), client_id=client_id)
        try:
            standing = await self._registrar.evaluate("registry:read_standing", asked, CertificateStanding)
        except ClientError as error:
            raise errors.LedgerSilent(reason=str(error)) from error
        return not standing.accepted

    async def deliver(self, request: wire.DeliverRequest) -> wire.DeliverResponse:
        """Accept a reading or key tree; raise `BadRequest`, or another refusal if a retry may succeed."""
        field = request.WhichOneof("content") or "reading"
        try:
            if field == "tree":
                await self._take_tree(decode(request.tree, QueuedTree))
                return wire.DeliverResponse()
            reading = decode(request.reading, SignedReading)
            now_s = int(self._seconds())
            lacking_s = await asyncio.to_thread(
                take_signed,
                self._town,
                self._records,
                reading,
                self.manufacturers,
                now_s=now_s,
                voted_out=self.voted_out,
            )
        except MeterUnknown as error:
            raise errors.NotFound(what=str(error)) from None
        except (MalformedRecord, MeterRefused, IdentityRejected, Refused) as error:
            raise errors.BadRequest(field=field, reason=f"is refused: {error}") from None
        except ClientError as error:
            raise errors.LedgerSilent(reason=str(error)) from error
        return wire.DeliverResponse(lacking_s=lacking_s)

    async def sign_receipts(self, request: wire.SignReceiptsRequest) -> wire.SignReceiptsResponse:
        """Take the report of one of the market's own meters, and return the receipts that are asked of it."""
        lfdi = request.lfdi.hex()
        key = await self.witness_key(request.lfdi) if lfdi in self.in_service else None
        if key is None:
            raise errors.NotFound(what=f"meter {lfdi} in service here; a new one is added within a minute")
        return self.receipts.answer(request, key)

    async def _take_tree(self, queued: QueuedTree) -> None:
        """Queue a tree once, and only if all signers have signed it, so strangers cannot fill the outbox."""
        if queued.epoch not in self._epochs:
            ref = EpochRef(number=queued.epoch)
            epoch = await self._registrar.evaluate("existence:read_epoch", ref, whole(Epoch))
            if not epoch.signers or self._seconds() > epoch.ends_at_s:
                raise MeterRefused(f"epoch {epoch.number} takes no trees now")
            self._epochs = {
                number: kept for number, kept in self._epochs.items() if number >= epoch.number - 1
            }
            self._epochs.setdefault(epoch.number, (epoch, set()))
        (epoch, roots), tree = self._epochs[queued.epoch], queued.tree
        if len(tree.signatures) != len(epoch.signers):
            raise MeterRefused(f"it needs the signatures of {len(epoch.signers)} signers")
        root = bytes.fromhex(tree.root)
        chain_id = self._town.settings.chain_id
        statement = tree_statement(chain_id, epoch=epoch.number, depth=epoch.depth, root=root)
        for position, signature in zip(epoch.signers, tree.signatures, strict=True):
            verify_voucher(epoch.witnesses[position].blind_key, statement, signature)
        if tree.root not in roots:
            await asyncio.to_thread(queue_tree, self.outbox, epoch.number, tree)
            roots.add(tree.root)

    async def witness_key(self, lfdi: bytes) -> bytes | None:
        """Return the public key of any organisation's meter; None if the ledger has no such meter."""
        if lfdi not in self._keys:
            try:
                meter = await self._registrar.evaluate("registry:read_meter", MeterId(lfdi=lfdi.hex()), Meter)
            except ClientError as error:
                if isinstance(error, Refused) and error.code == NotFound.code:
                    return None
                raise errors.LedgerSilent(reason=str(error)) from error
            self._keys[lfdi] = meter.public_key
        return self._keys[lfdi]
