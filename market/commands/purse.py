"""`wattloom purse`: order purses, pay neighbours out of them, check what others pay, and take money out."""

import asyncio
import json
import secrets
import time
from collections.abc import Awaitable, Callable
from datetime import UTC, datetime
from pathlib import Path
from typing import Annotated, Any, Final, TypeVar

import typer

from chaincode.api.records import MalformedRecord, decode, encode
from chaincode.escrow.records import Deal
from chaincode.existence.records import Spend
from identity import files
from identity.credentials import ClientIdentity, load_roots
from identity.parsing import parse
from identity.passphrases import PassphraseFile, read_passphrase
from market.commands.hold import ChainId, GatewayCa, Gateways
from market.holds.connection_settings import LedgerAccess, read_access, write_access
from market.holds.errors import WalletUnusable
from market.holds.home import Payment, PurseOwner
from market.holds.ordering import fill_purses, order_purses, renew_purse
from market.holds.payee import SETTLE_S, check_payment, prove_payment
from market.holds.wallet import Wallet
from wattloom import DAY_S
from wattloom.formats import relative_to
from wattloom.terminal import AsJson, Commands, fail, show_facts, show_table

app = Commands(
    "purse",
    help="Pay neighbours from purses: prepaid accounts under pseudonyms.\n\nThis follows SPB, the "
    "Secure Private Blockchain-based trading of Dorri et al. (2019): hold nodes reserve the "
    "buyer's money, and a receipt of the buyer's meter releases it. Amounts are in nano, 1e-9 of "
    "the currency.",
    panels={
        "Wallet": ("init", "order", "list", "renew", "withdraw", "reclaim"),
        "A trade, step by step": (
            "receive",
            "pay",
            "check",
            "prove",
            "announce",
            "check-seller",
            "settle",
            "declare",
        ),
    },
)

SETTINGS_FILE: Final = LedgerAccess.FILE
T = TypeVar("T")

Folder = Annotated[Path, typer.Argument(metavar="WALLET", help="Folder of the wallet, such as wallets/ann.")]
Purse = Annotated[
    str,
    typer.Argument(help="Name of the purse or a unique prefix of it, as printed by `wattloom purse list`."),
]
PaymentFile = Annotated[
    Path, typer.Argument(help="File with the output of `wattloom purse pay`, such as payment.json.")
]
Wait = Annotated[
    int,
    typer.Option(
        min=0,
        help="Timeout in seconds for the organisation's signature. `wattloom purse list` fills the purses "
        "later.",
    ),
]

LOOK_AGAIN_S: Final = 0.5


@app.command()
def init(
    folder: Annotated[
        Path,
        typer.Argument(metavar="WALLET", help="New or empty folder for the wallet, such as wallets/ann."),
    ],
    chain_id: ChainId,
    gateway: Gateways,
    gateway_ca: GatewayCa,
    member: Annotated[Path, typer.Option("--as", help="Key folder of the home, such as keys/ann.")],
    passphrase_file: PassphraseFile = None,
) -> None:
    """Create a wallet with a new secret key.

    Keep a backup of its wallet.key.
    """
    load_roots(gateway_ca)
    ClientIdentity.load(member, password=read_passphrase(passphrase_file))
    if folder.exists() and any(folder.iterdir()):
        raise WalletUnusable(f"{folder}: is not empty; nothing is overwritten")
    write_access(
        folder / SETTINGS_FILE,
        LedgerAccess(
            chain_id=chain_id,
            gateways=gateway,
            gateway_ca=relative_to(folder, gateway_ca),
            member=relative_to(folder, member),
        ),
    )
    Wallet.create(folder)
    typer.echo(f"wallet {folder}: copy {folder / 'wallet.key'} to a safe place")


@app.command()
def order(
    folder: Folder,
    amount_nano: Annotated[
        int,
        typer.Option(
            min=1,
            help="Amount per purse in nano (1e-9 of the currency), such as 1000000000 for 1.00. It must be "
            "an amount that the organisation signs.",
        ),
    ],
    count: Annotated[
        int, typer.Option(min=1, max=20, help="Number of purses. Ordering several makes them harder to link.")
    ] = 1,
    wait_s: Wait = 30,
    passphrase_file: PassphraseFile = None,
) -> None:
    """Buy new purses from the home's account, and fill them once they are signed."""

    async def run(home: PurseOwner) -> list[str]:
        await order_purses(home, amount_nano, count)
        return await _collect(home, wait_s)

    _tell_waiting(_run(folder, passphrase_file, run))


@app.command("list")
def show(
    folder: Folder,
    look: Annotated[
        bool, typer.Option("--look", help="Fetch each purse's balance from the ledger first.")
    ] = False,
    as_json: AsJson = False,
    passphrase_file: PassphraseFile = None,
) -> None:
    """List the purses, after filling those that have been signed."""

    async def run(home: PurseOwner) -> list[dict[str, Any]]:
        await fill_purses(home)
        if look:
            for purse in home.wallet.purses():
                await home.look(purse.name)
        return [_row(home, purse.name) for purse in home.wallet.purses()]

    rows = _run(folder, passphrase_file, run)
    if as_json:
        typer.echo(json.dumps(rows, indent=2))
    elif rows:
        show_table(list(rows[0]), [list(row.values()) for row in rows])


