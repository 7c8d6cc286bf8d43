"""A utility's part in joint communities: proposing, signing and leaving charters.

Commands and the console use the same functions. `charter_words` puts terms and warnings into sentences.
"""

import re
from collections.abc import Mapping, Sequence
from datetime import date, timedelta
from decimal import Decimal
from enum import StrEnum
from typing import Final, TypeVar

import msgspec

from chaincode.api import AlreadyExists, InvalidArgument, NotFound, Page, Record
from chaincode.api.errors import UnknownFunction
from chaincode.api.records import MalformedRecord, decode, encode
from chaincode.api.versions import ABANDONED_CHARTERS_IGNORED, JOINT_COMMUNITIES
from chaincode.auction.guests import Guests
from chaincode.auction.messages import MarketRef
from chaincode.auction.records import Market
from chaincode.governance.messages import Parameters
from chaincode.metering import keys
from chaincode.metering.joint_records import (
    MAX_MEMBERS,
    MAX_OFFERED_WH,
    Charter,
    CharterMember,
    Community,
    JointPlanning,
    LeaveCharter,
    PageOfCharters,
    SignedCharter,
)
from chaincode.metering.records import PageOfPeriods, Period, PeriodRef, Rule, is_peer_to_peer
from chaincode.registry.records import OrganisationId
from market.billing.bills.key import NANO_PER_WH_OF_CENT
from market.local_time import day_start_s
from market.office.cells import unit_problem
from market.storage.agenda import moment_s
from market.storage.folder import Town
from market.tariffs.unit_slips import is_below_one_cent, lacks_decimal_mark
from market.typed_numbers import CENTS, has_cent_unit, parse_number
from market.units import WH_PER_KWH
from network.client import Client, Refused, list_all, whole
from wattloom import DAY_S
from wattloom.logs import log
from wattloom.messages import TranslatedError, figure

RecordT = TypeVar("RecordT", bound=Record)

DEFAULT_MOST_KW: Final = 1_000
FIRST_DAY_WITHIN: Final = 366
"""The first day of a new charter lies at most this many days ahead."""

SESSION_ITERATIONS: Final = 300
"""Enough for a price to move by 30 cents in an hour in which inflexible homes almost balance."""

LEAVING_MARGIN_S: Final = 600
"""A day whose session opens this soon counts as planned, because the ledger's last block may be older."""

NAME: Final = r"[a-z0-9][a-z0-9-]{0,63}"

SHORT_ID: Final = 12
"""Number of characters of a charter's hash that people compare and type."""


class CharterError(TranslatedError):
    """A charter cannot be proposed, signed or left; nothing has changed."""

    exit_code = 2


class CharterState(StrEnum):
    """Where a charter stands for this utility."""

    TO_SIGN = "to-sign"
    """Another member has proposed it."""
    WAITING = "waiting"
    """This utility has signed, and others have not."""
    EXPIRED = "expired"
    """Its first day began before all had signed."""
    FOUNDED = "founded"
    """All have signed, and its first day has not begun."""
    IN_FORCE = "in-force"
    ENDED = "ended"
    """This utility or all others have left, or have a later charter."""


class OwnCharter(msgspec.Struct, frozen=True, kw_only=True):
    """A charter that names this utility.

    Fields
    ------
    signed : the members that have signed
    left_on : for each member that leaves, its first day without the community
    awaits_cancelling : whether all others have left it before its first day, so that leaving cancels it
    is_cancelled : whether all members have left it before its first day, and the ledger has rules 5
    """

    charter_id: str
    state: CharterState
    first_day: date
    terms: Charter
    signed: list[str]
    left_on: dict[str, date]
    awaits_cancelling: bool = False
    is_cancelled: bool = False

    @property
    def short_id(self) -> str:
        """The start of the charter's hash."""
        return self.charter_id[:SHORT_ID]

    @property
    def unsigned(self) -> list[str]:
        """The members whose signature is missing."""
        return [name for name in self.terms.organisations if name not in self.signed]

    def can_be_left_by(self, organisation: str) -> bool:
        """Tell whether an organisation can still leave, or withdraw its signature."""
        is_open = self.state in (CharterState.WAITING, CharterState.FOUNDED, CharterState.IN_FORCE)
        return (is_open or self.awaits_cancelling) and organisation not in self.left_on


