"""The API for agents at home: pairing, market facts, bills, baselines, private trades, and moving back.

The records are those of `market.agents.pairing`. No request has a cookie: a pairing code or the agent's
signature admits it, the latter only while the key has its mandate on the ledger.
"""

import time
from datetime import date, timedelta
from http import HTTPStatus
from typing import Final, NoReturn, TypeVar

import msgspec
from flask import Blueprint, Response, abort, request
from msgspec.structs import replace

from chaincode.escrow.statements import purpose_of
from chaincode.registry.homes import NO_CERTIFICATE
from identity.errors import IdentityError, IdentityRejected
from identity.signatures import VerifyingKey
from market.agents import pairing
from market.agents.bounds import require_bounds, steerable
from market.agents.control.live_balance import BalanceAnswer, BalanceReport
from market.agents.forecast.forecasts import HISTORY_DAYS
from market.agents.pairing import (
    HomeEquipment,
    KnownBills,
    MarketFacts,
    MemberFacts,
    Nothing,
    PortalProblem,
    SettledDay,
)
from market.agents.portal_refusals import REFUSALS
from market.agents.private import facts as private
from market.agents.private.desk import AskedOrder
from market.agents.private.trade import LONGEST_S, MAX_NANO_PER_WH
from market.billing.bills.peak_energy import peak_energy_wh
from market.grid.baselines import own_baseline
from market.holds.declarations import countersign
from market.households.consent import Purpose
from market.households.household import Household
from market.households.readings import Source
from market.local_time import Ints
from market.portal.context import Portal, the_portal
from market.portal.home import custody, moving
from market.portal.home.agent_proofs import genesis_hash_of, with_proofs
from market.portal.home.consent import owes_balance_answer
from market.portal.market_kind import asks_for_orders
from market.portal.money.home_bills import (
    earned_by_day,
    own_tariff_nano,
    share_of,
    slot_figures,
    trading_gain_nano,
    vat_rates,
)
from market.portal.money.savings import gain_in
from market.portal.people.access import public
from market.portal.people.passwords import network_may_try
from market.service.private_trading import desk_of, trading_facts
from market.storage.area_sun import load_area_sun
from market.tariffs.charges import exempts_neighbours
from market.units import WH_PER_KWH
from network.client import ClientError, Refused
from wattloom import DAY_S
from wattloom.errors import WattloomError
from wattloom.form import WrongField
from wattloom.logs import log

bp = Blueprint("agent_api", __name__)

RecordT = TypeVar("RecordT", bound=msgspec.Struct)

SPOT_DAYS: Final = range(-1, 8)
"""Days, counted from today, whose spot prices an agent gets: enough to plan offline for a week."""


@bp.post(pairing.PAIR)
@public
def pair() -> Response:
    """Redeem a pairing code for a new key, and return the home's model; nothing changes until `start`."""
    portal = the_portal()
    if not network_may_try():
        _refuse(429, "TOO_MANY_ATTEMPTS")
    asked = _read(pairing.Pair)
    try:
        VerifyingKey.from_spki(bytes.fromhex(asked.public_key))
    except IdentityRejected:
        _refuse(400, "MALFORMED", "public_key: is no key on P-256")
    household = portal.records.household(moving.claim(portal, asked.code, asked.public_key) or "")
    if household is None:
        _refuse(403, "WRONG_CODE")
    if moving.has_left(portal, household):
        _refuse(403, "LEFT_BEFORE_PAIRING")
    now_s = int(portal.now_s())
    days = portal.records.readings(
        now_s - (HISTORY_DAYS + 1) * DAY_S, now_s + 1, source=Source.LIVE, home=household.home
    )
    readings = {start_s: homes[household.home] for start_s, homes in days.items()}
    model = HomeEquipment.of(steerable(household)[0])
    return answer(pairing.Welcome(market=_facts(portal, household), model=model, readings=readings))


@bp.post(pairing.START)
@public
def start() -> Response:
    """Give the mandate to the newly paired key, revoke the old key, and delete the home's device model."""
    portal = the_portal()
    household = _named_home()
    found = moving.pairing_of(portal, household.home)
    if found is None or not _has_signed(found.public_key):
        signed(Nothing)  # it has started already, and the answer was lost
        return answer(pairing.Started(has_mandate=True))
    keys = custody.custody_of(portal, household.home)
    if keys.browser is None:
        moving.move(portal, household, keys, found.public_key, HomeEquipment())
    elif not found.is_ready:
        moving.keep(portal, household.home, replace(found, is_ready=True))
    return answer(pairing.Started(has_mandate=keys.browser is None))


