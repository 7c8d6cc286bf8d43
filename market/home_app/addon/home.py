"""The add-on's logic: the steps of the set-up, and starting and stopping the agent. Pages only call it."""

import threading
import time
from contextlib import closing, suppress
from enum import StrEnum
from typing import Final

from msgspec.structs import asdict, replace

from identity import files
from market.agents.pairing import HomeEquipment
from market.devices.home_assistant.api import HomeAssistant
from market.devices.home_assistant.release import release_package
from market.devices.settings import HOME_ASSISTANT, DevicesSettings, HomeAssistantSettings
from market.home_app import market_entry
from market.home_app.addon.agent import AgentThread
from market.home_app.addon.release import install_release
from market.home_app.alone import prices
from market.home_app.alone import tariff as own
from market.home_app.folder import HomeFolder
from market.home_app.page.status import PageBackend
from market.home_app.settings import HomeError, HomeSettings
from market.home_app.store import HAS_LEFT
from market.home_app.utility import NotAdmitted
from wattloom.errors import WattloomError
from wattloom.logs import log
from wattloom.messages import Message, Text, message_of

TOKEN_FILE: Final = "keys/home-assistant.token"  # noqa: S105 - a file's name

DRAFT_S: Final = 3_600
"""Time after which an unfinished set-up expires, as its pairing code does, s."""


class Stage(StrEnum):
    """The family's next step.

    At `PAIR` the family may instead enter its own tariff and run the agent without a market.
    """

    PAIR = "pair"
    PICK_DEVICES = "pick-devices"
    TAKE_OVER = "take-over"
    DONE = "done"


