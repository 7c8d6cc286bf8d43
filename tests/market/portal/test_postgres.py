import asyncio
from contextlib import closing

import psycopg
import pytest

from market.portal.app import create_app
from market.portal.context import Portal
from market.read_model.views import Views
from market.service.views import open_views
from market.simulation.replay import town as replayed_town
from market.simulation.replay.run import replay
from market.users.user_accounts import Accounts, Role
from tests.identity.postgres import running_postgres
from tests.market.portal.conftest import PASSWORD
from tests.market.simulation.replay.days import write_days

pytestmark = pytest.mark.long


@pytest.fixture
def on_postgres(tmp_path, monkeypatch):
    """The portal of the usual town, which has traded its day on PostgreSQL."""
    with running_postgres() as postgres:
        urls = "".join(f'{name} = "{postgres.new_database()}"\n' for name in ("records", "views", "accounts"))
        template = replayed_town.TEMPLATE
        monkeypatch.setattr(template, "template", f"{template.template}[databases]\n{urls}")
        data = write_days(tmp_path / "data", days=10)
        made = replayed_town.open_town(
            tmp_path / "town", data, days=1, tariff=str(data / "tariff.yaml"), most_homes=10
        )
        asyncio.run(replay(made, speed=0, on_duty=lambda *_: None))
        with (
            closing(made.town.records()) as records,
            closing(open_views(made.town)) as views,
            closing(Accounts(made.town.accounts_url)) as accounts,
        ):
            yield Portal(made.town, records, Views(views), accounts, lambda: records.last_entry().at_s, None)


def test_a_market_on_postgresql_shows_the_same_saving_and_outlives_lost_connections(on_postgres, sign_in):
    assert list(on_postgres.town.path.glob("*.db")) == []
    home, code = (
        create_app(on_postgres).test_client(),
        on_postgres.accounts.invite(Role.HOME, "home0001", now_s=2**40),
    )
    home.post(f"/welcome/{code}", data={"name": "ann", "password": PASSWORD})
    assert home.get("/today.json").json["saving"] == sign_in("home0001").get("/today.json").json["saving"]
    with psycopg.connect(on_postgres.town.records_url) as admin:
        admin.execute(
            "SELECT pg_terminate_backend(pid, 60000) FROM pg_stat_activity"
            " WHERE datname IS NOT NULL AND pid <> pg_backend_pid()"
        )
    assert (
        home.get("/today").status_code
        == home.post("/home/data.zip", data={"password": PASSWORD}).status_code
        == 200
    )
    home.post("/home/erasure", data={"home": "home0001", "password": PASSWORD})
    assert on_postgres.accounts.of_home("home0001") == []
