"""Verify signed readings against the meter's manufacturer, and use them in place of readings from files."""

from collections import defaultdict
from collections.abc import Mapping, Sequence
from datetime import date, timedelta
from typing import Final

from msgspec.structs import replace

from identity.errors import IdentityError
from identity.existence.receipts import reading_digest, reading_statement
from identity.signatures import VerifyingKey
from market.billing.bills.signed_readings import SignedReading
from market.households.household import Household, MeterPeriod
from market.households.readings import Reading, Source, whole_day
from market.meter_files.curves.plausibility import OVER_CONNECTION
from market.meter_files.curves.quality import Quality
from market.readings.meter_enrolment import MeterRefused, genuine_meter
from market.storage.folder import Town
from market.storage.meter_periods import CORRECTION, METERS, earliest_day, homes_by_meter, keep_readings
from market.storage.records import Records
from market.storage.records.certified_meters import CertifiedMeter, FindingKind, MeterFinding, SignedDay
from market.units import WH_PER_KWH
from wattloom.messages import Message, figure, message_of

TOLERANCE_WH: Final = 10
"""Largest difference in a slot between a file and the meter that counts as rounding."""

MAX_WH: Final = 10**9

EARLY_S: Final = 300
"""How far a meter's clock may be ahead of the market's, s."""


class MeterUnknown(MeterRefused):
    """No clerk has enrolled the meter; it may deliver again later."""


def take_signed(
    town: Town,
    records: Records,
    reading: SignedReading,
    manufacturers: Mapping[str, bytes],
    *,
    now_s: int,
    voted_out: Sequence[str] = (),
) -> list[int]:
    """Verify and store a meter's signed day; return the starts of its earlier days that are missing.

    Raises
    ------
    MeterUnknown, MeterRefused : nothing is stored but a finding
    """
    found = records.meter_with_chain(reading.lfdi) if reading.lfdi.isalnum() else None
    if found is None:
        raise MeterUnknown(
            "enrolled meter %(meter)s; a clerk must enrol it first", meter=ascii(reading.lfdi[:40])
        )
    (meter, chain), calendar = found, town.settings.calendar
    first = earliest_day(calendar.day(now_s))
    is_recent = calendar.slots_of(first).start <= reading.slot_start_s <= now_s
    day = calendar.day(reading.slot_start_s if is_recent else now_s)
    slots = calendar.slots_of(day)

    def refuse(kind: FindingKind, reason: Message) -> MeterRefused:
        records.put_findings([MeterFinding(meter.lfdi, slots.start, kind, now_s, reason)])
        return MeterRefused(reason)

    # (1) of a meter that still counts, and leads to a manufacturer that is still trusted
    if meter.revoked_s is not None:
        raise refuse(FindingKind.REFUSED, Message("the meter is revoked"))
    if meter.manufacturer in voted_out:
        raise refuse(
            FindingKind.REFUSED, Message("the manufacturer %(name)s was voted out", name=meter.manufacturer)
        )
    try:
        key = VerifyingKey(genuine_meter(chain, manufacturers, enrolled_under=meter.manufacturer).public_key)
    except MeterRefused as error:
        raise refuse(FindingKind.REFUSED, message_of(error)) from None
    # (2) of one whole day that is over, and can still be billed
    fault = None
    if not is_recent:
        fault = Message("it is of no day from %(day)s until now", day=first)
    elif (reading.slot_start_s, reading.slot_s, len(reading.net_wh)) != (slots.start, slots.step, len(slots)):
        fault = Message("it is not one whole day; check the meter's time zone and slots")
    elif slots.stop > now_s + EARLY_S:
        fault = Message("its day is not over; check the meter's clock")
    # (3) the meter signed it for this ledger, this day and these values; without this check, anybody could
    # get a meter blamed
    if not _is_signed(reading, key, town.settings.chain_id):
        unsigned = refuse(FindingKind.REPLAYED, Message("the signature is not for this day and these values"))
        raise MeterRefused(fault) if fault else unsigned
    if fault:
        raise refuse(FindingKind.REFUSED, fault)
    # (4) for the first time
    if (before := records.add_signed(reading)) is not None:
        same = before.digest == reading.digest
        reason = Message("it came before") if same else Message("the meter has signed the day before")
        raise refuse(FindingKind.REPLAYED, reason)
    own = records.days_signed_by(meter.lfdi)
    first = max(first, calendar.day(meter.enrolled_s))
    earlier = (calendar.slots_of(first + timedelta(days=more)).start for more in range((day - first).days))
    return [start_s for start_s in earlier if start_s not in own]


