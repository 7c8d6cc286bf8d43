"""The example: homes that trade, with accounts to sign in to the portal as one of them, and as staff."""

import math
import time
from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from dataclasses import replace
from datetime import date, timedelta
from functools import partial
from pathlib import Path
from typing import Final, TypeVar

import msgspec
import numpy as np

from chaincode.services.messages import Announce, CallReserve, OpenProgramme
from chaincode.services.records import HOUR_S, EventRef, Service, Terms
from chaincode.transactive.masked_records import MIN_AGENTS
from identity import files
from market.agents.forecast.forecasts import LOAD_DAYS
from market.households.appliances import OVER_MQTT, Appliance, ApplianceKind
from market.households.cooling import Cooling
from market.households.devices import HeatPump, HomeCar
from market.households.readings import Reading, Source
from market.local_time import day_start_s
from market.meter_files.curves.quality import Quality
from market.meter_files.tables.table import NotMeasured
from market.readings.meter_enrolment import has_identity_service
from market.simulation.replay.clerk import write_customers
from market.simulation.replay.cooling import cool_before_market
from market.simulation.replay.generated import LARGE_ROOF, SLOT_S, generated_homes
from market.simulation.replay.grid import GridScript, HomeOptIn, ScriptStep
from market.simulation.replay.holds import prepare_private_trades
from market.simulation.replay.network import fitting_speed
from market.simulation.replay.own_agents import move_home
from market.simulation.replay.town import EXAMPLE_TARIFF, Replayed, open_town
from market.simulation.replay.utilities import HOST, certify_meters, open_utilities
from market.simulation.sample_homes.folder import find_pairs
from market.storage.agenda import moment_s
from market.storage.folder import SETTINGS, Town
from market.storage.heartbeat import read_note
from market.storage.records import Records
from market.storage.settings import MarketKind, SettingsError
from market.units import NANO
from market.users.user_accounts import Accounts, Role
from network.engine_binary import find_engine
from wattloom.terminal import warn

DAYS: Final = (14, 7, 4, 2)
"""Run lengths to try, days; the longest that the data allow is used."""

WATCHED_DAYS: Final = 13
"""Days that follow the past if the data allow; they take five hours at speed 60."""

PRESENT: Final = date(2026, 6, 2)
"""The day on which a generated past of several days ends. It is the earliest day for May's invoices."""

SUNNY_FROM: Final = PRESENT - timedelta(days=2)
CLOUDY, SUNNY = 0.45, 1.2
"""The sun before and from `SUNNY_FROM`, relative to a usual day.

A session starts from the previous day's prices, so they move only while the forecasts change. After the
cloudy weeks, each day's forecast has more surplus than the last.
"""

SUMMER_K: Final = 9
"""How much warmer the sunny days are, so that no home heats by day while its neighbour cools."""

SHOWN_FROM_H: Final = 11
"""By then the previous day is billed, and the sun is up."""

PAST: Final = "demo.json"
"""The file in a town's folder that records the length of its past."""

SHORT_PAST_BILLS: Final = "00:30"
"""The time of the bills in a demo with a short past. Simulated meters have sent their readings by then."""

SHORT_PAST_ENDS: Final = "10:00"
"""A short past ends at this time after its only bills, when the homes trade solar power."""

SHORT_PAST_SLOT_S: Final = HOUR_S
"""The slot length of a solo demo with a short past, s. The time to replay a day grows with its slots."""

SUNNY_HISTORY: Final = timedelta(days=5)
"""The sunny days begin this much earlier before a short past, because its agents have no time to learn."""

NO_BOOKS: Final = '# market = "north"'
"""Some agents place orders in each slot's book, so that users' orders find a partner."""

ENOUGH_HOMES: Final = 6

FEWEST_SHARED: Final = 4
"""Each of two utilities needs two homes."""

WITNESSES: Final = 3
"""Certified meters that a certificate of existence needs by the default rules."""

T = TypeVar("T")

PROGRAMMES: Final = {
    "evening": Terms(service=Service.DEMAND_RESPONSE, price_nano_per_wh=500_000, penalty_nano_per_wh=500_000),
    "reserve": Terms(
        service=Service.RESERVE,
        price_nano_per_wh=500_000,
        ready_nano_per_wh=50_000,
        penalty_nano_per_wh=500_000,
    ),
}
APPLIANCES: Final = (
    Appliance(kind=ApplianceKind.DISHWASHER, minutes=180, energy_kwh=0.9),
    Appliance(kind=ApplianceKind.WASHING_MACHINE, started_by=OVER_MQTT),
)
"""The shown home's appliances: the agent starts one, and suggests a start for the other."""

OPT_IN_W: Final = 2_000
FUNDS_NANO: Final = 100_000 * NANO

