"""The data and callbacks that the agent's process gives to its page."""

from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from datetime import date, tzinfo

import msgspec

from chaincode.services.records import EventRef
from market.agents.control.override import Override
from market.agents.forecast.sharing_prices import SharingEstimate
from market.agents.pairing import BalanceWorth, MarketFacts, SettledDay
from market.agents.ports import SetPoints, Telemetry
from market.agents.store import Store
from market.devices.check import DeviceCheck
from market.home_app.alone.saving import OwnSavings
from market.home_app.balance_link import BalanceStatus
from market.home_app.checks.results import CheckReport
from market.households.appliances import Appliance, ApplianceRun
from market.households.devices import CarWish
from market.local_time import SlotCalendar
from market.portal.trading.desk_figures import DeskSite
from market.tariffs.tariff import Tariff
from market.transactive.participant import Standing
from wattloom.messages import Text


class SessionDay(msgspec.Struct, frozen=True, kw_only=True):
    """The outcome of a day's session for this home; `prices_per_kwh` has the session's price per slot."""

    day: date
    standing: Standing
    prices_per_kwh: list[float] = []


class AgentStatus(msgspec.Struct, frozen=True, kw_only=True):
    """The agent's status after its last step.

    Fields
    ------
    telemetry : None while the devices do not answer
    set_points : the set points in force; in a dry run, the set points that would be sent
    has_link : whether the settings name a link to devices
    faults : a sentence for each thing that is wrong now
    sessions : the finished sessions for today and tomorrow
    unchecked : the devices that have not passed their check
    measured_w : the power of each device that still deviates from its set point after its delay
    read_only : the devices whose settings let the agent only read them
    unsteered : the devices that a fault keeps the agent from steering
    override : the family's button that is in force
    appliance_faults : the part of `faults` that concerns appliances
    waiting_runs : the runs of appliances that the agent has yet to start, even during a pause
    is_learning : a home without a market has too few readings yet to plan its battery
    checks : which bills are checked against the ledger; None without a market
    """

    telemetry: Telemetry | None = None
    set_points: SetPoints | None = None
    has_link: bool = True
    dry_run: bool = False
    faults: list[Text] = []
    sessions: list[SessionDay] = []
    balance: BalanceStatus = BalanceStatus.OFF
    unchecked: tuple[str, ...] = ()
    measured_w: dict[str, float] = {}
    is_learning: bool = False
    read_only: tuple[str, ...] = ()
    unsteered: tuple[str, ...] = ()
    override: Override | None = None
    appliance_faults: list[Text] = []
    waiting_runs: list[ApplianceRun] = []
    checks: CheckReport | None = None


@dataclass(frozen=True, kw_only=True)
class PageBackend:
    """The page's access to one home.

    The page's thread calls these functions, so they must not wait for the ledger or for devices.

    Attributes
    ----------
    bills : the days that the utility has billed, in any order
    car_wh : what the car has taken since it was plugged in, the running slot included; None: unknown
    set_wish : keeps the family's wish for the car, and has the agent plan again; None withdraws it
    skip : skips an event and has the agent plan again. This call blocks, and raises `ClientError`
    set_override : keeps the family's button, and has the agent follow it at once; None ends it
    set_learning : keeps whether the agent learns the house
    traded_slots : the starts of the slots ahead that have a firm trade. This call blocks, too
    handed_over_s : start of the last day on which the utility's agent ran the home, wholly or in part
    is_replayed : whether the market is a simulation
    check : the check of the running agent's devices; None without devices
    private : the home's private trades; None if the agent makes none
    sharing : the home's estimated prices in some slots, by their start; none without a market
    balance_worth : the utility's estimate for the community
    market_facts : what the portal has last told the agent; None without a market
    own_savings : the estimated savings of a home without a market; None in a market
    link : the name of the link to the devices; empty without one
    set_appliances : keeps the family's appliances
    wake : has the agent take its next step at once
    confirm_genesis : records that the family has seen this new genesis hash
    """

    home: str
    calendar: SlotCalendar
    store: Store
    now_s: Callable[[], float]
    tariff: Callable[[], Tariff]
    status: Callable[[], AgentStatus]
    bills: Callable[[], Sequence[SettledDay]]
    set_wish: Callable[[CarWish | None], None]
    car_wh: Callable[[], int | None] = lambda: None
    portal_url: str = ""
    skip: Callable[[EventRef], None] = lambda _ref: None
    set_override: Callable[[Override | None], None] = lambda _override: None
    set_learning: Callable[[bool], None] = lambda _is_on: None
    traded_slots: Callable[[], Sequence[int]] = tuple
    handed_over_s: int = 0
    is_replayed: bool = False
    check: DeviceCheck | None = None
    private: Callable[[], DeskSite] | None = None
    balance_worth: Callable[[], BalanceWorth | None] = lambda: None
    market_facts: Callable[[], MarketFacts | None] = lambda: None
    own_savings: Callable[[], OwnSavings | None] = lambda: None
    link: str = ""
    set_appliances: Callable[[tuple[Appliance, ...]], None] = lambda _appliances: None
    wake: Callable[[], object] = lambda: None
    confirm_genesis: Callable[[str], None] = lambda _genesis_hash: None
    sharing: Callable[[range], Mapping[int, SharingEstimate]] = lambda _starts: {}

    @property
    def zone(self) -> tzinfo:
        """The community's time zone."""
        return self.calendar.zone

    @property
    def currency(self) -> str:
        """The tariff's currency."""
        return self.tariff().currency
