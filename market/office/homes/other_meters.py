"""Enter who pays for a common meter, such as that of the stairs, or for a member's further meter."""

from collections.abc import Mapping, Sequence
from datetime import date
from decimal import Decimal
from typing import Final

from market.billing.bills.key import BillingError
from market.billing.customers import Customer
from market.billing.invoicing.meter_weights import (
    MeterWeights,
    Weights,
    add_weights,
    read_weights,
    weights_in,
    with_next_tenants,
)
from market.billing.invoicing.months import months_later
from market.billing.invoicing.numbering import writing
from market.households.household import Household
from market.office.approval_requests.guarded_actions import ChangedWeights
from market.office.approval_requests.previews import Preview, PreviewLine
from market.office.approval_requests.store import ApprovalNeeded, store_request
from market.office.cells import BadCells, CellProblem, Cells, noting, read_day
from market.office.changes.change_log import log_action
from market.office.customers.second_person import has_four_eyes
from market.office.invoice_runs.progress import forget_preview
from market.office.invoice_runs.report import invoiced_through
from market.office.prices.price_kinds import Limits, read_number
from market.storage.folder import Town
from market.storage.records import Records
from market.storage.records.change_log import ChangeAuthor, ChangeSubject

WEIGHT: Final = Limits(1_000_000, 2, ("%", "\N{PER MILLE SIGN}", "m²", "m2"))
TIMEOUT_S: Final = 5.0


def weight_cell(home: str) -> str:
    """Return the name of a member's cell in the form."""
    return f"weight-{home}"


def first_month(town: Town, records: Records, meter: Household) -> date:
    """Return the first month of a meter that no invoice run has covered yet."""
    through = invoiced_through(town, records)
    begin = max(meter.since or date.min, town.tariff().valid_from).replace(day=1)
    return max(begin, months_later(through, 1)) if through else begin


def save_weights(
    town: Town,
    records: Records,
    meter: Household,
    cells: Cells,
    *,
    today: date,
    by: ChangeAuthor,
    is_approved: bool = False,
) -> None:
    """Store a meter's weights from the month in the cell `since`. The next run corrects invoiced months.

    Raises
    ------
    BadCells : with a problem for each cell that cannot be used
    BillingError : the market has no such meters, or invoices are being written
    ApprovalNeeded : the weights change invoiced months, and wait for a second person
    """
    if not town.mode.has_other_meters:
        raise BillingError("only a community that supplies its members in full can split a meter")
    with writing(town.invoices, patience_s=TIMEOUT_S):
        new = plan_weights(town, records, meter, cells, today=today)
        if not is_approved and new.since < first_month(town, records, meter) and has_four_eyes(town):
            typed = {weight_cell(home): str(weight) for home, weight in new.weights.items()}
            action = ChangedWeights(meter=meter.home, cells=typed | {"since": str(new.since)})
            raise ApprovalNeeded(town, store_request(records, by, action, weights_preview(town, new)))
        _store(town, records, new, by)


def plan_weights(
    town: Town, records: Records, meter: Household, cells: Cells, *, today: date
) -> MeterWeights:
    """Return the weights that a form's cells state. May raise `BadCells`."""
    problems = list[CellProblem]()
    weights = Weights()
    for home in (each.home for each in records.households() if each.home != meter.home):
        with noting(problems):
            text = cells.get(weight_cell(home), "").strip()
            if weight := read_number(text or "0", weight_cell(home), WEIGHT):
                weights[home] = weight
    with noting(problems):
        since = _read_month(town, records, meter, cells, today=today, is_split=bool(weights))
    if problems:
        raise BadCells(problems)
    new = MeterWeights(meter=meter.home, since=since, weights=weights, entered_on=today)
    entries = read_weights(town.invoices)
    _require_no_chain(new, entries)
    _require_no_ignored_zero(new, entries, records.households(), cells)
    return new


def weights_preview(town: Town, new: MeterWeights) -> Preview:
    """Return what a second person sees of new weights."""
    before = _as_text(_weights_before(town, new)) or "\N{EN DASH}"
    note = f"{new.meter}, {new.since}: {before} → {_as_text(new.weights)}"
    return Preview(lines=[PreviewLine(home=new.meter, cents=0)], note=note)


