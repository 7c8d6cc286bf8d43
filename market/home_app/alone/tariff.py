"""The `[tariff]` table of `home.toml`: the prices that a family without a market pays, with VAT."""

from collections.abc import Container, Mapping, Sequence
from dataclasses import dataclass
from datetime import date, timedelta
from decimal import Decimal
from functools import cache
from typing import Annotated, Any, Final

import msgspec
from dateutil.easter import easter
from msgspec import UNSET, Meta, UnsetType
from msgspec.structs import asdict

from market.agents.pairing import MemberFacts
from market.devices.remedies import in_addon
from market.local_time import SlotCalendar
from market.tariffs.bidding_zones import NAMES
from market.tariffs.charges import HIGHEST_CENTS, Charge, ChargePart, EnergyFrom, Peak, Rate
from market.tariffs.spot import QUARTER_S, Spot
from market.tariffs.tariff import Tariff
from market.tariffs.times import TimeWindow
from wattloom.form import WrongField
from wattloom.form_fields import fill_record
from wattloom.messages import Message, Text, figure, join_messages, message_of

HOME: Final = "home"
"""The name of a home without a market, where no utility assigns a name."""

TOKEN_FILE: Final = "keys/prices.token"  # noqa: S105 - a file's name

ENERGY_CHARTS, AWATTAR, ENTSOE = "energy-charts", "awattar", "entsoe"

_ENTSOE_URL: Final = (
    "https://web-api.tp.entsoe.eu/api?documentType=A44&in_Domain=%(code)s&out_Domain=%(code)s"
    "&periodStart={start}&periodEnd={end}&securityToken={token}"
)
_CHARTED_ZONES: Final = ("AT", "BE", "CH", "CZ", "DE-LU", "DK1", "DK2", "FR", "HU", "NL", "PL", "SI")

SOURCES: Final = {
    ENERGY_CHARTS: {
        zone: f"https://api.energy-charts.info/price?bzn={zone}&start={{day}}&end={{day}}"
        for zone in _CHARTED_ZONES
    },
    AWATTAR: {
        zone: f"https://{host}/v1/marketdata?start={{start_ms}}&end={{end_ms}}"
        for host, zone in NAMES.items()
        if host.startswith("api.awattar.")
    },
    ENTSOE: {zone: _ENTSOE_URL % {"code": code} for code, zone in NAMES.items() if code.startswith("10Y")},
}
"""The URL of each source of spot prices, by bidding zone. All of them quote euros."""

FALLBACK_CENTS: Final = Decimal(10)
"""The spot price that plans assume until the first prices have arrived, cents per kWh."""

MAX_PERIODS: Final = 12

_VALID_FROM: Final = date(2000, 1, 1)
"""A `Tariff` needs a first day, and a family states none."""

Cents = Annotated[float, Meta(ge=-HIGHEST_CENTS, le=HIGHEST_CENTS, description="cents per kWh, such as 31.5")]

Holiday = Annotated[
    str,
    Meta(
        pattern=r"(?a)\A((\d{4}-)?\d\d-\d\d|easter[+-][1-9]\d?)\Z",
        description="a day such as 08-15, 2027-08-15 or easter+1",
    ),
]


@dataclass(frozen=True)
class _Holidays:
    """The public holidays of a region, and the days that a family has added in the format `Holiday`."""

    public: Container[date]
    added: tuple[str, ...]

    def __contains__(self, day: object) -> bool:
        if not isinstance(day, date):
            return False
        names = day.isoformat(), f"{day:%m-%d}", f"easter{(day - easter(day.year)).days:+}"
        return day in self.public or any(name in self.added for name in names)


class PricePeriod(msgspec.Struct, frozen=True, kw_only=True, forbid_unknown_fields=True, omit_defaults=True):
    """Hours or dates with a price of their own; see `TimeWindow` for the formats.

    A period that has only dates replaces the usual price on those days, and other periods still apply.
    """

    hours: Annotated[str, Meta(description="quarter hours such as 22:00-06:00")] | None = None
    days: str | None = None
    months: str | None = None
    valid_from: date | None = None
    valid_until: date | None = None
    cents_per_kwh: Cents

    def __post_init__(self) -> None:
        if self.window == TimeWindow():
            raise WrongField(
                "hours",
                in_addon(
                    Message("lack their hours or a first day"),
                    otherwise=Message("is missing; write such as 22:00-06:00, or add valid_from"),
                ),
            )

    @property
    def window(self) -> TimeWindow:
        """The times at which the price holds."""
        return TimeWindow(**{name: getattr(self, name) for name in TimeWindow.__struct_fields__})


