"""The messages between an agent at home and its utility's portal, as JSON over HTTPS.

A pairing code admits a new key; all later requests are signed by that key. The two sides may run different
releases, so these records ignore fields that they do not know.
"""

import re
import secrets
from datetime import date
from itertools import zip_longest
from typing import Annotated, Final

import msgspec
import numpy as np
from msgspec import UNSET, Meta, UnsetType
from msgspec.structs import replace

from market.agents.forecast.area_sun import AreaSun
from market.grid.baselines import Baseline
from market.households.cooling import Comfort
from market.households.devices import HeatPump, HomeCar
from market.households.household import Boldness, HomeBattery, Household
from market.households.readings import Reading
from market.local_time import Ints, SlotCalendar, time_zone
from market.tariffs.invoice_share import InvoiceShare
from market.tariffs.tariff import Tariff

PAIR, START, LEAVE = "/agent/pair", "/agent/start", "/agent/leave"
MARKET, BILLS, BALANCE = "/agent/market", "/agent/bills", "/agent/balance"
BASELINE: Final = "/agent/baseline"

HOME_HEADER, TIME_HEADER, SIGNATURE_HEADER = "Wattloom-Home", "Wattloom-Time", "Wattloom-Signature"

MAX_SKEW_S: Final = 60
"""Largest accepted difference between the clocks of agent and portal, s."""

BILLED_DAYS: Final = 62
"""Number of recent days whose bills an agent keeps up to date. Older corrections stay in the portal."""

LETTERS: Final = "0123456789ABCDEFGHJKMNPQRSTVWXYZ"
"""Crockford's Base32, which has no letters that look like digits."""

CODE_LETTERS: Final = 12


