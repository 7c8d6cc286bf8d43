"""The values that entities had before the agent wrote them, and the values that it has written."""

from pathlib import Path
from typing import Annotated, Final

import msgspec

from identity import files
from market.agents.ports import DeviceError
from market.devices.settings import Option
from wattloom.errors import WattloomError
from wattloom.messages import Message, message_of

FILE: Final = "first-values.json"


class FoundValues(msgspec.Struct, frozen=True, kw_only=True):
    """One device's original entity values, and the record of what the agent has written to it.

    Fields
    ------
    values : the values found before the first write, by entity ID, unless the settings state them
    is_written : true from before a write until the normal values are back
    written : for each entity, the values written by the agent that it may still have
    set_point : the last set point, in W or °C
    releases, released_s : how often the release has been written without a confirmation, and the time of the
        last attempt
    """

    values: dict[str, Option | float] = {}
    is_written: bool = False
    written: dict[str, tuple[str | float, ...]] = {}
    set_point: float = 0.0
    releases: Annotated[int, msgspec.Meta(ge=0)] = 0
    released_s: float = 0.0


class FirstValues:
    """The file with the values that entities had before steering; without a folder, nothing is stored."""

    def __init__(self, folder: Path | None) -> None:
        self._file = None if folder is None else folder / FILE
        self._found: dict[str, FoundValues] = {}
        if self._file is not None and self._file.exists():
            try:
                self._found = msgspec.json.decode(self._file.read_bytes(), type=dict[str, FoundValues])
            except (OSError, ValueError, msgspec.MsgspecError):
                raise DeviceError(
                    "%(file)s cannot be read; give your devices their usual settings, and delete it",
                    file=self._file,
                ) from None

    def of(self, device: str) -> FoundValues:
        """Return what is stored for a device."""
        return self._found.get(device, FoundValues())

    def put(self, device: str, found: FoundValues) -> None:
        """Store a device's values durably, if they have changed; raise `DeviceError` if that fails."""
        if found == self.of(device) or self._file is None:
            return
        try:
            content = msgspec.json.encode(self._found | {device: found})
            msgspec.json.decode(content, type=dict[str, FoundValues])
            files.replace(self._file, content, mode=files.PUBLIC)
        except (OSError, WattloomError, msgspec.ValidationError) as error:
            is_invalid = isinstance(error, msgspec.ValidationError)
            reason = Message("an entity has an invalid value") if is_invalid else message_of(error)
            raise DeviceError(
                "the first values of the devices cannot be stored: %(reason)s", reason=reason
            ) from None
        self._found[device] = found
