"""Helpers that several test files share."""

import asyncio
import io
import subprocess
import zipfile
from concurrent.futures import ThreadPoolExecutor
from dataclasses import replace
from datetime import timedelta

import pytest
from msgspec import structs
from werkzeug.datastructures import FileStorage
from werkzeug.test import encode_multipart

from market.read_model.keeper import Keeper
from tests.market.portal.conftest import PASSWORD, copy_of
from wattloom.supervision import running


def put_days(portal, first, days, **sums):
    """Store days like the town's billed one."""
    [billed, *_] = portal.records.community_days().values()
    for more in range(days):
        start_s = portal.slots_of(first + timedelta(days=more)).start
        portal.records.put_community_day(start_s, structs.replace(billed, **sums))


def signed_in(app, portal, role, home="", name=None, **invitation):
    name = name or role.value
    portal.accounts.accept(portal.accounts.invite(role, home, now_s=0, **invitation), name, PASSWORD, now_s=0)
    browser = app.test_client()
    first = browser.post("/sign-in", data={"name": name, "password": PASSWORD}).location
    assert first == ("/today" if home else "/console")
    return browser


FORMS = {
    "battery": {"capacity_kwh": "7,5", "power_kw": "3.1", "reserve_percent": "20"},
    "car": {
        "need_kwh": "6",
        "power_kw": "11",
        "returns": "18:00",
        "leaves": "6:30",
        "leaves_at_weekends": "03:00",
    },
    "heat_pump": {"low_c": "22", "high_c": "23,5", "power_kw": "3", "comfort": "saving"},
    "boldness": {"boldness": "careful"},
}


ERASE = {"home": "home0001", "password": PASSWORD}


def exported(browser):
    archive = zipfile.ZipFile(io.BytesIO(browser.post("/home/data.zip", data={"password": PASSWORD}).data))
    return {name: archive.read(name).decode() for name in archive.namelist()}


def files_with(folder, text):
    """Search in another process: closing a database's file here would drop SQLite's locks on it."""
    return subprocess.run(["grep", "-rlF", text, folder], capture_output=True, check=False).stdout.split()


def upload(browser, path, name, text):
    """Send a file from memory; the test client would leave a large one's temporary file open."""
    boundary, body = encode_multipart({"file": FileStorage(io.BytesIO(text.encode()), name)})
    return browser.post(path, data=body, content_type=f"multipart/form-data; boundary={boundary}")


@pytest.fixture
def own_portal(portal, app, tmp_path):
    """The portal with records that a test may change."""
    records = copy_of(portal.town, tmp_path).records()
    changed = replace(portal, records=records)
    changed.attach(app)
    yield changed
    records.close()


def follow_ledger(portal):
    """Bring the portal's read model up to its running ledger."""

    async def follow():
        async with portal.ledger().client(portal.town.member("utility")) as client:
            keeper = Keeper(client, portal.views.database, organisation="town")
            async with running(keeper.run()):
                await keeper.caught_up()

    with ThreadPoolExecutor(1) as thread:  # Playwright may have this thread's event loop
        thread.submit(asyncio.run, follow()).result()