def new_code() -> str:
    """Return a pairing code of 60 bits, such as 7K2M-Q9XD-41TR."""
    return "-".join("".join(secrets.choice(LETTERS) for _ in range(4)) for _ in range(CODE_LETTERS // 4))


def plain_code(typed: str) -> str:
    """Normalise a typed code: case, dashes, spaces, O for 0, and I or L for 1."""
    return re.sub(r"[\s-]", "", typed.upper()).translate(str.maketrans("OIL", "011"))


def signed_bytes(path: str, home: str, at_s: int, body: bytes) -> bytes:
    """Return the bytes that an agent signs for a request. Their prefix is invalid in a transaction."""
    return f"wattloom portal request 1\n{path}\n{home}\n{at_s}\n".encode() + body


class PortalProblem(msgspec.Struct, frozen=True, kw_only=True):
    """The reason why the portal refuses a request.

    Fields
    ------
    is_final : the code or the key is not admitted; no proxy's refusal is taken for that
    now_s : the portal's time, if the agent's clock is the reason
    code : the key of `error` in `market.agents.portal_refusals`, by which the agent's page translates it
    """

    error: str
    is_final: bool = False
    now_s: int | None = None
    code: str = ""


class Nothing(msgspec.Struct, frozen=True):
    """A request or an answer without fields."""


class AskBaseline(msgspec.Struct, frozen=True, kw_only=True):
    """An agent's request for its home's baseline; `digest` is the hash of an event's set of baselines."""

    digest: Annotated[str, Meta(pattern="^[0-9a-f]{64}$")]


class OwnBaseline(msgspec.Struct, frozen=True, kw_only=True):
    """The portal's answer to `AskBaseline`; None if the home has no baseline in that set."""

    baseline: Baseline | None


class Pair(msgspec.Struct, frozen=True, kw_only=True):
    """A pairing code with the new key: DER SubjectPublicKeyInfo, hexadecimal."""

    code: Annotated[str, Meta(max_length=64)]
    public_key: Annotated[str, Meta(pattern=r"\A([0-9a-f]{2}){1,200}\Z")]


class HomeEquipment(msgspec.Struct, frozen=True, kw_only=True):
    """A home's devices and `Boldness`. Only its agent needs these settings, so they move with the agent."""

    battery: HomeBattery | None = None
    car: HomeCar | None = None
    heat_pump: HeatPump | None = None
    boldness: Boldness = Boldness.BOLD

    @staticmethod
    def of(household: Household) -> "MovedEquipment":
        """Return the equipment of a household, as it moves with its agent."""
        fields = {name: getattr(household, name) for name in HomeEquipment.__struct_fields__}
        return HomeEquipment(**fields).portable()

    def portable(self) -> "MovedEquipment":
        """Return a copy without the settings that stay at home, such as cooling."""
        pump = self.heat_pump
        return MovedEquipment(
            battery=self.battery and replace(self.battery, modes_only=UNSET),
            car=self.car and replace(self.car, min_power_kw=UNSET),
            heat_pump=pump and HeatPump(low_c=pump.low_c, high_c=pump.high_c, power_kw=pump.power_kw),
            boldness=self.boldness,
            preferred_c=UNSET if pump is None else pump.preferred_c,
            comfort=UNSET if pump is None else pump.comfort,
        )


class MovedEquipment(HomeEquipment, frozen=True, kw_only=True):
    """Equipment on its way, with the choice for heating where agents of release 0.11.0 send and expect it."""

    preferred_c: Annotated[float, Meta(ge=5, le=30)] | UnsetType = UNSET
    comfort: Comfort | UnsetType = UNSET

    def arrived(self) -> HomeEquipment:
        """Return the equipment with that choice in its heat pump."""
        pump = self.heat_pump
        if pump is not None and self.preferred_c is not UNSET:
            pump = replace(pump, preferred_c=self.preferred_c, comfort=self.comfort)
        return HomeEquipment(battery=self.battery, car=self.car, heat_pump=pump, boldness=self.boldness)


class MemberFacts(msgspec.Struct, frozen=True, kw_only=True):
    """The utility's record of a home, as in `Household`; `consents` names the purposes that it allows."""

    home: str
    meter: str
    connection_kw: Annotated[float, Meta(gt=0, le=1_000)]
    since: date | None
    until: date | None
    trades_from: date | None
    consents: tuple[str, ...]
    agent_orders: bool = False
    outside_from: date | msgspec.UnsetType = msgspec.UNSET


class BalanceWorth(msgspec.Struct, frozen=True, kw_only=True):
    """An estimate of what the whole community would have saved over recent days by the live balance."""

    days: int
    saved_nano: int


class Answering(msgspec.Struct, frozen=True, kw_only=True):
    """The market in which an agent may answer requests or order, and how early its order books close."""

    market_id: str
    gate_closure_s: Annotated[int, Meta(ge=0, le=3_600)]


class MarketFacts(msgspec.Struct, frozen=True, kw_only=True):
    """The facts about its market that an agent at home needs.

    Fields
    ------
    gateways, gateway_ca : host:port of each, and the PEM of their TLS root
    is_replayed : the market is a simulation, whose only clock is the ledger's
    battery_resale : whether batteries may buy energy to sell it to neighbours
    spot_nano_per_wh : what plans assume for each quarter hour of the days around today
    balance_worth : None while too little is known
    answering : None unless the family lets its agent answer requests
    ordering : None unless the family lets its agent order in a peer-to-peer market
    owes_balance_answer : the market asks about the live balance, and the family has not answered
    has_declined_balance : the family has refused the live balance, so its agent does not offer it again
    area_sun : the solar forecast for the market's area; None unless its operator has configured one
    genesis_hash : hexadecimal, for checking proofs; empty while the portal does not know it
    """

    organisation: str
    chain_id: str
    time_zone: str
    slot_s: Annotated[int, Meta(ge=900, le=3_600, multiple_of=900)]
    gateways: Annotated[tuple[str, ...], Meta(min_length=1)]
    gateway_ca: str
    is_replayed: bool
    battery_resale: bool
    member: MemberFacts
    tariff: Tariff
    spot_nano_per_wh: dict[date, list[int]]
    balance_worth: BalanceWorth | None = None
    answering: Answering | None = None
    ordering: Answering | None = None
    owes_balance_answer: bool = False
    has_declined_balance: bool = False
    area_sun: AreaSun | None = None
    genesis_hash: Annotated[str, Meta(pattern=r"\A([0-9a-f]{64})?\Z")] = ""

    @property
    def calendar(self) -> SlotCalendar:
        """The market's days and slots."""
        return SlotCalendar(time_zone(self.time_zone), self.slot_s)

    @property
    def party_id(self) -> str:
        """The home's name on the ledger."""
        return f"{self.organisation}.{self.member.home}"

    def of_day(self, day: date, /) -> Ints | None:
        """Return a day's spot prices, nano per Wh for each quarter hour; None if they are unknown."""
        prices = self.spot_nano_per_wh.get(day)
        return None if prices is None else np.array(prices, dtype=np.int64)

    expected = of_day

    def priced_tariff(self) -> Tariff:
        """Return the tariff with its spot prices."""
        return self.tariff.with_spot(self)


class Welcome(msgspec.Struct, frozen=True, kw_only=True):
    """The starting data of a new agent.

    `readings` are the home's last days of telemetry, by their midnight.
    """

    market: MarketFacts
    model: MovedEquipment
    readings: dict[int, Reading]


class Started(msgspec.Struct, frozen=True, kw_only=True):
    """The portal's answer to `START`: whether the agent's key has a mandate, or a browser must confirm it."""

    has_mandate: bool


class SettledDay(msgspec.Struct, frozen=True, kw_only=True):
    """A day's bill slot by slot, without VAT and fixed charges; positive: drawn, and paid.

    Fields
    ------
    mark : changes with each correction
    tariff_nano : the utility's price of the day's metered energy
    total_nano : what the ledger bills, with the rebate taken off
    own_tariff_nano : what the home's own tariff adds to that; empty for nothing. All other figures include it
    services_nano : what the day's services to the grid cost, beside that; negative: they have earned
    on_invoice : what the day adds to the invoice, with VAT
    self_billed : whether the home gets VAT for what it supplies
    trading_gain_nano : the estimated gain of its trades against not trading; None without trades
    gain_nano, gain_by_trading_nano : the whole gain against the tariff, and the part that trades have added,
        both with VAT
    peak_wh : the energy that a peak charge prices; empty without one
    """

    day: date
    mark: str
    start_s: int
    tariff_nano: int
    metered_wh: list[int]
    total_nano: list[int]
    rebate_nano: list[int]
    services_nano: int = 0
    on_invoice: InvoiceShare | None = None
    self_billed: bool = False
    trading_gain_nano: int | None = None
    gain_nano: int | None = None
    gain_by_trading_nano: int | None = None
    peak_wh: list[int] = []
    own_tariff_nano: list[int] = []

    @property
    def paid_nano(self) -> list[int]:
        """What the home pays in each slot by its own tariff."""
        both = zip_longest(self.total_nano, self.own_tariff_nano, fillvalue=0)
        return [ledger_nano + added_nano for ledger_nano, added_nano in both]


class KnownBills(msgspec.Struct, frozen=True, kw_only=True):
    """An agent's request for bills: the `SettledDay.mark` of each day that it already has."""

    marks: dict[date, str] = {}
    wants_proofs: bool = False


class NewBills(msgspec.Struct, frozen=True, kw_only=True, omit_defaults=True):
    """The portal's answer to `KnownBills`: the bills that are new or corrected.

    Fields
    ------
    proofs : on request, the `BillProof` of those days that can be proven now. They stay JSON, so that a
        proof in a later format does not make the bills unreadable
    being_corrected : billed days that the portal cannot show until their correction is on the ledger
    void : days of `KnownBills` that have no bill any more, as after a restore
    """

    days: list[SettledDay]
    proofs: dict[date, msgspec.Raw] = {}
    being_corrected: list[date] = []
    void: list[date] = []