def _is_signed(reading: SignedReading, key: VerifyingKey, chain_id: str) -> bool:
    try:
        statement = reading_statement(
            chain_id,
            lfdi=reading.lfdi,
            slot_start_s=reading.slot_start_s,
            slot_s=reading.slot_s,
            digest=reading.digest,
        )
        key.verify(bytes.fromhex(reading.signature), statement)
        is_formed = max(map(abs, reading.net_wh)) <= MAX_WH and 32 <= len(reading.salt) <= 64
        salt = bytes.fromhex(reading.salt).hex()  # statements accept only this form
        return is_formed and salt == reading.salt and reading_digest(reading.net_wh, salt) == reading.digest
    except (IdentityError, ValueError, OverflowError):
        return False


def apply_signed(town: Town, records: Records, day: date, *, now_s: int) -> None:
    """Assign a day's signed readings to the homes that had the meters, and note contradicting files.

    If a revocation has made a signed reading void, the file's values apply again. If there is no file, the
    meter's values stay as provisional values, which any file replaces.
    """
    slots = town.settings.slots_of(day)
    if not (days := records.signed_days(slots.start)):
        return
    homes = records.households()
    places = _places_of_meters(homes, day, slots)
    stored = records.readings(slots.start, slots.start + 1, source=Source.METER).get(slots.start, {})
    by_meter = homes_by_meter(homes)
    findings = list[MeterFinding]()
    accepted: list[tuple[CertifiedMeter, SignedDay]] = []
    for meter in records.certified_meters():
        signed = days.get(meter.lfdi)
        if signed is None or not _is_pending(meter, signed, slots):
            continue
        counts = meter.counts_until(slots.stop)
        own = places[meter.meter]
        # A home's day that is too high is held for a clerk. That of an empty flat would replace a file's.
        connected = by_meter.get(meter.meter) or homes
        if counts and not own and (overload := _overload(signed.reading, connected, slots)):
            findings.append(MeterFinding(meter.lfdi, slots.start, FindingKind.REFUSED, now_s, overload))
            continue
        filed = _filed(signed, own, stored, slots)
        if counts and (difference := _difference(filed, signed.reading)):
            findings.append(
                MeterFinding(meter.lfdi, slots.start, FindingKind.CONTRADICTED, now_s, difference)
            )
        newest = whole_day(signed.filed, len(slots))
        accepted.append((meter, replace(signed, filed=newest.improved_by(filed))))
    records.put_findings(findings)
    # The values from files are saved first, because the signed values overwrite them.
    records.put_signed(signed for meter, signed in accepted if signed != days[meter.lfdi])
    _store_readings(records, accepted, homes, day, slots)


def _places_of_meters(
    homes: Sequence[Household], day: date, slots: range
) -> defaultdict[str, list[tuple[Household, MeterPeriod]]]:
    """Return by meter ID the homes that had the meter on a day, each with its period."""
    places = defaultdict(list)
    for home in homes:
        if home.takes_part(day):
            for period in home.meters_between(slots.start, slots.stop):
                places[period.meter].append((home, period))
    return places


def _is_pending(meter: CertifiedMeter, signed: SignedDay, slots: range) -> bool:
    """Tell whether a signed day must be applied, or must be undone after a revocation."""
    if signed.is_undone or slots.start < meter.refitted_s:
        return False
    return meter.counts_until(slots.stop) or signed.filed is not None


