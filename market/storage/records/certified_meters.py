"""Database records of certified meters: their identities, their signed days, and findings about them."""

from collections.abc import Collection, Iterable, Sequence
from enum import StrEnum
from typing import Any, Final, NamedTuple

import msgspec
from msgspec.structs import replace
from sqlalchemy import Row, bindparam, delete, func, select, update

from market.billing.bills.signed_readings import SignedReading
from market.households.readings import Reading
from market.smart_meter.receipt_messages import Readiness
from market.storage.records.part import RecordsPart
from market.storage.records.tables import certified_meters, meter_findings, put_rows, signed_days
from market.storage.records.transaction import count_change
from wattloom.messages import Message, Text, message_of

_encode = msgspec.json.encode


class CertifiedMeter(msgspec.Struct, frozen=True, kw_only=True):
    """A meter that a clerk has enrolled; times are Unix seconds.

    Fields
    ------
    meter : its ID in meter files, which links it to whichever home has that meter at the time
    installed_for, installed_s : the home that it measures on the ledger, and since when; 0: unknown
    refitted_s : when it was enrolled again after a meter change; its earlier days do not belong to the ID
        `meter`
    revoked_s : when it was revoked; it delivers nothing from then on
    void_from_s : after a revocation, days that end later than this do not count as signed
    readiness : whether it can sign receipts, as the service has last seen
    """

    lfdi: str
    meter: str
    serial: str
    manufacturer: str
    enrolled_s: int
    installed_for: str = ""
    installed_s: int = 0
    refitted_s: int = 0
    revoked_s: int | None = None
    void_from_s: int | None = None
    readiness: Readiness = msgspec.field(default_factory=Readiness)

    def counts_until(self, end_s: int) -> bool:
        """Tell whether the meter's signature is valid for a day that ends at `end_s`."""
        return self.void_from_s is None or end_s <= self.void_from_s


class SignedDay(msgspec.Struct, frozen=True, kw_only=True):
    """A day that a meter has signed.

    Fields
    ------
    filed : what files have said of the day, for after a revocation; None until it has replaced them
    is_undone : whether a revocation has taken it out of the home's readings again
    """

    reading: SignedReading
    filed: Reading | None = None
    is_undone: bool = False


class FindingKind(StrEnum):
    """What is wrong with a meter's day."""

    REPLAYED = "replayed"
    REFUSED = "refused"
    CONTRADICTED = "contradicted"


class MeterFinding(NamedTuple):
    """The newest finding of one kind about a meter's day; `at_s` is when it was made."""

    lfdi: str
    day_start_s: int
    kind: FindingKind
    at_s: int
    reason: Text


_LAST_SIGNED: Final = select(  # one look into the index for each meter; `max` by group would read all of it
    certified_meters.c.lfdi,
    select(func.max(signed_days.c.day_start_s))
    .where(signed_days.c.lfdi == certified_meters.c.lfdi)
    .scalar_subquery(),
).where(certified_meters.c.lfdi.in_(bindparam("homes", expanding=True)))
_METER: Final = select(certified_meters).where(certified_meters.c.lfdi == bindparam("lfdi"))
_OWN_DAYS: Final = select(signed_days.c.day_start_s).where(signed_days.c.lfdi == bindparam("lfdi"))
_OWN_DAY: Final = select(signed_days.c.day).where(
    signed_days.c.lfdi == bindparam("lfdi"), signed_days.c.day_start_s == bindparam("start_s")
)


