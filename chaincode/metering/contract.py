"""The contract `metering`: its queries, its functions, and who may call them.

Every member reads periods and the community's sums; homes read their own bills. The ledger's timer settles
bills after the waiting time, and after corrections.
"""

from itertools import islice

from msgspec import UNSET
from msgspec.structs import replace

from chaincode.api import Context, Contract, InvalidArgument, NotFound, Page
from chaincode.api.records import organisation_of
from chaincode.api.state import MAX_PAGE
from chaincode.api.versions import (
    HOMES_READ_OWN_SUMS,
    JOINT_COMMUNITIES,
    SHARED_ENERGY_ITEMISED,
    UNBILLED_PERIODS_REOPEN,
)
from chaincode.metering import (
    across,
    archive,
    charters,
    firm_trades,
    gain_caps,
    joint_debts,
    keys,
    late_periods,
    matching,
    official_split,
    periods,
    readings,
    settlement,
)
from chaincode.metering.archive_records import Archive, ArchivePhase, PageOfRows, Row
from chaincode.metering.kept import load_period, require_kept, version_for_home
from chaincode.metering.records import (
    Commitment,
    Commitments,
    HomeBill,
    HomePeriod,
    HomeTrades,
    PageOfPeriod,
    PageOfPeriods,
    Period,
    PeriodRef,
    Quality,
    Sums,
    SumsRef,
    Trades,
)
from chaincode.registry.clients import require_own
from chaincode.registry.records import Home

OLDEST_ARCHIVES = 100
"""Number of archives that are read to tell whether any period is dropped."""

OVERSEERS = ["utility", "meter-agent"]
"""The roles that may read the data of all homes of their own organisation."""


def read_period(ctx: Context, request: PeriodRef) -> Period:
    """Show a period: its slots, prices and deadlines.

    Other organisations get it without `stand_ins` and `at_usual_price`, which do not affect their bills, and
    at which a market of an earlier release would stop ordering in this utility's books. `list_periods` and
    the sums show them to all.

    Raises
    ------
    NotFound, Archived : no such period, or it has been dropped
    """
    period = load_period(ctx, request.organisation, request.slot_start_s)
    if period.stand_ins and ctx.caller.organisation != period.organisation:
        return replace(period, stand_ins=UNSET, at_usual_price=UNSET)
    return period


def list_periods(ctx: Context, request: PageOfPeriods) -> Page[Period]:
    """Show an organisation's periods, page by page. Only an archive node also lists dropped periods."""
    archives = ctx.state.page(Archive, "archive", request.organisation, limit=OLDEST_ARCHIVES).items
    if any(each.phase is ArchivePhase.DROPPED for each in archives):  # the oldest are dropped first
        ctx.recalls()
    return ctx.state.page(
        Period, "period", request.organisation, limit=request.limit, bookmark=request.bookmark
    )


def read_sums(ctx: Context, request: SumsRef) -> Sums:
    """Show one version of the community's energy totals on which a period's bills are based.

    From rules 9 on, a home or meter gets only the version that its bill names, or the first if it has no
    bill. It gets that version also if it asks for version 1.

    Raises
    ------
    NotFound, Archived : no such version for the caller, or the period has been dropped
    """
    require_kept(ctx, request.organisation, request.slot_start_s)
    key = keys.sums(request.organisation, request.slot_start_s, request.version)
    if ctx.rules_version >= HOMES_READ_OWN_SUMS and ctx.caller.role in (HOME, "meter"):
        own = version_for_home(ctx.state, ctx.caller.party_id, request.organisation, request.slot_start_s)
        if request.version not in (1, own):
            raise NotFound(key=f"metering:{key}")
        key = keys.sums(request.organisation, request.slot_start_s, own)
    return ctx.state.get(key, Sums)


def read_trades(ctx: Context, request: HomePeriod) -> Trades:
    """Show a home's firm trades per slot of a period, to the home, its overseers or an auditor.

    Raises
    ------
    NotFound, Archived : no such period, or it has been dropped
    """
    _require_concerned(ctx, request.party_id)
    organisation = organisation_of(request.party_id)
    period = load_period(ctx, organisation, request.slot_start_s)
    return firm_trades.read(ctx, request.party_id, period.starts())


