"""Build a town from measured homes. Its agents know the history before the first day, and nothing after."""

import math
import time
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import contextmanager, suppress
from dataclasses import dataclass
from datetime import date, datetime, timedelta, tzinfo
from itertools import product
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Any, Final

import yaml
from msgspec.structs import replace

from market.agents.forecast.forecasts import LOAD_DAYS
from market.agents.forecast.history import in_chunks
from market.homes.checks import FloatArray
from market.households.consent import WITH_BALANCE, Purpose
from market.households.household import HomeBattery, Household
from market.households.readings import Reading, Source
from market.local_time import Ints, SlotCalendar, day_start_s
from market.meter_files.curves.plausibility import HOUSE_KW, LARGEST_CONNECTION_KW
from market.meter_files.curves.quality import Quality
from market.meter_files.tables.table import DataError, NotMeasured
from market.service.schedule import events_of
from market.simulation.replay.houses import MeasuredHouses
from market.simulation.replay.network import fitting_speed, make_network, network_of
from market.simulation.replay.simulated_meters import certify_homes
from market.simulation.sample_homes.measurements import (
    MeasuredDays,
    MeasuredHome,
    count_complete_days,
    read_homes,
    read_weather,
)
from market.storage.agenda import Duty
from market.storage.folder import SETTINGS, SIMULATED, Town
from market.storage.membership import Membership, membership
from market.storage.modes import mode_of
from market.storage.settings import TEMPLATE, MarketKind, MarketSettings, SettingsError, parse_settings
from market.tariffs.files import read_tariff, tariff_bytes, tariff_file
from market.tariffs.history import TariffHistory
from market.tariffs.price_download import DailyPrices, collect_prices, write_prices
from market.tariffs.tariff import LINES, NoPrice, Tariff, TariffError
from market.tariffs.times import Validity
from market.tariffs.unit_slips import require_cents
from wattloom.form import as_text
from wattloom.logs import log
from wattloom.yaml_form import normalise_text, parse_yaml

START_HOUR: Final = 9
"""The market opens in the morning, in time for the first session."""

EXAMPLE_TARIFF: Final = Path(__file__).parent / "example_tariff.yaml"
"""The example tariff, with three prices a day and a grid fee on neighbours' energy."""

BATTERY: Final = HomeBattery(capacity_kwh=5.0, power_kw=2.5)
"""The battery given to homes with PV: measured data name no batteries."""

USUAL_CONNECTION_KW: Final = Household(home="any", meter="any").connection_kw

DAYS_BEFORE: Final = LOAD_DAYS + 1
"""Days of the data that are not traded: the forecasts' history, and the day on which the market opens."""

DOWNLOADED_PRICES: Final = "spot-prices.csv"
TARIFF_WITH_URL: Final = "tariff-with-url.yaml"
"""A replay's tariff names the downloaded prices. This copy keeps their source, for extending the replay."""


@dataclass(frozen=True, slots=True)
class Replayed:
    """A town to replay, with its measured days and simulated houses.

    Attributes
    ----------
    first, days : the first whole day that is traded, and how many follow it with itself
    """

    town: Town
    houses: MeasuredHouses
    measured: MeasuredDays
    first: date
    days: int

    @property
    def start_s(self) -> int:
        """When the market opens: the morning before the first day."""
        return day_start_s(self.first - timedelta(days=1), self.town.settings.zone) + START_HOUR * 3600

    @property
    def end_s(self) -> int:
        """When the last day is billed."""
        after = self.first + timedelta(days=self.days)
        return next(each.at_s for each in events_of(self.town.settings, after) if each.duty is Duty.BILL)

    def is_finished(self) -> bool:
        """Tell whether the replay has reached its last bill."""
        records = self.town.records()
        last = records.last_entry()
        records.close()
        return last is not None and (last.at_s, last.duty) >= (self.end_s, Duty.BILL)


