"""`wattloom market import-homes`, `export-homes`, `homes`, `customer` and `invite-homes`."""

import time
from contextlib import closing
from datetime import datetime
from pathlib import Path
from typing import Annotated

import msgspec
import typer
from msgspec.structs import replace

from identity import files
from market.billing.bank.items import open_items
from market.commands.options import Folder, HomeName, PortalUrl, day_option, open_market
from market.households.household import Household
from market.meter_files.tables.code_pages import CODE_PAGES
from market.office.cells import CellProblem, printable
from market.office.current_day import clock_today, market_now_s, market_today
from market.office.customers.customer_cells import cells_of_home
from market.office.customers.home_cells import home_cells
from market.office.customers.home_table import read_home_table
from market.office.customers.lookup import customer_of
from market.office.homes import importing
from market.office.homes.importing import HomeChange, ImportResult, Remark
from market.office.homes.search import HomeState, describe_homes, find_homes
from market.storage.folder import Town
from market.storage.records import Records
from wattloom.terminal import AsJson, fail, show_json, show_progress, show_table, tell, warn

Apply = Annotated[bool, typer.Option("--write", help="Make the changes, instead of only showing them.")]
Semicolons = Annotated[
    bool, typer.Option("--semicolons", help="Separate cells by semicolons, as a German spreadsheet expects.")
]


def import_homes(
    folder: Folder,
    file: Annotated[
        Path, typer.Argument(help="CSV file or workbook with a row for each home, such as homes.csv.")
    ],
    write: Apply = False,
    skip_bad_rows: Annotated[
        bool, typer.Option("--skip-bad-rows", help="Take the good rows of a file that also has bad ones.")
    ] = False,
    as_json: AsJson = False,
    resident_since: Annotated[
        datetime | None,
        day_option(
            "Day since which the customers have lived in their homes, such as 2026-01-01, for rows "
            "without resident_since. Readings from then on serve forecasts. Default: unchanged."
        ),
    ] = None,
    encoding: Annotated[
        str,
        typer.Option(
            help=f"Encoding of a CSV file that is not in Unicode, such as {', '.join(CODE_PAGES)}. Default: "
            "windows-1252 if all letters are usual in German or French; otherwise the import asks."
        ),
    ] = "",
) -> None:
    """Import homes, meters, customers and mandates from a table, or show what that would change.

    A file with a bad row changes nothing, and makes the exit code 2. The same file can be imported again.
    `wattloom market export-homes --template` writes an empty one.
    """
    town = Town(folder)
    if encoding and encoding.lower() not in CODE_PAGES:
        fail(f"--encoding {encoding}: write one of {', '.join(CODE_PAGES)}; UTF-8 needs no option")
    try:
        table = read_home_table(file, by_point=town.mode.has_metering_points, encoding=encoding)
    except CellProblem as problem:
        fail(f"{file}: {problem}")
    if resident_since is not None:
        town.require_full_supply("leave out --resident-since")
        for row in table.rows:
            row.cells["resident_since"] = row.cells.get("resident_since") or str(resident_since.date())
    with town.records() as records, show_progress() as shown:
        shown.show(f"{len(table.rows)} rows")
        result = importing.import_homes(
            town,
            records,
            table,
            today=market_today(town, records),
            now_s=market_now_s(town, records),
            apply=write,
            skip_bad_rows=skip_bad_rows,
            clock_day=clock_today(town, records),
        )
    counts = (
        f"{len(result.new)} new, {len(result.changed)} changed, {len(result.unchanged)} unchanged, "
        f"{result.bad_rows} bad rows"
    )
    _report(result, file, as_json=as_json, summary=f"imported: {counts}" if result.is_applied else counts)
    if result.faults and not skip_bad_rows:
        fail("nothing was changed; correct these rows, or take the good ones with --write --skip-bad-rows")
    if not write and (result.new or result.changed):
        tell("nothing was changed; --write imports it")


def export_homes(
    folder: Folder,
    file: Annotated[Path, typer.Argument(help="New CSV file, such as homes.csv.")],
    template: Annotated[
        bool, typer.Option("--template", help="Write only the headings, to fill in.")
    ] = False,
    semicolons: Semicolons = False,
    as_json: AsJson = False,
) -> None:
    """Write all homes and customers to a CSV file, which `import-homes` reads again."""
    town = Town(folder)
    separator = ";" if semicolons else ","
    _require_new(file)
    with town.records() as records:
        count = 0 if template else len(records.households())
        if template:
            data = importing.template(separator=separator, by_point=town.mode.has_metering_points)
        else:
            data = importing.export_homes(town, records, separator=separator)
    files.write_new(file, data, mode=files.PRIVATE)
    if as_json:
        show_json({"file": str(file), "homes": count})
    else:
        typer.echo(f"{file}: {count} homes")


