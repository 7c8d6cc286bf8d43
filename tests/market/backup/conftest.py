import asyncio
import shutil
from datetime import date
from types import SimpleNamespace

import pytest

from market.backup.taking import back_up
from market.service.views import keeping_views
from market.users.user_accounts import Accounts, Role
from tests.identity.postgres import running_postgres
from tests.market.backup.towns import june_town, live, write_code
from tests.market.service.duties.invoiced_month import DAYS, invoices_of
from tests.market.service.town import opened


@pytest.fixture(scope="session")
def postgres():
    with running_postgres() as server:
        yield server


@pytest.fixture(scope="package")
def lost(tmp_path_factory):
    """A solo market that was backed up before June's invoices, and after them, and is gone."""
    folder = tmp_path_factory.mktemp("lost")
    town = june_town(folder / "town")
    accounts = Accounts(town.accounts_url)
    codes = {home: accounts.invite(Role.HOME, home, now_s=0) for home in ("ann", "bob")}
    (town.keys / "gone").mkdir()  # as erasure leaves it

    async def until_the_invoices():
        async with opened(town) as market, keeping_views(market) as keeper:
            await live(market, DAYS)
            await keeper.caught_up()
        before = back_up(town, folder / "before.tar.gz")
        async with opened(town) as market:
            _, issued = await invoices_of(market, date(2024, 7, 5))
        return before, issued

    before, issued = asyncio.run(until_the_invoices())  # the accounts are open, so their rows are in the log
    after = back_up(town, folder / "after.tar.gz")
    accounts.close()
    shutil.copytree(town.path / "invoices", folder / "sent")
    shutil.rmtree(town.path)
    return SimpleNamespace(
        before=before.file,
        after=after.file,
        sent=folder / "sent",
        issued=issued,
        codes=codes,
        key=write_code(folder / "printed.key"),
    )
