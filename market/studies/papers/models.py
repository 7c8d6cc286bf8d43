"""The papers' models: their configurations, and generated or measured communities equipped as in a paper."""

from dataclasses import replace
from datetime import date
from decimal import Decimal
from functools import lru_cache
from importlib import resources
from pathlib import Path
from typing import Annotated, Literal

from msgspec import Meta, structs

from chaincode.transactive.terms import Form, RhoSchedule
from market.homes.home import Community
from market.simulation.sample_homes.equipment import Equipment, Positive, Price, Section, seeded_uniform
from market.simulation.sample_homes.folder import community_of, read_first_that_fits
from market.simulation.sample_homes.synthetic import synthetic_community
from wattloom.errors import WattloomError
from wattloom.yaml_form import FieldError, as_record, parse_yaml

MODELS = ("hvac-2020", "vpp-2021", "der-2021")
"""The models of Yang and Wang (2020), Yang et al. (2021), and Yang and Wang (2021)."""


class ConfigurationError(WattloomError):
    """A configuration cannot be used; the sentence names the field and the remedy."""


class Admm(Section, frozen=True, kw_only=True):
    """The parameters of ADMM: form, step size, relaxation and tolerances.

    Attributes
    ----------
    rho : $/kWh^2 of the first iteration
    rho_schedule : constant, or paper: rho / k in iteration k
    relaxation : 1 is none
    tolerance : of the primal residual, kWh
    dual_tolerance : of the dual residual, $; None: the primal residual alone stops
    """

    form: Form
    rho: Positive
    rho_schedule: RhoSchedule
    relaxation: Annotated[float, Meta(ge=1.0, le=2.0)]
    tolerance: Positive
    dual_tolerance: Positive | None


class Reported(Section, frozen=True, kw_only=True):
    """The results that a paper states; None and empty where it states none.

    Attributes
    ----------
    iterations : until its tolerance was met
    cost_reduction : of the community, as a share of its cost without trade
    home_cost_reductions : of the homes, in the order of the text of its figure
    """

    iterations: int | None = None
    cost_reduction: float | None = None
    home_cost_reductions: tuple[float, ...] = ()


class AsPrinted(Section, frozen=True, kw_only=True):
    """The experimental setup as the paper states it.

    Attributes
    ----------
    homes, days, slot_s : size of its simulation
    first_day : of its data; None where not stated
    trade_sign : what a positive p_ij means in its formulas and figures
    """

    homes: int
    days: int
    slot_s: Literal[900, 1800, 3600]
    first_day: date | None
    trade_sign: Literal["buy_positive", "sell_positive"]
    admm: Admm
    reported: Reported


class Repair(Section, frozen=True, kw_only=True):
    """A formula that does not work as printed: where it is in the paper, and what replaces it here."""

    formula: str
    printed: str
    repaired: str
    reason: str


class Configuration(Section, frozen=True, kw_only=True):
    """One paper's configuration.

    Attributes
    ----------
    paper : citation
    equipment : devices, tariff and services; docs/research/papers.md says which values are the paper's
    trading_price_per_kwh : pi, $, the fixed price of trades in the papers' settlement
    generated_peak_prices_per_kw : a generated community draws its peak price from these
    admm : how we iterate
    """

    name: str
    paper: str
    as_printed: AsPrinted
    repairs: tuple[Repair, ...]
    equipment: Equipment
    trading_price_per_kwh: Price
    generated_peak_prices_per_kw: Annotated[tuple[Price, ...], Meta(min_length=1)]
    admm: Admm


@lru_cache
def load_model(name: str) -> Configuration:
    """Return the configuration of one of `MODELS`; raise `ConfigurationError` for another name."""
    if name not in MODELS:
        raise ConfigurationError(f"model {name!r} is unknown; choose one of {', '.join(MODELS)}")
    return parse_configuration(resources.files(__package__).joinpath(f"{name}.yaml").read_text("utf-8"))


def parse_configuration(text: str) -> Configuration:
    """Return the configuration in a YAML document; raise `ConfigurationError` naming the field."""
    try:
        return as_record(parse_yaml(text), Configuration)
    except FieldError as error:
        raise ConfigurationError(str(error)) from error


def random_community(
    model: str | Configuration, *, homes: int = 10, slots: int = 24, seed: int, slot_s: int = 3600
) -> Community:
    """Return a synthetic community of diverse homes; the same arguments always give the same one.

    Loads, sun, wind and weather are those of `synthetic_community`. The peak price is drawn from the model's
    list. Every home has a plan of its own: its load is far below the grid limit, comfort is soft, flexible
    loads can stay where they were, batteries can rest, and the usual draw keeps within the baseline.

    Parameters
    ----------
    model : one of `MODELS`, or a configuration
    slots, slot_s : slots of `slot_s` seconds (3600, 1800 or 900), the first at midnight
    """
    configuration = _as_configuration(model)
    prices, equipment = configuration.generated_peak_prices_per_kw, configuration.equipment
    peak_price = prices[int(seeded_uniform(0.0, len(prices), seed, "peak_price"))]
    peaks = [structs.replace(peak, per_kw_month=Decimal(str(peak_price))) for peak in equipment.tariff.peak]
    tariff = structs.replace(equipment.tariff, peak=tuple(peaks))
    equipment = structs.replace(equipment, tariff=tariff)
    community = synthetic_community(homes=homes, slots=slots, seed=seed, slot_s=slot_s, equipment=equipment)
    return replace(community, name=f"{configuration.name} {community.name}")


def measured_community(
    model: str | Configuration,
    folder: Path,
    *,
    homes: int = 10,
    first_day: date | None = None,
    days: int = 1,
    draw: int = 0,
    slot_s: int = 3600,
) -> Community:
    """Return a community of measured homes; the same arguments and files always give the same one.

    The first pair of files in the folder (`folder.PAIRS`) that holds the days, that many homes and slots that
    fine is read. Of its homes `draw` picks: they are taken in the order of a number drawn from the draw and
    the home's id. Devices, and roofs where a home has none in the data, are the model's.

    Parameters
    ----------
    model : one of `MODELS`, or a configuration
    first_day, days : whole days in the file's time zone; None: its first
    slot_s : 3600, 1800 or 900, never finer than measured

    Raises
    ------
    NotMeasured : no pair of files holds what is asked for
    DataError : no pair of files, or faulty ones
    BadHome : a home has no feasible plan for those days with this equipment
    """
    configuration = _as_configuration(model)
    measured, weather = read_first_that_fits(
        folder,
        homes=homes,
        day=first_day,
        days=days,
        slot_s=slot_s,
        weather_needed=configuration.equipment.heat_pump is not None,
    )
    ranked = sorted(measured.homes, key=lambda home: seeded_uniform(0.0, 1.0, "draw", draw, home.home_id))
    chosen = sorted(ranked[:homes], key=lambda home: home.home_id)
    name = f"{configuration.name} {measured.file.name.split('.')[0]} draw {draw}"
    return community_of(measured, weather, chosen, configuration.equipment, name=name)


def _as_configuration(model: str | Configuration) -> Configuration:
    return load_model(model) if isinstance(model, str) else model
