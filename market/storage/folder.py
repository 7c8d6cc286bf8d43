"""The market folder: a utility's settings, keys, ledger and records on disk."""

import hashlib
import hmac
import secrets
import shutil
from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from datetime import date, timedelta
from functools import cached_property
from pathlib import Path
from typing import IO, Final

import msgspec
from cryptography.x509 import load_der_x509_certificate
from msgspec.structs import replace
from sqlalchemy import text

from chaincode.api.records import PartyId, is_bearer
from identity import files
from identity.certificates import AUTHORITY_DAYS, BACKDATE_S, Authority
from identity.credentials import AgentIdentity, ClientIdentity, SigningKey, load_pem
from identity.errors import KeyFileError
from identity.parsing import parse
from identity.verify import is_market_authority
from market import inventory
from market.billing.bills.key import SharingKey, read_key
from market.billing.customers import Customer
from market.households.household import Household
from market.storage import meter_periods
from market.storage.membership import Membership
from market.storage.meter_periods import HomesEdit, NameTaken, PeriodChange
from market.storage.modes import mode_of
from market.storage.records import Records
from market.storage.records.transaction import Transaction
from market.storage.refusals import ChangeRefused, RefusalReason
from market.storage.settings import MailSettings, SettingsError, parse_settings, read_settings
from market.storage.settings_migration import migrate_settings
from market.storage.settings_template import GATEWAY_CA
from market.tariffs.files import published_names, read_tariff
from market.tariffs.history import TariffHistory, require_clock, with_added_tariffs
from market.tariffs.stored_prices import StoredPrices
from market.tariffs.tariff import Tariff, TariffError
from network.consortium.layout import ADMIN_NAME
from network.solo.folder import LedgerFolder
from network.solo.start import create_ledger
from wattloom.clock_guard import ClockGuard
from wattloom.databases import DatabaseUnusable, read_once
from wattloom.file_locks import is_locked, lock_file, locked
from wattloom.form import WrongField, as_text
from wattloom.formats import FolderFormat
from wattloom.health import Part
from wattloom.messages import Message
from wattloom.toml_form import locate

SETTINGS: Final = "market.toml"

TOWN_FOLDER: Final = FolderFormat("market", version=2)

SIMULATED: Final = "town-replay"
"""The chain id of replays and of the demo."""

PRACTICE: Final = "practice.json"
"""The file that marks a folder as a practice market."""

SALT_KEY: Final = "salt.key"
SALT_BYTES: Final = 32

RESTORED_TO: Final = "restored-to"
"""A file with the path of the folder into which the market was restored, until this one is served again."""

NO_MARKET: Final = "no-market"
"""A file that marks the folder of a neutral member's console, which has accounts and an auditor's key."""

PAIRING: Final = "pairing.json"
"""In a home's folder of keys: the pairing that it has begun."""

KEY_DAYS: Final = AUTHORITY_DAYS
"""Validity of members' certificates, days. A shorter one would not add security, because their keys are
stored next to the CA's key.
"""

MEMBER_KEYS: Final = "member-keys"
"""The name of the note in `run/` that remembers when the homes' certificates expire."""

OFFICERS: Final = {
    "utility": "utility",
    "bank": "settlement-agent",
    "registrar": "registrar",
    "coordinator": "coordinator",
    "meters": "meter-agent",
    "auditor": "auditor",
}
"""Name and role of each of a utility's officers; each has its key in `keys/NAME`."""

GRID_OPERATOR: Final = "grid-operator"
"""Name and role of the grid operator whose key is stored in the market folder."""

METER_ADMIN, METER_RELAY = "meter-admin", "meter-relay"
"""Names of the officers that are created when a market enrols its first certified meters."""


def _version_of(file: Path) -> tuple[int, ...]:
    """Return numbers that change when a file is edited or replaced; none if it cannot be read."""
    try:
        found = file.stat()
    except OSError:
        return ()
    return found.st_ino, found.st_mtime_ns, found.st_size


