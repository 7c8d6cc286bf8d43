import pytest

from market.simulation.replay.run import replay
from market.simulation.replay.town import open_town
from network.solo.sequencer import NS, SteppedEngine
from tests.market.simulation.replay.days import write_days


@pytest.mark.long
async def test_a_replay_that_was_killed_while_its_clock_jumped_goes_on_at_its_first_duty(tmp_path):
    data = write_days(tmp_path / "data", days=10)
    replayed = open_town(tmp_path / "town", data, days=1, tariff=str(data / "tariff.yaml"), most_homes=3)
    engine = SteppedEngine(replayed.town.ledger())
    engine.make_blocks([], time_s=replayed.start_s)
    engine._now_ns += 3_600 * NS
    engine._make_block([])  # its vote has the new time, and no block has yet
    engine.stop()
    done = []
    result = await replay(replayed, speed=0, on_duty=lambda event, _: done.append(event.at_s))
    assert done[0] == replayed.start_s + 3_600
    assert result.billed == 1
