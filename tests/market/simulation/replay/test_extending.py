"""A replay that goes on with more days, and commands that reach a simulation while it runs."""

import asyncio
import json
import socket
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from dataclasses import replace

import pytest

from market.households.readings import Source
from market.meter_files.curves.quality import Quality
from market.simulation.replay.run import replay, simulating
from market.simulation.replay.town import open_town
from market.storage.folder import Town
from market.storage.heartbeat import read_heartbeat
from tests.market.simulation.replay.days import write_days
from tests.network.waiting import wait_for
from tests.releases.shell import attempt

pytestmark = pytest.mark.long


def opened(folder, *, days, bills_at="08:00"):
    data = write_days(folder.parent / "data", days=11)
    made = open_town(folder, data, days=days, tariff=str(data / "tariff.yaml"), most_homes=3)
    settings = folder / "market.toml"
    assert any(f'bills = "{at}"' in settings.read_text() for at in ("08:00", bills_at))
    settings.write_text(settings.read_text().replace('bills = "08:00"', f'bills = "{bills_at}"'))
    return replace(made, town=Town(folder))


async def lived(folder, **options):
    """Return a replay's result, and what the meters have counted on its last day."""
    made = opened(folder, **options)
    result = await replay(made, speed=0, on_duty=lambda *_: None)
    with closing(made.town.records()) as records:
        days = records.readings(0, made.houses.ends_s, source=Source.METER)
    return result, days[max(days)]


@pytest.fixture(scope="module")
def ran_through(tmp_path_factory):
    with ThreadPoolExecutor(1) as thread:  # Playwright may have this thread's event loop
        return thread.submit(asyncio.run, lived(tmp_path_factory.mktemp("whole") / "town", days=2)).result()


@pytest.mark.parametrize("bills_at", ["08:00", "01:00"])  # the shorter replay passes eight slots, or one
async def test_a_finished_replay_that_is_extended_pays_the_same(tmp_path, ran_through, bills_at):
    whole, counted = ran_through
    await lived(tmp_path / "extended", days=1, bills_at=bills_at)
    extended, counted_later = await lived(tmp_path / "extended", days=2, bills_at=bills_at)
    assert extended.billed == 2
    for home, reading in counted.items():
        assert counted_later[home].quality == [Quality.MEASURED] * 24
        assert counted_later[home].net_wh == pytest.approx(reading.net_wh, abs=2)
    assert extended.paid.tolist() == pytest.approx(whole.paid.tolist(), abs=0.005)
    assert extended.alone.tolist() == pytest.approx(whole.alone.tolist(), abs=0.005)


async def test_a_replay_goes_on_after_its_keys_were_replaced_and_renewed(tmp_path, ran_through):
    town = tmp_path / "town"
    await lived(town, days=1)
    for command in (("market replace-key", town, "bank"), ("market renew-keys", town)):
        done = await asyncio.to_thread(attempt, *command)
        assert done.exit_code == 0, done.output
    extended, _ = await lived(town, days=2)
    assert extended.paid.tolist() == pytest.approx(ran_through[0].paid.tolist(), abs=0.005)


async def test_commands_with_town_reach_the_ledger_of_a_running_simulation(tmp_path):
    made = opened(tmp_path / "town", days=1)
    town, settings = made.town, made.town.path / "market.toml"

    def command(line, *more: str):
        done = attempt(line, *more, "--town", town.path, "--json")
        assert done.exit_code == 0, done.output
        return json.loads(done.stdout)

    def commands():
        wait_for(lambda: read_heartbeat(town, "service").simulated_s, "the heartbeat names the ledger")
        limit = {"party_id": "town.home0001", "limit_nano": 7 * 10**9}
        command("submit accounts:set_credit_limit --as utility", json.dumps(limit))
        assert "7000000000" in json.dumps(command("account home0001 --as bank"))
        home = command("query registry:read_home --as registrar", '{"party_id": "town.home0001"}')
        assert home["party_id"] == "town.home0001"

    with socket.socket() as unused:  # the address in the settings: bound, and not listening
        unused.bind(("127.0.0.1", 0))
        settings.write_text(settings.read_text().replace(":7460", f":{unused.getsockname()[1]}"))
        async with simulating(town, made.houses, start_s=made.start_s) as simulation:
            await simulation.run_until(made.start_s, lambda *_: None)
            await asyncio.to_thread(commands)
