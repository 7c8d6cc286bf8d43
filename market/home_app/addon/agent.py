"""Run the agent in a thread of the add-on, whose pages outlive it; a process would double the memory."""

import asyncio
import threading
from collections.abc import Iterator
from concurrent.futures import Future
from contextlib import contextmanager

from market.home_app.folder import HomeFolder
from market.home_app.page.server import Page
from market.home_app.page.status import PageBackend
from market.home_app.run import run_until
from market.home_app.utility import NotAdmitted
from wattloom.errors import WattloomError
from wattloom.logs import log
from wattloom.messages import Message, Text, message_of


class AgentThread:
    """A thread that runs a home's agent once. It starts as soon as it is created.

    Attributes
    ----------
    source : what its page shows; None before and after its run
    problem : why it has ended by itself
    is_refused : the portal no longer takes its key
    """

    def __init__(self, folder: HomeFolder) -> None:
        self.source: PageBackend | None = None
        self.problem: Text = ""
        self.is_refused = False
        self._folder = folder
        self._stopped = Future[None]()
        self._stopped.set_running_or_notify_cancel()  # so that the end of the event loop cannot cancel it
        self._thread = threading.Thread(target=self._run, name="agent")
        self._thread.start()

    @property
    def is_alive(self) -> bool:
        """Whether the agent is starting or running."""
        return self._thread.is_alive()

    def stop(self) -> None:
        """Stop the agent, and wait until it has released the devices."""
        if self.is_alive and not self._stopped.done():
            self._stopped.set_result(None)
        self._thread.join()

    def _run(self) -> None:
        try:
            asyncio.run(self._until_stopped())
        except (WattloomError, OSError) as error:
            self.problem = message_of(error)
            self.is_refused = isinstance(error, NotAdmitted)
            log.error(str(error))
        except Exception as error:  # the pages must go on, and say so
            self.problem = Message(
                "the agent has a flaw (%(kind)s); the add-on's log has the details", kind=type(error).__name__
            )
            log.exception("the agent has a flaw")

    async def _until_stopped(self) -> None:
        stop = asyncio.Event()
        asyncio.wrap_future(self._stopped).add_done_callback(lambda _: stop.set())
        await run_until(stop, self._folder, dry_run=False, tell=log.info, serve=self._shown)

    @contextmanager
    def _shown(self, source: PageBackend) -> Iterator[Page]:
        self.source = source
        try:
            yield Page("Wattloom in the sidebar of Home Assistant", None)
        finally:
            self.source = None
