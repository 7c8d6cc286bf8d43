"""Read the registers from a reader's own JSON messages, by the table `[reader]` of `meter.toml`."""

import time
from collections.abc import Iterator
from contextlib import suppress
from datetime import datetime
from decimal import Decimal
from typing import Annotated, Any, Final, Literal

import msgspec
from msgspec import Meta

from market.smart_meter.errors import MeterError
from market.smart_meter.register_filter import RegisterMessage
from market.smart_meter.registers import BRIDGED_S
from wattloom.form import WrongField

WH_PER_UNIT: Final = {"Wh": 1, "kWh": 1_000}
MAX_UNITS: Final = 10**12

FieldName = Annotated[str, Meta(min_length=1, max_length=200, description="a field such as SML.Total_in")]


class ReaderSettings(msgspec.Struct, frozen=True, kw_only=True, forbid_unknown_fields=True):
    """Where a reader publishes its registers. A dot in a field's name leads into a nested object.

    Fields
    ------
    import_fields, export_fields : the registers of each direction, such as one per tariff; they are added up
    time_field : the time of the reading, with its UTC offset; without it, the time of arrival is used
    """

    topic: Annotated[
        str,
        Meta(
            pattern=r"\A[^#+\x00-\x1f]{1,200}\Z", description="a topic without wildcards, such as dsmr/json"
        ),
    ]
    unit: Literal["Wh", "kWh"]
    import_fields: Annotated[tuple[FieldName, ...], Meta(min_length=1, max_length=8)]
    export_fields: Annotated[tuple[FieldName, ...], Meta(max_length=8)] = ()
    time_field: FieldName | None = None

    def __post_init__(self) -> None:
        names = self.import_fields + self.export_fields
        if twice := next((name for name in names if names.count(name) > 1), None):
            setting = "export_fields" if twice in self.export_fields else "import_fields"
            raise WrongField(setting, f"would count {twice} twice; name each register once")


class ReaderFields:
    """Converts the messages of one reader. It remembers the last registers, to notice one that goes blank."""

    def __init__(self, settings: ReaderSettings) -> None:
        self._settings = settings
        self._last = dict[str, Decimal]()
        self._has_had_all = False
        self._complete_at_s = time.monotonic()

    def registers(self, payload: bytes) -> RegisterMessage | None:
        """Return a message's registers in Wh; None if it only comes between the complete messages.

        May raise `MeterError` or `msgspec.DecodeError`.
        """
        settings = self._settings
        fields = dict(_flattened(msgspec.json.decode(payload, type=dict[str, Any])))
        names = settings.import_fields + settings.export_fields
        if fields.keys() >= set(names):
            self._has_had_all = True
            self._complete_at_s = time.monotonic()
        elif self._comes_between(fields):
            return None
        values = {name: _number(fields, name) for name in names}
        at_s = _time_s(fields, settings.time_field) if settings.time_field else 0.0
        # Readers publish 0 for a register that they have not read. In a sum, that would look like a reset.
        fallen = [name for name, value in self._last.items() if values[name] < value]
        if (
            fallen
            and not any(values[name] for name in fallen)
            and len(fallen) < sum(map(bool, self._last.values()))
        ):
            raise MeterError(f"its {fallen[0]} is 0, although the meter was not reset; check the reader")
        if any(values.values()):
            self._last = values
        import_wh, export_wh = (
            float(WH_PER_UNIT[settings.unit] * sum(values[name] for name in names)) if names else None
            for names in (settings.import_fields, settings.export_fields)
        )
        return msgspec.convert(
            {"import_wh": import_wh, "export_wh": export_wh, "at_s": at_s}, RegisterMessage
        )

    def _comes_between(self, fields: dict[str, object]) -> bool:
        """Tell whether an incomplete message is no sign of wrong settings.

        Tasmota also publishes single values with their time on the same topic, even before its first
        complete message.
        """
        is_single_value = len(fields.keys() - {"Time"}) == 1
        is_recent = time.monotonic() - self._complete_at_s < BRIDGED_S
        return is_recent and (self._has_had_all or is_single_value)


def _flattened(fields: dict[str, Any], prefix: str = "") -> Iterator[tuple[str, object]]:
    for name, value in fields.items():
        if isinstance(value, dict):
            yield from _flattened(value, f"{prefix}{name}.")
        else:
            yield prefix + name, value


def _field(fields: dict[str, object], name: str) -> object:
    if name not in fields:
        raise MeterError(
            f"it has no field {name}, only {', '.join(fields)[:500]}; see [reader] in meter.toml"
        )
    return fields[name]


def _number(fields: dict[str, object], name: str) -> Decimal:
    """Return a register exactly. Some readers publish numbers as text."""
    with suppress(ArithmeticError):
        if 0 <= (value := Decimal(str(_field(fields, name)))) <= MAX_UNITS:
            return value
    raise MeterError(
        f"its {name} is not a meter reading; name a field whose value is a number, such as 1520.4"
    )


def _time_s(fields: dict[str, object], name: str) -> float:
    with suppress(ValueError):
        if (moment := datetime.fromisoformat(str(_field(fields, name)))).tzinfo is not None:
            return moment.timestamp()
    raise MeterError(f"its {name} is not a time with a UTC offset; remove time_field from meter.toml")