def further_meters(
    added: list[Household],
    homes: Mapping[str, Household],
    customers: Mapping[str, Customer],
    meters: set[str],
) -> dict[str, str]:
    """Return the member of each new home that repeats the number and the name of a member at the same time.

    `meters` are the homes that members pay for already.
    """
    members = dict[tuple[str, str], list[Household]]()
    found = {}
    new = {each.home for each in added}
    for home in sorted(homes.values(), key=lambda each: each.home in new):
        if home.home in meters or not (customer := customers.get(home.home)) or not customer.number:
            continue
        alike = members.setdefault((customer.number, customer.name.casefold()), [])
        first = home.since or date.min
        last = home.until or date.max
        member = next(
            (it for it in alike if (it.since or date.min) <= first and last <= (it.until or date.max)), None
        )
        if member is not None and home.home in new:
            found[home.home] = member.home
        else:
            alike.append(home)
    return found


def add_further_meter(
    town: Town, records: Records, meter: Household, member: str, *, today: date, by: ChangeAuthor
) -> None:
    """Bill a new home's meter to a member from its first month on. The caller holds the invoices' lock."""
    since = (meter.since or today).replace(day=1)
    _store(
        town,
        records,
        MeterWeights(meter=meter.home, since=since, weights={member: Decimal(1)}, entered_on=today),
        by,
    )


def _read_month(
    town: Town, records: Records, meter: Household, cells: Cells, *, today: date, is_split: bool
) -> date:
    from market.billing.invoicing.documents import invoices_of  # loads slowly

    if (since := read_day(cells.get("since", ""), "since")) is None or since.day != 1:
        raise CellProblem("write the first day of a month", "since")
    free = first_month(town, records, meter)
    own = [months_later(month, 1) for each in invoices_of(town.invoices, meter.home) for month in each.months]
    earliest = max([min(town.earliest_day(today).replace(day=1), free), *own]) if is_split else free
    if since < earliest:
        raise CellProblem("the earliest possible day is %(day)s", "since", day=earliest)
    return since


def _require_no_chain(new: MeterWeights, entries: list[MeterWeights]) -> None:
    """Refuse weights by which one split meter would pay for another, because it gets no invoice."""
    for month in {new.since, *(each.since for each in entries if each.since > new.since)}:
        others = {meter: own for meter, own in weights_in(entries, month).items() if meter != new.meter}
        if split := sorted(new.weights.keys() & others.keys()):
            problem = CellProblem(
                "other members pay for this meter, so it cannot have a weight", weight_cell(split[0])
            )
            raise BadCells([problem])
        if new.weights and any(new.meter in each for each in others.values()):
            raise BadCells(
                [CellProblem("this meter's member pays for another meter; remove that weight first", "since")]
            )


def _require_no_ignored_zero(
    new: MeterWeights, entries: list[MeterWeights], homes: Sequence[Household], cells: Cells
) -> None:
    """Refuse to set a tenant's weight to zero, or to clear it, if the previous tenant's would replace it."""
    so_far = with_next_tenants(weights_in(entries, date.max).get(new.meter, {}), homes)
    for home in sorted(with_next_tenants(new.weights, homes).keys() - new.weights.keys()):
        text = cells.get(weight_cell(home))
        if text is not None and (text.strip() or home in so_far):
            problem = CellProblem(
                "this member would take over the previous tenant's weight; remove that weight too",
                weight_cell(home),
            )
            raise BadCells([problem])


def _store(town: Town, records: Records, new: MeterWeights, by: ChangeAuthor) -> None:
    records.require_writable()
    before = {"meter_weights": _as_text(_weights_before(town, new))}
    add_weights(town.invoices, new)
    after = {"meter_weights": _as_text(new.weights), "since": str(new.since)}
    log_action(records, by, ChangeSubject.TERMS, new.meter, before, after)
    forget_preview(town)


def _weights_before(town: Town, new: MeterWeights) -> Weights:
    return weights_in(read_weights(town.invoices), new.since).get(new.meter, {})


def _as_text(weights: Weights) -> str:
    return ", ".join(f"{home} {weight}" for home, weight in sorted(weights.items()))