class AddonHome:
    """A home's folder in the add-on. A set-up step that raises `WattloomError` can be repeated.

    Attributes
    ----------
    draft : the settings that the family is editing in the set-up; the agent does not run during that time
    key_to_confirm : the ID of the agent's key, while the browser that keeps the home's key must confirm it
    is_alone : whether the agent is set up to run without a market
    problem : why the agent does not run, or the family must pair anew
    """

    def __init__(self, folder: HomeFolder, url: str, token: str) -> None:
        self.folder: Final = folder
        self.url: Final = url
        files.replace(folder.path / TOKEN_FILE, token.encode(), mode=files.PRIVATE)  # new at each start
        self.draft: HomeSettings | None = None
        self.key_to_confirm = ""
        self.problem: Text = ""
        self.is_alone = self._is_admitted = False
        if folder.settings_file.exists():
            self._read_standing()
        self._is_picked = self._is_closed = False
        self._installed: str | None = None
        self._draft_until = 0.0
        self._agent: AgentThread | None = None
        self._lock = threading.RLock()

    @property
    def stage(self) -> Stage:
        """The next step of the set-up."""
        if self.draft is None:
            return Stage.DONE if self._is_admitted else Stage.PAIR
        return Stage.TAKE_OVER if self._is_picked else Stage.PICK_DEVICES

    @property
    def source(self) -> PageBackend | None:
        """The running agent's data for its page; None if no agent is running."""
        return None if (agent := self._agent) is None else agent.source

    def api(self) -> closing[HomeAssistant]:
        """Return a client of Home Assistant, for a `with` statement."""
        return closing(HomeAssistant(self.url, self.folder.path / TOKEN_FILE))

    def require_draft(self) -> HomeSettings:
        """Return the settings of the set-up under way."""
        if self.draft is None:
            raise WattloomError(Message("the set-up has ended after an hour; begin it again"))
        return self.draft

    def is_administrator(self, user_id: str) -> bool:
        """Ask Home Assistant whether one of its users is an administrator."""
        with self.api() as api, api.commands() as ask:
            users = [each for each in ask("config/auth/list") if each["id"] == user_id and each["is_active"]]
        return any(each["is_owner"] or "system-admin" in each["group_ids"] for each in users)

    def pair(self, portal: str, code: str, gateways: tuple[str, ...]) -> None:
        """Redeem a pairing code. Nothing changes at the utility yet.

        A home that has run without a market keeps its devices.
        """
        has_settings = self.folder.settings_file.exists()
        before = self.folder.settings() if has_settings else HomeSettings(portal=portal)
        self._begin(market_entry.pair(self.folder, replace(before, portal=portal, gateways=gateways), code))
        self._is_picked = self.is_alone

    def stored_tariff(self) -> own.OwnTariff | None:
        """Return the tariff that the family has entered, if any."""
        return self.folder.settings().tariff if self.folder.settings_file.exists() else None

    def put_tariff(self, tariff: own.OwnTariff, token: str) -> None:
        """Store the tariff of a home without a market.

        This begins the set-up, or restarts the agent if it already runs without a market. An empty `token`
        keeps the stored token. Raises `WrongField` if the price source needs a token and has no valid one.
        """
        with self._lock:
            if tariff.needs_token and (token or not (self.folder.path / own.TOKEN_FILE).exists()):
                prices.keep_token(self.folder.path, token)
            before = (
                self.folder.settings() if self.folder.settings_file.exists() else HomeSettings(tariff=tariff)
            )
            settings = replace(before, portal="", gateways=(), tariff=tariff)
            if self.is_alone:
                self._stop()
                self.folder.put_settings(settings)
                self.keep_running()
            else:
                self._begin(settings)

    def pick_anew(self) -> None:
        """Restart the set-up. The agent stops, so that the devices show their normal settings meanwhile."""
        self._begin(self.folder.settings())

    def cancel(self) -> None:
        """Close the set-up, and resume normal operation with the stored settings."""
        self.draft = None
        self.keep_running()

    def put_devices(self, entities: HomeAssistantSettings | None, model: HomeEquipment) -> None:
        """Store the Home Assistant devices that the family has picked; see `put_linked`."""
        draft = self.require_draft()
        devices = entities and replace(
            draft.devices or DevicesSettings(link=HOME_ASSISTANT, home_assistant=entities),
            link=HOME_ASSISTANT,
            home_assistant=entities,
            evcc=None,
        )
        self.put_linked(replace(draft, devices=devices, **asdict(model)))

    def put_linked(self, settings: HomeSettings) -> None:
        """Install the release automation for the devices in these settings, then store the settings."""
        with self._lock:
            self.require_draft()
            self._install_release(settings)
            if settings.is_alone:
                market_entry.go_alone(self.folder, settings)
                self.is_alone = self._is_admitted = True
            else:
                if not self._is_admitted:  # so that a restart before the take-over starts no agent
                    self.folder.store(settings, self.folder.facts()).put_note(HAS_LEFT, value=True)
                self.folder.put_settings(settings)
            self.draft, self._is_picked = settings, True

    def take_over(self) -> None:
        """Take over from the utility's agent and start, unless a browser must confirm the new key first."""
        with self._lock:
            draft = self.require_draft()
            if not draft.is_alone and (self.is_alone or not self._is_admitted):
                market_entry.reach_ledger(self.folder, draft)
                self.key_to_confirm = market_entry.ask_for_mandate(self.folder, draft)
                if self.key_to_confirm:
                    return
                # Store the settings only now: if the pairing fails, the home keeps running without a market.
                if self.is_alone:
                    self.folder.put_settings(draft)
                self.is_alone, self._is_admitted = False, True
            self.cancel()

    def leave(self) -> None:
        """Release the devices, hand the agent back to the utility, and remove the release automation."""
        with self._lock:
            self._stop()
            try:
                market_entry.leave(self.folder)
            except NotAdmitted:
                pass  # the portal has moved it already
            except WattloomError:
                self.keep_running()
                raise
            self._is_admitted = False
            self.keep_running()

    def keep_running(self) -> None:
        """Start the agent if it should be running but is not, and update its release automation."""
        with self._lock:
            if time.monotonic() > self._draft_until:
                self.draft = None
            if self._agent is not None and not self._agent.is_alive:
                self.problem, self._is_admitted = self._agent.problem, not self._agent.is_refused
                self._agent = None
            elif self.source is not None:
                self.problem = ""
            if self.draft is not None and self.key_to_confirm:
                with suppress(WattloomError):  # the family may confirm in the portal, and never come back
                    self.take_over()
            if self._is_closed or self.draft is not None:
                return
            try:
                if self.folder.settings_file.exists():
                    self._install_release(self.folder.settings() if self._is_admitted else None)
            # This happens while Home Assistant starts; the agent does not steer without the automation.
            except WattloomError as error:
                log.warning("the release automation is not renewed yet: %s", error)
            if self._is_admitted and self._agent is None:
                self._agent = AgentThread(self.folder)

    def close(self) -> None:
        """Stop the agent for good."""
        with self._lock:
            self._is_closed = True
            self._stop()

    def _begin(self, draft: HomeSettings) -> None:
        with self._lock:
            self._stop()
            self.draft = draft
            self._draft_until = time.monotonic() + DRAFT_S
            self._is_picked, self.key_to_confirm, self.problem = False, "", ""

    def _stop(self) -> None:
        if self._agent is not None:
            self._agent.stop()
        self._agent = self._installed = None

    def _install_release(self, settings: HomeSettings | None) -> None:
        entities = settings.devices.home_assistant if settings and settings.devices else None
        package = release_package(entities, self.folder.path) if entities else ""
        if package != self._installed:
            self._installed = None
            with self.api() as api:
                api.check(clock=False)
                self._installed = package if install_release(api, package) else None

    def _read_standing(self) -> None:
        try:
            settings = self.folder.settings()
            store = self.folder.store(settings, self.folder.facts_for(settings))
        except HomeError as error:  # the family has no shell, so the pages must start and say it
            self.problem = message_of(error)
        else:
            self.is_alone = settings.is_alone
            self._is_admitted = self.is_alone or not store.note(HAS_LEFT, bool)
