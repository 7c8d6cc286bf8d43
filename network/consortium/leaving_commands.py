"""The commands of `wattloom network` by which a member leaves, or is removed.

Each command imports what it needs, so that the other commands of `wattloom network` start fast.
"""

from datetime import UTC, date, datetime
from typing import TYPE_CHECKING, Annotated

import typer

from network.consortium.governance_commands import As, Network, answered
from network.consortium.layout import NetworkFolder
from wattloom.terminal import AsJson, fail, show_json, show_table, tell

if TYPE_CHECKING:
    from network.consortium.checklist import Checklist, Item

Member = Annotated[str, typer.Argument(help="Organisation that leaves or has left, such as hill.")]


def _day(typed: str) -> date:
    try:
        return date.fromisoformat(typed)
    except ValueError:
        raise typer.BadParameter("write year, month and day, such as 2027-03-31") from None


def leave_command(
    network: Network,
    organisation: As,
    last_day: Annotated[
        date | None,
        typer.Option(
            parser=_day,
            metavar="DAY",
            help="Last day that your market delivers, such as 2027-03-31. Default: none, for --stay.",
        ),
    ] = None,
    stay: Annotated[bool, typer.Option("--stay", help="Take back the last day that you have named.")] = False,
) -> None:
    """Step 1, for the member that leaves: name the last day of your market.

    The market then opens no later days, but still bills, corrects and books.
    """
    from chaincode.metering.records import PageOfPeriods, Period
    from chaincode.registry.records import LastDay
    from network.client import list_all
    from network.consortium.checklist import EPOCH, read_checklist, read_departure
    from network.consortium.governance import administrator_client

    if stay == (last_day is not None):
        fail("give either --last-day DAY, or --stay")
    with answered(), administrator_client(NetworkFolder.open(network), organisation) as client:
        read_departure(client, organisation)  # explains what is missing under earlier rules
        if last_day is None:
            client.submit("governance:name_last_day", LastDay(day=None))
            typer.echo(f"{organisation} stays, and its market opens the coming days again")
            return
        periods = list_all(client, "metering:list_periods", PageOfPeriods(organisation=organisation), Period)
        # A period's middle lies on its own day in UTC, whatever the market's time zone is.
        middles_s = [(period.slot_start_s + period.end_s) // 2 for period in periods]
        earliest = datetime.fromtimestamp(max([client.describe().block_time_s, *middles_s]), UTC).date()
        if not earliest <= last_day <= date(2200, 1, 1):
            fail(f"--last-day: name {earliest} or a later day, because days that are open cannot be closed")
        client.submit("governance:name_last_day", LastDay(day=(last_day - EPOCH).days))
        _show(read_checklist(client, organisation))
    command = f"wattloom network remove-member FOLDER {organisation} --as ORGANISATION"
    tell(f"when this is settled, each member runs: {command}")


def checklist_command(network: Network, member: Member, as_json: AsJson = False) -> None:
    """Show what a member's leaving would leave open, or a former member's final statement.

    The exit code is 1 while something is open.
    """
    from network.consortium.checklist import read_checklist
    from network.consortium.governance import member_client

    with answered(), member_client(NetworkFolder.open(network)) as client:
        found = read_checklist(client, member)
    if as_json:
        lines = [
            {"subject": item.subject, "is_open": item.is_open, "text": str(item.message)}
            for item in found.items
        ]
        show_json({"departure": found.departure, "items": lines})
    else:
        _show(found)
    raise typer.Exit(1 if found.open_items else 0)


def remove_member_command(network: Network, member: Member, organisation: As) -> None:
    """Step 2, for each member: vote to remove a member, with or without its help.

    The first member's command also makes the proposal. Run it again after the vote, to take the former
    member's nodes out of your folder.
    """
    from network.consortium import removing
    from network.consortium.checklist import read_checklist
    from network.consortium.governance import administrator_client

    folder = NetworkFolder.open(network)
    with answered(), administrator_client(folder, organisation) as client:
        removing.name_observers(client, folder)
        before = read_checklist(client, member)
        if before.departure.is_member:
            for item in before.items:
                tell(_line(item))
        if member == organisation:
            removing.vote_for_own_removal(client, folder, member, typer.echo)
            return
        if not removing.vote_for_removal(client, folder, member, typer.echo):
            typer.echo("run this command again when the others have voted")
            return
        _show(read_checklist(client, member))
    gateways = [node.gateway for node in removing.known_nodes(folder) if node.organisation == member]
    removing.stop_trusting(folder, member)
    if gateways:
        typer.echo(f"if `gateways` in your market.toml has {', '.join(gateways)}, delete that there")
        typer.echo("if you run `wattloom neutral`, restart it")


def _show(found: "Checklist") -> None:
    from network.consortium.checklist import money

    departure = found.departure
    if departure.final is not None:
        removed = datetime.fromtimestamp(departure.final.removed_at_s, UTC)
        typer.echo(f"final statement of {departure.organisation}, removed on {removed:%Y-%m-%d %H:%M} UTC")
        rows = [(debt.debtor, debt.creditor, str(money(debt.amount_nano))) for debt in departure.final.debts]
        if rows:
            show_table(("debtor", "creditor", "amount"), rows)
        else:
            typer.echo("nothing was owed")
    elif not departure.is_member:
        typer.echo(f"{departure.organisation} is no member any more")
    for item in found.items:
        typer.echo(_line(item))


def _line(item: "Item") -> str:
    state = "open" if item.is_open else "ok"
    return f"{state:4}  {item.subject}: {item.message}"