@bp.post(pairing.LEAVE)
@public
def leave() -> Response:
    """Move the home's agent back to the utility, with the device model that the home sends."""
    # the ledger is asked next
    portal = the_portal()
    household = _agents_home()
    model = _read(pairing.MovedEquipment).arrived()
    try:
        require_bounds(model)
    except WrongField as wrong:
        _refuse(400, "", f"home.toml, {wrong}")  # no code, so that the family's terminal names the field
    try:
        keys = custody.custody_of(portal, household.home)
    except Refused as refusal:
        if refusal.details.get("client_id") == NO_CERTIFICATE:
            _refuse(403, "LEFT_BEFORE_RETURN")
        raise
    if keys.browser is not None:
        _refuse(409, "KEY_IN_BROWSER")
    if keys.agent is None and keys.hosted is None:
        _refuse(403, "KEY_REVOKED")
    moving.move(portal, household, keys, "", model)
    return answer(Nothing())


@bp.post(pairing.MARKET)
@public
def market() -> Response:
    """Tell an agent the gateways, the tariff, and what its family has chosen in the portal."""
    return answer(_facts(the_portal(), signed(Nothing)[0]))


@bp.post(pairing.BILLS)
@public
def bills() -> Response:
    """Return the bills that an agent does not have yet, or that have been corrected.

    If the request has `wants_proofs`, the answer has their `proofs` by day.
    """
    portal = the_portal()
    household, known = signed(KnownBills)
    now_s = int(portal.now_s())
    found = []
    being_corrected = []
    first_s = now_s - pairing.BILLED_DAYS * DAY_S
    earned_nano = earned_by_day(portal, household, first_s, now_s)
    own = portal.own_prices(household.home)
    void = {day for day in known.marks if day > portal.local(first_s).date()}
    for bill in portal.views.bills(portal.town.party(household.home), first_s, now_s):
        day = portal.local(bill.slot_start_s).date()
        void.discard(day)
        mark = f"{bill.version}/{bill.amount_nano}"
        mark += f"/{earned_nano[day]}" if earned_nano[day] else ""  # an event may be paid after its bill
        if own.is_one_of_several and (added_nano := own_tariff_nano(portal, household.home, bill)):
            mark += f"/own{sum(added_nano)}"
        if known.marks.get(day) == mark:
            continue
        slots = slot_figures(portal, household.home, bill)
        if slots is None:
            being_corrected.append(day)
            continue
        rates = vat_rates(portal, household, day)
        gain = gain_in(portal, household, day, day + timedelta(days=1))
        added_nano = list(own_tariff_nano(portal, household.home, bill))
        shown = SettledDay(
            day=day,
            mark=mark,
            start_s=bill.slot_start_s,
            tariff_nano=int(slots.tariff_nano.sum()),
            metered_wh=slots.metered_wh.tolist(),
            total_nano=(slots.total_nano - (added_nano or 0)).tolist(),
            own_tariff_nano=added_nano,
            rebate_nano=slots.rebate_nano.tolist(),
            services_nano=-earned_nano[day],
            on_invoice=share_of(portal, household, bill, rates, earned_nano[day]),
            self_billed=bool(rates.supplied),
            trading_gain_nano=trading_gain_nano(portal, household.home, [bill]),
            gain_nano=gain.total_nano if gain else None,
            gain_by_trading_nano=gain.trading_nano if gain else None,
            peak_wh=_peak_wh(portal, household, bill.slot_start_s, slots.neighbours_wh),
        )
        found.append((shown, bill))
    # A read model that is being rebuilt lacks true bills too, but the records have their statements.
    void = {day for day in void if not _has_statement(portal, household, day)}
    if not known.wants_proofs:
        return answer(pairing.NewBills(days=[shown for shown, _ in found], void=sorted(void)))
    days, proofs = with_proofs(portal, household.home, found)
    return answer(
        pairing.NewBills(days=days, proofs=proofs, being_corrected=being_corrected, void=sorted(void))
    )


