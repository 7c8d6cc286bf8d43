"""Reading periods that may have been archived, so that a dropped record is not mistaken for a missing one."""

from chaincode.api import Context, State
from chaincode.api.records import organisation_of
from chaincode.api.versions import PERIODS_OPENED_LATE
from chaincode.metering import keys
from chaincode.metering.archive_records import Archive, ArchivePhase
from chaincode.metering.errors import Archived
from chaincode.metering.records import HomeBill, Period, Sums, Versions
from chaincode.metering.split_records import LateWindow


def is_dropped(ctx: Context, organisation: str, slot_start_s: int) -> bool:
    """Tell whether a period's rows have been, or are being, dropped. Any contract may call this."""
    archive = ctx.within("metering").state.find(keys.archive(organisation, slot_start_s), Archive)
    return archive is not None and archive.phase is ArchivePhase.DROPPED


def require_kept(ctx: Context, organisation: str, slot_start_s: int) -> None:
    """Raise `Archived` if a period was dropped and this node has no copy. Any contract may call this."""
    if not is_dropped(ctx, organisation, slot_start_s):
        return
    if not ctx.within("metering").recalls(keys.period(organisation, slot_start_s)):  # it is dropped first
        raise Archived(organisation=organisation, slot_start_s=slot_start_s)


def load_period(ctx: Context, organisation: str, slot_start_s: int) -> Period:
    """Return a period; raise `NotFound` or `Archived`."""
    require_kept(ctx, organisation, slot_start_s)
    return ctx.state.get(keys.period(organisation, slot_start_s), Period)


def newest_sums(ctx: Context, period: Period) -> Sums | None:
    """Return the latest version of a period's sums; None if it has none."""
    versions = ctx.state.find(keys.versions(period.organisation, period.slot_start_s), Versions)
    if versions is None:
        return None
    return ctx.state.get(keys.sums(period.organisation, period.slot_start_s, versions.sums), Sums)


def version_for_home(state: State, party_id: str, organisation: str, slot_start_s: int) -> int:
    """Return the one version of a period's sums that a home may read: that of its bill, or else the first."""
    if organisation_of(party_id) != organisation:
        return 1
    bill = state.find(keys.bill(party_id, slot_start_s), HomeBill)
    return 1 if bill is None else bill.sums


def closes_s(ctx: Context, period: Period) -> int:
    """Return the deadline for a period's readings and bills, which is later if it was opened late."""
    key = keys.late(period.organisation, period.slot_start_s)
    late = ctx.state.find(key, LateWindow) if ctx.rules_version >= PERIODS_OPENED_LATE else None
    return (late or period).closes_s
