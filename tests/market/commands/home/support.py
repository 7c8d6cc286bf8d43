"""Helpers that several test files share."""

import threading

import pytest
from werkzeug.serving import make_server

from market.portal.app import create_app
from tests.market.portal.conftest import billed_town, copy_of, with_ledger
from wattloom.ports import LOOPBACK

HOME = "home0001"


@pytest.fixture(scope="module")
def made(tmp_path_factory):
    return billed_town(tmp_path_factory.mktemp("made"))


@pytest.fixture
def town(made, tmp_path):
    return copy_of(made, tmp_path)


@pytest.fixture
def url(portal):
    with with_ledger(portal) as beside_ledger:
        server = make_server(LOOPBACK, 0, create_app(beside_ledger))
        threading.Thread(target=server.serve_forever, args=(0.01,)).start()
        yield f"http://{LOOPBACK}:{server.port}"
        server.shutdown()