class MeterRecords(RecordsPart):
    """The part of `Records` about certified meters."""

    def certified_meters(self) -> list[CertifiedMeter]:
        """Return all meters, revoked ones too, in the order of their enrolment."""
        found = (_meter(row.meter) for row in self._database.rows(select(certified_meters.c.meter)))
        return sorted(found, key=lambda each: (each.enrolled_s, each.meter, each.revoked_s is None))

    def meter_with_chain(self, lfdi: str) -> tuple[CertifiedMeter, list[bytes]] | None:
        """Return a meter with its three DER certificates; None if it is not enrolled."""
        rows = self._database.rows(_METER, lfdi=lfdi)
        return (_meter(rows[0].meter), msgspec.msgpack.decode(rows[0].chain)) if rows else None

    def put_meters(self, meters: Iterable[tuple[CertifiedMeter, Sequence[bytes]]]) -> None:
        """Add or replace meters, each with its certificates."""
        rows = [
            {"lfdi": meter.lfdi, "meter": _encode(meter), "chain": msgspec.msgpack.encode(chain)}
            for meter, chain in meters
        ]
        self._put(certified_meters, rows)

    def change_meter(self, lfdi: str, *, due_s: Iterable[int] = (), **fields: object) -> None:
        """Change some fields of a meter, and mark the days that begin at `due_s` for billing."""
        with self._database.writing() as connection:
            changed = replace(_meter(connection.execute(_METER, {"lfdi": lfdi}).one().meter), **fields)
            own = update(certified_meters).where(certified_meters.c.lfdi == lfdi)
            connection.execute(own.values(meter=_encode(changed)))
            for start_s in due_s:
                count_change(connection, start_s)

    def add_signed(self, reading: SignedReading) -> SignedReading | None:
        """Store a signed day and mark it for billing; if one is already stored, return that instead."""
        start_s = reading.slot_start_s
        with self._database.writing() as connection:
            if before := connection.scalar(_OWN_DAY, {"lfdi": reading.lfdi, "start_s": start_s}):
                return msgspec.json.decode(before, type=SignedDay).reading
            put_rows(connection, signed_days, [_row(SignedDay(reading=reading))])
            count_change(connection, start_s)
        return None

    def put_signed(self, days: Iterable[SignedDay]) -> None:
        """Replace signed days."""
        self._put(signed_days, list(map(_row, days)))

    def signed_days(self, day_start_s: int) -> dict[str, SignedDay]:
        """Return what meters have signed of a day, by LFDI."""
        rows = self._database.rows(select(signed_days).where(signed_days.c.day_start_s == day_start_s))
        return {row.lfdi: msgspec.json.decode(row.day, type=SignedDay) for row in rows}

    def days_signed_by(self, lfdi: str) -> set[int]:
        """Return the start times of the stored days that a meter has signed."""
        return {row.day_start_s for row in self._database.rows(_OWN_DAYS, lfdi=lfdi)}

    def last_signed_days(self, lfdis: Collection[str]) -> dict[str, int]:
        """Return the start of the newest signed day of those of these meters that have signed any."""
        rows = self._rows_of(lfdis, _LAST_SIGNED, {})
        return {lfdi: last_s for lfdi, last_s in rows if last_s is not None}

    def meter_findings(self, *, since_s: int) -> list[MeterFinding]:
        """Return the findings that were made since a time, the newest first."""
        asked = select(meter_findings).where(meter_findings.c.at_s >= since_s)
        rows = self._database.rows(asked.order_by(meter_findings.c.at_s.desc(), *meter_findings.primary_key))
        return list(map(_finding, rows))

    def put_findings(self, findings: Iterable[MeterFinding]) -> None:
        """Store findings, replacing any earlier one for the same meter, day and kind."""
        self._put(meter_findings, list(map(_finding_row, findings)))

    def forget_signed(self, *, before_s: int) -> None:
        """Delete signed days and findings of days that begin before a time; statements keep the readings."""
        with self._database.writing() as connection:
            for table in (signed_days, meter_findings):
                connection.execute(delete(table).where(table.c.day_start_s < before_s))


def _finding(row: Row[Any]) -> MeterFinding:
    # Releases before 0.11.0 have stored only the English `detail`.
    reason = msgspec.json.decode(row.message, type=Message) if row.message else row.detail
    return MeterFinding(row.lfdi, row.day_start_s, FindingKind(row.kind), row.at_s, reason)


def _finding_row(finding: MeterFinding) -> dict[str, object]:
    row = finding._asdict()
    message = msgspec.json.encode(message_of(row.pop("reason")))
    return row | {"kind": finding.kind.value, "detail": "", "message": message}


def _meter(stored: bytes) -> CertifiedMeter:
    return msgspec.json.decode(stored, type=CertifiedMeter)


def _row(day: SignedDay) -> dict[str, object]:
    return {"lfdi": day.reading.lfdi, "day_start_s": day.reading.slot_start_s, "day": _encode(day)}
