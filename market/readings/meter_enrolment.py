"""Manage a market's certified meters: trust manufacturers, and enrol and revoke meters."""

import shutil
import time
from collections.abc import Iterable, Mapping, Sequence
from contextlib import closing
from datetime import UTC, date, datetime
from pathlib import Path
from typing import TYPE_CHECKING, Final

from msgspec.structs import replace

from identity.certificates import BACKDATE_S, Authority
from identity.credentials import ClientIdentity, SigningKey
from identity.device_chains import (
    claimed_manufacturer,
    refuse_other_devices,
    valid_from_s,
    verify_device,
    verify_root,
)
from identity.digests import canonical_certificate, lfdi
from identity.errors import IdentityError
from identity.parsing import parse
from identity.service.folder import TLS, ServiceFolder, Settings, save_log_key
from identity.tls import LOOPBACK, TlsAuthority
from identity.verify import Meter
from market import inventory
from market.households.household import Household
from market.readings.certificate_faults import certificate_fault
from market.storage.folder import KEY_DAYS, METER_RELAY, Town
from market.storage.meter_periods import FOR_EVER_S, earliest_day
from market.storage.records import Records
from market.storage.records.certified_meters import CertifiedMeter
from wattloom.file_locks import lock_file
from wattloom.messages import Message, TranslatedError

if TYPE_CHECKING:
    from identity.service.database import Database
    from identity.service.issuance import Issuers

IDENTITY: Final = "identity"
"""The identity service's folder in the market folder."""

SIMULATED_METERS: Final = "meters"
"""The folder of a simulation's meters, each under its LFDI. A real market never opens a meter's folder."""

SIMULATED_CALLS: Final = 10**6
"""Rate limit of a simulation, in which all meters call from one address."""


class MeterRefused(TranslatedError):
    """A meter or a manufacturer cannot be entered as asked; nothing was changed."""


class MarketIdentityFolder(ServiceFolder):
    """The folder of a market's identity service.

    The service issues certificates directly under the market's CA, which allows no CA below it.
    """

    def __init__(self, town: Town) -> None:
        super().__init__(town.path / IDENTITY)
        self._ca = town.keys / "ca"

    def issuers(self) -> "Issuers":
        """Return the market's CA."""
        from identity.service.issuance import Issuers  # loads the database, which only the service needs

        return Issuers([Authority.load(self._ca)], days=self.settings.certificate_days)

    def database(self) -> "Database":
        """Open the register of meters.

        Raises `IdentityError` if the register is lost, because an empty one could not revoke any meter.
        """
        inventory.require(file := self.path / "identity.db", IdentityError)
        require_register(file)
        database = super().database()
        if file.exists():
            inventory.enter(file)
        return database


def require_register(file: Path) -> None:
    """Raise `IdentityError` if the register of meters is listed in the inventory but is empty."""
    from identity.service.database import Database  # imported late because it loads SQLAlchemy

    if inventory.entered(file.parent, file.name):
        with closing(Database(f"sqlite:///{file.resolve()}")) as database:
            if database.is_empty():
                raise IdentityError(Message("%(file)s: is cut off; restore it from a backup", file=file))


def has_identity_service(town: Town) -> bool:
    """Tell whether the market runs an identity service, as it does once it trusts a manufacturer."""
    return (town.path / IDENTITY).exists()


def manufacturers_of(town: Town) -> dict[str, bytes]:
    """Return the DER root certificates that the market trusts, by name."""
    return MarketIdentityFolder(town).manufacturers() if has_identity_service(town) else {}


def trust_manufacturer(town: Town, root: bytes) -> str:
    """Trust a manufacturer's root or intermediate CA (DER); return its name. May raise `MeterRefused`."""
    try:
        name = verify_root(root)
    except IdentityError as error:
        raise MeterRefused(
            "this is no manufacturer's root certificate; ask for its ca.pem; %(reason)s",
            reason=certificate_fault(error),
        ) from None
    with lock_file(town.path / "keys.lock", wait=True):
        known = manufacturers_of(town).get(name)
        if known is not None and canonical_certificate(known) != canonical_certificate(root):
            raise MeterRefused("another root certificate of %(name)s is trusted already", name=name)
        if not has_identity_service(town):
            _make_identity_folder(town)
        if known is None:
            MarketIdentityFolder(town).trust(root)
    return name


