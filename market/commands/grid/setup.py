"""`wattloom grid enrol`, `fund` and `refund`: a utility gives a grid operator its key and its money."""

import asyncio
from dataclasses import replace
from decimal import Decimal
from pathlib import Path
from typing import Annotated, Final

import msgspec
import typer

from chaincode.accounts.records import Account, Amount, Party
from chaincode.api.records import split_party
from identity import digests, files
from identity.credentials import ClientIdentity
from market.commands.grid.ledger_access import GridLedgerAccess
from market.commands.options import Folder, open_market
from market.grid import operator, parsing
from market.storage.folder import GRID_OPERATOR, SETTINGS, Town
from market.storage.ledger import endpoint_of
from market.storage.settings_template import GATEWAY_CA
from market.units import NANO
from network.client import AsyncClient, ClientError
from network.ledger_options import LedgerOptions
from wattloom.errors import WattloomError
from wattloom.terminal import fail, require_folder, warn

MAX_MONEY: Final = 10**9

Money = Annotated[str, typer.Argument(metavar="AMOUNT", help="Amount in the market's currency, such as 500.")]
Reference = Annotated[
    str,
    typer.Option(
        help="Reference of the bank's payment, in lower-case letters, digits and hyphens, such as "
        "2026-01-a. Each counts once."
    ),
]
OperatorName = Annotated[str, typer.Option("--name", help="Name of the grid operator on the ledger.")]


def enrol(
    folder: Folder,
    to: Annotated[
        Path | None,
        typer.Option(
            help="New folder to hand to the grid operator, with its key and the ledger's address, such as "
            "grid. Default: the market keeps the key, and staff can use it in the console."
        ),
    ] = None,
    name: OperatorName = GRID_OPERATOR,
    replaces: Annotated[
        bool,
        typer.Option(
            "--replace",
            help="Revoke the keys that this grid operator was given earlier. The market must be running.",
        ),
    ] = False,
) -> None:
    """Give a grid operator a key, with which it buys services and states limits."""
    town = Town(folder)
    town.require_log()
    if to is None:
        if name != GRID_OPERATOR:
            fail(f"--name {name}: needs --to; the market keeps only the key of {GRID_OPERATOR}")
        if not (town.keys / name).exists():
            _keep(town, replaces=replaces)
        elif replaces:
            fail(f"--replace: the market keeps this key; use: wattloom market replace-key {folder} {name}")
        typer.echo(f"{town.party(name)} has its key in {town.keys / name}")
    else:
        if (town.keys / name).exists():
            fail(
                f"the market keeps the key of {name} already: use it with --town {folder}, or give a second "
                "grid operator its own --name"
            )
        require_folder("--to", to, new=True)
        _hand_over(town, name, to, replaces=replaces)
        typer.echo(f"{town.party(name)} has its key in {to}; it runs: wattloom grid status --town {to}")
        if town.is_simulated:
            warn(
                f"{to} cannot follow a simulation's port and clock; use --town {folder} --as {to}/keys/{name}"
            )
    if replaces:
        typer.echo("its earlier keys have ended; its money and programmes stay")
        return
    named = "" if name == GRID_OPERATOR else f" --name {name}"
    typer.echo(f"when it has paid: wattloom grid fund AMOUNT --reference REFERENCE --town {folder}{named}")


def _keep(town: Town, *, replaces: bool) -> None:
    """Create the grid operator's key, and store it in the market's folder."""
    if town.handed_note(GRID_OPERATOR).exists() and not replaces:
        warn(
            f"{GRID_OPERATOR} was handed its key, and only the key that acts first will work; to end the "
            f"handed one, use: wattloom market replace-key {town.path} {GRID_OPERATOR}"
        )
    key = town.certify_grid_operator(GRID_OPERATOR)
    if replaces:
        _end_earlier_keys(town, GRID_OPERATOR, key)
    _log_key(town, GRID_OPERATOR, key.certificate)
    key.save(town.keys / GRID_OPERATOR)


def _hand_over(town: Town, name: str, to: Path, *, replaces: bool) -> None:
    """Write a folder for `--town`: the key, the gateways with their root certificate, and the slot length."""
    key = town.certify_grid_operator(name)
    endpoint = endpoint_of(town)
    zone, gateways = (
        msgspec.json.encode(each).decode() for each in (town.settings.time_zone, endpoint.addresses)
    )
    clock = f"time_zone = {zone}\nslot_minutes = {town.settings.slot_minutes}"
    settings = f'{clock}\n\n[ledger]\ngateways = {gateways}\ngateway_ca = "{GATEWAY_CA}"\n'
    if replaces:
        _end_earlier_keys(town, name, key)
    elif town.handed_note(name).exists():
        warn(f"{name} was handed a key before, and only the key that acts first will work; see --replace")
    files.replace(town.handed_note(name), b"", mode=files.PUBLIC)
    _log_key(town, name, key.certificate)  # first, so that no key leaves without an entry
    key.save(to / "keys" / name)
    files.write_new(to / GATEWAY_CA, endpoint.ca_certificate, mode=files.PUBLIC)
    files.write_new(to / SETTINGS, settings.encode(), mode=files.PUBLIC)


