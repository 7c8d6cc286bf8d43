"""Serve the page from a thread of the agent's process. The thread sleeps between requests."""

import asyncio
import os
import socket
import threading
from collections.abc import Callable, Iterator
from concurrent.futures import Future, ThreadPoolExecutor
from contextlib import AbstractContextManager, contextmanager
from ipaddress import ip_address
from pathlib import Path
from typing import Final, NamedTuple

import uvicorn
from flask import Flask

from market.home_app.folder import CODE_FILE
from market.home_app.page.access import PageError, access_code
from market.home_app.page.app import create_page
from market.home_app.page.settings import PageSettings
from market.home_app.page.status import PageBackend
from market.portal.asgi import Message, Receive, Send, show_page

MAX_CONNECTIONS: Final = 100
CLOSING_S: Final = 2
"""Timeout for open requests at shutdown, s."""


class Page(NamedTuple):
    """The page's URL, and a link that also signs the browser in; the add-on's page needs no such link."""

    url: str
    link: str | None


Serve = Callable[[PageBackend], AbstractContextManager[Page]]


class _Uvicorn(uvicorn.Server):
    def __init__(self, config: uvicorn.Config) -> None:
        super().__init__(config)
        self.ended = Future[None]()

    async def main_loop(self) -> None:
        """Sleep until the end; uvicorn's own loop wakes ten times a second."""
        await asyncio.wrap_future(self.ended)


@contextmanager
def serving_page(source: PageBackend, settings: PageSettings, folder: Path) -> Iterator[Page]:
    """Serve the page of the home in a folder; raise `WattloomError` if its address or code cannot be used."""
    code = access_code(folder / CODE_FILE)
    with serving(create_page(source, settings, code=code, folder=folder), settings) as url:
        yield Page(url, f"{url}/sign-in?code={code}")


@contextmanager
def serving(app: Flask, settings: PageSettings) -> Iterator[str]:
    """Serve an application in a thread, one request at a time, and yield its URL."""
    with _listening(settings) as listener, ThreadPoolExecutor(1, "page") as drawing:

        async def answer(scope: Message, receive: Receive, send: Send) -> None:
            await show_page(app, drawing, scope, receive, send)

        server = _Uvicorn(
            uvicorn.Config(
                answer,
                ws="none",
                lifespan="off",
                log_config=None,
                log_level="error",
                proxy_headers=False,
                limit_concurrency=MAX_CONNECTIONS,
                timeout_graceful_shutdown=CLOSING_S,
            )
        )
        url = _url(settings, listener.getsockname()[1])
        thread = threading.Thread(target=server.run, args=([listener],), name="page-server")
        thread.start()
        try:
            yield url
        finally:
            server.ended.set_result(None)
            thread.join()


def _listening(settings: PageSettings) -> socket.socket:
    family = socket.AF_INET6 if ":" in settings.host else socket.AF_INET
    try:
        return socket.create_server((settings.host, settings.port), family=family)
    except OSError as error:
        reason = os.strerror(error.errno) if error.errno and error.errno > 0 else error.strerror
        raise PageError(
            f"the page cannot listen on {settings.listen} ({reason}); change `listen` in the table [page]"
        ) from error


def _url(settings: PageSettings, port: int) -> str:
    if ip_address(settings.host).is_unspecified:
        return f"http://{next(iter(settings.names), socket.gethostname())}:{port}"
    return f"http://{settings.listen.rpartition(':')[0]}:{port}"
