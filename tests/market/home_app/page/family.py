"""A home whose figures are simple enough to check by hand, as the agent's process hands it to its page."""

from datetime import date, datetime, timedelta
from pathlib import Path
from zoneinfo import ZoneInfo

from msgspec.structs import replace

from market.agents.pairing import SettledDay
from market.agents.plan.reasons import Action, ActionReason
from market.agents.ports import SetPoints, Telemetry
from market.agents.store import MemoryStore, Plan
from market.home_app.page.app import create_page
from market.home_app.page.settings import PageSettings
from market.home_app.page.status import AgentStatus, PageBackend, SessionDay
from market.households.devices import HeatPump, HomeCar
from market.households.household import HomeBattery, Household
from market.households.readings import Reading, Source
from market.local_time import SlotCalendar
from market.tariffs.files import read_tariff
from market.transactive.participant import Standing

CALENDAR = SlotCalendar(ZoneInfo("Europe/Berlin"), 3600)
CODE = "7K2MQ9XD41TR0ABC"
NO_FOLDER = Path(__file__).with_name("no-such-folder")
"""For pages from which nobody signs out."""
DAY = date(2026, 6, 10)  # a Wednesday
TARIFF = read_tariff("de-energy-sharing-2026")
HOUSEHOLD = Household(
    home="ours",
    meter="ours",
    own_agent="ab",
    battery=HomeBattery(capacity_kwh=10, power_kw=5),
    car=HomeCar(need_kwh=8, power_kw=4),
    heat_pump=HeatPump(),
)


def at(hour, minute=0, day=DAY):
    return int(datetime(day.year, day.month, day.day, hour, minute, tzinfo=CALENDAR.zone).timestamp())


def reading(hours):
    """Return a day so far: 500 W of use, 300 W of heating, the car from 11:00 to 12:00, and sun at noon."""
    sun = [max(0, 6_000 - 900 * abs(13 - hour)) for hour in range(hours)]
    steered = [300 + 2_000 * (hour == 11) for hour in range(hours)]
    return Reading(
        net_wh=[500 + used - made for used, made in zip(steered, sun, strict=True)],
        load_wh=[500 + used for used in steered],
        sun_wh=sun,
        stored_wh=[5_000] * hours,
        steered_wh=steered,
        heat_pump_wh=[300] * hours,
        car_wh=[2_000 * (hour >= 11) for hour in range(hours)],
        indoor_c=[20.5] * hours,
    )


def bill(day, *, rebate_nano):
    return SettledDay(
        day=day,
        mark="1",
        start_s=at(0, day=day),
        metered_wh=[400] * 24,
        total_nano=[100_000_000] * 24,
        rebate_nano=[rebate_nano] + [0] * 23,
        tariff_nano=2_400_000_000 + rebate_nano,
    )


class Family:
    """At 12:30 on a sunny day; tests change its attributes."""

    def __init__(self, household=HOUSEHOLD):
        self.at_s, self.store, self.tariff = at(12, 30), MemoryStore([household]), TARIFF
        self.bills, self.status = [], AgentStatus()
        self.traded_slots = tuple
        self.source = PageBackend(
            home="ours",
            calendar=CALENDAR,
            store=self.store,
            now_s=lambda: self.at_s,
            tariff=lambda: self.tariff,
            status=lambda: self.status,
            bills=lambda: self.bills,
            set_wish=lambda wish: self.change(car_wish=wish),
            set_override=lambda override: self.report(override=override),
            traded_slots=lambda: self.traded_slots(),
            portal_url="https://portal.example.org",
        )

    @property
    def household(self):
        return self.store.household("ours")

    def change(self, **fields):
        self.store.households["ours"] = replace(self.household, **fields)

    def report(self, **fields):
        self.status = replace(self.status, **fields)

    def lived(self):
        """Give it a day before, a morning, a plan, telemetry, a session and two bills."""
        self.store.put_readings(at(0) - 86_400, {"ours": reading(24)}, source=Source.LIVE)
        self.store.put_readings(at(0), {"ours": reading(12)}, source=Source.LIVE)
        charges = Action(
            device="car",
            reason=ActionReason.SUN,
            from_s=at(12),
            until_s=at(14),
            energy_wh=6_000,
            nano_per_wh=0,
        )
        plan = Plan(
            from_s=at(12),
            net_wh=[0] * 24,
            stored_wh=[min(10_000, 6_000 + 1_000 * hour) for hour in range(24)],
            car_wh=[5_000] + [8_000] * 23,
            indoor_c=[21.0] * 24,
            steered_wh=[3_700] * 2 + [700] * 22,
            heat_pump_wh=[700] * 24,
            actions=[charges],
        )
        self.store.put_plans({"ours": plan})
        seen = Telemetry(
            at_s=self.at_s,
            grid_w=-200,
            sun_w=5_400,
            battery_w=1_000,
            stored_wh=5_500,
            car_w=3_000,
            car_is_plugged_in=True,
            heat_pump_w=700,
            indoor_c=20.5,
        )
        self.status = AgentStatus(
            telemetry=seen,
            set_points=SetPoints(until_s=self.at_s + 60, battery_w=1_000, car_w=3_000, heat_pump_c=21),
            sessions=[
                SessionDay(day=DAY, standing=Standing.PLANNED, prices_per_kwh=[0.05] * 13 + [0.5] * 11)
            ],
        )
        self.bills = [bill(DAY - timedelta(days=ago), rebate_nano=ago * 250_000_000) for ago in (1, 2)]
        return self

    def stranger(self, code=CODE, folder=NO_FOLDER, **settings):
        return create_page(self.source, PageSettings(**settings), code=code, folder=folder).test_client()

    def browser(self):
        return signed_in(self.source)


def signed_in(source):
    """Return a browser that has opened the link which `home run` prints."""
    browser = create_page(source, PageSettings(), code=CODE, folder=NO_FOLDER).test_client()
    browser.get(f"/sign-in?code={CODE}")
    return browser
