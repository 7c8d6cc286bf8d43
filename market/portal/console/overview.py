"""The console's first page: items that need attention, the clerk's work, and a day of the market."""

import shlex
from collections.abc import Sequence
from datetime import timedelta
from functools import partial
from math import ceil, floor, log10
from typing import NamedTuple

import msgspec
from flask import Blueprint, Response, request
from sqlalchemy.exc import SQLAlchemyError

from market.office.next_steps import NextSteps, next_steps
from market.portal import axes, charts
from market.portal.chart_periods import Period, asked_period, days_of
from market.portal.console import exports
from market.portal.console.ledger import read_ledger, unanswered
from market.portal.console.market_day import BilledDay, MarketDay, last_billed_day, market_day, with_ledger
from market.portal.console.office_work import RunUnderWay, run_under_way, waiting_work
from market.portal.console.proposals import ShownProposal, awaiting_vote
from market.portal.console.words import day_of_text, rounded
from market.portal.context import the_portal
from market.portal.health import shown_checks
from market.portal.language import gettext, translated
from market.portal.money.community import DaySurplus, surplus_days
from market.portal.responses import PageResponse, show
from market.portal.trading.price_days import DayPrices, price_days
from market.service.health.mechanisms import Mechanism, mechanisms
from network.client import ClientError
from wattloom.health import Check, State, reason_of, worst

bp = Blueprint("overview", __name__)


class Overview(msgspec.Struct, frozen=True, kw_only=True):
    """The town's checks, the worst first, and a day of its market.

    Fields
    ------
    state : the worst of the checks
    proposals : those that wait for the utility's vote
    at_s, market : the market's time and day; None while a database is away
    problem : why the market is missing, or lacks what only the ledger knows
    next_steps : a treasurer's progress with the last invoice period; None in a utility's market
    period : that of the charts; it ends with the market's day
    surplus_days, price_days : the billed days and all days of a week or a month, the oldest first
    last_billed : the newest day with bills, in a market that bills each morning
    invoice_run : the run that is writing invoices, or was interrupted
    waiting : by kind, how many things wait for a person with the account's permissions
    mechanisms : whether planning, the auction and private trades are ready
    """

    organisation: str
    state: State
    checks: list[Check]
    proposals: list[ShownProposal]
    at_s: int | None
    market: MarketDay | None
    problem: str
    next_steps: NextSteps | None = None
    period: Period = "day"
    surplus_days: list[DaySurplus] = []
    price_days: list[DayPrices] = []
    last_billed: BilledDay | None = None
    invoice_run: RunUnderWay | None = None
    waiting: dict[str, int] = {}
    mechanisms: list[Mechanism] = []


class LogChart(NamedTuple):
    """Paths of residuals over iterations, as multiples of their tolerances, on a logarithmic scale.

    `values` are the texts that a pointer shows.
    """

    primal: str
    dual: str
    tolerance: str
    y: axes.Axis
    x: axes.Axis
    values: list[str]


@bp.get("/console", endpoint="show")
@bp.get("/console.json", endpoint="as_json")
def overview() -> PageResponse[Overview]:
    """Show what needs attention, the last billed day, and today's market or that of `day`.

    The charts cover the `period` that ends with that day: `day`, `week` or `month`.
    """
    portal = the_portal()
    day = day_of_text(request.args.get("day", ""))
    period = asked_period()
    checks = shown_checks()
    at_s, market, proposals, problem = None, None, [], ""
    steps, surplus, prices = None, [], []
    billed, run, waiting = None, None, {}
    readiness = []
    try:
        at_s = int(portal.now_s())
        steps = next_steps(portal.town, portal.records, portal.local(at_s).date())
        market = market_day(portal, day or portal.local(at_s).date())
        if portal.town.mode.opens_days_ahead:
            billed = last_billed_day(portal, portal.local(at_s).date())
        readiness = mechanisms(portal.town, portal.records, portal.health.homes(), checks, at_s)
        run = run_under_way(portal)
        waiting = waiting_work(portal)
        if period != "day":
            surplus = surplus_days(portal, days_of(period, market.day))
            prices = price_days(portal, period, market.day)
        if not _is_ledger_away(checks):
            with read_ledger() as reader:
                market, proposals = with_ledger(market, portal, reader.client), awaiting_vote(reader.client)
    except SQLAlchemyError as error:
        problem = gettext("The market cannot be shown: %(reason)s", reason=translated(reason_of(error)))
    except ClientError as error:
        problem = unanswered(error)
    figures = Overview(
        organisation=portal.town.settings.organisation,
        state=worst(checks),
        checks=checks,
        proposals=proposals,
        at_s=at_s,
        market=market,
        problem=problem,
        next_steps=steps,
        period=period,
        surplus_days=surplus,
        price_days=prices,
        last_billed=billed,
        invoice_run=run,
        waiting=waiting,
        mechanisms=readiness,
    )
    folder = shlex.quote(str(portal.town.path.resolve()))
    return show("overview.html", figures, log_chart=log_chart, one_day=timedelta(days=1), folder=folder)


