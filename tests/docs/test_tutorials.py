import shutil
from contextlib import ExitStack

import pytest

from market.home_app.folder import HomeFolder
from market.home_app.status import status_of
from market.units import NANO
from tests.docs.pages import ROOT
from tests.docs.walkthrough import LIMIT_S, run_as_written
from tests.market.devices.rig import Mosquitto, RealHomeAssistant

TUTORIALS, HOW_TO = ROOT / "docs" / "tutorials", ROOT / "docs" / "how-to"
GUIDES = (
    "contract-author/write-a-contract.md",
    "operator/identity.md",
    "operator/network.md",
    "operator/solo.md",
    "utility/backup.md",
    "utility/tariffs.md",
)
USUAL = TUTORIALS / "first-transactions.md"
"""The page that the usual tests run; the others are for the long run."""

AT_HOME = TUTORIALS / "agent-at-home.md"
"""The page whose reader has a Home Assistant."""

IN_A_BROWSER = {
    TUTORIALS / f"{name}.md"
    for name in ("clerks-month", "austria", "austria.de", "switzerland", "private-trade")
}
"""The pages of `test_clerks_month.py`, `test_countries.py` and `test_private_trade.py`."""

WALKED = [
    USUAL,
    *(
        pytest.param(page, marks=pytest.mark.long)
        for page in [
            *sorted(set(TUTORIALS.glob("*.md")) - {USUAL, AT_HOME, *IN_A_BROWSER}),
            *(HOW_TO / name for name in GUIDES),
        ]
    ),
]


@pytest.mark.timeout(LIMIT_S + 60)  # the page's own limit comes first, and stops its nodes
@pytest.mark.parametrize("path", WALKED, ids=lambda path: path.stem)
def test_a_page_runs_as_it_is_written(path, tmp_path):
    run_as_written(path, tmp_path)


@pytest.fixture
def home_assistant(tmp_path, monkeypatch):
    """Run a real Home Assistant, and give the reader its URL, folder and token."""
    broker = Mosquitto(tmp_path / "mosquitto")
    theirs = RealHomeAssistant(tmp_path / "home-assistant", broker.port)
    with (theirs.folder / "configuration.yaml").open("a") as configuration:  # as the usual start has them
        configuration.write("input_number:\ninput_select:\ntimer:\nscript:\nautomation: []\n")
    with ExitStack() as stack:
        for each in (broker, theirs):
            stack.callback(each.kill)
            each.start()
        shutil.copy(theirs.folder / "token", tmp_path / "token.txt")
        monkeypatch.setenv("HA_URL", theirs.url)
        monkeypatch.setenv("HA_CONFIG", str(theirs.folder))
        yield theirs


@pytest.mark.long
def test_a_home_with_home_assistant_gets_from_nothing_to_a_steered_battery_and_a_rebate(
    tmp_path, home_assistant
):
    run_as_written(AT_HOME, tmp_path, limit_s=1_080)  # it waits for two days of the demo
    bills = status_of(HomeFolder(tmp_path / "my-home")).bills
    with home_assistant.api.commands() as ask:
        since = {"start_time": "2026-01-01T00:00:00Z", "period": "hour", "types": ["sum"]}
        [hours] = ask(
            "recorder/statistics_during_period", statistic_ids=["wattloom:rebate"], **since
        ).values()
    assert bills[-1].rebate_nano > 0
    assert hours[-1]["sum"] * NANO >= sum(each.rebate_nano for each in bills[:-1]) - 1_000 > 0