def _has_statement(portal: Portal, household: Household, day: date) -> bool:
    start_s = portal.town.settings.slots_of(day).start
    return bool(portal.records.statements(start_s, start_s + 1, home=household.home))


def _peak_wh(portal: Portal, household: Household, start_s: int, neighbours_wh: Ints) -> list[int]:
    """Return the energy of a billed day that a peak charge prices; nothing without such a charge."""
    peaks = portal.own_prices(household.home).tariff.peaks_in_month(portal.local(start_s).date())
    statements = portal.records.statements(start_s, start_s + 1, home=household.home) if peaks else []
    if not statements:
        return []
    return peak_energy_wh(statements[0], neighbours_wh if exempts_neighbours(peaks) else 0)


@bp.post(pairing.BASELINE)
@public
def baseline() -> Response:
    """Tell an agent its home's baseline for an event."""
    household, asked = signed(pairing.AskBaseline)
    found = the_portal().records.baselines(asked.digest, home=household.home)
    return answer(pairing.OwnBaseline(baseline=own_baseline(found.get(household.home), household.takes_part)))


@bp.post(pairing.BALANCE)
@public
def balance() -> Response:
    """Take an agent's report for the live balance, and tell it the community's signal."""
    portal = the_portal()
    household, report = signed(BalanceReport)
    if not household.allows(Purpose.BALANCE):
        return answer(BalanceAnswer(has_consent=False))
    if not portal.reports.allows(household.home):
        _refuse(429, "TOO_MANY_REPORTS")
    return answer(
        BalanceAnswer(signal=portal.live_reports.exchange(household.home, report, at_s=int(portal.now_s())))
    )


@bp.post(private.FACTS)
@public
def private_facts() -> Response:
    """Return the backbone and purse settings that an agent needs for private trades."""
    signed(Nothing)
    try:
        return answer(trading_facts(the_portal().town))
    except WattloomError as error:
        log.error("private trades cannot be made", reason=str(error))
        _refuse(503, "NO_PRIVATE_TRADES")


@bp.post(private.PURSE_ORDER)
@public
def purse_order() -> Response:
    """Store an agent's blinded order of a purse for the family to confirm; an agent cannot pay for it."""
    portal = the_portal()
    household, asked = signed(AskedOrder)
    desk_of(portal.town, household.home).ask_to_order(custody.agent_client_id(portal, household), asked)
    return answer(Nothing())


@bp.post(private.COUNTERSIGN)
@public
def countersignature() -> Response:
    """Countersign a private trade's declaration with the home's key, if the trade is within the limits."""
    town = the_portal().town
    household, asked = signed(private.AskCountersignature)
    deal = asked.deal
    most_wh = household.connection_kw * WH_PER_KWH * min(deal.ends_at_s - deal.starts_at_s, LONGEST_S) / 3_600
    is_possible = deal.energy_wh <= most_wh and deal.price_nano_per_wh <= MAX_NANO_PER_WH
    if not is_possible or purpose_of(deal) != asked.commitment.purpose:
        _refuse(422, "IMPOSSIBLE_DEAL")
    # Otherwise a key could sell energy that the home delivers after the key has been revoked.
    if deal.ends_at_s > the_portal().now_s():
        _refuse(422, "DELIVERY_NOT_OVER")
    member = town.member(household.home)
    return answer(countersign(member, asked.side, asked.commitment, chain_id=town.settings.chain_id))


@bp.errorhandler(ClientError)
def explain(error: ClientError) -> Response:
    """Answer a ledger error with status 503 and its reason as JSON."""
    return answer(
        _problem("LEDGER_FAILED", f"the ledger has not done it ({error}); try again in a minute"), 503
    )


@bp.errorhandler(IdentityError)
def explain_key(error: IdentityError) -> Response:
    """Answer with status 503 if a key in the market's folder is damaged; only the log names the file."""
    log.error("an agent's request lacks a key", reason=str(error))
    return answer(_problem("DAMAGED_KEY"), 503)


def signed(kind: type[RecordT]) -> tuple[Household, RecordT]:
    """Return the home whose agent signed the request, and the request's record; otherwise refuse it."""
    household = _agents_home()
    portal = the_portal()
    if not custody.has_mandate(portal, household):
        if not portal.mandates.is_answered and portal.views.home(portal.town.party(household.home)) is None:
            abort(answer(_problem("UNCHECKED"), 503))
        # Not final: the agent goes on steering its home, which can give the mandate again.
        abort(answer(_problem("NO_MANDATE"), 403))
    return household, _read(kind)