def open_town(
    path: Path,
    data: Path | MeasuredDays,
    *,
    days: int,
    tariff: str,
    most_homes: int,
    network_speed: int | None = None,
    live_balance: bool = False,
    signed_meters: int = 0,
    join: Callable[[datetime], Membership] | None = None,
    pick: Callable[[Sequence[MeasuredHome]], Sequence[MeasuredHome]] = list,
    kind: MarketKind = "sharing",
    battery_kwh: float = BATTERY.capacity_kwh,
    meter_only: bool = False,
    settings: Mapping[str, object] | None = None,
    show: Callable[[str], None] = lambda _: None,
) -> Replayed:
    """Open the replay town at `path`, or create it from the measured homes in `data`.

    With a `network_speed` it gets a network whose contracts live so much faster; 0: as fast as they can.
    With `live_balance` the homes of a new town consent to follow it. Its first `signed_meters` homes
    get certified meters. If its `kind` is peer-to-peer, all homes let their agents order.
    Solar homes get a battery of `battery_kwh`, unless that is 0. With `meter_only`, homes without a battery
    send no live data, so their agents know only the meter readings of earlier days.
    `settings` are further parameters for a new `market.toml`; see `SettingsTemplate.substitute`.
    `show` is told about downloads of spot prices.

    A new town that shares a network is given its place there by `join`, for the time at which it opens;
    `pick` chooses its homes from all.

    Raises
    ------
    DataError, SettingsError, TariffError : the data or the folder cannot be used
    """
    whole = data if isinstance(data, MeasuredDays) else _read_days(data, days)
    homes = pick(whole.homes[:most_homes])
    if len(homes) < 2:
        problem = f"fewer than two homes are complete from {whole.day} on"
        raise NotMeasured(file=whole.file, problem=problem, remedy="ask for fewer days")
    first = whole.day + timedelta(days=DAYS_BEFORE)
    houses = MeasuredHouses(whole, _outdoor_c(whole))
    traded = [first + timedelta(days=more) for more in range(days)]
    if (path / SETTINGS).exists():
        town = _reopen(path, whole)
        _extend_spot_prices(town, traded, show)
        return Replayed(town, houses, whole, first, days)
    # Before anything is written:
    require_cents(read_tariff(tariff), tariff)
    prices = collect_prices(read_tariff(tariff), tariff_file(tariff).parent, traded, whole.zone, show)
    opens = datetime.combine(first - timedelta(days=1), datetime.min.time(), whole.zone)
    place = None if join is None else join(opens.replace(hour=START_HOUR))
    if network_speed is not None:
        place = _join_network(path, whole, first, network_speed or fitting_speed(whole.slot_s, len(homes)))
    digits = max(4, len(str(len(homes))))  # so that names sort as their numbers do
    households = [
        _household(f"home{number:0{digits}d}", home, whole.slot_s, battery_kwh)
        for number, home in enumerate(homes, start=1)
    ]
    if live_balance:
        households = [replace(each, consents=WITH_BALANCE) for each in households]
    if meter_only:
        households = [home if home.battery else _without_live_data(home) for home in households]
    if kind == "peer-to-peer":
        households = [replace(each, agent_orders=True, orders_follow_sharing=True) for each in households]
    parameters = {"kind": kind, **(settings or {})}
    with whole_folder(path) as folder:
        made = Replayed(
            _make(folder, whole, tariff, first, place, parameters),
            houses,
            whole,
            first,
            days,
        )
        _use_downloaded(prices, folder / made.town.settings.tariff)
        now_s = made.start_s if place is None else int(time.time())
        made.town.add_homes(households, now_s=now_s)
        if signed_meters:
            certify_homes(made.town, [each.home for each in households[:signed_meters]], now_s=now_s)
        _remember(made, households)
    return Replayed(Town(path), houses, whole, first, days)


def _read_days(data: Path, days: int) -> MeasuredDays:
    """Read the history and the days to trade; if the file is too short, say how many days fit."""
    file = next((each for each in (data, data / "homes.csv", data / "homes.csv.gz") if each.is_file()), None)
    if file is None:
        raise SettingsError(f"{data}: holds no homes.csv; make one with `wattloom readings convert`")
    with suppress(NotMeasured):
        measured = read_homes(file, days=DAYS_BEFORE + days, leave_out_gaps=True)
        if len(measured.homes) >= 2:
            return measured
    complete_days = count_complete_days(file, fewest_homes=2)
    if not complete_days:
        problem = "fewer than two homes are complete on its first day"
        remedy = "a market needs at least two homes; to see the file's homes, run wattloom readings check"
        raise NotMeasured(file=file, problem=problem, remedy=remedy)
    problem = (
        f"has complete readings for {complete_days} of the {DAYS_BEFORE + days} days that are needed, "
        f"because the first {DAYS_BEFORE} are history for the forecasts"
    )
    fitting_days = complete_days - DAYS_BEFORE
    remedy = f"use a file with at least {DAYS_BEFORE + 1} days"
    if fitting_days > 0:
        remedy = f"the most that fits is --days {fitting_days}"
    raise NotMeasured(file=file, problem=problem, remedy=remedy)


def _extend_spot_prices(town: Town, days: Sequence[date], show: Callable[[str], None]) -> None:
    """Make sure that an earlier replay has the spot prices of more days. May raise `NoPrice`."""
    try:
        stated = town.stated_tariff()
    except TariffError:  # the market keeps its old tariff then
        return
    unpriced = [day for day in days if town.spot_prices.read(day) is None]
    folder = (town.path / town.settings.tariff).parent
    zone = town.settings.zone
    try:
        collect_prices(stated, folder, unpriced, zone, show)
    except NoPrice:
        if not (folder / TARIFF_WITH_URL).exists():
            raise
        prices = collect_prices(read_tariff(folder / TARIFF_WITH_URL), folder, unpriced, zone, show)
        write_prices(prices, zone, folder / DOWNLOADED_PRICES)