def read_charters(client: Client, town: Town) -> list[OwnCharter]:
    """Return the charters that name this utility, the latest first. May raise `ClientError`."""
    now_s = _ledger_time_s(client)
    calendar = town.settings.calendar
    today_s = day_start_s(calendar.day(now_s), town.settings.zone)
    can_cancel = client.describe().rules_version >= ABANDONED_CHARTERS_IGNORED
    every = list(list_all(client, "metering:list_charters", PageOfCharters(), whole(SignedCharter)))
    own = [each for each in every if town.settings.organisation in each.charter.organisations]
    return [
        OwnCharter(
            charter_id=each.charter.charter_id,
            state=_state(client, town.settings.organisation, each, now_s=now_s, today_s=today_s),
            first_day=calendar.day(each.charter.start_s),
            terms=each.charter,
            signed=each.signed,
            left_on={
                name: calendar.day(left_s - 1) + timedelta(days=1) for name, left_s in each.left_s.items()
            },
            is_cancelled=can_cancel and each.is_abandoned,
            awaits_cancelling=can_cancel and _is_left_alone(town.settings.organisation, each, now_s),
        )
        for each in sorted(own, key=lambda each: -each.charter.start_s)
    ]


def _is_left_alone(organisation: str, signed: SignedCharter, now_s: int) -> bool:
    """Tell whether all other members have left a charter whose first day is not planned yet."""
    charter = signed.charter
    remaining = [name for name in charter.organisations if signed.includes(name, charter.start_s)]
    is_planned = charter.has_planned(charter.start_s, at_s=now_s + LEAVING_MARGIN_S)
    return remaining == [organisation] and not is_planned


def _ledger_time_s(client: Client) -> int:
    ledger = client.describe()
    if ledger.rules_version < JOINT_COMMUNITIES:
        raise CharterError(
            "joint communities need rules %(rules)s; the members vote to take them up",
            rules=JOINT_COMMUNITIES,
        )
    return ledger.block_time_s


def _state(
    client: Client, organisation: str, signed: SignedCharter, *, now_s: int, today_s: int
) -> CharterState:
    has_begun = signed.charter.start_s <= now_s
    if not signed.is_founded:
        is_signed = organisation in signed.signed
        if has_begun:
            return CharterState.EXPIRED
        return CharterState.WAITING if is_signed else CharterState.TO_SIGN
    if _charter_in_force(client, organisation, max(today_s, signed.charter.start_s)) != signed.charter:
        return CharterState.ENDED
    return CharterState.IN_FORCE if has_begun else CharterState.FOUNDED


def _charter_in_force(client: Client, organisation: str, slot_start_s: int) -> Charter | None:
    """Return the charter of an organisation's community on the day that begins at `slot_start_s`, if any."""
    asked = PeriodRef(organisation=organisation, slot_start_s=slot_start_s)
    community = _find(client, "metering:read_community", asked, Community)
    return None if community is None else community.charter


def find_charter(charters: Sequence[OwnCharter], typed: str) -> OwnCharter:
    """Return the charter whose hash begins with what was typed. May raise `CharterError`."""
    typed = typed.strip().lower()
    found = [each for each in charters if len(typed) >= SHORT_ID and each.charter_id.startswith(typed)]
    if len(found) != 1:
        raise CharterError(
            "no charter of yours has this ID; copy its %(count)s characters from the list of charters",
            count=SHORT_ID,
        )
    return found[0]


def parse_day(text: str) -> date:
    """Return a day such as 2027-03-01. May raise `CharterError`."""
    try:
        return date.fromisoformat(text.strip())
    except ValueError:
        raise CharterError("give the first day as year, month and day, such as 2027-03-01") from None


def parse_price(text: str, currency: str) -> Decimal | None:
    """Return a price such as 6.5 or 6,5 in cents per kWh; None if it is empty. May raise `CharterError`."""
    if not text.strip():
        return None
    cents = parse_number(text, decimals=4, units=CENTS)
    if cents is None or cents.is_signed():
        raise CharterError("give the price of energy in cents per kWh with up to four decimals, such as 6.5")
    if is_below_one_cent(cents) and not has_cent_unit(text):
        raise CharterError(
            "the price %(cents)s is less than one cent per kWh; write it in cents, or confirm it by "
            "writing %(cents)s ct",
            cents=figure(cents, "f"),
        )
    if lacks_decimal_mark(cents, currency) and not has_cent_unit(text):
        raise CharterError(
            "the price %(cents)s %(problem)s", cents=figure(cents, "f"), problem=unit_problem(cents, "")
        )
    return cents


def parse_limits(texts: Sequence[str]) -> dict[str, int]:
    """Return limits such as 500 and east=200 in kW, by member or by "". May raise `CharterError`."""
    limits_kw: dict[str, int] = {}
    for text in texts:
        member, _, power = text.rpartition("=")
        if not re.fullmatch(r"[0-9]{1,9}", power) or member in limits_kw:
            raise CharterError("give each limit of power once and in whole kW, such as 500 or east=200")
        limits_kw[member] = int(power)
    return limits_kw


