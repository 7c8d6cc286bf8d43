"""The commands that trust a manufacturer, and enrol and set up several meters."""

import json
from functools import partial
from pathlib import Path

import pytest
from typer.testing import CliRunner

from identity.certificates import Authority
from identity.credentials import to_pem
from market.office.homes.manufacturer_vote import is_trusted
from market.simulation.replay.simulated_meters import example_manufacturer
from market.storage.clock import ReplayClock
from tests.market.service.town import OPENS, make_town, start_s
from tests.market.service.two_markets import endpoint_at, towns
from tests.market.simulation.replay.days import TARIFF
from wattloom.cli import app

pytestmark = pytest.mark.long


def run(line, *, fails=False):
    done = CliRunner().invoke(app, line.split())
    assert done.exit_code == (2 if fails else 0), done.output
    return " ".join(done.output.split())


@pytest.fixture(autouse=True)
def _meters(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    run("identity create-manufacturer acme --name acme")
    run("identity issue-meter acme --serial at1 --serial m-2 --out meters")


@pytest.fixture
def town(tmp_path):
    made = make_town(tmp_path / "town")
    run("market trust-manufacturer town acme/ca.pem")
    return made


def enrolled():
    return {each["home"]: each["serial"] for each in json.loads(run("market meters town --json"))}


def test_one_command_enrols_meters_by_serial_number_or_by_the_homes_name(town):
    run("market enrol-meter town meters/at1/meter.pem bob meters/m-2/meter.pem")
    assert enrolled() == {"ann": "at1", "bob": "m-2"}


@pytest.mark.parametrize(
    ("more", "sentence"),
    [
        ("meters/m-2/meter.pem", "m-2 is not the meter ID of exactly one home"),
        ("ann meters/m-2/meter.pem", "ann is given two certificates"),
        ("bob meters/at1/meter.pem", "is that of ann"),
        ("cy meters/m-2/meter.pem", "no home named cy"),
        ("bob meters/m-2/meter.key", "no genuine meter's certificate"),
        ("bob acme/ca.pem", "no genuine meter's certificate"),
        ("meters/m-3/meter.pem meters/m-2/meter.pem", "meters/m-3/meter.pem: is no file"),
        ("bob", "bob: is no file"),
    ],
)
def test_no_meter_is_enrolled_if_one_is_refused(town, more, sentence):
    assert sentence in run(f"market enrol-meter town meters/at1/meter.pem {more}", fails=True)
    assert enrolled() == {}


def test_settings_are_written_for_all_folders_or_none_and_need_no_secret_key(town):
    Path("meters/m-2/meter.key").unlink()
    assert "has no meter.pem" in run("market meter-settings town meters/at1 acme --mqtt-host h", fails=True)
    assert not list(Path("meters").glob("*/meter.toml"))
    run("market meter-settings town meters/at1 meters/m-2 --mqtt-host h")
    assert len(list(Path("meters").glob("*/meter.toml"))) == 2


def test_each_member_votes_for_a_manufacturer_by_trusting_it(tmp_path, monkeypatch):
    clock = ReplayClock(start_s(OPENS) + 3_600)
    endpoint_of = partial(endpoint_at, clock=clock)
    monkeypatch.setattr("market.commands.market.meter_certificates.endpoint_of", endpoint_of)
    for name in ("acme", "other"):
        maker = example_manufacturer(now_s=start_s(OPENS), name=name)
        Path(f"{name}.pem").write_bytes(to_pem(maker.chain[-1:]))
    with towns(tmp_path, clock, (TARIFF, TARIFF), {}, path_length=1) as ((north, _), _):
        for name in ("north", "east"):
            root = Authority.load(tmp_path / "authorities" / name)
            admin = root.issue_client("admin", role="consortium-admin", not_before_s=start_s(OPENS))
            admin.save(tmp_path / f"{name}-admin")
        trust = "market trust-manufacturer {0} {1}.pem --as {0}-admin".format
        assert "run this again with --as" in run("market trust-manufacturer north acme.pem")
        assert "proposal 1 is open: 1 of 2" in run(trust("east", "other"))
        for _ in range(2):
            assert "proposal 2 is open: 1 of 2" in run(trust("north", "acme"))
        assert "proposal 2 is executed" in run(trust("east", "acme"))
        assert "proposal" not in run(trust("north", "acme"))
        with endpoint_of(north).blocking_client(north.member("utility"), patience_s=60) as client:
            assert list(map(partial(is_trusted, client), ("acme", "other"))) == [True, False]