def _household(name: str, home: MeasuredHome, slot_s: int, battery_kwh: float) -> Household:
    """Convert a measured home to a `Household`, with a larger grid connection if its peak needs one."""
    found = Household(home=name, meter=home.home_id)
    if battery_kwh and home.pv_kwh.any():
        power_kw = BATTERY.power_kw * battery_kwh / BATTERY.capacity_kwh
        found = replace(found, battery=HomeBattery(capacity_kwh=battery_kwh, power_kw=power_kw))
    peak_kwh = max(home.load_kwh.max(), home.pv_kwh.max())
    return replace(found, connection_kw=connection_kw_for(peak_kwh, slot_s))


def connection_kw_for(peak_kwh: float, slot_s: int) -> float:
    """Return the usual grid connection, or a larger one if a home's highest reading needs it."""
    peak_kw = peak_kwh * 3600 / slot_s
    return USUAL_CONNECTION_KW if peak_kw <= HOUSE_KW else min(math.ceil(peak_kw), LARGEST_CONNECTION_KW)


def _without_live_data(home: Household) -> Household:
    live_purposes = Purpose.DEVICES, Purpose.BALANCE
    consents = tuple(consent for consent in home.consents if consent.purpose not in live_purposes)
    return replace(home, consents=consents)


@contextmanager
def whole_folder(path: Path) -> Iterator[Path]:
    """Yield a folder to fill. A new one is renamed last, so that a kill leaves no partial town."""
    if path.exists():
        yield path
        return
    path.parent.mkdir(parents=True, exist_ok=True)
    with TemporaryDirectory(prefix=f".{path.name}-", dir=path.parent) as scratch:
        yield Path(scratch, path.name)
        Path(scratch, path.name).rename(path)


def weather_beside(homes: Path) -> Path:
    """Return where the weather of a file of homes is: beside it, with `weather` for `homes` in its name."""
    return homes.with_name(f"{homes.name.rpartition('homes')[0]}weather.csv")


def _outdoor_c(measured: MeasuredDays) -> FloatArray | None:
    """Return each slot's outdoor temperature, (T,); None without a weather file."""
    plain = weather_beside(measured.file)
    for file in filter(Path.is_file, (plain, plain.with_suffix(".csv.gz"))):
        try:
            return read_weather(
                file, slot_start_s=measured.slot_start_s, slots=measured.slots, slot_s=measured.slot_s
            ).temp_c
        except DataError as error:
            log.warning("heat pumps are not planned", reason=str(error))
    return None


def _reopen(path: Path, measured: MeasuredDays) -> Town:
    """Return the town of an earlier replay; refuse any other market."""
    town = Town(path)
    records = town.records()
    meters = {each.meter for each in records.households()}
    records.close()
    if not meters or not meters <= {each.home_id for each in measured.homes}:
        raise SettingsError(f"{path}: is a market of other homes; name a new folder with --to")
    if not town.is_simulated:
        raise SettingsError(f"{path}: is a real market; name a new folder with --to")
    return town


def _join_network(path: Path, measured: MeasuredDays, first: date, speed: int) -> Membership:
    """Create a local network that starts at midnight before the first session; return the membership."""
    midnight = datetime.combine(first - timedelta(days=1), datetime.min.time(), measured.zone)
    make_network(network_of(path), start=midnight, speed=speed)
    return membership(network_of(path), "town")


def _make(
    path: Path,
    measured: MeasuredDays,
    tariff: str,
    first: date,
    place: Membership | None,
    parameters: Mapping[str, Any],
) -> Town:
    settings = _settings_text(measured.zone, measured.slot_s, place, parameters)
    opens_s = day_start_s(first - timedelta(days=1), measured.zone) + START_HOUR * 3600
    now_s = opens_s if place is None else int(time.time())  # certificates are checked against this time
    town = Town.create(path, settings, now_s=now_s, membership=place)
    assume_tariff(tariff, path / "tariff.yaml", first, town.settings.time_zone)
    return town


def _settings_text(zone: tzinfo, slot_s: int, place: Membership | None, parameters: Mapping[str, Any]) -> str:
    return TEMPLATE.substitute(
        organisation="town" if place is None else place.authority.organisation,
        chain_id=SIMULATED,
        time_zone=str(zone).removeprefix("UTC") or "UTC",
        tariff="tariff.yaml",
        slot_minutes=slot_s // 60,
        address="127.0.0.1:7460",
        network=None if place is None else place.parameters(),
        **parameters,
    )


