"""The daily match of a joint community, and the debts between utilities that follow from it.

1. Each utility states its sums as usual, and calls `offer_rest` once they include all its homes.
2. The ledger matches the day once: when all members have offered, or `OFFER_WITHIN_S` after the day's end.
3. Each utility states its sums again with `Sums.joint`, and bills its homes with the further rebate.

A correction never repeats the match. It changes only the correcting utility's bills and its debts, so one
utility's fault cannot change the bills of another's homes. `joint_sharing` has the arithmetic.
"""

from typing import Final

from msgspec import UNSET
from msgspec.structs import replace

from chaincode.api import AlreadyExists, Context, InvalidArgument
from chaincode.metering import charters, joint_debts, joint_sharing, keys
from chaincode.metering.errors import WindowClosed
from chaincode.metering.joint_records import Charter, JointFlow, JointMatch, RestOffer
from chaincode.metering.joint_sharing import NetPosition
from chaincode.metering.kept import closes_s, newest_sums, require_kept
from chaincode.metering.periods import own_period
from chaincode.metering.prices import prices_of
from chaincode.metering.records import Period, PeriodRef, Rule, Sums
from wattloom import DAY_S

OFFER_WITHIN_S: Final = 84 * 3_600
"""How long after a day's end the match waits for a member. Estimates of missing readings come before that,
and the last day of a month is still billed again before invoices are written on the 5th.
"""

LONGEST_DAY_S: Final = 26 * 3_600

KEPT_S: Final = 60 * DAY_S
"""How long offers and flows stay in the state after their period has closed, for audits."""

MAX_NANO: Final = 2**56
"""Upper limit of the value of a member's largest possible offer of a day, so that no debt overflows."""

SLOTS_PER_WORK: Final = 4
"""A match costs one unit of timer work for this many slots of each pair of members."""


def offer_rest(ctx: Context, request: PeriodRef) -> RestOffer:
    """Declare that a day's sums include all of the utility's homes, so that their rest is matched.

    The match uses the sums that are newest at its time.

    Raises
    ------
    NotFound : no such period, or the organisation belongs to no joint community on that day
    Forbidden : the caller is not the period's utility
    InvalidArgument : the period is longer than a day, has other slots than the charter, does not share by use
        in its last round, has prices that are too large, or has no sums
    AlreadyExists : the rest has been offered
    WindowClosed : the day's match no longer waits
    """
    # READ
    period = own_period(ctx, request.slot_start_s)
    own = PeriodRef(organisation=period.organisation, slot_start_s=period.slot_start_s)
    community = charters.read_community(ctx, own)
    key = keys.offer(own.organisation, own.slot_start_s)
    last_s = period.end_s + OFFER_WITHIN_S
    # CHECK
    if request != own:
        raise InvalidArgument(reason=f"organisation must be the caller's, {own.organisation}")
    if ctx.state.exists(key):
        raise AlreadyExists(key=f"metering:{key}")
    if ctx.block_time_s > last_s:
        raise WindowClosed(closed_s=last_s)
    _check_period(period, community.charter)
    if newest_sums(ctx, period) is None:
        raise InvalidArgument(reason="the period has no sums: call state_sums first")
    # WRITE
    offer = RestOffer(organisation=own.organisation, slot_start_s=own.slot_start_s, end_s=period.end_s)
    ctx.state.put(key, offer)
    awaited = [name for name in community.members if not charters.is_removed(ctx, name)]
    is_last = len(_open_offers(ctx, offer, awaited)) == len(awaited)
    ctx.schedule(ctx.block_time_s - 1 if is_last else last_s, "match_rests", own)
    ctx.schedule(max(closes_s(ctx, period), last_s) + KEPT_S, "drop_offer", own)
    return offer


def _check_period(period: Period, charter: Charter) -> None:
    if period.slot_s != charter.slot_s or period.end_s - period.slot_start_s > LONGEST_DAY_S:
        raise InvalidArgument(reason=f"a joint community shares single days with slots of {charter.slot_s} s")
    if not period.by_meter or period.sharing is None or period.sharing.rounds[-1] is not Rule.USE:
        raise InvalidArgument(reason="the last round of the period's sharing key must be by use")
    prices = [charter.energy_nano_per_wh, *(price for slot in prices_of(period) for price in slot)]
    if max(map(abs, prices)) * _most_wh(charter, period.organisation) * period.slots > MAX_NANO:
        raise InvalidArgument(reason="the period's prices are too large for the charter's limit of energy")


def _most_wh(charter: Charter, organisation: str) -> int:
    return next(each.most_wh for each in charter.members if each.organisation == organisation)


def _open_offers(ctx: Context, own: RestOffer, members: list[str]) -> list[RestOffer]:
    """Return the members' offers that are for the same slots as `own`, and are not matched yet."""
    found = (ctx.state.find(keys.offer(name, own.slot_start_s), RestOffer) for name in members)
    return [each for each in found if each and each.end_s == own.end_s and not each.is_matched]


