"""The data records of the Today page, used in the portal and at home.

Power is in whole watts, the mean of a slot; energy in whole Wh; money in 1e-9 of the currency (nano).
"""

from datetime import date

import msgspec
from msgspec.structs import replace

from market.agents.month_peak import MonthPeak
from market.households.kinds import LOADS, DeviceKind, loads_w
from market.portal.chart_periods import Period
from market.portal.gain import Gain
from market.portal.today.ahead import Ahead
from market.portal.today.battery import BatteryNow
from market.portal.today.car import Car
from market.portal.today.energy import DayEnergy, EnergyTotals
from market.portal.today.why import Why
from market.tariffs.invoice_share import InvoiceShare
from market.tariffs.private_energy import PrivateTotals


class PowerNow(msgspec.Struct, frozen=True, kw_only=True):
    """A home's power flows in the last completed slot; at home, its newest instantaneous telemetry.

    A figure is None if a sensor that it needs has no reading.

    Fields
    ------
    car_w, heat_pump_w : parts of `use_w`
    charge_w : into the battery; negative: out of it
    stored_wh : what the battery holds
    neighbours_w, grid_w : what comes into the home from there; negative: what goes there
    expected_shared_w : an estimate of the part of `grid_w` that the bill will show as shared with neighbours;
        None without recent bills, and at home
    indoor_c : the room temperature, if a thermostat has reported it
    """

    from_s: int
    until_s: int
    sun_w: int | None
    use_w: int | None
    car_w: int | None
    heat_pump_w: int | None
    charge_w: int | None
    stored_wh: int | None
    neighbours_w: int
    grid_w: int
    expected_shared_w: int | None = None
    indoor_c: float | None = None

    def with_sharing(self) -> "PowerNow":
        """Return the flows with the estimated shared power moved from the grid to the neighbours."""
        moved_w = self.expected_shared_w or 0
        return replace(self, neighbours_w=self.neighbours_w + moved_w, grid_w=self.grid_w - moved_w)

    @property
    def surplus_w(self) -> int | None:
        """The solar power less the home's use."""
        return None if self.sun_w is None or self.use_w is None else self.sun_w - self.use_w

    @property
    def rest_w(self) -> int | None:
        """The home's use without the steered loads."""
        return None if self.use_w is None else max(0, self.use_w - round(loads_w(self)))


class Curve(msgspec.Struct, frozen=True, kw_only=True):
    """A day's curves by slot; the measured ones end with the last completed slot.

    Fields
    ------
    expected_sun_w, expected_use_w : the forecast of the whole day, the mean of each hour; use with what
        car and heat pump are planned to take
    planned_wh : what the battery will hold at the end of each slot to come
    car_w, heat_pump_w : of the whole day, as measured and then as planned; empty without the device
    price_nano_per_wh : of the utility's energy
    missing : slots that are over, and of which nothing is known
    is_cooling : the heat pump is in cooling mode
    """

    start_s: int
    slot_s: int
    slots: int
    sun_w: list[int]
    use_w: list[int]
    stored_wh: list[int]
    expected_sun_w: list[int]
    expected_use_w: list[int]
    planned_wh: list[int]
    car_w: list[int]
    heat_pump_w: list[int]
    price_nano_per_wh: list[int]
    missing: list[int]
    is_cooling: bool = False

    @property
    def by_load(self) -> dict[DeviceKind, list[int]]:
        """The power of each load that the home has."""
        return {kind: row for kind in LOADS if (row := getattr(self, kind.power_field))}


class Saving(msgspec.Struct, frozen=True, kw_only=True):
    """A billed day's cost, compared with the utility's prices; without VAT and fixed charges.

    Fields
    ------
    alone_nano : the utility's price of that energy; without the community, devices may have run otherwise
    tariff_nano, rebate_nano : as on the day's bill; None while that is being corrected
    bought_wh, sold_wh : traded with neighbours before delivery
    bought_less_nano, sold_more_nano : what these trades saved and earned beside the utility's prices
    co2_avoided_g : None unless the utility says what the grid's energy emits
    saved_nano : estimate of what the home is better off than without the community; negative: a loss
    devices_nano : the part of it that comes from devices that ran otherwise, battery wear included
    services_nano : what the day's services to the grid cost, beside `paid_nano`; negative: they have earned
    on_invoice : what the day adds to the invoice, with VAT; None while its bill is being corrected
    saved_vat_nano : the VAT that the home saves beside `saved_nano`
    private : the day's private trades, which purses have paid for beside `paid_nano`
    trading_gain_nano : as on the day's bill
    gain, month_gain : what the community has brought the home on that day, and in its month
    """

    day: date
    paid_nano: int
    alone_nano: int
    tariff_nano: int | None
    rebate_nano: int | None
    bought_wh: int
    sold_wh: int
    bought_less_nano: int
    sold_more_nano: int
    co2_avoided_g: int | None
    saved_nano: int | None = None
    devices_nano: int | None = None
    services_nano: int = 0
    on_invoice: InvoiceShare | None = None
    saved_vat_nano: int = 0
    private: PrivateTotals | None = None
    trading_gain_nano: int | None = None
    gain: Gain | None = None
    month_gain: Gain | None = None


class TradeNow(msgspec.Struct, frozen=True, kw_only=True):
    """The energy that a home has bought (positive) or sold for the running slot, apart from private trades.

    Its mean price is without VAT, and includes the grid fee of a purchase.
    """

    energy_wh: int
    price_nano_per_wh: int


class MeterDay(msgspec.Struct, frozen=True, kw_only=True):
    """A past day as the home's meter has counted it; `net_wh` is import less export in each slot."""

    day: date
    start_s: int
    slot_s: int
    net_wh: list[int]
    energy: EnergyTotals

    @property
    def slots(self) -> int:
        """The number of its slots."""
        return len(self.net_wh)

    def power_w(self, side: int) -> list[int]:
        """Return the power that was drawn (`side` 1), or fed in (-1, as negative numbers), in each slot."""
        return [wh * 3_600 // self.slot_s if side * wh > 0 else 0 for wh in self.net_wh]


class TodayPage(msgspec.Struct, frozen=True, kw_only=True):
    """The data of the Today page.

    Fields
    ------
    has_consent : whether its devices may tell what they measure
    agent_is_elsewhere : the home runs its own agent, so the portal knows its meter and bills alone
    now : None while its devices tell nothing; the curve then expects what its meter has counted
    heard_s : until when readings have come
    sun_wh, kept_sun_wh : what its roof has made today, and what of that did not leave the home
    ahead : the next 24 hours
    energy : of today so far, as its devices have reported it
    period, days : the chart's period, and its days up to today if it is a week or a month
    traded : None if it has no trade for the running slot, and at home
    meter_day : the newest complete day of a home whose devices report nothing; None at home
    awaits_readings : yesterday cannot be billed before more of its readings arrive
    peak : the month's peak so far; None unless the tariff charges for it
    """

    home: str
    at_s: int
    day: date
    has_consent: bool
    agent_is_elsewhere: bool
    now: PowerNow | None
    heard_s: int | None
    curve: Curve
    battery: BatteryNow | None
    car: Car | None
    why: Why
    sun_wh: int
    kept_sun_wh: int
    saving: Saving | None
    ahead: Ahead
    energy: EnergyTotals | None = None
    period: Period = "day"
    days: list[DayEnergy] = []
    traded: TradeNow | None = None
    meter_day: MeterDay | None = None
    awaits_readings: bool = False
    peak: MonthPeak | None = None