def _make_identity_folder(town: Town) -> None:
    draft = town.path / f"{IDENTITY}.new"
    since_s = int(time.time()) - BACKDATE_S
    shutil.rmtree(draft, ignore_errors=True)
    settings = Settings(chain_id=town.settings.chain_id)
    if town.is_simulated:
        settings = replace(settings, calls_per_second=SIMULATED_CALLS, burst=SIMULATED_CALLS)
    settings.write(draft)
    save_log_key(draft, SigningKey.generate(), None)
    tls = TlsAuthority.create(f"{town.settings.organisation} identity TLS", not_before_s=since_s)
    tls.save(draft / TLS)
    tls.issue_server(LOOPBACK, not_before_s=since_s).save(draft / TLS)
    draft.rename(town.path / IDENTITY)


def genuine_meter(
    chain: Sequence[bytes],
    manufacturers: Mapping[str, bytes],
    *,
    enrols_at_s: int | None = None,
    enrolled_under: str = "",
) -> Meter:
    """Check a meter's certificates back to a trusted manufacturer. May raise `MeterRefused`.

    Parameters
    ----------
    enrolled_under : the manufacturer of a known meter; once that is removed, no CA above it takes its place
    """
    try:
        name = claimed_manufacturer(chain, lambda name: name in manufacturers or name == enrolled_under)
        if name not in manufacturers:
            raise MeterRefused(
                "the market does not trust the manufacturer %(name)s; add its root certificate with "
                "`wattloom market trust-manufacturer`",
                name=name,
            )
        meter = verify_device(
            chain, manufacturers[name], manufactured_at_s=valid_from_s(chain), enrols_at_s=enrols_at_s
        )
        if enrols_at_s is not None and not enrolled_under:
            refuse_other_devices(chain[0])
            if enrols_at_s > meter.not_after_s:  # the ledger's rules let some expired certificates pass
                raise MeterRefused("the meter's certificate has expired; ask its manufacturer for a new one")
            # A simulation's clock is in the past, but its user's meters are made today.
            if valid_from_s(chain) > max(enrols_at_s, time.time()):
                raise MeterRefused(
                    "the meter's certificate is not valid before %(day)s; enrol it then, or ask its "
                    "manufacturer for another one",
                    day=datetime.fromtimestamp(valid_from_s(chain), UTC).date(),
                )
    except IdentityError as error:
        raise MeterRefused(
            "this is no genuine meter's certificate; use its meter.pem; %(reason)s",
            reason=certificate_fault(error),
        ) from None
    return meter


def enrol_meters(
    town: Town, records: Records, chains: Mapping[str, Sequence[bytes]], *, now_s: int
) -> list[CertifiedMeter]:
    """Enrol each home's newest meter by its certificate chain; if one is refused, none is enrolled.

    Raises
    ------
    MeterRefused : no such home; the meter is not genuine, is revoked or is another home's; the home has one
    """
    homes = {each.home: each for each in records.households()}
    manufacturers = manufacturers_of(town)
    owners = {each.meter: each.home for each in homes.values()}
    made = []
    assigned = {it.meter for each in homes.values() for it in each.meters_between(0, FOR_EVER_S)}
    with lock_file(town.path / "keys.lock", wait=True):
        known = {each.lfdi: each for each in records.certified_meters()}
        in_use = {each.meter: each for each in known.values() if each.revoked_s is None}
        for home, chain in chains.items():
            if home not in homes:
                raise MeterRefused(
                    "the market has no home named %(home)s; choose one of the market's homes", home=home[:80]
                )
            before = known.get(lfdi(chain[0])) if chain else None
            enrolled_under = before.manufacturer if before else ""
            found = genuine_meter(chain, manufacturers, enrols_at_s=now_s, enrolled_under=enrolled_under)
            meter_id = homes[home].meter
            if before is not None and before.revoked_s is not None:
                raise MeterRefused(
                    "the meter %(serial)s is revoked for good; fit another one", serial=found.serial
                )
            if before is not None and before.meter != meter_id and before.meter in owners:
                raise MeterRefused(
                    "the meter %(serial)s is that of %(home)s; change its meter first",
                    serial=found.serial,
                    home=owners[before.meter],
                )
            if (other := in_use.get(meter_id)) is not None and other.lfdi != found.lfdi:
                raise MeterRefused(
                    "%(home)s has the certified meter %(serial)s; enter a meter change, or revoke it first",
                    home=home,
                    serial=other.serial,
                )
            meter = before or CertifiedMeter(
                lfdi=found.lfdi,
                meter="",
                serial=found.serial,
                manufacturer=found.manufacturer,
                enrolled_s=now_s,
            )
            # Otherwise only the meter's ID was corrected.
            if meter.meter != meter_id and meter.meter in assigned:
                meter = replace(meter, refitted_s=now_s)
            known[found.lfdi] = in_use[meter_id] = meter = replace(
                meter, meter=meter_id, manufacturer=found.manufacturer
            )
            made.append((meter, chain))
        records.put_meters(made)
    return [meter for meter, _ in made]


