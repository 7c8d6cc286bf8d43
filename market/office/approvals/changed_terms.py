"""Preview and carry out changed terms: those that correct invoiced months, and a family's bank account."""

from datetime import date

from market.office.approval_requests.guarded_actions import ChangedTerms, ChangedWeights, MemberPrices
from market.office.approval_requests.previews import Preview
from market.office.cells import BadCells
from market.office.customers.home_table import HomeTable, Row
from market.office.homes.importing import import_homes, import_preview, one_row
from market.office.homes.other_meters import plan_weights, save_weights, weights_preview
from market.storage.folder import Town
from market.storage.records import Records
from market.storage.records.change_log import ChangeAuthor


def run_changed_terms(
    action: ChangedTerms,
    town: Town,
    records: Records,
    *,
    today: date,
    now_s: int,
    by: ChangeAuthor,
    write: bool,
) -> Preview:
    """Return what changed terms do; with `write`, store them. Raise `BadCells` if they no longer fit."""
    if not isinstance(action, ChangedWeights):
        if isinstance(action, MemberPrices):
            rows = [Row(line, dict(cells)) for line, cells in action.rows.items()]
            table = HomeTable(rows, {}, [], by_point=action.by_point)
        else:
            table = one_row(action.home, action.cells)
        result = import_homes(
            town, records, table, today=today, now_s=now_s, apply=write, by=by, is_approved=True
        )
        if result.faults:
            raise BadCells([])
        return import_preview(result)
    meter = records.household(action.meter)
    if meter is None:
        raise BadCells([])
    preview = weights_preview(town, plan_weights(town, records, meter, action.cells, today=today))
    if write:
        save_weights(town, records, meter, action.cells, today=today, by=by, is_approved=True)
    return preview
