"""A grid operator's groups and limits, as plain functions for commands, pages and other systems."""

from collections.abc import Sequence

from chaincode.api.errors import UnknownFunction
from chaincode.transactive.grid_records import DayLimits, Group, LimitsOfDay, SetGroup, StateLimits, Window
from market.endpoint import LedgerClient
from market.grid import parsing
from market.grid.operator import GridError
from network.client import Refused
from wattloom.messages import Message

NO_LIMITS = DayLimits(groups=[])


def window_of(start_s: int, end_s: int, import_kw: str | None, export_kw: str | None) -> Window:
    """Parse import and export limits, typed in kW, into a time window in W. May raise `GridError`."""
    if end_s <= start_s:
        raise GridError("the limit must end after its start")
    import_w, export_w = (
        parsing.power_w(field, kw) if kw else None
        for field, kw in ((Message("import limit"), import_kw), (Message("export limit"), export_kw))
    )
    return Window(start_s=start_s, end_s=end_s, import_w=import_w, export_w=export_w)


async def set_group(client: LedgerClient, organisation: str, group: str, homes: Sequence[str]) -> Group:
    """Set a group's homes on the ledger, by name or party id; an empty list removes it. Raise `GridError`."""
    parties = sorted({home if "." in home else f"{organisation}.{home}" for home in homes})
    request = parsing.checked(SetGroup(organisation=organisation, group=group, homes=parties))
    return (await client.submit("transactive:set_group", request, Group)).result


async def state_limits(
    client: LedgerClient, organisation: str, group: str, windows: Sequence[Window]
) -> Group:
    """Set a group's limits on the ledger, replacing earlier ones for these times. May raise `GridError`."""
    ordered = sorted(windows, key=lambda each: each.start_s)
    request = parsing.checked(StateLimits(organisation=organisation, group=group, windows=ordered))
    return (await client.submit("transactive:state_limits", request, Group)).result


async def read_limits(client: LedgerClient, organisation: str, slots: range) -> DayLimits:
    """Return an organisation's limits in the slots of a day; none under rules 1. Raise `ClientError`."""
    asked = LimitsOfDay(
        organisation=organisation,
        slot_start_s=slots.start,
        slot_s=slots.step,  # type: ignore[arg-type]  # 900, 1800 or 3600: the settings have checked it
        slots=len(slots),
    )
    try:
        return await client.evaluate("transactive:read_limits", asked, DayLimits)
    except Refused as refusal:
        if refusal.code != UnknownFunction.code:
            raise
        return NO_LIMITS