def homes(
    folder: Folder,
    as_json: AsJson = False,
    search: Annotated[
        str,
        typer.Option(
            help='Words of a name, an address or a meter ID, such as "miller 4020". Default: all homes.'
        ),
    ] = "",
    state: Annotated[
        HomeState | None, typer.Option(help="Only homes in this state. Default: all states.")
    ] = None,
) -> None:
    """List or search the homes, with customer, meter IDs, days, last reading and open amount."""
    with open_market(folder) as (town, records):
        today = market_today(town, records)
        households = find_homes(town, records, today=today, search=search, state=state)
        found = describe_homes(town, records, households, today=today)
        statuses = _order_statuses(town, records, households)
    for problem in found.problems:
        warn(problem)
    if as_json:
        listed = [home.pop("household") | home for home in msgspec.to_builtins(found.homes)]
        show_json([home | {"order_status": statuses.get(home["home"])} for home in listed])
        return
    rows = (
        (
            each.household.home,
            *map(printable, (each.name, ", ".join(each.address), "/".join(each.household.meters))),
            each.state.value,
            *(day or "" for day in (each.household.since, each.household.until, each.last_reading)),
            _amount(each.open_cents) if each.open_cents else "",
            *([statuses[each.household.home]] if statuses else []),
        )
        for each in found.homes
    )
    columns = ("home", "name", "address", "meter", "state", "since", "until", "last reading", "open")
    show_table((*columns, "orders") if statuses else columns, rows)


def _order_statuses(town: Town, records: Records, homes: list[Household]) -> dict[str, str]:
    if town.settings.trading.kind != "peer-to-peer":
        return {}
    from market.office.homes.order_status import order_statuses  # it loads the agents' solver

    statuses = order_statuses(town, records, homes, market_now_s(town, records), for_staff=True)
    return {home: status.value for home, status in statuses.items()}


def customer(
    folder: Folder,
    home: HomeName,
    change: Annotated[
        list[str] | None,
        typer.Option(
            "--set",
            metavar="COLUMN=TEXT",
            help='New value of a column of `export-homes`, such as "address=Main Street 1, 4020 Linz"; '
            "iban= empties one. Repeat it for several. Default: show the customer.",
        ),
    ] = None,
    write: Apply = False,
    as_json: AsJson = False,
) -> None:
    """Show a home's customer and invoices, or change name, address, bank account and mandate."""
    town = Town(folder)
    cells = {}
    columns = [*importing.customer_columns(town), *importing.editable_home_columns(town)]
    for column, equals, text in (each.partition("=") for each in change or ()):
        if not equals or column not in columns:
            fail(f"--set {column}: write COLUMN=TEXT with one of {', '.join(columns)}")
        cells[column] = text
    with town.records() as records:
        if (household := records.household(home)) is None:
            fail(f"{home}: is not a home of this market; see wattloom market homes {folder}")
        if cells:
            today = market_today(town, records)
            now_s = market_now_s(town, records)
            table = importing.one_row(home, cells)
            result = importing.import_homes(
                town,
                records,
                table,
                today=today,
                now_s=now_s,
                apply=write,
                clock_day=clock_today(town, records),
            )
            is_saved = result.is_applied and result.changed
            _report(result, None, as_json=as_json, summary="saved" if is_saved else "nothing was changed")
            if result.faults:
                raise typer.Exit(2)
            if result.changed and not write:
                tell("--write saves it")
            return
        found = customer_of(town, records, home)
        facts = home_cells(household) | cells_of_home(found, household, is_member=town.mode.has_member_terms)
    invoices = open_items(town.invoices, home)
    if as_json:
        show_json(facts | {"invoices": invoices})
        return
    show_table(("column", "value"), ((name, _line(text)) for name, text in facts.items() if text))
    if invoices:
        from market.billing.invoicing.ranges import with_printed

        rows = (
            (
                with_printed(each.number, each.printed),
                " to ".join(filter(None, (each.month, each.last_month))),
                each.due_on,
                _amount(each.amount_cents),
                _amount(each.open_cents),
                each.state,
            )
            for each in invoices
        )
        show_table(("invoice", "month", "due on", "amount", "open", "state"), rows)


