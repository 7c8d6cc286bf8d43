"""`wattloom market backup`, and the commands that verify and restore a backup."""

import os
import re
import shlex
from collections.abc import Iterator, Sequence
from datetime import UTC, datetime
from pathlib import Path
from typing import TYPE_CHECKING, Annotated

import typer

from identity.backups.encryption import BackupKeyError
from identity.backups.recovery_code import RecoveryCode
from identity.backups.terminal import (
    Confirm,
    Key,
    New,
    entered_keys,
    show_or_confirm,
    warn_of_unconfirmed_code,
)
from identity.certificates import Authority
from market.commands.options import Folder
from market.storage.folder import Town
from market.units import money
from wattloom.terminal import AsJson, fail, is_address, show_facts, show_progress, tell, warn

if TYPE_CHECKING:  # they load SQLAlchemy and the portal, which other commands should not wait for
    from market.backup.catching_up import Missed
    from market.backup.lost_invoices import Resumed
    from market.backup.restoring import Restored
    from market.backup.tar_file import MarketDescription


File = Annotated[
    Path,
    typer.Argument(help="Backup of a market, such as town-20261224T030000Z-1f0c9a2e.tar.gz.age."),
]

MAX_INVOICE = 10**9
LAST_INVOICE = (
    "Highest invoice number that the old machine has written, such as 240; 0 if it never wrote one. "
    "With number ranges, repeat it with the last printed number of each range and year, such as RE-2027-0007."
)


def backup(
    folder: Folder,
    to: Annotated[
        Path,
        typer.Option(
            help="Folder in which the backup is named by its time, such as backups; or a new file, such as "
            "town.tar.gz.age."
        ),
    ],
    keep: Annotated[
        int | None,
        typer.Option(
            min=1,
            help="Number of this market's whole backups to keep in that folder, such as 30; older ones are "
            "deleted. Default: all.",
        ),
    ] = None,
    as_json: AsJson = False,
    encrypt_to: Annotated[
        list[str] | None,
        typer.Option(
            metavar="KEY",
            help="Public key of age whose private key shall open the backup too, such as age1ql3z…; repeat "
            "it for several. Default: only the recovery code opens it.",
        ),
    ] = None,
    monthly_parts: Annotated[
        bool,
        typer.Option(
            "--monthly-parts",
            help="Store each month's invoices and meter files once, in a folder beside the backup, where "
            "later backups reuse them. Always copy that folder with the backup. Default: one file, until "
            "the market is too large for it.",
        ),
    ] = False,
) -> None:
    """Write an encrypted backup of the whole market, also while it runs.

    The market's recovery code opens it. The exit code is 1 if a part of the market was damaged already; the
    file is kept all the same. An invoice's PDF can be generated again, so its loss only gives a warning.
    """
    from market.backup import taking, tar_file
    from wattloom.processes import cleaning_up_when_stopped

    if keep is not None and not to.is_dir():
        fail(f"--keep: needs a folder, and --to {to} is none; make it first")
    town = Town(folder)
    with cleaning_up_when_stopped(), show_progress() as shown:
        taken = taking.back_up(
            town, to, encrypt_to=encrypt_to or (), monthly_parts=monthly_parts, keep=keep, tell=shown.show
        )
    facts = {"file": str(taken.file), "bytes": taken.file.stat().st_size, **_shown(taken.facts)}
    if monthly_parts or taken.parts:
        facts["parts"] = len(taken.parts)
        facts["new_parts"] = len(taken.new_parts)
        facts["new_part_bytes"] = sum(part.size for part in taken.new_parts)
    show_facts(facts | {"deleted": len(taken.deleted)}, as_json=as_json)
    if taken.parts:
        parts = tar_file.parts_folder(taken.file.parent, taken.facts.market)
        tell(f"it needs its monthly parts: always copy the folder {parts} with it")
    tell("it is encrypted: keep it on another machine, and the recovery code in a third place")
    if taken.temporary_key:
        warn(
            f"{taken.temporary_key} opens this backup, and lies beside it until the new recovery code is "
            f"confirmed. Without that file, the backup cannot be restored without the code; print it with "
            f"`{_code_command(folder)}`, and type it back with --confirm"
        )
    elif not encrypt_to and RecoveryCode(town.keys).awaits_confirmation():
        warn_of_unconfirmed_code(_code_command(folder))
    for path in taking.named_elsewhere(town):
        warn(f"{path} is outside the market's folder, and not in the backup")
    for omission in taken.left_out:
        warn(f"{omission}; it is not in the backup")
    for warning in taken.warnings:
        warn(warning)
    if taken.problems:
        fail(
            f"the market is damaged, and so is its backup: {'; '.join(map(str, taken.problems))}", exit_code=1
        )


