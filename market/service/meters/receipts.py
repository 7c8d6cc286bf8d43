"""The requests for receipts that wait for meters, and what each meter has last reported.

Nothing here is stored. After a restart the traders ask again, and a meter repeats the receipt that it has
signed for a subject.
"""

import secrets
import time
from collections import defaultdict
from collections.abc import Sequence
from dataclasses import dataclass
from typing import Final, NamedTuple

import msgspec

from chaincode.existence.records import Epoch, Spend
from identity.service import errors
from identity.service.enrolment import check_possession
from identity.service.statements import reporting
from identity.wire import identity_pb2 as wire
from market.smart_meter.receipt_messages import (
    REQUESTS_AT_ONCE,
    MeterReport,
    Readiness,
    ReceiptRequest,
    ReceiptState,
)
from market.storage.records.certified_meters import CertifiedMeter

SILENT_S: Final = 40
"""A meter counts as stopped once it has missed two calls, s."""

ASKED_FOR_S: Final = 300
"""How long a request stays open after a trader has last asked for it, s. Traders ask every minute."""

MAKES_TREE_S: Final = 120
"""Time after the draw of witnesses within which a meter that has requested a tree reports it, s."""


@dataclass(slots=True)
class _OpenRequest:
    request: ReceiptRequest
    asked_at_s: float
    receipt: Spend | None = None


class _Heard(NamedTuple):
    report: MeterReport
    at_s: float


class ReceiptRequests:
    """Passes traders' requests to meters, and their receipts back. Use it on one event loop.

    Times are by the monotonic clock, because meters call in real time however fast a market's clock runs.

    Parameters
    ----------
    silent_s : after how long without a call a meter counts as stopped
    """

    def __init__(self, *, silent_s: float = SILENT_S) -> None:
        self._silent_s = silent_s
        self._listens_since_s = time.monotonic()
        self._nonces: dict[str, bytes] = {}
        self._heard: dict[str, _Heard] = {}
        self._open = defaultdict[str, dict[str, _OpenRequest]](dict)

    def ask(self, lfdi: str, request: ReceiptRequest) -> Spend | None:
        """Ask a meter for a receipt, and return the receipt if the meter has already sent it."""
        own = self._requests_of(lfdi)
        before = own.get(request.subject)
        receipt = None if before is None else before.receipt
        own[request.subject] = _OpenRequest(request, time.monotonic(), receipt)
        return receipt

    def answer(self, call: wire.SignReceiptsRequest, public_key: bytes) -> wire.SignReceiptsResponse:
        """Take the report of the meter with this key, and return its open requests.

        Raises
        ------
        NotPossessed, BadRequest : the meter has not signed the call, or its report cannot be read
        """
        lfdi = call.lfdi.hex()
        # (1) The meter has signed the call.
        check_possession(
            public_key, call.signature, reporting(call.nonce, call.lfdi, call.report), "signature"
        )
        # (2) The call is no replay: it has the nonce that we gave this meter last.
        nonce = self._nonces.setdefault(lfdi, secrets.token_bytes(32))
        if call.nonce != nonce:
            return wire.SignReceiptsResponse(nonce=nonce)
        try:
            report = msgspec.json.decode(call.report, type=MeterReport)
        except (msgspec.DecodeError, UnicodeError, RecursionError) as error:
            raise errors.BadRequest(field="report", reason=f"cannot be read: {error}") from None
        self._nonces[lfdi] = secrets.token_bytes(32)
        self._heard[lfdi] = _Heard(msgspec.structs.replace(report, receipts=[]), time.monotonic())
        # (3) A receipt counts only if it was asked of this meter, and for no more than the agreed energy.
        own = self._requests_of(lfdi)
        for receipt in report.receipts:
            asked = own.get(receipt.subject)
            if asked is not None and receipt.energy_wh <= asked.request.most_wh:
                asked.receipt = receipt
        waiting = [each.request for each in own.values() if each.receipt is None]
        requests = msgspec.json.encode(waiting[:REQUESTS_AT_ONCE])
        return wire.SignReceiptsResponse(nonce=self._nonces[lfdi], accepted=True, requests=requests)

    def keys_left(self, lfdi: str, epoch: int) -> int:
        """Return how many receipts a meter can still sign in an epoch; 0 unless it runs."""
        report = self._recent_report(lfdi)
        return 0 if report is None else report.keys_left.get(epoch, 0)

    def readiness(self, meter: CertifiedMeter, epochs: Sequence[Epoch], *, now_s: float) -> Readiness:
        """Return a meter's state, given the running and the coming epoch that can have trees."""
        report = self._recent_report(meter.lfdi)
        if report is None:
            has_had_time = time.monotonic() > self._listens_since_s + self._silent_s
            if meter.readiness.state is ReceiptState.UNHEARD or not has_had_time:
                return meter.readiness
            return Readiness(ReceiptState.STOPPED)
        if report.declines:
            return Readiness(ReceiptState.DECLINES)
        for epoch in epochs:
            if epoch.starts_at_s <= now_s:
                if report.keys_left.get(epoch.number):
                    return Readiness(ReceiptState.READY)
            elif epoch.number in report.keys_left or now_s <= epoch.requests_until_s + MAKES_TREE_S:
                return Readiness(ReceiptState.AWAITS_KEYS, epoch.starts_at_s)
        if not epochs:
            return Readiness(ReceiptState.AWAITS_WITNESSES)
        return Readiness(ReceiptState.AWAITS_KEYS, epochs[-1].ends_at_s)

    def _recent_report(self, lfdi: str) -> MeterReport | None:
        heard = self._heard.get(lfdi)
        return heard.report if heard is not None and time.monotonic() <= heard.at_s + self._silent_s else None

    def _requests_of(self, lfdi: str) -> dict[str, _OpenRequest]:
        """Return a meter's requests by subject, without those that no trader asks for any more."""
        since_s = time.monotonic() - ASKED_FOR_S
        own = {subject: each for subject, each in self._open[lfdi].items() if each.asked_at_s >= since_s}
        self._open[lfdi] = own
        return own
