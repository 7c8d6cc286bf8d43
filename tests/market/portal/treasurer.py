"""The console of a new community, as `market init --country` makes it; the parameter is the country."""

import time
from contextlib import closing

import pytest
from typer.testing import CliRunner

from market.commands.market.main import app as commands
from market.portal.context import Portal
from market.read_model.views import Views
from market.service.views import open_views
from market.storage.folder import Town
from market.users.user_accounts import Accounts, Role


def init(folder, *options):
    return CliRunner().invoke(commands, ["init", str(folder), *options])


@pytest.fixture
def portal(tmp_path, request):
    assert init(tmp_path / "vzev", "--country", getattr(request, "param", "CH")).exit_code == 0
    town = Town(tmp_path / "vzev")
    with (
        closing(town.records()) as records,
        closing(open_views(town)) as views,
        closing(Accounts(town.accounts_url)) as accounts,
    ):
        yield Portal(town, records, Views(views), accounts, time.time, None)


@pytest.fixture
def staff(sign_in):
    return sign_in("", Role.STAFF)