NAMES: Final = ("anna", "ben")
"""The accounts of the shown homes, one for each utility."""

NAME, STAFF = NAMES[0], "staff"
COOLED: Final = "robin"
PASSWORD: Final = "three plain words"  # noqa: S105 - of a home that nobody lives in


class Past(msgspec.Struct, frozen=True, omit_defaults=True):
    """The past that a demo replays before it opens, which is also the content of `demo.json`.

    A short past is the least that the tour needs. The market opens late in the evening before a month's last
    day. That day is billed and invoiced, and the present begins on the next morning.
    """

    days: int
    is_short: bool = False

    def settings(self) -> dict[str, object]:
        """Return the settings with which a visitor sees the contract iterate, and finds invoices."""
        settings: dict[str, object] = {"coordination": "admm", "invoices_on": PRESENT.day}
        if self.is_short:
            settings["bills"] = SHORT_PAST_BILLS
        return settings

    def ends_s(self, example: Replayed) -> int:
        """Return when the present begins."""
        day = example.first + timedelta(days=self.days)
        # On a network, fewer homes have panels, so there is little to spare until later in the morning.
        if self.is_short and not example.town.settings.ledger.gateways:
            return moment_s(day, SHORT_PAST_ENDS, example.town.settings)
        return day_start_s(day, example.town.settings.zone) + SHOWN_FROM_H * HOUR_S


def open_example(
    path: Path,
    *,
    homes: int,
    data: Path | None = None,
    past_days: int = 1,
    kind: MarketKind = "sharing",
    is_short: bool = False,
    settings: Mapping[str, object] | None = None,
) -> Replayed:
    """Open the example market in a folder, creating it from measured or generated homes if necessary.

    Raises as `open_town` does.
    """
    tariff = str(EXAMPLE_TARIFF)
    opening = partial(
        open_town,
        path,
        tariff=tariff,
        most_homes=homes,
        live_balance=True,
        kind=kind,
        settings=settings,
    )
    data = data or _generated(path, homes, Past(past_days, is_short), _slot_s(path, is_short=is_short))
    return _furnished(_longest(opening, data, past_days), "town", is_short=is_short)


def open_two_examples(
    path: Path,
    *,
    homes: int,
    data: Path | None,
    speed: int,
    past_days: int = 1,
    kind: MarketKind = "sharing",
    is_short: bool = False,
    settings: Mapping[str, object] | None = None,
) -> list[Replayed]:
    """Make two utilities on a network in a new folder; raises as `open_town` does, and `EngineMissing`."""
    if path.exists() and (not path.is_dir() or any(path.iterdir())):
        raise SettingsError(f"--to {path}: is not empty, and a network is not resumed; name a new folder")
    if homes < FEWEST_SHARED:
        raise SettingsError(f"--homes {homes}: two utilities need {FEWEST_SHARED} homes or more")
    if speed > (fastest := fitting_speed(SLOT_S, homes)):
        raise SettingsError(f"--speed {speed}: four validators on one machine keep up with {fastest} at most")
    find_engine()
    if kind == "sharing" and homes < 2 * MIN_AGENTS:
        warn(f"--homes {homes}: a utility with fewer than {MIN_AGENTS} homes sends no joint plan")
    opening = partial(
        open_utilities,
        path,
        most_homes=homes,
        speed=speed,
        is_lopsided=True,
        kind=kind,
        settings=settings,
    )
    data = data or _generated(path / "all", homes, Past(past_days, is_short), SLOT_S, is_lopsided=True)
    made = _longest(opening, data, past_days)
    return [_furnished(each, HOST, is_short=is_short) for each in made]


def is_peer_to_peer(example: Replayed) -> bool:
    """Tell whether an example's agents trade in the order book, instead of sharing."""
    return example.town.settings.trading.kind == "peer-to-peer"


def _slot_s(path: Path, *, is_short: bool) -> int:
    """Return the slot length of a solo demo's generated homes. A kept demo keeps its own."""
    if (path / SETTINGS).exists():
        return Town(path).settings.slot_s
    return SHORT_PAST_SLOT_S if is_short else SLOT_S


def _generated(path: Path, homes: int, past: Past, slot_s: int, *, is_lopsided: bool = False) -> Path:
    """Return a file of generated homes. A short past, or one of several days, includes the last of May."""
    generate = partial(
        generated_homes,
        path,
        homes=homes,
        days=past.days + WATCHED_DAYS,
        slot_s=slot_s,
        is_lopsided=is_lopsided,
    )
    if past.is_short:
        first = PRESENT.replace(day=1) - timedelta(days=1)
        sunny_from = first - SUNNY_HISTORY
    elif past.days > 1:
        first = PRESENT - timedelta(days=past.days)
        sunny_from = SUNNY_FROM
    else:
        return generate()
    roof = 1 if is_lopsided else LARGE_ROOF  # a lopsided community has large roofs already
    summer_k = 0 if is_lopsided else SUMMER_K  # other weather could cost a network's start more iterations
    return generate(
        traded_from=first,
        sunshine=lambda day: roof * (CLOUDY if day < sunny_from else SUNNY),
        warming_k=lambda day: 0 if day < sunny_from else summer_k,
    )