class OwnTariff(msgspec.Struct, frozen=True, kw_only=True, forbid_unknown_fields=True):
    """A family's contract with its supplier. Prices include VAT, because plans use what the family pays.

    Fields
    ------
    time_zone : the time zone of all days and hours, such as `Europe/Berlin`
    currency : the code of the currency
    cents_per_kwh : the price of energy from the grid; with spot prices, the surcharge that is added to them
    feed_in_cents_per_kwh : what the supplier pays for feed-in
    connection_kw : the highest power of the grid connection
    periods : times in which a different price replaces `cents_per_kwh`, such as `[{hours = "22:00-06:00",
        cents_per_kwh = 21}]`. A period may have `days`, `months`, `valid_from` and `valid_until`, as in a
        utility's tariff. With only dates, it changes the usual price. With `--set`, write `"weekend
        06:00-22:00 25; 34 from 2027-01-01"`
    spot_source : `energy-charts`, `awattar` or `entsoe`, which all quote euros; or a URL, file or folder as
        in a utility's tariff, but no Excel workbook. Check that the source's terms allow your use
    bidding_zone : the zone of a named source, such as `DE-LU` or `AT`
    spot_vat_percent : the VAT on the spot price, which sources quote without it
    feed_in_follows_spot : whether the spot price, without VAT, is added to the feed-in price
    feed_in_periods : like `periods`, for the feed-in price
    hourly : whether the supplier bills each hour's mean spot price
    holidays : a country or region by ISO 3166, such as `AT` or `DE-BY`, whose public holidays have Sunday's
        prices. `wattloom home status` lists the dates
    extra_holidays : further such days: yearly, once, or counted from Easter Sunday, as in `["08-15",
        "2027-12-24", "easter-2"]`. `DE-BY` lacks 15 August, and `CH` without a canton lacks Easter
    export_limit_kw : the export above which the inverter curtails solar power. The battery keeps room for
        those hours, unless it has modes only
    peak_per_kw_month : the price of each kW of a calendar month's highest quarter hour, in whole units of
        the currency. Divide a price per year by 12. With 0, there is no peak charge
    peak_least_kw : the lowest power that the peak charge bills, such as 2.5 in Flanders
    """

    time_zone: Annotated[str, Meta(description="a time zone such as Europe/Berlin")]
    currency: Annotated[str, Meta(pattern=r"\A[A-Z]{3}\Z", description="three capitals such as EUR")] = "EUR"
    cents_per_kwh: Cents
    feed_in_cents_per_kwh: Cents
    connection_kw: Annotated[float, Meta(ge=1, le=1_000)] = 14.0
    periods: Annotated[tuple[PricePeriod, ...], Meta(max_length=MAX_PERIODS)] = ()
    spot_source: Annotated[str, Meta(max_length=2_000)] = ""
    bidding_zone: Annotated[str, Meta(max_length=40)] = ""
    spot_vat_percent: Annotated[float, Meta(ge=0, le=100)] | UnsetType = UNSET
    feed_in_follows_spot: bool = False
    feed_in_periods: Annotated[tuple[PricePeriod, ...], Meta(max_length=MAX_PERIODS)] | UnsetType = UNSET
    hourly: bool | UnsetType = UNSET
    holidays: Annotated[str, Meta(max_length=40, description="a code such as AT or DE-BY")] | UnsetType = (
        UNSET
    )
    extra_holidays: Annotated[tuple[Holiday, ...], Meta(max_length=20)] | UnsetType = UNSET
    export_limit_kw: Annotated[float, Meta(ge=0, le=1_000)] | UnsetType = UNSET
    peak_per_kw_month: Annotated[float, Meta(ge=0, le=100)] | UnsetType = UNSET
    peak_least_kw: Annotated[float, Meta(ge=0, le=100)] | UnsetType = UNSET

    def __post_init__(self) -> None:
        for holiday in self.extra_holidays or ():
            _require_day(holiday)
        _require_cents("cents_per_kwh", self.cents_per_kwh, "periods", self.periods)
        if not self.feed_in_follows_spot:
            periods = self.feed_in_periods or ()
            _require_cents("feed_in_cents_per_kwh", self.feed_in_cents_per_kwh, "feed_in_periods", periods)
        for name in ("export_limit_kw", "peak_least_kw"):
            if (getattr(self, name) or 0) > self.connection_kw:
                raise WrongField(
                    name,
                    "is more than the grid connection carries; write %(most)s or less, in kW",
                    most=figure(self.connection_kw, "g"),
                )
        if self.peak_least_kw and self.peak_per_kw_month is UNSET:
            raise WrongField(
                "peak_per_kw_month",
                in_addon(
                    Message("is missing; add it, or leave out the lowest power that is billed"),
                    otherwise=Message("is missing; add it, or leave out peak_least_kw"),
                ),
            )
        if self.spot_source:
            self._require_spot_fields()
        elif self.feed_in_follows_spot or self.hourly:
            field = "feed_in_follows_spot" if self.feed_in_follows_spot else "hourly"
            raise WrongField(field, "needs spot prices; add spot_source")
        elif self.cents_per_kwh <= 0:
            raise WrongField("cents_per_kwh", "must be above 0; write what a kWh from the grid costs you")
        try:
            self.as_tariff()
        except WrongField as wrong:
            raise _in_own_fields(wrong) from wrong

    @property
    def spot_place(self) -> str:
        """The URL, file or folder of the spot prices; empty without any."""
        return (
            SOURCES[self.spot_source][self.bidding_zone] if self.spot_source in SOURCES else self.spot_source
        )

    @property
    def needs_token(self) -> bool:
        """Whether the source of spot prices takes a token, which is kept in `TOKEN_FILE`."""
        return "{token}" in self.spot_place

    def as_tariff(self) -> Tariff:
        """Return the tariff that plans use. It states no VAT, because its prices include that."""
        spot = factor = None
        if self.spot_source:
            token_file = TOKEN_FILE if self.needs_token else ""
            spot = Spot(
                prices=self.spot_place,
                fallback_cents_per_kwh=FALLBACK_CENTS,
                token_file=token_file,
                hourly=bool(self.hourly),
            )
            factor = _exact(1 + (self.spot_vat_percent or 0) / 100)
        charges = [
            Charge(
                name="Energy",
                part=ChargePart.ENERGY,
                energy_from=EnergyFrom.UTILITY,
                spot_factor=factor,
                **line,
            )
            for line in _lines(self.cents_per_kwh, self.periods)
        ]
        feed_in = [
            Rate(spot_factor=Decimal(1) if self.feed_in_follows_spot else None, **line)
            for line in _lines(self.feed_in_cents_per_kwh, self.feed_in_periods or ())
        ]
        name_without_spot = "prices by time of day" if self.periods else "one fixed price"
        tariff = Tariff(
            name="spot prices" if spot else name_without_spot,
            source="the family's own settings",
            currency=self.currency,
            time_zone=self.time_zone,
            valid_from=_VALID_FROM,
            vat_percent=Decimal(0),
            charges=tuple(charges),
            feed_in=tuple(feed_in),
            peak=self._peaks(),
            spot=spot,
        )
        return tariff.with_holidays(self._holidays()) if self.holidays or self.extra_holidays else tariff

    def holidays_from(self, first: date) -> list[date]:
        """Return the holidays with Sunday's prices in the year that begins on `first`."""
        holidays = self._holidays()
        days = (first + timedelta(days=ahead) for ahead in range(365))
        return [day for day in days if day in holidays]

    def _peaks(self) -> tuple[Peak, ...]:
        if not self.peak_per_kw_month:
            return ()
        least_kw = round(_exact(self.peak_least_kw or 0), 3)
        return (Peak(name="Peak", per_kw_month=_exact(self.peak_per_kw_month), least_kw=least_kw),)

    def _holidays(self) -> _Holidays:
        return _Holidays(_public_holidays(self.holidays) if self.holidays else (), self.extra_holidays or ())

    def _require_spot_fields(self) -> None:
        if self.spot_vat_percent is UNSET or 0 < self.spot_vat_percent < 1:
            raise WrongField("spot_vat_percent", "is needed in per cent; write such as 19, or 0 for none")
        if (zones := SOURCES.get(self.spot_source)) is None:
            if not {"/", "."} & set(self.spot_source):
                raise WrongField(
                    "spot_source",
                    "is unknown; write one of %(sources)s, a URL, or a path such as ./prices",
                    sources=", ".join(SOURCES),
                )
        elif self.bidding_zone not in zones:
            raise WrongField(
                "bidding_zone",
                "for %(source)s, write one of %(zones)s",
                source=self.spot_source,
                zones=", ".join(sorted(zones)),
            )
        elif self.currency != "EUR":
            raise WrongField(
                "currency",
                "%(source)s quotes euros; write EUR, and all prices in it",
                source=self.spot_source,
            )


