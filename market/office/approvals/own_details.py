"""What a family changes itself: its addresses at once, and its bank account once staff approve it."""

import secrets
from datetime import date
from typing import Final

from market.office.approval_requests.guarded_actions import NewBankAccount
from market.office.approval_requests.store import (
    ApprovalRequest,
    close_request,
    store_request,
    waiting_requests,
)
from market.office.cells import Cells, Say
from market.office.current_day import market_now_s
from market.office.homes.importing import ImportResult, import_homes, import_preview, one_row
from market.storage.folder import Town
from market.storage.records import Records
from market.storage.records.change_log import ChangeAuthor, ChangeWay

RESIDENT: Final = ChangeAuthor(ChangeWay.RESIDENT)
"""It does not name the account, because that name must not outlast the home's erasure."""


def change_details(
    town: Town, records: Records, home: str, cells: Cells, *, today: date, say: Say, apply: bool = True
) -> ImportResult:
    """Change cells of a home's customer in its own name, with the checks of a clerk's edit."""
    now_s = market_now_s(town, records)
    table = one_row(home, cells)
    return import_homes(
        town,
        records,
        table,
        today=today,
        now_s=now_s,
        apply=apply,
        say=say,
        by=RESIDENT,
    )


def bank_cells(iban: str, holder: str, bic: str, *, mandate_on: date | None) -> dict[str, str]:
    """Return the cells of a new bank account. The old mandate ends, because it names the old account."""
    return {
        "iban": iban,
        "account_holder": holder,
        "bic": bic,
        "mandate_reference": f"P-{mandate_on:%Y%m%d}-{secrets.token_hex(4).upper()}" if mandate_on else "",
        "mandate_signed_on": str(mandate_on or ""),
        "mandate_last_used_on": "",
    }


def request_bank_account(records: Records, home: str, cells: Cells, preview: ImportResult) -> None:
    """Ask staff to approve the previewed bank account, in place of any that the home has asked for before."""
    withdraw_bank_account(records, home)
    [change] = preview.changed
    cleaned = {each.column: each.after for each in change.fields}
    action = NewBankAccount(home=home, cells={**cells, **cleaned})
    store_request(records, RESIDENT, action, import_preview(preview))


def withdraw_bank_account(records: Records, home: str) -> None:
    """End a home's request for a new bank account, if it has one."""
    for request, _ in _bank_requests(records, home):
        close_request(records, RESIDENT, request, "rejected")


def requested_bank_account(records: Records, home: str) -> NewBankAccount | None:
    """Return the bank account of a home that waits for approval."""
    return next((action for _, action in _bank_requests(records, home)), None)


def _bank_requests(records: Records, home: str) -> list[tuple[ApprovalRequest, NewBankAccount]]:
    return [
        (request, request.action)
        for request in waiting_requests(records)
        if isinstance(request.action, NewBankAccount) and request.action.home == home
    ]
