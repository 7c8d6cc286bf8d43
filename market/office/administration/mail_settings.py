"""The mail server as a form sets it: the section [mail] of `market.toml`, and the file with its password."""

import hashlib
import re
import time
from pathlib import Path
from typing import Final

import msgspec
import tomlkit
from msgspec.structs import asdict, replace
from tomlkit.items import Comment, Table

from identity import files
from market.office.cells import BadCells, CellProblem, Cells, noting, read_day, read_text
from market.office.changes.change_log import differences
from market.office.mail import ascii_address
from market.storage.folder import SETTINGS, Town
from market.storage.records import Records
from market.storage.records.change_log import ChangeAuthor, ChangeSubject, FieldChange, LoggedChange
from market.storage.settings import MailSettings, parse_settings
from wattloom.form import WrongField, as_text

FIELDS: Final = ("host", "port", "security", "user", "sender", "invoices_from")
"""The settings that the form has. Its cells, and the columns in the log of changes, begin with `mail_`."""

PASSWORD: Final = "mail_password"  # noqa: S105 - the name of a field
LONGEST_PASSWORD: Final = 1_000

HOST: Final = re.compile(r"[a-z0-9]([a-z0-9.-]*[a-z0-9])?|[0-9a-f]*:[0-9a-f]*:[0-9a-f:]*")


def mail_cells(settings: MailSettings | None) -> dict[str, str]:
    """Return the form's cells; all are blank if no mail server is set up."""
    return {f"mail_{name}": str(getattr(settings, name, None) or "") for name in FIELDS}


def has_password(town: Town, settings: MailSettings | None) -> bool:
    """Tell whether a password is stored for the user of these settings."""
    return settings is not None and bool(settings.user) and (town.path / settings.password_file).is_file()


def mail_from(cells: Cells, before: MailSettings | None) -> MailSettings | None:
    """Return the settings that cells describe, or None if they name no server. May raise `BadCells`.

    With another host, port or user, the settings name another password file. So no process sends a password
    to a server for which it was not entered, even if it still has the earlier settings.
    """
    if not (host := cells["mail_host"].strip().lower()):
        return None
    problems = list[CellProblem]()
    port = cells["mail_port"].strip()
    user = ""
    first_day = None
    if len(host) > 253 or not HOST.fullmatch(host):
        problems.append(CellProblem("write only the server's name, such as smtp.example.org", "mail_host"))
    if not (re.fullmatch(r"[0-9]{1,5}", port) and 1 <= int(port) <= 65_535):
        problems.append(CellProblem("write a port from 1 to 65535, usually 587 or 465", "mail_port"))
    if not ascii_address(sender := cells["mail_sender"].strip()):
        problems.append(CellProblem("write one e-mail address, such as name@example.org", "mail_sender"))
    with noting(problems):
        user = _ascii(read_text(cells["mail_user"], "mail_user", longest=254), "mail_user")
    with noting(problems):
        first_day = read_day(cells["mail_invoices_from"], "mail_invoices_from")
    if problems:
        raise BadCells(problems)
    fields = {"host": host, "port": int(port), "security": cells["mail_security"], "user": user}
    try:
        settings = msgspec.convert(fields | {"sender": sender, "invoices_from": first_day}, MailSettings)
    except (msgspec.ValidationError, WrongField):
        problem = CellProblem("choose an encryption, unless the server is on this machine", "mail_security")
        raise BadCells([problem]) from None
    is_same = before is not None and _account(before) == _account(settings)
    return replace(
        settings,
        password_file=before.password_file if before and is_same else _password_file(settings),
        ca=before.ca if before and before.host.lower() == host else "",
    )


def mail_changes(
    town: Town, after: MailSettings | None, *, has_new_password: bool = False
) -> list[FieldChange]:
    """Return how settings differ from the present ones; of a password only whether there is one."""
    before = town.mail
    old, new = ("stored" if has_password(town, each) else "" for each in (before, after))
    if has_new_password:
        new = "replaced" if old else "stored"
    return list(differences(mail_cells(before) | {PASSWORD: old}, mail_cells(after) | {PASSWORD: new}))


def save_mail(town: Town, records: Records, cells: Cells, password: str, by: ChangeAuthor) -> None:
    """Store and log the form's settings. A blank password keeps that of the same host, port and user.

    Raises
    ------
    BadCells, CellProblem : name the cells that cannot be used
    SettingsError : `market.toml` has a mistake
    """
    file = town.path / SETTINGS
    password = _ascii(password.strip(), PASSWORD)
    with records.transaction() as transaction:  # its lock also keeps two clerks from writing at once
        before = town.mail
        after = mail_from(cells, before)
        password = password if after and after.user else ""
        if after and password:
            after = replace(after, password_file=_password_file(after))
        if not (fields := mail_changes(town, after, has_new_password=bool(password))):
            return
        text = _with_mail(as_text(file.read_bytes()), after, file)
        subject = ChangeSubject.MAIL_SETTINGS
        transaction.log.add(
            [LoggedChange(at_s=int(time.time()), by=by, subject=subject, fields=tuple(fields))]
        )
        if after and password:
            files.replace(town.path / after.password_file, password.encode(), mode=files.PRIVATE)
        files.replace(file, text.encode(), mode=file.stat().st_mode & 0o777)
        if before and (after is None or after.password_file != before.password_file):
            _delete_password(town, town.path / before.password_file)


def _ascii(text: str, column: str) -> str:
    if not (text.isascii() and text.isprintable() and len(text) <= LONGEST_PASSWORD):
        raise CellProblem(
            "use at most %(most)s ASCII characters, without umlauts", column, most=LONGEST_PASSWORD
        )
    return text


def _account(settings: MailSettings) -> str:
    return f"{settings.host.lower()} {settings.port} {settings.user}"


def _password_file(settings: MailSettings) -> str:
    return f"keys/mail-{hashlib.sha256(_account(settings).encode()).hexdigest()[:16]}.password"


def _delete_password(town: Town, file: Path) -> None:
    """Delete a password file, unless it is outside the market's folder and so belongs to the operator."""
    if file.parent.resolve().is_relative_to(town.path.resolve()):
        file.unlink(missing_ok=True)


def _with_mail(text: str, settings: MailSettings | None, file: Path) -> str:
    """Return the text of `market.toml` with another section [mail]; lines of comments stay."""
    parse_settings(text.encode(), file)  # it names a mistake better than the editor would
    document = tomlkit.parse(text)
    if settings is None:
        section = document.pop("mail", None)
        # The comments up to the next section belong to the table, and often describe other settings.
        for _, item in section.value.body if isinstance(section, Table) else ():
            if isinstance(item, Comment):
                document.add(item)
        return tomlkit.dumps(document)
    section = document.setdefault("mail", {})
    for name, value in asdict(settings).items():
        if value:
            section[name] = value
        else:
            section.pop(name, None)
    return tomlkit.dumps(document)