def list_trades(ctx: Context, request: PageOfPeriod) -> Page[HomeTrades]:
    """Show the firm trades of an organisation's homes in a period, to its utility or to an auditor.

    Raises
    ------
    NotFound, Archived : no such period, or it has been dropped
    """
    _require_utility(ctx, request.organisation)
    period = load_period(ctx, request.organisation, request.slot_start_s)
    registry = ctx.within("registry").state
    found = registry.page(Home, "home", request.organisation, limit=request.limit, bookmark=request.bookmark)
    listed = [
        HomeTrades(party_id=each.party_id, trades=firm_trades.read(ctx, each.party_id, period.starts()))
        for each in found.items
    ]
    return Page(items=listed, bookmark=found.bookmark)


def list_traded(ctx: Context, request: PageOfPeriod) -> Page[HomeTrades]:
    """Like `list_trades`, but show only homes that have traded, including those that have moved out.

    A page may be short, or empty, and still have a bookmark.

    Raises
    ------
    NotFound, Archived : no such period, or it has been dropped
    InvalidArgument : the limit is not between 1 and 1,000, or the bookmark is of another list
    """
    _require_utility(ctx, request.organisation)
    slots = load_period(ctx, request.organisation, request.slot_start_s).starts()
    start, stop = keys.of_homes("traded", request.organisation)
    if not 1 <= request.limit <= MAX_PAGE or not start <= (request.bookmark or start) < stop:
        raise InvalidArgument(reason=f"limit is between 1 and {MAX_PAGE}, and the bookmark of this list")
    homes = list(islice(firm_trades.homes_in(ctx, request.bookmark or start, stop), request.limit))
    listed = [
        HomeTrades(party_id=party_id, trades=firm_trades.read(ctx, party_id, slots))
        for party_id, _ in homes
        if any(ctx.state.exists(keys.traded(party_id, day)) for day in firm_trades.days_of(slots))
    ]
    return Page(items=listed, bookmark=homes[-1][1] if len(homes) == request.limit else "")


def read_commitments(ctx: Context, request: HomePeriod) -> Commitments:
    """Show the hashes of a home's readings, as signed by its meter or vouched for by a metering agent.

    Raises
    ------
    Archived : the period has been dropped
    """
    _require_concerned(ctx, request.party_id)
    require_kept(ctx, organisation_of(request.party_id), request.slot_start_s)
    found = {}
    for quality in (Quality.SIGNED, Quality.MEASURED):
        key = keys.commitment(request.party_id, request.slot_start_s, quality)
        commitment = ctx.state.find(key, Commitment)
        found[quality.value] = None if commitment is None else commitment.digest
    return Commitments(**found)


def read_bill(ctx: Context, request: HomePeriod) -> HomeBill:
    """Show a bill to its home, to its organisation's utility and metering agent, or to an auditor.

    Raises
    ------
    NotFound, Archived : no such bill, or it is paid and its period has been dropped
    """
    _require_concerned(ctx, request.party_id)
    return settlement.load_bill(ctx, request)


def list_bills(ctx: Context, request: PageOfPeriod) -> Page[HomeBill]:
    """Show a period's bills, page by page, to its organisation's utility, or to an auditor.

    Raises
    ------
    Archived : the period has been dropped
    """
    _require_utility(ctx, request.organisation)
    require_kept(ctx, request.organisation, request.slot_start_s)
    return _bills(ctx, request)


def list_unpaid(ctx: Context, request: PageOfPeriod) -> Page[HomeBill]:
    """Show a period's bills that are not fully paid, even after the period has been dropped.

    A page may be short, or empty, and still have a bookmark.
    """
    _require_utility(ctx, request.organisation)
    page = _bills(ctx, request)
    return Page(items=[each for each in page.items if each.due_nano], bookmark=page.bookmark)


def _bills(ctx: Context, request: PageOfPeriod) -> Page[HomeBill]:
    start = f"{request.slot_start_s:010d}"
    return ctx.state.page(
        HomeBill, "bill", request.organisation, start, limit=request.limit, bookmark=request.bookmark
    )


def list_rows(ctx: Context, request: PageOfRows) -> Page[Row]:
    """Show the leaves of a period's archive, page by page, to its organisation's utility, or to an auditor.

    Raises
    ------
    NotFound, Archived : no such period, or it has been dropped
    """
    _require_utility(ctx, request.organisation)
    period = load_period(ctx, request.organisation, request.slot_start_s)
    return archive.rows_of(ctx, period.organisation, period.starts(), request.bookmark)


