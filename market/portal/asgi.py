"""A Flask application behind an ASGI server: whole requests go to threads, and whole answers come back."""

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
"""So long a browser may take to send a form."""
UPLOAD_S: Final = 300.0


async def show_page(
    app: Flask, threads: Executor, scope: Message, receive: Receive, send: Send, *, upload_bytes: int = 0
) -> None:
    """Answer with a page, once the whole request is here: slow senders would keep all threads.

    With `upload_bytes` the request may be so long, and take longer than a form.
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
    """Return a whole answer: to stream it would change threads for each part."""
    environ = build_environ(cast("Any", scope), cast("Any", BytesIO(form)))
    parts, status, headers = run_wsgi_app(app, dict(environ), buffered=True)
    lines = [(name.lower().encode("latin-1"), value.encode("latin-1")) for name, value in headers]
    start = {"type": "http.response.start", "status": int(status[:3]), "headers": lines}
    return start, {"type": "http.response.body", "body": b"".join(parts)}


async def _whole(receive: Receive, longest: int) -> bytes:
    """Return a request's body; of one that is too long, enough for it to be refused."""
    body, is_more = bytearray(), True
    while is_more and len(body) <= longest:
        message = await receive()
        body += message.get("body", b"")
        is_more = message.get("more_body", False)
    return bytes(body)


async def refuse(send: Send, status: int) -> None:
    """Answer without a page."""
    await send({"type": "http.response.start", "status": status, "headers": [], "trailers": False})
    await send({"type": "http.response.body", "body": b"", "more_body": False})