def replay_settings(calendar: SlotCalendar, kind: MarketKind) -> MarketSettings:
    """Return the settings that a replay's town would have, without creating one."""
    text = _settings_text(calendar.zone, calendar.slot_s, None, {"kind": kind})
    return parse_settings(text.encode(), Path(SETTINGS))


def replay_tariff(
    name: str,
    folder: Path,
    days: Sequence[date],
    settings: MarketSettings,
    show: Callable[[str], None] = lambda _: None,
) -> Tariff:
    """Return the tariff that a replay's town would have; `folder` gets a copy. May raise `TariffError`."""
    prices = collect_prices(read_tariff(name), tariff_file(name).parent, days, settings.zone, show)
    assume_tariff(name, folder / settings.tariff, days[0], settings.time_zone)
    _use_downloaded(prices, folder / settings.tariff)
    tariff = read_tariff(folder / settings.tariff)
    mode_of(settings).require_fit(tariff, TariffHistory(folder / "tariffs"))
    return tariff


def assume_tariff(name: str, to: Path, first: date, time_zone: str) -> None:
    """Copy a tariff, and make it valid for the time and place of the measurements."""
    tariff = read_tariff(name)
    lines = parse_yaml(normalise_text(as_text(tariff_bytes(name))))
    for written, read in (
        (lines, tariff),
        *zip(lines.get("tariffs") or (), tariff.tariffs or (), strict=True),
    ):
        for part in LINES.keys() & written.keys():
            written[part] = list(_extended(written[part] or (), getattr(read, part) or (), tariff))
    lines["valid_from"] = min(tariff.valid_from, first - timedelta(days=2))
    lines.pop("valid_until", None)
    lines["time_zone"] = time_zone
    for field in ("prices", "second_prices", "token_file"):  # they stay where they are
        if (path := str((lines.get("spot") or {}).get(field) or "")) and "://" not in path:
            lines["spot"][field] = str(tariff_file(name).parent.resolve() / path)
    to.write_text(yaml.safe_dump(lines, sort_keys=False, allow_unicode=True), encoding="utf-8")


def _use_downloaded(prices: DailyPrices, file: Path) -> None:
    """Replace the URLs in a copy of a tariff with a file of prices, so that a simulation asks no server."""
    tariff = read_tariff(file)
    if tariff.spot is None or not any(source.is_url for source in tariff.spot.sources()):
        return
    write_prices(prices, tariff.zone, file.with_name(DOWNLOADED_PRICES))
    lines = parse_yaml(file.read_bytes())
    lines["spot"]["prices"] = DOWNLOADED_PRICES
    lines["spot"].pop("second_prices", None)
    lines["spot"].pop("token_file", None)
    file.rename(file.with_name(TARIFF_WITH_URL))
    file.write_text(yaml.safe_dump(lines, sort_keys=False, allow_unicode=True), encoding="utf-8")


def _extended(
    written: Sequence[dict[str, object]], spans: Sequence[Validity], tariff: Tariff
) -> Iterator[dict[str, object]]:
    """Yield a tariff's lines so that its first prices also hold before it, and its last prices after it."""
    for line, span in zip(written, spans, strict=True):
        is_open = {"valid_from": span.first <= tariff.first, "valid_until": span.end >= tariff.end}
        if span.first < tariff.end and span.end > tariff.first:
            yield {field: value for field, value in line.items() if not is_open.get(field)}


def _remember(made: Replayed, households: list[Household]) -> None:
    """Store the days before the replay as telemetry or meter readings, from which the agents forecast."""
    calendar = made.town.settings.calendar
    with made.town.records() as records:
        for number, homes in product(range(LOAD_DAYS), in_chunks(households)):
            slots = calendar.slots_of(made.measured.day + timedelta(days=number))
            telemetry = {}
            metered = {}
            for home in homes:
                reading = _reading(*made.houses.measured_in(home, slots))
                if home.allows(Purpose.DEVICES):
                    telemetry[home.home] = reading
                else:
                    quality = [Quality.MEASURED.value] * len(slots)
                    metered[home.home] = Reading(net_wh=reading.net_wh, quality=quality)
            records.put_readings(slots.start, telemetry, source=Source.LIVE)
            records.put_readings(slots.start, metered, source=Source.METER)


def _reading(load_wh: Ints, sun_wh: Ints) -> Reading:
    return Reading(
        net_wh=(load_wh - sun_wh).tolist(),
        load_wh=load_wh.tolist(),
        sun_wh=sun_wh.tolist(),
        stored_wh=[0] * len(load_wh),
    )