def recovery_code(folder: Folder, confirm: Confirm = False, new: New = False) -> None:
    """Show the recovery code that opens the market's backups, or confirm that you have printed it."""
    town = Town(folder)
    if os.geteuid() == 0 and town.path.stat().st_uid != 0:
        fail(f"{folder}: root would leave files that the market cannot use; run it as the owner")
    show_or_confirm(RecoveryCode(town.keys), _code_command(folder), confirm=confirm, new=new)


def _code_command(folder: Path) -> str:
    return f"wattloom market recovery-code {shlex.quote(str(folder))}"


def backup_key(
    file: Annotated[Path, typer.Argument(help="New file for the private key, such as backup.key.")],
) -> None:
    """Make a further key for backups, such as a colleague's, and print its public key for --encrypt-to."""
    from market.backup.encryption import make_key

    typer.echo(make_key(file))
    tell(f"{file}: opens the backups that are encrypted to it; keep it away from the market and its backups")


def verify_backup(
    file: File,
    replay: Annotated[
        bool, typer.Option("--replay", help="Also execute all blocks of the market's own ledger again.")
    ] = False,
    as_json: AsJson = False,
    key: Key = None,
) -> None:
    """Check that a backup is whole, without restoring it.

    It is unpacked into a temporary folder, which TMPDIR names. The exit code is 1 if it is damaged.
    """
    from market.backup.encryption import keys_near
    from market.backup.verifying import verify
    from wattloom.processes import cleaning_up_when_stopped

    keys = entered_keys(file, key, keys_near(file))
    warnings: list[str] = []
    with cleaning_up_when_stopped(), show_progress() as shown:
        facts = verify(file, replay=replay, keys=keys, tell=shown.show, warn=warnings.append)
    show_facts({"whole": True, **_shown(facts)}, as_json=as_json)
    for warning in warnings:
        warn(warning)
    if replay and not facts.is_solo:
        warn("--replay: no block was executed, for they are on the network; see `wattloom ledger verify`")


def _database(name: str) -> str:
    return (
        f"URL of an empty database for the {name}, such as postgresql://wattloom@localhost/{name}. "
        "Default: as in the backup's market.toml."
    )


def restore(
    file: File,
    folder: Annotated[Path, typer.Argument(help="New or empty folder for the market, such as town.")],
    take_over: Annotated[
        bool, typer.Option("--take-over", help="Confirm that the old machine is off for good.")
    ] = False,
    last_invoice: Annotated[
        list[str] | None, typer.Option(metavar="NUMBER", help=f"{LAST_INVOICE} Default: invoices are held.")
    ] = None,
    records: Annotated[str | None, typer.Option(metavar="URL", help=_database("records"))] = None,
    views: Annotated[str | None, typer.Option(metavar="URL", help=_database("views"))] = None,
    accounts: Annotated[str | None, typer.Option(metavar="URL", help=_database("accounts"))] = None,
    sqlite: Annotated[
        bool, typer.Option("--sqlite", help="Keep the databases as files in the folder, not in PostgreSQL.")
    ] = False,
    gateway: Annotated[
        list[str] | None,
        typer.Option(
            help="Address of a gateway of the market's network, such as node.example.org:7460. "
            "Default: those in the backup's market.toml."
        ),
    ] = None,
    erased: Annotated[
        list[str] | None,
        typer.Option(
            metavar="HOME",
            help="Home that has asked for erasure since the backup, such as home0007. Default: none.",
        ),
    ] = None,
    key: Key = None,
    authority: Annotated[
        Path | None,
        typer.Option(
            help="Folder of the organisation's new root CA, if the members have replaced the one in the "
            "backup, such as valley/organisations/north. All keys are then replaced. Default: none."
        ),
    ] = None,
    hold_node: Annotated[
        Path | None,
        typer.Option(
            help="Folder that the market's hold node has used last, such as old/servers/hold-node; never an "
            "older copy. Default: the one in the market's last folder, or else the node gets a new key."
        ),
    ] = None,
) -> None:
    """Bring a market back from a backup, in the place of a machine that is lost.

    On a network this locks the old machine out, so never do it for practice: use verify-backup.
    """
    from market.backup import restoring
    from market.backup.encryption import keys_near
    from wattloom.processes import cleaning_up_when_stopped

    for address in gateway or ():
        if not is_address(address):
            fail(f"--gateway {address}: is not an address; write host:port")
    running, printed = _last_numbers(last_invoice or ())
    if not take_over:
        fail(
            f"{_harm_of_two_copies(file, key)}: make sure that the old one is off for good, "
            "then add --take-over"
        )
    keys = entered_keys(file, key, keys_near(file))
    named = {"records": records, "views": views, "accounts": accounts}
    wishes = restoring.RestoreOptions(
        databases={name: url for name, url in named.items() if url},
        sqlite=sqlite,
        gateways=gateway or (),
        last_invoice=running,
        last_printed=printed,
        erased=erased or (),
        keys=keys,
        root=None if authority is None else Authority.load(authority),
        hold_node=hold_node,
    )
    with cleaning_up_when_stopped(), show_progress() as shown:
        restored = restoring.restore(file, folder, wishes, tell=shown.show)
    typer.echo(f"{folder}: is restored as of {_moment(restored.facts)}")
    for line in _what_follows(restored, folder):
        typer.echo(f"- {line}")
    command = "start" if Town(folder).mode.has_treasurer else "serve"
    typer.echo(f"then start: wattloom market {command} {folder}")


