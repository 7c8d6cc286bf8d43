"""The upload of a grid operator's file with the official split, which may have hundreds of megabytes.

A large file is read after its request is answered. The state stands in a file beside a lock, so every portal
process sees it. An upload that is marked as running while its lock is free was interrupted.
"""

import os
import tempfile
import threading
import time
from collections.abc import Sequence
from contextlib import ExitStack
from functools import partial
from typing import IO, Final, Literal

import msgspec
from flask import request
from msgspec.structs import replace
from werkzeug.exceptions import RequestEntityTooLarge
from werkzeug.formparser import parse_form_data

from identity import files
from market.office.changes.change_log import log_readings, log_upload
from market.office.homes.tariff_changes import first_uninvoiced_day
from market.office.invoice_runs.process import LOCK_TRIES
from market.office.invoice_runs.progress import lock_job
from market.portal.console.words import ConsoleError
from market.portal.context import Portal, the_author, the_portal
from market.portal.language import gettext, translated
from market.portal.office.uploads import LARGEST_MB, safe_name, too_large
from market.readings.inbox import hand_in
from market.readings.replacing import ClerksWord, InvoicedChange
from market.storage.folder import Town
from market.storage.records.change_log import ChangeAuthor
from wattloom import DAY_S
from wattloom.health import is_foreseen, reason_of
from wattloom.logs import log
from wattloom.messages import Message, message_of, system_reason

LARGEST_SPLIT_MB: Final = 500
LONGEST_SPLIT_UPLOAD: Final = (LARGEST_SPLIT_MB + 1) << 20
"""The size limit of the upload request, bytes; deploy/nginx.conf has the same limit."""

STATE: Final = "run/upload.json"
MAX_SENTENCES: Final = 20


class SplitUpload(msgspec.Struct, frozen=True, kw_only=True):
    """The state of the latest upload: how many members and changed days it had, and any messages.

    `sentences` are the `messages` in English. An upload to an earlier release has only those.
    """

    name: str
    state: Literal["reading", "imported", "refused", "interrupted", "unconfirmed"] = "reading"
    homes: int = 0
    days: int = 0
    sentences: list[str] = []
    messages: list[Message] = []
    is_outdated: bool = False
    to_confirm: Sequence[InvoicedChange] = ()
    replaces_later: bool = False


def clerks_word() -> ClerksWord:
    """Return what the address of an upload confirms. The console asks before it changes an invoiced month."""
    portal = the_portal()
    return ClerksWord(
        replaces_later=bool(request.args.get("replace")),
        asks_before=first_uninvoiced_day(portal.town, portal.records),
        confirmed=request.args.get("confirmed", ""),
    )


def take_upload() -> SplitUpload | None:
    """Import the request's file; return None if it is large, and is read in the background.

    Raises
    ------
    ConsoleError : there is no file, it is too large, or another one is being read
    """
    portal = the_portal()
    author = the_author()
    with ExitStack() as held:
        name, content = _received(portal.town, held)
        if (size_bytes := content.seek(0, os.SEEK_END)) > LARGEST_SPLIT_MB << 20:
            raise too_large(LARGEST_SPLIT_MB)
        content.seek(0)
        if (lock := lock_job(portal.town, tries=LOCK_TRIES, job_file=STATE)) is None:
            raise ConsoleError(gettext("Another file is being read. Wait until it is imported."), 409)
        held.enter_context(lock)
        _save(portal.town, SplitUpload(name=name))
        work = (portal, author, name, content, size_bytes, clerks_word(), held.pop_all())
    if size_bytes <= LARGEST_MB << 20:
        return _read(*work)
    threading.Thread(target=_read, args=work, daemon=True).start()
    return None


def latest_upload(town: Town) -> SplitUpload | None:
    """Return the state of the latest upload, if it is of the last 24 hours."""
    found = _stored(town)
    if found and found.state == "reading" and (lock := lock_job(town, tries=1, job_file=STATE)):
        with lock:
            found = _stored(town)  # it may have ended just now
        return replace(found, state="interrupted") if found and found.state == "reading" else found
    return found


def _received(town: Town, held: ExitStack) -> tuple[str, IO[bytes]]:
    """Return the upload's name and stream. It is stored in the market's folder, as /tmp may be in RAM."""
    try:
        _, _, chosen = parse_form_data(
            request.environ,
            stream_factory=lambda *_, **__: held.enter_context(tempfile.TemporaryFile(dir=town.path)),  # noqa: SIM115
            max_form_memory_size=1 << 20,
            max_content_length=LONGEST_SPLIT_UPLOAD,
            max_form_parts=10,
        )
    except RequestEntityTooLarge:
        raise too_large(LARGEST_SPLIT_MB) from None
    except OSError as fault:
        reason = translated(system_reason(fault))
        raise ConsoleError(gettext("It has not worked: %(reason)s", reason=reason), 507) from None
    if (file := chosen.get("file")) is None or not file.filename:
        raise ConsoleError(gettext("Choose a file first."))
    return safe_name(file.filename), file.stream


def _read(
    portal: Portal,
    by: ChangeAuthor,
    name: str,
    content: IO[bytes],
    size_bytes: int,
    word: ClerksWord,
    held: ExitStack,
) -> SplitUpload:
    with held:
        try:
            announce = partial(log_upload, portal.records, by, size_bytes, name)
            taken = hand_in(portal.town, portal.records, name, content, word=word, announce=announce)
            if taken.is_taken:
                log_readings(portal.records, by, name, taken.homes, len(taken.days))
            texts = [*taken.left_out, *taken.warnings][:MAX_SENTENCES]
            ended = SplitUpload(
                name=name,
                state="imported" if taken.is_taken else "unconfirmed" if taken.to_confirm else "refused",
                is_outdated=taken.is_outdated,
                to_confirm=taken.to_confirm,
                replaces_later=word.replaces_later,
                homes=len(taken.homes),
                days=len(taken.days),
            )
        except Exception as error:  # such as a full disk; the page gets the reason
            log.warning("an upload fails", reason=reason_of(error), exc_info=not is_foreseen(error))
            ended = SplitUpload(
                name=name,
                state="interrupted",
            )
            texts = [reason_of(error)]
        ended = replace(ended, sentences=list(map(str, texts)), messages=list(map(message_of, texts)))
        _save(portal.town, ended)
    return ended


def _save(town: Town, upload: SplitUpload) -> None:
    files.replace(town.path / STATE, msgspec.json.encode(upload), mode=files.PRIVATE)


def _stored(town: Town) -> SplitUpload | None:
    try:
        is_new = (town.path / STATE).stat().st_mtime > time.time() - DAY_S
        return msgspec.json.decode((town.path / STATE).read_bytes(), type=SplitUpload) if is_new else None
    except (FileNotFoundError, msgspec.DecodeError):
        return None