def answer(record: msgspec.Struct, status: int = 200) -> Response:
    """Return a record as JSON."""
    return Response(msgspec.json.encode(record), status, mimetype="application/json")


def _agents_home() -> Household:
    household = _named_home()
    if not _has_signed(household.own_agent):
        _refuse(403, "UNKNOWN_KEY")
    return household


def _named_home() -> Household:
    name = request.headers.get(pairing.HOME_HEADER, "")
    household = the_portal().records.household(name) if name.isascii() and name.isprintable() else None
    return household or _refuse(403, "UNKNOWN_KEY")


def _has_signed(public_key: str) -> bool:
    """Tell whether a key signed the request; refuse the request if the signature is not recent."""
    at_s = request.headers.get(pairing.TIME_HEADER, 0, type=int)
    home = request.headers[pairing.HOME_HEADER]
    signature = request.headers.get(pairing.SIGNATURE_HEADER, b"", type=bytes.fromhex)
    try:
        key = VerifyingKey.from_spki(bytes.fromhex(public_key))
        key.verify(signature, pairing.signed_bytes(request.path, home, at_s, request.get_data()))
    except IdentityRejected:
        return False
    if abs(at_s - (now_s := int(time.time()))) > pairing.MAX_SKEW_S:
        abort(answer(PortalProblem(error="the agent's clock is wrong", now_s=now_s), 401))
    return True


def _read(kind: type[RecordT]) -> RecordT:
    try:
        return msgspec.json.decode(request.get_data(), type=kind)
    except (msgspec.DecodeError, UnicodeDecodeError, RecursionError) as error:
        _refuse(400, "MALFORMED", f"the request is malformed: {str(error)[:200]}")


def _problem(code: str, details: str = "") -> PortalProblem:
    """Return a refusal with its code. `details` replaces the code's own English text."""
    return PortalProblem(error=details or str(REFUSALS[code]), code=code)


def _refuse(status: int, code: str, details: str = "") -> NoReturn:
    abort(answer(replace(_problem(code, details), is_final=status == HTTPStatus.FORBIDDEN), status))


def _facts(portal: Portal, household: Household) -> MarketFacts:
    settings = portal.town.settings
    endpoint = portal.ledger()
    tariff = portal.own_prices(household.home).tariff
    today = portal.today()
    spot = {}
    if tariff.spot is not None:
        for day in (today + timedelta(days=more) for more in SPOT_DAYS):
            if (prices := portal.town.spot_prices.expected(day)) is not None:
                spot[day] = prices.tolist()
        tariff = replace(tariff, spot=tariff.spot.with_source("portal"))  # a URL may be secret
    gate_closure_s = 60 * settings.trading.gate_closure_minutes
    answering = pairing.Answering(market_id=settings.market_id, gate_closure_s=gate_closure_s)
    is_inside = not household.outside_from
    has_orders = is_inside and household.agent_orders and asks_for_orders(portal)
    return MarketFacts(
        organisation=settings.organisation,
        chain_id=settings.chain_id,
        time_zone=settings.time_zone,
        slot_s=settings.slot_s,
        gateways=tuple(endpoint.addresses),
        gateway_ca=endpoint.ca_certificate.decode(),
        is_replayed=endpoint.clock is not time.time,
        battery_resale=settings.trading.battery_resale,
        member=MemberFacts(
            home=household.home,
            meter=household.meter,
            connection_kw=household.connection_kw,
            since=household.since,
            until=household.until,
            trades_from=household.trades_from,
            consents=tuple(
                each.purpose.value for each in household.consents if household.allows(each.purpose)
            ),
            agent_orders=has_orders,
            outside_from=household.outside_from,
        ),
        tariff=tariff,
        spot_nano_per_wh=spot,
        balance_worth=portal.records.balance_worth(int(portal.now_s())),
        answering=answering if is_inside and household.agent_answers else None,
        ordering=answering if has_orders else None,
        owes_balance_answer=owes_balance_answer(portal, household),
        has_declined_balance=household.has_declined(Purpose.BALANCE),
        area_sun=load_area_sun(portal.town),
        genesis_hash=genesis_hash_of(portal).hex(),
    )
