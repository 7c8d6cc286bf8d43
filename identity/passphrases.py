"""Passphrases of private keys. They are read from a private file, never from the command line."""

from pathlib import Path
from typing import Annotated

import typer

from identity import files
from identity.errors import KeyFileError
from wattloom.messages import Message

PassphraseFile = Annotated[
    Path | None,
    typer.Option(
        "--passphrase-file",
        envvar="WATTLOOM_PASSPHRASE_FILE",
        help="File (mode 0600) whose first line is the passphrase of the private key, such as "
        "passphrase.txt. Default: the key is not encrypted.",
    ),
]

KeyPassphraseFile = Annotated[
    Path | None,
    typer.Option(
        "--key-passphrase-file",
        help="File (mode 0600) whose first line is the passphrase for the new private key, such as "
        "new-passphrase.txt. Default: the new key is not encrypted.",
    ),
]


def read_passphrase(path: Path | None) -> str | None:
    """Return a file's first line; raise `KeyFileError` if others may read it or it is empty."""
    if path is None:
        return None
    try:
        passphrase = files.read_private(path).decode().partition("\n")[0].strip("\r")
    except UnicodeDecodeError as error:
        raise KeyFileError(Message("%(path)s: is not UTF-8 text", path=path)) from error
    if not passphrase:
        raise KeyFileError(
            Message("%(path)s: the first line is empty; write the passphrase there", path=path)
        )
    return passphrase