def _harm_of_two_copies(file: Path, key: Path | None) -> str:
    """Say which market a backup holds, if that is possible without making the user type the code twice."""
    from market.backup.tar_file import read_manifest

    keys = entered_keys(file, key, []) if key else []
    try:
        facts = read_manifest(file, keys=keys).facts
    except BackupKeyError:
        return "two copies of a market would bill its homes twice"
    harm = "would sign two histories of its ledger" if facts.is_solo else "would bill against each other"
    return (
        f"this is the market {facts.organisation} of {facts.host}, as of {_moment(facts)}. Two copies {harm}"
    )


def resume_invoices(
    folder: Folder,
    last_invoice: Annotated[list[str], typer.Option(metavar="NUMBER", help=LAST_INVOICE)],
    copy: Annotated[
        Path | None,
        typer.Option(
            help="Copy of the old machine's folder of invoices that is newer than the backup, such as "
            "saved/invoices. Default: none; later invoices are lost."
        ),
    ] = None,
) -> None:
    """Let a restored market write invoices again, after the last one that was sent."""
    from market.backup.lost_invoices import resume

    running, printed = _last_numbers(last_invoice)
    for line in _resumed(resume(Town(folder), running, copy=copy, last_printed=printed)):
        typer.echo(line)


def _last_numbers(typed: Sequence[str]) -> tuple[int | None, list[str]]:
    """Return the running number and the printed numbers among the values of `--last-invoice`."""
    from market.billing.invoicing.ranges import PRINTED, printed_in

    running = None
    printed = []
    for text in typed:
        if re.fullmatch("[0-9]{1,10}", text.strip()) and int(text) <= MAX_INVOICE:
            running = int(text)
        elif PRINTED.search(text) and not PRINTED.sub("", text).strip(" ,/"):
            printed += printed_in(text)
        else:
            fail(f"--last-invoice {text[:40]!r}: write a number such as 240 or RE-2027-0007")
    return running, printed


def _what_follows(restored: "Restored", folder: Path) -> Iterator[str]:
    """Say what a restore could not bring back, and what the operator has to do about it."""
    from market.billing.invoicing.numbering import Gap
    from market.office.homes.home_copies import read_copied_homes
    from market.storage.own_servers import hold_node_path

    yield from restored.notes
    if isinstance(restored.invoices, Gap):
        yield "if you have a newer copy of invoices, give it to resume-invoices --copy before you enter homes"
    if (missed := restored.missed) is None:
        yield f"its ledger goes on after block {restored.facts.height}; the old one's later blocks are void"
        yield f"put later meter files into {folder / 'readings'} again, and enter later homes and payments"
        yield "repeat each `deposit --pay-back` since the backup, without sending the money again"
        if hold_node_path(town := Town(folder)) is not None:
            with town.records() as records:
                later = read_copied_homes(town, {each.home for each in records.households()})
            if homes := ", ".join(f"{name} (meter {meter})" for name, meter in later.items()):
                yield f"add these homes again, each under its name, to which its purses are charged: {homes}"
        if town.settings.trading.hold_node:
            yield "restart the hold node: it charges again for the purses that were bought since the backup"
    else:
        yield from _missed_on_network(missed, folder)
    if not isinstance(gap := restored.invoices, Gap):
        yield from _resumed(gap)
        return
    known = max(restored.facts.last_invoice, gap.seen_number)
    since = "were due since the backup" if gap.months_in_doubt else "were not due since the backup"
    yield (
        f"invoices are held. They {since}, and the last one known is {known}. Name the last one that was "
        f"written: wattloom market resume-invoices {folder} --last-invoice NUMBER"
    )


