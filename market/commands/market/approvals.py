"""`wattloom market approvals`: the requests that wait for a second person."""

from typing import TYPE_CHECKING, Annotated

import typer

from market.commands.options import Folder, open_market
from market.office.cells import printable
from market.office.changes.change_log import command_user
from market.office.current_day import bank_today
from market.storage.ledger import endpoint_of
from market.units import money
from network.client import ClientError
from wattloom.terminal import AsJson, fail, show_json, show_table, tell, warn

if TYPE_CHECKING:
    from market.office.approval_requests.previews import Preview
    from market.office.approval_requests.store import ApprovalRequest


def approvals(
    folder: Folder,
    number: Annotated[
        int | None, typer.Argument(help="Request to show in full, such as 17. Default: list all.")
    ] = None,
    approve: Annotated[
        bool, typer.Option("--approve", help="Carry out this request of a colleague.")
    ] = False,
    reject: Annotated[bool, typer.Option("--reject", help="End this request without effect.")] = False,
    as_json: AsJson = False,
) -> None:
    """Show, approve or reject the payouts, credits and other requests that wait for a second person.

    The limit is 500 once there are two staff accounts, or `approval_above` under [accounts] in market.toml.
    """
    from market.office.approval_requests.guarded_actions import has_amount
    from market.office.approval_requests.store import waiting_requests
    from market.office.approvals.service import ApprovalService  # loads slowly

    if (approve and reject) or (number is None and (approve or reject)):
        fail("name one request by its number, with either --approve or --reject")
    with open_market(folder) as (town, records):
        waiting = waiting_requests(records)
        if number is None:
            return show_json(waiting) if as_json else _list(waiting)
        if (request := next((each for each in waiting if each.number == number), None)) is None:
            fail(f"{number}: no such request waits; see `wattloom market approvals {folder}`")
        ledger = endpoint_of(town)
        today = bank_today(town, records, ledger.clock)
        now_s = int(ledger.clock())
        desk = ApprovalService(town, records, lambda: ledger, today, now_s, command_user())
        if reject:
            desk.reject(request)
            return tell(f"request {number} is rejected")
        try:
            preview = desk.preview(request)
            if approve and not desk.approve(request):
                fail(
                    "your approval is stored; payouts need two people, so a colleague must approve too",
                    exit_code=1,
                )
        except ClientError as error:
            fail(f"the ledger fails: {error}; see that the market runs", exit_code=1)
    if as_json:
        return show_json(preview)
    _list([request])
    _show(preview, has_amounts=has_amount(request.action))
    return tell(f"request {number} is carried out" if approve else "nothing is booked without --approve")


def _list(waiting: "list[ApprovalRequest]") -> None:
    from market.office.approval_requests.guarded_actions import has_amount, kind_of

    rows = [
        (
            e.number,
            kind_of(e.action),
            money(e.cents) if has_amount(e.action) else "",
            printable(f"{e.by.way} {e.by.name}"),
        )
        for e in waiting
    ]
    if rows:
        show_table(("request", "kind", "amount", "made by"), rows)
    else:
        typer.echo("nothing waits for a second person")


def _show(preview: "Preview", *, has_amounts: bool) -> None:
    rows = [(each.home, each.invoice or "", each.iban, money(each.cents)) for each in preview.lines]
    if preview.last:
        last = {line.home: f"{money(line.cents)} to {line.iban}" for line in preview.last}
        compared = [(*row, last.get(str(row[0]), "")) for row in rows]
        show_table(("home", "invoice", "IBAN", "amount", "last payout"), compared)
    elif has_amounts:
        show_table(("home", "invoice", "IBAN", "amount"), rows)
    if preview.earlier:
        rows = [(line.home, line.invoice or "", line.iban, money(line.cents)) for line in preview.earlier]
        show_table(("home", "invoice", "IBAN", "already paid without approval"), rows)
    for change in preview.changes or ():
        subject = f"{change.subject} {change.home}".strip()
        typer.echo(printable(f"change {change.number}, {subject}, by {change.by.way} {change.by.name}"))
        for field in change.fields:
            typer.echo(
                "  " + printable(f"{field.column}: {field.before or '(blank)'} -> {field.after or '(blank)'}")
            )
    for line in preview.note.splitlines():
        typer.echo(printable(line))
    if preview.is_sample:
        warn("this preview covers only some customers; the correction applies to all")
