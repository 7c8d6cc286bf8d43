"""Show and ask for a recovery code on the command line, in the same way for markets and networks."""

import sys
from collections.abc import Sequence
from pathlib import Path
from typing import Annotated

import typer

from identity import files
from identity.backups import encryption
from identity.backups.encryption import BackupKeyError
from identity.backups.recovery_code import RecoveryCode, typed_code
from wattloom.terminal import fail, tell, warn

Key = Annotated[
    Path | None,
    typer.Option(
        help="File with the recovery code or another private key of the backup, such as backup.key. "
        "Default: ask for the code, unless this machine has it."
    ),
]
Confirm = Annotated[
    bool, typer.Option("--confirm", help="Ask for the code, to confirm that you have printed it.")
]
New = Annotated[
    bool,
    typer.Option("--new", help="Replace a code that others know. Earlier backups still need the old one."),
]


def show_or_confirm(recovery: RecoveryCode, command: str, *, confirm: bool, new: bool) -> None:
    """Run the command `recovery-code`; `command` is the line that the user has typed, without options."""
    if confirm and new:
        fail("--new: print the new code first, and then run the command again with --confirm")
    if confirm:
        recovery.confirm(_ask(f"{command} shows it"))
        typer.echo("the recovery code is confirmed; keep the printout apart from the backups")
        return
    typer.echo(recovery.create() if new else recovery.show())
    tell("print this recovery code, because no backup can be restored without it")
    if recovery.awaits_confirmation():
        tell(f"then type it back: {command} --confirm")


def warn_of_unconfirmed_code(command: str) -> None:
    """Say that a new backup needs a code which its owner may not have."""
    warn(
        "this backup cannot be restored without the recovery code, which nobody has confirmed; "
        f"print it with `{command}`, and type it back with --confirm"
    )


def entered_keys(backup: Path, key_file: Path | None, stored: Sequence[str]) -> list[str]:
    """Return the keys in `key_file`, or else ask for the code. Return none if the `stored` keys are enough.

    Raises
    ------
    BackupKeyError, KeyFileError : no key fits
    """
    if not backup.is_file() or not encryption.is_encrypted(backup):
        return []
    if key_file is not None:
        return _keys_in_file(key_file, backup)
    if encryption.decrypted_start(backup, stored) is not None:
        return []
    code = _ask(f"{backup} is encrypted; type its recovery code, or name a file that has it with --key")
    if encryption.decrypted_start(backup, [code]) is None:
        raise BackupKeyError(f"this recovery code does not open {backup}; it belongs to other backups")
    return [code]


def _ask(remedy: str) -> str:
    """Read a recovery code from standard input. A person at a terminal may correct a typing mistake."""
    while True:
        if is_terminal := sys.stdin.isatty():
            typer.echo("Recovery code: ", nl=False, err=True)
        if not (typed := sys.stdin.readline(1_000).strip()):
            raise BackupKeyError(f"no recovery code was entered: {remedy}")
        try:
            return typed_code(typed)
        except BackupKeyError as mistake:
            if not is_terminal:
                raise
            warn(str(mistake))


def _keys_in_file(file: Path, backup: Path) -> list[str]:
    text = files.read_private(file).decode(errors="replace")
    keys = encryption.keys_in(text)
    if encryption.decrypted_start(backup, keys) is not None:
        return keys
    if keys:
        fault = f"does not open {backup}; name the private key to which it was encrypted"
    else:
        fault = "has no private key of age's X25519 kind, or a typing mistake in the recovery code"
    if kind := next(filter(None, map(encryption.unsupported_kind, text.splitlines())), None):
        fault += (
            f". The file has {kind}, which Wattloom does not support; "
            "if the backup is encrypted to that key, decrypt it with `age -d` first"
        )
    raise BackupKeyError(f"--key {file}: {fault}")
