"""A meter's routine work: enrol, sign days and receipts, get its trees certified, and witness for others.

Each step is safe to repeat. The folder is open only during a step, so the home's agent can ask for receipts
in between.
"""

import threading
from collections.abc import Iterator, Sequence
from contextlib import closing, contextmanager, suppress
from pathlib import Path
from typing import Final

import msgspec

from chaincode.api import AlreadyExists, NotFound
from chaincode.api.records import encode
from chaincode.existence.errors import RequestsClosed
from chaincode.existence.records import Epoch, Spend, TreeRequestView
from identity import files
from identity.client import IdentityClient
from identity.client import Refused as RefusedByService
from identity.credentials import ClientIdentity, MeterIdentity, SigningKey
from identity.device_chains import valid_from_s
from identity.parsing import parse
from identity.service.statements import reporting
from identity.wire import identity_pb2 as wire
from market.smart_meter import vouching
from market.smart_meter.errors import AlreadyReceipted, MeterError, NoKeyLeft
from market.smart_meter.meter import Meter
from market.smart_meter.outbox import QueuedTree
from market.smart_meter.receipt_messages import REPORTED_EPOCHS, MeterReport, ReceiptRequest
from network.client import Client, Refused
from wattloom import DAY_S
from wattloom.logs import log

TREES: Final = 1
"""Number of key trees that a meter requests per epoch. It is the same for all, so that none stands out."""

RENEWS_BEFORE_S: Final = 30 * DAY_S
DELIVERS_AGAIN_S: Final = 3_600
"""How long a meter waits for its key tree to be published before it submits the tree again, s."""

SIGNED: Final = "signed"
"""The meter's subfolder with a file for each signed day."""

WAITING, SENT = ".json", ".sent"
KEPT_S: Final = 60 * DAY_S


def open_meter(folder: Path, *, password: str | None = None) -> Meter:
    """Open a meter's folder for brief use, waiting until no other process or thread has it open."""
    return Meter(folder, password=password, wait=True)


class OpenEpoch:
    """The current state of an epoch that has not ended; the meters of one process share this object."""

    def __init__(self, epoch: Epoch, client: Client) -> None:
        self.epoch = epoch
        self._client = client
        self._reading = threading.Lock()
        self._roots = list[frozenset[str]]()

    def published(self) -> frozenset[str]:
        """Return all published tree roots, because querying only its own would identify a meter."""
        with self._reading:
            if not self._roots:
                self._roots.append(frozenset(vouching.published_roots(self._client, self.epoch)))
            return self._roots[0]


def open_epochs(client: Client, at_s: int) -> list[OpenEpoch]:
    """Return the current epoch and the upcoming one, if they exist."""
    found = []
    with _unless(NotFound.code):
        found.append(vouching.newest_epoch(client))
        if found[0].number > 1 and at_s < found[0].starts_at_s:
            found.insert(0, vouching.read_epoch(client, found[0].number - 1))
    return [OpenEpoch(each, client) for each in found if at_s <= each.ends_at_s]


def running_epoch(client: Client, at_s: int) -> Epoch | None:
    """Return the epoch whose keys sign receipts at a time; None if none runs."""
    return next((each.epoch for each in open_epochs(client, at_s) if each.epoch.starts_at_s <= at_s), None)


