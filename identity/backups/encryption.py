"""Encrypt and decrypt a backup in the age format. Keys are passed as the texts that age uses.

Source: c2sp.org/age. The program `age` opens these files too, and its X25519 keys work here.
"""

import io
import re
from collections.abc import Sequence
from contextlib import suppress
from pathlib import Path
from typing import IO, Final

import pyrage

from wattloom.messages import TranslatedError

MAGIC, ARMOUR = b"age-encryption.org/", b"-----BEGIN AGE ENCRYPTED FILE-----"
PRIVATE_PREFIX: Final = "AGE-SECRET-KEY-"
PLUGIN_PREFIX: Final = "AGE-PLUGIN-"

UNSUPPORTED: Final = {
    rf"age1(tag)?pq1|{PRIVATE_PREFIX}PQ-1": "a post-quantum key",
    rf"age1[a-z][a-z0-9-]{{1,15}}1[a-z0-9]{{58}}|{PLUGIN_PREFIX}": "a key of an age plugin",
    r"ssh-|-----BEGIN OPENSSH": "an SSH key",
}
"""Unsupported kinds of key that the program `age` accepts, by the prefix of the public or private key."""

KEY_LETTERS: Final = 58
"""Number of letters and digits in a private key, after `AGE-SECRET-KEY-1`. The last six are a checksum."""

MAX_KEY_TEXT: Final = 100_000
"""Number of characters in which keys are looked for; enough for 700 keys."""

LOOKALIKES: Final = str.maketrans("OI1B", "0LL8")
"""The characters that no key has, and those for which a reader may have mistaken them."""

START_BYTES: Final = 2**18
"""Enough of an encrypted file for its header and its first chunk of 64 KiB."""


class BackupKeyError(TranslatedError):
    """A key for backups is missing, has the wrong form, or is not the backup's."""


class NotDecrypted(Exception):
    """An encrypted file is cut off or changed."""


class NoKeyFits(Exception):
    """A file is encrypted to other keys."""


def new_key() -> str:
    """Return a new private key."""
    return str(pyrage.x25519.Identity.generate())


def public_key_of(key: str) -> str:
    """Return the public key of a private key."""
    return str(pyrage.x25519.Identity.from_str(key).to_public())


def is_public_key(text: str) -> bool:
    """Tell whether a text is an X25519 public key of age."""
    try:
        pyrage.x25519.Recipient.from_str(text)
    except (pyrage.RecipientError, UnicodeError):
        return False
    return True


def key_file_text(key: str) -> bytes:
    """Return the lines that `age-keygen` would write for a private key."""
    return f"# public key: {public_key_of(key)}\n{key}\n".encode()


def keys_in(text: str) -> list[str]:
    """Return the private keys in a text, also if a person has copied them in several lines, after a label.

    A key is known by its checksum, which other letters match once in a billion times.
    """
    letters = _letters_of(text[:MAX_KEY_TEXT]).translate(LOOKALIKES)
    found = []
    for start in range(len(letters) - KEY_LETTERS + 1):
        with suppress(pyrage.IdentityError):
            key = pyrage.x25519.Identity.from_str(f"{PRIVATE_PREFIX}1{letters[start : start + KEY_LETTERS]}")
            found.append(str(key))
    return found


def is_too_short(text: str) -> bool:
    """Tell whether a text ends before a key in it could be complete."""
    return len(re.split("AGESECRETKEY.", _letters_of(text))[-1]) < KEY_LETTERS


def _letters_of(text: str) -> str:
    return re.sub("[^A-Z0-9]", "", text.upper())


def unsupported_kind(key: str) -> str | None:
    """Return the name of a key's kind, if the program `age` accepts it and this module does not."""
    return next((kind for start, kind in UNSUPPORTED.items() if re.match(start, key.strip())), None)


def encrypt(source: IO[bytes], target: IO[bytes], public_keys: Sequence[str]) -> None:
    """Encrypt a stream so that the private key of any of `public_keys` opens it."""
    recipients = [pyrage.x25519.Recipient.from_str(each.strip()) for each in public_keys]
    with _Watched(target) as watched:
        pyrage.encrypt_io(source, watched, recipients)


def is_encrypted(file: Path) -> bool:
    """Tell whether a file starts with the header of the age format, binary or armoured."""
    with file.open("rb") as content:
        return content.read(len(ARMOUR)).startswith((MAGIC, ARMOUR))


def decrypt(source: IO[bytes], target: IO[bytes], keys: Sequence[str]) -> None:
    """Decrypt a stream with any of the private keys; raise `NoKeyFits` or `NotDecrypted`."""
    identities = [pyrage.x25519.Identity.from_str(each) for each in keys]
    try:
        with _Watched(target) as watched:
            pyrage.decrypt_io(source, watched, identities)
    except (pyrage.DecryptError, OSError) as error:
        if isinstance(error, OSError) and error.errno is not None:  # the library's own errors have no errno
            raise
        if "No matching keys" in str(error):
            raise NoKeyFits from error
        raise NotDecrypted(error) from error


def decrypted_start(file: Path, keys: Sequence[str]) -> bytes | None:
    """Return the first bytes of an encrypted file: none if they are damaged, and None if no key fits."""
    with file.open("rb") as content:
        start = io.BytesIO(content.read(START_BYTES))
    plain = io.BytesIO()
    try:
        with suppress(NotDecrypted):  # the rest of the file is missing on purpose
            decrypt(start, plain, keys)
    except NoKeyFits:
        return None
    return plain.getvalue()


class _Watched:
    """A stream that remembers a failed write and raises the error at the end.

    The library ignores a failure of its last write.
    """

    def __init__(self, target: IO[bytes]) -> None:
        self._target = target
        self._failure: OSError | None = None

    def write(self, data: bytes) -> int:
        """Write, and remember a failure."""
        try:
            return self._target.write(data)
        except OSError as error:
            self._failure = error
            raise

    def flush(self) -> None:
        """Do nothing; the owner of the stream flushes it."""

    def __enter__(self) -> "_Watched":
        return self

    def __exit__(self, *_: object) -> None:
        if self._failure is not None:
            raise self._failure
