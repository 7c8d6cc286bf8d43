"""The questions about an ambiguous meter file that its sender can answer with the upload."""

from dataclasses import replace
from typing import NamedTuple, Self

import msgspec

from market.local_time import UnknownTimeZone, time_zone
from market.meter_files.columns import FlowDirection, Label, Unit
from market.meter_files.curves.recording import Answers
from market.meter_files.tables.moments import DateOrder
from market.meter_files.tables.table import DataError, Unclear
from wattloom.messages import Text


class UploadAnswers(msgspec.Struct, frozen=True, kw_only=True, omit_defaults=True):
    """What somebody has said about one file. It counts only where the file leaves it open.

    Fields
    ------
    time_zone : the time zone of times that have no offset from UTC, such as Europe/Vienna or +01:00
    label : whether a time marks the start or the end of its interval
    unit : the unit of values that name none
    dates : the order of day and month in dates such as 05/01/2026
    direction : the direction of values that name none
    """

    time_zone: str | None = None
    label: Label | None = None
    unit: Unit | None = None
    dates: DateOrder | None = None
    direction: FlowDirection | None = None

    def __post_init__(self) -> None:
        if self.time_zone is None:
            return
        try:
            time_zone(self.time_zone)
        except UnknownTimeZone as unknown:
            raise ValueError(str(unknown)) from None

    @property
    def given(self) -> dict[str, str]:
        """The answers by the names of their fields."""
        values = {name: getattr(self, name) for name in UploadAnswers.__struct_fields__}
        return {name: value for name, value in values.items() if value is not None}

    def over(self, defaults: Answers) -> Answers:
        """Return a market's defaults, with these answers in their place."""
        return replace(defaults, **self.given)  # type: ignore[arg-type]


NO_ANSWERS = UploadAnswers()


class UploadQuestion(NamedTuple):
    """What a file leaves open; `field` is that of `UploadAnswers` which takes one of the `choices`."""

    problem: Text
    field: str
    choices: list[str]

    @classmethod
    def of(cls, fault: DataError) -> Self | None:
        """Return the question behind a fault; None if an upload cannot answer it."""
        offered = fault.choices if isinstance(fault, Unclear) else {}
        if "read" in offered:  # the right answer may concern one column or meter, and not the whole file
            return None
        for field in UploadAnswers.__struct_fields__:
            if field in offered:
                return cls(fault.within_file(), field, offered[field])
        return None
