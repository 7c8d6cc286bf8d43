"""Run a Flask application under an ASGI server, with buffered requests and responses."""

import asyncio
import sys
from collections.abc import Awaitable, Callable
from concurrent.futures import Executor
from contextlib import nullcontext, suppress
from tempfile import SpooledTemporaryFile
from typing import IO, Any, Final, cast

from a2wsgi.wsgi import build_environ
from flask import Flask
from werkzeug.test import run_wsgi_app

Message = dict[str, Any]
Receive = Callable[[], Awaitable[Message]]
Send = Callable[[Message], Awaitable[None]]

FORM_S: Final = 10.0
"""Timeout for receiving a form, s."""
UPLOAD_S, UPLOAD_BYTES_PER_S = 300.0, 100_000
"""The minimum timeout for an upload, s, and the assumed speed by which the timeout grows with the upload's
size limit.
"""
IN_MEMORY_BYTES: Final = 1 << 20


async def show_page(
    app: Flask,
    threads: Executor,
    scope: Message,
    receive: Receive,
    send: Send,
    *,
    upload_bytes: int = 0,
    folder: str | None = None,
    turns: asyncio.Semaphore | None = None,
) -> None:
    """Receive the whole request, then render the page in a thread, so that slow clients occupy no thread.

    `upload_bytes` raises the size limit, and allows more time than a form gets. A large request is buffered
    in an unnamed temporary file in `folder`. If `turns` is given, the request waits for that semaphore before
    it is passed to a thread.
    """
    timeout_s = max(UPLOAD_S, upload_bytes / UPLOAD_BYTES_PER_S) if upload_bytes else FORM_S
    form = SpooledTemporaryFile(IN_MEMORY_BYTES, dir=folder)  # noqa: SIM115 - closing may fail, see below
    try:
        try:
            async with asyncio.timeout(timeout_s):
                size_bytes = await _receive_into(
                    form, receive, upload_bytes or app.config["MAX_CONTENT_LENGTH"]
                )
        except EOFError:
            return
        except OSError as fault:
            await refuse(send, 408 if isinstance(fault, TimeoutError) else 507)
            return
        async with turns or nullcontext():
            messages = await asyncio.wrap_future(threads.submit(_answer, app, scope, form, size_bytes))
        for message in messages:
            await send(message)
    finally:
        with suppress(OSError):  # a full disk
            form.close()


def _answer(app: Flask, scope: Message, form: IO[bytes], size_bytes: int) -> tuple[Message, Message]:
    """Run the Flask application and return its buffered response as ASGI start and body messages."""
    environ = dict(build_environ(cast("Any", scope), cast("Any", form)))
    if environ.pop("HTTP_TRANSFER_ENCODING", None):  # the server has joined the chunks
        environ["CONTENT_LENGTH"] = str(size_bytes)
    parts, status, headers = run_wsgi_app(app, environ, buffered=True)
    lines = [(name.lower().encode("latin-1"), value.encode("latin-1")) for name, value in headers]
    start = {"type": "http.response.start", "status": int(status[:3]), "headers": lines}
    return start, {"type": "http.response.body", "body": b"".join(parts)}


async def _receive_into(body: IO[bytes], receive: Receive, longest: int) -> int:
    """Read a request's body, and return its size; raise `EOFError` if the client leaves before its end.

    Reading stops just past the size limit. The size is then unknown, and counts as too large for any page.
    """
    is_more = True
    while is_more and body.tell() <= longest:
        message = await receive()
        if message["type"] == "http.disconnect":
            raise EOFError
        body.write(message.get("body", b""))
        is_more = message.get("more_body", False)
    size_bytes = sys.maxsize if is_more else body.tell()
    body.seek(0)
    return size_bytes


async def refuse(send: Send, status: int) -> None:
    """Send an HTTP status without a page."""
    await send({"type": "http.response.start", "status": status, "headers": [], "trailers": False})
    await send({"type": "http.response.body", "body": b"", "more_body": False})