def _longest(opening: Callable[..., T], data: Path, past_days: int) -> T:
    """Open the example for as many days as the data allow; `data` may be a data folder of `make demo`."""
    has_pairs = data.is_dir() and not any(data.glob("homes.csv*"))
    sources = [file for file, _ in find_pairs(data)] if has_pairs else [data]
    for days in sorted({past_days + WATCHED_DAYS, *DAYS}, reverse=True):
        for file in sources:
            with suppress(NotMeasured):
                return opening(file, days=days)
    raise SettingsError(f"{data}: has too few days; a market needs {LOAD_DAYS + 1 + DAYS[-1]} in a row")


def _furnished(made: Replayed, books_of: str, *, is_short: bool) -> Replayed:
    """Give a new town its devices and the demo's settings; its homes use the order books of `books_of`."""
    settings = made.town.path / SETTINGS
    text = settings.read_text(encoding="utf-8")
    if NO_BOOKS not in text:
        return made
    _equip(made)
    if not is_short:  # agents at home are slow to replay, so after a short past they join with the present
        move_agents_home(made)
    text = text.replace(NO_BOOKS, f'market = "{books_of}"').replace("# co2_g_per_kwh", "co2_g_per_kwh")
    settings.write_text(text, encoding="utf-8")
    return replace(made, town=Town(made.town.path))


def _equip(example: Replayed) -> None:
    """Give every fifth home a car and a heat pump, and let some agents place orders."""
    records = example.town.records()
    pump = None if example.houses.outdoor_c(np.array([example.start_s])) is None else HeatPump()
    for home in _sunny_first(example, records)[::5]:
        records.change_household(home, car=HomeCar(), heat_pump=pump)
    records.change_household(_sunny_first(example, records)[0], appliances=APPLIANCES)
    for home in _ordering(_sunny_first(example, records)):
        records.choose_orders(home, allowed=True)
    _measure_history(example, records)
    records.close()


def move_agents_home(example: Replayed) -> bool:
    """Give three homes their own agent, unless they have one already; tell whether any has moved."""
    with example.town.records() as records:
        names = _with_own_agent(_sunny_first(example, records))
        if not all(home.is_hosted for home in records.households_of(names).values()):
            return False
        for name in names:
            move_home(example.town, records, name)
    return bool(names)


def _with_own_agent(homes: list[str]) -> list[str]:
    """Return the homes that run their own agent in the present; none if too few could mask their plans."""
    chosen = homes[2::2][:MIN_AGENTS]
    return chosen if len(chosen) == MIN_AGENTS else []


def prepare_for_visit(examples: Sequence[Replayed], past: Past, urls: Sequence[str]) -> None:
    """Give new examples their customers and a cooled home, and record the length of their past.

    `urls` are the addresses of their portals, to which the invoices link.
    """
    for place, (each, name, url) in enumerate(zip(examples, NAMES, urls, strict=False)):
        with each.town.records() as records:
            homes = _sunny_first(each, records)
            if not is_peer_to_peer(each):  # sharing alone shows the visitor what the market brings
                records.choose_orders(homes[0], allowed=False)
        given_names = {homes[0]: name.capitalize()} | dict.fromkeys(cast_of(each)[1:2], COOLED.capitalize())
        write_customers(
            each.town, homes, given_names=given_names, place=place, since=each.first, portal_url=url
        )
        _cool_neighbour(each)
        files.replace(each.town.path / PAST, msgspec.json.encode(past), mode=files.PUBLIC)


def _cool_neighbour(example: Replayed) -> None:
    """Let the agent of the visitor's neighbour cool its house and learn it, if the weather is known."""
    neighbours = cast_of(example)[1:]
    if neighbours and example.houses.outdoor_c(np.array([example.start_s])) is not None:
        with example.town.records() as records:
            home = records.change_household(
                neighbours[0], heat_pump=HeatPump(cooling=Cooling()), learns_house=True
            )
            cool_before_market(example, records, home)
            _measure_history(example, records)


def kept_past(path: Path) -> Past | None:
    """Return a kept demo's past, or None for a new folder. Earlier releases had one day."""
    if not (path / SETTINGS).exists():
        return None
    return read_note(path / PAST, Past) or Past(1)


