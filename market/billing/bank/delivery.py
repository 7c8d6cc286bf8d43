"""Files as banks deliver them: one XML document, or a ZIP archive of many. Nothing is unpacked to disk."""

import io
import zipfile
import zlib
from collections.abc import Iterator
from pathlib import Path
from typing import Final
from xml.etree.ElementTree import Element

from market.billing.bills.key import BillingError
from market.meter_files.standards.other_formats import name_of_text_file, read_start
from market.meter_files.xml_documents import XmlRefused, parse_xml
from wattloom.messages import Message, Text, join_messages, prefixed, system_reason

MAX_BYTES: Final = 128 << 20
"""Size limit of a file, and of an unpacked archive: 30,000 payments of 4 kB and 130 elements each."""

MAX_FILES, MAX_ELEMENTS = 2_000, 4_000_000

DOWNLOAD: Final = Message("download the statement from your bank again, as camt.053, camt.052 or camt.054")


class StatementError(BillingError):
    """A bank's file cannot be used; nothing of it is booked."""

    def __init__(self, name: str, problem: Text, remedy: Text = DOWNLOAD) -> None:
        super().__init__(prefixed(name, join_messages([problem, remedy])))


def printable(text: str) -> str:
    """Return untrusted text as one line without control characters."""
    return " ".join((text if text.isprintable() else "".join(map(_shown, text))).split())


def _shown(character: str) -> str:
    return character if character.isprintable() else " "


def read_file(file: Path) -> bytes:
    """Read a file, stopping just past the size limit. May raise `StatementError`."""
    try:
        with file.open("rb") as content:
            return content.read(MAX_BYTES + 1)
    except OSError as error:
        problem = Message("cannot be read: %(reason)s", reason=system_reason(error))
        raise StatementError(str(file), problem, Message("name the bank's file")) from error


def documents_in(name: str, data: bytes) -> Iterator[tuple[str, Element]]:
    """Yield the name and root of each XML document, with tags that have no namespace.

    An archive's other files, such as the statement as PDF, are left out. Raises `StatementError`.
    """
    if len(data) > MAX_BYTES:
        problem = Message("has more than %(size)s MiB", size=MAX_BYTES >> 20)
        raise StatementError(name, problem, Message("download fewer days at a time"))
    if not data.startswith(b"PK"):
        yield name, _parse(name, data)
        return
    has_xml, other = False, None
    for inner, content in _unpack(name, data):
        if content.startswith(b"PK") and inner.lower().endswith(".zip"):
            raise StatementError(
                inner, Message("is an archive in an archive"), Message("unpack the outer one")
            )
        if inner.lower().endswith(".xml") or content.lstrip(b"\xef\xbb\xbf \t\r\n").startswith(b"<?xml"):
            has_xml = True
            yield inner, _parse(inner, content)
        elif not content.startswith(b"%PDF"):
            other = other or _other_format(inner, content)
    if other and not has_xml:
        raise other


def _other_format(name: str, data: bytes) -> StatementError | None:
    """Return the error for a file in a known format other than XML, or None for any other file."""
    known = name_of_text_file(read_start(io.BytesIO(data)))
    return StatementError(name, Message("is %(name)s, which is not read", name=known)) if known else None


def _unpack(name: str, data: bytes) -> Iterator[tuple[str, bytes]]:
    left = MAX_BYTES
    try:
        with zipfile.ZipFile(io.BytesIO(data)) as archive:
            if len(archive.infolist()) > MAX_FILES:
                problem = Message("has more than %(count)s files", count=MAX_FILES)
                raise StatementError(name, problem, Message("download fewer days"))
            for member in sorted(archive.infolist(), key=lambda each: each.filename):
                if member.is_dir() or member.filename.startswith("__MACOSX/"):
                    continue
                if member.compress_type not in {zipfile.ZIP_STORED, zipfile.ZIP_DEFLATED}:
                    # zipfile unpacks the other methods without a bound
                    raise StatementError(
                        name, Message("is packed by an unusual method"), Message("unpack it first")
                    )
                with archive.open(member) as packed:
                    content = packed.read(left + 1)
                if (left := left - len(content)) < 0:
                    problem = Message("unpacks to more than %(size)s MiB", size=MAX_BYTES >> 20)
                    raise StatementError(name, problem, Message("download fewer days at a time"))
                yield f"{name}: {printable(member.filename)[-80:]}", content
    except RuntimeError as error:
        raise StatementError(
            name, Message("is encrypted, or cannot be unpacked"), Message("unpack it first")
        ) from error
    except (zipfile.BadZipFile, zlib.error, EOFError, ValueError, OSError) as error:
        raise StatementError(name, Message("is a damaged ZIP archive")) from error


def _parse(name: str, data: bytes) -> Element:
    try:
        return parse_xml(data, max_elements=MAX_ELEMENTS)
    except XmlRefused as error:
        problem = prefixed(Message("line %(line)s", line=error.line), error)
        raise _other_format(name, data) or StatementError(name, problem) from error