def list_archives(ctx: Context, request: PageOfPeriods) -> Page[Archive]:
    """Show the roots of an organisation's archived periods, page by page."""
    return ctx.state.page(
        Archive, "archive", request.organisation, limit=request.limit, bookmark=request.bookmark
    )


def _require_utility(ctx: Context, organisation: str) -> None:
    ctx.require_role("utility", "auditor")
    if ctx.caller.role == "utility":
        require_own(ctx, organisation)


def _require_concerned(ctx: Context, party_id: str) -> None:
    if ctx.caller.party_id == party_id:
        return
    ctx.require_role(*OVERSEERS, "auditor")
    if ctx.caller.role in OVERSEERS:
        require_own(ctx, organisation_of(party_id))


metering = Contract("metering", summary="Sharing among neighbours, and the bills for energy beyond trades.")

HOME, UTILITY, AUDITOR, METER_AGENT = "home", "utility", "auditor", readings.METER_AGENT
CONCERNED = [HOME, METER_AGENT, UTILITY, AUDITOR]

metering.transaction(roles=[UTILITY])(periods.open_period)
metering.transaction(roles=[UTILITY], since=2)(periods.set_prices)
metering.transaction(roles=[UTILITY])(periods.cancel_period)
metering.transaction(roles=[HOME, METER_AGENT])(readings.commit_readings)
metering.transaction(roles=[METER_AGENT], since=2)(readings.withdraw_readings)
metering.transaction(roles=["registrar"], since=3)(readings.withdraw_signed)
metering.transaction(roles=[UTILITY])(settlement.state_sums)
metering.transaction(roles=[UTILITY])(settlement.bill_homes)
metering.transaction(roles=[HOME, UTILITY])(settlement.pay)
metering.transaction(roles=[UTILITY], since=2)(archive.archive_period)
metering.transaction(roles=[UTILITY], since=3)(late_periods.open_late_period)
metering.transaction(roles=[UTILITY], since=UNBILLED_PERIODS_REOPEN)(late_periods.reopen_period)
metering.transaction(roles=[UTILITY], since=3)(official_split.state_split)
metering.transaction(roles=[UTILITY], since=3)(official_split.bill_split)
metering.transaction(roles=[UTILITY], since=JOINT_COMMUNITIES)(charters.sign_charter)
metering.transaction(roles=[UTILITY], since=JOINT_COMMUNITIES)(charters.leave_charter)
metering.transaction(roles=[UTILITY], since=JOINT_COMMUNITIES)(matching.offer_rest)
metering.timer(settlement.reconcile)
metering.timer(settlement.reconcile_bills, since=2)
metering.timer(settlement.pay_rest, since=3)
metering.timer(firm_trades.free_earnings)
metering.timer(archive.check_archive, since=2)
metering.timer(archive.drop_archived, since=2)
metering.timer(matching.match_rests, since=JOINT_COMMUNITIES)
metering.timer(matching.drop_offer, since=JOINT_COMMUNITIES)
metering.query()(read_period)
metering.query()(list_periods)
metering.query(since=3)(gain_caps.read_gain_cap)
metering.query()(read_sums)
metering.query(since=2)(across.read_missed)
metering.query(roles=CONCERNED)(read_trades)
metering.query(roles=CONCERNED)(read_commitments)
metering.query(roles=CONCERNED)(read_bill)
metering.query(roles=[UTILITY, AUDITOR])(list_trades)
metering.query(roles=[UTILITY, AUDITOR], since=2)(list_traded)
metering.query(roles=[UTILITY, AUDITOR])(list_bills)
metering.query(roles=[UTILITY, AUDITOR], since=2)(list_unpaid)
metering.query(roles=[UTILITY, AUDITOR], since=2)(list_rows)
metering.query(since=2)(list_archives)
metering.query(since=3)(late_periods.read_window)
metering.query(since=3)(official_split.read_split)
metering.query(roles=[HOME, UTILITY, AUDITOR], since=3)(official_split.read_split_bill)
metering.query(roles=[UTILITY, AUDITOR], since=3)(official_split.list_split_bills)
metering.query(since=JOINT_COMMUNITIES)(charters.list_charters)
metering.query(since=JOINT_COMMUNITIES)(charters.read_community)
metering.query(since=JOINT_COMMUNITIES)(matching.read_match)
metering.query(since=SHARED_ENERGY_ITEMISED)(joint_debts.read_joint_entries)
