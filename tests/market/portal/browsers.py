"""A real Chromium for tests: Debian's, found on PATH."""

import shutil
import threading
from contextlib import contextmanager

from playwright.sync_api import sync_playwright

from market.portal.app import create_app
from market.portal.server import serve
from tests.support.needs import missing

PHONE = {"viewport": {"width": 390, "height": 844}, "has_touch": True, "is_mobile": True, "locale": "en-GB"}
DESKTOP = {"viewport": {"width": 1280, "height": 900}, "locale": "en-GB"}
STILL = {"reduced_motion": "reduce"}
"""For pages that stay open long, whose animations the browser would draw without a graphics card."""


def launch_options(*flags):
    program = shutil.which("chromium-headless-shell") or shutil.which("chromium")  # the first is lighter
    if program is None:
        missing("no chromium; run `make services`")
    return {"executable_path": program, "args": ["--no-sandbox", "--disable-gpu", *flags]}


@contextmanager
def running_chromium(*flags):
    options = launch_options(*flags)
    with sync_playwright() as playwright:
        yield playwright.chromium.launch(**options)


@contextmanager
def running_portal(portal, news):
    """Serve a portal on loopback, and return its address."""
    server = serve(create_app(portal), news, host="127.0.0.1", port=0)
    started = threading.Event()
    startup = server.startup

    async def start(sockets=None):
        await startup(sockets)
        started.set()

    server.startup = start
    thread = threading.Thread(target=server.run)
    thread.start()
    assert started.wait(60)
    port = server.servers[0].sockets[0].getsockname()[1]
    try:
        yield f"http://localhost:{port}"
    finally:
        server.should_exit = True
        thread.join()