class RunningMeter:
    """Performs the routine work of the meter in a folder. Only one thread may use it at a time."""

    def __init__(self, folder: Path, *, password: str | None = None) -> None:
        self.folder = folder
        self._password = password
        self._identity = MeterIdentity.load(folder, password=password)
        self.lfdi: Final = self._identity.lfdi
        self._asked: set[int] = set()
        self._done: set[int] = set()
        self._answered: set[int] = set()
        self._delivered: dict[int, tuple[int, set[str]]] = {}
        self._enlisted_in: tuple[int, bool] | None = None
        self._reporting = threading.Lock()
        self._nonce = b""

    def open(self) -> Meter:
        """Open the meter's folder."""
        return open_meter(self.folder, password=self._password)

    def enrol(self, service: IdentityClient, *, now_s: int) -> ClientIdentity:
        """Return the meter's operational certificate; request a new one if it is missing or expires soon."""
        key_file, chain_file = (self.folder / f"{ClientIdentity.STEM}.{end}" for end in ("key", "pem"))
        new = None
        if key_file.exists() and chain_file.exists():
            own = ClientIdentity.load(self.folder, password=self._password)
            if now_s < parse(own.certificate).not_after_s - RENEWS_BEFORE_S:
                return own
            with suppress(RefusedByService):  # for example, if the certificate has expired
                new = service.renew(own, key=SigningKey.generate())
        made_at_s = valid_from_s(self._identity.chain)
        new = new or service.enrol(self._identity, manufactured_at_s=made_at_s, key=SigningKey.generate())
        for file in (chain_file, key_file):  # after a crash in between, the meter enrols again
            file.unlink(missing_ok=True)
        new.save(self.folder, password=self._password)
        return new

    def sign_day(self, slots: range, net_wh: Sequence[int] | None = None) -> bool:
        """Sign a day's readings once, from `net_wh` or the stored slots; return whether it is signed."""
        file = self.folder / SIGNED / f"{slots.start}{WAITING}"
        if file.exists() or file.with_suffix(SENT).exists():
            return True
        with self.open() as meter:
            if net_wh is None:
                read = meter.net_wh(slots)
                if len(read) < len(slots):
                    return False
                net_wh = [read[start_s] for start_s in slots]
            signed = meter.read(slot_start_s=slots.start, slot_s=slots.step, net_wh=net_wh)
        as_json = msgspec.json.encode(signed._asdict() | {"signature": signed.signature.hex()})
        files.replace(file, as_json, mode=files.PRIVATE)
        for old in file.parent.iterdir():
            if old.stem.isdecimal() and int(old.stem) < slots.start - KEPT_S:
                old.unlink()
        return True

    def deliver_days(self, service: IdentityClient) -> int:
        """Send the pending signed days, and resend those the market lacks; return how many it accepted.

        Raises
        ------
        NotAnswered, Refused : of the identity service; the day is kept for the next attempt
        """
        folder = self.folder / SIGNED
        taken = 0
        tried = set[Path]()
        while file := min(set(folder.glob(f"*{WAITING}")) - tried, default=None):
            tried.add(file)
            try:
                answer = service.call(service.stub.Deliver, wire.DeliverRequest(reading=file.read_bytes()))
            except RefusedByService as refusal:
                if refusal.code != "BAD_REQUEST":
                    raise
                log.warning("the market refuses a signed day", meter=self.lfdi, reason=str(refusal))
            else:
                taken += 1
                for start_s in answer.lacking_s:
                    with suppress(FileNotFoundError):
                        (folder / f"{start_s}{SENT}").rename(folder / f"{start_s}{WAITING}")
            file.rename(file.with_suffix(SENT))
        return taken

    def sign_receipts(self, service: IdentityClient) -> int:
        """Report the keys left to the market, and sign the receipts that it asks for; return how many.

        A request stays open until the meter has read all of its time. If the answer is lost, the market asks
        again and gets the same receipt. Any thread may call this.
        """
        with self._reporting:
            asked = self._report(service, self._report_of([]))
            signed = [receipt for each in asked if (receipt := self._sign_receipt(each)) is not None]
            if signed:
                self._report(service, self._report_of(signed))
        return len(signed)

    def decline_receipts(self, service: IdentityClient) -> None:
        """Tell the market only that the meter runs, and that it signs no receipts for the market."""
        with self._reporting:
            self._report(service, MeterReport(declines=True))

    def _report_of(self, signed: list[Spend]) -> MeterReport:
        with self.open() as meter:
            return MeterReport(keys_left=meter.left_by_epoch(REPORTED_EPOCHS), receipts=signed)

    def _report(self, service: IdentityClient, report: MeterReport) -> list[ReceiptRequest]:
        lfdi = bytes.fromhex(self.lfdi)
        content = msgspec.json.encode(report)
        for _ in range(2):  # after either side has restarted, the first call only fetches a nonce
            signature = self._identity.sign(reporting(self._nonce, lfdi, content))
            request = wire.SignReceiptsRequest(
                nonce=self._nonce, lfdi=lfdi, report=content, signature=signature
            )
            answer = service.call(service.stub.SignReceipts, request)
            self._nonce = answer.nonce
            if answer.accepted:
                return _read_requests(answer.requests)
        raise MeterError("another process reports to the market with this meter's key; stop it")

    def _sign_receipt(self, request: ReceiptRequest) -> Spend | None:
        try:
            with self.open() as meter:
                return meter.receipt_up_to(
                    epoch=request.epoch,
                    subject=bytes.fromhex(request.subject),
                    most_wh=request.most_wh,
                    received=range(request.starts_at_s, request.ends_at_s),
                    contract="escrow",
                )
        except NoKeyLeft:  # the report tells the market
            return None
        except AlreadyReceipted as error:
            log.warning("a receipt is not signed", meter=self.lfdi, reason=str(error))
            return None

    def has_work_in(self, epoch: Epoch) -> bool:
        """Tell whether `certify` may have any work to do for an epoch in its current state."""
        if not epoch.drawn:
            return epoch.number not in self._asked
        return epoch.number not in self._done and bool(epoch.signers or epoch.number not in self._answered)

    def awaits_witnesses(self, epoch: Epoch) -> bool:
        """Tell whether any of the meter's requests to witnesses may still be unanswered."""
        return epoch.drawn and epoch.number not in self._answered and epoch.number not in self._done

    def certify(self, now: OpenEpoch, client: Client, service: IdentityClient, *, now_s: int) -> None:
        """Take the next step towards the meter's certificate of existence for an epoch."""
        epoch = now.epoch
        if not self.has_work_in(epoch):
            return
        if not epoch.drawn:
            with self.open() as meter:
                request = meter.ask(epoch.number, TREES)
            if not vouching.has_requested_trees(client, epoch.number, self.lfdi):  # it has after a restart
                with _unless(AlreadyExists.code, RequestsClosed.code):
                    client.submit("existence:request_trees", request)
            self._asked.add(epoch.number)
            return
        delivered_s, roots = self._delivered.get(epoch.number, (0, set()))
        if roots and not roots <= now.published() and now_s < delivered_s + DELIVERS_AGAIN_S:
            return
        with _unless(NotFound.code):  # it came too late to ask
            if len(epoch.witnesses) >= epoch.needed:
                asked = vouching.read_requested_trees(client, epoch.number, self.lfdi)
                if not self._collect(now, asked, client, service, now_s=now_s):
                    return
        self._done.add(epoch.number)

    def _collect(
        self, now: OpenEpoch, asked: TreeRequestView, client: Client, service: IdentityClient, *, now_s: int
    ) -> bool:
        """Ask the witnesses to sign, and send signed trees to the relay; return whether all are published."""
        epoch = now.epoch
        with self.open() as meter:
            for root in now.published().intersection(meter.roots(epoch.number)) if epoch.signers else ():
                meter.mark_published(root)
            awaited, refused = vouching.ask_witnesses(meter, meter.questions(epoch, asked.trees), service)
            vouching.report_silence(meter, epoch, asked, client)
            trees = meter.signed_trees(epoch)
        for tree in trees:
            queued = encode(QueuedTree(epoch=epoch.number, tree=tree))
            service.call(service.stub.Deliver, wire.DeliverRequest(tree=queued))
        self._delivered[epoch.number] = now_s, {tree.root for tree in trees}
        if refused:
            raise MeterError(f"epoch {epoch.number}: {refused[0]}")
        if not awaited:
            self._answered.add(epoch.number)
        return bool(epoch.signers) and not awaited and not trees

    def may_enlist(self, epochs: Sequence[OpenEpoch]) -> bool:
        """Tell whether an epoch was opened, or its witnesses drawn, since the meter last enlisted."""
        return _stage(epochs) != self._enlisted_in

    def enlist(self, epochs: Sequence[OpenEpoch], client: Client) -> None:
        """Enlist as a witness again if needed, because each draw uses up the keys that it selects."""
        if self.may_enlist(epochs):
            with self.open() as meter, self._as_witness() as witness:
                witness.enlist(meter, client)
            self._enlisted_in = _stage(epochs)

    def is_witness(self, epochs: Sequence[OpenEpoch]) -> bool:
        """Tell whether the meter was drawn as a witness of one of these epochs."""
        return any(drawn.lfdi == self.lfdi for each in epochs for drawn in each.epoch.witnesses)

    def witness(self, epochs: Sequence[OpenEpoch], client: Client, service: IdentityClient) -> int:
        """If drawn as a witness, sign the trees pending at an identity service; return how many."""
        if not self.is_witness(epochs):
            return 0
        with self._as_witness() as witness:
            signed, refused = vouching.answer_questions(self._identity, witness.answering(client), service)
        for reason in refused:
            log.warning("a tree is not signed", witness=self.lfdi, reason=reason)
        return signed

    def _as_witness(self) -> "closing[vouching.WitnessMeter]":
        return closing(vouching.WitnessMeter(self.folder, self.lfdi, password=self._password))


def _read_requests(content: bytes) -> list[ReceiptRequest]:
    try:
        return msgspec.json.decode(content, type=list[ReceiptRequest])
    except (msgspec.DecodeError, UnicodeError) as error:
        raise MeterError(f"the market's requests for receipts cannot be read: {error}") from None


def _stage(epochs: Sequence[OpenEpoch]) -> tuple[int, bool]:
    return (epochs[-1].epoch.number, epochs[-1].epoch.drawn) if epochs else (0, False)


@contextmanager
def _unless(*codes: str) -> Iterator[None]:
    """Suppress a refusal by the ledger if it has one of these error codes."""
    try:
        yield
    except Refused as refusal:
        if refusal.code not in codes:
            raise