def _end_earlier_keys(town: Town, name: str, new: ClientIdentity) -> None:
    """Revoke a grid operator's current key and all its keys in the change log, and activate the `new` key."""
    # Imported late because it loads SQLAlchemy.
    from market.service.key_replacement import replace_grid_operator

    try:
        asyncio.run(replace_grid_operator(town, endpoint_of(town), name, new))
    except ClientError as error:
        fail(f"no key is made, because the ledger fails: {error}; start the market, and repeat", exit_code=1)


def _log_key(town: Town, name: str, certificate: bytes) -> None:
    # These load SQLAlchemy, which a grid operator's own commands should not wait for.
    from market.office.changes.change_log import command_user, log_action
    from market.storage.records.change_log import ChangeSubject

    texts = {"name": name, "certificate": digests.client_id(certificate)}
    with town.records() as records:
        log_action(records, command_user(), ChangeSubject.GRID_OPERATOR, "", {}, texts)


def fund(
    amount: Money, reference: Reference, ledger: LedgerOptions, name: OperatorName = GRID_OPERATOR
) -> None:
    """Credit what a grid operator has paid to the utility's bank account (settlement agent)."""
    bank = GridLedgerAccess.of(ledger, "bank")
    payment = _payment(bank, name, amount, reference)
    if (ledger.town / "keys" / "registrar").is_dir():
        registrar = GridLedgerAccess(replace(ledger, member="registrar"))
        is_new = registrar.run(lambda client: operator.open_account(client, payment.party_id))
        if is_new and name != GRID_OPERATOR:
            warn(f"{name} had no account; if --name is misspelt, take the money back: wattloom grid refund")
    _move(bank, payment, is_refund=False)


def refund(
    amount: Money, reference: Reference, ledger: LedgerOptions, name: OperatorName = GRID_OPERATOR
) -> None:
    """Debit free money that the utility pays back to a grid operator (settlement agent)."""
    bank = GridLedgerAccess.of(ledger, "bank")
    _move(bank, _payment(bank, name, amount, reference), is_refund=True)


def _payment(bank: GridLedgerAccess, name: str, amount: str, reference: str) -> Amount:
    amount_nano = parsing.scaled("AMOUNT", amount, NANO, most=MAX_MONEY)
    if not amount_nano:
        fail("AMOUNT: is 0; give what was paid, such as 500")
    if not reference:
        fail("--reference: is empty; name the bank's payment, so that it counts once")
    return parsing.checked(
        Amount(party_id=f"{bank.organisation}.{name}", amount_nano=amount_nano, reference=reference)
    )


def _move(bank: GridLedgerAccess, payment: Amount, *, is_refund: bool) -> None:
    async def act(client: AsyncClient) -> tuple[bool, Account]:
        if is_new := await (operator.pay_out if is_refund else operator.pay_in)(client, payment):
            _log_payment(bank.ledger.town, payment, is_refund=is_refund)
        else:
            warn("nothing is booked now; give each payment and each refund a --reference of its own")
        return is_new, await client.evaluate("accounts:statement", Party(party_id=payment.party_id), Account)

    is_new, account = bank.run(act)
    again = "" if is_new else f"{payment.reference} was counted before; "
    free, locked = account.free_nano / NANO, account.locked_nano / NANO
    typer.echo(f"{again}{account.party_id} has {free:.2f} free and {locked:.2f} locked")


def _log_payment(folder: Path, payment: Amount, *, is_refund: bool) -> None:
    """Record a payment as a deposit in the change log, or print a warning if that fails.

    If the account belongs to a home, the entry is filed under that home.
    """
    from sqlalchemy.exc import DBAPIError  # see `_log_key`

    from market.office.changes.change_log import command_user, log_action
    from market.storage.records.change_log import ChangeSubject

    if not (folder / SETTINGS).is_file() or not (folder / "keys" / "bank").is_dir():
        return
    name = split_party(payment.party_id)[1]
    amount = Decimal(-payment.amount_nano if is_refund else payment.amount_nano) / NANO
    texts = {"amount": f"{amount:.2f}" if amount == round(amount, 2) else f"{amount:f}"}
    texts["transfer"] = payment.reference
    try:
        with open_market(folder) as (town, records):
            home = name if records.household(name) is not None or name in town.erased_homes() else ""
            named = {} if home else {"name": name}
            log_action(records, command_user(), ChangeSubject.DEPOSIT, home, {}, named | texts)
    except (WattloomError, DBAPIError) as error:
        warn(f"the log of changes lacks this booking: {getattr(error, 'orig', error)}")
        return
    if home:
        warn(f"{home} is a home, and this was its money; book a home's with: wattloom market deposit")
