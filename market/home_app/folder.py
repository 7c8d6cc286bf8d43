"""A home's folder: its settings, its agent's key, the cached facts of its market, and its store."""

import time
from contextlib import suppress
from functools import cached_property
from pathlib import Path
from typing import IO, Final

import msgspec
from msgspec.structs import asdict, replace

from identity import files
from identity.credentials import SigningKey
from market.agents.pairing import HomeEquipment, MarketFacts, MemberFacts
from market.devices.remedies import in_addon
from market.home_app.alone.tariff import OwnFacts
from market.home_app.settings import HomeError, HomeSettings, read_settings, settings_text
from market.home_app.store import HomeStore
from market.households.consent import Consent, Purpose
from market.households.household import Household
from wattloom.file_locks import lock_file
from wattloom.formats import FORMAT_FILE, FolderFormat
from wattloom.messages import Message

HOME_FOLDER: Final = FolderFormat("home")

SETTINGS: Final = "home.toml"
CODE_FILE: Final = "page-code"

LOCK, LOCK_TRIES = "agent.lock", 5


class HomeFolder:
    """The folder of one home's agent; reading it raises `HomeError`, `KeyFileError` or `FormatRefused`."""

    def __init__(self, path: Path) -> None:
        self.path: Final = path
        if HOME_FOLDER.require(path).get("kind") != HOME_FOLDER.kind:
            raise HomeError(
                f"{path}: is not the folder of a home's agent; make one with `wattloom home init`"
            )

    @classmethod
    def create(cls, path: Path) -> "HomeFolder":
        """Create a home's folder with a new key; an existing home folder is left unchanged."""
        if not (path / FORMAT_FILE).exists():
            if path.exists() and any(path.iterdir()):
                raise HomeError(f"{path}: is not empty; name a new folder")
            files.make_folder(path)
            path.chmod(0o700)
            HOME_FOLDER.write(path)
        folder = cls(path)
        if not folder.key_file.exists():
            SigningKey.generate().save(folder.key_file)
        return folder

    @property
    def key_file(self) -> Path:
        """The path of the agent's key."""
        return self.path / "keys" / "agent.key"

    @property
    def settings_file(self) -> Path:
        """The path of the settings."""
        return self.path / SETTINGS

    @property
    def status_file(self) -> Path:
        """The file to which a running agent writes its status."""
        return self.path / "status.json"

    @cached_property
    def key(self) -> SigningKey:
        """The agent's key."""
        return SigningKey.load(self.key_file)

    def settings(self) -> HomeSettings:
        """Read the settings."""
        if not self.settings_file.exists():
            raise HomeError(
                "%(folder)s: is not paired yet, and has no tariff; run `wattloom home init %(folder)s` again",
                folder=self.path,
            )
        return read_settings(self.settings_file)

    def put_settings(self, settings: HomeSettings) -> None:
        """Write the settings. The previous file, which may have the family's comments, is kept as `.old`."""
        if self.settings_file.exists():
            files.replace(self.path / f"{SETTINGS}.old", self.settings_file.read_bytes(), mode=files.PRIVATE)
        files.replace(self.settings_file, settings_text(settings).encode(), mode=files.PRIVATE)

    def facts(self) -> MarketFacts:
        """Read the cached facts of the market, as the portal last sent them."""
        file = self.path / "market.json"
        try:
            return msgspec.json.decode(file.read_bytes(), type=MarketFacts)
        except (FileNotFoundError, msgspec.DecodeError) as error:
            remedy = in_addon(
                Message("get a pairing code, and pair again"),
                otherwise=Message(
                    "get a pairing code, and run `wattloom home init %(folder)s` with it", folder=self.path
                ),
            )
            raise HomeError(
                "%(file)s: is missing or damaged; %(advice)s", file=file, advice=remedy
            ) from error

    def put_facts(self, facts: MarketFacts) -> None:
        """Cache the facts of the market."""
        files.replace(self.path / "market.json", msgspec.json.encode(facts), mode=files.PRIVATE)

    def facts_for(self, settings: HomeSettings) -> MarketFacts | OwnFacts:
        """Return the facts of the home's market, or those of its own tariff if it has no market."""
        return OwnFacts(settings.tariff) if settings.is_alone and settings.tariff else self.facts()

    def align_history(self, settings: HomeSettings) -> None:
        """Convert the stored readings to the days and slots in which an agent with these settings plans."""
        facts = self.facts_for(settings)
        store = self.store(settings, facts)
        before = store.calendar()
        # Release 0.3.0 stored readings in the market's calendar, but did not record that calendar.
        if before is None:
            with suppress(HomeError):
                before = self.facts().calendar
        store.use_calendar(facts.time_zone, facts.calendar.slot_s, before=before)

    def store(self, settings: HomeSettings, facts: MarketFacts | OwnFacts) -> HomeStore:
        """Open `home.db`, the store of the home's readings, plan and bills."""
        household = self.household(facts.member, settings.model)
        if isinstance(facts, OwnFacts):
            household = replace(household, export_limit_kw=facts.export_limit_kw)
        return HomeStore(self.path / "home.db", household)

    def household(self, member: MemberFacts, model: HomeEquipment) -> Household:
        """Build the `Household` that the agent at home plans for.

        Consent to device data is implied: the data stays at home.
        """
        allowed = {*member.consents, Purpose.DEVICES}
        return Household(
            **asdict(member)
            | {"consents": tuple(Consent(purpose=p, is_given=p in allowed) for p in Purpose)},
            **asdict(model),
            own_agent=self.key.public_key.spki.hex(),
        )

    def lock(self) -> IO[bytes]:
        """Take and return the file lock that lets only one agent run; raise `HomeError` if it is held."""
        for _ in range(LOCK_TRIES):  # `is_running` takes it for a moment
            with suppress(BlockingIOError):
                return lock_file(self.path / LOCK)
            time.sleep(0.05)
        raise HomeError(f"{self.path}: its agent is running; stop that `wattloom home run` first")

    def is_running(self) -> bool:
        """Tell whether an agent runs on this folder."""
        try:
            lock_file(self.path / LOCK).close()
        except BlockingIOError:
            return True
        return False