def connect(examples: Sequence[Replayed]) -> list[Replayed]:
    """Give new examples their hold nodes, and certified meters.

    The shown homes get one, their neighbours, and enough to witness. Other readings come unsigned.
    """
    first = examples[0]
    with first.town.records() as records:
        if records.last_entry() is not None or has_identity_service(first.town):
            return list(examples)
    count = math.ceil(WITNESSES / len(examples))
    now_s = int(time.time()) if first.town.settings.ledger.gateways else first.start_s
    certify_meters({each.town: cast_of(each)[:count] for each in examples}, now_s=now_s)
    prepare_private_trades([each.town for each in examples])
    return [replace(each, town=Town(each.town.path)) for each in examples]


def cast_of(example: Replayed) -> list[str]:
    """Return the visitor's home, then the others that stay hosted, those with least PV surplus first."""
    with example.town.records() as records:
        homes = _sunny_first(example, records)
        hosted = {each.home for each in records.households() if each.is_hosted}
    staying = hosted.difference(_with_own_agent(homes))
    shown, *others = homes
    return [shown, *(each for each in reversed(others) if each in staying)]


def _measure_history(example: Replayed, records: Records) -> None:
    """Create meter readings for the days before the market, so that the first event has baselines."""
    for midnight, readings in records.readings(0, example.start_s, source=Source.LIVE).items():
        counted = {
            home: Reading(net_wh=each.net_wh, quality=[Quality.MEASURED] * len(each.net_wh))
            for home, each in readings.items()
        }
        records.put_readings(midnight, counted, source=Source.METER)


def grid_script(example: Replayed, *, quiet_days: int = 0, announces_from_s: int = 0) -> GridScript:
    """Return a grid operator with an event each evening after `quiet_days`: demand response or reserve.

    It announces each event at midnight, but none before `announces_from_s`.
    """
    settings = example.town.settings
    records = example.town.records()
    opens_s = example.start_s + HOUR_S
    homes = [each.home for each in records.households() if each.battery or not each.is_hosted]
    records.close()
    steps = [
        ScriptStep(opens_s, OpenProgramme(programme_id=name, terms=terms))
        for name, terms in PROGRAMMES.items()
    ]
    steps += [ScriptStep(opens_s, HomeOptIn(home, name, OPT_IN_W)) for home in homes for name in PROGRAMMES]
    for number in range(quiet_days, example.days):
        midnight = settings.slots_of(example.first + timedelta(days=number)).start
        name = list(PROGRAMMES)[number % 2]
        start_s = midnight + 18 * HOUR_S
        announcement = Announce(programme_id=name, start_s=start_s, duration_s=2 * HOUR_S)
        steps.append(ScriptStep(max(midnight, announces_from_s), announcement))
        if PROGRAMMES[name].service is Service.RESERVE:
            ref = EventRef(organisation=settings.organisation, programme_id=name, start_s=start_s)
            steps.append(ScriptStep(start_s, CallReserve(event=ref, start_s=start_s + HOUR_S)))
    return GridScript(FUNDS_NANO, steps)


def _ordering(homes: list[str]) -> list[str]:
    """Return the homes that place orders: every second one, without the visitor's if there are enough."""
    return homes[1::2] if len(homes) >= ENOUGH_HOMES else homes[::2]


def _sunny_first(example: Replayed, records: Records) -> list[str]:
    """Return all homes sorted by PV surplus, the largest first."""
    lacks_kwh = {each.home_id: (each.load_kwh - each.pv_kwh).sum() for each in example.measured.homes}
    return [each.home for each in sorted(records.households(), key=lambda each: lacks_kwh[each.meter])]


def cooled_homes(example: Replayed) -> list[str]:
    """Return the homes that cool, apart from the visitor's. A demo of an earlier release has none."""
    with example.town.records() as records:
        shown = _sunny_first(example, records)[0]
        pumps = {each.home: each.heat_pump for each in records.households() if each.home != shown}
    return [home for home, pump in pumps.items() if pump and pump.cooling]


def let_in(example: Replayed, home_account: str = NAME) -> None:
    """Create the example's portal accounts: for the home with most PV surplus, its neighbour, and staff."""
    records = example.town.records()
    accounts = Accounts.of(example.town)
    home = _sunny_first(example, records)[0]
    wanted = [(home_account, Role.HOME, home), (STAFF, Role.STAFF, "")]
    wanted += [(COOLED, Role.HOME, neighbour) for neighbour in cast_of(example)[1:2]]
    for name, role, own in wanted:
        if accounts.account(name) is None:
            accounts.accept(accounts.invite(role, own, now_s=0), name, PASSWORD, now_s=0)
    records.close()
    accounts.close()
