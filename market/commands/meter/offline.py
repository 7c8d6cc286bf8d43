"""`wattloom meter`: commands that need no connection. `online` has those that need OpenSSL and a network."""

import json
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Annotated, Final

import typer

from chaincode.api.records import MAX_INT, encode
from identity.digests import check_chain_id
from identity.existence.signers import SIGNERS
from market.smart_meter.errors import MeterError
from market.smart_meter.meter import EXISTENCE, Meter
from market.smart_meter.outbox import queue_receipt
from wattloom.terminal import Commands, host_and_port

Folder = Annotated[Path, typer.Argument(help="Folder with meter.key and meter.pem, such as meters/ann.")]
CounterFile = Annotated[
    Path | None,
    typer.Option(
        help="File of the meter's rollback counter, such as /var/lib/meter.counter. Keep it out of "
        "backups. Default: FOLDER.counter, beside the folder."
    ),
]
Keys = Annotated[
    str, typer.Option("--keys", help=f"Cryptography library for the meter's keys: {' or '.join(SIGNERS)}.")
]
Password = Annotated[
    str | None,
    typer.Option(
        envvar="WATTLOOM_METER_PASSWORD",
        help="Passphrase of the meter's private keys. Prefer the environment variable: other users can see "
        "a command line. Default: the keys are not encrypted.",
    ),
]
LedgerAddress = Annotated[
    str,
    typer.Option(
        "--ledger",
        parser=host_and_port,
        metavar="HOST:PORT",
        help="Address of a ledger gateway, such as 127.0.0.1:7460.",
    ),
]
LedgerCa = Annotated[
    Path,
    typer.Option(
        "--ledger-ca", help="TLS root certificate (PEM) of the gateway, such as ledger/tls/tls-ca.pem."
    ),
]
ServiceAddress = Annotated[
    str,
    typer.Option(
        "--service",
        parser=host_and_port,
        metavar="HOST:PORT",
        help="Address of the identity service, such as 127.0.0.1:7470.",
    ),
]
ServiceCa = Annotated[
    Path,
    typer.Option(
        "--service-ca",
        help="TLS root certificate (PEM) of the identity service, such as service/tls/tls-ca.pem.",
    ),
]
Outbox = Annotated[
    Path, typer.Option("--outbox", help="Folder from which `wattloom meter relay` submits, such as outbox.")
]
Subject = Annotated[
    str,
    typer.Option(
        help="SHA-256 of the receipt's subject in 64 hexadecimal digits, as printed by `wattloom purse "
        "check`."
    ),
]

DEFAULT_PROFILE: Final = "openssl"


@contextmanager
def opened(folder: Path, counter: Path | None, keys: str, password: str | None) -> Iterator[Meter]:
    """Open a meter, with a warning if it was restored; raise `MeterError` on an unknown profile."""
    if keys not in SIGNERS:
        raise MeterError(f"--keys {keys}: choose from {', '.join(SIGNERS)}")
    with Meter(folder, counter=counter, password=password, keys=keys) as meter:
        if meter.discarded:
            typer.echo(f"restored from a backup: {meter.discarded} trees are discarded", err=True)
        yield meter


app = Commands(
    "meter",
    help="Run the reference smart meter: sign readings and receipts.\n\nIt is a program that shows "
    "what a meter's firmware must do, and reads no hardware. A receipt proves that a genuine "
    "meter received energy, without naming the meter. It is signed with a one-time key from a "
    "Merkle tree, which other meters (witnesses) have signed blindly for one period (an epoch).",
    panels={
        "Do it all": ("run",),
        "Set up": ("prepare", "enrol", "status"),
        "Sign": ("reading", "receipt"),
        "One-time keys for receipts": ("ask", "collect", "follow"),
        "Serve other meters": ("witness", "relay"),
    },
)


