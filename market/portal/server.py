"""The portal's server: threads render pages, and one task pushes update events to all open pages."""

import asyncio
import socket
import time
from collections import Counter
from collections.abc import Callable, Iterable, Sequence
from contextlib import suppress
from typing import Final, cast
from weakref import WeakValueDictionary

import uvicorn
from flask import Flask
from sqlalchemy.exc import SQLAlchemyError

from market.portal.api.access import token_of
from market.portal.api.operations import PREFIX
from market.portal.asgi import Message, Receive, Send, refuse, show_page
from market.portal.context import Portal
from market.portal.formats import EXTENSION
from market.portal.office.split_upload import LONGEST_SPLIT_UPLOAD
from market.portal.office.uploads import LONGEST_OFFICE_FORM, LONGEST_UPLOAD, UPLOAD_PATHS
from market.portal.people.access import current_account
from market.portal.people.throttle import network_of
from market.portal.proxies import THIS_MACHINE
from market.portal.today.page_cache import KEPT_S
from market.users.user_accounts import OFFICE, Account, Role
from wattloom.health import Part, State
from wattloom.processes import STOP_S, StoppableThreads, stopping_within
from wattloom.rpc.server import allow_many_connections
from wattloom.supervision import Task

THREADS: Final = 8
TODAY: Final = frozenset({"/today", "/today.json"})
LIVE: Final = "/live"
OFFICE_PAGES, READINGS = "/office/", "/office/readings"
METER_FILES: Final = f"{PREFIX}/meter-files"
MAX_LISTENERS: Final = 5_000
LISTENERS_OF_HOME: Final = 100
"""Maximum number of open pages with live updates, for all residents and guests of one home together, or for
one office account.
"""
LOOK_S: Final = 1.0
NOTIFIED_PER_S: Final = 20
"""Open pages notified per second: each reloads itself, and all at once would overload the portal."""
CLOSING_S: Final = 10
"""Time that a stopping server waits for pages being rendered, s."""
BEAT_S: Final = 25.0
"""Interval of keep-alive messages, s: proxies close streams that are silent for too long."""

NEWS: Final = Task(
    Part.PORTAL,
    "news",
    "People with an open page: it does not show new slots by itself.",
    "Remove the cause that the check names.",
    does="open pages are told of news",
    fails_as=State.WARNING,
)


