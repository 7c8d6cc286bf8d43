"""A town: the folder of a utility's market, with its settings, keys, ledger and records."""

import fcntl
import hashlib
import hmac
import secrets
from collections.abc import Callable, Sequence
from contextlib import closing
from datetime import date, timedelta
from functools import cached_property
from pathlib import Path
from typing import IO, Final

from cryptography.x509 import load_der_x509_certificate
from msgspec.structs import replace

from identity import files
from identity.certificates import AUTHORITY_DAYS, BACKDATE_S, Authority
from identity.credentials import AgentIdentity, ClientIdentity, SigningKey
from market.agents.household import Household
from market.billing.key import SharingKey, read_key
from market.service.membership import GATEWAY_CA, Membership
from market.service.records import Records
from market.service.settings import SettingsError, parse_settings, read_settings
from market.tariffs.history import TariffHistory, require_clock
from market.tariffs.kept import KeptPrices
from market.tariffs.tariff import Tariff, TariffError, published_names, read_tariff
from network.solo.folder import LedgerFolder
from network.solo.start import create_ledger
from wattloom.form import WrongField, as_text
from wattloom.formats import FolderFormat
from wattloom.toml_form import locate

SETTINGS: Final = "market.toml"

TOWN_FOLDER: Final = FolderFormat("market")

SIMULATED: Final = "town-replay"
"""The chain id of replays and of the demo."""

SALT_KEY: Final = "salt.key"

KEY_DAYS: Final = AUTHORITY_DAYS
"""Keys lie beside the authority's own, so to end them earlier would stop the market and protect nothing."""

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
"""Name and role of a grid operator whose key the town keeps."""


