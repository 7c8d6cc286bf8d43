"""Survey a Home Assistant instance: list its entities, and find the profiles for their integrations."""

import re
from collections.abc import Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass

import msgspec

from market.agents.ports import DeviceError
from market.devices.home_assistant.api import EntityState, HomeAssistant
from market.devices.home_assistant.candidates import Candidate, find_candidates
from market.devices.home_assistant.profile import DeviceProfile, ProfileEntity, shipped_profiles
from market.devices.home_assistant.release import timer_id
from market.devices.home_assistant.values import domain_of
from market.devices.home_assistant.weather import forecast_solar_w


class RegistryEntry(msgspec.Struct, frozen=True, kw_only=True):
    """An entity in Home Assistant's registry; `platform` is its integration."""

    entity_id: str
    platform: str
    unique_id: str | int = ""
    translation_key: str | None = None
    device_id: str | None = None


@dataclass(frozen=True)
class Survey:
    """The entities that set-up found in Home Assistant. Disabled ones are in the registry without a state."""

    states: Mapping[str, EntityState]
    candidates: Mapping[str, Sequence[Candidate]]
    registry: Sequence[RegistryEntry] = ()
    has_forecast_solar: bool = False

    def matches(self, profile: DeviceProfile, role: str) -> list[str]:
        """Return the entities of a profile's integrations that fit one of its names."""
        return self._matches(profile, profile.entities.get(role))

    def suns(self) -> list[str]:
        """Return the solar power sensors that match any shipped profile."""
        return [
            each for profile in shipped_profiles().values() for each in self._matches(profile, profile.sun)
        ]

    def _matches(self, profile: DeviceProfile, wanted: ProfileEntity | None) -> list[str]:
        if wanted is None:
            return []
        return [
            each.entity_id
            for each in self.registry
            if each.platform in profile.integrations
            and domain_of(each.entity_id) == wanted.domain
            and wanted.key in ("", each.translation_key)
            and re.search(wanted.unique_id, str(each.unique_id))
        ]

    def profiles(self, device: str) -> list[str]:
        """Return the shipped profiles whose device is there, even if its controls are not enabled yet."""
        return [
            name
            for name, profile in shipped_profiles().items()
            if profile.device == device
            and self.matches(
                profile, "level" if "level" in profile.entities else next(iter(profile.entities))
            )
        ]

    def is_profiled(self, entity_id: str) -> bool:
        """Return whether an entity matches the device power sensor of any shipped profile."""
        return any(entity_id in self.matches(each, "power") for each in shipped_profiles().values())

    def device_of(self, entity_id: str) -> str | None:
        """Return the ID of the device that an entity belongs to."""
        return next((each.device_id for each in self.registry if each.entity_id == entity_id), None)

    def is_steered(self, device: str) -> bool:
        """Return whether an agent is steering a device, in which case its values are not the usual ones."""
        timer = self.states.get(timer_id(device))
        return timer is not None and timer.state == "active"


def survey(api: HomeAssistant) -> Survey:
    """Look at a Home Assistant; raise `DeviceError` if it cannot be reached."""
    api.check()
    states = api.states()
    registry = list[RegistryEntry]()
    with (
        suppress(DeviceError, msgspec.ValidationError),
        api.commands() as ask,
    ):  # then the family picks by hand
        registry = msgspec.convert(ask("config/entity_registry/list"), list[RegistryEntry])
    has_forecast_solar = False
    if any(entry.platform == "forecast_solar" for entry in registry):
        with suppress(DeviceError):  # it has a forecast only if the energy dashboard uses it
            has_forecast_solar = bool(forecast_solar_w(api))
    by_id = {state.entity_id: state for state in states}
    return Survey(by_id, find_candidates(api, states), registry, has_forecast_solar)