def revoke_meter(
    town: Town, records: Records, meter: CertifiedMeter, *, now_s: int, distrust_from: date | None = None
) -> None:
    """Revoke a meter permanently. Its signed readings stay valid, except from `distrust_from` on."""
    today = town.settings.calendar.day(now_s)
    if distrust_from is not None and not (first := earliest_day(today)) <= distrust_from <= today:
        raise MeterRefused(
            "the day %(day)s is not between %(first)s and today; earlier bills are final",
            day=distrust_from,
            first=first,
        )
    since_s = now_s if distrust_from is None else town.settings.slots_of(distrust_from).start
    void_from_s = min(since_s, now_s if meter.void_from_s is None else meter.void_from_s)
    days = (town.settings.calendar.day(start_s) for start_s in records.days_signed_by(meter.lfdi))
    due_s = [slots.start for slots in map(town.settings.slots_of, days) if slots.stop > void_from_s]
    records.change_meter(meter.lfdi, due_s=due_s, revoked_s=meter.revoked_s or now_s, void_from_s=void_from_s)


def meter_named(records: Records, name: str) -> CertifiedMeter:
    """Find a meter by its LFDI, or the newest one with a meter ID. May raise `MeterRefused`."""
    found = [each for each in records.certified_meters() if name in (each.lfdi, each.meter)]
    if not found:
        raise MeterRefused(
            "there is no certified meter %(name)s; name its meter ID or its LFDI", name=name[:80]
        )
    return found[-1]


def certified_meter(records: Records, household: Household) -> CertifiedMeter | None:
    """Return a home's newest meter, if that is certified and not revoked."""
    found = (each for each in records.certified_meters() if each.revoked_s is None)
    return next((each for each in found if each.meter == household.meter), None)


def homes_of_meters(households: Iterable[Household], today: date) -> dict[str, Household]:
    """Return, for each meter ID, the home that has it today or else the next home that will have it."""
    coming = [each for each in households if (each.until or date.max) >= max(today, each.since or today)]
    return {
        each.meter: each for each in sorted(coming, key=lambda each: each.since or date.min, reverse=True)
    }


def relayer(town: Town) -> ClientIdentity:
    """Return the key with which the market publishes meters' trees and receipts."""
    return late_officer(town, METER_RELAY, "relayer")


def late_officer(town: Town, name: str, role: str) -> ClientIdentity:
    """Return an officer's key, creating it on first use with the same validity as the utility's key."""
    with lock_file(town.path / "keys.lock", wait=True):
        name = town.late_officer_name(name)
        if not (town.keys / name).exists():
            draft = town.keys / "officer.new"
            since_s = parse(town.member("utility").certificate).not_before_s
            shutil.rmtree(draft, ignore_errors=True)
            authority = Authority.load(town.keys / "ca")
            authority.issue_client(name, role=role, not_before_s=since_s, days=KEY_DAYS).save(draft)
            draft.rename(town.keys / name)
    return town.member(name)