class Town:
    """One utility's market on disk."""

    def __init__(self, path: Path) -> None:
        self.path: Final = path
        TOWN_FOLDER.require(path)
        self.settings: Final = read_settings(path / SETTINGS)
        self._require_same_clock()

    def _require_same_clock(self) -> None:
        """Refuse a changed time zone: a day keeps its tariff, which had to go by the market's clock."""
        try:
            kept = self.tariffs.newest()
        except TariffError:  # whoever needs the tariff says so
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
        """Make a new folder with the text of its settings, keys and an empty ledger.

        A `membership` puts it on a network instead, under the organisation's own authority.

        Raises
        ------
        SettingsError : the folder is not empty, or the settings are wrong
        """
        if path.exists() and any(path.iterdir()):
            raise SettingsError(f"{path}: is not empty; name a new folder")
        if membership is not None:
            settings = membership.settings(settings)
        parse_settings(settings.encode(), path / SETTINGS)  # a refusal leaves no folder
        files.make_folder(path)
        path.chmod(0o700)  # it will hold readings and accounts, and may have been there before
        TOWN_FOLDER.write(path)
        files.write_new(path / SETTINGS, settings.encode(), mode=files.PUBLIC)
        town = cls(path)
        name, since_s = town.settings.organisation, now_s - BACKDATE_S
        if membership is None:
            authority = Authority.create(f"{name} CA", organisation=name, not_before_s=since_s)
        else:
            authority = membership.authority
            files.write_new(path / GATEWAY_CA, membership.gateway_ca, mode=files.PUBLIC)
        authority.save(town.keys / "ca")
        files.write_new(town.keys / SALT_KEY, secrets.token_bytes(32), mode=files.PRIVATE)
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
    def keys(self) -> Path:
        """Where each member's key is."""
        return self.path / "keys"

    @property
    def inbox(self) -> Path:
        """The inbox folder for meter files."""
        return self.path / "readings"

    def ledger(self) -> LedgerFolder:
        """Return the town's own ledger."""
        return LedgerFolder(self.path / "ledger")

    def take_duties(self, tell: Callable[[str], None]) -> IO[str]:
        """Return a lock on the market's duties, once no other service has it."""
        path = self.path / "service.lock"
        try:
            return files.lock(path)
        except BlockingIOError:
            tell("another service runs this market; this one takes over when that ends")
            return files.lock(path, wait=True)

    def is_served(self) -> bool:
        """Tell whether a service has the market's duties now."""
        try:
            with (self.path / "service.lock").open("rb") as lock:
                fcntl.flock(
                    lock, fcntl.LOCK_SH | fcntl.LOCK_NB
                )  # shared: two who ask must not see each other
        except BlockingIOError:
            return True
        except FileNotFoundError:
            pass
        return False

    @property
    def is_simulated(self) -> bool:
        """Whether a replay or the demo has made it: then nobody waits for its service."""
        return self.settings.chain_id == SIMULATED

    def records(self) -> Records:
        """Open the utility's records."""
        return Records(self.records_url)

    @property
    def records_url(self) -> str:
        """Where the utility's records are."""
        return self.settings.databases.records or f"sqlite:///{self.path.resolve() / 'records.db'}"

    @property
    def views_url(self) -> str:
        """Where the read model is."""
        return self.settings.databases.views or f"sqlite:///{self.path.resolve() / 'views.db'}"

    @property
    def accounts_url(self) -> str:
        """Where the portal's accounts are; keep and back them up like the records."""
        return self.settings.databases.accounts or f"sqlite:///{self.path.resolve() / 'accounts.db'}"

    @property
    def tariffs(self) -> TariffHistory:
        """The tariffs under which days were opened."""
        return TariffHistory(self.path / "tariffs")

    @cached_property
    def spot_prices(self) -> KeptPrices:
        """The spot prices that days are billed by."""
        return KeptPrices(self.tariffs.path / "spot", self.settings.zone)

    def tariff(self, *, before: date = date.max) -> Tariff:
        """Return the tariff in force, without changes from `before` on; raise `TariffError`."""
        return (self.tariffs.joined(before=before) or self.stated_tariff()).with_spot(self.spot_prices)

    def stated_tariff(self) -> Tariff:
        """Read the tariff for days to come: a file of the town, or a published one; raise `TariffError`."""
        beside = self.path / self.settings.tariff
        found = read_tariff(self.settings.tariff if self.settings.tariff in published_names() else beside)
        require_clock(found, self.settings.zone)
        self.tariffs.require_fit(found)
        return found

    def sharing_key(self) -> SharingKey:
        """Read how the community shares on days to come; raise `BillingError`."""
        return read_key(self.path / self.settings.sharing) if self.settings.sharing else SharingKey()

    def party(self, name: str) -> str:
        """Return the party id of one of the organisation's members."""
        return f"{self.settings.organisation}.{name}"

    def secret_of(self, subject: str) -> str:
        """Return 16 bytes, hexadecimal: the same each time, and known to the utility alone."""
        secret = files.read_private(self.keys / SALT_KEY)
        return hmac.new(secret, subject.encode(), hashlib.sha256).hexdigest()[:32]

    def session_of(self, day: date) -> str:
        """Return the id of a day's session: no other organisation can know it, and take it first."""
        name = f"{self.settings.organisation}-{day}"
        return f"{name}-{self.secret_of(name)[:8]}"

    def member(self, name: str) -> ClientIdentity:
        """Return an officer's or a home's own key."""
        return ClientIdentity.load(self.keys / name)

    def grid_operator(self) -> ClientIdentity:
        """Return the grid operator's key in `keys`; it is made at first use, for replays and enrolment."""
        if not (self.keys / GRID_OPERATOR).exists():
            self.certify_grid_operator(GRID_OPERATOR).save(self.keys / GRID_OPERATOR)
        return self.member(GRID_OPERATOR)

    def certify_grid_operator(self, name: str) -> ClientIdentity:
        """Return a new key in the role of a grid operator, valid as long as the utility's own."""
        authority, utility = Authority.load(self.keys / "ca"), self.member("utility")
        since_s = int(load_der_x509_certificate(utility.certificate).not_valid_before_utc.timestamp())
        return authority.issue_client(name, role=GRID_OPERATOR, not_before_s=since_s, days=KEY_DAYS)

    def agent(self, home: str) -> AgentIdentity:
        """Return the key that trades for a home."""
        return AgentIdentity(SigningKey.load(self.keys / home / "agent.key"), self.party(home))

    def add_homes(self, homes: Sequence[Household], *, now_s: int) -> None:
        """Add homes: a key for the household and one for its agent, then the record.

        Raises
        ------
        SettingsError : a home's name is taken, or its meter belongs to another home
        """
        authority = Authority.load(self.keys / "ca")
        with closing(self.records()) as records:
            _require_own_meters([*records.households(), *homes])
            for each in homes:
                if (self.keys / each.home).exists():
                    raise SettingsError(f"{each.home}: this name is taken; choose another")
            for each in homes:
                since_s = now_s - BACKDATE_S
                own = authority.issue_client(each.home, role="home", not_before_s=since_s, days=KEY_DAYS)
                own.save(self.keys / each.home)
                SigningKey.generate().save(self.keys / each.home / "agent.key")
            records.put_households(homes)

    def change_home(
        self, records: Records, name: str, *, until: date | None, meter: str | None, today: date
    ) -> Household:
        """Change a home's last day, or its meter; None leaves either as it is.

        Raises
        ------
        SettingsError : no such home, the day is too early, or the meter belongs to another home
        """
        known = {each.home: each for each in records.households()}
        if name not in known:
            raise SettingsError(
                f"{name}: is not a home of this market; see wattloom market homes {self.path}"
            )
        if until is not None and until <= today:
            earliest = today + timedelta(days=1)
            raise SettingsError(
                f"--until {until}: is too early, because tomorrow is traded today; write {earliest} or later"
            )
        home = known[name]
        if home.until is not None and home.until < today:
            raise SettingsError(f"{name}: has left on {home.until}; add the home under a new name")
        known[name] = replace(home, until=until or home.until, meter=meter or home.meter)
        _require_own_meters(list(known.values()))
        return records.change_household(name, until=known[name].until, meter=known[name].meter)


def _require_own_meters(homes: Sequence[Household]) -> None:
    """Raise `SettingsError` if two homes have the same meter at the same time."""
    last: dict[str, Household] = {}
    having = [(meter, each) for each in homes for meter in each.meters]
    for meter, each in sorted(having, key=lambda both: (both[0], both[1].since or date.min)):
        before = last.get(meter)
        if before is not None and (before.until or date.max) >= (each.since or date.min):
            until = before.until or "further notice"
            raise SettingsError(
                f"{each.home}: {before.home} has the meter {meter} until {until}; say when it leaves "
                "(wattloom market change-home --until), and since when the next home takes part"
            )
        last[meter] = each
