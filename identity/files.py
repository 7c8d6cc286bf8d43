"""Key and certificate files: private ones are made with mode 0600, and read only while they stay private."""

import os
import shlex
import stat
import struct
from contextlib import suppress
from pathlib import Path
from typing import BinaryIO, Final

from identity.errors import KeyFileError
from wattloom.atomic_files import replacing
from wattloom.messages import Message, system_reason

PRIVATE: Final = 0o600
PUBLIC: Final = 0o644
HANDED_OVER: Final = 0o440
MAX_FILE_BYTES: Final = 64 * 1024
ACL_USER, ACL_GROUP = 2, 8
"""Kinds of entries in a Linux access list that name a user or a group. Source: linux/posix_acl.h."""


def write_new(path: Path, content: bytes, *, mode: int) -> None:
    """Write a file that must not exist yet, durably; raise `KeyFileError` if it does or cannot be made."""
    make_folder(path.parent)
    try:
        descriptor = os.open(path, os.O_WRONLY | os.O_CREAT | os.O_EXCL, mode)
    except FileExistsError:
        raise KeyFileError(
            Message("%(path)s: exists already; choose another folder, nothing is overwritten", path=path)
        ) from None
    except OSError as error:
        raise _not_written(path, error) from error
    try:
        with os.fdopen(descriptor, "wb") as file:
            os.fchmod(file.fileno(), mode)  # restore permissions that the umask removed
            file.write(content)
            file.flush()
            os.fsync(file.fileno())
    except OSError as error:
        path.unlink()  # half a file would be in the way of the next attempt
        raise _not_written(path, error) from error


def replace(path: Path, content: bytes, *, mode: int) -> None:
    """Create or replace a file atomically and durably."""
    make_folder(path.parent)
    draft_name = f"{path.name}.new"
    try:
        # A draft that a crash has left may have a wider mode.
        path.with_name(draft_name).unlink(missing_ok=True)
        with replacing(path, draft_name=draft_name, mode=mode) as file:
            os.fchmod(file.fileno(), mode)  # restore permissions that the umask removed
            file.write(content)
    except OSError as error:
        raise _not_written(path, error) from error


def _not_written(path: Path, error: OSError) -> KeyFileError:
    return KeyFileError(
        Message("%(path)s: cannot be written (%(reason)s)", path=path, reason=system_reason(error))
    )


def write_private(path: Path, content: bytes) -> None:
    """Write a command's output for its owner alone, in place, so that `path` may be a link or a pipe."""
    with open_private(path) as file:
        file.write(content)


def open_private(path: Path) -> BinaryIO:
    """Open a file as `write_private` writes it. An earlier file loses its content and its wider mode."""
    descriptor = os.open(path, os.O_WRONLY | os.O_CREAT | os.O_TRUNC, PRIVATE)
    if stat.S_ISREG(os.fstat(descriptor).st_mode):
        with suppress(PermissionError):  # some file systems, such as FAT, have no modes
            os.fchmod(descriptor, PRIVATE)
    return os.fdopen(descriptor, "wb")


def make_folder(folder: Path) -> None:
    """Make a folder that only its owner may enter, unless it exists."""
    try:
        folder.mkdir(mode=0o700, parents=True, exist_ok=True)
    except OSError as error:
        raise KeyFileError(
            Message("%(folder)s: cannot be made (%(reason)s)", folder=folder, reason=system_reason(error))
        ) from error


def sync_folder(folder: Path) -> None:
    """Sync a folder to disk. Syncing a new file alone does not make its directory entry durable."""
    descriptor = os.open(folder, os.O_RDONLY | os.O_DIRECTORY)
    try:
        os.fsync(descriptor)
    finally:
        os.close(descriptor)


def read_private(path: Path) -> bytes:
    """Read a private file; raise `KeyFileError` if anybody but this process's user may read or write it.

    What a service manager hands over is private, too: see `_is_handed_over`.
    """
    return _read(path, private=True)


def read_public(path: Path) -> bytes:
    """Read a file of certificates; raise `KeyFileError` if it cannot be read."""
    return _read(path, private=False)


def _read(path: Path, *, private: bool) -> bytes:
    try:
        with path.open("rb") as file:
            if private:
                _require_private(path, file.fileno())
            content = file.read(MAX_FILE_BYTES + 1)
    except OSError as error:
        raise KeyFileError(
            Message("%(path)s: cannot be read (%(reason)s)", path=path, reason=system_reason(error))
        ) from error
    if len(content) > MAX_FILE_BYTES:
        raise KeyFileError(
            Message(
                "%(path)s: larger than %(most)s bytes, so it is not a key or certificate file",
                path=path,
                most=MAX_FILE_BYTES,
            )
        )
    return content


def _require_private(path: Path, descriptor: int) -> None:
    status = os.fstat(descriptor)  # of the file that is open, not of what the name points to later
    mode = stat.S_IMODE(status.st_mode)
    if mode & 0o077 and not (mode == HANDED_OVER and _is_handed_over(status, descriptor)):
        raise KeyFileError(
            Message(
                "%(path)s: mode %(mode)s lets others access the key; run: chmod 600 %(quoted)s, "
                "or pass it with systemd's LoadCredential=",
                path=path,
                mode=f"{mode:04o}",
                quoted=shlex.quote(str(path)),
            )
        )


def _is_handed_over(status: os.stat_result, descriptor: int) -> bool:
    """Tell whether a root-owned, group-readable file can be read by no other user than this process's.

    systemd's credentials belong to root and root's group, and an access list names the service's user. Other
    managers give them to the service's own group.
    """
    if status.st_uid != 0:
        return False
    return _named_readers(descriptor) <= {os.geteuid()} and (
        status.st_gid == 0 or (status.st_gid == os.getegid() and _members(status.st_gid) <= {os.geteuid()})
    )


def _named_readers(descriptor: int) -> set[int]:
    """Return the users that a file's access list names; -1 stands for any group."""
    try:
        entries = os.getxattr(descriptor, "system.posix_acl_access")
    except (AttributeError, OSError):  # there are no such lists, or there is none
        return set()
    named = struct.iter_unpack("<HHI", entries[4:])  # after the version: kind, permissions, id
    return {
        whom if kind == ACL_USER else -1 for kind, may, whom in named if may and kind in (ACL_USER, ACL_GROUP)
    }


def _members(group: int) -> set[int]:
    """Return the users of a group, as far as this machine's accounts tell."""
    import grp  # not available on every platform, and only servers need them
    import pwd

    accounts = pwd.getpwall()
    try:
        names = grp.getgrgid(group).gr_mem
    except KeyError:
        names = []
    return {each.pw_uid for each in accounts if each.pw_gid == group or each.pw_name in names}