class OwnFacts:
    """The equivalent of `MarketFacts` for a home that has its own tariff and no market."""

    party_id: Final = HOME

    def __init__(self, own: OwnTariff) -> None:
        self.tariff: Final = own.as_tariff()
        self.time_zone: Final = own.time_zone
        self.export_limit_kw: Final = own.export_limit_kw
        self.calendar: Final = SlotCalendar(self.tariff.zone, QUARTER_S)
        self.member: Final = MemberFacts(
            home=HOME,
            meter=HOME,
            connection_kw=own.connection_kw,
            since=None,
            until=None,
            trades_from=None,
            consents=(),
        )


def tariff_of(answers: Mapping[str, object]) -> OwnTariff:
    """Build a tariff from typed answers by field name, ignoring empty answers. May raise `WrongField`."""
    return fill_record({name: each for name, each in answers.items() if each != ""}, OwnTariff)


def _exact(number: float) -> Decimal:
    return Decimal(f"{number:.4f}")


def _lines(usual_cents: float, periods: Sequence[PricePeriod]) -> list[dict[str, Any]]:
    """Return the fields of a tariff's lines: the periods, and the usual price on days that they leave it."""
    dated = sorted((each.window for each in periods if not each.window.part_of_week), key=lambda w: w.first)
    firsts = [_VALID_FROM.toordinal(), *(each.end for each in dated)]
    ends = [*(each.first for each in dated), TimeWindow().end]
    usual = [
        (TimeWindow(valid_from=date.fromordinal(first), valid_until=date.fromordinal(end - 1)), usual_cents)
        for first, end in zip(firsts, ends, strict=True)
        if first < end
    ]
    lines = usual if dated else [(TimeWindow(), usual_cents)]
    lines += [(each.window, each.cents_per_kwh) for each in periods]
    return [asdict(window) | {"cents_per_kwh": _exact(cents)} for window, cents in lines]


