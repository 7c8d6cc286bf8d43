"""Files that staff upload. A preview returns the file in its confirmation form, so none is stored."""

import base64
import re
import tempfile
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import Final

from flask import request
from markupsafe import Markup
from werkzeug.exceptions import RequestEntityTooLarge

from market.portal.console.words import ConsoleError
from market.portal.language import gettext

LARGEST_MB: Final = 16
LONGEST_UPLOAD: Final = (LARGEST_MB + LARGEST_MB // 2) << 20
"""Bytes of a request with an upload: the largest file in base64, and the rest of its form."""
LONGEST_OFFICE_FORM: Final = 2 << 20
"""Bytes of any other request to the office, such as a tariff's text or a list of homes."""
MAX_FIELDS: Final = 50_000
"""Maximum number of fields in a form without a file, which may list each home of a large market twice."""
UPLOAD_PATHS: Final = frozenset(
    {"/office/bank/statement", "/office/community", "/office/import", "/office/meters", "/office/readings"}
)


@dataclass(frozen=True, slots=True)
class Upload:
    """A file from the browser; `name` is safe to use as a file's name."""

    name: str
    data: bytes

    @contextmanager
    def as_file(self) -> Iterator[Path]:
        """Yield the path of a temporary private copy of the upload, for readers that take a path."""
        with tempfile.TemporaryDirectory(prefix="wattloom-") as folder:
            (file := Path(folder) / self.name).write_bytes(self.data)
            yield file

    def kept(self) -> Markup:
        """Return hidden fields with which a multipart form sends the same file again."""
        fields = Markup(
            '<input type="hidden" name="kept_name" value="{}"><input type="hidden" name="kept" value="{}">'
        )
        return fields.format(self.name, base64.urlsafe_b64encode(self.data).decode())


def uploaded() -> Upload:
    """Return the upload in the field `file`, or the one that a preview has kept. May raise `ConsoleError`."""
    if (chosen := request.files.get("file")) is not None and chosen.filename:
        name = chosen.filename
        data = chosen.read()
    else:
        try:
            name, data = request.form["kept_name"], base64.urlsafe_b64decode(request.form["kept"])
        except (KeyError, ValueError):
            raise ConsoleError(gettext("Choose a file first.")) from None
    if len(data) > LARGEST_MB << 20:
        raise too_large(LARGEST_MB)
    return Upload(safe_name(name), data)


def limit_request() -> None:
    """Set the size limit of a request to the office, and refuse a form with too many fields."""
    # Werkzeug limits the fields of a multipart form itself, but not those of a URL-encoded one.
    if is_upload():
        request.max_content_length = request.max_form_memory_size = LONGEST_UPLOAD
        return
    request.max_content_length = request.max_form_memory_size = LONGEST_OFFICE_FORM
    if request.mimetype == "application/x-www-form-urlencoded":
        fields = request.get_data().count(b"&") + 1
        if fields > MAX_FIELDS:
            raise RequestEntityTooLarge


def is_upload() -> bool:
    """Tell whether the request is a form with a file, to a page that takes one."""
    return request.path in UPLOAD_PATHS and request.mimetype == "multipart/form-data"


def safe_name(name: str) -> str:
    """Return the name that a browser gives a file, safe to use as a file's name."""
    return re.sub(r"[^\w .()+-]", "_", re.split(r"[/\\]", name)[-1])[-60:].lstrip(". ") or "upload"


def too_large(most_mb: int = LARGEST_MB) -> ConsoleError:
    """Return the refusal of a file beyond the limit."""
    sentence = gettext("The file is larger than %(size)s MB. Split it, or use the command.", size=most_mb)
    return ConsoleError(sentence, 413)