class PortalServer:
    """An ASGI application: the portal, and `/live`, which tells open pages when there is something new.

    Parameters
    ----------
    news : returns another number whenever pages have something new to show
    """

    def __init__(self, app: Flask, news: Callable[[], int]) -> None:
        self._app = app
        self._news = news
        self._threads = StoppableThreads(THREADS)
        # The Today page is CPU-bound. Threads would contend for the GIL, or wait behind ledger calls.
        self._today_thread = StoppableThreads(1)
        self._listeners: dict[asyncio.Queue[int], asyncio.Future[None]] = {}
        self._listening = Counter[str]()
        self._turns = WeakValueDictionary[tuple[str, bool], asyncio.Semaphore]()
        self._untold: dict[asyncio.Queue[int], None] = {}
        self._newest: int | None = None
        self._cached_until_s = 0.0
        self._is_ending = False
        self._watch: asyncio.Task[None] | None = None

    async def __call__(self, scope: Message, receive: Receive, send: Send) -> None:
        """Answer one request."""
        if scope["type"] == "http" and scope["path"] == LIVE:
            await self._stream(scope["headers"], receive, send)
        elif scope["type"] == "http":
            threads = self._today_thread if scope["path"] in TODAY else self._threads
            longest, folder = 0, None
            if await self._may_upload(scope):
                town = cast("Portal", self._app.extensions[EXTENSION]).town
                longest = _longest_request(scope["path"], is_official=town.settings.is_official)
                folder = str(town.path)
            turns = self._turns_of(scope)
            await show_page(
                self._app, threads, scope, receive, send, upload_bytes=longest, folder=folder, turns=turns
            )

    def _turns_of(self, scope: Message) -> asyncio.Semaphore:
        """Return the semaphore that limits concurrent requests from a visitor's network.

        One network may use all threads, but cannot build up a long queue in front of other visitors.
        """
        address, _ = scope.get("client") or ("", 0)
        visitor = network_of(address), scope["path"] in TODAY
        return self._turns.setdefault(visitor, asyncio.Semaphore(THREADS))

    async def _may_upload(self, scope: Message) -> bool:
        """Tell whether a request is a POST by staff or with a token, which may be larger than a form."""
        if scope["method"] == "POST" and scope["path"] == METER_FILES:
            return await asyncio.to_thread(self._has_token, scope["headers"])
        if scope["method"] != "POST" or not scope["path"].startswith(OFFICE_PAGES):
            return False
        account = await asyncio.to_thread(self._account, scope["headers"])
        return account is not None and account.role is Role.STAFF

    def end_streams(self) -> None:
        """Close the event streams of all open pages, which never close by themselves."""
        self._is_ending = True
        for gone in self._listeners.values():
            gone.cancel()

    async def end_pages(self) -> None:
        """Cancel the running requests, and wait for all threads to finish."""
        if self._watch is not None:
            self._watch.cancel()
        for threads in (self._threads, self._today_thread):
            await asyncio.to_thread(threads.stop)
        await asyncio.get_running_loop().shutdown_default_executor()

    async def _stream(self, headers: Iterable[tuple[bytes, bytes]], receive: Receive, send: Send) -> None:
        if len(self._listeners) >= MAX_LISTENERS:
            await refuse(send, 503)
            return
        if (account := await asyncio.to_thread(self._account, headers)) is None:
            await refuse(send, 401)
            return
        whose = f"office {account.name}" if account.role in OFFICE else f"home {account.home}"
        if self._listening[whose] >= LISTENERS_OF_HOME:
            await refuse(send, 429)
            return
        self._listening[whose] += 1
        try:
            await self._tell_news(headers, receive, send)
        finally:
            self._listening[whose] -= 1

    async def _tell_news(self, headers: Iterable[tuple[bytes, bytes]], receive: Receive, send: Send) -> None:
        kind = [(b"content-type", b"text/event-stream"), (b"cache-control", b"no-store")]
        kind.append((b"x-accel-buffering", b"no"))  # else nginx holds news back until its buffer is full
        await send({"type": "http.response.start", "status": 200, "headers": kind, "trailers": False})
        gone = asyncio.ensure_future(_gone(receive))
        queue: asyncio.Queue[int] = asyncio.Queue(maxsize=1)
        self._listeners[queue] = gone
        if time.monotonic() < self._cached_until_s:  # its page may be from before the last news
            self._untold[queue] = None
        self._watch = self._watch or asyncio.create_task(self._look())
        try:
            # nginx passes the headers on only with the first bytes of the body.
            await send({"type": "http.response.body", "body": b":\n\n", "more_body": True})
            while not (gone.done() or self._is_ending):
                coming = asyncio.ensure_future(queue.get())
                await asyncio.wait({coming, gone}, timeout=BEAT_S, return_when=asyncio.FIRST_COMPLETED)
                message = f"event: news\ndata: {coming.result()}\n\n" if coming.done() else ":\n\n"
                coming.cancel()
                if message.startswith("event") and await asyncio.to_thread(self._account, headers) is None:
                    break  # the account has lost its access since the stream began
                await send({"type": "http.response.body", "body": message.encode(), "more_body": True})
            await send({"type": "http.response.body", "body": b"", "more_body": False})
        finally:
            gone.cancel()
            del self._listeners[queue]
            self._untold.pop(queue, None)

    def _has_token(self, headers: Iterable[tuple[bytes, bytes]]) -> bool:
        with self._app.app_context(), suppress(SQLAlchemyError):  # the API reports a database that is down
            return token_of(dict(headers).get(b"authorization", b"").decode("latin-1")) is not None
        return False

    def _account(self, headers: Iterable[tuple[bytes, bytes]]) -> Account | None:
        cookies = "; ".join(value.decode("latin-1") for name, value in headers if name == b"cookie")
        with self._app.test_request_context(LIVE, headers={"Cookie": cookies}):
            return current_account()

    async def _look(self) -> None:
        """Notify listeners of updates one by one, the longest waiting first."""
        tasks = cast("Portal", self._app.extensions[EXTENSION]).tasks
        while True:
            try:
                newest = await asyncio.to_thread(self._news)
            except Exception as error:  # noqa: BLE001 - whatever it is, the task goes on
                tasks.fails(NEWS, error)
                await asyncio.sleep(LOOK_S)
                continue
            tasks.works(NEWS)
            if self._newest not in (None, newest):
                self._untold.update(dict.fromkeys(self._listeners))
                self._cached_until_s = time.monotonic() + KEPT_S
            self._newest = newest
            for _ in range(round(LOOK_S * NOTIFIED_PER_S)):
                if (queue := next(iter(self._untold), None)) is not None:
                    del self._untold[queue]
                    if queue.empty():
                        queue.put_nowait(newest)
                await asyncio.sleep(1 / NOTIFIED_PER_S)


def _longest_request(path: str, *, is_official: bool) -> int:
    """Return how many bytes staff or a token may send to a path."""
    if path == READINGS and is_official:
        return LONGEST_SPLIT_UPLOAD
    return LONGEST_UPLOAD if path in UPLOAD_PATHS or path == METER_FILES else LONGEST_OFFICE_FORM


async def _gone(receive: Receive) -> None:
    """Return once the browser has closed its page."""
    while (await receive())["type"] != "http.disconnect":
        pass


class PortalUvicorn(uvicorn.Server):
    """Uvicorn with the portal's start and shutdown."""

    on_listening: Callable[[], None] | None = None

    async def startup(self, sockets: list[socket.socket] | None = None) -> None:
        """Open the port, and then call `on_listening`."""
        await super().startup(sockets)
        if self.on_listening is not None:
            self.on_listening()

    async def shutdown(self, sockets: list[socket.socket] | None = None) -> None:
        """End the open streams, close the port, and cancel the requests that are still running."""
        portal = cast("PortalServer", self.config.app)
        with stopping_within(STOP_S):
            portal.end_streams()
            await super().shutdown(sockets)
            await portal.end_pages()


def serve(
    app: Flask, news: Callable[[], int], *, host: str, port: int, proxies: Sequence[str] = THIS_MACHINE
) -> PortalUvicorn:
    """Build the Uvicorn server of the portal, ready to `run`.

    Parameters
    ----------
    proxies : addresses and networks whose `X-Forwarded-For` counts; its last other address is the visitor
    """
    allow_many_connections()
    settings = uvicorn.Config(
        PortalServer(app, news),
        host=host,
        port=port,
        lifespan="off",
        log_level="warning",
        server_header=False,
        forwarded_allow_ips=list(proxies),
        timeout_graceful_shutdown=CLOSING_S,
    )
    return PortalUvicorn(settings)
