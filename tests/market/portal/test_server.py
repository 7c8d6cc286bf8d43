import asyncio
from itertools import count
from urllib.request import Request, urlopen

from market.portal.server import THREADS, PortalServer
from tests.market.portal.browsers import running_portal


def _asked(method, path, *headers):
    scope = {"type": "http", "http_version": "1.1", "method": method, "path": path, "query_string": b""}
    return scope | {"headers": [(b"host", b"localhost"), *headers]}


async def test_who_never_ends_a_form_keeps_nobody_else_waiting(app):
    server, told = PortalServer(app, lambda: 0), []
    length = (b"content-length", b"100"), (b"content-type", b"application/x-www-form-urlencoded")

    async def begin_form():
        parts = iter([{"type": "http.request", "body": b"name=", "more_body": True}])

        async def receive():
            return next(parts, None) or await asyncio.Event().wait()

        await server(_asked("POST", "/sign-in", *length), receive, ignore)

    async def ignore(_):
        pass

    async def send(message):
        told.append(message)

    async def receive():
        return {"type": "http.request", "body": b"", "more_body": False}

    slow = [asyncio.create_task(begin_form()) for _ in range(2 * THREADS)]
    await asyncio.wait_for(server(_asked("GET", "/sign-in"), receive, send), timeout=30)
    assert told[0]["status"] == 200
    for each in slow:
        each.cancel()


async def test_a_form_that_is_too_long_is_refused(app):
    told = []

    async def receive():
        return {"type": "http.request", "body": b"a" * 50_000, "more_body": True}

    async def send(message):
        told.append(message)

    await PortalServer(app, lambda: 0)(
        _asked("POST", "/sign-in", (b"content-length", b"9999999")), receive, send
    )
    assert told[0]["status"] == 413


async def test_a_page_that_opens_just_after_news_hears_of_it_because_it_may_be_cached(app, sign_in):
    numbers = iter([1])
    server = PortalServer(app, lambda: next(numbers, 2))
    cookie = b"cookie", f"session={sign_in('home0001').get_cookie('session').value}".encode()
    for _ in ("open before", "opened after"):
        told = asyncio.Queue()
        page = asyncio.create_task(server(_asked("GET", "/live", cookie), asyncio.Queue().get, told.put))
        async with asyncio.timeout(120):
            while b"event: news" not in (await told.get()).get("body", b""):
                pass
        page.cancel()


def test_a_server_that_ends_lets_open_pages_go_without_an_error(portal, sign_in, capfd):
    cookie = {"Cookie": f"session={sign_in('home0001').get_cookie('session').value}"}
    with running_portal(portal, lambda: 0) as address:
        stream = urlopen(Request(f"{address}/live", headers=cookie))
    with stream:
        assert stream.read().startswith(b":")
    assert "ERROR" not in capfd.readouterr().err


async def test_an_open_page_hears_no_news_once_its_session_has_ended(app, portal, sign_in):
    server, sent = PortalServer(app, count().__next__), asyncio.Queue()
    browser = sign_in("home0001")
    cookie = b"cookie", f"session={browser.get_cookie('session').value}".encode()
    with browser.session_transaction() as session:
        name = session["account"]

    async def send(message):
        if message.get("status") == 200:
            portal.accounts.end_sessions(name)
        sent.put_nowait(message)

    await asyncio.wait_for(server(_asked("GET", "/live", cookie), asyncio.Queue().get, send), timeout=120)
    bodies = [sent.get_nowait().get("body", b"") for _ in range(sent.qsize())]
    assert len(bodies) >= 2
    assert b"event" not in b"".join(bodies)