@app.command()
def receive(folder: Folder, passphrase_file: PassphraseFile = None) -> None:
    """Seller: create a purse to be paid into, and print its name.

    Use a new purse for each trade.
    """

    async def run(home: PurseOwner) -> str:
        return home.wallet.open_for_payments((await home.nodes()).term.number)

    typer.echo(_run(folder, passphrase_file, run))


@app.command()
def pay(
    folder: Folder,
    payee: Annotated[
        str, typer.Option("--to", help="Name of the seller's purse, as printed by `wattloom purse receive`.")
    ],
    energy_wh: Annotated[int, typer.Option(min=1, help="Energy to buy, in Wh, such as 1000.")],
    price: Annotated[
        int,
        typer.Option(
            "--price-nano-per-wh",
            min=0,
            help="Price in nano (1e-9 of the currency) per Wh, such as 200000 for 0.20 per kWh.",
        ),
    ],
    starts_in_s: Annotated[int, typer.Option(help="Time until delivery starts, in seconds.")] = 0,
    lasts_s: Annotated[int, typer.Option(min=1, help="Duration of the delivery, in seconds.")] = 3_600,
    settle_s: Annotated[
        int, typer.Option(min=SETTLE_S, help="Time allowed for settlement after delivery ends, in seconds.")
    ] = DAY_S,
    passphrase_file: PassphraseFile = None,
) -> None:
    """Buyer: have the price held, and print the proof for the seller."""
    starts_at_s = int(time.time()) + starts_in_s
    deal = Deal(
        payee=payee,
        energy_wh=energy_wh,
        price_nano_per_wh=price,
        starts_at_s=starts_at_s,
        ends_at_s=starts_at_s + lasts_s,
        salt=secrets.token_hex(32),
    )

    async def run(home: PurseOwner) -> Payment:
        return await home.pay(deal, expires_at_s=deal.ends_at_s + settle_s)

    payment = _run(folder, passphrase_file, run)
    typer.echo(encode(payment).decode())


@app.command()
def check(
    folder: Folder, payment: PaymentFile, as_json: AsJson = False, passphrase_file: PassphraseFile = None
) -> None:
    """Seller: verify that the money is held, before you deliver."""
    checked = _read(payment, Payment)
    subject = _run(folder, passphrase_file, lambda home: check_payment(home, checked))
    show_facts(
        {
            "amount_nano": checked.held.commitment.amount_nano,
            "energy_wh": checked.deal.energy_wh,
            "deliver_from": _at(checked.deal.starts_at_s),
            "until": _at(checked.deal.ends_at_s),
            "settle_until": _at(checked.held.commitment.expires_at_s),
            "subject": subject,
        },
        as_json=as_json,
    )


@app.command()
def prove(folder: Folder, payment: PaymentFile, passphrase_file: PassphraseFile = None) -> None:
    """Show which hold nodes have recorded on the ledger that they hold a payment."""
    given = _read(payment, Payment)
    found = _run(folder, passphrase_file, lambda home: prove_payment(home, given))
    for organisation, root in found.items():
        typer.echo(f"{organisation}: root {root.root} over {root.commitments} commitments covers it")
    if not found:
        fail("no root on the ledger covers it yet: ask again in some minutes", exit_code=1)


@app.command()
def announce(folder: Folder, payment: PaymentFile, passphrase_file: PassphraseFile = None) -> None:
    """Seller: announce the sale to your utility before it is paid, so that the buyer can rely on it."""
    given = _read(payment, Payment)
    _run(folder, passphrase_file, lambda home: home.announce(given))
    typer.echo("announced: the sale counts as declared once it is paid")


@app.command()
def check_seller(folder: Folder, payment: PaymentFile, passphrase_file: PassphraseFile = None) -> None:
    """Buyer: verify that the seller has announced the sale, before your meter signs the receipt.

    Run this command after delivery. Without this check, you may pay both the seller and your utility for the
    same energy.
    """
    given = _read(payment, Payment)
    if not _run(folder, passphrase_file, lambda home: home.is_announced(given)):
        fail(
            "not announced, or the seller's utility cannot bill it or owe for it: give no receipt; "
            "ask the seller to run `wattloom purse announce`",
            exit_code=1,
        )
    typer.echo("announced: your own declaration will be enough")
    if time.time() < given.deal.ends_at_s:
        typer.echo("check again after delivery: a seller that moves out before then is not billed")


