import asyncio
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing

import pytest

from market.storage.folder import Town
from tests.market.billing.bank.office import UTILITY, Office, sample_invoice
from tests.market.service.town import make_town


@pytest.fixture(scope="package")
def sample(tmp_path_factory):
    with ThreadPoolExecutor(1) as thread:  # Playwright may have this thread's event loop
        return thread.submit(asyncio.run, sample_invoice(tmp_path_factory.mktemp("hamlet"))).result()


@pytest.fixture(scope="package")
def town_and_records(tmp_path_factory):
    town = make_town(tmp_path_factory.mktemp("office") / "town")
    (town.path / "customers.yaml").write_text(UTILITY)
    file = town.path / "market.toml"  # each invoice stands alone, unless a test turns set-off on
    file.write_text(file.read_text().replace("set_off = true", "set_off = false"))
    town = Town(town.path)
    with closing(town.records()) as records:
        yield town, records


@pytest.fixture
async def office(town_and_records, sample):
    return await Office(*town_and_records).open(sample)