@bp.get("/console/day.csv")
def day_as_csv() -> Response:
    """Return the community's energy and prices in each slot of today, or of `day`."""
    portal = the_portal()
    day = market_day(portal, day_of_text(request.args.get("day", "")) or portal.today())
    session = day.sessions[0].session
    columns = {
        "homes_reporting": day.energy.reporting,
        "drawn_wh": day.energy.drawn_wh,
        "fed_in_wh": day.energy.fed_in_wh,
        "utility_nano_per_wh": day.utility_nano_per_wh,
        "feed_in_nano_per_wh": day.feed_in_nano_per_wh,
        "session_nano_per_wh": session.prices_nano_per_wh if session else (),
    }
    rows = (
        (exports.iso(start_s), *(each[slot] if slot < len(each) else None for each in columns.values()))
        for slot, start_s in enumerate(portal.slots_of(day.day))
    )
    return exports.table(f"market-{day.day}", ("slot_start", *columns), rows)


def log_chart(primal: Sequence[int], dual: Sequence[int], tolerances: tuple[int, int]) -> LogChart:
    """Return the SVG paths of both residuals on a log scale, cut off at a hundredth of the tolerance."""
    rows = [
        [max(-2.0, log10(max(value, 1) / max(tolerance, 1))) for value in row]
        for row, tolerance in zip((primal, dual), tolerances, strict=True)
    ]
    top = max(1, *(ceil(max(row)) for row in rows))
    bottom = min(-1, *(floor(min(row)) for row in rows))

    def path(row: Sequence[float]) -> str:
        row = row if len(row) > 1 else [*row, *row]
        across = charts.WIDTH / (len(row) - 1)
        down = charts.HEIGHT / (top - bottom)
        return "M" + " L".join(f"{at * across:.1f},{(top - each) * down:.1f}" for at, each in enumerate(row))

    y = axes.powers_of_ten(bottom, top, unit=gettext("× tolerance"))  # noqa: RUF001
    x = axes.numbers(1, len(primal), unit=gettext("Iteration"))
    labels = (f"{gettext('Iteration')} {number}" for number in range(1, len(primal) + 1))
    series = [
        (gettext("primal residual"), primal, partial(_multiple, tolerance=tolerances[0])),
        (gettext("dual residual"), dual, partial(_multiple, tolerance=tolerances[1])),
    ]
    return LogChart(path(rows[0]), path(rows[1]), path([0]), y, x, axes.readings(labels, series))


def _multiple(residual: int, tolerance: int) -> str:
    return f"{rounded(residual / max(tolerance, 1))} {gettext('× tolerance')}"  # noqa: RUF001


def _is_ledger_away(checks: Sequence[Check]) -> bool:
    """Tell whether the ledger is known to be unreachable; a town's own ledger runs inside its service."""
    states = {each.key: each.state for each in checks}
    if "ledger.gateways" in states:
        return states["ledger.gateways"] is State.FAILING
    return states.get("market.service", State.OK) is not State.OK