def draft_charter(
    client: Client,
    town: Town,
    *,
    name: str,
    partners: Sequence[str],
    first_day: date,
    energy_cents_per_kwh: Decimal | None = None,
    most_kw: Mapping[str, int] | None = None,
) -> Charter:
    """Return the terms that this utility would propose; they take slots and times from its settings.

    The price of energy is by default the one that the ledger's members have voted for. `most_kw` is by
    member, and its key "" applies to all others. Raises `CharterError` or `ClientError`.
    """
    settings = town.settings
    limits_kw = {"": DEFAULT_MOST_KW, **(most_kw or {})}
    today = settings.calendar.day(_ledger_time_s(client))
    members = sorted({settings.organisation, *partners})
    if not 2 <= len(members) <= MAX_MEMBERS or not all(re.fullmatch(NAME, each) for each in members):
        raise CharterError(
            "name between 1 and %(most)s other utilities by their names on the ledger", most=MAX_MEMBERS - 1
        )
    if not re.fullmatch(NAME, name):
        raise CharterError(
            "the name may have up to 64 lower-case letters, digits and hyphens, such as valley"
        )
    if not today < first_day <= today + timedelta(days=FIRST_DAY_WITHIN):
        raise CharterError("the first day must be after today, %(today)s, and within a year", today=today)
    if strangers := sorted(limits_kw.keys() - {"", *members}):
        raise CharterError(
            "there is a limit of power for %(name)s, which is no member", name=strangers[0][:64]
        )
    highest_kw = MAX_OFFERED_WH * 3_600 // settings.slot_s // WH_PER_KWH
    if not all(1 <= each <= highest_kw for each in limits_kw.values()):
        raise CharterError("a member's limit of power is between 1 and %(most)s kW", most=highest_kw)
    start_s = day_start_s(first_day, settings.zone)
    session_s = moment_s(today, settings.day.session, settings)
    charter = Charter(
        name=name,
        members=[
            CharterMember(
                organisation=each,
                most_wh=int(limits_kw.get(each, limits_kw[""]) * WH_PER_KWH * settings.slot_s // 3_600),
            )
            for each in members
        ],
        start_s=start_s,
        slot_s=settings.slot_s,  # type: ignore[arg-type]  # the settings allow no other lengths
        time_zone=settings.time_zone,
        currency=town.tariff().currency,
        energy_nano_per_wh=_energy_price(client, energy_cents_per_kwh),
        planning=JointPlanning(
            lead_s=day_start_s(today + timedelta(days=1), settings.zone) - session_s,
            max_iterations=SESSION_ITERATIONS,
            may_raise_peak=settings.trading.may_raise_peak,
        ),
    )
    try:
        require_fit(town, decode(encode(charter), Charter))
    except MalformedRecord as error:
        log.warning("the market's settings do not fit a charter", reason=str(error))
        raise CharterError("the market's settings do not fit a charter; the log names the value") from error
    return charter


def _energy_price(client: Client, cents_per_kwh: Decimal | None) -> int:
    rules = client.evaluate("governance:read_parameters", None, Parameters).market
    if cents_per_kwh is None:
        return rules.exchange_nano_per_wh
    if (nano_per_wh := int(cents_per_kwh * NANO_PER_WH_OF_CENT)) > rules.highest_price_cap_nano_per_wh:
        highest = Decimal(rules.highest_price_cap_nano_per_wh) / NANO_PER_WH_OF_CENT
        raise CharterError(
            "the price of energy is between 0 and %(highest)s cents per kWh", highest=figure(highest, "f")
        )
    return nano_per_wh


def require_fit(town: Town, charter: Charter) -> None:
    """Raise `CharterError` unless this market could take part under a charter."""
    settings = town.settings
    if not town.mode.bills_automatically:
        raise CharterError(
            "only a market that supplies its homes and bills each morning can join a community"
        )
    if settings.trading.kind == "sharing" and town.sharing_key().rounds[-1] is not Rule.USE:
        raise CharterError("the last round of your sharing key must be `use`; add that round to the key")
    require_same_units(town, charter)
    if settings.calendar.slots_of(settings.calendar.day(charter.start_s)).start != charter.start_s:
        raise CharterError("the charter does not begin at midnight; ask for a new charter")


def require_same_units(town: Town, charter: Charter) -> None:
    """Raise `CharterError` unless this market has a charter's slots, time zone and currency."""
    settings = town.settings
    compared = (
        ("slot_minutes", settings.slot_s // 60, charter.slot_s // 60),
        ("time_zone", settings.time_zone, charter.time_zone),
        ("currency", town.tariff().currency, charter.currency),
    )
    for name, own, common in compared:
        if own != common:
            raise CharterError(
                "the charter's %(setting)s is %(common)s and yours is %(own)s; they must be the same",
                setting=name,
                common=common,
                own=own,
            )


def require_signable(client: Client, town: Town, charter: Charter) -> None:
    """Raise `CharterError` unless this market fits a charter, and its first day can still be changed."""
    require_fit(town, charter)
    now_s = _ledger_time_s(client)
    if charter.start_s <= now_s:
        raise CharterError("the charter's first day has begun; propose it again with a later first day")
    _require_one_kind(client, town, charter, now_s)
    if town.settings.trading.kind == "peer-to-peer":
        _require_same_books(client, town, charter)
    for name in charter.organisations:
        current = _charter_in_force(client, name, charter.start_s)
        if current is not None and current != charter and current.has_planned(charter.start_s, at_s=now_s):
            raise CharterError(
                "the community of %(name)s has already planned the charter's first day; propose it "
                "again with a later first day",
                name=name,
            )


def _require_one_kind(client: Client, town: Town, charter: Charter, now_s: int) -> None:
    """Raise `CharterError` unless the members' open days show that all share, or all trade peer-to-peer."""
    trades = town.settings.trading.kind == "peer-to-peer"
    for name in charter.organisations:
        asked = PageOfPeriods(organisation=name, bookmark=keys.period(name, now_s - DAY_S))
        periods = client.evaluate("metering:list_periods", asked, Page[Period]).items
        others = [period for period in periods if is_peer_to_peer(period) != trades]
        if name != town.settings.organisation and others and others[-1] == periods[-1]:
            raise CharterError(
                "%(name)s runs another kind of market; all members need the same kind under [trading]",
                name=name,
            )
        if any(period.slot_start_s >= charter.start_s for period in others):
            raise CharterError(
                "a day under the charter is open for another kind of market; propose a later first day"
            )


def _require_same_books(client: Client, town: Town, charter: Charter) -> None:
    """Raise `CharterError` if a partner has order books of its own, and has not lately ordered in ours."""
    books = town.settings.market_id
    for name in sorted(set(charter.organisations) - {books, town.settings.organisation}):
        if _find(client, "auction:read_market", MarketRef(market_id=name), Market) is None:
            continue
        guests = _find(client, "auction:list_guests", OrganisationId(organisation=books), Guests)
        if guests is None or name not in guests.organisations:
            raise CharterError(
                "%(name)s has its own order books, and your homes use those of %(books)s; all members need "
                "the same market under [trading]",
                name=name,
                books=books,
            )


def _find(client: Client, function: str, asked: Record, kind: type[RecordT]) -> RecordT | None:
    """Run a query; return None if the ledger lacks the record, or its rules lack the query."""
    try:
        found: RecordT = client.evaluate(function, asked, whole(kind))
    except Refused as refusal:
        if refusal.code not in (NotFound.code, UnknownFunction.code):
            raise
        return None
    return found


def sign_charter(utility: Client, town: Town, charter: Charter) -> bool:
    """Sign a charter with the utility's key; tell whether the signature is new.

    Raises `CharterError`, or `ClientError`; after that it is safe to try again.
    """
    require_signable(utility, town, charter)
    try:
        utility.submit("metering:sign_charter", charter)
    except Refused as refusal:
        if refusal.code == NotFound.code:
            unknown = str(refusal.details["key"]).rpartition("/")[2]
            raise CharterError(
                "%(name)s is no member of this ledger; check the member's name", name=unknown
            ) from refusal
        if refusal.code == InvalidArgument.code:  # the first day may have been planned just now
            require_signable(utility, town, charter)
        if refusal.code != AlreadyExists.code:
            raise
        return False
    return True


def first_day_without(client: Client, town: Town, charter: OwnCharter) -> date | None:
    """Return the first day that is not planned yet; None for a proposal, which is left at once.

    Raises `CharterError` if this utility cannot leave the charter.
    """
    if not charter.can_be_left_by(town.settings.organisation):
        raise CharterError("you have not signed this charter, or you have left it already, or it is over")
    if charter.state is CharterState.WAITING:
        return None
    planned_s = _ledger_time_s(client) + charter.terms.planning.lead_s + LEAVING_MARGIN_S
    return max(town.settings.calendar.day(planned_s) + timedelta(days=1), charter.first_day)


def leave_charter(utility: Client, town: Town, charter: OwnCharter) -> date | None:
    """Leave a community, or withdraw a signature, with the utility's key; return `first_day_without`."""
    day = first_day_without(utility, town, charter)
    # If the last member signs a proposal meanwhile, the utility still takes no part from its first day on.
    from_s = day_start_s(day or charter.first_day, town.settings.zone)
    utility.submit("metering:leave_charter", LeaveCharter(charter_id=charter.charter_id, from_s=from_s))
    return day
