"""Certified meters as a clerk sees them, in the console and on the command line."""

from collections import defaultdict
from collections.abc import Sequence
from datetime import date
from pathlib import Path
from typing import Literal

import msgspec

from identity.credentials import load_pem
from identity.device_certificates import parse_device
from identity.errors import IdentityError
from market.households.household import Household
from market.office.changes.change_log import log_action
from market.office.current_day import market_now_s
from market.readings.meter_enrolment import MeterRefused, enrol_meters, homes_of_meters, revoke_meter
from market.smart_meter.receipt_messages import Readiness
from market.storage.folder import Town
from market.storage.meter_periods import homes_by_meter
from market.storage.records import Records
from market.storage.records.certified_meters import CertifiedMeter
from market.storage.records.change_log import ChangeAuthor, ChangeSubject
from wattloom.messages import Remedy


class MeterRow(msgspec.Struct, frozen=True, kw_only=True):
    """A certified meter.

    Fields
    ------
    home : the home that has it today, or gets it next; empty if there is none
    state : waiting, until it has connected and the ledger has it at that home
    receipts : whether it can sign the receipts of private purchases for the market
    signs_before : after a revocation, the first day for which its signature does not count
    """

    meter: str
    home: str
    state: Literal["waiting", "installed", "revoked"]
    manufacturer: str
    serial: str
    lfdi: str
    last_signed: date | None
    signs_before: date | None
    receipts: Readiness


def _state_of(meter: CertifiedMeter, home: str) -> Literal["waiting", "installed", "revoked"]:
    if meter.revoked_s:
        return "revoked"
    return "installed" if home and meter.installed_for == home else "waiting"


def listed_meters(town: Town, records: Records, home: str = "") -> list[CertifiedMeter]:
    """Return all certified meters, or those that a home has or gets next; the newest first."""
    meters = records.certified_meters()[::-1]
    if not home:
        return meters
    owners = _owners(town, records)
    return [each for each in meters if each.meter in owners and owners[each.meter].home == home]


def _owners(town: Town, records: Records) -> dict[str, Household]:
    return homes_of_meters(records.households(), town.settings.calendar.day(market_now_s(town, records)))


def meter_rows(town: Town, records: Records, meters: Sequence[CertifiedMeter]) -> list[MeterRow]:
    """Return the rows of some meters, such as those of one page."""
    day = town.settings.calendar.day
    last_s = records.last_signed_days([each.lfdi for each in meters])
    homes = _owners(town, records)

    def row(each: CertifiedMeter) -> MeterRow:
        home = homes[each.meter].home if each.meter in homes else ""
        return MeterRow(
            meter=each.meter,
            home=home,
            state=_state_of(each, home),
            manufacturer=each.manufacturer,
            serial=each.serial,
            lfdi=each.lfdi,
            last_signed=day(last_s[each.lfdi]) if each.lfdi in last_s else None,
            signs_before=None if each.void_from_s is None else day(each.void_from_s),
            receipts=each.readiness,
        )

    return list(map(row, meters))


def enrol_from_files(
    town: Town, records: Records, certificates: Sequence[tuple[str | None, Path]], by: ChangeAuthor
) -> dict[str, CertifiedMeter]:
    """Enrol homes' newest meters by their certificates (PEM), all or none. May raise `MeterRefused`.

    A certificate without a home is for the home whose meter ID is the certificate's serial number.
    """
    now_s = market_now_s(town, records)
    owners = homes_of_meters(records.households(), town.settings.calendar.day(now_s))
    by_serial = defaultdict[str, list[str]](list)
    for meter_id, owner in owners.items():
        by_serial[meter_id.casefold()].append(owner.home)
    chains: dict[str, Sequence[bytes]] = {}
    for named, file in certificates:
        chain, serial = _read_certificate(file)
        homes = by_serial[serial.casefold()] if named is None else [named]
        if len(homes) != 1:
            raise MeterRefused(
                "the serial number %(serial)s is not the meter ID of exactly one home",
                serial=serial,
                remedy=Remedy("write the home's name before its certificate"),
            )
        if homes[0] in chains:
            raise MeterRefused("%(home)s is given two certificates", home=homes[0])
        chains[homes[0]] = chain
    meters = dict(zip(chains, enrol_meters(town, records, chains, now_s=now_s), strict=True))
    for home, meter in meters.items():
        log_action(records, by, ChangeSubject.ENROLMENT, home, {}, _texts(meter))
    return meters


def _read_certificate(file: Path) -> tuple[Sequence[bytes], str]:
    """Return a meter's certificates and the serial number that they claim."""
    try:
        chain = load_pem(file)
        return chain, parse_device(chain[0]).serial
    except IdentityError:
        raise MeterRefused(
            "%(name)s: this is no genuine meter's certificate; use its meter.pem", name=file.name
        ) from None


def revoke_by_clerk(
    town: Town, records: Records, meter: CertifiedMeter, distrust_from: date | None, by: ChangeAuthor
) -> None:
    """Revoke a meter, and log that under its current or last home. May raise `MeterRefused`."""
    now_s = market_now_s(town, records)
    homes = records.households()
    present = homes_of_meters(homes, town.settings.calendar.day(now_s)).get(meter.meter)
    had = homes_by_meter(homes).get(meter.meter, [])
    owner = present or max(had, key=lambda each: each.until or date.max, default=None)
    revoke_meter(town, records, meter, now_s=now_s, distrust_from=distrust_from)
    after = {"distrust_from": str(distrust_from or "")}
    log_action(records, by, ChangeSubject.REVOCATION, owner.home if owner else "", _texts(meter), after)


def _texts(meter: CertifiedMeter) -> dict[str, str]:
    return {"certified_meter": f"{meter.meter}: {meter.manufacturer} {meter.serial}, LFDI {meter.lfdi}"}