def _overload(reading: SignedReading, homes: Sequence[Household], slots: range) -> Message | None:
    """Describe a power that none of the homes' connections can carry; None if the reading has none."""
    most_kw = max(map(abs, reading.net_wh)) * 3600 / slots.step / WH_PER_KWH
    if most_kw > OVER_CONNECTION * max((home.connection_kw for home in homes), default=0):
        return Message(
            "%(power)s kW are more than the home's connection can carry", power=figure(most_kw, ",.0f")
        )
    return None


def _store_readings(
    records: Records,
    accepted: Sequence[tuple[CertifiedMeter, SignedDay]],
    homes: Sequence[Household],
    day: date,
    slots: range,
) -> None:
    """Store the values of valid meters as measured, and put the files' values back for revoked meters."""
    valid = [(meter, signed) for meter, signed in accepted if meter.counts_until(slots.stop)]
    void = [(meter, signed) for meter, signed in accepted if not meter.counts_until(slots.stop)]
    rounds = (
        {meter.meter: _marked(signed, CORRECTION) for meter, signed in void},
        {meter.meter: whole_day(signed.filed, len(slots)) for meter, signed in void},
        {meter.meter: _marked(signed, Quality.MEASURED) for meter, signed in valid},
    )
    with (
        records.transaction() as change,
        change.day(slots.start, [each.home for each in homes], METERS) as rows,
    ):
        for readings in filter(None, rounds):
            keep_readings(rows, readings, homes, day, slots)
    records.put_signed(replace(signed, is_undone=True) for _, signed in void)


def _marked(signed: SignedDay, quality: int) -> Reading:
    """Return a signed day's reading. A meter signs only net energy; a file that agrees adds the registers."""
    net_wh = signed.reading.net_wh
    filed = whole_day(signed.filed, len(net_wh))
    slots = zip(filed.two_way_or_zero_wh, filed.net_wh, net_wh, strict=True)
    two_way_wh = [wh if abs(filed_wh - signed_wh) <= TOLERANCE_WH else 0 for wh, filed_wh, signed_wh in slots]
    return Reading.of_meter(net_wh, [int(quality)] * len(net_wh), two_way_wh)


def _filed(
    signed: SignedDay,
    own: Sequence[tuple[Household, MeterPeriod]],
    stored: Mapping[str, Reading],
    slots: range,
) -> Reading:
    """Return the meter's readings that came from files since its signed day was last applied."""
    applied_wh = _marked(signed, Quality.MEASURED).two_way_or_zero_wh
    net_wh = [0] * len(slots)
    two_way_wh = [0] * len(slots)
    quality = [int(Quality.MISSING)] * len(slots)
    for home, period in own:
        known = whole_day(None if period.feed_in else stored.get(home.home), len(slots))
        known_two_way_wh = known.two_way_or_zero_wh
        for place, start_s in enumerate(slots):
            is_new = signed.filed is None or known.net_wh[place] != signed.reading.net_wh[place]
            is_new |= known_two_way_wh[place] != applied_wh[place]
            if is_new and period.start_s <= start_s < period.end_s:
                net_wh[place], quality[place] = known.net_wh[place], int(known.quality[place])
                two_way_wh[place] = known_two_way_wh[place]
    return Reading.of_meter(net_wh, quality, two_way_wh)


def _difference(filed: Reading, signed: SignedReading) -> Message | None:
    """Describe by how much a file contradicts a meter; None if only estimates differ, or nothing does."""
    slots = zip(filed.net_wh, signed.net_wh, filed.quality, strict=True)
    apart = [
        (theirs, ours)
        for theirs, ours, quality in slots
        if quality > Quality.ESTIMATED and abs(theirs - ours) > TOLERANCE_WH
    ]
    if not apart:
        return None
    file_kwh, meter_kwh = (sum(each) / WH_PER_KWH for each in zip(*apart, strict=True))
    share = f"{len(apart)}/{len(filed.net_wh)}"
    return Message(
        "in %(share)s slots the file has %(file)s kWh, the meter %(meter)s",
        share=share,
        file=figure(file_kwh, ".3f"),
        meter=figure(meter_kwh, ".3f"),
    )