@app.command()
def settle(
    folder: Folder,
    payment: PaymentFile,
    receipt: Annotated[
        Path,
        typer.Argument(
            help="File with the output of the buyer's `wattloom meter receipt`, such as receipt.json."
        ),
    ],
    passphrase_file: PassphraseFile = None,
) -> None:
    """Buyer or seller: pay for the energy that the buyer's meter has received."""
    given = _read(payment, Payment)
    proof = _read(receipt, Spend)
    paid = _run(folder, passphrase_file, lambda home: home.settle(given, proof))
    typer.echo(f"{paid.amount_nano} nano paid for {paid.energy_wh} Wh to {paid.payee}")


@app.command()
def declare(folder: Folder, payment: PaymentFile, passphrase_file: PassphraseFile = None) -> None:
    """Declare a paid trade to the home's organisation, so that the bill leaves its energy out."""
    given = _read(payment, Payment)
    _run(folder, passphrase_file, lambda home: home.declare(given))
    typer.echo("declared: bills leave this energy out once both homes have declared it")


@app.command()
def withdraw(
    folder: Folder,
    purse: Purse,
    amount_nano: Annotated[
        int, typer.Option(min=1, help="Amount in nano (1e-9 of the currency), such as 500000000 for 0.50.")
    ],
    passphrase_file: PassphraseFile = None,
) -> None:
    """Move money from a purse into the home's account.

    Readers of the ledger then know whose purse it was.
    """
    paid = _run(folder, passphrase_file, lambda home: home.withdraw(home.find(purse).name, amount_nano))
    typer.echo(f"{paid.amount_nano} nano are in the account of {paid.payee}")


@app.command()
def renew(
    folder: Folder,
    purse: Purse,
    amount_nano: Annotated[
        int,
        typer.Option(
            min=1, help="Amount per new purse in nano (1e-9 of the currency), such as 1000000000 for 1.00."
        ),
    ],
    count: Annotated[int, typer.Option(min=1, max=20, help="Number of new purses.")] = 1,
    wait_s: Wait = 30,
    passphrase_file: PassphraseFile = None,
) -> None:
    """Move money from a purse into new, blindly signed purses.

    This also works after the purse's term has ended.
    """

    async def run(home: PurseOwner) -> list[str]:
        await renew_purse(home, home.find(purse).name, amount_nano, count)
        return await _collect(home, wait_s)

    _tell_waiting(_run(folder, passphrase_file, run))


@app.command()
def reclaim(folder: Folder, purse: Purse, passphrase_file: PassphraseFile = None) -> None:
    """Move the rest of an expired purse into the home's account.

    Readers of the ledger then know whose purse it was.
    """
    _run(folder, passphrase_file, lambda home: home.reclaim(home.find(purse).name))
    typer.echo("all that was left is in the account")


def _row(home: PurseOwner, name: str) -> dict[str, Any]:
    purse = home.wallet.purse(name)
    state = "frozen" if purse.view.purse.frozen else "ready"
    if purse.order_id is not None and purse.opening is None:
        state = "waits for its signature"
    return {
        "purse": name,
        "term": purse.place.term,
        "has_nano": purse.view.balance_nano,
        "free_nano": home.wallet.free_nano(purse),
        "commitments": len(home.wallet.promises(name)),
        "state": state,
    }


async def _collect(home: PurseOwner, wait_s: int) -> list[str]:
    """Fill the ordered purses, retrying for up to `wait_s`; return the orders that are still pending."""
    until_s = time.monotonic() + wait_s
    while (waiting := await fill_purses(home)) and time.monotonic() < until_s:
        await asyncio.sleep(LOOK_AGAIN_S)
    return waiting


def _tell_waiting(waiting: list[str]) -> None:
    if waiting:
        typer.echo("paid; the organisation has still to sign: `wattloom purse list` fills the purses later")
    else:
        typer.echo("all purses are filled")


def _run(folder: Path, passphrase_file: Path | None, act: Callable[[PurseOwner], Awaitable[T]]) -> T:
    """Open a wallet, connect to its ledger, run `act` with the wallet's owner, and return the result."""
    if not (folder / SETTINGS_FILE).exists():
        raise WalletUnusable(f"{folder}: is not a wallet; make one with `wattloom purse init`")
    access = read_access(folder / SETTINGS_FILE, LedgerAccess)
    password = read_passphrase(passphrase_file)
    identity = access.identity(folder, password)
    organisation = parse(identity.certificate).organisation

    async def run() -> T:
        with Wallet(folder, chain_id=access.chain_id, organisation=organisation) as wallet:
            async with (
                access.connect(folder, password) as client,
                PurseOwner(wallet, client, chain_id=access.chain_id, identity=identity) as home,
            ):
                return await act(home)

    return asyncio.run(run())


def _read(path: Path, kind: type[T]) -> T:
    try:
        return decode(files.read_public(path), kind)
    except MalformedRecord as error:
        fail(f"{path}: is not a valid {kind.__name__.lower()} ({error})")


def _at(time_s: int) -> str:
    return datetime.fromtimestamp(time_s, UTC).strftime("%Y-%m-%dT%H:%M:%SZ")
