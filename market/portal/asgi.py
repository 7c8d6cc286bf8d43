"""Run a Flask application under an ASGI server, with buffered requests and responses."""

import asyncio
from collections.abc import Awaitable, Callable
from concurrent.futures import Executor
from io import BytesIO
from typing import Any, Final, cast

from a2wsgi.wsgi import build_environ
from flask import Flask
from werkzeug.test import run_wsgi_app

Message = dict[str, Any]
Receive = Callable[[], Awaitable[Message]]
Send = Callable[[Message], Awaitable[None]]

FORM_S: Final = 10.0
"""Timeout for receiving a form, s."""
UPLOAD_S: Final = 300.0


async def show_page(
    app: Flask, threads: Executor, scope: Message, receive: Receive, send: Send, *, upload_bytes: int = 0
) -> None:
    """Receive the whole request, then run the page in a thread; slow senders thus hold no thread.

    `upload_bytes` raises the size limit, and allows more time than for a form.
    """
    try:
        async with asyncio.timeout(UPLOAD_S if upload_bytes else FORM_S):
            form = await _whole(receive, upload_bytes or app.config["MAX_CONTENT_LENGTH"])
    except TimeoutError:
        await refuse(send, 408)
        return
    for message in await asyncio.wrap_future(threads.submit(_answer, app, scope, form)):
        await send(message)


def _answer(app: Flask, scope: Message, form: bytes) -> tuple[Message, Message]:
    """Run the Flask application and return its buffered response as ASGI start and body messages."""
    environ = build_environ(cast("Any", scope), cast("Any", BytesIO(form)))
    parts, status, headers = run_wsgi_app(app, dict(environ), buffered=True)
    lines = [(name.lower().encode("latin-1"), value.encode("latin-1")) for name, value in headers]
    start = {"type": "http.response.start", "status": int(status[:3]), "headers": lines}
    return start, {"type": "http.response.body", "body": b"".join(parts)}


async def _whole(receive: Receive, longest: int) -> bytes:
    """Read a request's body, stopping just past the size limit."""
    body, is_more = bytearray(), True
    while is_more and len(body) <= longest:
        message = await receive()
        body += message.get("body", b"")
        is_more = message.get("more_body", False)
    return bytes(body)


async def refuse(send: Send, status: int) -> None:
    """Send an HTTP status without a page."""
    await send({"type": "http.response.start", "status": status, "headers": [], "trailers": False})
    await send({"type": "http.response.body", "body": b"", "more_body": False})
