"""Put the head of the change log on the ledger, and verify the log against its hashes and those heads."""

from collections.abc import Iterable, Sequence

import msgspec

from chaincode.api.errors import UnknownFunction
from chaincode.registry.change_logs import LogHead, PageOfLogHeads, RecordedLogHead
from market.storage.records import Records
from market.storage.records.change_log import ChangeSubject, LoggedChange, SealedRow
from market.storage.records.log_chain import BEFORE_FIRST, fits
from network.client import AsyncClient, Refused, list_all_async
from wattloom import DAY_S
from wattloom.errors import WattloomError
from wattloom.messages import Message


class LogTampered(WattloomError):
    """The change log is not as it was written."""

    def __init__(self, number: int, what: Message) -> None:
        super().__init__(
            Message(
                "entry %(number)s of the change log %(what)s; compare the log with that of a backup",
                number=number,
                what=what,
            )
        )


class VerifiedLog(msgspec.Struct, frozen=True, kw_only=True):
    """The result of a successful verification.

    Fields
    ------
    erased : how many entries have lost their texts to a logged erasure
    on_ledger, recorded_s : the last entry that a head on the ledger confirms, and since when; 0 for none
    lossy_restores : the entries of restores that have lost entries which the ledger knows of
    """

    entries: int
    erased: int
    on_ledger: int
    recorded_s: int
    lossy_restores: list[int]


async def read_heads(client: AsyncClient, organisation: str) -> list[RecordedLogHead] | None:
    """Return an organisation's heads, the oldest first; None if the ledger's rules cannot record any."""
    asked = PageOfLogHeads(organisation=organisation)
    try:
        return [e async for e in list_all_async(client, "registry:list_log_heads", asked, RecordedLogHead)]
    except Refused as refusal:
        if refusal.code != UnknownFunction.code:
            raise
        return None


class HeadRecorder:
    """Records the log's head on the ledger at most once a day, and only if the log has changed."""

    def __init__(self, records: Records, organisation: str) -> None:
        self._records = records
        self._organisation = organisation
        self._recorded: LogHead | None = None
        self._due_s = 0

    async def record_if_due(self, registrar: AsyncClient, now_s: int) -> None:
        """Record the head if that is due. May raise `ClientError`; the next call then tries again."""
        if now_s < self._due_s:
            return
        with self._records.change_log() as log:
            row = log.last_row()
        if row is None:
            return
        entry_s = msgspec.json.decode(row.entry, type=LoggedChange).at_s
        if (
            head := LogHead(number=row.number, digest=row.seal.digest.hex(), entry_s=entry_s)
        ) == self._recorded:
            return
        if (heads := await read_heads(registrar, self._organisation)) is None:
            self._due_s = now_s + DAY_S
            return
        if not heads or (heads[-1].head != head and heads[-1].recorded_s + DAY_S <= now_s):
            await registrar.submit("registry:record_log_head", head)
            heads.append(RecordedLogHead(head=head, recorded_s=now_s))
        self._recorded, self._due_s = heads[-1].head, heads[-1].recorded_s + DAY_S


def verify_log(records: Records, heads: Sequence[RecordedLogHead]) -> VerifiedLog:
    """Raise `LogTampered` for the first sign that an entry was changed, removed or inserted."""
    digests = list[str]()
    restores = list[LoggedChange]()
    marks = _Marks()
    with records.change_log() as log:
        for row, entry in _chained(log.sealed_rows()):  # (1) each entry fits its hashes
            digests.append(row.seal.digest.hex())
            marks.follow(row, entry)
            if entry.subject is ChangeSubject.RESTORE:
                restores.append(entry)
    marks.require_logged()  # (2) each erasure and each approval of an IBAN has its own entry
    confirmed = None
    lossy = set[int]()
    for stored_head in heads:  # (3) the chain has each head, unless a later restore went back before it
        head = stored_head.head
        if digests[head.number - 1 : head.number] == [head.digest]:
            confirmed = stored_head
        elif later := [e.number for e in restores if e.number <= head.number and e.at_s > head.entry_s]:
            lossy.add(later[0])
        else:
            raise LogTampered(
                head.number, Message("is not as the ledger has recorded it, or an earlier one is not")
            )
    return VerifiedLog(
        entries=len(digests),
        erased=marks.erased,
        on_ledger=confirmed.head.number if confirmed else 0,
        recorded_s=confirmed.recorded_s if confirmed else 0,
        lossy_restores=sorted(lossy),
    )


def _chained(rows: Iterable[SealedRow]) -> Iterable[tuple[SealedRow, LoggedChange]]:
    previous = BEFORE_FIRST
    for number, row in enumerate(rows, 1):
        if row.number != number:
            raise LogTampered(number, Message("is missing"))
        try:
            entry = msgspec.json.decode(row.entry, type=LoggedChange)
        except (msgspec.DecodeError, UnicodeError):
            raise LogTampered(number, Message("cannot be read")) from None
        if not fits(previous, row.entry, row.seal) or (entry.number, entry.home) != (number, row.home):
            raise LogTampered(number, Message("has been changed"))
        previous = row.seal.digest
        yield row, entry


class _Marks:
    """Follows the two legitimate changes of a row: the erasure of its texts, and the approval of its IBAN."""

    def __init__(self) -> None:
        self.erased = 0
        self._erasures: dict[str, int] = {}
        self._approvals: dict[tuple[str, str], int] = {}

    def follow(self, row: SealedRow, entry: LoggedChange) -> None:
        if row.seal.salt is None:
            self.erased += 1
            self._erasures.setdefault(entry.home, entry.number)
        if entry.unapproved_iban != row.unapproved_iban:
            self._approvals.setdefault((entry.home, entry.unapproved_iban), entry.number)
        if entry.subject is ChangeSubject.ERASED:
            self._erasures.pop(entry.home, None)
        elif entry.subject is ChangeSubject.APPROVAL:
            self._approvals.pop((entry.home, entry.fields[0].after), None)

    def require_logged(self) -> None:
        if self._erasures:
            raise LogTampered(
                min(self._erasures.values()), Message("has lost its texts, but no erasure is logged")
            )
        if self._approvals:
            raise LogTampered(
                min(self._approvals.values()), Message("counts as approved, but no approval is logged")
            )