def _format_of(path: Path) -> int:
    return int(TOWN_FOLDER.require(path).get("format", 1))


def _migrate(path: Path) -> None:
    """Migrate a market folder of format 1. Wrong settings are refused before anything is written."""
    read_settings(path / SETTINGS, warns=False)
    # The service and the portal may start together. A lock on the folder leaves no file behind.
    with locked(path):
        if _format_of(path) < TOWN_FOLDER.version:
            migrate_settings(path / SETTINGS)
            TOWN_FOLDER.write(path)


class Town:
    """A market folder: one utility's market on disk."""

    def __init__(self, path: Path) -> None:
        self.path: Final = path
        if _format_of(path) < TOWN_FOLDER.version:
            _migrate(path)
        self._settings_version = _version_of(path / SETTINGS)
        self.settings = read_settings(path / SETTINGS)
        self.mode: Final = mode_of(self.settings)
        self.has_market: Final = not (path / NO_MARKET).exists()
        self._require_same_clock()

    def _require_same_clock(self) -> None:
        """Refuse a changed time zone: stored tariffs and days on the ledger depend on the old one."""
        try:
            kept = self.tariffs.newest()
        except TariffError:  # reported later, by the code that needs the tariff
            return
        if kept is None or kept.time_zone == self.settings.time_zone:
            return
        try:
            require_clock(kept, self.settings.zone)
        except TariffError as error:
            wrong = WrongField(
                "time_zone",
                f"cannot be changed, because days on the ledger begin by the clock of {kept.time_zone}; "
                f'write "{kept.time_zone}" again, or make a new market for another time zone',
            )
            file = self.path / SETTINGS
            raise SettingsError(locate(wrong, as_text(file.read_bytes())).in_file(file)) from error

    @classmethod
    def create(cls, path: Path, settings: str, *, now_s: int, membership: Membership | None = None) -> "Town":
        """Create a market folder with keys and an empty ledger; `settings` is the text of `market.toml`.

        A `membership` puts it on a network instead, under its `Membership.market_authority`. The settings
        must then be written with its `Membership.parameters`.

        Raises
        ------
        SettingsError : the folder is not empty, or the settings are wrong
        """
        if path.exists() and any(path.iterdir()):
            raise SettingsError("%(path)s: is not empty; name a new folder", path=path)
        parsed = parse_settings(settings.encode(), path / SETTINGS)  # a refusal leaves no folder
        if membership is not None and not parsed.ledger.gateways:
            raise SettingsError(
                "%(path)s: ledger.gateways: name the gateways of the network", path=path / SETTINGS
            )
        files.make_folder(path)
        path.chmod(0o700)  # it will hold readings and accounts, and may have been there before
        TOWN_FOLDER.write(path)
        files.write_new(path / SETTINGS, settings.encode(), mode=files.PUBLIC)
        town = cls(path)
        name, since_s = town.settings.organisation, now_s - BACKDATE_S
        if membership is None:
            authority = Authority.create(f"{name} CA", organisation=name, not_before_s=since_s)
        else:
            authority = membership.market_authority()
            files.write_new(path / GATEWAY_CA, membership.gateway_ca, mode=files.PUBLIC)
        authority.save(town.keys / "ca")
        files.write_new(town.keys / SALT_KEY, secrets.token_bytes(SALT_BYTES), mode=files.PRIVATE)
        for officer, role in OFFICERS.items():
            own = authority.issue_client(officer, role=role, not_before_s=since_s, days=KEY_DAYS)
            own.save(town.keys / officer)
        town.inbox.mkdir()
        if not town.settings.ledger.gateways:
            create_ledger(
                town.path / "ledger",
                chain_id=town.settings.chain_id,
                organisations=[authority],
                now_ns=now_s * 10**9,
            )
        return town

    @property
    def mail(self) -> MailSettings | None:
        """The mail settings as `market.toml` has them now; all other settings need a restart.

        While the file has a mistake, the settings that were read last stay in use.
        """
        if (version := _version_of(self.path / SETTINGS)) != self._settings_version:
            with suppress(SettingsError):
                self.settings = replace(self.settings, mail=read_settings(self.path / SETTINGS).mail)
                self._settings_version = version
        return self.settings.mail

    @property
    def keys(self) -> Path:
        """The folder of the members' keys."""
        return self.path / "keys"

    @property
    def inbox(self) -> Path:
        """The inbox folder for meter files."""
        return self.path / "readings"

    @property
    def invoices(self) -> Path:
        """The folder of invoices, with the bank's files and its journal."""
        return self.path / "invoices"

    def ledger(self) -> LedgerFolder:
        """Return the folder of the market's own ledger."""
        return LedgerFolder(self.path / "ledger")

    def acquire_service_lock(self, tell: Callable[[str], None]) -> IO[bytes]:
        """Take the service lock, waiting while another service holds it."""
        path = self.path / "service.lock"
        try:
            return lock_file(path)
        except BlockingIOError:
            tell("another service runs this market; this one takes over when that ends")
            return lock_file(path, wait=True)

    def clock_guard(self) -> ClockGuard:
        """Return the guard against leaps of the clock, which the service watches and any process may ask."""
        return ClockGuard(self.path, Part.MARKET)

    def is_served(self) -> bool:
        """Tell whether a service holds the service lock."""
        return is_locked(self.path / "service.lock")

    @property
    def is_simulated(self) -> bool:
        """Whether the market is a replay or the demo; then a stopped service is not a fault."""
        return self.settings.chain_id == SIMULATED

    def records(self) -> Records:
        """Open the utility's records; raise `DatabaseUnusable` if the database is unusable or lost."""
        return Records(self.records_url, must_exist=self.has_served_homes())

    def require_log(self) -> None:
        """Raise an error if the change log is not writable. Call it before work that is logged afterwards."""
        with self.records() as records:
            records.require_writable()

    def has_served_homes(self) -> bool:
        """Tell, without the database, whether the market has homes and has opened a day or run invoices."""
        has_opened = any(self.tariffs.path.glob("*.yaml")) or inventory.entered(self.tariffs.path, "*.yaml")
        # The official split never opens days.
        has_invoiced = inventory.entered(self.invoices, "last-run.json")
        return bool(has_opened or has_invoiced) and any(self.keys.glob("*/agent.key"))

    def has_billed_without_journal(self, records: Records) -> bool:
        """Tell whether this market bills only on request, and so has no journal, but has billed before."""
        return not self.mode.bills_automatically and records.has_statements()

    @property
    def records_url(self) -> str:
        """The database URL of the utility's records."""
        return self.settings.databases.records or f"sqlite:///{self.path.resolve() / 'records.db'}"

    @property
    def views_url(self) -> str:
        """The database URL of the read model."""
        return self.settings.databases.views or f"sqlite:///{self.path.resolve() / 'views.db'}"

    @property
    def accounts_url(self) -> str:
        """The database URL of the portal's accounts; back them up like the records."""
        return self.settings.databases.accounts or f"sqlite:///{self.path.resolve() / 'accounts.db'}"

    def require_accounts(self) -> None:
        """Raise `DatabaseUnusable` if the portal's accounts database is unreachable or has been lost."""
        was_made = (entry := self.path / inventory.INVENTORY / inventory.ACCOUNTS).exists()
        if not read_once(self.accounts_url, text("SELECT 1")) and was_made:
            reason = Message(
                "is lost; put it back from a backup, or delete %(entry)s and invite everybody again",
                entry=entry,
            )
            raise DatabaseUnusable(url=self.accounts_url, reason=reason)

    @property
    def tariffs(self) -> TariffHistory:
        """The tariffs under which days were opened."""
        return TariffHistory(self.path / "tariffs")

    @cached_property
    def spot_prices(self) -> StoredPrices:
        """The spot prices that days are billed by."""
        return StoredPrices(self.tariffs.path / "spot", self.settings.zone)

    def tariff(self, *, before: date = date.max) -> Tariff:
        """Return the tariff in force, ignoring those that begin from `before` on. May raise `TariffError`."""
        history = self.tariffs
        tariff = history.joined(before=before) or self.stated_tariff().with_admissions(history.admissions())
        return tariff.with_spot(self.spot_prices).taxed_as_on(before - timedelta(days=1))

    def with_later_tariffs(self, tariff: Tariff) -> Tariff:
        """Add the named tariffs that came later to a past tariff, because a home may get one afterwards."""
        for first in self.tariffs.first_days():
            tariff = with_added_tariffs(tariff, self.tariffs.of_day(first) or tariff, first)
        with suppress(TariffError):  # a mistake in the file is reported when the next day is opened
            tariff = with_added_tariffs(tariff, self.stated_tariff(), date.max)
        return tariff

    def bills_both_registers(self, day: date) -> bool:
        """Tell whether the tariff under which a day was opened forbids netting. May raise `TariffError`."""
        tariff = self.tariffs.of_day(day) or self.stated_tariff()
        return bool(tariff.bill_both_registers)

    def stated_tariff(self) -> Tariff:
        """Read the tariff for days to come: a local file or a published one. May raise `TariffError`."""
        beside = self.path / self.settings.tariff
        found = read_tariff(self.settings.tariff if self.settings.tariff in published_names() else beside)
        self.require_usable(found)
        return found

    def require_usable(self, tariff: Tariff) -> None:
        """Raise `TariffError` unless a tariff fits the market's clock, its history and its way of billing."""
        require_clock(tariff, self.settings.zone)
        self.mode.require_fit(tariff, self.tariffs)

    def first_invoiced_day(self) -> date:
        """Return the first day that an invoice can have; `date.max` if the market has not opened any."""
        day = self.settings.day
        first = min([*self.tariffs.first_days(), day.bill_closed_days_from or date.max])
        return max(first, (day.first_invoiced_month or first).replace(day=1))

    def earliest_day(self, today: date) -> date:
        """Return the first day whose bills a change of homes or meters can still correct."""
        return self.mode.earliest_day(self, today)

    def require_full_supply(self, remedy: str) -> None:
        """Raise `SettingsError` with a remedy if the market bills by the official split."""
        if not self.mode.supplies_grid_energy:
            raise SettingsError(f"{self.path}: bills by the official split; {remedy}")

    def sharing_key(self) -> SharingKey:
        """Read the sharing key for days not yet opened, or the default key. May raise `BillingError`."""
        return read_key(self.path / self.settings.sharing) if self.settings.sharing else SharingKey()

    def erased_homes(self) -> set[str]:
        """Return the pseudonyms of erased homes. Their empty key folders keep the names reserved."""
        return {each.name for each in self.keys.glob("*/") if each.is_dir() and not any(each.iterdir())}

    def party(self, name: str) -> str:
        """Return the party id of one of the organisation's members."""
        return f"{self.settings.organisation}.{name}"

    def secret_of(self, subject: str) -> str:
        """Derive a secret for a subject from the salt key: 16 bytes, hexadecimal, the same on each call."""
        if len(secret := files.read_private(self.keys / SALT_KEY)) < SALT_BYTES:
            raise KeyFileError(
                Message("%(file)s: is cut off; restore it from a backup", file=self.keys / SALT_KEY)
            )
        return hmac.new(secret, subject.encode(), hashlib.sha256).hexdigest()[:32]

    def session_of(self, day: date) -> str:
        """Return the ID of a day's session; other organisations cannot guess it and take it first."""
        name = f"{self.settings.organisation}-{day}"
        return f"{name}-{self.secret_of(name)[:8]}"

    def has_issuing_authority(self) -> bool:
        """Tell whether the market's CA is only an issuing CA, which cannot certify administrators."""
        return is_market_authority(load_pem(self.keys / "ca" / "ca.pem")[0])

    def member(self, name: str) -> ClientIdentity:
        """Load the key and certificate of an officer or a home."""
        return ClientIdentity.load(self.keys / name)

    def grid_operator(self) -> ClientIdentity:
        """Return the grid operator's key in `keys`; it is made at first use, for replays and enrolment."""
        if not (self.keys / GRID_OPERATOR).exists():
            self.certify_grid_operator(GRID_OPERATOR).save(self.keys / GRID_OPERATOR)
        return self.member(GRID_OPERATOR)

    def late_officer_name(self, usual: str) -> str:
        """Return the name for an officer that is created on first use.

        This is the `usual` name, with a number appended if a home has or had that name.
        """
        name, number = usual, 1
        while (folder := self.keys / name).is_dir() and (
            (folder / "agent.key").exists() or not any(folder.iterdir())
        ):
            number += 1
            name = f"{usual}-{number}"
        return name

    def certify_grid_operator(self, name: str) -> ClientIdentity:
        """Return a new key in the role of a grid operator, valid as long as the utility's own."""
        authority = Authority.load(self.keys / "ca")
        utility = self.member("utility")
        since_s = int(load_der_x509_certificate(utility.certificate).not_valid_before_utc.timestamp())
        return authority.issue_client(name, role=GRID_OPERATOR, not_before_s=since_s, days=KEY_DAYS)

    def agent(self, home: str) -> AgentIdentity:
        """Return the identity of the agent that trades for a home."""
        return AgentIdentity(SigningKey.load(self.keys / home / "agent.key"), self.party(home))

    def add_homes(
        self, homes: Sequence[Household], *, now_s: int, customers: Mapping[str, Customer] | None = None
    ) -> None:
        """Add homes: a key for the household and one for its agent, then all records at once.

        Raises
        ------
        SettingsError : a home's name is taken, or its meter belongs to another home
        """

        def plan(known: Mapping[str, Household]) -> Sequence[Household]:
            taken = set(known)
            for household in homes:
                if household.home in taken:
                    raise NameTaken(home=household.home)
                taken.add(household.home)
            return homes

        with self.records() as records:
            today = self.settings.calendar.day(now_s)
            self.change_periods(records, plan, today=today, now_s=now_s, customers=customers)

    def change_periods(
        self,
        records: Records,
        plan: HomesEdit,
        *,
        today: date,
        now_s: int = 0,
        customers: Mapping[str, Customer] | None = None,
        save: bool = True,
        log: Callable[[Transaction, PeriodChange], None] = lambda *_: None,
        allows_late: bool = False,
    ) -> PeriodChange:
        """Add homes, or change their days and meters; readings follow at once, and bills the next morning.

        Parameters
        ----------
        plan : is given all homes by name, and returns those that are new or changed
        now_s : start of validity of the new homes' certificates
        save : False only checks, and tells what would change
        log : is called in the transaction that stores the change
        allows_late : whether it may touch days that the ledger has closed; `log` must then mark them

        Raises
        ------
        SettingsError : a name or a meter is taken, or the change touches days that are billed for good
        """
        change = self._checked({each.home: each for each in records.households()}, plan, today, allows_late)
        if not save:
            return change
        # Keys take seconds for many homes, so they are made before the records are locked.
        if new := [each.home for each in change.homes if not (self.keys / each.home).exists()]:
            self._make_keys([name for name in new if name not in change.before], now_s=now_s)
        with records.transaction() as transaction:
            change = self._checked(transaction.households(), plan, today, allows_late)
            transaction.put_households(change.homes, customers)
            log(transaction, change)
            meter_periods.reassign(transaction, change.before, change.days, self.settings.calendar)
            meter_periods.delete_before_residents(transaction, change, self.settings.calendar)
        return change

    def _checked(
        self, known: Mapping[str, Household], plan: HomesEdit, today: date, allows_late: bool
    ) -> PeriodChange:
        homes = meter_periods.with_meters_as_stored(known, plan(known))
        calendar = self.settings.calendar
        opened = min(self.tariffs.first_days(), default=today)
        earliest = self.earliest_day(today)
        if allows_late:
            earliest = min(earliest, self.first_invoiced_day())
        changed = {each.home for each in homes}
        meter_periods.require_own_meters(
            meter_periods.with_same_meters(known, homes), calendar, changed=changed
        )
        for household in homes:
            if household.home in known:
                if not allows_late:
                    meter_periods.require_correctable(
                        known[household.home], household, calendar, opened=opened, earliest=earliest
                    )
            elif not self.is_ledger_name(household.home):
                raise ChangeRefused(RefusalReason.NO_NAME, home=repr(household.home[:70]))
            elif not self.is_free_name(household.home):
                raise NameTaken(home=household.home)
        days = meter_periods.changed_days(known, homes, calendar, today=today, earliest=earliest)
        return PeriodChange(known, homes, days)

    def is_ledger_name(self, name: str) -> bool:
        """Tell whether a name is valid for a ledger member. Names of 64 hex digits are only for purses."""
        try:
            return not is_bearer(msgspec.convert(self.party(name), PartyId))
        except msgspec.ValidationError:
            return False

    def handed_note(self, name: str) -> Path:
        """Return the path of the marker file that reserves the name of a grid operator with its own key."""
        return self.keys / f"{name}.handed"

    def lost_note(self, name: str) -> Path:
        """Return the path of the marker file for a home that is on the ledger but was lost in a restore."""
        return self.keys / f"{name}.lost"

    def is_free_name(self, name: str) -> bool:
        """Tell whether a name that no home's record uses can be given to a new home.

        The names of officers, grid operators and erased homes are not free. If a crash has left a home's keys
        without a record, the name is free, and the next attempt reuses those keys.
        """
        if name == GRID_OPERATOR or self.handed_note(name).exists():  # grid operators may have no key folder
            return False
        # On a network, the first key that acts under a name keeps it.
        if name == ADMIN_NAME and self.settings.ledger.gateways:
            return False
        return not (self.keys / name).exists() or (self.keys / name / "agent.key").exists()

    def _make_keys(self, names: Sequence[str], *, now_s: int) -> None:
        """Create homes' keys. A folder is renamed into place when complete, so a crash leaves no half."""
        authority = Authority.load(self.keys / "ca")
        draft = self.keys / "home.new"
        since_s = max(now_s - BACKDATE_S, parse(authority.certificate).not_before_s)  # it may be from today
        with lock_file(self.path / "keys.lock", wait=True):
            shutil.rmtree(draft, ignore_errors=True)
            for name in (each for each in names if not (self.keys / each).exists()):
                own = authority.issue_client(name, role="home", not_before_s=since_s, days=KEY_DAYS)
                own.save(draft)
                SigningKey.generate().save(draft / "agent.key")
                files.sync_folder(draft)
                draft.rename(self.keys / name)
            files.sync_folder(self.keys)

    def change_home(
        self, records: Records, name: str, *, until: date | None, meter: str | None, today: date
    ) -> Household:
        """Change a home's last day, or correct the ID of its newest meter; None leaves either as it is.

        The home keeps its readings under the new ID.

        Raises
        ------
        SettingsError : no such home, the day is too early, or the meter belongs to another home
        """

        def plan(known: Mapping[str, Household]) -> list[Household]:
            nonlocal meter
            home = meter_periods.with_days(meter_periods.named(known, name), until=until or known[name].until)
            [renamed] = meter_periods.with_meters_as_stored(known, [replace(home, meter=meter or home.meter)])
            meter = meter and renamed.meter
            meter_periods.require_own_meters({**known, name: renamed}.values(), self.settings.calendar)
            return [home]

        [home] = self.change_periods(records, plan, today=today).homes
        return records.change_household(name, meter=meter) if meter else home