def invite_homes(
    folder: Folder,
    names: Annotated[
        list[str] | None,
        typer.Argument(metavar="[HOMES]...", help="Names of homes, such as home0001. Default: all."),
    ] = None,
    write: Annotated[
        bool, typer.Option("--write", help="Invite them, instead of only counting them.")
    ] = False,
    letters: Annotated[
        Path | None,
        typer.Option(
            help="New CSV file for a mail merge, such as letters.csv, for homes that get no e-mail. Default: "
            "these homes wait."
        ),
    ] = None,
    again: Annotated[
        bool, typer.Option("--again", help="Also invite homes that were invited before; their old links end.")
    ] = False,
    url: PortalUrl = "",
    semicolons: Semicolons = False,
    as_json: AsJson = False,
) -> None:
    """Invite all homes that have no portal account and no invitation, by e-mail or by letter.

    The customers of homes whose residents a restore has locked get a recovery link for each of them.
    """
    from market.commands.market.portal import last_url
    from market.portal.people.inviting import InvitationMethod, Inviting, Mailed
    from market.portal.proxies import origin_of
    from market.users.user_accounts import Accounts

    town = Town(folder)
    now_s = int(time.time())
    written = list[str]()
    mailed = Mailed([], {})
    url = origin_of(url) if url else last_url(town)
    if write:
        town.require_log()
    with town.records() as records, closing(Accounts.of(town)) as accounts:
        if unknown := [name for name in names or () if records.household(name) is None]:
            fail(f"{unknown[0]}: is not a home of this market; see wattloom market homes {folder}")
        inviting = Inviting(
            town,
            records,
            accounts,
            url=url,
            today=market_today(town, records),
            now_s=now_s,
            again_before_s=now_s + 1 if again else 0,
            only=names or (),
        )
        if write and letters is not None and inviting.ways[InvitationMethod.LETTER]:
            _require_new(letters)
            files.write_new(letters, b"", mode=files.PRIVATE)  # before anybody counts as invited
            written, data = inviting.letters(separator=";" if semicolons else ",")
            files.replace(letters, data, mode=files.PRIVATE)
        if write:
            with show_progress() as shown:
                mailed = inviting.send_mails(progress=lambda count: shown.show(f"{count} e-mails sent"))
    if as_json:
        failed = {home: str(reason) for home, reason in mailed.failed.items()}
        mailed = replace(mailed, failed=failed, problem=str(mailed.problem))
        show_json({"url": url, "ways": inviting.ways, "mailed": mailed, "letters": written})
    elif write:
        typer.echo(
            f"{len(mailed.sent)} e-mails sent, {len(written)} letters{f' in {letters}' * bool(written)}"
        )
    else:
        show_table(("way", "homes"), ((way.value, len(each)) for way, each in inviting.ways.items()))
        tell(f"nobody was invited; --write sends links to {url}")
    if write and letters is None and inviting.ways[InvitationMethod.LETTER]:
        warn(
            f"{len(inviting.ways[InvitationMethod.LETTER])} homes get no e-mail; --letters FILE invites them"
        )
    for home, reason in mailed.failed.items():
        warn(f"{home}: {'counts as invited' if home in mailed.unsure else 'not sent'}: {reason}")
    if mailed.problem or mailed.failed:
        fail(mailed.problem or "some e-mails have failed; check these homes' addresses", exit_code=1)


def _report(result: ImportResult, file: Path | None, *, as_json: bool, summary: str) -> None:
    from market.office.customers.tariff_cells import EARLIER_TARIFFS

    if as_json:
        show_json(result)
        return
    for change in result.new:
        values = {field.column: field.after for field in change.fields}
        points = [field.after for field in change.fields if field.column == "metering_point"]
        meters = points or [f"meter {values['meter']}", f"from {values['since']}"]
        parts = (change.name, values.get("address"), *meters)
        typer.echo(f"new      {change.home}: {_line(', '.join(filter(None, parts)))}")
        _report_prices(change)
    for change in result.changed:
        for column, before, after in map(msgspec.structs.astuple, change.fields):
            if column == EARLIER_TARIFFS:  # the lines of its prices say that in words
                continue
            typer.echo(f"changed  {change.home}, {column}: {_line(before) or '-'} -> {_line(after) or '-'}")
        _report_prices(change)
    for remark in result.warnings:
        warn(_placed(remark, file))
    for remark in result.faults:
        typer.echo(f"error: {_placed(remark, file)}", err=True)
    typer.echo(summary)


def _report_prices(change: HomeChange) -> None:
    for period in change.prices:
        typer.echo(f"prices   {change.home}, {_line(str(period.message()))}")


def _placed(remark: Remark, file: Path | None) -> str:
    has_command = remark.remedy in ("move", "change-meter")
    sentence = remark.sentence + (f" (wattloom market {remark.remedy})" if has_command else "")
    if file is None:
        return ": ".join(filter(None, (remark.column, sentence)))
    place = (str(file), remark.line and f"line {remark.line}", remark.column and f"column {remark.column}")
    return f"{', '.join(str(each) for each in place if each)}: {sentence}"


def _require_new(file: Path) -> None:
    if file.exists():
        fail(f"{file}: exists already; name a new file")


def _line(text: str) -> str:
    return printable(text.replace("\n", ", "))


def _amount(cents: int) -> str:
    return f"{cents / 100:.2f}"