def _missed_on_network(missed: "Missed", folder: Path) -> Iterator[str]:
    """Say what has happened on the network's ledger since the backup, and what the operator has to do."""
    yield "the ledger refuses the old machine's officers from now on"
    if missed.has_new_keys:
        yield "all keys are new; browsers, meters, grid operators and hold nodes need new certificates"
    if missed.no_mandate:
        yield f"tell these homes to give their agent a mandate under Keys: {_all(missed.no_mandate)}"
    if missed.billed_days:
        days = _all(missed.billed_days)
        yield f"put the meter files of these days into {folder / 'readings'} again: {days}"
    if missed.dropped_days:
        days = _all(missed.dropped_days)
        yield f"restore a newer backup, if any; this one cannot prove or invoice these days: {days}"
    if missed.new_homes:
        homes = _all(missed.new_homes)
        yield f"add these homes again, by name, then name each to renew-keys --take-back: {homes}"
    if missed.other_keys:
        yield f"homes with a newer key; name each to renew-keys --take-back: {_all(missed.other_keys)}"
    if missed.replaced_officers:
        names = _all(missed.replaced_officers)
        yield f"officers whose keys were replaced since the backup, and have got new ones again: {names}"
    if missed.lacks_trades:
        yield "blocks are pruned, so bills may miss private trades; restore again with an archive's --gateway"
    if missed.other_agents:
        homes = _all(missed.other_agents)
        yield f"homes with a newer agent; name each to renew-keys --take-back, then replace-key: {homes}"
    if missed.ended_agents:
        homes = _all(missed.ended_agents)
        yield f"agents at home were revoked; tell these homes to pair, or enter their devices: {homes}"
    if missed.damaged_keys:
        homes = _all(missed.damaged_keys)
        yield f"homes with a damaged key file; name each to replace-key: {homes}"
    if missed.left:
        homes = _all(missed.left)
        yield f"these homes have left; check the last days, which are inferred from bills: {homes}"
    if missed.stayed:
        homes = _all(missed.stayed)
        yield f"homes billed after their last day; before you serve, correct their moves: {homes}"
    if (day := missed.other_tariff) is not None:
        place = folder / "tariffs" / f"{day}.yaml"
        yield f"{day} has a newer tariff: make it the market's tariff, and copy it to {place}"


def _resumed(resumed: "Resumed") -> Iterator[str]:
    if resumed.copied:
        yield f"{resumed.copied} invoices are back from the copy; hand in no bank file that the bank has had"
        yield "before the next run, repeat later meter files, moves and prices; else it corrects them back"
    if resumed.decided_homes:
        homes = _all(resumed.decided_homes)
        yield f"decisions on late corrections are back; repeat the late readings or moves of: {homes}"
    if resumed.lacks_decisions:
        yield "if a late correction was marked as settled after the backup, mark it again; do not confirm it"
    if resumed.ended_requests:
        numbers = _all(resumed.ended_requests)
        yield f"requests for credits that may have been granted are rejected; ask again if not: {numbers}"
    if resumed.unknown_meters:
        meters = _all(resumed.unknown_meters)
        yield f"the backup lacks meters that members pay for; enter them and their weights again: {meters}"
    if resumed.unknown_homes:
        homes = _all(resumed.unknown_homes)
        yield f"enter again, with their moves, the homes that the copy has and the backup lacks: {homes}"
    if lost := resumed.lost:
        yield (
            f"the invoices {lost[0]} to {lost[-1]} are lost, so the market writes no more invoices or "
            f"corrections for {max(resumed.lost_months)} and earlier months"
        )
    if earnings := [f"{home} {money(cents)}" for home, cents in resumed.earnings_cents.items()]:
        yield (
            "no later invoice pays these earnings, because a lost one may have; if it has not, write a "
            f"credit without VAT: {_all(earnings)}"
        )
    if in_credit := [f"{homes} {money(cents)}" for homes, cents in resumed.credits_cents.items()]:
        yield (
            "these accounts still show a credit, although a lost invoice may have set it off; if one has, "
            f"write a charge without VAT before the next invoice run: {_all(in_credit)}"
        )
    if unbanked := resumed.unbanked:
        yield (
            f"the invoices {unbanked[0]} to {unbanked[-1]} get no bank file, because the old machine may "
            "have written one; if the bank has none, collect them by hand"
        )
    if held := resumed.held:
        yield (
            f"the payments of the invoices {held[0]} to {held[-1]} wait, because the old machine may have "
            "ordered them; if the bank has none, release them: wattloom market bank-files --release NUMBER"
        )
    yield f"the next invoice has the number {resumed.next_number}"
    if resumed.next_printed:
        yield (
            f"the next printed numbers are {resumed.next_printed}; if you have sent one of them, restore "
            "again into a new folder, and give the last printed number of each range as --last-invoice"
        )


def _all(names: Sequence[object]) -> str:
    return ", ".join(map(str, names))


def _moment(facts: "MarketDescription") -> str:
    return f"{datetime.fromtimestamp(facts.made_at_s, UTC):%Y-%m-%d %H:%M:%S} UTC"


def _shown(facts: "MarketDescription") -> dict[str, object]:
    return {
        "organisation": facts.organisation,
        "made": _moment(facts),
        "ledger": "solo" if facts.is_solo else "network",
        "ledger_height": facts.height,
        "homes": facts.homes,
        "last_invoice": facts.last_invoice,
    }
