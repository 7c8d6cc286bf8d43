"""Certified meters as a clerk sees them, in the console and on the command line."""

from datetime import date
from pathlib import Path
from typing import Literal

import msgspec

from identity.credentials import load_pem
from identity.errors import KeyFileError
from market.office.changes.change_log import log_action
from market.office.today import market_now_s
from market.town.folder import Town
from market.town.meter_enrolment import MeterRefused, enrol_meters, homes_of_meters, revoke_meter
from market.town.periods import homes_by_meter
from market.town.records import Records
from market.town.records.certified_meters import CertifiedMeter
from market.town.records.change_log import ChangeAuthor, ChangeSubject


class MeterRow(msgspec.Struct, frozen=True, kw_only=True):
    """A certified meter.

    Fields
    ------
    home : the home that has it today, or gets it next; empty if there is none
    state : waiting, until it has connected and the ledger has it at that home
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


def _state_of(meter: CertifiedMeter, home: str) -> Literal["waiting", "installed", "revoked"]:
    if meter.revoked_s:
        return "revoked"
    return "installed" if home and meter.installed_for == home else "waiting"


def meter_rows(town: Town, records: Records) -> list[MeterRow]:
    """Return all certified meters, the newest first."""
    day = town.settings.calendar.day
    last_s = records.last_signed_days()
    homes = homes_of_meters(records.households(), day(market_now_s(town, records)))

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
        )

    return list(map(row, reversed(records.certified_meters())))


def enrol_from_file(town: Town, records: Records, home: str, file: Path, by: ChangeAuthor) -> CertifiedMeter:
    """Enrol a home's newest meter by its certificates, PEM. May raise `MeterRefused`."""
    try:
        chain = load_pem(file)
    except KeyFileError:
        raise MeterRefused(
            f"{file.name}: this is no genuine meter's certificate; use its meter.pem"
        ) from None
    [meter] = enrol_meters(town, records, {home: chain}, now_s=market_now_s(town, records))
    log_action(records, by, ChangeSubject.ENROLMENT, home, {}, _texts(meter))
    return meter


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