@cache
def _public_holidays(code: str) -> Container[date]:
    import holidays  # only homes that name their holidays pay for this import

    country, _, region = code.upper().partition("-")
    try:
        regions = holidays.country_holidays(country).subdivisions
    except (NotImplementedError, TypeError):
        raise WrongField(
            "holidays", "is %(value)s; write a country or region such as AT or DE-BY", value=repr(code)
        ) from None
    if region and region not in regions:
        known = ", ".join(
            [country, *(f"{country}-{each}" for each in regions if each.isupper() or each.isdigit())]
        )
        raise WrongField("holidays", "is %(value)s; write one of %(known)s", value=repr(code), known=known)
    return holidays.country_holidays(country, subdiv=region or None)


def _require_day(holiday: str) -> None:
    """Refuse a `Holiday` that never comes."""
    leap_year = "2028-" if len(holiday) == len("08-15") else ""
    try:
        if not holiday.startswith("easter"):
            date.fromisoformat(leap_year + holiday)
    except ValueError:
        raise WrongField(
            "extra_holidays", "%(value)s is no day; write the month first, as in 08-15", value=holiday
        ) from None


def _require_cents(field: str, usual_cents: float, list_field: str, periods: Sequence[PricePeriod]) -> None:
    """Refuse prices that look like euros."""
    in_periods = {(list_field, at, "cents_per_kwh"): each.cents_per_kwh for at, each in enumerate(periods)}
    for place, cents in [((field,), usual_cents), *in_periods.items()]:
        if 0 < cents < 1:
            raise WrongField(
                place,
                "is %(value)s, less than one cent; for %(value)s a kWh, write %(cents)s",
                value=figure(cents, "g"),
                cents=figure(100 * cents, "g"),
            )


def _in_own_fields(wrong: WrongField) -> WrongField:
    """Convert an error in the generated `Tariff`, so that it names the field in the family's settings."""
    if field := {"charges": "periods", "feed_in": "feed_in_periods"}.get(str(wrong.place[0])):
        overlap: Text = Message("two prices for one time")
        said = message_of(wrong.what)
        said = said.parts.get("problem", said)  # an overlap of charges has further advice around it
        if time := said.parts.get("time"):
            overlap = Message("two prices for one time, such as %(time)s", time=time)
        advice = in_addon(
            Message("change their hours or days, or give the older a last day"),
            otherwise=Message("change their hours or days, or give the older a valid_until"),
        )
        return WrongField(field, join_messages([overlap, advice]))
    return WrongField("spot_source", wrong.what) if wrong.place[0] == "prices" else wrong
