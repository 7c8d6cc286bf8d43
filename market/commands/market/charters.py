"""The commands that list, propose, sign and leave the charters of joint communities."""

import textwrap
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Annotated, NamedTuple

import typer

from chaincode.metering.joint_records import Charter
from market.commands.options import Folder
from market.office.changes.change_log import command_user, log_charter
from market.office.partners import charters as office
from market.office.partners.charter_words import charter_words, state_in_words
from market.office.partners.charters import DEFAULT_MOST_KW, SHORT_ID, CharterState, OwnCharter
from market.storage.folder import Town
from market.storage.ledger import endpoint_of
from market.storage.records import Records
from network.client import Client, ClientError
from wattloom.terminal import AsJson, fail, show_json, tell

TIMEOUT_S = 20.0
LINE_WIDTH = 100


CharterId = Annotated[
    str, typer.Argument(metavar="ID", help="ID of the charter, as printed by `wattloom market charters`.")
]


class _Desk(NamedTuple):
    """A market's folder and records, and a client with its utility's key."""

    town: Town
    records: Records
    utility: Client


@contextmanager
def _desk(folder: Path, *, write: bool = False) -> Iterator[_Desk]:
    town = Town(folder)
    endpoint = endpoint_of(town)
    try:
        with (
            town.records() as records,
            endpoint.blocking_client(town.member("utility"), patience_s=TIMEOUT_S) as utility,
        ):
            if write:
                records.require_writable()
            yield _Desk(town, records, utility)
    except ClientError as error:
        fail(f"the ledger fails: {error}; try again once it runs, nothing is signed twice", exit_code=1)


def charters(folder: Folder, as_json: AsJson = False) -> None:
    """List the charters of joint communities that name your utility, and show the terms of the open ones."""
    with _desk(folder) as desk:
        found = office.read_charters(desk.utility, desk.town)
        if as_json:
            show_json(found)
            return
        if not found:
            typer.echo("no charter names your utility; `wattloom market propose-charter` proposes one")
        for charter in found:
            typer.echo(f"{charter.short_id}  {charter.terms.name}: {state_in_words(charter)}")
            if charter.state not in (CharterState.EXPIRED, CharterState.ENDED):
                _show_terms(desk, charter.terms, found)


def propose_charter(
    folder: Folder,
    name: Annotated[str, typer.Argument(help="Name of the community, such as valley.")],
    partners: Annotated[
        list[str],
        typer.Option("--with", metavar="MEMBER", help="Another utility, such as east. Repeat it for each."),
    ],
    first_day: Annotated[
        str,
        typer.Option(
            metavar="YYYY-MM-DD",
            help="First day, such as 2027-03-01. All must sign before it begins, "
            "and before a current community plans it.",
        ),
    ],
    energy_price: Annotated[
        str,
        typer.Option(
            metavar="CENTS",
            help="Cents that the producers' utility owes the consumers' for a shared kWh, such as 6.5. "
            "Default: the price that the ledger's members have voted for.",
        ),
    ] = "",
    most_kw: Annotated[
        list[str] | None,
        typer.Option(
            metavar="[MEMBER=]KW",
            help="Largest surplus or need that counts, in kW, such as 200 for all or east=200 for one. "
            f"Default: {DEFAULT_MOST_KW}.",
        ),
    ] = None,
    write: Annotated[
        bool, typer.Option("--write", help="Sign the charter. Default: only show its terms.")
    ] = False,
) -> None:
    """Propose that the homes of your utility and of others plan and share energy as one community.

    The charter takes its slots, time zone, currency and the time of its session from your settings. The
    homes of peer-to-peer markets only plan together, so the price and the limits do not apply to them.
    """
    day = office.parse_day(first_day)
    limits_kw = office.parse_limits(most_kw or ())
    with _desk(folder, write=write) as desk:
        charter = office.draft_charter(
            desk.utility,
            desk.town,
            name=name,
            partners=partners,
            first_day=day,
            energy_cents_per_kwh=office.parse_price(energy_price, desk.town.tariff().currency),
            most_kw=limits_kw,
        )
        _sign(desk, charter, write=write)


def sign_charter(
    folder: Folder,
    charter_id: CharterId,
    write: Annotated[
        bool, typer.Option("--write", help="Sign the charter. Default: only show its terms.")
    ] = False,
) -> None:
    """Sign a charter that another utility has proposed. It takes effect once all members have signed."""
    with _desk(folder, write=write) as desk:
        found = office.find_charter(office.read_charters(desk.utility, desk.town), charter_id)
        _sign(desk, found.terms, write=write)


def leave_charter(
    folder: Folder,
    charter_id: CharterId,
    write: Annotated[
        bool, typer.Option("--write", help="Leave. Default: only say from which day that would hold.")
    ] = False,
) -> None:
    """Leave a joint community from the next day that is not planned, or withdraw a signature.

    The other members need not agree. To come back, all of them must sign a new charter.
    """
    with _desk(folder, write=write) as desk:
        found = office.find_charter(office.read_charters(desk.utility, desk.town), charter_id)
        day = (office.leave_charter if write else office.first_day_without)(desk.utility, desk.town, found)
        if write:
            log_charter(desk.records, command_user(), "charter-left", found.terms)
    if day is None:
        typer.echo("your signature is withdrawn" if write else "this would withdraw your signature")
    else:
        typer.echo(f"your homes {'take' if write else 'would take'} no part from {day} on")
    if day == found.first_day:
        tell("under rules 5, any earlier charter continues once all members have left this one")
    if not write:
        tell("nothing has changed yet; add --write")


def _sign(desk: _Desk, charter: Charter, *, write: bool) -> None:
    short_id = charter.charter_id[:SHORT_ID]
    typer.echo(f"{short_id}  {charter.name}")
    _show_terms(desk, charter, office.read_charters(desk.utility, desk.town))
    office.require_signable(desk.utility, desk.town, charter)
    if not write:
        tell("nothing is signed yet; add --write")
        return
    if office.sign_charter(desk.utility, desk.town, charter):
        log_charter(desk.records, command_user(), "charter-signed", charter)
    signed = office.find_charter(office.read_charters(desk.utility, desk.town), short_id)
    typer.echo(state_in_words(signed))
    if signed.state is CharterState.WAITING:
        tell(f"the others sign in their consoles, or with `wattloom market sign-charter FOLDER {short_id}`")


def _show_terms(desk: _Desk, charter: Charter, others: list[OwnCharter]) -> None:
    today = desk.town.settings.calendar.day(desk.utility.describe().block_time_s)
    words = charter_words(desk.town, desk.records, charter, today, others=others)
    for mark, sentences in (("-", words.terms), ("!", [*words.warnings, words.misfit])):
        for sentence in filter(None, sentences):
            typer.echo(
                textwrap.fill(sentence, LINE_WIDTH, initial_indent=f"  {mark} ", subsequent_indent="    ")
            )