def match_rests(ctx: Context, due: PeriodRef) -> None:
    """Match the rests that the members of a joint community have offered for a day, unless that is done."""
    own = ctx.state.get(keys.offer(due.organisation, due.slot_start_s), RestOffer)
    if own.is_matched:
        return
    community = charters.read_community(ctx, due)  # the members of a day that has begun never change
    offers = _open_offers(ctx, own, community.members)
    charter = community.charter
    ctx.take_work(len(offers) ** 2 * (own.end_s - own.slot_start_s) // charter.slot_s // SLOTS_PER_WORK)
    rests = {each.organisation: _rest(ctx, each, charter) for each in offers}
    flows = joint_sharing.match(rests, energy_nano_per_wh=charter.energy_nano_per_wh)
    for flow in flows:
        ctx.state.put(keys.flow(own.slot_start_s, flow.seller, flow.buyer), flow)
        joint_debts.record_match(ctx, own.slot_start_s, flow)
    for offer in offers:
        name = offer.organisation
        partners = {each.buyer for each in flows if each.seller == name}
        partners |= {each.seller for each in flows if each.buyer == name}
        matched: RestOffer = replace(offer, is_matched=True, partners=sorted(partners))
        ctx.state.put(keys.offer(name, offer.slot_start_s), matched)
        ctx.emit("matched", matched)


def _rest(ctx: Context, offer: RestOffer, charter: Charter) -> NetPosition:
    period = ctx.state.get(keys.period(offer.organisation, offer.slot_start_s), Period)
    sums = newest_sums(ctx, period)
    most_wh = _most_wh(charter, offer.organisation)
    rest_wh = joint_sharing.rest_wh(sums) if sums else [0] * period.slots
    return NetPosition(period, [min(max(wh, -most_wh), most_wh) for wh in rest_wh])


def check_joint(ctx: Context, period: Period, sums: Sums) -> None:
    """Refuse sums whose `joint` does not follow from the day's match; they may leave it out."""
    if sums.joint is not UNSET and sums.joint != joint_sharing.joint_sums(
        _flows(ctx, period.organisation, period.slot_start_s), period.organisation, sums
    ):
        raise InvalidArgument(reason="joint does not follow from these sums and the match: see read_match")


def correct_flows(ctx: Context, period: Period, sums: Sums) -> None:
    """Reduce a utility's side of a day's flows to what its new sums show, and adjust the debts."""
    flows = _flows(ctx, period.organisation, period.slot_start_s)
    before = {(each.seller, each.buyer): each for each in flows}
    for flow in joint_sharing.corrected(flows, period.organisation, sums) if flows else ():
        if flow != (old := before[flow.seller, flow.buyer]):
            ctx.state.put(keys.flow(period.slot_start_s, flow.seller, flow.buyer), flow)
            joint_debts.record_correction(ctx, period.slot_start_s, old, flow)


def _flow_keys(offer: RestOffer) -> list[str]:
    own, start_s = offer.organisation, offer.slot_start_s
    return [keys.flow(start_s, *pair) for other in offer.partners for pair in ((own, other), (other, own))]


def _flows(ctx: Context, organisation: str, slot_start_s: int) -> list[JointFlow]:
    offer = ctx.state.find(keys.offer(organisation, slot_start_s), RestOffer)
    found = [ctx.state.find(key, JointFlow) for key in _flow_keys(offer)] if offer else []
    return [each for each in found if each is not None]


def read_match(ctx: Context, request: PeriodRef) -> JointMatch:
    """Show what has become of an organisation's offer of a day's rest.

    Raises
    ------
    NotFound : the organisation has not offered that day's rest
    Archived : the period has been dropped
    """
    require_kept(ctx, request.organisation, request.slot_start_s)
    offer = ctx.state.get(keys.offer(request.organisation, request.slot_start_s), RestOffer)
    flows = _flows(ctx, request.organisation, request.slot_start_s)
    sums = newest_sums(ctx, ctx.state.get(keys.period(request.organisation, request.slot_start_s), Period))
    is_news = sums is not None and sums.joint != joint_sharing.joint_sums(flows, request.organisation, sums)
    return JointMatch(offer=offer, flows=flows, changes_bills=is_news)


def drop_offer(ctx: Context, due: PeriodRef) -> None:
    """Drop an old offer from the state, and its flows with each partner whose offer is dropped too."""
    key = keys.offer(due.organisation, due.slot_start_s)
    offer = ctx.state.get(key, RestOffer)
    ctx.take_work(1 + 2 * len(offer.partners))
    gone = [name for name in offer.partners if not ctx.state.exists(keys.offer(name, due.slot_start_s))]
    for state_key in [key, *_flow_keys(replace(offer, partners=gone))]:
        if ctx.state.exists(state_key):
            ctx.state.drop(state_key)


MOST_NANO = MAX_NANO  # installed plug-ins may import this name
