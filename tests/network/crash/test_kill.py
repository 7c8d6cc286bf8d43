"""`kill -9` at any instant: nothing acknowledged is lost, nothing is applied twice."""

import re
import signal

import pytest

from tests.network.crash.trial import REPOSITORY
from tests.support import searches

MOST_ACKS = 160
LONGEST_DELAY_S = 0.05
"""A kill follows an acknowledgement by up to this time, so that it can fall into any stage of a block."""

POINTS = ["proposed", "executed", "signed", "state written", "block written", "durable", "announced"]


def kill_at_random(trial, *, kills):
    """Kill a ledger in its start-up, or after a random number of acknowledgements."""
    for number in range(kills):
        load = trial.make_load(400)
        if number % 6 == 5:
            crash = trial.crash(load, after_s=trial.draw.uniform(0, trial.start_up_s), from_start=True)
        else:
            delay_s = trial.draw.uniform(0, LONGEST_DELAY_S)
            crash = trial.crash(load, after_acks=trial.draw.randint(0, MOST_ACKS), after_s=delay_s)
        assert crash.exit_code == -signal.SIGKILL
        trial.survive(crash)
    trial.verify()


@pytest.mark.long
def test_a_ledger_killed_at_random_instants_loses_nothing(make_trial):
    trial = make_trial(1)
    kill_at_random(trial, kills=6)
    assert trial.acknowledged


@pytest.mark.long
@pytest.mark.parametrize("seed", searches.seeds(4, first=2))
def test_a_ledger_killed_a_hundred_times_loses_nothing(make_trial, seed):
    trial = make_trial(seed)
    kill_at_random(trial, kills=30)
    assert len(trial.acknowledged) > 1_000


@pytest.mark.long
@pytest.mark.parametrize("seed", searches.seeds(16, first=10))
def test_a_ledger_killed_in_each_stage_of_a_commit_loses_nothing(make_trial, seed):
    trial = make_trial(seed)
    for point in POINTS:
        crash = trial.crash(trial.make_load(200), "--die-at", point, "--nth", str(trial.draw.randint(1, 5)))
        words = crash.said("at")
        assert words[:-1] == point.split()
        assert trial.examine().height == int(words[-1]), "the store is not at the committed height"
        trial.send_again(crash)
    trial.verify()


def test_every_failpoint_of_the_sequencer_is_among_those_that_are_tried():
    source = (REPOSITORY / "network/solo/sequencer.py").read_text()
    assert sorted(re.findall(r'failpoints\.reach\("([^"]+)"\)', source)) == sorted(POINTS)