@app.command()
def prepare(
    folder: Folder,
    chain_id: Annotated[str, typer.Option(help="Chain ID of the meter's ledger, such as valley.")],
    counter: CounterFile = None,
) -> None:
    """Create a meter's state, once, beside the keys from its manufacturer."""
    check_chain_id(chain_id)
    Meter.prepare(folder, chain_id=chain_id, counter=counter)
    typer.echo(f"meter prepared in {folder} for {chain_id}")


@app.command()
def receipt(
    folder: Folder,
    epoch: Annotated[int, typer.Option(min=1, max=MAX_INT, help="Number of the current epoch, such as 1.")],
    subject: Subject,
    energy_wh: Annotated[int, typer.Option(min=0, max=MAX_INT, help="Energy received, in Wh, such as 900.")],
    starts_at_s: Annotated[
        int,
        typer.Option(min=0, max=MAX_INT, help="Start of the delivery, in Unix seconds, such as 1772366400."),
    ],
    ends_at_s: Annotated[
        int,
        typer.Option(min=0, max=MAX_INT, help="End of the delivery, in Unix seconds, such as 1772370000."),
    ],
    contract: Annotated[
        str,
        typer.Option(
            help="The only contract that may accept the receipt, such as escrow for a private trade."
        ),
    ] = EXISTENCE,
    outbox: Annotated[
        Path | None,
        typer.Option(
            "--outbox",
            help="Folder of a relay into which the receipt is also written, such as outbox. Default: only "
            "print it.",
        ),
    ] = None,
    counter: CounterFile = None,
    keys: Keys = DEFAULT_PROFILE,
    password: Password = None,
) -> None:
    """Sign a receipt with a one-time key, and print it as JSON.

    The meter signs for no more energy than its readings show for that time, and for each Wh only once.
    """
    with opened(folder, counter, keys, password) as meter:
        signed = meter.receipt(
            epoch=epoch,
            subject=_digest(subject),
            energy_wh=energy_wh,
            received=range(starts_at_s, ends_at_s),
            contract=contract,
        )
        if outbox is not None:
            queue_receipt(outbox, signed)
    typer.echo(encode(signed).decode())


@app.command()
def reading(
    folder: Folder,
    slot_start_s: Annotated[
        int,
        typer.Option(
            min=0, max=MAX_INT, help="Start of the first slot, in Unix seconds, such as 1772366400."
        ),
    ],
    net_wh: Annotated[
        list[int],
        typer.Option(
            min=-MAX_INT,
            max=MAX_INT,
            help="Net energy of one slot, in Wh, such as 900: positive for import, negative for export. "
            "Give it once for each slot.",
        ),
    ],
    slot_s: Annotated[int, typer.Option(min=1, max=MAX_INT, help="Length of a slot, in seconds.")] = 1_800,
    counter: CounterFile = None,
    keys: Keys = DEFAULT_PROFILE,
    password: Password = None,
) -> None:
    """Sign the readings of a period with the meter's own key, and print them as JSON."""
    with opened(folder, counter, keys, password) as meter:
        signed = meter.read(slot_start_s=slot_start_s, slot_s=slot_s, net_wh=net_wh)
    typer.echo(json.dumps({**signed._asdict(), "signature": signed.signature.hex()}))


@app.command()
def status(
    folder: Folder,
    epoch: Annotated[int, typer.Option(min=1, max=MAX_INT, help="Number of the epoch, such as 1.")],
    counter: CounterFile = None,
    keys: Keys = DEFAULT_PROFILE,
    password: Password = None,
) -> None:
    """Show the meter's ID, and how many receipts it can still sign in an epoch."""
    with opened(folder, counter, keys, password) as meter:
        typer.echo(f"meter {meter.lfdi} of {meter.chain_id}: {meter.left(epoch)} keys ready in epoch {epoch}")


def _digest(text: str) -> bytes:
    try:
        digest = bytes.fromhex(text)
    except ValueError:
        digest = b""
    if len(digest) != 32:
        raise MeterError(f"--subject {text[:80]}: write a SHA-256 as 64 hexadecimal digits")
    return digest
