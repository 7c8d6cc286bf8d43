"""What files do not say themselves, but their publishers do: whose clock they use, and what a time names.

Sources: the publishers' own downloads, as documented or read by public parsers in 2026; the data sets' notes.
"""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field

from market.data.columns import Channel, Label, Unit
from market.data.moments import DateOrder


@dataclass(frozen=True, slots=True)
class Publisher:
    """One publisher's files, known by some of their columns.

    Attributes
    ----------
    has : columns that only these files have together
    zone : the time zone of times without an offset
    label, unit, order : what the columns' names leave open
    channels : the columns to use, where their names mislead
    faulty : what a column must not say for generation to count, by its name
    prefix : what distinguishes its homes from another's
    sums_repeated_hour : whether the hour that a clock repeats stands there once, with the energy of both
    """

    name: str
    has: frozenset[str]
    zone: str | None = None
    label: Label | None = None
    unit: Unit | None = None
    order: DateOrder | None = None
    channels: Mapping[str, Channel] = field(default_factory=dict)
    faulty: tuple[str, str] | None = None
    prefix: str = ""
    sums_repeated_hour: bool = False


def _has(*columns: str) -> frozenset[str]:
    return frozenset(columns)


START, END, DAY_FIRST = Label.START, Label.END, DateOrder.DAY_FIRST

PUBLISHERS = (
    Publisher("Fluvius", _has("EAN-code", "Register", "Volume"), "Europe/Brussels", order=DAY_FIRST),
    Publisher("ESB Networks", _has("MPRN", "Read Date and End Time"), "Europe/Dublin", order=DAY_FIRST),
    Publisher("Octopus", _has("Consumption (kwh)", "Start", "End"), "Europe/London"),
    Publisher("n3rgy", _has("timestamp (UTC)", "energyConsumption (kWh)"), "Europe/London"),
    Publisher("Enedis", _has("Horodate", "Valeur"), "Europe/Paris"),
    Publisher("Wiener Netze", _has("Datum", "Zeit von", "Zeit bis"), "Europe/Vienna"),
    Publisher("Linz Netz", _has("Datum von", "Datum bis", "Energiemenge in kWh"), "Europe/Vienna"),
    Publisher("Netz Niederoesterreich", _has("Messzeitpunkt"), "Europe/Vienna", END),
    Publisher("Netze BW", _has("Datum", "Uhrzeit", "Zaehlerstand Verbrauch (kWh)"), "Europe/Berlin", END),
    Publisher("Smart-Grid Smart-City", _has("interval_end_aest"), "+10:00", END, Unit.KWH, prefix="SGSC"),
    Publisher(
        "Ausgrid, hourly",
        _has("ts_local", "customer", "load_gc_kwh"),
        "Australia/Sydney",
        START,
        prefix="AUS",
        sums_repeated_hour=True,
    ),
    Publisher(
        "Sydney's weather",
        _has("ts_aest", "temp_sydney_airport_c"),
        "+10:00",
        START,
        channels={"temp_sydney_airport_c": Channel.TEMPERATURE, "wind_pu_modelled": Channel.WIND},
    ),
    Publisher("New South Wales", _has("ts_local_edt"), "+11:00", START),
    Publisher(
        "Fontana",
        _has("ts_local_pdt", "load_kwh"),
        "-07:00",
        START,
        channels={
            "load_kwh": Channel.LOAD,
            "pv_kwh_at_nominal": Channel.PV,
            "pv_nominal_kw_schema": Channel.RATING,
        },
        faulty=("pv_ok", "0"),
    ),
    Publisher(
        "Fontana's weather",
        _has("ts_local_pdt"),
        "-07:00",
        START,
        channels={"temp_c_TMY3_LAX_not_actual": Channel.TEMPERATURE, "wind_pu_simbench_WP1_DE": Channel.WIND},
    ),
)

UNKNOWN = Publisher("", frozenset())


def publisher_of(header: Sequence[str]) -> Publisher:
    """Return whose file has this header; `UNKNOWN` if nobody's."""
    names = {name.lower() for name in header}
    return next((each for each in PUBLISHERS if {name.lower() for name in each.has} <= names), UNKNOWN)
